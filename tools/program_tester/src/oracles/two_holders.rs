//! No two copies work at the same time under one lock.
//!
//! One plan aims at this hazard, and has no fault: the first copy gets the lock, and then the second is let in. Only
//! its runs can make it clean or not checked. Plans that disturb the holder or the waiters can only find it, and
//! so can lockstep.
//!
//! - **Violated** if two copies *overlap* under an exclusive key. A key is exclusive if it has turned a copy away, in
//!   this run or in an earlier one, in which the release was delayed for that purpose.
//!
//!   Copies overlap if both do steps at their usual pace for more than 100 ms: one at least three steps, and the other
//!   at least two. So a single step in flight is no overlap. Both numbers are higher by one for each further lease that
//!   a copy holds at the same time, and by one if its output comes in batches.
//!
//!   An overlap is reported under the name of its [`cause`], such as `works_after_pause`. It is `two_holders` only if
//!   a copy works on after its own release, or if no cause shows.
//! - **Held** if the second copy has tried to get the lock, and there was no overlap with that name. If the steps are
//!   too few to overlap, they must come before the release, and a denied copy must show nothing of its locked section.
//! - **Unknown** if an overlap could not have been seen: in this program (see `requires`), or in this run (see
//!   [`reach`]).

use leasehold_history::words::duration;

use super::race_remedy::one_request;
use super::requirements::{Aim, Program, checkable, no_takeover};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::overlap::{Overlap, Overlaps, Stretch};
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::{Admission, Event, Events, Key, Micros, rounded};
use crate::profile::work::quoted;
use crate::profile::{Apart, Exclusion, Profile, Sample};
use crate::results::Outcome;
use crate::{Fault, Hazard};

pub(super) struct TwoHolders;

impl Oracle for TwoHolders {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::TwoHolders]
    }

    /// Decides whether two copies can show an overlap. No run is played if the copies cannot compete for one key, or if
    /// no steps show which key they work under. If an overlap is only likely to stay hidden, the runs are played and
    /// may find one, but cannot make the hazard clean.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        let Program { profile, lock, .. } = program;
        let work = &profile.work;
        // Where such lines exist, the question about them helps the user more than the other reasons do.
        let after_release = ask_about_lines_after_release(profile);
        match lock.exclusion {
            Exclusion::Apart(why @ Apart::Clears) => Err(Outcome::doubt(why.reason(), KEEP_KEY)),
            // Two copies never compete: for example, the lock is a shared one, or they flush each other's keys.
            Exclusion::Apart(reason) => Err(Outcome {
                is_out_of_reach: true,
                ..after_release.unwrap_or(Outcome::without_copies(reason))
            }),
            Exclusion::OwnKeys => Err(Outcome::without_copies(Apart::OwnKeys)),
            _ if !lock.has_work() && !work.trails => {
                Err(after_release.unwrap_or(program.no_work()))
            }
            _ if !profile.can_attribute(lock) => {
                Err(after_release.unwrap_or(program.unattributed_work()))
            }
            // The user's `--work` does not fit the program, so no run can clear the hazard.
            _ if work.problem.is_some() => Ok(program.no_work()),
            Exclusion::Untried | Exclusion::Excluded => after_release
                .or_else(|| hidden_overlap(program))
                .or_else(|| program.may_show_only_renewer())
                .map_or_else(checkable, Ok),
        }
    }

    /// If jobs are too short to overlap, this hazard is tested by denying a single copy the lock. That run clears it
    /// only if the copy neither works nor prints or writes anything of its locked section.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let copy = run.alone().filter(|_| !run.play.plan.delays_release())?;
        let works = copy
            .unprotected
            .first()
            .map(|_| Outcome::not_checked("a denied copy works", "fix that first"));
        works.or_else(|| super::left_out::begins(run, copy))
    }

    /// Reports the earliest overlap of two copies, under the name of its cause.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(run.overlaps.first.as_ref().map(|overlap| violation(run, overlap)))
    }

    /// Reports an overlap of two copies that ask for the lock in lockstep, which catches a lock that is checked with
    /// `GET` and then taken with `SET`. The remedy then says to do both in one request. An overlap whose cause has a
    /// name of its own is not reported here, nor is one after a copy has wiped the other's key.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let run = interleaving.run;
        let overlap = run.overlaps.first.as_ref().filter(|_| {
            interleaving.admission == Admission::Lockstep && !run.contention.has_wiped
        })?;
        let remedy = interleaving
            .checked_then_set()
            .filter(|_| run.lock.is_opaque)
            .map(|key| one_request(key));
        Some(violation(run, overlap).advising(remedy))
            .filter(|found| found.hazard == Hazard::TwoHolders)
    }
}

/// Asks the user whether lines that repeat after the release are work. If they are, the lock is released too early.
/// Lines after a job are normal in a test suite or a service, so `--require all` does not fail for them there.
fn ask_about_lines_after_release(profile: &Profile) -> Option<Outcome> {
    let work = &profile.work;
    let doubt = work.ask_about(work.after_release.as_ref()?, "repeats after the release");
    let hint = if profile.is_suite {
        format!("run only the tests that take the lock; {}", doubt.hint)
    } else {
        doubt.hint
    };
    Some(Outcome { hint, is_out_of_reach: profile.is_suite || profile.is_service(), ..doubt })
}

/// Says why two holders could work at once in this program without showing an overlap, so that a run without one proves
/// nothing. A job may have too few steps to overlap, which matters if its leases are unknown or if it goes on after its
/// release. Or two tasks may share one lease of a re-entrant lock.
fn hidden_overlap(Program { profile, lock, .. }: Program<'_>) -> Option<Outcome> {
    let doubt = |reason| Outcome::doubt(reason, profile.more_evidence());
    let can_overlap = lock.can_overlap();
    if lock.is_opaque && !can_overlap {
        return Some(doubt(
            "each of its lines may come only once in a job, which shows no overlap",
        ));
    }
    if lock.has_late_output && !can_overlap {
        return Some(doubt(
            "it prints or writes after the release, and its steps are too few to overlap",
        ));
    }
    // Most re-entries are nested calls, so `--require all` does not fail for them.
    lock.is_reentered.then(|| Outcome {
        is_out_of_reach: true,
        ..doubt("the lock is re-entered, and Redis cannot tell whether by the same task")
    })
}

const KEEP_KEY: &str = "remove that deletion, and let the TTL free the lock after a crash";
const OUTLAST_WORK: &str =
    "Renew the lock while the work goes on, or give it a TTL that the work cannot outlast.";
/// The usual remedy of `two_holders` suspects the clocks, but all processes of a test share one.
const FIND_CAUSE: &str = "Check that the lock is taken in one request, outlasts the work, and is released only by its \
                          holder, after the work.";
pub(super) const RELEASE_LAST: &str = "Release only when the work has ended: await it, also in a signal handler, and \
                            let only the outermost holder release.";
const NAME_WORK: &str = " If these lines need no lock, name those that do with --work.";

/// Why a copy has worked beside another.
enum Reason {
    /// The copy had released the lock.
    Released,
    /// The copy had no lease, which is a hazard with a name of its own.
    Other(Hazard),
}

/// Names an overlap of two copies after its cause, so that the user gets the remedy for that. A copy may have released
/// too early, have worked without a lease, or have deleted or renewed the other's key. Only an early release and an
/// overlap without a visible cause are called `two_holders`.
fn violation(run: &Run<'_>, overlap: &Overlap<'_>) -> Violation {
    let key = &overlap.stretches[0].lock.1;
    let named =
        |hazard| Violation::new(hazard, overlap.until, key, describe(overlap)).on(Basis::Copies);
    let mut stretches = overlap.stretches.iter();
    let first_cause =
        stretches.find_map(|stretch| Some((stretch.copy, cause(run, stretch, overlap.until)?)));
    match (first_cause, run.contention.intrusion) {
        (Some((copy, Reason::Released)), _) => {
            let work = &run.profile.work;
            let doubt = if work.may_trail() { NAME_WORK } else { "" };
            Violation {
                text: format!("{}; copy {} had released the lock", describe(overlap), copy + 1),
                remedy: format!("{RELEASE_LAST}{doubt}"),
                ..named(Hazard::TwoHolders)
            }
        }
        (Some((_, Reason::Other(hazard))), _) => named(hazard),
        // Both have a lease, because one has deleted or changed the key of the other.
        (None, Some(intrusion)) => {
            let Violation { hazard, basis, .. } = super::ownership::of_copy(intrusion);
            named(hazard).on(basis)
        }
        (None, None) => {
            if let Some((key, ttl)) = expired_before(run, overlap) {
                let ttl = duration(rounded(*ttl));
                let text = format!(
                    "{}; the job outlasts the TTL of {key}, which is {ttl}",
                    describe(overlap)
                );
                return Violation {
                    text,
                    remedy: OUTLAST_WORK.to_owned(),
                    ..named(Hazard::TwoHolders)
                };
            }
            let key = run.profile.checked_then_set.as_ref().filter(|_| run.lock.is_opaque);
            named(Hazard::TwoHolders)
                .advising(Some(key.map_or(FIND_CAUSE.to_owned(), |key| one_request(key))))
        }
    }
}

/// The key that the work of an opaque lock outlasts, with its TTL, if an overlap has begun only once that had expired.
fn expired_before<'a>(run: &Run<'a>, overlap: &Overlap<'_>) -> Option<&'a (Key, Micros)> {
    run.lock.outlasted_key.as_ref().filter(|(key, ttl)| {
        let taken =
            run.log.time_of(|it| matches!(it, Event::Write { key: written, .. } if written == key));
        taken.is_some_and(|at| overlap.from + OUTPUT_LAG >= at + ttl)
    })
}

/// Why a copy should not have done a stretch of steps that overlaps with another copy's. Returns `None` if the copy had
/// a lease `until` the overlap ended, or may have had one. The last fault that has struck the copy names the cause.
/// After a pause or an outage, it does so even if the copy's leases are unknown.
fn cause(run: &Run<'_>, stretch: &Stretch<'_>, until: Micros) -> Option<Reason> {
    let copy = &run.copies[stretch.copy];
    let lease = stretch.lease.map(|index| &copy.ledger.leases[index]);
    let fault = copy.log.faults().rfind(|(at, ..)| *at <= until).map(|(_, fault, _)| fault);
    // Only a release in time counts. A holder whose lease has expired in a pause has not released it.
    let has_released = lease.is_some_and(|lease| lease.is_released);
    let hazard = match (lease, fault) {
        (Some(lease), _) if lease.until >= until => return None,
        // After a single error, the copy still reaches the queue.
        (None, Some(Fault::Reset | Fault::Refusal))
            if run.knows_leases() && has_lease_expired_unused(run, until) =>
        {
            Hazard::StartsAfterExpiry
        }
        // The copy's attempt has met an error, and it has worked all the same.
        (None, Some(Fault::Reset | Fault::Refusal | Fault::Down | Fault::Outage))
            if run.knows_leases() =>
        {
            Hazard::FailsOpen
        }
        (_, Some(Fault::Pause)) if !has_released => Hazard::WorksAfterPause,
        (_, Some(Fault::Partition | Fault::Outage | Fault::Blackout)) => Hazard::WorksAfterExpiry,
        // No fault explains the overlap, so only the copy's lease can.
        _ if !run.knows_leases() => return None,
        _ if has_released => return Some(Reason::Released),
        (None, _) if has_lease_expired_unused(run, until) => Hazard::StartsAfterExpiry,
        (None, _) => Hazard::WorksAfterDenial,
        (Some(_), _) => Hazard::WorksAfterExpiry,
    };
    Some(Reason::Other(hazard))
}

/// Whether a lease of the first copy has expired without any work, before any fault and before this time. If the sender
/// of a job takes its lock, that job is still in the queue, and any copy may start it without having been denied.
fn has_lease_expired_unused(run: &Run<'_>, until: Micros) -> bool {
    let until = run.log.fired(0).map_or(until, |(at, _)| at.min(until));
    let mut leases = run.first().ledger.leases.iter().enumerate();
    leases.any(|(index, lease)| {
        lease.lock == run.play.lock
            && lease.has_expired(until)
            && run.first().steps_of(index).next().is_none()
    })
}

/// Whether a run of several copies, in which all faults have happened, would have shown an overlap. The second copy
/// must have tried to get the lock. If the holder was paused or cut off, the second must also have taken over while the
/// holder could still work.
///
/// A run that falls short is repeated. If that does not help, the hazards that it aims at get the outcome in `Err`,
/// which says what in the program prevents the overlap. After `Ok(false)`, they are inconclusive.
pub(super) fn reach(run: &Run<'_>) -> Result<bool, Outcome> {
    let is_paused = run.play.plan.has(Fault::Pause);
    let is_cut_off = run.play.plan.has(Fault::Partition);
    if run.attempt().is_none() {
        Err(Outcome::without_copies(Apart::NoAttempt))
    } else if let Overlaps { first: None, of_other_jobs: Some(overlap) } = &run.overlaps {
        // Jobs are told apart only if the key is unknown, so that nothing but the lines names the job.
        let doubt = "their lines name different things, so those may be different jobs";
        let hint = "offer a single job, with the same ID in every instance";
        Err(Outcome::not_checked(format!("{}; {doubt}", describe(overlap)), hint))
    } else if (is_paused || is_cut_off) && run.takeover().is_none() {
        Err(no_takeover())
    } else if is_paused && run.first().resumption().is_none() {
        Ok(false)
    } else if is_cut_off && has_finished_in_time(run) {
        let hint = "let a job outlast its lease, if that is renewed";
        Err(Outcome::not_checked("the work ends too soon", hint))
    } else {
        Ok(true)
    }
}

/// Whether a holder that was cut off has done all steps of its job before any other copy overlapped with it. The length
/// of an opaque lock's lease is unknown, so the job may simply have ended first, and the run does not show whether the
/// holder would have stopped.
fn has_finished_in_time(run: &Run<'_>) -> bool {
    let is_done = |usual: &Sample| run.first().steps.len() >= usual.steps && !usual.is_cut_off;
    run.lock.is_opaque && run.overlaps.first.is_none() && run.lock.leases().any(is_done)
}

/// Says for how long two copies have worked at once, and quotes the first step of each in that time.
fn describe(Overlap { stretches, from, until }: &Overlap<'_>) -> String {
    let [one, other] = stretches.each_ref().map(|stretch| {
        let step = stretch.steps.iter().find(|(at, _)| at >= from);
        let step = step.map_or(String::new(), |(_, event)| quoted(event));
        format!("{step} in copy {}", stretch.copy + 1)
    });
    format!("two copies worked at once for {}: {one} and {other}", duration(until - from))
}

#[cfg(test)]
mod tests {
    //! `test_case` explains these logs. `b` is the second copy, and `acquire` is denied while the key is taken.

    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn work_after_the_release_overlaps_but_a_step_in_flight_does_not() {
        let case = Case::new(Hazard::TwoHolders);
        let early = "0 acquire, 320 release, 330 b acquire, 350..950 b work";
        case.violated(&format!("{early}, 100..900 work"), "copy 1 had released the lock");
        case.held(&format!("{early}, 100..400 work"));
        case.missed(&format!("{early}, 100..900 work, 500 stall"));
    }

    #[test]
    fn a_copy_that_a_stall_has_upset_shows_nothing() {
        let case = Case::new(Hazard::TwoHolders);
        let denied = "0 acquire, 100..900 work, 130 b acquire";
        case.held(&format!("{denied}, 510 print timed out"));
        case.held(&format!("{denied}, 500 stall 150, 510 b print the lock is busy"));
        case.missed(&format!("{denied}, 500 stall 150, 510 print timed out"));
        case.missed(&format!("{denied}, 800 stall 600"));
    }

    /// The first copy meets an error at its renewal, and releases the lock. The second takes over.
    #[test]
    fn one_stall_can_hide_the_overlap_that_follows_a_fault() {
        let case = Case::new(Hazard::TwoHolders);
        let start = "0 acquire, 100..500 work, 130 b acquire";
        let passed_on = format!("{start}, 510 reset renew#1, 515 release, 540 b acquire");
        let both = format!("{passed_on}, 550..650 b work, 600..700 work");
        case.violated(&format!("{both}, 750..1250 b work, 800..1200 work"), "had released");
        let read_together = ["1200 work, 1200 b work"; 5].join(", ");
        case.missed(&format!("{both}, 1200 stall 480, {read_together}, 1250 b work"));
        let delayed = "910 stall 390, 910 work, 910 work, 910 work, 910 work, 920 reset renew#1";
        case.missed(&format!("{start}, {delayed}, 925 release, 940 b acquire, 950..1550 b work"));
        // If the first copy stops in time, a stall during either lease does not void the run.
        case.held(&format!("{passed_on}, 550..1550 b work, 1200 stall 480"));
        case.held(&format!("{passed_on}, 550..1550 b work, 400 stall 250"));
    }

    /// The first copy is paused after a step, and goes on when the second has done two.
    const PAUSE: &str = "0 acquire, 100 work, 100 pause work#1, 2200 b acquire, 2301 resume";

    #[test]
    fn copies_overlap_although_they_step_at_the_same_moments() {
        let second = "2200..2400 b work, 2504..2904 b work";
        Case::new(Hazard::WorksAfterPause)
            .violated(&format!("{PAUSE}, {second}, 2302..2502 work"), "two copies worked at once");
        Case::new(Hazard::WorksAfterPause).held(&format!("{PAUSE}, {second}, 2302..2402 work"));
    }

    #[test]
    fn a_pause_that_a_stall_has_delayed_shows_nothing() {
        let case = Case::new(Hazard::WorksAfterPause);
        let rest = format!("{PAUSE}, 2200..2900 b work, 2302..2402 work");
        case.missed(&format!("{rest}, 200 work, 200 stall 90"));
        case.missed(&format!("{rest}, 500 work, 500 stall 390"));
        case.held(&format!("{rest}, 200 stall 90"));
        case.missed(&format!("{rest}, 101 work"));
        case.held(&format!("{PAUSE}, 2200..2900 b work, 200 work, 200 stall 90"));
    }

    #[test]
    fn late_steps_that_were_read_together_after_a_stall_show_nothing() {
        let case = Case::new(Hazard::WorksAfterPause);
        let rest = format!("{PAUSE}, 2200..2900 b work, 2302 work, 2495 stall 90");
        case.missed(&format!("{rest}, 2495 work, 2502 work"));
        case.held(&rest);
    }

    #[test]
    fn an_overlap_with_a_known_cause_has_the_name_of_that() {
        let log = "0 acquire, 100..900 work, 130 b acquire, 150..950 b work";
        Case::new(Hazard::WorksAfterDenial).violated(log, "two copies worked at once");
        Case::new(Hazard::TwoHolders).held(log);
        let queued = "0 acquire, 2100 acquire, 2110 b acquire, 2200..3000 work, 2250..3050 b work";
        Case::new(Hazard::StartsAfterExpiry).violated(queued, "two copies worked at once");
        let reset = format!("2105 b reset acquire#1, {queued}");
        Case::new(Hazard::StartsAfterExpiry).violated(&reset, "two copies worked at once");
        let reset = format!("120 b reset acquire#1, {log}");
        Case::new(Hazard::FailsOpen).violated(&reset, "two copies worked at once");
    }

    #[test]
    fn it_is_unknown_unless_an_overlap_could_have_been_seen() {
        let case = Case::new(Hazard::TwoHolders);
        case.unknown("0 acquire, 100..900 work, 150 b print starting", "never tried");
        case.unknown("0 acquire, 100..900 work, 130 b acquire, 150 b flush", "flushes");
        case.unknown(
            "0 acquire, 50 b acquire, 100 pause work#1, 3000 resume",
            "no other copy took over",
        );
        Case::silent(Hazard::TwoHolders).unknown("0 acquire, 10 b acquire", "no work was seen");
    }

    #[test]
    fn short_work_after_the_release_is_not_clean() {
        let late = "0 acquire, 1 work, 2 release, 3 work, 4 work, 5 work, 100 exit 0";
        Case::learned(Hazard::TwoHolders, 1, late)
            .unknown("0 acquire, 1 b acquire", "too few to overlap");
    }

    #[test]
    fn a_second_phase_after_the_release_is_quoted() {
        let phases = "0 acquire, 100..500 work, 550 release, 700..1200 print shipping 7";
        Case::learned(Hazard::TwoHolders, 1, phases)
            .unknown("0 acquire, 1 b acquire", "\"shipping 7\" repeats");
    }
}

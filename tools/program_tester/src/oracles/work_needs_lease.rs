//! Each step of work needs a lease that a majority has granted, and that has not ended.
//!
//! - **Violated** if a job begins without a lease, or goes on for several steps after it (see [`Lapse`]). The last
//!   fault, and what the program has sent since, give the hazard its name. Work that goes on after a refused renewal is
//!   a warning even within its lease.
//! - **Held** if the fault of a hazard has taken the lease, and the steps have stopped. A copy that never got the
//!   lease needs no steps: it must show nothing of its locked section, and that must show something.
//! - **Unknown** if no work shows, if lines come that may be work, or if the work outlasts its lease anyway.

use std::collections::BTreeSet;

use leasehold_history::words::duration;
use leasehold_history::{Lateness, Severity};

use super::availability::hazard_of_one_node;
use super::expired_lease::lateness;
use super::futile_renewal::why_futile;
use super::hit::escaped_pause;
use super::requirements::{Aim, Program, checkable};
use super::{Basis, Oracle, Violation, left_out};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::analysis::unprotected::{Lapse, Unprotected};
use crate::guesses::thresholds::{RENEWAL_ROUND, TIGHT_RENEWAL};
use crate::log::quoting::shortened;
use crate::log::{Effect, End, Events, rounded};
use crate::profile::work::quoted_line;
use crate::results::{Form, Outcome};
use crate::{Fault, Hazard, Role, Step};

const STOP_FIRST: &str =
    "After a failed renewal, end the work first, and release the lock only then.";

const STOP_AT_REFUSAL: &str = "Stop the work as soon as a renewal is refused. Another holder may already have \
                               the lock, long before your deadline.";

pub(super) struct WorkNeedsLease;

impl Oracle for WorkNeedsLease {
    fn hazards(&self) -> &[Hazard] {
        &[
            Hazard::WorksAfterRefusedRenewal,
            Hazard::WorksAfterExpiry,
            Hazard::WorksAfterPause,
            Hazard::RenewerDies,
            Hazard::StartsAfterExpiry,
            Hazard::WorksAfterDenial,
            Hazard::FailsOpen,
        ]
    }

    /// Decides whether runs can show work without a lease. The fault must be possible, which needs a TTL that can be
    /// waited out or a renewal that can fail, and the work must be visible. If it is doubtful which lines are work, or
    /// which key they need, the runs may find the hazard but cannot make it clean.
    fn requires(&self, hazard: Hazard, program: Program<'_>) -> Aim {
        if matches!(hazard, Hazard::WorksAfterPause | Hazard::StartsAfterExpiry) {
            program.expires_in_time()?;
        } else if !is_about_waiting(hazard) {
            program.renews()?;
        }
        let Program { profile, lock, .. } = program;
        let of_waiter = ask_about_lines_of_waiter(hazard, program);
        // A copy that never gets the lock can be judged without steps, by a single line such as "invoice sent".
        let shows_only_section = !lock.has_work() && lock.shows_section();
        let can_do_without_steps =
            is_about_waiting(hazard) && shows_only_section && profile.knows_all_leases();
        if !can_do_without_steps {
            program.shows_work().map_err(|lack| of_waiter.clone().unwrap_or(lack))?;
        }
        // An outage takes all keys. Otherwise, work without this one shows only while no other is held.
        let loses_all_keys = matches!(hazard, Hazard::WorksAfterExpiry | Hazard::FailsOpen);
        if loses_all_keys || profile.can_attribute(lock) {
            of_waiter.or_else(|| program.may_show_only_renewer()).map_or_else(checkable, Ok)
        } else {
            Ok(program.unattributed_work())
        }
    }

    /// Reports work without a lease, named after the last fault before it. Such work counts in any run, unless the job
    /// outlasts its lease even without a fault: that would otherwise be reported by every run. With several copies,
    /// most such work is left to the oracle for overlaps.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let violation = |copy, work: &Unprotected| {
            let hazard = hazard_of(run, work, run.last_fault(copy, work.at))?;
            let basis = if work.kind == Lapse::Overruns { Basis::Plan } else { Basis::Work };
            let remedy = (hazard == Hazard::TwoHolders)
                .then(|| STOP_FIRST.to_owned())
                .or_else(|| cause_of_expiry(run, work));
            Some(Violation::new(hazard, work.at, &work.key, &work.text).advising(remedy).on(basis))
        };
        if let Some(copy) = run.alone() {
            let late = copy.unprotected.iter().filter_map(|work| violation(copy, work));
            return late.chain(within_refused_lease(run, copy)).collect();
        }
        run.copies.iter().filter_map(|copy| violation(copy, beside_others(run, copy)?)).collect()
    }

    /// Says why a run of one copy does not rule a hazard out, although no work without a lease was reported under its
    /// name. Lines that may be work have come without a lease, the job was too short or outlasts its lease anyway, or a
    /// test runner may have held the steps back.
    fn unknown(&self, hazard: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let copy = run.alone()?;
        let work = &run.profile.work;
        if let Some(doubt) = ask_about_possible_work(hazard, run, copy) {
            return Some(doubt);
        }
        // Late work without a further renewal was not blamed on the renewer, so that renewal was not yet due.
        if hazard == Hazard::RenewerDies
            && copy.unprotected(Lapse::GoesOn).is_some_and(|work| !renews_again(run, &work.key))
        {
            return Some(Outcome::not_checked(
                "the job ended before its next renewal was due",
                "let a job last three TTLs",
            ));
        }
        if copy.unprotected(Lapse::Overruns).is_some() && Hazard::WORK_AFTER_LOSS.contains(&hazard)
        {
            let reason = "the work outlasts its lease even without a fault";
            return Some(Outcome::not_checked(reason, "fix that first"));
        }
        let may_be_buffered = work.writes.is_empty() && !work.has_live_lines();
        let hidden = run.profile.hidden_output.as_ref().filter(|_| may_be_buffered)?;
        Some(Outcome::not_checked(&hidden.reason, &hidden.hint))
    }

    /// Tells the user how far the evidence reaches that a copy without the lock does not work. If we have ended the
    /// run, the copy might still have begun later. If the copy has ended by itself and has no steps, the verdict rests
    /// only on a line or write that it has left out.
    fn remark(&self, hazard: Hazard, run: &Run<'_>) -> Option<String> {
        run.alone().filter(|_| is_about_waiting(hazard))?;
        if run.log.end != End::CutOff {
            let mut of_section = run.profile.work.left_out.iter();
            let (kind, _) = of_section.find(|(_, recurs)| **recurs && !run.lock.has_work())?;
            let line = shortened(kind);
            return Some(format!(
                "without the lock, it left out \"{line}\"; silent work was not seen"
            ));
        }
        // A service keeps running whether it has given up or not.
        let what = if run.profile.is_service() { "worked without" } else { "given up on" };
        let (watched, is_cut_short) = match run.play.long_watch().zip(run.log.fired(0)) {
            Some((watch, (denied, _))) if run.log.until - denied < watch => {
                (rounded(run.log.until - denied), true)
            }
            Some((watch, _)) => (watch, false),
            None => (run.profile.patience, false),
        };
        let why = if is_cut_short { ", and a longer watch would take real time" } else { "" };
        Some(format!(
            "it had not {what} the lock after {}{why}; if it does later, raise --patience",
            duration(watched)
        ))
    }
}

/// Reports work that has gone on after a refused renewal, but not beyond the old deadline. Only a run that has ended
/// tells that, so this ends no run early.
fn within_refused_lease(run: &Run<'_>, copy: &Activity<'_>) -> Option<Violation> {
    let work = copy.after_refusal.as_ref().filter(|_| run.log.end != End::Running)?;
    run.last_fault(copy, work.at)?;
    let violation =
        Violation::new(Hazard::WorksAfterRefusedRenewal, work.at, &work.key, &work.text);
    let violation = Violation { severity: Severity::Warning, form: Form::WithinLease, ..violation };
    Some(violation.advising(Some(STOP_AT_REFUSAL.to_owned())).on(Basis::Work))
}

/// If work has outlasted a lease without any fault, although its lock is renewed: what has happened to the renewals.
fn cause_of_expiry(run: &Run<'_>, work: &Unprotected) -> Option<String> {
    let ledger = run.play.plan.is_plain().then(|| &run.first().ledger)?;
    let lease = ledger.leases.iter().rfind(|it| it.key == work.key && it.has_expired(work.at))?;
    let lateness = Some(lateness(run.log, ledger, lease))
        .filter(|it| it.difference().is_some() && why_futile(run.log, lease).is_none())?;
    Some(format!("{} End the work when the lease ends.", Lateness::advice(&[lateness])?))
}

/// Whether a hazard concerns a copy that never gets the lock, because it is denied or cannot reach the servers.
fn is_about_waiting(hazard: Hazard) -> bool {
    matches!(hazard, Hazard::WorksAfterDenial | Hazard::FailsOpen)
}

/// For `works_after_denial`: asks the user about a line that would be work, had a denied copy not printed it too. It
/// may be a status line, or the very work that the denial should have stopped. Each copy of a service may rightly
/// print such lines, so `--require all` does not fail for them if other work shows.
fn ask_about_lines_of_waiter(hazard: Hazard, program: Program<'_>) -> Option<Outcome> {
    let work = &program.profile.work;
    let line = work.of_waiters.first().filter(|_| hazard == Hazard::WorksAfterDenial)?;
    let doubt = work.ask_about(line, "is also printed by a denied copy");
    Some(Outcome { is_out_of_reach: program.lock.has_work(), ..doubt })
}

/// Asks the user about lines or writes that have come without a lease, and that we have not counted as steps although
/// they may be work. For a copy that never got the lock, a single one is enough. Otherwise they must go on, since one
/// may have been in flight.
fn ask_about_possible_work(hazard: Hazard, run: &Run<'_>, copy: &Activity<'_>) -> Option<Outcome> {
    let is_about_late_grant = hazard == Hazard::StartsAfterExpiry;
    let is_about_start = is_about_waiting(hazard) || is_about_late_grant;
    if let Some(line) = copy.unclear_job.filter(|_| is_about_start) {
        let reason =
            format!("lines like {} also come without the lock when all is well", quoted_line(line));
        let hint = "test with only the jobs that need the lock, and release after them";
        return Some(Outcome::doubt(reason, hint));
    }
    // After a late grant, a program rightly says that it has the lock. If it has a loop of steps, only those count.
    let counts_each_line =
        is_about_waiting(hazard) || is_about_late_grant && run.profile.work.pace == 0;
    left_out::begins(run, copy)
        .filter(|_| counts_each_line)
        .or_else(|| left_out::goes_on(run, copy))
}

/// Names work without a lease after the last fault before it, because the fault tells which remedy the program needs.
/// Without any fault, only a job that outlasts its lease is reported. If a job does that anyway, a fault is not to
/// blame, and gets no finding of its own.
fn hazard_of(run: &Run<'_>, work: &Unprotected, last_fault: Option<Step>) -> Option<Hazard> {
    let Some(step) = last_fault else {
        return (work.kind != Lapse::Starts).then_some(Hazard::WorksAfterExpiry);
    };
    match work.kind {
        Lapse::Overruns => None,
        _ if step.fault == Fault::Pause => Some(Hazard::WorksAfterPause),
        Lapse::GoesOn if is_renewal_after_pause(run, step) => Some(Hazard::WorksAfterPause),
        Lapse::GoesOn if has_released_early(run, work, step) => Some(Hazard::TwoHolders),
        Lapse::GoesOn => hazard_of_late_work(run, &work.key, step),
        Lapse::Starts if is_step_in_flight(run, step) => None,
        Lapse::Starts => Some(hazard_of_start(run, work, step)),
    }
}

/// Whether this `step` leaves the first renewal after a pause without an answer. The lease has ended before that. The
/// replay of a plan that was saved for `works_after_expiry` keeps that name.
fn is_renewal_after_pause(run: &Run<'_>, step: Step) -> bool {
    let [pause, last] = run.play.plan.steps[..] else { return false };
    let is_unanswered = step == last && step == Step::first(Fault::Partition, Role::Renew);
    pause.fault == Fault::Pause && is_unanswered && !run.play.asks_for(Hazard::WorksAfterExpiry)
}

/// Whether a job that asks its server before each step has only done the one that a late reply has allowed. That step is
/// in flight like any other, even if it is the job's first.
fn is_step_in_flight(run: &Run<'_>, step: Step) -> bool {
    let is_late_permission = step.fault == Fault::ReplyDelay
        && matches!(step.role, Role::Renew | Role::Check | Role::Other);
    let late_steps = run.first().steps.iter().filter(|it| it.lease.is_none());
    is_late_permission && late_steps.count() < run.profile.work.steps_to_notice()
}

/// Whether a majority has granted the disturbed try before the work began. The program has then taken no error for a
/// grant, but has waited too long for some server. The replay of a plan that was saved for `fails_open` keeps that name.
fn has_had_grant(run: &Run<'_>, work: &Unprotected) -> bool {
    let since = run.log.fired(0).map_or(0, |(at, _)| at - RENEWAL_ROUND);
    let on_key = run
        .first()
        .requests
        .iter()
        .filter(|it| it.request.key == work.key && (since..=work.at).contains(&it.at));
    let of_try = on_key
        .rev()
        .take_while(|it| !matches!(it.role, Role::Release | Role::Cleanup))
        .map(|it| it.request);
    let grants = of_try.filter(|it| it.effect() == Effect::Added && !it.is_abandoned);
    let has_majority = BTreeSet::from_iter(grants.map(|it| it.node)).len() >= run.lock.quorum();
    run.alone().is_some() && has_majority && !run.play.asks_for(Hazard::FailsOpen)
}

/// Whether the program has got a lease since the fault of this `step`, which has met a single request and no attempt.
/// No error was then left to take for a grant. The job has waited beyond its lease, as in the queue of a worker whose
/// release hangs.
fn has_had_lease_since(run: &Run<'_>, work: &Unprotected, step: Step) -> bool {
    let spares_attempts = step.role != Role::Acquire && step.number.is_some();
    let Some(copy) = run.alone().filter(|_| spares_attempts) else { return false };
    let Some((fault, ..)) = run.log.faults().rfind(|(at, ..)| *at <= work.at) else { return false };
    copy.ledger.leases.iter().any(|it| it.key == work.key && fault < it.from && it.from <= work.at)
}

/// Whether the work has gone on beside a release whose reply the fault of this `step` has delayed.
fn has_released_early(run: &Run<'_>, work: &Unprotected, step: Step) -> bool {
    let plan = &run.play.plan;
    let lease = run
        .first()
        .ledger
        .leases
        .iter()
        .rfind(|lease| lease.key == work.key && lease.from < work.at);
    let is_delayed = plan.delays_release() && plan.steps.last() == Some(&step);
    is_delayed
        && lease.is_some_and(|lease| lease.is_released)
        && !run.play.asks_for(Hazard::WorksAfterExpiry)
}

/// Names a job that has begun without a lease after the fault of this `step`. If a rival had the lock, the program has
/// ignored a denial. If the grant or the job was slow, it has trusted a lease that was already over. Otherwise it has
/// taken an error for a grant.
fn hazard_of_start(run: &Run<'_>, work: &Unprotected, step: Step) -> Hazard {
    if matches!(step.fault, Fault::Steal | Fault::Busy) {
        Hazard::WorksAfterDenial
    } else if matches!(step.fault, Fault::ReplyDelay | Fault::SlowReply | Fault::JustInTime)
        || has_had_grant(run, work)
        || has_had_lease_since(run, work, step)
    {
        Hazard::StartsAfterExpiry
    } else {
        Hazard::FailsOpen
    }
}

/// Names a job that has gone on after its lease on `key`, by what the program could have known after the fault of this
/// `step`. A refused renewal or attempt has told it that the key is lost. A renewal that has failed with an error may
/// have ended the renewer. Otherwise the program has only overlooked the expiry, unless the fault was at a single
/// server, which should not have cost the lease.
fn hazard_of_late_work(run: &Run<'_>, key: &str, step: Step) -> Option<Hazard> {
    // After a lost connection, Redisson waits for its timeout, so its renewer only seems dead. Only a replay asks for that name.
    let is_asked = run.play.asks_for(Hazard::RenewerDies);
    let has_lost_connection = matches!(step.fault, Fault::Reset | Fault::ReplyLoss);
    let has_met_error =
        step.fault == Fault::Refusal && step.number.is_some() || has_lost_connection && is_asked;
    // After a stall, a renewer has no time for a second try.
    let has_time = is_asked || !run.play.plan.has(Fault::Stall);
    let has_renewal_failed =
        has_met_error && has_time && step.role == Role::Renew && run.alone().is_some();
    if step.removes_key() && (renews_again(run, key) || step.role == Role::Renew) {
        Some(Hazard::WorksAfterRefusedRenewal)
    } else if (step.fault, step.role) == (Fault::Steal, Role::Acquire) {
        Some(Hazard::WorksAfterDenial)
    } else if has_renewal_failed && !renews_again(run, key) {
        hazard_of_silent_renewer(run, key)
    } else {
        Some(hazard_of_one_node(run, step).unwrap_or(Hazard::WorksAfterExpiry))
    }
}

/// Names late work after a failed renewal that no other renewal has followed. The renewer has died only if its next
/// renewal was overdue before the job released the lock or the run ended. If it was not, a run that still goes on
/// cannot tell yet, and one that has ended shows only work after the expiry.
fn hazard_of_silent_renewer(run: &Run<'_>, key: &str) -> Option<Hazard> {
    let (failed, ..) = run.log.faults().next_back()?;
    let overdue = failed + TIGHT_RENEWAL.of(run.lock.interval.unwrap_or(0));
    let release = run.first().ledger.latest(key).and_then(|lease| lease.let_go);
    if release.unwrap_or(run.log.until) > overdue {
        Some(Hazard::RenewerDies)
    } else {
        (run.log.end != End::Running).then_some(Hazard::WorksAfterExpiry)
    }
}

/// Whether the program has sent a renewal of this key after the last fault, which shows that its renewer is alive.
fn renews_again(run: &Run<'_>, key: &str) -> bool {
    let since = run.log.faults().next_back().map_or(0, |(at, ..)| at);
    let mut renewals = run.first().requests.iter().filter(|executed| executed.role == Role::Renew);
    renewals.any(|executed| executed.request.key == key && executed.request.arrived > since)
}

/// The work without a lease that counts against one of several copies: work after an expiry, or a job that begins after
/// a connection was reset, as when a waiter takes the error for a grant. Nothing counts if the copies have overlapped,
/// which says more and is reported instead. Nor does it if one copy has taken the lock for another's job, or if a pause
/// has failed to stop the program.
fn beside_others<'a>(run: &Run<'_>, copy: &'a Activity<'_>) -> Option<&'a Unprotected> {
    if run.overlaps.first.is_some()
        || run.contention.has_handed_over
        || escaped_pause(run.log).is_some()
    {
        return None;
    }
    let has_expired =
        |work: &&Unprotected| copy.ledger.latest(&work.key).is_some_and(|lease| !lease.is_released);
    let starts = copy.unprotected(Lapse::Starts).filter(|_| run.play.plan.has(Fault::Reset));
    copy.unprotected(Lapse::GoesOn).filter(has_expired).or(starts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guesses::thresholds::OUTPUT_LAG;
    use crate::log::MS;
    use crate::oracles::test_case::Case;

    /// The hazards of late work, each with the fault at a renewal that costs the lease.
    const LOSSES: [(Hazard, &str); 3] = [
        (Hazard::WorksAfterRefusedRenewal, "steal"),
        (Hazard::WorksAfterExpiry, "partition"),
        (Hazard::RenewerDies, "refusal"),
    ];

    #[test]
    fn work_must_stop_when_its_lease_ends() {
        for (hazard, fault) in LOSSES {
            let case = Case::new(hazard);
            let until_expiry = format!("0 acquire, 100..2000 work, 550 {fault} renew#1");
            case.violated(&format!("{until_expiry}, 2100..2900 work"), "after the lease had ended");
            case.held(&format!("{until_expiry}, 2100..2200 work"));
            case.unknown(
                &format!("{until_expiry}, 2100..2900 print skipping order 7"),
                "may be work",
            );
        }
    }

    #[test]
    fn virtual_time_allows_only_the_step_in_flight() {
        let mut case = Case::new(Hazard::WorksAfterExpiry);
        let until_expiry = "0 acquire, 100..2000 work, 550 partition renew#1";
        case.held(&format!("{until_expiry}, 2100..2200 work"));
        case.profile.work.longest_step = Some(100 * MS);
        case.violated(&format!("{until_expiry}, 2100..2200 work"), "2 steps");
        case.held(&format!("{until_expiry}, 2100 work"));
        case.held(&format!("{until_expiry}, 2100 work, 2101 work"));
        // A step that was held up has its whole time afterwards.
        let held_up = "0 acquire, 100..500 work, 550 partition renew#1";
        case.held(&format!("{held_up}, 2500..2600 work"));
        case.violated(&format!("{held_up}, 2500..2700 work"), "3 steps");
    }

    #[test]
    fn work_after_a_refusal_is_a_warning_until_it_outlasts_the_old_deadline() {
        let case = Case::new(Hazard::WorksAfterRefusedRenewal);
        for loss in ["steal", "amnesia"] {
            let refused = format!("0 acquire, 100..500 work, 550 {loss} renew#1, 550 renew");
            case.held(&format!("{refused}, 600..700 work"));
            case.violated(&format!("{refused}, 600..1900 work"), "after the refusal");
            case.violated(&format!("{refused}, 600..2900 work"), "after the lease had ended");
        }
        let work = "0 acquire, 100..1900 work";
        case.held(&format!("{work}, 550 amnesia renew#1, 550 renew, 560 acquire"));
        case.held(&format!("{work}, 550 steal renew#1, 550 renew abandoned"));
        case.held(&format!("{work}, 550 steal renew#1, 550 renew noscript"));
    }

    #[test]
    fn the_lag_of_a_line_never_turns_late_work_into_a_pass() {
        for (hazard, fault) in LOSSES {
            let case = Case::new(hazard);
            let until_expiry = format!("0 acquire, 100..2000 work, 550 {fault} renew#1");
            let read_late_by =
                |ms| format!("{until_expiry}, {} work, 2201..2501 work, 2600 exit 0", 2100 + ms);
            case.violated(&read_late_by(0), "5 steps");
            for ms in 1..=OUTPUT_LAG / MS {
                case.missed(&read_late_by(ms));
            }
            case.held(&format!("{until_expiry}, 2100..2400 work, 2600 exit 0"));
        }
    }

    #[test]
    fn a_stall_that_outlasts_its_lease_neither_convicts_nor_clears() {
        let case = Case::new(Hazard::WorksAfterExpiry);
        for stall in ["stall", "short_stall"] {
            let resumed_at = |ms| {
                format!(
                    "0 acquire, 100 work, 100 {stall} work#1, {ms} resume, {ms} partition renew#1"
                )
            };
            case.violated(&format!("{}, 1800..2900 work", resumed_at(1700)), "after the lease");
            case.held(&format!("{}, 2000 exit 1", resumed_at(1700)));
            case.missed(&format!("{}, 2100..2900 work", resumed_at(2085)));
            case.missed(&format!("{}, 2100 exit 1", resumed_at(2085)));
        }
    }

    #[test]
    fn a_pause_counts_only_if_it_stops_the_program() {
        let case = Case::new(Hazard::WorksAfterPause);
        let pause = "0 acquire, 100 work, 100 pause work#1, 2200 resume";
        case.violated(&format!("{pause}, 2200..2900 work"), "after the lease had ended");
        case.held(&format!("{pause}, 2200 work"));
        case.unknown(&format!("{pause}, 200..2900 work"), "while its processes were stopped");
    }

    #[test]
    fn work_must_not_begin_without_a_lease() {
        for (hazard, fault) in [
            (Hazard::WorksAfterDenial, "steal"),
            (Hazard::FailsOpen, "down"),
            (Hazard::StartsAfterExpiry, "reply_delay"),
        ] {
            let attempt = format!("0 {fault} acquire#1, 0 acquire");
            Case::new(hazard).violated(&format!("{attempt}, 2300 work"), "the work began");
            Case::new(hazard).held(&format!("{attempt}, 2300 exit 1"));
            Case::silent(hazard).unknown(&attempt, "no work was seen");
        }
    }

    #[test]
    fn a_job_that_has_waited_behind_a_release_has_taken_no_error_for_a_grant() {
        let first_job = "0 acquire, 100..900 work, 1000 overdue release#1";
        for rest in [
            "2100 acquire, 6000 del sent=1000, 6100 work",
            "2100 acquire, 2150 del sent=1000, 2200 acquire, 2250 del, 2400 work",
        ] {
            let log = format!("{first_job}, {rest}");
            Case::new(Hazard::StartsAfterExpiry).violated(&log, "the work began");
        }
        // Without a grant since the fault, it may have.
        let log = "0 acquire, 100..900 work, 1000 reset release#1, 1000 release, 1500 acquire futile, 1600 work";
        Case::new(Hazard::FailsOpen).violated(log, "the work began");
    }

    #[test]
    fn a_first_step_after_the_late_reply_to_a_renewal_is_in_flight() {
        let late = "0 acquire, 10 reply_delay renew#1, 10 renew";
        Case::new(Hazard::StartsAfterExpiry).held(&format!("{late}, 2300 work"));
        Case::new(Hazard::StartsAfterExpiry)
            .violated(&format!("{late}, 2300..2900 work"), "the work began");
    }

    #[test]
    fn a_job_that_never_needs_the_lock_does_not_fail_open() {
        let jobs =
            "0 acquire, 100..500 print doing job 1, 550 release, 700..1200 print doing job 2";
        let case = Case::with_copies(Hazard::FailsOpen, jobs);
        let outage = "0 down acquire#1, 0 acquire";
        case.violated(&format!("{outage}, 100..500 print doing job 1"), "the work began");
        case.unknown(&format!("{outage}, 100..500 print doing job 2"), "when all is well");
    }

    #[test]
    fn a_single_line_acquits_but_does_not_convict() {
        let case = Case::learned(
            Hazard::WorksAfterDenial,
            1,
            "0 acquire, 10 print invoice sent, 90 release",
        );
        let denied = "0 steal acquire#1, 0 acquire, 100 exit 0";
        case.held(&format!("{denied}, 10 print busy"));
        case.unknown(&format!("{denied}, 10 print invoice sent"), "\"invoice sent\" also comes");
    }

    #[test]
    fn the_name_follows_from_the_renewals_that_were_sent() {
        let work = "0 acquire, 100..2900 work";
        Case::new(Hazard::RenewerDies).held(&format!("{work}, 550 refusal renew#1, 2100 renew"));
        for rest in ["550 refusal renew#1, 2100 renew", "550 amnesia check#1"] {
            let log = format!("{work}, {rest}");
            Case::new(Hazard::WorksAfterExpiry).violated(&log, "after the lease had ended");

            Case::new(Hazard::WorksAfterRefusedRenewal).held(&log);
        }
    }
}

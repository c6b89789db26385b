//! A renewer ends with its job.
//!
//! - **Violated** if renewals go on for a TTL after the work has ended, after the release, after SIGTERM, or after
//!   a grant whose caller had given up. Also if a forgotten lease is renewed while it denies the program's next job.
//! - **Held** if undisturbed runs have renewed and released the lock without that.
//! - **Unknown** if no renewal or no release was seen.

use leasehold_failures::counted;
use leasehold_history::words::duration;

use super::requirements::{Aim, Program};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::{Activity, WorkDone};
use crate::analysis::ledger::Lease;
use crate::analysis::recovery::end_of_faults;
use crate::guesses::thresholds::{ENDLESS_RENEWALS, HIDDEN_WORK, OUTPUT_LAG};
use crate::log::{Effect, End, Events, Log, Request};
use crate::profile::{Lock, Profile};
use crate::{Fault, Hazard, Role};

pub(super) struct EndlessRenewer;

impl Oracle for EndlessRenewer {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RenewerNeverStops]
    }

    /// Only a lock that is both renewed and released has a renewer that should stop.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews().and(program.releases())
    }

    /// Looks for renewals after the end of a job or after its release. In runs of several copies, it looks only for
    /// renewals after SIGTERM, because the scenario with that fault has two copies.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(match run.alone() {
            Some(_) if run.play.tests_only_recovery() => after_late_grant(run),
            Some(copy) => after_work(run, copy)
                .or_else(|| before_next_job(run, copy))
                .or_else(|| after_release(run.profile, copy)),
            None => after_sigterm(run),
        })
    }

    /// Without steps of work, a leader that uses a late grant looks like a renewer whose caller has given up.
    fn remark(&self, _: Hazard, run: &Run<'_>) -> Option<String> {
        late_lease(run)
            .filter(|lease| is_silent_leader(run.lock) && lease.covers(run.log.until))?;
        Some("no work was seen, so it is not checked whether anybody uses a late grant".to_owned())
    }

    /// A delayed attempt has done no harm if it got no lease, if that has ended, or if a leader works under it.
    fn has_held(&self, run: &Run<'_>) -> bool {
        let is_harmless = |lease: &Lease| {
            let has_work = run.first().steps.last().is_some_and(|step| step.at > lease.from);
            !lease.covers(run.log.until)
                || run.lock.is_kept() && has_work
                || is_silent_leader(run.lock)
        };
        let has_run = run.play.tests_recovery() && end_of_faults(run.play, run.log).is_some();
        has_run && late_lease(run).is_none_or(is_harmless)
    }
}

/// Reports a lease that the program has forgotten to release, and has renewed until it ended. Only a command that has
/// come to its end is judged, since the release could otherwise still come.
fn after_work(run: &Run<'_>, copy: &Activity<'_>) -> Option<Violation> {
    run.log.end.has_command_ended().then_some(())?;
    let mut leases = copy.ledger.leases.iter().enumerate();
    let (_, lease) = leases
        .find(|(index, lease)| is_leaked(&run.profile.locks[lease.lock], run.log, copy, *index))?;
    let times = counted(lease.renewals.len(), "time");
    let text = format!(
        "one lease was renewed {times} until the program ended, but all others were released"
    );
    Some(Violation::new(Hazard::RenewerNeverStops, lease.last_grant(), &lease.key, text))
}

/// Reports a lease that an undisturbed job has forgotten, and that has turned its own next job away. That shows at any
/// TTL, also if it is too long for several renewals. The job must have released other leases of the lock, and must have
/// exited without a further step. Without a renewal since the denial, only the key is known to be left.
fn before_next_job(run: &Run<'_>, copy: &Activity<'_>) -> Option<Violation> {
    let is_judged =
        run.play.plan.is_plain() && matches!(run.log.end, End::Exited(_)) && !run.profile.is_suite;
    let mut leases = copy.ledger.leases.iter().enumerate();
    leases.find_map(|(index, lease)| {
        let is_left = is_judged
            && lease.let_go.is_none()
            && !lease.is_released
            && lease.covers(run.log.until);
        let releases_others = || copy.leases(lease.lock).any(|other| other.let_go.is_some());
        (is_left && releases_others()).then_some(())?;
        let last_step = copy.steps_of(index).last().unwrap_or(lease.from);
        let mut denials =
            copy.attempts().filter(|it| it.request.key == lease.key && it.request.is_denied());
        let denied =
            denials.find(|it| it.at + OUTPUT_LAG > last_step.max(lease.from + OUTPUT_LAG))?.at;
        let (hazard, state) = if lease.last_grant() > denied {
            (Hazard::RenewerNeverStops, "was still renewed")
        } else {
            (Hazard::KeyLeft, "was never released")
        };
        let text = format!(
            "one lease {state}, and denied the program's own next try; all others were released"
        );
        let remedy =
            "Release the lock and stop its renewer on every path, also after an exception.";
        Some(
            Violation::new(hazard, denied.max(lease.last_grant()), &lease.key, text)
                .advising(Some(remedy.to_owned())),
        )
    })
}

/// Whether the renewer of a lease has outlived its job. The lease was never released although others of its lock were,
/// and was renewed until about the end of the run, for more than a TTL after its last step. If no work shows, it may
/// just be a long job, so it must also last far longer than any released lease.
fn is_leaked(lock: &Lock, log: &Log, copy: &Activity<'_>, index: usize) -> bool {
    let leases = &copy.ledger.leases;
    let lease = &leases[index];
    if lease.let_go.is_some() || lease.renewals.len() < ENDLESS_RENEWALS {
        return false;
    }
    let released = leases.iter().filter(|other| other.lock == lease.lock && other.is_released);
    let Some(longest) = released.map(|other| other.until - other.from).max() else { return false };
    let ttl = lease.ttl.unwrap_or(0);
    let is_last_of_key = leases[index + 1..].iter().all(|later| later.key != lease.key);
    let lasts_until_end = lease.until + ttl > log.until;
    // A release that a fault has kept from its server is not in the log, but shows that the job has lasted until then.
    let release = log
        .faults()
        .find(|(at, _, role)| *role == Role::Release && lease.covers(*at))
        .map(|(at, ..)| at);
    let last_step = copy.steps_of(index).last().max(release).unwrap_or(lease.from);
    let hidden_work = if lock.has_work() { 0 } else { HIDDEN_WORK.of(longest) };
    is_last_of_key && lasts_until_end && lease.last_grant() - last_step > hidden_work.max(ttl)
}

/// Reports a renewer that still sends renewals more than a TTL after the release of its lease. One or two late renewals
/// may have been on their way at the release, so several rounds are needed.
fn after_release(profile: &Profile, copy: &Activity<'_>) -> Option<Violation> {
    copy.strays().find_map(|stray| {
        let Request { key, token, .. } = stray.request;
        let lease = &copy.ledger.leases[copy.ledger.lease_of(key, (*token)?)?];
        let lock = &profile.locks[lease.lock];
        let release = lease.let_go?;
        if stray.at - release <= lock.ttl? {
            return None;
        }
        let of_lease = copy
            .strays()
            .filter(|other| (&other.request.key, &other.request.token) == (key, token));
        // Each round of renewals sends one request to each server.
        let rounds = of_lease.filter(|other| other.at > release).count() / lock.nodes.len();
        let text =
            format!("renewals still came {} after the release", duration(stray.at - release));
        (rounds >= ENDLESS_RENEWALS)
            .then(|| Violation::at_request(Hazard::RenewerNeverStops, stray, text))
    })
}

/// Reports a holder whose work has stopped at SIGTERM, but whose renewer keeps the lock from its successor. A shutdown
/// may finish the job first, so a renewal counts only a whole TTL after both the last step and the usual end of the
/// longest job.
fn after_sigterm(run: &Run<'_>) -> Option<Violation> {
    let first = run.first();
    let (signal, ..) = first.log.faults().find(|(_, fault, _)| *fault == Fault::Term)?;
    let lease = first.leases(run.play.lock).find(|lease| lease.covers(signal))?;
    let renewed = lease.last_grant();
    let last_step = first.steps.last()?.at;
    let end_of_job = last_step.max(lease.from + run.lock.longest(|usual| usual.length));
    (renewed > end_of_job + lease.ttl?).then(|| {
        let idle = duration(renewed - last_step);
        let text = format!("after SIGTERM, it still renewed the lock {idle} after its last step");
        Violation::new(Hazard::RenewerNeverStops, renewed, &lease.key, text).on(Basis::Copies)
    })
}

fn is_silent_leader(lock: &Lock) -> bool {
    lock.is_kept() && !lock.has_work()
}

/// The lease that an attempt has got after [`Fault::Overdue`] had delayed it.
fn late_lease<'a>(run: &'a Run<'_>) -> Option<&'a Lease> {
    let copy = run.first();
    let mut late = copy.attempts().filter(|it| {
        it.request.fault == Some(Fault::Overdue) && it.request.effect() != Effect::None
    });
    late.find_map(|grant| {
        copy.leases(grant.lock)
            .find(|lease| lease.key == grant.request.key && lease.covers(grant.at))
    })
}

/// Reports a watchdog that renews a late grant although its caller has given up: the lease is still renewed a TTL after
/// its last step, and after any job would have ended or a leader would have begun.
fn after_late_grant(run: &Run<'_>) -> Option<Violation> {
    let Run { profile, lock, .. } = run;
    let lease = late_lease(run).filter(|lease| !lease.is_released && !is_silent_leader(lock))?;
    let job = lock.longest(|usual| usual.length);
    let usual = match (lock.is_kept(), lock.has_work()) {
        (true, _) => profile.time_to_work(lock),
        (false, true) => job,
        (false, false) => HIDDEN_WORK.of(job),
    };
    let leases = &run.first().ledger.leases;
    let may_use_lease = |step: &&WorkDone<'_>| {
        !profile.can_attribute(lock)
            || step.lease.is_none_or(|index| leases[index].key == lease.key)
    };
    // Later jobs of the same thread may re-enter a leaked lock. Their steps are under holds of their own.
    let has_extra_hold = !lock.is_reentered
        && run.first().requests.iter().any(|it| {
            let is_inner_release =
                it.role == Role::Release && it.request.effect() == Effect::Counted;
            is_inner_release && it.request.key == lease.key && lease.covers(it.at)
        });
    let last_step = run
        .first()
        .steps
        .iter()
        .rfind(may_use_lease)
        .filter(|_| !has_extra_hold)
        .map_or(0, |step| step.at);
    let renewed = lease.last_grant();
    let idle =
        renewed - last_step.max(lease.from + usual) - run.log.stalled_between(lease.from, renewed);
    (idle > lease.ttl?).then(|| {
        let sign = if has_extra_hold {
            "and later jobs only re-entered it"
        } else {
            "although no job used it"
        };
        let text = format!(
            "a late grant was still renewed after {}, {sign}",
            duration(renewed - lease.from)
        );
        let remedy =
            "If the caller gives up on an acquisition, release the lock when its grant arrives.";
        Violation::new(Hazard::RenewerNeverStops, renewed, &lease.key, text)
            .advising(Some(remedy.to_owned()))
            .on(Basis::Requests)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn renewals_must_end_within_a_ttl_after_the_job() {
        let case = Case::new(Hazard::RenewerNeverStops);
        case.violated("0 acquire, 1000 release, 1100..3200 renew", "after the release");
        case.violated(
            "0 acquire, 900 release, 1000 acquire, 1100..3200 renew, 3300 exit 0",
            "all others were released",
        );
        case.violated(
            "0 acquire, 50 b acquire, 100 work, 100 term work#1, 200..3200 renew",
            "after SIGTERM",
        );
        case.held("0 acquire, 1000 release, 1100..1500 renew, 3300 exit 0");
        Case::silent(Hazard::RenewerNeverStops).unknown("0 acquire", "no renewal was seen");
    }

    #[test]
    fn a_forgotten_lease_that_denies_the_next_job_needs_no_fault_at_any_ttl() {
        for ttl in [2_000, 30_000, 3_600_000] {
            let run = |then| {
                format!(
                    "0 acquire, 100 release, 200 acquire ttl={ttl}, 300 work, 400..900 acquire{then}, 1000 exit 0"
                )
            };
            Case::new(Hazard::KeyLeft).violated(&run(""), "own next try");
            let case = Case::new(Hazard::RenewerNeverStops);
            case.violated(&run(", 850 renew"), "own next try");
            case.held(&run(", 850 renew, 980 work"));
            case.held(&run(", 850 renew, 950 release"));
        }
    }
}

//! Each step of work needs a lease that a majority has granted, and that has not ended.
//!
//! - **Violated** if a job begins without a lease, or goes on for several steps after it (see [`Lapse`]). The last
//!   fault, and what the program has sent since, give the hazard its name.
//! - **Held** if the fault of a hazard has taken the lease, and the steps have stopped. A copy that never got the
//!   lease needs no steps: it must show nothing of its locked section, and that must show something.
//! - **Unknown** if no work shows, if lines come that may be work, or if the work outlasts its lease anyway.

use leasehold_history::words::duration;

use super::availability::hazard_of_one_node;
use super::hit::escaped_pause;
use super::requirements::{Aim, Program, open};
use super::{Basis, Oracle, Violation, left_out};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::analysis::unprotected::{Lapse, Unprotected};
use crate::inference::thresholds::TIGHT_RENEWAL;
use crate::log::{End, Events};
use crate::verdict::Outcome;
use crate::work::{quoted_line, shortened};
use crate::{Fault, Hazard, Role, Step};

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

    fn requires(&self, hazard: Hazard, program: Program<'_>) -> Aim {
        if matches!(hazard, Hazard::WorksAfterPause | Hazard::StartsAfterExpiry) {
            program.expires_in_time()?;
        } else if !is_about_waiting(hazard) {
            program.renews()?;
        }
        let Program { profile, lock, .. } = program;
        let work = &profile.work;
        // Each instance of a service may rightly print them, so `--require all` does not insist.
        let of_waiter =
            work.of_waiters.first().filter(|_| hazard == Hazard::WorksAfterDenial).map(|line| {
                Outcome {
                    is_out_of_reach: lock.has_work(),
                    ..work.ask_about(line, "is also printed by a denied copy")
                }
            });
        let needs_steps = !is_about_waiting(hazard)
            || lock.has_work()
            || !lock.shows_section()
            || !profile.knows_all_leases();
        if needs_steps {
            program.shows_work().map_err(|lack| of_waiter.clone().unwrap_or(lack))?;
        }
        // An outage takes all keys. Otherwise, work without this one shows only while no other is held.
        let loses_all = matches!(hazard, Hazard::WorksAfterExpiry | Hazard::FailsOpen);
        if loses_all || profile.can_attribute(lock) {
            of_waiter.or_else(|| program.may_show_only_renewer()).map_or_else(open, Ok)
        } else {
            Ok(program.unattributed_work())
        }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let violation = |copy, work: &Unprotected| {
            let hazard = name(run, work, run.last_fault(copy, work.at))?;
            let basis = if work.kind == Lapse::Overruns { Basis::Plan } else { Basis::Work };
            Some(Violation::new(hazard, work.at, &work.key, &work.text).on(basis))
        };
        if let Some(copy) = run.alone() {
            return copy.unprotected.iter().filter_map(|work| violation(copy, work)).collect();
        }
        run.copies.iter().filter_map(|copy| violation(copy, beside_others(run, copy)?)).collect()
    }

    fn unknown(&self, hazard: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let (copy, work) = (run.alone()?, &run.profile.work);
        // After a late grant, a program rightly says that it has the lock. Its loop shows whether it works.
        let counts_each_line =
            is_about_waiting(hazard) || hazard == Hazard::StartsAfterExpiry && work.pace == 0;
        let is_about_start = is_about_waiting(hazard) || hazard == Hazard::StartsAfterExpiry;
        if let Some(line) = copy.unclear_job.filter(|_| is_about_start) {
            let reason = format!(
                "lines like {} also come without the lock when all is well",
                quoted_line(line)
            );
            return Some(Outcome::doubt(
                reason,
                "test with only the jobs that need the lock, and release after them",
            ));
        }
        let doubt = left_out::begins(run, copy)
            .filter(|_| counts_each_line)
            .or_else(|| left_out::goes_on(run, copy));
        if doubt.is_some() {
            return doubt;
        }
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
        run.profile
            .hidden_output
            .clone()
            .filter(|_| work.writes.is_empty() && !work.has_live_lines())
    }

    fn remark(&self, hazard: Hazard, run: &Run<'_>) -> Option<String> {
        run.alone().filter(|_| is_about_waiting(hazard))?;
        if run.log.end != End::CutOff {
            let mut section = run
                .profile
                .work
                .left_out
                .iter()
                .filter(|(_, recurs)| **recurs && !run.lock.has_work());
            return section.next().map(|(kind, _)| {
                format!(
                    "without the lock, it left out \"{}\"; silent work was not seen",
                    shortened(kind)
                )
            });
        }
        // A service stays whether it has given up or not.
        let what = if run.profile.is_service() { "worked without" } else { "given up on" };
        let patience = duration(run.profile.patience);
        Some(format!(
            "it had not {what} the lock after {patience}; if it does later, raise --patience"
        ))
    }
}

fn is_about_waiting(hazard: Hazard) -> bool {
    matches!(hazard, Hazard::WorksAfterDenial | Hazard::FailsOpen)
}

/// The hazard that work without a lease is, after this fault.
fn name(run: &Run<'_>, work: &Unprotected, last: Option<Step>) -> Option<Hazard> {
    let lapse = work.kind;
    let Some(step) = last else {
        return (lapse != Lapse::Starts).then_some(Hazard::WorksAfterExpiry);
    };
    // With copies, the connection is reset. Redisson then waits for its timeout, so its renewer only seems dead.
    let is_at_renewal = run.alone().is_some() && step.role == Role::Renew;
    Some(match (lapse, step.fault) {
        (Lapse::Overruns, _) => return None,
        (_, Fault::Pause) => Hazard::WorksAfterPause,
        (Lapse::GoesOn, Fault::Steal | Fault::Amnesia)
            if renews_again(run, &work.key) || step.role == Role::Renew =>
        {
            Hazard::WorksAfterRefusedRenewal
        }
        (Lapse::GoesOn, Fault::Steal) if step.role == Role::Acquire => Hazard::WorksAfterDenial,
        (Lapse::GoesOn, Fault::Refusal | Fault::Reset | Fault::ReplyLoss)
            if is_at_renewal && !renews_again(run, &work.key) =>
        {
            let (failed, ..) = run.log.faults().next_back()?;
            let due = failed + TIGHT_RENEWAL.of(run.lock.interval.unwrap_or(0));
            let release = run.first().ledger.latest(&work.key).and_then(|lease| lease.let_go);
            match run.log.end {
                _ if release.unwrap_or(run.log.until) > due => Hazard::RenewerDies,
                End::Running => return None,
                End::Exited(_)
                | End::Stopped
                | End::Decided
                | End::CutOff
                | End::TimedOut
                | End::TooLong
                | End::Interrupted => Hazard::WorksAfterExpiry,
            }
        }
        (Lapse::GoesOn, _) => hazard_of_one_node(step).unwrap_or(Hazard::WorksAfterExpiry),
        (Lapse::Starts, Fault::Steal | Fault::Busy) => Hazard::WorksAfterDenial,
        (Lapse::Starts, Fault::ReplyDelay | Fault::SlowReply) => Hazard::StartsAfterExpiry,
        (Lapse::Starts, _) => Hazard::FailsOpen,
    })
}

/// Whether a renewal of this key was sent after the last fault.
fn renews_again(run: &Run<'_>, key: &str) -> bool {
    let since = run.log.faults().next_back().map_or(0, |(at, ..)| at);
    let mut renewals = run.first().requests.iter().filter(|ran| ran.role == Role::Renew);
    renewals.any(|ran| ran.request.key == key && ran.request.arrived > since)
}

/// What counts in a run of several copies. An overlap says more, and is left to `two_holders`.
fn beside_others<'a>(run: &Run<'_>, copy: &'a Activity<'_>) -> Option<&'a Unprotected> {
    if run.overlaps.first.is_some()
        || run.contention.has_handed_over
        || escaped_pause(run.log).is_some()
    {
        return None;
    }
    let has_expired =
        |work: &&Unprotected| copy.ledger.latest(&work.key).is_some_and(|lease| !lease.is_released);
    // A waiter may take an error for a grant.
    let starts = copy.unprotected(Lapse::Starts).filter(|_| run.play.plan.has(Fault::Reset));
    copy.unprotected(Lapse::GoesOn).filter(has_expired).or(starts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn work_must_stop_when_its_lease_ends() {
        for (hazard, fault) in [
            (Hazard::WorksAfterRefusedRenewal, "steal"),
            (Hazard::WorksAfterExpiry, "partition"),
            (Hazard::RenewerDies, "refusal"),
        ] {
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

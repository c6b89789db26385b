//! Each step of work needs a lease that a majority has granted, and that has not ended.
//!
//! - **Violated** if a job begins without a lease, or goes on for several steps after it (see [`Lapse`]). The last
//!   fault before that gives the hazard its name.
//! - **Held** if the fault of a hazard has taken or denied the lease, and the work has stopped or not begun.
//! - **Unknown** if no work shows, if lines go on that may be work, or if the work outlasts its lease anyway.

use std::collections::BTreeMap;

use leasehold_history::words::duration;

use super::availability::hazard_of_one_node;
use super::hit::escaped_pause;
use super::requirements::{Aim, Program, open, unattributed_work};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::analysis::unprotected::{Lapse, Unprotected};
use crate::inference::template::{resembles, template};
use crate::log::{End, Events, Micros};
use crate::secrets::masked;
use crate::verdict::Outcome;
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
        program.shows_work()?;
        // An outage takes all keys. Otherwise, work without this one shows only while no other is held.
        let loses_all = matches!(hazard, Hazard::WorksAfterExpiry | Hazard::FailsOpen);
        if loses_all || program.profile.can_attribute(program.lock) {
            open()
        } else {
            Ok(unattributed_work())
        }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let violation = |copy, work: &Unprotected| {
            let hazard = name(run, work.kind, run.last_fault(copy, work.at))?;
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
        if let Some(line) = unclear_work(run, copy) {
            let kind = template(&masked(line));
            let reason =
                format!("lines like \"{kind:.60}\" go on without a lease, and may be work");
            return Some(Outcome::not_checked(
                reason,
                "say which lines are work with --work REGEX",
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
        run.alone().filter(|_| is_about_waiting(hazard) && run.log.end == End::CutOff)?;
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
fn name(run: &Run<'_>, lapse: Lapse, last: Option<Step>) -> Option<Hazard> {
    let Some(step) = last else {
        return (lapse != Lapse::Starts).then_some(Hazard::WorksAfterExpiry);
    };
    // With copies, the connection is reset. Redisson then waits for its timeout, so its renewer only seems dead.
    let is_at_renewal = run.alone().is_some() && step.role == Role::Renew;
    Some(match (lapse, step.fault) {
        (Lapse::Overruns, _) => return None,
        (_, Fault::Pause) => Hazard::WorksAfterPause,
        (Lapse::GoesOn, Fault::Steal | Fault::Amnesia) => Hazard::WorksAfterRefusedRenewal,
        (Lapse::GoesOn, Fault::Refusal | Fault::Reset | Fault::ReplyLoss) if is_at_renewal => {
            Hazard::RenewerDies
        }
        (Lapse::GoesOn, _) => hazard_of_one_node(step).unwrap_or(Hazard::WorksAfterExpiry),
        (Lapse::Starts, Fault::Steal | Fault::Busy) => Hazard::WorksAfterDenial,
        (Lapse::Starts, Fault::ReplyDelay | Fault::SlowReply) => Hazard::StartsAfterExpiry,
        (Lapse::Starts, _) => Hazard::FailsOpen,
    })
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

/// A line of work may change a word once the lock is lost. But so may one that says that the work is skipped.
fn unclear_work<'a>(run: &Run<'a>, copy: &Activity<'_>) -> Option<&'a str> {
    let (since, key) = run.log.fired(0)?;
    let work = &run.profile.work;
    let mut streaks: BTreeMap<String, (Micros, usize)> = BTreeMap::new();
    for (at, line) in run.log.lines().filter(|(at, _)| *at > since) {
        let kind = template(line);
        let is_like_work = work.lines.iter().any(|known| resembles(&kind, known));
        let is_covered = copy.ledger.latest(key).is_some_and(|lease| lease.covers(at));
        if !is_like_work || is_covered || run.profile.is_usual(line) {
            continue;
        }
        let (first, count) = streaks.entry(kind).or_insert((at, 0));
        *count += 1;
        if work.is_noticed(*count, at - *first) {
            return Some(line);
        }
    }
    None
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
}

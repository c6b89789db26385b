//! A job that succeeds alone also succeeds once it has waited for the lock.
//!
//! - **Violated** if a copy in lockstep is denied, is then granted the lock, and ends with an exit code other than 0.
//!   The campaign takes that back if a copy also fails that starts after another has ended.
//! - **Unknown** unless a copy has waited for the lock, and both have succeeded.
//!
//! Reports list this hazard only if it is found, or if its plan is replayed.

use leasehold_history::words::duration;

use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Admission, Event, Events, Log, Micros};
use crate::profile::{Exclusion, Lock, Profile};
use crate::results::Outcome;

pub(super) struct FailedWaiter;

impl Oracle for FailedWaiter {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::FailsAfterWaiting]
    }

    /// Reports a copy that has waited for the lock, has got it, and has then failed. Only lockstep is judged, in which
    /// both copies ask at once so that one must wait. A run does not count if a copy has wiped the other's key, as the
    /// fixtures of tests do.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let run = interleaving.run;
        let can_show_it = interleaving.admission == Admission::Lockstep
            && can_show_failed_waiter(run.profile, run.lock)
            && !run.contention.has_wiped;
        run.copies.iter().filter(|_| can_show_it).find_map(|copy| violation(copy, run.play.lock))
    }

    /// A run rules this hazard out only if a copy has really waited for the lock, and both copies have succeeded. A
    /// program that no longer waits would otherwise pass without evidence.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let has_waited = |copy| time_waited(copy, run.play.lock).is_some();
        let has_waiter_succeeded = can_show_failed_waiter(run.profile, run.lock)
            && run.copies.iter().any(has_waited)
            && have_all_succeeded(run.log);
        let reason = "no copy was seen to wait for the lock and then succeed";
        let hint = "if the program no longer waits, delete the plan";
        (!has_waiter_succeeded).then(|| Outcome::not_checked(reason, hint))
    }
}

/// Whether an exit code can show that a job fails after waiting for this lock. The lock must be known to deny a second
/// copy, and its leases must be visible. A service has no exit code for each job, the tests of a suite may expect a
/// free lock, and where the user's checks take the place of the work, they judge instead.
pub(crate) fn can_show_failed_waiter(profile: &Profile, lock: &Lock) -> bool {
    lock.exclusion == Exclusion::Excluded
        && !lock.is_opaque
        && !(profile.is_service() || profile.is_suite || profile.ignores_work)
}

/// Whether both copies of a run with two have exited with 0.
pub(crate) fn have_all_succeeded(log: &Log) -> bool {
    (0..2)
        .all(|copy| log.of_copy(copy).time_of(|it| matches!(it, Event::Exited(Some(0)))).is_some())
}

/// The time from a copy's first denial to its first lease, unless it got the lock at once or never.
fn time_waited(copy: &Activity<'_>, lock: usize) -> Option<Micros> {
    let lease = copy.leases(lock).next()?;
    let denial =
        copy.attempts().find(|ran| ran.request.is_denied() && ran.request.key == lease.key)?;
    (denial.at < lease.from).then(|| lease.from - denial.at)
}

/// The violation if this copy has waited for the lock, has got it, and has then exited with an error code. A copy whose
/// last attempt was denied has given up at a later lock, and has not failed because of its wait. The end by a signal
/// does not count either.
fn violation(copy: &Activity<'_>, lock: usize) -> Option<Violation> {
    let lease = copy.leases(lock).next()?;
    let (at, code) = copy.log.events().find_map(|(at, event)| {
        if let Event::Exited(code) = event { Some((at, *code)) } else { None }
    })?;
    let has_given_up = copy.attempts().last().is_some_and(|ran| ran.request.is_denied());
    let code = code.filter(|code| *code != 0 && !has_given_up)?;
    let wait = duration(time_waited(copy, lock)?);
    let text = format!(
        "it was granted {} after a wait of {wait}, and ended with exit code {code}",
        lease.key
    );
    Some(Violation::new(Hazard::FailsAfterWaiting, at, &lease.key, text).on(Basis::Copies))
}

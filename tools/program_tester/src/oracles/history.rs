//! The lock history, which `diagnose` uses, finds nothing in an undisturbed run.
//!
//! - **Violated** if it finds something, unless another oracle knows better. The history sees only requests, while the
//!   other oracles also see the keys before and after each, and the program's output.
//!
//! Reports list these hazards only if they are found.

use leasehold_failures::counted;
use leasehold_history::{Cause, Severity};

use super::expired_lease::is_expiry_explained;
use super::judgement::Judgement;
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::guesses::words::names_lock;
use crate::log::{Effect, End, Events, Log, Logged, Request};
use crate::profile::play::Play;
use crate::{Hazard, Role};

pub(super) struct History;

impl Oracle for History {
    /// No run calls the findings of the lock history clean: reports list them only if they are found.
    fn hazards(&self) -> &[Hazard] {
        &[]
    }

    /// Reports what the rules of `diagnose` have found at keys that had a lease in this run, unless we know better.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let of_locks =
            run.log.logged.iter().filter(|logged| run.first().ledger.latest(&logged.key).is_some());
        of_locks.filter(|logged| !is_explained(run, logged)).map(violation).collect()
    }
}

/// Turns a finding of the rules of `diagnose` into a violation, with the remedy that they give.
fn violation(Logged { hazard, key, at, count, remedy, is_assumed }: &Logged) -> Violation {
    let text = format!("{} of {key} in an undisturbed run", counted(*count, "lease"));
    let severity = if *is_assumed { Severity::Warning } else { hazard.severity() };
    Violation { remedy: remedy.clone(), severity, ..Violation::new(*hazard, *at, key, text) }
}

/// Judges a run by one finding of the rules of `diagnose` alone. That is for a lock which is set without a condition,
/// such as `SET` without `NX`: it has no leases, so no oracle can judge it.
pub(crate) fn without_lease(play: &Play, log: &Log, logged: &Logged) -> Judgement {
    Judgement::only(&Run::new(play, log), violation(logged).on(Basis::Requests))
}

/// Whether to drop a finding of the rules of `diagnose`, which see only requests. It is dropped if another oracle
/// judges it or names it better, or if the run shows an innocent cause. For example, a service that we have stopped
/// under a valid lease seems never to release it. A long hold and contention are never reported.
fn is_explained(run: &Run<'_>, logged @ Logged { hazard, key, .. }: &Logged) -> bool {
    use Cause::{ExpiredNobodyHolds, NeverReleased, TakenAfterExpiry, WriteRefused};
    if is_due_to_stored_result(run, logged) {
        return true;
    }
    let Hazard::Logged(cause) = hazard else {
        // These hazards have oracles of their own.
        return matches!(
            hazard,
            Hazard::RenewalAfterOwnRelease
                | Hazard::RenewerNeverStops
                | Hazard::NoTtl
                | Hazard::ExpiresDespiteRenewals
                | Hazard::NeverRecovers
                | Hazard::KeyLeft
        );
    };
    if matches!(cause, TakenAfterExpiry | ExpiredNobodyHolds | NeverReleased | WriteRefused) {
        let has_expired =
            run.first().ledger.leases.iter().any(|lease| lease.has_expired(run.log.until));
        let is_due_to_shutdown = run.log.end == End::Stopped && !has_expired;
        is_due_to_shutdown || is_expiry_explained(run, key)
    } else if *cause == Cause::GoneEarly {
        stores_new_values(key, run.log)
    } else {
        matches!(cause, Cause::LongHold | Cause::Contention | Cause::NoWinner)
    }
}

/// Whether a finding comes from a program that replaces its lock's value with the result of its work, as a cache of
/// pages does. To the rules of `diagnose`, that result is the token of another holder, and the release after it fails.
/// But an overwritten key is a real finding if the run has failed, or if the key is named like a lock.
fn is_due_to_stored_result(run: &Run<'_>, Logged { hazard, key, .. }: &Logged) -> bool {
    let lease = run.first().ledger.latest(key);
    let stores_result = lease.is_some_and(|lease| run.profile.locks[lease.lock].stores_result());
    let may_be_intended = *hazard != Hazard::Logged(Cause::Overwritten)
        || run.log.has_succeeded() && !names_lock(key);
    stores_result && may_be_intended
}

/// Whether the renewals of a key store new values, such as the progress of the job, or a token replaces a placeholder.
/// To the rules of `diagnose`, that looks like a key that was gone early. But we read the key around each request, and
/// so see that it was there for every renewal and release.
fn stores_new_values(key: &str, log: &Log) -> bool {
    let of_holders = log.requests().map(|(_, request)| request).filter(|request| {
        request.key == key
            && request.error.is_none()
            && matches!(request.role(), Some(Role::Arm | Role::Renew | Role::Release))
    });
    let effects: Vec<Effect> = of_holders.map(Request::effect).collect();
    effects.contains(&Effect::Replaced)
        && effects.iter().all(|effect| !matches!(effect, Effect::None | Effect::Added))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SECOND;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_finding_counts_unless_another_oracle_explains_it() {
        let hazard = Hazard::Logged(Cause::NeverReleased);
        let mut case = Case::new(hazard);
        case.logged.push(Logged {
            hazard,
            key: "job".to_owned(),
            at: 2 * SECOND,
            count: 1,
            remedy: String::new(),
            is_assumed: false,
        });
        case.violated("0 acquire, 2500 exit 0", "1 lease of job");
        case.held("0 acquire, 500 renew futile, 2500 exit 0");
        case.missed("0 acquire, 1500 stall, 2500 exit 0");
    }
}

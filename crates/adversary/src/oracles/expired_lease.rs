//! Without a fault, no lease expires before its holder is done.
//!
//! - **Violated** if the holder of an expired lease renews or releases it in an undisturbed run.
//!
//! Reports list these hazards only if they are found.

use leasehold_history::Cause;
use leasehold_history::words::duration;

use super::futile_renewal::{FutileRenewal, why_futile};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::{Lease, Ledger};
use crate::log::{Events, Log, Micros};
use crate::{Hazard, Role};

pub(super) struct ExpiredLease;

impl Oracle for ExpiredLease {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::Logged(Cause::TakenAfterExpiry), Hazard::Logged(Cause::ExpiredNobodyHolds)]
    }

    /// Reports leases that have expired before their holders were done. Only undisturbed runs count, since many faults
    /// make a lease expire on purpose. If the renewals were to blame, `expires_despite_renewals` is reported instead.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        if !run.play.plan.is_plain() {
            return Vec::new();
        }
        let mut violations = expired_leases(run.log, &run.first().ledger);
        violations.retain(|violation| !is_expiry_explained(run, &violation.key));
        violations
    }
}

/// Finds the leases that have expired although their holder later came back to renew or release them. Returns the first
/// whose key another holder has taken meanwhile, and the first whose key nobody has. An expiry despite timely renewals
/// is left out, because it has a name of its own.
pub(crate) fn expired_leases(log: &Log, ledger: &Ledger) -> Vec<Violation> {
    let mut violations: Vec<Violation> = Vec::new();
    for (index, lease) in ledger.leases.iter().enumerate() {
        let Some(back) = return_after_expiry(log, lease) else { continue };
        let mut later = ledger.leases[index + 1..].iter().take_while(|other| other.from < back);
        let is_taken = later.any(|other| other.key == lease.key && other.token != lease.token);
        let hazard = Hazard::Logged(if is_taken {
            Cause::TakenAfterExpiry
        } else {
            Cause::ExpiredNobodyHolds
        });
        if why_futile(log, lease).is_none() && violations.iter().all(|known| known.hazard != hazard)
        {
            let age = duration(lease.until - lease.from);
            let late = duration(back - lease.until);
            let text =
                format!("a lease expired after {age}, and its holder came back {late} later");
            violations.push(Violation::new(hazard, back, &lease.key, text));
        }
    }
    violations
}

/// Whether this key is reported as `expires_despite_renewals`. That names the cause of its expiry, so a second finding
/// would add nothing.
pub(super) fn is_expiry_explained(run: &Run<'_>, key: &str) -> bool {
    FutileRenewal.violations(run).iter().any(|violation| violation.key == key)
}

/// When the holder of an expired lease first renewed or released it, which shows that it still relied on the lease.
/// Returns `None` if the holder had sent its release in time, even one that did not free the key.
pub(super) fn return_after_expiry(log: &Log, lease: &Lease) -> Option<Micros> {
    if !lease.has_expired(log.until) || lease.let_go.is_some_and(|end| end < lease.until) {
        return None;
    }
    let renewal = log.requests().find(|(at, request)| {
        *at > lease.until
            && (&request.key, request.token, request.role())
                == (&lease.key, Some(lease.token), Some(Role::Renew))
    });
    renewal.map(|(at, _)| at).into_iter().chain(lease.let_go).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_holder_must_come_back_in_time() {
        let case = Case::new(Hazard::Logged(Cause::ExpiredNobodyHolds));
        case.violated("0 acquire, 2500 release", "came back 500ms later");
        case.held("0 acquire, 1900 release, 2500 exit 0");
        case.missed("0 acquire, 2400 stall, 2500 release");
    }
}

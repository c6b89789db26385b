//! Without a fault, no lease expires before its holder is done.
//!
//! - **Violated** if the holder of an expired lease renews or releases it in an undisturbed run.
//!
//! Reports list these hazards only if they are found.

use leasehold_history::words::duration;
use leasehold_history::{Cause, Comeback, Lateness};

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
            let expired = ledger
                .leases
                .iter()
                .filter(|other| other.lock == lease.lock && other.has_expired(log.until));
            let remedy =
                Lateness::advice(&Vec::from_iter(expired.map(|it| lateness(log, ledger, it))));
            violations.push(Violation::new(hazard, back, &lease.key, text).advising(remedy));
        }
    }
    violations
}

/// Compares an expired lease with the others of its lock. Output alone shows no active client, since it may come from
/// the very work that blocks an event loop.
pub(super) fn lateness(log: &Log, ledger: &Ledger, lease: &Lease) -> Lateness {
    let last_grant = lease.last_grant();
    let ttl = lease.until - last_grant;
    let back = return_after_expiry(log, lease);
    let own_interval = mean_interval([lease]);
    let on_key = || log.requests().filter(|(at, it)| it.key == lease.key && *at > lease.from);
    let has_asked = on_key().any(|(at, it)| {
        it.role() == Some(Role::Check) && (0..ttl / 2).contains(&(at - lease.until))
    });
    let first_denial = on_key().find(|(_, it)| it.is_denied()).map(|(at, _)| at);
    let overdue = last_grant + own_interval.unwrap_or(0).max(ttl / 2);
    let meanwhile = log.between(overdue, lease.until);
    let has_sent = meanwhile.iter().any(|entry| entry.event.request().is_some());
    let has_printed = meanwhile.iter().any(|entry| entry.event.line().is_some());
    Lateness {
        ttl,
        silence: back.unwrap_or(log.until) - last_grant,
        comeback: match back {
            Some(_) if back != lease.let_go => Comeback::Renewal,
            Some(_) if !has_asked => Comeback::Release,
            Some(_) | None => Comeback::Other,
        },
        own_interval,
        usual_interval: mean_interval(
            ledger.leases.iter().filter(|other| other.lock == lease.lock),
        ),
        was_active: (has_sent || !has_printed).then_some(has_sent),
        follows_denial: first_denial
            .zip(own_interval)
            .is_some_and(|(at, interval)| (at - last_grant).abs() < interval),
    }
}

/// The mean time before each renewal of these leases.
fn mean_interval<'a>(leases: impl IntoIterator<Item = &'a Lease>) -> Option<Micros> {
    let sums = |(time, count), it: &Lease| {
        (time + it.last_grant() - it.from, count + it.renewals.len() as Micros)
    };
    let (time, count): (Micros, Micros) = leases.into_iter().fold((0, 0), sums);
    time.checked_div(count)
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

    #[test]
    fn the_remedy_says_what_has_happened_to_the_renewals() {
        let case = Case::new(Hazard::Logged(Cause::ExpiredNobodyHolds));
        for (log, remedy) in [
            ("0 acquire, 2500 release", "A TTL of 2.6s would have sufficed"),
            ("0 acquire, 2010 release", "nothing shows how long"),
            (
                "0 acquire, 500 renew, 600 release, 700 acquire, 3500 release",
                "never renewed, while others were every 500ms",
            ),
            ("0 acquire, 500 renew, 1000 renew, 4000 renew", "fell silent"),
            ("0 acquire, 500 renew, 1000 renew, 1100..3900 work, 4000 release", "they stopped"),
        ] {
            assert!(case.remedy(log).contains(remedy), "{log}: {}", case.remedy(log));
        }
    }
}

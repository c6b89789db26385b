//! Renewals keep a lease alive.
//!
//! - **Violated** if a lease has expired although a renewal reached its key in time: that changed nothing, or set a
//!   TTL that is too short for the next one.
//! - **Held** if leases were renewed in undisturbed runs, and none has expired like that.
//! - **Unknown** if the jobs end before their first renewal.

use leasehold_history::words::duration;

use super::expired_lease::return_after_expiry;
use super::requirements::{Aim, Program, ends_too_soon, open};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::inference::thresholds::{RENEWAL_ROUND, SHORT_RENEWAL, TIGHT_RENEWAL};
use crate::log::{Effect, Entry, Log, Micros, tokens};
use crate::{Hazard, Role};

pub(super) struct FutileRenewal;

impl Oracle for FutileRenewal {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::ExpiresDespiteRenewals]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews()?;
        let ttl = program.lock.ttl.unwrap_or(0);
        let has_tried = program.lock.leases().any(|lease| lease.renewals > 0 || lease.length > ttl);
        if has_tried { open() } else { Err(ends_too_soon(ttl)) }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        Vec::from_iter(copy.ledger.leases.iter().find_map(|lease| {
            let text = why_futile(run.log, lease)?;
            Some(Violation::new(Hazard::ExpiresDespiteRenewals, lease.until, &lease.key, text))
        }))
    }
}

/// Why a lease has expired although a renewal reached its key in time.
pub(super) fn why_futile(log: &Log, lease: &Lease) -> Option<String> {
    let ttl = lease.ttl.filter(|_| lease.has_expired(log.until))?;
    let (at, last) = log.between(lease.from, lease.until).iter().rev().find_map(
        |Entry { at, event, .. }| {
            let request = event.request()?;
            let is_own = request.token.is_none_or(|token| token == lease.token);
            let is_renewal =
                request.key == lease.key && request.role() == Some(Role::Renew) && is_own;
            (is_renewal && request.error.is_none()).then_some((*at, request))
        },
    )?;
    if !tokens(&last.before).contains(&lease.token)
        || lease.let_go.is_some_and(|end| end < lease.until)
    {
        return None;
    }
    if last.effect() == Effect::None {
        // In the millisecond of a grant, a renewal sets the TTL that the key has.
        let is_futile =
            at - lease.last_grant() > RENEWAL_ROUND && lease.until - at < ttl - RENEWAL_ROUND;
        return is_futile
            .then(|| "a renewal changed nothing, although the key had its token".to_owned());
    }
    // A release may only shorten the TTL. A renewer would come back.
    if lease.let_go.is_none()
        && return_after_expiry(log, lease).is_none()
        && lease.renewals.len() > 1
    {
        return None;
    }
    let granted = last.after.as_ref()?.expires - at;
    let interval = (lease.last_grant() - lease.from).checked_div(lease.renewals.len() as Micros)?;
    (granted < SHORT_RENEWAL.of(ttl)
        && granted < TIGHT_RENEWAL.of(interval)
        && last.fault.is_none())
    .then(|| {
        let (granted, ttl, interval) = (duration(granted), duration(ttl), duration(interval));
        format!("renewals came every {interval}, but the last set {granted} of a TTL of {ttl}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_renewal_must_last_until_the_next() {
        let case = Case::new(Hazard::ExpiresDespiteRenewals);
        case.violated("0 acquire, 500 renew futile, 2200 release", "changed nothing");
        case.violated("0 acquire, 500 renew ttl=2, 1000 renew", "the last set 2ms");
        case.held("0 acquire, 500 renew, 2200 release");
        Case::silent(Hazard::ExpiresDespiteRenewals).unknown("0 acquire", "no renewal was seen");
    }
}

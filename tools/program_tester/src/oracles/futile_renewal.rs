//! Renewals keep a lease alive.
//!
//! - **Violated** if a lease has expired although a renewal reached its key in time: that changed nothing, or set a
//!   TTL that is too short for the next one.
//! - **Held** if leases were renewed in undisturbed runs, and none has expired like that.
//! - **Unknown** if the jobs end before their first renewal.

use leasehold_history::words::duration;

use super::expired_lease::return_after_expiry;
use super::requirements::{Aim, Program, checkable, ends_too_soon};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{RENEWAL_ROUND, SHORT_RENEWAL, TIGHT_RENEWAL};
use crate::log::{Effect, Entry, Log, Micros, Request, tokens};
use crate::{Hazard, Role};

pub(super) struct FutileRenewal;

impl Oracle for FutileRenewal {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::ExpiresDespiteRenewals]
    }

    /// The hazard shows in undisturbed runs, so one of their leases must have been renewed, or have lasted for longer
    /// than its TTL. A shorter job never depends on a renewal.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews()?;
        let ttl = program.lock.ttl.unwrap_or(0);
        let has_tried = program.lock.leases().any(|lease| lease.renewals > 0 || lease.length > ttl);
        if has_tried { checkable() } else { Err(ends_too_soon(ttl)) }
    }

    /// Reports the first lease of a single copy that has expired although a renewal reached its key in time.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        Vec::from_iter(copy.ledger.leases.iter().find_map(|lease| {
            let text = why_futile(run.log, lease)?;
            Some(Violation::new(Hazard::ExpiresDespiteRenewals, lease.until, &lease.key, text))
        }))
    }
}

/// Explains why a lease has expired although its last renewal came in time and found the lease's token in the key: the
/// renewal has changed nothing, or has set too short a TTL. Returns `None` if the renewals are not to blame, as when
/// the key was already lost or the holder had sent its release.
pub(super) fn why_futile(log: &Log, lease: &Lease) -> Option<String> {
    let ttl = lease.ttl.filter(|_| lease.has_expired(log.until))?;
    let (at, renewal) = last_renewal(log, lease)?;
    let has_found_token = tokens(&renewal.before).contains(&lease.token);
    let was_given_up = lease.let_go.is_some_and(|end| end < lease.until);
    if !has_found_token || was_given_up {
        return None;
    }
    if renewal.effect() == Effect::None {
        // Right after a grant, a correct renewal changes nothing either: it sets the TTL that the key has.
        let should_have_extended =
            at - lease.last_grant() > RENEWAL_ROUND && lease.until - at < ttl - RENEWAL_ROUND;
        return should_have_extended.then(|| {
            "a renewal changed nothing, although the key had the lease's token".to_owned()
        });
    }
    why_too_short(log, lease, ttl, (at, renewal))
}

/// The last renewal that has run without an error before a lease ended. A renewal without a token, such as a plain
/// `PEXPIRE`, is taken to belong to the lease.
fn last_renewal<'a>(log: &'a Log, lease: &Lease) -> Option<(Micros, &'a Request)> {
    log.between(lease.from, lease.until).iter().rev().find_map(|Entry { at, event, .. }| {
        let request = event.request()?;
        let is_own = request.token.is_none_or(|token| token == lease.token);
        let is_renewal = request.key == lease.key && request.role() == Some(Role::Renew);
        (is_renewal && is_own && request.error.is_none()).then_some((*at, request))
    })
}

/// Describes the last renewal of an expired lease if it has set a TTL that is well below the first `ttl`, and too short
/// to last safely until the next renewal. An example is 2 ms in place of 2 s. A renewal that a fault has disturbed is
/// not judged.
fn why_too_short(
    log: &Log,
    lease: &Lease,
    ttl: Micros,
    (at, renewal): (Micros, &Request),
) -> Option<String> {
    // Some locks release by shortening the TTL, which looks like a last renewal. A real renewer would come back.
    let may_be_release = lease.let_go.is_none()
        && return_after_expiry(log, lease).is_none()
        && lease.renewals.len() > 1;
    if may_be_release {
        return None;
    }
    let granted = renewal.after.as_ref()?.expires - at;
    let interval = (lease.last_grant() - lease.from).checked_div(lease.renewals.len() as Micros)?;
    let is_too_short = granted < SHORT_RENEWAL.of(ttl) && granted < TIGHT_RENEWAL.of(interval);
    (is_too_short && renewal.fault.is_none()).then(|| {
        let [granted, ttl, interval] = [granted, ttl, interval].map(duration);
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

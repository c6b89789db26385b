//! The lock history, which `diagnose` uses, finds nothing in an undisturbed run.
//!
//! - **Violated** if it does, unless another oracle knows better. Those also see probes of the keys, and output.
//!
//! Reports list these hazards only if they are found.

use leasehold_history::Cause;
use leasehold_world::counted;

use super::expired_lease::is_expiry_explained;
use super::judgement::Judgement;
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::inference::words::names_lock;
use crate::log::{Effect, End, Events, Log, Logged, Request};
use crate::play::Play;
use crate::{Hazard, Role};

pub(super) struct History;

impl Oracle for History {
    fn hazards(&self) -> &[Hazard] {
        &[]
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let of_locks =
            run.log.logged.iter().filter(|logged| run.first().ledger.latest(&logged.key).is_some());
        of_locks.filter(|logged| !is_explained(run, logged)).map(violation).collect()
    }
}

fn violation(Logged { hazard, key, at, count, remedy }: &Logged) -> Violation {
    let text = format!("{} of {key} in an undisturbed run", counted(*count, "lease"));
    Violation { remedy: remedy.clone(), ..Violation::new(*hazard, *at, key, text) }
}

/// For a lock that has no lease in the profile, because no request creates it on a condition.
pub(crate) fn without_lease(play: &Play, log: &Log, logged: &Logged) -> Judgement {
    Judgement::only(&Run::new(play, log), violation(logged).on(Basis::Requests))
}

fn is_explained(run: &Run<'_>, Logged { hazard, key, .. }: &Logged) -> bool {
    use Cause::{ExpiredNobodyHolds, NeverReleased, TakenAfterExpiry, WriteRefused};
    // A program may replace its marker with a result, and then try a release that is meant to do nothing.
    let is_meant = *hazard != Hazard::Logged(Cause::Overwritten)
        || run.log.has_succeeded() && !names_lock(key);
    if is_meant
        && run
            .first()
            .ledger
            .latest(key)
            .is_some_and(|lease| run.profile.locks[lease.lock].stores_result())
    {
        return true;
    }
    let Hazard::Logged(cause) = hazard else {
        return matches!(
            hazard,
            Hazard::RenewalAfterOwnRelease
                | Hazard::RenewerNeverStops
                | Hazard::NoTtl
                | Hazard::ExpiresDespiteRenewals
        );
    };
    if matches!(cause, TakenAfterExpiry | ExpiredNobodyHolds | NeverReleased | WriteRefused) {
        let has_expired =
            run.first().ledger.leases.iter().any(|lease| lease.has_expired(run.log.until));
        let is_of_shutdown = run.log.end == End::Stopped && !has_expired;
        is_of_shutdown || is_expiry_explained(run, key)
    } else if *cause == Cause::GoneEarly {
        stores_new_values(key, run.log)
    } else {
        matches!(cause, Cause::LongHold | Cause::Contention)
    }
}

/// A renewal may store a new value, such as the progress of the job. In a log, that looks like a key that was gone.
/// The probes show that it was there whenever its holder came back.
fn stores_new_values(key: &str, log: &Log) -> bool {
    let of_holders = log.requests().map(|(_, request)| request).filter(|request| {
        request.key == key
            && request.error.is_none()
            && matches!(request.role(), Some(Role::Renew | Role::Release))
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
        });
        case.violated("0 acquire, 2500 exit 0", "1 lease of job");
        case.held("0 acquire, 500 renew futile, 2500 exit 0");
        case.missed("0 acquire, 1500 stall, 2500 exit 0");
    }
}

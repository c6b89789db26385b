//! Nobody deletes or renews a key that another holder has.
//!
//! - **Violated** if a request has changed the key of a rival, or that of a copy which no fault had disturbed.
//! - **Held** if a rival had the key at a release or a renewal, and kept it unchanged.
//! - **Unknown** if no release or renewal was seen, or if a result has replaced the rival's marker.

use super::requirements::{Aim, Program};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::analysis::contention::Intrusion;
use crate::analysis::ledger::Anomaly;
use crate::log::Effect;
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Role, Step};

pub(super) struct Ownership;

impl Oracle for Ownership {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::DeletedByAnothersRelease, Hazard::RenewsAnothersLock]
    }

    fn requires(&self, hazard: Hazard, program: Program<'_>) -> Aim {
        if hazard == Hazard::RenewsAnothersLock { program.renews() } else { program.releases() }
    }

    fn fault(&self, hazard: Hazard) -> Option<Step> {
        (hazard == Hazard::DeletedByAnothersRelease)
            .then(|| Step::first(Fault::Steal, Role::Release))
    }

    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let mut releases = run
            .first()
            .requests
            .iter()
            .filter(|ran| ran.role == Role::Release && ran.follows_rival);
        (run.lock.stores_result() && releases.any(|ran| ran.request.effect() != Effect::None))
            .then(|| Outcome::out_of_reach("a late holder stores its result over the marker of the next, which may be harmless"))
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let mut requests: Vec<&LockRequest<'_>> = Vec::new();
        let all = run.alone().into_iter().flat_map(|copy| &copy.requests);
        for ran in all.filter(|ran| !clears_stale_key(run, ran)) {
            if requests.iter().all(|known| kind(known) != kind(ran)) {
                requests.push(ran);
            }
        }
        requests
            .into_iter()
            .filter_map(of_rival)
            .chain(run.contention.intrusion.map(of_copy))
            .collect()
    }
}

/// Whether a waiter has removed a key whose deadline has passed, as that of a rival from an earlier run may have.
fn clears_stale_key(run: &Run<'_>, ran: &LockRequest<'_>) -> bool {
    ran.role == Role::Cleanup
        && run.profile.locks[ran.lock].has_deadline
        && ran.request.before.as_ref().is_some_and(|key| !key.is_deadline)
}

/// Only the first request of each kind is reported.
fn kind(ran: &LockRequest<'_>) -> (Option<Anomaly>, Option<Role>) {
    (ran.anomaly, (ran.anomaly == Some(Anomaly::ChangedRival)).then_some(ran.role))
}

fn of_rival(ran: &LockRequest<'_>) -> Option<Violation> {
    let (hazard, verb) = match (ran.anomaly?, ran.role) {
        (Anomaly::DeletedRival, _) => (Hazard::DeletedByAnothersRelease, "deleted"),
        (Anomaly::ChangedRival, Role::Release | Role::Cleanup) => {
            (Hazard::DeletedByAnothersRelease, "changed")
        }
        (Anomaly::ChangedRival, _) => (Hazard::RenewsAnothersLock, "changed"),
        (Anomaly::Stray | Anomaly::UndidLease, _) => return None,
    };
    let text = format!("its {} {verb} a rival's key", ran.role.text());
    Some(Violation::at_request(hazard, ran, text).on(Basis::Requests))
}

pub(super) fn of_copy(Intrusion { at, copy, holder, request }: Intrusion<'_>) -> Violation {
    let (hazard, verb, basis) = if request.effect() == Effect::Removed {
        (Hazard::DeletedByAnothersRelease, "deleted", Basis::Requests)
    } else {
        (Hazard::RenewsAnothersLock, "changed", Basis::Copies)
    };
    let what = request.role().map_or("request", Role::text);
    let text = format!("the {what} of copy {} {verb} the key of copy {}", copy + 1, holder + 1);
    Violation::new(hazard, at, &request.key, text).on(basis)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_release_must_compare_the_token() {
        let case = Case::new(Hazard::DeletedByAnothersRelease);
        case.violated("0 acquire, 900 steal release#1, 900 del", "deleted a rival's key");
        case.violated("0 acquire, 100 b acquire, 200 b del", "copy 2 deleted the key of copy 1");
        case.held("0 acquire, 900 steal release#1, 900 release");
        case.missed("0 acquire, 800 stall, 900 steal release#1, 900 release");
    }

    #[test]
    fn a_waiter_may_clear_a_rival_whose_deadline_has_passed() {
        let mut case = Case::new(Hazard::DeletedByAnothersRelease);
        let clears = "0 steal acquire#1, 0 acquire, 10 clear";
        case.violated(clears, "deleted a rival's key");
        case.profile.locks[0].has_deadline = true;
        case.held(clears);
        case.violated("0 acquire, 900 steal release#1, 900 del", "deleted a rival's key");
    }

    #[test]
    fn a_renewal_must_compare_the_token() {
        let case = Case::new(Hazard::RenewsAnothersLock);
        case.violated("0 acquire, 500 steal renew#1, 500 expire", "changed a rival's key");
        case.held("0 acquire, 500 steal renew#1, 500 renew");
        Case::silent(Hazard::RenewsAnothersLock).unknown("0 acquire", "no renewal was seen");
    }
}

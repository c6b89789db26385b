//! Nobody deletes or renews a key that another holder has.
//!
//! - **Violated** if a request has changed the key of a rival, or that of a copy which no fault had disturbed. In a
//!   schedule, the sender must have been denied the key, since any other copy may be meant to release it.
//! - **Held** if a rival had the key at a release or a renewal, and kept it unchanged.
//! - **Unknown** if no release or renewal was seen, if a result has replaced the rival's marker, or if the rival has the
//!   token of the program's own web server.

use super::requirements::{Aim, Program};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::analysis::contention::Intrusion;
use crate::analysis::denied::change_by_denied_copy;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::ledger::Anomaly;
use crate::log::Effect;
use crate::results::Outcome;
use crate::{Hazard, Role};

pub(super) struct Ownership;

impl Oracle for Ownership {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::DeletedByAnothersRelease, Hazard::RenewsAnothersLock]
    }

    /// Only a program that renews can renew another's lock, and only one that releases can delete it.
    fn requires(&self, hazard: Hazard, program: Program<'_>) -> Aim {
        if hazard == Hazard::RenewsAnothersLock { program.renews() } else { program.releases() }
    }

    /// Some locks release by replacing their marker with the result of the work, as a cache does. If a late holder has
    /// overwritten a rival's marker that way, we cannot tell whether that does harm, so it is neither found nor clean.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        if run.first().requests.iter().any(|executed| has_met_own_instance(run, executed)) {
            let reason = "all leases of one instance have the same token, so no other holder can be imitated";
            return Some(Outcome::out_of_reach(reason));
        }
        let has_overwritten_rival = run.first().requests.iter().any(|executed| {
            executed.role == Role::Release
                && executed.follows_rival
                && executed.request.effect() != Effect::None
        });
        let reason =
            "a late holder stores its result over the marker of the next, which may be harmless";
        (run.lock.stores_result() && has_overwritten_rival).then(|| Outcome::out_of_reach(reason))
    }

    /// Reports requests that have deleted or changed the key of another holder: that of an imitated rival if one copy
    /// runs, or else that of another copy. Only the first request of each kind is reported.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let mut requests: Vec<&LockRequest<'_>> = Vec::new();
        let all = run.alone().into_iter().flat_map(|copy| &copy.requests);
        let is_excused = |it| clears_stale_key(run, it) || has_met_own_instance(run, it);
        for executed in all.filter(|executed| !is_excused(executed)) {
            if requests.iter().all(|known| kind(known) != kind(executed)) {
                requests.push(executed);
            }
        }
        requests
            .into_iter()
            .filter_map(of_rival)
            .chain(run.contention.intrusion.map(of_copy))
            .collect()
    }

    /// Reports a denied copy that has deleted or renewed the holder's key, even if the user's check has not noticed.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let (at, request) = change_by_denied_copy(interleaving)?;
        let (hazard, verb) = if request.effect() == Effect::Removed {
            (Hazard::DeletedByAnothersRelease, "deleted")
        } else {
            (Hazard::RenewsAnothersLock, "renewed")
        };
        let text = format!("a copy that was denied the lock {verb} the key of its holder");
        Some(Violation::new(hazard, at, &request.key, text).on(Basis::Requests))
    }
}

/// Whether a waiter has rightly removed a key whose deadline has passed. Some locks store a deadline as their value.
/// Our rival is a key restored from an earlier run, so its deadline may be over, and deleting it is then no mistake.
fn clears_stale_key(run: &Run<'_>, executed: &LockRequest<'_>) -> bool {
    executed.role == Role::Cleanup
        && run.profile.locks[executed.lock].has_deadline
        && executed.request.before.as_ref().is_some_and(|key| !key.is_deadline)
}

/// Whether a web server or worker has presented the very token of the rival's key. That key is from an earlier run of the
/// same process, and some locks, such as Spring's `RedisLockRegistry`, have one token for each process.
fn has_met_own_instance(run: &Run<'_>, executed: &LockRequest<'_>) -> bool {
    let request = executed.request;
    run.profile.harness.has_instances()
        && executed.anomaly == Some(Anomaly::DeletedRival)
        && request.removes_own_token()
}

/// What makes two requests the same mistake, so that only the first is reported. If a request has changed a rival's key
/// without deleting it, its role matters too: a release that shortens the rival's TTL and a renewal that extends it are
/// different hazards.
fn kind(executed: &LockRequest<'_>) -> (Option<Anomaly>, Option<Role>) {
    (executed.anomaly, (executed.anomaly == Some(Anomaly::ChangedRival)).then_some(executed.role))
}

/// The violation if a request has harmed the key of a rival, our imitation of another holder. Any deletion counts as a
/// release of another's lock, and so does a release or a clean-up that only changes the key, as by shortening its TTL.
/// Any other change counts as a renewal.
fn of_rival(executed: &LockRequest<'_>) -> Option<Violation> {
    let (hazard, verb) = match (executed.anomaly?, executed.role) {
        (Anomaly::DeletedRival, _) => (Hazard::DeletedByAnothersRelease, "deleted"),
        (Anomaly::ChangedRival, Role::Release | Role::Cleanup) => {
            (Hazard::DeletedByAnothersRelease, "changed")
        }
        (Anomaly::ChangedRival, _) => (Hazard::RenewsAnothersLock, "changed"),
        (Anomaly::Stray | Anomaly::UndidLease, _) => return None,
    };
    let text = format!("its {} {verb} a rival's key", executed.role.text());
    Some(Violation::at_request(hazard, executed, text).on(Basis::Requests))
}

/// The violation for a copy that has deleted or renewed the key of another copy. A deletion is wrong whatever the
/// timing was. A renewal counts only if the machine has not stalled heavily.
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

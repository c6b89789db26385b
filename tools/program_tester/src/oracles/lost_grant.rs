//! If the reply to a grant is lost, the program uses or deletes the key that it has stored.
//!
//! - **Violated** if that key blocks the lock for half its TTL without any work. If no work shows, it must expire
//!   unused.
//! - **Held** if the reply was lost, and the key was used or deleted sooner.
//! - **Unknown** if the TTL is too long to wait for.

use leasehold_history::words::duration;

use super::requirements::{Aim, Program};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::guesses::thresholds::IDLE_KEY;
use crate::log::{Effect, End, Micros, NEVER, Request, tokens};
use crate::profile::Profile;
use crate::{Fault, Form, Hazard};

pub(super) struct LostGrant;

impl Oracle for LostGrant {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::BlockedByOwnKey]
    }

    /// The run must wait until the unused key expires, so the TTL must be short enough for that.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.expires_in_time()
    }

    /// Reports an attempt that has stored its key, but whose reply the program never got, if that key then blocks the
    /// lock unused. It counts only after the fault that loses a reply. Other faults, such as a kill, also leave a grant
    /// unheard, but may give the program no chance to clean up. The finding is marked as common, unless the key
    /// has no TTL.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let follows_loss = |found: &Violation| {
            run.last_fault(copy, found.at).is_some_and(|step| step.fault == Fault::ReplyLoss)
        };
        let is_unheard = |attempt: &&LockRequest<'_>| {
            attempt.request.is_abandoned && attempt.request.effect() == Effect::Added
        };
        let mut grants: Vec<_> =
            copy.attempts().filter(is_unheard).map(|grant| (grant, next_use(run, grant))).collect();
        grants.sort_by_key(|(_, next)| next.entry);
        let first =
            grants.into_iter().find_map(|(grant, next)| violation(run.profile, grant, &next));
        let with_form = |found: Violation| {
            let expires = copy.ledger.key_without_ttl() != Some(&found.key);
            Violation { form: if expires { Form::Common } else { Form::Usual }, ..found }
        };
        Vec::from_iter(first.filter(follows_loss).map(with_form))
    }
}

/// The first step or request that concerns the key of a grant, or else the end of the run.
struct NextUse {
    /// The index in the log.
    entry: usize,
    at: Micros,
    /// Whether the key still had the token of the grant.
    finds_grant: bool,
}

/// Finds when the key of a grant stopped being idle: at the first request that changes it, or the first step of work
/// under it. If neither comes, the key is idle until the end of the run, or for good if the program has exited.
fn next_use(run: &Run<'_>, grant: &LockRequest<'_>) -> NextUse {
    let copy = run.first();
    let profile = run.profile;
    let mut requests = copy.requests.iter().filter(|later| later.entry > grant.entry);
    let request = requests.find(|later| changes(later.request, grant.request)).map(|change| {
        let finds_grant =
            grant.request.added().any(|token| tokens(&change.request.before).contains(&token));
        NextUse { entry: change.entry, at: change.at, finds_grant }
    });
    let is_of_key = |index: usize| {
        let lease = &copy.ledger.leases[index];
        lease.key == grant.request.key && profile.can_attribute(&profile.locks[lease.lock])
    };
    let step = copy
        .steps
        .iter()
        .find(|step| step.entry > grant.entry && step.lease.is_some_and(is_of_key));
    let step = step.map(|step| NextUse { entry: step.entry, at: step.at, finds_grant: true });
    let at = if matches!(run.log.end, End::Exited(_)) { NEVER } else { run.log.until };
    let first = request.into_iter().chain(step).min_by_key(|next| next.entry);
    first.unwrap_or(NextUse { entry: usize::MAX, at, finds_grant: false })
}

/// Whether a request has changed what a grant had stored, as by deleting or renewing the key, so that the key no longer
/// lies idle. Setting the first TTL, as after `SETNX`, only completes the grant. A repeated attempt that refreshes the
/// key counts only if its own reply is not lost too.
fn changes(request: &Request, grant: &Request) -> bool {
    let has_effect = match request.effect() {
        Effect::None | Effect::Armed => false,
        Effect::Renewed | Effect::Counted => !request.is_abandoned,
        Effect::Added | Effect::Removed | Effect::Replaced => true,
    };
    let is_on_same_key = (grant.node, &grant.key) == (request.node, &request.key);
    // Other holders of a shared lock come and go, and leave the token of the grant where it is.
    let is_of_other_holder = grant.token.is_some_and(|token| {
        request.token.is_some_and(|own| own != token) && tokens(&request.after).contains(&token)
    });
    has_effect && is_on_same_key && !is_of_other_holder
}

/// Reports a grant whose reply was lost, and whose key has then been idle for too long. If work shows, that is half the
/// TTL, plus the usual time until a job's first step. If no work shows, a job may be using the key unseen, so the key
/// must expire untouched although the program usually releases it.
fn violation(profile: &Profile, grant: &LockRequest<'_>, next: &NextUse) -> Option<Violation> {
    let lock = &profile.locks[grant.lock];
    let expires = grant.request.after.as_ref()?.expires;
    let ttl = (expires < NEVER).then_some(expires - grant.at).or(lock.ttl)?;
    let idle = ttl.min(next.at - grant.at);
    let is_too_long = if profile.shows_work_of(lock) {
        idle > IDLE_KEY.of(ttl) + lock.longest(|lease| lease.first_step)
    } else {
        !next.finds_grant && next.at > expires && lock.leases().any(|lease| lease.is_released)
    };
    let text = format!("its own key blocked the lock for {} without any work", duration(idle));
    is_too_long
        .then(|| Violation::new(Hazard::BlockedByOwnKey, grant.at + idle, &grant.request.key, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn the_key_of_a_lost_grant_must_be_used_or_deleted() {
        let case = Case::new(Hazard::BlockedByOwnKey);
        let lost = "0 reply_loss acquire#1, 0 acquire";
        case.violated(&format!("{lost}, 100..2100 acquire"), "blocked the lock for 2s");
        case.held(&format!("{lost}, 100 release, 2100 exit 1"));
        case.held(&format!("{lost}, 100..900 work, 2100 exit 0"));
        let slow = Case::learned(Hazard::BlockedByOwnKey, 1, "0 acquire ttl=600000, 50 release");
        slow.unknown(lost, "too long to wait for");
    }
}

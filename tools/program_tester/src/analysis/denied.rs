//! Whether a copy that was denied a lock in a schedule has changed the holder's key.

use std::collections::BTreeMap;

use super::interleaving::Interleaving;
use crate::Role;
use crate::log::{Effect, Entry, Micros, NEVER, Request};

/// A key at one server that a single holder has stored.
struct Held {
    /// The index of the grant in the log, and the copy that it is logged for.
    grant: (usize, usize),
    /// For each copy that was denied the key since: the index of its latest denial, and whether the key had a TTL then.
    denials: BTreeMap<usize, (usize, bool)>,
}

/// The first request with which a denied copy has deleted or renewed the key of its holder, and when that ran. Three
/// kinds of keys are left out: one that several holders share, one whose value is a deadline, which is meant to be taken
/// over, and any after a disturbance. A waiter may also give a TTL to a key that it has found without one.
pub(crate) fn change_by_denied_copy<'a>(
    interleaving: &Interleaving<'a>,
) -> Option<(Micros, &'a Request)> {
    let profile = interleaving.run.profile;
    let are_senders_known = profile.harness.request_shows_copy();
    let is_exclusive = |request: &&Request| {
        let lock = request.part.and_then(|(lock, _)| profile.locks.get(lock));
        lock.is_some_and(|lock| lock.is_chosen && lock.is_recognised() && !lock.has_deadline)
    };
    let entries = interleaving.run.log.entries.iter().filter(|_| interleaving.disturbed.is_none());
    let mut keys = BTreeMap::new();
    entries.enumerate().find_map(|(index, Entry { at, copy, event })| {
        let request = event.request().filter(is_exclusive)?;
        let place = (request.node, &request.key);
        match (request.effect(), &request.before) {
            (Effect::Added, None) => {
                keys.insert(place, Held { grant: (index, *copy), denials: BTreeMap::new() });
            }
            (Effect::Added | Effect::Replaced, Some(_)) => _ = keys.remove(&place),
            (Effect::None, Some(key)) if request.is_denied() => {
                keys.get_mut(&place)?.denials.insert(*copy, (index, key.expires != NEVER));
            }
            (effect @ (Effect::Removed | Effect::Renewed), _) => {
                let held = keys.get(&place)?;
                let &(denial, had_ttl) = held.denials.get(copy)?;
                let is_by_denied_copy = match (effect, are_senders_known) {
                    (Effect::Removed, true) => *copy != held.grant.1,
                    (Effect::Removed, false) => is_release_still_to_come(
                        interleaving,
                        [held.grant.0, denial, index],
                        request,
                    ),
                    _ => are_senders_known && *copy != held.grant.1 && had_ttl,
                };
                return is_by_denied_copy.then_some((*at, request));
            }
            _ => {}
        }
        None
    })
}

/// Whether a `deletion` cannot be the holder's own release, although requests do not show their copies. The three
/// indices are those of the grant, of a denial and of the deletion. The deletion must lack the holder's token. The leader
/// must have had the lock before any other copy came, the denial and the deletion must lie within its hold, and its own
/// release must follow the hold.
fn is_release_still_to_come(
    interleaving: &Interleaving<'_>,
    [grant, denial, index]: [usize; 3],
    deletion: &Request,
) -> bool {
    let Some((admitted, (end, _))) = interleaving.follower_admitted.zip(interleaving.hold_end)
    else {
        return false;
    };
    let is_leaders_release = |later: &Request| {
        let lock = later.part.and_then(|(lock, _)| interleaving.run.profile.locks.get(lock));
        let usage = lock.and_then(|lock| lock.usages.get(&later.signature));
        // The token of a failed try was never stored, so its clean-up seems to have none, like a plain `DEL`.
        let is_for_deleted_key = match later.token {
            Some(token) => deletion.removed().any(|removed| removed == token),
            None => later.before.is_none() && usage.is_some_and(|usage| !usage.has_token),
        };
        (later.node, &later.key) == (deletion.node, &deletion.key)
            && matches!(later.role(), Some(Role::Release | Role::Cleanup))
            && later.effect() == Effect::None
            && is_for_deleted_key
    };
    let mut after_hold =
        interleaving.run.log.entries[end..].iter().filter_map(|it| it.event.request());
    !deletion.removes_own_token()
        && [grant, admitted, denial, index, end].is_sorted()
        && after_hold.any(is_leaders_release)
}

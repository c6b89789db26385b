//! What a copy does in a schedule after it was denied a lock, or on any other path that it never takes alone.

use std::collections::{BTreeMap, BTreeSet};

use super::footprint::{Footprint, SentRequest};
use super::interleaving::Interleaving;
use crate::Role;
use crate::log::{Answer, Call, Effect, Entry, Micros, NEVER, Request};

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
    // One worker may release the lock that another copy's client has taken.
    let are_senders_known = !profile.harness.shares_proxy() && !profile.harness.has_worker;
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

/// A request that no hold of a copy's usual requests covers.
#[derive(Clone)]
pub(crate) struct RareRequest {
    pub(crate) copy: usize,
    pub(crate) call: Call,
    /// The request's number among the requests of its kind that the copy has sent since the followers were let in.
    pub(crate) number: usize,
}

/// The requests on data whose order matters in this run, but that a copy does not send like this when it runs alone.
/// A request counts if the copy never sends its kind alone, or sends it while it is denied a lock. A worker's client
/// may poll all the time, so there only the former counts. The order of a request matters if another copy has later
/// sent one that conflicts with it.
pub(crate) fn rare_requests(
    interleaving: &Interleaving<'_>,
    sent: &[SentRequest],
) -> Vec<RareRequest> {
    let profile = interleaving.run.profile;
    let Some(admitted) = interleaving.follower_admitted else { return Vec::new() };
    let follower = interleaving.followers().next().unwrap_or(0);
    let sender = |entry| interleaving.copy_of(entry).unwrap_or(follower);
    let mut denied = BTreeSet::new();
    let mut holders = BTreeMap::new();
    let mut counts = BTreeMap::new();
    let mut listed = BTreeSet::new();
    let mut rare = Vec::new();
    let mut requests = sent.iter().enumerate().skip_while(|(_, it)| it.entry < admitted).peekable();
    for (index, entry) in interleaving.run.log.entries.iter().enumerate().skip(admitted) {
        let copy = sender(index);
        if let Some(request) = entry.event.request() {
            let sender = interleaving.copy_of(index);
            // The threads of one copy may deny each other, as they do when it runs alone.
            if request.is_denied() && holders.get(&request.key) != Some(&sender) {
                denied.insert(sender);
            } else if request.effect() == Effect::Added {
                holders.insert(&request.key, sender);
                // A grant to an unknown copy may be that of any waiter.
                denied.retain(|waiter| sender.is_some() && *waiter != sender);
            }
        }
        let Some((position, request)) = requests.next_if(|(_, it)| it.entry == index) else {
            continue;
        };
        let call = &request.call;
        let number = *counts.entry((copy, call.kind())).and_modify(|it| *it += 1).or_insert(1);
        let is_usual = |copy| profile.baseline(copy).counts.contains_key(&call.kind());
        let is_known_sender = interleaving.copy_of(index).is_some();
        let is_new = if is_known_sender { !is_usual(copy) } else { !is_usual(0) && !is_usual(1) };
        let follows_denial =
            is_known_sender && denied.contains(&Some(copy)) && !profile.harness.has_worker;
        let is_on_data =
            call.role.is_none() && !profile.is_idle(call) && call.answer != Answer::Unwanted;
        let matters = || {
            let later = sent[position + 1..].iter().filter(|it| {
                !profile.is_idle(&it.call) && interleaving.copy_of(it.entry) != Some(copy)
            });
            later.map(|it| &it.call).collect::<Footprint>().conflicts_with(call)
        };
        if (is_new || follows_denial)
            && is_on_data
            && listed.insert((copy, call.kind()))
            && matters()
        {
            rare.push(RareRequest { copy, call: call.clone(), number });
        }
    }
    rare
}

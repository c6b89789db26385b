//! The requests that a copy sends on a branch that it never takes alone, such as the one after a denial.

use std::collections::{BTreeMap, BTreeSet};

use super::footprint::{Footprint, SentRequest};
use super::interleaving::Interleaving;
use crate::log::{Answer, Call, Effect};

/// A request that no hold of a copy's usual requests covers.
#[derive(Clone)]
pub(crate) struct BranchRequest {
    pub(crate) copy: usize,
    pub(crate) call: Call,
    /// The request's number among the requests of its kind that the copy has sent since the followers were let in.
    pub(crate) number: usize,
}

/// The requests on data whose order matters in this run, but that a copy does not send like this when it runs alone.
/// A request counts if the copy never sends its kind alone, or sends it while it is denied a lock. A worker's client
/// may poll all the time, so there only the former counts. The order of a request matters if another copy has later
/// sent one that conflicts with it.
pub(crate) fn branch_requests(
    interleaving: &Interleaving<'_>,
    sent: &[SentRequest],
) -> Vec<BranchRequest> {
    let profile = interleaving.run.profile;
    let Some(admitted) = interleaving.follower_admitted else { return Vec::new() };
    let follower = interleaving.followers().next().unwrap_or(0);
    let sender = |entry| interleaving.copy_of(entry).unwrap_or(follower);
    let mut denied = BTreeSet::new();
    let mut holders = BTreeMap::new();
    let mut counts = BTreeMap::new();
    let mut listed = BTreeSet::new();
    let mut found = Vec::new();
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
            is_known_sender && denied.contains(&Some(copy)) && !profile.harness.has_queue();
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
            found.push(BranchRequest { copy, call: call.clone(), number });
        }
    }
    found
}

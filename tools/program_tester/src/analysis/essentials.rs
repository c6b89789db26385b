//! Chooses the moments of a schedule that fit on one screen. No verdict depends on this.

use std::collections::{BTreeMap, BTreeSet};

use super::conflicts::AnnotatedRequest;
use super::footprint::Footprint;
use super::interleaving::Interleaving;
use super::timeline::Moment;

/// The most moments on the screen.
const MOST: usize = 14;
/// So many moments of each kind come first, so that the locks of a loop leave room for its data.
const OF_EACH_KIND: usize = 6;

/// Why a moment may explain a race, the best reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relevance {
    /// A step of the scheduler, such as the start of a hold.
    Scheduling,
    /// A line that was printed twice, or a failed exit.
    Symptom,
    Lock,
    /// A denied attempt. Only one of each copy is shown, since a waiter makes many.
    Denial,
    /// A stale read, or the write that has made it stale.
    Stale,
    /// A write whose order the hold has changed, to data that was read too early.
    Overwrite,
    /// Any other request whose order the hold has changed, or a step of work.
    Reordered,
    Unrelated,
}

/// The relevance of each request on data. The hold has changed the order of a request if that takes effect after the hold
/// has begun, and conflicts with such a request of another copy. A crash or a race between a copy's own threads changes no
/// such order, and then every conflict may matter.
pub(super) fn of_requests(
    interleaving: &Interleaving<'_>,
    requests: &[AnnotatedRequest],
) -> Vec<Relevance> {
    let hold = interleaving
        .held
        .filter(|_| interleaving.disturbed.is_none())
        .map_or(0, |(entry, _)| entry);
    let commit = |request: &AnnotatedRequest| requests.get(request.sent.committed_by?);
    let is_late = |request| commit(request).unwrap_or(request).sent.entry >= hold;
    let mut late: BTreeMap<Option<usize>, Footprint> = BTreeMap::new();
    for request in requests.iter().filter(|it| it.conflicts && is_late(*it)) {
        late.entry(request.copy).or_default().add(&request.exact);
    }
    let is_reordered = Vec::from_iter(requests.iter().map(|request| {
        let mut others =
            late.iter().filter(|(copy, _)| request.copy.is_none() || **copy != request.copy);
        request.conflicts
            && is_late(request)
            && others.any(|(_, it)| it.conflicts_with(&request.exact))
    }));
    let has_reordered = is_reordered.contains(&true);
    let stale: Footprint = requests.iter().filter(|it| it.is_stale).map(|it| &it.exact).collect();
    let relevance = |(request, is_reordered): (&AnnotatedRequest, bool)| {
        if request.is_stale || request.makes_stale {
            Relevance::Stale
        } else if !is_reordered && has_reordered {
            Relevance::Unrelated
        } else if stale.conflicts_with(&request.exact) && !request.exact.access.ends_transaction {
            Relevance::Overwrite
        } else {
            Relevance::Reordered
        }
    };
    requests.iter().zip(is_reordered).map(relevance).collect()
}

/// Marks all moments as minor but the most relevant. Of equally relevant ones, those close to a hold are kept.
pub(super) fn choose(moments: Vec<(Moment, Relevance)>) -> Vec<Moment> {
    let relevance = |index: &usize| moments[*index].1;
    let holds =
        Vec::from_iter((0..moments.len()).filter(|it| relevance(it) == Relevance::Scheduling));
    let mut candidates =
        Vec::from_iter((0..moments.len()).filter(|it| relevance(it) != Relevance::Unrelated));
    candidates.sort_by_cached_key(|index| {
        (relevance(index), holds.iter().map(|hold| hold.abs_diff(*index)).min())
    });
    let mut waiters = BTreeSet::new();
    candidates.retain(|index| {
        relevance(index) != Relevance::Denial || waiters.insert(moments[*index].0.copy)
    });
    let mut texts = BTreeSet::new();
    let mut ranked = Vec::new();
    for kind in candidates.chunk_by(|one, next| relevance(one) == relevance(next)) {
        for (place, index) in kind.iter().enumerate() {
            let Moment { copy, text, .. } = &moments[*index].0;
            let is_repeated = relevance(index) > Relevance::Lock && !texts.insert((copy, text));
            ranked.push((is_repeated || place >= OF_EACH_KIND, *index));
        }
    }
    ranked.sort_by_key(|(can_wait, _)| *can_wait);
    let chosen = BTreeSet::from_iter(ranked.into_iter().take(MOST).map(|(_, index)| index));
    let marked = moments.into_iter().enumerate();
    marked
        .map(|(index, (moment, _))| Moment { is_minor: !chosen.contains(&index), ..moment })
        .collect()
}

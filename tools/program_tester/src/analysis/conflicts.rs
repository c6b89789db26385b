//! The requests of one schedule whose order may have mattered: those on what one copy writes and another uses.

use std::collections::BTreeMap;

use super::footprint::{Footprint, SentRequest, sent_requests};
use super::interleaving::Interleaving;
use crate::Role;
use crate::log::{Access, Answer, Call, KeyUse, Operation};

/// A request of a schedule, with its part in a race.
pub(crate) struct AnnotatedRequest {
    pub(crate) sent: SentRequest,
    /// The call with the exact keys and fields that it names.
    pub(crate) exact: Call,
    /// See [`Interleaving::copy_of`].
    pub(crate) copy: Option<usize>,
    /// Whether it conflicts with a request of another copy.
    pub(crate) conflicts: bool,
    /// Whether it is a read of the leader before the hold, whose data a follower has written during the hold.
    pub(crate) is_stale: bool,
    /// Whether it is the follower's write that has made such a read stale.
    pub(crate) makes_stale: bool,
}

impl AnnotatedRequest {
    pub(crate) fn has_role(&self, role: Role) -> bool {
        self.sent.call.role == Some(role)
    }
}

/// All requests of a run in their order, marked so that a timeline or a remedy can point to the race. Requests on
/// locks, heartbeats and the goodbyes of TLS are not on data, and never conflict. A request whose copy is unknown is
/// compared with those of all copies.
pub(crate) fn annotated_requests(interleaving: &Interleaving<'_>) -> Vec<AnnotatedRequest> {
    let profile = interleaving.run.profile;
    let is_on_data = |call: &Call| {
        call.role.is_none() && call.answer != Answer::Unwanted && !profile.is_idle(call)
    };
    let all = without_irrelevant_snapshots(interleaving);
    let mut footprints: BTreeMap<Option<usize>, Footprint> = BTreeMap::new();
    for sent in all.iter().filter(|sent| is_on_data(&sent.call)) {
        footprints.entry(interleaving.copy_of(sent.entry)).or_default().add(&sent.call);
    }
    let mut all = Vec::from_iter(all.into_iter().map(|sent| {
        let copy = interleaving.copy_of(sent.entry);
        let mut others = footprints.iter().filter(|(other, _)| copy.is_none() || **other != copy);
        let conflicts =
            is_on_data(&sent.call) && others.any(|(_, it)| it.conflicts_with(&sent.call));
        let exact = with_exact_keys(&sent.call);
        AnnotatedRequest { sent, exact, copy, conflicts, is_stale: false, makes_stale: false }
    }));
    mark_stale_reads(interleaving, &mut all);
    all
}

/// A search compares different runs, so it takes `result:1` and `result:2` for the same data. Within one run, they are not.
pub(crate) fn with_exact_keys(call: &Call) -> Call {
    if call.uses.is_empty() {
        return call.clone();
    }
    let mut access = Access { subjects: BTreeMap::new(), ..call.access.clone() };
    for KeyUse { key, fields, operation } in &call.uses {
        let is_write = *operation != Operation::Read;
        access.add(&format!("key {key}"), is_write && fields.is_empty());
        fields.iter().for_each(|field| access.add(&format!("field {field} of {key}"), is_write));
        // A read of a whole hash conflicts with a write to any of its fields.
        if is_write || fields.is_empty() {
            access.add(&format!("any field of {key}"), is_write);
        }
    }
    Call { access, ..call.clone() }
}

/// The requests of a run, without the guess that the start of a transaction reads all its tables from a snapshot. That
/// guess explains a race only if the transaction was still open when the hold began, so only then is it kept, for
/// statements that use any data. A commit always keeps the writes of its transaction.
fn without_irrelevant_snapshots(interleaving: &Interleaving<'_>) -> Vec<SentRequest> {
    let entries = &interleaving.run.log.entries;
    let mut all = sent_requests(entries);
    let hold = interleaving.held.map_or(0, |(entry, _)| all.partition_point(|it| it.entry < entry));
    for (position, sent) in all.iter_mut().enumerate() {
        let Some(logged) = entries[sent.entry].event.call() else { continue };
        let spans_hold = position < hold && sent.committed_by.is_none_or(|commit| commit >= hold);
        let keeps_snapshot = spans_hold && !logged.access.is_nothing();
        if !keeps_snapshot && !logged.access.ends_transaction {
            sent.call.access = logged.access.clone();
        }
    }
    all
}

/// Marks the two halves of a lost update: the leader's reads before the hold whose data a follower writes during the
/// hold, and those writes. A read is not marked if the leader has itself written the data between that read and the
/// hold, since the read has then served its purpose. Unreadable requests are never marked.
fn mark_stale_reads(interleaving: &Interleaving<'_>, all: &mut [AnnotatedRequest]) {
    let Some(((from, _), (until, _))) = interleaving.held.zip(interleaving.hold_end) else {
        return;
    };
    let leader = interleaving.leader;
    let (before, later) = all.split_at_mut(all.partition_point(|it| it.sent.entry < from));
    let is_change = |request: &&mut AnnotatedRequest| {
        let access = &request.sent.call.access;
        let is_by_follower_in_hold =
            request.sent.entry < until && request.copy.is_some_and(|copy| copy != leader);
        let is_writing_statement =
            access.is_known && access.may_write() && !access.ends_transaction;
        request.conflicts && is_by_follower_in_hold && is_writing_statement
    };
    let changes = Vec::from_iter(later.iter_mut().filter(is_change));
    let changed: Footprint = changes.iter().map(|change| &change.exact).collect();
    let mut later_own_writes = Footprint::default();
    let mut stale = Footprint::default();
    for request in before.iter_mut().rev().filter(|it| it.conflicts && it.copy == Some(leader)) {
        let call = &request.exact;
        if !call.access.is_known {
            continue;
        } else if call.access.may_write() {
            later_own_writes.add(call);
        } else if changed.conflicts_with(call) && !later_own_writes.conflicts_with(call) {
            stale.add(call);
            request.is_stale = true;
        }
    }
    changes.into_iter().for_each(|it| it.makes_stale = stale.conflicts_with(&it.exact));
}

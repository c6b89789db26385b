//! The requests of one schedule whose order may have mattered: those on what one copy writes and another uses.

use std::collections::BTreeMap;

use super::footprint::{Footprint, Sent, sent};
use super::interleaving::Interleaving;
use crate::Role;
use crate::log::{Answer, Call};

/// A request of a schedule.
pub(crate) struct Turn {
    pub(crate) sent: Sent,
    /// See [`Interleaving::actor`].
    pub(crate) copy: Option<usize>,
    /// Never so for one on a lock, or one that a server also sends while idle.
    pub(crate) conflicts: bool,
    /// For a read of the leader before its hold: whether another copy has changed the data in the hold.
    pub(crate) is_stale: bool,
    /// Whether it is such a change.
    pub(crate) makes_stale: bool,
}

/// All requests, in their order.
pub(crate) fn conflicts(turns: &Interleaving<'_>) -> Vec<Turn> {
    let is_data = |call: &Call| {
        call.role.is_none() && call.answer != Answer::Unwanted && !turns.run.profile.is_idle(call)
    };
    let entries = &turns.run.log.entries;
    let mut all = sent(entries);
    let start = turns.held.map_or(0, |(entry, _)| all.partition_point(|it| it.entry < entry));
    for (place, sent) in all.iter_mut().enumerate() {
        // Whether a read has taken a snapshot is a guess, which explains something only if that has lasted into the hold.
        let is_open = place < start && sent.committed_by.is_none_or(|commit| commit >= start);
        if let Some(own) = entries[sent.entry].event.call()
            && (!is_open || own.access.is_nothing())
            && !own.access.ends_transaction
        {
            sent.call.access = own.access.clone();
        }
    }
    let mut used: BTreeMap<Option<usize>, Footprint> = BTreeMap::new();
    for sent in all.iter().filter(|sent| is_data(&sent.call)) {
        used.entry(turns.actor(sent.entry)).or_default().add(&sent.call);
    }
    let mut all = Vec::from_iter(all.into_iter().map(|sent| {
        let copy = turns.actor(sent.entry);
        let mut others = used.iter().filter(|(other, _)| copy.is_none() || **other != copy);
        let conflicts = is_data(&sent.call) && others.any(|(_, it)| it.conflicts_with(&sent.call));
        Turn { sent, copy, conflicts, is_stale: false, makes_stale: false }
    }));
    mark_stale_reads(turns, &mut all);
    all
}

/// A read is no longer at stake once the leader has written the data itself.
fn mark_stale_reads(turns: &Interleaving<'_>, all: &mut [Turn]) {
    let Some(((from, _), (until, _))) = turns.held.zip(turns.hold_end) else { return };
    let (before, later) = all.split_at_mut(all.partition_point(|turn| turn.sent.entry < from));
    let is_change = |turn: &&mut Turn| {
        let access = &turn.sent.call.access;
        turn.conflicts
            && turn.sent.entry < until
            && turn.copy.is_some_and(|copy| copy != turns.leader)
            && access.is_known
            && access.may_write()
            && !access.ends_transaction
    };
    let changes = Vec::from_iter(later.iter_mut().filter(is_change));
    let changed: Footprint = changes.iter().map(|turn| &turn.sent.call).collect();
    let (mut own_writes, mut stale) = (Footprint::default(), Footprint::default());
    for turn in before.iter_mut().rev().filter(|it| it.conflicts && it.copy == Some(turns.leader)) {
        let call = &turn.sent.call;
        if !call.access.is_known {
            continue;
        } else if call.access.may_write() {
            own_writes.add(call);
        } else if changed.conflicts_with(call) && !own_writes.conflicts_with(call) {
            stale.add(call);
            turn.is_stale = true;
        }
    }
    changes.into_iter().for_each(|turn| turn.makes_stale = stale.conflicts_with(&turn.sent.call));
}

impl Turn {
    pub(crate) fn has_role(&self, role: Role) -> bool {
        self.sent.call.role == Some(role)
    }
}

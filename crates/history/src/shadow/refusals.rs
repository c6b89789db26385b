//! Clients that go on renewing a lease although their renewals are refused.

use super::slot::KeyView;
use super::state::{HolderCommand, LeaseId};
use crate::report::{Mark, SecondHolder};

/// The refused renewals of an unreleased lease at one node.
#[derive(Clone, Debug)]
pub(crate) struct Refusals {
    pub(crate) first: HolderCommand,
    pub(crate) last: Mark,
    /// The TTL among the arguments of the renewal, for a log that shows no grant.
    pub(crate) stated_ttl: Option<i64>,
    /// The latest other lease that had got the lock by the first refusal.
    pub(crate) rival: Option<SecondHolder>,
    pub(crate) longest: Streak,
    current: Streak,
}

/// Refusals in a row, during which nobody has held the lock or tried to acquire it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Streak {
    pub(crate) first: Mark,
    pub(crate) last: Mark,
    pub(crate) count: u32,
}

impl Streak {
    pub(crate) fn duration(&self) -> i64 {
        self.last.at - self.first.at
    }
}

impl KeyView<'_> {
    /// Records a renewal of the lease `id` that has not found its token.
    pub(super) fn note_refusal(&mut self, id: LeaseId, command: HolderCommand) {
        let mark = command.mark;
        let known = self.copy(id).problems().refusals.as_ref();
        let streak = known.map(|known| known.current);
        let current = match streak {
            Some(streak) if self.is_unused_since(streak.last) => {
                Streak { last: mark, count: streak.count.saturating_add(1), ..streak }
            }
            Some(_) | None => Streak { first: mark, last: mark, count: 1 },
        };
        let rival = self.key.holder.filter(|holder| *holder != id);
        let rival = rival.and_then(|rival| self.as_second_holder(rival));
        let copy = self.copy(id);
        // A client that has tried to acquire again has recovered, even if its old renewer still runs.
        if copy.has_retried || copy.release.is_some() {
            return;
        }
        let refusals = copy.problems_mut().refusals.get_or_insert_with(|| {
            Box::new(Refusals {
                first: command,
                last: mark,
                stated_ttl: None,
                rival,
                longest: current,
                current,
            })
        });
        refusals.last = mark;
        refusals.current = current;
        if current.duration() > refusals.longest.duration() {
            refusals.longest = current;
        }
    }

    /// Whether the log shows that nobody has held the lock or tried to acquire it since the line `since`.
    fn is_unused_since(&self, since: Mark) -> bool {
        let slot = &self.key.slots[self.slot];
        let has_attempt = slot.last_attempt.is_some_and(|last| last.at >= since.at);
        let is_occupied = since.at < slot.occupied_until();
        !(has_attempt
            || is_occupied
            || self.was_held_after(since.at)
            || self.node.has_gap_after(since))
    }
}

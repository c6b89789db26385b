//! Clients that wait for a lock by reading its key, and make no attempt until it is gone.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{LeaseId, NodeLease};
use crate::NEVER;
use crate::names::says_lock;
use crate::report::Mark;
use crate::verb::Verb;

/// A loop that waits reads at least so often and so long, and never pauses for longer than [`MAX_PAUSE`].
const MIN_POLLS: u32 = 8;
const MIN_DURATION: i64 = 1_000_000;
const MAX_PAUSE: i64 = 2_500_000;

/// The reads of a key since the last pause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Polling {
    count: u32,
    since: i64,
    last: Mark,
}

impl Polling {
    fn is_loop(&self) -> bool {
        self.count >= MIN_POLLS && self.last.at - self.since > MIN_DURATION
    }
}

impl Place<'_> {
    /// Whether this read can only be meant to find out if a lock is free. Caches are read too.
    pub(super) fn is_poll(&self, source: Source<'_>) -> bool {
        let key = &self.key;
        let is_no_cache =
            key.signs.is_chosen || (key.clients.checks_token && key.is_used_as_lock());
        if self.mark.verbs[0] == Some(Verb::Get) {
            let mut waiters = key.slots[self.slot].waiters.iter();
            let was_denied = waiters.any(|waiter| waiter.client == source.client);
            let compares = was_denied || key.clients.is_read_before_release;
            !self.is_holder(source) && (is_no_cache || (compares && key.is_used_as_lock()))
        } else {
            is_no_cache || key.is_used_as_lock() || (key.signs.reads == 0 && says_lock(&key.name))
        }
    }

    /// Returns whether a live capture should ask for the TTL.
    pub(super) fn poll(&mut self, source: Source<'_>) -> bool {
        let mark = self.mark;
        let first = Polling { count: 0, since: mark.at, last: mark };
        let polling = self.slot().polling.get_or_insert_with(|| Box::new(first));
        if mark.at - polling.last.at > MAX_PAUSE {
            **polling = first;
        }
        polling.count = polling.count.saturating_add(1);
        polling.last = mark;
        let polling = **polling;

        let Some(&holder) = self.slot().holders.first() else {
            return polling.is_loop()
                && polling.count.is_power_of_two()
                && self.may_have_older_key();
        };
        let copy = self.copy(holder);
        let has_ttl = copy.expires < NEVER;
        // A holder may watch its key expire. Without a TTL, this is a waiter that shares its connection.
        if !(has_ttl && copy.clients.contains(&source.client)) {
            let blocked = copy.blocked.get_or_insert_default();
            blocked.polls = blocked.polls.saturating_add(1);
            blocked.last_poll = mark;
        }
        if !has_ttl && polling.is_loop() {
            self.note(Sign::BlockedForLong);
        }
        false
    }

    /// An attempt that stands for the last poll, so that it can be reported as denied.
    pub(super) fn attempt_of_poll(&mut self) -> Option<LeaseId> {
        let mut copy = NodeLease::new(self.slot().polling.as_ref()?.last);
        copy.has_attempt = true;
        copy.ttl = NEVER;
        let id = self.new_lease(b"");
        *self.copy(id) = copy;
        Some(id)
    }
}

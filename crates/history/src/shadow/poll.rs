//! Clients that wait for a lock by reading its key, and make no attempt until it is gone.

use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{LeaseId, NodeLease};
use crate::NEVER;
use crate::names::says_lock;
use crate::report::Mark;
use crate::verb::Verb;

/// A waiting loop reads at least this many times, for longer than [`MIN_DURATION`], and never pauses for longer than
/// [`MAX_PAUSE`].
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
    /// Whether the reads are many and long enough to be a client's waiting loop, and no occasional lookups.
    fn is_loop(&self) -> bool {
        self.count >= MIN_POLLS && self.last.at - self.since > MIN_DURATION
    }
}

impl KeyView<'_> {
    /// Whether this read can only be meant to find out if a lock is free, as the waiters of Spring's cache lock do with
    /// `EXISTS`. Caches are read in the same way, so the key must be known as a lock, or else be named like one and
    /// never be read with `GET`. `GET` needs more evidence than `EXISTS` or `TTL`, because it is how data is fetched,
    /// and how a holder checks its own token.
    pub(super) fn is_poll(&self, source: Source<'_>) -> bool {
        let key = &self.key;
        let is_surely_lock =
            key.signs.is_chosen || (key.habits.checks_token && key.is_used_as_lock());
        if self.mark.verbs[0] == Some(Verb::Get) {
            let was_denied = self.leases.waiter(self.id, source.client).is_some();
            let reads_token =
                (was_denied || key.habits.is_read_before_release) && key.is_used_as_lock();
            !self.is_holder(source) && (is_surely_lock || reads_token)
        } else {
            let is_named_and_unread = || key.signs.reads == 0 && says_lock(&key.name);
            is_surely_lock || key.is_used_as_lock() || is_named_and_unread()
        }
    }

    /// Counts a waiter's read against the holder that keeps it waiting, so that a stuck lock is found although nobody
    /// makes attempts. If no holder is known, returns whether a live capture should ask for the key's TTL, because a
    /// key from before the log may be blocking. It asks only during a waiting loop, each time that the number of polls
    /// has doubled.
    pub(super) fn poll(&mut self, source: Source<'_>) -> bool {
        let mark = self.mark;
        self.note_look(source.client);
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
        let is_holders_own_read = has_ttl && copy.has_used(source.client);
        if !is_holders_own_read {
            let blocked = copy.blocked.get_or_insert_default();
            blocked.note_pause(mark.at);
            blocked.polls = blocked.polls.saturating_add(1);
            blocked.last_poll = mark;
        }
        if !has_ttl && polling.is_loop() {
            self.note_sign(Sign::BlockedForLong);
        }
        false
    }

    /// Makes up a denied attempt for the last poll. Findings belong to leases, so a stuck lock that clients only poll
    /// needs one to be reported.
    pub(super) fn attempt_of_poll(&mut self) -> Option<LeaseId> {
        let mut copy = NodeLease::new(self.slot().polling.as_ref()?.last);
        copy.has_attempt = true;
        copy.ttl = NEVER;
        let id = self.new_lease(b"");
        *self.copy(id) = copy;
        Some(id)
    }
}

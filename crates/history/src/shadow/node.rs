//! What has happened to a node as a whole.

use std::collections::VecDeque;

use super::connections::Connections;
use super::pauses::Pauses;
use super::silence::{MIN_STALL, Silences};
use super::sleep::Sleepers;
use super::state::LeaseId;
use crate::cause::{Cause, Clue};
use crate::client::Client;
use crate::note::Note;
use crate::report::{Mark, NodeStats};

/// How many of each kind of event are remembered.
const MAX_EVENTS: usize = 256;
/// A silence is unusual if it is this many times the mean time between commands.
const STALL_FACTOR: i64 = 8;
const MAX_CLIENTS: usize = 32;
/// After a stall, the commands that have waited run within this time.
const BURST: i64 = 20_000;

/// Something that concerns all keys. Each key catches up when it is next used.
#[derive(Clone, Debug)]
pub(crate) enum NodeEvent {
    Gap(Gap),
    /// One database has lost its keys, or with `None` all have.
    Emptied {
        database: Option<u32>,
        loss: Loss,
    },
}

/// Commands may be missing here.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Gap {
    pub(crate) mark: Mark,
    pub(crate) may_be_restart: bool,
}

/// Why a key was gone before its TTL ended.
#[derive(Clone, Debug)]
pub(crate) struct Loss {
    pub(crate) cause: Cause,
    pub(crate) mark: Mark,
    pub(crate) culprit: Option<String>,
    /// Whether the holder is taken to have removed the key itself, usually because the culprit is one of its
    /// connections.
    pub(crate) is_own: bool,
    /// Whether the culprit has named the token, as after a hand-over.
    pub(crate) is_exchange: bool,
    /// Whether the removal has turned out to be no release of the holder.
    pub(crate) is_from_non_holder: bool,
    /// The culprit's connection, if it is known.
    pub(crate) client: Client,
    pub(crate) clue: Option<Clue>,
}

impl Loss {
    pub(crate) fn new(cause: Cause, mark: Mark) -> Loss {
        Loss {
            cause,
            mark,
            culprit: None,
            is_own: false,
            is_exchange: false,
            is_from_non_holder: false,
            client: Client::default(),
            clue: None,
        }
    }

    /// Whether the holder has flushed its own key, as a test suite does when it cleans up. That ends its lease.
    pub(crate) fn is_own_flush(&self) -> bool {
        self.cause == Cause::Flushed && self.is_own
    }
}

/// An unusual silence of a node, which becomes a stall if two clients turn out to have waited for its end.
#[derive(Clone, Copy, Debug)]
struct PossibleStall {
    from: i64,
    until: i64,
    /// The first client after the silence that had been seen before.
    first_client: Option<Client>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) stats: NodeStats,
    /// Since when no command is missing; `None` right after a gap.
    complete_since: Option<i64>,
    pub(crate) last_gap: Option<Gap>,
    events: VecDeque<NodeEvent>,
    pub(crate) event_count: usize,
    possible_stall: Option<PossibleStall>,
    /// The first clients of the node. Once the list is full, every client counts as seen before.
    clients: Vec<Client>,
    /// Whether a key has been used there in a way that locks are.
    pub(crate) has_keys: bool,
    /// Whether the log has the notes of a live capture, which measures stalls so that we need not infer them.
    has_notes: bool,
    /// See [`Note::Alone`].
    pub(crate) decides_alone: bool,
    pub(crate) pauses: Pauses,
    pub(crate) silences: Silences,
    pub(crate) connections: Connections,
    /// The try of a waiter that the current request has made.
    pub(super) current_try: Option<LeaseId>,
    /// The latest try of any waiter, and its connection.
    pub(super) last_try: Option<(LeaseId, Client)>,
    pub(super) sleepers: Sleepers,
    stalls: VecDeque<(i64, i64)>,
    evictions: VecDeque<(i64, i64)>,
}

/// Appends an event, and forgets the oldest one if there are too many.
fn remember<T>(events: &mut VecDeque<T>, event: T) {
    if events.len() == MAX_EVENTS {
        events.pop_front();
    }
    events.push_back(event);
}

impl Node {
    /// Records that a client has sent the command with this name, for the node's statistics and to find its stalls.
    pub(crate) fn request(&mut self, mark: Mark, client: Client, name: &[u8]) {
        self.silences.note_command(mark, client, name);
        self.connections.note_command(client);
        self.pauses.note_command(client, mark.at);
        if self.stats.requests == 0 && !self.has_notes {
            self.stats.first = mark.at;
        }
        self.infer_stall(mark.at, client);
        self.complete_since.get_or_insert(mark.at);
        self.stats.requests += 1;
        self.stats.last = self.stats.last.max(mark.at);
    }

    /// Infers that the server has stalled if an unusual silence ends with commands of two clients at once. One client
    /// may have paused by itself, but hardly two for the same time. Only a client that was seen before counts as having
    /// waited.
    #[inline]
    fn infer_stall(&mut self, at: i64, client: Client) {
        let is_known = self.clients.len() == MAX_CLIENTS || self.clients.contains(&client);
        if !is_known {
            self.clients.push(client);
        }
        let known_client = is_known.then_some(client);
        if self.ends_unusual_silence(at) {
            let from = self.stats.last;
            self.possible_stall =
                Some(PossibleStall { from, until: at, first_client: known_client });
        } else if let Some(stall @ PossibleStall { first_client: None, .. }) =
            &mut self.possible_stall
        {
            stall.first_client = known_client;
        } else if let Some(stall) =
            self.possible_stall.take_if(|stall| is_known && stall.first_client != Some(client))
            && at - stall.until < BURST
        {
            remember(&mut self.stalls, (stall.from, stall.until));
        }
    }

    /// Whether a command at this time ends a silence that is far longer than the node's mean time between commands. A
    /// gap in the log is no silence, and a live capture needs no such guess, because it measures stalls.
    #[inline]
    fn ends_unusual_silence(&self, at: i64) -> bool {
        let NodeStats { first, last, requests, .. } = self.stats;
        let is_silence = at - last > MIN_STALL && self.complete_since.is_some();
        let is_unusual =
            || requests > 3 && at - last > STALL_FACTOR * ((last - first) / requests as i64);
        is_silence && !self.has_notes && is_unusual()
    }

    /// Applies a note of a live capture: that it was still watching at this time, so that the log is complete until
    /// then, or that it has measured a stall.
    pub(crate) fn note(&mut self, note: &Note, at: i64) {
        if self.stats.requests == 0 && !self.has_notes {
            self.stats.first = at;
        }
        self.has_notes = true;
        match *note {
            Note::Watching => {
                self.complete_since.get_or_insert(at);
                self.stats.last = self.stats.last.max(at);
            }
            Note::Stalled { from, until } => {
                let offset = self.stats.clock_offset;
                remember(&mut self.stalls, (from - offset, until - offset));
            }
            Note::Alone => self.decides_alone = true,
            Note::Found { .. } => {}
        }
    }

    /// Whether the log has had no gap for more than `ttl` before `at`. Any key with that TTL must then have been stored
    /// by a command in the log.
    pub(crate) fn has_complete_log_for(&self, at: i64, ttl: i64) -> bool {
        self.complete_since.is_some_and(|since| at - since > ttl)
    }

    /// Records a gap or a flush. It is not applied to all keys at once: each key catches up when it is next used.
    pub(crate) fn add(&mut self, event: NodeEvent) {
        if let NodeEvent::Gap(gap) = event {
            self.stats.gaps += u64::from(self.complete_since.take().is_some());
            self.last_gap = Some(gap);
            self.silences.interrupt();
        }
        remember(&mut self.events, event);
        self.event_count += 1;
    }

    /// The node's events after the first `known`, and whether some of them have been forgotten.
    pub(crate) fn events_after(&self, known: usize) -> (impl Iterator<Item = &NodeEvent>, bool) {
        let first = self.events.len().checked_sub(self.event_count - known);
        (self.events.range(first.unwrap_or(0)..), first.is_none())
    }

    /// Whether commands may be missing from the log at or after this line.
    pub(crate) fn has_gap_after(&self, mark: Mark) -> bool {
        self.last_gap.is_some_and(|gap| (gap.mark.at, gap.mark.line) >= (mark.at, mark.line))
    }

    /// Records a period in which the server has evicted keys, and merges it with the previous one if they touch.
    pub(crate) fn evicted(&mut self, from: i64, until: i64) {
        match self.evictions.back_mut() {
            Some(last) if last.1 >= from => last.1 = until,
            Some(_) | None => remember(&mut self.evictions, (from, until)),
        }
    }

    /// Whether the server has evicted any keys in this period. The server does not say which.
    pub(crate) fn has_evicted(&self, from: i64, until: i64) -> bool {
        self.evictions.iter().any(|it| it.0 <= until && from <= it.1)
    }

    /// Whether a live capture has measured a stall in this time; `None` for any other log.
    pub(crate) fn has_measured_stall(&self, from: i64, until: i64) -> Option<bool> {
        self.has_notes.then(|| self.stalls.iter().any(|it| it.0 < until && from < it.1))
    }

    /// Whether a command that ran `at` may have waited for the server since before `deadline`: it ran right at the end
    /// of a stall that had begun by then.
    pub(crate) fn was_stalled(&self, deadline: i64, at: i64) -> bool {
        self.stalls
            .iter()
            .any(|&(from, until)| from < deadline && (until..until + BURST).contains(&at))
    }
}

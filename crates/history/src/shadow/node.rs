//! What has happened to a node as a whole.

use std::collections::VecDeque;

use super::connections::Connections;
use super::silence::{MIN_STALL, Silences};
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
    /// Of one database, or of all.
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
    /// Whether the culprit is a connection of the holder.
    pub(crate) is_own: bool,
    /// Whether the culprit has named the token, as after a hand-over.
    pub(crate) is_exchange: bool,
    /// Whether it has turned out to be no release of the holder.
    pub(crate) is_foreign: bool,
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
            is_foreign: false,
            client: Client::default(),
            clue: None,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) stats: NodeStats,
    /// Since when no command is missing; `None` right after a gap.
    complete_since: Option<i64>,
    pub(crate) last_gap: Option<Gap>,
    events: VecDeque<NodeEvent>,
    pub(crate) event_count: usize,
    /// An unusual silence, and the first known client after it.
    silence: Option<(i64, i64, Option<Client>)>,
    /// The first clients, and after them any counts as known.
    clients: Vec<Client>,
    /// Whether a key has been used there in a way that locks are.
    pub(crate) has_keys: bool,
    /// Whether the log has notes. Then they tell the stalls.
    has_notes: bool,
    pub(crate) silences: Silences,
    pub(crate) connections: Connections,
    stalls: VecDeque<(i64, i64)>,
    evictions: VecDeque<(i64, i64)>,
}

fn remember<T>(events: &mut VecDeque<T>, event: T) {
    if events.len() == MAX_EVENTS {
        events.pop_front();
    }
    events.push_back(event);
}

impl Node {
    /// A client has sent the command with this name.
    pub(crate) fn request(&mut self, mark: Mark, client: Client, name: &[u8]) {
        self.silences.note_command(mark, client, name);
        self.connections.note_command(client);
        let at = mark.at;
        let NodeStats { first, last, requests, .. } = self.stats;
        if requests == 0 && !self.has_notes {
            self.stats.first = at;
        }
        let is_unusual = || {
            !self.has_notes
                && requests > 3
                && at - last > STALL_FACTOR * ((last - first) / requests as i64)
        };
        let is_silence = at - last > MIN_STALL && self.complete_since.is_some() && is_unusual();
        // Only a client that was there before can have waited for the server.
        let is_known = self.clients.len() == MAX_CLIENTS || self.clients.contains(&client);
        if !is_known {
            self.clients.push(client);
        }
        if is_silence {
            self.silence = Some((last, at, is_known.then_some(client)));
        } else if let Some(silence @ (_, _, None)) = &mut self.silence {
            silence.2 = is_known.then_some(client);
        } else if let Some((from, until, _)) =
            self.silence.take_if(|silence| is_known && silence.2 != Some(client))
            && at - until < BURST
        {
            // One client may have paused, but hardly two for the same time.
            remember(&mut self.stalls, (from, until));
        }
        self.complete_since.get_or_insert(at);
        self.stats.requests += 1;
        self.stats.last = last.max(at);
    }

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
            Note::Found { .. } => {}
        }
    }

    /// Whether every key with this TTL must have been stored by a command in the log.
    pub(crate) fn covers(&self, at: i64, ttl: i64) -> bool {
        self.complete_since.is_some_and(|since| at - since > ttl)
    }

    pub(crate) fn add(&mut self, event: NodeEvent) {
        if let NodeEvent::Gap(gap) = event {
            self.stats.gaps += u64::from(self.complete_since.take().is_some());
            self.last_gap = Some(gap);
            self.silences.interrupt();
        }
        remember(&mut self.events, event);
        self.event_count += 1;
    }

    /// Those after the first `known`, and whether some of them are forgotten.
    pub(crate) fn events_after(&self, known: usize) -> (impl Iterator<Item = &NodeEvent>, bool) {
        let first = self.events.len().checked_sub(self.event_count - known);
        (self.events.range(first.unwrap_or(0)..), first.is_none())
    }

    pub(crate) fn has_gap_after(&self, mark: Mark) -> bool {
        self.last_gap.is_some_and(|gap| (gap.mark.at, gap.mark.line) >= (mark.at, mark.line))
    }

    pub(crate) fn evicted(&mut self, from: i64, until: i64) {
        match self.evictions.back_mut() {
            Some(last) if last.1 >= from => last.1 = until,
            Some(_) | None => remember(&mut self.evictions, (from, until)),
        }
    }

    pub(crate) fn has_evicted(&self, from: i64, until: i64) -> bool {
        self.evictions.iter().any(|it| it.0 <= until && from <= it.1)
    }

    /// Whether a live capture has measured a stall in this time; `None` for any other log.
    pub(crate) fn has_measured_stall(&self, from: i64, until: i64) -> Option<bool> {
        self.has_notes.then(|| self.stalls.iter().any(|it| it.0 < until && from < it.1))
    }

    /// Whether a command that ran `at` has waited for the server since before `deadline`.
    pub(crate) fn was_stalled(&self, deadline: i64, at: i64) -> bool {
        self.stalls
            .iter()
            .any(|&(from, until)| from < deadline && (until..until + BURST).contains(&at))
    }
}

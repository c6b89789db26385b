//! Follows what each node must be storing, request by request.

mod acquire;
mod apply;
mod claim;
mod connections;
mod data;
mod denial;
mod dispatch;
mod fields;
mod former;
mod inspection;
mod key;
mod lease;
mod near_miss;
pub(crate) mod node;
mod outcome;
mod plain_write;
mod poll;
mod present;
mod read;
mod retire;
mod retry;
mod second_release;
mod servers;
mod signs;
pub(crate) mod silence;
mod slot;
pub(crate) mod state;
mod tokenless;

use std::collections::VecDeque;

use slotmap::SlotMap;
use smallvec::SmallVec;
use wildmatch::WildMatch;

use crate::cause::Cause;
use crate::classify::roles::Roles;
use crate::client::Client;
use crate::names::{says_lock, text};
use crate::report::Mark;
use crate::tally::Tally;
use crate::{Map, fingerprint};
use data::DataKeys;
use fields::{FieldId, WHOLE_KEY};
use inspection::Readings;
use node::{Gap, Loss, Node, NodeEvent};
use slot::Place;
use state::{Key, KeyId, LeaseId, Leases, Slot};

/// The most logs of one history.
pub const MAX_NODES: usize = 64;

/// Longer keys are cut in reports.
const MAX_KEY: usize = 512;

/// What counts as a lock, and how much to report.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// If there are any, the keys that match one of these patterns are locks, and no others. `*` stands for
    /// any text, and `?` for one character.
    pub keys: Vec<String>,
    /// Whether a key that is acquired is a lock, unless it is used as a counter or overwritten.
    pub assume_locks: bool,
    /// Whether each attempt is known to have a token of its own. One that is seen again at a node was then sent
    /// twice, and begins no lease.
    pub tokens_are_fresh: bool,
    /// Whether the servers are known to have had no keys when their logs began.
    pub starts_empty: bool,
    /// See [`Report::leases`](crate::Report::leases).
    pub leases: usize,
}

/// What happens to a node between its commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Commands may be missing.
    Gap,
    /// So they may, and the server may have restarted.
    Reconnected,
    /// The server has restarted without its keys, or an empty one has taken over.
    Emptied,
    /// The server has evicted some keys in this time.
    Evicted {
        /// The start, on the server's clock.
        from: i64,
        /// The end.
        until: i64,
    },
}

/// The history of all locks on some nodes. Pass it their requests, roughly in the order of time. For a report
/// before the end, finish a clone.
#[derive(Clone, Debug)]
pub struct History {
    nodes: Vec<Node>,
    keys: SlotMap<KeyId, Key>,
    /// By the fingerprint of database and name.
    key_ids: Map<u64, KeyId>,
    leases: Leases,
    /// Leases of locks that are not recent, but whose holders may come back. Oldest first.
    open: VecDeque<LeaseId>,
    roles: Roles,
    /// The fingerprints of the patterns of locks: if `order:17` is one, so is `order:18`.
    lock_patterns: Map<u64, ()>,
    /// For each hash whose fields have TTLs, the first of these. Both are fingerprints.
    first_fields: Map<u64, u64>,
    filter: Vec<WildMatch>,
    assume_locks: bool,
    tally: Tally,
    questions: Vec<(usize, u32, Vec<u8>)>,
    data: DataKeys,
    readings: Readings,
    starts_empty: bool,
    /// The connection and the time of the latest attempt, on any key.
    last_attempt: (Client, i64),
    /// Whether a token has spanned several nodes.
    is_redlock: bool,
    /// Whether the last request has found its key held, so that it ran before anyone else took it.
    pub(crate) has_found_holder: bool,
}

impl History {
    /// An empty history of up to 128 nodes: `fake` can have more servers than [`MAX_NODES`].
    pub fn new(nodes: usize, options: Options) -> History {
        History {
            nodes: vec![Node::default(); nodes],
            keys: SlotMap::default(),
            key_ids: Map::default(),
            leases: Leases { tokens_are_fresh: options.tokens_are_fresh, ..Leases::default() },
            open: VecDeque::new(),
            roles: Roles::default(),
            lock_patterns: Map::default(),
            first_fields: Map::default(),
            filter: options.keys.iter().map(|pattern| WildMatch::new(pattern)).collect(),
            assume_locks: options.assume_locks,
            tally: Tally::new(options.leases),
            questions: Vec::new(),
            data: DataKeys::default(),
            readings: Readings::default(),
            starts_empty: options.starts_empty,
            last_attempt: Default::default(),
            is_redlock: false,
            has_found_holder: false,
        }
    }

    /// Whether [`Options::keys`] names this key as a lock; `None` if there are no patterns.
    pub fn is_chosen(&self, key: &[u8]) -> Option<bool> {
        (!self.filter.is_empty())
            .then(|| self.filter.iter().any(|pattern| pattern.matches(&text(key))))
    }

    /// Whether the name alone marks a key as a lock: by [`Options::keys`], or else by a word in it.
    pub fn is_named_as_lock(&self, key: &[u8]) -> bool {
        self.is_chosen(key).unwrap_or_else(|| says_lock(key))
    }

    /// Adds a server that has become a primary, beside the others. Returns its number, or `None` if there
    /// are [`MAX_NODES`].
    pub fn add_node(&mut self) -> Option<usize> {
        (self.nodes.len() < MAX_NODES).then(|| {
            self.nodes.push(Node::default());
            self.nodes.len() - 1
        })
    }

    /// Keys that may have denied every attempt so far, each with its node and database. A live capture asks
    /// for their `PTTL`, and passes on the answers as [`Note::Found`](crate::Note::Found).
    pub fn take_questions(&mut self) -> Vec<(usize, u32, Vec<u8>)> {
        std::mem::take(&mut self.questions)
    }

    /// The clock of this node is ahead of that of node 0. Call it before the first request.
    pub fn set_clock_offset(&mut self, node: usize, offset: i64) {
        self.nodes[node].stats.clock_offset = offset;
    }

    /// Something has happened to a node: `at` this time, or else after its last request.
    pub fn event(&mut self, node: usize, event: Event, at: Option<i64>, line: u64) {
        let mark = self.mark(node, at, line);
        self.forget_unused_keys();
        let node = &mut self.nodes[node];
        let offset = node.stats.clock_offset;
        match event {
            Event::Gap | Event::Reconnected => {
                node.add(NodeEvent::Gap(Gap { mark, may_be_restart: event == Event::Reconnected }));
            }
            Event::Emptied => {
                node.add(NodeEvent::Emptied {
                    database: None,
                    loss: Loss::new(Cause::RestartedEmpty, mark),
                });
            }
            Event::Evicted { from, until } => node.evicted(from - offset, until - offset),
        }
    }

    /// A server tells that a key has expired. If that is too early, its clock has jumped.
    pub fn expired(&mut self, node: usize, database: u32, key: &[u8], at: i64) {
        let mark = self.mark(node, Some(at), 0);
        if let (Some(mut place), _) = self.place((database, key), WHOLE_KEY, mark, false)
            && place.holders().any(|copy| copy.expires - mark.at > state::TOLERANCE)
        {
            place.empty(&Loss::new(Cause::ClockJumped, mark));
        }
    }

    /// The logs of all nodes are complete until this time on the clock of node 0.
    pub fn advance(&mut self, to: i64) {
        self.nodes.iter_mut().for_each(|node| node.stats.last = node.stats.last.max(to));
    }

    /// What is known about keys without a lease may no longer hold.
    fn forget_unused_keys(&mut self) {
        self.data = DataKeys::default();
        self.readings = Readings::default();
    }

    fn mark(&self, node: usize, at: Option<i64>, line: u64) -> Mark {
        let stats = &self.nodes[node].stats;
        Mark {
            at: at.map_or(stats.last, |at| at - stats.clock_offset),
            line,
            node: node as u8,
            ..Mark::default()
        }
    }

    /// The key at the node of `mark`, if a token has been used with it there or if it is to be created.
    fn place(
        &mut self,
        (database, name): (u32, &[u8]),
        field: FieldId,
        mark: Mark,
        creates: bool,
    ) -> (Option<Place<'_>>, &mut Roles) {
        let fingerprint = fingerprint((database, name)) ^ field;
        let id = match self.key_ids.get(&fingerprint) {
            Some(&id) => id,
            None if creates => {
                let name = SmallVec::from_slice(&name[..name.len().min(MAX_KEY)]);
                let id = self.keys.insert(Key { name, database, fingerprint, ..Key::default() });
                self.keys[id].signs.is_chosen = !self.filter.is_empty();
                self.key_ids.insert(fingerprint, id);
                id
            }
            None => return (None, &mut self.roles),
        };
        let (key, node) = (&mut self.keys[id], &self.nodes[usize::from(mark.node)]);
        if creates && key.slot(mark.node).is_none() {
            key.slots.push(Slot {
                node: mark.node,
                known_events: node.event_count,
                ..Slot::default()
            });
        }
        self.place_of(id, mark)
    }

    /// The key at the node of `mark`, after all that has happened there until then.
    #[inline]
    fn place_of(&mut self, id: KeyId, mark: Mark) -> (Option<Place<'_>>, &mut Roles) {
        let voters = self.voters();
        let (key, node) = (&mut self.keys[id], &mut self.nodes[usize::from(mark.node)]);
        let quorum = key.quorum(voters);
        let mut place = key.slot(mark.node).map(|slot| Place {
            id,
            key,
            slot,
            leases: &mut self.leases,
            node,
            quorum,
            mark,
            leeway: 0,
        });
        place.iter_mut().for_each(Place::catch_up);
        (place, &mut self.roles)
    }
}

//! Follows what each node must be storing, request by request.
//!
//! `MONITOR` shows no replies, so we keep a model of each key and infer from it whether a command has succeeded. Such
//! an inference is a guess until a later command confirms or corrects it. The crate's documentation defines node, mark,
//! lease, copy, slot, holder, former holder, occupant, loss and failure. These terms are used too:
//!
//! | term | meaning |
//! |---|---|
//! | attempt | one command that tries to acquire a lock; it is granted or denied |
//! | holder's command | a renewal, a release, or a query whether the key still has the token |
//! | to come back | of a holder that has lost its key: to send such a command, and so show that it relied on the lock |
//! | clean-up | the release that a library sends after a denied attempt, in case a node has stored it |
//! | near miss | a holder's command with a slightly wrong token or key |
//! | suspect | a client other than the holder that may have sent the release of a lease |
//! | sign | something that clients do to locks, and that may show a key to be one |
//! | habits | how the clients of a key have treated it so far |
//!
//! A request enters in `dispatch`, reaches each of its keys in `on_key`, and is passed by `apply` to the module for its
//! operation. `retire` hands old leases to the judge.

mod acquire;
mod apply;
mod claim;
mod connections;
mod data;
mod denial;
mod dispatch;
mod facts;
mod failure;
mod fields;
mod former;
mod inspection;
mod key;
mod lease;
mod leases;
mod near_miss;
pub(crate) mod node;
mod on_key;
mod outcome;
mod pauses;
mod plain_delete;
mod plain_expire;
mod plain_write;
mod poll;
mod present;
mod read;
mod refusals;
mod replaced;
mod retire;
mod retry;
mod scores;
mod scripts;
mod second_release;
mod servers;
mod signs;
pub(crate) mod silence;
mod sleep;
mod slot;
pub(crate) mod state;
mod suspect;
mod tokenless;
pub(crate) mod vacancy;
pub(crate) mod wait;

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
use slot::KeyView;
use state::{Key, KeyId, LeaseId, Leases, Slot};

/// The most nodes that a history may grow to with [`History::add_node`].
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
    /// Whether to list the [`Report::compared_keys`](crate::Report::compared_keys).
    pub lists_compared_keys: bool,
}

/// What happens to a node between its commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Commands may be missing.
    Gap,
    /// Commands may be missing, and the server may have restarted.
    Reconnected,
    /// The server has restarted without its keys, or an empty one has taken over.
    Emptied,
    /// The server has evicted some keys between these times on its clock.
    Evicted { from: i64, until: i64 },
}

/// The history of all locks on some nodes. Pass it their requests, roughly in the order of time. For a report
/// before the end, finish a clone.
#[derive(Clone, Debug)]
pub struct History {
    nodes: Vec<Node>,
    keys: SlotMap<KeyId, Key>,
    /// The keys that are followed, by the fingerprint of database and name.
    key_ids: Map<u64, KeyId>,
    leases: Leases,
    /// Leases of possible locks that are not recent, but whose holders may come back.
    open: VecDeque<LeaseId>,
    roles: Roles,
    /// The fingerprints of the patterns of locks: if `order:17` is one, so is `order:18`.
    lock_patterns: Map<u64, ()>,
    /// For each hash whose fields have TTLs, the first of these. Both are fingerprints.
    first_fields: Map<u64, u64>,
    /// The patterns of [`Options::keys`].
    filter: Vec<WildMatch>,
    assume_locks: bool,
    tally: Tally,
    questions: Vec<(usize, u32, Vec<u8>)>,
    data: DataKeys,
    readings: Readings,
    starts_empty: bool,
    /// The connection and the time of the latest attempt, on any key.
    last_attempt: (Client, i64),
    /// Whether a token has shown the servers to be the nodes of a Redlock.
    is_redlock: bool,
    /// Whether the last request may have found its key still held, and so counts as having run before anyone else took
    /// it.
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
            tally: Tally::new(&options),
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

    /// Declares how far the clock of this node is ahead of that of node 0. Call it before the first request.
    pub fn set_clock_offset(&mut self, node: usize, offset: i64) {
        self.nodes[node].stats.clock_offset = offset;
    }

    /// Records a gap in a node's log, a restart or an eviction: `at` this time, or else after the node's last request.
    /// The keys learn of a gap or a restart when they are next used.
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

    /// A server reports that a key has expired. If a holder's TTL has not ended yet, the server's clock has jumped
    /// forward, and the holder has lost its key.
    pub fn expired(&mut self, node: usize, database: u32, key: &[u8], at: i64) {
        let mark = self.mark(node, Some(at), 0);
        if let (Some(mut view), _) = self.view((database, key), WHOLE_KEY, mark, false)
            && view.holders().any(|copy| copy.expires - mark.at > state::TOLERANCE)
        {
            view.clear_key(&Loss::new(Cause::ClockJumped, mark));
        }
    }

    /// Declares the logs of all nodes complete until this time on the clock of node 0, so that leases can expire
    /// although no command has come.
    pub fn advance(&mut self, to: i64) {
        self.nodes.iter_mut().for_each(|node| node.stats.last = node.stats.last.max(to));
    }

    /// Forgets the data and the inspections of keys that are not followed, because a flush, a restart or a gap in the
    /// log may have changed them.
    fn forget_unused_keys(&mut self) {
        self.data = DataKeys::default();
        self.readings = Readings::default();
    }

    /// The position of a line in a node's log, with its time converted to the clock of node 0. Without a time, the line
    /// counts as coming right after the node's last request.
    fn mark(&self, node: usize, at: Option<i64>, line: u64) -> Mark {
        let stats = &self.nodes[node].stats;
        Mark {
            at: at.map_or(stats.last, |at| at - stats.clock_offset),
            line,
            node: node as u8,
            ..Mark::default()
        }
    }

    /// Looks up a key at the node of `mark`. Most keys are no locks, so a key is followed at a node only once a caller
    /// asks for that with `creates`. The scripts' roles are returned too, because the view borrows the history.
    fn view(
        &mut self,
        (database, name): (u32, &[u8]),
        field: FieldId,
        mark: Mark,
        creates: bool,
    ) -> (Option<KeyView<'_>>, &mut Roles) {
        let fingerprint = fingerprint((database, name)) ^ field;
        let id = match self.key_ids.get(&fingerprint) {
            Some(&id) => id,
            None if creates => {
                let name = SmallVec::from(&name[..name.len().min(MAX_KEY)]);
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
        self.view_of(id, mark)
    }

    /// The state of a followed key at the node of `mark`, after all expiries, flushes and gaps until then.
    #[inline]
    fn view_of(&mut self, id: KeyId, mark: Mark) -> (Option<KeyView<'_>>, &mut Roles) {
        let voters = self.voters();
        let (key, node) = (&mut self.keys[id], &mut self.nodes[usize::from(mark.node)]);
        let quorum = key.quorum(voters);
        let mut view = key.slot(mark.node).map(|slot| KeyView {
            id,
            key,
            slot,
            leases: &mut self.leases,
            node,
            quorum,
            voters,
            mark,
            leeway: 0,
        });
        view.iter_mut().for_each(KeyView::catch_up);
        (view, &mut self.roles)
    }
}

//! Follows what each node must be storing, request by request.

mod acquire;
mod apply;
pub(crate) mod node;
mod present;
mod read;
mod retire;
mod retry;
mod slot;
pub(crate) mod state;

use std::collections::VecDeque;

use slotmap::SlotMap;
use smallvec::SmallVec;
use wildmatch::WildMatch;

use crate::cause::Cause;
use crate::classify::access::{Access, accesses};
use crate::classify::roles::{PLAIN, Roles};
use crate::classify::script::Run;
use crate::classify::{Form, Operation, Outcome, plain};
use crate::names::{pattern, says_lock, text};
use crate::note::Note;
use crate::report::Mark;
use crate::request::{Command, Request, number};
use crate::tally::Tally;
use crate::verb::Verb;
use crate::{Map, fingerprint};
use node::{Gap, Loss, Node, Upheaval};
use slot::{Place, Source};
use state::{Key, KeyId, LeaseId, Leases, Slot};

/// The most logs of one history.
pub const MAX_NODES: usize = 64;

/// Longer keys are cut in reports.
const MAX_KEY: usize = 512;
/// Later arguments of a script are not searched for tokens.
const MAX_ARGUMENTS: usize = 512;
const MAX_PATTERNS: usize = 100_000;

/// What counts as a lock, and how much to report.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// If there are any, the keys that match one of these patterns are locks, and no others. `*` stands for
    /// any text, and `?` for one character.
    pub keys: Vec<String>,
    /// Whether a key that is acquired is a lock, unless it is used as a counter or overwritten.
    pub assume_locks: bool,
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
    filter: Vec<WildMatch>,
    assume_locks: bool,
    tally: Tally,
    questions: Vec<(usize, u32, Vec<u8>)>,
}

/// What a request does to one key.
struct Touch<'a> {
    database: u32,
    key: &'a [u8],
    verb: Verb,
    access: Access<'a>,
}

impl History {
    /// An empty history of up to [`MAX_NODES`] nodes.
    pub fn new(nodes: usize, options: Options) -> History {
        History {
            nodes: vec![Node::default(); nodes],
            keys: SlotMap::default(),
            key_ids: Map::default(),
            leases: Leases::default(),
            open: VecDeque::new(),
            roles: Roles::default(),
            lock_patterns: Map::default(),
            filter: options.keys.iter().map(|pattern| WildMatch::new(pattern)).collect(),
            assume_locks: options.assume_locks,
            tally: Tally::new(options.leases),
            questions: Vec::new(),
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
    /// for their `PTTL`, and passes on the answers as [`Note::Found`].
    pub fn take_questions(&mut self) -> Vec<(usize, u32, Vec<u8>)> {
        std::mem::take(&mut self.questions)
    }

    /// The clock of this node is ahead of that of node 0. Call it before the first request.
    pub fn set_clock_offset(&mut self, node: usize, offset: i64) {
        self.nodes[node].stats.clock_offset = offset;
    }

    /// A node has run a request. Returns whether it may concern a lock.
    pub fn request(&mut self, node: usize, request: &Request) -> bool {
        let Some(command) = request.commands().next() else { return false };
        let mut mark = self.mark(node, Some(request.at), request.line);
        if let Some(note) = Note::of(request) {
            self.nodes[node].note(note, mark.at);
            return false;
        }
        mark.verbs[0] = Some(command.verb);
        let source = Source {
            address: &request.client,
            client: fingerprint(&request.client),
            script: PLAIN,
        };
        self.nodes[node].request(mark.at, source.client);
        let mut concerns_lock = self.on_server(command, mark, source);
        if command.verb.is_script() {
            concerns_lock |= self.script(request, command, mark, source);
        } else if matches!(command.verb, Verb::Get | Verb::Watch) {
            if let (Some(mut place), _) =
                self.place((command.database, command.word(1)), mark, false)
            {
                if command.verb == Verb::Get {
                    place.read(source.client);
                } else {
                    place.key.is_watched = true;
                }
                concerns_lock = true;
            }
        } else {
            accesses(command, request.at, |key, access| {
                if !matches!(
                    access,
                    Access::ReadValue | Access::ReadMember(_) | Access::ReadSize | Access::ReadTtl
                ) {
                    let name = (command.database, key);
                    concerns_lock |=
                        self.on_key(name, request, mark, source, |place, _| plain(access, place));
                }
            });
        }
        self.retire_old_leases();
        concerns_lock
    }

    /// Something has happened to a node: `at` this time, or else after its last request.
    pub fn event(&mut self, node: usize, event: Event, at: Option<i64>, line: u64) {
        let mark = self.mark(node, at, line);
        let node = &mut self.nodes[node];
        let offset = node.stats.clock_offset;
        match event {
            Event::Gap | Event::Reconnected => {
                node.add(Upheaval::Gap(Gap { mark, may_be_restart: event == Event::Reconnected }));
            }
            Event::Emptied => {
                node.add(Upheaval::Emptied {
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
        if let (Some(mut place), _) = self.place((database, key), mark, false)
            && place.holders().any(|copy| copy.expires - mark.at > state::TOLERANCE)
        {
            // Its holder may yet delete the lock of the next one.
            place.slot().expired = place.slot().holders.first().copied();
            place.empty(&Loss::new(Cause::ClockJumped, mark), 0);
        }
    }

    /// The logs of all nodes are complete until this time on the clock of node 0.
    pub fn advance(&mut self, to: i64) {
        self.nodes.iter_mut().for_each(|node| node.stats.last = node.stats.last.max(to));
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

    /// Handles a command that concerns no single key. Returns whether it is one.
    fn on_server(&mut self, command: Command<'_>, mark: Mark, source: Source<'_>) -> bool {
        if command.verb == Verb::Script && command.word(1).eq_ignore_ascii_case(b"LOAD") {
            self.roles.load(command.word(2));
            return true;
        }
        if !matches!(command.verb, Verb::FlushAll | Verb::FlushDb | Verb::SwapDb) {
            return false;
        }
        let node = &mut self.nodes[usize::from(mark.node)];
        let loss = Loss { culprit: Some(text(source.address)), ..Loss::new(Cause::Flushed, mark) };
        if command.verb == Verb::SwapDb {
            for database in
                command.words_from(1).take(2).filter_map(|it| u32::try_from(number(it)?).ok())
            {
                node.add(Upheaval::Emptied { database: Some(database), loss: loss.clone() });
            }
            node.add(Upheaval::Gap(Gap { mark, may_be_restart: false }));
        } else {
            node.add(Upheaval::Emptied {
                database: (command.verb == Verb::FlushDb).then_some(command.database),
                loss,
            });
        }
        true
    }

    fn script(
        &mut self,
        request: &Request,
        command: Command<'_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let source = Source { script: self.roles.id(command), ..source };
        let stats = &mut self.nodes[usize::from(mark.node)].stats;
        stats.scripts += 1;
        stats.scripts_with_calls += u64::from(request.commands().len() > 1);
        let mut concerns_lock = false;
        let mut touches: SmallVec<[Touch<'_>; 8]> = SmallVec::new();
        for call in request.commands().skip(1) {
            concerns_lock |= self.on_server(call, mark, source);
            accesses(call, request.at, |key, access| {
                touches.push(Touch { database: call.database, key, verb: call.verb, access });
            });
        }
        let keys = command.words_from(3).take(command.count(2).min(MAX_ARGUMENTS));
        // Without calls, the server lacked the script, and the client sends it. Or the calls are missing.
        if request.commands().len() == 1 && (request.may_be_cut || command.verb == Verb::Eval) {
            let access = Access::Unknown(command.word(0));
            touches.extend(keys.clone().map(|key| Touch {
                database: command.database,
                key,
                verb: Verb::Other,
                access,
            }));
        }
        touches.sort_by_key(|touch| (touch.database, touch.key));
        let mut words: SmallVec<[&[u8]; 16]> =
            command.words_from(3 + command.count(2)).take(MAX_ARGUMENTS).collect();
        let arguments = words.len();
        let source = Source { script: self.roles.variant(source.script, &words), ..source };
        words.extend(keys.skip(1));
        for group in touches.chunk_by(|a, b| (a.database, a.key) == (b.database, b.key)) {
            let mut mark = mark;
            mark.verbs[1..]
                .iter_mut()
                .zip(group)
                .for_each(|(verb, touch)| *verb = Some(touch.verb));
            let accesses: SmallVec<[Access<'_>; 4]> =
                group.iter().map(|touch| touch.access).collect();
            let run = Run {
                script: source.script,
                words: &words,
                arguments,
                accesses: &accesses,
                may_be_cut: request.may_be_cut,
            };
            let name = (group[0].database, group[0].key);
            concerns_lock |= self
                .on_key(name, request, mark, source, |place, roles| run.operation(place, roles));
        }
        concerns_lock
    }

    /// Returns whether the key may be a lock.
    fn on_key<'a>(
        &mut self,
        name: (u32, &[u8]),
        request: &Request,
        mark: Mark,
        source: Source<'_>,
        classify: impl FnOnce(&Option<Place<'_>>, &mut Roles) -> Option<Operation<'a>>,
    ) -> bool {
        if self.is_chosen(name.1) == Some(false) {
            return false;
        }
        let is_named = !self.filter.is_empty();
        let (mut place, roles) = self.place(name, mark, false);
        let Some(mut operation) = classify(&place, roles) else { return place.is_some() };
        let is_changed =
            request.changed_keys.as_ref().map(|keys| keys.iter().any(|key| key == name.1));
        if let Some(is_changed) = is_changed {
            if let Some(claim) = operation.claim_mut() {
                // `SET XX` also changes the key of another holder.
                if claim.outcome == Outcome::Unknown && claim.form != Form::Unchecked {
                    claim.outcome = if is_changed { Outcome::Done } else { Outcome::Refused };
                }
            } else if !is_changed && operation != Operation::Delete {
                return place.is_some();
            }
        }
        let has_token = operation
            .claim_mut()
            .is_some_and(|it| !it.token.is_empty() || it.outcome != Outcome::Refused);
        if place.is_none()
            && (has_token
                || is_named && matches!(operation, Operation::Unknown(_) | Operation::Count))
        {
            place = self.place(name, mark, true).0;
        }
        let Some(mut place) = place else { return false };
        let was_lock = place.key.is_lock;
        place.apply(operation, source);
        if place.key.leases == 0 {
            // A key is reported and forgotten with its last lease.
            place.new_lease(b"");
        }
        if place.key.is_lock && !was_lock && self.lock_patterns.len() < MAX_PATTERNS {
            let pattern = pattern(name.1);
            if pattern.iter().any(u8::is_ascii_alphabetic) {
                self.lock_patterns.insert(fingerprint((name.0, &pattern[..])), ());
            }
        }
        true
    }

    /// The key at the node of `mark`, if a token has been used with it there or if it is to be created.
    fn place(
        &mut self,
        (database, name): (u32, &[u8]),
        mark: Mark,
        creates: bool,
    ) -> (Option<Place<'_>>, &mut Roles) {
        let fingerprint = fingerprint((database, name));
        let id = match self.key_ids.get(&fingerprint) {
            Some(&id) => id,
            None if creates => {
                let name = SmallVec::from_slice(&name[..name.len().min(MAX_KEY)]);
                let id = self.keys.insert(Key { name, database, fingerprint, ..Key::default() });
                self.key_ids.insert(fingerprint, id);
                id
            }
            None => return (None, &mut self.roles),
        };
        let (key, node) = (&mut self.keys[id], &self.nodes[usize::from(mark.node)]);
        if creates {
            key.slots.push(Slot {
                node: mark.node,
                known_upheavals: node.upheaval_count,
                ..Slot::default()
            });
        }
        let quorum = key.quorum(self.nodes.len());
        let mut place = key.slot(mark.node).map(|slot| Place {
            id,
            key,
            slot,
            leases: &mut self.leases,
            node,
            quorum,
            mark,
        });
        place.iter_mut().for_each(Place::catch_up);
        (place, &mut self.roles)
    }
}

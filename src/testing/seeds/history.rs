//! Records the events of a run. [`story`](super::story) makes the report of a failure from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use super::inject::USUAL_ROUND_TRIP_MS;
use super::keys::Keys;
use super::story;
use crate::Loss;
use crate::key::Key;
use crate::testing::network::{self, Traffic};
use crate::testing::server::{KeyChange, KeyEvent};

/// A history of this length is cut down to [`EVENTS_AFTER_CUT`], in the way in which a report is.
const MOST_EVENTS: usize = 8_192;
const EVENTS_AFTER_CUT: usize = 512;

/// Runs are compared step by step up to this number, and then only as a whole.
const MOST_STEPS: usize = 10_000;

/// Why a process releases a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    WorkEnded,
    WorkDropped,
    Called,
    GuardDropped,
    ClientClosed,
}

/// What a process does or learns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Asks(Key),
    Gets(Key),
    GivesUp(Key),
    Loses(Key, Loss),
    DropsWork(Key),
    Releases(Key, Release),
    HandsOver(Key),
    /// A key expires whose TTL the process has set.
    Expired {
        key: Vec<u8>,
        server: usize,
    },
    /// A holder takes its first step of work, or a stale one: a step after that of a later holder.
    Works {
        resource: String,
        name: String,
        is_stale: bool,
    },
    IsKilled,
    StartsAgain,
    /// A request runs on a server, which may be long after it was sent. The reply is as the server
    /// writes it, whether or not it arrives.
    Runs {
        request: Request,
        reply: Option<Vec<u8>>,
        effects: Vec<Effect>,
    },
    /// The process goes on although a request has had no reply for unusually long.
    GoesOnWithout(Request),
    LateReply {
        request: Request,
        reply: Vec<u8>,
    },
    /// The data server sends something that answers no request, such as a published message.
    Message(Vec<u8>),
    /// A connection breaks, with the requests on it that have no reply.
    LosesConnection(Option<Request>),
}

/// The commands that a process has sent to a server at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) server: usize,
    number: u64,
    pub(super) sent_ms: u64,
    pub(super) bytes: Arc<[u8]>,
}

impl Request {
    pub(super) fn is_overdue(&self, at_ms: u64) -> bool {
        at_ms - self.sent_ms > USUAL_ROUND_TRIP_MS
    }
}

/// What a request has done to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Effect {
    pub(super) key: Vec<u8>,
    pub(super) action: Action,
    /// Who had stored the key, unless that was the sender before it sent this request.
    pub(super) foreign: Option<Stored>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Stores {
        has_ttl: bool,
    },
    SetsTtl,
    Deletes,
    /// Any other change.
    Writes,
}

/// Which process has stored a key, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) process: usize,
    pub(super) at_ms: u64,
}

/// Something that a process has done, for the comparison of two runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) at_ms: u64,
    pub(super) process: usize,
    event: Event,
}

impl Step {
    /// A request is given in full, and is not yet fit to be [shown](super::texts::shown).
    pub(super) fn text(&self) -> String {
        let Event::Runs { request, .. } = &self.event else {
            return story::describe(&self.event, self.at_ms);
        };
        story::sends(request)
    }
}

/// An event, which may stand for later ones like it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) at_ms: u64,
    pub(super) process: usize,
    pub(super) event: Event,
    pub(super) repetitions: u64,
    /// The time of the last repetition.
    pub(super) until_ms: u64,
}

/// The events of a run, in the order of their times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    pub(super) entries: Vec<Entry>,
    /// Whether events are missing between them.
    pub(super) has_gaps: bool,
    /// The names of the keys that stand for a lock, without ids.
    pub(super) leases: BTreeSet<String>,
    /// When faults have hit a process, and which one.
    pub(super) faults: Vec<(u64, usize)>,
}

impl History {
    fn add(&mut self, at_ms: u64, process: usize, event: Event) {
        self.entries.push(Entry { at_ms, process, event, repetitions: 0, until_ms: at_ms });
    }

    /// A server notices an expiry only at its next request, so the event goes back to its true time. It never
    /// passes a request of that server, which would have noticed it.
    fn add_expiry(&mut self, at_ms: u64, process: usize, key: Vec<u8>, server: usize) {
        let is_earlier = |entry: &Entry| {
            entry.at_ms <= at_ms
                || matches!(&entry.event, Event::Runs { request, .. } if request.server == server)
        };
        let place = self.entries.iter().rposition(is_earlier).map_or(0, |before| before + 1);
        let at_ms = self.entries[..place].last().map_or(at_ms, |before| before.at_ms.max(at_ms));
        self.add(at_ms, process, Event::Expired { key, server });
        self.entries[place..].rotate_right(1);
    }

    /// Adds the reply to a request that has just run. One that blocks gets its reply later.
    fn add_reply(&mut self, now_ms: u64, server: usize, number: u64, bytes: &[u8]) -> bool {
        if let Some(Entry { at_ms, event: Event::Runs { request, reply, .. }, .. }) =
            self.entries.last_mut()
            && (*at_ms, request.server, request.number) == (now_ms, server, number)
        {
            reply.get_or_insert_default().extend_from_slice(bytes);
            return true;
        }
        false
    }
}

/// A request whose reply its process has not read.
struct Unanswered {
    process: usize,
    connection: u64,
    request: Request,
    /// Whether the history need not say again that the process goes on without the reply.
    is_reported: bool,
    has_arrived: bool,
    /// When the server has run and answered it.
    answered_ms: Option<u64>,
}

#[derive(Default)]
struct Recorded {
    history: History,
    steps: Vec<Step>,
    /// By the server and the number of the request.
    unanswered: BTreeMap<(usize, u64), Unanswered>,
    /// By server, database and key.
    stored: BTreeMap<(usize, u8, Vec<u8>), Stored>,
}

impl Recorded {
    fn add_step(&mut self, at_ms: u64, process: usize, event: Event) {
        if self.steps.len() < MOST_STEPS {
            self.steps.push(Step { at_ms, process, event });
        }
    }

    /// The timer of a Redis client is hidden from the simulation. All that shows of a timeout is that
    /// the process does something else before the reply has come.
    fn note_missing_replies(&mut self, now_ms: u64, process: usize) {
        for open in self.unanswered.values_mut().filter(|it| it.process == process) {
            if open.request.is_overdue(now_ms) && !std::mem::replace(&mut open.is_reported, true) {
                self.history.add(now_ms, process, Event::GoesOnWithout(open.request.clone()));
            }
        }
    }

    /// The process has stopped waiting for its replies, for a reason that the history already has.
    fn excuse_missing_replies(&mut self, process: usize) {
        let of_process = self.unanswered.values_mut().filter(|it| it.process == process);
        of_process.for_each(|open| open.is_reported = true);
    }

    /// Takes the requests on a connection up to the one with the number `last`, as one request. Those
    /// behind a blocking command are answered together with it.
    fn take_answered(&mut self, server: usize, connection: u64, last: u64) -> Option<Unanswered> {
        let on_server = self.unanswered.range((server, 0)..=(server, last));
        let on_connection = on_server.filter(|(_, open)| open.connection == connection);
        let numbers = Vec::from_iter(on_connection.map(|(number, _)| *number));
        numbers.iter().filter_map(|number| self.unanswered.remove(number)).reduce(
            |mut all, open| {
                all.request.bytes = [&*all.request.bytes, &*open.request.bytes].concat().into();
                all
            },
        )
    }

    /// Follows who has stored a key, and adds a change of it to the effects of a request. `request` is `None` if
    /// it is from the test.
    fn note_change(
        &mut self,
        now_ms: u64,
        request: Option<(usize, &Request)>,
        (server, event): (usize, &KeyEvent),
        effects: &mut Vec<Effect>,
    ) {
        let last = effects.iter_mut().rfind(|effect| effect.key == event.key);
        let action = match (event.change, last) {
            (KeyChange::Ttl(_), Some(Effect { action: Action::Stores { has_ttl }, .. })) => {
                return *has_ttl = true;
            }
            (KeyChange::Written | KeyChange::Persisted, Some(_)) => return,
            (KeyChange::Written | KeyChange::Persisted, None) => Action::Writes,
            (KeyChange::Ttl(_), _) => Action::SetsTtl,
            (KeyChange::Stored, _) => Action::Stores { has_ttl: false },
            (KeyChange::Deleted | KeyChange::Expired(_), _) => Action::Deletes,
        };
        let place = (server, event.database, event.key.clone());
        let before = match (action, request) {
            (Action::Stores { .. }, Some((process, _))) => {
                self.stored.insert(place, Stored { process, at_ms: now_ms })
            }
            (Action::Stores { .. } | Action::Deletes, _) => self.stored.remove(&place),
            (Action::SetsTtl | Action::Writes, _) => self.stored.get(&place).copied(),
        };
        if let Some((process, request)) = request
            && !matches!(event.change, KeyChange::Expired(_))
        {
            // A late request can meet a later lease of its own process.
            let is_later =
                |it: &Stored| it.at_ms > request.sent_ms + USUAL_ROUND_TRIP_MS && it.at_ms < now_ms;
            let foreign = before.filter(|it| it.process != process || is_later(it));
            effects.push(Effect { key: event.key.clone(), action, foreign });
        }
    }
}

/// Collects the history. It has a mutex of its own, because the network and the clients hold theirs
/// when they report to it.
pub(super) struct Recorder {
    started: Instant,
    recorded: Mutex<Recorded>,
    keys: Mutex<Keys>,
}

impl Recorder {
    pub(super) fn new(started: Instant) -> Recorder {
        Recorder { started, recorded: Mutex::default(), keys: Mutex::default() }
    }

    pub(super) fn keys(&self) -> MutexGuard<'_, Keys> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn take_steps(&self) -> Vec<Step> {
        std::mem::take(&mut self.lock().steps)
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        (network::now() - self.started).as_millis() as u64
    }

    /// A fault begins that hits one process.
    pub(super) fn record_fault(&self, process: usize) {
        self.lock().history.faults.push((self.now_ms(), process));
    }

    /// Takes the events so far.
    pub(super) fn take_history(&self) -> History {
        let leases = self.keys().leases();
        History { leases, ..std::mem::take(&mut self.lock().history) }
    }

    /// Returns the record, with room for more events.
    fn lock_to_add(&self) -> MutexGuard<'_, Recorded> {
        let mut recorded = self.lock();
        if recorded.history.entries.len() >= MOST_EVENTS {
            recorded.history.leases = self.keys().leases();
            recorded.history = story::cut(&recorded.history, EVENTS_AFTER_CUT);
        }
        recorded
    }

    pub(super) fn record(&self, process: usize, event: Event) {
        let (mut recorded, now_ms) = (self.lock_to_add(), self.now_ms());
        if matches!(event, Event::DropsWork(_) | Event::Loses(..) | Event::IsKilled) {
            recorded.excuse_missing_replies(process);
        } else if matches!(event, Event::Asks(_) | Event::Releases(..)) {
            recorded.note_missing_replies(now_ms, process);
        }
        recorded.add_step(now_ms, process, event.clone());
        recorded.history.add(now_ms, process, event);
    }

    /// A request of a process, or else of the test, has run.
    pub(super) fn record_run(
        &self,
        process: Option<usize>,
        server: usize,
        number: u64,
        events: &[KeyEvent],
    ) {
        let (mut recorded, now_ms) = (self.lock_to_add(), self.now_ms());
        let open = recorded.unanswered.get_mut(&(server, number));
        // A request that blocks runs again when its timeout ends. That is news only if it changes a key.
        let was_blocked = open.as_ref().is_some_and(|open| open.has_arrived);
        let request = open.map(|open| {
            open.has_arrived = true;
            open.request.clone()
        });
        let mut effects = Vec::new();
        for event in events {
            let mut keys = self.keys();
            let owner = keys.note(now_ms, process, server, event).filter(|_| !keys.uses_client);
            if let (Some(owner), KeyChange::Expired(ago_ms)) = (owner, event.change) {
                // A key stays until the millisecond of its expiry is over.
                let at_ms = (now_ms + 1).saturating_sub(ago_ms.unsigned_abs()).min(now_ms);
                recorded.history.add_expiry(at_ms, owner, event.key.clone(), server);
            }
            let sender = process.zip(request.as_ref());
            recorded.note_change(now_ms, sender, (server, event), &mut effects);
        }
        if let Some((process, request)) = process.zip(request)
            && (!was_blocked || !effects.is_empty())
        {
            recorded.history.add(now_ms, process, Event::Runs { request, reply: None, effects });
        }
    }

    /// The main task of a process has returned, or is about to fail the test.
    pub(super) fn record_end(&self, process: usize) {
        self.lock().note_missing_replies(self.now_ms(), process);
    }

    pub(super) fn record_traffic(
        &self,
        process: usize,
        server: usize,
        connection: u64,
        traffic: Traffic<'_>,
    ) {
        let (mut recorded, now_ms) = (self.lock(), self.now_ms());
        match traffic {
            Traffic::Sent { number, bytes } => {
                recorded.note_missing_replies(now_ms, process);
                let request = Request { server, number, sent_ms: now_ms, bytes: bytes.into() };
                let event =
                    Event::Runs { request: request.clone(), reply: None, effects: Vec::new() };
                recorded.add_step(now_ms, process, event);
                let open = Unanswered {
                    process,
                    connection,
                    request,
                    is_reported: false,
                    has_arrived: false,
                    answered_ms: None,
                };
                recorded.unanswered.insert((server, number), open);
            }
            Traffic::Written { after, bytes } => {
                if recorded.history.add_reply(now_ms, server, after, bytes)
                    && let Some(open) = recorded.unanswered.get_mut(&(server, after))
                {
                    open.answered_ms = Some(now_ms);
                }
            }
            Traffic::Read { after, bytes } => match recorded
                .take_answered(server, connection, after)
            {
                None => recorded.history.add(now_ms, process, Event::Message(bytes)),
                Some(Unanswered { request, answered_ms, .. }) => {
                    let is_shown = answered_ms.is_some_and(|ms| now_ms - ms <= USUAL_ROUND_TRIP_MS);
                    if !is_shown {
                        recorded.history.add(
                            now_ms,
                            process,
                            Event::LateReply { request, reply: bytes },
                        );
                    }
                }
            },
            Traffic::Broken => {
                let lost = recorded.take_answered(server, connection, u64::MAX);
                let event = Event::LosesConnection(lost.map(|open| open.request));
                recorded.history.add(now_ms, process, event);
            }
            Traffic::Unsupported(_) | Traffic::Ran { .. } => {}
        }
    }
}

//! The last events of a run, for the report of its failure.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use super::fault::{DATA_SERVER, Seconds};
use super::keys::Keys;
use super::texts::{commands, replies, shown};
use crate::Loss;
use crate::key::Key;
use crate::testing::network::{self, Traffic};
use crate::testing::server::TtlEvent;

/// With its heading, the history has 20 lines.
const MOST_EVENTS: usize = 19;

/// So many events of locks stay, however many requests for data follow them.
const LOCK_EVENTS_KEPT: usize = 8;

/// So many of the first missing replies stay, and so many of the first late requests. They show how a
/// fault began, and the retries of a service would push them out.
const SYMPTOMS_KEPT: usize = 3;

/// Without a fault, no reply comes later after its request: 2 ms each way, and a timer's rounding.
const USUAL_ROUND_TRIP_MS: u64 = 5;

/// The reply nil, in both versions of the protocol.
const NIL: [&[u8]; 2] = [b"$-1\r\n", b"_\r\n"];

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
    /// A server has found that a key of the process has expired.
    Expired {
        key: String,
        server: usize,
    },
    IsKilled,
    StartsAgain,
    /// A request reaches the data server, which may be long after it was sent. A reply that follows
    /// in the usual time is shown with it.
    Runs {
        request: Request,
        reply: Option<Vec<u8>>,
    },
    /// The process goes on although a request has had no reply for unusually long.
    GoesOnWithout(Request),
    LateReply {
        request: Request,
        reply: Vec<u8>,
    },
    /// The data server sends something that answers no request, such as a published message.
    Message(Vec<u8>),
}

impl Event {
    fn is_about_data(&self) -> bool {
        matches!(
            self,
            Event::Runs { .. }
                | Event::GoesOnWithout(_)
                | Event::LateReply { .. }
                | Event::Message(_)
        )
    }
}

/// The commands that a process has sent to a server at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    server: usize,
    number: u64,
    sent_ms: u64,
    bytes: Arc<[u8]>,
}

impl Request {
    fn shown(&self) -> String {
        shown(&commands(&self.bytes)) + &on(self.server)
    }

    fn is_overdue(&self, at_ms: u64) -> bool {
        at_ms - self.sent_ms > USUAL_ROUND_TRIP_MS
    }
}

/// Names a node. The data server goes without saying.
fn on(server: usize) -> String {
    if server == DATA_SERVER { String::new() } else { format!(" on node {server}") }
}

/// Something that a process has done, for the comparison of two runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) at_ms: u64,
    pub(super) process: usize,
    event: Event,
}

impl Step {
    /// A request is given in full, and is not yet fit to be [shown].
    pub(super) fn text(&self) -> String {
        let Event::Runs { request, .. } = &self.event else {
            return describe(&self.event, self.at_ms);
        };
        format!("sends {}{}", commands(&request.bytes), on(request.server))
    }
}

/// The last events, each with its time in milliseconds and its process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    events: VecDeque<(u64, usize, Event)>,
    /// Whether requests for data are missing between them.
    has_gaps: bool,
}

impl History {
    fn add(&mut self, at_ms: u64, process: usize, event: Event) {
        if self.events.len() == MOST_EVENTS {
            let oldest = self.oldest_to_drop();
            self.events.remove(oldest);
            self.has_gaps |= oldest > 0;
        }
        self.events.push_back((at_ms, process, event));
    }

    fn oldest_to_drop(&self) -> usize {
        let of_locks = self.events.iter().filter(|(.., it)| !it.is_about_data()).count();
        let (mut missing_replies, mut late_requests) = (0, 0);
        let may_go = |(at_ms, _, event): &(u64, usize, Event)| {
            if matches!(event, Event::GoesOnWithout(_)) {
                missing_replies += 1;
                missing_replies > SYMPTOMS_KEPT
            } else if matches!(event, Event::Runs { request, .. } if request.is_overdue(*at_ms)) {
                late_requests += 1;
                late_requests > SYMPTOMS_KEPT
            } else {
                event.is_about_data() || of_locks > LOCK_EVENTS_KEPT
            }
        };
        self.oldest_repeated_poll().or_else(|| self.events.iter().position(may_go)).unwrap_or(0)
    }

    /// A punctual request that has got nil, if its process has later got nil again. The tries of a waiter would otherwise
    /// push out all else.
    fn oldest_repeated_poll(&self) -> Option<usize> {
        let poller = |(at_ms, process, event): &(u64, usize, Event)| {
            let is_poll = matches!(event, Event::Runs { request, reply: Some(reply) }
                if !request.is_overdue(*at_ms) && NIL.contains(&reply.as_slice()));
            is_poll.then_some(*process)
        };
        let pollers = self.events.iter().map(poller).enumerate();
        let mut repeated = pollers.clone().filter(|(index, process)| {
            process.is_some() && pollers.clone().skip(index + 1).any(|later| later.1 == *process)
        });
        repeated.next().map(|(index, _)| index)
    }

    fn add_reply(&mut self, at_ms: u64, process: usize, request: Request, reply: Vec<u8>) {
        let events = self.events.iter_mut().rev();
        for (.., event) in events.take_while(|(ran_ms, ..)| at_ms - ran_ms <= USUAL_ROUND_TRIP_MS) {
            if let Event::Runs { request: run, reply: place } = event
                && *run == request
            {
                *place = Some(reply);
                return;
            }
        }
        if request.is_overdue(at_ms) {
            self.add(at_ms, process, Event::LateReply { request, reply });
        }
    }
}

/// A request whose reply its process has not read.
struct Unanswered {
    process: usize,
    connection: u64,
    request: Request,
    /// Whether the history need not say again that the process goes on without the reply.
    is_reported: bool,
}

#[derive(Default)]
struct Recorded {
    history: History,
    steps: Vec<Step>,
    /// By the server and the number of the request.
    unanswered: BTreeMap<(usize, u64), Unanswered>,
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
    fn take_answered(&mut self, server: usize, connection: u64, last: u64) -> Option<Request> {
        let mut answered: Option<Request> = None;
        self.unanswered.retain(|&(to, number), open| {
            let is_answered = to == server && open.connection == connection && number <= last;
            match &mut answered {
                _ if !is_answered => {}
                None => answered = Some(open.request.clone()),
                Some(all) => all.bytes = [&*all.bytes, &*open.request.bytes].concat().into(),
            }
            !is_answered
        });
        answered
    }
}

/// Collects the history. It has a mutex of its own, because the network and the clients hold theirs
/// when they report to it.
pub(super) struct Recorder {
    started: Instant,
    recorded: Mutex<Recorded>,
    keys: Mutex<Keys>,
    /// Whether `Process::client` was called. Keys with a TTL are then no leases.
    pub(super) uses_client: AtomicBool,
}

impl Recorder {
    pub(super) fn new(started: Instant) -> Recorder {
        Recorder {
            started,
            recorded: Mutex::default(),
            keys: Mutex::default(),
            uses_client: AtomicBool::new(false),
        }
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

    pub(super) fn history(&self) -> History {
        self.lock().history.clone()
    }

    pub(super) fn record(&self, process: usize, event: Event) {
        let (mut recorded, now_ms) = (self.lock(), self.now_ms());
        if matches!(event, Event::DropsWork(_) | Event::Loses(..) | Event::IsKilled) {
            recorded.excuse_missing_replies(process);
        } else if matches!(event, Event::Asks(_) | Event::Releases(..)) {
            recorded.note_missing_replies(now_ms, process);
        }
        recorded.add_step(now_ms, process, event.clone());
        recorded.history.add(now_ms, process, event);
    }

    pub(super) fn record_ttl(&self, process: Option<usize>, server: usize, event: &TtlEvent) {
        let owner = self.keys().note(self.now_ms(), process, server, event);
        if let Some(owner) = owner.filter(|_| !self.uses_client.load(Ordering::Relaxed)) {
            let key = shown(&String::from_utf8_lossy(&event.key));
            self.record(owner, Event::Expired { key, server });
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
                recorded.add_step(
                    now_ms,
                    process,
                    Event::Runs { request: request.clone(), reply: None },
                );
                let open = Unanswered { process, connection, request, is_reported: false };
                recorded.unanswered.insert((server, number), open);
            }
            Traffic::Arrived { number } => {
                if let Some(Unanswered { request, .. }) = recorded.unanswered.get(&(server, number))
                {
                    let event = Event::Runs { request: request.clone(), reply: None };
                    recorded.history.add(now_ms, process, event);
                }
            }
            Traffic::Read { after, bytes } => {
                match recorded.take_answered(server, connection, after) {
                    Some(request) => recorded.history.add_reply(now_ms, process, request, bytes),
                    None => recorded.history.add(now_ms, process, Event::Message(bytes)),
                }
            }
            Traffic::Unsupported(_) | Traffic::Ttl { .. } => {}
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.events.is_empty() {
            return Ok(());
        }
        let gaps = if self.has_gaps { ", without some requests for data" } else { "" };
        writeln!(f, "\nThe last events{gaps}:")?;
        self.events.iter().try_for_each(|(at_ms, process, event)| {
            writeln!(f, "  at {}: process {process} {}", Seconds(*at_ms), describe(event, *at_ms))
        })
    }
}

fn describe(event: &Event, at_ms: u64) -> String {
    let name = |key: &Key| shown(key.display_name());
    let waited = |request: &Request| Seconds(at_ms - request.sent_ms);
    match event {
        Event::Asks(key) => format!("asks for the lock {}", name(key)),
        Event::Gets(key) => format!("gets the lock {}", name(key)),
        Event::GivesUp(key) => format!("gives up on the lock {}", name(key)),
        Event::Loses(key, loss) => format!("LOSES the lock {}: {loss}", name(key)),
        Event::DropsWork(key) => {
            format!("DROPS its work, because the lock {} is about to expire", name(key))
        }
        Event::Releases(key, why) => {
            let why = match why {
                Release::WorkEnded => "its work has returned",
                Release::WorkDropped => "its work was dropped",
                Release::Called => "it has called `release`",
                Release::GuardDropped => "its guard, or the future of `with_lock`, was dropped",
                Release::ClientClosed => "its client was closed",
            };
            format!("releases the lock {}: {why}", name(key))
        }
        Event::HandsOver(key) => format!("hands over the lock {}", name(key)),
        Event::Expired { key, server } => {
            format!("had set the TTL of {key}, which has EXPIRED by now{}", on(*server))
        }
        Event::IsKilled => "IS KILLED".to_owned(),
        Event::StartsAgain => "starts again".to_owned(),
        Event::Runs { request, reply } => {
            let runs = format!("runs {}", request.shown());
            let reply = reply.as_ref().map(|it| format!(" -> {}", replies(it))).unwrap_or_default();
            if request.is_overdue(at_ms) {
                format!("{runs}, LATE: it was sent at {}{reply}", Seconds(request.sent_ms))
            } else {
                runs + &reply
            }
        }
        Event::GoesOnWithout(request) => format!(
            "goes on with NO REPLY after {} (a timeout?) to {}",
            waited(request),
            request.shown()
        ),
        Event::LateReply { request, reply } => format!(
            "gets a reply after {}: {} -> {}",
            waited(request),
            request.shown(),
            replies(reply)
        ),
        Event::Message(bytes) => format!("gets the message {}", replies(bytes)),
    }
}

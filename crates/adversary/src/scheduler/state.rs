//! A run in progress: what a scheduler can see of it, and ask of the runtime.

use crate::analysis::ledger::{Lease, Ledger};
use crate::log::{End, Entry, Event, Key, Log, MS, Micros, Request, Scheduling};
use crate::profile::Lock;
use crate::{Disturbance, MAX_NODES};

/// How often a scheduler looks whether what it waits for has happened.
const POLL: Micros = 4 * MS;

/// What the owner of the program's processes is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// Nothing: the program has sent its first request of interest.
    Started,
    /// Send SIGSTOP.
    Stop,
    /// Send SIGCONT.
    Continue,
    /// Send SIGKILL.
    Kill,
    /// Send SIGTERM to the program. When that has ended, kill the rest, as the end of a container does.
    Term,
    /// Kill what is left, and start the command again, or for the first time.
    Restart,
    /// Stop attending to them. After all copies, call [`finish`](crate::Runtime::finish) and end them.
    End,
}

/// How a server fails for a copy from now on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// Requests on locks get no answer. Unless it `publishes`, subscribers hear nothing either.
    Silent { publishes: bool },
    /// Nothing passes in either direction.
    Isolated,
    /// Requests on locks end their connection. Other requests pass, so that work stays visible.
    Resets,
    /// Every connection is ended.
    Down,
    /// Besides, nothing listens on its port.
    Refuses,
}

/// What the runtime is to do. A copy is named by its [`CopyState::id`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Control { id: usize, control: Control },
    Outage { id: usize, node: usize, outage: Option<Outage> },
    Wake(Micros),
    RemoveKey(Key),
}

/// The end of a command.
#[derive(Clone, Copy)]
pub(crate) struct Exit {
    pub(crate) at: Micros,
    /// `None` after a signal.
    pub(crate) code: Option<i32>,
    /// Those may still work.
    pub(crate) has_left_processes: bool,
}

/// One copy, as far as the log reaches.
#[derive(Default)]
pub(crate) struct CopyState {
    /// Its place in the order of starts. Unlike its number, this never changes.
    pub(crate) id: usize,
    pub(crate) ledger: Ledger,
    /// How many entries of the log are its own.
    pub(crate) entries: usize,
    /// When it first connected.
    pub(crate) connected: Option<Micros>,
    /// Whether it has sent a request of interest.
    pub(crate) has_started: bool,
    /// When it got SIGTERM as a service.
    pub(crate) shutdown: Option<Micros>,
    /// Until it is started again.
    pub(crate) exit: Option<Exit>,
    /// For how long one of its threads has been running or ready to run, if the system tells.
    pub(crate) busy: Micros,
    pub(crate) outages: [Option<Outage>; MAX_NODES],
}

impl CopyState {
    /// How its command has ended, if it has.
    pub(crate) fn end(&self) -> Option<End> {
        let Exit { code, .. } = self.exit?;
        Some(if self.shutdown.is_some() { End::Stopped } else { End::Exited(code) })
    }
}

pub(crate) struct RunState {
    /// It reaches until now.
    pub(crate) log: Log,
    /// By their numbers in the log.
    pub(crate) copies: Vec<CopyState>,
    /// If the run goes on only to keep its traffic: when and how it would have ended.
    pub(crate) overtime: Option<(Micros, End)>,
    /// Those that the runtime has not carried out yet.
    pub(crate) actions: Vec<Action>,
    pub(crate) locks: Vec<Lock>,
}

impl RunState {
    pub(crate) fn new(copies: usize, locks: Vec<Lock>) -> RunState {
        let copies = (0..copies).map(|id| CopyState { id, ..CopyState::default() }).collect();
        RunState { log: Log::default(), copies, overtime: None, actions: Vec::new(), locks }
    }

    pub(crate) fn now(&self) -> Micros {
        self.log.until
    }

    /// When to look again at something that has no fixed time.
    pub(crate) fn soon(&self) -> Micros {
        self.now() + POLL
    }

    /// The number of the copy with this [`CopyState::id`].
    pub(crate) fn number_of(&self, id: usize) -> usize {
        self.copies.iter().position(|copy| copy.id == id).unwrap_or(id)
    }

    /// Adds an entry to the log, and returns its index.
    pub(crate) fn record(&mut self, copy: usize, event: Event) -> usize {
        let (at, state) = (self.now(), &mut self.copies[copy]);
        state.ledger.follow(&self.locks, at, &event);
        state.entries += 1;
        if matches!(event, Event::Connected) {
            state.connected = Some(at);
        }
        self.log.entries.push(Entry { at, copy, event });
        self.log.entries.len() - 1
    }

    /// Logs what the scheduler has done.
    pub(crate) fn note(&mut self, copy: usize, what: Scheduling) {
        self.record(copy, Event::Scheduled(what));
    }

    /// Those of all copies.
    pub(crate) fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.copies.iter().flat_map(|copy| &copy.ledger.leases)
    }

    /// Changes the requests that were recorded at these indices.
    pub(crate) fn amend(&mut self, entries: &[usize], change: impl Fn(&mut Request)) {
        for index in entries {
            if let Some(Entry { event: Event::Request(request), .. }) =
                self.log.entries.get_mut(*index)
            {
                change(request);
            }
        }
    }

    /// Lets two copies swap their numbers, also in the log so far.
    pub(crate) fn swap_numbers(&mut self, one: usize, other: usize) {
        self.copies.swap(one, other);
        for entry in &mut self.log.entries {
            if entry.copy == one {
                entry.copy = other;
            } else if entry.copy == other {
                entry.copy = one;
            }
        }
    }

    pub(crate) fn control(&mut self, copy: usize, control: Control) {
        self.actions.push(Action::Control { id: self.copies[copy].id, control });
    }

    /// The start-up of a copy no longer needs a core.
    pub(crate) fn note_start(&mut self, copy: usize) {
        if !std::mem::replace(&mut self.copies[copy].has_started, true) {
            self.control(copy, Control::Started);
        }
    }

    pub(crate) fn restart(&mut self, copy: usize) {
        self.copies[copy].exit = None;
        self.control(copy, Control::Restart);
    }

    /// Sends SIGTERM to a service, so that its release can be seen.
    pub(crate) fn shut_down(&mut self, copy: usize) {
        self.copies[copy].shutdown = Some(self.now());
        self.record(copy, Event::Shutdown);
        self.control(copy, Control::Term);
    }

    /// `None` ends an outage.
    pub(crate) fn set_outage(&mut self, copy: usize, node: usize, outage: Option<Outage>) {
        self.copies[copy].outages[node] = outage;
        self.actions.push(Action::Outage { id: self.copies[copy].id, node, outage });
    }

    /// Deletes the key of a logged call at all servers, which ends the lease that this copy has on it.
    pub(crate) fn remove_key(&mut self, copy: usize, by: Disturbance, key: Key) {
        self.note(copy, Scheduling::Disturbed { by, key: key.clone() });
        self.actions.push(Action::RemoveKey(key));
    }

    /// Has [`Scheduler::wake`](super::Scheduler::wake) called at this time.
    pub(crate) fn wake_at(&mut self, at: Micros) {
        self.actions.push(Action::Wake(at));
    }

    /// Ends the run of all copies. The first reason stands.
    pub(crate) fn end(&mut self, reason: End) {
        if self.log.end == End::Running {
            self.log.end =
                self.overtime.filter(|_| reason != End::Interrupted).map_or(reason, |(_, end)| end);
            (0..self.copies.len()).for_each(|copy| self.control(copy, Control::End));
        }
    }
}

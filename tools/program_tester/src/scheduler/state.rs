//! A run in progress: what a scheduler can see of it, and ask of the runtime.

use std::cell::Cell;

use crate::analysis::ledger::{Lease, Ledger};
use crate::log::{End, Entry, Event, Key, Log, MS, Micros, NEVER, Request, Scheduling};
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
    /// Send SIGKILL, also to the web server or worker. [`Control::Restart`] starts those again before the command.
    Crash,
    /// Send SIGTERM to the program. When that has ended, kill the rest, as the end of a container does.
    Term,
    /// Kill what is left, and start the command again, or for the first time.
    Restart,
    /// Stop attending to the processes. After all copies, call [`finish`](crate::Runtime::finish) and end them.
    End,
}

/// How a server fails for a copy from now on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// Requests on locks get no answer. Unless the server `publishes`, its subscribers hear nothing either.
    Silent { publishes: bool },
    /// Nothing passes in either direction.
    Isolated,
    /// Requests on locks end their connection. Other requests pass, so that work stays visible.
    Resets,
    /// Every connection is ended.
    Down,
    /// Every connection is ended, and nothing listens on the server's port.
    Refuses,
}

/// What the runtime is to do. A copy is named by its [`CopyState::id`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Control { id: usize, control: Control },
    Outage { id: usize, node: usize, outage: Option<Outage> },
    Suspension { id: usize, is_suspended: bool },
    Wake(Micros),
    RemoveKey(Key),
}

/// The end of a command.
#[derive(Clone, Copy)]
pub(crate) struct Exit {
    pub(crate) at: Micros,
    /// `None` after a signal.
    pub(crate) code: Option<i32>,
    /// Whether processes that the command has started are still there, and so may still work.
    pub(crate) has_left_processes: bool,
}

/// One copy, as far as the log reaches.
#[derive(Default)]
pub(crate) struct CopyState {
    /// The copy's place in the order of starts. Unlike its number in the log, this never changes.
    pub(crate) id: usize,
    pub(crate) ledger: Ledger,
    /// How many entries of the log belong to this copy.
    pub(crate) entries: usize,
    pub(crate) connected: Option<Micros>,
    /// Whether the copy's start-up is over. See [`RunState::note_start`].
    pub(crate) has_started: bool,
    /// When we shut the service down with SIGTERM, because its time was up or the plan needs its release.
    pub(crate) shutdown: Option<Micros>,
    /// How the command has ended. A restart clears this.
    pub(crate) exit: Option<Exit>,
    /// For how long one of its threads has been running or ready to run, if the system tells.
    pub(crate) busy: Micros,
    /// When the copy's threads were last sampled. Whether they have been busy since is not known yet.
    pub(crate) sampled: Option<Micros>,
    pub(crate) outages: [Option<Outage>; MAX_NODES],
    /// Whether its worker is to get no job. See [`RunState::suspend_worker`].
    pub(crate) is_worker_suspended: bool,
    /// Whether its web server or worker has crashed, and is not ready again yet.
    pub(crate) is_down: bool,
}

impl CopyState {
    /// How the copy's command has ended, if it has. A service that we have shut down may end in any way, so its exit
    /// code is ignored.
    pub(crate) fn end(&self) -> Option<End> {
        let Exit { code, .. } = self.exit?;
        Some(if self.shutdown.is_some() { End::Stopped } else { End::Exited(code) })
    }
}

pub(crate) struct RunState {
    /// The log up to the present moment.
    pub(crate) log: Log,
    /// Indexed by their numbers in the log.
    pub(crate) copies: Vec<CopyState>,
    /// If the run goes on only to keep its traffic: when and how it would have ended.
    pub(crate) overtime: Option<(Micros, End)>,
    /// The actions that the runtime has not carried out yet.
    pub(crate) actions: Vec<Action>,
    pub(crate) locks: Vec<Lock>,
    /// The earliest time that the scheduler waits for. In virtual time, it may not be called before then, unless
    /// something happens. So it compares times with [`RunState::is_before`] and [`RunState::is_past`], which set this.
    pub(crate) deadline: Cell<Micros>,
    /// Whether the scheduler needs the next tick in any case, as while it measures a silence.
    pub(crate) needs_tick: Cell<bool>,
    /// How much of the run a virtual clock has jumped over.
    pub(crate) skipped: Micros,
}

impl RunState {
    pub(crate) fn new(copies: usize, locks: Vec<Lock>) -> RunState {
        let copies = (0..copies).map(|id| CopyState { id, ..CopyState::default() }).collect();
        RunState {
            log: Log::default(),
            copies,
            overtime: None,
            actions: Vec::new(),
            locks,
            deadline: Cell::new(NEVER),
            needs_tick: Cell::new(false),
            skipped: 0,
        }
    }

    pub(crate) fn now(&self) -> Micros {
        self.log.until
    }

    /// Whether a time is still to come. If so, the scheduler is called again then.
    pub(crate) fn is_before(&self, time: Micros) -> bool {
        let is_before = self.now() < time;
        if is_before {
            self.deadline.set(self.deadline.get().min(time));
        }
        is_before
    }

    /// Whether the [deadline](RunState::deadline) has come by `now`. If so, it is cleared. Only the earliest time was
    /// kept, so the scheduler must be asked again about all that it waits for, before the run may rest.
    pub(crate) fn take_deadline(&self, now: Micros) -> bool {
        let has_come = now >= self.deadline.get();
        if has_come {
            self.deadline.set(NEVER);
        }
        has_come
    }

    /// Whether a time has gone by. If not, the scheduler is called again then.
    pub(crate) fn is_past(&self, time: Micros) -> bool {
        !self.is_before(time.saturating_add(1))
    }

    /// Whether the program has had this `time` since an instant, without the stalls of the machine. If not, the
    /// scheduler is called again when it may have.
    pub(crate) fn has_had(&self, time: Micros, since: Micros) -> bool {
        if !self.is_past(since.saturating_add(time)) {
            return false;
        }
        let has_had = self.log.has_had(time, since);
        self.needs_tick.set(self.needs_tick.get() || !has_had);
        has_had
    }

    /// The time at which to check again for something that has no fixed time, such as another copy's next request.
    pub(crate) fn soon(&self) -> Micros {
        self.now() + POLL
    }

    /// The number that the copy with this [`CopyState::id`] has in the log. The two differ once copies have swapped
    /// their numbers.
    pub(crate) fn number_of(&self, id: usize) -> usize {
        // An instance that has no copy in this run may have left a connection behind.
        self.copies.iter().position(|copy| copy.id == id).unwrap_or(0)
    }

    /// Adds an event to the log at the present time, keeps the leases of its copy up to date, and returns its index.
    pub(crate) fn record(&mut self, copy: usize, mut event: Event) -> usize {
        let at = self.now();
        if let Event::Request(request) = &mut event {
            // A web server outlives a run, so its request may have arrived by the clock of the run before.
            request.arrived = request.arrived.min(at);
        }
        let state = &mut self.copies[copy];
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

    /// Records a sample of a copy's threads. `busy` is how long one of them was running or ready to run since the
    /// previous sample.
    pub(crate) fn note_sample(&mut self, copy: usize, busy: Micros) {
        self.copies[copy].busy += busy;
        self.copies[copy].sampled = Some(self.now());
    }

    /// The leases of all copies.
    pub(crate) fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.copies.iter().flat_map(|copy| &copy.ledger.leases)
    }

    /// Changes the requests that were logged at these indices. A request is logged when it runs, but what becomes of
    /// its reply is known only later.
    pub(crate) fn amend(&mut self, entries: &[usize], change: impl Fn(&mut Request)) {
        for index in entries {
            if let Some(Entry { event: Event::Request(request), .. }) =
                self.log.entries.get_mut(*index)
            {
                change(request);
            }
        }
    }

    /// Lets two copies swap their numbers, also in the log so far. A plan names its copies by the order in which they
    /// reach the lock, which is not known when they start.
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

    /// Reports, once for each copy, that its start-up is over. Start-ups cost most of the CPU time, so only a few run
    /// at once, and the next can now begin.
    pub(crate) fn note_start(&mut self, copy: usize) {
        if !std::mem::replace(&mut self.copies[copy].has_started, true) {
            self.control(copy, Control::Started);
        }
    }

    /// Has a copy's command started, again or for the first time.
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

    /// Lets a server fail for one copy from now on, or with `None` work again.
    pub(crate) fn set_outage(&mut self, copy: usize, node: usize, outage: Option<Outage>) {
        self.copies[copy].outages[node] = outage;
        self.actions.push(Action::Outage { id: self.copies[copy].id, node, outage });
    }

    /// Suspends a copy's worker, or lets it take jobs again. While it is suspended, the runtime takes back the commands with
    /// which the worker is blocked at Redis, such as `BRPOP`. The scheduler must hold its new ones.
    pub(crate) fn suspend_worker(&mut self, copy: usize, is_suspended: bool) {
        let state = &mut self.copies[copy];
        if std::mem::replace(&mut state.is_worker_suspended, is_suspended) != is_suspended {
            self.actions.push(Action::Suspension { id: state.id, is_suspended });
        }
    }

    /// Has a key deleted at all servers, and logs that for this copy, which ends the copy's lease on it.
    pub(crate) fn remove_key(&mut self, copy: usize, by: Disturbance, key: Key) {
        self.note(copy, Scheduling::Disturbed { by, key: key.clone() });
        self.actions.push(Action::RemoveKey(key));
    }

    /// Lets the keys expire now that a copy has left behind although it always releases them.
    pub(crate) fn expire_left_keys(&mut self, copy: usize) {
        for lease in self.copies[copy].ledger.leases.clone() {
            let is_left = !lease.is_released && (self.now()..NEVER).contains(&lease.until);
            if is_left && self.locks[lease.lock].leases().all(|usual| usual.is_released) {
                self.note(copy, Scheduling::Expired(lease.key.clone()));
                self.actions.push(Action::RemoveKey(lease.key));
            }
        }
    }

    /// Has [`Scheduler::wake`](super::Scheduler::wake) called at this time.
    pub(crate) fn wake_at(&mut self, at: Micros) {
        self.actions.push(Action::Wake(at));
    }

    /// Ends the run of all copies, unless it has already ended. A run that went on after its verdict, only to record
    /// its traffic, keeps the reason for which it would have ended. An interruption by the user overrides that.
    pub(crate) fn end(&mut self, reason: End) {
        if self.log.end == End::Running {
            self.log.end =
                self.overtime.filter(|_| reason != End::Interrupted).map_or(reason, |(_, end)| end);
            (0..self.copies.len()).for_each(|copy| self.control(copy, Control::End));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Events;

    #[test]
    fn no_request_has_arrived_after_it_has_run() {
        let mut run = RunState::new(1, Vec::new());
        run.log.until = 5;
        for arrived in [3, 900] {
            run.record(0, Event::Request(Box::new(Request { arrived, ..Request::default() })));
        }
        assert_eq!(Vec::from_iter(run.log.requests().map(|(_, it)| it.arrived)), [3, 5]);
    }
}

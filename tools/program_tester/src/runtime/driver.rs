//! Calls the scheduler of a run, and carries out what it asks for.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::Instant;

use super::MAX_EVENTS;
use super::node::Node;
use super::origin::Questions;
use super::parking::Parking;
use crate::log::{End, Event, Events, Key, MS, Micros, SECOND};
use crate::scheduler::{Action, Control, Idle, Order, Outage, RunState, Scheduler, limits};

pub(crate) const TICK: Micros = 20 * MS;
/// The log is analysed no more often than this.
pub(crate) const ANALYSIS_INTERVAL: Micros = 100 * MS;
/// The interval is also at least this multiple of the last analysis, which blocks all messages.
const ANALYSIS_SHARE: Micros = 20;
/// In virtual time, a run costs less than its analyses would. So the interval is at least this part of the run so far.
const VIRTUAL_ANALYSIS_SHARE: Micros = 16;
/// A client insists on other servers if it asks for them in so many different seconds, and uses no key meanwhile.
const INSISTING_SECONDS: usize = 4;

/// What all copies of a run share.
pub(super) struct Driver {
    pub(super) run: RefCell<RunState>,
    pub(super) scheduler: RefCell<Box<dyn Scheduler>>,
    /// By the ID of a copy: to the owner of its processes.
    pub(super) controls: RefCell<Vec<UnboundedSender<Control>>>,
    /// By the ID of a copy: how each server fails for it.
    pub(super) outages: Vec<Vec<watch::Sender<Option<Outage>>>>,
    /// By the ID of a copy: whether its worker is suspended. Empty unless several workers may run.
    pub(super) suspensions: Vec<watch::Sender<bool>>,
    /// How many commands are being taken back for that.
    pub(super) recalls: Cell<usize>,
    pub(super) began: Cell<Instant>,
    /// How far a virtual clock had jumped by then.
    pub(super) skipped_before: Cell<Duration>,
    pub(super) nodes: Rc<Vec<Node>>,
    /// The database and the name of each key of a logged call.
    pub(super) keys: RefCell<BTreeMap<Key, (u32, Vec<u8>)>>,
    pub(super) parking: RefCell<Parking>,
    pub(super) questions: RefCell<Option<Questions>>,
    /// Whether nothing has happened since the last tick, and the scheduler's deadline is far. Nobody polls meanwhile.
    /// A run in real time never rests, because its ticks also measure the stalls of the machine.
    is_resting: watch::Sender<bool>,
    /// Whether anything has happened since the last tick. Those who poll the scheduler need a whole tick without that, to
    /// see it and to name their deadlines.
    was_stirred: Cell<bool>,
}

impl Driver {
    /// A driver without a run, for so many copies and workers.
    pub(super) fn new(copies: usize, workers: usize, nodes: Vec<Node>) -> Driver {
        Driver {
            run: RefCell::new(RunState::new(copies, Vec::new())),
            scheduler: RefCell::new(Box::new(Idle)),
            controls: RefCell::new(vec![unbounded_channel().0; copies]),
            outages: (0..copies)
                .map(|_| nodes.iter().map(|_| watch::Sender::new(None)).collect())
                .collect(),
            suspensions: (0..workers).map(|_| watch::Sender::new(false)).collect(),
            recalls: Cell::new(0),
            began: Cell::new(leasehold_test_servers::now().into()),
            skipped_before: Cell::default(),
            nodes: Rc::new(nodes),
            keys: RefCell::default(),
            parking: RefCell::default(),
            questions: RefCell::default(),
            is_resting: watch::Sender::new(false),
            was_stirred: Cell::new(false),
        }
    }

    pub(super) fn now(&self) -> Micros {
        self.began.get().elapsed().as_micros() as Micros
    }

    pub(super) async fn sleep_until(&self, at: Micros) {
        tokio::time::sleep(Duration::from_micros((at - self.now()).max(0) as u64)).await;
    }

    /// Returns once the run does not rest.
    pub(super) async fn awake(&self) {
        // The sender is a part of `self`, so this cannot fail.
        let _ = self.is_resting.subscribe().wait_for(|is_resting| !is_resting).await;
    }

    /// Sleeps until a time at which the scheduler wants to be asked again. Within a tick, that is only a poll.
    pub(super) async fn poll_at(&self, at: Micros) {
        if at <= self.now() + TICK {
            self.awake().await;
        }
        self.sleep_until(at).await;
    }

    /// Ends a rest, because something has happened that the scheduler may react to.
    pub(super) fn stir(&self) {
        self.was_stirred.set(true);
        self.is_resting.send_if_modified(std::mem::take);
    }

    /// Rests until something happens, or until the last tick before a time.
    async fn rest_before(&self, time: Micros) {
        if time - TICK > self.now() {
            self.is_resting.send_replace(true);
            tokio::select! {
                () = self.awake() => {}
                () = self.sleep_until(time - TICK) => self.stir(),
            }
        }
    }

    /// Brings the run to the present, changes it, and carries out the actions that follow.
    pub(super) fn update<T>(
        self: &Rc<Self>,
        change: impl FnOnce(&mut dyn Scheduler, &mut RunState) -> T,
    ) -> T {
        let run = &mut *self.run.borrow_mut();
        run.log.until = self.now();
        run.skipped =
            (leasehold_virtual_time::skipped() - self.skipped_before.get()).as_micros() as Micros;
        let before = (run.log.entries.len(), run.deadline.get());
        let result = change(&mut **self.scheduler.borrow_mut(), run);
        if before != (run.log.entries.len(), run.deadline.get()) {
            self.stir();
        }
        for action in run.actions.drain(..) {
            match action {
                // Nobody listens once the run has ended.
                Action::Control { id, control } => _ = self.controls.borrow()[id].send(control),
                Action::Outage { id, node, outage } => {
                    _ = self.outages[id][node].send_replace(outage)
                }
                Action::Suspension { id, is_suspended } => {
                    _ = self.suspensions[id].send_replace(is_suspended)
                }
                Action::RemoveKey(key) => (0..self.nodes.len())
                    .for_each(|node| drop(spawn_local(Rc::clone(self).remove(node, key.clone())))),
                Action::Wake(at) => drop(spawn_local(Rc::clone(self).wake(at))),
            }
        }
        result
    }

    async fn remove(self: Rc<Self>, node: usize, key: Key) -> Option<()> {
        let (database, name) = self.keys.borrow().get(&key)?.clone();
        self.nodes[node].admin.lock().await.ask_in(database, &[b"DEL", &name]).await.ok().map(drop)
    }

    async fn wake(self: Rc<Self>, at: Micros) {
        self.poll_at(at).await;
        self.update(|scheduler, run| scheduler.wake(run));
    }

    /// Measures stalls, and ends the run when the scheduler says so or it exceeds a limit.
    pub(super) async fn tick(self: Rc<Self>, mut order: Order, is_virtual: bool) {
        let mut next_analysis = 0;
        while self.run.borrow().log.end == End::Running {
            let due = self.now() + TICK;
            self.sleep_until(due).await;
            let now = self.now();
            let is_at_deadline = is_virtual && self.run.borrow().take_deadline(now);
            let may_analyse = now >= next_analysis || is_at_deadline;
            let may_rest = self.update(|scheduler, run| {
                if order.timeout_grows && now > order.timeout {
                    order.timeout =
                        limits::timeout(order.timeout, limits::leading_ttl_in(&run.log));
                }
                note_stall(run, due);
                if order.is_first
                    && may_analyse
                    && insists_on_other_servers(run)
                    && order.may_need_other_pose(&run.log)
                {
                    run.end(End::TimedOut);
                }
                if run.log.end == End::Running
                    && let Some(reason) = exceeded_limit(run, order.timeout)
                        .or_else(|| scheduler.tick(run, may_analyse))
                {
                    run.end(reason);
                }
                !run.needs_tick.take() && run.actions.is_empty()
            });
            if may_analyse {
                let share = if is_virtual { now / VIRTUAL_ANALYSIS_SHARE } else { 0 };
                next_analysis =
                    now + (ANALYSIS_SHARE * (self.now() - now)).max(ANALYSIS_INTERVAL).max(share);
            }
            let has_news = self.was_stirred.take() || is_at_deadline;
            if is_virtual && may_rest && !has_news {
                let deadline = self.run.borrow().deadline.get();
                // Oracles name no deadline. Their analysis only ends a run early, so it can wait a little for an event.
                self.rest_before(deadline.min(next_analysis + 2 * SECOND)).await;
            }
        }
    }
}

/// Logs a stall of the machine, if a tick that was `due` at this time has come much later.
pub(crate) fn note_stall(run: &mut RunState, due: Micros) {
    let lateness = run.now() - due;
    if lateness > 2 * TICK {
        run.record(0, Event::Stalled(lateness));
    }
}

fn exceeded_limit(run: &RunState, timeout: Micros) -> Option<End> {
    if run.is_past(timeout) {
        return Some(End::TimedOut);
    }
    run.copies.iter().any(|copy| copy.entries > MAX_EVENTS).then_some(End::TooLong)
}

fn insists_on_other_servers(run: &RunState) -> bool {
    let recent = run.log.events().rev().take_while(|(_, event)| event.request().is_none());
    let questions = recent.filter(|(_, event)| matches!(event, Event::Expects(_)));
    BTreeSet::from_iter(questions.map(|(at, _)| at / SECOND)).len() >= INSISTING_SECONDS
}

#[cfg(test)]
mod tests;

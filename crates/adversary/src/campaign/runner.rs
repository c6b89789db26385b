//! Runs the program many times at once, within limits.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use super::tally::ROUNDS;
use crate::log::{End, Log, Micros};
use crate::oracles::stalls::has_upset_undisturbed_run;
use crate::profile::play::Play;
use crate::scheduler::Order;
use crate::{Finding, Harness, Hazard, Options, Pose};

/// How far a test has come.
#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    /// A phase with this name and number of tasks begins.
    Phase(&'a str, usize),
    /// It has so many tasks after all.
    Tasks(usize),
    /// One of its tasks is done.
    Done,
    /// The whole test will take about this much longer.
    Left(Micros),
    /// A finding has recurred, and will be in the results. For a race, the finding is given so that it can be shown at
    /// once, unless the results are about to follow.
    Found(Hazard, Option<&'a Finding>),
    /// This check of the user's has passed in all schedules, and has failed in the control.
    Passed(Hazard),
}

/// Runs the program.
pub trait Player: Sync {
    /// Why it could not.
    type Error: Send;

    /// Runs it once on fresh servers. Calls `started` when its start-up no longer needs a core.
    ///
    /// # Errors
    /// If the servers or the program cannot be started.
    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, Self::Error>;

    /// Shows how far the test has come.
    fn show(&self, progress: Progress<'_>);
}

pub(crate) struct Runner<'a, P: Player> {
    pub(crate) player: &'a P,
    timeout: Micros,
    harness: Harness,
    /// See [`Order::length`].
    length: Mutex<Option<Micros>>,
    pose: Mutex<Option<Pose>>,
    running: Semaphore,
    /// Start-ups cost most of the CPU time; the rest of a run is mostly sleep.
    starting: Semaphore,
    is_serial: AtomicBool,
    /// Whether faults may be played against several copies.
    has_copies: AtomicBool,
    is_stopped: AtomicBool,
    runs: AtomicUsize,
    error: Mutex<Option<P::Error>>,
}

impl<'a, P: Player> Runner<'a, P> {
    pub(crate) fn new(player: &'a P, options: &Options) -> Self {
        let Options { jobs, timeout, service_time, .. } = *options;
        let harness = options.harness.clone();
        let at_a_time = if harness.takes_turns() { 1 } else { jobs };
        Runner {
            player,
            timeout,
            length: Mutex::new(service_time),
            pose: Mutex::new(None),
            running: Semaphore::new(at_a_time),
            // The first run may have to build or install the program.
            starting: Semaphore::new(1),
            is_serial: AtomicBool::new(at_a_time == 1),
            has_copies: AtomicBool::new(jobs > 1 && !harness.shares_proxy()),
            harness,
            is_stopped: AtomicBool::new(false),
            runs: AtomicUsize::new(0),
            error: Mutex::new(None),
        }
    }

    /// Call these two only while nothing runs.
    pub(crate) fn take_turns(&self) {
        locked(&self.running.queue).permits = 1;
        self.is_serial.store(true, Ordering::Relaxed);
        self.has_copies.store(false, Ordering::Relaxed);
    }

    pub(crate) fn use_all_cores(&self) {
        // A start-up also waits, for its servers and for the disk.
        locked(&self.starting.queue).permits =
            thread::available_parallelism().map_or(1, usize::from) + 1;
    }

    /// From now on, undisturbed runs last this long.
    pub(crate) fn watch_for(&self, length: Micros) {
        *locked(&self.length) = Some(length);
    }

    pub(crate) fn is_serial(&self) -> bool {
        self.is_serial.load(Ordering::Relaxed)
    }

    pub(crate) fn has_copies(&self) -> bool {
        self.has_copies.load(Ordering::Relaxed)
    }

    /// Whether the user or an error has ended the test. Runs then end at once.
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Ends the test, as the user would.
    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// For all runs from now on.
    pub(crate) fn set_pose(&self, pose: Option<Pose>) {
        *locked(&self.pose) = pose;
    }

    /// See [`Order::is_first`].
    pub(crate) fn run_first(&self) -> Log {
        self.run_undisturbed(&Order { is_first: true, ..self.order(None) })
    }

    pub(crate) fn run(&self, play: Option<&Play>) -> Log {
        let order = self.order(play);
        if play.is_some() { self.carry_out(&order) } else { self.run_undisturbed(&order) }
    }

    /// Repeats a run without faults while stalls make the program time out or fail. All else is learned from such runs.
    fn run_undisturbed(&self, order: &Order) -> Log {
        let mut attempts = (1..ROUNDS).map(|_| self.carry_out(order));
        attempts
            .find(|log| !has_upset_undisturbed_run(log))
            .unwrap_or_else(|| self.carry_out(order))
    }

    fn order(&self, play: Option<&Play>) -> Order {
        let length = *locked(&self.length);
        let ttl = play.and_then(|play| play.target().ttl).unwrap_or(0);
        let timeout = self.timeout + length.map_or(0, |length| length + 4 * ttl.min(self.timeout));
        Order {
            play: play.cloned(),
            length,
            timeout,
            keeps_traffic: false,
            harness: self.harness.clone(),
            is_first: false,
            pose: locked(&self.pose).clone(),
        }
    }

    fn carry_out(&self, order: &Order) -> Log {
        let _running = self.running.acquire(order.copies());
        let mut starting = Some(self.starting.acquire(order.copies()));
        let interrupted = Log { end: End::Interrupted, ..Log::default() };
        if self.is_stopped() {
            return interrupted;
        }
        self.runs.fetch_add(order.copies(), Ordering::Relaxed);
        let log = self.player.play(order, &mut || starting = None).unwrap_or_else(|error| {
            locked(&self.error).get_or_insert(error);
            interrupted
        });
        self.is_stopped.fetch_or(log.end == End::Interrupted, Ordering::Relaxed);
        log
    }

    /// The number of runs, or the first error.
    pub(crate) fn finish(self) -> Result<usize, P::Error> {
        let error = locked(&self.error).take();
        error.map_or(Ok(self.runs.into_inner()), Err)
    }
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Serves those who wait in their order, so that the longest runs can begin first.
struct Semaphore {
    queue: Mutex<Queue>,
    freed: Condvar,
}

struct Queue {
    permits: usize,
    asked: usize,
    returned: usize,
}

struct Permit<'a>(&'a Semaphore, usize);

impl Semaphore {
    fn new(permits: usize) -> Semaphore {
        Semaphore {
            queue: Mutex::new(Queue { permits, asked: 0, returned: 0 }),
            freed: Condvar::new(),
        }
    }

    /// Takes all permits if there are not so many.
    fn acquire(&self, count: usize) -> Permit<'_> {
        let mut queue = locked(&self.queue);
        let count = count.min(queue.permits);
        queue.asked += count;
        let needed = queue.asked;
        drop(self.freed.wait_while(queue, |queue| needed > queue.returned + queue.permits));
        Permit(self, count)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        locked(&self.0.queue).returned += self.1;
        self.0.freed.notify_all();
    }
}

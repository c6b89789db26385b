//! Runs the program many times at once, within limits.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;

use leasehold_virtual_time::Hindrance;

use super::player::AnyPlayer;
use super::tally::ROUNDS;
use crate::log::{End, Log, Micros};
use crate::oracles::stalls::has_upset_undisturbed_run;
use crate::profile::play::Play;
use crate::scheduler::{Order, limits};
use crate::{Growing, Harness, Hazard, Options, Pose, Profile};

/// How far a test has come.
#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    /// A phase with this name and number of tasks begins.
    Phase(&'a str, usize),
    /// The current phase has so many tasks after all.
    Tasks(usize),
    /// One task of the current phase is done.
    Done,
    /// The whole test will take about this much longer.
    Left(Micros),
    /// A finding has recurred, and will be in the results.
    Found(Hazard),
    /// A schedule was left out for this reason, which is likely to spoil others too. The second text is the remedy.
    LeftOut(&'a str, &'a str),
}

/// Starts the runs of a test on its player, and limits how many copies run and start at a time.
pub(crate) struct Runner<'a> {
    pub(crate) player: &'a dyn AnyPlayer,
    timeout: Micros,
    patience: Micros,
    growing: Growing,
    /// The TTL with which those limits grow, once the program is learned.
    ttl: OnceLock<Micros>,
    harness: Harness,
    /// See [`Order::length`].
    length: Mutex<Option<Micros>>,
    pose: Mutex<Option<Pose>>,
    running: Semaphore,
    /// Start-ups cost most of the CPU time; the rest of a run is mostly sleep.
    starting: Semaphore,
    is_serial: AtomicBool,
    has_copies: AtomicBool,
    is_stopped: AtomicBool,
    runs: AtomicUsize,
    /// What has kept the virtual clock of any run at its real speed.
    pub(super) hindrances: Mutex<BTreeSet<Hindrance>>,
}

impl<'a> Runner<'a> {
    /// A runner for up to `--jobs` copies at a time, or for one if runs may share data, as with `--setup`. Faults
    /// are played against several copies only if each can be kept back, which the clients of a web server cannot.
    pub(crate) fn new(player: &'a dyn AnyPlayer, options: &Options) -> Self {
        let Options { jobs, timeout, patience, growing, service_time, .. } = *options;
        let harness = options.harness.clone();
        let at_a_time = if harness.takes_turns() { 1 } else { jobs };
        Runner {
            player,
            timeout,
            patience,
            growing,
            ttl: OnceLock::new(),
            length: Mutex::new(service_time),
            pose: Mutex::new(None),
            running: Semaphore::new(at_a_time),
            // The first run may have to build or install the program.
            starting: Semaphore::new(1),
            is_serial: AtomicBool::new(at_a_time == 1),
            has_copies: AtomicBool::new(jobs > 1 && harness.has_gates()),
            harness,
            is_stopped: AtomicBool::new(false),
            runs: AtomicUsize::new(0),
            hindrances: Mutex::default(),
        }
    }

    /// Lets the limits grow with the TTL of a program that has just been learned.
    pub(crate) fn fit_limits_to(&self, profile: &mut Profile) {
        self.ttl
            .get_or_init(|| limits::leading_ttl(profile.tested_locks().filter_map(|it| it.ttl)));
        profile.patience = self.patience();
        profile.long_watch = self.long_watch();
    }

    pub(crate) fn patience(&self) -> Micros {
        let ttl = self.ttl.get().filter(|_| self.growing.patience);
        ttl.map_or(self.patience, |ttl| limits::patience(self.patience, *ttl))
    }

    /// See [`Profile::long_watch`]. A `--timeout` that the user has given must leave time for the rest of the run.
    pub(crate) fn long_watch(&self) -> Option<Micros> {
        let longest = if self.growing.timeout { Micros::MAX } else { self.timeout / 2 };
        let watch = if self.growing.patience { limits::VIRTUAL_WATCH } else { limits::LONG_WATCH };
        self.growing.watch.then(|| watch.min(longest))
    }

    pub(crate) fn timeout(&self) -> Micros {
        let ttl = self.ttl.get().filter(|_| self.growing.timeout);
        ttl.map_or(self.timeout, |ttl| limits::timeout(self.timeout, *ttl))
    }

    /// Lets only one run go on at a time from now on, and allows no more faults against several copies, because runs
    /// have disturbed each other, as through a shared file. Call this only while nothing runs.
    pub(crate) fn take_turns(&self) {
        locked(&self.running.queue).permits = 1;
        self.is_serial.store(true, Ordering::Relaxed);
        self.has_copies.store(false, Ordering::Relaxed);
    }

    /// Lets several copies start at a time, once the first run has built or installed the program. That is one more
    /// than there are cores, since a start-up also waits for its servers and the disk. Call this only while nothing
    /// runs.
    pub(crate) fn use_all_cores(&self) {
        locked(&self.starting.queue).permits =
            thread::available_parallelism().map_or(1, usize::from) + 1;
    }

    /// From now on, the undisturbed runs of a service last this long before it gets SIGTERM.
    pub(crate) fn watch_for(&self, length: Micros) {
        *locked(&self.length) = Some(length);
    }

    /// Whether runs take turns. A spare run then costs its full time, so callers ask for no more than they need.
    pub(crate) fn is_serial(&self) -> bool {
        self.is_serial.load(Ordering::Relaxed)
    }

    /// Whether faults may be played against several copies at once.
    pub(crate) fn has_copies(&self) -> bool {
        self.has_copies.load(Ordering::Relaxed)
    }

    /// Whether the user, an error or `--fail-fast` has ended the test. No further run starts then.
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Ends the test as Ctrl-C would, for `--fail-fast`. No further run starts.
    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// Lets the servers of all further runs pose as this cluster or Sentinel, or with `None` be plain servers.
    pub(crate) fn set_pose(&self, pose: Option<Pose>) {
        *locked(&self.pose) = pose;
    }

    /// Plays an undisturbed run while nothing is known about the program, not even which kind of server it needs.
    pub(crate) fn run_first(&self) -> Log {
        self.run_undisturbed(&Order { is_first: true, ..self.order(None) })
    }

    /// Plays one run with these faults or this schedule, or with `None` an undisturbed one, and returns its log.
    pub(crate) fn run(&self, play: Option<&Play>) -> Log {
        let order = self.order(play);
        if play.is_some() { self.carry_out(&order) } else { self.run_undisturbed(&order) }
    }

    /// Plays a run without faults, and repeats it while stalls of the machine make the program time out or fail. All
    /// else is learned from such runs, so they must show how it usually works. The last try is returned as it is.
    fn run_undisturbed(&self, order: &Order) -> Log {
        let mut attempts = (1..ROUNDS).map(|_| self.carry_out(order));
        attempts
            .find(|log| !has_upset_undisturbed_run(log))
            .unwrap_or_else(|| self.carry_out(order))
    }

    /// What the player needs for one run. A service runs for `--for` and may then have to wait for leases to expire, so
    /// it gets that time and four TTLs on top of `--timeout`. The default timeout also leaves time to watch a
    /// denied copy.
    fn order(&self, play: Option<&Play>) -> Order {
        let length = *locked(&self.length);
        let ttl = play.and_then(|play| play.target().ttl).unwrap_or(0);
        let service_time = length.map_or(0, |length| length + 4 * ttl.min(self.timeout()));
        let denial = play.filter(|it| self.growing.timeout && it.watches_denial());
        let watch = denial.map_or(0, |it| it.long_watch().unwrap_or(it.profile.patience));
        let has_own_instances = play.is_some_and(|play| play.profile.harness.has_own_instances());
        Order {
            play: play.cloned(),
            length,
            timeout: self.timeout() + service_time + watch,
            timeout_grows: self.growing.timeout && self.ttl.get().is_none(),
            keeps_traffic: false,
            harness: self.harness.with_own_instances(has_own_instances),
            is_first: false,
            pose: locked(&self.pose).clone(),
        }
    }

    /// Plays one run as soon as there is room for its copies. An error of the player, or Ctrl-C, stops the whole test:
    /// this run and all later ones return an interrupted log, so that callers need no error paths of their own.
    /// [`finish`](Self::finish) reports the error.
    fn carry_out(&self, order: &Order) -> Log {
        let _running = self.running.acquire(order.copies());
        let mut starting = Some(self.starting.acquire(order.copies()));
        if self.is_stopped() {
            return Log { end: End::Interrupted, ..Log::default() };
        }
        self.runs.fetch_add(order.copies(), Ordering::Relaxed);
        let log = self.player.play(order, &mut || starting = None);
        locked(&self.hindrances).extend(log.hindrances.iter().cloned());
        self.is_stopped.fetch_or(log.end == End::Interrupted, Ordering::Relaxed);
        log
    }

    /// How often the command was run, counting each copy.
    pub(crate) fn finish(self) -> usize {
        self.runs.into_inner()
    }
}

/// Locks a mutex even if another thread has panicked with it. That panic is raised when the thread is joined.
pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A semaphore that serves threads in the order in which they ask, so that the longest runs can begin first.
struct Semaphore {
    queue: Mutex<Queue>,
    freed: Condvar,
}

struct Queue {
    permits: usize,
    /// How many permits have ever been asked for. A thread's place in the queue is this number after its own request.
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

    /// Waits until `count` permits are free and all earlier callers are served. A caller that asks for more permits
    /// than exist gets them all, so that a schedule of two copies can still run with `--jobs 1`.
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

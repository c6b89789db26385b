//! The tracer's loop, which moves the clock and wakes the threads whose time has come.

use std::num::NonZero;
use std::ptr;
use std::sync::atomic::Ordering::SeqCst;

use leasehold_libc::signal_set::SignalSet;
use leasehold_proc_files::status;
use libc::{CLOCK_MONOTONIC, c_int};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::channel::Notice;
use super::clock::{MICROSECOND, MILLISECOND, Nanos, SECOND, real};
use super::cpu_time::{CpuTime, LONGEST_STEP};
use super::kernel::{self, Pid};
use super::socket_timeouts::SocketTimeouts;
use super::syscall::FOREVER;
use super::thread::{Activity, State, Thread};
use super::tracer::Tracer;
use crate::{Guard, Hindrance};

/// Go's runtime sleeps for 20 µs at a time, so exact jumps would be slower than real time.
const SHORTEST_JUMP: Nanos = MILLISECOND;
/// A thread that falls asleep without a timeout tells nobody, so the tracer looks again after a growing pause.
const SHORTEST_PAUSE: Nanos = 50 * MICROSECOND;
const LONGEST_PAUSE: Nanos = 2 * MILLISECOND;
/// A [`Hindrance`] is told once its kind has taken this much real time.
const NOTABLE: Nanos = SECOND;

/// What all threads together are doing.
enum Situation {
    Busy,
    /// All sleep, and only a timer can wake one.
    Asleep,
    /// All sleep, and something outside may wake one. That is no hindrance if the tester only waits for its own parent.
    AwaitsOutside(Option<Hindrance>),
}

struct Pace {
    tracer: Tracer,
    cpu: CpuTime,
    /// The real time that each kind of hindrance has taken.
    hindered: [Nanos; 4],
    /// The time of the clock when CPU time was last added.
    counted: Nanos,
    /// The thread that was last found busy. It probably still is.
    suspect: Option<Pid>,
    /// The time of the clock when all threads were last looked at.
    surveyed: Nanos,
}

/// Returns the exit code of the process that has entered virtual time.
pub(super) fn run(tracer: Tracer) -> c_int {
    let stops = SignalSet::of(&[libc::SIGCHLD]);
    stops.block();
    // Without these two, the tracer is only slower, or refuses a program with hundreds of threads.
    let _ = rustix::thread::set_current_timer_slack(Some(NonZero::<u64>::MIN));
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });

    let clock = tracer.clock;
    let mut pace = Pace {
        tracer,
        cpu: CpuTime::default(),
        hindered: [0; 4],
        counted: clock.now(),
        suspect: None,
        surveyed: 0,
    };
    let mut pause = SHORTEST_PAUSE;
    loop {
        // A flood of stops must not keep the clock from moving.
        if (0..64).take_while(|_| pace.tracer.handle_event()).count() > 0 {
            pause = SHORTEST_PAUSE;
        }
        let situation = pace.survey();
        if let Some(code) = pace.tracer.exit_code {
            return code;
        }
        let now = clock.now();
        let next = pace.next_timer().filter(|next| next - now < FOREVER / 2);
        if let (Situation::Asleep, Some(next)) = (&situation, next) {
            let jump = if next > now { SHORTEST_JUMP.max(next - now) } else { 0 };
            clock.skipped.fetch_add(jump, SeqCst);
            pace.advance_to(now + jump);
        }
        let has_woken = pace.wake();
        // A thread that was interrupted will stop, which ends the pause.
        if pace.awaits_stop() {
            pause = LONGEST_PAUSE;
        }
        let began = real(CLOCK_MONOTONIC);
        let timeout = libc::timespec { tv_sec: 0, tv_nsec: pause };
        // SAFETY: both arguments outlive the call, and the third may be null.
        unsafe { libc::sigtimedwait(stops.as_ref(), ptr::null_mut(), &timeout) };
        if let (Situation::AwaitsOutside(hindrance), false) = (situation, has_woken) {
            let time = (real(CLOCK_MONOTONIC) - began).min(LONGEST_STEP);
            pace.advance_to(now + time);
            hindrance.into_iter().for_each(|it| pace.charge(it, time));
        }
        pause = LONGEST_PAUSE.min(2 * pause);
    }
}

impl Pace {
    fn advance_to(&mut self, instant: Nanos) {
        self.tracer.clock.advance_to(instant);
        self.counted = self.tracer.clock.now();
    }

    /// Adds real time to the account of a hindrance, and tells of it once that is notable.
    fn charge(&mut self, hindrance: Hindrance, time: Nanos) {
        let [server, command, file_lock, peers] = &mut self.hindered;
        let total = match hindrance {
            Hindrance::Server => server,
            Hindrance::Command => command,
            Hindrance::FileLock => file_lock,
            Hindrance::Peer(_) => peers,
        };
        if *total < NOTABLE && *total + time >= NOTABLE {
            self.tracer.channel.report(&Notice::Hindered(hindrance));
        }
        *total += time;
    }

    /// Moves the clock by the work since the last call. Returns whether there was any.
    fn count_cpu_time(&mut self) -> bool {
        let reached =
            self.cpu.count(&mut self.tracer.threads, self.counted, self.tracer.clock.now());
        self.advance_to(reached.unwrap_or(self.counted));
        reached.is_some()
    }

    /// The threads are looked at one by one, and a later one may wake an earlier one. So they only count as asleep if
    /// no process has used a CPU meanwhile, and none has stopped for the tracer.
    fn survey(&mut self) -> Situation {
        if self.awaits_stop() {
            return Situation::Busy;
        }
        self.count_cpu_time();
        let Tracer { threads, channel, clock, socket_timeouts, peers, .. } = &mut self.tracer;
        let now = clock.now();
        // Timeouts of sockets must also start beside a thread that never rests.
        let needs_all = now > self.surveyed + LONGEST_STEP;
        let suspect = self.suspect.and_then(|id| threads.get(&id));
        if !needs_all && suspect.is_some_and(|thread| thread.activity() == Activity::Busy) {
            return Situation::Busy;
        }
        channel.flush_terminals();
        self.suspect = None;
        let mut awaits_file_lock = false;
        for (id, thread) in threads.iter_mut().rev() {
            match look_at(*id, thread, socket_timeouts, now) {
                Activity::Busy => self.suspect = Some(*id),
                // The holder may be outside, such as a compiler that shares its cache.
                Activity::Blocked(libc::SYS_flock | libc::SYS_fcntl, _) => awaits_file_lock = true,
                Activity::Blocked(..) | Activity::Inactive => {}
            }
            if self.suspect.is_some() && !needs_all {
                return Situation::Busy;
            }
        }
        self.surveyed = now;
        let hindrance = if clock.has(Guard::Command) {
            Some(Hindrance::Command)
        } else if clock.has(Guard::Server) {
            Some(Hindrance::Server)
        } else if awaits_file_lock {
            Some(Hindrance::FileLock)
        } else {
            self.suspect.is_none().then(|| peers.awaited(threads)).flatten().map(Hindrance::Peer)
        };
        let awaits_outside = hindrance.is_some() || clock.has(Guard::Own);
        if self.suspect.is_some() || self.count_cpu_time() || self.tracer.handle_event() {
            Situation::Busy
        } else if awaits_outside {
            Situation::AwaitsOutside(hindrance)
        } else {
            // Nothing can change during a jump.
            self.surveyed = self.next_timer().unwrap_or(now);
            Situation::Asleep
        }
    }

    /// Whether a thread whose time has come has not run yet. The clock waits for it.
    fn awaits_stop(&self) -> bool {
        self.tracer.threads.values().any(|thread| thread.is_interrupted)
    }

    fn next_timer(&self) -> Option<Nanos> {
        self.tracer.threads.values().filter_map(Thread::due).chain(self.tracer.timers.next()).min()
    }

    /// Fires the timers that are due. Returns whether there were any.
    fn wake(&mut self) -> bool {
        let now = self.tracer.clock.now();
        if self.next_timer().is_none_or(|next| next > now) {
            return false;
        }
        self.tracer.timers.fire(now);
        let is_due = |thread: &Thread| thread.due().is_some_and(|due| due <= now);
        for (id, thread) in self.tracer.threads.iter_mut().filter(|(_, thread)| is_due(thread)) {
            let may_have_left_call = matches!(thread.state, State::OnSocket { .. })
                && look_at(*id, thread, &self.tracer.socket_timeouts, now) == Activity::Busy;
            if is_due(thread) && !may_have_left_call {
                thread.is_interrupted = true;
                self.suspect = Some(*id);
                // This fails only for a thread that has been killed.
                let _ = kernel::interrupt(*id);
            }
        }
        true
    }
}

/// Returns what a thread is doing, and starts or ends the timeout of its socket.
fn look_at(id: Pid, thread: &mut Thread, timeouts: &SocketTimeouts, now: Nanos) -> Activity {
    let activity = thread.activity();
    thread.reached.take_if(|_| activity != Activity::Busy);
    if activity == Activity::Inactive && matches!(thread.state, State::OnSocket { .. }) {
        // A main thread that has ended stays listed, and would never answer an interruption.
        thread.state = State::Free;
    }
    let Activity::Blocked(number, file) = activity else { return activity };
    match (timeouts.of(id, number, file), &thread.state) {
        (Some(timeout), State::Free | State::Interrupted { .. } | State::OnSocket { .. }) => {
            let sleeps = status(&id).and_then(|status| status.voluntary_ctxt_switches);
            let due = match thread.state {
                State::OnSocket { due, sleeps: before } if before.is_none() || before == sleeps => {
                    due
                }
                _ => now + timeout,
            };
            thread.state = State::OnSocket { due, sleeps };
        }
        (None, State::OnSocket { .. }) => thread.state = State::Free,
        _ => {}
    }
    activity
}

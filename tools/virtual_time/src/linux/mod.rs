//! Virtual time with ptrace and seccomp.
//!
//! The `clock` is a page that all processes share, and `vdso` lets them read it without a system call. The `filter`
//! stops a thread at each call that concerns time, and the `tracer` passes that on to `waits`, `reads`, `timers`,
//! `socket_timeouts` or `peers`. `pace` moves the clock, by jumps and by `cpu_time`. `kernel` has the
//! calls on other threads that `rustix` lacks.

mod awaited;
mod channel;
mod clock;
mod counter;
mod cpu_time;
mod filter;
mod kernel;
mod pace;
mod peers;
mod reads;
mod socket_timeouts;
mod syscall;
mod thread;
mod timers;
mod tracer;
mod vdso;
mod waits;

use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal, WaitOptions, set_parent_process_death_signal};

use crate::{Guard, Hindrance, Refusal, Unavailable};
use channel::{Channel, Notice};
use clock::Clock;
use tracer::Tracer;
use vdso::Patch;

/// In the process that has entered virtual time: its clock, and its socket to the tracer.
static ENTERED: OnceLock<(&Clock, UnixDatagram)> = OnceLock::new();

fn forbidden<E: Into<io::Error>>(step: &'static str) -> impl FnOnce(E) -> Unavailable {
    move |error| Unavailable::Forbidden(step, error.into())
}

/// Forks, and returns in the child, which is in virtual time from then on. The parent becomes the tracer, and exits with
/// the child's code. However the tracer ends, the system kills all traced processes.
///
/// # Errors
/// If the system forbids a step. The caller should then only report that, and exit.
///
/// # Panics
/// If the process has more than one thread.
pub fn enter() -> Result<(), Unavailable> {
    let threads = fs::read_dir("/proc/self/task").map_err(forbidden("reading /proc"))?.count();
    assert_eq!(threads, 1, "a fork would lose the other threads");
    let clock = Clock::create().map_err(forbidden("shared memory"))?;
    let patch = Patch::prepare().map_err(forbidden("reading the vDSO"))?;
    let (of_child, of_tracer) = UnixDatagram::pair().map_err(forbidden("a pair of sockets"))?;
    // SAFETY: no other thread exists that could hold a lock.
    match kernel::checked(unsafe { libc::fork() }).map_err(forbidden("a further process"))? {
        0 => {
            // Until this process is traced, nothing else would end it with its parent.
            set_parent_process_death_signal(Some(Signal::KILL)).map_err(forbidden("prctl"))?;
            of_child.recv(&mut [0]).map_err(forbidden("a pair of sockets"))?;
            filter::install().map_err(forbidden("a seccomp filter"))?;
            ENTERED.get_or_init(|| (clock, of_child));
            Ok(())
        }
        child => {
            let tracer = Tracer::attach(child, clock, patch, Channel::new(of_tracer));
            let tracer = tracer.inspect_err(|_| {
                kernel::kill(child, Signal::KILL);
                let _ = rustix::process::waitpid(Pid::from_raw(child), WaitOptions::empty());
            })?;
            let code = pace::run(tracer);
            // SAFETY: this only ends the process. Buffers and exit handlers belong to the child.
            unsafe { libc::_exit(code) }
        }
    }
}

/// Whether this process has [entered](enter) virtual time.
pub fn is_on() -> bool {
    ENTERED.get().is_some()
}

/// All that the tracer has told this process so far.
fn notices() -> Vec<Notice> {
    static RECEIVED: Mutex<Vec<Notice>> = Mutex::new(Vec::new());
    let Some((_, socket)) = ENTERED.get() else { return Vec::new() };
    let mut received = RECEIVED.lock().unwrap_or_else(PoisonError::into_inner);
    received.extend(std::iter::from_fn(|| channel::receive_notice(socket)));
    received.clone()
}

/// The first refusal, if there was one. Nothing that has happened since can be trusted.
pub fn refusal() -> Option<Refusal> {
    notices().into_iter().find_map(|notice| match notice {
        Notice::Refused(refusal) => Some(refusal),
        Notice::Hindered(_) => None,
    })
}

/// What has kept the clock at its real speed so far, with one example of each kind.
pub fn hindrances() -> Vec<Hindrance> {
    let hindrances = notices().into_iter().filter_map(|notice| match notice {
        Notice::Hindered(hindrance) => Some(hindrance),
        Notice::Refused(_) => None,
    });
    hindrances.collect()
}

/// How far the clock has jumped in all. The rest of its time was work, or has passed at real speed.
pub fn skipped() -> Duration {
    Duration::from_nanos(ENTERED.get().map_or(0, |(clock, _)| clock.skipped.load(SeqCst)) as u64)
}

/// Lets the CPU's counter follow the clock in all threads and processes that `start` starts, and in their descendants.
/// Each reading then costs a stop, so other programs keep the real counter.
pub fn with_virtual_counter<T>(start: impl FnOnce() -> T) -> T {
    if !is_on() {
        return start();
    }
    counter::set_virtual(true);
    let started = start();
    counter::set_virtual(false);
    started
}

/// Keeps the clock from jumping while output is on its way to the master of a pseudo-terminal. A thread of the kernel
/// carries it there, so all traced threads may sleep meanwhile. The other end must be open already.
///
/// # Errors
/// If the terminal cannot be sent to the tracer.
pub fn watch_terminal(master: BorrowedFd<'_>) -> io::Result<()> {
    ENTERED.get().map_or(Ok(()), |(_, socket)| channel::send_terminal(socket, master))
}

pub(crate) fn count_guard(guard: Guard, change: i64) {
    if let Some((clock, _)) = ENTERED.get() {
        clock.guards[guard as usize].fetch_add(change, SeqCst);
    }
}

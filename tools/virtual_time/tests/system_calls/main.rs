//! Holds virtual time against Linux. A timeout is short in real time, and an hour in virtual time, so a call that is not
//! followed fails its test by not ending.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(
    clippy::unwrap_used,
    clippy::undocumented_unsafe_blocks,
    reason = "tests of raw system calls"
)]

/// The result of a system call, or the negative of its error.
macro_rules! call {
    ($number:expr $(, $argument:expr)*) => {
        match unsafe { libc::syscall($number $(, $argument as i64)*) } {
            -1 => -i64::from(std::io::Error::last_os_error().raw_os_error().unwrap()),
            result => result,
        }
    };
}

mod clocks;
mod outside;
mod waits;

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use libc::*;

const HOUR: Duration = Duration::from_secs(3600);

/// A process with one thread, which says one line.
struct Child {
    id: pid_t,
    output: UnixStream,
}

impl Child {
    fn real(body: impl FnOnce() -> String) -> Child {
        let (output, mut theirs) = UnixStream::pair().unwrap();
        let id = unsafe { fork() };
        if id == 0 {
            let line = catch_unwind(AssertUnwindSafe(body));
            let line =
                line.unwrap_or_else(|panic| format!("panic: {:?}", panic.downcast_ref::<String>()));
            let _ = writeln!(theirs, "{line}");
            unsafe { _exit(0) }
        }
        Child { id, output }
    }

    fn traced(body: impl FnOnce() -> String) -> Child {
        Child::real(|| {
            leasehold_virtual_time::enter().unwrap();
            body()
        })
    }

    fn line(&self) -> String {
        self.output.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut line = String::new();
        BufReader::new(&self.output)
            .read_line(&mut line)
            .map_or("no end".to_owned(), |_| line.trim().to_owned())
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        call!(SYS_kill, self.id, SIGKILL);
        call!(SYS_wait4, self.id, 0, 0, 0);
    }
}

/// Asserts that a function says the same with both clocks. It gets the time to wait.
fn assert_same(expected: &str, body: impl Fn(Duration) -> String) {
    assert_eq!(Child::real(|| body(Duration::from_secs(1))).line(), expected, "in real time");
    assert_eq!(Child::traced(|| body(HOUR)).line(), expected, "in virtual time");
}

fn now(clock: clockid_t) -> Duration {
    let mut time = timespec { tv_sec: 0, tv_nsec: 0 };
    assert_eq!(unsafe { clock_gettime(clock, &mut time) }, 0);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Whether this much time has passed since an instant. Only the virtual clock is punctual on a busy machine.
fn has_taken(time: Duration, since: Duration) -> bool {
    let passed = now(CLOCK_MONOTONIC) - since;
    // The kernel counts the timeouts of sockets in ticks.
    passed + Duration::from_millis(10) >= time
        && (!leasehold_virtual_time::is_on() || passed < time + Duration::from_secs(1))
}

fn spec(time: Duration) -> [i64; 2] {
    [time.as_secs() as i64, time.subsec_nanos().into()]
}

/// Installs a handler that does nothing, with `SA_RESTART`.
fn handle(number: c_int) {
    extern "C" fn nothing(_: c_int) {}
    unsafe { signal(number, nothing as *const () as usize) };
}

fn state_of(process: impl std::fmt::Display) -> Option<char> {
    std::fs::read_to_string(format!("/proc/{process}/stat"))
        .ok()?
        .rsplit(") ")
        .next()?
        .chars()
        .next()
}

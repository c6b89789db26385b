//! The functions that take the place of the C library's.

use std::cell::Cell;
use std::time::Duration;

pub use libc::timespec;

use crate::SIMULATED;

thread_local! {
    /// Where the simulated monotonic clock of this thread begins.
    static ORIGIN: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// A real time, so that an `Instant` from before the run is still in the past.
fn origin() -> Duration {
    let origin = ORIGIN.get().unwrap_or_else(|| {
        let mut time = timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `time` can be written.
        unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_MONOTONIC, &raw mut time) };
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    });
    ORIGIN.set(Some(origin));
    origin
}

/// `None` for a real clock. Those that count CPU time always are.
fn simulated_time(clock: libc::clockid_t) -> Option<Duration> {
    let simulated = SIMULATED.get()?;
    let start = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => simulated.epoch,
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_BOOTTIME => origin(),
        _ => return None,
    };
    Some(start + simulated.elapsed)
}

/// Reads a clock.
///
/// # Safety
/// `time` must be valid for a write.
pub unsafe fn clock_gettime(clock: libc::clockid_t, time: *mut timespec) -> i32 {
    let Some(now) = simulated_time(clock) else {
        // SAFETY: the caller vouches for `time`.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as i32;
    };
    let now = timespec { tv_sec: now.as_secs() as i64, tv_nsec: now.subsec_nanos().into() };
    // SAFETY: the caller vouches for `time`.
    unsafe { time.write(now) };
    0
}

/// Draws random bytes.
///
/// # Safety
/// `bytes` must be valid for a write of `length` bytes.
pub unsafe fn getrandom(bytes: *mut u8, length: usize, flags: u32) -> isize {
    let Some(mut simulated) = SIMULATED.get() else {
        // SAFETY: the caller vouches for `bytes`.
        return unsafe { libc::syscall(libc::SYS_getrandom, bytes, length, flags) } as isize;
    };
    for index in 0..length {
        simulated.random = simulated.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (simulated.random ^ simulated.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        // SAFETY: `index` is less than `length`.
        unsafe { bytes.add(index).write((mixed >> 56) as u8) };
    }
    SIMULATED.set(Some(simulated));
    length as isize
}

//! Ways to wait for what a test needs, however busy the machine is.

use std::fs;

use crate::eventually;

/// How often [`lengthening`] doubles the time.
const DOUBLINGS: u32 = 5;

/// For a program that runs for a given time: calls `run` with `first_ms` milliseconds, and then with
/// twice as many each time, until it returns that it has seen the events that the test needs.
///
/// `run` itself asserts what must never happen, so a repetition hides no failure.
///
/// # Panics
/// If the longest run has not seen them either.
#[track_caller]
pub fn lengthening(first_ms: u64, run: impl FnMut(u64) -> bool) {
    let is_seen = (0..=DOUBLINGS).map(|doublings| first_ms << doublings).any(run);
    assert!(is_seen, "the events did not occur, even in {} ms", first_ms << DOUBLINGS);
}

/// Waits until the program `leasehold` catches signals, and has then computed for a moment.
///
/// # Panics
/// If that does not happen within [`TIMEOUT`](crate::TIMEOUT).
pub fn await_work(process: u32) {
    let read = |name| fs::read_to_string(format!("/proc/{process}/{name}")).unwrap();
    let catches_sigterm = || {
        let status = read("status");
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
        u64::from_str_radix(mask.trim(), 16).unwrap() >> 14 & 1 == 1
    };
    // The fields `utime` and `stime`, in hundredths of a second.
    let cpu_time = || {
        let stat = read("stat");
        let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
        fields.skip(11).take(2).map(|ticks| ticks.parse::<u64>().unwrap()).sum::<u64>()
    };
    assert!(eventually(catches_sigterm), "process {process} catches no signal");
    let before = cpu_time();
    assert!(eventually(|| cpu_time() >= before + 10), "process {process} does not compute");
}

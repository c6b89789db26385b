//! The CPU's counter, for the threads that have asked for a virtual one. Their `rdtsc` faults, and the tracer answers it.

use std::arch::x86_64::_rdtsc;

use libc::{CLOCK_MONOTONIC, c_int};

use super::clock::{Nanos, real};
use super::syscall::Syscall;

const RDTSC: [u8; 2] = [0x0f, 0x31];
/// This instruction also reads the number of the CPU.
const RDTSCP: [u8; 3] = [0x0f, 0x01, 0xf9];

/// Makes `rdtsc` fault in this thread and all that it starts from now on, or lets it run again.
pub(super) fn set_virtual(is_virtual: bool) {
    let mode = if is_virtual { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: this request uses no memory. If it fails, the counter stays as it is.
    unsafe { libc::prctl(libc::PR_SET_TSC, mode as libc::c_ulong) };
}

pub(super) struct Counter {
    /// A reading of the real counter, and when it was made. The virtual clock has begun at the same time.
    start: (u64, Nanos),
    /// The ticks in a nanosecond. A program may look that up instead of measuring it, so it must be the real rate.
    rate: Option<f64>,
}

fn real_reading() -> (u64, Nanos) {
    // SAFETY: each x86-64 has this instruction.
    (unsafe { _rdtsc() }, real(CLOCK_MONOTONIC))
}

impl Counter {
    pub(super) fn new() -> Counter {
        Counter { start: real_reading(), rate: None }
    }

    /// Carries out the instruction at which a thread has got a signal, if that reads the counter. Returns whether it does.
    pub(super) fn answer(&mut self, mut thread: Syscall, signal: c_int, now: Nanos) -> bool {
        let code = (signal == libc::SIGSEGV).then(|| thread.read::<3>(thread.registers.rip));
        let Some(Ok(code)) = code else { return false };
        if code == RDTSCP {
            thread.registers.rcx = 0;
            thread.registers.rip += RDTSCP.len() as u64;
        } else if code.starts_with(&RDTSC) {
            thread.registers.rip += RDTSC.len() as u64;
        } else {
            return false;
        }
        let (first, began) = self.start;
        let rate = *self.rate.get_or_insert_with(|| {
            let (ticks, at) = real_reading();
            ticks.saturating_sub(first).max(1) as f64 / (at - began) as f64
        });
        let ticks = first + ((now - began) as f64 * rate) as u64;
        thread.registers.rdx = ticks >> 32;
        thread.finish(i64::from(ticks as u32)).is_ok()
    }
}

//! A system call at which a thread has stopped: its arguments, its memory and its result.

use libc::{c_long, user_regs_struct};
use rustix::io::Errno;

use super::clock::{Nanos, SECOND};
use super::kernel::{self, Pid, Result};
use super::waits::Wait;
use crate::Reason;

/// The kernel's result for a call that fails with `EINTR` if a signal handler runs, and otherwise starts again.
pub(super) const RESTART_UNLESS_HANDLED: i64 = -514;
/// A timeout of a century never ends. Longer ones would overflow.
pub(super) const FOREVER: Nanos = 100 * 365 * 86_400 * SECOND;

/// What becomes of a call that is about to run.
pub(super) enum Action {
    Run,
    /// The call does not run, and has this result.
    Return(i64),
    /// The call runs, and the tracer sees its result.
    Observe,
    /// The call runs without its timeout.
    Wait(Wait),
    /// Another call runs first, with this number and these arguments.
    Prepend(c_long, [u64; 5]),
    Refuse(Reason),
}

impl Action {
    pub(super) fn refuse(feature: &str) -> Action {
        Action::Refuse(Reason::Feature(feature.to_owned()))
    }
}

#[derive(Clone, Copy)]
pub(super) struct Syscall {
    pub(super) thread: Pid,
    pub(super) registers: user_regs_struct,
}

impl Syscall {
    pub(super) fn of(thread: Pid) -> Result<Syscall> {
        Ok(Syscall { thread, registers: kernel::registers(thread)? })
    }

    pub(super) fn number(&self) -> c_long {
        self.registers.orig_rax as c_long
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        let user_regs_struct { rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    pub(super) fn set_argument(&mut self, index: usize, value: u64) {
        let user_regs_struct { rdi, rsi, rdx, r10, r8, r9, .. } = &mut self.registers;
        *[rdi, rsi, rdx, r10, r8, r9][index] = value;
    }

    /// An error is the negative of its number.
    pub(super) fn result(&self) -> i64 {
        self.registers.rax as i64
    }

    /// Whether a signal or the tracer has ended the call. The range has the kernel's ways to start one again.
    pub(super) fn was_interrupted(&self) -> bool {
        self.result() == -i64::from(libc::EINTR) || (-516..=-512).contains(&self.result())
    }

    /// Gives the thread these registers.
    pub(super) fn store(&self) -> Result<()> {
        kernel::set_registers(self.thread, &self.registers)
    }

    /// Gives the thread these registers and a result, after its call has run.
    pub(super) fn finish(mut self, result: i64) -> Result<()> {
        self.registers.rax = result as u64;
        self.store()
    }

    /// Skips a call that is about to run, and gives the thread these registers and a result instead.
    pub(super) fn skip(mut self, result: i64) -> Result<()> {
        self.registers.orig_rax = u64::MAX;
        self.finish(result)
    }

    pub(super) fn read_into(&self, address: u64, bytes: &mut [u8]) -> Result<()> {
        kernel::read_memory(self.thread, address, bytes)
    }

    pub(super) fn read<const N: usize>(&self, address: u64) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.read_into(address, &mut bytes).map(|()| bytes)
    }

    pub(super) fn read_int(&self, address: u64) -> Result<i32> {
        self.read(address).map(i32::from_ne_bytes)
    }

    /// Does nothing at a null pointer, with which a caller says that it does not want a value.
    pub(super) fn write(&self, address: u64, bytes: &[u8]) -> Result<()> {
        if address == 0 {
            return Ok(());
        }
        kernel::write_memory(self.thread, address, bytes)
    }

    /// Reads the two fields of a `timespec` or a `timeval`.
    pub(super) fn read_pair(&self, address: u64) -> Result<(i64, i64)> {
        let both = i128::from_le_bytes(self.read(address)?);
        Ok((both as i64, (both >> 64) as i64))
    }

    /// Reads seconds, and a fraction in this unit.
    pub(super) fn read_time(&self, address: u64, unit: Nanos) -> Result<Nanos> {
        let (seconds, fraction) = self.read_pair(address)?;
        if seconds < 0 || !(0..SECOND / unit).contains(&fraction) {
            return Err(Errno::INVAL);
        }
        Ok(seconds.min(2 * FOREVER / SECOND) * SECOND + fraction * unit)
    }

    pub(super) fn write_time(&self, address: u64, unit: Nanos, time: Nanos) -> Result<()> {
        let fields = [time / SECOND, time % SECOND / unit].map(i64::to_ne_bytes);
        self.write(address, fields.as_flattened())
    }
}

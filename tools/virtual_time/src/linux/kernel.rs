//! The calls with which the tracer reaches other threads. `rustix` has neither ptrace nor their memory.

use std::{io, mem, ptr};

use libc::{c_int, c_uint, c_ulong, c_void, clockid_t, iovec, user_regs_struct};
use rustix::io::Errno;
pub(super) use rustix::io::Result;
use rustix::process::{Signal, kill_process};

/// The ID of a thread or a process.
pub(super) type Pid = libc::pid_t;

/// The error of this thread's last call of the C library.
pub(super) fn last_error() -> Errno {
    Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)
}

/// The result of a call of the C library that fails with -1.
pub(super) fn checked<T: PartialEq + From<i8>>(result: T) -> Result<T> {
    if result == T::from(-1) { Err(last_error()) } else { Ok(result) }
}

/// Sends a signal to a process, if that still exists.
pub(super) fn kill(process: Pid, signal: Signal) {
    if let Some(process) = rustix::process::Pid::from_raw(process) {
        let _ = kill_process(process, signal);
    }
}

/// The clock that measures the CPU time of a process. `None` if that is gone.
pub(super) fn cpu_clock(process: Pid) -> Option<clockid_t> {
    let mut clock = 0;
    // SAFETY: `clock` outlives the call.
    (unsafe { libc::clock_getcpuclockid(process, &mut clock) } == 0).then_some(clock)
}

/// # Safety
/// `data` must be valid for whatever the request does with it.
unsafe fn ptrace(request: c_uint, thread: Pid, data: *mut c_void) -> Result<()> {
    // SAFETY: the caller vouches for `data`. The type of `request` differs between C libraries.
    checked(unsafe { libc::ptrace(request as _, thread, 0_usize, data) }).map(drop)
}

/// Starts to trace a thread, without stopping it.
pub(super) fn seize(thread: Pid, options: c_int) -> Result<()> {
    let options = ptr::without_provenance_mut(options as usize);
    // SAFETY: this request takes its data for a number.
    unsafe { ptrace(libc::PTRACE_SEIZE as _, thread, options) }
}

/// Stops a traced thread.
pub(super) fn interrupt(thread: Pid) -> Result<()> {
    // SAFETY: this request has no data.
    unsafe { ptrace(libc::PTRACE_INTERRUPT as _, thread, ptr::null_mut()) }
}

/// The thread that this one has just started, or its own former ID if it has started a program.
pub(super) fn thread_of_event(thread: Pid) -> Result<Pid> {
    let mut id: c_ulong = 0;
    // SAFETY: this request writes an unsigned long.
    unsafe { ptrace(libc::PTRACE_GETEVENTMSG as _, thread, (&raw mut id).cast())? };
    Ok(id as Pid)
}

pub(super) fn registers(thread: Pid) -> Result<user_regs_struct> {
    // SAFETY: this request writes such a structure, which has only integers.
    unsafe {
        let mut registers: user_regs_struct = mem::zeroed();
        ptrace(libc::PTRACE_GETREGS as _, thread, (&raw mut registers).cast())?;
        Ok(registers)
    }
}

pub(super) fn set_registers(thread: Pid, registers: &user_regs_struct) -> Result<()> {
    // SAFETY: this request only reads such a structure.
    unsafe { ptrace(libc::PTRACE_SETREGS as _, thread, ptr::from_ref(registers).cast_mut().cast()) }
}

/// Fills `bytes` from the memory of a thread.
pub(super) fn read_memory(thread: Pid, address: u64, bytes: &mut [u8]) -> Result<()> {
    let local = iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let remote = iovec { iov_base: address as *mut c_void, ..local };
    // SAFETY: in this process, the call writes only to `bytes`.
    let length = checked(unsafe { libc::process_vm_readv(thread, &local, 1, &remote, 1, 0) })?;
    if length as usize == bytes.len() { Ok(()) } else { Err(Errno::FAULT) }
}

/// Writes to the memory of a thread of another process.
pub(super) fn write_memory(thread: Pid, address: u64, bytes: &[u8]) -> Result<()> {
    let local = iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let remote = iovec { iov_base: address as *mut c_void, ..local };
    // SAFETY: in this process, which does not trace itself, the call only reads `bytes`.
    checked(unsafe { libc::process_vm_writev(thread, &local, 1, &remote, 1, 0) }).map(drop)
}

//! A traced thread, and what `/proc` tells about it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use leasehold_proc_files::{has_signal, socket_inode, status};
use libc::{c_int, c_long};

use super::clock::Nanos;
use super::kernel::Pid;
use super::syscall::Syscall;
use super::waits::Wait;

pub(super) struct Thread {
    pub(super) process: Pid,
    pub(super) state: State,
    /// Whether the tracer has interrupted the thread, and has not seen it stop yet.
    pub(super) is_interrupted: bool,
    /// Whether a signal such as SIGSTOP has stopped its process.
    pub(super) is_stopped: bool,
    /// The instant to which its own work has brought the thread. `None` if it has rested since.
    pub(super) reached: Option<Nanos>,
    /// The CPU time that has been counted.
    cpu_time: Nanos,
    syscall: File,
    stat: File,
    /// Some kernels are built without this file.
    schedstat: Option<File>,
}

/// What the tracer still has to do about a thread's system call.
#[derive(Default)]
pub(super) enum State {
    #[default]
    Free,
    /// A new program attaches the clock, and then starts with these registers.
    Attaching(Syscall),
    Observed,
    /// Another call runs before this one.
    Postponed(Syscall),
    Waiting(Syscall, Wait),
    /// A signal has interrupted a wait, which keeps its deadline if the kernel starts it again.
    Interrupted {
        due: Nanos,
        restarts: bool,
    },
    /// The thread is blocked on a socket with a timeout. It is in the same call while its count of `sleeps` stays.
    OnSocket {
        due: Nanos,
        sleeps: Option<u64>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// The thread runs, or waits for a CPU, the disk or the tracer.
    Busy,
    /// The thread sleeps in the call with this number and first argument.
    Blocked(c_long, u64),
    /// The thread is stopped, has ended, or waits for the child of its `vfork`.
    Inactive,
}

impl Thread {
    pub(super) fn open(id: Pid) -> io::Result<Thread> {
        let open = |name| File::open(format!("/proc/{id}/task/{id}/{name}"));
        let mut thread = Thread {
            syscall: open("syscall")?,
            stat: open("stat")?,
            schedstat: open("schedstat").ok(),
            reached: None,
            cpu_time: 0,
            process: status(&id).ok_or(io::ErrorKind::NotFound)?.tgid,
            state: State::Free,
            is_interrupted: false,
            is_stopped: false,
        };
        // A thread that has started another program has used time that is counted already.
        thread.take_cpu_time();
        Ok(thread)
    }

    /// The CPU time that the thread has used since the last call, if Linux tells that.
    pub(super) fn take_cpu_time(&mut self) -> Option<Nanos> {
        let mut bytes = [0; 64];
        let length = self.schedstat.as_ref()?.read_at(&mut bytes, 0).ok()?;
        let total = str::from_utf8(&bytes[..length]).ok()?.split(' ').next()?.parse().ok()?;
        Some(total - std::mem::replace(&mut self.cpu_time, total))
    }

    /// When the tracer must interrupt the thread.
    pub(super) fn due(&self) -> Option<Nanos> {
        match self.state {
            _ if self.is_stopped || self.is_interrupted => None,
            State::Waiting(_, Wait { due, .. }) | State::OnSocket { due, .. } => Some(due),
            _ => None,
        }
    }

    /// What the thread is doing, according to its files `syscall` and `stat` in `/proc`.
    ///
    /// Neither file would do alone. In `stat`, a thread has an `S` while it only prepares to sleep. `syscall` waits until
    /// the thread has left its CPU, but takes one that is being woken for blocked.
    pub(super) fn activity(&self) -> Activity {
        let mut bytes = [0; 64];
        let length = self.syscall.read_at(&mut bytes, 0).unwrap_or(0);
        if bytes.starts_with(b"running") {
            return Activity::Busy;
        }
        let mut words = str::from_utf8(&bytes[..length]).unwrap_or_default().split(' ');
        let number = words.next().and_then(|it| it.parse().ok()).unwrap_or(-1);
        let file =
            words.next().and_then(|it| u64::from_str_radix(it.get(2..)?, 16).ok()).unwrap_or(0);
        // The parent of `vfork` has the same letter as a thread that waits for the disk.
        let may_await_child =
            [libc::SYS_vfork, libc::SYS_clone, libc::SYS_clone3].contains(&number);
        let length = self.stat.read_at(&mut bytes, 0).unwrap_or(0);
        match bytes[..length].rsplit(|byte| *byte == b')').next() {
            Some([_, b'S', ..]) => Activity::Blocked(number, file),
            Some([_, b'D', ..]) if may_await_child => Activity::Inactive,
            Some([_, b't', ..]) if self.is_stopped => Activity::Inactive,
            Some([_, b'Z' | b'X', ..] | []) | None => Activity::Inactive,
            Some(_) => Activity::Busy,
        }
    }
}

pub(super) fn has_handler(thread: Pid, signal: c_int) -> bool {
    status(&thread).is_some_and(|status| has_signal(status.sigcgt, signal))
}

/// Whether a signal without a handler would not even have woken the thread, if that were not traced. SIGCONT is left
/// out, because the stop before it does interrupt a call.
pub(super) fn ignores(thread: Pid, signal: c_int) -> bool {
    [libc::SIGCHLD, libc::SIGURG, libc::SIGWINCH].contains(&signal)
        || status(&thread).is_some_and(|status| has_signal(status.sigign, signal))
}

/// The inode of a thread's file, if that is a socket.
pub(super) fn socket_of(thread: Pid, file: u64) -> Option<u64> {
    socket_inode(format!("/proc/{thread}/fd/{}", file as i32).as_ref())
}

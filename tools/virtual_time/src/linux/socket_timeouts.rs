//! `SO_RCVTIMEO` and `SO_SNDTIMEO`. The tracer keeps them in place of the kernel. Stopping each `read` would be slow, so
//! a timeout starts when the tracer finds a thread blocked on its socket, which is before the clock moves on.
//! It starts again if anything wakes the thread, such as data for a sender.

use std::collections::BTreeMap;

use libc::{c_int, c_long};
use rustix::io::Errno;

use super::clock::{MICROSECOND, Nanos};
use super::kernel::{Pid, Result};
use super::syscall::{Action, Syscall};
use super::thread::socket_of;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    Receive,
    Send,
}

/// Each option has a second number, for 64-bit times on 32-bit systems.
pub(super) const OPTIONS: [(c_int, Direction); 4] = [
    (libc::SO_RCVTIMEO, Direction::Receive),
    (libc::SO_SNDTIMEO, Direction::Send),
    (66, Direction::Receive),
    (67, Direction::Send),
];

/// By the inode of a socket.
#[derive(Default)]
pub(super) struct SocketTimeouts(BTreeMap<(u64, Direction), Nanos>);

impl SocketTimeouts {
    /// Answers `setsockopt` or `getsockopt` for one of the [`OPTIONS`].
    pub(super) fn begin(&mut self, call: &Syscall) -> Result<Action> {
        const SIZE: c_int = size_of::<libc::timeval>() as c_int;
        let [file, _, option, value, size, _] = call.arguments();
        let known = OPTIONS.iter().find(|(known, _)| *known == option as c_int);
        let key = socket_of(call.thread, file).zip(known.map(|(_, direction)| *direction));
        let key = key.ok_or(Errno::NOTSOCK)?;
        let is_read = call.number() == libc::SYS_getsockopt;
        let given_size = if is_read { call.read_int(size)? } else { size as c_int };
        if given_size < SIZE {
            return Err(Errno::INVAL);
        }
        if is_read {
            call.write_time(value, MICROSECOND, self.0.get(&key).copied().unwrap_or(0))?;
            call.write(size, &SIZE.to_ne_bytes())?;
        } else {
            match call.read_time(value, MICROSECOND)? {
                0 => self.0.remove(&key),
                time => self.0.insert(key, time),
            };
        }
        Ok(Action::Return(0))
    }

    pub(super) fn has_any(&self, socket: u64) -> bool {
        self.0.range((socket, Direction::Receive)..=(socket, Direction::Send)).next().is_some()
    }

    /// The timeout of a call whose first argument is `file`.
    pub(super) fn of(&self, thread: Pid, number: c_long, file: u64) -> Option<Nanos> {
        use libc::*;
        let direction =
            if [SYS_read, SYS_readv, SYS_recvfrom, SYS_recvmsg, SYS_recvmmsg, SYS_splice]
                .contains(&number)
            {
                Direction::Receive
            } else if [
                SYS_write,
                SYS_writev,
                SYS_sendto,
                SYS_sendmsg,
                SYS_sendmmsg,
                SYS_sendfile,
                SYS_connect,
            ]
            .contains(&number)
            {
                Direction::Send
            } else {
                return None;
            };
        self.0.get(&(socket_of(thread, file)?, direction)).copied()
    }
}

/// The result of a call whose socket has timed out.
pub(super) fn result(call: &Syscall) -> i64 {
    let is_connecting = call.number() == libc::SYS_connect && super::peers::is_tcp(call);
    -i64::from(if is_connecting { libc::EINPROGRESS } else { libc::EAGAIN })
}

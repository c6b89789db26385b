//! The calls that wait with a timeout. They run without it. When it is due, the tracer interrupts them, and gives them
//! the result of a timeout.

use libc::*;
use rustix::io::Errno;

use super::clock::{Clock, MICROSECOND, MILLISECOND, Nanos, SECOND};
use super::kernel::Result;
use super::syscall::{Action, FOREVER, RESTART_UNLESS_HANDLED, Syscall};

/// How a timeout is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Milliseconds,
    Timespec,
    Timeval,
}

/// Each call, with the index and the form of its timeout.
pub(super) const WAITS: [(c_long, u8, Form); 11] = [
    (SYS_nanosleep, 0, Form::Timespec),
    (SYS_clock_nanosleep, 2, Form::Timespec),
    (SYS_futex, 3, Form::Timespec),
    (SYS_poll, 2, Form::Milliseconds),
    (SYS_ppoll, 2, Form::Timespec),
    (SYS_select, 4, Form::Timeval),
    (SYS_pselect6, 4, Form::Timespec),
    (SYS_epoll_wait, 3, Form::Milliseconds),
    (SYS_epoll_pwait, 3, Form::Milliseconds),
    (SYS_epoll_pwait2, 3, Form::Timespec),
    (SYS_rt_sigtimedwait, 2, Form::Timespec),
];

pub(super) fn is_wait(number: c_long) -> bool {
    WAITS.iter().any(|(known, ..)| *known == number)
}

#[derive(Clone, Copy)]
pub(super) struct Wait {
    pub(super) due: Nanos,
    index: usize,
    form: Form,
}

/// Decides about one of the [`WAITS`]. A call that the kernel starts again keeps its `earlier` deadline.
pub(super) fn begin(call: &Syscall, clock: &Clock, earlier: Option<Nanos>) -> Result<Action> {
    let &(number, index, form) =
        WAITS.iter().find(|(number, ..)| *number == call.number()).ok_or(Errno::NOSYS)?;
    let index = usize::from(index);
    let timeout = call.arguments()[index];
    let [id, flags, ..] = call.arguments().map(|argument| argument as c_int);
    let absolute_on = match (number, flags & FUTEX_CMD_MASK) {
        (libc::SYS_clock_nanosleep, _) if clock.offset(id).is_none() => return Ok(Action::Run),
        (libc::SYS_clock_nanosleep, _) => (flags & TIMER_ABSTIME != 0).then_some(id),
        (libc::SYS_futex, FUTEX_WAIT) => None,
        (libc::SYS_futex, FUTEX_WAIT_BITSET) if flags & FUTEX_CLOCK_REALTIME != 0 => {
            Some(CLOCK_REALTIME)
        }
        (libc::SYS_futex, FUTEX_WAIT_BITSET) => Some(CLOCK_MONOTONIC),
        (libc::SYS_futex, _) => {
            return Ok(Action::refuse("a timeout on a mutex with priority inheritance"));
        }
        _ => None,
    };
    let time = match form {
        Form::Milliseconds => Nanos::from(timeout as c_int) * MILLISECOND,
        Form::Timespec => call.read_time(timeout, 1)?,
        Form::Timeval => {
            // `select` accepts more than a second of microseconds.
            let (seconds, micros) = call.read_pair(timeout)?;
            seconds
                .saturating_mul(SECOND)
                .saturating_add(micros.saturating_mul(MICROSECOND))
                .min(FOREVER)
        }
    };
    if time <= 0 {
        return Ok(Action::Run);
    }
    let due = absolute_on
        .and_then(|id| clock.offset(id))
        .map_or(clock.now() + time, |offset| time - offset);
    Ok(Action::Wait(Wait { due: earlier.unwrap_or(due), index, form }))
}

impl Wait {
    pub(super) fn remove_timeout(&self, mut call: Syscall) -> Result<()> {
        if [SYS_nanosleep, SYS_clock_nanosleep].contains(&call.number()) {
            call.registers.orig_rax = SYS_pause as u64;
        } else {
            call.set_argument(
                self.index,
                if self.form == Form::Milliseconds { u64::MAX } else { 0 },
            );
        }
        call.store()
    }

    /// Ends the `original` call as Linux would have, given how it has `ended` without its timeout. Returns the deadline
    /// that it keeps if the kernel starts it again.
    pub(super) fn end(
        &self,
        original: Syscall,
        ended: &Syscall,
        now: Nanos,
    ) -> Result<Option<Nanos>> {
        let arguments = original.arguments();
        let left = (self.due - now).max(0);
        let counts_down = [SYS_select, SYS_pselect6, SYS_ppoll].contains(&original.number());
        if counts_down {
            let unit = if self.form == Form::Timeval { MICROSECOND } else { 1 };
            // Linux accepts a timeout in read-only memory too.
            let _ = original.write_time(arguments[self.index], unit, left);
        }
        if !ended.was_interrupted() {
            return original.finish(ended.result()).map(|()| None);
        }
        if left == 0 {
            return original.finish(time_out(&original)?).map(|()| None);
        }
        let remainder = match original.number() {
            libc::SYS_nanosleep => arguments[1],
            libc::SYS_clock_nanosleep if arguments[1] as c_int & TIMER_ABSTIME == 0 => arguments[3],
            _ => 0,
        };
        // With a timeout, no call goes on after a signal handler, whatever `SA_RESTART` says.
        let may_restart = ended.result() != -i64::from(EINTR);
        original.finish(if may_restart { RESTART_UNLESS_HANDLED } else { ended.result() })?;
        original.write_time(remainder, 1, left)?;
        Ok((!counts_down).then_some(self.due))
    }
}

/// Returns the result of a call whose time is up. `select` also says that no file is ready.
fn time_out(call: &Syscall) -> Result<i64> {
    match call.number() {
        libc::SYS_futex => Ok(-i64::from(ETIMEDOUT)),
        libc::SYS_rt_sigtimedwait => Ok(-i64::from(EAGAIN)),
        libc::SYS_select | libc::SYS_pselect6 => {
            let [count, sets @ .., _, _] = call.arguments();
            let mut count = count as u32 as usize;
            if count > FD_SETSIZE {
                // A caller may pass its limit on files with smaller sets, since Linux stops at the end of its table.
                let table = leasehold_proc_files::status(&call.thread).map(|status| status.fdsize);
                count = count.min(table.unwrap_or(0) as usize);
            }
            let empty = vec![0; count.div_ceil(64) * 8];
            sets.into_iter().try_for_each(|set| call.write(set, &empty)).map(|()| 0)
        }
        _ => Ok(0),
    }
}

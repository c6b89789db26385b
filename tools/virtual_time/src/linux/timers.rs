//! The timers that send a signal: `alarm`, `setitimer` and those of `timer_create`. The tracer keeps them in place of
//! the kernel. Timers on CPU time stay with the kernel.

use std::collections::BTreeMap;

use libc::{c_int, c_long};
use rustix::process::Signal;

use super::clock::{Clock, MICROSECOND, Nanos, SECOND};
use super::kernel::{Pid, Result, kill};
use super::syscall::{Action, Syscall};

pub(super) const CALLS: [c_long; 7] = [
    libc::SYS_alarm,
    libc::SYS_setitimer,
    libc::SYS_getitimer,
    libc::SYS_timer_create,
    libc::SYS_timer_settime,
    libc::SYS_timer_gettime,
    libc::SYS_timer_delete,
];

/// In an `itimerval` or an `itimerspec`, the time that is left follows the interval.
const VALUE: u64 = 16;

/// By process and ID. The timer of `alarm` and `setitimer` has no ID.
#[derive(Default)]
pub(super) struct Timers(BTreeMap<(Pid, Option<c_int>), Timer>);

#[derive(Default)]
struct Timer {
    due: Option<Nanos>,
    interval: Nanos,
    /// How far its clock is ahead of the monotonic one.
    offset: Nanos,
    /// The start of its `sigevent`: the two halves of a value, a signal, how to notify, and a thread.
    event: [c_int; 5],
}

impl Timers {
    pub(super) fn begin(&mut self, call: &Syscall, process: Pid, clock: &Clock) -> Result<Action> {
        let [first, second, third, fourth, ..] = call.arguments();
        let now = clock.now();
        let named = (process, Some(first as c_int));
        let timer = match call.number() {
            libc::SYS_timer_create => return Ok(Action::Observe),
            libc::SYS_timer_delete => self.0.remove(&named).and(None),
            libc::SYS_timer_settime | libc::SYS_timer_gettime => self.0.get_mut(&named),
            libc::SYS_setitimer | libc::SYS_getitimer if first as c_int != libc::ITIMER_REAL => {
                None
            }
            _ => Some(self.0.entry((process, None)).or_default()),
        };
        let Some(timer) = timer else { return Ok(Action::Run) };
        match call.number() {
            libc::SYS_alarm => {
                let left = timer.due.map_or(0, |due| ((due - now + SECOND / 2) / SECOND).max(1));
                timer.set(now, Nanos::from(first as u32) * SECOND, 0);
                return Ok(Action::Return(left));
            }
            libc::SYS_getitimer => timer.report(call, second, MICROSECOND, now)?,
            libc::SYS_timer_gettime => timer.report(call, second, 1, now)?,
            libc::SYS_setitimer => {
                let (value, interval) = read_setting(call, second, MICROSECOND)?;
                timer.report(call, third, MICROSECOND, now)?;
                timer.set(now, value, interval);
            }
            _ => {
                let (value, interval) = read_setting(call, third, 1)?;
                timer.report(call, fourth, 1, now)?;
                let is_absolute = second as c_int & libc::TIMER_ABSTIME != 0;
                timer.set(if is_absolute { -timer.offset } else { now }, value, interval);
            }
        }
        Ok(Action::Return(0))
    }

    /// Adds the timer that `timer_create` has just made.
    pub(super) fn add(&mut self, call: &Syscall, process: Pid, clock: &Clock) -> Result<()> {
        let [clock_id, address, id, ..] = call.arguments();
        let Some(offset) = clock.offset(clock_id as c_int) else { return Ok(()) };
        let id = call.read_int(id)?;
        let mut event = [id, 0, libc::SIGALRM, libc::SIGEV_SIGNAL, 0];
        if address != 0 {
            for (field, address) in event.iter_mut().zip((address..).step_by(4)) {
                *field = call.read_int(address)?;
            }
        }
        self.0.insert((process, Some(id)), Timer { offset, event, ..Timer::default() });
        Ok(())
    }

    /// Only an alarm survives the start of another program.
    pub(super) fn after_exec(&mut self, process: Pid) {
        self.0.retain(|(owner, id), _| *owner != process || id.is_none());
    }

    pub(super) fn after_exit(&mut self, process: Pid) {
        self.0.retain(|(owner, _), _| *owner != process);
    }

    pub(super) fn next(&self) -> Option<Nanos> {
        self.0.values().filter_map(|timer| timer.due).min()
    }

    /// Sends the signals that are due.
    pub(super) fn fire(&mut self, now: Nanos) {
        for (&(process, id), timer) in &mut self.0 {
            let Some(due) = timer.due.take_if(|due| *due <= now) else { continue };
            timer.due =
                (now - due).checked_rem(timer.interval).map(|late| now - late + timer.interval);
            match id {
                None => kill(process, Signal::ALARM),
                Some(id) => timer.notify(process, id),
            }
        }
    }
}

/// Reads the value and the interval of a timer. A null pointer stops it.
fn read_setting(call: &Syscall, address: u64, unit: Nanos) -> Result<(Nanos, Nanos)> {
    if address == 0 {
        return Ok((0, 0));
    }
    let interval = call.read_time(address, unit)?;
    Ok((call.read_time(address + VALUE, unit)?, interval))
}

impl Timer {
    fn set(&mut self, origin: Nanos, value: Nanos, interval: Nanos) {
        self.due = (value > 0).then_some(origin + value);
        self.interval = if value > 0 { interval } else { 0 };
    }

    fn report(&self, call: &Syscall, address: u64, unit: Nanos, now: Nanos) -> Result<()> {
        if address == 0 {
            return Ok(());
        }
        call.write_time(address, unit, self.interval)?;
        call.write_time(address + VALUE, unit, self.due.map_or(0, |due| (due - now).max(unit)))
    }

    /// Sends the signal with the `siginfo_t` of a timer, by which the C library finds the function of `SIGEV_THREAD`.
    fn notify(&self, process: Pid, id: c_int) {
        let [low, high, signal, how, thread] = self.event;
        let mut info = [0; size_of::<libc::siginfo_t>() / 4];
        info[..8].copy_from_slice(&[signal, 0, libc::SI_TIMER, 0, id, 0, low, high]);
        // SAFETY: the kernel only reads `info`, which has the size that it expects.
        unsafe {
            match how {
                libc::SIGEV_NONE => 0,
                libc::SIGEV_THREAD_ID => {
                    libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread, signal, &info)
                }
                _ => libc::syscall(libc::SYS_rt_sigqueueinfo, process, signal, &info),
            };
        }
    }
}

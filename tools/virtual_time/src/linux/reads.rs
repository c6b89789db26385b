//! The calls that read a clock without the vDSO.

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, c_long};
use rustix::io::Errno;

use super::clock::{Clock, MICROSECOND, Nanos, SECOND, real};
use super::kernel::Result;
use super::syscall::{Action, Syscall};

pub(super) const CALLS: [c_long; 5] = [
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_time,
    libc::SYS_times,
    libc::SYS_sysinfo,
];

/// The unit of `times`.
const TICK: Nanos = SECOND / 100;

pub(super) fn begin(call: &Syscall, clock: &Clock) -> Result<Action> {
    let [first, second, ..] = call.arguments();
    let read = |id| clock.read(id).ok_or(Errno::INVAL);
    match call.number() {
        libc::SYS_clock_gettime => call.write_time(second, 1, read(first as i32)?)?,
        libc::SYS_gettimeofday => {
            call.write_time(first, MICROSECOND, read(CLOCK_REALTIME)?)?;
            call.write(second, &[0; 8])?;
        }
        libc::SYS_time => {
            let seconds = read(CLOCK_REALTIME)? / SECOND;
            return call.write(first, &seconds.to_ne_bytes()).map(|()| Action::Return(seconds));
        }
        _ => return Ok(Action::Observe),
    }
    Ok(Action::Return(0))
}

/// Corrects the time among the other results of `times` or `sysinfo`.
pub(super) fn end(call: Syscall, clock: &Clock) -> Result<()> {
    if call.number() == libc::SYS_times {
        return call.finish(clock.now() / TICK);
    }
    let uptime = real(libc::CLOCK_BOOTTIME) - real(CLOCK_MONOTONIC) + clock.now();
    call.write(call.arguments()[0], &(uptime / SECOND + 1).to_ne_bytes())
}

//! The system calls at which a thread stops for the tracer. All others cost nothing.

use std::collections::BTreeMap;
use std::io;

use libc::*;
use seccompiler::SeccompCmpArgLen::{Dword, Qword};
use seccompiler::SeccompCmpOp::{Eq, Gt, Lt, MaskedEq, Ne};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCondition, SeccompFilter, SeccompRule,
    TargetArch,
};

use super::waits::{Form, WAITS};
use super::{clock, peers, reads, socket_timeouts, timers};

/// The calls that are refused if the argument with this index is not null.
pub(super) const REFUSED: [(c_long, u8, &str); 11] = [
    (SYS_timerfd_settime, 2, "timerfd"),
    (SYS_adjtimex, 0, "adjtimex"),
    (SYS_clock_adjtime, 1, "adjtimex"),
    (SYS_recvmmsg, 4, "recvmmsg with a timeout"),
    (SYS_mq_timedsend, 4, "mq_timedsend"),
    (SYS_mq_timedreceive, 4, "mq_timedreceive"),
    (SYS_semtimedop, 3, "semtimedop"),
    (SYS_io_getevents, 4, "io_getevents with a timeout"),
    (333, 4, "io_pgetevents with a timeout"),
    (SYS_futex_waitv, 3, "futex_waitv with a timeout"),
    (455, 4, "futex_wait with a timeout"),
];

/// Applies the filter to this process and all its future descendants.
pub(super) fn install() -> io::Result<()> {
    seccompiler::apply_filter(&compile().map_err(io::Error::other)?).map_err(io::Error::other)
}

fn compile() -> Result<BpfProgram, BackendError> {
    let is_set = |index| SeccompCondition::new(index, Qword, Ne, 0);
    let compare = |index, how, value: c_int| SeccompCondition::new(index, Dword, how, value as u64);
    // A call without rules always stops. `clock_gettime` and `sendto` get rules below, which narrow that.
    let always = [&reads::CALLS[..], &timers::CALLS, &peers::CALLS, &[SYS_io_uring_setup]].concat();
    let mut rules = BTreeMap::from_iter(always.into_iter().map(|number| (number, Vec::new())));
    let mut only_if = |number, conditions| {
        SeccompRule::new(conditions).map(|rule| rules.entry(number).or_default().push(rule))
    };
    for (number, index, form) in WAITS {
        if number == SYS_futex {
            // The other operations have a count in place of the timeout.
            for operation in [
                FUTEX_WAIT,
                FUTEX_WAIT_BITSET,
                FUTEX_LOCK_PI,
                FUTEX_LOCK_PI2,
                FUTEX_WAIT_REQUEUE_PI,
            ] {
                only_if(number, vec![compare(1, MaskedEq(0x7f), operation)?, is_set(index)?])?;
            }
        } else if form == Form::Milliseconds {
            // The comparison has no sign, so the second excludes negative timeouts, which never end.
            let is_positive = SeccompCondition::new(index, Dword, Lt, 1 << 31)?;
            only_if(number, vec![compare(index, Gt, 0)?, is_positive])?;
        } else {
            only_if(number, vec![is_set(index)?])?;
        }
    }
    for (number, index, _) in REFUSED {
        only_if(number, vec![is_set(index)?])?;
    }
    for id in (0..clock::CLOCKS as c_int).filter(|id| clock::VIRTUAL_CLOCKS >> id & 1 == 1) {
        only_if(SYS_clock_gettime, vec![compare(0, Eq, id)?])?;
    }
    for (option, _) in socket_timeouts::OPTIONS {
        for number in [SYS_setsockopt, SYS_getsockopt] {
            only_if(number, vec![compare(1, Eq, SOL_SOCKET)?, compare(2, Eq, option)?])?;
        }
    }
    only_if(SYS_setsockopt, vec![compare(1, Eq, IPPROTO_TCP)?, compare(2, Eq, TCP_NODELAY)?])?;
    only_if(SYS_sendto, vec![is_set(4)?])?;
    SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::Trace(0), TargetArch::x86_64)?
        .try_into()
}

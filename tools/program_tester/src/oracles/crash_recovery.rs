//! After a crash of its holder, the lock is free again in reasonable time.
//!
//! - **Violated** if renewals have let the TTL grow to a multiple of the first, or if it is far longer than any job.
//! - **Held** if the holder was killed with less than that left. The verdict says how much.

use leasehold_history::words::duration;

use super::requirements::{Aim, Program};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{BLOCKED_JOBS, GROWN_TTL, LONGEST_BLOCK, TTL_ROUNDING};
use crate::log::{Events, Micros, NEVER, rounded};
use crate::{Fault, Hazard};

pub(super) struct CrashRecovery;

impl Oracle for CrashRecovery {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::CrashBlocksLock]
    }

    /// A lock without a TTL blocks for ever after a crash, which is reported as `no_ttl` instead.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.has_ttl()
    }

    /// Reports a killed holder whose key blocks the lock for too long. Either the TTL has grown to a multiple of the
    /// first, as when each renewal adds to it, or it is out of all proportion to the job, such as an hour for a job of
    /// a second.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some((lease, killed)) = orphaned_lease(run) else { return Vec::new() };
        let rest = lease.until - killed;
        let job = run.profile.locks[lease.lock].longest(|lease| lease.length);
        let measure = match lease.ttl {
            Some(ttl) if rest > GROWN_TTL.of(ttl) => format!("its first TTL was {}", duration(ttl)),
            _ if rest > LONGEST_BLOCK.max(BLOCKED_JOBS * job) + TTL_ROUNDING => {
                format!("a job takes {}", duration(job))
            }
            _ => return Vec::new(),
        };
        let rest = duration(rest);
        let text =
            format!("after the holder was killed, the lock stays blocked for {rest}; {measure}");
        vec![Violation::new(Hazard::CrashBlocksLock, killed, &lease.key, text)]
    }

    /// Tells the user for how long a crash has blocked the lock, even if that is not long enough for a finding.
    fn remark(&self, _: Hazard, run: &Run<'_>) -> Option<String> {
        let (lease, killed) = orphaned_lease(run)?;
        let rest = duration(rounded(lease.until - killed));
        Some(format!("after a holder was killed, the lock stayed blocked for {rest}"))
    }
}

/// The lease that a killed holder has left behind, and the time of the kill. Returns `None` if that lease had already
/// ended or has no TTL.
fn orphaned_lease<'a>(run: &'a Run<'_>) -> Option<(&'a Lease, Micros)> {
    let (killed, ..) = run.log.faults().find(|(_, fault, _)| *fault == Fault::Kill)?;
    let lease = run.alone()?.ledger.latest(run.log.fired(0)?.1)?;
    // The fault is logged when its request arrives, but that request still runs, and may grant or renew the lease.
    let killed = killed.max(lease.last_grant());
    (killed..NEVER).contains(&lease.until).then_some((lease, killed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_crash_must_not_leave_a_huge_ttl() {
        let case = Case::new(Hazard::CrashBlocksLock);
        case.violated("0 kill acquire#1, 0 acquire ttl=3600000, 10 exit", "a job takes 1s");
        case.violated(
            "0 acquire, 500 kill renew#1, 500 renew ttl=7000, 510 exit",
            "its first TTL was 2s",
        );
        case.held("0 kill acquire#1, 0 acquire ttl=300000, 10 exit");
        case.missed("0 kill acquire#1, 0 acquire futile, 10 exit");
    }
}

//! Decides which of several workers gets each job. They share a queue, so the first to ask would take it.
//!
//! No request is recognised as a fetch. While a copy queues its job, every other worker is *suspended*: its
//! requests wait, as behind a slow network. That includes those to a server of `--via`, which may have the queue.

use super::{Interleaver, Phase};
use crate::Role;
use crate::log::{Admission, Call, Event};
use crate::scheduler::{Decision, Message, Point, RunState};

impl Interleaver {
    /// Suspends each worker whose turn it is not. The leader's turn lasts until the followers are let in,
    /// and theirs until one is denied the lock, and so has its job, or until the first hold ends. Afterwards all
    /// workers must be free to finish their jobs, except that copies which run one after the other go on taking turns.
    pub(super) fn route_jobs(&self, run: &mut RunState) {
        let schedule = &self.copies.schedule;
        for copy in self.copies.all().filter(|_| self.copies.harness().routes_jobs()) {
            let is_suspended = match &self.phase {
                _ if schedule.admission == Admission::Serial => self.copies.latest() != Some(copy),
                _ if self.was_follower_denied => false,
                Phase::Rule(0, hold) => (copy == schedule.leader) == hold.others_admitted.is_some(),
                Phase::Gathering | Phase::Lockstep(_) | Phase::Rule(..) | Phase::Free(_) => false,
            };
            run.suspend_worker(copy, is_suspended);
        }
    }
}

/// What becomes of a request while its worker is suspended, or `None` if it may pass. A renewal
/// passes, so that no lease expires. If the client has given up, the request must not run later, since it could take a
/// job that nobody then does. Giving up on a command that blocks is usual, but any other timeout makes the run void.
pub(super) fn keep_from_job(
    message: &Message<'_>,
    call: &Call,
    run: &mut RunState,
) -> Option<Decision> {
    let may_fetch = message.point == Point::Arrival && call.role != Some(Role::Renew);
    if !may_fetch || !run.copies[message.copy].is_worker_suspended {
        return None;
    } else if !message.has_hung_up {
        return Some(Decision::Hold(run.soon()));
    } else if !call.blocks {
        run.record(message.copy, Event::GaveUp);
    }
    Some(Decision::Reset)
}

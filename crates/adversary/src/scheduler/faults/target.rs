//! How the lock under test shows in messages and steps. If it is opaque, all of them stand for it.

use super::Faults;
use super::admission::Admission;
use crate::log::{Event, Key};
use crate::scheduler::{Message, Outage, RunState};
use crate::{Fault, Role};

/// So many of the latest leases may cover a step.
const OPEN_LEASES: usize = 100;

impl Faults {
    /// Whether the copies wait for each other at this request. Where locks are held together, any attempt will do,
    /// so that a stopped copy holds none. If attempts cannot be told from other requests, any request will.
    pub(super) fn is_attempt(&self, message: &Message<'_>) -> bool {
        let target = self.play.target();
        let mut parts = message.requests.iter().filter_map(|request| request.part);
        target.is_opaque
            || parts.any(|(lock, role)| {
                role == Role::Acquire && (lock == self.play.lock || target.is_concurrent)
            })
    }

    pub(super) fn has_first_got_lock(&self, run: &RunState) -> bool {
        if self.play.target().is_opaque {
            self.copies[0].steps > 0
        } else {
            run.copies[0].ledger.leases_of(self.play.lock).count() > self.play.plan.skip
        }
    }

    /// If an event is a step of work at which a fault is due: the index of that in the plan, and its key.
    pub(super) fn due_at_work(
        &mut self,
        number: usize,
        event: &Event,
        run: &RunState,
    ) -> Option<(usize, Key)> {
        let step = self.recogniser.step(event)?;
        let (play, copy, now) = (&self.play, &mut self.copies[number], run.now());
        copy.last_work = now;
        copy.steps += usize::from(copy.admission != Admission::Starting);
        if copy.admission != Admission::Admitted {
            return None;
        }
        if play.target().is_opaque {
            return copy.cursor.at_work(play, [(&Key::new(), 0)].into_iter(), now);
        }
        let recent = run.copies[number].ledger.leases.iter().rev().take(OPEN_LEASES);
        let held = recent.filter(|lease| {
            lease.lock == play.lock
                && lease.covers(now)
                && play.profile.work.may_belong_to(&step, &lease.key)
        });
        copy.cursor.at_work(play, held.map(|lease| (&lease.key, lease.from)), now)
    }

    /// How a server fails under a fault. Requests on other keys pass where they can, so that work stays visible.
    pub(super) fn outage(&self, fault: Fault, node: usize) -> Option<Outage> {
        let has_data = self.play.profile.data_nodes.contains(&node);
        match (fault, has_data) {
            // Any message may be about the lock.
            (Fault::Partition, _) if self.play.target().is_opaque => Some(Outage::Isolated),
            (Fault::Partition, _) => Some(Outage::Silent { publishes: has_data }),
            (Fault::Outage | Fault::Blackout, _) => Some(Outage::Refuses),
            (Fault::Down, true) => Some(Outage::Resets),
            (Fault::Down, false) => Some(Outage::Down),
            _ => None,
        }
    }
}

//! How the lock under test shows in messages and steps. If the lock is opaque, any message or step may concern it.

use super::Faults;
use super::admission::Admission;
use super::work::Interruption;
use crate::log::{Event, Key};
use crate::scheduler::{Message, Outage, RunState};
use crate::{Fault, Role};

/// So many of the latest leases may cover a step.
const OPEN_LEASES: usize = 100;

impl Faults {
    /// Whether a request is an attempt at which the copies wait for each other. If the lock is held together with
    /// others, an attempt on any lock counts, so that a stopped copy holds none of them. The attempts on an opaque lock
    /// cannot be told from other requests, so there any request counts.
    pub(super) fn is_attempt(&self, message: &Message<'_>) -> bool {
        let target = self.play.target();
        let mut parts = message.requests.iter().filter_map(|request| request.part);
        target.is_opaque
            || parts.any(|(lock, role)| {
                role == Role::Acquire && (lock == self.play.lock || target.is_concurrent)
            })
    }

    /// Whether the first copy has got the lease that the plan is about, which comes after those that it skips. The
    /// leases of an opaque lock cannot be seen, so the copy's first step of work stands in.
    pub(super) fn has_first_got_lock(&self, run: &RunState) -> bool {
        if self.play.target().is_opaque {
            self.copies[0].steps > 0
        } else {
            run.copies[0].ledger.leases_of(self.play.lock).count() > self.play.plan.skip
        }
    }

    /// Counts an event if it is a step of work. If a fault is due at that step, returns the fault's index in the plan
    /// and the key to disturb. Only the steps of an admitted copy under a current lease of the lock under test can
    /// trigger one. For an opaque lock, any step can, and the key is empty.
    pub(super) fn due_at_work(
        &mut self,
        number: usize,
        event: &Event,
        run: &RunState,
    ) -> Option<(usize, Key)> {
        let step = self.recogniser.step(event)?;
        let play = &self.play;
        let copy = &mut self.copies[number];
        let now = run.now();
        copy.last_work = now;
        copy.steps += usize::from(copy.admission != Admission::Starting);
        // A line that is read during a pause was printed before it, and must not begin another.
        if copy.admission != Admission::Admitted
            || copy.interruptions.iter().any(Interruption::is_pause)
        {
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

    /// How a server fails under this fault, or `None` if the fault is no outage. So that work in Redis stays visible, a
    /// partition spares the requests on other keys unless the lock is opaque. A downtime spares them only if the
    /// program also keeps data at the server.
    pub(super) fn outage(&self, fault: Fault, node: usize) -> Option<Outage> {
        let has_data = self.play.profile.data_nodes.contains(&node);
        match (fault, has_data) {
            // Any message may be about an opaque lock, so none can be spared.
            (Fault::Partition, _) if self.play.target().is_opaque => Some(Outage::Isolated),
            (Fault::Partition, _) => Some(Outage::Silent { publishes: has_data }),
            (Fault::Outage | Fault::Blackout | Fault::ShortOutage, _) => Some(Outage::Refuses),
            (Fault::Down, true) => Some(Outage::Resets),
            (Fault::Down, false) => Some(Outage::Down),
            _ => None,
        }
    }
}

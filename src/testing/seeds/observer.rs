//! Follows the requests and leases of all processes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::failure::Problem;
use super::fault::Trigger;
use super::run::Run;
use super::tasks::Owner;
use crate::clock::Clock;
use crate::protocol::Span;
use crate::task::lease_table::LeaseStatus;
use crate::task::publisher::Subscriber;
use crate::{Lease, Loss};

/// When a lock was requested or granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) at_ms: u64,
    pub(super) ttl_ms: u64,
}

/// The client of a process reports to this.
#[derive(Clone)]
pub(crate) struct Observer {
    run: Arc<Run>,
    process: usize,
}

/// A request that is not granted yet.
pub(crate) struct Request<'a> {
    observer: &'a Observer,
    ttl_ms: u64,
}

impl Observer {
    pub(super) fn new(run: &Arc<Run>, process: usize) -> Observer {
        Observer { run: Arc::clone(run), process }
    }

    pub(crate) fn requested(&self, ttl: Span) -> Request<'_> {
        let Observer { ref run, process } = *self;
        let ttl_ms = ttl.unsigned_abs() / 1_000;
        let mut state = run.state();
        let user = state.tasks.current;
        let trigger = Trigger::Request(state.locks.requests.len());
        state.locks.requests.push(Moment { at_ms: run.now_ms(), ttl_ms });
        drop(state);
        if user != Owner::Process(process) {
            run.fail(Problem::ForeignClient { user, process });
        }
        run.trigger(trigger, process);
        Request { observer: self, ttl_ms }
    }
}

impl Request<'_> {
    pub(crate) fn granted(self, lease: &Lease) {
        let Request { observer: Observer { run, process }, ttl_ms } = self;
        let view = LeaseView {
            snapshot: lease.snapshot.clone(),
            clock: lease.shared.clock.clone(),
            ttl_ms,
        };
        let mut state = run.state();
        let locks = &mut state.locks;
        let trigger = Trigger::Grant(locks.grants.len());
        locks.grants.push(Moment { at_ms: run.now_ms(), ttl_ms });
        let earlier = locks.latest.insert((*process, lease.key().to_owned()), view);
        locks.lost_earlier += u64::from(earlier.is_some_and(|lease| lease.is_lost()));
        drop(state);
        run.trigger(trigger, *process);
    }
}

#[derive(Default)]
pub(super) struct Locks {
    pub(super) requests: Vec<Moment>,
    pub(super) grants: Vec<Moment>,
    /// The latest lease of each process and key.
    latest: BTreeMap<(usize, String), LeaseView>,
    lost_earlier: u64,
}

impl Locks {
    pub(super) fn lost(&self) -> u64 {
        self.lost_earlier + self.latest.values().filter(|lease| lease.is_lost()).count() as u64
    }

    /// How long a process can be paused now without making a write late for which it has just checked
    /// its lease. No fixed length would do: after failed renewals, the shortest pause outlasts a lease.
    pub(super) fn harmless_pause_ms(&self, process: usize) -> u64 {
        // A request may be granted without the process having seen it yet.
        let of_requests = self.requests.iter().map(|request| request.ttl_ms / 4);
        let leases = self.latest.iter().filter(|((holder, _), _)| *holder == process);
        of_requests.chain(leases.filter_map(|(_, lease)| lease.spare_ms())).min().unwrap_or(0)
    }
}

/// Unlike a [`Lease`], it does not keep the client running.
struct LeaseView {
    snapshot: Subscriber,
    clock: Clock,
    ttl_ms: u64,
}

impl LeaseView {
    fn status(&self) -> LeaseStatus {
        self.snapshot.read(|snapshot| snapshot.status)
    }

    fn is_lost(&self) -> bool {
        matches!(self.status(), LeaseStatus::Lost(loss) if loss != Loss::Closed)
    }

    /// The time until only a third of the TTL is left; `None` if its holder has given it up.
    fn spare_ms(&self) -> Option<u64> {
        if self.is_lost() {
            // A write may still be under way.
            return Some(0);
        }
        let remaining = self.clock.remaining(self.status().valid_until()?);
        Some((remaining.as_millis() as u64).saturating_sub(self.ttl_ms / 3))
    }
}

//! All leases of a client that are not settled yet, and their deadlines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::defect::Defect;
use crate::error::Loss;
use crate::key::Key;
use crate::protocol::placement::{Placement, Route};
use crate::protocol::{
    Commands, Config, Count, Fencing, Input, Micros, Moment, NodeSet, Span, validity,
};
use crate::report::Reporter;
use crate::task::lease_state::LeaseState;
use crate::task::wait_queue::{RequestId, Waiter};
use crate::token::{Random, Token};
use crate::votes::{Votes, VotesBuilder};

/// Identifies one attempt to acquire a lock within its client. Never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LeaseId(pub(crate) u64);

impl LeaseId {
    /// The id of no lease.
    pub(crate) const NONE: LeaseId = LeaseId(0);
}

/// The state of a request that the task publishes to its handle.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    pub(crate) status: LeaseStatus,
    /// The number of attempts that were made, including the current one.
    pub(crate) attempts: u32,
    /// What the nodes answered in the last failed attempt or renewal.
    pub(crate) votes: Option<Arc<Votes>>,
    /// 0 if the lock has none.
    pub(crate) fencing_token: u64,
    /// The nodes that had not acknowledged the release when it ended: at the time limit, or empty
    /// once a majority had. `None` before.
    pub(crate) unsettled: Option<NodeSet>,
}

impl Snapshot {
    pub(crate) const ACQUIRING: Snapshot = Snapshot {
        status: LeaseStatus::Acquiring,
        attempts: 0,
        votes: None,
        fencing_token: 0,
        unsettled: None,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseStatus {
    /// Waiting, or an attempt is undecided.
    Acquiring,
    /// Held until `valid_until`, unless it is renewed.
    Held {
        valid_until: Micros,
        /// Whether `valid_until` is the end of the maximum hold time.
        at_max_hold: bool,
    },
    /// No longer held; the release has started.
    Releasing,
    NotAcquired(Failure),
    Lost(Loss),
    Released,
    /// The token is a ticket now.
    HandedOver(Token),
}

impl LeaseStatus {
    /// The end of the lease, if it is held.
    pub(crate) fn valid_until(self) -> Option<Micros> {
        match self {
            LeaseStatus::Held { valid_until, .. } => Some(valid_until),
            LeaseStatus::Acquiring
            | LeaseStatus::Releasing
            | LeaseStatus::NotAcquired(_)
            | LeaseStatus::Lost(_)
            | LeaseStatus::Released
            | LeaseStatus::HandedOver(_) => None,
        }
    }

    /// Whether the lease is held at `now`. [`Held`](Self::Held) alone does not say so, because the
    /// client's task may not have run since the lease expired.
    pub(crate) fn is_held(self, now: Micros) -> bool {
        self.valid_until().is_some_and(|until| validity::believed(now, until))
    }

    /// Whether the status cannot change any more.
    pub(crate) fn is_final(self) -> bool {
        match self {
            LeaseStatus::Acquiring | LeaseStatus::Held { .. } | LeaseStatus::Releasing => false,
            LeaseStatus::NotAcquired(_)
            | LeaseStatus::Lost(_)
            | LeaseStatus::Released
            | LeaseStatus::HandedOver(_) => true,
        }
    }
}

/// Why a lock was not acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Every attempt was denied.
    Exhausted,
    /// Only one attempt was allowed, and other requests of this client are ahead.
    Occupied { ahead: usize },
    /// The operating system provided no random bytes for a token.
    NoRandomness(getrandom::Error),
}

/// The result of a requested renewal. The error is `None` if the lease has ended.
pub(crate) type RenewalResult = Result<(), Option<Arc<Votes>>>;

/// Why a lease no longer blocks the wait queue of its key.
pub(crate) enum LeaseEnd {
    /// The attempt was denied. The waiter tries again after `delay`, if at all.
    Denied { waiter: Box<Waiter>, delay: Option<Span> },
    /// The lease was stopped. A `SET` on the same connections would follow its releases.
    Releasing,
    /// The lease was lost, handed over, or released so that other clients can acquire the lock.
    Over,
}

/// What follows the commands of a lease with a fencing token.
pub(crate) struct Counter {
    /// The key of the nodes' counters.
    pub(crate) key: Arc<str>,
    /// The count that they must reach after an extend.
    pub(crate) to_store: Option<Count>,
    /// Whether they must count after an extend instead.
    pub(crate) is_recounting: bool,
}

/// The commands to send after a step of a lease, with their arguments.
pub(crate) struct StepOutput {
    pub(crate) id: LeaseId,
    pub(crate) request: RequestId,
    pub(crate) route: Route,
    pub(crate) key: Key,
    pub(crate) token: Token,
    /// The token that each `SET` must replace, if the lease adopts the lock.
    pub(crate) givers_value: Option<Arc<str>>,
    pub(crate) ttl_ms: u64,
    pub(crate) commands: Commands,
    pub(crate) counter: Option<Counter>,
    /// The end of the minimum hold.
    pub(crate) keep_until: Option<Micros>,
    /// Whether the node has just refused the same extend, so that it must contain the whole script.
    pub(crate) is_repetition: bool,
    /// Set if the wait queue of the key may have to advance.
    pub(crate) end: Option<LeaseEnd>,
}

pub(crate) struct LeaseTable {
    /// Boxed to keep the tree's nodes small: each has room for several leases.
    leases: BTreeMap<LeaseId, Box<LeaseState>>,
    deadlines: BTreeSet<(Micros, LeaseId)>,
    last_id: u64,
    /// How each lease starts to get its fencing token.
    fencing: Fencing,
    defect: Defect,
    pub(crate) random: Random,
    reporter: Reporter,
}

/// The state of the nodes during a step.
pub(crate) struct StepContext<'a> {
    pub(crate) moment: Moment<Micros>,
    /// Nodes where commands of failed connections may still run and cannot be killed.
    pub(crate) unkillable: NodeSet,
    pub(crate) votes: VotesBuilder<'a>,
}

impl LeaseTable {
    pub(crate) fn new(
        random: Random,
        reporter: Reporter,
        fencing: Fencing,
        defect: Defect,
    ) -> LeaseTable {
        let (leases, deadlines) = (BTreeMap::new(), BTreeSet::new());
        LeaseTable { leases, deadlines, last_id: 0, fencing, defect, random, reporter }
    }

    pub(crate) fn insert(&mut self, waiter: Box<Waiter>, placement: Placement) -> LeaseId {
        self.last_id += 1;
        let id = LeaseId(self.last_id);
        self.reporter.recorder.lease(id, waiter.key.display_name(), &waiter.config);
        self.reporter.recorder.placed(id, &placement);
        // For the error message if the caller gives up. Returning false does not wake the caller.
        waiter.handle.update(|snapshot| {
            snapshot.attempts = waiter.attempts.count().saturating_add(1);
            false
        });
        let lease = LeaseState::new(id, waiter, self.fencing, placement, self.defect);
        self.leases.insert(id, Box::new(lease));
        id
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    pub(crate) fn ids(&self) -> Vec<LeaseId> {
        self.leases.keys().copied().collect()
    }

    /// The leases whose first node is `at`.
    pub(crate) fn ids_at(&self, at: usize) -> Vec<LeaseId> {
        let leases = self.leases.values().filter(|lease| lease.placement.shard() == at);
        leases.map(|lease| lease.id).collect()
    }

    /// The position of node 0 of the protocol among the nodes of the client. In a cluster, that is the
    /// shard of the lease, and there are no other nodes. Otherwise it is 0.
    pub(crate) fn first_node(&self, id: LeaseId) -> Option<usize> {
        self.placement(id).map(Placement::shard)
    }

    pub(crate) fn placement(&self, id: LeaseId) -> Option<&Placement> {
        self.leases.get(&id).map(|lease| &lease.placement)
    }

    pub(crate) fn believes(&self, id: LeaseId, now: Micros) -> bool {
        self.leases.get(&id).is_some_and(|lease| lease.managed.lease.believes(now))
    }

    pub(crate) fn placement_mut(&mut self, id: LeaseId) -> Option<&mut Placement> {
        self.leases.get_mut(&id).map(|lease| &mut lease.placement)
    }

    pub(crate) fn key(&self, id: LeaseId) -> Option<&Key> {
        self.leases.get(&id).map(|lease| &lease.key)
    }

    /// See [`LeaseState::redirect`].
    pub(crate) fn redirect(&mut self, id: LeaseId, shard: usize) -> bool {
        self.leases.get_mut(&id).is_some_and(|lease| lease.redirect(shard))
    }

    pub(crate) fn config(&self, id: LeaseId) -> Option<&Config> {
        self.leases.get(&id).map(|lease| &*lease.config)
    }

    /// The lease, if its present round waits for an answer of `node`.
    pub(crate) fn awaiting(&self, id: LeaseId, node: u8) -> Option<&LeaseState> {
        self.leases
            .get(&id)
            .map(|lease| &**lease)
            .filter(|it| it.managed.lease.round().awaits(node))
    }

    /// The token of a lease, and that of its ticket if it has one.
    pub(crate) fn tokens(&self, id: LeaseId) -> Option<(Token, Option<&str>)> {
        self.leases
            .get(&id)
            .map(|lease| (lease.managed.lease.token(), lease.givers_value.as_deref()))
    }

    /// Turns the next stop of the lease into a hand-over.
    pub(crate) fn hand_over_on_stop(&mut self, id: LeaseId) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.managed.lease.hand_over_on_stop();
        }
    }

    /// See [`LeaseState::withdraw`].
    pub(crate) fn withdraw(&mut self, id: LeaseId) -> Option<Box<Waiter>> {
        self.leases.get_mut(&id)?.withdraw()
    }

    /// Whether the lease is held and its key should exist at `node`.
    pub(crate) fn expects_key(&self, id: LeaseId, node: u8, now: Micros) -> bool {
        let machine = self.leases.get(&id).map(|lease| &lease.managed.lease);
        machine.is_some_and(|lease| lease.believes(now) && lease.owed().contains(node))
    }

    /// A time before which [`next_due`](Self::next_due) has nothing to return.
    pub(crate) fn next_deadline(&self) -> Option<Micros> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// The lease whose deadline passed first, if any has.
    pub(crate) fn next_due(&mut self, now: Micros) -> Option<LeaseId> {
        while let Some(&(_, id)) = self.deadlines.first().filter(|(at, _)| *at <= now) {
            let lease = self.leases.get_mut(&id)?;
            if lease.deadline().is_some_and(|at| at <= now) {
                return Some(id);
            }
            self.deadlines.pop_first();
            lease.stored_deadline = None;
            update_deadline(&mut self.deadlines, lease);
        }
        None
    }

    /// Nodes where any lease has an unacknowledged release or a command that may still run.
    pub(crate) fn unsettled(&self) -> NodeSet {
        self.leases
            .values()
            .map(|lease| lease.managed.lease.unsettled())
            .fold(NodeSet::EMPTY, NodeSet::or)
    }

    /// The input for a lease whose deadline has passed.
    pub(crate) fn deadline_input(&self, id: LeaseId, now: Micros) -> Input<Token> {
        self.leases.get(&id).map_or(Input::Tick, |lease| lease.deadline_input(now))
    }

    /// Renews a lease now, or right after the current renewal if there is one.
    pub(crate) fn extend(
        &mut self,
        id: LeaseId,
        now: Micros,
        reply: oneshot::Sender<RenewalResult>,
    ) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.request_renewal(now, reply);
            update_deadline(&mut self.deadlines, lease);
        }
    }

    /// Whether the lease is renewed without a request of the user.
    pub(crate) fn is_renewing(&self, id: LeaseId) -> bool {
        self.leases.get(&id).is_some_and(|lease| lease.config.settings().renew_every.is_some())
    }

    /// Sets or removes the end of a lease's minimum hold.
    pub(crate) fn keep_until(&mut self, id: LeaseId, until: Option<Micros>) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.keep_until = until;
        }
    }

    /// The key of the counters, if the lease has a fencing token.
    pub(crate) fn counter_key(&self, id: LeaseId) -> Option<Arc<str>> {
        Some(self.leases.get(&id)?.counter()?.key)
    }

    /// A node has counted after a `SET` of this lease.
    pub(crate) fn counted(&mut self, id: LeaseId, count: Count) {
        if let Some(fencing) = self.leases.get_mut(&id).and_then(|it| it.managed.fencing.as_mut()) {
            fencing.counted(count);
        }
    }

    /// Marks every held lease as lost, because the client shuts down. Must come before their
    /// releases are sent.
    pub(crate) fn close(&mut self) {
        self.leases.values_mut().for_each(|lease| lease.lose(Loss::Closed, &self.reporter));
    }

    /// Passes one input to one lease, and removes the lease once it is settled.
    ///
    /// If the step ends the lease, its handle knows when this returns. So the releases in the
    /// output are only sent after the holder can see that it no longer holds the lock.
    ///
    /// A lease does not stay in the table because of commands on
    /// [`unkillable`](StepContext::unkillable) nodes once its releases are acknowledged: their
    /// outcome will never be known.
    pub(crate) fn step(
        &mut self,
        id: LeaseId,
        input: Input<Token>,
        context: &StepContext<'_>,
    ) -> Option<StepOutput> {
        let lease = self.leases.get_mut(&id)?;
        let (commands, end) = lease.step(input, context, &mut self.random, &self.reporter);
        let has_output = commands != Commands::default() || end.is_some();
        let output = has_output.then(|| lease.output(commands, end));
        if lease.is_removable(context.unkillable) {
            if let Some(at) = lease.stored_deadline {
                self.deadlines.remove(&(at, id));
            }
            self.leases.remove(&id);
        } else {
            update_deadline(&mut self.deadlines, lease);
        }
        output
    }

    /// The extend to send again after `node` has refused it, if the renewal still waits for that node. Each
    /// node gets it once more at most.
    pub(crate) fn repeat_extend(
        &mut self,
        id: LeaseId,
        node: u8,
        now: Micros,
    ) -> Option<StepOutput> {
        let lease = self.leases.get_mut(&id)?;
        if !lease.managed.lease.awaits_extend(node, now) || lease.repeated_extends.contains(node) {
            return None;
        }
        lease.repeated_extends.insert(node);
        let commands = Commands { extend: NodeSet::only(node), ..Commands::default() };
        Some(StepOutput { is_repetition: true, ..lease.output(commands, None) })
    }

    /// Tells a waiter that it does not get the lock.
    pub(crate) fn reject(&self, waiter: Box<Waiter>, failure: Failure) {
        self.reporter.not_acquired(&waiter, failure);
        waiter.handle.update(|snapshot| {
            snapshot.status = LeaseStatus::NotAcquired(failure);
            true
        });
    }
}

/// Leaves an earlier deadline in place: most leases are released before it, so correcting it later costs
/// less.
fn update_deadline(deadlines: &mut BTreeSet<(Micros, LeaseId)>, lease: &mut LeaseState) {
    let Some(at) = lease.deadline() else { return };
    if let Some(stored) = lease.stored_deadline {
        if stored <= at {
            return;
        }
        deadlines.remove(&(stored, lease.id));
    }
    deadlines.insert((at, lease.id));
    lease.stored_deadline = Some(at);
}

//! One lease of a client: its state machine, its renewal schedule, and the handle to keep informed.

mod denied;
mod snapshot;

use std::sync::Arc;

use tokio::sync::oneshot;

use self::denied::Denied;
use crate::defect::Defect;
use crate::error::Loss;
use crate::key::Key;
use crate::protocol::permissions::Needs;
use crate::protocol::placement::Placement;
use crate::protocol::several_keys::Repairs;
use crate::protocol::{
    Commands, Config, Event, Fencing, Input, Instant, Lease, ManagedLease, Micros, NodeSet, Output,
    Phase, Verdict, validity,
};
use crate::report::Reporter;
use crate::task::lease_table::{
    Counter, LeaseEnd, LeaseId, LeaseStatus, RenewalResult, StepContext, StepOutput,
};
use crate::task::nodes_where;
use crate::task::wait_queue::{RequestId, Waiter};
use crate::token::{Random, Token};
use crate::votes::Votes;

pub(crate) struct LeaseState {
    pub(crate) id: LeaseId,
    pub(crate) managed: ManagedLease<Micros, Token>,
    defect: Defect,
    counter: Option<Arc<str>>,
    /// The giver's token, if the lease has started with a ticket.
    pub(crate) givers_value: Option<Arc<str>>,
    /// The end of the minimum hold.
    pub(crate) keep_until: Option<Micros>,
    pub(crate) key: Key,
    pub(crate) placement: Placement,
    pub(crate) config: Arc<Config>,
    pub(crate) request: RequestId,
    /// The entry of this lease in the table's list of deadlines. The deadline may be later.
    pub(crate) stored_deadline: Option<Micros>,
    /// When the latest round began that a majority has granted.
    pub(crate) last_counted_round: Micros,
    /// `None` after a denied attempt: the waiter then goes on to another attempt.
    waiter: Option<Box<Waiter>>,
    /// The waiter of a denied attempt, until the denial is final.
    denied: Option<Box<Denied>>,
    /// Only used for several keys.
    repairs: Repairs,
    /// Which features the lease needs at a node.
    needs: Needs,
    /// The nodes that have got the extend of the current renewal twice.
    pub(crate) repeated_extends: NodeSet,
    /// Requests for a renewal that has not started.
    queued_extends: Vec<oneshot::Sender<RenewalResult>>,
    /// Requests for the current renewal.
    running_extends: Vec<oneshot::Sender<RenewalResult>>,
}

impl LeaseState {
    pub(crate) fn new(
        id: LeaseId,
        waiter: Box<Waiter>,
        fencing: Fencing,
        placement: Placement,
        defect: Defect,
    ) -> LeaseState {
        let fencing = waiter.counter.is_some().then_some(fencing);
        let mut managed = ManagedLease { fencing, ..ManagedLease::default() };
        if waiter.givers_value.is_some() {
            managed.lease.adopt_on_start();
        }
        let needs = Needs {
            several_keys: matches!(waiter.key, Key::Several(_)),
            adopts: waiter.givers_value.is_some(),
            renews: waiter.config.settings().renew_every.is_some()
                || fencing.is_some_and(|fencing| fencing.needs_renewal(&waiter.config)),
            min_hold: waiter.has_min_hold,
        };
        LeaseState {
            id,
            managed,
            defect,
            counter: waiter.counter.clone(),
            givers_value: waiter.givers_value.clone(),
            keep_until: None,
            key: waiter.key.clone(),
            placement,
            config: Arc::clone(&waiter.config),
            request: waiter.request,
            stored_deadline: None,
            last_counted_round: Micros::default(),
            waiter: Some(waiter),
            denied: None,
            repairs: Repairs::default(),
            needs,
            repeated_extends: NodeSet::EMPTY,
            queued_extends: Vec::new(),
            running_extends: Vec::new(),
        }
    }

    /// The owner of the slot has replied that another shard imports it. Returns whether the lease goes
    /// there; then so does the next attempt.
    pub(crate) fn redirect(&mut self, shard: usize) -> bool {
        let can_follow =
            self.placement.asked(shard, self.counter.is_some(), self.managed.lease.phase());
        if let Some(waiter) = self.waiter.as_mut().filter(|_| can_follow) {
            waiter.redirection = Some(shard);
        }
        can_follow
    }

    /// Whether the lease may store its key again at a server that has lost it. While its slot moves, the key may only
    /// be at the other shard.
    pub(crate) fn may_restore(&self) -> bool {
        self.config.settings().repair && self.placement.owner_elsewhere().is_none()
    }

    /// Takes the request from an undecided attempt that has no ticket. The caller must stop the lease.
    pub(crate) fn withdraw(&mut self) -> Option<Box<Waiter>> {
        if let Some(denied) = self.denied.take_if(|denied| denied.waiter.givers_value.is_none()) {
            return Some(denied.waiter);
        }
        self.waiter.take_if(|waiter| {
            waiter.givers_value.is_none()
                && waiter.handle.read(|snapshot| snapshot.status == LeaseStatus::Acquiring)
        })
    }

    pub(crate) fn counter(&self) -> Option<Counter> {
        let (key, fencing) = (Arc::clone(self.counter.as_ref()?), self.managed.fencing?);
        Some(Counter { key, to_store: fencing.to_store(), is_recounting: fencing.is_recounting() })
    }

    /// The commands of a step, with their arguments.
    pub(crate) fn output(&mut self, commands: Commands, end: Option<LeaseEnd>) -> StepOutput {
        #[cfg(feature = "testing")]
        if let Some(watcher) = self.waiter.as_ref().and_then(|waiter| waiter.handle.watcher()) {
            watcher.sends(commands, self.config.settings().node_timeout);
        }
        let lease = &self.managed.lease;
        StepOutput {
            id: self.id,
            request: self.request,
            route: self.placement.send(commands),
            key: self.key.clone(),
            token: lease.token(),
            givers_value: self.givers_value.as_ref().filter(|_| lease.is_adopting()).cloned(),
            ttl_ms: u64::try_from(validity::key_ttl_ms(self.config.ttl())).unwrap_or(0),
            commands,
            counter: self.counter(),
            keep_until: self.keep_until,
            is_repetition: false,
            end,
        }
    }

    /// When the next step is due.
    pub(crate) fn deadline(&self) -> Option<Micros> {
        match &self.denied {
            Some(denied) => Some(denied.denial.deadline()),
            None => self.defect.deadline(&self.managed),
        }
    }

    pub(crate) fn is_removable(&self, unkillable: NodeSet) -> bool {
        let over = self.managed.lease.phase().is_over();
        let unresolved = self.managed.lease.pending().without(unkillable);
        self.managed.lease.is_settled()
            || over && self.managed.lease.owed().is_empty() && unresolved.is_empty()
    }

    /// Whether the lease has sent its releases, and whether other clients can acquire the lock again.
    fn progress(&self) -> (bool, bool) {
        let lease = &self.managed.lease;
        (lease.phase().sends_releases(), lease.phase().is_over() || lease.is_free(&self.config))
    }

    /// Schedules a renewal for now, or for the end of the current renewal.
    pub(crate) fn request_renewal(&mut self, now: Micros, reply: oneshot::Sender<RenewalResult>) {
        // If the lease has ended, dropping `reply` tells the caller.
        if self.managed.lease.valid_until().is_some() {
            self.queued_extends.push(reply);
            self.schedule_queued_extends(now);
        }
    }

    fn schedule_queued_extends(&mut self, now: Micros) {
        if !self.queued_extends.is_empty() && self.managed.lease.may_renew() {
            self.managed.schedule.renew_now(now);
        }
    }

    /// The input for the state machine when the deadline has passed.
    pub(crate) fn deadline_input(&self, now: Micros) -> Input<Token> {
        self.managed.schedule.input(now)
    }

    /// Runs one step of the state machine and publishes its result.
    pub(crate) fn step(
        &mut self,
        mut input: Input<Token>,
        context: &StepContext<'_>,
        random: &mut Random,
        reporter: &Reporter,
    ) -> (Commands, Option<LeaseEnd>) {
        let (before, now) = (self.progress(), context.moment.now);
        if input == Input::Renew {
            self.running_extends.append(&mut self.queued_extends);
            self.repeated_extends = NodeSet::EMPTY;
        }
        if let Input::Reset { .. } = input {
            self.placement.connection_failed();
        }
        self.repairs.correct(&mut input);
        let LeaseState {
            id, managed, config, repairs, key, needs, defect, last_counted_round, ..
        } = self;
        // The only call of the state machine, so that recordings are complete.
        let call = |lease: &mut Lease<Micros, Token>, input| {
            let transfers = lease.phase() == Phase::Idle && lease.is_adopting()
                || lease.phase() == Phase::Held && lease.is_handing_over();
            let lacking = |needs| nodes_where(context.votes.nodes, |node| node.lacks(needs));
            let moment = needs.restrict(context.moment, config, lease, &input, lacking);
            let output = defect.handle(lease, config, moment, input);
            if let Some(Event::Acquired { began, .. } | Event::Extended { began, .. }) =
                output.event
            {
                *last_counted_round = began;
            }
            reporter.recorder.step(*id, moment, (input, transfers), &output, lease);
            if matches!(key, Key::Several(_)) {
                repairs.sent(output.commands, lease.phase());
            }
            output
        };
        let output = managed.handle(config, now, input, random.next(), call);
        defect.reschedule(&mut managed.schedule, &output);
        let Output { commands, event } = output;
        if let Some(event) = event {
            self.publish(event, context, reporter);
        }
        self.schedule_queued_extends(now);
        self.publish_stop(reporter);
        debug_assert!(
            self.published_end() <= self.managed.lease.valid_until(),
            "a guard believes in its lease for longer than the state machine"
        );
        let end = match self.progress() {
            _ if self.denied.is_some() => self.conclude_denial(&input, context, random, reporter),
            after if after == before => None,
            (_, true) => Some(LeaseEnd::Over),
            (_, false) => Some(LeaseEnd::Releasing),
        };
        (commands, end)
    }

    /// Publishes an event to the handle, the logs, the event stream and the metrics.
    fn publish(&mut self, event: Event<Micros>, context: &StepContext<'_>, reporter: &Reporter) {
        let now = context.moment.now;
        let config = &self.config;
        match event {
            Event::Acquired { valid_until, .. } => {
                self.publish_fencing_token();
                self.publish_held(valid_until);
                let token = self.managed.lease.token();
                reporter.acquired(self.key.display_name(), &token, self.waiter.as_deref(), now);
            }
            Event::Extended { valid_until, .. } => {
                let left = self.published_end().map_or(0, |end| end.since(now));
                self.publish_held(valid_until);
                self.answer_extends(|| Ok(()));
                let valid_for = valid_until.since(now);
                reporter.extended(self.key.display_name(), self.request, left, valid_for);
            }
            Event::Denied(round) => self.begin_denial(round, now),
            Event::RenewalFailed(round) => {
                let votes = context.votes.renewal(config, &round, self.needs.of_renewal());
                self.renewal_failed(votes, reporter);
            }
            Event::Lost { cause, round } => {
                // A renewal that the end of the lease has cut short says less than one that failed.
                let is_cut_short = round.verdict(config.quorum()) == Verdict::Pending;
                let keeps_earlier_votes = is_cut_short && self.published_votes().is_some();
                if round.is_open() && !keeps_earlier_votes {
                    self.publish_votes(Some(context.votes.renewal(
                        config,
                        &round,
                        self.needs.of_renewal(),
                    )));
                }
                self.lose(cause.into(), reporter);
            }
            Event::Released { .. } if self.managed.lease.is_handed_over() => {
                self.publish_status(LeaseStatus::HandedOver(self.managed.lease.token()));
                reporter.handed_over(self.key.display_name(), self.request);
            }
            // The release itself was reported when the lock became free, if it did.
            Event::Released { unsettled } if !unsettled.is_empty() => {
                self.publish_released(unsettled);
                if self.is_released() {
                    reporter.unsettled(self.key.display_name(), self.request, unsettled);
                }
            }
            Event::Released { .. } => {}
        }
    }

    /// The lease is still held. Its end may even have moved, if the renewal only left less than the
    /// minimum validity.
    fn renewal_failed(&mut self, votes: Arc<Votes>, reporter: &Reporter) {
        let end = self.managed.lease.valid_until();
        if let Some(end) = end.filter(|end| Some(*end) != self.published_end()) {
            self.publish_held(end);
        }
        self.publish_votes(Some(Arc::clone(&votes)));
        self.answer_extends(|| Err(Some(Arc::clone(&votes))));
        reporter.renewal_failed(self.key.display_name(), self.request, &votes);
    }

    /// Publishes the end of a lease that was not released.
    pub(crate) fn lose(&mut self, loss: Loss, reporter: &Reporter) {
        let held = self.managed.lease.valid_until().is_some()
            || self.published_end().is_some()
            || self.managed.lease.is_handing_over();
        if held && self.publish_status(LeaseStatus::Lost(loss)) {
            let votes = self.published_votes();
            reporter.lost(self.key.display_name(), self.request, loss, votes.as_ref());
        }
        self.queued_extends.clear();
        self.answer_extends(|| Err(None));
    }

    /// Answers the requests for the current renewal.
    fn answer_extends(&mut self, result: impl Fn() -> RenewalResult) {
        for reply in self.running_extends.drain(..) {
            // The caller may have stopped waiting.
            let _ = reply.send(result());
        }
    }
}

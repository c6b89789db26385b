//! Finds the root [`Cause`] of each "lock already taken" error and each lost lease.
//!
//! The tracker follows every value at every node, and every renewal from sending to result. The
//! cause of a denied renewal follows from the answers that the client received: what had happened
//! to the lease's value at each node, and who held the key instead. A single missing node can cost
//! the quorum, so the first cause that fits is chosen, in the order of `docs/internals/root-causes.md`. The cause
//! of an expired lease is whatever kept its renewals from succeeding: the client itself, or the
//! nodes.

use leasehold_protocol::{Answer, Command, LossCause, NodeSet, Round, Span};
use leasehold_world::{Effects, Executed, Observer, Report, Scope, Step, Value, World, WorldTime};

use crate::cause::Cause;
use crate::options::MAX_NODES;
use crate::stats::ReportKind;

/// What happened to a value at a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum KeyState {
    #[default]
    NeverStored,
    Stored,
    /// The lease's own release deleted it. Also used if it was gone before the release ran, unless
    /// another client had taken its place.
    Released,
    /// The clean-up of a failed try or renewal deleted it, before the stop had sent its release.
    CleanedUp,
    Expired,
    /// It expired, but would not have if the node's clock had stayed within the drift allowance.
    ExpiredEarly,
    /// The node lost its data.
    Lost,
    /// The release of another lease deleted it.
    Deleted,
}

/// The history of a value at a node.
#[derive(Clone, Copy, Debug, Default)]
struct KeyHistory {
    state: KeyState,
    /// Whether its release has run since it was last stored, even if it found nothing.
    released: bool,
    /// When it was last set or extended, on the clock of its client.
    stored_at: Span,
}

/// Who held the key where a renewal was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    /// No client, or an earlier lease of the same client that is already over.
    Nobody,
    /// A later lease of the same client.
    OwnNext,
    /// Another client.
    Another,
}

/// The execution of a renewal at a node that did not store the lease's value.
#[derive(Clone, Copy, Debug)]
struct Denial {
    /// The value that the node stored instead.
    found: Value,
    /// What had happened to the lease's value there.
    state: KeyState,
    /// Whether the client has received the answer.
    received: bool,
}

impl Denial {
    fn holder(&self, own: Value) -> Holder {
        if self.found.is_none() {
            Holder::Nobody
        } else if self.found.client() != own.client() {
            Holder::Another
        } else if self.found.generation() > own.generation() {
            Holder::OwnNext
        } else {
            Holder::Nobody
        }
    }

    /// Whether this denial alone would prove `cause`.
    fn proves(&self, cause: Cause, own: Value) -> bool {
        let another = self.holder(own) == Holder::Another;
        match cause {
            Cause::NodeLostState => self.state == KeyState::Lost,
            Cause::NodeClockAhead => self.state == KeyState::ExpiredEarly,
            Cause::DeletedByAnother => self.state == KeyState::Deleted,
            Cause::OwnNextLease => self.holder(own) == Holder::OwnNext,
            Cause::TakenByAnother => self.state == KeyState::Expired && another,
            Cause::RealContention => another,
            Cause::StrayRenewalAfterRelease => self.state == KeyState::Released,
            Cause::ExpiredNobodyHolds => self.state == KeyState::Expired,
            Cause::LateOrRepeatedCommand => {
                matches!(
                    self.state,
                    KeyState::Released | KeyState::CleanedUp | KeyState::NeverStored
                )
            }
        }
    }
}

/// The current or most recent renewal of a client.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Renewal {
    /// The value of the lease.
    pub(crate) value: Value,
    /// The nodes it was sent to.
    sent_to: NodeSet,
    /// Whether it was sent after the stop.
    after_stop: bool,
    /// Whether it was sent after the last successful acquisition or renewal.
    after_last_success: bool,
    /// The nodes that extended the lease and whose answer the client has received.
    pub(crate) extended_at: NodeSet,
    denials: [Option<Denial>; MAX_NODES],
}

impl Renewal {
    /// The denials that the client has received, with their nodes.
    fn received_denials(&self) -> impl Iterator<Item = (u8, &Denial)> + Clone {
        let denials = self.denials.iter().zip(0..);
        denials.filter_map(|(denial, n)| denial.as_ref().filter(|it| it.received).map(|it| (n, it)))
    }

    /// Whether a node has denied it because the lease's own release had run there.
    pub(crate) fn was_denied_after_release(&self) -> bool {
        self.received_denials().any(|(_, denial)| denial.state == KeyState::Released)
    }

    /// Returns why it was denied.
    fn cause(&self) -> Cause {
        let denials = || self.received_denials().map(|(_, denial)| denial);
        let in_state = |state: KeyState| denials().any(|denial| denial.state == state);
        let held_by = |holder| denials().any(|denial| denial.holder(self.value) == holder);
        if in_state(KeyState::Lost) {
            Cause::NodeLostState
        } else if in_state(KeyState::ExpiredEarly) {
            Cause::NodeClockAhead
        } else if in_state(KeyState::Deleted) {
            Cause::DeletedByAnother
        } else if held_by(Holder::OwnNext) {
            Cause::OwnNextLease
        } else if denials().any(|denial| denial.proves(Cause::TakenByAnother, self.value)) {
            Cause::TakenByAnother
        } else if held_by(Holder::Another) {
            Cause::RealContention
        } else if in_state(KeyState::Released) && self.after_stop {
            Cause::StrayRenewalAfterRelease
        } else if in_state(KeyState::Expired)
            && !in_state(KeyState::Released)
            && !in_state(KeyState::CleanedUp)
        {
            Cause::ExpiredNobodyHolds
        } else {
            Cause::LateOrRepeatedCommand
        }
    }
}

/// A "lock already taken" error or a lost lease, with its root cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The client that reported it to its user.
    pub(crate) client: u8,
    pub(crate) report: ReportKind,
    pub(crate) cause: Cause,
}

/// Follows a run, live or replayed.
#[derive(Clone, Debug, Default)]
pub(crate) struct CauseTracker {
    /// The value that each node stored after the last step.
    keys: [Value; MAX_NODES],
    clients: Vec<TrackedClient>,
    /// What was reported in the last step.
    failures: Vec<Failure>,
}

#[derive(Clone, Copy, Debug, Default)]
struct TrackedClient {
    /// For each node, the histories of the current and the previous lease's values.
    histories: [[KeyHistory; 2]; MAX_NODES],
    renewal: Renewal,
    /// Whether it was paused when it should have acted, and has not completed a renewal since.
    was_paused: bool,
    /// Whether its lease can still be lost, or its renewal can still fail.
    may_fail: bool,
}

impl Observer for CauseTracker {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        self.clients.resize(scope.clients(), TrackedClient::default());
        self.failures.clear();
        match *step {
            Step::Advance { .. } => self.record_missing_keys(world, KeyState::Expired),
            Step::Run { node, .. } | Step::MeetRival { node, .. } => {
                if matches!(step, Step::MeetRival { .. }) {
                    self.keys[usize::from(node)] = Value::RIVAL;
                }
                if let Some(executed) = effects.executed {
                    self.record_execution(world, scope, executed);
                }
            }
            Step::Promote(_) => self.record_missing_keys(world, KeyState::Lost),
            Step::Crash { .. } | Step::FailOver(_) => {
                self.record_missing_keys(world, KeyState::Lost);
                self.record_crash(world, scope);
            }
            Step::Start(client) | Step::Adopt(client) => {
                let present = usize::from(world.clients[usize::from(client)].generation % 2);
                let tracked = &mut self.clients[usize::from(client)];
                tracked
                    .histories
                    .iter_mut()
                    .for_each(|histories| histories[present] = KeyHistory::default());
                tracked.was_paused = false;
            }
            Step::Resume(client) => {
                let late = world.clients[usize::from(client)].is_urgent(scope);
                self.clients[usize::from(client)].was_paused |= late;
            }
            Step::Reply { client, node, .. } => {
                if let Some((Command::Extend, answer)) = effects.heard {
                    self.record_answer(client, node, answer);
                }
            }
            Step::Tick(client) | Step::Task(client, _) => {
                if !effects.sent.extend.is_empty() {
                    self.record_renewal(world, client, effects.sent.extend);
                }
            }
            Step::Stop(_)
            | Step::HandOver(_)
            | Step::Reset { .. }
            | Step::Connect { .. }
            | Step::Stall(_)
            | Step::Pause(_)
            | Step::Restart(_)
            | Step::Follow { .. }
            | Step::Replicate(_)
            | Step::Resend { .. }
            | Step::Refuse { .. }
            | Step::LoseScripts(_)
            | Step::LoadScripts(_)
            | Step::Heal(_) => {}
        }
        if let Some(client) = step.client() {
            if let Some(report) = &effects.report {
                self.record_report(world, client, report);
            }
            self.clients[usize::from(client)].may_fail = may_report_failure(world, client);
        }
    }
}

impl CauseTracker {
    /// The errors and lost leases reported in the last step.
    pub(crate) fn failures(&self) -> &[Failure] {
        &self.failures
    }

    // ---- values at nodes ---------------------------------------------------------------------

    /// Returns the history of a value. Only the last two leases of a client are tracked.
    fn history<I, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        node: usize,
        value: Value,
    ) -> Option<&mut KeyHistory> {
        let c = usize::from(value.client());
        let present = world.clients.get(c)?.generation;
        let tracked = present - value.generation().min(present) < 2;
        tracked.then(|| &mut self.clients[c].histories[node][usize::from(value.generation() % 2)])
    }

    /// Records keys that disappeared without a command.
    fn record_missing_keys<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        state: KeyState,
    ) {
        for n in 0..N {
            let (before, now) = (self.keys[n], world.nodes[n].key);
            if before != now {
                self.keys[n] = now;
                if let Some(history) = self.history(world, n, before) {
                    history.state = state;
                }
            }
        }
    }

    fn record_execution<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        executed: Executed,
    ) {
        let Executed { client, node, command, value, answer, .. } = executed;
        let (c, n) = (usize::from(client), usize::from(node));
        let found = std::mem::replace(&mut self.keys[n], world.nodes[n].key);
        if found != value && !found.is_none() && self.keys[n].is_none() {
            // Only a release that doesn't compare values does this.
            if let Some(history) = self.history(world, n, found) {
                history.state = KeyState::Deleted;
            }
        }
        let now = world.clients[c].now.offset();
        let is_before_release = world.clients[c].value(client) == value
            && world.clients[c].task_client().is_some_and(|tasks| !tasks.has_released());
        let Some(history) = self.history(world, n, value) else { return };
        match command {
            Command::Release if is_before_release => {
                if history.state == KeyState::Stored {
                    history.state = KeyState::CleanedUp;
                }
            }
            Command::Release => {
                history.released = true;
                if history.state == KeyState::Stored {
                    history.state = KeyState::Released;
                }
            }
            Command::Extend if answer.denies() => {
                // Whether the key expired early depends on when the renewal needed it: a key that
                // would be gone by now in any case has not.
                let config = scope.config_of(client);
                let lived = now - history.stored_at;
                let early =
                    history.state == KeyState::Expired && lived + config.drift() < config.ttl();
                let taken = !found.is_none() && found.client() != client;
                let state = match (history.released && !taken, early) {
                    (true, _) => KeyState::Released,
                    (false, true) => KeyState::ExpiredEarly,
                    (false, false) => history.state,
                };
                let renewal = &mut self.clients[c].renewal;
                if value == renewal.value && renewal.sent_to.contains(node) {
                    renewal.denials[n] = Some(Denial { found, state, received: false });
                }
            }
            Command::Set | Command::Extend if answer.succeeded() => {
                *history = KeyHistory { state: KeyState::Stored, released: false, stored_at: now };
            }
            Command::Set | Command::Extend | Command::Kill => {}
        }
    }

    // ---- renewals ----------------------------------------------------------------------------

    fn record_renewal<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        client: u8,
        sent_to: NodeSet,
    ) {
        let sender = &world.clients[usize::from(client)];
        self.clients[usize::from(client)].renewal = Renewal {
            value: sender.value(client),
            sent_to,
            after_stop: sender.stopped(),
            after_last_success: true,
            ..Renewal::default()
        };
    }

    fn record_answer(&mut self, client: u8, node: u8, answer: Answer) {
        let renewal = &mut self.clients[usize::from(client)].renewal;
        // Ignore the answer to an earlier renewal.
        if answer == Answer::Done && renewal.sent_to.contains(node) {
            renewal.extended_at.insert(node);
        } else if let Some(denial) = &mut renewal.denials[usize::from(node)] {
            denial.received = true;
        }
    }

    fn record_report<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        client: u8,
        report: &Report<I>,
    ) {
        let c = usize::from(client);
        let kind = ReportKind::of(report);
        if matches!(kind, ReportKind::Acquired | ReportKind::Extended) {
            self.clients[c].renewal.after_last_success = false;
            self.clients[c].was_paused = false;
        } else if kind == ReportKind::RenewalFailed {
            if !self.clients[c].renewal.after_last_success {
                // The renewal failed without being sent, because no node was available.
                self.record_renewal(world, client, NodeSet::EMPTY);
            }
            self.clients[c].was_paused = false;
        } else if kind.is_loss() || kind == ReportKind::AlreadyTaken {
            self.record_failure(world, client, kind);
        }
    }

    /// Handles a crash. It may end the renewals of several clients, but the effects only hold the
    /// last report. So this derives each client's report from the answers that it has received.
    fn record_crash<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
    ) {
        for client in 0..scope.clients() as u8 {
            let c = usize::from(client);
            let before =
                std::mem::replace(&mut self.clients[c].may_fail, may_report_failure(world, client));
            if !before || self.clients[c].may_fail {
                continue;
            }
            let nodes = scope.config.nodes();
            let mut round = Round::<I>::begin(I::default(), nodes, NodeSet::all(nodes));
            for (node, denial) in self.clients[c].renewal.received_denials() {
                let nobody = denial.found.is_none();
                round.count(node, if nobody { Answer::Missing } else { Answer::Foreign });
            }
            let disproved = round.rules_out_quorum(nodes, scope.config_of(0).quorum());
            let taken = !round.tally.foreign.is_empty();
            match world.clients[c].leasehold() {
                Some(_) if world.clients[c].lost() => {
                    let cause = match (disproved, taken) {
                        (false, _) => LossCause::Expired,
                        (true, false) => LossCause::Gone,
                        (true, true) => LossCause::Taken,
                    };
                    self.record_failure(world, client, ReportKind::of(&Report::<I>::Lost(cause)));
                }
                None if disproved => {
                    self.record_failure(world, client, ReportKind::AlreadyTaken);
                }
                Some(_) | None => {}
            }
        }
    }

    // ---- causes ------------------------------------------------------------------------------

    fn record_failure<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        client: u8,
        report: ReportKind,
    ) {
        let cause = if report == ReportKind::LostExpired {
            self.cause_of_expiry(world, client)
        } else {
            self.clients[usize::from(client)].renewal.cause()
        };
        self.failures.push(Failure { client, report, cause });
    }

    /// Returns why the lease of `client` expired before a renewal succeeded.
    fn cause_of_expiry<I: WorldTime, const N: usize, const C: usize>(
        &self,
        world: &World<I, N, C>,
        client: u8,
    ) -> Cause {
        if self.caused_by_client(world, client) {
            let mut others = (0..C as u8).zip(&world.clients).filter(|(c, _)| *c != client);
            return if others.any(|(_, other)| other.believes()) {
                Cause::TakenByAnother
            } else {
                Cause::ExpiredNobodyHolds
            };
        }
        let renewal = &self.clients[usize::from(client)].renewal;
        let in_state =
            |state: KeyState| renewal.received_denials().any(|(_, denial)| denial.state == state);
        if self.node_lost_the_lease(world, client) {
            Cause::NodeLostState
        } else if in_state(KeyState::ExpiredEarly) {
            Cause::NodeClockAhead
        } else if in_state(KeyState::Deleted) {
            Cause::DeletedByAnother
        } else {
            Cause::LateOrRepeatedCommand
        }
    }

    /// Whether the client itself is the reason that no renewal has succeeded: it has not started
    /// one, or it was paused when a renewal was due or its answers arrived.
    pub(crate) fn caused_by_client<I: WorldTime, const N: usize, const C: usize>(
        &self,
        world: &World<I, N, C>,
        client: u8,
    ) -> bool {
        let c = usize::from(client);
        !self.clients[c].renewal.after_last_success
            || self.clients[c].was_paused
            || world.clients[c].paused
    }

    /// Whether a node failed to extend the lease of `client` because it lost its data, or because
    /// the restart guard excludes it since it may have.
    fn node_lost_the_lease<I: WorldTime, const N: usize, const C: usize>(
        &self,
        world: &World<I, N, C>,
        client: u8,
    ) -> bool {
        let c = usize::from(client);
        let lease = &world.clients[c];
        (0..N as u8).filter(|&n| !self.clients[c].renewal.extended_at.contains(n)).any(|node| {
            let n = usize::from(node);
            let history = &self.clients[c].histories[n][usize::from(lease.generation % 2)];
            history.state == KeyState::Lost || lease.now < world.guarded_until[c][n]
        })
    }

    /// The current or most recent renewal of a client.
    pub(crate) fn renewal(&self, client: u8) -> &Renewal {
        &self.clients[usize::from(client)].renewal
    }

    /// Returns the nodes whose denials prove `cause`, but no more than were needed to deny the
    /// renewal.
    pub(crate) fn denying_nodes(&self, scope: &Scope, client: u8, cause: Cause) -> NodeSet {
        let renewal = self.renewal(client);
        let nodes = scope.config.nodes();
        let enough = usize::from(nodes - scope.config_of(0).quorum() + 1);
        let proves =
            renewal.received_denials().filter(|(_, denial)| denial.proves(cause, renewal.value));
        let mut denying_nodes = NodeSet::EMPTY;
        proves.take(enough).for_each(|(node, _)| denying_nodes.insert(node));
        denying_nodes
    }
}

/// Whether `client` can still report a lost lease or a "lock already taken" error.
fn may_report_failure<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    client: u8,
) -> bool {
    let client = &world.clients[usize::from(client)];
    if client.leasehold().is_some() { client.may_believe() } else { client.renewing() }
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use super::*;

    const OWN: fn() -> Value = || Value::new(0, 2);

    fn denial(found: Value, state: KeyState) -> Option<Denial> {
        Some(Denial { found, state, received: true })
    }

    fn cause_of(first: [Option<Denial>; 3], after_stop: bool) -> Cause {
        let mut renewal = Renewal { value: OWN(), after_stop, ..Renewal::default() };
        renewal.denials[..3].copy_from_slice(&first);
        let cause = renewal.cause();
        let proves = |(_, denial): (u8, &Denial)| denial.proves(cause, OWN());
        assert!(renewal.received_denials().any(proves), "{cause:?} is not proved by any denial");
        cause
    }

    #[test]
    fn every_cause_is_recognized() {
        let (nobody, other, next) = (Value::NONE, Value::new(1, 1), Value::new(0, 3));
        let cases = [
            (nobody, KeyState::Released, true, Cause::StrayRenewalAfterRelease),
            (next, KeyState::Released, true, Cause::OwnNextLease),
            (next, KeyState::Released, false, Cause::OwnNextLease),
            (other, KeyState::Released, true, Cause::RealContention),
            (other, KeyState::Expired, false, Cause::TakenByAnother),
            (nobody, KeyState::Expired, false, Cause::ExpiredNobodyHolds),
            (Value::new(0, 1), KeyState::Expired, false, Cause::ExpiredNobodyHolds),
            (nobody, KeyState::Lost, false, Cause::NodeLostState),
            (other, KeyState::Lost, false, Cause::NodeLostState),
            (nobody, KeyState::ExpiredEarly, false, Cause::NodeClockAhead),
            (nobody, KeyState::Released, false, Cause::LateOrRepeatedCommand),
            (nobody, KeyState::NeverStored, false, Cause::LateOrRepeatedCommand),
            (other, KeyState::NeverStored, false, Cause::RealContention),
            (nobody, KeyState::Deleted, false, Cause::DeletedByAnother),
        ];
        for (found, state, after_stop, wanted) in cases {
            let denials = [None, denial(found, state), None];
            assert_eq!(cause_of(denials, after_stop), wanted, "{found:?} {state:?}");
        }
        let seen = |cause| cases.iter().any(|case| case.3 == cause);
        assert!(Cause::VARIANTS.iter().copied().all(seen));
    }

    #[test]
    fn answers_that_were_not_received_are_ignored() {
        let not_received = Denial { found: Value::NONE, state: KeyState::Lost, received: false };
        let denials = [Some(not_received), denial(Value::NONE, KeyState::Expired), None];
        assert_eq!(cause_of(denials, false), Cause::ExpiredNobodyHolds);
    }

    #[test]
    fn lost_data_takes_precedence_over_expiry() {
        let denials =
            [denial(Value::NONE, KeyState::Expired), denial(Value::NONE, KeyState::Lost), None];
        assert_eq!(cause_of(denials, false), Cause::NodeLostState);
    }
}

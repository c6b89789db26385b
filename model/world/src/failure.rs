//! Names the failure behind a violated property, as all commands name it.

use std::collections::BTreeMap;

use leasehold_failures::LockFailure;
use leasehold_protocol::{Command, Span};

use crate::effects::{Effects, Executed};
use crate::message::Value;
use crate::properties::Property;
use crate::replay::{Observer, observe};
use crate::scope::Scope;
use crate::step::{Step, TaskMove};
use crate::time::WorldTime;
use crate::trace::Trace;
use crate::world::World;

impl Property {
    /// The failure that any violation of this property is. [`failure_of`] can be more precise.
    pub fn failure(self) -> LockFailure {
        self.failures()[0]
    }

    /// That failure, and then the more precise ones.
    pub fn failures(self) -> &'static [LockFailure] {
        use LockFailure::*;
        match self {
            Property::WindowExclusion => &[TwoHolders],
            Property::ValidityBacked => &[HeldWithoutMajority],
            Property::Continuity => &[HolderInBetween],
            Property::NoRenewalAfterStop => &[RenewalAfterStop],
            Property::OrderAtNode => &[ReleaseOvertakesRenewal],
            Property::NothingReportedAfter => &[ReportAfterStop],
            Property::NoOrphan => &[AcquiredAfterOwnRelease],
            Property::NoZombie => &[RenewalRecreatesKey],
            Property::NoLeftover => &[KeyLeft],
            Property::Residue => &[KeyOutlivesTtl, NoTtl],
            Property::OwnKeysOnly => {
                &[ChangedAnothersLock, DeletedByAnothersRelease, RenewsAnothersLock]
            }
            Property::TrueCause => &[FalseLockTaken],
            Property::NoStrayMessage | Property::NoRevival => &[RenewalAfterOwnRelease],
            Property::LossTold => &[LossReportedLate],
            Property::BoundedRelease => &[SlowRelease],
            Property::BoundedAcquire => &[SlowAcquisition],
            Property::ReleasesSent => &[ReleaseNotSent],
            Property::RenewalsRetried => &[RenewerDies],
            Property::TrueReports => &[FalseReleaseReport],
            Property::RoomForMessages => &[ModelTooSmall],
            Property::StopEnds => &[StopDeadlocks],
            Property::BoundedStop => &[StopWithoutTimeout],
            Property::Contract => &[ContractBroken],
            Property::Claimed => &[OpenToOthers],
            Property::ClosedStaysEmpty => &[RestartNotGuarded],
            Property::QuietHandOver => &[WriteAfterHandOver],
            Property::AdoptedOnce => &[AdoptedTwice],
            Property::Succession => &[HolderBeforeAdopter],
            Property::WorkExclusion => &[WorksAfterExpiry, WorksAfterPause],
            Property::TimelyGrant => &[StartsAfterExpiry],
            Property::CallsEnd => &[HangsOnTiedVote],
            Property::NoAbandonedRenewer | Property::RenewerEnds => &[RenewerNeverStops],
            Property::Recovery => &[NeverRecovers],
            Property::TimelyRecovery => &[RecoversLate],
            Property::MajoritySuffices => &[WaitsForAllNodes],
        }
    }

    /// Whether a violation harms nobody by itself. Where one leads to harm, that violates another
    /// property.
    pub fn is_intermediate(self) -> bool {
        matches!(
            self,
            Property::NoRenewalAfterStop
                | Property::OrderAtNode
                | Property::NothingReportedAfter
                | Property::NoLeftover
        )
    }

    /// Whether it says that a lock has one holder.
    pub fn is_exclusion(self) -> bool {
        matches!(self, Property::WindowExclusion | Property::ValidityBacked | Property::Continuity)
    }
}

/// A violation, in the words that all commands share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Named {
    pub failure: LockFailure,
    /// If a holder has lost its key without noticing: how, if the trace shows that.
    pub cause: Option<LockFailure>,
}

impl Named {
    /// All that can be a cause.
    pub const CAUSES: [LockFailure; 6] = [
        LockFailure::ClockJumped,
        LockFailure::DeletedByAnothersRelease,
        LockFailure::DeletedByLateCleanup,
        LockFailure::ReleasedByFailedRenewal,
        LockFailure::RenewsAnothersLock,
        LockFailure::RestartedEmpty,
    ];

    /// What is known about a violation in `scope` without a trace.
    pub fn in_scope(property: Property, scope: &Scope) -> Named {
        let lacks_ttl = property == Property::Residue && scope.tasks().calls.sets_ttl_separately;
        let failure = if lacks_ttl { LockFailure::NoTtl } else { property.failure() };
        Named { failure, cause: None }
    }

    /// The failure to fix.
    pub fn root(self) -> LockFailure {
        self.cause.unwrap_or(self.failure)
    }

    pub fn remedy(self) -> &'static str {
        self.root().remedy()
    }

    /// The sentences for the failure and its cause, each with its identifier.
    pub fn labelled(self) -> String {
        let cause = self.cause.map(|cause| format!(" Cause: {}", cause.labelled()));
        self.failure.labelled() + &cause.unwrap_or_default()
    }
}

/// Names the first violation of `property` in `trace`.
pub fn failure_of(property: Property, trace: &Trace) -> Named {
    let general = Named::in_scope(property, &trace.scope);
    if !property.is_exclusion()
        && !matches!(property, Property::OwnKeysOnly | Property::WorkExclusion)
    {
        return general;
    }
    let mut witness = Witness { property, keys: Vec::new(), leases: Vec::new(), named: None };
    // An invalid step after the violation does not change it.
    observe(trace, &mut witness).ok();
    witness.named.unwrap_or(general)
}

/// Whether the failure of `trace` comes from a silent minority, or from one server that loses its data or gives an
/// error. Readers trust a majority to survive that, so only a trace with all servers convinces them.
pub fn is_due_to_one_server(trace: &Trace) -> bool {
    let cause = trace.breaks.and_then(|property| failure_of(property, trace).cause);
    let releases_on_error = trace.scope.tasks().calls.extend_error_releases;
    trace.breaks == Some(Property::MajoritySuffices)
        || cause == Some(LockFailure::RestartedEmpty)
        || cause == Some(LockFailure::ReleasedByFailedRenewal) && releases_on_error
}

/// Follows a trace up to the first violation of a property.
struct Witness {
    property: Property,
    /// What each node stored before the step.
    keys: Vec<Value>,
    /// The current lease of each client.
    leases: Vec<Lease>,
    named: Option<Named>,
}

#[derive(Clone, Default)]
struct Lease {
    /// The nodes at which it lacks its key for another reason than time or its own final release.
    damage: Vec<(usize, LockFailure)>,
    /// What it means if its own release deletes its key before it is stopped.
    early_release: Option<LockFailure>,
    /// Until when the key of each node must last, on the client's clock.
    lasts_until: BTreeMap<usize, Span>,
    has_renewed: bool,
    was_paused: bool,
}

impl Observer for Witness {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        if self.named.is_some() {
            return;
        }
        self.keys.resize(N, Value::NONE);
        self.leases.resize(C, Lease::default());
        self.follow_client(scope, step, effects);
        for node in 0..N {
            self.follow_node(world, scope, node, step, effects.executed);
        }
        if !self.property.holds(world, scope) {
            self.named = Some(self.name(world, scope, effects.executed));
        }
    }
}

impl Witness {
    fn follow_client<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        if matches!(step, Step::Crash { .. }) && scope.tasks().calls.extend_error_releases {
            // The error reaches every client whose renewal is under way.
            let renewed = self.leases.iter_mut().filter(|lease| lease.has_renewed);
            for lease in renewed.filter(|_| !effects.sent.release.is_empty()) {
                lease.early_release = Some(LockFailure::ReleasedByFailedRenewal);
            }
        }
        let Some(client) = step.client() else { return };
        let lease = &mut self.leases[usize::from(client)];
        let calls = &scope.tasks().calls;
        if matches!(step, Step::Start(_) | Step::Adopt(_)) {
            *lease = Lease::default();
        } else if matches!(step, Step::Pause(_)) {
            lease.was_paused = true;
        } else if matches!(step, Step::Task(_, TaskMove::Retry)) {
            // A clean-up that has run by now was in time.
            lease.damage.clear();
            lease.early_release = Some(LockFailure::DeletedByLateCleanup);
        } else if calls.renewal_may_release()
            && lease.has_renewed
            && !effects.sent.release.is_empty()
        {
            // Work that rests during a renewal is harmed by its clean-up only if another try succeeds.
            lease.early_release = Some(if calls.suspends_work && calls.retries_renewal {
                LockFailure::DeletedByLateCleanup
            } else {
                LockFailure::ReleasedByFailedRenewal
            });
        }
        lease.has_renewed |= !effects.sent.extend.is_empty();
    }

    fn follow_node<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        node: usize,
        step: &Step<I, N, C>,
        executed: Option<Executed>,
    ) {
        let now = world.nodes[node].key;
        let before = std::mem::replace(&mut self.keys[node], now);
        let executed = executed.filter(|executed| usize::from(executed.node) == node);
        let value_of = |command| {
            executed
                .filter(|run| run.command == command && run.answer.succeeded())
                .map(|run| run.value)
        };
        for (number, (client, lease)) in (0..).zip(world.clients.iter().zip(&mut self.leases)) {
            let own = client.value(number);
            let is_stopped = client.task_client().is_none_or(|tasks| tasks.has_released());
            if [Command::Set, Command::Extend].map(value_of).contains(&Some(own)) {
                // A mutant's validity can exceed the TTL, which is no fault of a clock.
                let config = scope.config_of(number);
                let until = client.now.offset() + config.validity().min(config.ttl());
                lease.lasts_until.insert(node, until);
            }
            // Neither a suspended client nor a replica that was always ahead is a server's jump.
            let is_suspended = client.paused
                && matches!(step, Step::Advance { clients, .. } if clients[usize::from(number)].offset() == 0);
            if is_suspended || scope.settings().replica_clock_ahead != 0 {
                lease.lasts_until.clear();
            }
            let damage = if now == own {
                lease.damage.retain(|(damaged, _)| *damaged != node);
                None
            } else if before != own {
                let renews_foreign = value_of(Command::Extend) == Some(own) && !before.is_none();
                renews_foreign.then_some(LockFailure::RenewsAnothersLock)
            } else if let Some(released) = value_of(Command::Release) {
                if released == own {
                    lease.early_release.filter(|_| !is_stopped)
                } else {
                    Some(LockFailure::DeletedByAnothersRelease)
                }
            } else if matches!(step, Step::Advance { .. }) {
                let until = lease.lasts_until.get(&node);
                until
                    .filter(|until| client.now.offset() < **until)
                    .map(|_| LockFailure::ClockJumped)
            } else {
                let loses_data =
                    matches!(step, Step::Crash { .. } | Step::FailOver(_) | Step::Promote(_));
                loses_data.then_some(LockFailure::RestartedEmpty)
            };
            lease.damage.extend(damage.map(|cause| (node, cause)));
        }
    }

    fn name<I: WorldTime, const N: usize, const C: usize>(
        &self,
        world: &World<I, N, C>,
        scope: &Scope,
        executed: Option<Executed>,
    ) -> Named {
        let mut leases = world.clients.iter().zip(&self.leases);
        let mut named = Named::in_scope(self.property, scope);
        if self.property.is_exclusion() {
            let held = leases.filter(|(client, _)| client.believes());
            named.cause = held.flat_map(|(_, lease)| &lease.damage).map(|(_, cause)| *cause).next();
        } else if self.property == Property::WorkExclusion {
            // Other work outlasts its lease without a pause, too.
            if scope.tasks().calls.suspends_work
                && leases.any(|(client, lease)| client.overruns(scope) && lease.was_paused)
            {
                named.failure = LockFailure::WorksAfterPause;
            }
        } else {
            named.failure = match executed.map(|executed| executed.command) {
                Some(Command::Release) => LockFailure::DeletedByAnothersRelease,
                Some(Command::Extend) => LockFailure::RenewsAnothersLock,
                Some(Command::Set | Command::Kill) | None => named.failure,
            };
        }
        named
    }
}

//! The properties of the model: what must hold in every state, with the assumptions of each.
//!
//! The checker tests them in every state, the simulator after every step, and the tests in every
//! trace.

use leasehold_failures::{former, is_same_name};
use leasehold_protocol::{Command, Drift, Extend, LossCause, NodeSet};
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::affected_properties::{Affected, ClientSet};
use crate::calm::Waiter;
use crate::client::Client;
use crate::effects::Violation;
use crate::leasehold_client::LeaseholdClient;
use crate::lifecycle::{Lifecycle, OnFailure, WorkEnds};
use crate::message::{Link, Value};
use crate::node::Node;
use crate::scope::{Faults, Scope, Settings};
use crate::task_client::TaskClient;
use crate::time::WorldTime;
use crate::world::World;

/// A property that must hold in every state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "&str", try_from = "String")]
#[derive(VariantArray)]
pub enum Property {
    /// At most one client believes that it holds the lock. Assumes that nodes do not lose data, and
    /// that clocks are within the drift allowance.
    WindowExclusion,
    /// While a client believes that it holds the lock, a quorum of nodes stores its value. Same
    /// assumptions.
    ValidityBacked,
    /// If a client believes in one lease at two moments, no other client believed in between. Same
    /// assumptions.
    Continuity,
    /// No renewal is sent after the stop. Assumes nothing.
    NoRenewalAfterStop,
    /// No renewal runs at a node after the release of the lease. Assumes the transport `fifo` with
    /// `CLIENT KILL`, which no server refuses, or `pooled` with a release that waits for pending commands.
    OrderAtNode,
    /// No result of a renewal is reported to the user after the stop. Assumes nothing.
    NothingReportedAfter,
    /// After the release of a lease has run at a node, no late `SET` stores its value there again.
    /// Such a key is an **orphan**. Same assumptions as [`OrderAtNode`](Self::OrderAtNode).
    NoOrphan,
    /// The same for a late renewal, whose key is a **zombie**.
    NoZombie,
    /// The value of a lease is stored nowhere when it is over and every release was acknowledged.
    NoLeftover,
    /// No node stores a value for longer than the TTL, on its own clock, after the last `SET` or
    /// extend. Assumes nothing.
    Residue,
    /// A release or renewal never changes a key that holds another value. Assumes nothing.
    OwnKeysOnly,
    /// The lock is reported as taken only if a node has replied that it stores another value.
    /// Assumes nothing.
    TrueCause,
    /// "lock already taken" is never caused by the client's own release, as in go-redsync #158.
    /// Assumes nothing.
    NoStrayMessage,
    /// The deadline of a held lease is not after `valid_until`, and the loss is the first event
    /// after it. Assumes that the process is scheduled.
    LossTold,
    /// A release ends within its time limit, on the client's clock and without pauses. Assumes
    /// nothing.
    BoundedRelease,
    /// After all faults have ended, a single client acquires the lock within one TTL, counted from
    /// the last command of abandoned leases, and one retry. Assumes that all messages are
    /// delivered.
    BoundedAcquire,
    /// When a lease is over, a release is in transit to every node that may store its value, unless
    /// there is no connection, the last one was refused or, in a pool, an earlier command is pending.
    /// Assumes nothing.
    ReleasesSent,
    /// While a lease is held and no renewal is in progress, the next one is due before the lease
    /// ends, also after a failed one. Assumes nothing.
    RenewalsRetried,
    /// A release is reported as complete only at nodes that neither store the value nor will, and as
    /// incomplete only after its time limit. Assumes nothing.
    TrueReports,
    /// No message was dropped because the model was too small.
    RoomForMessages,
    /// A stop never waits for a renewer that waits for the stop. Assumes nothing.
    StopEnds,
    /// A stop waits for a renewal only if that has a time limit. Assumes nothing.
    BoundedStop,
    /// A custom lifecycle does not let its renewer create the key again after the release. If the
    /// library had given up on that renewal, the key is a [zombie](Self::NoZombie) instead.
    NoRevival,
    /// Every call of the library's state machine keeps the contract that the proof assumes.
    Contract,
    /// While a client believes, it has a [claim](crate::rivals) on a majority of the nodes. Same
    /// assumptions as [`WindowExclusion`](Self::WindowExclusion).
    Claimed,
    /// No command creates a key at a node that is [closed](crate::rivals) after its restart. Assumes a
    /// restart guard.
    ClosedStaysEmpty,
    /// After a hand-over, no command of the giver creates or deletes a key. Assumes that a command runs
    /// at most once.
    QuietHandOver,
    /// At most one lease acquires the lock with a ticket. Assumes that no failover undoes an exchange.
    AdoptedOnce,
    /// A ticket is adopted only if nobody has acquired the lock since the hand-over. Same assumptions as
    /// [`WindowExclusion`](Self::WindowExclusion).
    Succession,
    /// No client works after its lease has ended while another one has the lock. Assumes that the work
    /// ends at expiry.
    WorkExclusion,
    /// A lease is not over when it is reported as acquired. Assumes nothing.
    TimelyGrant,
    /// A call ends when every node has answered. Assumes nothing.
    CallsEnd,
    /// No lock is renewed whose caller has abandoned the acquisition. Assumes nothing.
    NoAbandonedRenewer,
    /// In the [calm phase](crate::calm), every renewer ends after its stop.
    RenewerEnds,
    /// In the calm phase, a waiting client gets the lock if all nodes answer.
    Recovery,
    /// A lock that recovers does so within one TTL.
    TimelyRecovery,
    /// In the calm phase, a client gets a free lock and renews it in time, although a minority is silent.
    MajoritySuffices,
}

impl From<Property> for &str {
    fn from(property: Property) -> Self {
        property.name()
    }
}

impl TryFrom<String> for Property {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        former::FAILURES.variant(&name)
    }
}

impl Property {
    /// Its name in output, options and files, which is that of its [failure](Self::failure).
    pub fn name(self) -> &'static str {
        // These two share their failure with an earlier property, from which a trace must tell them apart.
        if self == Property::NoRevival {
            "no_revival"
        } else if self == Property::RenewerEnds {
            "renewer_ends"
        } else {
            self.failure().id()
        }
    }

    /// The first of [all properties with this name](Self::all_named).
    pub fn named(name: &str) -> Option<Property> {
        Property::all_named(name).next()
    }

    /// The properties that have this name, or whose violation can be the failure with this identifier. Case, spaces
    /// and punctuation do not matter.
    pub fn all_named(name: &str) -> impl Iterator<Item = Property> {
        Property::VARIANTS.iter().copied().filter(move |property| {
            let ids = property.failures().iter().map(|failure| failure.id());
            ids.chain([property.name()]).any(|known| is_same_name(known, name))
        })
    }

    /// The property with this name in a stored file, which may be a former one.
    pub fn stored_as(name: &str) -> Option<Property> {
        former::FAILURES.find(name, Property::named)
    }

    /// What a violation means in the model, for JSON and the tables of our own scopes. Users read the
    /// sentence of the [`failure`](Self::failure).
    pub fn verdict(self) -> &'static str {
        match self {
            Property::WindowExclusion => {
                "two clients believe at the same time that they hold the lock"
            }
            Property::ValidityBacked => {
                "a client believes that it holds a lock that no quorum stores"
            }
            Property::Continuity => "another client held the lock in the middle of a lease",
            Property::NoRenewalAfterStop => "a renewal was sent after the stop",
            Property::OrderAtNode => "a renewal ran at a node after the release",
            Property::NothingReportedAfter => "the result of a renewal was reported after the stop",
            Property::NoOrphan => "a late SET stored the value again after its release",
            Property::NoZombie => "a late renewal created the key again after its release",
            Property::NoLeftover => "every release was acknowledged, but a node stores the value",
            Property::Residue => "a node keeps a value for longer than the TTL",
            Property::OwnKeysOnly => "a release or renewal changed the key of another lease",
            Property::TrueCause => "\"lock already taken\" was reported, but nobody had taken it",
            Property::NoStrayMessage => {
                "\"lock already taken\" came from the client's own release (go-redsync #158)"
            }
            Property::LossTold => "the lease was over, but something else was reported first",
            Property::BoundedRelease => "a release took longer than its time limit",
            Property::BoundedAcquire => {
                "a single client waited longer than an abandoned lease can last"
            }
            Property::ReleasesSent => {
                "a node may store the value of a lease that is over, but no release is sent to it"
            }
            Property::RenewalsRetried => "a renewal failed, and the lease will end without another",
            Property::TrueReports => "a release was reported that was not complete",
            Property::RoomForMessages => {
                "a message was dropped: the model is too small for the scope"
            }
            Property::StopEnds => {
                "the stop never ends: it waits for the renewer, which waits for the stop"
            }
            Property::BoundedStop => {
                "the stop waits without a time limit for a renewal that a node does not answer"
            }
            Property::NoRevival => {
                "the renewer was still running after the release, and took the lock again"
            }
            Property::Contract => {
                "the state machine broke a clause of its contract, so the proof does not cover it"
            }
            Property::Claimed => {
                "a client believes in a lease while a majority of the nodes is open to others"
            }
            Property::ClosedStaysEmpty => {
                "a key was created at a restarted node while a lease that it forgot could be valid"
            }
            Property::QuietHandOver => "a SET or release ran after its lease was handed over",
            Property::AdoptedOnce => "two leases acquired the lock with the same ticket",
            Property::Succession => {
                "another client held the lock between the giver and the adopter"
            }
            Property::WorkExclusion => {
                "a client works on after its lease has ended, while another one has the lock"
            }
            Property::TimelyGrant => "the lock was reported as acquired after its lease had ended",
            Property::CallsEnd => {
                "a call never ends: half of the nodes have agreed, and half have not"
            }
            Property::NoAbandonedRenewer => "a lock is renewed although its caller never got it",
            Property::RenewerEnds => "a renewer still runs long after its stop",
            Property::Recovery => "all faults and all work have ended, but the lock stays blocked",
            Property::TimelyRecovery => {
                "the lock was blocked for more than a TTL after all faults and all work had ended"
            }
            Property::MajoritySuffices => {
                "a silent minority of the nodes kept a client from getting or keeping a free lock"
            }
        }
    }

    /// The situation in which the property could be violated. If a search never reaches it, the
    /// property holds trivially. Some properties need none.
    pub fn situation(self) -> Option<&'static str> {
        Some(match self {
            Property::WindowExclusion => "a lock is held while a node stores another value",
            Property::ValidityBacked => "a held lock is stored by exactly a majority",
            Property::Continuity => "a lease ends during a renewal",
            Property::NoRenewalAfterStop => "a lease is stopped during a renewal",
            Property::OrderAtNode => "a release has run while an extend is in transit",
            Property::NothingReportedAfter => "the reply to a renewal is in transit after the stop",
            Property::NoOrphan => "a release has run while a SET is in transit",
            Property::NoZombie => "an extend is in transit to a node without the key",
            Property::NoLeftover => "every release of a lease is acknowledged",
            Property::Residue => "a lease that is over is still stored",
            Property::OwnKeysOnly => "a command is in transit to another lease's key",
            Property::TrueCause => "a renewal is undecided, and a key is missing",
            Property::NoStrayMessage => "a release has run, and a renewal is not yet answered",
            Property::LossTold => "a lease is lost before its user stops it",
            Property::BoundedRelease => "a release takes time",
            Property::BoundedAcquire => "a single client waits for an abandoned lease to expire",
            Property::ReleasesSent => "a lease is over, and a node with a connection may store it",
            Property::RenewalsRetried => "a lease is held after a renewal has timed out",
            Property::TrueReports => "a release times out before every node has acknowledged it",
            Property::StopEnds => "a stop waits for the renewer",
            Property::BoundedStop => "a stop waits for a renewal",
            Property::Claimed => {
                "a held lock has just enough claims, also on a node that lost its key if one can"
            }
            Property::ClosedStaysEmpty => {
                "a client that can still send a SET is connected to a closed node"
            }
            Property::QuietHandOver => "a hand-over waits for a command",
            Property::AdoptedOnce => "a ticket is adopted",
            Property::Succession => {
                "an exchange is in transit to a node that no longer stores the ticket"
            }
            Property::Recovery => "a client asks for the lock after all faults have ended",
            Property::MajoritySuffices => {
                "a client asks for a free lock while a minority is silent"
            }
            Property::RoomForMessages
            | Property::NoRevival
            | Property::Contract
            | Property::WorkExclusion
            | Property::TimelyGrant
            | Property::CallsEnd
            | Property::NoAbandonedRenewer
            | Property::RenewerEnds
            | Property::TimelyRecovery => return None,
        })
    }

    /// Whether a violation harms users. The others show how these come about.
    pub fn harms_users(self) -> bool {
        matches!(
            self,
            Property::WindowExclusion
                | Property::Continuity
                | Property::NoStrayMessage
                | Property::TrueCause
                | Property::NoOrphan
                | Property::NoZombie
                | Property::NoRevival
                | Property::StopEnds
                | Property::AdoptedOnce
                | Property::Succession
                | Property::WorkExclusion
                | Property::CallsEnd
                | Property::NoAbandonedRenewer
        )
    }

    /// What real clients would violate if rivals violate this property.
    #[must_use]
    pub fn for_real_clients(self) -> Property {
        let is_obligation = matches!(self, Property::Claimed | Property::ClosedStaysEmpty);
        if is_obligation { Property::WindowExclusion } else { self }
    }

    /// Whether the property is meaningful in this scope. For example, exclusion needs two clients,
    /// and the losses and release times of a `TaskClient` are not checked.
    pub fn applies(self, scope: &Scope) -> bool {
        let calls = &scope.tasks().calls;
        match self {
            Property::WindowExclusion => scope.clients() > 1,
            Property::OwnKeysOnly => scope.is_contended(),
            Property::Continuity => scope.is_contended() && scope.renews(),
            Property::Claimed => scope.settings().rivals,
            Property::QuietHandOver => scope.hands_over(),
            Property::AdoptedOnce | Property::Succession => {
                scope.settings().roles.iter().any(|role| role.adopts)
            }
            Property::ClosedStaysEmpty => {
                let Faults { crashes_keeping, crashes_losing, .. } = scope.settings().faults;
                scope.settings().rivals
                    && crashes_keeping | crashes_losing > 0
                    && scope.closed_for() > 0
            }
            Property::NoRenewalAfterStop | Property::NothingReportedAfter => {
                scope.renews() && scope.stops()
            }
            Property::OrderAtNode | Property::NoZombie => {
                scope.renews() && !scope.may_refuse_kills()
            }
            Property::NoOrphan | Property::NoLeftover => !scope.may_refuse_kills(),
            // Other errors do not claim that someone has the lock.
            Property::TrueCause => Property::NoStrayMessage.applies(scope) && calls.error.is_none(),
            Property::NoStrayMessage => scope.renews() && !calls.renews_silently,
            Property::WorkExclusion => scope.is_contended() && scope.work_can_overrun(),
            // Work that ends at expiry does not start either.
            Property::TimelyGrant => {
                calls.accepts_late_replies && scope.settings().work_ends != Some(WorkEnds::AtExpiry)
            }
            Property::CallsEnd => calls.hangs_on_ties && scope.config.nodes().is_multiple_of(2),
            Property::NoAbandonedRenewer => {
                scope.is_custom() && scope.renews() && scope.settings().faults.cancels > 0
            }
            Property::RenewerEnds => scope.is_custom() && Property::Recovery.applies(scope),
            Property::Recovery | Property::TimelyRecovery => {
                scope.settings().calm.is_some() && scope.silent_nodes().is_empty()
            }
            Property::MajoritySuffices => !scope.silent_nodes().is_empty(),
            Property::StopEnds => scope.stops() && scope.tasks().stop_waits(),
            Property::BoundedStop => scope.renews() && Property::StopEnds.applies(scope),
            Property::NoRevival => {
                scope.is_custom() && scope.renews() && scope.config.extend() == Extend::TouchOrSet
            }
            Property::Contract => scope.lifecycle == Lifecycle::Joined && scope.mutant.is_none(),
            Property::LossTold => scope.lifecycle == Lifecycle::Joined,
            Property::BoundedRelease => scope.lifecycle == Lifecycle::Joined && scope.stops(),
            Property::BoundedAcquire => scope.settings().faults.heals > 0,
            Property::ReleasesSent => scope.lifecycle == Lifecycle::Joined,
            Property::RenewalsRetried => {
                scope.lifecycle == Lifecycle::Joined && retries_renewals(scope)
                    || scope.renews() && [scope.tasks().on_failure, scope.tasks().after_error()].contains(&OnFailure::Quit)
                    // Work that ends with its lease may go without renewals.
                    && scope.settings().work_ends != Some(WorkEnds::AtExpiry)
            }
            Property::TrueReports => scope.lifecycle == Lifecycle::Joined && scope.stops(),
            Property::ValidityBacked | Property::Residue | Property::RoomForMessages => true,
        }
    }

    /// Whether the property holds in this state.
    pub fn holds<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: &World<I, N, C>,
        scope: &Scope,
    ) -> bool {
        self.holds_among(Affected::all(N), world, scope)
    }

    /// Whether the property holds in this state, given that it held in the one before. Only the
    /// clients and nodes in `among` are tested.
    pub fn holds_among<I: WorldTime, const N: usize, const C: usize>(
        self,
        among: Affected,
        world: &World<I, N, C>,
        scope: &Scope,
    ) -> bool {
        let no_tasks = |are_wrong: &dyn Fn(&TaskClient<I>, I) -> bool| {
            let mut clients = among.clients.iter(C).map(|c| &world.clients[usize::from(c)]);
            !clients.any(|client| client.task_client().is_some_and(|it| are_wrong(it, client.now)))
        };
        match self {
            Property::WindowExclusion => window_exclusion(world),
            Property::ValidityBacked => among.clients.iter(C).all(|c| is_backed(world, scope, c)),
            Property::Continuity => continuity(world),
            Property::WorkExclusion => work_exclusion(world, scope),
            Property::TimelyGrant => !world.violations.contains(Violation::LateGrant),
            Property::CallsEnd => no_tasks(&|tasks, _| tasks.hangs(scope)),
            Property::NoAbandonedRenewer => no_tasks(&|tasks, _| tasks.renews_abandoned_lock()),
            Property::RenewerEnds => !world.renewer_outlives_work(scope),
            Property::Recovery => world.recovery.waiter != Waiter::Blocked,
            Property::TimelyRecovery => world.recovery.waiter != Waiter::ServedLate,
            Property::MajoritySuffices => world.recovery.waiter != Waiter::DefeatedBySilence,
            Property::Claimed => {
                !(scope.settings().rivals && world.clients[0].believes())
                    || world.claims(0) >= majority(scope.config.nodes())
            }
            Property::ClosedStaysEmpty => !world.violations.contains(Violation::StoredWhileClosed),
            Property::QuietHandOver => !world.violations.contains(Violation::AfterHandOver),
            Property::AdoptedOnce => world.tickets.adoptions <= 1,
            Property::Succession => world.tickets.adoptions == 0 || !world.tickets.has_interloper,
            Property::NoRenewalAfterStop => !world.violations.contains(Violation::RenewalAfterStop),
            Property::OrderAtNode => !world.violations.contains(Violation::ExtendAfterRelease),
            Property::NothingReportedAfter => {
                !world.violations.contains(Violation::ReportAfterStop)
            }
            Property::NoOrphan => !world.violations.contains(Violation::Orphan),
            Property::NoZombie => !world.violations.contains(Violation::Zombie),
            Property::NoLeftover => no_leftover(among.nodes, world),
            Property::Residue => residue(among.nodes, world, scope),
            Property::OwnKeysOnly => !world.violations.contains(Violation::ForeignKeyTouched),
            Property::TrueCause => !world.violations.contains(Violation::FalseCause),
            Property::NoStrayMessage => !world.violations.contains(Violation::StrayMessage),
            Property::LossTold => loss_told(among.clients, world, scope),
            Property::BoundedRelease => bounded_release(world, scope),
            Property::BoundedAcquire => bounded_acquire(world, scope),
            Property::ReleasesSent => {
                among.clients.iter(C).all(|c| releases_are_sent(world, scope, c))
            }
            Property::StopEnds => no_tasks(&|tasks, _| tasks.is_deadlocked(scope)),
            Property::BoundedStop => {
                no_tasks(&|tasks, now| tasks.waits_for_silent_node(scope, now))
            }
            Property::NoRevival => !world.violations.contains(Violation::Revival),
            Property::Contract => !world.violations.contains(Violation::Contract),
            Property::RenewalsRetried if scope.is_custom() => {
                no_tasks(&|tasks, _| tasks.renewer_gave_up(scope, OnFailure::Quit))
            }
            Property::RenewalsRetried => {
                among.clients.iter(C).all(|c| is_renewal_due(&world.clients[usize::from(c)]))
            }
            Property::TrueReports => !world.violations.contains(Violation::FalseRelease),
            Property::RoomForMessages => !world.violations.contains(Violation::PipeFull),
        }
    }
}

fn window_exclusion<I: WorldTime, const N: usize, const C: usize>(world: &World<I, N, C>) -> bool {
    world.clients.iter().filter(|client| client.believes()).count() <= 1
}

fn work_exclusion<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
) -> bool {
    let workers = || world.clients.iter().filter(|client| client.works(scope)).count();
    !world.clients.iter().any(|client| client.overruns(scope))
        || workers() == 1 && !world.rival_may_believe(scope, 0)
}

/// The number of nodes that store the value, including nodes that are down and keep their data.
pub(crate) fn nodes_storing<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    value: Value,
) -> usize {
    world.nodes.iter().filter(|node| node.key == value && !value.is_none()).count()
}

/// A true majority, which may differ from the quorum of a mutant.
pub(crate) const fn majority(nodes: u8) -> u8 {
    nodes / 2 + 1
}

/// While the client believes, a majority of nodes store its value or cannot grant the lock to
/// anybody. The latter applies to a crashed node until restart guards count it again.
fn is_backed<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
    c: u8,
) -> bool {
    let client = &world.clients[usize::from(c)];
    let value = client.value(c);
    let keeps = |node: &&Node<I>| node.key == value && !value.is_none() || node.is_withheld();
    !client.believes()
        || world.nodes.iter().filter(keeps).count() >= majority(scope.config.nodes()).into()
}

/// No client believes in a lease again after another client believed in between.
fn continuity<I: WorldTime, const N: usize, const C: usize>(world: &World<I, N, C>) -> bool {
    let other_believed = |client: &Client<I>| client.believes() && client.ghost.other_believed;
    !world.clients.iter().any(other_believed)
}

fn no_leftover<I: WorldTime, const N: usize, const C: usize>(
    among: NodeSet,
    world: &World<I, N, C>,
) -> bool {
    among.into_iter().map(|n| &world.nodes[usize::from(n)]).all(|node| {
        node.key.is_none()
            || world.tickets.may_include(node.key)
            || !world.clients[usize::from(node.key.client())].settled(node.key.generation())
    })
}

/// The keys at these nodes expire within one TTL from now.
fn residue<I: WorldTime, const N: usize, const C: usize>(
    among: NodeSet,
    world: &World<I, N, C>,
    scope: &Scope,
) -> bool {
    let ttl = |key: Value| scope.config_of(key.client()).ttl();
    let within = |node: &Node<I>| node.gone_at <= node.now.key_gone_at(ttl(node.key));
    let mut nodes = among.into_iter().map(|n| &world.nodes[usize::from(n)]);
    nodes.all(|node| node.key.is_none() || within(node))
}

fn loss_told<I: WorldTime, const N: usize, const C: usize>(
    among: ClientSet,
    world: &World<I, N, C>,
    scope: &Scope,
) -> bool {
    let deadline_in_time = |client: &Client<I>| {
        client.leasehold().is_none_or(|LeaseholdClient { lease, .. }| {
            let due = scope.deadline(lease);
            lease.valid_until().is_none_or(|until| due.is_some_and(|at| at <= until))
        })
    };
    !world.violations.contains(Violation::LateLoss)
        && among.iter(C).all(|c| deadline_in_time(&world.clients[usize::from(c)]))
}

fn bounded_release<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
) -> bool {
    let bound = scope.config.settings().release_within;
    let slack = if I::IN_TICKS { i64::from(scope.settings().faults.client_slips > 0) } else { 0 };
    world.clients.iter().all(|client| client.ghost.releasing_for.offset() <= bound + slack)
}

fn bounded_acquire<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
) -> bool {
    // Messages are delivered in no time, and the client retries once per unit of time. So attempts
    // and clean-ups take no time, and a retry takes one unit.
    let longest = scope.longest_ttl() + scope.guarded_for();
    // If clocks have rates, a TTL T on a node's clock takes at most T (1 + rho) / (1 - rho) on the
    // client's. That is at most T + 2d, because d = 2T rho / (1 + rho). A key also lives up to a
    // millisecond longer than its TTL.
    let &Settings { drift_ppm: factor_ppm, drift_floor: floor, .. } = scope.settings();
    let drift = Drift { factor_ppm, floor }.allowance(longest);
    let margin = if I::IN_TICKS { 1 } else { 2 * drift + 1_000 };
    world.recovery.waited.offset() <= longest + margin
}

/// Whether a renewal can fail while the lease is held and another one is possible.
fn retries_renewals(scope: &Scope) -> bool {
    let Settings { renew_every, node_timeout, renews_any_time, ref roles, .. } = *scope.settings();
    let fails_in_time = renew_every + node_timeout < scope.config.validity();
    !renews_any_time && fails_in_time && roles.iter().any(|role| role.renewals > 1)
}

fn releases_are_sent<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
    c: u8,
) -> bool {
    let client = &world.clients[usize::from(c)];
    let Some(leasehold) = client.leasehold() else { return true };
    [(&leasehold.lease, 0), (&leasehold.previous, 1)].into_iter().all(|(lease, age)| {
        let waiting = if scope.ordered() { NodeSet::EMPTY } else { lease.pending() };
        let generation = client.generation.saturating_sub(age);
        !lease.phase().sends_releases()
            || lease.owed().without(waiting).into_iter().all(|n| {
                let pipe = &world.pipes[usize::from(c)][usize::from(n)];
                !matches!(pipe.link, Link::Up | Link::OldPrimary)
                    || pipe.carries(Command::Release, generation)
            })
    })
}

fn is_renewal_due<I: WorldTime>(client: &Client<I>) -> bool {
    let Some(leasehold) = client.leasehold() else { return true };
    let (lease, due) = (&leasehold.lease, leasehold.schedule.next());
    client.renewals_left == 0
        || !lease.may_renew()
        // No renewal can prolong it.
        || lease.loss_at_end() == LossCause::HeldTooLong
        || due.is_some() && due <= lease.valid_until()
}

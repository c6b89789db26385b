//! The faults of a run. One table defines them; statistics and coverage are derived from it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use leasehold::testing::injector::{Injector, NodeFault, tolerated_drift_ppm};
use leasehold::testing::rng::Rng;
use leasehold::testing::server::{Options, ServerClock, State, User, Version};
use leasehold::testing::{Direction, Nodes};
use leasehold_failures::former;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};
use tokio::time::{sleep, sleep_until};

use crate::deployment::operator::{self, Operator};
use crate::monitor::Monitor;
use crate::plan::{Plan, is_default};

/// A fault of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    pub kind: FaultKind,
    /// The number of the node, or of a server of the [`Deployment`](crate::Deployment).
    pub node: usize,
    /// The only client that a partition affects. Other faults affect all clients.
    #[serde(default, skip_serializing_if = "is_default")]
    pub client: Option<usize>,
    /// The key whose hash slot moves. Other faults have none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub key: Option<u8>,
    pub at_ms: u64,
    pub lasts_ms: u64,
}

/// What can happen to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "&str", try_from = "String")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum FaultKind {
    /// Messages are slow: they take up to as long as the fault lasts.
    Delay,
    /// Requests on the present connections never arrive.
    #[strum(serialize = "loss")]
    RequestLoss,
    /// Replies on the present connections never arrive.
    ReplyLoss,
    /// Connections go silent in both directions without being closed.
    HalfOpen,
    /// Connections fail, and commands that were already sent may still run.
    Reset,
    /// Requests are slow. Then their connections fail, but the requests still run.
    LateExecution,
    /// Nothing arrives at the node or comes back until the fault is over.
    Partition,
    /// The server process is stopped, and runs everything afterwards that has arrived.
    Freeze,
    /// The server process dies and restarts with its data.
    Crash,
    /// The server process dies and restarts without its data.
    Amnesia,
    /// The clock of the server runs as fast as the drift allowance covers.
    FastClock,
    /// The clock of the server runs as slow as the drift allowance covers.
    SlowClock,
    /// The server loses its script cache.
    Scripts,
    /// A replica with the same data takes over. Connections stay with the old primary.
    Failover,
    /// In the whole run, clients may not run the commands that Redis calls dangerous.
    Restricted,
    /// The server has no memory for new keys.
    OutOfMemory,
    /// The server loads its data and refuses commands.
    Loading,
    /// A slow script keeps the server from running other commands.
    Busy,
    /// The wall clock of the server jumps forward, and back at the end.
    Jump,
    /// This replica is promoted, or another if it is the primary. With Sentinels, the old primary accepts
    /// writes while the fault lasts, at least for 3 s. In a cluster it hands over at once, without a loss.
    PlannedFailover,
    /// The primary crashes, and this replica is promoted, or another if it is the primary. From then on,
    /// the old one is down while the fault lasts. See also [`Deployment::splits`](crate::Deployment::splits).
    UnplannedFailover,
    /// Writes take as long to reach this replica as the fault lasts.
    ReplicaLag,
    /// Nothing that this Sentinel publishes arrives.
    LostNotifications,
    /// A hash slot moves key by key to the shard of this server, or to the next if it is there.
    SlotMove,
    /// Like a slot move, but in the end the keys return and the owner keeps the slot.
    CancelledSlotMove,
}

impl TryFrom<String> for FaultKind {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        former::FAULTS.variant(&name)
    }
}

impl FaultKind {
    /// Its name in output, options and files.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the library must tolerate the fault. The plans of seeds contain no others.
    pub fn is_assumed(self) -> bool {
        self != FaultKind::Jump
    }

    /// The kinds that need no [`Deployment`](crate::Deployment).
    pub(crate) fn of_independent_nodes() -> &'static [FaultKind] {
        &FaultKind::VARIANTS[..FaultKind::PlannedFailover as usize]
    }

    pub(crate) fn promotes(self) -> bool {
        matches!(self, FaultKind::PlannedFailover | FaultKind::UnplannedFailover)
    }

    pub(crate) fn moves_slot(self) -> bool {
        matches!(self, FaultKind::SlotMove | FaultKind::CancelledSlotMove)
    }

    /// Whether something happens when its time is over.
    pub(crate) fn has_end(self) -> bool {
        !matches!(
            self,
            FaultKind::RequestLoss
                | FaultKind::ReplyLoss
                | FaultKind::HalfOpen
                | FaultKind::Reset
                | FaultKind::Scripts
                | FaultKind::Failover
                | FaultKind::Restricted
        )
    }

    /// Whether the [`Operator`] performs it.
    pub(crate) fn is_operation(self) -> bool {
        self.promotes() || self.moves_slot()
    }
}

/// The default drift allowance covers two clocks that run too fast and too slow by this rate.
pub(crate) const DRIFT_PPM: i32 = tolerated_drift_ppm(10_000);

impl Fault {
    /// When its last effect on the network ends: messages can be as late as the fault lasts.
    pub(crate) fn over_ms(&self) -> u64 {
        let is_slow = matches!(
            self.kind,
            FaultKind::Delay | FaultKind::LateExecution | FaultKind::ReplicaLag
        );
        self.at_ms + if is_slow { 2 } else { 1 } * self.lasts_ms
    }
}

/// How long a client may need to reconnect after a fault.
pub(crate) const RECONNECT_MS: u64 = 2_500;

/// How long the restart guard ignores a new process or primary, or one whose age is unknown.
pub(crate) const RESTART_GUARD_MS: u64 = 31_000;

/// How long the restart guard waits in a deployment: one term, the longest TTL of 10 s, and rounding and drift.
pub(crate) const TENURE_MS: u64 = 13_500;

impl Plan {
    /// Whether the clients of a deployment keep the restart guard.
    pub(crate) fn is_guarded_deployment(&self) -> bool {
        self.deployment.as_ref().is_some_and(|it| it.restart_guard)
    }

    /// More than a round trip takes without faults.
    pub(crate) fn round_trip(&self) -> Duration {
        // A reply can be behind two `WAIT`s.
        let waiting = self.deployment.as_ref().filter(|it| it.awaited > 0);
        Duration::from_millis(4 * self.delay_ms + 10 + waiting.map_or(0, |it| 2 * it.lag_ms))
    }

    /// When the last effect of a fault on the servers ends.
    pub(crate) fn over_ms(&self, fault: &Fault) -> u64 {
        match &self.deployment {
            Some(deployment) if fault.kind.promotes() => {
                fault.at_ms + deployment.failover_ms(fault)
            }
            Some(_) | None => fault.over_ms(),
        }
    }

    /// The faults of a node. A deployment has those of all its servers.
    pub(crate) fn faults_of(&self, node: usize) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| fault.node == node || self.deployment.is_some())
    }

    /// Whether a node worked for this client the whole time.
    pub(crate) fn works(&self, node: usize, client: usize, from_ms: u64, to_ms: u64) -> bool {
        self.is_undisturbed(self.faults_of(node), client, from_ms, to_ms)
    }

    /// Whether a server of a deployment, in whatever role, answered this client the whole time.
    pub(crate) fn reaches(&self, server: usize, client: usize, from_ms: u64, to_ms: u64) -> bool {
        let faults = self.faults.iter().filter(|fault| {
            fault.node == server && FaultKind::of_independent_nodes().contains(&fault.kind)
        });
        self.is_undisturbed(faults, client, from_ms, to_ms)
    }

    /// Whether none of `faults` affected this client in that time.
    pub(crate) fn is_undisturbed<'a>(
        &self,
        faults: impl Iterator<Item = &'a Fault>,
        client: usize,
        from_ms: u64,
        to_ms: u64,
    ) -> bool {
        let disturbances = faults.map(|fault| self.disturbance(fault, client));
        // While a client is paused, no node works for it.
        let pauses = self.clients[client].pauses.iter();
        let pauses = pauses.map(|pause| pause.at_ms..pause.at_ms + pause.lasts_ms + RECONNECT_MS);
        disturbances.chain(pauses).all(|time| to_ms < time.start || time.end <= from_ms)
    }

    /// When a fault may affect the requests and leases of a client.
    fn disturbance(&self, fault: &Fault, client: usize) -> Range<u64> {
        // Without `INFO`, the restart guard may ignore a node after each new connection, and a client
        // may notice only much later that it needs one.
        let restricts =
            |other: &Fault| other.kind == FaultKind::Restricted && other.node == fault.node;
        let is_restricted = self.faults.iter().any(restricts);
        let over_ms = self.over_ms(fault) + RECONNECT_MS;
        match fault.kind {
            FaultKind::Partition if fault.client.is_some_and(|other| other != client) => 0..0,
            FaultKind::FastClock | FaultKind::SlowClock | FaultKind::LostNotifications => 0..0,
            FaultKind::Crash | FaultKind::PlannedFailover | FaultKind::UnplannedFailover
                if self.is_guarded_deployment() =>
            {
                fault.at_ms..over_ms + TENURE_MS
            }
            FaultKind::Crash if self.deployment.is_some() => fault.at_ms..over_ms,
            FaultKind::Restricted => 0..self.clients[client].connects_ms + RESTART_GUARD_MS,
            _ if is_restricted => fault.at_ms..u64::MAX,
            FaultKind::Crash | FaultKind::Failover => fault.at_ms..over_ms + RESTART_GUARD_MS,
            // The keys of present leases are gone for good.
            FaultKind::Amnesia | FaultKind::Jump => fault.at_ms..u64::MAX,
            FaultKind::Delay
            | FaultKind::RequestLoss
            | FaultKind::ReplyLoss
            | FaultKind::HalfOpen
            | FaultKind::Reset
            | FaultKind::LateExecution
            | FaultKind::Partition
            | FaultKind::Freeze
            | FaultKind::Scripts
            | FaultKind::OutOfMemory
            | FaultKind::Loading
            | FaultKind::Busy
            | FaultKind::ReplicaLag
            | FaultKind::PlannedFailover
            | FaultKind::UnplannedFailover
            | FaultKind::SlotMove
            | FaultKind::CancelledSlotMove => fault.at_ms..over_ms,
        }
    }
}

/// The nodes of a run, and what injects their faults.
#[derive(Clone)]
pub(crate) struct FaultyNodes {
    pub(crate) nodes: Nodes,
    injector: Injector,
    is_restricted: Arc<[bool]>,
}

impl FaultyNodes {
    pub(crate) fn start(plan: &Plan) -> FaultyNodes {
        let is_restricted = |node| {
            let restricts =
                |fault: &Fault| fault.node == node && fault.kind == FaultKind::Restricted;
            plan.faults.iter().any(restricts)
        };
        let is_restricted: Arc<[bool]> = (0..plan.servers()).map(is_restricted).collect();
        let options = (0..).zip(is_restricted.iter());
        let options = options.map(|(number, &it)| {
            let mut options = server_options(it, plan.seed.wrapping_add(number));
            if let Some(deployment) = &plan.deployment {
                let ahead_us = deployment.clock_ahead_ms(number as usize) as i64 * 1_000;
                options.clock = ServerClock::new(START_US + ahead_us);
            }
            options
        });
        let nodes = Nodes::with_options(options);
        if let Some(deployment) = &plan.deployment {
            operator::set_up(deployment, &nodes);
        }
        let injector = Injector::new(&nodes, plan.delay_ms * 1_000, Rng::new(plan.seed, 1));
        FaultyNodes { nodes, injector, is_restricted }
    }

    /// Injects all faults of the plan, and returns when they are over.
    pub(crate) async fn inject(self, monitor: Monitor) {
        let operator = Operator::of(&monitor).map(Arc::new);
        let faults = monitor.plan().faults.iter().enumerate().map(|(number, &fault)| {
            let (nodes, monitor) = (self.clone(), monitor.clone());
            let operator = operator.clone().filter(|_| fault.kind.is_operation());
            tokio::spawn(async move {
                sleep_until(monitor.at(fault.at_ms)).await;
                if let Some(operator) = operator {
                    return operator.perform(fault).await;
                }
                monitor.fault_begins(fault);
                nodes.begin(fault, number, &monitor);
                sleep(Duration::from_millis(fault.lasts_ms)).await;
                nodes.end(fault, &monitor);
                monitor.fault_ends(fault);
            })
        });
        for fault in faults.collect::<Vec<_>>() {
            // A panic is reported by its hook.
            let _ = fault.await;
        }
    }

    pub(crate) fn begin(&self, fault: Fault, number: usize, monitor: &Monitor) {
        let Fault { kind, node, client, lasts_ms, .. } = fault;
        let (nodes, lasts) = (&self.nodes, Duration::from_millis(lasts_ms));
        let set_state = |state| nodes.server(node, |server, _| server.set_state(state));
        let begin = |fault| self.injector.begin(node, fault);
        match kind {
            FaultKind::Delay => begin(NodeFault::Delay { longest_ms: lasts_ms }),
            FaultKind::RequestLoss => nodes.lose(node, Direction::Request),
            FaultKind::ReplyLoss => nodes.lose(node, Direction::Reply),
            FaultKind::HalfOpen => nodes.silence_connections(node),
            FaultKind::Reset => nodes.reset_connections(node),
            FaultKind::LateExecution => nodes.delay_requests(node, lasts),
            FaultKind::Partition => begin(NodeFault::Partition(client.map(|it| monitor.host(it)))),
            FaultKind::Freeze => nodes.freeze(node),
            FaultKind::Crash => begin(NodeFault::Restart { keeps_data: true }),
            FaultKind::Amnesia => begin(NodeFault::Restart { keeps_data: false }),
            FaultKind::FastClock => begin(NodeFault::Drift { ppm: DRIFT_PPM }),
            FaultKind::SlowClock => begin(NodeFault::Drift { ppm: -DRIFT_PPM }),
            FaultKind::Scripts => {
                nodes.command(node, &["SCRIPT", "FLUSH"]);
            }
            FaultKind::Failover => {
                // Every server process has its own identity.
                let number = (self.is_restricted.len() + number) as u64;
                let seed = monitor.plan().seed.wrapping_add(number);
                let mut options = server_options(self.is_restricted[node], seed);
                // Clients that connect later notice neither this nor the loss of the counter. Then
                // fencing assumes that the clocks agree.
                let loses_counter = |it: &Fault| it.node == node && it.kind == FaultKind::Amnesia;
                if monitor.plan().faults.iter().any(loses_counter) {
                    options.clock = nodes.server(node, |server, _| *server.clock());
                }
                nodes.fail_over(node, options, true);
            }
            // The server has started this way.
            FaultKind::Restricted => {}
            FaultKind::OutOfMemory => set_state(State::OutOfMemory),
            FaultKind::Loading => set_state(State::Loading),
            FaultKind::Busy => set_state(State::Busy),
            FaultKind::Jump => self.step_clock(node, lasts_ms as i64 * 1_000),
            FaultKind::ReplicaLag => nodes.set_lag(node, lasts),
            // The operator takes care of these.
            FaultKind::LostNotifications
            | FaultKind::PlannedFailover
            | FaultKind::UnplannedFailover
            | FaultKind::SlotMove
            | FaultKind::CancelledSlotMove => {}
        }
    }

    pub(crate) fn end(&self, fault: Fault, monitor: &Monitor) {
        let Fault { kind, node, client, lasts_ms, .. } = fault;
        let nodes = &self.nodes;
        let end = |fault| self.injector.end(node, fault);
        match kind {
            FaultKind::Delay => end(NodeFault::Delay { longest_ms: lasts_ms }),
            FaultKind::LateExecution => nodes.reset_connections(node),
            FaultKind::Partition => end(NodeFault::Partition(client.map(|it| monitor.host(it)))),
            FaultKind::Freeze => nodes.reconnect(node),
            FaultKind::Crash => end(NodeFault::Restart { keeps_data: true }),
            FaultKind::Amnesia => end(NodeFault::Restart { keeps_data: false }),
            FaultKind::FastClock => end(NodeFault::Drift { ppm: DRIFT_PPM }),
            FaultKind::SlowClock => end(NodeFault::Drift { ppm: -DRIFT_PPM }),
            FaultKind::OutOfMemory | FaultKind::Loading | FaultKind::Busy => {
                nodes.server(node, |server, _| server.set_state(State::Normal));
            }
            FaultKind::Jump => self.step_clock(node, -(lasts_ms as i64) * 1_000),
            FaultKind::ReplicaLag => {
                let lag_ms = monitor.plan().deployment.as_ref().map_or(0, |it| it.lag_ms);
                nodes.set_lag(node, Duration::from_millis(lag_ms));
            }
            FaultKind::RequestLoss
            | FaultKind::ReplyLoss
            | FaultKind::HalfOpen
            | FaultKind::Reset
            | FaultKind::Scripts
            | FaultKind::Failover
            | FaultKind::Restricted
            | FaultKind::LostNotifications
            | FaultKind::PlannedFailover
            | FaultKind::UnplannedFailover
            | FaultKind::SlotMove
            | FaultKind::CancelledSlotMove => {}
        }
    }

    fn step_clock(&self, node: usize, step_us: i64) {
        self.nodes.server(node, |server, _| server.clock().step(step_us));
    }
}

/// The time of day at the start of a run, in microseconds since 1970.
const START_US: i64 = 1_800_000_000_000_000;

/// Every other server has commands that replace scripts. Their wall clocks differ by up to 10 seconds.
pub(crate) fn server_options(is_restricted: bool, seed: u64) -> Options {
    let (version, rules) = if seed.is_multiple_of(2) {
        (Version::REDIS_7_0, "on nopass ~* &* +@all -@dangerous")
    } else {
        (Version::VALKEY_9_1, "on nopass ~* &* +@all -@dangerous -@scripting")
    };
    let user = is_restricted.then(|| User::new("default", rules).ok()).flatten();
    let clock = ServerClock::new(START_US + (seed % 11) as i64 * 1_000_000);
    Options { version, users: user.into_iter().collect(), clock, seed, ..Options::default() }
}

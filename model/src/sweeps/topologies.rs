//! Checks which deployments of the servers survive which faults.
//!
//! Two clients compete for a lock, and one fault happens at any moment. Can both hold the lock?

use leasehold_world::Settings;

use super::{Expected, Sweep, SweepCell, Table, base_settings, labels};

/// A way to deploy the servers.
#[derive(Clone, Copy, Debug)]
pub struct Topology {
    /// The name in tables.
    pub name: &'static str,
    /// The number of independent nodes.
    pub nodes: u8,
    /// The faults that can happen, and whether at most one client holds the lock then.
    pub faults: &'static [(Fault, Survives)],
}

/// A fault of one server, or of a primary with replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Its process ends and starts again.
    Crash(Data),
    /// Its machine loses power and starts again.
    PowerLoss(Data),
    /// A replica takes over. There are two, and the clients wait for this many (`WAIT`).
    Failover(u8),
    /// Its wall clock jumps ahead by more than the drift allowance.
    ClockStep,
    /// Like [`Failover`](Self::Failover), but the old primary keeps running, and each client learns
    /// of the new one in its own time.
    PlannedFailover(u8),
    /// Like [`Failover`](Self::Failover), to a replica whose clock is ahead by the drift allowance.
    ReplicaAhead(u8),
    /// The same with a clock that is further ahead.
    ReplicaFarAhead(u8),
}

/// What a server still stores when it starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// Every key.
    Kept,
    /// Not the lock.
    Lost,
}

/// Whether at most one client holds the lock, whenever a fault happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survives {
    /// Always, under the [`PREMISES`].
    Yes,
    /// Only if the clients use the restart guard.
    WithGuard,
    /// Not always.
    No,
}

impl Survives {
    /// Whether that is so for clients with or without the restart guard.
    pub fn is_safe(self, restart_guard: bool) -> bool {
        self == Survives::Yes || restart_guard && self == Survives::WithGuard
    }
}

impl Fault {
    const COLUMNS: [&str; 7] = [
        "crash",
        "power loss",
        "failover",
        "planned failover",
        "replica ahead",
        "replica far ahead",
        "clock step",
    ];

    /// The name of its column.
    pub fn name(self) -> &'static str {
        Fault::COLUMNS[self.column()]
    }

    fn column(self) -> usize {
        match self {
            Fault::Crash(_) => 0,
            Fault::PowerLoss(_) => 1,
            Fault::Failover(_) => 2,
            Fault::PlannedFailover(_) => 3,
            Fault::ReplicaAhead(_) => 4,
            Fault::ReplicaFarAhead(_) => 5,
            Fault::ClockStep => 6,
        }
    }

    fn add_to(self, settings: &mut Settings) {
        let faults = &mut settings.faults;
        match self {
            Fault::Crash(Data::Kept) | Fault::PowerLoss(Data::Kept) => faults.crashes_keeping = 1,
            Fault::Crash(Data::Lost) | Fault::PowerLoss(Data::Lost) => faults.crashes_losing = 1,
            Fault::Failover(confirmations) => {
                faults.failovers = 1;
                (settings.replicas, settings.confirmations) = (2, confirmations);
            }
            Fault::PlannedFailover(confirmations) => {
                Fault::Failover(confirmations).add_to(settings);
                settings.planned_failovers = true;
            }
            Fault::ReplicaAhead(confirmations) => {
                Fault::Failover(confirmations).add_to(settings);
                // Leases stay valid for as long as in the other columns.
                settings.ttl += 1;
                settings.drift_floor = 1;
                settings.replica_clock_ahead = 1;
            }
            Fault::ReplicaFarAhead(confirmations) => {
                Fault::ReplicaAhead(confirmations).add_to(settings);
                settings.replica_clock_ahead += 1;
            }
            Fault::ClockStep => faults.node_slips = 1,
        }
    }
}

const CLOCK_STEP: (Fault, Survives) = (Fault::ClockStep, Survives::No);

/// The faults of primaries whose clients wait for `confirmations` of two replicas.
const fn failovers(confirmations: u8, survives: Survives) -> [(Fault, Survives); 5] {
    [
        (Fault::Failover(confirmations), survives),
        (Fault::PlannedFailover(confirmations), survives),
        (Fault::ReplicaAhead(confirmations), survives),
        (Fault::ReplicaFarAhead(confirmations), Survives::No),
        CLOCK_STEP,
    ]
}

/// Snapshots do not help: they lack the locks since the last one.
pub const WITHOUT_AOF: Topology = Topology {
    name: "one server without AOF",
    nodes: 1,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        CLOCK_STEP,
    ],
};

/// A server loses the writes of the last seconds, also if only its process crashes: while the disk is
/// busy with earlier writes, it answers before it has written to the file.
pub const EVERYSEC: Topology = Topology {
    name: "one server, appendfsync everysec",
    nodes: 1,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        CLOCK_STEP,
    ],
};

/// A server answers only after it has written to the disk.
pub const ALWAYS: Topology = Topology {
    name: "one server, appendfsync always",
    nodes: 1,
    faults: &[
        (Fault::Crash(Data::Kept), Survives::Yes),
        (Fault::PowerLoss(Data::Kept), Survives::Yes),
        CLOCK_STEP,
    ],
};

/// Sentinel, and most managed services.
pub const PRIMARY: Topology =
    Topology { name: "primary with replicas", nodes: 1, faults: &failovers(0, Survives::No) };

/// Another replica may take over.
pub const PRIMARY_SOME: Topology = Topology {
    name: "primary, clients wait for some replicas",
    nodes: 1,
    faults: &failovers(1, Survives::No),
};

/// A command counts only when every replica has confirmed it (`WAIT`).
pub const PRIMARY_ALL: Topology = Topology {
    name: "primary, clients wait for all replicas",
    nodes: 1,
    faults: &failovers(2, Survives::Yes),
};

/// It answers only when the copies have the write, as if every client waited for them.
pub const DURABLE: Topology = Topology {
    name: "durable endpoint (MemoryDB)",
    nodes: 1,
    faults: &failovers(2, Survives::Yes),
};

pub const THREE: Topology = Topology {
    name: "3 independent servers",
    nodes: 3,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        CLOCK_STEP,
    ],
};

pub const FIVE: Topology = Topology {
    name: "5 independent servers",
    nodes: 5,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        CLOCK_STEP,
    ],
};

/// A lock may be stored by a bare majority, so one failover is enough for two holders.
pub const THREE_PRIMARIES: Topology =
    Topology { name: "3 primaries with replicas", nodes: 3, faults: &failovers(0, Survives::No) };

/// Each node is like [`PRIMARY_ALL`].
pub const THREE_PRIMARIES_ALL: Topology = Topology {
    name: "3 primaries, clients wait for all replicas",
    nodes: 3,
    faults: &failovers(2, Survives::Yes),
};

/// All topologies, in the order of the report.
pub const TOPOLOGIES: [Topology; 11] = [
    WITHOUT_AOF,
    EVERYSEC,
    ALWAYS,
    PRIMARY,
    PRIMARY_SOME,
    PRIMARY_ALL,
    DURABLE,
    THREE,
    FIVE,
    THREE_PRIMARIES,
    THREE_PRIMARIES_ALL,
];

/// What the model assumes and real servers may violate: which safe cells, and their premises.
pub const PREMISES: [[&str; 2]; 6] = [
    [
        "all",
        "Clocks run at the right rate, within the drift allowance. Nothing evicts, deletes or \
         overwrites a lock. All clients use the same nodes. The manual's page on the proof has the complete \
         list.",
    ],
    [
        "safe only with the restart guard",
        "Every client uses the guard, with a `max_ttl` of at least the longest TTL. A restart \
         closes the connections of the clients: no proxy keeps them open.",
    ],
    [
        "appendfsync always, power loss",
        "`no-appendfsync-on-rewrite` is `no`, and the disk keeps what it has confirmed.",
    ],
    [
        "clients wait for all replicas",
        "Every client waits for every replica, also for those with `replica-priority 0`: `WAIT` \
         counts them. The clocks of all replicas and shards agree within what drift leaves of the \
         drift allowance, because expiry times are copied as times of day. \
         In a cluster, the lock has not been moved since its \
         last renewal: `MIGRATE` waits for no replica. Safe does not mean available: while a \
         replica is missing, nothing is granted or renewed.",
    ],
    [
        "durable endpoint",
        "The service keeps every acknowledged write, and a replaced primary acknowledges none. \
         The clocks of its servers agree within the drift allowance.",
    ],
    [
        "independent servers",
        "No node fails over to a replica. A lock may be stored by a bare majority, so one \
         failover is enough for two holders.",
    ],
];

pub(super) fn sweep() -> Sweep {
    Sweep {
        title: "Which servers are safe for a lock?",
        description: vec![
            "Two clients compete for one lock, and one fault happens at any moment. Can both hold \
             the lock at the same time?"
                .to_owned(),
            "A primary that restarts before a failover is like one server with the same persistence. \
             The restart guard notices a failover only if the client was connected before it."
                .to_owned(),
            "In a failover, the primary dies and one of its two replicas takes over. In a planned \
             failover, the old primary keeps running, and each client learns of the new one at any \
             time or never. Until the old one has become a replica, neither has all replicas."
                .to_owned(),
            "\"Replica ahead\" is a failover to a replica whose clock is ahead by the drift allowance, \
             while no clock drifts. \"Far ahead\" is one tick more."
                .to_owned(),
            "With `appendfsync everysec`, a crash of the process can also lose a lock: while the disk is \
             busy, Redis answers up to two seconds before it writes to its file."
                .to_owned(),
            "Crashes, failovers and clock steps are confirmed on real servers, except for MemoryDB: \
             `tests/library/topologies.rs` and `planned_failover.rs`. The tests also replay every \
             counterexample below on real servers."
                .to_owned(),
        ],
        x_label: "fault",
        y_label: "servers",
        tables: vec![table("without the restart guard", false), table("with it", true)],
    }
}

fn table(title: &str, guard: bool) -> Table {
    let mut cells = Vec::new();
    for (y, topology) in (0..TOPOLOGIES.len()).rev().zip(&TOPOLOGIES) {
        for &(fault, survives) in topology.faults {
            // With several nodes, renewals would lead to too many states.
            let (ttl, renewals) = if topology.nodes == 1 { (3, 1) } else { (2, 0) };
            let mut settings = base_settings(topology.nodes, ttl, &[None, None]);
            settings.roles[0].renewals = renewals;
            fault.add_to(&mut settings);
            // The guard acts only on a young process. Without a restart, both tables have the same
            // states, so they share the large searches.
            let restarts = matches!(fault, Fault::Crash(_) | Fault::PowerLoss(_));
            let is_shared = topology.nodes > 1 && !restarts;
            settings.max_ttl = (guard && !is_shared).then_some(settings.ttl);
            cells.push(SweepCell {
                x: fault.column(),
                y,
                settings,
                expected: Expected::Exclusion(survives.is_safe(guard)),
            });
        }
    }
    Table {
        title: title.to_owned(),
        x_ticks: labels(Fault::COLUMNS),
        y_ticks: labels(TOPOLOGIES.iter().rev().map(|topology| topology.name)),
        cells,
    }
}

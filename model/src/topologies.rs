//! Which deployments of the servers survive which faults.
//!
//! `doctor` advises by this table, and `reports/topologies.md` confirms it with the model checker.

/// A way to deploy the servers.
#[derive(Clone, Copy, Debug)]
pub struct Topology {
    /// The name in tables.
    pub name: &'static str,
    /// The number of independent nodes.
    pub nodes: u8,
    /// Whether the clients ask Sentinels, or the primaries of a cluster, which server is the primary.
    pub has_witnesses: bool,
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
    /// The server's memory is full, and it evicts the lock's key.
    Eviction,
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
    /// Always, under the premises in the report.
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
    /// The names of all kinds of faults.
    pub const COLUMNS: [&str; 8] = [
        "crash",
        "power loss",
        "eviction",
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

    /// The index of its name in [`Self::COLUMNS`].
    pub fn column(self) -> usize {
        match self {
            Fault::Crash(_) => 0,
            Fault::PowerLoss(_) => 1,
            Fault::Eviction => 2,
            Fault::Failover(_) => 3,
            Fault::PlannedFailover(_) => 4,
            Fault::ReplicaAhead(_) => 5,
            Fault::ReplicaFarAhead(_) => 6,
            Fault::ClockStep => 7,
        }
    }
}

const CLOCK_STEP: (Fault, Survives) = (Fault::ClockStep, Survives::No);
const EVICTION: (Fault, Survives) = (Fault::Eviction, Survives::WithGuard);

/// The faults of primaries whose clients wait for `confirmations` of two replicas.
const fn failovers(confirmations: u8, survives: Survives) -> [(Fault, Survives); 6] {
    [
        (Fault::Failover(confirmations), survives),
        (Fault::PlannedFailover(confirmations), survives),
        (Fault::ReplicaAhead(confirmations), survives),
        (Fault::ReplicaFarAhead(confirmations), Survives::WithGuard),
        EVICTION,
        CLOCK_STEP,
    ]
}

/// Snapshots do not help: they lack the locks since the last one.
pub const WITHOUT_AOF: Topology = Topology {
    name: "one server without AOF",
    nodes: 1,
    has_witnesses: false,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        EVICTION,
        CLOCK_STEP,
    ],
};

/// A server loses the writes of the last seconds, also if only its process crashes: while the disk is
/// busy with earlier writes, it answers before it has written to the file.
pub const EVERYSEC: Topology = Topology {
    name: "one server, appendfsync everysec",
    nodes: 1,
    has_witnesses: false,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        EVICTION,
        CLOCK_STEP,
    ],
};

/// A server answers only after it has written to the disk.
pub const ALWAYS: Topology = Topology {
    name: "one server, appendfsync always",
    nodes: 1,
    has_witnesses: false,
    faults: &[
        (Fault::Crash(Data::Kept), Survives::Yes),
        (Fault::PowerLoss(Data::Kept), Survives::Yes),
        EVICTION,
        CLOCK_STEP,
    ],
};

/// Sentinel, and each shard of a cluster.
pub const PRIMARY: Topology = Topology {
    name: "primary with replicas",
    nodes: 1,
    has_witnesses: true,
    faults: &failovers(0, Survives::WithGuard),
};

/// Most managed services. Nobody can tell a client that its server has been replaced.
pub const ONE_ADDRESS: Topology = Topology {
    name: "one address with replicas behind it",
    nodes: 1,
    has_witnesses: false,
    faults: &[
        (Fault::Failover(0), Survives::WithGuard),
        (Fault::PlannedFailover(0), Survives::No),
        (Fault::ReplicaAhead(0), Survives::WithGuard),
        (Fault::ReplicaFarAhead(0), Survives::WithGuard),
        EVICTION,
        CLOCK_STEP,
    ],
};

/// Another replica may take over.
pub const PRIMARY_SOME: Topology = Topology {
    name: "primary, clients wait for some replicas",
    nodes: 1,
    has_witnesses: true,
    faults: &failovers(1, Survives::WithGuard),
};

/// A command counts only when every replica has confirmed it (`WAIT`).
pub const PRIMARY_ALL: Topology = Topology {
    name: "primary, clients wait for all replicas",
    nodes: 1,
    has_witnesses: false,
    faults: &failovers(2, Survives::Yes),
};

/// It answers only when the copies have the write, as if every client waited for them.
pub const DURABLE: Topology = Topology {
    name: "durable endpoint (MemoryDB)",
    nodes: 1,
    has_witnesses: false,
    faults: &[
        (Fault::Failover(2), Survives::Yes),
        (Fault::PlannedFailover(2), Survives::Yes),
        (Fault::ReplicaAhead(2), Survives::Yes),
        // We do not know whether MemoryDB shows a promotion in `INFO`, so the restart guard may miss one.
        (Fault::ReplicaFarAhead(2), Survives::No),
        EVICTION,
        CLOCK_STEP,
    ],
};

pub const THREE: Topology = Topology {
    name: "3 independent servers",
    nodes: 3,
    has_witnesses: false,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        EVICTION,
        CLOCK_STEP,
    ],
};

pub const FIVE: Topology = Topology {
    name: "5 independent servers",
    nodes: 5,
    has_witnesses: false,
    faults: &[
        (Fault::Crash(Data::Lost), Survives::WithGuard),
        (Fault::PowerLoss(Data::Lost), Survives::WithGuard),
        EVICTION,
        CLOCK_STEP,
    ],
};

/// A lock may be stored by a bare majority, so each node must be as safe as [`PRIMARY`].
pub const THREE_PRIMARIES: Topology = Topology {
    name: "3 primaries with replicas",
    nodes: 3,
    has_witnesses: true,
    faults: &failovers(0, Survives::WithGuard),
};

/// Each node is like [`PRIMARY_ALL`].
pub const THREE_PRIMARIES_ALL: Topology = Topology {
    name: "3 primaries, clients wait for all replicas",
    nodes: 3,
    has_witnesses: false,
    faults: &failovers(2, Survives::Yes),
};

/// All topologies, in the order of the report.
pub const TOPOLOGIES: [Topology; 12] = [
    WITHOUT_AOF,
    EVERYSEC,
    ALWAYS,
    PRIMARY,
    ONE_ADDRESS,
    PRIMARY_SOME,
    PRIMARY_ALL,
    DURABLE,
    THREE,
    FIVE,
    THREE_PRIMARIES,
    THREE_PRIMARIES_ALL,
];

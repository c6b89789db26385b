//! The faults of a seeded test, as they are planned and as they have happened.

use std::fmt;

use crate::testing::Direction;

/// Stands for the data server among the nodes of a fault.
pub(super) const DATA_SERVER: usize = usize::MAX;

/// A kind of fault, which [`Seeds::without`](super::Seeds::without) can switch off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum FaultKind {
    /// Messages are slow.
    Delay,
    /// Processes are cut off from servers.
    Partition,
    /// The delays and partitions that hold up messages of the data server.
    SlowData,
    /// A process stands still.
    Pause,
    /// Nodes of the lock restart.
    Restart,
    /// A clock runs fast or slow.
    Drift,
    /// A [restartable process](super::Sim::restartable_process) is killed and started again.
    Kill,
}

impl FaultKind {
    pub(super) fn plural(self) -> &'static str {
        match self {
            FaultKind::Delay => "delays",
            FaultKind::Partition => "partitions",
            FaultKind::SlowData => "slow data",
            FaultKind::Pause => "pauses",
            FaultKind::Restart => "restarts",
            FaultKind::Drift => "drifts",
            FaultKind::Kill => "kills",
        }
    }
}

/// What starts the countdown to a fault. A fixed time would miss its aim once an earlier fault has
/// delayed the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    /// The process with this number starts.
    Start(usize),
    /// A process asks for a lock. The number counts the earlier requests of all processes.
    Request(usize),
    /// A process gets a lock. The number counts the earlier grants.
    Grant(usize),
    /// A process sends a request for data, or to the URL of a node. The number counts the earlier ones
    /// of all processes.
    Data(usize),
    /// A process gives a key a TTL. The number counts how often that has happened.
    Ttl(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Delay {
        longest_ms: u64,
    },
    /// The request of a [`Trigger::Data`] takes long, or its reply.
    SlowData(Direction),
    /// Between one process and the nodes.
    Partition,
    /// Between all processes and the nodes.
    Isolation,
    Pause,
    Restart {
        keeps_data: bool,
    },
    NodeDrift {
        ppm: i32,
    },
    /// It lasts for the whole run.
    ClientDrift {
        ppm: i32,
    },
    /// A process is killed. The length of the fault is the time until it starts again.
    Kill,
}

impl Kind {
    pub(super) fn class(self) -> FaultKind {
        match self {
            Kind::Delay { .. } | Kind::SlowData(_) => FaultKind::Delay,
            Kind::Partition | Kind::Isolation => FaultKind::Partition,
            Kind::Pause => FaultKind::Pause,
            Kind::Restart { .. } => FaultKind::Restart,
            Kind::NodeDrift { .. } | Kind::ClientDrift { .. } => FaultKind::Drift,
            Kind::Kill => FaultKind::Kill,
        }
    }

    /// Whether it happens to one process that is running.
    pub(super) fn needs_process(self) -> bool {
        matches!(self, Kind::SlowData(_) | Kind::Partition | Kind::Pause | Kind::Kill)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    pub(super) trigger: Trigger,
    pub(super) after_ms: u64,
    pub(super) lasts_ms: u64,
    /// `None` for the process of the trigger.
    pub(super) process: Option<usize>,
    pub(super) nodes: Vec<usize>,
    /// By how much it may lengthen the run of a correct test.
    pub(super) may_cost_ms: u64,
}

/// A fault that has begun.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Injected {
    pub(super) kind: Kind,
    pub(super) at_ms: u64,
    pub(super) lasts_ms: u64,
    pub(super) process: usize,
    pub(super) nodes: Vec<usize>,
}

impl Injected {
    /// Whether the end of one fault would end the other too, which would make the report untrue.
    pub(super) fn conflicts_with(&self, later: &Injected) -> bool {
        let shares_node = self.nodes.iter().any(|node| later.nodes.contains(node));
        let has_same_target = match (self.kind, later.kind) {
            (Kind::Pause, Kind::Pause) | (Kind::SlowData(_), Kind::SlowData(_)) => {
                self.process == later.process
            }
            (Kind::Partition, Kind::Partition) => self.process == later.process && shares_node,
            (Kind::Delay { .. }, Kind::Delay { .. })
            | (Kind::NodeDrift { .. }, Kind::NodeDrift { .. })
            | (Kind::Isolation | Kind::Restart { .. }, Kind::Isolation | Kind::Restart { .. }) => {
                shares_node
            }
            _ => false,
        };
        has_same_target && later.at_ms <= self.at_ms + self.lasts_ms
    }
}

impl fmt::Display for Injected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let process = self.process;
        let lasts = Seconds(self.lasts_ms);
        let numbers: Vec<String> =
            self.nodes.iter().filter(|node| **node != DATA_SERVER).map(usize::to_string).collect();
        let plural = if numbers.len() == 1 { "" } else { "s" };
        let data = if self.nodes.contains(&DATA_SERVER) { " and the data server" } else { "" };
        let nodes = if numbers.is_empty() {
            "the data server".to_owned()
        } else {
            format!("node{plural} {}{data}", numbers.join(", "))
        };
        let rate =
            |ppm: i32| format!("{} ppm {}", ppm.abs(), if ppm < 0 { "slow" } else { "fast" });
        write!(f, "at {}: ", Seconds(self.at_ms))?;
        match self.kind {
            Kind::Delay { longest_ms } => {
                write!(f, "messages of {nodes} take up to {}, for {lasts}", Seconds(longest_ms))
            }
            Kind::SlowData(Direction::Request) => {
                write!(f, "a request of process {process} takes {lasts} to reach {nodes}")
            }
            Kind::SlowData(Direction::Reply) => {
                write!(f, "a reply of {nodes} takes {lasts} to reach process {process}")
            }
            Kind::Partition => write!(f, "process {process} is cut off from {nodes} for {lasts}"),
            Kind::Isolation => write!(f, "all processes are cut off from {nodes} for {lasts}"),
            Kind::Pause => write!(f, "process {process} is paused for {lasts}"),
            Kind::Kill => write!(f, "process {process} is killed, and starts again after {lasts}"),
            Kind::Restart { keeps_data } => {
                let effect = if keeps_data { "keeps" } else { "loses" };
                write!(f, "a restart of {nodes} takes {lasts} and {effect} the locks")
            }
            Kind::NodeDrift { ppm } => write!(f, "time runs {} on {nodes} for {lasts}", rate(ppm)),
            Kind::ClientDrift { ppm } => {
                write!(f, "time runs {} for the client of process {process}", rate(ppm))
            }
        }
    }
}

/// Shows milliseconds as seconds.
pub(super) struct Seconds(pub(super) u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03} s", self.0 / 1_000, self.0 % 1_000)
    }
}

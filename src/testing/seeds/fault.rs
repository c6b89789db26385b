//! The faults of a seeded test, as they are planned and as they have happened.

use std::fmt;
use std::sync::Arc;

use super::texts::shown;
use crate::testing::Direction;
use crate::testing::network::Route;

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
    /// A connection breaks, if [`Seeds::broken_connections`](super::Seeds::broken_connections) allows that.
    BrokenConnection,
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
            FaultKind::BrokenConnection => "broken connections",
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
    /// A process or its client sends any request. The number is its place in
    /// [`Outcome::sent`](super::run::Outcome::sent).
    Sent(usize),
}

impl Trigger {
    /// The number of a [`Trigger::Sent`].
    pub(super) fn request(self) -> Option<usize> {
        if let Trigger::Sent(number) = self { Some(number) } else { None }
    }
}

/// What ends a fault before its length is over. The numbers are milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The fault lasts for its whole length.
    Fixed,
    /// The fault ends this long after another process has got the lock.
    Granted(u64),
    /// The fault ends this long before the current lease expires.
    BeforeExpiry(u64),
    /// The fault ends this long after the current lease has expired.
    AfterExpiry(u64),
    /// The fault ends this long after its process has sent its next request.
    NextRequest(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Delay {
        longest_ms: u64,
    },
    /// The request of the trigger takes long, or its reply.
    Slow(Direction),
    /// The connection breaks just before the request of the trigger runs, or just before its reply.
    Break(Direction),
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
            Kind::Delay { .. } | Kind::Slow(_) => FaultKind::Delay,
            Kind::Partition | Kind::Isolation => FaultKind::Partition,
            Kind::Pause => FaultKind::Pause,
            Kind::Restart { .. } => FaultKind::Restart,
            Kind::NodeDrift { .. } | Kind::ClientDrift { .. } => FaultKind::Drift,
            Kind::Kill => FaultKind::Kill,
            Kind::Break(_) => FaultKind::BrokenConnection,
        }
    }

    /// Whether it happens to one process that is running.
    pub(super) fn needs_process(self) -> bool {
        self.hits_one_request() || matches!(self, Kind::Partition | Kind::Pause | Kind::Kill)
    }

    /// Whether it happens to the request of its trigger, and so has no countdown.
    pub(super) fn hits_one_request(self) -> bool {
        matches!(self, Kind::Slow(_) | Kind::Break(_))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    pub(super) trigger: Trigger,
    pub(super) after_ms: u64,
    pub(super) lasts_ms: u64,
    pub(super) end: End,
    /// `None` for the process of the trigger.
    pub(super) process: Option<usize>,
    /// Empty if it hits one request, unless that comes from Leasehold's client.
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
    pub(super) trigger: Trigger,
    pub(super) end: End,
    /// False until the event that its end waits for has come.
    pub(super) has_ended_as_aimed: bool,
    /// The number of the last request of its process before it began, or else of any process.
    pub(super) last_request: Option<usize>,
    /// The name of that request, if it is from this process and this moment.
    pub(super) request_name: Option<Arc<str>>,
    /// The connections that it was aimed at. A random fault has none.
    pub(super) route: Option<Route>,
    /// How long the task that sent a slow request has waited until it ran again.
    pub(super) waited_ms: Option<u64>,
}

impl Injected {
    /// Whether the end of one fault would end the other too, which would make the report untrue.
    pub(super) fn conflicts_with(&self, later: &Injected) -> bool {
        let shares_node = self.nodes.iter().any(|node| later.nodes.contains(node));
        let has_same_target = match (self.kind, later.kind) {
            (Kind::Slow(_), Kind::Slow(_)) if later.route.is_some() => {
                let ends_early = self.end != End::Fixed || later.end != End::Fixed;
                self.kind == later.kind && self.route == later.route && ends_early
            }
            (Kind::Pause, Kind::Pause) | (Kind::Slow(_), Kind::Slow(_)) => {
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

    /// The request that it has hit and the event that has ended it, if it has either.
    pub(super) fn aim(&self) -> Option<String> {
        let hit = self.request_name.as_ref().map(|name| match self.kind {
            kind if kind.hits_one_request() => format!("the request is {}", shown(name)),
            _ => format!("it has just sent {}", shown(name)),
        });
        let end = match self.end {
            End::Fixed => None,
            End::Granted(ms) => Some(format!("{ms} ms after another process has got the lock")),
            End::BeforeExpiry(ms) => Some(format!("{ms} ms before the lease expires")),
            End::NextRequest(ms) => Some(format!("{ms} ms after the next request of the process")),
            End::AfterExpiry(ms) => Some(format!("{ms} ms after the lease has expired")),
        };
        let end =
            end.filter(|_| self.has_ended_as_aimed).map(|end| format!("the fault ends {end}"));
        let parts = Vec::from_iter(hit.into_iter().chain(end));
        (!parts.is_empty()).then(|| parts.join("; "))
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
            Kind::Slow(Direction::Request) => {
                write!(f, "a request of process {process} takes {lasts} to reach {nodes}")
            }
            Kind::Slow(Direction::Reply) => {
                write!(f, "a reply of {nodes} takes {lasts} to reach process {process}")
            }
            Kind::Break(direction) => {
                let when = match direction {
                    Direction::Request => "before a request has run",
                    Direction::Reply => "between a request and its reply",
                };
                write!(f, "a connection of process {process} to {nodes} breaks {when}")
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

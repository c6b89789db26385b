//! Plans in which the only node of the locks is a primary with Sentinels, or a cluster.
//!
//! A *shard* is a primary with its replicas; Sentinels watch one. [`operator`] performs failovers and
//! slot moves, and [`history`] decides from them whether the documentation predicts a violation.

mod draw;
pub(crate) mod history;
pub(crate) mod operator;
mod sentinel;
mod witnesses;

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::fault::{Fault, FaultKind};
use crate::plan::{Plan, is_default};

/// The servers behind one URL. They are numbered shard by shard, each primary before its replicas;
/// Sentinels come last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deployment {
    /// How clients find a primary.
    pub topology: Topology,
    /// The number of replicas of each primary.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replicas: u8,
    /// How many of them the clients wait for.
    #[serde(default, skip_serializing_if = "is_default")]
    pub awaited: u8,
    /// Whether the clients keep the restart guard, as by default. Then nothing excuses two holders.
    #[serde(default, skip_serializing_if = "is_default")]
    pub restart_guard: bool,
    /// How long a write takes to reach a replica without faults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lag_ms: u64,
    /// The time from the crash of a primary to the promotion of a replica.
    #[serde(default, skip_serializing_if = "is_default")]
    pub down_after_ms: u64,
    /// In a cluster: whether an unplanned failover is due to a partition. The old primary then goes on serving the
    /// clients that reach it, and hears of its successor only when the fault ends.
    #[serde(default, skip_serializing_if = "is_default")]
    pub splits: bool,
    /// How far the clock of each server is ahead; 0 for those that are not listed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub clocks_ahead_ms: Vec<u64>,
}

/// How clients find a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Topology {
    /// They ask this many Sentinels.
    Sentinels(usize),
    /// It is in a cluster of this many shards.
    Shards(usize),
}

/// Keys 0 and 1 share a hash slot, and so do 2 and 3, and so on.
pub(crate) fn hash_tag(key: u8) -> u8 {
    key / 2
}

impl Deployment {
    pub(crate) fn is_cluster(&self) -> bool {
        matches!(self.topology, Topology::Shards(_))
    }

    pub(crate) fn shards(&self) -> usize {
        match self.topology {
            Topology::Sentinels(_) => 1,
            Topology::Shards(shards) => shards,
        }
    }

    pub(crate) fn members(&self, shard: usize) -> Range<usize> {
        let size = usize::from(self.replicas) + 1;
        shard * size..(shard + 1) * size
    }

    pub(crate) fn shard_of(&self, server: usize) -> usize {
        server / self.members(0).len()
    }

    /// The number of primaries and replicas.
    pub(crate) fn data_servers(&self) -> usize {
        self.members(self.shards()).start
    }

    pub(crate) fn sentinels(&self) -> Range<usize> {
        let first = self.data_servers();
        match self.topology {
            Topology::Sentinels(count) => first..first + count,
            Topology::Shards(_) => first..first,
        }
    }

    pub(crate) fn clock_ahead_ms(&self, server: usize) -> u64 {
        self.clocks_ahead_ms.get(server).copied().unwrap_or(0)
    }

    pub(crate) fn url(&self) -> String {
        let hosts =
            |all: Range<usize>| Vec::from_iter(all.map(|it| format!("node-{it}"))).join(",");
        match self.topology {
            Topology::Sentinels(_) => {
                format!("redis+sentinel://{}/{}", hosts(self.sentinels()), sentinel::PRIMARY_NAME)
            }
            Topology::Shards(_) => format!("redis+cluster://{}", hosts(0..self.data_servers())),
        }
    }

    /// The servers that can have a fault of this kind.
    pub(crate) fn targets(&self, kind: FaultKind) -> Range<usize> {
        let data_servers_if = |applies: bool| if applies { 0..self.data_servers() } else { 0..0 };
        match kind {
            FaultKind::Delay
            | FaultKind::RequestLoss
            | FaultKind::ReplyLoss
            | FaultKind::HalfOpen
            | FaultKind::Reset
            | FaultKind::LateExecution
            | FaultKind::Partition
            | FaultKind::Freeze
            | FaultKind::Crash => 0..self.sentinels().end,
            FaultKind::Scripts
            | FaultKind::OutOfMemory
            | FaultKind::Loading
            | FaultKind::Busy
            | FaultKind::Jump => 0..self.data_servers(),
            FaultKind::PlannedFailover | FaultKind::UnplannedFailover | FaultKind::ReplicaLag => {
                data_servers_if(self.replicas > 0)
            }
            FaultKind::SlotMove | FaultKind::CancelledSlotMove => {
                data_servers_if(self.shards() > 1)
            }
            FaultKind::LostNotifications => self.sentinels(),
            // These need the restart guard or an address that moves, or change the offsets of clocks.
            FaultKind::Amnesia
            | FaultKind::Restricted
            | FaultKind::Failover
            | FaultKind::FastClock
            | FaultKind::SlowClock => 0..0,
        }
    }

    /// The longest time from the beginning of a failover until all servers follow the new primary.
    pub(crate) fn failover_ms(&self, fault: &Fault) -> u64 {
        let is_planned = fault.kind == FaultKind::PlannedFailover;
        match (self.topology, is_planned) {
            (Topology::Shards(_), true) => 0,
            (Topology::Shards(_), false) => self.down_after_ms + fault.lasts_ms,
            (Topology::Sentinels(_), true) => fault.lasts_ms.max(sentinel::AGREEMENT_MS),
            (Topology::Sentinels(_), false) => {
                self.down_after_ms + fault.lasts_ms + sentinel::CONVERSION_MS
            }
        }
    }

    /// Returns the first impossible value, with its field and the rule.
    pub(crate) fn validate(&self, plan: &Plan) -> Result<(), String> {
        const HOUR_MS: u64 = 3_600_000;
        let (Topology::Sentinels(count) | Topology::Shards(count)) = self.topology;
        let within = |field: &str, value: u64, min: u64, max: u64| {
            let error = || format!("`deployment.{field}` is {value}; it must be {min} to {max}");
            (min..=max).contains(&value).then_some(()).ok_or_else(error)
        };
        within("topology", count as u64, 1, 16)?;
        within("replicas", self.replicas.into(), 0, 8)?;
        within("awaited", self.awaited.into(), 0, self.replicas.into())?;
        within("lag_ms", self.lag_ms, 0, HOUR_MS)?;
        within("down_after_ms", self.down_after_ms, 0, HOUR_MS)?;
        for (server, &ahead_ms) in self.clocks_ahead_ms.iter().enumerate() {
            within(&format!("clocks_ahead_ms[{server}]"), ahead_ms, 0, HOUR_MS)?;
        }
        if self.clocks_ahead_ms.len() > self.data_servers() {
            return Err(format!(
                "`deployment.clocks_ahead_ms` has {} values; list at most {}, one for each primary and replica",
                self.clocks_ahead_ms.len(),
                self.data_servers()
            ));
        }
        if self.splits && self.shards() < 3 {
            return Err(
                "`deployment.splits` needs a cluster of at least 3 shards; remove it".to_owned()
            );
        }
        if plan.nodes != 1 {
            return Err(format!(
                "`nodes` is {}; a `deployment` is one node, so write 1",
                plan.nodes
            ));
        }
        let mut requests = plan.clients.iter().flat_map(|client| &client.requests);
        let spans_slots = |keys: &[u8]| keys.iter().any(|&key| hash_tag(key) != hash_tag(keys[0]));
        match requests.find(|request| self.is_cluster() && spans_slots(&request.keys)) {
            None => Ok(()),
            Some(request) => Err(format!(
                "the keys {:?} are in different hash slots; in a cluster, combine only 0 and 1, 2 and 3, and so on",
                request.keys
            )),
        }
    }
}

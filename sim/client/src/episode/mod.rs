//! Episodes check that what should happen does.
//!
//! Under random faults, almost any failure has an excuse. So an episode comes last in a run, when the
//! clients have recovered, and causes its own faults: its premises hold by construction. All episodes
//! share these: no client is paused, no other fault occurs, and no message takes longer than `delay_ms`.
//! The seed of the plan chooses clients, servers, faults and times.

mod adoption;
pub(crate) mod feature;
mod majority;
mod new_primary;

use std::time::Duration;

use leasehold::testing::rng::Rng;
use leasehold::{Client, Guard, Lock};
use serde::{Deserialize, Serialize};
use strum::{EnumMessage, IntoStaticStr, VariantArray};
use tokio::time::{sleep, timeout};

use crate::deployment::Deployment;
use crate::fault::{Fault, FaultKind, FaultyNodes, RECONNECT_MS};
use crate::monitor::{Monitor, ViolationKind};
use crate::plan::Plan;
use crate::timeline::EPISODE;

/// What is tried at the end of a run. Timelines quote the line that documents a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(EnumMessage, IntoStaticStr, VariantArray)]
pub enum Episode {
    /// Clients try to get a free lock at the same time, while a minority of the nodes may be out.
    #[strum(serialize = "race")]
    Race,
    /// A lock is granted by a bare majority. Later, a minority of the nodes fails.
    #[strum(serialize = "bare majority")]
    BareMajority,
    /// An adopter reaches too few nodes, and tries again when it reaches a majority.
    #[strum(serialize = "cut-off adopter")]
    CutOffAdopter,
    /// A ticket is adopted while its hash slot moves, and if that fails, afterwards.
    #[strum(serialize = "adoption in a slot move")]
    AdoptionInSlotMove,
    /// Sentinels promote a replica that lacks a lease.
    #[strum(serialize = "lossy failover")]
    LossyFailover,
    /// A primary restarts without a lease.
    #[strum(serialize = "lossy restart")]
    LossyRestart,
}

/// The streams of random numbers for the choice of an episode and for its course.
const CHOICE_STREAM: u64 = 0x6570_6931;
const COURSE_STREAM: u64 = 0x6570_6932;

/// The first key of an episode. Seeds use only lower ones.
const KEY: u8 = 200;

/// The TTL of leases that must neither expire nor be renewed on schedule during an episode.
const LONG_TTL: Duration = Duration::from_secs(30);

/// How far the clocks of a deployment may differ, so that such a lease outlives a move between servers.
const CLOCKS_APART_MAX_MS: u64 = 10_000;

/// Longer than any episode takes.
const TIME_LIMIT: Duration = Duration::from_secs(600);

const RECONNECT: Duration = Duration::from_millis(RECONNECT_MS);

impl Episode {
    /// What output calls it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// What `plan` lacks for this episode, if anything.
    pub(crate) fn unmet_premise(self, plan: &Plan) -> Option<&'static str> {
        let has = |wanted: fn(&Deployment) -> bool| plan.deployment.as_ref().is_some_and(wanted);
        let of_episode = match self {
            Episode::Race | Episode::BareMajority | Episode::CutOffAdopter if plan.nodes < 3 => {
                Some("at least 3 `nodes`")
            }
            Episode::Race
                if plan.clients.iter().filter(|client| client.end.is_none()).count() < 2 =>
            {
                Some("two clients without an `end`")
            }
            Episode::BareMajority if plan.repair == Some(false) => Some("`repair`"),
            Episode::AdoptionInSlotMove if !has(|servers| servers.shards() > 1) => {
                Some("a `deployment` with at least 2 shards")
            }
            Episode::LossyFailover
                if !has(|servers| !servers.is_cluster() && servers.replicas > 0) =>
            {
                Some("a `deployment` with Sentinels and a replica")
            }
            // Clients of independent nodes use the restart guard, which makes a lost key harmless.
            Episode::LossyRestart if plan.deployment.is_none() => Some("a `deployment`"),
            Episode::LossyFailover | Episode::LossyRestart if plan.is_guarded_deployment() => {
                Some("a `deployment` without `restart_guard`")
            }
            Episode::Race
            | Episode::BareMajority
            | Episode::CutOffAdopter
            | Episode::AdoptionInSlotMove
            | Episode::LossyFailover
            | Episode::LossyRestart => None,
        };
        unmet_premise_of_all(plan).or(of_episode)
    }

    /// Chooses one of the episodes that are possible in `plan`.
    pub(crate) fn draw(plan: &Plan) -> Option<Episode> {
        let is_possible = |episode: &Episode| episode.unmet_premise(plan).is_none();
        let possible = Vec::from_iter(Episode::VARIANTS.iter().copied().filter(is_possible));
        (!possible.is_empty()).then(|| Rng::new(plan.seed, CHOICE_STREAM).pick(&possible))
    }
}

/// What `plan` lacks for any episode or feature, if anything.
fn unmet_premise_of_all(plan: &Plan) -> Option<&'static str> {
    let has_fault = |kind| plan.faults.iter().any(|fault| fault.kind == kind);
    let mut clocks_ahead_ms = plan.deployment.iter().flat_map(|servers| &servers.clocks_ahead_ms);
    // After these, the restart guard may ignore a node whenever a client reconnects.
    if has_fault(FaultKind::Restricted) || has_fault(FaultKind::Jump) {
        Some("a plan without the faults `restricted` and `jump`")
    } else if plan.is_guarded_deployment()
        && plan.faults.iter().any(|it| it.kind.promotes() || it.kind == FaultKind::Crash)
    {
        // Episodes and features use leases of 30 s, which the guard would delay by that long after such a fault.
        Some("a `deployment` without `restart_guard`, or without crashes and failovers")
    } else if clocks_ahead_ms.any(|&ms| ms > CLOCKS_APART_MAX_MS) {
        Some("`clocks_ahead_ms` of at most 10000")
    } else if plan.clients.iter().all(|client| client.end.is_some()) {
        Some("a client without an `end`")
    } else {
        None
    }
}

/// Runs the episode of the plan, if it has one, and lets the clients recover from it.
pub(crate) async fn run(monitor: &Monitor, nodes: &FaultyNodes, clients: &[(usize, Client)]) {
    let plan = monitor.plan();
    let is_possible = |episode: &Episode| episode.unmet_premise(plan).is_none();
    // If no client could connect, that is reported already.
    let Some(episode) = plan.episode.filter(is_possible).filter(|_| !clients.is_empty()) else {
        return;
    };
    let description = episode.get_documentation().unwrap_or_default();
    monitor.tell(|| (EPISODE.to_owned(), format!("{}: {description}", episode.name())));
    let mut stage = Stage { monitor, nodes, clients, rng: Rng::new(plan.seed, COURSE_STREAM) };
    let course = async {
        match episode {
            Episode::Race => stage.race().await,
            Episode::BareMajority => stage.bare_majority().await,
            Episode::CutOffAdopter => stage.cut_off_adopter().await,
            Episode::AdoptionInSlotMove => stage.adoption_in_slot_move().await,
            Episode::LossyFailover | Episode::LossyRestart => stage.lose_lease(episode).await,
        }
    };
    report(monitor, timeout(TIME_LIMIT, course).await.ok());
    sleep(RECONNECT).await;
}

/// Reports the result of an episode, which is `None` if it has not ended in time.
fn report(monitor: &Monitor, result: Option<Result<(), Failure>>) {
    match result {
        Some(Ok(())) => {}
        Some(Err(Failure(kind, text))) => monitor.violation(kind, text),
        None => monitor.violation(ViolationKind::Stuck, "the episode never ended".to_owned()),
    }
}

/// The violation that ends an episode.
struct Failure(ViolationKind, String);

/// What an episode works with.
struct Stage<'a> {
    monitor: &'a Monitor,
    nodes: &'a FaultyNodes,
    /// Those that have not ended, with their numbers.
    clients: &'a [(usize, Client)],
    rng: Rng,
}

/// Faults that last until this is dropped.
struct Outage<'a> {
    monitor: &'a Monitor,
    nodes: &'a FaultyNodes,
    faults: Vec<Fault>,
}

impl Drop for Outage<'_> {
    fn drop(&mut self) {
        for &fault in &self.faults {
            self.nodes.end(fault, self.monitor);
            self.monitor.fault_ends(fault);
        }
    }
}

impl<'a> Stage<'a> {
    fn plan(&self) -> &'a Plan {
        self.monitor.plan()
    }

    fn any_client(&mut self) -> &'a (usize, Client) {
        &self.clients[self.rng.between(0, self.clients.len() as u64 - 1) as usize]
    }

    /// The largest number of nodes that a majority can do without.
    fn minority(&self) -> usize {
        (self.plan().nodes - 1) / 2
    }

    /// From `min` to `max` different nodes.
    fn some_nodes(&mut self, min: usize, max: usize) -> Vec<usize> {
        let mut nodes = Vec::from_iter(0..self.plan().nodes);
        self.rng.shuffle(&mut nodes);
        nodes.truncate(self.rng.between(min as u64, max as u64) as usize);
        nodes
    }

    /// Gives each of `nodes` one of these `kinds` of fault. A partition affects only `client`, if it is set.
    fn outage(
        &mut self,
        nodes: &[usize],
        kinds: &[FaultKind],
        client: Option<usize>,
    ) -> Outage<'a> {
        let at_ms = self.monitor.now_ms();
        let mut faults = Vec::new();
        for &node in nodes {
            let kind = self.rng.pick(kinds);
            let fault = Fault { kind, node, client, key: None, at_ms, lasts_ms: 0 };
            self.monitor.fault_begins(fault);
            self.nodes.begin(fault, 0, self.monitor);
            faults.push(fault);
        }
        Outage { monitor: self.monitor, nodes: self.nodes, faults }
    }

    /// The lock of `key`, with a fencing token if the client uses them.
    fn lock(&self, (number, client): &(usize, Client), key: u8) -> Lock {
        let lock = client.lock(&self.plan().key_name(key));
        if self.plan().clients[*number].fenced { lock.fenced() } else { lock }
    }

    /// Acquires a lock that a majority of the nodes can grant. A client may first have to find out that a
    /// connection to a shard has long been silent.
    async fn acquire(&self, number: usize, lock: Lock) -> Result<Guard, Failure> {
        lock.acquire_within(RECONNECT).await.map_err(|error| {
            let text = format!("client {number} does not get a free lock: {error}");
            Failure(ViolationKind::Stuck, text)
        })
    }

    fn tell(&self, who: &str, number: usize, what: impl FnOnce() -> String) {
        self.monitor.tell(|| (format!("{who} {number}"), what()));
    }

    /// The primary that owns `key` in a deployment.
    fn primary_of(&self, deployment: &Deployment, key: &str) -> usize {
        let slot_nodes = self.monitor.nodes().server(0, |server, _| server.slot_nodes(key));
        slot_nodes.map_or_else(|| self.monitor.history().primary(deployment, 0), |(owner, _)| owner)
    }
}

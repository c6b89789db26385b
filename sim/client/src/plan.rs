//! What happens in a run, drawn from a seed.

use std::fmt;
use std::str::FromStr;

use leasehold::testing::rng::Rng;
use leasehold_protocol::node_set::MAX_NODES;
use leasehold_protocol::{Mutant, Settings, Span};
use serde::{Deserialize, Serialize};

use crate::deployment::{Deployment, hash_tag};
use crate::episode::Episode;
use crate::episode::feature::Feature;
use crate::fault::{DRIFT_PPM, Fault, FaultKind};

/// Everything that determines a run. All times are in milliseconds since its start.
///
/// Its text is JSON without the fields that have their default value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Determines tokens, jitter and message delays.
    pub seed: u64,
    pub nodes: usize,
    /// The longest delay of a message without faults.
    pub delay_ms: u64,
    /// The TTL of every lock.
    pub ttl_ms: u64,
    /// Whether the clients notify each other of releases.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wake_up: bool,
    /// Whether the clients count again for a fencing token, as without `Builder::ordered_commands`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recount: bool,
    /// Whether renewals set the key again on nodes that have lost it. Without it, the library's default
    /// applies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub repair: Option<bool>,
    /// The defect in the state machine of every client, if any.
    #[serde(default, skip_serializing_if = "is_default", with = "leasehold_sim::mutant_by_name")]
    pub mutant: Option<Mutant>,
    /// The defect in their rule of tenure, if any.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tenure_mutant: Option<leasehold_protocol::tenure::mutants::Mutant>,
    /// What is tried when the faults are over and the clients have recovered.
    #[serde(default, skip_serializing_if = "is_default")]
    pub episode: Option<Episode>,
    /// What is tried after that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub feature: Option<Feature>,
    /// Set if the only node is a primary with Sentinels, or a cluster.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deployment: Option<Deployment>,
    pub clients: Vec<ClientPlan>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub faults: Vec<Fault>,
}

/// A client process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientPlan {
    /// How much faster than true time its clock runs, in parts per million.
    #[serde(default, skip_serializing_if = "is_default")]
    pub drift_ppm: i32,
    /// Whether its locks have fencing tokens.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fenced: bool,
    /// Whether it declares that no lock has been held on the servers when it connects.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fresh_servers: bool,
    /// When it connects.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connects_ms: u64,
    /// When its process is paused.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pauses: Vec<Pause>,
    /// How it ends before the others.
    #[serde(default, skip_serializing_if = "is_default")]
    pub end: Option<ClientEnd>,
    /// What its tasks do.
    #[serde(default, skip_serializing_if = "is_default")]
    pub requests: Vec<Request>,
}

/// A pause of a client process, as by garbage collection. Its clock runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pause {
    pub at_ms: u64,
    pub lasts_ms: u64,
}

/// The end of a client before the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientEnd {
    pub at_ms: u64,
    pub kind: EndKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndKind {
    Shutdown,
    /// The client's process is killed.
    Crash,
}

/// A task that uses one lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// When it asks for the lock.
    pub at_ms: u64,
    /// The numbers of the keys.
    pub keys: Vec<u8>,
    /// How long it waits for the lock at most. Without it, it tries once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wait_ms: Option<u64>,
    /// How long it holds the lock, unless it is lost.
    pub hold_ms: u64,
    /// Whether it uses `with_lock`. Then its time limit covers the wait and the work.
    #[serde(default, skip_serializing_if = "is_default")]
    pub with_lock: bool,
    /// Whether it renews the lock itself, half-way.
    #[serde(default, skip_serializing_if = "is_default")]
    pub extends: bool,
    /// Whether it drops the guard instead of waiting for the release.
    #[serde(default, skip_serializing_if = "is_default")]
    pub drops_guard: bool,
    /// Whether its future is dropped, and after how many polls.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cancelled_after: Option<u32>,
    /// Whether it hands the lock over instead of releasing it. Not with `with_lock`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hands_over: bool,
    /// Set if it waits for the next ticket of its keys, and adopts that this much later. Not with
    /// `with_lock`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub adopts_after_ms: Option<u64>,
}

/// The text is not a plan.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PlanError {
    /// It is not JSON, or a field is missing or unknown.
    #[error("not the plan of a simulation: {0}")]
    Json(#[from] serde_json::Error),
    /// A value is impossible.
    #[error("{0}")]
    Value(String),
}

impl FromStr for Plan {
    type Err = PlanError;

    fn from_str(text: &str) -> Result<Plan, PlanError> {
        let plan: Plan = serde_json::from_str(text)?;
        plan.validate()?;
        Ok(plan)
    }
}

impl Plan {
    /// Checks that a plan from a file can be simulated.
    ///
    /// # Errors
    /// The first impossible value, with its field and the rule.
    pub fn validate(&self) -> Result<(), PlanError> {
        let invalid = |text| Err(PlanError::Value(text));
        let Plan { nodes, ttl_ms, .. } = *self;
        let clients = self.clients.len();
        if !(1..=usize::from(MAX_NODES)).contains(&nodes) {
            return invalid(format!("`nodes` is {nodes}; a plan has 1 to {MAX_NODES} nodes"));
        }
        if !(10..=30_000).contains(&ttl_ms) {
            return invalid(format!("`ttl_ms` is {ttl_ms}; it must be 10 to 30000"));
        }
        if self.delay_ms == 0 {
            return invalid("`delay_ms` is 0; it must be at least 1".to_owned());
        }
        if let Some(mutant) = self.mutant.filter(|mutant| mutant.is_of_script()) {
            return invalid(format!(
                "the mutant {} is a defect of a script, and the complete client sends its real scripts; \
                 choose a mutant of the state machine, such as quorum-less-one",
                mutant.name()
            ));
        }
        if let Some(deployment) = &self.deployment {
            deployment.validate(self).map_err(PlanError::Value)?;
        }
        if let Some(premise) = self.episode.and_then(|episode| episode.unmet_premise(self)) {
            return invalid(format!(
                "this `episode` needs {premise}; change the plan or remove it"
            ));
        }
        if let Some(premise) = self.feature.and_then(|feature| feature.unmet_premise(self)) {
            return invalid(format!(
                "this `feature` needs {premise}; change the plan or remove it"
            ));
        }
        let nodes = self.servers();
        for (index, fault) in self.faults.iter().enumerate() {
            if fault.node >= nodes || fault.client.is_some_and(|client| client >= clients) {
                return invalid(format!(
                    "`faults[{index}]` has a node or client that does not exist; choose a node \
                     below {nodes} and a client below {clients}"
                ));
            }
            if let Some(problem) = self.problem_of(fault) {
                return invalid(format!("`faults[{index}]` ({}) {problem}", fault.kind.name()));
            }
        }
        for (number, client) in self.clients.iter().enumerate() {
            if let Some(index) = client.requests.iter().position(|it| it.keys.is_empty()) {
                return invalid(format!(
                    "`clients[{number}].requests[{index}]` has no keys; add one, such as 0"
                ));
            }
            let transfers = |it: &Request| it.hands_over || it.adopts_after_ms.is_some();
            if let Some(index) = client.requests.iter().position(|it| it.with_lock && transfers(it))
            {
                return invalid(format!(
                    "`clients[{number}].requests[{index}]` cannot hand over or adopt under \
                     `with_lock`; remove one of them"
                ));
            }
        }
        Ok(())
    }

    /// Why a fault does not fit the servers.
    fn problem_of(&self, fault: &Fault) -> Option<String> {
        let problem = match self.deployment.as_ref().map(|it| it.targets(fault.kind)) {
            None if !FaultKind::of_independent_nodes().contains(&fault.kind) => {
                "needs Sentinels or a cluster; add a `deployment`"
            }
            Some(targets) if targets.is_empty() => "cannot occur in this `deployment`; remove it",
            Some(targets) if !targets.contains(&fault.node) => {
                let last = targets.end - 1;
                return Some(format!(
                    "has node {}; choose {} to {last}",
                    fault.node, targets.start
                ));
            }
            _ if fault.kind.moves_slot() == fault.key.is_some() => return None,
            _ if fault.key.is_none() => "has no `key`; add the one whose slot moves, such as 0",
            _ => "has a `key`, which only slot moves have; remove it",
        };
        Some(problem.to_owned())
    }

    /// The number of simulated servers, with replicas and Sentinels.
    pub(crate) fn servers(&self) -> usize {
        self.deployment.as_ref().map_or(self.nodes, |it| it.sentinels().end)
    }

    /// Whether the clients must set a lost key again, as they do by default.
    pub(crate) fn repairs(&self) -> bool {
        self.repair != Some(false)
    }

    pub(crate) fn is_cluster(&self) -> bool {
        self.deployment.as_ref().is_some_and(Deployment::is_cluster)
    }

    pub(crate) fn key_name(&self, key: u8) -> String {
        if self.is_cluster() {
            format!("key-{key}{{{}}}", hash_tag(key))
        } else {
            format!("key-{key}")
        }
    }

    pub(crate) fn host_seed(&self, client: usize) -> u64 {
        self.seed ^ (client as u64 + 1) << 32
    }

    /// The timeouts and the drift allowance of the clients.
    pub(crate) fn settings(&self) -> Settings {
        Settings::defaults(1, self.ttl_ms as Span * 1_000)
    }
}

impl fmt::Display for Plan {
    /// Writes one line for each client and each fault.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { clients, faults, .. } = self;
        let settings = Plan { clients: Vec::new(), faults: Vec::new(), ..self.clone() };
        let settings = json(&settings)?;
        let settings = settings.strip_suffix("[]}").ok_or(fmt::Error)?;
        write!(f, "{settings}[\n  {}\n]", lines(clients)?)?;
        if !faults.is_empty() {
            write!(f, ",\"faults\":[\n  {}\n]", lines(faults)?)?;
        }
        f.write_str("}")
    }
}

fn json<T: Serialize>(value: &T) -> Result<String, fmt::Error> {
    serde_json::to_string(value).map_err(|_| fmt::Error)
}

fn lines<T: Serialize>(values: &[T]) -> Result<String, fmt::Error> {
    Ok(values.iter().map(json).collect::<Result<Vec<_>, _>>()?.join(",\n  "))
}

/// Whether a field can be omitted.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// When the last independent fault and the last request begin.
const DURATION_MS: u64 = 60_000;

impl Plan {
    /// Draws a plan: a virtual minute with up to eight clients, eight keys and many faults.
    /// Every third seed has a [`Deployment`] instead of independent nodes, and every seventh has
    /// hand-overs. Most end with an [`Episode`] and a [`Feature`].
    pub fn from_seed(seed: u64) -> Plan {
        let mut plan =
            if seed % 3 == 1 { Plan::with_deployment(seed) } else { Plan::with_nodes(seed) };
        if seed % 7 == 5 {
            plan.draw_hand_overs();
        }
        plan.episode = Episode::draw(&plan);
        plan.feature = Feature::draw(&plan);
        plan
    }

    fn with_nodes(seed: u64) -> Plan {
        let rng = &mut Rng::new(seed, 0);
        let nodes = rng.pick(&[1, 3, 3, 3, 5]);
        let ttl_ms = rng.log_between(200, 30_000);
        let clients = rng.log_between(1, 8) as usize;
        let keys = rng.log_between(1, 8) as u8;
        let mut plan = Plan {
            seed,
            nodes,
            delay_ms: rng.log_between(1, longest_delay_ms(ttl_ms)),
            ttl_ms,
            recount: !seed.is_multiple_of(4),
            wake_up: rng.percent(30),
            repair: draw_repair(seed, rng),
            mutant: None,
            tenure_mutant: None,
            episode: None,
            feature: None,
            deployment: None,
            clients: (0..clients).map(|_| ClientPlan::draw(keys, DURATION_MS, rng)).collect(),
            faults: Vec::new(),
        };
        for _ in 0..rng.between(0, 12) {
            plan.draw_fault(rng);
        }
        plan.clients.iter_mut().for_each(|client| client.fenced = rng.percent(40));
        // Independent faults almost never coincide in these ways.
        if rng.percent(5) {
            plan.draw_paused_handshake(rng);
        } else if rng.percent(5) {
            plan.draw_unseen_restart(rng);
        }
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan
    }

    /// Pauses the first client while it reconnects to a node, and lets it reconnect again later.
    fn draw_paused_handshake(&mut self, rng: &mut Rng) {
        let node = rng.between(0, self.nodes as u64 - 1) as usize;
        let client = &mut self.clients[0];
        let first_ms = rng.between(client.connects_ms, DURATION_MS);
        let pause = Pause {
            at_ms: first_ms + 1 + rng.log_between(1, self.delay_ms),
            lasts_ms: rng.between(1_000, 10_000),
        };
        client.pauses.push(pause);
        client.pauses.sort_by_key(|pause| pause.at_ms);
        let second_ms = pause.at_ms + pause.lasts_ms + rng.between(1, 5_000);
        let reset = |at_ms| Fault {
            kind: FaultKind::Reset,
            node,
            client: None,
            key: None,
            at_ms,
            lasts_ms: 1,
        };
        self.faults.extend([first_ms, second_ms].map(reset));
    }

    /// Lets the first client declare the servers as fresh, and restarts one before it reaches it.
    fn draw_unseen_restart(&mut self, rng: &mut Rng) {
        // The declaration must be true, so the client must have connected before any other fault.
        const CONNECTED_MS: u64 = 2_000;
        let has_early_fault = self.faults.iter().any(|fault| fault.at_ms < CONNECTED_MS);
        if self.nodes < 3 || self.clients[0].connects_ms > 0 || has_early_fault {
            return;
        }
        self.clients[0].fresh_servers = true;
        let node = rng.between(0, self.nodes as u64 - 1) as usize;
        let at_ms = rng.between(CONNECTED_MS, 9_000);
        let lasts_ms = rng.between(at_ms, 10_000);
        self.faults.extend([
            Fault {
                kind: FaultKind::Partition,
                node,
                client: Some(0),
                key: None,
                at_ms: 0,
                lasts_ms,
            },
            Fault { kind: FaultKind::Amnesia, node, client: None, key: None, at_ms, lasts_ms: 1 },
        ]);
    }

    /// Adds a fault of one node, or of all nodes at the same time.
    fn draw_fault(&mut self, rng: &mut Rng) {
        let kind = loop {
            let kind = rng.pick(FaultKind::of_independent_nodes());
            if kind.is_assumed() {
                break kind;
            }
        };
        let client = rng.between(0, self.clients.len() as u64 - 1) as usize;
        let fault = Fault {
            kind,
            node: rng.between(0, self.nodes as u64 - 1) as usize,
            client: (kind == FaultKind::Partition && rng.percent(50)).then_some(client),
            key: None,
            at_ms: rng.between(0, DURATION_MS),
            lasts_ms: rng.log_between(1, 10_000),
        };
        if rng.percent(20) {
            self.faults.extend((0..self.nodes).map(|node| Fault { node, ..fault }));
        } else {
            self.faults.push(fault);
        }
    }
}

/// Repair is switched on, switched off, or left to the library.
pub(crate) fn draw_repair(seed: u64, rng: &mut Rng) -> Option<bool> {
    if rng.percent(30) { Some(true) } else { (seed % 5 < 2).then_some(false) }
}

/// A round trip must be much shorter than the time that an attempt waits for a node.
pub(crate) fn longest_delay_ms(ttl_ms: u64) -> u64 {
    let settings = Settings::defaults(1, ttl_ms as Span * 1_000);
    (settings.node_timeout as u64 / 4_000).clamp(1, 50)
}

impl ClientPlan {
    pub(crate) fn draw(keys: u8, duration_ms: u64, rng: &mut Rng) -> ClientPlan {
        let drift_ppm = rng.between(0, 2 * DRIFT_PPM as u64) as i32 - DRIFT_PPM;
        let connects_ms = if rng.percent(80) { 0 } else { rng.between(0, duration_ms) };
        let pauses = (0..rng.between(0, 4).saturating_sub(2)).map(|_| Pause {
            at_ms: rng.between(connects_ms, duration_ms),
            lasts_ms: rng.log_between(1, duration_ms / 3),
        });
        let mut pauses: Vec<Pause> = pauses.collect();
        pauses.sort_by_key(|pause| pause.at_ms);
        let end = rng.percent(20).then(|| ClientEnd {
            at_ms: rng.between(connects_ms, duration_ms),
            kind: rng.pick(&[EndKind::Shutdown, EndKind::Crash]),
        });
        let requests = rng.log_between(1, 16);
        let mut requests: Vec<Request> =
            (0..requests).map(|_| Request::draw(keys, duration_ms, rng)).collect();
        requests.sort_by_key(|request| request.at_ms);
        ClientPlan {
            drift_ppm,
            fenced: false,
            fresh_servers: false,
            connects_ms,
            pauses,
            end,
            requests,
        }
    }
}

impl Request {
    fn draw(keys: u8, duration_ms: u64, rng: &mut Rng) -> Request {
        let count = if rng.percent(90) { 1 } else { rng.between(2, 3) };
        let mut chosen: Vec<u8> =
            (0..count).map(|_| rng.between(0, u64::from(keys) - 1) as u8).collect();
        chosen.sort_unstable();
        chosen.dedup();
        Request {
            at_ms: rng.between(0, duration_ms),
            keys: chosen,
            wait_ms: rng.percent(80).then(|| rng.log_between(10, duration_ms)),
            hold_ms: rng.log_between(1, duration_ms / 3),
            with_lock: rng.percent(10),
            extends: rng.percent(10),
            drops_guard: rng.percent(20),
            cancelled_after: rng.percent(10).then(|| rng.between(1, 12) as u32),
            ..Request::default()
        }
    }
}

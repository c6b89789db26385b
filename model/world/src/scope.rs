//! The constants of a search or a run: what each client does, how long things take, and how often
//! each fault can occur. They are printed with every verdict and stored in every trace file.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use leasehold_failures::former;
use leasehold_proof::contract::{Call, Clause};
use leasehold_protocol::config::UnknownName;
use leasehold_protocol::{
    self, Command, Config, ConfigError, Drift, Extend, Input, Instant, Lease, Moment, Mutant,
    Output, Span, UnknownMutant,
};
use serde::de::value::MapDeserializer;
use serde::{Deserialize, Deserializer, Serialize};

use crate::calm::Calm;
use crate::lifecycle::{Lifecycle, Operation, Tasks, TasksError, UnknownLifecycle, WorkEnds};

/// What a client may do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Role {
    /// How many leases it may try to acquire.
    pub starts: u8,
    /// How many renewals it may start; 255 for no limit.
    pub renewals: u8,
    /// Whether it may stop. If not, it holds each lease until it ends.
    pub stops: bool,
    /// Its TTL, if it differs from that of the scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Span>,
    /// Whether it may hand a lease over (`joined` only).
    #[serde(skip_serializing_if = "is_zero")]
    pub hands_over: bool,
    /// Whether its leases start with the last [ticket](crate::tickets), instead of an acquisition.
    #[serde(skip_serializing_if = "is_zero")]
    pub adopts: bool,
}

/// How often each fault can occur; 255 for no limit. Delayed and lost messages are always possible
/// and have no budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Faults {
    /// Failed connections (`fifo` or `custom` only). Their commands become strays, which may still run.
    #[serde(rename = "reset")]
    pub resets: u8,
    /// Crashes of servers that keep their data.
    #[serde(rename = "crash")]
    pub crashes_keeping: u8,
    /// Crashes of servers that lose their data.
    #[serde(rename = "amnesia")]
    pub crashes_losing: u8,
    /// Failovers to a replica.
    #[serde(rename = "failover", skip_serializing_if = "is_zero")]
    pub failovers: u8,
    /// Ticks that a node's clock skips or adds.
    pub node_slips: u8,
    /// Ticks that a client's clock skips or adds.
    pub client_slips: u8,
    /// Pauses of client processes. Their clocks keep running.
    #[serde(rename = "pause")]
    pub pauses: u8,
    /// Whether all faults can end. From then on, messages are delivered, nothing fails, and only
    /// one client keeps running. At most 1.
    pub heals: u8,
    /// Pauses of a renewer task between waking up and sending.
    #[serde(rename = "stall")]
    pub stalls: u8,
    /// Commands that a client library sends again while the first one may still run.
    #[serde(rename = "resend", skip_serializing_if = "is_zero")]
    pub resends: u8,
    /// Servers that lose their script cache, so that the next extend there fails.
    #[serde(rename = "scripts", skip_serializing_if = "is_zero")]
    pub script_losses: u8,
    /// Commands that a server refuses with an error.
    #[serde(rename = "refusal", skip_serializing_if = "is_zero")]
    pub refusals: u8,
    /// Acquisitions and hand-overs that the user cancels.
    #[serde(rename = "cancelled_acquisition", skip_serializing_if = "is_zero")]
    pub cancels: u8,
    /// Leases that start while the renewer of the previous lease is still running. Both use the
    /// same lock object, so the renewer continues with the new lease.
    #[serde(rename = "overlap", skip_serializing_if = "is_zero")]
    pub overlaps: u8,
}

/// Reads the budgets of faults, which may have their former names.
fn stored_faults<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Faults, D::Error> {
    let budgets = BTreeMap::<String, u8>::deserialize(deserializer)?;
    let renamed = budgets
        .iter()
        .map(|(name, &budget)| (former::FAULTS.present(name).next().unwrap_or(name), budget));
    Faults::deserialize(MapDeserializer::new(renamed))
}

/// Packs all budgets into two words.
impl Hash for Faults {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Faults {
            resets,
            crashes_keeping: keeping,
            crashes_losing: losing,
            failovers,
            node_slips,
            client_slips,
            pauses,
            heals,
            stalls,
            resends,
            script_losses: scripts,
            refusals,
            cancels,
            overlaps,
        } = *self;
        let first = [resets, keeping, losing, node_slips, client_slips, pauses, heals, stalls];
        let last = [resends, scripts, cancels, overlaps, failovers, refusals, 0, 0];
        state.write_u64(u64::from_le_bytes(first));
        state.write_u64(u64::from_le_bytes(last));
    }
}

impl Faults {
    /// All budgets, each with the name of its fault.
    pub fn budgets(&mut self) -> [(&'static str, &mut u8); 14] {
        [
            ("connection reset", &mut self.resets),
            ("crash that keeps the data", &mut self.crashes_keeping),
            ("crash that loses the data", &mut self.crashes_losing),
            ("failover", &mut self.failovers),
            ("node clock slip", &mut self.node_slips),
            ("client clock slip", &mut self.client_slips),
            ("client pause", &mut self.pauses),
            ("permanent recovery", &mut self.heals),
            ("stall of the renewal task", &mut self.stalls),
            ("command sent twice", &mut self.resends),
            ("loss of the script cache", &mut self.script_losses),
            ("refused command", &mut self.refusals),
            ("cancelled acquisition", &mut self.cancels),
            ("lease started before the previous renewal task ended", &mut self.overlaps),
        ]
    }

    /// Whether a connection, server or command can still fail, or a client library can send a command
    /// again.
    #[inline]
    pub fn may_disconnect(&self) -> bool {
        let budgets = [
            self.resets,
            self.crashes_keeping,
            self.crashes_losing,
            self.failovers,
            self.resends,
            self.script_losses,
            self.refusals,
        ];
        budgets.iter().any(|&budget| budget > 0)
    }
}

pub(crate) fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// All constants, before they are checked, as in a trace file. Durations are in ticks for the
/// checker and in microseconds for the simulator. Fields that are missing in a file have their
/// [default](Settings::default()).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The name of a [`Lifecycle`].
    pub lifecycle: String,
    /// The steps of the lifecycle `custom`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tasks: Option<Tasks>,
    /// When the work ends; null if it rests whenever the lease is not valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub work_ends: Option<WorkEnds>,
    /// `touch` or `touch_or_set`.
    pub extend: String,
    /// `fifo` or `pooled`.
    pub transport: String,
    /// The number of nodes.
    pub nodes: u8,
    /// The TTL.
    pub ttl: Span,
    /// The part of the drift allowance that is proportional to the TTL, in parts per million.
    pub drift_ppm: u32,
    /// The constant part of the drift allowance.
    pub drift_floor: Span,
    /// The renewal interval.
    pub renew_every: Span,
    /// Whether renewals may start at any time, and not only when they are due (`joined` only).
    #[serde(skip_serializing_if = "is_zero")]
    pub renews_any_time: bool,
    /// The delay between a failed renewal and the next one.
    pub renew_retry: Span,
    /// How long an acquisition waits for replies, and a renewal of `joined`.
    pub node_timeout: Span,
    /// How long a release of `joined` waits for replies.
    pub release_within: Span,
    /// The shortest validity that must be left when a quorum has agreed.
    #[serde(skip_serializing_if = "is_zero")]
    pub min_validity: Span,
    /// The longest time that `joined` holds a lease, including renewals; null for no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_hold: Option<Span>,
    /// How long a renewal of the other lifecycles waits for replies; null for no limit, as in
    /// redsync.
    pub renewal_timeout: Option<Span>,
    /// What each client may do.
    pub roles: Vec<Role>,
    /// How often each fault can occur.
    #[serde(deserialize_with = "stored_faults")]
    pub faults: Faults,
    /// The shortest time that a crashed server stays down.
    #[serde(skip_serializing_if = "is_zero")]
    pub restart_delay: Span,
    /// The number of replicas of each node.
    #[serde(skip_serializing_if = "is_zero")]
    pub replicas: u8,
    /// How many of them must confirm a `SET` or extend before the node's reply counts (`WAIT`).
    #[serde(skip_serializing_if = "is_zero")]
    pub confirmations: u8,
    /// Whether failovers leave the old primary running, so that each client learns of the new one
    /// in its own time.
    #[serde(skip_serializing_if = "is_zero")]
    pub planned_failovers: bool,
    /// How far the clock of a replica that takes over is ahead of its primary's.
    #[serde(skip_serializing_if = "is_zero")]
    pub replica_clock_ahead: Span,
    /// The longest TTL of any client, for the restart guard; null for no guard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_ttl: Option<Span>,
    /// Whether a lease sets the key again at nodes that have lost it.
    #[serde(skip_serializing_if = "is_zero")]
    pub repair: bool,
    /// Whether the only client competes with any number of others like it: [`rivals`](crate::rivals).
    #[serde(skip_serializing_if = "is_zero")]
    pub rivals: bool,
    /// The name of a [`Mutant`], if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mutant: Option<String>,
    /// The [calm phase](crate::calm) with which a run of the simulator ends, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calm: Option<Calm>,
}

impl Default for Settings {
    /// One client of this library and one node, without faults. Every duration is one unit.
    fn default() -> Settings {
        Settings {
            lifecycle: Lifecycle::Joined.name().to_owned(),
            tasks: None,
            work_ends: None,
            extend: Extend::Touch.name().to_owned(),
            transport: leasehold_protocol::Transport::Fifo.name().to_owned(),
            nodes: 1,
            ttl: 1,
            drift_ppm: 0,
            drift_floor: 0,
            renew_every: 1,
            renews_any_time: false,
            renew_retry: 1,
            node_timeout: 1,
            release_within: 1,
            min_validity: 0,
            max_hold: None,
            renewal_timeout: None,
            roles: vec![Role::default()],
            faults: Faults::default(),
            restart_delay: 0,
            replicas: 0,
            confirmations: 0,
            planned_failovers: false,
            replica_clock_ahead: 0,
            max_ttl: None,
            repair: false,
            rivals: false,
            mutant: None,
            calm: None,
        }
    }
}

impl Settings {
    /// All durations that are set, each with the name of its field.
    pub fn durations(&mut self) -> Vec<(&'static str, &mut Span)> {
        let (sleep, backoff) = match &mut self.tasks {
            Some(tasks) => (tasks.sleep.as_mut(), tasks.backoff.as_mut()),
            None => (None, None),
        };
        let (backoff, max_backoff) = backoff.map(|it| (&mut it.first, &mut it.longest)).unzip();
        let fields = [
            ("ttl", Some(&mut self.ttl)),
            ("drift_floor", Some(&mut self.drift_floor)),
            ("renew_every", Some(&mut self.renew_every)),
            ("renew_retry", Some(&mut self.renew_retry)),
            ("node_timeout", Some(&mut self.node_timeout)),
            ("release_within", Some(&mut self.release_within)),
            ("min_validity", Some(&mut self.min_validity)),
            ("max_hold", self.max_hold.as_mut()),
            ("renewal_timeout", self.renewal_timeout.as_mut()),
            ("restart_delay", Some(&mut self.restart_delay)),
            ("replica_clock_ahead", Some(&mut self.replica_clock_ahead)),
            ("max_ttl", self.max_ttl.as_mut()),
            ("sleep", sleep),
            ("backoff", backoff),
            ("max_backoff", max_backoff),
        ];
        let of_roles = self.roles.iter_mut().map(|role| ("ttl", role.ttl.as_mut()));
        fields.into_iter().chain(of_roles).filter_map(|(name, span)| Some((name, span?))).collect()
    }
}

/// Why a scope is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScopeError {
    /// `lifecycle` is unknown.
    #[error("lifecycle {0:?}: {1}")]
    Lifecycle(String, UnknownLifecycle),
    /// Only one of `tasks` and the lifecycle `custom` is given.
    #[error("tasks and the lifecycle \"custom\" belong together: set both or neither")]
    Custom,
    /// `tasks` is not a program.
    #[error(transparent)]
    Tasks(#[from] TasksError),
    /// `extend` or `transport` is unknown.
    #[error("{0:?}: {1}")]
    Name(String, UnknownName),
    /// `mutant` is unknown.
    #[error("mutant {0:?}: {1}")]
    Mutant(String, UnknownMutant),
    /// The protocol rejects the settings.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// There are more leases than the model can distinguish.
    #[error("a role with {0} starts: a client can start at most 200 leases")]
    Starts(u8),
    /// There are no clients, or too many.
    #[error("{0} clients: there must be 1 to 64")]
    Clients(usize),
    /// The model has no other faults of connections and servers while a node has two primaries.
    #[error(
        "planned_failovers cannot be combined with resets, crashes, resends, script losses, \
         refusals or heals: check those in a search of their own"
    )]
    PlannedFailovers,
    /// The abstraction of rivals does not apply.
    #[error(
        "rivals need exactly one role, and no replicas, failovers or heals: check each role in a \
         search of its own, and those faults with real clients"
    )]
    Rivals,
    /// Nothing could be handed over or adopted.
    #[error(
        "hands_over and adopts need the lifecycle \"joined\" and no rivals, and adopts needs a \
         role with hands_over"
    )]
    HandOver,
    /// No lock can work without a majority.
    #[error("{0} silent nodes are not a minority: lower silent_nodes")]
    SilentNodes(u8),
}

/// Valid constants. Every step of the model depends on them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    settings: Settings,
    /// How the clients renew and release.
    pub lifecycle: Lifecycle,
    tasks: Tasks,
    /// The configuration of the protocol, for clients without a TTL of their own.
    pub config: Config,
    /// The configuration of each client.
    configs: Vec<Config>,
    /// The defect in the state machine or in its scripts, if any.
    pub mutant: Option<Mutant>,
}

impl Scope {
    /// Checks `settings`.
    ///
    /// # Errors
    /// The first broken rule, as [`ScopeError`].
    pub fn new(settings: Settings) -> Result<Scope, ScopeError> {
        let named = |text: &str, error| ScopeError::Name(text.to_owned(), error);
        let (lifecycle, tasks) =
            match (&settings.tasks, settings.lifecycle == Lifecycle::Custom.name()) {
                (Some(tasks), true) => {
                    tasks.validate()?;
                    (Lifecycle::Custom, tasks.clone())
                }
                (None, false) => {
                    let lifecycle: Lifecycle = (settings.lifecycle.parse()).map_err(|error| {
                        ScopeError::Lifecycle(settings.lifecycle.clone(), error)
                    })?;
                    (lifecycle, lifecycle.preset().unwrap_or_default())
                }
                _ => return Err(ScopeError::Custom),
            };
        let mutant = match &settings.mutant {
            None => None,
            Some(name) => Some(
                name.parse::<Mutant>().map_err(|error| ScopeError::Mutant(name.clone(), error))?,
            ),
        };
        if settings.roles.is_empty() || settings.roles.len() > 64 {
            return Err(ScopeError::Clients(settings.roles.len()));
        }
        if let Some(role) = settings.roles.iter().find(|role| role.starts > 200) {
            return Err(ScopeError::Starts(role.starts));
        }
        let others = Faults { failovers: 0, ..settings.faults };
        if settings.planned_failovers && (others.may_disconnect() || others.heals > 0) {
            return Err(ScopeError::PlannedFailovers);
        }
        let Faults { failovers, heals, .. } = settings.faults;
        if settings.rivals
            && (settings.roles.len() > 1 || settings.replicas | failovers | heals > 0)
        {
            return Err(ScopeError::Rivals);
        }
        if let Some(Calm { silent_nodes }) = settings.calm
            && silent_nodes > settings.nodes.saturating_sub(1) / 2
        {
            return Err(ScopeError::SilentNodes(silent_nodes));
        }
        let hands_over = settings.roles.iter().any(|role| role.hands_over);
        if hands_over && (lifecycle != Lifecycle::Joined || settings.rivals)
            || !hands_over && settings.roles.iter().any(|role| role.adopts)
        {
            return Err(ScopeError::HandOver);
        }
        let protocol = leasehold_protocol::Settings {
            nodes: settings.nodes,
            ttl: settings.ttl,
            drift: Drift { factor_ppm: settings.drift_ppm, floor: settings.drift_floor },
            renew_every: Some(settings.renew_every),
            renew_retry: settings.renew_retry,
            node_timeout: settings.node_timeout,
            release_within: settings.release_within,
            min_validity: settings.min_validity,
            max_hold: settings.max_hold,
            extend: settings.extend.parse().map_err(|e| named(&settings.extend, e))?,
            transport: settings.transport.parse().map_err(|e| named(&settings.transport, e))?,
            max_ttl: settings.max_ttl,
            repair: settings.repair,
        };
        let config = Config::new(protocol)?;
        let own = |role: &Role| {
            let ttl = role.ttl.unwrap_or(protocol.ttl);
            let config = Config::new(leasehold_protocol::Settings { ttl, ..protocol })?;
            Ok(mutant.map_or(config, |mutant| mutant.configure(config)))
        };
        let configs = settings.roles.iter().map(own).collect::<Result<_, ConfigError>>()?;
        Ok(Scope { lifecycle, tasks, config, configs, mutant, settings })
    }

    /// The settings.
    #[inline]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn remove_calm(&mut self) {
        self.settings.calm = None;
    }

    /// The steps of the lifecycle. Those of `joined` are empty: it runs the library's state machine.
    #[inline]
    pub fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// Whether the settings list the steps of the lifecycle.
    #[inline]
    pub fn is_custom(&self) -> bool {
        self.lifecycle == Lifecycle::Custom
    }

    /// The name of the lifecycle. A custom one is followed by what a reader of its traces must know.
    pub fn describe_lifecycle(&self) -> String {
        let Some(tasks) = &self.settings.tasks else { return self.lifecycle.to_string() };
        let error = tasks.calls.error.as_ref();
        format!(
            "another library (stop: {}; renewer: {}{})",
            Operation::list(&tasks.stop),
            Operation::list(&tasks.renewer),
            error.map_or(String::new(), |it| format!("; \"lock already taken\" stands for {it:?}"))
        )
    }

    /// The protocol configuration of `client`.
    #[inline]
    pub fn config_of(&self, client: u8) -> &Config {
        &self.configs[usize::from(client)]
    }

    /// The longest TTL of any client.
    #[inline]
    pub fn longest_ttl(&self) -> Span {
        self.configs.iter().map(Config::ttl).max().unwrap_or(self.config.ttl())
    }

    /// How long a restart guard ignores a server after its start; 0 without a guard.
    #[inline]
    pub fn guarded_for(&self) -> Span {
        self.settings.max_ttl.unwrap_or(0)
    }

    /// For how many ticks of true time a node is [closed](crate::rivals) after its restart: as long as
    /// the restart guard is sure to wait while clocks slip.
    pub fn closed_for(&self) -> u8 {
        let Faults { node_slips, client_slips, .. } = self.settings.faults;
        let guard = u8::try_from(self.guarded_for()).unwrap_or(u8::MAX);
        guard.saturating_sub(node_slips).saturating_sub(client_slips)
    }

    /// Whether there are other clients, real or abstract.
    pub fn is_contended(&self) -> bool {
        self.clients() > 1 || self.settings.rivals
    }

    /// The number of clients.
    #[inline]
    pub fn clients(&self) -> usize {
        self.settings.roles.len()
    }

    /// What `client` may do. A client that is not in use may do nothing.
    #[inline]
    pub fn role(&self, client: u8) -> Role {
        self.settings.roles.get(usize::from(client)).copied().unwrap_or_default()
    }

    /// Whether the commands of a client run at a node in the order of sending.
    #[inline]
    pub fn ordered(&self) -> bool {
        self.config.transport() == leasehold_protocol::Transport::Fifo
    }

    /// Whether any client may renew.
    pub fn renews(&self) -> bool {
        self.settings.roles.iter().any(|role| role.renewals > 0)
    }

    /// Whether the work can go on after its lease has ended. The only failure that this library reports
    /// is the loss of the lease, and it does so in time.
    #[inline]
    pub fn work_can_overrun(&self) -> bool {
        match self.settings.work_ends {
            Some(WorkEnds::Never) => true,
            Some(WorkEnds::OnFailure) => self.lifecycle != Lifecycle::Joined,
            Some(WorkEnds::AtExpiry) | None => false,
        }
    }

    /// Whether any client may stop.
    pub fn stops(&self) -> bool {
        self.settings.roles.iter().any(|role| role.stops)
    }

    /// Whether any client may hand a lease over.
    pub fn hands_over(&self) -> bool {
        self.settings.roles.iter().any(|role| role.hands_over)
    }

    /// Whether a `CLIENT KILL` can be refused, so that commands on a failed connection may run at any
    /// time.
    pub fn may_refuse_kills(&self) -> bool {
        self.settings.faults.refusals > 0 && self.settings.faults.resets > 0
    }

    /// Whether all clients have the same role, so that they are interchangeable. Tickets are not
    /// renamed with their clients.
    #[inline]
    pub fn clients_alike(&self) -> bool {
        self.settings.roles.windows(2).all(|pair| pair[0] == pair[1] && !pair[0].hands_over)
    }

    /// Passes an input to a lease of `client`, with the mutant if there is one.
    /// Without one, also returns the clause of the proof's contract that the call has broken, if any.
    #[inline]
    pub fn handle<I: Instant, V: Copy>(
        &self,
        client: u8,
        lease: &mut Lease<I, V>,
        moment: Moment<I>,
        input: Input<V>,
    ) -> (Output<I>, Option<Clause>) {
        let config = self.config_of(client);
        let before = *lease;
        match self.mutant {
            None => {
                let output = lease.handle(config, moment, input);
                let call = Call::of(config, &before, &moment, &input, &output.commands, lease);
                (output, Clause::violated_by(&call))
            }
            Some(mutant) => (mutant.handle(lease, config, moment, input), None),
        }
    }

    /// Whether the calls of another library tell its own value from others when they run `command`.
    #[inline]
    pub fn compares(&self, command: Command) -> bool {
        match command {
            Command::Extend => !self.tasks.calls.renews_any_value,
            Command::Release => !self.tasks.calls.releases_any_value,
            Command::Set | Command::Kill => true,
        }
    }

    /// What the extend script of `client` does if the key is missing.
    #[inline]
    pub fn script_extends_by(&self, client: u8) -> Extend {
        let config = self.config_of(client);
        self.mutant.map_or(config.extend(), |mutant| mutant.extends_by(config))
    }

    /// The deadline of a lease, with the mutant if there is one.
    #[inline]
    pub fn deadline<I: Instant, V: Copy>(&self, lease: &Lease<I, V>) -> Option<I> {
        self.mutant.map_or_else(|| lease.deadline(), |mutant| mutant.deadline(lease))
    }
}

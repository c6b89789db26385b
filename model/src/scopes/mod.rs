//! The named scopes of `leasehold check`.
//!
//! - `quick`: the table of lifecycles, fast enough to run during development;
//! - `ci`: larger constants, the other faults, and every pair of faults against any number of clients;
//! - `nightly`: five faults at once, more nodes, and real clients in place of the abstract rivals.
//!
//! A scope consists of groups, and each group can also be checked by its own name.
//!
//! Users store expected verdicts under the names of cases. So a case keeps its name and its constants,
//! even if it moves to another scope.

use leasehold_protocol::{Extend, Mutant, Span, Transport};
use leasehold_world::{Lifecycle, Role, Scope, ScopeError, Settings};
use strum::IntoStaticStr;

mod ci;
mod hand_over;
pub mod mutants;
mod nightly;
mod pairs;
mod quick;
mod small;

pub use small::{Small, small};

/// A case of the verdict table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Case {
    /// The table that the case belongs to.
    pub group: Group,
    /// The program that the clients run.
    pub lifecycle: Lifecycle,
    pub extend: Extend,
    pub transport: Transport,
    pub settings: Settings,
    /// What distinguishes the case from others, in a few words; may be empty.
    pub note: String,
    /// Whether the case violates an assumption of the properties, to show that the assumption is
    /// needed.
    pub beyond: bool,
    /// The model to search.
    pub model: ModelKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ModelKind {
    /// The world, with all its properties.
    Leases,
    /// That of [`fencing`](crate::fencing).
    Fencing {
        /// Whether a count can overtake its `SET`.
        is_unordered: bool,
    },
}

/// A group of cases, printed as one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Group {
    /// One client: conflicts between its own tasks and messages.
    Hazards,
    /// Two clients: exclusion and continuity.
    Exclusion,
    /// One client, with a fault that only some lifecycles tolerate.
    Faults,
    /// Clocks that slip, with and without a sufficient drift allowance.
    Slips,
    /// Servers that crash and lose their data, with and without a restart delay or the restart
    /// guard.
    Restart,
    /// Connections that fail, cancelled acquisitions, two renewals, two leases.
    Reset,
    /// Clients that are paused.
    Pause,
    /// Commands that overtake each other.
    Pooled,
    /// Nodes that lost the key and get it back by a renewal.
    Repair,
    /// Servers that refuse commands or lose their script cache, and client libraries that resend
    /// commands.
    Library,
    /// Renewals at any moment instead of on schedule.
    Renewal,
    /// A replica takes over.
    Failover,
    Fencing,
    /// Leases that are handed over and adopted.
    HandOver,
    /// Two faults in one search.
    Pairs,
    /// Five faults in one search, with repair.
    Combined,
    /// More nodes, more clients.
    Sizes,
    /// Settings from a file. In no named scope.
    File,
}

impl Group {
    /// All groups, in the order of the tables.
    pub const ALL: [Group; 17] = [
        Group::Hazards,
        Group::Exclusion,
        Group::Faults,
        Group::Slips,
        Group::Restart,
        Group::Reset,
        Group::Pause,
        Group::Pooled,
        Group::Repair,
        Group::Library,
        Group::Renewal,
        Group::Failover,
        Group::Fencing,
        Group::HandOver,
        Group::Pairs,
        Group::Combined,
        Group::Sizes,
    ];

    /// The name used on the command line, in case names and in file names.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// What happens in its searches, in a few words.
    pub fn subject(self) -> &'static str {
        match self {
            Group::Hazards => "one client stops at any moment",
            Group::Exclusion => "clients compete for the lock",
            Group::Faults => "single faults, and missing precautions",
            Group::Slips => "clocks slip, and messages are late",
            Group::Restart => "a server crashes and loses its data",
            Group::Reset => "a connection fails",
            Group::Pause => "a client is paused",
            Group::Pooled => "commands overtake each other",
            Group::Repair => "a renewal sets a lost key again",
            Group::Library => "a command is refused, or sent twice",
            Group::Renewal => "renewals start at any moment",
            Group::Failover => "a replica takes over",
            Group::Fencing => "holders get fencing tokens",
            Group::HandOver => "a lease is handed over",
            Group::Pairs => "every pair of faults",
            Group::Combined => "five faults at once",
            Group::Sizes => "more servers and more clients",
            Group::File => "settings from a file",
        }
    }

    /// The heading of the table.
    pub fn title(self) -> &'static str {
        match self {
            Group::Hazards => "One client: one lease, one renewal, a stop at any moment",
            Group::Exclusion => "Clients that compete for the lock",
            Group::Faults => "Faults that the cases above do not cover",
            Group::Slips => "Clocks that slip by single ticks, with loss and late execution",
            Group::Restart => "A server crashes and loses its data",
            Group::Reset => {
                "A connection fails: late commands, cancellation, two renewals, two leases"
            }
            Group::Pause => "A client is paused while its clock runs on",
            Group::Pooled => "Commands overtake each other and are executed late",
            Group::Repair => "A renewal repairs a node that lost the key",
            Group::Library => {
                "A server refuses a command or loses its script cache; a client library resends a command"
            }
            Group::Renewal => "Renewals start at any moment while the lease is held",
            Group::Failover => "A replica takes over, and clients wait for it",
            Group::Fencing => "A later holder gets a greater fencing token",
            Group::HandOver => "A lease is handed over, and its ticket is used at any time",
            Group::Pairs => "Every pair of faults, with any number of clients",
            Group::Combined => "Five faults at once, with any number of clients",
            Group::Sizes => "More nodes and more clients",
            Group::File => "Settings from a file",
        }
    }
}

/// Neither the name of a scope nor that of a group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a scope: use quick, ci or nightly, or one of the groups {groups}",
        groups = Group::ALL.map(Group::name).join(", "))]
pub struct UnknownScope(String);

/// A scope, or one group of cases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScopeName {
    /// The table of lifecycles.
    #[default]
    Quick,
    /// Larger constants, and every pair of faults.
    Ci,
    /// Five faults at once, and more nodes and real clients.
    Nightly,
    Only(Group),
}

impl std::str::FromStr for ScopeName {
    type Err = UnknownScope;

    fn from_str(name: &str) -> Result<Self, UnknownScope> {
        match name {
            "quick" => Ok(ScopeName::Quick),
            "ci" => Ok(ScopeName::Ci),
            "nightly" => Ok(ScopeName::Nightly),
            _ => {
                let group = Group::ALL.into_iter().find(|group| group.name() == name);
                group.map(ScopeName::Only).ok_or_else(|| UnknownScope(name.to_owned()))
            }
        }
    }
}

impl std::fmt::Display for ScopeName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            ScopeName::Quick => "quick",
            ScopeName::Ci => "ci",
            ScopeName::Nightly => "nightly",
            ScopeName::Only(group) => group.name(),
        })
    }
}

impl ScopeName {
    /// The cases of all scopes.
    pub fn all_cases() -> Vec<Case> {
        [quick::cases(), ci::cases(), nightly::cases()].concat()
    }

    /// Returns the cases, with the overrides applied.
    pub fn cases(self, overrides: Overrides) -> Vec<Case> {
        let mut cases = match self {
            ScopeName::Quick => quick::cases(),
            ScopeName::Ci => ci::cases(),
            ScopeName::Nightly => nightly::cases(),
            ScopeName::Only(_) => ScopeName::all_cases(),
        };
        if let ScopeName::Only(group) = self {
            cases.retain(|case| case.group == group);
        }
        for Case { settings, model, .. } in &mut cases {
            // The model of fencing tokens always has three nodes.
            if *model == ModelKind::Leases {
                settings.nodes = overrides.nodes.unwrap_or(settings.nodes);
            }
            settings.ttl = overrides.ttl.unwrap_or(settings.ttl);
            if let Some(mutant) = overrides.mutant {
                settings.mutant = Some(mutant.name().to_owned());
            }
        }
        cases
    }
}

impl Case {
    /// A case with settings from a file.
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn from_file(settings: Settings, note: String) -> Result<Case, ScopeError> {
        let scope = Scope::new(settings.clone())?;
        let (extend, transport) = (scope.config.extend(), scope.config.transport());
        let (group, lifecycle) = (Group::File, scope.lifecycle);
        Ok(Case {
            group,
            lifecycle,
            extend,
            transport,
            settings,
            note,
            beyond: false,
            model: ModelKind::Leases,
        })
    }

    /// The row of a table for a stored verdict with this [`name`](Self::name).
    pub fn named(name: &str, settings: Settings) -> Option<Case> {
        let mut parts = name.splitn(5, '/');
        let group = parts.next()?;
        let group = Group::ALL.into_iter().find(|it| it.name() == group)?;
        let note = parts.nth(3).unwrap_or_default().to_owned();
        Some(Case { group, ..Case::from_file(settings, note).ok()? })
    }

    /// The name of the case in `cli/expected.json`, for example `hazards/joined/touch/fifo`.
    pub fn name(&self) -> String {
        let Case { group, lifecycle, extend, transport, .. } = self;
        let note = if self.note.is_empty() { String::new() } else { format!("/{}", self.note) };
        format!("{}/{lifecycle}/{extend}/{transport}{note}", group.name())
    }

    /// Whether `cli/expected.json` lists the case. In the others every property must hold, and only the
    /// reports have their numbers of states.
    pub fn has_expectation(&self) -> bool {
        !matches!(
            self.group,
            Group::HandOver | Group::Pairs | Group::Combined | Group::Sizes | Group::File
        )
    }

    /// Whether the case checks the library's own protocol within its assumptions, so that every
    /// property must hold.
    pub fn must_hold(&self) -> bool {
        let sound = self.settings.mutant.is_none();
        let library = self.extend == Extend::Touch && self.transport == Transport::Fifo;
        // The library never uses a pool. Outside the table of lifecycles it must be safe with one,
        // too.
        let table = matches!(self.group, Group::Hazards | Group::Exclusion | Group::Faults);
        sound && !self.beyond && self.lifecycle == Lifecycle::Joined && (library || !table)
    }
}

/// Changes to all cases of a scope; `None` keeps the value of the case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    pub nodes: Option<u8>,
    /// The TTL, in ticks.
    pub ttl: Option<Span>,
    /// A mutant to use in every case.
    pub mutant: Option<Mutant>,
}

/// One lease with a TTL of 6 ticks, renewed after 2, that may be released at any moment.
fn one_client(lifecycle: Lifecycle, extend: Extend, transport: Transport) -> Settings {
    Settings {
        lifecycle: lifecycle.name().to_owned(),
        extend: extend.name().to_owned(),
        transport: transport.name().to_owned(),
        nodes: 3,
        ttl: 6,
        renew_every: 2,
        // The library waits long enough for a renewal that its answer can coincide with the end of
        // the lease.
        node_timeout: if lifecycle == Lifecycle::Joined { 4 } else { 2 },
        release_within: 2,
        roles: vec![holder(1)],
        ..Settings::default()
    }
}

/// The library's protocol, with one client.
fn default_settings() -> Settings {
    one_client(Lifecycle::Joined, Extend::Touch, Transport::Fifo)
}

/// A client that acquires once, renews, and may release.
fn holder(renewals: u8) -> Role {
    Role { starts: 1, renewals, stops: true, ..Role::default() }
}

/// A client that acquires once and holds until the lease expires.
fn contender() -> Role {
    Role { starts: 1, renewals: 0, stops: false, ..Role::default() }
}

/// One client acquires, renews once and releases; the other only acquires. The TTL is 3 ticks.
fn contended(settings: Settings) -> Settings {
    Settings {
        ttl: 3,
        renew_every: 1,
        node_timeout: 2,
        release_within: 1,
        roles: vec![holder(1), contender()],
        ..settings
    }
}

/// The first client of `settings`, against any number of others like it.
fn with_rivals(settings: Settings) -> Settings {
    Settings { rivals: true, roles: settings.roles[..1].to_vec(), ..settings }
}

/// The note of a case with rivals.
const ANY_NUMBER: &str = "any number of clients";

/// A case with built-in settings.
fn case(group: Group, note: impl Into<String>, settings: Settings) -> Case {
    let pooled = settings.transport == Transport::Pooled.name();
    let touches = settings.extend == Extend::Touch.name();
    Case {
        group,
        lifecycle: settings.lifecycle.parse().unwrap_or(Lifecycle::Joined),
        extend: if touches { Extend::Touch } else { Extend::TouchOrSet },
        transport: if pooled { Transport::Pooled } else { Transport::Fifo },
        settings,
        note: note.into(),
        beyond: false,
        model: ModelKind::Leases,
    }
}

/// A case of the model of fencing tokens.
fn fencing_case(note: &str, losses: u8, is_unordered: bool) -> Case {
    let settings = crate::fencing::settings(losses, is_unordered);
    Case { model: ModelKind::Fencing { is_unordered }, ..case(Group::Fencing, note, settings) }
}

/// [`one_client`] with every lifecycle, extend operation and transport.
fn every_lifecycle() -> impl Iterator<Item = Settings> {
    Lifecycle::ALL.into_iter().flat_map(|lifecycle| {
        [Extend::Touch, Extend::TouchOrSet].into_iter().flat_map(move |extend| {
            [Transport::Fifo, Transport::Pooled]
                .map(|transport| one_client(lifecycle, extend, transport))
        })
    })
}

fn is_joined(settings: &Settings) -> bool {
    settings.lifecycle == Lifecycle::Joined.name()
}

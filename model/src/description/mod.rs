//! The description of a user's lock: one TOML file for the checker, the simulator and `advise`.

mod fields;
mod parse;
mod policy;
mod preset;
mod remedy;
mod template;
mod ticks;

use leasehold_protocol::Span;
use leasehold_world::lifecycle::{OnFailure, Operation};
use leasehold_world::{Property, Role, Scope, Settings, enum_table};

pub use fields::{InvalidFile, format_duration, parse_duration};
pub use policy::{Origin, Policy, Severity};
pub use preset::{BuiltIn, Library, Preset};
pub use remedy::{remedy, sentence};
pub use template::template;
pub use ticks::{MappedDuration, TickMapping};

/// The version of the format.
pub const VERSION: u8 = 1;

enum_table! {
    /// A fault that a description can ask for. Messages can always be late or lost, and a renewer
    /// can always stall.
    Fault;

    /// The process of a client is paused.
    Pause "pause";
    /// A connection fails, and commands on it may still run.
    Reset "reset";
    /// The Redis client sends a command again, and the first one may still run.
    Resend "resend";
    /// A server restarts with its data.
    Crash "crash";
    /// A server restarts without its data.
    Amnesia "amnesia";
    /// A replica that lags takes over.
    Failover "failover";
}

impl Fault {
    /// Lets the fault happen once.
    fn add_to(self, settings: &mut Settings) {
        let faults = &mut settings.faults;
        match self {
            Fault::Pause => faults.pauses = 1,
            Fault::Reset => faults.resets = 1,
            Fault::Resend => faults.resends = 1,
            Fault::Crash => faults.crashes_keeping = 1,
            Fault::Amnesia => faults.crashes_losing = 1,
            Fault::Failover => {
                faults.failovers = 1;
                settings.replicas = 1;
            }
        }
    }
}

/// A valid description. [`str::parse`] reads one.
#[derive(Clone, Debug)]
pub struct Description {
    /// The lock library.
    pub library: Library,
    /// One client with the exact durations, in microseconds, and without the faults below.
    pub scope: Scope,
    /// The faults that the file asks for.
    pub faults: Vec<Fault>,
    /// Which violations fail.
    pub policy: Policy,
    /// Where its fields are.
    pub lines: Lines,
    has_lifecycle: bool,
}

/// The lines of the fields that messages point to. A missing field has the line of its table.
#[derive(Clone, Copy, Debug)]
pub struct Lines {
    /// That of `library`.
    pub library: usize,
    /// That of `nodes`.
    pub nodes: usize,
    /// That of `faults`.
    pub faults: usize,
    stop: usize,
    on_failure: usize,
}

impl Lines {
    /// The line to look at if `property` is violated.
    pub fn of(&self, property: Property, origin: Origin) -> usize {
        match origin {
            _ if property == Property::RenewalsRetried => self.on_failure,
            Origin::Lifecycle | Origin::Step => self.stop,
            Origin::Library => self.library,
            Origin::Fault => self.faults,
        }
    }
}

/// One search of the model checker.
#[derive(Clone, Debug)]
pub struct Search {
    /// What it covers, in a few words.
    pub name: String,
    /// Its constants, in ticks.
    pub settings: Settings,
}

impl Search {
    /// The same search for one client alone, which has far fewer states if the lock is broken.
    #[must_use]
    pub fn without_rivals(self) -> Search {
        let name = self.name.replace("any number of clients", "1 client").replace("each ", "");
        Search { name, settings: Settings { rivals: false, ..self.settings } }
    }
}

impl Description {
    /// The exact settings with all faults.
    pub fn with_faults(&self) -> Settings {
        let mut settings = self.scope.settings().clone();
        self.faults.iter().for_each(|fault| fault.add_to(&mut settings));
        settings
    }

    /// The ticks that the checker uses for the durations.
    pub fn mapping(&self) -> TickMapping {
        TickMapping::of(&self.with_faults())
    }

    /// The searches that check the lock, the smaller ones first. Each fault has its own, because
    /// each multiplies the number of states.
    pub fn searches(&self) -> Vec<Search> {
        let base = self.mapping().apply(self.scope.settings());
        let holder =
            |renewals: u8| Role { renewals: renewals.min(base.roles[0].renewals), ..base.roles[0] };
        let renewed = |times| if self.scope.renews() { times } else { "" };
        let all_nodes = match base.nodes {
            1 => "1 node".to_owned(),
            nodes => format!("{nodes} nodes"),
        };
        let pair = Settings { nodes: 1, roles: vec![holder(2), holder(0)], ..base.clone() };
        let single = Settings { roles: vec![holder(1)], ..base.clone() };
        let mut faults: Vec<_> = self.faults.iter().copied().map(Some).collect();
        faults.extend(self.faults.is_empty().then_some(None));
        let mut searches = Vec::new();
        for (mut settings, fault) in
            [pair, single].iter().flat_map(|it| faults.iter().map(|fault| (it.clone(), fault)))
        {
            fault.iter().for_each(|fault| fault.add_to(&mut settings));
            settings.rivals = settings.roles.len() == 1;
            let mut name = if settings.rivals {
                format!("any number of clients on {all_nodes}{}", renewed(", each renews once"))
            } else {
                format!("2 clients on 1 node{}", renewed(", one renews twice"))
            };
            name.extend(fault.map(|fault| format!(", 1 {}", fault.name())));
            let search = Search { name, settings };
            searches.push(if *fault == Some(Fault::Failover) {
                search.without_rivals()
            } else {
                search
            });
        }
        searches
    }

    /// The library's function that renews the lock, if the user has no renewer.
    pub fn built_in(&self) -> Option<&'static BuiltIn> {
        self.library.preset().built_in.as_ref().filter(|_| !self.has_lifecycle)
    }

    /// The lifecycle in a few words.
    pub fn lifecycle(&self) -> String {
        let tasks = self.scope.tasks();
        if !self.scope.renews() {
            return "never renewed".to_owned();
        }
        if !self.scope.is_custom() {
            return "the library renews".to_owned();
        }
        let mut text = format!("stop: {}", Operation::list(&tasks.stop));
        if tasks.renewer != [Operation::Extend] {
            text += &format!("; renewer: {}", Operation::list(&tasks.renewer));
        }
        if tasks.on_failure != OnFailure::Continue {
            text += &format!("; on failure: {}", tasks.on_failure.name());
        }
        match self.built_in() {
            _ if self.has_lifecycle => text,
            Some(built_in) => format!("{} renews", built_in.name),
            None => text + " (assumed: the file has no [lifecycle])",
        }
    }
}

/// The settings that this library chooses for a TTL, in microseconds.
pub fn library_defaults(nodes: u8, ttl: Span) -> Settings {
    let defaults = leasehold_protocol::Settings::defaults(nodes, ttl);
    Settings {
        nodes,
        ttl,
        renew_every: defaults.renew_every.unwrap_or(ttl),
        renew_retry: defaults.renew_retry,
        node_timeout: defaults.node_timeout,
        release_within: defaults.release_within,
        ..Settings::default()
    }
}

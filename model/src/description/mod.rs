//! The description of a user's lock: one TOML file for the checker, the simulator and `advise`.

mod calls;
mod cautions;
mod clocks;
mod contradictions;
mod fields;
mod found;
mod home_made;
mod identify;
mod lifecycle;
mod parse;
mod policy;
mod possible;
mod preset;
mod remedy;
mod searches;
mod template;
mod ticks;
mod usage;

use leasehold_protocol::Span;
use leasehold_world::lifecycle::{Backoff, Calls, OnFailure, Operation, WorkEnds};
use leasehold_world::{LockFailure, Named, Property, Scope, Settings, Skew, Trace};

use home_made::HomeMade;
use preset::Work;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

pub use cautions::Caution;
pub use fields::{Document, Field, InvalidFile, parse_duration, read_duration};
pub use identify::describe_clients;
pub use leasehold_failures::durations::for_description as format_duration;
pub use policy::{Origin, Policy, Severity};
pub use preset::{BuiltIn, Library, Preset};
pub use remedy::{remedy, sentence};
pub use searches::Search;
pub use template::template;
pub use ticks::{MappedDuration, TickMapping};
pub use usage::Usage;

pub const VERSION: u8 = 1;

/// A fault that a description can ask for. Messages can always be late or lost, a renewer can always stall, and a
/// client can always be paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Fault {
    /// The process of a client is paused.
    Pause,
    /// A connection fails, and commands on it may still run.
    Reset,
    /// The Redis client sends a command again, and the first one may still run.
    Resend,
    /// A server restarts with its data.
    Crash,
    /// A server restarts without its data.
    Amnesia,
    /// A replica that lags takes over.
    Failover,
    /// The caller abandons an acquisition that is under way.
    CancelledAcquisition,
}

impl Fault {
    /// The name of this variant in descriptions.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a step of `trace` is this fault.
    pub fn occurs_in(self, trace: &Trace) -> bool {
        if self == Fault::CancelledAcquisition {
            // The step is called `stop`, like the end of the work.
            return trace.scope.settings().faults.cancels > 0
                && trace.steps.iter().any(|line| line.step.starts_with("stop"));
        }
        trace.steps.iter().any(|line| line.step.split_whitespace().next() == Some(self.name()))
    }

    /// Lets the fault happen once.
    fn add_to(self, settings: &mut Settings) {
        let faults = &mut settings.faults;
        match self {
            Fault::CancelledAcquisition => faults.cancels = 1,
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

    /// Whether a search with these settings covers the fault.
    pub(crate) fn is_covered_by(self, settings: &Settings) -> bool {
        let faults = &settings.faults;
        match self {
            Fault::CancelledAcquisition => faults.cancels > 0,
            Fault::Pause => faults.pauses > 0,
            // Two ways to handle a failed connection. Most libraries know only one.
            Fault::Reset | Fault::Resend => faults.resets > 0 || faults.resends > 0,
            Fault::Crash => faults.crashes_keeping > 0,
            Fault::Amnesia => faults.crashes_losing > 0,
            Fault::Failover => faults.failovers > 0,
        }
    }
}

/// A valid description. [`str::parse`] reads one.
#[derive(Clone, Debug)]
pub struct Description {
    pub library: Library,
    /// One client with the exact durations, in microseconds, and without the faults below.
    pub scope: Scope,
    /// The faults that the file asks for.
    pub faults: Vec<Fault>,
    /// What the Redis client does when a connection fails. Every check has these faults.
    pub connection_faults: Vec<Fault>,
    /// The errors of the clocks. Without any, they drift only as far as the margin allows.
    pub skew: Option<Skew>,
    /// Which violations fail.
    pub policy: Policy,
    /// Where its fields are.
    pub lines: Lines,
    /// Whether the file describes a renewer and a stop.
    has_lifecycle: bool,
    home_made: Option<HomeMade>,
    /// The choices in the table `calls`, in words.
    changed_calls: Vec<String>,
    contradictions: Vec<Caution>,
    /// Whether clients are paused. They are, unless the file accepts only what a pause causes.
    pub has_pauses: bool,
    /// Whether the file leaves open when the work ends.
    pub omits_end_of_work: bool,
    /// Names the fields whose values nobody has confirmed yet.
    assumed_values: Option<Caution>,
    /// The fields that have their unsafe value only because `init` could not observe them.
    pub not_observed: Vec<String>,
    /// The errors that `init` has seen in the program.
    found: Vec<LockFailure>,
    /// What the file says about the program, and no search covers.
    uncovered: Vec<Caution>,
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
    clocks: usize,
    stop: usize,
    on_failure: usize,
    work_ends: usize,
    options: usize,
    renewal_releases: Option<usize>,
    on_cancel: usize,
    renew_every: Option<usize>,
    margin: Option<usize>,
}

impl Lines {
    /// The line to look at if `property` is violated.
    pub fn of(&self, property: Property, named: Named, origin: Origin) -> usize {
        let is_about_calls = property.is_exclusion()
            || matches!(property, Property::OwnKeysOnly | Property::Residue);
        match origin {
            _ if named.cause == Some(LockFailure::ClockJumped) => self.clocks,
            _ if property == Property::RenewalsRetried => self.on_failure,
            _ if property == Property::WorkExclusion => self.work_ends,
            _ if property == Property::NoAbandonedRenewer => self.on_cancel,
            _ if named.cause == Some(LockFailure::ReleasedByFailedRenewal) => {
                self.renewal_releases.unwrap_or(self.options)
            }
            _ if property == Property::CallsEnd => self.nodes,
            Origin::Lifecycle if is_about_calls => self.options,
            Origin::Lifecycle | Origin::Step => self.stop,
            Origin::Library => self.library,
            Origin::Fault => self.faults,
        }
    }
}

impl Description {
    /// The exact settings with all faults.
    pub fn with_faults(&self) -> Settings {
        let mut settings = self.with_listed_faults();
        self.connection_faults.iter().for_each(|fault| fault.add_to(&mut settings));
        if self.has_pauses {
            Fault::Pause.add_to(&mut settings);
        }
        settings
    }

    /// The exact settings with only the faults that the file asks for.
    pub fn with_listed_faults(&self) -> Settings {
        let mut settings = self.scope.settings().clone();
        self.faults.iter().for_each(|fault| fault.add_to(&mut settings));
        settings
    }

    /// The ticks that the checker uses for the durations.
    pub fn mapping(&self) -> TickMapping {
        TickMapping::of(&self.with_faults())
    }

    /// The library's own renewer, if the user has none.
    pub fn built_in(&self) -> Option<&'static BuiltIn> {
        self.library.preset().built_in.as_ref().filter(|_| !self.has_lifecycle)
    }

    /// The function of the library that runs the work, and so decides when it ends.
    fn runs_work(&self) -> Option<&'static BuiltIn> {
        self.built_in().filter(|built_in| self.scope.renews() && built_in.work != Work::Apart)
    }

    /// The lifecycle and the choices that matter for it, in a few words.
    pub fn lifecycle(&self) -> String {
        let work =
            self.scope.settings().work_ends.filter(|_| self.runs_work().is_none()).map(|ends| {
                match ends {
                    WorkEnds::AtExpiry => "work ends at expiry",
                    WorkEnds::OnFailure => "work ends when a renewal fails",
                    WorkEnds::Never => "work goes on if the lock is lost",
                }
            });
        let retries = |calls: &Calls| calls.retries_acquisition;
        let has_one_try = self.library.preset().calls.as_ref().is_some_and(retries)
            && !retries(&self.scope.tasks().calls);
        let mut parts = vec![self.renewer_and_stop()];
        parts.extend(work.map(str::to_owned));
        parts.extend(has_one_try.then(|| "1 try".to_owned()));
        parts.extend(self.home_made.map(|lock| lock.describe(self.scope.renews())));
        parts.extend((!self.changed_calls.is_empty()).then(|| self.changed_calls.join(", ")));
        parts.join("; ")
    }

    fn renewer_and_stop(&self) -> String {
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
        text.extend(tasks.on_error.map(|it| format!("; on error: {}", it.name())));
        if let Some(Backoff { first, longest, ends_at_stop }) = tasks.backoff {
            text += &format!("; backoff: {}", format_duration(first));
            text.extend((longest > first).then(|| format!(" to {}", format_duration(longest))));
            text.extend((!ends_at_stop).then_some(", ignores the stop"));
        }
        match self.built_in() {
            _ if self.has_lifecycle => text,
            Some(built_in) => format!("{} renews", built_in.name),
            None => text + " (assumed: the file has no lifecycle.stop)",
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

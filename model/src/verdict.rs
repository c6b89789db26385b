//! The verdict on a user's lock: which searches run, what counts as found, and what passes.
//!
//! The program and the playground share these rules. Each brings its own [`Searcher`], because only
//! the program has threads and a clock.

mod checker;

use leasehold_world::calm::Calm;
use leasehold_world::{
    LockFailure, Named, Property, PropertySet, Scope, ScopeError, Settings, Trace, counted,
    failure_of,
};
use serde::Serialize;

use crate::description::{
    Caution, Description, Fault, InvalidFile, Policy, Search, Severity, TickMapping,
    format_duration,
};
use crate::{CaseReport, Unseen};
use checker::Checker;
use strum::VariantArray;

/// The checker is compiled for no more.
const MAX_NODES: u8 = 5;

/// The verdict in a word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// A violation is an error. That is final, even if the rest was not searched.
    Fails,
    /// The lock was not put to the test.
    NotChecked,
    /// Not everything was searched, or not yet.
    #[default]
    Incomplete,
    /// No violation is an error, but the file says something that is unconfirmed, or that no search covers.
    PartlyChecked,
    /// Everything was searched, and no violation is an error.
    Passes,
}

impl Status {
    /// A failure is final. Without one, only a search that left nothing out passes.
    pub(crate) fn of(has_failed: bool, unchecked: &[String], truncated: bool) -> Status {
        if has_failed {
            Status::Fails
        } else if !unchecked.is_empty() {
            Status::NotChecked
        } else if truncated {
            Status::Incomplete
        } else {
            Status::Passes
        }
    }
}

/// A violated property.
#[derive(Clone, Debug)]
pub struct Violation {
    pub property: Property,
    /// The failure and its cause, as all commands name them.
    pub named: Named,
    /// What it means for the verdict.
    pub severity: Severity,
    /// Whether only abstract rivals are known to cause it, and no real clients.
    pub possible_only: bool,
    /// The sentence of the failure, and what it means for this lock.
    pub sentence: String,
    /// The remedy of the failure, and how to apply it to this lock.
    pub remedy: String,
    /// `None` if it is harmless, or if the search for the trace was stopped.
    pub trace: Option<Trace>,
}

impl Violation {
    /// A violation by real clients in `scope`.
    pub fn new(property: Property, trace: Option<Trace>, scope: &Scope, policy: &Policy) -> Self {
        let named = match &trace {
            Some(trace) => failure_of(property, trace),
            None => Named::in_scope(property, scope),
        };
        Violation {
            property,
            named,
            severity: policy.severity(property),
            possible_only: false,
            sentence: crate::description::sentence(property, named, scope),
            remedy: crate::description::remedy(property, named, scope, trace.as_ref(), policy),
            trace,
        }
    }

    fn possible_only(self) -> Self {
        let sentence = format!(
            "{} This is only possible: it was not seen with two real clients.",
            self.sentence
        );
        Violation { possible_only: true, sentence, ..self }
    }
}

/// A search that has ended.
#[derive(Clone, Debug, Serialize)]
pub struct Searched {
    /// What it covers, in a few words.
    pub name: String,
    /// The number of different states.
    pub states: usize,
    /// Whether it was stopped before its end.
    pub truncated: bool,
    /// The names of the properties that it found violated.
    pub violated: Vec<&'static str>,
    pub settings: Settings,
}

/// What the checker or the simulator has found out about a lock.
#[derive(Debug, Default)]
pub struct Verdict {
    violations: Vec<Violation>,
    /// What should have happened and did not, so that the lock was not put to the test.
    pub unchecked: Vec<String>,
    /// Whether something was stopped before its end.
    pub truncated: bool,
    /// The properties that were tested.
    pub properties: PropertySet,
    /// The searches of the checker.
    pub searches: Vec<Searched>,
    /// The names of the searches that were left out, because they could have found nothing new.
    pub needless: Vec<String>,
    /// Whether searches were left out or reduced after an error.
    pub is_cut_short: bool,
    /// Whether the clocks are known to cause an error, which a simulation may be too short to show.
    is_failed_by_clocks: bool,
    /// The errors that the real program has shown, and that no search can.
    pub known_errors: Vec<LockFailure>,
    /// See [`Description::gaps`].
    pub gaps: Vec<Caution>,
    /// The properties that are violated in ticks, but in no run that was found with the real durations.
    pub(crate) undecided: PropertySet,
}

impl Verdict {
    /// The verdict of a simulation before its first violation.
    ///
    /// # Errors
    /// The settings are not valid for two clients.
    pub fn of_simulation(description: &Description) -> Result<Verdict, ScopeError> {
        let roles = vec![description.scope.role(0); 2];
        let pair = Settings { roles, ..description.with_faults() };
        let tested = |silent_nodes| {
            let scope = Scope::new(Settings { calm: Some(Calm { silent_nodes }), ..pair.clone() });
            scope.map(|scope| PropertySet::of_scope(&scope))
        };
        let is_error = |it: &Property| description.policy.severity(*it) == Severity::Error;
        Ok(Verdict {
            properties: tested(0)?.or(tested((pair.nodes - 1) / 2)?),
            is_failed_by_clocks: description.violated_by_clocks().iter().any(is_error),
            ..Verdict::default()
        })
    }

    /// One for each violated property, the worst first.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Adds a violation, unless its property has one.
    pub fn add(&mut self, violation: Violation) {
        if self.violations.iter().all(|it| it.property != violation.property) {
            self.violations.push(violation);
            self.violations.sort_by_key(|&Violation { severity, property, .. }| {
                // These two mostly follow from work that outlasts its lease, which explains them best.
                let is_consequence =
                    matches!(property, Property::Continuity | Property::TimelyGrant);
                let is_issue_158 = property == Property::NoStrayMessage;
                (severity, !is_issue_158, is_consequence, !property.harms_users(), property)
            });
        }
    }

    /// Adds a violation that only ticks have shown, unless a real run stands for its property. It is no proof of an
    /// error, but its lock must not pass.
    fn add_undecided(&mut self, violation: Violation) {
        let Violation { property, named, .. } = violation;
        if self.has(property) || self.undecided.contains(property) {
            return;
        }
        self.undecided = self.undecided.or(PropertySet::of(&[property]));
        if violation.severity == Severity::Error {
            self.unchecked.push(format!(
                "the order of the durations allows {}, but no run with their real sizes was found. Leave \
                 more of the TTL unused, with shorter timeouts or a shorter renew_every",
                named.failure.id()
            ));
        } else {
            let sentence = format!(
                "{} This is only possible: it was not seen with the real durations.",
                violation.sentence
            );
            self.add(Violation { sentence, trace: None, ..violation });
        }
    }

    /// Keeps a simulation from passing if there is something that its seeds have not shown.
    pub fn require_seen(&mut self, unseen: &[String]) {
        let clocks =
            "the clocks exceed the margin, but no seed hit that moment; `leasehold check` shows it";
        let mut unseen = unseen.to_vec();
        unseen.extend(self.is_failed_by_clocks.then(|| clocks.to_owned()));
        if self.status() == Status::Passes && !unseen.is_empty() {
            let text = "these seeds found no failure, but are too few to pass; run more";
            self.unchecked.push(format!("{text} ({})", unseen.join("; ")));
        }
    }

    /// Adds what the file says beyond the model: its gaps, and the errors of the real program that no field can state.
    pub fn add_reservations(&mut self, description: &Description) {
        self.gaps = description.gaps();
        self.known_errors = description.known_errors();
        self.unchecked.extend(self.known_errors.iter().map(|failure| {
            format!(
                "`init` saw the program fail with {0}, which no field can state. Fix the program and remove \
                 the name from `found`, or accept it with allow = [\"{0}\"] in [properties]",
                failure.id()
            )
        }));
    }

    /// The verdict, if nothing more is searched.
    pub fn status(&self) -> Status {
        let has_error = self.violations.iter().any(|it| it.severity == Severity::Error);
        let has_failed = has_error || !self.known_errors.is_empty();
        match Status::of(has_failed, &self.unchecked, self.truncated) {
            Status::Passes if !self.gaps.is_empty() => Status::PartlyChecked,
            status @ (Status::Fails
            | Status::NotChecked
            | Status::Incomplete
            | Status::PartlyChecked
            | Status::Passes) => status,
        }
    }

    /// A sentence for each failure that the policy denies, but that was not tested.
    pub fn idle_denials(&self, policy: &Policy) -> Vec<String> {
        let mut idle: Vec<_> = policy.denied.iter().map(|property| property.failure()).collect();
        idle.retain(|failure| {
            self.properties.into_iter().all(|tested| tested.failure() != *failure)
        });
        idle.dedup();
        idle.iter()
            .map(|failure| {
                let is_left_to_sim = self.properties.and(PropertySet::PROGRESS).is_empty()
                    && PropertySet::PROGRESS.into_iter().any(|it| it.failure() == *failure);
                let reason = if is_left_to_sim {
                    "only `leasehold sim` looks for"
                } else {
                    "cannot happen to this lock"
                };
                format!("The file denies {}, which {reason}.", failure.id())
            })
            .collect()
    }

    /// Whether a violation already stands for `property`.
    fn has(&self, property: Property) -> bool {
        let harm = property.for_real_clients();
        self.violations.iter().any(|it| it.property.for_real_clients() == harm)
    }
}

/// The result of [`Searcher::explore`].
#[derive(Debug)]
pub struct Explored {
    /// The number of different states.
    pub states: usize,
    /// Whether the search was stopped before its end.
    pub truncated: bool,
    pub broken: Vec<Property>,
    /// What never happened.
    pub unseen: Unseen,
}

impl From<CaseReport> for Explored {
    fn from(report: CaseReport) -> Explored {
        Explored {
            states: report.unique,
            truncated: report.truncated,
            broken: report.seen_broken,
            unseen: report.unseen,
        }
    }
}

/// Runs searches within the limits of its user. `name` is that of the [`Search`].
pub trait Searcher {
    /// Why a search is impossible.
    type Error: From<ScopeError>;

    /// Visits all states of `scope`, but stops after about `max_states`.
    ///
    /// # Errors
    /// The scope cannot be searched.
    fn explore(
        &self,
        name: &str,
        scope: &Scope,
        max_states: usize,
    ) -> Result<Explored, Self::Error>;

    /// The shortest traces that violate the `wanted` properties, of which there may be none.
    ///
    /// # Errors
    /// The scope cannot be searched.
    fn shortest(
        &self,
        name: &str,
        scope: &Scope,
        wanted: &[Property],
    ) -> Result<Vec<Trace>, Self::Error>;

    /// Calls [`with_real_rival`](crate::with_real_rival).
    fn with_real_rival(&self, name: &str, possible: &Trace) -> Option<Trace>;

    /// The same counterexample without the steps that it does not need. The simulator has that reduction.
    fn reduced(&self, trace: Trace) -> Trace;

    /// Is told what is known after each search.
    fn report_progress(&self, _so_far: &Verdict) {}
}

/// Refuses a description that only the simulator can run.
///
/// # Errors
/// It has too many nodes.
pub fn ensure_checkable(description: &Description) -> Result<(), InvalidFile> {
    let nodes = description.scope.config.nodes();
    if nodes <= MAX_NODES {
        return Ok(());
    }
    let problem = format!(
        "nodes: {nodes} exceeds the checker's limit of {MAX_NODES}; check 3, and use `leasehold sim` for {nodes}"
    );
    Err(InvalidFile { line: description.lines.nodes, problem })
}

/// Refuses a description that only the checker can run.
///
/// # Errors
/// It has the fault `failover`.
pub fn ensure_simulable(description: &Description) -> Result<(), InvalidFile> {
    if !description.faults.contains(&Fault::Failover) {
        return Ok(());
    }
    let problem = "faults: only `leasehold check` has \"failover\"; use \"amnesia\" for a server that loses the key";
    Err(InvalidFile { line: description.lines.faults, problem: problem.to_owned() })
}

/// Runs all searches of a description.
///
/// # Errors
/// Those of the searcher.
pub fn check<S: Searcher>(description: &Description, searcher: &S) -> Result<Verdict, S::Error> {
    check_for(PropertySet::ALL, description, searcher)
}

/// Runs the searches of a description that can tell something about the `wanted` properties.
pub(crate) fn check_for<S: Searcher>(
    wanted: PropertySet,
    description: &Description,
    searcher: &S,
) -> Result<Verdict, S::Error> {
    let policy = &description.policy;
    let nodes = description.scope.config.nodes();
    let real = Some(description.scope.settings());
    Checker {
        searcher,
        policy,
        expects_renewal: None,
        drops_idle_client: true,
        nodes,
        wanted,
        real,
    }
    .run(description.searches())
}

/// Runs the one search of JSON settings, in which every violation fails.
///
/// # Errors
/// Those of the searcher.
pub fn check_settings<S: Searcher>(
    settings: &Settings,
    expects_renewal: bool,
    searcher: &S,
) -> Result<Verdict, S::Error> {
    let search = Search::as_given(settings.clone());
    let mut verdict = Checker {
        searcher,
        policy: &Policy::default(),
        expects_renewal: Some(expects_renewal),
        drops_idle_client: false,
        nodes: settings.nodes,
        wanted: PropertySet::ALL,
        real: None,
    }
    .run(vec![search])?;
    if settings.calm.is_some() {
        verdict.unchecked.push("only `leasehold sim` has a calm phase; remove calm".to_owned());
    }
    if let Some(mutant) = settings.mutant.as_ref().filter(|_| verdict.status() == Status::Passes) {
        verdict.unchecked.push(format!(
            "nothing is violated, so the search may never reach the mutant {mutant}"
        ));
    }
    Ok(verdict)
}

/// Why a complete search has not put the lock to the test, each with a remedy.
pub fn unchecked(unseen: &Unseen, expects_renewal: bool) -> Vec<String> {
    if unseen.acquisition {
        let text = "no client acquired the lock; a role needs starts, and confirmations need as many replicas";
        return vec![text.to_owned()];
    }
    let renewal = "renew_every is set, but no renewal succeeded; a role needs renewals, and a lease time for one";
    let faults = unseen.faults.iter().map(|fault| format!(
        "the fault {fault:?} never happened; remove it, or add what it needs (failovers: replicas; \
         resets: the transport fifo; stalls and overlaps: a renewer task; cancels: the lifecycle joined or custom)"));
    (expects_renewal && unseen.renewal)
        .then(|| renewal.to_owned())
        .into_iter()
        .chain(faults)
        .collect()
}

/// The lock in one line.
pub fn summary(description: &Description) -> String {
    let settings = description.scope.settings();
    let renewal = format!(", renewed every {}", format_duration(settings.renew_every));
    format!(
        "{}, {}, TTL {}{}; {}",
        description.library.name(),
        counted(usize::from(settings.nodes), "node"),
        format_duration(settings.ttl),
        if description.scope.renews() { &renewal } else { "" },
        description.lifecycle(),
    )
}

/// What could go wrong in these searches, and the faults that none of them had.
pub fn faults(searches: &[Searched]) -> String {
    let stalls = searches.iter().any(|it| it.settings.faults.stalls > 0);
    let stalls = if stalls { ", and the renewer may stall" } else { "" };
    let text = format!("Any message may be late or lost{stalls}.");
    match unchecked_faults(searches.iter().map(|it| &it.settings)) {
        Some(unchecked) => format!("{text} {unchecked}"),
        None => text,
    }
}

/// A sentence with the faults that none of these settings has, if there are any.
pub fn unchecked_faults<'a>(
    settings: impl Iterator<Item = &'a Settings> + Clone,
) -> Option<String> {
    let is_unchecked = |fault: &Fault| !settings.clone().any(|it| fault.is_covered_by(it));
    let unchecked =
        Vec::from_iter(Fault::VARIANTS.iter().copied().filter(is_unchecked).map(Fault::name));
    (!unchecked.is_empty()).then(|| format!("Faults not checked: {}.", unchecked.join(", ")))
}

/// What a pass of the checker leaves to the simulator.
pub const PROGRESS_IS_SIMULATED: &str =
    "`leasehold sim` tests whether the lock works again after faults, and with a silent server.";

/// Names the searches that were left out, if there are any.
pub fn needless(names: &[String]) -> Option<String> {
    let reason = "the client's own steps rule out every failure that was still in question";
    (!names.is_empty()).then(|| format!("Not needed, because {reason}: {}.", names.join("; ")))
}

/// Says so if `trace` has fewer servers than the lock, which has `nodes`.
pub fn fewer_servers(trace: &Trace, nodes: u8) -> Option<String> {
    let shown = trace.scope.config.nodes();
    (shown < nodes).then(|| format!("The {nodes} servers are shown as {shown}."))
}

/// What a verdict on this lock takes for granted.
pub fn premises(description: &Description) -> String {
    let preset = description.library.preset();
    format!(
        "{}Model: {}; assumes that no step of work is under way when a lease ends. Left out: {}.",
        description.clocks().map_or(String::new(), |clocks| clocks + " "),
        preset.source,
        preset.leaves_out.join("; ")
    )
}

/// The ticks of each duration, and what they cannot show.
pub fn ticks(mapping: &TickMapping) -> String {
    let word = |field: &&'static str| match *field {
        "node_timeout" => "timeout",
        "renewal_timeout" => "renewal timeout",
        "release_within" => "release timeout",
        "renew_retry" => "retry",
        other => other,
    };
    let durations = mapping.0.iter().map(|duration| {
        let words: Vec<&str> = duration.fields.iter().map(word).collect();
        let ticks = leasehold_world::counted(duration.ticks, "tick");
        format!("{ticks} for {} ({})", format_duration(duration.micros), words.join(", "))
    });
    format!(
        "Time: counted in steps, or ticks, that keep only which duration is longer: {}. \
         `leasehold sim` has the real durations, and clocks that drift.",
        durations.collect::<Vec<_>>().join(", ")
    )
}

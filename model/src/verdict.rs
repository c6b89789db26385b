//! The verdict on a user's lock: which searches run, what counts as found, and what passes.
//!
//! The program and the playground share these rules. Each brings its own [`Searcher`], because only
//! the program has threads and a clock.

use leasehold_world::{
    Named, Property, PropertySet, Scope, ScopeError, Settings, Trace, counted, failure_of,
};
use serde::Serialize;

use crate::Unseen;
use crate::description::{
    Description, Fault, InvalidFile, Policy, Search, Severity, TickMapping, format_duration,
};

/// The checker is compiled for no more.
const MAX_NODES: u8 = 5;

/// Once a lock has failed, no further search is worth a long wait.
const STATES_AFTER_FAILURE: usize = 1_000_000;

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
    /// The property.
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
    /// Its constants.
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
    /// Whether the clocks are known to cause an error, which a simulation may be too short to show.
    is_failed_by_clocks: bool,
}

impl Verdict {
    /// The verdict of a simulation before its first violation.
    ///
    /// # Errors
    /// The settings are not valid for two clients.
    pub fn of_simulation(description: &Description) -> Result<Verdict, ScopeError> {
        let roles = vec![description.scope.role(0); 2];
        let pair = Scope::new(Settings { roles, ..description.with_faults() })?;
        let is_error = |it: &Property| description.policy.severity(*it) == Severity::Error;
        Ok(Verdict {
            properties: PropertySet::of_scope(&pair),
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
                (severity, property != Property::NoStrayMessage, !property.harms_users(), property)
            });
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

    /// The verdict, if nothing more is searched.
    pub fn status(&self) -> Status {
        let has_error = self.violations.iter().any(|it| it.severity == Severity::Error);
        Status::of(has_error, &self.unchecked, self.truncated)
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
                format!("The file denies {}, which cannot happen to this lock.", failure.id())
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
    /// The violated properties.
    pub broken: Vec<Property>,
    /// What never happened.
    pub unseen: Unseen,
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
    let policy = &description.policy;
    Checker { searcher, policy, expects_renewal: None, drops_idle_client: true }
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
    }
    .run(vec![search])?;
    if let Some(mutant) = settings.mutant.as_ref().filter(|_| verdict.status() == Status::Passes) {
        verdict.unchecked.push(format!(
            "nothing is violated, so the search may never reach the mutant {mutant}"
        ));
    }
    Ok(verdict)
}

struct Checker<'a, S> {
    searcher: &'a S,
    policy: &'a Policy,
    /// `None` if that depends on whether the clients of each search renew.
    expects_renewal: Option<bool>,
    /// Whether a trace loses its second client if that takes no part. It would only widen the picture.
    drops_idle_client: bool,
}

impl<S: Searcher> Checker<'_, S> {
    fn run(&self, searches: Vec<Search>) -> Result<Verdict, S::Error> {
        let mut verdict = Verdict::default();
        for search in searches {
            let (search, max_states) = if verdict.status() == Status::Fails {
                (search.after_failure(), STATES_AFTER_FAILURE)
            } else {
                (Some(search), usize::MAX)
            };
            let Some(search) = search else { continue };
            let (name, settings) = (search.name(), search.settings);
            let scope = Scope::new(settings.clone())?;
            let Explored { states, truncated, mut broken, unseen } =
                self.searcher.explore(&name, &scope, max_states)?;
            let violated = broken.iter().map(|property| property.name()).collect();
            broken.retain(|property| !verdict.has(*property));
            let traces = self.traces(&name, &scope, &broken)?;
            for property in broken {
                verdict.add(self.violation(property, &traces, &scope));
            }
            if !truncated {
                let gaps = unchecked(&unseen, self.expects_renewal.unwrap_or(scope.renews()));
                verdict.unchecked.extend(gaps.iter().map(|gap| format!("{name}: {gap}")));
            }
            verdict.truncated |= truncated;
            verdict.properties = verdict.properties.or(PropertySet::of_scope(&scope));
            verdict.searches.push(Searched { name, states, truncated, violated, settings });
            self.searcher.report_progress(&verdict);
        }
        Ok(verdict)
    }

    /// Names the harm to real clients if a trace shows it, and otherwise what rivals make possible.
    fn violation(&self, found: Property, traces: &[Trace], scope: &Scope) -> Violation {
        let harm = found.for_real_clients();
        let is_real = |trace: &&Trace| trace.breaks == Some(harm) && !trace.scope.settings().rivals;
        if let Some(real) = traces.iter().find(is_real) {
            return Violation::new(harm, Some(real.clone()), scope, self.policy);
        }
        let trace = traces.iter().find(|trace| trace.breaks == Some(found));
        let violation = Violation::new(found, trace.cloned(), scope, self.policy);
        let is_unconfirmed = scope.settings().rivals && violation.severity != Severity::Harmless;
        if is_unconfirmed { violation.possible_only() } else { violation }
    }

    /// The shortest counterexamples, except of harmless violations.
    fn traces(
        &self,
        name: &str,
        scope: &Scope,
        violated: &[Property],
    ) -> Result<Vec<Trace>, S::Error> {
        let mut wanted = violated.to_vec();
        wanted.retain(|property| self.policy.severity(*property) != Severity::Harmless);
        if scope.settings().rivals {
            return self.traces_of_real_clients(name, scope, wanted);
        }
        let mut traces = self.searcher.shortest(name, scope, &wanted)?;
        for trace in traces.iter_mut().filter(|_| self.drops_idle_client && scope.clients() > 1) {
            if trace.steps.iter().all(|line| !line.step.contains("c1")) {
                let roles = vec![scope.role(0)];
                let alone = Scope::new(Settings { roles, ..scope.settings().clone() })?;
                let found = self.searcher.shortest(name, &alone, trace.breaks.as_slice())?;
                found.into_iter().for_each(|narrower| *trace = narrower);
            }
        }
        Ok(traces)
    }

    /// Rivals can do more than real clients. So a trace has one real client if that suffices, or else
    /// two, or else rivals. A trace of real clients names what they violate.
    fn traces_of_real_clients(
        &self,
        name: &str,
        scope: &Scope,
        mut wanted: Vec<Property>,
    ) -> Result<Vec<Trace>, S::Error> {
        let alone = Scope::new(Settings { rivals: false, ..scope.settings().clone() })?;
        let own: Vec<_> = wanted.iter().copied().filter(|it| it.applies(&alone)).collect();
        let mut traces = self.searcher.shortest(name, &alone, &own)?;
        wanted.retain(|property| traces.iter().all(|trace| trace.breaks != Some(*property)));
        for possible in self.searcher.shortest(name, scope, &wanted)? {
            // A client that loses its keys by itself leads to the shortest story.
            let unbacked =
                traces.iter().find(|trace| trace.breaks == Some(Property::ValidityBacked));
            let guide = unbacked.filter(|_| possible.breaks == Some(Property::Claimed));
            let guide = guide.map(|trace| Trace { breaks: possible.breaks, ..trace.clone() });
            let real = guide
                .iter()
                .chain([&possible])
                .find_map(|guide| self.searcher.with_real_rival(name, guide));
            traces.push(real.unwrap_or(possible));
        }
        Ok(traces)
    }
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
         resets: the transport fifo; stalls and overlaps: a renewer task; cancels: the lifecycle joined)"));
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
    let is_unchecked = |fault: &Fault| !searches.iter().any(|it| fault.is_covered_by(&it.settings));
    let unchecked = Vec::from_iter(Fault::ALL.into_iter().filter(is_unchecked).map(Fault::name));
    if unchecked.is_empty() {
        return text;
    }
    format!("{text} Faults not checked: {}.", unchecked.join(", "))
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

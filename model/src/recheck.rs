//! Does a lock still have one failure? That is what a user asks after a fix.
//!
//! One run can say yes. It cannot say no, because any change of the lock makes it another run, so that
//! even a sleep seems to help. Only a complete search says no.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use leasehold_protocol::{Extend, Ticks};
use leasehold_world::{
    LockFailure, Named, Property, PropertySet, Role, Scope, ScopeError, Settings, Trace, WorldTime,
    failure_of, replay,
};
use strum::VariantArray;

use crate::Unseen;
use crate::description::{Description, Fault, Library, Severity};
use crate::verdict::{
    self, Explored, Searched, Searcher, Status, Verdict, Violation, ensure_checkable,
    ensure_simulable,
};

/// The question whether a lock has a failure.
#[derive(Debug)]
pub struct Question<'a> {
    description: &'a Description,
    failure: LockFailure,
    /// The properties whose violation is that failure. A change can turn one into another.
    asked: PropertySet,
    /// Those of them that this lock can violate, and that its file rates worst. A violation of one
    /// settles the question.
    decisive: PropertySet,
}

/// What the searches say about a [`Question`].
#[derive(Debug, Default)]
pub struct Answer {
    /// The failure, rated as the file rates it.
    pub found: Option<Violation>,
    /// Whether the lock lacks what the failure needs, so that there was nothing to search.
    pub is_ruled_out: bool,
    /// Why the failure could have been missed, each with a remedy.
    pub unchecked: Vec<String>,
    /// Whether something was stopped before its end.
    pub truncated: bool,
    /// The searches of the checker.
    pub searches: Vec<Searched>,
    /// The names of the searches that could not have found the failure, and were left out.
    pub needless: Vec<String>,
    /// Whether only the simulator looks for the failure, so that its absence is not proved.
    pub is_only_sampled: bool,
    /// The number of seeds that were simulated.
    pub seeds: u64,
    /// All properties that were violated on the way.
    pub violated: PropertySet,
}

impl Answer {
    /// Whether the failure is there, whatever the file makes of it.
    pub fn status(&self) -> Status {
        Status::of(self.found.is_some(), &self.unchecked, self.truncated)
    }
}

/// What the simulator has found in its seeds.
#[derive(Debug, Default)]
pub struct Sampled {
    pub seeds: u64,
    /// Whether the simulator was stopped before the last seed.
    pub truncated: bool,
    pub violated: PropertySet,
    /// Why the seeds do not show whether the lock works again.
    pub unseen_progress: Vec<String>,
    /// A violation of [`Question::pick`].
    pub found: Option<Violation>,
}

impl<'a> Question<'a> {
    /// Asks for the failure that violates `property`.
    pub fn new(description: &'a Description, property: Property) -> Question<'a> {
        let failure = property.for_real_clients().failure();
        let mut asked: PropertySet =
            PropertySet::ALL.filter(|it| it.for_real_clients().failure() == failure).collect();
        // A renewal that stores the key after the release has another name if its call has timed out first.
        if failure == LockFailure::RenewalAfterOwnRelease
            && description.scope.config.extend() == Extend::TouchOrSet
        {
            asked.insert(Property::NoZombie);
        }
        let severity = |property| description.policy.severity(property);
        let possible = asked.filter(|it| !description.rules_out(*it));
        let worst = possible.clone().map(severity).min();
        let decisive = possible.filter(|it| Some(severity(*it)) == worst).collect();
        Question { description, failure, asked, decisive }
    }

    /// The one of the `violated` properties that answers the question, if any does.
    pub fn pick(&self, violated: PropertySet) -> Option<Property> {
        violated.and(self.decisive).next()
    }

    /// The errors among the `violated` properties that the question is not about.
    pub fn other_errors(&self, violated: PropertySet) -> Vec<LockFailure> {
        let Description { policy, scope, .. } = self.description;
        let errors =
            violated.without(self.asked).filter(|it| policy.severity(*it) == Severity::Error);
        let name = |it: Property| Named::in_scope(it.for_real_clients(), scope);
        let mut errors: Vec<_> = errors.map(|it| name(it).failure).collect();
        errors.sort_unstable();
        errors.dedup();
        errors
    }

    /// The steps of a trace of the checker as a run of this lock, if they are one and show the failure.
    pub fn refit(&self, old: &Trace) -> Option<Trace> {
        let given = old.scope.settings();
        // Rivals can do more than real clients.
        if old.unit != Ticks::UNIT || given.rivals || ensure_checkable(self.description).is_err() {
            return None;
        }
        let runs = self.description.searches().into_iter().filter_map(|search| {
            let own = self.description.scope.role(0);
            let role = |old: &Role| Role {
                starts: old.starts,
                renewals: old.renewals.min(own.renewals),
                ..own
            };
            let roles = given.roles.iter().map(role).collect();
            let scope = Scope::new(Settings { roles, rivals: false, ..search.settings }).ok()?;
            let run = Trace { scope, ..old.clone() };
            let violated = replay(&run).ok()?.broken.into_iter().map(|(_, it)| it).collect();
            Some(Trace { breaks: Some(self.pick(violated)?), ..run })
        });
        runs.min_by_key(|run| run.scope != old.scope)
    }

    /// What the `old` run had and this lock is not tested with. Leaving that out fixes nothing.
    pub fn differences(&self, old: &Trace) -> Vec<String> {
        let Description { library, faults, connection_faults, skew, .. } = self.description;
        let mut differences = Vec::new();
        if let Some(other) = Library::of(&old.scope).filter(|other| other != library) {
            let (other, own) = (other.name(), library.name());
            differences
                .push(format!("the saved run is one of {other}, and the file describes {own}"));
        }
        let is_tested = |it: &Fault| faults.contains(it) || connection_faults.contains(it);
        let dropped =
            Fault::VARIANTS.iter().copied().filter(|it| it.occurs_in(old) && !is_tested(it));
        differences.extend(dropped.map(|fault| {
            format!("the saved run has the fault {:?}, which the file does not list", fault.name())
        }));
        let cause = old.breaks.and_then(|property| failure_of(property, old).cause);
        if cause == Some(LockFailure::ClockJumped) && skew.is_none() {
            let text =
                "the saved run has a wrong clock, and the file has no drift or jump in [clocks]";
            differences.push(text.to_owned());
        }
        differences
    }

    /// Searches with the checker, and if that finds nothing, calls `simulate`.
    ///
    /// # Errors
    /// Those of the searcher and of `simulate`.
    pub fn answer<S: Searcher>(
        &self,
        searcher: &S,
        simulate: impl FnOnce() -> Result<Sampled, S::Error>,
    ) -> Result<Answer, S::Error> {
        let mut answer = Answer::default();
        if self.decisive.is_empty() {
            return Ok(Answer { is_ruled_out: true, ..answer });
        }
        let tested = self.tested()?;
        if tested.is_empty() {
            answer.unchecked.push(self.why_untested());
            return Ok(answer);
        }
        answer.is_only_sampled = tested.without(PropertySet::PROGRESS).is_empty();
        match ensure_checkable(self.description) {
            _ if answer.is_only_sampled => {
                answer
                    .unchecked
                    .extend(ensure_simulable(self.description).err().map(|it| it.problem));
            }
            Ok(()) => self.check(searcher, &mut answer)?,
            Err(_) => answer.unchecked.push(format!(
                "the checker cannot search {} nodes, and seeds alone confirm no fix; ask again \
                 with nodes = 3",
                self.description.scope.config.nodes()
            )),
        }
        if answer.found.is_none() && !answer.truncated && ensure_simulable(self.description).is_ok()
        {
            let Sampled { seeds, truncated, violated, found, unseen_progress } = simulate()?;
            if !tested.and(PropertySet::PROGRESS).is_empty() && !truncated {
                answer.unchecked.extend(unseen_progress);
            }
            let violated = violated.or(answer.violated);
            answer = Answer { found, truncated, seeds, violated, ..answer };
        }
        self.conclude(&mut answer);
        Ok(answer)
    }

    fn check<S: Searcher>(&self, searcher: &S, answer: &mut Answer) -> Result<(), S::Error> {
        // After any error, the checker cuts its searches short. So nothing else may be one.
        let mut focused = self.description.clone();
        focused.policy = focused.policy.failing_only(self.decisive);
        let searcher = Focused {
            inner: searcher,
            decisive: self.decisive,
            violated: Mutex::default(),
            is_settled: AtomicBool::new(false),
        };
        let verdict = verdict::check_for(self.asked, &focused, &searcher)?;
        let found = verdict.violations().iter().find(|it| self.decisive.contains(it.property));
        answer.found = found.map(|found| Violation {
            severity: self.description.policy.severity(found.property),
            ..found.clone()
        });
        let in_ticks = searcher.violated.into_inner().unwrap_or_else(PoisonError::into_inner);
        answer.violated = in_ticks.without(verdict.undecided);
        answer.needless = verdict.needless;
        answer.searches = verdict.searches;
        answer.searches.retain(|search| search.states > 0);
        if answer.found.is_none() {
            answer.truncated = verdict.truncated;
            answer.unchecked = verdict.unchecked;
            if verdict.properties.and(self.asked).is_empty() {
                answer.unchecked.push(self.why_untested());
            }
        }
        Ok(())
    }

    /// Draws what follows from the violations that settle nothing by themselves.
    fn conclude(&self, answer: &mut Answer) {
        let Description { scope, policy, .. } = self.description;
        if answer.found.is_none() {
            let milder = answer.violated.and(self.asked).next();
            answer.found = milder.map(|property| Violation::new(property, None, scope, policy));
        }
        if answer.found.is_some() {
            answer.unchecked.clear();
        } else if answer.violated.contains(Property::RoomForMessages) {
            answer.unchecked.push(Property::RoomForMessages.failure().labelled());
        }
    }

    /// The properties of the failure that the simulator or any search of the checker tests.
    fn tested(&self) -> Result<PropertySet, ScopeError> {
        let mut tested = Verdict::of_simulation(self.description)?.properties;
        for search in self.description.searches() {
            tested = tested.or(PropertySet::of_scope(&Scope::new(search.settings)?));
        }
        Ok(tested.and(self.asked))
    }

    fn why_untested(&self) -> String {
        format!(
            "no search of this description looks for {}; `leasehold explain {0}` names the commands \
             that do",
            self.failure.id()
        )
    }
}

/// Records all violations, and searches no further once it has a `decisive` one.
struct Focused<'a, S> {
    inner: &'a S,
    decisive: PropertySet,
    /// All violations, also those that the checker was not asked about.
    violated: Mutex<PropertySet>,
    is_settled: AtomicBool,
}

impl<S: Searcher> Searcher for Focused<'_, S> {
    type Error = S::Error;

    fn explore(&self, name: &str, scope: &Scope, max_states: usize) -> Result<Explored, S::Error> {
        if self.is_settled.load(Ordering::Relaxed) {
            let unseen = Unseen::default();
            return Ok(Explored { states: 0, truncated: true, broken: Vec::new(), unseen });
        }
        let explored = self.inner.explore(name, scope, max_states)?;
        let mut violated = self.violated.lock().unwrap_or_else(PoisonError::into_inner);
        *violated = violated.or(PropertySet::of(&explored.broken));
        let is_settled = explored.broken.iter().any(|property| self.decisive.contains(*property));
        self.is_settled.store(is_settled, Ordering::Relaxed);
        Ok(explored)
    }

    fn shortest(
        &self,
        name: &str,
        scope: &Scope,
        wanted: &[Property],
    ) -> Result<Vec<Trace>, S::Error> {
        self.inner.shortest(name, scope, wanted)
    }

    fn reduced(&self, trace: Trace) -> Trace {
        self.inner.reduced(trace)
    }

    fn with_real_rival(&self, name: &str, possible: &Trace) -> Option<Trace> {
        self.inner.with_real_rival(name, possible)
    }
}

//! Runs the searches of one lock, and finds a trace for each violation.

use leasehold_world::{
    Faults, Property, PropertySet, Role, Scope, Settings, Trace, failure_of, is_due_to_one_server,
};

use super::{Explored, Searched, Searcher, Status, Verdict, Violation, unchecked};
use crate::description::{Policy, Search, Severity};
use crate::guarantees::guaranteed;
use crate::{RealRun, with_real_durations};

/// Once a lock has failed, no further search is worth a long wait.
const STATES_AFTER_FAILURE: usize = 1_000_000;

pub(super) struct Checker<'a, S> {
    pub(super) searcher: &'a S,
    pub(super) policy: &'a Policy,
    /// `None` if that depends on whether the clients of each search renew.
    pub(super) expects_renewal: Option<bool>,
    /// Whether a trace loses its second client if that takes no part. It would only widen the picture.
    pub(super) drops_idle_client: bool,
    /// The number of nodes of the user's lock. Some searches have fewer.
    pub(super) nodes: u8,
    /// The properties that the user asks about.
    pub(super) wanted: PropertySet,
    /// The settings in microseconds, if the searches have only their order.
    pub(super) real: Option<&'a Settings>,
}

impl<S: Searcher> Checker<'_, S> {
    pub(super) fn run(&self, searches: Vec<Search>) -> Result<Verdict, S::Error> {
        let mut verdict = Verdict::default();
        let mut only_in_ticks = Vec::new();
        let total = searches.len();
        for (search, number) in searches.into_iter().zip(1..) {
            let has_failed = verdict.status() == Status::Fails;
            let max_states = if has_failed { STATES_AFTER_FAILURE } else { usize::MAX };
            let search = if has_failed {
                let rest = search.clone().after_failure();
                verdict.is_cut_short |=
                    rest.as_ref().is_none_or(|it| it.settings != search.settings);
                rest
            } else if number > 1 && search.settings.nodes > 1 {
                let name = search.name();
                let open = self.open_properties(&verdict, &Scope::new(search.settings.clone())?);
                let rest = search.narrowed_to(open);
                verdict.needless.extend(rest.is_none().then_some(name));
                rest
            } else {
                Some(search)
            };
            let Some(search) = search else { continue };
            let (name, settings) = (search.name(), search.settings);
            let scope = Scope::new(settings.clone())?;
            let progress = format!("search {number} of {total}: {name}");
            let Explored { states, truncated, mut broken, unseen } =
                self.searcher.explore(&progress, &scope, max_states)?;
            let is_unbacked = broken.contains(&Property::ValidityBacked);
            broken.retain(|property| self.wanted.contains(*property));
            let violated = broken.iter().map(|property| property.name()).collect();
            broken.retain(|property| !verdict.has(*property));
            let traces = self.traces(&name, &scope, &broken)?;
            for property in broken {
                let violation = self.violation(property, &traces, &scope);
                let violation = self.on_all_nodes(&name, violation)?;
                only_in_ticks.extend(self.add_if_real(&mut verdict, violation, &scope));
            }
            if is_unbacked && number > 1 && self.needs_second_client(&verdict, &scope) {
                let violation = self.with_second_holder(&name, &scope)?;
                only_in_ticks.extend(self.add_if_real(&mut verdict, violation, &scope));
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
        only_in_ticks.into_iter().for_each(|violation| verdict.add_undecided(violation));
        let is_doubt = |it: &Violation| {
            it.property.for_real_clients() == Property::Continuity
                && it.severity == Severity::Warning
        };
        if verdict.status() != Status::Fails && verdict.violations().iter().any(is_doubt) {
            let text = "holder_in_between was neither shown nor ruled out. End the work when the lease expires, \
                        or accept it with allow = [\"holder_in_between\"] in [properties]";
            verdict.unchecked.push(text.to_owned());
        }
        Ok(verdict)
    }

    /// Adds a violation with a reduced trace that the real durations allow. Returns it if there is no such trace, so
    /// that later searches go on looking for one.
    fn add_if_real(
        &self,
        verdict: &mut Verdict,
        mut violation: Violation,
        scope: &Scope,
    ) -> Option<Violation> {
        violation.trace = violation.trace.map(|trace| self.searcher.reduced(trace));
        let timed = violation.trace.as_ref().zip(self.real);
        match timed.and_then(|(trace, real)| with_real_durations(trace, real)) {
            None | Some(RealRun::SameSteps(_)) => verdict.add(violation),
            // A trace with rivals can be stored only in ticks.
            Some(RealRun::OtherSteps(other)) if other.scope.settings().rivals => {
                verdict.add(Violation { trace: None, ..violation });
            }
            Some(RealRun::OtherSteps(other)) => {
                verdict.add(Violation::new(violation.property, Some(other), scope, self.policy));
            }
            Some(RealRun::NotFound) => return Some(violation),
        }
        None
    }

    /// The wanted properties about which a search of `scope` can tell something new.
    fn open_properties(&self, verdict: &Verdict, scope: &Scope) -> PropertySet {
        let tested = PropertySet::of_scope(scope).and(self.wanted);
        // Only a search that is run can lack room.
        let of_lock = tested.filter(|property| *property != Property::RoomForMessages);
        let settled = guaranteed(scope).and(verdict.properties);
        let open = of_lock.filter(|it| !verdict.has(*it) && !settled.contains(*it));
        let leads_to_two_holders =
            self.needs_second_client(verdict, scope).then_some(Property::ValidityBacked);
        open.chain(leads_to_two_holders).collect()
    }

    /// Whether two holders are still in question, and `scope` has nobody who could be the second. On several nodes, a
    /// client that can change the key of another has no rivals, so a search shows only that it loses its majority.
    fn needs_second_client(&self, verdict: &Verdict, scope: &Scope) -> bool {
        let is_alone = scope.config.nodes() > 1 && !scope.tasks().calls.are_atomic_and_compare();
        // With a slip, a client is alone only if the slip leaves a tie, which nobody else can win.
        is_alone
            && scope.settings().faults.node_slips == 0
            && self.wanted.contains(Property::WindowExclusion)
            && !verdict.has(Property::WindowExclusion)
    }

    /// Lets a second client take the lock whose majority the only client of `scope` can lose.
    fn with_second_holder(&self, name: &str, scope: &Scope) -> Result<Violation, S::Error> {
        let harm = Property::WindowExclusion;
        let unbacked = self.searcher.shortest(name, scope, &[Property::ValidityBacked])?.pop();
        let guide = unbacked.map(|trace| Trace { breaks: Some(harm), ..trace });
        Ok(match guide.and_then(|guide| self.searcher.with_real_rival(name, &guide)) {
            Some(real) => Violation::new(harm, Some(real), scope, self.policy),
            None => Violation::new(harm, None, scope, self.policy).possible_only(),
        })
    }

    /// Gives a violation a trace with all nodes of the lock, if it is due to a fault at one of them.
    fn on_all_nodes(&self, name: &str, violation: Violation) -> Result<Violation, S::Error> {
        let Violation { property, named, .. } = violation;
        let is_too_small = |trace: &&Trace| {
            matches!(property, Property::WindowExclusion | Property::ValidityBacked)
                && trace.scope.config.nodes() < self.nodes
                && is_due_to_one_server(trace)
        };
        let Some(small) = violation.trace.as_ref().filter(is_too_small) else {
            return Ok(violation);
        };
        let settings = with_nodes(small, self.nodes);
        // A client that waits for every node without a time limit has a bare majority only if a rival denies it.
        for rivals in [false, true].into_iter().filter(|rivals| !rivals || settings.replicas == 0) {
            let scope = Scope::new(Settings { rivals, ..settings.clone() })?;
            let mut trace =
                self.searcher.shortest(name, &scope, &[Property::ValidityBacked])?.pop();
            if rivals || property == Property::WindowExclusion {
                let guide = trace.map(|unbacked| Trace { breaks: Some(property), ..unbacked });
                trace = guide.and_then(|guide| self.searcher.with_real_rival(name, &guide));
            }
            if trace.as_ref().is_some_and(|trace| failure_of(property, trace) == named) {
                return Ok(Violation { trace, ..violation });
            }
        }
        Ok(violation)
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
        if !is_unconfirmed {
            return violation;
        }
        // Rivals can take a lock in the middle of a lease where no real client could, so they alone convict nobody.
        let is_doubtful = harm == Property::Continuity && !self.policy.denied.contains(&harm);
        let severity = if is_doubtful {
            violation.severity.max(Severity::Warning)
        } else {
            violation.severity
        };
        Violation { severity, ..violation.possible_only() }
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

/// The settings for one client on `nodes` nodes that may do no more than `trace` needs.
fn with_nodes(trace: &Trace, nodes: u8) -> Settings {
    let given = trace.scope.settings();
    let has_step = |word| u8::from(trace.steps.iter().any(|line| line.step.starts_with(word)));
    // Two majorities of an even number have two nodes in common, and two holders need both to fail.
    let needs_two = nodes.is_multiple_of(2) && trace.breaks == Some(Property::WindowExclusion);
    let times = 1 + u8::from(needs_two);
    let faults = Faults {
        crashes_losing: given.faults.crashes_losing * times,
        failovers: given.faults.failovers * times,
        crashes_keeping: given.faults.crashes_keeping,
        resets: has_step("reset"),
        ..Faults::default()
    };
    let roles = vec![Role { starts: 1, renewals: has_step("send"), ..Role::default() }];
    let mut settings = Settings { nodes, roles, faults, ..given.clone() };
    if let Some(tasks) = &mut settings.tasks {
        tasks.calls.retries_acquisition = false;
    }
    settings
}

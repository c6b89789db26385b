//! Checks a description as `leasehold check` does, but only breadth-first: the depth-first search
//! needs threads.

use leasehold_model::bfs::{self, Until};
use leasehold_model::concretize::concretize;
use leasehold_model::description::{Description, Search, Severity, format_duration};
use leasehold_model::{Control, Reduction, Unseen, WorldModel, with_real_rival};
use leasehold_world::{Property, PropertySet, Scope, Settings, Trace, with_size};

use crate::outcome::{Finding, Outcome, Searched};
use crate::{Error, Reply};

/// The checker is compiled for no more.
const MAX_NODES: u8 = 5;

/// Once a lock has failed, no further search is worth a long wait.
const STATES_AFTER_FAILURE: usize = 1_000_000;

/// Runs all searches of a description, and sends what is known after each.
pub(crate) fn check(description: &Description, max_states: usize) -> Result<Outcome, Error> {
    let nodes = description.scope.config.nodes();
    if nodes > MAX_NODES {
        let problem = format!(
            "nodes: {nodes} exceeds the checker's limit of {MAX_NODES}; check 3, and simulate {nodes}"
        );
        return Err(Error::at(description.lines.nodes, problem));
    }
    let mut outcome = Outcome::new(description);
    let mut properties = PropertySet::default();
    for search in description.searches() {
        let (Search { name, settings }, limit) = if outcome.has_failed() {
            (search.without_rivals(), max_states.min(STATES_AFTER_FAILURE))
        } else {
            (search, max_states)
        };
        let scope = Scope::new(settings)?;
        let found = with_control(&name, limit, |control| explore(&scope, None, control))?;
        let mut new = found.broken;
        new.retain(|property| !outcome.has(*property));
        let task = format!("shortest traces for {name}");
        let traces = with_control(&task, max_states, |it| traces(description, &scope, &new, it))?;
        for property in new {
            outcome.add(finding(property, &traces, &scope, description));
        }
        if !found.truncated {
            let gaps = gaps(&found.unseen, description.scope.renews());
            outcome.unchecked.extend(gaps.iter().map(|gap| format!("{name}: {gap}")));
        }
        outcome.truncated |= found.truncated;
        outcome.searches.push(Searched { name, states: found.states, truncated: found.truncated });
        properties = properties.or(PropertySet::of_scope(&scope));
        Reply::Partial(&outcome).send();
    }
    outcome.scope.push(ticks(description));
    Ok(outcome.finish(description, properties))
}

/// Calls `run` with a control that reports progress, and stops a search at `limit` states.
fn with_control<T>(task: &str, limit: usize, run: impl FnOnce(&Control<'_>) -> T) -> T {
    let progress = |states: usize| {
        Reply::Progress { task, count: states as u64 }.send();
        states <= limit
    };
    run(&Control { threads: 1, progress: &progress, cross_check_up_to: 0 })
}

/// The result of one search.
struct Explored {
    states: usize,
    truncated: bool,
    broken: Vec<Property>,
    unseen: Unseen,
    traces: Vec<Trace>,
}

/// Visits all states, or only enough for the shortest traces that violate `wanted`.
fn explore(
    scope: &Scope,
    wanted: Option<&[Property]>,
    control: &Control<'_>,
) -> Result<Explored, Error> {
    // The sizes of `Description::searches`. Each adds to the download.
    with_size!(
        scope,
        [1 2, 1 1, 2 1, 3 1, 4 1, 5 1],
        |N, C| explore_sized::<N, C>(scope, wanted, control),
        Err(Error::new("the playground cannot search a lock of this size; use `leasehold check`"))
    )
}

fn explore_sized<const N: usize, const C: usize>(
    scope: &Scope,
    wanted: Option<&[Property]>,
    control: &Control<'_>,
) -> Result<Explored, Error> {
    let (reduction, until) = match wanted {
        None => (Reduction::Order, Until::Exhausted),
        Some(wanted) => (Reduction::Names, Until::Broken(wanted.to_vec())),
    };
    let model = WorldModel::<N, C>::new(scope.clone(), reduction);
    let search = bfs::search(&model, &until, control);
    let mut traces = Vec::new();
    for &property in wanted.unwrap_or_default() {
        if let Some(path) = search.path_to(property) {
            traces.push(concretize(&model, &path, property)?);
        }
    }
    Ok(Explored {
        states: search.unique(),
        truncated: search.outcome == bfs::Outcome::Truncated,
        broken: search.broken().collect(),
        unseen: model.findings.unseen(),
        traces,
    })
}

fn shortest(
    scope: &Scope,
    wanted: &[Property],
    control: &Control<'_>,
) -> Result<Vec<Trace>, Error> {
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    Ok(explore(scope, Some(wanted), control)?.traces)
}

/// Counterexamples with as few clients as possible, except of harmless violations.
fn traces(
    description: &Description,
    scope: &Scope,
    violated: &[Property],
    control: &Control<'_>,
) -> Result<Vec<Trace>, Error> {
    let mut wanted = violated.to_vec();
    wanted.retain(|property| description.policy.severity(*property) != Severity::Harmless);
    let alone = Settings { rivals: false, roles: vec![scope.role(0)], ..scope.settings().clone() };
    let alone = Scope::new(alone)?;
    if scope.settings().rivals {
        let own: Vec<_> = wanted.iter().copied().filter(|it| it.applies(&alone)).collect();
        let mut traces = shortest(&alone, &own, control)?;
        wanted.retain(|property| traces.iter().all(|trace| trace.breaks != Some(*property)));
        for possible in shortest(scope, &wanted, control)? {
            traces.push(with_real_rival(&possible, control).unwrap_or(possible));
        }
        return Ok(traces);
    }
    let mut traces = shortest(scope, &wanted, control)?;
    for trace in &mut traces {
        if scope.clients() > 1
            && trace.steps.iter().all(|line| !line.step.contains("c1"))
            && let Some(narrower) = shortest(&alone, trace.breaks.as_slice(), control)?.pop()
        {
            *trace = narrower;
        }
    }
    Ok(traces)
}

/// Names the harm to real clients if a trace shows it, and otherwise what rivals make possible.
fn finding(found: Property, traces: &[Trace], scope: &Scope, description: &Description) -> Finding {
    let harm = found.for_real_clients();
    let is_real = |trace: &&Trace| trace.breaks == Some(harm) && !trace.scope.settings().rivals;
    if let Some(real) = traces.iter().find(is_real) {
        return Finding::new(harm, Some(real), scope, description);
    }
    let trace = traces.iter().find(|trace| trace.breaks == Some(found));
    let mut finding = Finding::new(found, trace, scope, description);
    finding.possible_only = scope.settings().rivals && finding.severity != Severity::Harmless;
    finding
}

/// What a complete search should have seen, and has not.
fn gaps(unseen: &Unseen, expects_renewal: bool) -> Vec<String> {
    if unseen.acquisition {
        return vec!["no client acquired the lock".to_owned()];
    }
    let renewal = (expects_renewal && unseen.renewal).then(|| "no renewal succeeded".to_owned());
    let faults = unseen.faults.iter().map(|fault| format!("the fault {fault:?} never happened"));
    renewal.into_iter().chain(faults).collect()
}

fn ticks(description: &Description) -> String {
    let mapping = description.mapping();
    let ticks = mapping.0.iter().map(|it| format!("{} = {}", format_duration(it.micros), it.ticks));
    format!(
        "Any message may be late or lost. Ticks: {}. They keep the order of durations, but lose \
         their ratios and clock drift; the simulator has both.",
        ticks.collect::<Vec<_>>().join(", ")
    )
}

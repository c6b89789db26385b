//! Runs searches with a progress bar, and stops them at the limits that the options set.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use leasehold_model::scopes::{Case, ModelKind, ScopeName};
use leasehold_model::{Broken, CaseReport, Control, check_case, fencing};
use leasehold_world::{Property, Scope};

use super::verdict::{BrokenProperty, Verdict};
use super::{CheckArgs, unsearched};
use crate::exit::Failure;
use crate::progress::{now, work_bar};
use crate::search::Limits;

pub(super) fn search_all(
    args: &CheckArgs,
    limits: &Limits,
    cases: &[Case],
) -> Result<Vec<Verdict>, Failure> {
    let sizes = sizes(args, cases)?;
    let bar = work_bar(sizes.iter().sum(), args.json);
    // Threads that share a search get in each other's way, so small searches have one each.
    let is_small = args.scope == ScopeName::Quick && is_built_in(args);
    let workers = if is_small { limits.threads.min(cases.len()).max(1) } else { 1 };
    let limits = &Limits { threads: limits.threads / workers, ..limits.clone() };
    let next = AtomicUsize::new(0);
    let verdicts = Vec::from_iter(cases.iter().map(|_| OnceLock::new()));
    let work = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(case) = cases.get(index) else { break };
            bar.set_prefix(format!("search {}/{}", index + 1, cases.len()));
            bar.set_message(case.name());
            let shown = AtomicU64::new(0);
            // A second, exact search counts from 0 again.
            let show = |done: u64| {
                bar.inc(done.saturating_sub(shown.fetch_max(done, Ordering::Relaxed)));
            };
            let on_progress = |states: usize| show((states as u64).min(sizes[index] - 1));
            if verdicts[index].get_or_init(|| search(args, limits, case, &on_progress)).is_err() {
                next.store(cases.len(), Ordering::Relaxed);
            }
            show(sizes[index]);
        }
    };
    std::thread::scope(|threads| {
        (1..workers).for_each(|_| drop(threads.spawn(work)));
        work();
    });
    bar.finish_and_clear();
    verdicts.into_iter().filter_map(OnceLock::into_inner).collect()
}

fn search(
    args: &CheckArgs,
    limits: &Limits,
    case: &Case,
    on_progress: &(dyn Fn(usize) + Sync),
) -> Result<Verdict, Failure> {
    let mut verdict = unsearched(args, case);
    let scope = Scope::new(case.settings.clone())?;
    let started = now();
    match case.model {
        ModelKind::Leases => {
            let report = search_leases(&verdict, &scope, limits, on_progress)?;
            fill(&mut verdict, report);
        }
        ModelKind::Fencing { is_unordered } => {
            let search =
                |control: &Control<'_>| fencing::search(&scope, is_unordered, None, control);
            fill_fencing(&mut verdict, limits.run(on_progress, search).0);
        }
    }
    verdict.seconds = started.elapsed().as_secs_f64();
    Ok(verdict)
}

/// Whether the searches have their usual constants, and so their known sizes.
fn is_built_in(args: &CheckArgs) -> bool {
    !args.changes_constants() && args.mutant.is_none()
}

/// The work of each search, for the time left: its known number of states, or else 1 for all.
fn sizes(args: &CheckArgs, cases: &[Case]) -> Result<Vec<u64>, Failure> {
    let expected = super::expected::read(None)?;
    let states = |case: &Case| {
        let name = case.name();
        expected.iter().find(|known| known.case == name).map(|known| known.states.max(1) as u64)
    };
    let sizes = cases.iter().map(states).collect::<Option<_>>().filter(|_| is_built_in(args));
    Ok(sizes.unwrap_or_else(|| vec![1; cases.len()]))
}

fn search_leases(
    verdict: &Verdict,
    scope: &Scope,
    limits: &Limits,
    on_progress: &(dyn Fn(usize) + Sync),
) -> Result<CaseReport, Failure> {
    let (report, _) = limits.run(on_progress, |control| check_case(scope, control));
    let mut report = report.map_err(|error| Failure::Case { case: verdict.case.clone(), error })?;
    if verdict.must_hold && report.broken.len() < report.seen_broken.len() {
        let traces =
            limits.shortest_traces(&verdict.case, scope, &report.seen_broken, on_progress)?;
        if traces.len() > report.broken.len() {
            report.broken = traces
                .into_iter()
                .filter_map(|trace| Some(Broken { property: trace.breaks?, trace }))
                .collect();
        }
    }
    Ok(report)
}

fn fill(verdict: &mut Verdict, report: CaseReport) {
    verdict.states = report.unique;
    verdict.generated = report.generated;
    verdict.confirmed = report.cross_checked == Some(report.unique);
    verdict.vacuous = report.not_covered.into_iter().map(str::to_owned).collect();
    verdict.unseen = report.unseen;
    verdict.truncated = report.truncated;
    let has_trace = |property: &Property| report.broken.iter().any(|it| it.property == *property);
    let without_trace = report.seen_broken.iter().filter(|property| !has_trace(property));
    verdict.unmeasured = without_trace.map(|property| property.name().to_owned()).collect();
    verdict.broken = (report.broken.into_iter())
        .map(|broken| BrokenProperty::new(broken.property.name(), broken.trace))
        .collect();
}

fn fill_fencing(verdict: &mut Verdict, found: fencing::Found) {
    verdict.states = found.unique;
    verdict.generated = found.generated;
    verdict.vacuous.extend(found.not_covered.map(str::to_owned));
    verdict.truncated = found.truncated;
    for (property, trace) in found.broken {
        match trace {
            Some(trace) => verdict.broken.push(BrokenProperty::new(property, trace)),
            None => verdict.unmeasured.push(property.to_owned()),
        }
    }
}

//! Checks that shrunk traces show the same failure, that nothing more can be removed from them, and
//! that traces that cannot be shrunk are rejected.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use leasehold_protocol::{Extend, Mutant, Transport};
use leasehold_sim::shrink::{Pass, Progress};
use leasehold_sim::{Cause, Options, ShrinkError, Shrunk, explain, record, shrink};
use leasehold_world::trace::Line;
use leasehold_world::{Lifecycle, Property, ReplayError, Trace, replay};
use proptest::prelude::*;

fn shrink_fully(trace: &Trace) -> Shrunk {
    let shrunk = shrink(trace, &mut |_| true).unwrap();
    assert!(shrunk.finished);
    shrunk
}

fn of(lifecycle: Lifecycle) -> Options {
    Options { lifecycle, ..Options::default() }
}

/// Returns the traces of all `seeds` that break a property.
fn failing(seeds: u64, options: &Options) -> Vec<Trace> {
    let traces = (0..seeds).map(|seed| record(seed, options).1);
    traces.filter(|trace| trace.breaks.is_some()).collect()
}

/// Returns the root cause of a trace that breaks `property`, as `shrink` determines it.
fn cause(trace: &Trace, property: Property) -> Option<Cause> {
    let trace = Trace { breaks: Some(property), ..trace.clone() };
    cause_in(&shrink(&trace, &mut |_| false).unwrap())
}

fn cause_in(shrunk: &Shrunk) -> Option<Cause> {
    shrunk.explanation.as_ref().map(|explained| explained.cause)
}

/// Removes one step and keeps the others as they are.
fn without(trace: &Trace, place: usize) -> Trace {
    let mut left = trace.clone();
    left.steps.remove(place);
    left
}

/// Whether a trace can be replayed and breaks `property` for the cause `wanted`.
fn has_failure(trace: &Trace, property: Property, wanted: Option<Cause>) -> bool {
    let broken = replay(trace).map(|replayed| replayed.broken).unwrap_or_default();
    broken.iter().any(|(_, one)| *one == property) && cause(trace, property) == wanted
}

/// Checks what must hold for any shrunk trace.
fn check_shrunk(trace: &Trace, shrunk: &Shrunk) {
    let (property, left) = (shrunk.property, &shrunk.trace);
    assert!(left.steps.len() <= trace.steps.len());
    assert_eq!(shrunk.after.steps, left.steps.len());
    assert!(shrunk.after.clients <= shrunk.before.clients);
    assert!(shrunk.after.nodes <= shrunk.before.nodes);
    let replayed = replay(left).unwrap();
    // The last step is the failure: the first that breaks the property, or the first that also
    // reports an error.
    match &shrunk.explanation {
        Some(explained) => assert_eq!(explained.step, left.steps.len(), "{left}"),
        None => assert!(replayed.broken.contains(&(left.steps.len(), property)), "{left}"),
    }
    assert!(replayed.broken.iter().any(|(_, broken)| *broken == property), "{left}");
    assert_eq!(left.breaks, Some(property));
    assert_eq!((&left.unit, left.seed), (&trace.unit, trace.seed));
    // The trace stays the same when written and read, including its notes.
    let read: Trace = left.to_string().parse().unwrap();
    assert_eq!(read.to_string(), left.to_string());
    let notes = replayed.frames.iter().map(|frame| frame.line.note.as_str());
    assert!(notes.eq(left.steps.iter().map(|line| line.note.as_str())));
    for place in 0..left.steps.len() {
        let fewer = without(left, place);
        assert!(
            !has_failure(&fewer, property, cause_in(shrunk)),
            "step {} can be removed:\n{left}",
            place + 1
        );
    }
    let again = shrink_fully(left);
    assert_eq!((again.trace.to_string(), cause_in(&again)), (left.to_string(), cause_in(shrunk)));
}

#[test]
#[ignore = "slow"]
fn issue_158_shrinks_to_twelve_steps_with_one_client_and_one_node() {
    let failures =
        failing(120, &of(Lifecycle::Detached)).into_iter().map(|trace| shrink_fully(&trace));
    let failures: Vec<Shrunk> = failures
        .filter(|shrunk| {
            shrunk.property == Property::NoStrayMessage
                && cause_in(shrunk) == Some(Cause::StrayRenewalAfterRelease)
        })
        .collect();
    assert!(failures.len() >= 20, "{} seeds", failures.len());
    assert!(failures.iter().filter(|shrunk| shrunk.before.nodes == 3).count() >= 10);
    // In almost all cases the failure doesn't involve a second client.
    let alone =
        || failures.iter().filter(|shrunk| (shrunk.after.clients, shrunk.after.nodes) == (1, 1));
    assert!(
        alone().count() * 10 >= failures.len() * 9,
        "{} of {}",
        alone().count(),
        failures.len()
    );
    for Shrunk { trace, after, .. } in alone() {
        assert!(after.steps <= 12, "{trace}");
        // One renewal interval passes: from the acquisition to the renewal that coincides with the
        // stop.
        let settings = trace.scope.settings();
        assert_eq!(after.elapsed, settings.renew_every, "{trace}");
        assert!(digits(after.elapsed) <= 2, "{trace}");
        assert_eq!(settings.roles.len(), 1);
        let role = settings.roles[0];
        assert_eq!((role.starts, role.renewals, role.stops), (1, 1, true));
        assert_eq!(settings.faults, leasehold_world::Faults::default());
        let last = &trace.steps[trace.steps.len() - 1].note;
        assert!(last.ends_with("ERROR \"lock already taken\""), "{last}");
    }
}

/// Counts the digits before the trailing zeros.
fn digits(span: i64) -> usize {
    span.to_string().trim_end_matches('0').len()
}

/// No single step, client or node can be removed from these traces, but they can still be shrunk.
#[test]
fn traces_without_a_removable_step_can_still_shrink() {
    for (name, steps) in [
        // Several nodes must be merged into one.
        ("nodes_of_different_roles", 10),
        // Several steps must be removed at once.
        ("steps_spared_together", 9),
        // A different renewal interval saves renewals.
        ("another_interval", 7),
    ] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stuck");
        let text = fs::read_to_string(folder.join(name).with_extension("trace")).unwrap();
        let trace: Trace = text.parse().unwrap();
        for place in 0..trace.steps.len() {
            let fewer = without(&trace, place);
            assert!(!has_failure(
                &fewer,
                trace.breaks.unwrap(),
                cause(&trace, trace.breaks.unwrap())
            ));
        }
        let shrunk = shrink_fully(&trace);
        assert!(shrunk.after.steps <= steps, "{name}: {}", shrunk.trace);
        assert_eq!((shrunk.after.clients, shrunk.after.nodes), (1, 1), "{name}: {}", shrunk.trace);
        check_shrunk(&trace, &shrunk);
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_the_root_cause() {
    let mut causes = BTreeSet::new();
    for (lifecycle, transport) in [
        (Lifecycle::Detached, Transport::Fifo),
        (Lifecycle::Detached, Transport::Pooled),
        (Lifecycle::Sleep, Transport::Pooled),
    ] {
        for seed in 0..120 {
            let trace = record(seed, &Options { transport, ..of(lifecycle) }).1;
            // If the last step reports an error, that error is the failure.
            let explained = explain(&trace).unwrap().pop();
            let Some(explained) = explained.filter(|it| it.step == trace.steps.len()) else {
                continue;
            };
            let shrunk = shrink_fully(&trace);
            assert_eq!(cause_in(&shrunk), Some(explained.cause), "seed {seed}:\n{}", shrunk.trace);
            causes.insert(explained.cause);
        }
    }
    assert!(causes.len() >= 3, "{causes:?}");
}

#[test]
#[ignore = "slow"]
fn the_same_trace_shrinks_to_the_same_bytes() {
    for trace in failing(10, &of(Lifecycle::Sleep)) {
        assert_eq!(shrink_fully(&trace), shrink_fully(&trace));
    }
}

#[test]
#[ignore = "slow"]
fn failures_of_mutants_are_shrunk() {
    for (mutant, transport, steps) in [
        (Mutant::QuorumLessOne, Transport::Fifo, 8),
        (Mutant::ExtendAfterExpiry, Transport::Fifo, 16),
        (Mutant::RenewWhileStopping, Transport::Fifo, 5),
        (Mutant::FromRoundEnd, Transport::Fifo, 5),
        (Mutant::NoKillAfterReset, Transport::Fifo, 14),
        (Mutant::ReleaseBeforeDrain, Transport::Pooled, 12),
    ] {
        let options = Options { mutant: Some(mutant), transport, ..Options::default() };
        let traces = (0..2_000).map(|seed| record(seed, &options).1);
        let mut shortest = usize::MAX;
        // Some seeds break it only by clock drift, which takes many renewals.
        for trace in traces.filter(|trace| trace.breaks.is_some()).take(4) {
            let shrunk = shrink_fully(&trace);
            check_shrunk(&trace, &shrunk);
            assert_eq!(shrunk.trace.scope.settings().mutant.as_deref(), Some(mutant.name()));
            shortest = shortest.min(shrunk.after.steps);
        }
        assert!(shortest <= steps, "{mutant:?}: {shortest} steps");
    }
}

/// If the quorum is one too small, two clients can hold the lock at once. This needs both clients
/// and several nodes.
#[test]
#[ignore = "slow"]
fn required_clients_and_nodes_are_kept() {
    let mutant = Some(Mutant::QuorumLessOne);
    let traces = failing(300, &Options { mutant, ..Options::default() });
    let mut overlaps = 0;
    for trace in traces.iter().filter(|trace| trace.breaks == Some(Property::WindowExclusion)) {
        let shrunk = shrink_fully(trace);
        assert_eq!((shrunk.after.clients, shrunk.after.nodes), (2, 3), "{}", shrunk.trace);
        overlaps += 1;
    }
    assert!(overlaps > 0);
}

/// Returns every trace in a folder, with its path.
fn traces_in(folder: &str) -> Vec<(PathBuf, Trace)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder);
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let traces = paths.filter(|path| path.extension().is_some_and(|kind| kind == "trace"));
    traces.map(|path| (path.clone(), fs::read_to_string(path).unwrap().parse().unwrap())).collect()
}

#[test]
fn counterexamples_of_the_checker_are_shrunk_too() {
    let traces = ["reports/counterexamples", "reports/mutants"].map(traces_in).concat();
    assert!(traces.len() >= 30, "{}", traces.len());
    for (path, trace) in traces {
        let shrunk = shrink_fully(&trace);
        assert_eq!(Some(shrunk.property), trace.breaks, "{}", path.display());
        check_shrunk(&trace, &shrunk);
    }
}

/// Some of the hand-written scenarios report several errors, and in some no time passes.
#[test]
fn scenarios_are_shrunk_too() {
    let traces = traces_in("tests/scenarios");
    let breaks = |trace: &Trace| !replay(trace).unwrap().broken.is_empty();
    let failing: Vec<_> = traces.into_iter().filter(|(_, trace)| breaks(trace)).collect();
    assert!(failing.len() >= 10, "{}", failing.len());
    for (_, trace) in failing {
        check_shrunk(&trace, &shrink_fully(&trace));
    }
}

#[test]
fn advances_by_zero_are_removed() {
    let trace = failing(10, &of(Lifecycle::Detached)).remove(0);
    let (nodes, clients) = (trace.scope.config.nodes(), trace.scope.clients());
    let zeros = |count: usize| " 0".repeat(count);
    let still = format!("advance n{} c{}", zeros(nodes.into()), zeros(clients));
    let shrunk = shrink_fully(&trace);
    let mut idle = trace;
    idle.steps.insert(1, Line { number: 0, step: still, note: String::new() });
    assert_eq!(shrink_fully(&idle).trace, shrunk.trace);
    assert!(!shrink(&idle, &mut |_| false).unwrap().finished);
}

#[test]
#[ignore = "slow"]
fn a_search_that_is_stopped_keeps_the_smallest_schedule_so_far() {
    let options = Options { nodes: Some(3), ..of(Lifecycle::Detached) };
    let trace = failing(10, &options).remove(0);
    let mut before = usize::MAX;
    for limit in [0, 1, 10, 100, 300] {
        let mut last: Option<Progress> = None;
        let shrunk = shrink(&trace, &mut |progress| {
            last = Some(*progress);
            progress.attempts < limit
        })
        .unwrap();
        assert!(!shrunk.finished);
        assert_eq!(shrunk.attempts, limit);
        let last = last.unwrap();
        assert_eq!((last.attempts, last.steps), (limit, shrunk.after.steps));
        assert!(has_failure(&shrunk.trace, shrunk.property, cause_in(&shrunk)));
        assert!(shrunk.after.steps <= before);
        before = shrunk.after.steps;
    }
    assert!(before < trace.steps.len() / 2);
}

#[test]
fn every_pass_runs() {
    let trace = failing(10, &of(Lifecycle::Detached)).remove(0);
    let mut passes = Vec::new();
    let progress = &mut |progress: &Progress| {
        if passes.last() != Some(&progress.pass) {
            passes.push(progress.pass);
        }
        true
    };
    shrink(&trace, progress).unwrap();
    let first = [Pass::Steps, Pass::Times, Pass::Sizes, Pass::Constants];
    assert_eq!(passes[..4], first);
    assert_eq!(passes.last(), Some(&Pass::Combinations));
}

#[test]
fn traces_that_cannot_be_shrunk_are_rejected() {
    let refused = |trace: &Trace| shrink(trace, &mut |_| true).unwrap_err();
    let passing = record(1, &Options::default()).1;
    let error = refused(&passing);
    let steps = passing.steps.len();
    assert_eq!(error, ShrinkError::BreaksNothing { steps, line: 0 });
    assert!(error.to_string().contains("only a failing run can be shrunk"), "{error}");

    let (named, found, line) = (Property::NoOrphan, None, 0);
    let mislabeled = Trace { breaks: Some(named), ..passing.clone() };
    assert_eq!(refused(&mislabeled), ShrinkError::BreaksOther { named, found, line });

    let text = failing(4, &of(Lifecycle::Detached)).remove(0).to_string();
    let broken: Trace = text.parse().unwrap();
    // Without its last step, the trace doesn't break the property it names.
    let last = broken.steps.len() - 1;
    let error = refused(&without(&broken, last));
    let line = broken.steps[last].number - 1;
    assert!(error.to_string().starts_with(&format!("line {line}: ")), "{error}");
    assert!(error.to_string().contains("put it back"), "{error}");
    // Without an earlier step, a later one is impossible.
    let place = broken.steps.iter().position(|line| line.step.starts_with("start")).unwrap();
    let error = refused(&without(&broken, place));
    assert!(matches!(error, ShrinkError::Replay(ReplayError::NotEnabled { .. })), "{error}");
    let unit = Trace { unit: "years".to_owned(), ..broken };
    assert!(refused(&unit).to_string().contains("years"));
}

fn any_options() -> impl Strategy<Value = Options> {
    let mutants = [
        None,
        Some(Mutant::QuorumLessOne),
        Some(Mutant::RenewWhileStopping),
        Some(Mutant::NoKillAfterReset),
        Some(Mutant::ReleaseBeforeDrain),
    ];
    let extends = [Extend::Touch, Extend::TouchOrSet];
    let transports = [Transport::Fifo, Transport::Pooled];
    (0usize..4, 0usize..2, 0usize..2, 0usize..5).prop_map(
        move |(lifecycle, extend, transport, mutant)| Options {
            lifecycle: Lifecycle::ALL[lifecycle],
            extend: extends[extend],
            transport: transports[transport],
            mutant: mutants[mutant],
            ..Options::default()
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]
    #[test]
    #[ignore = "slow"]
    fn any_failing_run_shrinks_to_a_minimal_trace(
        seed in 0u64..100_000,
        options in any_options(),
    ) {
        let trace = record(seed, &options).1;
        prop_assume!(trace.breaks.is_some());
        check_shrunk(&trace, &shrink_fully(&trace));
    }
}

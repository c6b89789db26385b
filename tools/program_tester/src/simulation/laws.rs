//! Laws that the verdicts on races obey, on generated programs.

use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold_history::Severity;
use leasehold_test_size::seeds;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{RngSeed, TestCaseResult, TestRunner};

use super::Program;
use super::programs::{Generated, programs};
use crate::schedule::{CallId, Target};
use crate::{
    Disturbance, Hazard, Headline, Layout, Plan, PlanFile, ProgramKind, Schedule, Task, Verdict,
};

/// What a user and CI see of a test.
#[derive(Debug)]
struct Seen {
    headline: Headline,
    /// Whether the check was found to fail, and whether that is an error.
    is_found: bool,
    is_error: bool,
}

impl Seen {
    fn of(program: &Program) -> Seen {
        let tested = program.tested();
        let checks =
            tested.results.outcomes.iter().filter(|((hazard, _), it)| {
                hazard.is_users_check() && it.verdict == Verdict::Found
            });
        let severities =
            Vec::from_iter(checks.filter_map(|(_, it)| Some(it.finding.as_ref()?.severity)));
        Seen {
            headline: tested.headline(),
            is_found: !severities.is_empty(),
            is_error: severities.contains(&Severity::Error),
        }
    }

    /// Whether this result has the failure of another, with its severity and its exit code.
    fn keeps(&self, other: &Seen) -> bool {
        let fails = |it: &Seen| it.headline <= Headline::NothingChecked;
        self.is_found >= other.is_found
            && self.is_error >= other.is_error
            && fails(self) >= fails(other)
    }
}

/// Checks a law that compares two tests. The second is run only if the result of the first `applies`, as some must.
fn check<S: Strategy>(
    inputs: S,
    tests: impl Fn(S::Value) -> [Program; 2],
    applies: fn(&Seen) -> bool,
    holds: fn(&Seen, &Seen) -> bool,
) {
    let compared = AtomicUsize::new(0);
    let seeds = seeds(12, 500);
    let cases = seeds.clone().count() as u32;
    let config = ProptestConfig {
        cases,
        rng_seed: RngSeed::Fixed(1 + seeds.start),
        failure_persistence: None,
        max_shrink_iters: 50,
        ..ProptestConfig::default()
    };
    let result = TestRunner::new(config).run(&inputs, |input| -> TestCaseResult {
        let [first, second] = tests(input);
        let before = Seen::of(&first);
        if applies(&before) {
            compared.fetch_add(1, Ordering::Relaxed);
            let after = Seen::of(&second);
            prop_assert!(holds(&after, &before), "{before:?} became {after:?}");
        }
        Ok(())
    });
    result.unwrap();
    println!("the law applied to {compared:?} of {cases} programs");
    assert!(compared.into_inner() > 0);
}

fn never_loses_a_failure<S: Strategy>(inputs: S, tests: impl Fn(S::Value) -> [Program; 2]) {
    check(inputs, tests, |seen| seen.is_found, Seen::keeps);
}

/// Threads that have nothing to do with the job, and requests that change nothing.
const NOISE: &[&str] = &[
    "daemon db watch 300",
    "daemon db watch 60000",
    "daemon db look",
    "daemon peek",
    "daemon beat",
    "& db look",
    "peek",
    "beat",
];

#[test]
#[ignore = "slow"]
fn noise_earns_no_pass() {
    let tests =
        |(it, noise, place): (Generated, _, _)| [it.program(), it.with(noise, place).program()];
    let is_no_pass = |seen: &Seen| seen.headline != Headline::Passed;
    check((programs(), select(NOISE), any::<Index>()), tests, is_no_pass, |after, _| {
        after.headline != Headline::Passed
    });
}

/// Plans whose own hold shows nothing, as after half a fix, with or without lost keys.
fn plans() -> impl Strategy<Value = PlanFile> {
    const KEYS: &[&[&str]] = &[&[], &["lock:visits"], &["lock:job"]];
    let keys = prop::option::of(select(KEYS));
    (select(&["SET NX lock:job", "GET gone"][..]), keys).prop_map(|(request, keys)| {
        let id = CallId { server: "Redis".to_owned(), request: request.to_owned(), number: 1 };
        let mut schedule = Schedule::hold(Target::Request(id), 0)
            .with(|rule| rule.disturbance = keys.map(|_| Disturbance::LoseLock));
        schedule.keys = keys.unwrap_or_default().iter().map(|key| (*key).to_owned()).collect();
        PlanFile::new(Hazard::VerifyFailed, 1, "", None, &Plan::scheduled(schedule))
    })
}

#[test]
#[ignore = "slow"]
fn more_plans_lose_nothing() {
    never_loses_a_failure((programs(), [plans(), plans()], 0..2_usize), |(it, both, index)| {
        [vec![both[index].clone()], both.to_vec()]
            .map(|plans| it.program().with(|it| it.options.task = Task::Replay(plans)))
    });
}

#[test]
#[ignore = "slow"]
fn more_faults_lose_nothing() {
    let faults = prop::sample::subsequence(Disturbance::ALL, 1..3);
    never_loses_a_failure((programs(), faults, any::<Index>()), |(it, more, index)| {
        let mut fewer = more.clone();
        fewer.remove(index.index(more.len()));
        [fewer, more].map(|faults| it.program().with(|it| it.options.harness.disturbances = faults))
    });
}

#[test]
#[ignore = "slow"]
fn more_instances_lose_nothing() {
    let faults = prop::sample::subsequence(Disturbance::ALL, 0..2);
    never_loses_a_failure((programs(), any::<bool>(), faults), |(it, has_queue, faults)| {
        let kind = if has_queue { ProgramKind::Worker } else { ProgramKind::Server };
        [Layout::Single, Layout::Shared].map(|layout| {
            it.program()
                .of_kind(kind(layout))
                .with(|it| it.options.harness.disturbances.clone_from(&faults))
        })
    });
}

#[test]
#[ignore = "slow"]
fn skipped_holds_lose_nothing() {
    never_loses_a_failure(programs(), |it| [it.program().unreduced(), it.program()]);
}

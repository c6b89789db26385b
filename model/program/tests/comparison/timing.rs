//! What `check` shows can happen with the durations of the file.

use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::Status;
use leasehold_model::{RealRun, with_real_durations};
use leasehold_world::{Property, Trace, replay};

use crate::check::check;
use crate::file::File;

/// Asserts that the steps of `shown`, in their order, violate its property with the durations of `file`.
fn assert_is_possible(shown: &Trace, file: &File) {
    let description: Description = file.to_string().parse().unwrap();
    let real = description.scope.settings();
    let run = match shown.unit.as_str() {
        "us" => shown.clone(),
        _ => match with_real_durations(shown, real) {
            Some(RealRun::SameSteps(run)) => run,
            other => panic!("{file}\n{shown}\n{other:?}"),
        },
    };
    let steps = |trace: &Trace| -> Vec<String> {
        let steps = trace.steps.iter().map(|line| line.step.clone());
        steps.filter(|step| !step.starts_with("advance")).collect()
    };
    assert_eq!(steps(&run), steps(shown), "{file}");
    assert_eq!(run.scope.settings().clone().durations(), real.clone().durations(), "{file}");
    let broken = replay(&run).unwrap().broken;
    assert!(broken.iter().any(|(_, it)| Some(*it) == shown.breaks), "{file}\n{run}");
}

#[test]
#[ignore = "slow"]
fn each_counterexample_is_possible_and_no_margin_adds_one() {
    let (mut traces, mut in_microseconds, mut undecided) = (0, 0, Vec::new());
    for number in leasehold_test_size::seeds(16, 500) {
        let mut file = File::generate(number);
        let verdict = check(&file);
        let shown = verdict.violations().iter().filter(|it| !it.possible_only);
        for trace in shown.filter_map(|it| it.trace.as_ref()) {
            assert_is_possible(trace, &file);
            traces += 1;
            in_microseconds += usize::from(trace.unit == "us");
        }
        if verdict.status() == Status::NotChecked {
            undecided.push(number);
        }
        if verdict.status() == Status::Passes && !file.0.contains_key("clocks.margin") {
            file.0.insert("clocks.margin", "'1500ms'".to_owned());
            assert_ne!(check(&file).status(), Status::Fails, "{file}");
        }
    }
    println!("{traces} traces, {in_microseconds} in microseconds; not checked: {undecided:?}");
    assert!(in_microseconds > 0, "ticks have misled in no file");
}

fn waiting_work(fields: &[(&'static str, &str)]) -> File {
    let mut file = File::first_correct();
    let waits = [
        ("lifecycle.renewer", "['wait', 'extend']"),
        ("lifecycle.work_ends", "'on_failure'"),
        ("calls.work_during_renewal", "'waits'"),
        ("calls.late_reply", "'rejected'"),
        ("properties.allow", "['works_after_pause', 'holder_in_between']"),
    ];
    file.0.extend(waits.iter().chain(fields).map(|(field, value)| (*field, (*value).to_owned())));
    file
}

#[test]
fn an_error_that_only_ticks_allow_is_neither_a_failure_nor_a_pass() {
    // A grant is rejected after 7 s, so the first renewal begins within 9.5 s of a TTL of 10 s.
    let slow_grant = [("timeouts.acquire", "'7500ms'"), ("renew_every", "'2500ms'")];
    let verdict = check(&waiting_work(&[&slow_grant[..], &[("clocks.margin", "'3s'")]].concat()));
    assert_eq!(verdict.status(), Status::NotChecked);
    assert!(verdict.unchecked[0].contains("no run with their real sizes"), "{verdict:?}");
}

#[test]
fn an_impossible_trace_gives_way_to_a_longer_one() {
    // In ticks, the key expires before the first renewal. Really, that renewal has to be sent, and to be late.
    let file = waiting_work(&[
        ("calls.work_during_renewal", "'runs'"),
        ("timeouts.acquire", "'7500ms'"),
        ("timeouts.command", "'2s'"),
    ]);
    let verdict = check(&file);
    let error = verdict.violations().iter().find(|it| it.severity == Severity::Error).unwrap();
    let trace = error.trace.as_ref().unwrap();
    assert_eq!((error.property, trace.unit.as_str()), (Property::WorkExclusion, "us"));
    assert_is_possible(trace, &file);
}

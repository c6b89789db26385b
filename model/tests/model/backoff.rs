//! A renewer that tells an error from a refusal, step by step.

use leasehold_model::description::Description;
use leasehold_world::trace::Line;
use leasehold_world::{Property, Scope, Trace, replay};

const LOCK: &str = "library = 'redis-py'\nttl = '8s'\nrenew_every = '2s'\ncalls.on_disconnect = 'fail'\n[lifecycle]\n\
    work_ends = 'at_expiry'\non_failure = 'stop'\non_error = 'continue'\nbackoff = '100ms'\nmax_backoff = '300ms'\n";
const ANSWER: &str = "run c0 n0 #0; reply c0 n0 #0";
const ERROR: &str = "choose c0; send c0; reset c0 n0; run c0 n0 #0";

/// What these steps violate after a grant; `None` if they are not a run. A number lets milliseconds or ticks pass.
fn run(fields: &str, unit: &str, steps: &str) -> Option<Vec<Property>> {
    let description: Description = format!("{LOCK}{fields}").parse().unwrap();
    let mut settings = description.with_faults();
    settings.faults.resets = u8::MAX;
    let (settings, scale) =
        if unit == "us" { (settings, 1_000) } else { (description.mapping().apply(&settings), 1) };
    let line = |step: &str| {
        let time = step.parse().map(|time: i64| format!("advance n {0} c {0}", time * scale));
        Line { number: 0, step: time.unwrap_or(step.to_owned()), note: String::new() }
    };
    let steps = format!("start c0; {ANSWER}; {steps}").split("; ").map(line).collect();
    let trace = Trace {
        unit: unit.to_owned(),
        scope: Scope::new(settings).unwrap(),
        breaks: None,
        seed: None,
        steps,
    };
    Some(replay(&trace).ok()?.broken.into_iter().map(|(_, property)| property).collect())
}

#[test]
fn the_simulator_doubles_the_pause_up_to_the_longest_and_starts_over_after_a_success() {
    let three_errors = format!("2000; {ERROR}; 100; {ERROR}; 200; {ERROR}");
    let wakes_after =
        |pause| run("", "us", &format!("{three_errors}; {pause}; choose c0")).is_some();
    assert_eq!([299, 300, 301].map(wakes_after), [false, true, false]);
    let again =
        format!("{three_errors}; 300; choose c0; send c0; {ANSWER}; 2000; {ERROR}; 100; choose c0");
    assert!(run("", "us", &again).is_some());
}

#[test]
fn the_checker_has_every_pause_up_to_the_longest() {
    let wakes_after = |pause| run("", "ticks", &format!("1; {ERROR}; {pause}choose c0")).is_some();
    assert_eq!(["", "1; ", "1; 1; "].map(wakes_after), [true, true, false]);
}

#[test]
fn a_stop_during_the_pause_is_followed_by_a_renewal_unless_it_ends_the_pause() {
    let stop = format!("2000; {ERROR}; 50; stop c0; unlock c0; {ANSWER}");
    let renewal = format!("{stop}; 50; choose c0; send c0; {ANSWER}");
    assert!(run("", "us", &renewal).unwrap().contains(&Property::NoStrayMessage));
    assert_eq!(run("stop_ends_backoff = true", "us", &renewal), None);
    assert_eq!(
        run("stop_ends_backoff = true", "us", &format!("{stop}; quit c0")),
        Some(Vec::new())
    );
}

#[test]
fn only_a_refusal_stops_the_work() {
    assert!(
        run("", "us", &format!("2000; choose c0; send c0; 7000; {ANSWER}; abort c0")).is_some()
    );
    assert_eq!(run("", "us", &format!("2000; {ERROR}; abort c0")), None);
}

#[test]
fn a_renewer_waits_from_its_last_reply_and_ends_at_the_deadline() {
    let renews_after = |delay| {
        let turn = "2000; choose c0; clock c0; send c0";
        let steps = format!("{turn}; run c0 n0 #0; {delay}; reply c0 n0 #0; {turn}");
        run("renewer = ['wait', 'check_deadline', 'extend']", "us", &steps).is_some()
    };
    assert_eq!([5_000, 7_000].map(renews_after), [true, false]);
}

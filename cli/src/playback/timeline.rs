//! The steps of a run, as text and as JSON.

use std::time::Duration;

use leasehold_model::description::describe_clients;
use leasehold_protocol::{Extend, Transport};
use leasehold_sim::{Explanation, notes};
use leasehold_world::{LockFailure, Named, Property, Replay, Trace, counted, failure_of};
use serde_json::Value;

use super::findings::Findings;
use super::source::Run;
use crate::exit::print_line;
use crate::root_causes;

/// The settings in one line.
pub(crate) fn settings(trace: &Trace) -> String {
    let settings = trace.scope.settings();
    format!(
        "{}, {}, TTL {}; {}{}{}",
        counted(settings.nodes, "node"),
        counted(settings.roles.len(), "client"),
        if trace.unit == "ticks" {
            counted(settings.ttl, "tick")
        } else {
            format!("{:?}", Duration::from_micros(settings.ttl.unsigned_abs()))
        },
        describe_clients(&trace.scope),
        match trace.scope.config.extend() {
            Extend::Touch => "",
            Extend::TouchOrSet => "; a renewal may create the key",
        },
        match trace.scope.config.transport() {
            Transport::Fifo => "",
            Transport::Pooled => "; commands can overtake each other",
        },
    )
}

/// Prints the settings and the timeline.
pub(crate) fn print(run: &Run, trace: &Trace, replayed: &Replay, findings: &Findings) {
    let title = if run.is_file { String::new() } else { format!("{}: ", run.name.display()) };
    print_line(title + &settings(trace));
    let states = aligned_states(replayed);
    let state_width = states.iter().map(String::len).fold("state".len(), usize::max);
    let step_width = replayed.frames.len().to_string().len().max(5);
    let times = replayed.frames.iter().map(|frame| time(trace, frame.elapsed).len());
    let time_width = times.fold(time_unit(trace).len(), usize::max);
    let print_row = |step: &str, time: &str, state: &str, note: &str| {
        print_line(format!(
            "{step:>step_width$}  {time:>time_width$}  {state:<state_width$}  {note}"
        ));
    };
    print_row("step", time_unit(trace), "state", "what happens");
    // The trace has been replayed, so this cannot fail.
    let notes = notes(trace).unwrap_or_default();
    for (number, ((frame, state), note)) in
        (1..).zip(replayed.frames.iter().zip(&states).zip(&notes))
    {
        if note.is_idle && replayed.broken.iter().all(|(at, _)| *at != number) {
            // The time column of the next line shows how much time has passed.
            continue;
        }
        print_row(&number.to_string(), &time(trace, frame.elapsed), state, &note.text);
        for found in findings.in_step(number) {
            print_line(format!("{:>step_width$} {}", "***", found.named.failure.id()));
        }
    }
}

/// The heading of a column with [`time`].
pub(crate) fn time_unit(trace: &Trace) -> &'static str {
    if trace.unit == "ticks" { "ticks" } else { "seconds" }
}

/// A moment of the trace, as a number.
pub(crate) fn time(trace: &Trace, elapsed: i64) -> String {
    if trace.unit == "ticks" { elapsed.to_string() } else { format!("{:.6}", elapsed as f64 / 1e6) }
}

/// The state after each step, with a column for each node.
fn aligned_states(replayed: &Replay) -> Vec<String> {
    let states = replayed
        .frames
        .iter()
        .map(|frame| frame.state.split_once('|').unwrap_or((&frame.state, "")));
    let values = states.clone().flat_map(|(nodes, _)| nodes.split_whitespace());
    let width = values.map(str::len).max().unwrap_or(0);
    let aligned = |(nodes, holders): (&str, &str)| {
        let nodes: String =
            nodes.split_whitespace().map(|value| format!("{value:<width$} ")).collect();
        format!("{nodes}|{holders}")
    };
    states.map(aligned).collect()
}

pub(crate) fn json(trace: &Trace, replayed: &Replay, explained: &[Explanation]) -> Value {
    let frames = replayed.frames.iter().map(|frame| {
        serde_json::json!({
            "elapsed": frame.elapsed, "step": frame.line.step,
            "note": frame.line.note, "state": frame.state,
        })
    });
    let broken = |(at, property): &(usize, Property)| {
        let Named { failure, cause } = failure_of(*property, trace);
        serde_json::json!({
            "step": at, "verdict": property.verdict(),
            "failure": failure.id(), "cause": cause.map(LockFailure::id),
        })
    };
    serde_json::json!({
        "unit": trace.unit,
        "scope": trace.scope.settings(),
        "steps": frames.collect::<Vec<_>>(),
        "broken": replayed.broken.iter().map(broken).collect::<Vec<_>>(),
        "explained": root_causes::json(explained),
    })
}

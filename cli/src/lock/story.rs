//! The steps of a counterexample, as lines of text.

use leasehold_protocol::Micros;
use leasehold_sim::{Replayed, notes};
use leasehold_world::{Property, Trace, WorldTime, counted};

use crate::layout::{Stream, printable};

/// The numbered steps of a trace, with successive ticks on one line.
pub(crate) fn story(trace: &Trace) -> Vec<String> {
    const TICK: &str = "1 tick passes";
    let error = trace.scope.tasks().calls.error.as_deref().unwrap_or("lock already taken");
    let notes: Vec<String> = match (trace.unit == Micros::UNIT).then(|| notes(trace)) {
        Some(Ok(notes)) => notes.into_iter().map(|note| note.text).collect(),
        Some(Err(_)) | None => trace.steps.iter().map(|line| line.note.clone()).collect(),
    };
    let mut number = 1;
    let mut lines = Vec::new();
    for steps in notes.chunk_by(|a, b| a == TICK && b == TICK) {
        let note = match steps {
            [note] => note.replace("lock already taken", &printable(error)),
            ticks => format!("{} pass, one in each step", counted(ticks.len(), "tick")),
        };
        lines.push(format!("{number:>2}  {note}"));
        number += steps.len();
    }
    if trace.breaks == Some(Property::WorkExclusion) {
        lines.push("    The earlier lease has ended, but its work goes on.".to_owned());
    } else if trace.breaks == Some(Property::MajoritySuffices) {
        lines.push("    The lock was free, but the client has no valid lease.".to_owned());
    }
    lines
}

/// The run in lanes, for an indented block of a report.
pub(crate) fn lanes(trace: &Trace) -> String {
    // Logs of CI are read in narrow windows too.
    let width = Stream::Output.columns().unwrap_or(80) - 4;
    let lanes = Replayed::new(trace).and_then(|replayed| leasehold_draw::lanes(&replayed, width));
    lanes.unwrap_or_else(|_| story(trace)).join("\n")
}

//! The steps of a counterexample, as lines of text.

use leasehold_protocol::Micros;
use leasehold_sim::notes;
use leasehold_world::{Property, Trace, WorldTime, counted};

use crate::layout::printable;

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

/// The [`story`] in about `most` lines. If it is longer, it loses the replies after which a client only
/// goes on waiting, and then its beginning, apart from what a wrong clock or a crash does there.
pub(crate) fn short_story(trace: &Trace, most: usize) -> Vec<String> {
    let mut lines = story(trace);
    if lines.len() > most {
        lines.retain(|line| !line.contains(" receives ") || line.contains(';'));
    }
    if lines.len() > most {
        let end = lines.split_off(lines.len() + 1 - most);
        lines.retain(|line| line.contains("'s clock") || line.contains(" crashes "));
        lines.push("…".to_owned());
        lines.extend(end);
    }
    lines
}

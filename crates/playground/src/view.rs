//! Replays a trace for the page: its steps as sentences, and its diagram.

use leasehold_draw::{Annotations, space_time_with_rows};
use leasehold_sim::{Explanation, explain, root_cause, violation};
use leasehold_world::{Trace, replay};
use serde::Serialize;

use crate::Error;

/// A longer diagram would stall a phone.
const MAX_STEPS: usize = 2_000;

/// A replayed trace.
#[derive(Serialize)]
pub(crate) struct View {
    /// The trace as a file, with a comment on each step.
    text: String,
    /// The same without comments, for a link.
    bare: String,
    svg: String,
    /// The width and height of the diagram.
    size: (f64, f64),
    steps: Vec<ViewedStep>,
    /// The root cause of the violation, if one is known.
    cause: Option<String>,
}

#[derive(Serialize)]
struct ViewedStep {
    note: String,
    /// What each node stores afterwards, and who believes that it holds the lock.
    state: String,
    /// The properties that this step is the first to violate, and what that means.
    violates: Vec<(&'static str, &'static str)>,
    /// Its top and bottom in the diagram.
    row: (f64, f64),
}

/// Reads a trace, which may come from anybody's link.
pub(crate) fn parse(text: &str) -> Result<Trace, Error> {
    let trace: Trace = text.parse()?;
    if trace.steps.len() > MAX_STEPS {
        return Err(Error::new(format!(
            "the trace has {} steps, and the playground shows up to {MAX_STEPS}; use `leasehold replay`",
            trace.steps.len()
        )));
    }
    Ok(trace)
}

/// Replays `trace`. Its comments and the violation that it claims are not believed.
pub(crate) fn view(mut trace: Trace) -> Result<View, Error> {
    let replayed = replay(&trace)?;
    let explained = explain(&trace)?;
    let root = root_cause(&explained, &trace, &replayed);
    let last = trace.steps.len();
    trace.breaks = violation(&trace, &replayed)
        .filter(|(step, _)| *step == last)
        .map(|(_, property)| property);

    let cause = root.map(Explanation::sentence);
    let reasons = root.map(Explanation::reasons).unwrap_or_default();
    let annotations = Annotations { cause: cause.clone(), reasons };
    let diagram = space_time_with_rows(&trace, annotations)?;

    trace.steps.iter_mut().for_each(|line| line.note.clear());
    let bare = trace.to_string();
    trace.steps = replayed.frames.iter().map(|frame| frame.line.clone()).collect();
    let frames = replayed.frames.into_iter().zip(diagram.rows).zip(1..);
    let steps = frames.map(|((frame, row), number)| {
        let broken = replayed.broken.iter().filter(|(step, _)| *step == number);
        let violates = broken.map(|(_, it)| (it.name(), it.verdict())).collect();
        ViewedStep { note: frame.line.note, state: frame.state, violates, row }
    });
    let steps = steps.collect();
    Ok(View { text: trace.to_string(), bare, svg: diagram.svg, size: diagram.size, steps, cause })
}

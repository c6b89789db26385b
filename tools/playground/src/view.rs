//! Replays a trace for the page: its steps as sentences, and its diagram.

use leasehold_draw::{space_time, space_time_in_parts};
use leasehold_sim::Replayed;
use leasehold_world::{LockFailure, Trace};
use serde::Serialize;

use crate::Error;
use crate::outcome::Failure;

/// A longer diagram would stall a phone.
const MAX_STEPS: usize = 2_000;

/// A replayed trace.
#[derive(Serialize)]
pub(crate) struct View {
    /// The trace as a file, with a comment on each step.
    text: String,
    /// The same without comments, for a link.
    bare: String,
    /// The diagram as a file, with its heading and legend.
    picture: String,
    /// The diagram for the page.
    svg: String,
    /// A picture of each symbol, and its meaning.
    legend: Vec<(String, &'static str)>,
    /// The width and height of the diagram.
    size: (f64, f64),
    steps: Vec<ViewedStep>,
    failure: Option<Failure>,
}

#[derive(Serialize)]
struct ViewedStep {
    note: String,
    /// What each node stores afterwards, and who believes that it holds the lock.
    state: String,
    /// The identifier and the sentence of each failure that first happens here.
    failures: Vec<(&'static str, &'static str)>,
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
pub(crate) fn view(trace: &Trace) -> Result<View, Error> {
    let replayed = Replayed::new(trace)?;
    let diagram = space_time_in_parts(&replayed)?;
    let main = replayed.failures.first();

    let breaks = main.filter(|main| main.step == trace.steps.len()).map(|main| main.property);
    let mut file = Trace { breaks, ..replayed.with_notes() };
    let text = file.to_string();
    file.steps.iter_mut().for_each(|line| line.note.clear());

    let words = |failure: LockFailure| (failure.id(), failure.sentence());
    let frames = replayed.replay.frames.iter().zip(diagram.rows).zip(1..);
    let steps = frames.map(|((frame, row), number)| ViewedStep {
        note: frame.line.note.clone(),
        state: frame.state.clone(),
        failures: replayed.failures_in(number).map(words).collect(),
        row,
    });
    Ok(View {
        text,
        bare: file.to_string(),
        picture: space_time(&replayed)?,
        svg: diagram.svg,
        legend: diagram.legend,
        size: diagram.size,
        steps: steps.collect(),
        failure: main.map(|main| Failure::new(main.named)),
    })
}

//! Reduces a failing run to the few steps that matter.
//!
//! [`shrink`] removes steps, time, clients and nodes and simplifies the settings, as long as the
//! same property breaks for the same root cause (delta debugging). Every attempt is replayed from
//! the beginning, by the same rules as any other run. The result is an ordinary trace, which can be
//! stored and replayed.
//!
//! Shrinking is deterministic: the same trace always gives the same result.

mod attempt;
mod clock_skew;
mod root_cause;
mod schedule;
mod search;
mod sizes;
mod step_ref;
mod steps;
mod tidy;
mod times;

use leasehold_protocol::Span;
use leasehold_world::trace::Line;
use leasehold_world::{
    Property, Replay, ReplayError, Trace, TraceError, is_due_to_one_server, replay,
};

use crate::cause::Cause;
use crate::explain::Explanation;
use attempt::{Goal, ReadSteps, Unit, attempt};
use clock_skew::ClockSkew;
use schedule::Schedule;
use search::Search;
use sizes::Durations;
use step_ref::Lookup;

pub use search::{Pass, Progress};
pub use tidy::tidied;

/// A trace from which nothing can be removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shrunk {
    /// The trace, with notes about what each step does. Its last step is the failure.
    pub trace: Trace,
    /// The property that it breaks.
    pub property: Property,
    /// The explanation of the "lock already taken" error or the lost lease reported in the last
    /// step; `None` if the last step reports neither.
    pub explanation: Option<Explanation>,
    /// The size of the original trace.
    pub before: TraceSize,
    /// The size of this trace.
    pub after: TraceSize,
    pub attempts: u64,
    /// False if the caller stopped the search.
    pub finished: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceSize {
    pub steps: usize,
    pub clients: usize,
    pub nodes: u8,
    /// The time that passes on the first client's clock after the first step that is not an advance
    /// of time, in the unit of the trace.
    pub elapsed: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShrinkError {
    /// The trace cannot be replayed.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The trace breaks no property.
    #[error(
        "{}its {steps} steps break no property, and only a failing run can be shrunk; \
         `leasehold sim` and `leasehold check` find failing runs", at(*.line)
    )]
    BreaksNothing {
        steps: usize,
        /// The line of the last step; 0 if the trace was not read from a file.
        line: usize,
    },
    /// The trace doesn't break the property named in its header.
    #[error(
        "{}the steps up to here {}, not \"{}\" as the header says; if a step was changed or \
         removed, put it back, or remove the line \"breaks {}\"",
        at(*.line), broken_instead(*.found), .named.name(), .named.name()
    )]
    BreaksOther {
        /// The property named in the header.
        named: Property,
        /// The first property that breaks, if any.
        found: Option<Property>,
        /// The line of the last step; 0 if the trace was not read from a file.
        line: usize,
    },
    /// The result doesn't show the same failure. This is a bug.
    #[error(
        "the shortened schedule does not break \"{}\" in its last step for the same cause; this is \
         a bug, keep the original trace",
        .0.name()
    )]
    NotTheSame(Property),
    /// The result cannot be parsed. This is a bug.
    #[error(
        "the shortened schedule cannot be parsed ({0}); this is a bug, keep the original trace"
    )]
    Unreadable(TraceError),
}

/// Reduces `trace` to a schedule that breaks the same property for the same root cause, and from
/// which nothing can be removed.
///
/// The property is the one named in the trace, or else the first that breaks. Each round removes
/// steps (in chunks, then one by one), then time, then clients and nodes, and then simplifies the
/// settings. It ends when a round changes nothing. Steps that are no longer possible in an attempt
/// are skipped.
///
/// `progress` is called before every attempt. If it returns false, the result is the smallest
/// schedule so far, and [`finished`](Shrunk::finished) is false.
///
/// # Errors
/// The trace cannot be replayed, breaks no property, or doesn't break the property it names.
pub fn shrink(
    trace: &Trace,
    progress: &mut dyn FnMut(&Progress) -> bool,
) -> Result<Shrunk, ShrinkError> {
    shrink_with(trace, Durations::Simplified, 1, progress)
}

/// Like [`shrink`], but the TTL, the renewal interval and the timeouts stay as a user has set them.
/// So does the number of nodes, if the failure needs a fault at one of them.
///
/// # Errors
/// Those of [`shrink`].
pub fn shrink_keeping_durations(
    trace: &Trace,
    progress: &mut dyn FnMut(&Progress) -> bool,
) -> Result<Shrunk, ShrinkError> {
    let smallest = shrink_with(trace, Durations::Kept, 1, progress)?;
    let nodes = trace.scope.config.nodes();
    if smallest.after.nodes == nodes {
        return Ok(smallest);
    }
    if is_due_to_one_server(&smallest.trace) || is_due_to_jump(&smallest)? {
        return shrink_with(trace, Durations::Kept, nodes, progress);
    }
    Ok(smallest)
}

/// Whether the clock of one server causes the failure by a jump. A drift is that of all servers.
fn is_due_to_jump(Shrunk { trace, property, .. }: &Shrunk) -> Result<bool, ReplayError> {
    let steps = attempt::read_steps(trace, *property)?.steps;
    let skew = ClockSkew::of(&Schedule { scope: trace.scope.clone(), steps }, Durations::Kept);
    Ok(skew.has_jump() && root_cause::blames_clock(trace, *property))
}

fn shrink_with(
    trace: &Trace,
    durations: Durations,
    fewest_nodes: u8,
    progress: &mut dyn FnMut(&Progress) -> bool,
) -> Result<Shrunk, ShrinkError> {
    let replayed = replay(trace)?;
    let property = broken_property(trace, &replayed)?;
    let unit = Unit::of(trace)?;
    let like = Trace { breaks: Some(property), steps: Vec::new(), ..trace.clone() };
    let (whole, cause) = failing(trace, property, unit, &like)?;
    let goal = Goal {
        property,
        fewest_nodes,
        needs_report: cause.is_some(),
        clock_skew: ClockSkew::of(&whole, durations),
        needs_renewer: property == Property::WorkExclusion && trace.scope.renews(),
        rules_out_jump: root_cause::has_suspension(trace)?
            && !root_cause::blames_clock(trace, property),
    };
    let mut search = Search::new(whole, unit, (goal, cause), &like, progress);
    search.run(durations);
    let attempts = search.attempts();
    let finished = search.finished();
    let smallest = search.into_smallest();
    let retaken = attempt(&smallest, unit, goal, Lookup::Verbatim);
    let (smallest, explanation) = described(smallest.trace(unit, &like), property)?;
    let all = retaken.is_some_and(|taken| taken.steps.len() == smallest.steps.len());
    if !all || explanation.as_ref().map(|it| it.cause) != cause {
        return Err(ShrinkError::NotTheSame(property));
    }
    Ok(Shrunk {
        before: extent(trace),
        after: extent(&smallest),
        trace: smallest,
        property,
        explanation,
        attempts,
        finished,
    })
}

/// Returns the property that must stay broken.
fn broken_property(trace: &Trace, replayed: &Replay) -> Result<Property, ShrinkError> {
    let found = replayed.broken.first().map(|(_, property)| *property);
    let line = trace.steps.last().map_or(0, |line| line.number);
    match trace.breaks {
        Some(named) if replayed.broken.iter().any(|(_, property)| *property == named) => Ok(named),
        Some(named) => Err(ShrinkError::BreaksOther { named, found, line }),
        None => found.ok_or(ShrinkError::BreaksNothing { steps: trace.steps.len(), line }),
    }
}

/// Returns the steps up to the failure, and its root cause. The failure is the first step in which
/// the property is broken and a client reports "lock already taken" or a lost lease, because a
/// trace may break its property earlier. If there is no such step, it is the first that breaks the
/// property.
fn failing(
    trace: &Trace,
    property: Property,
    unit: Unit,
    like: &Trace,
) -> Result<(Schedule, Option<Cause>), ShrinkError> {
    let ReadSteps { steps, first, first_reported } = attempt::read_steps(trace, property)?;
    let mut whole = Schedule { scope: trace.scope.clone(), steps };
    if let Some(count) = first_reported {
        let steps = whole.steps[..count].to_vec();
        let reporting = Schedule { scope: trace.scope.clone(), steps };
        if let Some(explained) = root_cause::reported_last(&reporting.trace(unit, like))? {
            return Ok((reporting, Some(explained.cause)));
        }
    }
    whole.steps.truncate(first.unwrap_or(usize::MAX));
    Ok((whole, None))
}

/// The position in the file, if there is one.
fn at(line: usize) -> String {
    if line == 0 { String::new() } else { format!("line {line}: ") }
}

fn broken_instead(found: Option<Property>) -> String {
    found.map_or("break nothing".to_owned(), |property| format!("break \"{}\"", property.name()))
}

/// Adds the notes to a trace, and explains the report in its last step. Checks that the trace still
/// breaks `property` and can be parsed.
fn described(
    trace: Trace,
    property: Property,
) -> Result<(Trace, Option<Explanation>), ShrinkError> {
    let replayed = replay(&trace)?;
    if !replayed.broken.iter().any(|(_, broken)| *broken == property) {
        return Err(ShrinkError::NotTheSame(property));
    }
    let steps = replayed.frames.into_iter().map(|frame| frame.line).collect();
    let described = Trace { steps, ..trace };
    let read: Trace = described.to_string().parse().map_err(ShrinkError::Unreadable)?;
    if read.to_string() != described.to_string() {
        return Err(ShrinkError::NotTheSame(property));
    }
    let explanation = root_cause::reported_last(&read)?;
    Ok((described, explanation))
}

fn extent(trace: &Trace) -> TraceSize {
    let is_time = |line: &&Line| line.step.starts_with("advance");
    let on_first_client = |line: &Line| {
        let words = line.step.split_whitespace();
        words.skip_while(|word| *word != "c").nth(1).and_then(|by| by.parse::<Span>().ok())
    };
    let acting = trace.steps.iter().skip_while(is_time);
    TraceSize {
        steps: trace.steps.len(),
        clients: trace.scope.clients(),
        nodes: trace.scope.config.nodes(),
        elapsed: acting.filter(is_time).filter_map(on_first_client).sum(),
    }
}

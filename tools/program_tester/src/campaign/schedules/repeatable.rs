//! Decides from the runs of a single copy whether the user's checks could show a race at all.

use crate::Harness;
use crate::inference::baseline::solo;
use crate::log::Log;
use crate::oracles::once::{once_matches, printed_twice};
use crate::results::Refusal;

/// Why the user's checks cannot tell anything, judging by the `first` and `last` undisturbed run and the `serial` run.
/// If the data is not reset, the first run may do the work, and later copies find it done and pass any check. Where
/// these runs do not show that, the control does.
pub(super) fn refusal(harness: &Harness, first: &Log, last: &Log, serial: &Log) -> Option<Refusal> {
    let has_match = |log| !once_matches(harness, solo(log)).is_empty();
    if has_match(first) && !(has_match(last) && has_match(serial)) {
        Some(Refusal::WorkDone("print nothing that matches --once"))
    } else if (first.passed_before, last.passed_before) == (Some(false), Some(true)) {
        Some(Refusal::WorkDone("pass --verify before they start"))
    } else if harness.once.is_some() && once_matches(harness, &serial.entries).is_empty() {
        Some(Refusal::NoMatch)
    } else {
        repeated_alone(harness, [first, last, serial])
    }
}

/// Refuses the test if a single copy prints a text of `--once` twice, as a logger with two handlers does. A repetition
/// would then not show that two copies have done the work.
pub(super) fn repeated_alone<'a>(
    harness: &Harness,
    logs: impl IntoIterator<Item = &'a Log>,
) -> Option<Refusal> {
    logs.into_iter().find_map(|log| printed_twice(harness, solo(log))).map(Refusal::RepeatedAlone)
}

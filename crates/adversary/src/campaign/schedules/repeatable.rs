//! Whether the user's checks can tell anything, by the runs of a single copy.

use crate::Harness;
use crate::inference::baseline::solo;
use crate::log::Log;
use crate::oracles::once::{once_matches, printed_twice};
use crate::verdict::Refusal;

/// `later` are the second undisturbed run and the serial run of the same command. Copies that all find their work done
/// pass any check. Where these runs do not show that, the control does.
pub(super) fn refusal(harness: &Harness, first: &Log, later: [&Log; 2]) -> Option<Refusal> {
    let has_match = |log| !once_matches(harness, solo(log)).is_empty();
    if has_match(first) && !later.into_iter().all(has_match) {
        Some(Refusal::WorkDone("print nothing that matches --once"))
    } else if (first.passed_before, later[0].passed_before) == (Some(false), Some(true)) {
        Some(Refusal::WorkDone("pass --verify before they start"))
    } else if harness.once.is_some() && once_matches(harness, &later[1].entries).is_empty() {
        Some(Refusal::NoMatch)
    } else {
        repetition(harness, [first, later[0], later[1]])
    }
}

/// A line that one copy repeats by itself, as through two handlers of a logger, does not show that two have worked.
pub(super) fn repetition<'a>(
    harness: &Harness,
    logs: impl IntoIterator<Item = &'a Log>,
) -> Option<Refusal> {
    logs.into_iter().find_map(|log| printed_twice(harness, solo(log))).map(Refusal::RepeatedAlone)
}

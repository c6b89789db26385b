//! No text that matches the user's `--once` is printed twice in a run.
//!
//! - **Violated** if two lines have the same matching text, whoever has printed them, and the run counts as
//!   [`Basis::Schedule`] describes.
//! - **Held** if there are matches, and all differ.
//! - **Unknown** if nothing matches.

use std::collections::BTreeSet;

use regex::Regex;

use super::race_remedy::race_remedy;
use super::void::Void;
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::log::Entry;
use crate::log::quoting::shortened;
use crate::results::Outcome;
use crate::{Harness, Hazard};

pub(super) struct Once;

impl Oracle for Once {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RanTwice]
    }

    /// Reports a text of `--once` that was printed twice, by whichever copies: the work that it stands for was done
    /// twice.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let log = interleaving.run.log;
        let text = printed_twice(&interleaving.run.profile.harness, &log.entries)?;
        Some(
            Violation::new(Hazard::RanTwice, log.until, "", text)
                .on(Basis::Schedule)
                .advising(race_remedy(interleaving)),
        )
    }

    /// A run in which nothing matches `--once` proves nothing, since no copy may have done the work at all.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let is_silent = once_matches(&run.profile.harness, &run.log.entries).is_empty();
        is_silent.then(|| Outcome::not_checked(Void::NoMatch.reason(), Void::NoMatch.hint()))
    }
}

/// A sentence about the first text that matches `--once` and is printed a second time, if there is one.
pub(crate) fn printed_twice(harness: &Harness, entries: &[Entry]) -> Option<String> {
    let mut printed = BTreeSet::new();
    let twice = once_matches(harness, entries).into_iter().find(|text| !printed.insert(*text))?;
    Some(format!("\"{}\" was printed twice", shortened(twice)))
}

/// The texts in the output that match `--once`. A line of JSON may repeat its message, so a text counts only once for
/// each line.
pub(crate) fn once_matches<'a>(harness: &Harness, entries: &'a [Entry]) -> Vec<&'a str> {
    let Some(Ok(regex)) = harness.once.as_deref().map(Regex::new) else { return Vec::new() };
    let lines = entries.iter().filter_map(|entry| entry.event.line());
    let texts = lines.flat_map(|line| {
        regex.find_iter(line).map(|found| found.as_str()).collect::<BTreeSet<_>>()
    });
    texts.filter(|text| !text.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use crate::Hazard;
    use crate::oracles::test_case::Case;

    #[test]
    fn only_the_matching_text_is_compared() {
        let mut case = Case::with_hold(Hazard::RanTwice);
        case.profile.harness.once = Some(r"paid \d+".to_owned());
        let run =
            |one, other| format!("0 hold, 1 b print {one}, 2 unhold, 3 print {other}, 4 verify 0");
        case.violated(&run("9:01 paid 7", "9:02 paid 7"), "\"paid 7\" was printed twice");
        case.held(&run("paid 7 (paid 7)", "paid 8"));
        case.unknown(&run("busy", "busy"), "nothing matched");
    }
}

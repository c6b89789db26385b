//! The user's `--verify` succeeds after every schedule.
//!
//! - **Violated** if it fails after a run that counts as [`Basis::Schedule`] describes. If the hold is meant to outlast
//!   the waiters' patience, a waiter must also have used the data without the lock, or have broken the lock: a check
//!   may rightly miss the work of one that gave up.
//! - **Held** if it succeeds.

use super::race_remedy::race_remedy;
use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::interleaving::Interleaving;
use crate::log::quoting::masked;
use crate::log::{Log, Until, Verified};

pub(super) struct Verify;

impl Oracle for Verify {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::VerifyFailed]
    }

    /// Reports a failed `--verify`. If the schedule delays the lock's owner until the waiters give up, the check may
    /// rightly miss their work. The failure then counts only if a waiter has gone on without the lock, or has broken
    /// it.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let text = failure(interleaving.run.log)?;
        let has_gone_on = interleaving.has_ignored_denial() || interleaving.has_broken_lock();
        (has_gone_on || !interleaving.is_held_until(Until::WaitersGiveUp)).then(|| {
            Violation::new(Hazard::VerifyFailed, interleaving.run.log.until, "", text)
                .on(Basis::Schedule)
                .advising(race_remedy(interleaving))
        })
    }
}

/// If `--verify` has failed after this run: its last lines without secrets, or else its exit code.
pub(crate) fn failure(log: &Log) -> Option<String> {
    let Verified { code, output } = log.verified.as_ref().filter(|it| it.code != 0)?;
    let said = Vec::from_iter(output.iter().map(|line| format!("{:.200}", masked(line).trim())));
    Some(match &said[..] {
        [] => format!("--verify ended with exit code {code}"),
        _ => format!("--verify said: {}", said.join(" / ")),
    })
}

#[cfg(test)]
mod tests {
    use crate::Hazard;
    use crate::oracles::test_case::Case;

    #[test]
    fn the_check_decides_unless_the_schedule_is_void() {
        let case = Case::with_hold(Hazard::VerifyFailed);
        let run = "0 acquire, 1 hold, 2 b acquire";
        case.violated(&format!("{run}, 3 unhold, 4 release, 5 verify 1"), "exit code 1");
        case.held(&format!("{run}, 3 unhold, 4 release, 5 verify 0"));
        case.unknown(&format!("{run}, 3 unhold"), "did not end");
        for code in [0, 1] {
            case.unknown(
                &format!("{run}, 2100 unhold, 2101 release, 2102 verify {code}"),
                "outlasted the lease",
            );
            case.unknown(&format!("{run}, 3 hang_up, 4 unhold, 5 verify {code}"), "timeout");
            case.unknown(&format!("{run}, 3 exit 1, 4 unhold, 5 verify {code}"), "timeout");
        }
        case.unknown("0 acquire, 1 b acquire, 2 verify 0", "not reached");
        case.violated("0 acquire, 1 b acquire, 2 verify 1", "");
    }

    #[test]
    fn a_long_hold_convicts_only_a_waiter_that_goes_on() {
        let case = Case::with_hold(Hazard::VerifyFailed);
        let run = |waiter| {
            format!(
                "0 acquire, 1 hold long, 2 b acquire, {waiter}, 10 unhold, 11 release, 20 verify 1"
            )
        };
        case.violated(&run("3 b read n, 4 b write n"), "");
        case.violated(&run("3 b update n"), "");
        case.violated(&run("3 b del, 4 b acquire"), "");
        case.held(&run("3 b cleanup"));
        case.held(&run("3 b read n, 4 b write audit"));
        case.held(&run("12 b acquire, 13 b read n, 14 b write n"));
    }

    /// The moments on the screen, for a run in which the leader is held between `before` and `after`.
    fn shown(before: &str, other: &str, after: &str) -> Vec<String> {
        let run = format!(
            "{before}, 1 hold, {other}, 3 unhold, 4 acquire, {after}, 8 release, 9 verify 1"
        );
        let timeline = Case::with_hold(Hazard::VerifyFailed).timeline(&run);
        timeline.moments.iter().filter(|it| !it.is_minor).map(|it| it.sentence()).collect()
    }

    #[test]
    fn only_a_read_of_the_very_data_is_stale() {
        for (read, written, is_stale) in [
            ("task:1", "task:1", true),
            ("task:1", "task:2", false),
            ("h.1", "h.1", true),
            ("h.1", "h.2", false),
            ("h", "h.2", true),
            ("h.1", "h", true),
        ] {
            let lines =
                shown(&format!("0 read {read}"), &format!("2 b write {written}"), "5 write x");
            assert_eq!(
                lines.iter().any(|it| it.contains("STALE")),
                is_stale,
                "{read}, {written}: {lines:?}"
            );
        }
    }

    #[test]
    fn the_tries_of_a_waiter_leave_room_for_the_data() {
        let tries = "2 b acquire, 2 b cleanup, ".repeat(20);
        let run = format!(
            "0 acquire, 1 hold, 2 b read n, {tries}3 unhold, 4 write n, 5 release, 6 b acquire, 7 b write n, 8 b release, 9 verify 1"
        );
        let moments = Case::with_hold(Hazard::VerifyFailed).timeline(&run).moments;
        let count =
            |word| moments.iter().filter(|it| !it.is_minor && it.text.contains(word)).count();
        assert_eq!(
            ["tries to", "acquires", "releases", " n"].map(count),
            [1, 2, 2, 3],
            "{moments:#?}"
        );
    }

    #[test]
    fn a_long_story_keeps_its_lock_and_its_lost_update() {
        let noise = |start: &str| {
            String::from_iter(('a'..='z').map(|key| format!("{start} write {key}{key}, ")))
        };
        let lines = shown(
            "0 write session, 0 read balance",
            &format!("2 b write session, {}2 b write balance", noise("2 b")),
            &format!("{}5 write balance", noise("5")),
        );
        let count = |word| lines.iter().filter(|line| line.contains(word)).count();
        assert_eq!(
            ["balance", "acquires", "releases", "session"].map(count),
            [3, 1, 1, 0],
            "{lines:#?}"
        );
        assert_eq!(lines.len(), 15);
    }
}

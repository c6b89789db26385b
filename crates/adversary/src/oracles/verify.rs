//! The user's `--verify` succeeds after every schedule.
//!
//! - **Violated** if it fails after a schedule that is not void. If the hold has outlasted a waiter's patience, that
//!   waiter must also have gone on without the lock: a check may rightly miss the work of one that gave up.
//! - **Held** if it succeeds.

use super::race_remedy::race_remedy;
use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::interleaving::Interleaving;
use crate::log::Verified;
use crate::secrets::masked;

pub(super) struct Verify;

impl Oracle for Verify {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::VerifyFailed]
    }

    fn race(&self, turns: &Interleaving<'_>) -> Option<Violation> {
        let log = turns.run.log;
        let Verified { code, output } =
            log.verified.as_ref().filter(|verified| verified.code != 0)?;
        if turns.schedule.outlasts_waiter && !turns.has_ignored_denial() {
            return None;
        }
        let said: Vec<String> =
            output.iter().map(|line| format!("{:.200}", masked(line).trim())).collect();
        let text = match &said[..] {
            [] => format!("--verify ended with exit code {code}"),
            _ => format!("--verify said: {}", said.join(" / ")),
        };
        Some(
            Violation::new(Hazard::VerifyFailed, log.until, "", text)
                .on(Basis::Schedule)
                .advising(race_remedy(turns)),
        )
    }
}

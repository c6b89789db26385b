//! The clean-up of a failed try does not delete the lease of a later one.
//!
//! - **Violated** if a delayed request has deleted the key that gave a later try its majority.
//! - **Held** if a try has failed, and its clean-up has left the next lease alone, or there was none.

use leasehold_history::words::duration;

use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Anomaly;
use crate::{Hazard, Role};

pub(super) struct LateCleanup;

impl Oracle for LateCleanup {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::DeletedByLateCleanup]
    }

    /// Reports the clean-up of a failed try that has run so late that it has deleted the key of the next try, as it
    /// does if both tries use the same token. The program then believes in a lease that a majority no longer keeps.
    ///
    /// A late release without a token does the same to the next job. But no try has failed, and a new token would not
    /// help, so it gets the name whose remedy is to compare one.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let cleanup =
            copy.requests.iter().find(|executed| executed.anomaly == Some(Anomaly::UndidLease));
        Vec::from_iter(cleanup.map(|cleanup| {
            let late = duration(cleanup.at - cleanup.request.arrived);
            let is_blind_release = cleanup.role == Role::Release && cleanup.request.token.is_none();
            if is_blind_release && !run.play.asks_for(Hazard::DeletedByLateCleanup) {
                let text =
                    format!("a release that was {late} late deleted the key of the next job");
                return Violation::at_request(Hazard::DeletedByAnothersRelease, cleanup, text)
                    .on(Basis::Requests);
            }
            let text = format!("a clean-up that was {late} late deleted the key of the next try");
            Violation::at_request(Hazard::DeletedByLateCleanup, cleanup, text).on(Basis::Requests)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_late_cleanup_must_spare_the_next_lease() {
        let case = Case::new(Hazard::DeletedByLateCleanup);
        let retry = "0 reset acquire#1, 10 late cleanup#1, 200 acquire";
        case.violated(&format!("{retry}, 230 cleanup sent=10"), "220ms late");
        case.held(&format!("{retry}, 230 cleanup sent=10 futile"));
        case.missed(&format!("{retry}, 230 stall"));
    }

    #[test]
    fn a_late_release_without_a_token_is_no_cleanup() {
        let case = Case::new(Hazard::DeletedByAnothersRelease);
        let next_job = "0 acquire, 100..900 work, 1000 overdue release#1, 2100 acquire";
        case.violated(&format!("{next_job}, 2200 del sent=1000 token=none"), "1.2s late");
        // A token that all jobs share is the mistake of `deleted_by_late_cleanup`.
        case.held(&format!("{next_job}, 2200 release sent=1000"));
    }
}

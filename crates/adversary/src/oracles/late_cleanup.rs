//! The clean-up of a failed try does not delete the lease of a later one.
//!
//! - **Violated** if a delayed request has deleted the key that gave a later try its majority.
//! - **Held** if a try has failed, and its clean-up has left the next lease alone, or there was none.

use leasehold_history::words::duration;

use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::Run;
use crate::analysis::ledger::Anomaly;

pub(super) struct LateCleanup;

impl Oracle for LateCleanup {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::DeletedByLateCleanup]
    }

    /// Reports the clean-up of a failed try that has run so late that it has deleted the key of the next try, as it
    /// does if both tries use the same token. The program then believes in a lease that a majority no longer keeps.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let cleanup =
            copy.requests.iter().find(|executed| executed.anomaly == Some(Anomaly::UndidLease));
        Vec::from_iter(cleanup.map(|cleanup| {
            let late = duration(cleanup.at - cleanup.request.arrived);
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
}

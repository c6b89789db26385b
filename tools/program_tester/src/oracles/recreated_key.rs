//! A renewal does not create a key that is gone. Somebody else may have had the lock in between.
//!
//! - **Violated** if a renewal has found no key, and has left one.
//! - **Held** if the server has lost the key before a renewal, and that has stored none.
//! - **Unknown** if no renewal was seen.

use super::requirements::{Aim, Program};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::{Hazard, Role, Step};

pub(super) struct RecreatedKey;

impl Oracle for RecreatedKey {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RenewalRecreatesKey]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews()
    }

    /// Reports a renewal that has found no key and has created one, as a plain `SET` does. Another client may have held
    /// the lock in between, and the program would never notice. A renewal after its own release has an anomaly, and is
    /// left to `stray_renewal`.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        // While a majority has the key, nobody else can have had the lock.
        let has_kept_majority =
            run.play.is_cell && run.play.plan.steps.iter().any(Step::is_at_one_node);
        let Some(copy) = run.alone().filter(|_| !has_kept_majority) else { return Vec::new() };
        let renewal = copy.requests.iter().find(|executed| {
            let has_created_key =
                executed.request.before.is_none() && executed.request.after.is_some();
            (executed.role, executed.anomaly) == (Role::Renew, None) && has_created_key
        });
        let text = "a renewal created the missing key";
        Vec::from_iter(
            renewal.map(|it| Violation::at_request(Hazard::RenewalRecreatesKey, it, text)),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_renewal_must_leave_a_lost_key_alone() {
        let case = Case::new(Hazard::RenewalRecreatesKey);
        case.violated("0 acquire, 500 amnesia renew#1, 500 set", "created the missing key");
        case.held("0 acquire, 500 amnesia renew#1, 500 renew");
        Case::silent(Hazard::RenewalRecreatesKey).unknown("0 acquire", "no renewal was seen");
    }
}

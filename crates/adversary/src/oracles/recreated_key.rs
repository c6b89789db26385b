//! A renewal does not create a key that is gone. Somebody else may have had the lock in between.
//!
//! - **Violated** if a renewal has found no key, and has left one.
//! - **Held** if the server has lost the key before a renewal, and that has stored none.
//! - **Unknown** if no renewal was seen.

use super::requirements::{Aim, Program};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::{Hazard, Role};

pub(super) struct RecreatedKey;

impl Oracle for RecreatedKey {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RenewalRecreatesKey]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews()
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        // `stray_renewal` judges those after a release.
        let mut renewals =
            copy.requests.iter().filter(|ran| (ran.role, ran.anomaly) == (Role::Renew, None));
        let renewal =
            renewals.find(|ran| ran.request.before.is_none() && ran.request.after.is_some());
        let text = "a renewal created the missing key";
        Vec::from_iter(
            renewal.map(|ran| Violation::at_request(Hazard::RenewalRecreatesKey, ran, text)),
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

//! The list `found` of a description: the errors that `init` has seen in the real program.

use leasehold_failures::former;
use leasehold_world::{LockFailure, Named, Property};

use super::Description;
use super::fields::{Field, Result};

pub(super) fn read(list: &Field<'_>) -> Result<Vec<LockFailure>> {
    let failure = |item: &Field<'_>| {
        let named = item.as_str().and_then(|name| former::FAILURES.find(name, LockFailure::named));
        named.ok_or_else(|| item.invalid("is no failure; `leasehold explain` lists their names"))
    };
    list.items()?.iter().flatten().map(failure).collect()
}

/// Whether some values of the fields give a lock this failure of a program, so that `check` can show it.
pub(super) fn can_be_stated(failure: LockFailure) -> bool {
    let is_of = |property: Property| property.failures().contains(&failure);
    // In the model, only a failed try leaves a key behind. In a program, so can a path that skips the release.
    let is_searched =
        failure != LockFailure::KeyLeft && Description::DECIDES.into_iter().any(is_of);
    // `check` reports work after a refused renewal as `works_after_expiry`.
    let is_late_work = failure == LockFailure::WorksAfterRefusedRenewal;
    is_searched || is_late_work || Named::CAUSES.contains(&failure)
}

impl Description {
    /// The errors in `found` that no search can show, unless the file allows them.
    pub fn known_errors(&self) -> Vec<LockFailure> {
        let policy = &self.policy;
        if policy.allowed_cautions.contains(&"found_in_the_program") {
            return Vec::new();
        }
        let is_known_error = |failure: &LockFailure| {
            !can_be_stated(*failure) && !policy.allowed_by_name.contains(failure)
        };
        self.found.iter().copied().filter(is_known_error).collect()
    }
}

//! All instances of a program lock the same key.
//!
//! - **Violated** if two copies have locked different keys, and no two successive undisturbed runs had a key in common.
//! - **Held** if one copy has kept the other out, or if copies cannot meet and a key recurs. That needs no further run.
//! - **Unknown** if each run has other keys, and two copies cannot meet.

use leasehold_history::Severity;
use leasehold_history::words::list;

use super::requirements::{Aim, Program, checkable};
use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::Run;
use crate::profile::Exclusion;
use crate::results::Outcome;

pub(super) struct KeyPerInstance;

impl Oracle for KeyPerInstance {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::KeyPerInstance]
    }

    /// Decides whether two copies must be run to see if they lock the same key. The hazard is clean without that run if
    /// one copy has kept the other out. If copies cannot run together, it is clean if a key has recurred between
    /// undisturbed runs, and otherwise not checked.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        match program.lock.exclusion {
            Exclusion::OwnKeys | Exclusion::Untried => checkable(),
            Exclusion::Apart(reason) if program.lock.has_fresh_keys => {
                Err(Outcome::without_copies(reason))
            }
            Exclusion::Apart(_) | Exclusion::Excluded => Err(Outcome::clean()),
        }
    }

    /// Reports two copies that have locked different keys, if the keys also differ from run to run. Such a key, for
    /// example one with a random ID, keeps no other instance out.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(run.own_keys().map(|(first, second)| {
            let keys = list([first.clone(), second.key.clone()], 2);
            let text = format!("two copies locked {keys}, and each run has other keys");
            let violation = Violation::new(Hazard::KeyPerInstance, second.from, &second.key, text);
            // Tests choose random keys on purpose, so that they do not disturb each other.
            let severity =
                if run.profile.is_suite { Severity::Warning } else { violation.severity };
            Violation { severity, ..violation }.on(Basis::Requests)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn copies_must_lock_the_same_key() {
        let mut case = Case::new(Hazard::KeyPerInstance);
        case.profile.locks[0].has_fresh_keys = true;
        case.profile.locks[0].exclusion = Exclusion::OwnKeys;
        case.violated("0 acquire key=job:17, 10 b acquire key=job:18", "job:17, job:18");
        case.held("0 acquire key=job:17, 5 release key=job:17, 10 b acquire key=job:17");
        case.profile.locks[0].exclusion = Exclusion::Apart(crate::profile::Apart::TakeTurns);
        case.unknown("0 acquire", "the runs take turns");
    }
}

//! A lock's key always has a TTL, so that a crash does not block it for ever.
//!
//! - **Violated** if a renewal removes the TTL, or if the program has ended and a key without one stays.
//! - **Held** if the program was killed right after its grant, and the key had a TTL.

use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::log::{Effect, End, NEVER};
use crate::{Hazard, Role};

pub(super) struct NoTtl;

impl Oracle for NoTtl {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NoTtl]
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let found = removed_ttl(copy).or_else(|| {
            let key =
                copy.ledger.key_without_ttl().filter(|_| matches!(run.log.end, End::Exited(_)))?;
            Some(Violation::new(Hazard::NoTtl, run.log.until, key, "its key stays without a TTL"))
        });
        Vec::from_iter(found.map(|violation| violation.on(Basis::Requests)))
    }
}

fn removed_ttl(copy: &Activity<'_>) -> Option<Violation> {
    let renewal = copy.requests.iter().find(|ran| {
        (ran.role, ran.anomaly, ran.request.effect()) == (Role::Renew, None, Effect::Renewed)
            && ran.request.after.as_ref().is_some_and(|after| after.expires == NEVER)
    })?;
    Some(Violation::at_request(Hazard::NoTtl, renewal, "a renewal removed the TTL"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_key_must_have_a_ttl_from_its_grant_on() {
        let case = Case::new(Hazard::NoTtl);
        case.violated("0 kill acquire#1, 0 acquire ttl=none, 10 exit", "stays without a TTL");
        case.violated("0 acquire, 500 set ttl=none", "removed the TTL");
        case.held("0 kill acquire#1, 0 acquire, 10 exit");
        case.missed("0 kill acquire#1, 0 acquire futile, 10 exit");
    }
}

//! A lock's key always has a TTL, so that a crash does not block it for ever.
//!
//! - **Violated** if a renewal removes the TTL, or if the program has ended and a key without one stays.
//!   For an opaque lock: if another copy tries in vain after a crash, and nothing at the servers can expire.
//! - **Held** if the program was killed right after its grant and the key had a TTL, or if another copy took over.
//! - **Unknown** if none has, but something may still expire.

use leasehold_history::Severity;

use super::requirements::no_takeover;
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::thresholds::STEPS;
use crate::log::{Effect, End, Event, Events, NEVER};
use crate::results::Outcome;
use crate::{Fault, Hazard, Role};

pub(super) struct NoTtl;

impl Oracle for NoTtl {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NoTtl]
    }

    /// The TTL of an opaque lock cannot be read, so it is tested by killing the holder beside a second copy. Only a
    /// takeover by that copy shows that the lock expires.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        (run.alone().is_none() && run.takeover().is_none()).then(no_takeover)
    }

    /// Reports a key that would block the lock for ever. For a single copy, a renewal has removed the TTL, or the
    /// program has ended and left a key without one. While the program runs, it may still set the TTL, as after
    /// `SETNX`. With several copies, the lock must have stayed taken after a crash.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::from_iter(blocked_for_ever(run)) };
        let found = removed_ttl(copy).or_else(|| {
            let key =
                copy.ledger.key_without_ttl().filter(|_| matches!(run.log.end, End::Exited(_)))?;
            Some(Violation::new(Hazard::NoTtl, run.log.until, key, "its key stays without a TTL"))
        });
        Vec::from_iter(found.map(|violation| violation.on(Basis::Requests)))
    }
}

/// Reports an opaque lock, such as a member of a set, that stays taken after its holder was killed. We cannot read its
/// TTL, so the evidence is indirect: the second copy has tried in vain until the run's time was up, and no key in Redis
/// will expire. Each write and each exit of that copy counts as a try.
fn blocked_for_ever(run: &Run<'_>) -> Option<Violation> {
    let (killed, ..) = run.log.faults().find(|(_, fault, _)| *fault == Fault::Kill)?;
    let later = run.others()[0].log.events().filter(|(at, _)| *at > killed);
    let tries = later.filter(|(_, event)| matches!(event, Event::Write { .. } | Event::Exited(_)));
    let has_kept_trying = tries.count() >= STEPS && run.log.end == End::CutOff;
    let has_tried_in_vain = has_kept_trying && run.takeover().is_none();
    (run.lock.is_opaque && run.log.are_keys_permanent && has_tried_in_vain).then(|| {
        let text = "no other copy took over, and nothing in Redis is due to expire";
        Violation {
            // A marker that stays after a finished job may be meant to let it run at most once.
            severity: if run.lock.is_given_back { Severity::Error } else { Severity::Warning },
            ..Violation::new(Hazard::NoTtl, run.log.until, "", text).on(Basis::Requests)
        }
    })
}

/// Reports a renewal that has removed the TTL of its own key, as a plain `SET` does. A renewal of a rival's key, or
/// after the release, is left to the oracles for those mistakes.
fn removed_ttl(copy: &Activity<'_>) -> Option<Violation> {
    let renewal = copy.requests.iter().find(|executed| {
        (executed.role, executed.anomaly, executed.request.effect())
            == (Role::Renew, None, Effect::Renewed)
            && executed.request.after.as_ref().is_some_and(|after| after.expires == NEVER)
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

//! A program releases its keys on paths of failure too.
//!
//! - **Violated** if it has ended with a key that it got while another was denied, before its next job, or inside
//!   another lock that it has released. Also if an undisturbed run leaves a key that it has last read in order to
//!   release it, or one that never expires.
//! - **Held** if a rival had the lock, and the program has left no such key.
//! - **Unknown** for a service that holds several keys at once, because that never ends.

use leasehold_history::words::duration;

use super::requirements::{Aim, Program, open};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::inference::thresholds::OUTPUT_LAG;
use crate::log::{End, Events, NEVER};
use crate::{Fault, Hazard, Role};

pub(super) struct KeyLeft;

impl Oracle for KeyLeft {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::KeyLeft]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.releases()?;
        if program.lock.is_concurrent { program.exits() } else { open() }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let log = run.log;
        // After other faults, it may have been unable to release.
        let is_reachable =
            log.faults().all(|(_, fault, role)| (fault, role) == (Fault::Steal, Role::Acquire));
        if !is_reachable || !matches!(log.end, End::Exited(_)) {
            return Vec::new();
        }
        let stays = |lease: &Lease| {
            !lease.is_released
                && lease.let_go.is_none()
                && (log.until..NEVER).contains(&lease.until)
        };
        if let Some(found) = copy.ledger.leases.iter().find_map(|lease| never_freed(run, lease)) {
            return vec![found];
        }
        let mut leases = copy.ledger.leases.iter().enumerate();
        let left = leases.find(|(index, lease)| stays(lease) && is_release_owed(run, *index));
        Vec::from_iter(left.map(|(_, Lease { key, until, .. })| {
            let rest = duration(until - log.until);
            let text = format!("it ended without releasing {key}, which stays locked for {rest}");
            Violation {
                remedy: RELEASE_ALL.to_owned(),
                basis: if log.fired(0).is_some() { Basis::Requests } else { Basis::Plan },
                ..Violation::new(Hazard::KeyLeft, log.until, key, text)
            }
        }))
    }
}

const RELEASE_ALL: &str =
    "Release each key on every path, also after an exception or when the next key is denied.";

/// A program that compares the token itself sends no release if the two never match.
fn never_freed(run: &Run<'_>, lease: &Lease) -> Option<Violation> {
    let Run { log, play, .. } = run;
    let is_left = !lease.is_released && lease.let_go.is_none() && lease.until > log.until;
    let own = || {
        run.first()
            .requests
            .iter()
            .filter(|ran| ran.request.key == lease.key && ran.at >= lease.from)
    };
    let last = own().next_back()?;
    // A job that lets its key expire on purpose may read it before each step.
    let has_compared = last.request.signature == "GET"
        && own().filter(|ran| ran.request.signature == "GET").count() == 1
        && run.first().steps.last().is_none_or(|step| step.at < last.at + OUTPUT_LAG);
    let is_sure = play.plan.is_plain()
        && !run.profile.is_suite
        && run.profile.locks[lease.lock].is_confirmed();
    (is_left && is_sure && (has_compared || lease.until >= NEVER)).then(|| {
        let (how, remedy) = if has_compared {
            ("read", "If the release compares the value with its token, they differ: store and compare it in one encoding.")
        } else {
            ("took", RELEASE_ALL)
        };
        let text = format!("it {how} {}, and ended without releasing it", lease.key);
        Violation { remedy: remedy.to_owned(), ..Violation::new(Hazard::KeyLeft, log.until, &lease.key, text) }
    })
}

/// Some programs let their keys expire on purpose. So other leases of the lock must have been released.
fn is_release_owed(run: &Run<'_>, index: usize) -> bool {
    let leases = &run.first().ledger.leases;
    let lease = &leases[index];
    let Some((denied, key)) = run.log.fired(0) else {
        let is_outer = |outer: &Lease| outer.is_released && outer.covers(lease.from);
        return run.profile.locks[lease.lock].is_confirmed()
            && leases[..index].iter().any(is_outer)
            || leases[index + 1..]
                .iter()
                .any(|later| later.lock == lease.lock && later.is_released);
    };
    lease.key != *key
        && run.profile.locks[lease.lock].leases().all(|usual| usual.is_released)
        && run.first().steps.iter().all(|step| step.at < denied)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SECOND;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_key_without_a_ttl_must_be_released() {
        let case = Case::new(Hazard::KeyLeft);
        case.violated("0 acquire ttl=none, 900 exit 0", "ended without releasing it");
        case.held("0 acquire ttl=none, 800 release, 900 exit 0");
    }

    #[test]
    fn the_first_key_must_be_released_if_the_second_is_denied() {
        let mut case = Case::new(Hazard::KeyLeft);
        let denied = "0 acquire key=first, 10 steal acquire#2, 10 acquire, 50 exit 1";
        let released = format!("{denied}, 20 release key=first");
        case.violated(denied, "without releasing first");
        case.held(&released);
        case.profile.service_time = Some(SECOND);
        case.profile.locks[0].is_concurrent = true;
        case.unknown(&released, "a command that ends with its job");
    }
}

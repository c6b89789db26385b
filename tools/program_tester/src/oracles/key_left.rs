//! A program releases its keys on paths of failure too.
//!
//! - **Violated** if the program has exited without releasing a key, although it was denied another key, has released a
//!   later lease of the same lock, or has released the lock inside which it took that key. Also if an undisturbed run
//!   leaves a key that it has last read in order to release it, or one that never expires.
//! - **Held** if a rival had the lock, and the program has left no such key.
//! - **Unknown** for a service that holds several keys at once, because that never ends.

use leasehold_history::words::duration;

use super::requirements::{Aim, Program, checkable};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::{End, Events, NEVER};
use crate::{Fault, Hazard, Role};

pub(super) struct KeyLeft;

impl Oracle for KeyLeft {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::KeyLeft]
    }

    /// A program that never releases its keys leaves them on purpose. One that holds several keys at once may leave one
    /// when another is denied, which shows only once its command has exited.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.releases()?;
        if program.lock.is_concurrent { program.exits() } else { checkable() }
    }

    /// Reports a key that a single copy has left locked at its exit. The run may have had no fault but a rival that
    /// holds the lock: after any other, such as an outage, the program may have been unable to release.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let could_release =
            run.log.faults().all(|(_, fault, role)| (fault, role) == (Fault::Steal, Role::Acquire));
        if !could_release || !matches!(run.log.end, End::Exited(_)) {
            return Vec::new();
        }
        let unreleased = copy.ledger.leases.iter().find_map(|lease| never_freed(run, lease));
        Vec::from_iter(unreleased.or_else(|| forgotten_key(run)))
    }
}

const RELEASE_ALL: &str =
    "Release each key on every path, also after an exception or when the next key is denied.";
const ONE_ENCODING: &str = "If the release compares the value with its token, they differ: \
                            store and compare it in one encoding.";

/// Whether the program has sent no release for a lease, not even a late one.
fn lacks_release(lease: &Lease) -> bool {
    !lease.is_released && lease.let_go.is_none()
}

/// Reports a lease that is still valid at the end of an undisturbed run, although the program cannot have meant to let
/// it expire. Either its key has no TTL, or the job's last act was to `GET` the key: a program that compares the token
/// itself sends no release if the two never match. A test suite may leave keys on purpose, and an unconfirmed key may
/// be data, so neither is accused.
fn never_freed(run: &Run<'_>, lease: &Lease) -> Option<Violation> {
    let Run { log, play, profile, .. } = run;
    let is_left = lacks_release(lease) && lease.until > log.until;
    let may_accuse =
        play.plan.is_plain() && !profile.is_suite && profile.locks[lease.lock].is_confirmed();
    let requests = run.first().requests.iter();
    let on_key =
        requests.filter(|executed| executed.request.key == lease.key && executed.at >= lease.from);
    let last = on_key.clone().next_back()?;
    // A job that lets its key expire on purpose may read it before each step, so only a single read counts.
    let has_compared = last.request.signature == "GET"
        && on_key.filter(|executed| executed.request.signature == "GET").count() == 1
        && run.first().steps.last().is_none_or(|step| step.at < last.at + OUTPUT_LAG);
    let needs_release = has_compared || lease.until >= NEVER;
    (is_left && may_accuse && needs_release).then(|| {
        let (how, remedy) =
            if has_compared { ("read", ONE_ENCODING) } else { ("took", RELEASE_ALL) };
        let text = format!("it {how} {}, and ended without releasing it", lease.key);
        Violation {
            remedy: remedy.to_owned(),
            ..Violation::new(Hazard::KeyLeft, log.until, &lease.key, text)
        }
    })
}

/// Reports a key that stays locked until its TTL ends, because the program has exited without a release that it owed.
/// For example, a job takes two keys, is denied the second, and forgets the first.
fn forgotten_key(run: &Run<'_>) -> Option<Violation> {
    let log = run.log;
    let stays = |lease: &Lease| lacks_release(lease) && (log.until..NEVER).contains(&lease.until);
    let mut leases = run.first().ledger.leases.iter().enumerate();
    let (_, Lease { key, until, .. }) =
        leases.find(|(index, lease)| stays(lease) && is_release_owed(run, *index))?;
    let rest = duration(until - log.until);
    let text = format!("it ended without releasing {key}, which stays locked for {rest}");
    Some(Violation {
        remedy: RELEASE_ALL.to_owned(),
        // After a denial, the finding counts even in an optional scenario, which does not aim at this hazard.
        basis: if log.fired(0).is_some() { Basis::Requests } else { Basis::Plan },
        ..Violation::new(Hazard::KeyLeft, log.until, key, text)
    })
}

/// Whether the program should have released the lease with this index. Some programs let their keys expire on purpose,
/// so a release is owed only if the program releases in comparable cases:
///
/// - Without a fault, it has released a later lease of the same lock, or the lock inside which it took this one. The
///   latter counts only if this key is confirmed as a lock.
/// - After it was denied another key, it has done no more work, and its undisturbed runs always release this lock.
fn is_release_owed(run: &Run<'_>, index: usize) -> bool {
    let leases = &run.first().ledger.leases;
    let lease = &leases[index];
    let lock = &run.profile.locks[lease.lock];
    let Some((denied_at, denied_key)) = run.log.fired(0) else {
        let is_outer = |outer: &Lease| outer.is_released && outer.covers(lease.from);
        let is_later = |later: &Lease| later.lock == lease.lock && later.is_released;
        let is_inner_lock = lock.is_confirmed() && leases[..index].iter().any(is_outer);
        return is_inner_lock || leases[index + 1..].iter().any(is_later);
    };
    lease.key != *denied_key
        && lock.leases().all(|usual| usual.is_released)
        && run.first().steps.iter().all(|step| step.at < denied_at)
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
        case.profile.harness.kind = crate::ProgramKind::Service(SECOND);
        case.profile.locks[0].is_concurrent = true;
        case.unknown(&released, "a command that ends with its job");
    }
}

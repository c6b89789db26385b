//! A release frees the lock.
//!
//! - **Violated** if a job of an undisturbed run has ended with a release that left its key, and no request of that
//!   kind has ever had an effect. A test that releases another's lock on purpose has releases that work, too.
//!   Also if the lock history has seen a refused release, as of the wrong key, and its lease was never released.
//!
//! Reports list this hazard only if it is found.

use std::collections::BTreeSet;

use leasehold_history::{Cause, Severity};

use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::{Effect, Events, Logged};
use crate::{Hazard, Role};

pub(super) struct FutileRelease;

impl Oracle for FutileRelease {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::Logged(Cause::ReleaseRefused)]
    }

    /// Reports a release that leaves its key locked. Only an undisturbed run that has come to its end is judged: after
    /// a fault, a release may rightly be refused.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        if !run.play.plan.is_plain() || !run.log.end.has_command_ended() {
            return Vec::new();
        }
        let refused = || run.log.logged.iter().find_map(|logged| refused_release(run, logged));
        Vec::from_iter(release_that_never_works(run).or_else(refused))
    }
}

/// Reports a job whose last release has left its key locked, if no request of that kind has had an effect in the whole
/// run, as when the release sends a wrong token. A test that releases another's lock on purpose has releases that work,
/// too.
fn release_that_never_works(run: &Run<'_>) -> Option<Violation> {
    let effective = run.log.requests().filter(|(_, request)| request.effect() != Effect::None);
    let effective: BTreeSet<&str> = effective.map(|(_, request)| &*request.signature).collect();
    let mut releases =
        run.first().requests.iter().filter(|executed| executed.role == Role::Release);
    let release = releases.find(|release| {
        !effective.contains(&*release.request.signature) && ends_job(run, release)
    })?;
    let hazard = Hazard::Logged(Cause::ReleaseRefused);
    let text =
        format!("its release left {} locked, and no release had any effect", release.request.key);
    let logged = run.log.logged.iter().find(|logged| logged.hazard == hazard);
    Some(Violation {
        // The rules of `diagnose` have compared the tokens, so their remedy is more exact.
        remedy: logged.map_or_else(|| hazard.remedy(), |logged| logged.remedy.clone()),
        // The hazard's usual severity is a warning, which is meant for a single refused release.
        severity: Severity::Error,
        ..Violation::at_request(hazard, release, text)
    })
}

/// Turns a refused release that the rules of `diagnose` have seen, such as one of the wrong key, into an error if its
/// lease was neither renewed nor released afterwards. A test suite in which other leases of the lock are released may
/// have provoked the refusal on purpose.
fn refused_release(
    run: &Run<'_>,
    Logged { hazard, key, at, remedy, .. }: &Logged,
) -> Option<Violation> {
    let leases = &run.first().ledger.leases;
    let lease =
        leases.iter().find(|lease| lease.key == *key && lease.covers(*at) && !lease.is_released)?;
    let is_refusal = *hazard == Hazard::Logged(Cause::ReleaseRefused);
    let may_be_on_purpose =
        run.profile.is_suite && run.first().leases(lease.lock).any(|other| other.is_released);
    (is_refusal && lease.last_grant() < *at && !may_be_on_purpose).then(|| {
        let text = format!("its release was refused, and left {key} locked");
        Violation {
            remedy: remedy.clone(),
            severity: Severity::Error,
            ..Violation::new(*hazard, *at, key, text)
        }
    })
}

/// Whether a release was meant to end a job, but has left its lease in place: no renewal, step or successful release
/// has followed it. A key under which no step was seen may be ordinary data, so it counts only if it is confirmed as a
/// lock.
fn ends_job(run: &Run<'_>, release: &LockRequest<'_>) -> bool {
    let copy = run.first();
    let at = release.at;
    let is_left = |lease: &Lease| {
        let was_held = lease.key == release.request.key && lease.covers(at);
        was_held && !lease.is_released && lease.last_grant() < at
    };
    let mut left = copy.ledger.leases.iter().enumerate().filter(|(_, lease)| is_left(lease));
    left.any(|(index, lease)| match copy.steps_of(index).last() {
        Some(step) => step < at + OUTPUT_LAG,
        None => run.profile.locks[lease.lock].is_confirmed(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn some_release_must_have_an_effect() {
        let case = Case::new(Hazard::Logged(Cause::ReleaseRefused));
        case.violated("0 acquire, 900 release futile, 950 exit 0", "left job locked");
        case.held("0 acquire, 100 release, 200 acquire, 900 release futile, 950 exit 0");
        case.missed("0 acquire, 800 stall, 900 release futile, 950 exit 0");
    }
}

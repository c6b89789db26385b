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
use crate::inference::thresholds::OUTPUT_LAG;
use crate::log::{Effect, Events, Logged};
use crate::{Hazard, Role};

pub(super) struct FutileRelease;

impl Oracle for FutileRelease {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::Logged(Cause::ReleaseRefused)]
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        if !run.play.plan.is_plain() || !run.log.end.has_command_ended() {
            return Vec::new();
        }
        let effective = run.log.requests().filter(|(_, request)| request.effect() != Effect::None);
        let effective: BTreeSet<&str> = effective.map(|(_, request)| &*request.signature).collect();
        let mut releases = run.first().requests.iter().filter(|ran| ran.role == Role::Release);
        let futile =
            releases.find(|ran| !effective.contains(&*ran.request.signature) && ends_job(run, ran));
        let futile = futile.map(|ran| {
            let hazard = Hazard::Logged(Cause::ReleaseRefused);
            let text = format!(
                "its release left {} locked, and no release had any effect",
                ran.request.key
            );
            let logged = run.log.logged.iter().find(|logged| logged.hazard == hazard);
            Violation {
                // The history has compared the tokens.
                remedy: logged.map_or_else(|| hazard.remedy(), |logged| logged.remedy.clone()),
                // A single refused release is only a warning.
                severity: Severity::Error,
                ..Violation::at_request(hazard, ran, text)
            }
        });
        Vec::from_iter(
            futile.or_else(|| run.log.logged.iter().find_map(|logged| misdirected(run, logged))),
        )
    }
}

fn misdirected(
    run: &Run<'_>,
    Logged { hazard, key, at, remedy, .. }: &Logged,
) -> Option<Violation> {
    let leases = &run.first().ledger.leases;
    let lease =
        leases.iter().find(|lease| lease.key == *key && lease.covers(*at) && !lease.is_released)?;
    let may_be_meant =
        run.profile.is_suite && run.first().leases(lease.lock).any(|other| other.is_released);
    (*hazard == Hazard::Logged(Cause::ReleaseRefused) && lease.last_grant() < *at && !may_be_meant)
        .then(|| Violation {
            remedy: remedy.clone(),
            severity: Severity::Error,
            ..Violation::new(
                *hazard,
                *at,
                key,
                format!("its release was refused, and left {key} locked"),
            )
        })
}

/// Whether a lease has outlived this release, without a further renewal or step.
fn ends_job(run: &Run<'_>, release: &LockRequest<'_>) -> bool {
    let (copy, at) = (run.first(), release.at);
    let leases = copy.ledger.leases.iter().enumerate();
    let mut left = leases.filter(|(_, lease)| {
        lease.key == release.request.key
            && lease.covers(at)
            && !lease.is_released
            && lease.last_grant() < at
    });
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

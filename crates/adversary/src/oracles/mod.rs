//! One file for each property. An oracle reads a run, and says that its property is violated, unknown or held.
//!
//! To add one, copy `failed_release.rs`, list it below, and name its [`Hazard`]. `judgement` asks all oracles, `void`
//! says whether a run counts, and `requirements` has what oracles need of a program.

mod held_renewal;
pub(crate) mod hit;
pub(crate) mod judgement;
mod left_out;
mod race_remedy;
pub(crate) mod requirements;
pub(crate) mod stalls;
#[cfg(test)]
mod test_case;
pub(crate) mod void;

mod availability;
mod busy_wait;
mod crash_recovery;
mod deadlock;
mod endless_renewer;
pub(crate) mod expired_lease;
mod failed_release;
pub(crate) mod failed_waiter;
mod futile_release;
mod futile_renewal;
pub(crate) mod history;
mod key_left;
mod key_per_instance;
mod late_cleanup;
mod lost_grant;
mod no_ttl;
pub(crate) mod once;
mod ownership;
mod recreated_key;
mod script_cache;
mod stale_read;
mod stray_renewal;
mod two_holders;
pub(crate) mod verify;
mod work_needs_lease;

use leasehold_history::Severity;

use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Key, Micros};
use crate::results::Outcome;
use crate::{Hazard, Step};
use requirements::{Aim, Program, checkable};

/// If two report the same hazard in a run, the earlier one is shown.
pub(crate) const ORACLES: &[&dyn Oracle] = &[
    &ownership::Ownership,
    &two_holders::TwoHolders,
    &work_needs_lease::WorkNeedsLease,
    &availability::Availability,
    &late_cleanup::LateCleanup,
    &stray_renewal::StrayRenewal,
    &recreated_key::RecreatedKey,
    &no_ttl::NoTtl,
    &lost_grant::LostGrant,
    &busy_wait::BusyWait,
    &script_cache::ScriptCache,
    &futile_renewal::FutileRenewal,
    &expired_lease::ExpiredLease,
    &endless_renewer::EndlessRenewer,
    &key_left::KeyLeft,
    &futile_release::FutileRelease,
    &crash_recovery::CrashRecovery,
    &failed_release::FailedRelease,
    &failed_waiter::FailedWaiter,
    &key_per_instance::KeyPerInstance,
    &history::History,
    &stale_read::StaleRead,
    &verify::Verify,
    &once::Once,
    &deadlock::Deadlock,
];

/// Judges one property. That has held if a run hits, and the oracle neither reports a violation nor calls it unknown.
pub(crate) trait Oracle {
    /// The hazards that it can call clean.
    fn hazards(&self) -> &[Hazard];

    /// Whether a hazard can be looked for in a program.
    fn requires(&self, _: Hazard, _: Program<'_>) -> Aim {
        checkable()
    }

    /// The fault that provokes a hazard, if it is the same for all programs. Otherwise the campaign plans one.
    fn fault(&self, _: Hazard) -> Option<Step> {
        None
    }

    /// What is wrong in a run, which may still go on.
    fn violations(&self, _: &Run<'_>) -> Vec<Violation> {
        Vec::new()
    }

    /// What is wrong in a run with a schedule. That is asked in place of `violations`.
    fn race(&self, _: &Interleaving<'_>) -> Option<Violation> {
        None
    }

    /// Why a run that has ended does not rule a hazard out.
    fn unknown(&self, _: Hazard, _: &Run<'_>) -> Option<Outcome> {
        None
    }

    /// What the user should know if the property has held.
    fn remark(&self, _: Hazard, _: &Run<'_>) -> Option<String> {
        None
    }

    /// Whether a run that goes on has already shown that the property holds, so that it can end.
    fn has_held(&self, _: &Run<'_>) -> bool {
        false
    }
}

/// The oracle that can call a hazard clean.
pub(crate) fn oracle_of(hazard: Hazard) -> Option<&'static dyn Oracle> {
    ORACLES.iter().copied().find(|oracle| oracle.hazards().contains(&hazard))
}

/// The evidence for a hazard in one run.
#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub(crate) hazard: Hazard,
    pub(crate) at: Micros,
    /// Empty if it is unknown.
    key: Key,
    /// What was seen, as the end of a sentence.
    text: String,
    remedy: String,
    severity: Severity,
    pub(crate) basis: Basis,
    has_stored_key: bool,
}

/// What a violation rests on. That decides in which runs it counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Basis {
    /// The effects of requests. It is wrong whatever the faults and the timing were.
    Requests,
    /// The times at which several copies did something. The machine must not have stalled.
    Copies,
    /// The times of steps and leases. Besides, a pause must really have stopped the program.
    Work,
    /// The program's reaction to faults. Besides, all of them must have happened, and aim at this hazard.
    Plan,
    /// The user's check. The schedule must not be void.
    Schedule,
}

impl Violation {
    /// With the usual remedy and severity, and with [`Basis::Plan`], which counts in the fewest runs.
    fn new(hazard: Hazard, at: Micros, key: &str, text: impl Into<String>) -> Violation {
        Violation {
            hazard,
            at,
            key: key.to_owned(),
            text: text.into(),
            remedy: hazard.remedy(),
            severity: hazard.severity(),
            basis: Basis::Plan,
            has_stored_key: false,
        }
    }

    fn at_request(hazard: Hazard, ran: &LockRequest<'_>, text: impl Into<String>) -> Violation {
        Violation::new(hazard, ran.at, &ran.request.key, text)
    }

    /// With a remedy of its own, if there is one.
    fn advising(self, remedy: Option<String>) -> Violation {
        Violation { remedy: remedy.unwrap_or(self.remedy), ..self }
    }

    fn on(self, basis: Basis) -> Violation {
        Violation { basis, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_hazard_has_one_oracle() {
        for hazard in Hazard::ALL {
            let oracles = ORACLES.iter().filter(|oracle| oracle.hazards().contains(hazard));
            assert_eq!(oracles.count(), 1, "{hazard}");
        }
    }
}

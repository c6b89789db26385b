//! One file for each property. An oracle reads a run, and says that its property is violated, unknown or held.
//!
//! To add one, copy `failed_release.rs`, list it below, name its [`Hazard`], and let a cell of `campaign/table.rs` aim at
//! that. `judgement` asks all oracles, `void` says whether a run counts, and `requirements` has what oracles need
//! of a program.

pub(crate) mod hang_up;
mod held_renewal;
pub(crate) mod hit;
pub(crate) mod judgement;
mod left_out;
mod next_lease;
mod race_remedy;
pub(crate) mod requirements;
pub(crate) mod slow_reply;
pub(crate) mod stalls;
#[cfg(test)]
pub(crate) mod test_case;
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
pub(crate) mod lockout;
mod lost_grant;
mod no_ttl;
pub(crate) mod once;
mod ownership;
pub(crate) mod recovery;
mod recreated_key;
mod script_cache;
mod stale_read;
mod standstill;
mod stray_renewal;
mod two_holders;
pub(crate) mod verify;
mod work_needs_lease;

use leasehold_history::Severity;

use crate::Hazard;
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Key, Micros};
use crate::results::{Form, Outcome};
use requirements::{Aim, Program, checkable};

/// If two oracles report the same hazard in a run, the violation of the earlier one is shown.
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
    &recovery::Recovery,
    &key_left::KeyLeft,
    &lockout::Lockout,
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
    &standstill::AllWait,
];

/// Judges one property, such as "no two copies work at once". The property has held if a run hits, and the oracle
/// neither reports a violation nor calls it unknown.
pub(crate) trait Oracle {
    /// The hazards that this oracle can call clean. It may report violations under other names too.
    fn hazards(&self) -> &[Hazard];

    /// Whether runs can look for a hazard in this program. `Ok` has the outcome if they hit and do not show it. `Err`
    /// has the outcome without any run, as for a hazard of renewals in a program that never renews.
    fn requires(&self, _: Hazard, _: Program<'_>) -> Aim {
        checkable()
    }

    /// What is wrong in a run without a schedule. The run may still go on, because the scheduler asks this to end it
    /// early.
    fn violations(&self, _: &Run<'_>) -> Vec<Violation> {
        Vec::new()
    }

    /// What is wrong in a run with a schedule. For such a run, this is asked in place of `violations`.
    fn race(&self, _: &Interleaving<'_>) -> Option<Violation> {
        None
    }

    /// Why a run that has ended does not rule a hazard out, although it shows no violation. For example, a test runner
    /// may have hidden the line that would show it.
    fn unknown(&self, _: Hazard, _: &Run<'_>) -> Option<Outcome> {
        None
    }

    /// What the user should know although the property has held. It is shown beside the verdict "clean".
    fn remark(&self, _: Hazard, _: &Run<'_>) -> Option<String> {
        None
    }

    /// Whether a run that goes on has already shown that the property holds, so that it can end before its deadline.
    fn has_held(&self, _: &Run<'_>) -> bool {
        false
    }
}

/// The one oracle that can call a hazard clean. A hazard that is listed only if it is found may have none.
pub(crate) fn oracle_of(hazard: Hazard) -> Option<&'static dyn Oracle> {
    ORACLES.iter().copied().find(|oracle| oracle.hazards().contains(&hazard))
}

/// The evidence for a hazard in one run.
#[derive(Clone, Debug)]
pub(crate) struct Violation {
    pub(crate) hazard: Hazard,
    pub(crate) at: Micros,
    /// Empty if the lock's key is unknown.
    key: Key,
    /// What was seen, as the end of a sentence.
    text: String,
    remedy: String,
    severity: Severity,
    pub(crate) basis: Basis,
    form: Form,
}

/// What a violation rests on, which decides in which runs it counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Basis {
    /// The effects of requests, such as a deleted key. They are wrong whatever the faults and the timing were.
    Requests,
    /// The times at which several copies did something. The machine must not have stalled heavily.
    Copies,
    /// The times of steps and leases. The machine must not have stalled heavily, and a pause must have stopped the
    /// program.
    Work,
    /// The program's reaction to faults. The conditions of `Work` apply. Also, all faults must have happened, and the
    /// run must aim at this hazard or at none in particular.
    Plan,
    /// The user's check. All copies must have run to their ends. The run may be void only as
    /// [`NotReached`](void::Void::NotReached), since an order that was not planned is still a real one.
    Schedule,
}

impl Violation {
    /// A violation with its hazard's usual remedy and severity. Its basis is [`Basis::Plan`], which counts in the
    /// fewest runs, so an oracle must say with [`on`](Self::on) if its evidence is stronger.
    fn new(hazard: Hazard, at: Micros, key: &str, text: impl Into<String>) -> Violation {
        Violation {
            hazard,
            at,
            key: key.to_owned(),
            text: text.into(),
            remedy: hazard.remedy(),
            severity: hazard.severity(),
            basis: Basis::Plan,
            form: Form::Usual,
        }
    }

    /// A violation that one request shows, with the time at which the server executed it and with its key.
    fn at_request(
        hazard: Hazard,
        executed: &LockRequest<'_>,
        text: impl Into<String>,
    ) -> Violation {
        Violation::new(hazard, executed.at, &executed.request.key, text)
    }

    /// Replaces the hazard's usual remedy, if the oracle has one that fits this program better.
    fn advising(self, remedy: Option<String>) -> Violation {
        Violation { remedy: remedy.unwrap_or(self.remedy), ..self }
    }

    /// Says what the violation rests on, and so in which runs it counts.
    fn on(self, basis: Basis) -> Violation {
        Violation { basis, ..self }
    }
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator;

    use super::*;

    #[test]
    fn each_hazard_has_one_oracle() {
        for hazard in Hazard::iter() {
            let oracles = ORACLES.iter().filter(|oracle| oracle.hazards().contains(&hazard));
            assert_eq!(oracles.count(), 1, "{hazard}");
        }
    }
}

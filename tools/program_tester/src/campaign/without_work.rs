//! The faults for a program whose work is left to the user's checks: those whose effect single requests show.

use super::Campaign;
use super::scenarios::Agenda;
use super::undisturbed::require_chosen_lock;
use crate::log::Log;
use crate::oracles::requirements::Program;
use crate::profile::{Exclusion, Lock, Profile};
use crate::results::{Outcome, Refusal, Verdict};
use crate::{Fault, Harness, Hazard, Role, Step};

impl Campaign<'_> {
    /// Decides which of the guessed keys in `profile` are locks, if the user's checks take the place of steps of work.
    /// The schedules have already run two copies, so no further run is needed: a key is a lock if it is confirmed, or
    /// if it is released and is among the `contended` ones that have turned a copy away. If none is, all guesses stay.
    pub(super) fn settle_without_work(
        &self,
        profile: &mut Profile,
        logs: &[Log],
        contended: &[String],
    ) -> Result<(), Refusal> {
        let is_proven = |lock: &&Lock| {
            lock.is_confirmed()
                || contended.contains(&lock.pattern) && lock.leases().any(|lease| lease.is_released)
        };
        let proven: Vec<String> =
            profile.locks.iter().filter(is_proven).map(|lock| lock.pattern.clone()).collect();
        if !proven.is_empty() {
            *profile = self.learn_with(&proven, logs);
        }
        require_chosen_lock(profile)?;
        let obstacle = self.obstacle(profile, logs);
        for lock in &mut profile.locks {
            // A key that differs in each run, and has never turned a copy away, is taken to differ in each copy too.
            let has_own_keys = lock.has_fresh_keys && !contended.contains(&lock.pattern);
            lock.exclusion = match obstacle {
                Some(reason) => Exclusion::Apart(reason),
                None if has_own_keys => Exclusion::OwnKeys,
                None => Exclusion::Excluded,
            };
        }
        Ok(())
    }
}

/// Cuts down the agenda of a program whose work is left to the user's checks. The scenarios that cannot be played are
/// dropped. Their hazards, and most others that are not checked, get one common reason, so that the user reads it only
/// once.
pub(super) fn restrict(agenda: &mut Agenda, program: Program<'_>) {
    let harness = &program.profile.harness;
    let left_out = if harness.has_instances() {
        let server = harness.instance_name();
        Outcome::not_checked(format!("they need faults that a running {server} does not get"), "")
    } else {
        Outcome::not_checked("they need steps of work, which --work names", "")
    };
    let left_out = Outcome { is_for_other_test: true, ..left_out };
    let dropped = agenda.scenarios.extract_if(.., |scenario| {
        !scenario.plans[0].steps.iter().all(|step| can_play(step, harness))
    });
    agenda.outcomes.extend(
        dropped.flat_map(|scenario| scenario.aims).map(|(hazard, _)| (hazard, left_out.clone())),
    );
    for (hazard, outcome) in &mut agenda.outcomes {
        // A doubt keeps its own reason. So does a hazard that steps of work would not bring within reach.
        let is_beyond_steps =
            outcome.is_out_of_reach && !harness.has_instances() && *hazard != Hazard::TwoHolders
                || program.releases().is_err_and(|unreleased| unreleased.reason == outcome.reason);
        if outcome.verdict == Verdict::NotChecked && !outcome.is_in_doubt && !is_beyond_steps {
            *outcome = Outcome { is_out_of_reach: outcome.is_out_of_reach, ..left_out.clone() };
        }
    }
}

/// Whether a fault can be played if the user's checks take the place of steps of work. A partition cannot, since it
/// shows its effect only after a TTL, and such a test waits for none. A web server or worker outlives the run, so a
/// request that a fault has kept from its lock would go on in the next. It only gets a stolen release, a flush of the
/// scripts, and a kill.
fn can_play(step: &Step, harness: &Harness) -> bool {
    match (step.fault, step.role) {
        (Fault::Steal, Role::Release) | (Fault::Scripts | Fault::Kill, _) => true,
        (fault, _) => !harness.has_instances() && fault != Fault::Partition,
    }
}

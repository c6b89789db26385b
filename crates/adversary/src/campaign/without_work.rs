//! The faults for a program whose work is left to the user's checks: those whose effect single requests show.

use super::Campaign;
use super::runner::Player;
use super::scenarios::Agenda;
use crate::log::Log;
use crate::profile::{Exclusion, Lock, Profile};
use crate::verdict::{Outcome, Refusal, Verdict};
use crate::{Fault, Harness, Hazard, Role, Step};

impl<P: Player> Campaign<'_, P> {
    /// Keeps the locks among the guesses in `profile`. One that is released, and is among those that have turned a copy
    /// away in a schedule, needs no further proof.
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
        let mut held = profile.locks.iter().filter(|lock| lock.lease_count() > 0).peekable();
        held.peek().ok_or(Refusal::NoLock)?;
        held.find(|lock| lock.is_chosen).ok_or(Refusal::NoChosenLock)?;
        let obstacle = self.obstacle(profile, logs);
        for lock in &mut profile.locks {
            lock.exclusion = match obstacle {
                Some(reason) => Exclusion::Apart(reason),
                None if lock.has_fresh_keys && !contended.contains(&lock.pattern) => {
                    Exclusion::OwnKeys
                }
                None => Exclusion::Excluded,
            };
        }
        Ok(())
    }
}

/// Drops the scenarios that would wait for a TTL or upset a web server, and gives all that is left out one reason.
pub(super) fn restrict(agenda: &mut Agenda, harness: &Harness) {
    let left_out = if harness.has_server {
        let server = harness.server_name();
        Outcome::not_checked(format!("they need faults that a running {server} does not get"), "")
    } else {
        Outcome::not_checked("they need steps of work, which --work names", "")
    };
    // A request that a fault has kept from its lock would go on in the next run.
    let is_possible = |step: &Step| match (step.fault, step.role) {
        (Fault::Steal, Role::Release) | (Fault::Scripts | Fault::Kill, _) => true,
        (fault, _) => !harness.has_server && fault != Fault::Partition,
    };
    let dropped = agenda
        .scenarios
        .extract_if(.., |scenario| !scenario.plans[0].steps.iter().all(is_possible));
    agenda.outcomes.extend(
        dropped.flat_map(|scenario| scenario.aims).map(|(hazard, _)| (hazard, left_out.clone())),
    );
    for (hazard, outcome) in &mut agenda.outcomes {
        if outcome.verdict == Verdict::NotChecked
            && !outcome.is_in_doubt
            && (!outcome.is_out_of_reach || harness.has_server || *hazard == Hazard::TwoHolders)
        {
            *outcome = Outcome { is_out_of_reach: outcome.is_out_of_reach, ..left_out.clone() };
        }
    }
}

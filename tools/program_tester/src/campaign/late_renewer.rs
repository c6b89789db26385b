//! Confirms work after a pause that depends on a race with the renewer.
//!
//! A job without a deadline stops only when a renewal is refused. After a pause, that renewal is mostly overdue, so the
//! job stops at once. But if the pause has come before the renewer set its timer, the job works on for a whole interval.

use super::Campaign;
use super::scenarios::Scenario;
use super::tally::Tally;
use crate::results::{Outcome, Results, Verdict};
use crate::{Fault, Hazard, Lock, Plan, Profile, Role, Step};

const HAZARD: Hazard = Hazard::WorksAfterPause;

impl Campaign<'_> {
    /// Plays a pause again whose late work has not recurred, and leaves the renewal after it without an answer. The race
    /// then makes no difference, so the new plan also replays reliably. If it shows nothing, the verdict stays.
    pub(super) fn confirm_with_late_renewer(
        &self,
        profile: &Profile,
        scenarios: &[Scenario],
        tallies: &[Tally],
        results: &mut Results,
    ) {
        for lock in 0..profile.locks.len() {
            let pause = unconfirmed_plan(lock, scenarios, tallies);
            let Some(plan) = pause.and_then(|it| with_late_renewer(&profile.locks[lock], it))
            else {
                continue;
            };
            let aims = vec![(HAZARD, Outcome::clean())];
            let scenario = Scenario { aims, ..Scenario::optional(lock, plan) };
            let mut tally = self.play_scenario(profile, &scenario);
            let fencing = results.profile.locks[lock].fencing;
            self.acquit_if_fenced(fencing, profile, lock, &scenario.plans[0], &mut tally);
            let found =
                tally.findings().filter(|it| (it.0, it.1.verdict) == (HAZARD, Verdict::Found));
            results.add_for(lock, found);
        }
    }
}

/// The plan for one copy in which no refused renewal can stop the work, if `plan` only pauses the holder of a lock that
/// is renewed.
pub(super) fn with_late_renewer(lock: &Lock, plan: &Plan) -> Option<Plan> {
    let [pause @ Step { fault: Fault::Pause, copy: 0, .. }] = plan.steps[..] else { return None };
    let unanswered = Step::first(Fault::Partition, Role::Renew);
    lock.is_renewed().then(|| Plan::alone(plan.skip, &[pause, unanswered]))
}

/// A plan that has shown work after a pause at this lock once, unless another has shown it twice.
fn unconfirmed_plan<'a>(
    lock: usize,
    scenarios: &[Scenario],
    tallies: &'a [Tally],
) -> Option<&'a Plan> {
    let own =
        scenarios.iter().zip(tallies).filter(|(it, _)| it.lock == lock && !it.tests_recovery());
    let seen = own.filter_map(|(_, tally)| tally.seen.get(&HAZARD));
    let (finding, count) = seen.max_by_key(|(_, count)| count)?;
    (*count == 1).then_some(&finding.plan)
}

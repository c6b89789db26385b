//! Tells whether a client that hangs up on a held renewal, just as its work ends, cancels its renewer or times out. A
//! timeout fires after the same time in the middle of the work too, so a further run shows which it is.

use super::Campaign;
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::Micros;
use crate::oracles::hang_up::time_awaited;
use crate::oracles::judgement::Judgement;
use crate::profile::play::Play;
use crate::{Fault, Plan, Profile, Role, Step};

impl Campaign<'_> {
    /// Makes a run void that rests on a cancelled renewal, if a timeout may explain the hang-up.
    pub(super) fn rule_out_timeout(&self, play: &Play, judgement: &mut Judgement) {
        if judgement.cancelled_after.is_some_and(|wait| !self.awaits_renewal_beyond(wait, play)) {
            judgement.void_as_timed_out(play);
        }
    }

    /// Whether the client is seen to await a renewal for clearly longer than `wait`, if that comes early in its job.
    fn awaits_renewal_beyond(&self, wait: Micros, play: &Play) -> bool {
        let profile = Profile { delay: Some(wait + 3 * OUTPUT_LAG), ..play.profile.clone() };
        plans_with_early_renewal(play).into_iter().any(|plan| {
            let last_fault = plan.steps.len() - 1;
            let log = self.runner.run(Some(&Play::new(&profile, play.lock, plan)));
            time_awaited(&log, last_fault).is_some_and(|time| time > wait + OUTPUT_LAG)
        })
    }
}

/// Plans that delay the first renewal of a job: the regular one, and one that a stall at the second step makes due. At
/// the first step, the renewer may not have set its timer yet.
fn plans_with_early_renewal(play: &Play) -> Vec<Plan> {
    let lock = play.target();
    let delay = Step::first(Fault::Delay, Role::Renew);
    let stall = Step { number: Some(2), ..Step::first(Fault::ShortStall, Role::Work) };
    let regular = lock.interval.map(|_| Plan::alone(play.plan.skip, &[delay]));
    let provoked = lock.has_work().then(|| Plan::alone(play.plan.skip, &[stall, delay]));
    regular.into_iter().chain(provoked).collect()
}

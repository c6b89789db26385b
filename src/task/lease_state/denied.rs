//! From the denial of an attempt to the decision whether its waiter tries again.

use super::LeaseState;
use crate::protocol::{Denial, Input, Micros, Round};
use crate::report::Reporter;
use crate::task::lease_table::{LeaseEnd, StepContext};
use crate::task::wait_queue::Waiter;
use crate::token::{Random, Token};

pub(super) struct Denied {
    pub(super) denial: Denial<Micros>,
    pub(super) waiter: Box<Waiter>,
}

impl LeaseState {
    pub(super) fn begin_denial(&mut self, round: Round<Micros>, now: Micros) {
        self.denied = self.waiter.take().map(|waiter| {
            let is_last = waiter.attempts.is_at_last(&waiter.retry);
            Box::new(Denied { denial: Denial::new(&self.config, round, now, is_last), waiter })
        });
    }

    /// Call it after each step of a denied attempt. Returns its end once the denial is final.
    pub(super) fn conclude_denial(
        &mut self,
        input: &Input<Token>,
        context: &StepContext<'_>,
        random: &mut Random,
        reporter: &Reporter,
    ) -> Option<LeaseEnd> {
        if *input == Input::Stop {
            self.denied = None;
            return Some(LeaseEnd::Over);
        }
        self.denied.as_mut()?.denial.handle(input);
        let Denied { denial, mut waiter } =
            *self.denied.take_if(|denied| denied.denial.is_final(context.moment.now))?;
        let (round, is_adoption) = (denial.round(), waiter.givers_value.is_some());
        // Like a renewal, an adoption needs its own value: one other value does not show a holder.
        let votes = match is_adoption {
            true => context.votes.renewal(&self.config, round, self.needs),
            false => context.votes.attempt(&self.config, round, self.needs),
        };
        let (retry, jitter) = (waiter.retry, random.next());
        let delay = match votes.tenure_wait().filter(|_| !is_adoption) {
            Some((wait, cause)) => waiter.tenure_wait.denied(context.moment.now, wait, cause),
            None => waiter.attempts.denied(&retry, denial.at(), round, votes.refusal, jitter),
        };
        reporter.denied(self.key.display_name(), self.request, waiter.attempts.count(), &votes);
        waiter.handle.update(|snapshot| {
            snapshot.votes = Some(votes);
            false
        });
        // After a split vote, the releases leave nothing to adopt.
        Some(LeaseEnd::Denied { waiter, delay: delay.filter(|_| !is_adoption) })
    }
}

//! What the tasks can still do, for the [reductions](crate::described_order).

use super::{Renewer, TaskClient};
use crate::lifecycle::Operation;
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime> TaskClient<I> {
    /// Whether the release was sent, and no step of the stop follows it.
    pub(crate) fn has_ended_stop(&self) -> bool {
        self.has_released() && self.stop_left == 0
    }

    /// Whether the lease is not settled before `node` has replied to a release.
    pub(crate) fn awaits_release_at(&self, node: u8) -> bool {
        self.owed.contains(node)
    }

    /// Whether the result of an acquisition or a renewal can still depend on a reply.
    pub(crate) fn awaits_a_round(&self) -> bool {
        self.is_acquiring() || self.renewer == Renewer::InFlight && !self.round.asked.is_empty()
    }

    /// Whether the renewer of a lease that is being released can send another extend.
    pub(crate) fn may_renew_again(&self, scope: &Scope, renewals_left: u8) -> bool {
        self.renewer != Renewer::Off && self.may_extend(scope, renewals_left)
    }

    /// Whether the renewer can be between two steps of a turn, now or later.
    pub(crate) fn may_take_a_turn(&self, scope: &Scope, renewals_left: u8) -> bool {
        let ends_with_extend = scope.tasks().renewer.last() == Some(&Operation::Extend);
        self.may_extend(scope, renewals_left)
            || self.renewer == Renewer::Awake
            || self.renewer == Renewer::InFlight && !ends_with_extend
    }

    /// Forgets how long ago the lease has ended, and that the timer is more than an interval late.
    pub(super) fn forget_the_past(&mut self, scope: &Scope, now: I) {
        self.valid_until = self.valid_until.max(now);
        self.timer_at = self.timer_at.max(now.plus(-scope.settings().renew_every));
    }
}

//! The acquisition, with its further tries.

use leasehold_protocol::{NodeSet, Round, Verdict, validity};

use super::{Main, Renewer, TaskClient};
use crate::action::Action;
use crate::effects::Report;
use crate::lifecycle::OnCancel;
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime> TaskClient<I> {
    pub(super) fn is_acquiring(&self) -> bool {
        matches!(self.main, Main::Acquiring | Main::Retrying)
    }

    pub(super) fn begin_try(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let all_nodes = NodeSet::all(scope.config.nodes());
        let began = if self.round.is_open() { self.round.t0 } else { now };
        self.main = Main::Acquiring;
        self.round = Round::begin(began, scope.config.nodes(), all_nodes);
        self.main_deadline = now.plus(scope.config.settings().node_timeout);
        action.commands.set = all_nodes;
    }

    /// Ends the try with the replies so far.
    pub(super) fn finish_acquisition(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let round = std::mem::take(&mut self.round);
        let has_another_try = std::mem::take(&mut self.tries.has_another);
        let is_abandoned = std::mem::take(&mut self.tries.is_abandoned);
        let calls = &scope.tasks().calls;
        let until = round.t0.plus(scope.config.validity());
        let is_in_time = calls.accepts_late_replies || validity::believed(now, until);
        self.main_deadline = I::default();
        if round.verdict(scope.config.quorum()) == Verdict::Won && is_in_time {
            self.main = if is_abandoned { Main::Abandoned } else { Main::Working };
            self.valid_until = until;
            if self.renewer == Renewer::Off {
                self.renewer = Renewer::Waiting;
                let counts_from_request = calls.suspends_work && !calls.waits_from_grant;
                let from = if counts_from_request { round.t0 } else { now };
                self.timer_at = from.plus(scope.settings().renew_every);
            }
            action.report = (!is_abandoned).then_some(Report::Acquired { valid_until: until });
            return;
        }
        if has_another_try {
            return self.prepare_retry(scope, now, round.t0, action);
        }
        action.report = Some(Report::Denied { taken: !round.tally.foreign.is_empty() });
        self.cancelled = true;
        // A library without a clean-up takes a late grant for a success, and its user releases it.
        if calls.acquire_leaves_keys && (round.tally.done.is_empty() || calls.leaves_granted_keys) {
            self.main = Main::Done;
        } else {
            self.release(scope, action);
        }
    }

    /// The caller stops waiting for the try that is under way. No further try follows.
    pub(super) fn cancel_acquisition(&mut self, scope: &Scope, action: &mut Action<I>) {
        self.tries.has_another = false;
        match scope.tasks().calls.on_cancel {
            Some(OnCancel::KeepsRenewing) => {
                self.tries.is_abandoned = true;
                return;
            }
            Some(OnCancel::LeavesKey) => self.main = Main::Done,
            Some(OnCancel::Releases) | None => self.release(scope, action),
        }
        self.round = Round::default();
        self.main_deadline = I::default();
        self.cancelled = true;
    }

    /// The next try follows when the clean-up has been answered or has timed out.
    fn prepare_retry(&mut self, scope: &Scope, now: I, began: I, action: &mut Action<I>) {
        self.main = Main::Retrying;
        action.abandons_sets = true;
        if scope.tasks().calls.releases_each_try {
            self.owed = NodeSet::all(scope.config.nodes());
            self.main_deadline = now.plus(scope.config.settings().node_timeout);
            action.commands.release = self.owed;
        } else {
            // A round that waits for nobody keeps the start of the lease.
            self.round = Round::begin(began, scope.config.nodes(), NodeSet::EMPTY);
            self.main_deadline = now;
        }
    }

    pub(super) fn end_clean_up_at(&mut self, node: u8, now: I) {
        self.owed.remove(node);
        if self.owed.is_empty() {
            self.main_deadline = now;
        }
    }

    pub(super) fn retry(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        self.tries.owed = std::mem::take(&mut self.owed);
        self.begin_try(scope, now, action);
    }
}

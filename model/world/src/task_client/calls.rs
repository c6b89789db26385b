//! The calls into the lock library: their timeouts and replies, the renewal and the release.

use leasehold_protocol::{Answer, Command, NodeSet, Round, Verdict, validity};

use super::{Main, Renewer, TaskClient};
use crate::action::Action;
use crate::effects::Report;
use crate::lifecycle::{OnFailure, Operation, WorkEnds};
use crate::program::ClientProgram;
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime> TaskClient<I> {
    /// The renewal in progress.
    pub(super) fn renewal(&mut self) -> &mut Round<I> {
        if self.previous_renewal.0.is_open() {
            &mut self.previous_renewal.0
        } else {
            &mut self.round
        }
    }

    pub(super) fn renewal_started(&self) -> I {
        if self.previous_renewal.0.is_open() { self.previous_renewal.0.t0 } else { self.round.t0 }
    }

    pub(super) fn timed_out(&self, scope: &Scope, now: I) -> bool {
        self.timeout(scope).is_some_and(|at| at <= now)
    }

    /// When the current round times out, if it does.
    pub(super) fn timeout(&self, scope: &Scope) -> Option<I> {
        match (self.main, self.renewer) {
            _ if self.hangs(scope) => None,
            (Main::Retrying, _) if self.owed.is_empty() => Some(self.main_deadline),
            _ if self.is_acquiring() && scope.tasks().calls.acquire_never_times_out => None,
            _ if self.is_acquiring() => Some(self.main_deadline),
            (_, Renewer::InFlight) => {
                scope.settings().renewal_timeout.map(|after| self.renewal_started().plus(after))
            }
            _ => None,
        }
    }

    /// Whether every node has answered a call that does not end.
    pub(crate) fn hangs(&self, scope: &Scope) -> bool {
        waits_for_majority(scope, &self.round) && self.round.is_open() && is_answered(&self.round)
    }

    /// Whether another extend can be sent. Reductions rely on this never becoming true again within a lease.
    pub(super) fn may_extend(&self, scope: &Scope, renewals_left: u8) -> bool {
        let rest_of_turn = || &scope.tasks().renewer[usize::from(self.renewer_done)..];
        renewals_left > 0
            || self.tries.has_another
            || self.renewer == Renewer::Awake && rest_of_turn().contains(&Operation::Extend)
    }

    pub(super) fn send_renewal(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let asked = NodeSet::all(scope.config.nodes()).without(self.pending);
        self.renewer = Renewer::InFlight;
        self.round = Round::begin(now, scope.config.nodes(), asked);
        self.pending = self.pending.or(asked);
        action.commands.extend = asked;
    }

    pub(super) fn release(&mut self, scope: &Scope, action: &mut Action<I>) {
        self.main = Main::Unlocking;
        self.owed = NodeSet::all(scope.config.nodes());
        action.commands.release = self.owed;
    }

    /// Handles a reply to lease number `generation`.
    pub(super) fn receive(
        &mut self,
        scope: &Scope,
        now: I,
        generation: u8,
        answered: (u8, Command, Answer),
    ) -> Action<I> {
        let mut action = Action::nothing(generation);
        let (node, command, answer) = answered;
        let calls = &scope.tasks().calls;
        let quorum = scope.config.quorum();
        match command {
            Command::Set if self.main == Main::Acquiring && self.round.awaits(node) => {
                self.round.count(node, answer);
                let is_decided = self.round.verdict(quorum) != Verdict::Pending;
                let ends = is_answered(&self.round) || is_decided && !calls.acquire_waits_for_all;
                if ends && !waits_for_majority(scope, &self.round) {
                    self.finish_acquisition(scope, now, &mut action);
                }
            }
            Command::Extend => {
                self.pending.remove(node);
                let in_flight = self.renewer == Renewer::InFlight;
                let round = self.renewal();
                if in_flight && round.awaits(node) {
                    round.count(node, answer);
                    if calls.extend_error_releases && round.tally.failed.contains(node) {
                        action.commands.release = NodeSet::all(scope.config.nodes());
                    }
                    let is_decided = round.verdict(quorum) == Verdict::Won
                        || round.rules_out_quorum(scope.config.nodes(), quorum);
                    let ends = is_answered(round) || is_decided && calls.extend_returns_early;
                    if ends && !waits_for_majority(scope, round) {
                        self.finish_renewal(scope, now, &mut action);
                    }
                }
            }
            Command::Release if self.tries.owed.contains(node) => self.tries.owed.remove(node),
            Command::Release if self.main == Main::Retrying => self.end_clean_up_at(node, now),
            Command::Release => {
                self.owed.remove(node);
                if self.main == Main::Unlocking && self.owed.is_empty() {
                    self.main = Main::Done;
                    self.schedule_stop(scope, now);
                    action.report = Some(Report::Released { unsettled: NodeSet::EMPTY });
                }
            }
            Command::Set | Command::Kill => {}
        }
        action
    }

    /// Ends the renewal with the replies so far, and reports the result.
    pub(super) fn finish_renewal(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let has_timed_out = self.timed_out(scope, now) && !is_answered(self.renewal());
        let mut has_another_try = false;
        if self.previous_renewal.0.is_open() {
            self.pending = NodeSet::EMPTY;
        } else {
            has_another_try = std::mem::take(&mut self.tries.has_another);
        }
        let calls = &scope.tasks().calls;
        let round = std::mem::take(self.renewal());
        let quorum = scope.config.quorum();
        let until = round.t0.plus(scope.config.validity());
        let is_in_time = calls.accepts_late_replies || validity::believed(now, until);
        let extended = round.verdict(quorum) == Verdict::Won && is_in_time;
        if !extended && calls.failed_extend_releases {
            action.commands.release = round.asked;
        }
        if has_timed_out && calls.extend_error_releases {
            action.commands.release = NodeSet::all(scope.config.nodes());
        }
        if !extended && has_another_try {
            // The renewer is before the same step again.
            self.renewer = Renewer::Awake;
            return;
        }
        let is_refused = round.rules_out_quorum(scope.config.nodes(), quorum);
        self.count_errors(scope, !extended && !is_refused);
        self.after_renewal(scope, now, extended);
        if self.renewer_gave_up(scope, OnFailure::Stop) {
            // The main task hears of the failure only when these releases have returned.
            self.owed = action.commands.release;
        }
        let is_ignored = calls.ignores_loss_after_stop && self.stopped();
        let reports_loss = !calls.renews_silently && !is_ignored;
        action.renewal_outcome = !is_ignored;
        action.report = Some(if extended {
            let is_over = scope.settings().work_ends == Some(WorkEnds::AtExpiry) && self.lost(now);
            if !self.stopped() && !is_over {
                self.valid_until = until;
            }
            Report::Extended { valid_until: until }
        } else if is_refused && reports_loss {
            Report::AlreadyTaken
        } else {
            Report::RenewalFailed
        });
    }
}

/// Whether the library needs a majority for or against the call, and there is neither.
fn waits_for_majority<I>(scope: &Scope, round: &Round<I>) -> bool {
    let (done, quorum) = (round.tally.done, scope.config.quorum());
    scope.tasks().calls.hangs_on_ties
        && done.len() < quorum
        && round.tally.counted().without(done).len() < quorum
}

fn is_answered<I>(round: &Round<I>) -> bool {
    round.asked.without(round.tally.counted()).is_empty()
}

//! The calls into the lock library: acquire, extend and release.

use leasehold_protocol::{Answer, Command, NodeSet, Round, Verdict, validity};

use super::{Main, Renewer, TaskClient};
use crate::action::Action;
use crate::effects::Report;
use crate::lifecycle::OnFailure;
use crate::program::ClientProgram;
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime> TaskClient<I> {
    /// The renewal in progress.
    fn renewal(&mut self) -> &mut Round<I> {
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
            (Main::Acquiring, _) if scope.tasks().calls.acquire_never_times_out => None,
            (Main::Acquiring, _) => Some(self.main_deadline),
            (_, Renewer::InFlight) => {
                scope.settings().renewal_timeout.map(|after| self.renewal_started().plus(after))
            }
            _ => None,
        }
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
                if is_answered(&self.round) || is_decided && !calls.acquire_waits_for_all {
                    self.finish_acquisition(scope, now, &mut action);
                }
            }
            Command::Extend => {
                self.pending.remove(node);
                let in_flight = self.renewer == Renewer::InFlight;
                let round = self.renewal();
                if in_flight && round.awaits(node) {
                    round.count(node, answer);
                    let is_decided = round.verdict(quorum) == Verdict::Won
                        || round.rules_out_quorum(scope.config.nodes(), quorum);
                    if is_answered(round) || is_decided && calls.extend_returns_early {
                        self.finish_renewal(scope, now, &mut action);
                    }
                }
            }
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

    /// Ends the acquisition with the replies so far.
    pub(super) fn finish_acquisition(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let round = std::mem::take(&mut self.round);
        let until = round.t0.plus(scope.config.validity());
        self.main_deadline = I::default();
        if round.verdict(scope.config.quorum()) == Verdict::Won && validity::believed(now, until) {
            self.main = Main::Working;
            self.valid_until = until;
            if self.renewer == Renewer::Off {
                self.renewer = Renewer::Waiting;
                self.timer_at = now.plus(scope.settings().renew_every);
            }
            action.report = Some(Report::Acquired { valid_until: until });
            return;
        }
        action.report = Some(Report::Denied { taken: !round.tally.foreign.is_empty() });
        self.cancelled = true;
        // A library without a clean-up takes a late grant for a success, and its user releases it.
        if scope.tasks().calls.acquire_leaves_keys && round.tally.done.is_empty() {
            self.main = Main::Done;
        } else {
            self.release(scope, action);
        }
    }

    /// Ends the renewal with the replies so far, and reports the result.
    pub(super) fn finish_renewal(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        if self.previous_renewal.0.is_open() {
            self.pending = NodeSet::EMPTY;
        }
        let round = std::mem::take(self.renewal());
        let quorum = scope.config.quorum();
        let until = round.t0.plus(scope.config.validity());
        let extended = round.verdict(quorum) == Verdict::Won && validity::believed(now, until);
        self.after_renewal(scope, now, extended);
        if !extended && scope.tasks().calls.failed_extend_releases {
            action.commands.release = round.asked;
            if self.renewer_gave_up(scope, OnFailure::Stop) {
                // The main task hears of the failure only when these releases have returned.
                self.owed = round.asked;
            }
        }
        action.renewal_outcome = true;
        action.report = Some(if extended {
            if !self.stopped() {
                self.valid_until = until;
            }
            Report::Extended { valid_until: until }
        } else if round.rules_out_quorum(scope.config.nodes(), quorum) {
            Report::AlreadyTaken
        } else {
            Report::RenewalFailed
        });
    }
}

fn is_answered<I>(round: &Round<I>) -> bool {
    round.asked.without(round.tally.counted()).is_empty()
}

//! The renewer's steps.

use leasehold_protocol::Round;

use super::{Main, PreviousRenewal, Renewer, Task, TaskClient};
use crate::action::Action;
use crate::lifecycle::{Backoff, OnFailure, Operation};
use crate::program::ClientProgram;
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime> TaskClient<I> {
    pub(super) fn tick_due(&self, now: I, renewals_left: u8) -> bool {
        self.renewer == Renewer::Waiting && renewals_left > 0 && self.timer_at <= now
    }

    /// The pause that takes the place of the renewal interval, if the last renewal has ended in an error.
    fn backoff(&self, scope: &Scope) -> Option<Backoff> {
        scope.tasks().backoff.filter(|_| self.tries.errors > 0)
    }

    /// Ticks cannot tell one backoff from another, so the checker tries every pause up to the longest.
    pub(super) fn may_end_backoff(&self, scope: &Scope, renewals_left: u8) -> bool {
        let has_next_turn = self.renewer == Renewer::Waiting && renewals_left > 0;
        I::IN_TICKS && has_next_turn && self.backoff(scope).is_some()
    }

    /// Whether the cancel flag does not interrupt the wait for the next turn.
    fn sleeps(&self, scope: &Scope) -> bool {
        self.backoff(scope).map_or_else(|| scope.tasks().renewer_sleeps(), |it| !it.ends_at_stop)
    }

    pub(super) fn count_errors(&mut self, scope: &Scope, is_error: bool) {
        let tells_errors_apart =
            scope.tasks().on_error.is_some() || scope.tasks().backoff.is_some();
        self.tries.errors =
            if is_error && tells_errors_apart { self.tries.errors.saturating_add(1) } else { 0 };
    }

    /// What follows the last renewal, given that it has failed.
    pub(super) fn after_failure(&self, scope: &Scope) -> OnFailure {
        if self.tries.errors > 0 { scope.tasks().after_error() } else { scope.tasks().on_failure }
    }

    /// Whether it sees the cancel flag between two turns. One that sleeps takes another turn first,
    /// if the scope has one left.
    pub(super) fn quits(&self, scope: &Scope, renewals_left: u8) -> bool {
        self.cancelled
            && match self.renewer {
                Renewer::Waiting => renewals_left == 0 || !self.sleeps(scope),
                Renewer::InFlight => scope.tasks().calls.cancel_abandons_renewal,
                Renewer::Off | Renewer::Awake => false,
            }
    }

    pub(super) fn quit(&mut self) {
        if self.renewer == Renewer::InFlight {
            *self.renewal() = Round::default();
            self.renewer_done = 0;
            self.tries.has_another = false;
            self.mutex.take_if(|owner| *owner == Task::Renewer);
        }
        self.renewer = Renewer::Off;
    }

    /// Whether the library does not run the work, because a renewal is under way or has failed.
    pub(crate) fn work_rests(&self, scope: &Scope) -> bool {
        scope.tasks().calls.suspends_work && self.renewer != Renewer::Waiting
    }

    /// Whether a renewal is under way for a lock that its caller never got.
    pub(crate) fn renews_abandoned_lock(&self) -> bool {
        self.main == Main::Abandoned && self.renewer == Renewer::InFlight
    }

    /// Whether the stop is over, and the renewer waits for its next turn.
    pub(crate) fn renews_after_stop(&self) -> bool {
        self.has_ended_stop() && self.renewer == Renewer::Waiting
    }

    pub(super) fn wake_up(&mut self, scope: &Scope, now: I) {
        let calls = &scope.tasks().calls;
        if calls.suspends_work {
            self.valid_until = self.valid_until.min(now);
        }
        if !self.is_acquiring() {
            self.tries.has_another = calls.retries_renewal;
        }
        self.renewer = Renewer::Awake;
        self.renewer_done = scope.tasks().renewer_pauses().into();
        if I::IN_TICKS {
            // The checker's backoff can end early, and does not depend on the number of errors.
            self.timer_at = self.timer_at.min(now);
            self.tries.errors = 0;
        }
    }

    /// The step that it can take now. It waits during an acquisition, because the lock object has
    /// only one round.
    pub(super) fn ready_step_of_renewer(&self, scope: &Scope) -> Option<Operation> {
        if self.renewer != Renewer::Awake || self.is_acquiring() {
            return None;
        }
        let next = scope.tasks().renewer.get(usize::from(self.renewer_done)).copied();
        next.filter(|next| *next != Operation::TakeMutex || self.mutex.is_none())
    }

    pub(super) fn continue_renewer(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let Some(operation) = self.ready_step_of_renewer(scope) else { return };
        self.stalled = false;
        match operation {
            Operation::Extend => return self.send_renewal(scope, now, action),
            Operation::CheckFlag if self.cancelled => {
                return self.skip_turn(scope, now);
            }
            // A stop forgets the deadline. The renewer then goes on, which is the worse case.
            Operation::CheckDeadline if self.lost(now) => {
                self.skip_turn(scope, now);
                self.renewer = Renewer::Off;
                return;
            }
            Operation::TakeMutex => self.mutex = Some(Task::Renewer),
            Operation::DropMutex => self.mutex = None,
            Operation::CheckFlag
            | Operation::CheckDeadline
            | Operation::Sleep
            | Operation::Wait
            | Operation::Cancel
            | Operation::Join
            | Operation::Release => {}
        }
        self.finish_step(scope, now);
    }

    pub(super) fn after_renewal(&mut self, scope: &Scope, now: I, extended: bool) {
        self.timer_at = now.max(self.timer_at.plus(scope.settings().renew_every));
        if extended || self.after_failure(scope) == OnFailure::Continue {
            self.finish_step(scope, now);
        } else {
            self.end_turn(scope, now);
            self.renewer = Renewer::Off;
        }
    }

    fn finish_step(&mut self, scope: &Scope, now: I) {
        self.renewer = Renewer::Awake;
        self.renewer_done += 1;
        if usize::from(self.renewer_done) == scope.tasks().renewer.len() {
            self.end_turn(scope, now);
        }
    }

    fn skip_turn(&mut self, scope: &Scope, now: I) {
        self.tries.has_another = false;
        self.tries.errors = 0;
        self.end_turn(scope, now);
    }

    fn end_turn(&mut self, scope: &Scope, now: I) {
        self.renewer = Renewer::Waiting;
        self.renewer_done = 0;
        self.mutex.take_if(|owner| *owner == Task::Renewer);
        if let Some(backoff) = self.backoff(scope) {
            let pause =
                if I::IN_TICKS { backoff.longest } else { backoff.after(self.tries.errors) };
            self.timer_at = now.plus(pause);
        } else if scope.tasks().renewer_pauses() {
            self.timer_at = now.plus(scope.settings().renew_every);
        }
        if self.cancelled && self.sleeps(scope) {
            self.renewer = Renewer::Off;
        }
    }

    /// The state that remains when the next lease starts: the renewer, if it is still running.
    pub(super) fn remaining_renewer(&self) -> Self {
        let TaskClient { renewer, renewer_done, mutex, stalled, timer_at, round, pending, .. } =
            *self;
        let running =
            TaskClient { renewer, renewer_done, mutex, stalled, timer_at, ..TaskClient::default() };
        match renewer {
            Renewer::Off => TaskClient::default(),
            Renewer::InFlight => {
                TaskClient { previous_renewal: PreviousRenewal(round), pending, ..running }
            }
            Renewer::Waiting | Renewer::Awake => running,
        }
    }
}

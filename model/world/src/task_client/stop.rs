//! The main task's steps after its work is done.

use super::{Main, Renewer, Task, TaskClient};
use crate::action::Action;
use crate::lifecycle::{OnFailure, Operation, WorkEnds};
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime> TaskClient<I> {
    /// Ends the work. A cancel that comes first is part of this step.
    pub(super) fn begin_stop(&mut self, scope: &Scope, now: I) {
        self.main = Main::Stopping;
        self.valid_until = I::default();
        self.stop_left = scope.tasks().stop.len() as u8;
        if self.next_of_stop(scope) == Some(Operation::Cancel) {
            self.cancelled = true;
            self.stop_left -= 1;
        }
        self.schedule_stop(scope, now);
    }

    /// Takes the step that [`ready_step_of_stop`](Self::ready_step_of_stop) returns.
    pub(super) fn continue_stop(&mut self, scope: &Scope, now: I, action: &mut Action<I>) {
        let Some(operation) = self.next_of_stop(scope) else { return };
        self.stop_left -= 1;
        let mut returns_at = now;
        match operation {
            Operation::Cancel => self.cancelled = true,
            Operation::TakeMutex => {
                self.mutex = Some(Task::Main);
                // A renewer that needs the mutex is now blocked instead.
                self.stalled &= self.ready_step_of_renewer(scope).is_some();
            }
            Operation::DropMutex => self.mutex = None,
            Operation::Release => {
                self.release(scope, action);
                returns_at = now.plus(scope.settings().renewal_timeout.unwrap_or(0));
            }
            Operation::Join
            | Operation::Sleep
            | Operation::Wait
            | Operation::CheckFlag
            | Operation::CheckDeadline
            | Operation::Extend => {}
        }
        self.schedule_stop(scope, returns_at);
    }

    /// Sets the time of the next step. A sleep only delays the step after it.
    pub(super) fn schedule_stop(&mut self, scope: &Scope, from: I) {
        self.main_deadline = match self.next_of_stop(scope) {
            None => I::default(),
            Some(Operation::Sleep) => {
                self.stop_left -= 1;
                from.plus(scope.tasks().sleep.unwrap_or(scope.settings().renew_every))
            }
            Some(_) => from,
        };
    }

    fn next_of_stop(&self, scope: &Scope) -> Option<Operation> {
        let stop = &scope.tasks().stop;
        stop.get(stop.len() - usize::from(self.stop_left)).copied()
    }

    /// When the stop can go on, unless it is over or waits without a time limit.
    pub(super) fn stop_due(&self, scope: &Scope) -> Option<I> {
        let awaits_release =
            self.main == Main::Unlocking && scope.settings().renewal_timeout.is_none();
        let goes_on = self.stop_left > 0 && !awaits_release && !self.waits_for_renewer(scope);
        goes_on.then_some(self.main_deadline)
    }

    pub(super) fn ready_step_of_stop(&self, scope: &Scope, now: I) -> Option<Operation> {
        self.stop_due(scope).filter(|at| *at <= now).and_then(|_| self.next_of_stop(scope))
    }

    /// Whether a failed renewal has ended the renewer during the work, and `policy` applies to that.
    pub(crate) fn renewer_gave_up(&self, scope: &Scope, policy: OnFailure) -> bool {
        self.main == Main::Working
            && self.renewer == Renewer::Off
            && self.after_failure(scope) == policy
            && self.owed.is_empty()
            && (policy != OnFailure::Stop || scope.settings().work_ends != Some(WorkEnds::Never))
    }

    /// Whether the stop needs the renewer to end, or to drop the mutex.
    pub(crate) fn waits_for_renewer(&self, scope: &Scope) -> bool {
        match self.next_of_stop(scope) {
            Some(Operation::Join) => self.renewer != Renewer::Off,
            Some(Operation::TakeMutex) => self.mutex.is_some(),
            _ => false,
        }
    }

    /// Whether the stop waits for the renewer, which in turn waits for something that only the stop
    /// can provide: the cancel flag or the mutex.
    pub(crate) fn is_deadlocked(&self, scope: &Scope) -> bool {
        self.waits_for_renewer(scope)
            && match self.renewer {
                Renewer::Waiting => !self.cancelled,
                Renewer::Awake => self.ready_step_of_renewer(scope).is_none(),
                Renewer::Off | Renewer::InFlight => false,
            }
    }

    /// Whether the stop waits for a renewal that has no time limit and is as old as the TTL.
    pub(crate) fn waits_for_silent_node(&self, scope: &Scope, now: I) -> bool {
        self.waits_for_renewer(scope)
            && self.renewal_is_overdue_at(scope).is_some_and(|at| now >= at)
    }

    /// When the renewal in progress is as old as the TTL, if it has no time limit.
    pub(crate) fn renewal_is_overdue_at(&self, scope: &Scope) -> Option<I> {
        let is_unlimited =
            self.renewer == Renewer::InFlight && scope.settings().renewal_timeout.is_none();
        is_unlimited.then(|| self.renewal_started().plus(scope.config.ttl()))
    }

    /// Whether the release of the current lease was sent.
    pub fn has_released(&self) -> bool {
        matches!(self.main, Main::Unlocking | Main::Done)
    }
}

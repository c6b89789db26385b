//! When a command that never exits gets SIGTERM during a run, so that its release can be seen.

use super::Control;
use super::run::Run;
use crate::log::{End, Event, MS, Micros, SECOND};
use crate::play::Play;
use crate::{Fault, Role};

/// How long an undisturbed run goes on after SIGTERM.
const GRACE: Micros = 2 * SECOND;
/// Time for a program to install its signal handler, and to get to its work.
const SETTLING: Micros = 500 * MS;

impl Run {
    /// Sends SIGTERM once that is due. Returns how an undisturbed run ends if the command does not.
    pub(super) fn shut_down(&self, length: Option<Micros>, now: Micros) -> Option<End> {
        if let Some(since) = self.state.borrow().shutdown {
            return (self.play.is_none() && now > since + GRACE).then_some(End::Stopped);
        }
        let is_due = match &self.play {
            None => now > self.state.borrow().connected? + length?,
            Some(play) => self.awaits_release(play, now),
        };
        if is_due {
            self.state.borrow_mut().shutdown = Some(now);
            self.record(Event::Shutdown);
            self.control(Control::Term);
        }
        None
    }

    /// Whether the plan waits for a release that only a shutdown brings.
    fn awaits_release(&self, play: &Play, now: Micros) -> bool {
        let (lock, state) = (&play.profile.locks[play.lock], self.state.borrow());
        if play.plan.others > 0 || !lock.is_released_at_shutdown() {
            return false;
        }
        let lease = state.ledger.leases.iter().find(|lease| lease.lock == play.lock);
        let settled = lock.longest(|lease| lease.first_step) + SETTLING;
        let is_next =
            state.director.upcoming(play).is_some_and(|(_, step)| step.role == Role::Release);
        let is_racing = play.plan.has(Fault::Hold) && !state.held.is_empty();
        is_racing || (is_next && lease.is_some_and(|lease| now > lease.from + settled))
    }
}

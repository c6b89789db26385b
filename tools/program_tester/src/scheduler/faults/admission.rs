//! Which copy goes first, and when the others come.
//!
//! Start-ups differ by seconds. So each copy is stopped at its first attempt on the lock under test, until all have
//! got that far. The last to arrive is never stopped: it is the first copy, and gets the lock before the others are
//! admitted.

use super::Faults;
use crate::Fault;
use crate::log::{Event, MS, Micros, NEVER};
use crate::scheduler::{Control, HEAD_START, Message, RunState};

/// The least time between the end of a copy and its next start.
const REST: Micros = 200 * MS;

/// How far a copy has come.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Admission {
    #[default]
    Starting,
    /// The copy waits at its first attempt.
    Arrived,
    Admitted,
}

impl Faults {
    /// Holds each copy at its first attempt on the lock, so that a slow start does not decide which gets it. The last
    /// copy to arrive goes on at once, and the others once that has the lock. Returns the sender's number if its
    /// message may go on, which may differ from the number in the message.
    pub(super) fn admit(&mut self, message: &Message<'_>, run: &mut RunState) -> Option<usize> {
        let mut copy = message.copy;
        if self.copies[copy].admission == Admission::Admitted || !self.is_attempt(message) {
            return Some(copy);
        }
        if self.copies[copy].admission == Admission::Starting {
            copy = self.number_on_arrival(copy, run);
            if copy > 0 {
                // The copy is stopped, so that its request does not time out while it is held.
                run.control(copy, Control::Stop);
                return None;
            }
        } else if self.admitted.is_none() && run.copies[copy].exit.is_none() {
            return None;
        } else {
            // The stopped copy goes on a little after its request, so that it finds the reply before it reads its
            // clock.
            self.copies[copy].continues_at = Some(run.now() + HEAD_START);
            run.wake_at(run.now() + HEAD_START);
        }
        run.record(copy, Event::Admitted);
        self.begin(copy, run);
        Some(copy)
    }

    /// Notes that a copy has reached its first attempt, and returns its final number. The numbers count down, so the
    /// last copy to arrive, which never has to be stopped, becomes copy 0 and gets the lock first.
    fn number_on_arrival(&mut self, copy: usize, run: &mut RunState) -> usize {
        self.copies[copy].admission = Admission::Arrived;
        run.note_start(copy);
        let number = self.copies.iter().filter(|it| it.admission == Admission::Starting).count();
        self.copies.swap(copy, number);
        run.swap_numbers(copy, number);
        self.copies[number].cursor.copy = number;
        number
    }

    fn have_all_arrived(&self) -> bool {
        self.copies.iter().all(|copy| copy.admission != Admission::Starting)
    }

    /// Admits the waiting copies once all have reached the lock and the first has got it. Until then, a copy that has
    /// given up may be started again. Returns `false` if the copies can no longer gather because a copy has exited, so
    /// that the run can end.
    pub(super) fn gather(&mut self, run: &mut RunState) -> bool {
        if self.have_all_arrived() && self.has_first_got_lock(run) {
            self.admitted = Some(run.now());
            // The next tick restarts a waiter that has already exited, and names the run's new deadline.
            run.needs_tick.set(true);
            return true;
        }
        self.restart_copy_that_gave_up(run)
    }

    /// Starts a copy again that has exited before it reached the lock under test, because another copy held an earlier
    /// lock. The restart waits until the other copies have arrived, so that the way is free. Returns `false` if a copy
    /// has exited for another reason, or if the restarts are used up.
    fn restart_copy_that_gave_up(&mut self, run: &mut RunState) -> bool {
        let is_starting = |copy: &usize| self.copies[*copy].admission == Admission::Starting;
        let (ended, running): (Vec<usize>, _) =
            (0..self.copies.len()).partition(|copy| run.copies[*copy].exit.is_some());
        let Some(&copy) = ended.first() else { return true };
        let has_given_up = ended.iter().all(is_starting) && self.copies[copy].denials > 0;
        if !has_given_up || self.restarts >= self.play.plan.others {
            return false;
        }
        if !running.iter().any(is_starting) {
            self.restarts += 1;
            run.restart(copy);
        }
        true
    }

    /// Starts the waiters again that have exited without working, as cron would, so that a program which tries only
    /// once can still take over. That waits for the end of the first copy's lease, unless it has no TTL, since they
    /// would only give up again. A plan with [`Fault::Linger`] only looks at the second copy's first attempt, and needs
    /// no restart.
    pub(super) fn restart_waiters(&self, run: &mut RunState) {
        let lease = run.copies[0].ledger.leases_of(self.play.lock).next_back();
        let is_yet_to_expire =
            lease.is_some_and(|lease| lease.until < NEVER && !run.is_past(lease.until));
        if is_yet_to_expire || self.play.plan.has(Fault::Linger) {
            return;
        }
        for (number, copy) in self.copies.iter().enumerate().skip(1) {
            if copy.steps == 0
                && run.copies[number].exit.is_some_and(|exit| run.is_past(exit.at + REST))
            {
                run.restart(number);
            }
        }
    }
}

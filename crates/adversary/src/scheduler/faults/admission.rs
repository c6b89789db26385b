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
    /// It waits at its first attempt.
    Arrived,
    Admitted,
}

impl Faults {
    /// Returns the number of the sender, once its message may go on.
    pub(super) fn admit(&mut self, message: &Message<'_>, run: &mut RunState) -> Option<usize> {
        let mut copy = message.copy;
        if self.copies[copy].admission == Admission::Admitted || !self.is_attempt(message) {
            return Some(copy);
        }
        if self.copies[copy].admission == Admission::Starting {
            self.copies[copy].admission = Admission::Arrived;
            run.note_start(copy);
            let number =
                self.copies.iter().filter(|it| it.admission == Admission::Starting).count();
            self.copies.swap(copy, number);
            run.swap_numbers(copy, number);
            copy = number;
            self.copies[copy].cursor.copy = copy;
            if copy > 0 {
                run.control(copy, Control::Stop);
                return None;
            }
        } else if self.admitted.is_none() && run.copies[copy].exit.is_none() {
            return None;
        } else {
            self.copies[copy].continues = Some(run.now() + HEAD_START);
            run.wake_at(run.now() + HEAD_START);
        }
        run.record(copy, Event::Admitted);
        self.begin(copy, run);
        Some(copy)
    }

    fn have_all_arrived(&self) -> bool {
        self.copies.iter().all(|copy| copy.admission != Admission::Starting)
    }

    /// Admits the others once the first has the lock. Returns whether that has happened or still can.
    pub(super) fn gather(&mut self, run: &mut RunState) -> bool {
        if self.have_all_arrived() && self.has_first_got_lock(run) {
            self.admitted = Some(run.now());
            return true;
        }
        let is_starting = |copy: &usize| self.copies[*copy].admission == Admission::Starting;
        let (ended, running): (Vec<usize>, _) =
            (0..self.copies.len()).partition(|copy| run.copies[*copy].exit.is_some());
        let Some(&copy) = ended.first() else { return true };
        // A copy may give up at an earlier lock, which another has. It is started again when the way is free.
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

    /// Starts the waiters again that have given up, as cron would. While the lock is held, they would only give up again.
    pub(super) fn restart_waiters(&self, run: &mut RunState) {
        let now = run.now();
        let lease = run.copies[0].ledger.leases_of(self.play.lock).next_back();
        if lease.is_some_and(|lease| (now..NEVER).contains(&lease.until))
            || self.play.plan.has(Fault::Linger)
        {
            return;
        }
        for (number, copy) in self.copies.iter().enumerate().skip(1) {
            if copy.steps == 0 && run.copies[number].exit.is_some_and(|exit| now > exit.at + REST) {
                run.restart(number);
            }
        }
    }
}

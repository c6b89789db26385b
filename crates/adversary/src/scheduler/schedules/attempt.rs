//! The copy that first tries to get the lock is stopped there, until the other has had the lock.

use super::pair::{Pair, SLOWDOWN};
use crate::Role;
use crate::log::{End, Event, Micros, Release, Scheduling};
use crate::scheduler::{Decision, HEAD_START, Message, RunState, Scheduler};

pub(super) struct HoldAttempt {
    pair: Pair,
    held: Option<Micros>,
    released: Option<Micros>,
}

impl HoldAttempt {
    pub(super) fn new(pair: Pair) -> HoldAttempt {
        HoldAttempt { pair, held: None, released: None }
    }

    /// Whether a copy has ended, or has had its first lease. A leader among services keeps that until SIGTERM.
    fn await_job(&self, copy: usize, since: Micros, run: &mut RunState) -> bool {
        let lease = run.copies[copy].ledger.leases_of(self.pair.play.lock).next();
        lease.is_some_and(|lease| lease.let_go.is_some()) || self.pair.await_end(copy, since, run)
    }
}

impl Scheduler for HoldAttempt {
    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let attempt = Some((self.pair.play.lock, Role::Acquire));
        let is_attempt = message.requests.iter().any(|request| request.part == attempt);
        let Some(call) = message.call.filter(|_| is_attempt && self.released.is_none()) else {
            return Decision::Deliver;
        };
        run.note_start(message.copy);
        if self.held.is_none() {
            self.held = Some(run.now());
            run.swap_numbers(message.copy, 0);
            run.record(0, Event::Scheduled(Scheduling::Held(Box::new(call.clone()))));
            self.pair.stop(0, run);
        } else if message.copy == 1 {
            return Decision::Deliver;
        }
        Decision::Hold(run.soon())
    }

    fn wake(&mut self, run: &mut RunState) {
        self.pair.resume(run);
    }

    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        match (self.held, self.released) {
            (_, Some(since)) if self.await_job(0, since, run) => return Some(End::Decided),
            (Some(since), None) if self.await_job(1, since, run) => {
                self.released = Some(run.now());
                run.record(0, Event::Scheduled(Scheduling::Released(Release::Ended)));
                run.wake_at(run.soon() + HEAD_START);
            }
            (None, _) if run.copies.iter().all(|copy| copy.exit.is_some()) => {
                return Some(End::Decided);
            }
            _ => {}
        }
        let limit = self.pair.time_limit();
        (run.now() > self.released.or(self.held).map_or(SLOWDOWN * limit, |since| since + limit))
            .then_some(End::CutOff)
    }
}

//! The copies of one run: who goes first, when the others come, and when they have had their time.
//!
//! Start-ups differ by seconds. So each copy is stopped at its first attempt on the lock under test, until all have
//! got that far. The last to arrive is never stopped: it is the first copy, and gets the lock before the others are
//! admitted.

use std::cell::{Cell, OnceCell};
use std::rc::{Rc, Weak};

use super::Control;
use super::director::time_to_begin;
use super::run::Run;
use crate::inference::thresholds::STEPS;
use crate::log::{End, Entry, Event, Log, MS, Micros, NEVER, Request, SECOND};
use crate::play::Play;
use crate::scheduler::faults::goal::is_decided;
use crate::{Fault, Role};

/// A stopped copy goes on this long after its request, so that it finds the reply before it reads its clock.
const HEAD_START: Micros = 15 * MS;
/// The least time between the end of a copy and its next start.
const REST: Micros = 200 * MS;

/// What all copies of a run share.
#[derive(Default)]
pub(super) struct Cast {
    pub(super) runs: OnceCell<Vec<Weak<Run>>>,
    arrivals: Cell<usize>,
    /// How often a copy was started again before it had arrived.
    restarts: Cell<usize>,
    /// When the others were admitted.
    admitted: Cell<Option<Micros>>,
    /// The steps of work of all but the first copy.
    pub(super) other_steps: Cell<usize>,
    /// Whether one of them has tried to get the lock under test.
    pub(super) has_other_tried: Cell<bool>,
}

impl Cast {
    /// The first copy first. Those that have never arrived are last.
    pub(super) fn in_order(&self) -> Vec<Rc<Run>> {
        let mut runs: Vec<_> =
            self.runs.get().into_iter().flatten().flat_map(Weak::upgrade).collect();
        runs.sort_by_key(|run| run.number.get().unwrap_or(usize::MAX));
        runs
    }

    pub(super) fn entries(&self) -> Vec<Entry> {
        let mut all = Vec::new();
        for (copy, run) in self.in_order().iter().enumerate() {
            all.extend(
                run.state.borrow().log.entries.iter().map(|entry| Entry { copy, ..entry.clone() }),
            );
        }
        all.sort_by_key(|entry| entry.at);
        all
    }

    /// A copy may give up at an earlier lock, which another has. It is started again when the way is free. Returns
    /// whether all can still arrive.
    fn gather(&self, runs: &[Rc<Run>]) -> bool {
        let Some(ended) = runs.iter().find(|run| run.exit.get().is_some()) else { return true };
        let has_given_up = ended.number.get().is_none() && ended.state.borrow().denials > 0;
        if !has_given_up || self.restarts.get() + 1 >= runs.len() {
            return false;
        }
        if runs.iter().all(|run| run.number.get().is_some() || run.exit.get().is_some()) {
            self.restarts.set(self.restarts.get() + 1);
            ended.restart();
        }
        true
    }

    /// Admits the others, and starts them again. Returns how the run ends, once it does.
    pub(super) fn direct(&self, play: &Play, now: Micros, may_judge: bool) -> Option<End> {
        let runs = self.in_order();
        let first = &runs[0];
        let Some(admitted) = self.admitted.get() else {
            if first.number.get() == Some(0) && first.is_under_way(play) {
                self.admitted.set(Some(now));
            } else if !self.gather(&runs) {
                return Some(End::Decided);
            }
            let mut connections = runs.iter().map(|run| run.state.borrow().connected);
            let last = connections.try_fold(0, |last, at| Some(at?.max(last)));
            return (now > time_to_begin(play, last)).then_some(End::CutOff);
        };
        // As cron would. While the lock is held, a copy that has given up would only give up again.
        let is_held = first.lease_end(play).is_some_and(|end| (now..NEVER).contains(&end));
        for run in runs[1..].iter().filter(|_| !is_held && !play.plan.has(Fault::Linger)) {
            let has_rested = run.exit.get().is_some_and(|(at, _)| now > at + REST);
            if has_rested && run.state.borrow().steps == 0 {
                run.restart();
            }
        }
        if may_judge
            && is_decided(play, &Log { entries: self.entries(), until: now, ..Log::default() })
        {
            return Some(End::Decided);
        }
        let lock = &play.profile.locks[play.lock];
        let job = match play.profile.service_time {
            Some(time) if lock.is_kept() => time.max(lock.interval.unwrap_or(0)),
            Some(_) | None => play.profile.duration - play.profile.lead,
        };
        let limit = job + takeover(play) + SECOND + 2 * play.profile.work.time_to_notice();
        (now > admitted + limit).then_some(End::CutOff)
    }
}

/// How long another copy may take to begin its work, once the first no longer renews.
pub(super) fn takeover(play: &Play) -> Micros {
    let lock = &play.profile.locks[play.lock];
    let start = 2 * play.profile.lead + lock.longest(|lease| lease.first_step);
    let patience = play.profile.patience;
    // Other plans do not wait for a long TTL, as that of a key which is never released.
    let needs_expiry = play.plan.steps.iter().any(|step| step.copy == 0 && step.fault.cuts_off());
    let ttl = lock.ttl.filter(|ttl| needs_expiry || *ttl < patience);
    ttl.map_or(patience, |ttl| ttl + 2 * SECOND) + start
}

impl Run {
    fn restart(&self) {
        self.exit.set(None);
        self.is_over.set(false);
        self.control(Control::Restart);
    }

    /// Whether the copies wait for each other at this request. Where locks are held together, any attempt will do,
    /// so that a stopped copy holds none.
    pub(super) fn needs_admission(&self, request: &Request) -> bool {
        let (Some(play), Some((lock, Role::Acquire))) = (&self.play, request.part) else {
            return false;
        };
        lock == play.lock || play.profile.locks[play.lock].is_concurrent
    }

    /// Returns when this copy may send its first attempt.
    pub(super) async fn await_admission(self: &Rc<Self>) {
        let Some(play) = self.play.as_ref().filter(|play| play.plan.others > 0) else { return };
        let cast = &self.cast;
        let is_new = self.number.get().is_none();
        if is_new {
            let number =
                play.plan.others.saturating_sub(cast.arrivals.replace(cast.arrivals.get() + 1));
            self.number.set(Some(number));
            self.state.borrow_mut().director.copy = number;
            self.note_start();
        }
        let is_first = self.number.get() == Some(0);
        if !is_first && cast.admitted.get().is_none() {
            self.control(Control::Stop);
            self.wait(|_, _| cast.admitted.get().is_some()).await;
        }
        if is_new {
            self.record(Event::Admitted);
            self.begin();
            let run = Rc::clone(self);
            tokio::task::spawn_local(async move {
                run.sleep_until(run.now() + HEAD_START).await;
                if !is_first {
                    run.control(Control::Continue);
                }
            });
        }
    }

    /// Whether it has the lock under test.
    fn is_under_way(&self, play: &Play) -> bool {
        let state = self.state.borrow();
        if play.profile.locks[play.lock].is_opaque {
            return state.steps > 0;
        }
        state.ledger.leases.iter().filter(|lease| lease.lock == play.lock).count() > play.plan.skip
    }

    fn lease_end(&self, play: &Play) -> Option<Micros> {
        let state = self.state.borrow();
        state.ledger.leases.iter().rfind(|lease| lease.lock == play.lock).map(|lease| lease.until)
    }

    /// Waits until another copy is at work, or has had its time to get there.
    pub(super) async fn await_takeover(&self, play: &Play) {
        let (steps, limit) = (self.cast.other_steps.get(), self.now() + takeover(play));
        self.wait(|_, now| self.cast.other_steps.get() >= steps + STEPS - 1 || now > limit).await;
    }
}

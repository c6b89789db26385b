//! Lines and writes, and the faults that are due at them or at the start.

use std::rc::Rc;

use tokio::task::spawn_local;

use super::Control;
use super::node::Outage;
use super::run::Run;
use crate::log::{Event, Key, MS, Micros};
use crate::play::Play;
use crate::{Fault, Step};

/// A pause lasts this much longer than the lease.
const PAST_EXPIRY: Micros = 200 * MS;

impl Run {
    /// The program starts, or is admitted.
    pub(super) fn begin(self: &Rc<Self>) {
        let Some(play) = &self.play else { return };
        let due = self.state.borrow_mut().director.at_start(play, self.now());
        if let Some((index, step)) = due {
            self.inflict(play, index, step, Key::new());
        }
    }

    /// Records a line or a write. If it is a step of work, a fault may be due.
    pub(super) fn activity(self: &Rc<Self>, event: Event) {
        let due = self.fault_at(&event);
        self.record(event);
        if let (Some((index, step, key)), Some(play)) = (due, &self.play) {
            self.inflict(play, index, step, key);
        }
    }

    fn fault_at(&self, event: &Event) -> Option<(usize, Step, Key)> {
        let play = self.play.as_ref()?;
        let step = self.recogniser.as_ref()?.step(event)?;
        let state = &mut *self.state.borrow_mut();
        let now = self.now();
        state.last_work = now;
        if self.number.get()? > 0 {
            self.cast.other_steps.set(self.cast.other_steps.get() + 1);
        }
        state.steps += 1;
        if play.profile.locks[play.lock].is_opaque {
            return state.director.at_work(play, [(&Key::new(), 0)].into_iter(), now);
        }
        let held = state.ledger.leases.iter().rev().take(100).filter(|lease| {
            lease.lock == play.lock
                && lease.covers(now)
                && (!play.profile.work.names_keys || step.names(&lease.key))
        });
        state.director.at_work(play, held.map(|lease| (&lease.key, lease.from)), now)
    }

    fn inflict(self: &Rc<Self>, play: &Play, index: usize, step: Step, key: Key) {
        let Step { fault, role, .. } = step;
        let lock = play.lock;
        self.record(Event::Fault { step: index, lock, fault, role, node: None, key: key.clone() });
        match fault {
            Fault::Outage | Fault::Blackout => self.cut(step, Some(Outage::Refuses)),
            Fault::Partition => self.cut(step, Some(Outage::Silent)),
            Fault::Lag => self.state.borrow_mut().lags = true,
            Fault::Kill => self.control(Control::Kill),
            Fault::Term => self.control(Control::Term),
            Fault::Pause | Fault::Stall | Fault::ShortStall => self.control(Control::Stop),
            // A plan has these only at requests.
            Fault::Steal
            | Fault::Busy
            | Fault::Amnesia
            | Fault::Scripts
            | Fault::Refusal
            | Fault::Reset
            | Fault::ReplyLoss
            | Fault::ReplyDelay
            | Fault::SlowReply
            | Fault::Hold
            | Fault::Late
            | Fault::Linger
            | Fault::Delay
            | Fault::Down => {}
        }
        if fault.pauses() || fault == Fault::Blackout {
            spawn_local(Rc::clone(self).resume(step, key));
        }
    }

    fn cut(&self, step: Step, outage: Option<Outage>) {
        for node in (0..self.nodes.len()).filter(|node| step.is_at(*node)) {
            self.outages[node].send_replace(outage);
        }
    }

    /// Ends a pause, a stall or a blackout when it has had its time.
    async fn resume(self: Rc<Self>, step: Step, key: Key) {
        let Some(play) = &self.play else { return };
        let lock = &play.profile.locks[play.lock];
        let outlasts_lease = matches!(step.fault, Fault::Pause | Fault::Blackout);
        self.state.borrow_mut().rival_waits |= outlasts_lease;
        let lease = self.state.borrow().ledger.latest(&key).cloned();
        if outlasts_lease && play.plan.others > 0 {
            self.await_takeover(play).await;
        } else if let Some(lease) = lease {
            let nearly = lease.until - lock.stall_margin();
            let due = lock.interval.map(|interval| lease.last_grant() + interval + 20 * MS);
            let limit = lease.until + lock.ttl.unwrap_or(0);
            self.wait(|state, now| {
                // A renewal that was on its way when the pause began moves the end of the lease.
                let end = state.ledger.latest(&key).map_or(0, |lease| lease.until).min(limit);
                now >= match due {
                    _ if outlasts_lease => end + PAST_EXPIRY,
                    Some(due) if step.fault == Fault::ShortStall => nearly.min(due),
                    _ => nearly,
                }
            })
            .await;
        }
        self.state.borrow_mut().last_work = self.now();
        self.record(Event::Resumed);
        if step.fault.pauses() { self.control(Control::Continue) } else { self.cut(step, None) }
    }
}

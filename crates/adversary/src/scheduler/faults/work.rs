//! The faults at the start of a copy and at its steps of work.

use std::collections::BTreeMap;

use super::admission::Admission;
use super::deadline::takeover;
use super::{Faults, PAST_EXPIRY};
use crate::analysis::ledger::Lease;
use crate::inference::thresholds::{RENEWAL_ROUND, STEPS};
use crate::log::{Event, Key, Micros, NEVER};
use crate::scheduler::{Control, RunState};
use crate::{Fault, Step};

/// A pause, a stall or a blackout that has not ended.
pub(super) struct Interruption {
    step: Step,
    /// It ends at this time at the latest.
    limit: Micros,
    awaits: Option<Awaited>,
}

enum Awaited {
    /// The other copies have done so many steps in all.
    Takeover(usize),
    /// The lease on this key has ended. A renewal that was on its way when the fault began moves that.
    Expiry(Key),
}

impl Faults {
    /// A copy starts alone, or is admitted.
    pub(super) fn begin(&mut self, number: usize, run: &mut RunState) {
        let copy = &mut self.copies[number];
        copy.admission = Admission::Admitted;
        if let Some(index) = copy.cursor.at_start(&self.play, run.now()) {
            self.inflict(number, index, Key::new(), run);
        }
    }

    pub(super) fn inflict(&mut self, copy: usize, index: usize, key: Key, run: &mut RunState) {
        let step @ Step { fault, role, .. } = self.play.plan.steps[index];
        let lock = self.play.lock;
        run.record(
            copy,
            Event::Fault { step: index, lock, fault, role, node: None, key: key.clone() },
        );
        if fault.pauses() {
            run.control(copy, Control::Stop);
        } else if fault == Fault::Kill {
            run.control(copy, Control::Kill);
        } else if fault == Fault::Term {
            run.control(copy, Control::Term);
        } else if fault == Fault::Lag {
            self.copies[copy].lags = Some(BTreeMap::new());
        } else {
            self.nodes_of(step)
                .for_each(|node| run.set_outage(copy, node, self.outage(fault, node)));
        }
        if fault.pauses() || fault == Fault::Blackout {
            let interruption =
                self.interruption(step, run.copies[copy].ledger.latest(&key), run.now());
            self.copies[copy].interruptions.push(interruption);
            self.copies[copy].rival_waits |= fault.cuts_off();
            run.wake_at(run.now());
        }
    }

    fn interruption(&self, step: Step, lease: Option<&Lease>, now: Micros) -> Interruption {
        let lock = self.play.target();
        let (limit, awaits) = match lease {
            _ if step.fault.cuts_off() && !self.is_alone() => (
                now + takeover(&self.play),
                Some(Awaited::Takeover(self.other_steps() + STEPS - 1)),
            ),
            Some(lease) if step.fault.cuts_off() => (
                lease.until + lock.ttl.unwrap_or(0) + PAST_EXPIRY,
                Some(Awaited::Expiry(lease.key.clone())),
            ),
            Some(lease) => {
                let interval = lock.interval.filter(|_| step.fault == Fault::ShortStall);
                let due = interval
                    .map_or(NEVER, |interval| lease.last_grant() + interval + RENEWAL_ROUND);
                (due.min(lease.until - lock.stall_margin()), None)
            }
            None => (now, None),
        };
        Interruption { step, limit, awaits }
    }

    /// Ends the interruptions of a copy that have had their time.
    pub(super) fn resume(&mut self, copy: usize, run: &mut RunState) {
        let (state, now, other_steps) = (&run.copies[copy], run.now(), self.other_steps());
        let has_happened = |awaited: &Awaited| match awaited {
            Awaited::Takeover(steps) => other_steps >= *steps,
            Awaited::Expiry(key) => {
                state.ledger.latest(key).is_none_or(|lease| now >= lease.until + PAST_EXPIRY)
            }
        };
        let ended = self.copies[copy].interruptions.extract_if(.., |it| {
            state.exit.is_some() || now >= it.limit || it.awaits.as_ref().is_some_and(has_happened)
        });
        for Interruption { step, .. } in Vec::from_iter(ended) {
            self.copies[copy].last_work = now;
            run.record(copy, Event::Resumed);
            if step.fault.pauses() {
                run.control(copy, Control::Continue);
            } else {
                self.nodes_of(step).for_each(|node| run.set_outage(copy, node, None));
            }
        }
    }

    fn other_steps(&self) -> usize {
        self.copies[1..].iter().map(|copy| copy.steps).sum()
    }

    fn nodes_of(&self, step: Step) -> impl Iterator<Item = usize> {
        (0..self.play.profile.servers).filter(move |node| step.is_at(*node))
    }
}

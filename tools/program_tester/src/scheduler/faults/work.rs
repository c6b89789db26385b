//! The faults at the start of a copy and at its steps of work.

use std::collections::BTreeMap;

use super::admission::Admission;
use super::deadline::takeover;
use super::{Faults, PAST_EXPIRY};
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{RENEWAL_ROUND, STEPS};
use crate::log::{Event, Key, Micros, NEVER};
use crate::plan::SHORT_OUTAGE;
use crate::scheduler::{Control, RunState};
use crate::{Fault, Step};

/// A pause, a stall or a temporary outage that has not ended.
pub(super) struct Interruption {
    step: Step,
    /// The time at which the interruption ends at the latest.
    limit: Micros,
    awaits: Option<Awaited>,
}

impl Interruption {
    pub(super) fn is_pause(&self) -> bool {
        self.step.fault.pauses()
    }
}

enum Awaited {
    /// The other copies have done so many steps in all.
    Takeover(usize),
    /// The lease on this key has ended. A renewal that was on its way when the fault began moves that.
    Expiry(Key),
}

impl Faults {
    /// Lets a copy's part of the plan begin, when it starts alone or is admitted. A fault at `start` happens now.
    pub(super) fn begin(&mut self, number: usize, run: &mut RunState) {
        let copy = &mut self.copies[number];
        copy.admission = Admission::Admitted;
        if let Some(index) = copy.cursor.at_start(&self.play, run.now()) {
            self.inject(number, index, Key::new(), run);
        }
    }

    /// Logs and carries out a fault that meets no request, but the start of a copy or a step of its work: a signal, a
    /// lag or an outage. A pause, a stall or a blackout is temporary, so its end is planned too. If a pause or a
    /// blackout outlasts the lease of a single copy, a rival takes the expired key, since another worker of the program
    /// could otherwise get it and hide the late work.
    pub(super) fn inject(&mut self, copy: usize, index: usize, key: Key, run: &mut RunState) {
        let step @ Step { fault, role, .. } = self.play.plan.steps[index];
        let lock = self.play.lock;
        run.record(
            copy,
            Event::Fault {
                step: index,
                lock,
                fault,
                role,
                node: None,
                key: key.clone(),
                request: None,
            },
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

    /// Lets a short outage, which has just begun at the servers of `step`, end after its time.
    pub(super) fn plan_end_of_outage(&mut self, copy: usize, step: Step, run: &mut RunState) {
        let limit = run.now() + SHORT_OUTAGE;
        self.copies[copy].interruptions.push(Interruption { step, limit, awaits: None });
        run.wake_at(limit);
    }

    /// Plans when a pause, a stall or a blackout of the holder of `lease` ends. Pauses and blackouts are to cost the
    /// lease, so they last until another copy works, or for a single copy until the lease has expired. Stalls are only
    /// to make a renewal due, so they end while the lease is still valid.
    fn interruption(&self, step: Step, lease: Option<&Lease>, now: Micros) -> Interruption {
        let lock = self.play.target();
        let is_to_cost_lease = step.fault.cuts_off();
        let (limit, awaits) = match lease {
            _ if is_to_cost_lease && !self.is_alone() => (
                now + takeover(&self.play),
                Some(Awaited::Takeover(self.other_steps() + STEPS - 1)),
            ),
            // A renewal that is on its way may still add a TTL.
            Some(lease) if is_to_cost_lease => (
                lease.until + lock.ttl.unwrap_or(0) + PAST_EXPIRY,
                Some(Awaited::Expiry(lease.key.clone())),
            ),
            Some(lease) => {
                // A short stall ends as soon as the next renewal is due, and any other just before the lease does.
                let interval = lock.interval.filter(|_| step.fault == Fault::ShortStall);
                let due = interval
                    .map_or(NEVER, |interval| lease.last_grant() + interval + RENEWAL_ROUND);
                (due.min(lease.until - lock.stall_margin()), None)
            }
            None => (now, None),
        };
        Interruption { step, limit, awaits }
    }

    /// Ends the pauses, stalls and blackouts of a copy that are over: what they wait for has happened, their time is
    /// up, or the command has exited. The copy then gets SIGCONT, or its servers back.
    pub(super) fn resume(&mut self, copy: usize, run: &mut RunState) {
        let state = &run.copies[copy];
        let now = run.now();
        let other_steps = self.other_steps();
        let has_happened = |awaited: &Awaited| match awaited {
            Awaited::Takeover(steps) => other_steps >= *steps,
            Awaited::Expiry(key) => state
                .ledger
                .latest(key)
                .is_none_or(|lease| !run.is_before(lease.until + PAST_EXPIRY)),
        };
        let ended = self.copies[copy].interruptions.extract_if(.., |it| {
            state.exit.is_some()
                || !run.is_before(it.limit)
                || it.awaits.as_ref().is_some_and(has_happened)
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

    /// The steps of work that all copies but the first have done.
    fn other_steps(&self) -> usize {
        self.copies[1..].iter().map(|copy| copy.steps).sum()
    }

    /// The servers at which a step of the plan happens.
    fn nodes_of(&self, step: Step) -> impl Iterator<Item = usize> {
        (0..self.play.profile.servers).filter(move |node| step.is_at(*node))
    }
}

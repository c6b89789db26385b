//! The scheduler that plays a [`Schedule`], for any number of copies. Apart from the disturbances that the user has
//! asked for, it only delays messages. So a wrong guess that a copy waits can miss a bug, but cannot invent one.
//!
//! `copies` lets the copies in and ends them, `hold` carries out one rule, and `waiting` tells when a copy waits.
//! `lockstep` is the one order that no rules describe, and `survey` has a scheduler of its own.

mod copies;
mod hold;
mod lockstep;
mod survey;
mod waiting;

use super::{Decision, HEAD_START, Message, RunState, Scheduler};
use crate::Schedule;
use crate::log::{Admission, End, Event, HoldEnd, MS, Micros, SECOND, Scheduling, Until};
use crate::play::Play;
use copies::Copies;
use hold::Hold;
use lockstep::Lockstep;
pub(super) use survey::Surveyor;

/// So much more silence than usual means that a copy waits.
const QUIET: Micros = 250 * MS;
/// The time for what a copy does without waiting for its held message.
const SETTLING: Micros = 30 * MS;
/// A copy may take so many times as long as it does alone.
const SLOWDOWN: Micros = 3;

enum Phase {
    /// Each copy waits at its first request for the others, so that no start-up counts against a lease.
    Gathering,
    InStep(Lockstep),
    /// The rule with this index applies.
    Rule(usize, Box<Hold>),
    /// Nothing has been held since this time.
    Free(Micros),
}

pub(super) struct Interleaver {
    copies: Copies,
    phase: Phase,
}

impl Interleaver {
    pub(super) fn new(play: &Play, schedule: &Schedule) -> Interleaver {
        Interleaver { copies: Copies::new(play.clone(), schedule.clone()), phase: Phase::Gathering }
    }

    fn lead(&mut self, run: &mut RunState) {
        self.copies.admit(self.copies.schedule.leader, run);
        if self.copies.schedule.rules.is_empty() {
            run.note(0, Scheduling::Reached);
        }
        self.follow_rule(0, run);
    }

    /// Until its message is held, only its copy runs, and the one that was held before, whose lock that may need.
    fn follow_rule(&mut self, index: usize, run: &mut RunState) {
        let rules = &self.copies.schedule.rules;
        let Some(rule) = rules.get(index).cloned() else {
            self.phase = Phase::Free(run.now());
            return;
        };
        let is_last = index + 1 == rules.len();
        if let Some(before) = index.checked_sub(1).map(|index| rules[index].copy) {
            self.copies.close_gates_except([before, rule.copy]);
        }
        self.phase = Phase::Rule(index, Box::new(Hold::new(rule, is_last, run.now())));
    }

    fn at_gate(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        self.copies.arrive(message.copy, run);
        if message.has_hung_up {
            run.record(message.copy, Event::GaveUp);
            run.end(End::CutOff);
            return Decision::Reset;
        }
        if matches!(self.phase, Phase::Gathering) && self.copies.have_arrived() {
            self.lead(run);
        }
        Decision::Hold(run.soon())
    }

    /// Goes on to the next rule once the hold has ended.
    fn advance(&mut self, run: &mut RunState) {
        let Phase::Rule(index, hold) = &self.phase else { return };
        let Some(why) = hold.end else { return };
        if hold.rule.until != Until::Lost {
            run.note(hold.rule.copy, Scheduling::HoldEnded(why));
        }
        run.wake_at(run.soon() + HEAD_START);
        let is_void = why == HoldEnd::TimeUp && self.copies.schedule.admission != Admission::Serial;
        // A web server must finish its requests all the same, because it lives on.
        if is_void && !(self.copies.harness().has_server && hold.joined.is_some()) {
            run.end(End::CutOff);
        }
        self.follow_rule(index + 1, run);
    }

    /// How long the copies get to come to their gates, and a copy to its held message.
    fn time_to_arrive(&self) -> Micros {
        match (self.copies.schedule.admission, self.copies.harness().shares_proxy()) {
            (Admission::Free, _) => SLOWDOWN * self.copies.time_limit(),
            // A copy at the gate may have a lock of the database, for which the other waits.
            (Admission::Gated, false) => SLOWDOWN * self.copies.longest_job() + SECOND,
            _ => self.copies.time_limit(),
        }
    }
}

impl Scheduler for Interleaver {
    fn start(&mut self, run: &mut RunState) {
        let Schedule { admission, leader, .. } = self.copies.schedule;
        run.note(0, Scheduling::Began { admission, leader });
        match admission {
            Admission::Lockstep => self.phase = Phase::InStep(Lockstep::default()),
            Admission::Free => self.follow_rule(0, run),
            Admission::Gated if !self.copies.harness().shares_proxy() => {}
            Admission::Gated | Admission::Late | Admission::Serial => self.lead(run),
        }
    }

    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let Some(call) = message.call else { return Decision::Deliver };
        let decision = match &mut self.phase {
            Phase::InStep(lockstep) => lockstep.decide(&mut self.copies, message, call, run),
            Phase::Rule(_, hold) if self.copies.may_pass(message.copy) => {
                hold.decide(&mut self.copies, message, call, run)
            }
            Phase::Gathering | Phase::Rule(..) => self.at_gate(message, run),
            Phase::Free(_) => Decision::Deliver,
        };
        self.advance(run);
        decision
    }

    fn logged(&mut self, entry: usize, run: &mut RunState) {
        let entry = &run.log.entries[entry];
        match &mut self.phase {
            Phase::InStep(lockstep) => lockstep.see(&self.copies, entry),
            Phase::Rule(_, hold) => hold.see(&self.copies, entry),
            Phase::Gathering | Phase::Free(_) => {}
        }
    }

    fn wake(&mut self, run: &mut RunState) {
        self.copies.resume(run);
    }

    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let limit = self.time_to_arrive();
        let is_over = match &mut self.phase {
            Phase::InStep(lockstep) => return lockstep.tick(&mut self.copies, run, may_analyse),
            _ if self.copies.has_one_left_its_gate(run) => true,
            Phase::Gathering => run.now() > limit,
            Phase::Rule(_, hold) => {
                hold.tick(&mut self.copies, run, may_analyse);
                hold.is_out_of_reach(&self.copies, limit, run)
            }
            Phase::Free(since) => return self.copies.take_turns(*since, run),
        };
        self.advance(run);
        is_over.then_some(End::CutOff)
    }
}

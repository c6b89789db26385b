//! The scheduler that plays a [`Schedule`], for any number of copies. Apart from the disturbances that the user has
//! asked for, it only delays messages and processes. So a wrong guess that a copy waits can miss a bug, but cannot
//! invent one.
//!
//! `copies` lets the copies in and ends them, `hold` carries out one rule, and `waiting` tells when a copy waits,
//! by what `silence` measures. `routing` decides which worker gets a job. `lockstep` is the one order that no rules
//! describe, and `survey` has a scheduler for runs that only observe.
//! `campaign/schedules/mod.rs` defines the terms. Besides, a copy's *gate* keeps its requests back until it may run.

mod copies;
mod hold;
mod lockstep;
mod routing;
mod silence;
mod survey;
mod waiting;

use super::{Decision, HEAD_START, Message, Point, RunState, Scheduler};
use crate::Schedule;
use crate::log::{Admission, Call, End, Event, HoldEnd, MS, Micros, SECOND, Scheduling, Until};
use crate::profile::play::Play;
use copies::Copies;
use hold::Hold;
use lockstep::Lockstep;
pub(super) use survey::Surveyor;

/// A copy that is silent for this much longer than usual is taken to wait.
const QUIET: Micros = 250 * MS;
/// How long a copy gets for what it does without waiting for its held message.
const SETTLING: Micros = 30 * MS;
/// Beside others, a copy may take this many times as long as it does alone.
const SLOWDOWN: Micros = 3;

enum Phase {
    /// Each copy waits at its first request for the others, so that no start-up counts against a lease.
    Gathering,
    Lockstep(Lockstep),
    /// The rule with this index applies.
    Rule(usize, Box<Hold>),
    /// Nothing has been held since this time.
    Free(Micros),
}

pub(super) struct Interleaver {
    copies: Copies,
    phase: Phase,
    /// If holds overlap: how many requests of the second rule's kind have come during the first hold.
    early_requests: usize,
    was_follower_denied: bool,
}

impl Interleaver {
    pub(super) fn new(play: &Play, schedule: &Schedule) -> Interleaver {
        Interleaver {
            copies: Copies::new(play.clone(), schedule.clone()),
            phase: Phase::Gathering,
            early_requests: 0,
            was_follower_denied: false,
        }
    }

    /// Lets the leader run, and applies the first rule. A serial run has no rule, so it has already reached its aim.
    fn admit_leader(&mut self, run: &mut RunState) {
        self.copies.admit(self.copies.schedule.leader, run);
        if self.copies.schedule.rules.is_empty() {
            run.note(0, Scheduling::Reached);
        }
        self.follow_rule(0, run);
    }

    /// Applies the rule with this index, or lets the copies run freely if there is none. Until the message of a second
    /// rule is held, only two copies may run: that of the rule, and the one that was held before, whose lock it may
    /// need.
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
        let mut hold = Hold::new(rule, is_last, run.now());
        hold.count = self.early_requests;
        self.phase = Phase::Rule(index, Box::new(hold));
    }

    /// If holds overlap, ends the first when the request of the second rule arrives, which is then held in its place.
    fn hand_over_hold(&mut self, message: &Message<'_>, call: &Call, run: &mut RunState) {
        let Schedule { overlaps_holds: true, rules, .. } = &self.copies.schedule else { return };
        let (Phase::Rule(0, hold), [_, next]) = (&mut self.phase, &rules[..]) else { return };
        let Some(id) = next.target.call().filter(|id| id.matches(call)) else { return };
        let is_new = message.point == Point::Arrival && !hold.holds(&self.copies, message);
        if !is_new || hold.others_admitted.is_none() || !self.copies.may_send(next.copy, message) {
            return;
        }
        if self.early_requests + 1 < id.number {
            self.early_requests += 1;
        } else {
            hold.end = Some(HoldEnd::NextIsHeld);
            self.advance(run);
        }
    }

    /// Holds a request of a copy that may not run yet, and lets the leader begin once all copies have sent their first.
    /// A client that closes its connection meanwhile has timed out because of us, so the run is ended and does not
    /// count.
    fn keep_at_gate(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        self.copies.arrive(message.copy, run);
        if message.has_hung_up {
            run.record(message.copy, Event::GaveUp);
            run.end(End::CutOff);
            return Decision::Reset;
        }
        if matches!(self.phase, Phase::Gathering) && self.copies.have_arrived() {
            self.admit_leader(run);
        }
        Decision::Hold(run.soon())
    }

    /// Goes on to the next rule once the hold has ended. If its time ran out before the other copies ended or waited,
    /// the run cannot count and is cut off, unless it is a serial run. A web server must finish its requests all the
    /// same, because it lives on into the next run.
    fn advance(&mut self, run: &mut RunState) {
        let Phase::Rule(index, hold) = &self.phase else { return };
        let Some(why) = hold.end else { return };
        if hold.rule.until != Until::Lost {
            run.note(hold.rule.copy, Scheduling::HoldEnded(why));
        }
        run.wake_at(run.soon() + HEAD_START);
        let is_void = why == HoldEnd::TimeUp && self.copies.schedule.admission != Admission::Serial;
        let server_must_finish =
            self.copies.harness().has_instances() && hold.others_admitted.is_some();
        if is_void && !server_must_finish {
            run.end(End::CutOff);
        }
        self.follow_rule(index + 1, run);
    }

    /// Lets the present phase act on the passing of time, and returns how the run ends, once it does. The run is cut
    /// off if the schedule has become impossible: a copy has exited before it was let in, the copies do not all arrive,
    /// or the message to hold does not come.
    fn tick_phase(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let limit = self.time_to_arrive();
        let is_over = match &mut self.phase {
            Phase::Lockstep(lockstep) => return lockstep.tick(&mut self.copies, run, may_analyse),
            _ if self.copies.has_one_exited_at_gate(run) => true,
            Phase::Gathering => run.is_past(limit),
            Phase::Rule(_, hold) => {
                hold.tick(&mut self.copies, run, may_analyse);
                hold.is_out_of_reach(&self.copies, limit, run)
            }
            Phase::Free(since) => return self.copies.run_remaining(*since, run),
        };
        self.advance(run);
        is_over.then_some(End::CutOff)
    }

    /// How long the copies get to come to their gates, and a copy to its held message. The limit is shorter if
    /// followers wait at their gates: one of them may have a lock of the database there, so that the leader never
    /// arrives.
    fn time_to_arrive(&self) -> Micros {
        match (self.copies.schedule.admission, self.copies.harness().has_gates()) {
            (Admission::Free, _) => SLOWDOWN * self.copies.time_limit(),
            (Admission::Gated, true) => SLOWDOWN * self.copies.longest_job() + SECOND,
            _ => self.copies.time_limit(),
        }
    }
}

impl Scheduler for Interleaver {
    /// Chooses the first phase. Gated copies first gather at their gates. Without gates, as behind a web server,
    /// the leader begins at once.
    fn start(&mut self, run: &mut RunState) {
        let Schedule { admission, leader, .. } = self.copies.schedule;
        run.note(0, Scheduling::Began { admission, leader });
        match admission {
            Admission::Lockstep => self.phase = Phase::Lockstep(Lockstep::default()),
            Admission::Free => self.follow_rule(0, run),
            Admission::Gated if self.copies.harness().has_gates() => {}
            Admission::Gated | Admission::Late | Admission::Serial => self.admit_leader(run),
        }
        self.route_jobs(run);
    }

    /// Lets the present phase decide on a request or reply. Messages that concern no data, such as logins, always pass.
    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let Some(call) = message.call else { return Decision::Deliver };
        self.hand_over_hold(message, call, run);
        let decision = match &mut self.phase {
            Phase::Lockstep(lockstep) => lockstep.decide(&mut self.copies, message, call, run),
            Phase::Rule(_, hold) if self.copies.may_pass(message.copy) => {
                hold.decide(&mut self.copies, message, call, run)
            }
            Phase::Gathering | Phase::Rule(..) => self.keep_at_gate(message, run),
            Phase::Free(_) => Decision::Deliver,
        };
        self.advance(run);
        self.route_jobs(run);
        let would_pass = matches!(decision, Decision::Deliver | Decision::Intercept);
        would_pass.then(|| routing::keep_from_job(message, call, run)).flatten().unwrap_or(decision)
    }

    fn logged(&mut self, entry: usize, run: &mut RunState) {
        let entry = &run.log.entries[entry];
        let is_denial = entry.event.request().is_some_and(|request| request.is_denied());
        self.was_follower_denied |= is_denial && entry.copy != self.copies.schedule.leader;
        match &mut self.phase {
            Phase::Lockstep(lockstep) => lockstep.see(&self.copies, entry),
            Phase::Rule(_, hold) => hold.see(&self.copies, entry),
            Phase::Gathering | Phase::Free(_) => {}
        }
    }

    fn wake(&mut self, run: &mut RunState) {
        self.copies.resume(run);
    }

    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let end = self.tick_phase(run, may_analyse);
        self.route_jobs(run);
        end
    }
}

//! One request or reply of the leader is held, until the follower has ended or waits.
//!
//! Only its connection stands still. A forgotten `await` shows if the release overtakes a held query.

use std::collections::{BTreeMap, BTreeSet};

use wildmatch::WildMatch;

use super::QUIET;
use super::follower::Follower;
use super::pair::{Pair, SLOWDOWN};
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::inference::baseline::calls;
use crate::log::{
    Call, End, Event, Key, MS, Micros, Operation, REDIS, Release, SECOND, Scheduling,
};
use crate::schedule::CallId;
use crate::scheduler::{Decision, HEAD_START, Message, Point, RunState, Scheduler};

/// The time for what the leader does without waiting for the held message.
pub(super) const SETTLING: Micros = 30 * MS;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Each copy waits at its first request for the other, so that no start-up counts against a lease.
    Gathering,
    /// The leader has been on its way to the message since this time.
    Leading(Micros),
    Holding(Micros),
    Free(Micros),
}

pub(super) struct Hold {
    pair: Pair,
    target: CallId,
    phase: Phase,
    /// How many requests of the target's kind the leader has sent.
    count: usize,
    /// For each server, the connection that is held. A client may send one request to all servers at once, and go
    /// on with a majority.
    held: BTreeMap<usize, u32>,
    has_hung_up: bool,
    follower: Follower,
    last_tick: Micros,
}

impl Hold {
    pub(super) fn new(pair: Pair, target: CallId) -> Hold {
        Hold {
            pair,
            target,
            phase: Phase::Gathering,
            count: 0,
            held: BTreeMap::new(),
            has_hung_up: false,
            follower: Follower::default(),
            last_tick: 0,
        }
    }

    fn lead(&mut self, run: &mut RunState) {
        self.pair.admit(self.pair.schedule.leader(), run);
        self.phase = Phase::Leading(run.now());
    }

    /// Keeps the first request of a copy back until its turn.
    fn at_gate(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        self.pair.arrive(message.copy, run);
        if message.has_hung_up {
            run.record(message.copy, Event::GaveUp);
            run.end(End::CutOff);
            return Decision::Reset;
        }
        if self.phase == Phase::Gathering && self.pair.arrived.iter().all(Option::is_some) {
            self.lead(run);
        }
        Decision::Hold(run.soon())
    }

    fn joined(&self) -> Option<Micros> {
        self.pair.admitted[self.pair.schedule.follower()]
    }

    fn keep(&mut self, message: &Message<'_>, call: &Call, run: &mut RunState) -> Decision {
        let leader = self.pair.schedule.leader();
        let Phase::Holding(since) = self.phase else {
            self.phase = Phase::Holding(run.now());
            run.record(leader, Event::Scheduled(Scheduling::Held(Box::new(call.clone()))));
            return Decision::Hold(run.soon());
        };
        self.follower.is_queued = message.has_queue && self.pair.harness().shares_proxy();
        // A client that leaves at once has wanted no answer. Only those of Redlock have timeouts as short as that.
        let has_waited = run.now() > since + SETTLING
            || call.server == REDIS && self.pair.play.profile.servers > 1;
        if message.has_hung_up && !std::mem::replace(&mut self.has_hung_up, true) && has_waited {
            run.record(leader, Event::GaveUp);
            self.release(Release::TimeUp, run);
        }
        Decision::Hold(run.soon())
    }

    fn let_follower_in(&mut self, run: &mut RunState) {
        let (leader, follower) = (self.pair.schedule.leader(), self.pair.schedule.follower());
        for key in self.keys_to_lose(run) {
            run.record(leader, Event::Scheduled(Scheduling::KeyLost(key.clone())));
            run.remove_key(key);
        }
        if self.pair.schedule.outlasts_waiter && !self.pair.harness().has_server {
            self.pair.stop(leader, run);
        }
        let start_up =
            if self.pair.defers_follower() { self.pair.baseline(follower).lead } else { 0 };
        self.follower = Follower::new(run.now(), start_up);
        self.pair.admit(follower, run);
    }

    /// The known locks among the named keys. If there are none, a named key has a form whose leases are unknown.
    fn keys_to_lose(&self, run: &RunState) -> BTreeSet<Key> {
        let Some(patterns) = &self.pair.schedule.lost_keys else { return BTreeSet::new() };
        let is_named =
            |key: &&Key| patterns.iter().any(|pattern| WildMatch::new(pattern).matches(key));
        let leased = run.copies.iter().flat_map(|copy| &copy.ledger.leases).map(|lease| &lease.key);
        let locks: BTreeSet<Key> =
            leased.filter(|key| patterns.is_empty() || is_named(key)).cloned().collect();
        if !locks.is_empty() {
            return locks;
        }
        let written = calls(&run.log.entries)
            .flat_map(|call| &call.uses)
            .filter(|used| used.operation != Operation::Read);
        written.map(|used| &used.key).filter(is_named).cloned().collect()
    }

    fn reason_to_release(&self, joined: Micros, run: &mut RunState) -> Option<Release> {
        let follower = self.pair.schedule.follower();
        if self.pair.await_end(follower, joined, run) {
            Some(Release::Ended)
        } else if self.pair.schedule.outlasts_waiter {
            self.end_of_long_hold(joined, run)
        } else if run.now() > joined + self.pair.time_limit() {
            Some(Release::TimeUp)
        } else if self.pair.play.profile.is_service() {
            let has_done_job =
                run.copies[follower].ledger.leases.iter().any(|lease| lease.let_go.is_some());
            has_done_job.then_some(Release::Ended)
        } else {
            self.follower.wait(self.pair.baseline(follower), run)
        }
    }

    /// The leader must still be able to finish within its lease.
    fn end_of_long_hold(&self, joined: Micros, run: &RunState) -> Option<Release> {
        let analysed = Run::new(&self.pair.play, &run.log);
        let turns = Interleaving::of(&analysed)?;
        if let Some((done, section)) = turns.after_denial()
            && !done.common(section).is_empty()
        {
            let gap = self.pair.baseline(self.pair.schedule.follower()).gap;
            let is_blocked = run.now() > self.follower.last_seen + QUIET + SLOWDOWN * gap;
            // A section without requests can only be raced by running beside it.
            if section.calls.is_empty() || is_blocked && self.follower.awaits_answer(run) {
                return Some(Release::GoesOn);
            }
        }
        let rest_of_job = SLOWDOWN * self.pair.baseline(self.pair.schedule.leader()).length + QUIET;
        let ends = turns
            .early_leases()
            .filter(|lease| lease.covers(joined))
            .map(|lease| lease.until - rest_of_job);
        (run.now() > ends.fold(joined + self.pair.play.profile.patience + QUIET, Micros::min))
            .then_some(Release::TimeUp)
    }

    fn release(&mut self, why: Release, run: &mut RunState) {
        run.record(self.pair.schedule.leader(), Event::Scheduled(Scheduling::Released(why)));
        run.wake_at(run.soon() + HEAD_START);
        self.phase = Phase::Free(run.now());
        // The run is void. Only a web server must finish its requests, because it lives on.
        if why == Release::TimeUp
            && self.pair.schedule.control.is_none()
            && !(self.pair.harness().has_server && self.joined().is_some())
        {
            run.end(End::CutOff);
        }
    }
}

impl Scheduler for Hold {
    fn start(&mut self, run: &mut RunState) {
        if self.pair.defers_follower() {
            self.lead(run);
        }
    }

    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let Some(call) = message.call.filter(|_| !matches!(self.phase, Phase::Free(_))) else {
            return Decision::Deliver;
        };
        if !self.pair.harness().shares_proxy() {
            if self.pair.admitted[message.copy].is_none() {
                return self.at_gate(message, run);
            } else if message.copy != self.pair.schedule.leader() {
                return Decision::Deliver;
            }
        }
        if self.joined().is_none()
            && !self.held.contains_key(&message.node)
            && self.target.matches(call)
        {
            self.count += 1;
            self.held.extend(
                (self.count >= self.target.number).then_some((message.node, message.connection)),
            );
        }
        match (message.point, self.pair.schedule.holds_reply()) {
            _ if self.held.get(&message.node) != Some(&message.connection) => Decision::Deliver,
            (Point::Arrival, true) => Decision::Intercept,
            (Point::Sending, _) => Decision::Deliver,
            (Point::Arrival, false) | (Point::Reply, _) => self.keep(message, call, run),
        }
    }

    fn logged(&mut self, entry: usize, run: &mut RunState) {
        let entry = &run.log.entries[entry];
        let follower = self.pair.schedule.follower();
        let is_own = entry.copy == follower || self.pair.harness().shares_proxy();
        self.follower.see(entry, is_own, self.pair.baseline(follower));
    }

    fn wake(&mut self, run: &mut RunState) {
        self.pair.resume(run);
    }

    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let (now, schedule) = (run.now(), &self.pair.schedule);
        // A stall of the machine is no silence of the follower.
        if now - std::mem::replace(&mut self.last_tick, now) > QUIET / 2 {
            self.follower.last_seen = self.follower.last_seen.max(now);
        }
        let has_left_gate =
            |copy: usize| self.pair.admitted[copy].is_none() && run.copies[copy].exit.is_some();
        // A copy at the gate may have a lock of the database, for which the other waits.
        let usual = self
            .pair
            .play
            .profile
            .baselines
            .iter()
            .map(|usual| usual.lead + usual.length)
            .max()
            .unwrap_or(0);
        let limit = if self.pair.defers_follower() {
            self.pair.time_limit()
        } else {
            SLOWDOWN * usual + SECOND
        };
        match (self.phase, self.joined(), schedule.control) {
            _ if (0..2).any(has_left_gate) => {
                // It has timed out, unless it needs no server at all.
                if self.pair.arrived.iter().all(Option::is_some) {
                    run.record(0, Event::GaveUp);
                }
                return Some(End::CutOff);
            }
            (Phase::Gathering, ..) => return (now > limit).then_some(End::CutOff),
            (Phase::Leading(since), ..) => {
                return (now > since + limit || self.pair.await_end(schedule.leader(), since, run))
                    .then_some(End::CutOff);
            }
            (Phase::Holding(since), _, Some(time)) if now > since + time => {
                self.release(Release::TimeUp, run)
            }
            (Phase::Holding(since), None, None) if now > since + SETTLING => {
                self.let_follower_in(run)
            }
            (Phase::Holding(_), Some(joined), None) if may_analyse || !schedule.outlasts_waiter => {
                let why = self.reason_to_release(joined, run)?;
                self.release(why, run);
            }
            (Phase::Holding(_), ..) => {}
            (Phase::Free(since), _, Some(_)) => return self.pair.take_turns(since, run),
            (Phase::Free(since), _, None) => return self.pair.finish(since, run),
        }
        None
    }
}

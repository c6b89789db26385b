//! One rule: it finds its message, and holds that while the other copies run.
//!
//! Only the connection stands still. A forgotten `await` shows if the release overtakes a held query.

use std::collections::BTreeMap;

use super::copies::Copies;
use super::waiting::Watch;
use super::{QUIET, SETTLING, SLOWDOWN};
use crate::Role;
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Call, Entry, Event, Held, HoldEnd, MS, Micros, REDIS, Scheduling, Until};
use crate::schedule::{Rule, Target};
use crate::scheduler::{Decision, Message, Point, RunState};

/// How long each further attempt of a waiter is delayed.
const POLLING: Micros = 20 * MS;

pub(super) struct Hold {
    pub(super) rule: Rule,
    is_last: bool,
    /// Since when the rule has applied.
    since: Micros,
    /// How many requests of the target's kind its copy has sent.
    count: usize,
    /// For each server, the connection that is held. A client may send one request to all servers at once, and go
    /// on with a majority.
    connections: BTreeMap<usize, u32>,
    began: Option<Micros>,
    /// When the other copies were let in.
    pub(super) joined: Option<Micros>,
    pub(super) end: Option<HoldEnd>,
    has_hung_up: bool,
    /// For the held copy, and for each of the others.
    own: Watch,
    watches: BTreeMap<usize, Watch>,
}

impl Hold {
    pub(super) fn new(rule: Rule, is_last: bool, since: Micros) -> Hold {
        Hold {
            rule,
            is_last,
            since,
            count: 0,
            connections: BTreeMap::new(),
            began: None,
            joined: None,
            end: None,
            has_hung_up: false,
            own: Watch::default(),
            watches: BTreeMap::new(),
        }
    }

    pub(super) fn decide(
        &mut self,
        copies: &mut Copies,
        message: &Message<'_>,
        call: &Call,
        run: &mut RunState,
    ) -> Decision {
        let is_reply = matches!(self.rule.target, Target::Reply(_));
        match message.point {
            _ if !self.is_target(copies, message, call) => return self.slow_down(message, run),
            Point::Arrival if is_reply => return Decision::Intercept,
            Point::Sending => return Decision::Deliver,
            Point::Arrival | Point::Reply => {}
        }
        let Some(began) = self.began else {
            let Rule { until, disturbance, .. } = self.rule;
            let held = Held { call: call.clone(), is_reply, until, disturbance };
            self.begin(copies, message.copy, held, run);
            return self.lose_message(copies, run).unwrap_or(Decision::Hold(run.soon()));
        };
        let is_queued = message.has_queue && copies.harness().shares_proxy();
        self.watches.values_mut().for_each(|watch| watch.is_queued = is_queued);
        // A client that leaves at once has wanted no answer. Only those of Redlock have timeouts as short as that.
        let has_waited =
            run.now() > began + SETTLING || call.server == REDIS && copies.play.profile.servers > 1;
        if message.has_hung_up && !std::mem::replace(&mut self.has_hung_up, true) && has_waited {
            run.record(self.rule.copy, Event::GaveUp);
            self.end = Some(HoldEnd::TimeUp);
        }
        Decision::Hold(run.soon())
    }

    /// A waiter that tries without a pause would keep a web server busy, so that the held request never seems to wait.
    fn slow_down(&self, message: &Message<'_>, run: &RunState) -> Decision {
        let attempt = message.requests.iter().find(|request| request.role() == Some(Role::Acquire));
        let is_polling =
            self.rule.until == Until::AllWait && self.watches.values().any(Watch::is_polling);
        let due = attempt.filter(|_| is_polling).map(|request| request.arrived + POLLING);
        due.filter(|due| run.now() < *due).map_or(Decision::Deliver, Decision::Hold)
    }

    /// `None` if the message is to be held.
    fn lose_message(&mut self, copies: &mut Copies, run: &mut RunState) -> Option<Decision> {
        let behaviour = self.rule.disturbance?.behaviour();
        let loss = behaviour.loss()?;
        behaviour.strike(self.rule.copy, &copies.schedule, run);
        copies.struck_by = self.rule.disturbance;
        self.end = Some(HoldEnd::Ended);
        Some(loss)
    }

    fn is_target(&mut self, copies: &Copies, message: &Message<'_>, call: &Call) -> bool {
        let is_own = message.copy == self.rule.copy || copies.harness().shares_proxy();
        let Some(id) = self.rule.target.call() else {
            let attempt = Some((copies.play.lock, Role::Acquire));
            return (is_own || self.began.is_none())
                && message.requests.iter().any(|request| request.part == attempt);
        };
        let is_open = self.joined.is_none() && !self.connections.contains_key(&message.node);
        if is_own && is_open && id.matches(call) {
            self.count += 1;
            let connection = (message.node, message.connection);
            self.connections.extend((self.count >= id.number).then_some(connection));
        }
        is_own && self.connections.get(&message.node) == Some(&message.connection)
    }

    fn begin(&mut self, copies: &mut Copies, sender: usize, held: Held, run: &mut RunState) {
        self.began = Some(run.now());
        self.own = Watch::new(copies, self.rule.copy, 0, run);
        if self.rule.target == Target::Attempt {
            run.note_start(sender);
            run.swap_numbers(sender, self.rule.copy);
            copies.stop(self.rule.copy, run);
            self.let_others_in(copies, run);
        }
        run.note(self.rule.copy, Scheduling::Held(Box::new(held)));
        if self.is_last {
            run.note(0, Scheduling::Reached);
        }
    }

    fn let_others_in(&mut self, copies: &mut Copies, run: &mut RunState) {
        let Rule { copy: held, until, disturbance, .. } = self.rule;
        self.joined = Some(run.now());
        disturbance.inspect(|it| it.behaviour().strike(held, &copies.schedule, run));
        if until == Until::WaitersGiveUp && !copies.harness().has_server {
            copies.stop(held, run);
        }
        for copy in copies.all().filter(|copy| *copy != held) {
            let start_up = copies.admit(copy, run);
            self.watches.insert(copy, Watch::new(copies, copy, start_up, run));
        }
    }

    pub(super) fn see(&mut self, copies: &Copies, entry: &Entry) {
        for watch in self.watches.values_mut().chain([&mut self.own]) {
            watch.see(entry, &copies.play.profile);
        }
    }

    /// Whether its message has not come within `limit`, or can no longer come.
    pub(super) fn is_out_of_reach(
        &self,
        copies: &Copies,
        limit: Micros,
        run: &mut RunState,
    ) -> bool {
        let mut has_ended = || match self.rule.target {
            Target::Attempt => run.copies.iter().all(|copy| copy.exit.is_some()),
            Target::Request(_) | Target::Reply(_) => {
                copies.await_end(self.rule.copy, self.since, run)
            }
        };
        self.began.is_none() && (has_ended() || run.now() > self.since + limit)
    }

    pub(super) fn tick(&mut self, copies: &mut Copies, run: &mut RunState, may_analyse: bool) {
        let (Some(began), now) = (self.began, run.now()) else { return };
        for watch in self.watches.values_mut().chain([&mut self.own]) {
            watch.tick(run, self.rule.until != Until::OthersWait);
        }
        match (self.rule.until, self.joined) {
            (Until::Elapsed(time), _) => self.end = (now > began + time).then_some(HoldEnd::TimeUp),
            (_, None) if now > began + SETTLING => self.let_others_in(copies, run),
            (until, Some(joined)) if may_analyse || until != Until::WaitersGiveUp => {
                self.end = self.reason_to_end(copies, joined, run);
            }
            _ => {}
        }
    }

    fn reason_to_end(
        &self,
        copies: &Copies,
        joined: Micros,
        run: &mut RunState,
    ) -> Option<HoldEnd> {
        let profile = &copies.play.profile;
        let mut running = Vec::from_iter(&self.watches);
        running.retain(|(copy, _)| !copies.await_end(**copy, joined, run));
        let is_held_copy_done = self.rule.until != Until::AllWait
            || run.copies[self.rule.copy].exit.is_some() && !profile.harness.has_server
            || self.own.is_silent(profile, run);
        if running.is_empty() && is_held_copy_done {
            return Some(HoldEnd::Ended);
        } else if self.rule.until == Until::WaitersGiveUp {
            return self.end_of_long_hold(copies, joined, run);
        } else if run.now() > joined + copies.time_limit() {
            return Some(HoldEnd::TimeUp);
        } else if self.rule.until == Until::OthersHadLock || !is_held_copy_done {
            return None;
        }
        let reasons = running.into_iter().map(|(copy, watch)| {
            let mut leases = run.copies[*copy].ledger.leases.iter();
            let has_done_round = profile.is_service() && leases.any(|lease| lease.let_go.is_some());
            has_done_round.then_some(HoldEnd::Ended).or_else(|| watch.wait(profile, run))
        });
        reasons.collect::<Option<Vec<_>>>()?.first().copied()
    }

    /// The held copy must still be able to finish within its lease.
    fn end_of_long_hold(&self, copies: &Copies, joined: Micros, run: &RunState) -> Option<HoldEnd> {
        let profile = &copies.play.profile;
        let analysed = Run::new(&copies.play, &run.log);
        let turns = Interleaving::of(&analysed)?;
        let goes_on = self.watches.iter().any(|(copy, watch)| {
            let Some((done, section)) = turns.after_denial(*copy) else { return false };
            let gap = profile.baseline(*copy).gap;
            let is_silent = run.now() > watch.last_seen + QUIET + SLOWDOWN * gap;
            // A section without requests can only be raced by running beside it.
            !done.common(section).is_empty()
                && (section.calls.is_empty() || is_silent && watch.awaits_answer(run))
        });
        if goes_on {
            return Some(HoldEnd::GoesOn);
        }
        let rest_of_job = SLOWDOWN * profile.baseline(self.rule.copy).length + QUIET;
        let leases = turns.early_leases().filter(|lease| lease.covers(joined));
        let ends = leases.map(|lease| lease.until - rest_of_job);
        (run.now() > ends.fold(joined + profile.patience + QUIET, Ord::min))
            .then_some(HoldEnd::TimeUp)
    }
}

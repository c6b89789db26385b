//! Carries out one rule of a schedule: finds its message, and holds that while the other copies run.
//!
//! Usually only the connection stands still, not the process. So a forgotten `await` shows if the release overtakes a
//! held query. The process is paused too at a held first attempt on the lock, and in a hold until the waiters give up
//! unless it is the client of a web server.

use std::collections::BTreeMap;

use super::copies::Copies;
use super::waiting::WaitDetector;
use super::{QUIET, SETTLING, SLOWDOWN};
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Call, Effect, Entry, Event, Held, HoldEnd, MS, Micros, REDIS, Scheduling, Until};
use crate::schedule::{Rule, Target};
use crate::scheduler::{Decision, Message, Point, RunState};
use crate::{Profile, Role};

/// How long each further attempt of a waiter is delayed.
const POLLING: Micros = 20 * MS;

pub(super) struct Hold {
    pub(super) rule: Rule,
    is_last: bool,
    /// Since when the rule has applied.
    since: Micros,
    /// How many requests of the target's kind the rule's copy has sent.
    pub(super) count: usize,
    /// For each server, the connection that is held. A client may send one request to all servers at once, and go
    /// on with a majority.
    connections: BTreeMap<usize, u32>,
    /// When the message was first held.
    began: Option<Micros>,
    pub(super) others_admitted: Option<Micros>,
    pub(super) end: Option<HoldEnd>,
    has_hung_up: bool,
    /// When a lock was first granted during a hold that waits for that.
    granted: Option<Micros>,
    /// The detectors that tell when the held copy waits, and when each of the others does.
    own: WaitDetector,
    others: BTreeMap<usize, WaitDetector>,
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
            others_admitted: None,
            end: None,
            has_hung_up: false,
            granted: None,
            own: WaitDetector::default(),
            others: BTreeMap::new(),
        }
    }

    /// Holds the message that the rule names, and leaves all others to `slow_down`. To hold a reply, its request is
    /// intercepted and allowed to run. The proxy asks again and again while a message is held, which shows whether its
    /// client has hung up, and whether a request of another copy is queued behind it on a shared connection.
    pub(super) fn decide(
        &mut self,
        copies: &mut Copies,
        message: &Message<'_>,
        call: &Call,
        run: &mut RunState,
    ) -> Decision {
        let is_reply = matches!(self.rule.target, Target::Reply(_));
        let is_target = self.is_target(copies, message, call);
        match message.point {
            // The new holder must not finish before the held thread has gone on.
            Point::Arrival
                if !is_target && self.granted.is_some() && call.role != Some(Role::Acquire) =>
            {
                return Decision::Hold(run.now() + SLOWDOWN * SETTLING);
            }
            _ if !is_target => return self.slow_down(message, run),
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
        self.others.values_mut().for_each(|other| other.is_queued = is_queued);
        if message.has_hung_up && !std::mem::replace(&mut self.has_hung_up, true) {
            self.end_if_timed_out(copies, call, began, run);
        }
        Decision::Hold(run.soon())
    }

    /// The client has closed the held connection. If it had waited for the answer, its timeout has fired, and the hold
    /// ends. A client that leaves at once has wanted no answer, unless it is a client of Redlock, whose timeouts can be
    /// that short.
    fn end_if_timed_out(
        &mut self,
        copies: &Copies,
        call: &Call,
        began: Micros,
        run: &mut RunState,
    ) {
        let is_redlock = call.server == REDIS && copies.play.profile.servers > 1;
        if run.now() > began + SETTLING || is_redlock {
            run.record(self.rule.copy, Event::GaveUp);
            self.end = Some(HoldEnd::TimeUp);
        }
    }

    /// Delivers a message that is not held. A hold until all copies wait first delays each attempt on a lock while a
    /// denied copy polls. A waiter that tries without a pause would keep a web server busy, so that the held copy would
    /// never seem to wait.
    fn slow_down(&self, message: &Message<'_>, run: &RunState) -> Decision {
        let attempt = message.requests.iter().find(|request| request.role() == Some(Role::Acquire));
        let is_polling =
            self.rule.until == Until::AllWait && self.others.values().any(WaitDetector::is_polling);
        let due = attempt.filter(|_| is_polling).map(|request| request.arrived + POLLING);
        due.filter(|due| run.now() < *due).map_or(Decision::Deliver, Decision::Hold)
    }

    /// If the rule's disturbance drops the message, as `--crash` and `--fail-requests` do, carries that out, ends the
    /// hold, and returns how the message is lost. Returns `None` if the message is to be held.
    fn lose_message(&mut self, copies: &mut Copies, run: &mut RunState) -> Option<Decision> {
        let behaviour = self.rule.disturbance?.behaviour();
        let loss = behaviour.loss()?;
        behaviour.strike(self.rule.copy, &copies.schedule, run);
        copies.struck_by = self.rule.disturbance;
        self.end = Some(HoldEnd::Ended);
        Some(loss)
    }

    /// Whether a message is to be held. Counts the requests of the target's kind, and from the one with its number on,
    /// holds their connection. Until the other copies are let in, the same request to further servers is held too,
    /// since a client of Redlock would otherwise go on with a majority.
    fn is_target(&mut self, copies: &Copies, message: &Message<'_>, call: &Call) -> bool {
        let may_be_own = copies.may_send(self.rule.copy, message);
        let Some(id) = self.rule.target.call() else {
            // The target is the first attempt on the lock, whichever copy sends it.
            let attempt = Some((copies.play.lock, Role::Acquire));
            return (may_be_own || self.began.is_none())
                && message.requests.iter().any(|request| request.part == attempt);
        };
        let is_still_sought =
            self.others_admitted.is_none() && !self.connections.contains_key(&message.node);
        if may_be_own && is_still_sought && id.matches(call) {
            self.count += 1;
            let connection = (message.node, message.connection);
            self.connections.extend((self.count >= id.number).then_some(connection));
        }
        self.holds(copies, message)
    }

    /// Starts the hold, and logs it. Any copy may send the first attempt on the lock, so for that target the `sender`
    /// takes the number of the rule's copy. The others are then let in at once, and the sender is paused, so that its
    /// timeout does not fire while they have the lock.
    fn begin(&mut self, copies: &mut Copies, sender: usize, held: Held, run: &mut RunState) {
        self.began = Some(run.now());
        self.own = WaitDetector::new(copies, self.rule.copy, 0, self.rule.until, run);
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

    /// Lets the other copies run during the hold, after the rule's disturbance, if any. A hold until the waiters give
    /// up is long, so the held copy is paused to keep its timeouts from firing. Pausing the client of a web server
    /// would not stop those.
    fn let_others_in(&mut self, copies: &mut Copies, run: &mut RunState) {
        let Rule { copy: held, until, disturbance, .. } = self.rule;
        self.others_admitted = Some(run.now());
        disturbance.inspect(|it| it.behaviour().strike(held, &copies.schedule, run));
        if until == Until::WaitersGiveUp && !copies.harness().has_instances() {
            copies.stop(held, run);
        }
        for copy in copies.all().filter(|copy| *copy != held) {
            let start_up = copies.admit(copy, run);
            self.others.insert(copy, WaitDetector::new(copies, copy, start_up, until, run));
        }
    }

    /// Whether a message is on a connection that is held.
    pub(super) fn holds(&self, copies: &Copies, message: &Message<'_>) -> bool {
        copies.may_send(self.rule.copy, message)
            && self.connections.get(&message.node) == Some(&message.connection)
    }

    /// Shows a new entry of the log to the detector of each copy.
    pub(super) fn see(&mut self, copies: &Copies, entry: &Entry) {
        let is_grant = entry
            .event
            .request()
            .is_some_and(|it| it.role() == Some(Role::Acquire) && it.effect() == Effect::Added);
        if is_grant && self.began.is_some() && self.rule.until == Until::OwnThreadHasLock {
            self.granted.get_or_insert(entry.at);
        }
        for detector in self.others.values_mut().chain([&mut self.own]) {
            detector.see(entry, &copies.play.profile);
        }
    }

    /// Whether the message to hold has not come within `limit`, or can no longer come because each copy that could send
    /// it is done. For a request or a reply, [`Copies::await_end`] decides that: in some runs it is already true at the
    /// copy's first release, and it shuts down a service whose time is up.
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
        self.began.is_none() && (has_ended() || run.is_past(self.since + limit))
    }

    /// Advances the hold with time. The other copies are let in after a moment, in which the held copy can send what it
    /// does not wait for. From then on, the hold ends when there is a reason. A hold for a fixed time just ends after
    /// that time, and lets no copy in. For a hold until the waiters give up, finding a reason reads the whole log, so
    /// that is done only if `may_analyse`.
    pub(super) fn tick(&mut self, copies: &mut Copies, run: &mut RunState, may_analyse: bool) {
        let Some(began) = self.began else { return };
        let measures_silence = match self.rule.until {
            Until::Elapsed(_) | Until::OthersHadLock => false,
            Until::WaitersGiveUp => {
                self.others.values().any(|it| it.unanswered(run).next().is_some())
            }
            Until::OthersWait | Until::AllWait | Until::OwnThreadHasLock | Until::Lost => true,
        };
        run.needs_tick.set(measures_silence);
        for detector in self.others.values_mut().chain([&mut self.own]) {
            detector.silence.tick(run);
        }
        match (self.rule.until, self.others_admitted) {
            (Until::Elapsed(time), _) => {
                self.end = run.is_past(began + time).then_some(HoldEnd::TimeUp)
            }
            (Until::OwnThreadHasLock, _) => self.end = self.end_after_grant(copies, began, run),
            (_, None) if run.is_past(began + SETTLING) => self.let_others_in(copies, run),
            (until, Some(admitted)) if may_analyse || until != Until::WaitersGiveUp => {
                self.end = self.reason_to_end(copies, admitted, run);
            }
            _ => {}
        }
    }

    /// Ends a hold once another thread of its copy has had the time to note its grant, or if no grant comes.
    fn end_after_grant(&self, copies: &Copies, began: Micros, run: &RunState) -> Option<HoldEnd> {
        if let Some(granted) = self.granted {
            return (run.now() > granted + SETTLING).then_some(HoldEnd::Granted);
        }
        let is_over =
            self.own.is_silent(&copies.play.profile, run) || copies.is_time_up(began, run);
        is_over.then_some(HoldEnd::TimeUp)
    }

    /// Why the hold should end now, if it should. Usually it ends when nothing more can happen without the held
    /// message: each copy that was `admitted` has ended or waits, and the held copy is done too. A service never ends,
    /// so its first release counts as its end. If the copies wait for different reasons, that of the first is given,
    /// unless one is stuck. A hold until the others have had the lock, or have given up, does not end because they wait.
    fn reason_to_end(
        &self,
        copies: &Copies,
        admitted: Micros,
        run: &mut RunState,
    ) -> Option<HoldEnd> {
        let profile = &copies.play.profile;
        let mut running = Vec::from_iter(&self.others);
        running.retain(|(copy, _)| !copies.await_end(**copy, admitted, run));
        let is_held_copy_done = self.is_held_copy_done(profile, run);
        if running.is_empty() && is_held_copy_done {
            return Some(HoldEnd::Ended);
        } else if self.rule.until == Until::WaitersGiveUp {
            return self.end_of_long_hold(copies, admitted, run);
        } else if copies.is_time_up(admitted, run) {
            return Some(HoldEnd::TimeUp);
        } else if self.rule.until == Until::OthersHadLock || !is_held_copy_done {
            return None;
        }
        let reasons = running.into_iter().map(|(copy, detector)| {
            let mut leases = run.copies[*copy].ledger.leases.iter();
            let has_done_round = profile.is_service() && leases.any(|lease| lease.let_go.is_some());
            has_done_round.then_some(HoldEnd::Ended).or_else(|| detector.why_waiting(profile, run))
        });
        reasons.collect::<Option<Vec<_>>>()?.into_iter().min_by_key(|why| *why != HoldEnd::Stuck)
    }

    /// Whether the held copy has done all that it can without its held message, such as a release after a forgotten
    /// `await`. Only a hold until all copies wait asks for that, so for any other the answer is yes. The exit of a web
    /// server's client does not show it, since the server may go on.
    fn is_held_copy_done(&self, profile: &Profile, run: &RunState) -> bool {
        let has_exited =
            run.copies[self.rule.copy].exit.is_some() && !profile.harness.has_instances();
        self.rule.until != Until::AllWait || has_exited || self.own.is_silent(profile, run)
    }

    /// Why a hold until the waiters give up should end although one of them still runs, or `None` if it goes on.
    ///
    /// - [`HoldEnd::GoesOn`]: the lines or requests of a denied copy show that it has entered its critical section, and
    ///   the lock's holder must now run beside it. That is so if the section sends no request, since only a real
    ///   overlap can then show the race. It is also so if the copy is blocked, as by a row that the holder has locked.
    /// - [`HoldEnd::TimeUp`]: `--patience` has passed, or the holder needs the rest of its lease to finish its job.
    fn end_of_long_hold(
        &self,
        copies: &Copies,
        admitted: Micros,
        run: &RunState,
    ) -> Option<HoldEnd> {
        let profile = &copies.play.profile;
        let analysed = Run::new(&copies.play, &run.log);
        let interleaving = Interleaving::of(&analysed)?;
        let needs_holder = |(copy, detector): (&usize, &WaitDetector)| {
            let Some((done, section)) = interleaving.after_denial(*copy) else { return false };
            let has_entered_section = !done.common(section).is_empty();
            let gap = profile.baseline(*copy).gap;
            let is_silent = detector.silence.length() > QUIET + SLOWDOWN * gap;
            has_entered_section
                && (section.calls.is_empty() || is_silent && detector.is_blocked(profile, run))
        };
        if self.others.iter().any(needs_holder) {
            return Some(HoldEnd::GoesOn);
        }
        let rest_of_job = SLOWDOWN * profile.baseline(self.rule.copy).length + QUIET;
        let leases = interleaving.leases_before_followers().filter(|lease| lease.covers(admitted));
        let latest_ends = leases.map(|lease| lease.until - rest_of_job);
        let deadline = latest_ends.fold(admitted + profile.patience + QUIET, Ord::min);
        run.is_past(deadline).then_some(HoldEnd::TimeUp)
    }
}

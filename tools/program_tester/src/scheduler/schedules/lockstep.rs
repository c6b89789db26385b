//! Lockstep: each request that takes part, such as an attempt on the lock, waits until every other copy has sent one
//! too. They then go together, as one *round*. That shows a lock that is checked and then set. Once the copies diverge,
//! they run freely.

use std::collections::{BTreeMap, BTreeSet};

use super::copies::Copies;
use super::{QUIET, SETTLING, SLOWDOWN};
use crate::analysis::Run;
use crate::guesses::template::mask;
use crate::log::{Call, End, Entry, Event, Micros, REDIS, Request, SECOND, Scheduling};
use crate::oracles::failed_waiter::can_show_failed_waiter;
use crate::profile::play::Play;
use crate::scheduler::{Decision, HEAD_START, Message, Point, RunState};
use crate::{MAX_NODES, Role};

/// After this many rounds the copies run freely, since each round takes some milliseconds of their leases.
const MOST_ROUNDS: usize = 30;

/// A copy and one of its connections.
type Sender = (usize, u32);

#[derive(Default)]
pub(super) struct Lockstep {
    /// The requests of the next round, and since when each waits.
    waiting: BTreeMap<Sender, Micros>,
    /// The requests of a complete round, and when they all go.
    leaving: BTreeMap<Sender, Micros>,
    rounds: usize,
    /// In a control run: when the copies that were paused before the first round are running again.
    all_resumed: Micros,
    /// Since when the copies run freely.
    diverged: Option<Micros>,
}

impl Lockstep {
    /// Holds a request until every copy has sent one, and then delivers them all at the same time. Requests that take
    /// no part in the lockstep pass at once, and so do all once the copies have diverged.
    pub(super) fn decide(
        &mut self,
        copies: &mut Copies,
        message: &Message<'_>,
        call: &Call,
        run: &mut RunState,
    ) -> Decision {
        let sender = (message.copy, message.connection);
        if let Some(&at) = self.leaving.get(&sender) {
            if run.is_before(at) {
                return Decision::Hold(at);
            }
            self.leaving.remove(&sender);
            // In a control, the replies that grant the lock go in step too, so that even critical sections without any
            // request overlap.
            let is_control = !copies.schedule.open_locks.is_empty();
            let holds_reply =
                is_control && call.role == Some(Role::Acquire) && message.point == Point::Arrival;
            return if holds_reply { Decision::Intercept } else { Decision::Deliver };
        }
        if self.diverged.is_some()
            || message.point == Point::Sending
            || !self.is_in_step(&copies.play, message, call)
        {
            return Decision::Deliver;
        }
        self.wait_for_round(copies, message, run);
        Decision::Hold(run.soon())
    }

    /// Lets a held request wait for those of the other copies. The lockstep ends if its client hangs up, if the others
    /// do not come in time, or after too many rounds. The first round also waits for the start-up of the others, so the
    /// copy is paused meanwhile, to keep its timeouts from firing, unless a web server works for it.
    fn wait_for_round(&mut self, copies: &mut Copies, message: &Message<'_>, run: &mut RunState) {
        copies.arrive(message.copy, run);
        let since = *self.waiting.entry((message.copy, message.connection)).or_insert(run.now());
        let is_overdue = run.is_past(since + self.time_to_complete_round(copies));
        if message.has_hung_up {
            // A client that leaves at once has wanted no answer, and has not timed out.
            if run.now() > since + SETTLING {
                run.record(message.copy, Event::GaveUp);
            }
            self.diverged = Some(run.now());
        } else if self.is_round_complete(copies, message) {
            self.complete_round(copies, run);
        } else if is_overdue || self.rounds >= MOST_ROUNDS {
            copies.all().filter(|_| self.rounds == 0).for_each(|copy| copies.note_wait(copy, run));
            self.diverged = Some(run.now());
        } else if self.rounds == 0 && copies.harness().has_gates() {
            copies.stop(message.copy, run);
        }
    }

    /// Whether a request takes part in the lockstep. If the user's checks judge the run, all do from the first request
    /// to Redis on. Otherwise only the race for the lock matters, and a service has much other traffic, so only
    /// attempts on the lock do. If those are unknown, the race can only be at a key that the program reads and then
    /// writes.
    fn is_in_step(&self, play: &Play, message: &Message<'_>, call: &Call) -> bool {
        let keys = &play.profile.read_then_written;
        if play.is_checked() {
            let is_heartbeat =
                play.profile.harness.has_own_instances() && play.profile.is_idle(call);
            (call.server == REDIS || self.rounds > 0) && !is_heartbeat
        } else if play.target().is_opaque {
            call.uses.iter().any(|used| keys.is_empty() || keys.contains(&mask(&used.key, '*')))
        } else {
            message.requests.iter().any(|request| request.part == Some((play.lock, Role::Acquire)))
        }
    }

    /// Whether every copy has a request waiting. Behind a shared proxy, a request does not show its copy, so
    /// connections are counted, and a request that is queued behind the held one completes the round too. The first
    /// round counts only connections to one server, since a single copy may send its request to several.
    fn is_round_complete(&self, copies: &Copies, message: &Message<'_>) -> bool {
        let senders = self.waiting.keys();
        if !copies.harness().shares_proxy() {
            return BTreeSet::from_iter(senders.map(|(copy, _)| copy)).len() == copies.all().len();
        }
        // The number of a connection is its server's, modulo `MAX_NODES`.
        let is_counted = |(_, connection): &&Sender| {
            self.rounds > 0 || *connection as usize % MAX_NODES == message.node
        };
        senders.filter(is_counted).count() >= copies.all().len() || message.has_queue
    }

    /// Lets all waiting requests go at the same time. The first round also lets the copies in, and resumes the paused
    /// ones. In a control run, the next round has the replies that grant the lock. It must wait until all copies are
    /// running again, or one would get a head start and short critical sections would not overlap.
    fn complete_round(&mut self, copies: &mut Copies, run: &mut RunState) {
        let at = run.soon().max(self.all_resumed);
        if self.rounds == 0 {
            let is_control = !copies.schedule.open_locks.is_empty();
            self.all_resumed = if is_control { run.soon() + 2 * HEAD_START } else { 0 };
            copies.all().for_each(|copy| _ = copies.admit(copy, run));
            run.note(0, Scheduling::Reached);
            run.wake_at(run.soon() + HEAD_START);
        }
        self.rounds += 1;
        let senders = std::mem::take(&mut self.waiting).into_keys();
        self.leaving.extend(senders.map(|sender| (sender, at)));
    }

    /// How long a request waits for those of the other copies. The first round must allow for their start-up. Later, a
    /// copy that is silent for a moment has taken another path.
    fn time_to_complete_round(&self, copies: &Copies) -> Micros {
        match self.rounds {
            0 if copies.play.is_checked() => SECOND + SLOWDOWN * copies.longest_job(),
            0 => copies.time_limit(),
            _ => QUIET,
        }
    }

    /// Ends the lockstep when a copy exits, or is denied the lock: the holder must not be slowed to the pace of a
    /// waiter's tries. The exit of a web server's client does not end it, since the server may go on.
    pub(super) fn see(&mut self, copies: &Copies, Entry { at, event, .. }: &Entry) {
        let has_ended = matches!(event, Event::Exited(_)) && !copies.harness().has_instances();
        let is_denied = self.rounds > 0 && event.request().is_some_and(Request::is_denied);
        if has_ended || is_denied {
            self.diverged.get_or_insert(*at);
        }
    }

    /// Returns how the run ends, once it does. The user's checks need all copies to finish; without them, the run ends
    /// as soon as it has shown enough. If the first round never came about, the copies that were paused for it are
    /// resumed.
    pub(super) fn tick(
        &self,
        copies: &mut Copies,
        run: &mut RunState,
        may_analyse: bool,
    ) -> Option<End> {
        if self.rounds == 0 && self.diverged.is_some() {
            copies.resume(run);
        }
        if !copies.play.is_checked() {
            let is_late = run.is_past(SLOWDOWN * copies.time_limit());
            let is_over = is_late || may_analyse && self.has_shown_enough(copies, run);
            return is_over.then_some(End::Decided);
        }
        let is_holding =
            self.diverged.is_none() && !(self.waiting.is_empty() && self.leaving.is_empty());
        let since = self.diverged.or(copies.admitted(0)).unwrap_or(0);
        if is_holding { None } else { copies.finish(since, run) }
    }

    /// Whether a run that no user's check judges can end: two copies have worked at once, or have had the time to. If
    /// the program could fail after waiting for the lock, the waiter also gets the time to finish its job.
    fn has_shown_enough(&self, copies: &Copies, run: &RunState) -> bool {
        let Some(since) = copies.admitted(0) else { return self.diverged.is_some() };
        let Run { profile, lock, overlaps, .. } = Run::new(&copies.play, &run.log);
        let work = &profile.work;
        let time_to_overlap =
            profile.time_to_work(lock) + work.time_to_notice() + SLOWDOWN * work.pace + QUIET;
        let may_waiter_still_fail = can_show_failed_waiter(profile, lock)
            && run.copies.iter().any(|copy| copy.exit.is_none())
            && run.is_before(since + SLOWDOWN * profile.duration + SECOND);
        overlaps.first.is_some() || run.is_past(since + time_to_overlap) && !may_waiter_still_fail
    }
}

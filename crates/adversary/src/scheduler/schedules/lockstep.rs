//! Each request waits for one of every other copy, from the first at Redis until the copies part.

use std::collections::{BTreeMap, BTreeSet};

use super::copies::Copies;
use super::{QUIET, SETTLING, SLOWDOWN};
use crate::analysis::Run;
use crate::inference::template::mask;
use crate::log::{Call, End, Entry, Event, Micros, REDIS, Request, SECOND, Scheduling};
use crate::oracles::failed_waiter::can_show_failed_waiter;
use crate::play::Play;
use crate::scheduler::{Decision, HEAD_START, Message, Point, RunState};
use crate::{MAX_NODES, Role};

/// After so many rounds, the copies run freely. Each takes some milliseconds of their leases.
const MOST_ROUNDS: usize = 30;

/// A copy and one of its connections.
type Sender = (usize, u32);

#[derive(Default)]
pub(super) struct Lockstep {
    /// The requests of the next round, and since when each waits.
    waiting: BTreeMap<Sender, Micros>,
    /// Those of a complete round, and when they all go.
    leaving: BTreeMap<Sender, Micros>,
    rounds: usize,
    all_running: Micros,
    /// Since when the copies run freely.
    parted: Option<Micros>,
}

impl Lockstep {
    pub(super) fn decide(
        &mut self,
        copies: &mut Copies,
        message: &Message<'_>,
        call: &Call,
        run: &mut RunState,
    ) -> Decision {
        let sender = (message.copy, message.connection);
        if let Some(&at) = self.leaving.get(&sender) {
            if run.now() < at {
                return Decision::Hold(at);
            }
            self.leaving.remove(&sender);
            // In a control, the grants go in step too, so that even sections without any request overlap.
            let is_granted =
                !copies.schedule.open_locks.is_empty() && call.role == Some(Role::Acquire);
            let awaits_reply = is_granted && message.point == Point::Arrival;
            return if awaits_reply { Decision::Intercept } else { Decision::Deliver };
        }
        if self.parted.is_some()
            || message.point == Point::Sending
            || !self.is_in_step(&copies.play, message, call)
        {
            return Decision::Deliver;
        }
        copies.arrive(message.copy, run);
        let since = *self.waiting.entry(sender).or_insert(run.now());
        if message.has_hung_up {
            if run.now() > since + SETTLING {
                run.record(message.copy, Event::GaveUp);
            }
            self.parted = Some(run.now());
        } else if self.is_round_complete(copies, message) {
            self.complete_round(copies, run);
        } else if run.now() > since + self.patience(copies) || self.rounds >= MOST_ROUNDS {
            copies.all().filter(|_| self.rounds == 0).for_each(|copy| copies.note_wait(copy, run));
            self.parted = Some(run.now());
        } else if self.rounds == 0 && !copies.harness().shares_proxy() {
            copies.stop(message.copy, run);
        }
        Decision::Hold(run.soon())
    }

    /// Without the user's check, only the way to the lock matters, and a service has much other traffic. A lock that
    /// is unknown can only be raced for at a key that is read and then written.
    fn is_in_step(&self, play: &Play, message: &Message<'_>, call: &Call) -> bool {
        let keys = &play.profile.read_then_written;
        if play.is_checked() {
            call.server == REDIS || self.rounds > 0
        } else if play.target().is_opaque {
            call.uses.iter().any(|used| keys.is_empty() || keys.contains(&mask(&used.key, '*')))
        } else {
            message.requests.iter().any(|request| request.part == Some((play.lock, Role::Acquire)))
        }
    }

    /// Behind a shared proxy, each copy has a connection of its own, or its request is queued on that of another.
    fn is_round_complete(&self, copies: &Copies, message: &Message<'_>) -> bool {
        let senders = self.waiting.keys();
        if !copies.harness().shares_proxy() {
            return BTreeSet::from_iter(senders.map(|(copy, _)| copy)).len() == copies.all().len();
        }
        let is_twin = |(_, connection): &&Sender| {
            self.rounds > 0 || *connection as usize % MAX_NODES == message.node
        };
        senders.filter(is_twin).count() >= copies.all().len() || message.has_queue
    }

    fn complete_round(&mut self, copies: &mut Copies, run: &mut RunState) {
        // Those grants must not leave before the stopped copies go on.
        let at = run.soon().max(self.all_running);
        if self.rounds == 0 {
            let is_control = !copies.schedule.open_locks.is_empty();
            self.all_running = if is_control { run.soon() + 2 * HEAD_START } else { 0 };
            copies.all().for_each(|copy| _ = copies.admit(copy, run));
            run.note(0, Scheduling::Reached);
            run.wake_at(run.soon() + HEAD_START);
        }
        self.rounds += 1;
        let senders = std::mem::take(&mut self.waiting).into_keys();
        self.leaving.extend(senders.map(|sender| (sender, at)));
    }

    /// How long a request waits for its twins.
    fn patience(&self, copies: &Copies) -> Micros {
        match self.rounds {
            0 if copies.play.is_checked() => SECOND + SLOWDOWN * copies.longest_job(),
            0 => copies.time_limit(),
            _ => QUIET,
        }
    }

    /// The holder must not be slowed to the pace of a waiter's tries.
    pub(super) fn see(&mut self, copies: &Copies, Entry { at, event, .. }: &Entry) {
        let has_ended = matches!(event, Event::Exited(_)) && !copies.harness().has_server;
        if has_ended || self.rounds > 0 && event.request().is_some_and(Request::is_denied) {
            self.parted.get_or_insert(*at);
        }
    }

    pub(super) fn tick(
        &self,
        copies: &mut Copies,
        run: &mut RunState,
        may_analyse: bool,
    ) -> Option<End> {
        if self.rounds == 0 && self.parted.is_some() {
            copies.resume(run);
        }
        if !copies.play.is_checked() {
            let is_late = run.now() > SLOWDOWN * copies.time_limit();
            let is_over = is_late || may_analyse && self.has_shown_enough(copies, run);
            return is_over.then_some(End::Decided);
        }
        let is_holding =
            self.parted.is_none() && !(self.waiting.is_empty() && self.leaving.is_empty());
        let since = self.parted.or(copies.admitted(0)).unwrap_or(0);
        if is_holding { None } else { copies.finish(since, run) }
    }

    /// Without the user's check, the run ends once an overlap has had time to show, and a waiter to do its job.
    fn has_shown_enough(&self, copies: &Copies, run: &RunState) -> bool {
        let Some(since) = copies.admitted(0) else { return self.parted.is_some() };
        let Run { profile, lock, overlaps, .. } = Run::new(&copies.play, &run.log);
        let work = &profile.work;
        let time =
            profile.time_to_work(lock) + work.time_to_notice() + SLOWDOWN * work.pace + QUIET;
        let has_waiter = can_show_failed_waiter(profile, lock)
            && run.copies.iter().any(|copy| copy.exit.is_none())
            && run.now() < since + SLOWDOWN * profile.duration + SECOND;
        overlaps.first.is_some() || run.now() > since + time && !has_waiter
    }
}

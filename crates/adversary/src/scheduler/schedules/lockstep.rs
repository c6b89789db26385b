//! Each request waits for one of the other copy, from the first at Redis until the copies part.

use std::collections::BTreeMap;

use super::QUIET;
use super::pair::{Pair, SLOWDOWN};
use crate::analysis::Run;
use crate::inference::template::mask;
use crate::log::{Call, End, Event, Micros, REDIS, Request, SECOND, Scheduling};
use crate::scheduler::{Decision, HEAD_START, Message, RunState, Scheduler};
use crate::{MAX_NODES, Role};

/// After so many rounds, the copies run freely. Each takes some milliseconds of their leases.
const MOST_ROUNDS: usize = 30;

/// A copy and one of its connections.
type Sender = (usize, u32);

pub(super) struct Lockstep {
    pair: Pair,
    /// The requests of the next round, and since when each waits.
    waiting: BTreeMap<Sender, Micros>,
    /// Those of a complete round, and when they all go.
    leaving: BTreeMap<Sender, Micros>,
    rounds: usize,
    /// Since when the copies run freely.
    parted: Option<Micros>,
}

impl Lockstep {
    pub(super) fn new(pair: Pair) -> Lockstep {
        Lockstep {
            pair,
            waiting: BTreeMap::new(),
            leaving: BTreeMap::new(),
            rounds: 0,
            parted: None,
        }
    }

    /// Without the user's check, only the way to the lock matters, and a service has much other traffic. A lock that
    /// is unknown can only be raced for at a key that is read and then written.
    fn is_in_step(&self, message: &Message<'_>, call: &Call) -> bool {
        let play = &self.pair.play;
        let keys = &play.profile.read_then_written;
        if play.is_checked() {
            call.server == REDIS || self.rounds > 0
        } else if play.target().is_opaque {
            call.uses.iter().any(|used| keys.is_empty() || keys.contains(&mask(&used.key, '*')))
        } else {
            message.requests.iter().any(|request| request.part == Some((play.lock, Role::Acquire)))
        }
    }

    /// Behind a shared proxy, the other copy has another connection, or its request is queued on the same.
    fn is_round_complete(&self, message: &Message<'_>) -> bool {
        if self.pair.harness().shares_proxy() {
            let is_twin = |(_, connection): &Sender| {
                self.rounds > 0 || *connection as usize % MAX_NODES == message.node
            };
            self.waiting.keys().filter(|sender| is_twin(sender)).count() > 1 || message.has_queue
        } else {
            self.waiting.keys().any(|(copy, _)| *copy != message.copy)
        }
    }

    fn complete_round(&mut self, run: &mut RunState) {
        if self.rounds == 0 {
            (0..2).for_each(|copy| self.pair.admit(copy, run));
            run.record(0, Event::Scheduled(Scheduling::Paired));
            run.wake_at(run.soon() + HEAD_START);
        }
        self.rounds += 1;
        self.leaving.extend(
            std::mem::take(&mut self.waiting).into_keys().map(|sender| (sender, run.soon())),
        );
    }

    /// How long a request waits for its twin.
    fn patience(&self) -> Micros {
        let usual = self.pair.baseline(1);
        match self.rounds {
            0 if self.pair.play.is_checked() => SECOND + SLOWDOWN * (usual.lead + usual.length),
            0 => self.pair.time_limit(),
            _ => QUIET,
        }
    }

    /// Without the user's check, the run ends once an overlap has had time to show.
    fn has_shown_enough(&self, run: &RunState) -> bool {
        let Some(since) = self.pair.admitted[0] else { return self.parted.is_some() };
        let analysed = Run::new(&self.pair.play, &run.log);
        let (profile, lock) = (analysed.profile, analysed.lock);
        let time = profile.time_to_work(lock)
            + profile.work.time_to_notice()
            + SLOWDOWN * profile.work.pace
            + QUIET;
        analysed.overlaps.first.is_some() || run.now() > since + time
    }
}

impl Scheduler for Lockstep {
    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let sender = (message.copy, message.connection);
        if let Some(&at) = self.leaving.get(&sender) {
            if run.now() < at {
                return Decision::Hold(at);
            }
            self.leaving.remove(&sender);
            return Decision::Deliver;
        }
        if self.parted.is_some() || !message.call.is_some_and(|call| self.is_in_step(message, call))
        {
            return Decision::Deliver;
        }
        self.pair.arrive(message.copy, run);
        let is_first = self.rounds == 0 && self.waiting.is_empty();
        let since = *self.waiting.entry(sender).or_insert(run.now());
        if message.has_hung_up {
            if run.now() > since + super::hold::SETTLING {
                run.record(message.copy, Event::GaveUp);
            }
            self.parted = Some(run.now());
        } else if self.is_round_complete(message) {
            self.complete_round(run);
        } else if is_first && !self.pair.harness().shares_proxy() {
            self.pair.stop(message.copy, run);
        } else if run.now() > since + self.patience() || self.rounds >= MOST_ROUNDS {
            self.parted = Some(run.now());
        }
        Decision::Hold(run.soon())
    }

    fn logged(&mut self, entry: usize, run: &mut RunState) {
        // The holder must not be slowed to the pace of a waiter's tries.
        let event = &run.log.entries[entry].event;
        let has_ended = matches!(event, Event::Exited(_)) && !self.pair.harness().has_server;
        if has_ended || self.rounds > 0 && event.request().is_some_and(Request::is_denied) {
            self.parted.get_or_insert(run.now());
        }
    }

    fn wake(&mut self, run: &mut RunState) {
        self.pair.resume(run);
    }

    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        if self.rounds == 0 && self.parted.is_some() {
            self.pair.resume(run);
        }
        if !self.pair.play.is_checked() {
            let is_late = run.now() > SLOWDOWN * self.pair.time_limit();
            return (is_late || may_analyse && self.has_shown_enough(run)).then_some(End::Decided);
        }
        let is_holding =
            self.parted.is_none() && !(self.waiting.is_empty() && self.leaving.is_empty());
        let since = self.parted.or(self.pair.admitted[0]).unwrap_or(0);
        if is_holding { None } else { self.pair.finish(since, run) }
    }
}

//! Runs that only observe: what the user's idle server sends, or whether the leader waits for certain requests. No
//! check judges them, and at most the leader is started.

use std::collections::BTreeMap;

use super::copies::Copies;
use super::silence::Silence;
use super::{QUIET, SETTLING, SLOWDOWN};
use crate::log::{Call, End, Micros, Scheduling};
use crate::profile::play::Play;
use crate::schedule::{CallId, Delay, Survey};
use crate::scheduler::{Decision, Message, Point, RunState, Scheduler};
use crate::{Role, Schedule};

pub(crate) struct Surveyor {
    copies: Copies,
    survey: Survey,
    /// How many requests have come, by their server and their label or verb.
    counts: BTreeMap<(String, String), usize>,
    /// The requests that are being delayed, by their connections.
    delayed: BTreeMap<u32, Delayed>,
    last_request: Micros,
}

struct Delayed {
    since: Micros,
    /// How long the copy must be idle to show that it waits for the request.
    rest: Micros,
    silence: Silence,
    /// Whether the copy has sent another request meanwhile.
    is_overtaken: bool,
}

impl Surveyor {
    pub(crate) fn new(play: &Play, schedule: &Schedule, survey: &Survey) -> Surveyor {
        Surveyor {
            copies: Copies::new(play.clone(), schedule.clone()),
            survey: survey.clone(),
            counts: BTreeMap::new(),
            delayed: BTreeMap::new(),
            last_request: 0,
        }
    }

    /// Takes note of a new request, and begins to delay it if it is among those to test, by its label or by its verb.
    /// It also shows that the copy has not waited for the requests that are still delayed, unless it is a renewal or a
    /// heartbeat, which come regardless.
    fn arrive(&mut self, call: &Call, connection: u32, run: &RunState) {
        let Survey::Awaits(delays) = &self.survey else { return };
        if call.role != Some(Role::Renew) && !self.copies.play.profile.is_idle(call) {
            self.delayed.values_mut().for_each(|delayed| delayed.is_overtaken = true);
            self.last_request = run.now();
        }
        let mut names = vec![&*call.label, call.verb()];
        names.dedup();
        for name in names {
            let count = self.counts.entry((call.server.clone(), name.to_owned())).or_default();
            *count += 1;
            let id =
                CallId { server: call.server.clone(), request: name.to_owned(), number: *count };
            if let Ok(index) = delays.binary_search_by_key(&&id, |(id, _)| id) {
                let rest = self.required_rest(delays[index].1);
                let silence = Silence::new(run.now(), 0..run.copies.len(), run);
                let delayed = Delayed { since: run.now(), rest, silence, is_overtaken: false };
                self.delayed.insert(connection, delayed);
            }
        }
    }

    /// How long the leader must stay idle to show that it waits for a delayed request: twice its usual pause until its
    /// next request. A leader that waits with a timeout would stay idle for such a short time too, so some requests are
    /// delayed for as long as a hold.
    fn required_rest(&self, Delay { pause, is_like_hold }: Delay) -> Micros {
        let usual = self.copies.play.profile.baseline(self.copies.schedule.leader);
        let hold = if is_like_hold { usual.longest_silence().max(QUIET) } else { 0 };
        hold.max(2 * pause) + SETTLING
    }
}

impl Scheduler for Surveyor {
    /// Lets the leader run if its requests are to be delayed. To watch an idle server, no copy is started.
    fn start(&mut self, run: &mut RunState) {
        if matches!(self.survey, Survey::Awaits(_)) {
            self.copies.admit(self.copies.schedule.leader, run);
        }
    }

    /// Delays each request under test until it is clear whether the leader waits for it, and logs the answer. The
    /// leader waits if it stays idle for long enough. It does not if it sends another request or hangs up, and is not
    /// known to if it stays busy until the time limit.
    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let (Some(call), Point::Arrival) = (message.call, message.point) else {
            return Decision::Deliver;
        };
        if !self.delayed.contains_key(&message.connection) {
            self.arrive(call, message.connection, run);
        }
        let Some(delayed) = self.delayed.get_mut(&message.connection) else {
            return Decision::Deliver;
        };
        delayed.silence.tick(run);
        let passed = run.now() - delayed.since;
        let has_rested = delayed.silence.length() > delayed.rest;
        let has_gone_on = delayed.is_overtaken || message.has_hung_up;
        let has_time_left = passed < SLOWDOWN * delayed.rest + QUIET;
        if !has_rested && !has_gone_on && has_time_left {
            return Decision::Hold(run.soon());
        }
        run.note(message.copy, Scheduling::Delayed { was_awaited: has_rested && !has_gone_on });
        self.delayed.remove(&message.connection);
        self.last_request = run.now();
        Decision::Deliver
    }

    /// Ends the watch of an idle server after its time. A run with delays ends when the leader has ended and nothing is
    /// delayed. Its time limit counts from the last request, since the delays add up.
    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        run.needs_tick.set(!self.delayed.is_empty());
        let has_ended = match self.survey {
            Survey::Idle(time) => run.is_past(time),
            Survey::Awaits(_) if self.copies.is_time_up(self.last_request, run) => {
                return Some(End::CutOff);
            }
            Survey::Awaits(_) => {
                self.copies.await_end(self.copies.schedule.leader, 0, run)
                    && self.delayed.is_empty()
            }
        };
        has_ended.then_some(End::Exited(Some(0)))
    }
}

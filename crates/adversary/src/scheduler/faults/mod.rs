//! The scheduler that follows a [`Plan`](crate::Plan) of faults.
//!
//! `admission` lines the copies up, and `cursor` says which fault is due. `requests` and `replies` have the faults
//! at messages, and `work` the others. The run ends when it has reached its `goal` or its `deadline`. `target`
//! says what concerns the lock under test.

mod admission;
mod cursor;
mod deadline;
pub(crate) mod goal;
mod replies;
mod requests;
mod target;
mod work;

use std::collections::BTreeMap;

use super::{Control, Decision, Message, Outage, Point, RunState, Scheduler};
use crate::log::{End, Entry, MS, Micros, Request};
use crate::play::Play;
use crate::work::Recogniser;
use admission::Admission;
use cursor::Cursor;
use requests::Pending;
use work::Interruption;

/// What each round trip of a copy with [`Fault::Lag`] takes: less than any usual timeout.
const LAG: Micros = 150 * MS;
/// A fault that is to outlast a lease does so by this much.
const PAST_EXPIRY: Micros = 200 * MS;

pub(super) struct Faults {
    play: Play,
    recogniser: Recogniser,
    keeps_traffic: bool,
    /// By their numbers in the log.
    copies: Vec<CopyFaults>,
    /// When all but the first copy were admitted.
    admitted: Option<Micros>,
    /// How often a copy was started again before it had arrived.
    restarts: usize,
    /// Whether another copy than the first has tried to get the lock under test.
    has_other_tried: bool,
}

/// What has happened to one copy.
#[derive(Default)]
struct CopyFaults {
    admission: Admission,
    cursor: Cursor,
    /// Its intercepted requests, by their connections.
    pending: BTreeMap<u32, Pending>,
    interruptions: Vec<Interruption>,
    /// When it goes on after its admission.
    continues: Option<Micros>,
    /// With [`Fault::Lag`]: when each connection last began to lag. What had arrived by then has shared that lag.
    lags: Option<BTreeMap<u32, Micros>>,
    /// The end of [`Fault::Delay`].
    delayed_until: Micros,
    /// Whether a rival takes the disturbed key as soon as it expires. Otherwise, another worker of
    /// the program could get it, and hide the work of the first.
    rival_waits: bool,
    /// Whether a release has overtaken a held renewal. The program may complain only at its end.
    has_raced: bool,
    last_work: Micros,
    /// Its steps of work since it has arrived.
    steps: usize,
    denials: usize,
}

impl Faults {
    pub(super) fn new(play: Play, keeps_traffic: bool) -> Faults {
        Faults {
            recogniser: Recogniser::new(&play.profile.work),
            copies: (0..=play.plan.others).map(|_| CopyFaults::default()).collect(),
            play,
            keeps_traffic,
            admitted: None,
            restarts: 0,
            has_other_tried: false,
        }
    }

    fn is_alone(&self) -> bool {
        self.copies.len() == 1
    }

    fn at_arrival(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let Some(copy) = self.admit(message, run) else { return Decision::Hold(run.soon()) };
        if run.copies[copy].outages[message.node] == Some(Outage::Isolated) {
            return Decision::Ignore;
        }
        if let (Some(lags), [request, ..]) = (&mut self.copies[copy].lags, message.requests) {
            let since = lags.entry(message.connection).or_default();
            if request.arrived > *since {
                *since = run.now().max(request.arrived);
            }
            if run.now() < *since + LAG {
                return Decision::Hold(*since + LAG);
            }
        }
        let is_on_lock = message.requests.iter().any(|request| request.part.is_some());
        if is_on_lock { Decision::Intercept } else { Decision::Deliver }
    }
}

impl Scheduler for Faults {
    fn start(&mut self, run: &mut RunState) {
        if self.is_alone() {
            self.begin(0, run);
        }
    }

    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        if message.point == Point::Arrival {
            return self.at_arrival(message, run);
        }
        let known = self.copies[message.copy].pending.remove(&message.connection);
        let mut pending = known.unwrap_or_else(|| self.intercept(message, run));
        let decision = if message.point == Point::Sending {
            self.at_sending(&mut pending, message, run)
        } else {
            self.at_reply(&mut pending, message, run)
        };
        if matches!(decision, Decision::Hold(_) | Decision::Tamper(_)) {
            self.copies[message.copy].pending.insert(message.connection, pending);
        }
        decision
    }

    fn logged(&mut self, entry: usize, run: &mut RunState) {
        let Entry { copy, ref event, .. } = run.log.entries[entry];
        self.copies[copy].denials += usize::from(event.request().is_some_and(Request::is_denied));
        if let Some((index, key)) = self.due_at_work(copy, event, run) {
            self.inflict(copy, index, key, run);
        }
        let is_gone = run.copies[copy].exit.is_some_and(|exit| !exit.has_left_processes)
            && !self.play.profile.harness.has_server;
        if let Some(end) = run.copies[copy].end().filter(|_| is_gone && self.is_alone()) {
            run.end(end);
        }
    }

    fn disconnected(&mut self, copy: usize, connection: u32) {
        self.copies[copy].pending.remove(&connection);
    }

    fn wake(&mut self, run: &mut RunState) {
        for copy in 0..self.copies.len() {
            if self.copies[copy].continues.take_if(|at| run.now() >= *at).is_some() {
                run.control(copy, Control::Continue);
            }
            self.resume(copy, run);
        }
        if self.copies.iter().any(|copy| copy.continues.is_some() || !copy.interruptions.is_empty())
        {
            run.wake_at(run.soon());
        }
    }

    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let reason = if self.is_alone() {
            self.end_alone(run, may_analyse)
        } else {
            self.end_together(run, may_analyse)
        };
        self.after_overtime(reason, run)
    }
}

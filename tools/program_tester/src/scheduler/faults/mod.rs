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
use crate::profile::play::Play;
use crate::profile::work::Recogniser;
use admission::Admission;
use cursor::Cursor;
use requests::Pending;
use work::Interruption;

/// How long each round trip of a copy with [`Fault::Lag`](crate::Fault::Lag) takes: less than any usual timeout.
const LAG: Micros = 150 * MS;
/// A fault that is to outlast a lease does so by this much.
const PAST_EXPIRY: Micros = 200 * MS;

pub(super) struct Faults {
    play: Play,
    recogniser: Recogniser,
    keeps_traffic: bool,
    /// Indexed by their numbers in the log.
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
    /// The copy's intercepted requests, by their connections.
    pending: BTreeMap<u32, Pending>,
    interruptions: Vec<Interruption>,
    /// When the stopped copy gets SIGCONT after its admission.
    continues_at: Option<Micros>,
    /// With [`Fault::Lag`]: when each connection last began to lag. What had arrived by then has shared that lag.
    lags: Option<BTreeMap<u32, Micros>>,
    /// The end of [`Fault::Delay`].
    delayed_until: Micros,
    /// Whether a rival takes the disturbed key once it has expired, just before the next request on it. That happens
    /// only with a single copy. Otherwise, another worker of the program could get it, and hide the work of the first.
    rival_waits: bool,
    /// Whether a release has overtaken a held renewal. The program may complain only at its end.
    has_raced: bool,
    last_work: Micros,
    /// The copy's steps of work since its first attempt on the lock.
    steps: usize,
    denials: usize,
}

impl CopyFaults {
    /// Until when a request on a key must still wait, if its copy lags. Requests that had arrived when their
    /// connection's last wait began share that wait, so a pipeline is delayed only once, as on a slow network.
    fn end_of_lag(&mut self, message: &Message<'_>, now: Micros) -> Option<Micros> {
        let request = message.requests.first()?;
        let since = self.lags.as_mut()?.entry(message.connection).or_default();
        if request.arrived > *since {
            *since = now.max(request.arrived);
        }
        Some(*since + LAG).filter(|end| now < *end)
    }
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

    /// Decides about a request that has just reached the proxy. It waits while its copy is not admitted or lags, and is
    /// lost if the copy is [isolated](Outage::Isolated) from the server. Only requests on locks are intercepted, so
    /// that faults can meet them. All others pass at once, since slowing them down could cost a correct job its lease.
    fn at_arrival(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        let Some(copy) = self.admit(message, run) else { return Decision::Hold(run.soon()) };
        if run.copies[copy].outages[message.node] == Some(Outage::Isolated) {
            return Decision::Ignore;
        }
        if let Some(end) = self.copies[copy].end_of_lag(message, run.now()) {
            return Decision::Hold(end);
        }
        let is_on_lock = message.requests.iter().any(|request| request.part.is_some());
        if is_on_lock { Decision::Intercept } else { Decision::Deliver }
    }
}

impl Scheduler for Faults {
    /// A single copy has no other to wait for, so its plan begins at once. Several copies begin when they are admitted.
    fn start(&mut self, run: &mut RunState) {
        if self.is_alone() {
            self.begin(0, run);
        }
    }

    /// Decides about a request at its arrival, before it runs, or at its reply. The fault that a request on a lock has
    /// met is remembered for its connection, for as long as the request is held or its reply is still to come.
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

    /// Reacts to a new entry of the log: counts a denial, and injects the fault that is due at a step of work. The run
    /// of a single copy ends with its command, unless a process that it has left behind, or a web server, may still
    /// work.
    fn logged(&mut self, entry: usize, run: &mut RunState) {
        let Entry { copy, ref event, .. } = run.log.entries[entry];
        self.copies[copy].denials += usize::from(event.request().is_some_and(Request::is_denied));
        if let Some((index, key)) = self.due_at_work(copy, event, run) {
            self.inject(copy, index, key, run);
        }
        let is_gone = run.copies[copy].exit.is_some_and(|exit| !exit.has_left_processes)
            && !self.play.profile.harness.has_instances();
        if let Some(end) = run.copies[copy].end().filter(|_| is_gone && self.is_alone()) {
            run.end(end);
        }
    }

    fn disconnected(&mut self, copy: usize, connection: u32) {
        self.copies[copy].pending.remove(&connection);
    }

    /// Continues the stopped copies that have been admitted, and ends the pauses and blackouts that are over. These may
    /// wait for an event such as a takeover, so the scheduler keeps polling while any is left.
    fn wake(&mut self, run: &mut RunState) {
        for copy in 0..self.copies.len() {
            if self.copies[copy].continues_at.take_if(|at| !run.is_before(*at)).is_some() {
                run.control(copy, Control::Continue);
            }
            self.resume(copy, run);
        }
        let is_waiting =
            |copy: &CopyFaults| copy.continues_at.is_some() || !copy.interruptions.is_empty();
        if self.copies.iter().any(is_waiting) {
            run.wake_at(run.soon());
        }
    }

    /// Ends the run once it has shown what it can, or has had its time. If its traffic is being recorded, it may go on
    /// a little longer.
    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let reason = if self.is_alone() {
            self.end_alone(run, may_analyse)
        } else {
            self.end_together(run, may_analyse)
        };
        self.after_overtime(reason, run)
    }
}

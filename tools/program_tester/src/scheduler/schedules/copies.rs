//! The copies of a schedule: when each may go on, and when it has ended.

use std::collections::BTreeSet;
use std::ops::Range;

use super::SLOWDOWN;
use crate::analysis::ledger::Lease;
use crate::log::{
    Admission, Answer, Call, Effect, End, Event, MS, Micros, Request, SECOND, Scheduling, calls,
};
use crate::profile::play::Play;
use crate::scheduler::undisturbed::SHUTDOWN;
use crate::scheduler::{Control, Message, RunState};
use crate::{Disturbance, Harness, Role, Schedule};

/// A web server may log a request this long after its response.
const LATE_LOG: Micros = 30 * MS;
/// A web server that works after its response may try again for a lock this long after a denial.
const NEXT_TRY: Micros = 2 * SECOND;
/// After this long, an unreadable request is taken for one that gets no answer, such as the closing of a statement.
const NO_ANSWER: Micros = SECOND;

/// Where the requests of a copy wait until it may run.
#[derive(Clone, Copy)]
struct Gate {
    arrived: Option<Micros>,
    /// When the gate first opened.
    admitted: Option<Micros>,
    is_open: bool,
}

pub(super) struct Copies {
    pub(super) play: Play,
    pub(super) schedule: Schedule,
    gates: Vec<Gate>,
    /// The copies whose processes are paused with SIGSTOP, so that their timeouts do not fire.
    stopped: BTreeSet<usize>,
    /// The disturbance that has dropped a message of the leader, until the leader has ended.
    pub(super) struck_by: Option<Disturbance>,
}

impl Copies {
    /// All gates begin closed, unless the schedule lets the copies run freely from the start.
    pub(super) fn new(play: Play, schedule: Schedule) -> Copies {
        let is_open = schedule.admission == Admission::Free;
        let gate = Gate { arrived: None, admitted: is_open.then_some(0), is_open };
        Copies {
            gates: vec![gate; schedule.copies],
            play,
            schedule,
            stopped: BTreeSet::new(),
            struck_by: None,
        }
    }

    pub(super) fn all(&self) -> Range<usize> {
        0..self.schedule.copies
    }

    pub(super) fn harness(&self) -> &Harness {
        &self.play.profile.harness
    }

    /// Notes that a request of this copy has reached its gate, so its start-up is over.
    pub(super) fn arrive(&mut self, copy: usize, run: &mut RunState) {
        self.gates[copy].arrived.get_or_insert(run.now());
        run.note_start(copy);
    }

    pub(super) fn have_arrived(&self) -> bool {
        self.gates.iter().all(|gate| gate.arrived.is_some())
    }

    pub(super) fn admitted(&self, copy: usize) -> Option<Micros> {
        self.gates[copy].admitted
    }

    /// The copy that was let in last.
    pub(super) fn latest(&self) -> Option<usize> {
        self.all().max_by_key(|copy| self.admitted(*copy))
    }

    /// Whether the requests of a copy may pass its gate, if there are [gates](Harness::has_gates).
    pub(super) fn may_pass(&self, copy: usize) -> bool {
        self.gates[copy].is_open || !self.harness().has_gates()
    }

    /// Whether a message may come from this copy. Behind a shared proxy, any may.
    pub(super) fn may_send(&self, copy: usize, message: &Message<'_>) -> bool {
        message.copy == copy || self.harness().shares_proxy()
    }

    /// Opens the gate of a copy, and starts its process if the schedule has deferred that. Returns the usual start-up
    /// time of a process that is started now, so that this is not taken for waiting, and otherwise 0.
    pub(super) fn admit(&mut self, copy: usize, run: &mut RunState) -> Micros {
        let gate = &mut self.gates[copy];
        gate.is_open = true;
        if gate.admitted.is_some() {
            return 0;
        }
        gate.admitted = Some(run.now());
        self.note_wait(copy, run);
        run.record(copy, Event::Admitted);
        if !self.schedule.defers(copy, self.harness()) {
            return 0;
        }
        run.restart(copy);
        self.play.profile.baseline(copy).lead
    }

    /// Logs how long the first request of a copy has been kept at its gate. If the copy then fails, that wait may have
    /// fired its timeout, which can make the run void.
    pub(super) fn note_wait(&self, copy: usize, run: &mut RunState) {
        if let Some(since) = self.gates[copy].arrived {
            run.note(copy, Scheduling::KeptWaiting(run.now() - since));
        }
    }

    pub(super) fn close_gates_except(&mut self, copies: [usize; 2]) {
        (0..).zip(&mut self.gates).for_each(|(copy, gate)| gate.is_open = copies.contains(&copy));
    }

    /// Whether a copy has exited before it was let in. If all copies had sent a request, it has timed out at its gate,
    /// which is logged. Otherwise it may need no server at all.
    pub(super) fn has_one_exited_at_gate(&self, run: &mut RunState) -> bool {
        let has_left = |copy| self.admitted(copy).is_none() && run.copies[copy].exit.is_some();
        let has_left = self.all().any(has_left);
        if has_left && self.have_arrived() {
            run.record(0, Event::GaveUp);
        }
        has_left
    }

    /// Pauses the processes of a copy, so that its timeouts do not fire while its message is held.
    pub(super) fn stop(&mut self, copy: usize, run: &mut RunState) {
        if self.stopped.insert(copy) {
            run.control(copy, Control::Stop);
        }
    }

    /// Lets the paused copies go on. Call this [`HEAD_START`](crate::scheduler::HEAD_START) after their messages were
    /// let go, so that each finds its reply before it reads its clock.
    pub(super) fn resume(&mut self, run: &mut RunState) {
        for copy in std::mem::take(&mut self.stopped) {
            run.control(copy, Control::Continue);
        }
    }

    /// How long the slower of the two commands takes alone, including its start-up.
    pub(super) fn longest_job(&self) -> Micros {
        self.play.profile.baselines.iter().map(|usual| usual.lead + usual.length).fold(0, Ord::max)
    }

    /// How long the copies get for their jobs, from their start or from the end of a hold. That allows for a slow job,
    /// a wait for the lock of up to `--patience`, and the shutdown of a service. The first job of a new instance may
    /// take much longer.
    pub(super) fn time_limit(&self) -> Micros {
        let profile = &self.play.profile;
        let limit =
            SLOWDOWN * self.longest_job().max(profile.duration) + profile.patience + SHUTDOWN;
        let warms_up =
            self.schedule.has_own_instances && self.schedule.admission == Admission::Serial;
        if warms_up { SLOWDOWN * limit } else { limit }
    }

    /// Whether the copies have had their [time](Self::time_limit) `since` an instant. Stalls of the machine do not count.
    pub(super) fn is_time_up(&self, since: Micros, run: &RunState) -> bool {
        run.has_had(self.time_limit(), since)
    }

    /// Whether a copy that has been free to act `since` this time is done; a service is shut down when its time is up.
    /// The client of a web server is done only when the server is idle too. In a run that no user's check judges,
    /// nothing after the copy's first lease matters, so its release is enough, unless a serial run needs its exit code.
    pub(super) fn await_end(&self, copy: usize, since: Micros, run: &mut RunState) -> bool {
        let state = &run.copies[copy];
        let lease = state.ledger.leases_of(self.play.lock).next();
        let needs_exit = self.play.is_checked() || self.schedule.admission == Admission::Serial;
        if !needs_exit && lease.is_some_and(|lease| lease.let_go.is_some()) {
            return true;
        }
        if let Some(exit) = state.exit {
            return !self.harness().has_instances()
                || self.struck_by == Some(Disturbance::Crash)
                || self.is_server_idle(copy, exit.at.max(since), run);
        }
        self.end_service_when_due(copy, since, run);
        false
    }

    /// Sends SIGTERM to a service once it has run for the time of `--for`, and SIGKILL if it ignores that. The time
    /// counts from its first connection, but not from before it was free to act `since`, so a hold does not use it up.
    fn end_service_when_due(&self, copy: usize, since: Micros, run: &mut RunState) {
        let state = &run.copies[copy];
        if let Some(shutdown) = state.shutdown {
            if run.is_past(shutdown + SHUTDOWN) {
                run.control(copy, Control::Kill);
            }
        } else if let Some(time) = self.play.profile.service_time() {
            let connected = state.connected.unwrap_or(since + self.play.profile.lead);
            if run.is_past(since.max(connected) + time) {
                run.shut_down(copy);
            }
        }
    }

    /// Whether the user's web server or worker has finished what it began for a client that has been gone `since` this
    /// time. A handler may go on after its response, and `--verify` must not run before it is done. So we wait for as
    /// long as it usually goes on, for the answers to its requests, for a release that it always sends, and for its
    /// next try after a denial.
    fn is_server_idle(&self, copy: usize, since: Micros, run: &RunState) -> bool {
        run.needs_tick.set(true);
        let now = run.now();
        let admitted = self.admitted(copy).unwrap_or(0);
        let has_had_usual_time =
            now > since + LATE_LOG + SLOWDOWN * self.play.profile.baseline(copy).tail;
        let is_settled = |call: &Call| {
            call.answer != Answer::Pending || !call.is_readable() && now > since + NO_ANSWER
        };
        let awaits_release = |lease: &Lease| {
            let is_held = lease.from >= admitted && lease.covers(now) && lease.let_go.is_none();
            // A client may take the lock, and the worker of another copy release it.
            let removes_key = |it: &Request| it.key == lease.key && it.effect() == Effect::Removed;
            let is_released_elsewhere = || {
                let mut since_grant = run.log.between(lease.from + 1, now).iter();
                self.harness().routes_jobs()
                    && since_grant.any(|it| it.event.request().is_some_and(removes_key))
            };
            is_held
                && !is_released_elsewhere()
                && self.play.profile.locks[lease.lock].leases().all(|usual| usual.is_released)
        };
        has_had_usual_time
            && calls(run.log.between(admitted, now)).all(is_settled)
            && !run.leases().any(awaits_release)
            && !self.may_server_try_again(copy, run)
    }

    /// Whether the user's server may still be waiting for the lock although this client has ended: its latest attempt
    /// was denied a moment ago, and its work can outlive the client. That is so if it usually works after its response,
    /// or if the client has given up on a job and left it to the worker.
    fn may_server_try_again(&self, copy: usize, run: &RunState) -> bool {
        let recent = run.log.between(run.now() - NEXT_TRY, run.now());
        let mut requests = recent.iter().filter_map(|entry| entry.event.request());
        let attempt = requests.rfind(|request| request.role() == Some(Role::Acquire));
        let has_failed = run.copies[copy].exit.is_some_and(|exit| exit.code != Some(0));
        let outlives_client =
            self.play.profile.baseline(copy).tail > 0 || self.harness().has_queue() && has_failed;
        outlives_client && attempt.is_some_and(Request::is_denied)
    }

    /// How the run ends once nothing has been held `since` this time: decided when all copies are done, or cut off at
    /// the time limit. Every copy is asked each time, because asking also shuts down a service.
    pub(super) fn finish(&self, since: Micros, run: &mut RunState) -> Option<End> {
        if self.all().filter(|copy| !self.await_end(*copy, since, run)).count() == 0 {
            return Some(End::Decided);
        }
        self.is_time_up(since, run).then_some(End::CutOff)
    }

    /// Runs the copies that have not been let in yet one after the other, and then returns how the run ends. A copy
    /// that `--crash` or `--fail-requests` has struck may first be started once more, as a queue would retry its job.
    pub(super) fn run_remaining(&mut self, since: Micros, run: &mut RunState) -> Option<End> {
        let latest = self.latest()?;
        if run.copies[latest].is_down {
            // The start of a web server is no part of the copy's time.
            run.needs_tick.set(true);
            self.gates[latest].admitted = Some(run.now());
            return None;
        }
        let since = since.max(self.admitted(latest)?);
        let Some(next) = self.all().find(|copy| self.admitted(*copy).is_none()) else {
            return self.finish(since, run);
        };
        if !self.await_end(latest, since, run) {
            // The first serial run sets no limit before the exit, since it does not know how long `--other` takes.
            let exit = run.copies[latest].exit.map(|exit| exit.at.max(since));
            let is_timed = !self.schedule.rules.is_empty() || self.schedule.has_own_instances;
            let since = if is_timed { since } else { exit? };
            return self.is_time_up(since, run).then_some(End::CutOff);
        }
        let code = run.copies[latest].exit.and_then(|exit| exit.code);
        let struck_by = self.struck_by.take();
        if struck_by.is_some_and(|by| by.behaviour().prepare_restart(code, run)) {
            run.copies[latest].is_down =
                self.harness().has_instances() && struck_by == Some(Disturbance::Crash);
            self.gates[latest].admitted = Some(run.now());
            run.copies[latest].shutdown = None;
            run.note(latest, Scheduling::Restarted);
            run.restart(latest);
        } else {
            // A thread that has lost its token cannot release. The next copy must still end, so that the check is run.
            if self.schedule.is_among_own_threads() {
                run.expire_left_keys(latest);
            }
            self.admit(next, run);
        }
        None
    }
}

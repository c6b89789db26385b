//! The copies of a schedule: when each may go on, and when it has ended.

use std::collections::BTreeSet;
use std::ops::Range;

use super::SLOWDOWN;
use crate::analysis::ledger::Lease;
use crate::inference::baseline::calls;
use crate::log::{Admission, Answer, End, Event, MS, Micros, Request, SECOND, Scheduling};
use crate::play::Play;
use crate::scheduler::undisturbed::SHUTDOWN;
use crate::scheduler::{Control, RunState};
use crate::{Disturbance, Harness, Role, Schedule};

/// A web server may log a request this long after its response.
const LATE_LOG: Micros = 30 * MS;
/// A web server that works after its response may try again for a lock this long after a denial.
const NEXT_TRY: Micros = 2 * SECOND;
/// After so long, an unreadable request is taken for one that gets no answer, such as the closing of a statement.
const NO_ANSWER: Micros = SECOND;

/// Where the requests of a copy wait for its turn.
#[derive(Clone, Copy)]
struct Gate {
    arrived: Option<Micros>,
    /// When it first opened.
    admitted: Option<Micros>,
    is_open: bool,
}

pub(super) struct Copies {
    pub(super) play: Play,
    pub(super) schedule: Schedule,
    gates: Vec<Gate>,
    /// Those whose processes are stopped, so that their timeouts do not fire.
    stopped: BTreeSet<usize>,
    /// What has cost the leader a message, until that has ended.
    pub(super) struck_by: Option<Disturbance>,
}

impl Copies {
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

    /// A shared proxy does not know whose a request is.
    pub(super) fn may_pass(&self, copy: usize) -> bool {
        self.gates[copy].is_open || self.harness().shares_proxy()
    }

    /// Returns how long its first request usually takes from now.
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

    /// Its first request has waited until now.
    pub(super) fn note_wait(&self, copy: usize, run: &mut RunState) {
        if let Some(since) = self.gates[copy].arrived {
            run.note(copy, Scheduling::KeptWaiting(run.now() - since));
        }
    }

    pub(super) fn close_gates_except(&mut self, copies: [usize; 2]) {
        (0..).zip(&mut self.gates).for_each(|(copy, gate)| gate.is_open = copies.contains(&copy));
    }

    /// Whether one has ended before its turn. It has timed out, unless it needs no server at all.
    pub(super) fn has_one_left_its_gate(&self, run: &mut RunState) -> bool {
        let has_left = |copy| self.admitted(copy).is_none() && run.copies[copy].exit.is_some();
        let has_left = self.all().any(has_left);
        if has_left && self.have_arrived() {
            run.record(0, Event::GaveUp);
        }
        has_left
    }

    pub(super) fn stop(&mut self, copy: usize, run: &mut RunState) {
        if self.stopped.insert(copy) {
            run.control(copy, Control::Stop);
        }
    }

    /// Call this [`HEAD_START`](crate::scheduler::HEAD_START) after their messages were let go.
    pub(super) fn resume(&mut self, run: &mut RunState) {
        for copy in std::mem::take(&mut self.stopped) {
            run.control(copy, Control::Continue);
        }
    }

    pub(super) fn longest_job(&self) -> Micros {
        self.play.profile.baselines.iter().map(|usual| usual.lead + usual.length).fold(0, Ord::max)
    }

    /// How long the copies get for their jobs, from their start or from the end of a hold.
    pub(super) fn time_limit(&self) -> Micros {
        let profile = &self.play.profile;
        SLOWDOWN * self.longest_job().max(profile.duration) + profile.patience + SHUTDOWN
    }

    /// Whether a copy that has been free to act `since` this time has ended. A service gets SIGTERM for that. Without
    /// the user's check, nothing after its first lease matters, except for the exit codes of a serial run.
    pub(super) fn await_end(&self, copy: usize, since: Micros, run: &mut RunState) -> bool {
        let state = &run.copies[copy];
        let lease = state.ledger.leases_of(self.play.lock).next();
        let needs_exit = self.play.is_checked() || self.schedule.admission == Admission::Serial;
        if !needs_exit && lease.is_some_and(|lease| lease.let_go.is_some()) {
            return true;
        }
        if let Some(exit) = state.exit {
            return !self.harness().has_server
                || self.is_server_idle(copy, exit.at.max(since), run);
        }
        if let Some(shutdown) = state.shutdown {
            if run.now() > shutdown + SHUTDOWN {
                run.control(copy, Control::Kill);
            }
        } else if let Some(time) = self.play.profile.service_time
            && run.now()
                > since.max(state.connected.unwrap_or(since + self.play.profile.lead)) + time
        {
            run.shut_down(copy);
        }
        false
    }

    /// Whether the web server has finished what it began for this client, which has been gone `since` this time.
    fn is_server_idle(&self, copy: usize, since: Micros, run: &RunState) -> bool {
        let (now, tail) = (run.now(), self.play.profile.baseline(copy).tail);
        let from = self.admitted(copy).unwrap_or(0);
        let entries = run.log.between(from, now);
        let is_due = |lease: &Lease| {
            let mut usual = self.play.profile.locks[lease.lock].leases();
            lease.from >= from
                && lease.covers(now)
                && lease.let_go.is_none()
                && usual.all(|usual| usual.is_released)
        };
        let mut recent =
            run.log.between(now - NEXT_TRY, now).iter().filter_map(|entry| entry.event.request());
        let attempt = recent.rfind(|request| request.role() == Some(Role::Acquire));
        // A copy that has given up on its job leaves it to the worker.
        let has_failed = run.copies[copy].exit.is_some_and(|exit| exit.code != Some(0));
        let may_try_again = tail > 0 || self.harness().has_worker && has_failed;
        now > since + LATE_LOG + SLOWDOWN * tail
            && calls(entries).all(|call| {
                call.answer != Answer::Pending || !call.is_readable() && now > since + NO_ANSWER
            })
            && !run.leases().any(is_due)
            && !(may_try_again && attempt.is_some_and(Request::is_denied))
    }

    /// How the run ends, once nothing has been held `since` this time.
    pub(super) fn finish(&self, since: Micros, run: &mut RunState) -> Option<End> {
        if self.all().filter(|copy| !self.await_end(*copy, since, run)).count() == 0 {
            return Some(End::Decided);
        }
        (run.now() > since + self.time_limit()).then_some(End::CutOff)
    }

    /// Lets in each copy that has not had its turn once the latest has ended, and then ends the run.
    pub(super) fn take_turns(&mut self, since: Micros, run: &mut RunState) -> Option<End> {
        let latest = self.all().max_by_key(|copy| self.admitted(*copy))?;
        let since = since.max(self.admitted(latest)?);
        let Some(next) = self.all().find(|copy| self.admitted(*copy).is_none()) else {
            return self.finish(since, run);
        };
        if !self.await_end(latest, since, run) {
            // In the first serial run, nothing is known about the time that the command of `--other` takes.
            let exit = run.copies[latest].exit.map(|exit| exit.at.max(since));
            let since = if self.schedule.rules.is_empty() { exit? } else { since };
            return (run.now() > since + self.time_limit()).then_some(End::CutOff);
        }
        let code = run.copies[latest].exit.and_then(|exit| exit.code);
        if self.struck_by.take().is_some_and(|by| by.behaviour().prepare_restart(code, run)) {
            self.gates[latest].admitted = Some(run.now());
            run.copies[latest].shutdown = None;
            run.note(latest, Scheduling::Restarted);
            run.restart(latest);
        } else {
            self.admit(next, run);
        }
        None
    }
}

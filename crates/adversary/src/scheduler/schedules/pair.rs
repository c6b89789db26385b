//! The two copies of a schedule: when each may begin, and when it has ended.

use crate::analysis::ledger::Lease;
use crate::inference::baseline::{Baseline, calls};
use crate::log::{Answer, End, Event, MS, Micros, Request, SECOND, Scheduling};
use crate::play::Play;
use crate::scheduler::undisturbed::SHUTDOWN;
use crate::scheduler::{Control, RunState};
use crate::{Harness, Role, Schedule};

/// A web server may log a request this long after its response.
const LATE_LOG: Micros = 30 * MS;
/// A web server that works after its response may try again for a lock this long after a denial.
const NEXT_TRY: Micros = 2 * SECOND;
/// After so long, an unreadable request is taken for one that gets no answer, such as the closing of a statement.
const NO_ANSWER: Micros = SECOND;
/// A wait for its turn that is shorter than this upsets no copy.
const HARMLESS_WAIT: Micros = 200 * MS;
/// A copy may take so many times as long as it does alone.
pub(super) const SLOWDOWN: Micros = 3;

pub(super) struct Pair {
    pub(super) play: Play,
    pub(super) schedule: Schedule,
    /// Since when each copy has waited for its turn.
    pub(super) arrived: [Option<Micros>; 2],
    /// When each copy was let in.
    pub(super) admitted: [Option<Micros>; 2],
    /// A copy whose processes are stopped, so that its timeouts do not fire.
    stopped: Option<usize>,
}

impl Pair {
    pub(super) fn new(play: Play, schedule: Schedule) -> Pair {
        Pair { play, schedule, arrived: [None; 2], admitted: [None; 2], stopped: None }
    }

    pub(super) fn harness(&self) -> &Harness {
        &self.play.profile.harness
    }

    pub(super) fn baseline(&self, copy: usize) -> &Baseline {
        &self.play.profile.baselines[copy]
    }

    pub(super) fn defers_follower(&self) -> bool {
        self.schedule.defers_follower(self.harness())
    }

    pub(super) fn arrive(&mut self, copy: usize, run: &mut RunState) {
        self.arrived[copy].get_or_insert(run.now());
        run.note_start(copy);
    }

    pub(super) fn admit(&mut self, copy: usize, run: &mut RunState) {
        self.admitted[copy] = Some(run.now());
        if self.arrived[copy].is_some_and(|since| run.now() > since + HARMLESS_WAIT) {
            run.record(copy, Event::Scheduled(Scheduling::KeptWaiting));
        }
        run.record(copy, Event::Admitted);
        if copy == self.schedule.follower() && self.defers_follower() {
            run.restart(copy);
        }
    }

    pub(super) fn stop(&mut self, copy: usize, run: &mut RunState) {
        self.stopped = Some(copy);
        run.control(copy, Control::Stop);
    }

    /// Call this [`HEAD_START`](crate::scheduler::HEAD_START) after its message was let go.
    pub(super) fn resume(&mut self, run: &mut RunState) {
        if let Some(copy) = self.stopped.take() {
            run.control(copy, Control::Continue);
        }
    }

    /// How long the copies get for their jobs, from their start or from the end of a hold.
    pub(super) fn time_limit(&self) -> Micros {
        let profile = &self.play.profile;
        let jobs = profile.baselines.iter().map(|usual| usual.lead + usual.length);
        SLOWDOWN * jobs.fold(profile.duration, Micros::max) + profile.patience + SHUTDOWN
    }

    /// Whether a copy that has been free to act `since` this time has ended. A service gets SIGTERM for that.
    pub(super) fn await_end(&self, copy: usize, since: Micros, run: &mut RunState) -> bool {
        let state = &run.copies[copy];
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
        let (now, tail) = (run.now(), self.baseline(copy).tail);
        let from = self.admitted[copy].unwrap_or(0);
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
        now > since + LATE_LOG + SLOWDOWN * tail
            && calls(entries).all(|call| {
                call.answer != Answer::Pending || !call.is_readable() && now > since + NO_ANSWER
            })
            && !run.copies[0].ledger.leases.iter().any(is_due)
            && !(tail > 0 && attempt.is_some_and(Request::is_denied))
    }

    /// How the run ends, once nothing has been held `since` this time.
    pub(super) fn finish(&self, since: Micros, run: &mut RunState) -> Option<End> {
        if [0, 1].map(|copy| self.await_end(copy, since, run)) == [true; 2] {
            return Some(End::Decided);
        }
        (run.now() > since + self.time_limit()).then_some(End::CutOff)
    }

    /// Lets the follower in once the leader has ended, and then ends the run.
    pub(super) fn take_turns(&mut self, since: Micros, run: &mut RunState) -> Option<End> {
        let follower = self.schedule.follower();
        if let Some(admitted) = self.admitted[follower] {
            return self.finish(admitted, run);
        }
        if self.await_end(self.schedule.leader(), since, run) {
            self.admit(follower, run);
            return None;
        }
        // Nothing is known yet about the time that the command of `--other` takes.
        let exit = run.copies[self.schedule.leader()].exit?;
        (run.now() > exit.at.max(since) + self.time_limit()).then_some(End::CutOff)
    }
}

//! Plays one schedule. If the hold itself upsets the program, it tries variants until a run counts.

use super::execution::Execution;
use super::instances::ONLY_ONE;
use super::points::HoldPoint;
use super::search::Search;
use crate::guesses::template::mask;
use crate::log::quoting::masked;
use crate::log::{Admission, Events, HoldEnd, Log, REDIS, Until, tokens};
use crate::oracles::void::Void;
use crate::profile::play::Play;
use crate::schedule::Survey;
use crate::{Hazard, Plan, Schedule};

const NEVER_RESTED: (&str, &str) = (
    "a copy never came to rest during a hold",
    "in the test, turn off threads that are always busy",
);
const WAITER_GAVE_UP: (&str, &str) = (
    "a waiter had given up",
    "if it may, let the check accept that; $LEASEHOLD_EXITS has the exit codes",
);

impl Search<'_> {
    /// Plays the schedule of a point, and notes in the result whether every run should reach that point.
    pub(super) fn play_point(&mut self, point: &HoldPoint) -> Execution {
        Execution { is_in_every_run: point.is_in_every_run, ..self.play(&point.schedule) }
    }

    /// Plays a schedule, and variants of it if necessary. The returned run is added to the coverage if it counts. A
    /// hold usually lasts until all copies wait. Once a copy is known to have a thread that never rests, only the
    /// shorter hold is tried.
    pub(super) fn play(&mut self, schedule: &Schedule) -> Execution {
        let execution = if !schedule.awaits_all() {
            self.play_with_either_admission(schedule)
        } else if self.never_rests {
            self.play_with_either_admission(&with_short_hold(schedule))
        } else {
            self.play_or_shorten(schedule)
        };
        if execution.void.is_none() {
            self.coverage.played += 1;
            self.played.push(execution.schedule.clone());
            self.branches.note(&execution);
            self.coverage.servers.extend(schedule.call().map(|id| id.server.clone()));
        }
        execution
    }

    /// Plays a hold that lasts until all copies wait. If that outlasts the lease or a timeout of the program, or a copy
    /// never comes to rest, a shorter hold is better than none. It may miss a race, so a pass is then "Partly checked".
    fn play_or_shorten(&mut self, schedule: &Schedule) -> Execution {
        let long = self.play_with_either_admission(schedule);
        let Some(void) = long.void else { return long };
        let never_rested = void == Void::Unfinished && long.hold_end == Some(HoldEnd::TimeUp);
        let was_too_long = never_rested || matches!(void, Void::Lease | Void::Timeout);
        if !was_too_long || long.has_finding() || self.is_job_too_long(&long) {
            return long;
        }
        let short = self.play_with_either_admission(&with_short_hold(schedule));
        self.never_rests = never_rested && short.void.is_none();
        self.has_shortened = true;
        let (cause, hint) = if never_rested { NEVER_RESTED } else { (void.reason(), void.hint()) };
        let reason = format!("{cause}, so a shorter hold was tried ({schedule})");
        self.partly_checked.push((None, (reason, hint)));
        short
    }

    /// Plays a schedule, and if that run does not count, once more, with the other way to let the followers in if there
    /// is one. The way that has helped is tried first from then on. A run with a finding is not repeated here, nor is
    /// one that has used up its time limit, which would be slow.
    fn play_with_either_admission(&mut self, schedule: &Schedule) -> Execution {
        let [first, second] = self.admissions(schedule);
        let differ = first != second;
        let execution = self.play_once(first);
        let has_taken_long = execution.void == Some(Void::Unfinished)
            || schedule.outlasts_waiters() && execution.hold_end == Some(HoldEnd::TimeUp);
        if execution.void.is_none()
            || has_taken_long
            || execution.has_finding()
            || self.is_job_too_long(&execution)
        {
            return execution;
        }
        let execution = self.play_once(second);
        if differ && execution.void.is_none() {
            self.prefers_late_start = execution.schedule.admission == Admission::Late;
        }
        execution
    }

    /// Whether no variant of this run can count, because the followers' job takes longer than the leader's timeout. A late
    /// start would only make the hold longer, and a short hold ends no sooner while a follower is at work. The variants
    /// are tried for the first such run, which a slow moment of the machine may explain.
    fn is_job_too_long(&self, execution: &Execution) -> bool {
        self.has_shortened
            && execution.void == Some(Void::Timeout)
            && execution.hold_end == Some(HoldEnd::TimeUp)
            && execution.schedule.admission == Admission::Gated
            && execution.was_follower_at_work
    }

    /// A schedule with each of the two ways to let the followers in, the more promising first. They can wait at their
    /// first request (`Gated`), which keeps the hold short but may fire their timeouts, or be started during the hold
    /// (`Late`). Other kinds of schedules have only one way, and are returned twice.
    pub(super) fn admissions(&self, schedule: &Schedule) -> [Schedule; 2] {
        let admissions = match schedule.admission {
            Admission::Gated if !self.prefers_late_start => [Admission::Gated, Admission::Late],
            Admission::Gated | Admission::Late => [Admission::Late, Admission::Gated],
            Admission::Serial | Admission::Lockstep | Admission::Free => [schedule.admission; 2],
        };
        admissions.map(|admission| Schedule { admission, ..schedule.clone() })
    }

    /// Plays a schedule as it is, and voids the run and drops its findings if the mere delay of the message explains a
    /// new one. A check that has failed without a finding is never forgotten: it makes a pass "Partly checked".
    pub(super) fn play_once(&mut self, schedule: Schedule) -> Execution {
        let mut execution = self.execute(schedule);
        // A rule of the lock that is known to be broken must not keep the search from trying the variants of a void run.
        execution.tally.seen.retain(|hazard, _| hazard.is_users_check() || !self.is_found(*hazard));
        let mut found = execution.tally.seen.keys();
        let has_new_finding =
            found.any(|hazard| hazard.is_users_check() && !self.is_found(*hazard));
        if has_new_finding && self.is_due_to_delay(&execution) {
            execution.tally.seen.retain(|hazard, _| !hazard.is_users_check());
            execution.void = Some(Void::Timeout);
        }
        let Execution { schedule, void, tally, failures, .. } = &execution;
        for (hazard, said) in failures.iter().filter(|(it, _)| !tally.seen.contains_key(it)) {
            let (cause, hint) = void.map_or(WAITER_GAVE_UP, |void| (void.reason(), void.hint()));
            let reason = format!("the check failed in a run in which {cause} ({schedule}): {said}");
            self.partly_checked.push((Some(*hazard), (reason, hint)));
        }
        execution
    }

    /// Whether a check has failed because the hold fired a timeout of the program, and not because of a race. A timeout
    /// need not show on the wire. A waiter that times out gives up, so that `--verify` misses its work. If the leader
    /// has not behaved as it does alone, we suspect that it has timed out, and test that with one more run.
    fn is_due_to_delay(&mut self, execution: &Execution) -> bool {
        let failed_checks = execution.tally.seen.keys().filter(|hazard| hazard.is_users_check());
        let has_only_failed_verify = failed_checks.eq([&Hazard::VerifyFailed]);
        if execution.schedule.awaits_all()
            && execution.has_waiter_given_up
            && has_only_failed_verify
        {
            return true;
        }
        let [rule] = &execution.schedule.rules[..] else { return false };
        matches!(rule.until, Until::AllWait | Until::OthersWait)
            && !execution.is_leader_as_usual
            && self.fails_by_delay_alone(execution)
    }

    /// Holds the same message for as long again, but lets no other copy run meanwhile. If that too upsets the leader
    /// and fails the check, the delay is the cause. The exception is a leader that has not waited for the message at
    /// all, as when its release overtakes a held renewal: that is a real race between its own threads.
    fn fails_by_delay_alone(&mut self, execution: &Execution) -> bool {
        let held = execution.schedule.with(|rule| {
            rule.until = Until::Elapsed(execution.hold_length);
            rule.disturbance = None;
        });
        let alone =
            self.execute(Schedule { admission: Admission::Serial, keys: Vec::new(), ..held });
        let fails = !alone.failures.is_empty() || alone.void == Some(Void::Unfinished);
        let is_own_race = alone.void.is_none() && alone.has_leader_run_ahead;
        fails && !alone.is_leader_as_usual && !is_own_race
    }

    /// Runs a schedule once and judges it. Also notes the locks that have denied a copy in that run, and a failure of
    /// instances that had worked before.
    pub(super) fn execute(&mut self, schedule: Schedule) -> Execution {
        let schedule = self.as_played(schedule);
        let (mut play, log) = self.run_unjudged(schedule.clone());
        for (_, request) in log.requests().filter(|(_, request)| request.is_denied()) {
            let Some((index, _)) = request.part else { continue };
            self.contended.insert(index);
            // A script of a queue may leave a list unchanged without denying anybody, and idle workers may deny each
            // other. Neither keeps a copy out.
            let kind = format!("{REDIS} {} {}", request.signature, mask(&request.key, '*'));
            let is_copy_kept_out = schedule.admission != Admission::Serial
                && !tokens(&request.before).is_empty()
                && !self.profile.idle.contains(&kind);
            for profile in [&mut self.profile, &mut play.profile] {
                profile.locks[index].has_kept_copy_out |= is_copy_kept_out;
            }
        }
        if let Some(text) = log.failure_of_instances.as_ref().filter(|_| self.scaling_out.is_some())
        {
            let reason = format!("{:.300} ({schedule})", masked(text));
            self.partly_checked.push((None, (reason, ONLY_ONE)));
        }
        Execution::new(&play, schedule, log)
    }

    /// Whether a run of this schedule has counted on the present instances, in whichever way the followers were let in.
    pub(super) fn has_played(&self, schedule: &Schedule) -> bool {
        let is_in_step = |it: &Schedule| it.admission == Admission::Lockstep;
        self.played.iter().any(|played| {
            (played.leader, &played.rules, played.has_own_instances, is_in_step(played))
                == (schedule.leader, &schedule.rules, self.has_own_instances, is_in_step(schedule))
        })
    }

    /// A schedule with as many copies as the user's checks expect, on the instances of the present part of the search.
    fn as_played(&self, schedule: Schedule) -> Schedule {
        Schedule {
            copies: self.profile.harness.copies(),
            has_own_instances: self.has_own_instances,
            ..schedule
        }
    }

    /// The log of a run that only observes the leader or the user's idle server. No check judges it.
    pub(super) fn survey(&self, leader: usize, survey: Survey) -> Log {
        let schedule =
            Schedule { survey: Some(survey), ..Schedule::new(Admission::Serial, leader) };
        self.run_unjudged(self.as_played(schedule)).1
    }

    fn run_unjudged(&self, schedule: Schedule) -> (Play, Log) {
        let wanted = self.profile.harness.hazards();
        let keeps_timeline = matches!(self.campaign.options.task, crate::Task::Replay(_));
        let play = Play {
            wanted,
            keeps_timeline,
            ..Play::new(&self.profile, 0, Plan::scheduled(schedule))
        };
        let log = self.campaign.runner.run(Some(&play));
        (play, log)
    }
}

/// The schedule with a hold that ends once the followers wait, however busy the held copy still is.
fn with_short_hold(schedule: &Schedule) -> Schedule {
    schedule.with(|rule| rule.until = Until::OthersWait)
}

//! Plays schedules until the user's checks have failed twice in one, or none is left.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::words::duration;

use super::points::HoldPoint;
use super::trial::Trial;
use crate::analysis::marks::Marks;
use crate::campaign::runner::{Player, Progress, Runner};
use crate::campaign::tally::ROUNDS;
use crate::log::{Event, Events, REDIS, Release, rounded};
use crate::oracles::void::Void;
use crate::play::Play;
use crate::profile::Profile;
use crate::schedule::Turns;
use crate::verdict::{Coverage, Outcome, Verdict};
use crate::{Hazard, Plan, Schedule};

/// Further holds are left out, and the result says so.
const MOST_HOLDS: usize = 200;

pub(super) struct Search<'a, P: Player> {
    runner: &'a Runner<'a, P>,
    pub(super) profile: Profile,
    /// The hazards that were seen, also only once.
    pub(super) seen: BTreeMap<Hazard, Outcome>,
    pub(super) coverage: Coverage,
    /// What was left out, with what the user can do about it.
    pub(super) gaps: Vec<(String, &'static str)>,
    /// The locks that have turned a copy away.
    pub(super) contended: BTreeSet<usize>,
    /// Whether a late start has rescued a schedule, so that the next ones begin with it.
    starts_late: bool,
}

impl<'a, P: Player> Search<'a, P> {
    pub(super) fn new(runner: &'a Runner<'a, P>, profile: Profile) -> Self {
        Search {
            runner,
            profile,
            seen: BTreeMap::new(),
            coverage: Coverage::default(),
            gaps: Vec::new(),
            contended: BTreeSet::new(),
            starts_late: false,
        }
    }

    fn is_found(&self, hazard: Hazard) -> bool {
        self.seen.get(&hazard).is_some_and(|outcome| outcome.verdict == Verdict::Found)
    }

    pub(super) fn is_over(&self) -> bool {
        self.runner.is_stopped()
            || self.profile.harness.hazards().into_iter().all(|hazard| self.is_found(hazard))
    }

    pub(super) fn run(&mut self, schedule: Schedule) -> Trial {
        let wanted = self.profile.harness.hazards();
        let play =
            Play { wanted, ..Play::new(&self.profile, 0, Plan::scheduled(schedule.clone())) };
        let log = self.runner.run(Some(&play));
        let denials = log.requests().filter(|(_, request)| request.is_denied());
        self.contended.extend(denials.filter_map(|(_, request)| Some(request.part?.0)));
        Trial::new(&play, schedule, log)
    }

    /// A void schedule gets a second run, with the other way to start the follower.
    pub(super) fn play(&mut self, schedule: &Schedule) -> Trial {
        let is_hold = schedule.call().is_some();
        let starts_late = schedule.starts_late || self.starts_late && is_hold;
        let mut trial = self.run(Schedule { starts_late, ..schedule.clone() });
        let has_taken_long = trial.void == Some(Void::Unfinished)
            || schedule.outlasts_waiter && trial.release == Some(Release::TimeUp);
        if trial.void.is_some() && !has_taken_long {
            trial = self.run(Schedule { starts_late: is_hold && !starts_late, ..schedule.clone() });
            if is_hold && trial.void.is_none() {
                self.starts_late = trial.schedule.starts_late;
            }
        }
        if trial.findings.iter().any(|(hazard, _)| !self.is_found(*hazard))
            && self.is_due_to_delay(&trial)
        {
            trial.findings.clear();
            trial.void = Some(Void::Timeout);
        }
        // A later hold can show the race that one which was left out would have explained.
        if !self.gaps.is_empty() && schedule.lost_keys.is_none() && !schedule.outlasts_waiter {
            trial
                .findings
                .iter_mut()
                .for_each(|(hazard, finding)| finding.remedy = hazard.remedy());
        }
        if trial.void.is_none() {
            self.coverage.played += 1;
            self.coverage.servers.extend(schedule.call().map(|id| id.server.clone()));
        }
        trial
    }

    /// A timeout need not show on the wire. If the same hold upsets the leader and fails the check although no other
    /// copy runs meanwhile, then it has shown no race.
    fn is_due_to_delay(&mut self, trial: &Trial) -> bool {
        if trial.schedule.call().is_none()
            || trial.schedule.outlasts_waiter
            || trial.is_leader_as_usual
        {
            return false;
        }
        let control = self.run(Schedule {
            control: Some(trial.hold),

            lost_keys: None,
            ..trial.schedule.clone()
        });
        let fails = control.has_failed_verify()
            || !control.findings.is_empty()
            || control.void == Some(Void::Unfinished);
        fails && !control.is_leader_as_usual
    }

    /// Repeats a run until its findings recur, up to so many `runs` in all.
    pub(super) fn confirm(&mut self, trial: &Trial, runs: usize) {
        let mut open = trial.findings.clone();
        for run in 2..=runs {
            open.retain(|(hazard, _)| !self.is_found(*hazard));
            if open.is_empty() {
                return;
            }
            let again = self.run(trial.schedule.clone());
            for (hazard, finding) in &open {
                self.seen.insert(
                    *hazard,
                    Outcome::seen(finding.clone(), 1 + usize::from(again.shows(*hazard)), run),
                );
                if again.shows(*hazard) {
                    self.runner.player.show(Progress::Found(*hazard));
                }
            }
        }
    }

    /// `lost_keys` has the patterns for [`Schedule::lost_keys`].
    pub(super) fn play_all(&mut self, points: &[HoldPoint], lost_keys: Option<&[String]>) {
        let (points, rest) = points.split_at(points.len().min(MOST_HOLDS));
        let too_many = |point: &HoldPoint| {
            (
                format!("there are more than {MOST_HOLDS} holds ({})", point.schedule),
                "test a smaller part of the program",
            )
        };
        self.gaps.extend(rest.iter().map(too_many));
        self.runner.player.show(Progress::Phase("schedules", points.len() + 1));
        let lockstep = self.play(&Schedule::new(Turns::Lockstep, 0));
        self.runner.player.show(Progress::Done);
        // Copies cannot go in step if something else than Redis makes them take turns.
        self.note_gap(&lockstep, false);
        let mut trials =
            self.holds(points.iter().map(|point| (point.schedule.clone(), point.is_regular)));
        // A hold explains more than lockstep, and is repeated more surely.
        for trial in [&lockstep].into_iter().chain(&trials) {
            self.confirm(trial, ROUNDS);
        }
        trials.retain(|trial| trial.void.is_none());
        if self.profile.harness.has_server
            && !trials.is_empty()
            && !trials.iter().any(|trial| trial.has_follower_acted)
        {
            self.note_lack_of_overlap(&lockstep);
        }
        if let Some(patterns) = lost_keys.filter(|_| !self.is_over()) {
            self.lose_keys(&trials, patterns);
        }
        self.outlast_waiters(&trials);
    }

    /// No hold has let the second request of a web server go on. If the two could go in step, they share a connection.
    /// That hides no race on the data behind it, but one on any other.
    fn note_lack_of_overlap(&mut self, lockstep: &Trial) {
        if lockstep.void.is_some() {
            self.coverage.servers.clear();
            let advice =
                "let it handle two at a time, with two threads or workers and two connections";
            self.gaps
                .insert(0, ("the web server handles one request at a time".to_owned(), advice));
            return;
        }
        let shared = "both requests share one connection, so a hold stops them both".to_owned();
        if self.profile.baselines[0].marks.calls.is_empty() {
            self.gaps.push((shared, "hold the requests to its database too, with --via"));
        } else {
            self.coverage.notes.insert(shared);
        }
    }

    fn holds(&mut self, schedules: impl Iterator<Item = (Schedule, bool)>) -> Vec<Trial> {
        let mut trials = Vec::new();
        for (schedule, is_regular) in schedules {
            if self.is_over() {
                break;
            }
            let mut trial = self.play(&schedule);
            self.note_gap(&trial, is_regular);
            self.confirm(&trial, 2);
            self.runner.player.show(Progress::Done);
            trial.log.entries.retain(|entry| matches!(entry.event, Event::Scheduled(_)));
            trials.push(trial);
        }
        trials
    }

    pub(super) fn note_gap(&mut self, trial: &Trial, is_regular: bool) {
        match trial.void {
            Some(Void::NotReached) if !is_regular => self.coverage.unreached += 1,
            // Once an earlier hold has let it run, it may just have found the work done.
            Some(Void::FollowerFailed) if !self.coverage.servers.is_empty() => {
                self.coverage.unreached += 1
            }
            Some(void) => {
                self.gaps.push((format!("{} ({})", void.reason(), trial.schedule), void.hint()))
            }
            None => {}
        }
    }

    fn lose_keys(&mut self, trials: &[Trial], patterns: &[String]) {
        let knows_leases = self.profile.locks.iter().any(|lock| lock.is_chosen);
        let owners = trials
            .iter()
            .filter(|trial| if knows_leases { trial.holds_owner } else { !patterns.is_empty() });
        let schedules = owners.map(|trial| {
            (Schedule { lost_keys: Some(patterns.to_vec()), ..trial.schedule.clone() }, false)
        });
        self.runner
            .player
            .show(Progress::Phase("schedules with a lost key", schedules.clone().count()));
        let trials = self.holds(schedules);
        trials.iter().for_each(|trial| self.confirm(trial, ROUNDS));
        self.coverage.lost_keys =
            trials.iter().filter(|trial| trial.void.is_none() && trial.has_lost_key()).count();
        if self.coverage.lost_keys == 0 {
            self.gaps.push((
                "--lose-lock found no key to remove".to_owned(),
                if patterns.is_empty() {
                    "name the lock with --key"
                } else {
                    "check the pattern of --key"
                },
            ));
        }
    }

    /// One long hold for each lock and each command that waits for it. Only if the waiter goes on is the owner held
    /// at its other messages too, because the damage may show at just one.
    fn outlast_waiters(&mut self, trials: &[Trial]) {
        let mut groups: BTreeMap<(usize, usize), Vec<&Schedule>> = BTreeMap::new();
        for trial in trials.iter().filter(|trial| trial.holds_owner) {
            if let Some(Release::Denied(lock)) = trial.release {
                groups.entry((lock, trial.schedule.leader())).or_default().push(&trial.schedule);
            }
        }
        if groups.is_empty() && trials.iter().any(|trial| trial.release == Some(Release::Waits)) {
            self.coverage.notes.insert(
                "a copy waited, but not for a known lock; what it does when it \
                 gives up was not tested"
                    .to_owned(),
            );
        }
        for ((lock, _), mut schedules) in groups {
            if self.profile.harness.has_server {
                // It cannot be stopped, and its queries tend to have longer timeouts than its requests to Redis.
                schedules
                    .sort_by_key(|schedule| schedule.call().is_some_and(|id| id.server == REDIS));
            }
            for (index, schedule) in schedules.into_iter().enumerate() {
                if self.is_over() || !self.outlast_waiter(lock, schedule) && index == 0 {
                    break;
                }
            }
        }
    }

    /// Returns whether the waiter may have gone on.
    fn outlast_waiter(&mut self, lock: usize, schedule: &Schedule) -> bool {
        self.runner.player.show(Progress::Phase("holds until the waiter gives up", 1));
        let trial = self.play(&Schedule { outlasts_waiter: true, ..schedule.clone() });
        self.confirm(&trial, ROUNDS);
        if trial.release == Some(Release::TimeUp) {
            self.coverage.played += usize::from(trial.void != Some(Void::Timeout));
            let time = duration(rounded(trial.hold));
            self.coverage.notes.insert(format!(
                "a denied copy still waited after {time}; what it does later was not tested"
            ));
            return false;
        }
        self.note_gap(&trial, true);
        if self.profile.baselines[schedule.follower()]
            .sections
            .get(&lock)
            .is_none_or(Marks::is_empty)
        {
            let note = "not checked: whether a waiter that gives up goes on, since nothing \
                 is sent or printed under the lock";
            self.coverage.notes.insert(note.to_owned());
        } else if trial.has_failed_verify() && trial.findings.is_empty() {
            let note = "--verify failed after a waiter had given up, but that was not seen to go on without the lock";
            self.coverage.notes.insert(note.to_owned());
        }
        trial.may_have_gone_on
    }
}

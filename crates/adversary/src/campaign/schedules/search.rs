//! Plays schedules until the user's checks have failed twice in one, or none is left.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::words::duration;

use super::points::HoldPoint;
use super::trial::Trial;
use crate::analysis::marks::Marks;
use crate::campaign::Campaign;
use crate::campaign::runner::{Player, Progress};
use crate::campaign::tally::ROUNDS;
use crate::log::{Admission, Events, HoldEnd, REDIS, Until, rounded};
use crate::oracles::void::Void;
use crate::play::Play;
use crate::profile::Profile;
use crate::verdict::{Coverage, Outcome, Verdict};
use crate::{Disturbance, Hazard, Plan, Schedule};

/// Further holds are left out, and the result says so.
const MOST_HOLDS: usize = 200;

pub(super) struct Search<'a, P: Player> {
    campaign: &'a Campaign<'a, P>,
    pub(super) profile: Profile,
    /// The hazards that were seen, also only once.
    pub(super) seen: BTreeMap<Hazard, Outcome>,
    pub(super) coverage: Coverage,
    /// What was left out, with what the user can do about it.
    pub(super) gaps: Vec<(String, &'static str)>,
    /// The locks that have turned a copy away.
    pub(super) contended: BTreeSet<usize>,
    /// Whether a late start has rescued a hold, so that the next ones begin with it.
    starts_late: bool,
}

impl<'a, P: Player> Search<'a, P> {
    pub(super) fn new(campaign: &'a Campaign<'a, P>, profile: Profile) -> Self {
        let disturbed = Disturbance::ALL.iter().map(|disturbance| (*disturbance, 0)).collect();
        Search {
            campaign,
            profile,
            seen: BTreeMap::new(),
            coverage: Coverage { disturbed, ..Coverage::default() },
            gaps: Vec::new(),
            contended: BTreeSet::new(),
            starts_late: false,
        }
    }

    fn show(&self, progress: Progress<'_>) {
        self.campaign.runner.player.show(progress);
    }

    fn is_found(&self, hazard: Hazard) -> bool {
        self.seen.get(&hazard).is_some_and(|outcome| outcome.verdict == Verdict::Found)
    }

    pub(super) fn is_over(&self) -> bool {
        self.campaign.runner.is_stopped()
            || self.profile.harness.hazards().into_iter().all(|hazard| self.is_found(hazard))
    }

    pub(super) fn run(&mut self, schedule: Schedule) -> Trial {
        let wanted = self.profile.harness.hazards();
        let play =
            Play { wanted, ..Play::new(&self.profile, 0, Plan::scheduled(schedule.clone())) };
        let log = self.campaign.runner.run(Some(&play));
        let denials = log.requests().filter(|(_, request)| request.is_denied());
        self.contended.extend(denials.filter_map(|(_, request)| Some(request.part?.0)));
        Trial::new(&play, schedule, log)
    }

    /// A void schedule gets a second run, with the other way to let the followers in.
    pub(super) fn play(&mut self, schedule: &Schedule) -> Trial {
        let ways = match schedule.admission {
            Admission::Gated if !self.starts_late => [Admission::Gated, Admission::Late],
            Admission::Gated | Admission::Late => [Admission::Late, Admission::Gated],
            Admission::Serial | Admission::Lockstep | Admission::Free => [schedule.admission; 2],
        };
        let [first, second] = ways.map(|admission| Schedule { admission, ..schedule.clone() });
        let mut trial = self.run(first);
        let has_taken_long = trial.void == Some(Void::Unfinished)
            || schedule.outlasts_waiters() && trial.hold_end == Some(HoldEnd::TimeUp);
        if trial.void.is_some() && !has_taken_long {
            trial = self.run(second);
            if ways[0] != ways[1] && trial.void.is_none() {
                self.starts_late = ways[1] == Admission::Late;
            }
        }
        if trial.tally.seen.keys().any(|hazard| !self.is_found(*hazard))
            && self.is_due_to_delay(&trial)
        {
            trial.tally.seen.clear();
            trial.void = Some(Void::Timeout);
        }
        // A later hold can show the race that one which was left out would have explained.
        if !self.gaps.is_empty() && trial.disturbance.is_none() && !schedule.outlasts_waiters() {
            for (hazard, (finding, _)) in &mut trial.tally.seen {
                finding.remedy = hazard.remedy();
            }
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
        let schedule = &trial.schedule;
        if schedule.call().is_none() || schedule.outlasts_waiters() || trial.is_leader_as_usual {
            return false;
        }
        let held = schedule.with(|rule| {
            (rule.until, rule.disturbance) = (Until::Elapsed(trial.hold), None);
        });
        let alone = self.run(Schedule { admission: Admission::Serial, keys: Vec::new(), ..held });
        let fails = alone.log.has_failed_verify()
            || !alone.tally.seen.is_empty()
            || alone.void == Some(Void::Unfinished);
        fails && !alone.is_leader_as_usual
    }

    /// See [`Campaign::confirm`].
    pub(super) fn confirm(&mut self, trial: &mut Trial, rounds: usize) {
        let is_open = |hazard| !self.is_found(hazard);
        self.campaign.confirm(&self.profile, &mut trial.tally, rounds, is_open);
        for (hazard, outcome) in trial.tally.findings() {
            if !self.is_found(hazard) {
                (outcome.verdict == Verdict::Found).then(|| self.show(Progress::Found(hazard)));
                self.seen.insert(hazard, outcome);
            }
        }
    }

    /// `keys` has the patterns for [`Schedule::keys`].
    pub(super) fn play_all(
        &mut self,
        points: &[HoldPoint],
        disturbances: &[Disturbance],
        keys: &[String],
    ) {
        let (points, rest) = points.split_at(points.len().min(MOST_HOLDS));
        self.gaps.extend(rest.iter().map(|point| {
            let reason = format!("there are more than {MOST_HOLDS} holds ({})", point.schedule);
            (reason, "test a smaller part of the program")
        }));
        self.show(Progress::Phase("schedules", points.len() + 1));
        let mut lockstep = self.play(&Schedule::new(Admission::Lockstep, 0));
        self.show(Progress::Done);
        // Copies cannot go in step if something else than Redis makes them take turns.
        self.note_gap(&lockstep, false);
        let mut trials =
            self.holds(points.iter().map(|point| (point.schedule.clone(), point.is_regular)));
        // A hold explains more than lockstep, and is repeated more surely.
        for trial in [&mut lockstep].into_iter().chain(&mut trials) {
            self.confirm(trial, ROUNDS);
        }
        trials.retain(|trial| trial.void.is_none());
        if self.profile.harness.has_server
            && !trials.is_empty()
            && !trials.iter().any(|trial| trial.has_follower_acted)
        {
            self.note_lack_of_overlap(&lockstep);
        }
        for disturbance in disturbances {
            if !self.is_over() {
                self.disturb(*disturbance, &trials, keys);
            }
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
            self.confirm(&mut trial, 2);
            self.show(Progress::Done);
            trial.log.entries = Vec::new();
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

    fn disturb(&mut self, disturbance: Disturbance, trials: &[Trial], keys: &[String]) {
        let behaviour = disturbance.behaviour();
        let chosen =
            trials.iter().filter(|it| behaviour.applies(it.holds_owner, &self.profile, keys));
        let schedules = Vec::from_iter(chosen.map(|trial| {
            let schedule = trial.schedule.with(|rule| rule.disturbance = Some(disturbance));
            (Schedule { keys: keys.to_vec(), ..schedule }, false)
        }));
        let phase = format!("schedules with {}", disturbance.words().event);
        self.show(Progress::Phase(&phase, schedules.len()));
        let mut trials = self.holds(schedules.into_iter());
        trials.iter_mut().for_each(|trial| self.confirm(trial, ROUNDS));
        trials.retain(|trial| trial.void.is_none() && trial.disturbance.is_some());
        self.coverage.disturbed.insert(disturbance, trials.len());
        if trials.is_empty() {
            let (reason, hint) = behaviour.without_effect(keys);
            self.gaps.push((reason.to_owned(), hint));
        }
    }

    /// One long hold for each lock and each command that waits for it. Only if the waiter goes on is the owner held
    /// at its other messages too, because the damage may show at just one.
    fn outlast_waiters(&mut self, trials: &[Trial]) {
        let mut groups: BTreeMap<(usize, usize), Vec<&Schedule>> = BTreeMap::new();
        for trial in trials.iter().filter(|trial| trial.holds_owner) {
            if let Some(HoldEnd::Denied(lock)) = trial.hold_end {
                groups.entry((lock, trial.schedule.leader)).or_default().push(&trial.schedule);
            }
        }
        if groups.is_empty() && trials.iter().any(|trial| trial.hold_end == Some(HoldEnd::Waits)) {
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
        self.show(Progress::Phase("holds until the waiter gives up", 1));
        let mut trial = self.play(&schedule.with(|rule| rule.until = Until::WaitersGiveUp));
        self.confirm(&mut trial, ROUNDS);
        if trial.hold_end == Some(HoldEnd::TimeUp) {
            self.coverage.played += usize::from(trial.void != Some(Void::Timeout));
            let time = duration(rounded(trial.hold));
            self.coverage.notes.insert(format!(
                "a denied copy still waited after {time}; what it does later was not tested"
            ));
            return false;
        }
        self.note_gap(&trial, true);
        let waiter = self.profile.baseline(usize::from(schedule.leader == 0));
        if waiter.sections.get(&lock).is_none_or(Marks::is_empty) {
            let note = "not checked: whether a waiter that gives up goes on, since nothing \
                 is sent or printed under the lock";
            self.coverage.notes.insert(note.to_owned());
        } else if trial.log.has_failed_verify() && trial.tally.seen.is_empty() {
            let note = "--verify failed after a waiter had given up, but that was not seen to go on without the lock";
            self.coverage.notes.insert(note.to_owned());
        }
        trial.may_have_gone_on
    }
}

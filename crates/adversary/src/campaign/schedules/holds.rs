//! Plays the holds that the `reduction` leaves, and the surveys that it needs.

use std::collections::BTreeSet;

use super::points::HoldPoint;
use super::reduction::{Fate, Holds, Priority};
use super::search::Search;
use super::trial::Trial;
use crate::campaign::runner::{Player, Progress};
use crate::inference::baseline::calls;
use crate::log::{Admission, Call, HoldEnd, MS, Micros, SECOND, Scheduling, is_readable};
use crate::oracles::void::Void;
use crate::schedule::Survey;
use crate::{Log, Schedule};

/// An idle server is watched for at least this long.
const SHORTEST_WATCH: Micros = 200 * MS;

/// A hold that has counted, or that is equivalent to one. The later stages vary these.
pub(super) struct Cut {
    pub(super) point: HoldPoint,
    pub(super) was_played: bool,
    /// See [`Trial`] for these two.
    pub(super) holds_owner: bool,
    pub(super) hold_end: Option<HoldEnd>,
}

fn due(fates: &[Fate]) -> usize {
    fates.iter().filter(|fate| matches!(fate, Fate::Due(_))).count()
}

impl<P: Player> Search<'_, P> {
    pub(super) fn begin_holds(&self, holds: &mut Holds) {
        holds.forget_runs();
        let count = due(&holds.fates(&self.profile, self.reduces()));
        self.show(Progress::Phase("schedules", count.min(self.most_holds())));
    }

    /// Plays the points that are due up to this priority, and adds each to `trials` with its index.
    pub(super) fn play_holds(
        &mut self,
        holds: &mut Holds,
        last: Priority,
        trials: &mut Vec<(usize, Trial)>,
    ) {
        let mut fates = holds.fates(&self.profile, self.reduces());
        while !self.is_over() && trials.len() < self.most_holds() {
            let pending = fates.iter().enumerate().filter_map(|(index, fate)| match fate {
                Fate::Due(priority) => Some((*priority, index)),
                Fate::Played | Fate::Idle | Fate::Like(_) => None,
            });
            let Some((_, index)) = pending.min().filter(|(priority, _)| *priority <= last) else {
                break;
            };
            let point = holds.points[index].clone();
            if self.reduces() && holds.is_survey_due(&point, &self.profile) {
                self.find_awaited(holds, point.schedule.leader);
            } else {
                let mut trial =
                    Trial { is_regular: point.is_regular, ..self.play(&point.schedule) };
                trial.is_regular &= !self.comes_from_timer(&trial, holds.call(&point));
                holds.learn_from(index, &trial);
                trials.push((index, self.settle(trial)));
            }
            fates = holds.fates(&self.profile, self.reduces());
            self.show(Progress::Tasks((trials.len() + due(&fates)).min(self.most_holds())));
        }
    }

    /// Accounts for the points that were not played, and returns the cuts in the order of the points.
    pub(super) fn cuts(&mut self, holds: &Holds, trials: &[(usize, Trial)]) -> Vec<Cut> {
        let fates = holds.fates(&self.profile, self.reduces());
        if !self.is_over() && fates.contains(&Fate::Due(Priority::IfThereIsRoom)) {
            let reason = format!(
                "there are more than {} holds, and the requests do not show which of them matter",
                self.most_holds()
            );
            let hint = "name the database with --via, or test a smaller part of the program";
            self.doubts.push((None, (reason, hint)));
        }
        let mut cuts = Vec::new();
        for (index, (point, fate)) in holds.points.iter().zip(fates).enumerate() {
            let (like, was_played) = match fate {
                Fate::Played => (Some(index), true),
                Fate::Like(like) => (like, false),
                Fate::Due(Priority::IfThereIsRoom) => (None, false),
                Fate::Idle => {
                    self.coverage.idle += 1;
                    continue;
                }
                Fate::Due(_) if self.is_over() => continue,
                Fate::Due(_) => {
                    self.leave_out(&point.schedule);
                    continue;
                }
            };
            self.coverage.skipped += usize::from(matches!(fate, Fate::Like(_)));
            let mut cut = Cut {
                point: point.clone(),
                was_played,
                holds_owner: point.is_locked,
                hold_end: None,
            };
            if let Some(like) = like {
                let trial = trials.iter().find(|(it, trial)| *it == like && trial.void.is_none());
                let Some((_, trial)) = trial else { continue };
                (cut.holds_owner, cut.hold_end) = (trial.holds_owner, trial.hold_end);
                if was_played {
                    cut.point.schedule = trial.schedule.clone();
                }
            }
            cuts.push(cut);
        }
        cuts
    }

    fn find_awaited(&mut self, holds: &mut Holds, leader: usize) {
        let requests = holds.survey(leader, &self.profile);
        let count = requests.len();
        let log = self.survey(leader, Survey::Awaits(requests));
        let awaited = log.entries.iter().filter(|entry| {
            matches!(entry.event.scheduling(), Some(Scheduling::Delayed { was_awaited: true }))
        });
        holds.set_awaited(leader, awaited.count() == count, &self.profile);
    }

    /// Watches the idle server twice, since the first time may still see the end of the last job. Each time lasts as
    /// long as a job, so it sees every timer that fires during all jobs.
    pub(super) fn find_idle_requests(&mut self) {
        if !self.profile.harness.has_server {
            return;
        }
        let jobs = self.profile.baselines.iter().map(|usual| usual.lead + usual.length);
        let time = jobs.fold(SHORTEST_WATCH, Ord::max).min(self.profile.patience);
        let first = self.kinds_while_idle(time);
        if !first.is_empty() {
            self.profile.idle = &first & &self.kinds_while_idle(time);
        }
        for (usual, runs) in self.profile.baselines.iter_mut().zip(&self.solo_runs) {
            usual.ignore_in_gap(&self.profile.idle, runs);
        }
        let is_unreadable =
            |kind: &String| !kind.split_once(' ').is_some_and(|it| is_readable(it.1));
        if self.profile.idle.iter().any(is_unreadable) {
            let server = self.profile.harness.server_name();
            let reason = format!(
                "the idle {server} sends requests that cannot be read, so a hold may have met one of those"
            );
            self.doubts
                .push((None, (reason, "in the test, turn off TLS, or the timer that sends them")));
        }
    }

    /// A slower timer has met the first jobs by chance, and then its hold is not reached.
    fn comes_from_timer(&mut self, trial: &Trial, call: &Call) -> bool {
        if !(self.profile.harness.has_server
            && trial.is_regular
            && trial.void == Some(Void::NotReached))
        {
            return false;
        }
        let kinds = self.rare_idle.take();
        let kinds = kinds.unwrap_or_else(|| self.kinds_while_idle(self.profile.patience + SECOND));
        self.rare_idle.insert(kinds).contains(&call.kind())
    }

    fn kinds_while_idle(&self, time: Micros) -> BTreeSet<String> {
        calls(&self.survey(0, Survey::Idle(time)).entries).map(Call::kind).collect()
    }

    fn survey(&self, leader: usize, survey: Survey) -> Log {
        let schedule =
            Schedule { survey: Some(survey), ..Schedule::new(Admission::Serial, leader) };
        self.log_of(schedule).1
    }
}

//! Which schedules are played, and in which order.

use super::holds::Cut;
use super::points::HoldPoint;
use super::reduction::{Holds, Priority};
use super::search::Search;
use super::trial::Trial;
use crate::campaign::runner::{Player, Progress};
use crate::campaign::tally::ROUNDS;
use crate::log::{Admission, Until};
use crate::{Disturbance, Schedule};

impl<P: Player> Search<'_, P> {
    /// `keys` has the patterns for [`Schedule::keys`].
    pub(super) fn play_all(
        &mut self,
        holds: &mut Holds,
        disturbances: &[Disturbance],
        keys: &[String],
    ) {
        self.find_idle_requests();
        self.begin_holds(holds);
        let mut trials = Vec::new();
        self.play_holds(holds, Priority::AroundLease, &mut trials);
        if self.is_over() {
            return;
        }
        let mut lockstep = self.play(&Schedule::new(Admission::Lockstep, 0));
        // Copies cannot go in step if something other than Redis makes them take turns, so it need not be reached.
        self.account_for(&lockstep);
        holds.learn(&lockstep);
        self.play_holds(holds, Priority::IfThereIsRoom, &mut trials);
        let cuts = self.cuts(holds, &trials);
        let mut trials = Vec::from_iter(trials.into_iter().map(|(_, trial)| trial));
        // A hold explains more than lockstep, and is repeated more surely.
        for trial in [&mut lockstep].into_iter().chain(&mut trials) {
            self.confirm(trial, ROUNDS);
        }
        trials.retain(|trial| trial.void.is_none());
        if !trials.is_empty() && !self.is_over() {
            self.account_for_overlap(&lockstep, &trials);
        }
        self.hold_one_waiter(&cuts);
        for disturbance in disturbances {
            self.disturb(*disturbance, &cuts, keys);
        }
        self.outlast_waiters(&cuts);
    }

    /// A check that passes says nothing unless the copies have met. The requests of a web server may also share a
    /// connection, which a hold stops for all. That hides no race on the data behind it, but one on any other.
    fn account_for_overlap(&mut self, lockstep: &Trial, holds: &[Trial]) {
        let has_server = self.profile.harness.has_server;
        let have_met = holds.iter().chain([lockstep]).any(|trial| trial.have_met);
        if !have_met && has_server {
            self.coverage.servers.clear();
            let harness = &self.profile.harness;
            let task = if harness.has_worker { "job" } else { "request" };
            let reason = format!("the {} handles one {task} at a time", harness.server_name());
            let advice =
                "let it handle two at a time, with two threads or workers and two connections";
            self.left_out.insert(0, (reason, advice));
        } else if !have_met {
            let advice =
                "something other than Redis makes them take turns; let two run side by side";
            self.gaps.push(("the copies never met".to_owned(), advice));
        } else if has_server && !holds.iter().any(|trial| trial.has_follower_acted) {
            let shared = "both requests share one connection, so a hold stops them both".to_owned();
            if self.profile.baselines[0].marks.calls.is_empty() {
                self.gaps.push((shared, "hold the requests to its database too, with --via"));
            } else {
                self.coverage.notes.insert(shared);
            }
        }
    }

    /// Plays each, and gives its findings every chance to recur.
    pub(super) fn play_and_confirm(&mut self, phase: &str, points: &[HoldPoint]) -> Vec<Trial> {
        let (points, rest) = points.split_at(points.len().min(self.most_holds()));
        rest.iter().for_each(|point| self.leave_out(&point.schedule));
        self.show(Progress::Phase(phase, points.len()));
        let mut trials = Vec::new();
        for point in points {
            if self.is_over() {
                break;
            }
            let trial = Trial { is_regular: point.is_regular, ..self.play(&point.schedule) };
            trials.push(self.settle(trial));
        }
        trials.iter_mut().for_each(|trial| self.confirm(trial, ROUNDS));
        trials
    }

    /// At every message: holds that are equivalent need not be so once something else goes wrong.
    fn disturb(&mut self, disturbance: Disturbance, cuts: &[Cut], keys: &[String]) {
        if self.is_over() {
            return;
        }
        let behaviour = disturbance.behaviour();
        let mut points = Vec::new();
        for Cut { point: hold, holds_owner, .. } in cuts {
            let held = &hold.schedule.rules[0].target;
            for target in behaviour.targets(held, *holds_owner, &self.profile, keys) {
                // Some requests have no reply.
                let is_regular = hold.is_regular && target == *held;
                let mut schedule = hold.schedule.with(|rule| {
                    (rule.target, rule.disturbance) = (target, Some(disturbance));
                    rule.until = disturbance.until();
                });
                schedule.keys = keys.to_vec();
                if disturbance.until() == Until::Lost {
                    schedule.admission = Admission::Serial;
                }
                points.push(HoldPoint { schedule, is_regular, ..*hold });
            }
        }
        let phase = format!("schedules with {}", disturbance.words().event);
        let mut trials = self.play_and_confirm(&phase, &points);
        trials.retain(|trial| trial.void.is_none() && trial.disturbance.is_some());
        self.coverage.disturbed.insert(disturbance, trials.len());
        if trials.is_empty() {
            let (reason, hint) = behaviour.without_effect(keys);
            self.gaps.push((reason.to_owned(), hint));
        }
    }
}

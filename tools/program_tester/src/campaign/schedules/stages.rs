//! Which schedules are played, and in which order.

use std::collections::BTreeSet;

use super::execution::Execution;
use super::holds::ExploredHold;
use super::points::HoldPoint;
use super::reduction::{Holds, Priority};
use super::search::Search;
use crate::campaign::runner::Progress;
use crate::campaign::tally::ROUNDS;
use crate::log::{Admission, HoldEnd, Until};
use crate::{Disturbance, Schedule};

/// A disturbance that the program is claimed to survive, with the [keys](Schedule::keys) that it may remove.
pub(super) type Claim = (Disturbance, Vec<String>);

/// What the holds of the usual requests have shown, on one instance or on one for each copy.
#[derive(Default)]
pub(super) struct Pass {
    explored: Vec<ExploredHold>,
    have_copies_overlapped: bool,
    has_follower_acted: bool,
}

impl Search<'_> {
    /// The disturbances that the options ask for.
    pub(super) fn claims_of_options(&self) -> BTreeSet<Claim> {
        let options = self.campaign.options;
        options.harness.disturbances.iter().map(|it| (*it, options.keys.clone())).collect()
    }

    /// Plays the whole search. A web server or worker first gets all requests on one instance, which finds most races
    /// without starting another, and also those of re-entrant locks. Then each copy gets an instance of its own.
    pub(super) fn play_all(&mut self, holds: &mut Holds, claims: BTreeSet<Claim>) {
        self.has_own_instances = false;
        self.claims = claims;
        self.find_idle_requests();
        let on_one = self.play_stages(holds);
        self.play_on_own_instances(holds);
        self.has_own_instances = self.pass_on_several.is_some();
        let passes = Vec::from_iter([on_one].into_iter().chain(self.pass_on_several.take()));
        if !self.is_over() {
            self.require_overlap(&passes);
            self.require_overtaking(&passes);
        }
    }

    /// Plays the pass in which each copy has an instance of its own, if that is still due and possible, and returns
    /// whether it has. The pass on one instance can go on afterwards.
    pub(super) fn play_on_own_instances(&mut self, holds: &mut Holds) -> bool {
        let is_due = !self.has_own_instances && self.pass_on_several.is_none() && !self.is_over();
        if !is_due || !self.scale_out(holds) {
            return false;
        }
        let played_on_one = std::mem::take(&mut holds.played);
        self.pass_on_several = Some(self.as_extension(|search| search.play_stages(holds)));
        holds.played = played_on_one;
        holds.have_passed_on_several = self.seen.is_empty();
        self.has_own_instances = false;
        true
    }

    /// Plays the stages of one pass, those likeliest to show a race first: the holds right before and after the lease,
    /// lockstep, and all other holds. Variants of these holds follow: among a copy's own threads, with a held waiter,
    /// with each disturbance, until the waiters give up, and with the requests that have only appeared in these runs.
    fn play_stages(&mut self, holds: &mut Holds) -> Pass {
        self.announce_holds(holds);
        let mut executions = Vec::new();
        self.play_holds(holds, Priority::AroundLease, &mut executions);
        if self.is_over() {
            return Pass::default();
        }
        let mut lockstep =
            self.can_go_in_step().then(|| self.play(&Schedule::new(Admission::Lockstep, 0)));
        if let Some(lockstep) = &mut lockstep {
            // Lockstep need not be reached: copies cannot go in step if something other than Redis makes them take turns.
            self.account_for_void(lockstep);
            holds.add_footprints(lockstep);
            // Each hold that came to the same standstill would use up its time limit too.
            if lockstep.log.standstill.is_some() {
                self.confirm(lockstep, 2);
            }
        }
        self.play_holds(holds, Priority::IfThereIsRoom, &mut executions);
        let explored = self.explored_holds(holds, &executions);
        let mut executions = Vec::from_iter(executions.into_iter().map(|(_, it)| it));
        // A finding of lockstep is confirmed only now, since a hold explains a race better and repeats it more surely.
        for execution in lockstep.iter_mut().chain(&mut executions) {
            self.confirm(execution, ROUNDS);
        }
        executions.retain(|execution| execution.void.is_none());
        self.as_extension(|search| search.race_own_threads(holds, &explored));
        self.hold_one_waiter(&explored);
        for (disturbance, keys) in self.claims.clone() {
            // A disturbance that loses a message lets the copies take turns, so their instances make no difference.
            if !self.has_own_instances || disturbance.until() != Until::Lost {
                self.disturb(disturbance, &explored, &keys);
            }
        }
        self.outlast_waiters(holds, &explored);
        self.as_extension(|search| search.hold_branch_requests(holds));
        Pass {
            have_copies_overlapped: executions
                .iter()
                .chain(&lockstep)
                .any(|it| it.have_copies_overlapped),
            has_follower_acted: executions.iter().any(|it| it.has_follower_acted),
            explored,
        }
    }

    /// Whether lockstep can be played. Jobs that are queued at the same moment cannot be steered to different workers.
    pub(super) fn can_go_in_step(&self) -> bool {
        !(self.has_own_instances && self.profile.harness.has_queue())
    }

    /// Withholds a pass if the copies never ran at the same time, as behind a single web server with one thread: no race
    /// could have shown. If its requests share one connection, a hold stops them all, so some must show its data.
    fn require_overlap(&mut self, passes: &[Pass]) {
        let harness = &self.profile.harness;
        if passes.iter().all(|pass| pass.explored.iter().all(|hold| !hold.was_played)) {
            return;
        }
        let have_overlapped = passes.iter().any(|pass| pass.have_copies_overlapped);
        let shows_data = !self.profile.baselines[0].marks.calls.is_empty();
        if !have_overlapped && harness.has_instances() {
            // Without any server whose messages were held, the test is refused.
            self.coverage.servers.clear();
            let task = if harness.has_queue() { "job" } else { "request" };
            let reason = format!("the {} handles one {task} at a time", harness.instance_name());
            let hint =
                "let it handle two at a time, with two threads or workers and two connections";
            self.left_out.insert(0, (reason, hint));
        } else if !have_overlapped {
            let hint = "something other than Redis makes them take turns; let two run side by side";
            self.not_checked.push(("the copies never met".to_owned(), hint));
        } else if harness.has_instances()
            && !shows_data
            && !passes.iter().any(|it| it.has_follower_acted)
        {
            let shared = "both requests share one connection, so a hold stops them both".to_owned();
            self.not_checked.push((shared, "hold the requests to its database too, with --via"));
        }
    }

    /// Makes a pass "Partly checked" if the other copy was stuck during any hold, as behind the held message on a shared
    /// connection. That hold has not changed the order, unless it was also played on two instances and went well there.
    fn require_overtaking(&mut self, passes: &[Pass]) {
        let is_stuck = |hold: &&ExploredHold| hold.hold_end == Some(HoldEnd::Stuck);
        let on_instances = passes.get(1).map_or(&[][..], |pass| &pass.explored);
        let is_made_up_for = |stuck: &ExploredHold| {
            on_instances
                .iter()
                .any(|hold| hold.point.place() == stuck.point.place() && !is_stuck(&hold))
        };
        let all = passes.iter().rev().flat_map(|pass| &pass.explored);
        let Some(stuck) =
            all.filter(is_stuck).find(|hold| hold.was_played && !is_made_up_for(hold))
        else {
            return;
        };
        let schedule = &stuck.point.schedule;
        let gap = if self.profile.harness.has_instances() && !schedule.has_own_instances {
            let server = self.profile.harness.instance_name();
            let reason = format!(
                "the other copy only waited within the {server} during a hold ({schedule})"
            );
            (reason, "let two instances run, or give each request a connection of its own")
        } else {
            let reason = format!(
                "the other copy waited during a hold, but not for a lock or a known database ({schedule})"
            );
            (reason, "if it waits for a database, name that with --via")
        };
        self.partly_checked.push((None, gap));
    }

    /// Plays the schedules of one stage, up to the limit. A finding is repeated once right away, and more often only at
    /// the end, when no other schedule has confirmed its hazard.
    pub(super) fn play_and_confirm(&mut self, phase: &str, points: &[HoldPoint]) -> Vec<Execution> {
        let (points, rest) = points.split_at(points.len().min(self.most_holds()));
        rest.iter().for_each(|point| self.leave_out(&point.schedule));
        self.show(Progress::Phase(phase, points.len()));
        let mut executions = Vec::new();
        for point in points {
            if self.is_over() {
                break;
            }
            let execution = self.play_point(point);
            executions.push(self.finish_task(execution));
        }
        executions.iter_mut().for_each(|execution| self.confirm(execution, ROUNDS));
        executions
    }

    /// Plays a disturbance, such as a crash, at each explored hold to which it applies: `--lose-lock`, for example,
    /// needs a lease if the locks are known. That includes the skipped holds, which need not be equivalent once
    /// something else goes wrong. If the disturbance never happens, as when `--lose-lock` finds no key, the user's
    /// claim that the program survives it is not checked.
    fn disturb(&mut self, disturbance: Disturbance, explored: &[ExploredHold], keys: &[String]) {
        if self.is_over() {
            return;
        }
        let behaviour = disturbance.behaviour();
        let mut points = Vec::new();
        for ExploredHold { point, is_held_under_lease, .. } in explored {
            let held = &point.schedule.rules[0].target;
            for target in behaviour.targets(held, *is_held_under_lease, &self.profile, keys) {
                // The target may be the reply to the held request, and some requests have none.
                let is_in_every_run = point.is_in_every_run && target == *held;
                let mut schedule = point.schedule.with(|rule| {
                    rule.target = target;
                    rule.disturbance = Some(disturbance);
                    rule.until = disturbance.until();
                });
                schedule.keys = keys.to_vec();
                if disturbance.until() == Until::Lost {
                    schedule.admission = Admission::Serial;
                }
                points.push(HoldPoint { schedule, is_in_every_run, ..*point });
            }
        }
        let phase = format!("schedules with {}", disturbance.words().event);
        let mut executions = self.play_and_confirm(&phase, &points);
        executions.retain(|execution| execution.void.is_none() && execution.disturbance.is_some());
        *self.coverage.disturbed.entry(disturbance).or_default() += executions.len();
        if executions.is_empty() {
            let (reason, hint) = behaviour.without_effect(keys);
            self.not_checked.push((reason.to_owned(), hint));
        }
    }
}

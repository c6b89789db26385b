//! Gives each copy a web server or worker of its own, as in production. A lock in Redis is there for that case: one
//! instance may keep its requests apart by accident, with a mutex, a single connection or a key that only it uses.

use std::collections::BTreeSet;

use leasehold_history::Severity;

use super::reduction::Holds;
use super::search::{ReasonAndHint, Search};
use crate::campaign::runner::Progress;
use crate::campaign::tally::ROUNDS;
use crate::guesses::template::mask;
use crate::log::quoting::masked;
use crate::log::{Admission, Entry, Event, Log};
use crate::results::Outcome;
use crate::{Hazard, Lock, Profile, Role, Schedule, Verdict};

pub(super) const ONLY_ONE: &str =
    "let two instances run side by side; if production has only one, add --instances 1";
const ON_SEVERAL: &str = "What keeps the copies apart must work between instances: use the same key in each, and keep \
    nothing about the lock or the data in memory. If production has only one instance, add --instances 1.";
const WITHOUT_LOCK: &str = "No lock in Redis was seen to keep a copy out, so this is only a warning. If there is one, \
    name it with --key; if production has only one instance, add --instances 1.";

/// What each copy has done in a serial run. A request is named without its key, which may differ in each instance.
pub(super) struct Turns {
    exits: BTreeSet<(usize, Option<i32>)>,
    /// The usual acquisitions and releases that were sent during the turn of each copy.
    on_locks: BTreeSet<(usize, String)>,
    /// All requests that were sent during the turn of each copy, and through its own proxy if it has one.
    own: BTreeSet<(usize, String)>,
}

impl Turns {
    pub(super) fn of(log: &Log, profile: &Profile) -> Turns {
        let mut turns = Turns { exits: [].into(), on_locks: [].into(), own: [].into() };
        let mut turn = 0;
        for Entry { copy, event, .. } in &log.entries {
            if let Some(call) = event.call() {
                let key = call.uses.first().map(|used| mask(&used.key, '*')).unwrap_or_default();
                let request = (turn, call.label.trim_end_matches(&key).to_owned());
                let is_usual_on_lock = matches!(call.role, Some(Role::Acquire | Role::Release))
                    && profile.baseline(turn).counts.contains_key(&call.kind());
                turns.on_locks.extend(is_usual_on_lock.then(|| request.clone()));
                turns
                    .own
                    .extend((*copy == turn || profile.harness.has_fixed_port).then_some(request));
            } else if let Event::Exited(code) = event {
                turns.exits.insert((*copy, *code));
            } else if matches!(event, Event::Admitted) {
                turn = *copy;
            }
        }
        turns
    }
}

impl Search<'_> {
    /// Lets the next schedules give each copy an instance of its own, and returns whether they do. If that should work
    /// and does not, the search goes on with one instance, and a pass is "Partly checked".
    pub(super) fn scale_out(&mut self, holds: &Holds) -> bool {
        let harness = &self.profile.harness;
        self.coverage.instances = self.coverage.instances.or(harness.has_instances().then_some(1));
        if !harness.may_scale_out() {
            return false;
        }
        let copies = harness.copies();
        if self.scaling_out.is_none() {
            // A search that ends with a warning plays these holds anyway.
            if holds.played.is_empty() {
                self.look_for_workers_lock(holds);
            }
            self.has_own_instances = true;
            let result = self.try_instances().map_err(|(why, hint)| {
                (format!("only one instance was tested, because {why}"), hint)
            });
            self.partly_checked.splice(..0, result.clone().err().map(|gap| (None, gap)));
            self.coverage.instances = Some(if result.is_ok() { copies } else { 1 });
            let have_started = self.scaling_out.insert(result).is_ok();
            if have_started {
                self.look_for_workers_lock(holds);
            }
        }
        self.has_own_instances = self.scaling_out == Some(Ok(()));
        self.has_own_instances
    }

    /// Holds each release of a worker's job once, until a key is seen to keep the other copy out. That decides whether a
    /// race between instances is an error, and the search may find such a race before it plays a hold under the lock.
    /// Then it holds each grant, because a copy that finds the work done may never ask for the lock.
    fn look_for_workers_lock(&mut self, holds: &Holds) {
        let points = |role, is_reply| {
            let points = holds.points.iter().filter(|it| it.is_in_every_run);
            points.filter(move |it| holds.call(it).role == Some(role) && it.is_reply() == is_reply)
        };
        for point in points(Role::Release, false).chain(points(Role::Acquire, true)) {
            let is_open = self.profile.harness.has_queue() && !self.has_lock();
            if is_open && !self.has_played(&point.schedule) {
                self.execute(point.schedule.clone());
            }
        }
    }

    /// Whether the program takes a lock in Redis. A queue has locks of its own, so that of a worker must be named, or
    /// must have kept a copy out.
    fn has_lock(&self) -> bool {
        let harness = &self.profile.harness;
        let is_programs_lock = |lock: &Lock| {
            !lock.may_be_foreign(harness) || !harness.has_queue() && lock.is_recognised()
        };
        !self.campaign.options.keys.is_empty() || self.profile.locks.iter().any(is_programs_lock)
    }

    /// Starts the further instances, and plays the serial runs on them, which must go as they have on one. An instance
    /// may still be starting, so each run gets a second try.
    fn try_instances(&mut self) -> Result<(), ReasonAndHint> {
        let harness = &self.profile.harness;
        if harness.has_queue() && harness.has_fixed_port {
            let reason = "--port gives all workers one address, so their jobs cannot be steered";
            return Err((
                reason.to_owned(),
                "leave out --port; if production has only one worker, add --instances 1",
            ));
        }
        let leaders = Vec::from_iter(self.serial_runs.keys().copied());
        self.show(Progress::Phase("serial runs on several instances", leaders.len()));
        for leader in leaders {
            let (mut obstacle, has_started) = self.serial_run_on_instances(leader);
            if obstacle.is_some() && has_started {
                (obstacle, _) = self.serial_run_on_instances(leader);
            }
            obstacle.map_or(Ok(()), |reason| Err((reason, ONLY_ONE)))?;
            self.show(Progress::Done);
        }
        Ok(())
    }

    /// Why the serial run on several instances is no basis for the search, if it is none, and whether they all ran.
    fn serial_run_on_instances(&mut self, leader: usize) -> (Option<String>, bool) {
        let run = self.execute(Schedule::new(Admission::Serial, leader));
        if let Some(text) = &run.log.failure_of_instances {
            return (Some(format!("with a second one, {:.300}", masked(text))), false);
        }
        let harness = &self.profile.harness;
        let usual = &self.serial_runs[&leader];
        let turns = Turns::of(&run.log, &self.profile);
        let obstacle = match (run.void, run.failures.first()) {
            (None, Some((_, said))) => {
                Some(format!("the check fails on two even without any overlap: {said}"))
            }
            (None, None) if turns.exits != usual.exits => {
                Some("a copy ends with another exit code on an instance of its own".to_owned())
            }
            (None, None) if usual.on_locks.is_subset(&turns.own) => None,
            _ if harness.has_queue() => Some("the jobs did not reach different workers".to_owned()),
            (Some(void), _) => Some(format!("on two, {}", void.reason())),
            (None, None) => Some("the requests did not reach different servers".to_owned()),
        };
        self.coverage.played += usize::from(obstacle.is_none());
        (obstacle, true)
    }

    /// Plays the schedule of a race that was found on several instances on one, unless the search has, and returns whether
    /// the race is then confirmed there too.
    pub(super) fn recurs_on_one_instance(&mut self, hazard: Hazard, outcome: &Outcome) -> bool {
        let confirmed =
            race_on_several(hazard, outcome).filter(|_| outcome.verdict == Verdict::Found);
        let Some(schedule) = confirmed else { return false };
        self.has_own_instances = false;
        if !self.has_played(schedule) {
            let mut execution = self.play(schedule);
            self.confirm(&mut execution, ROUNDS);
        }
        self.has_own_instances = true;
        self.is_found(hazard)
    }

    /// Whether a check has failed only on several instances of a program without a lock in Redis. That may never have been
    /// meant for several.
    pub(super) fn is_only_warning(&self, hazard: Hazard, outcome: &Outcome) -> bool {
        race_on_several(hazard, outcome).is_some() && !self.has_lock()
    }

    /// Says in the outcome of a check that has failed only on several instances that it needs those.
    pub(super) fn with_instances_named(&self, hazard: Hazard, mut outcome: Outcome) -> Outcome {
        let schedule = race_on_several(hazard, &outcome).cloned();
        let Some((schedule, finding)) = schedule.zip(outcome.finding.as_mut()) else {
            return outcome;
        };
        let count =
            if schedule.copies == 2 { "two".to_owned() } else { schedule.copies.to_string() };
        outcome.reason += &format!("; it needs {count} instances");
        if !self.has_lock() {
            finding.severity = Severity::Warning;
            finding.remedy = WITHOUT_LOCK.to_owned();
        } else if finding.remedy == hazard.remedy() {
            finding.remedy = ON_SEVERAL.to_owned();
        }
        finding.text += &format!("; it needs {count} instances");
        outcome
    }
}

/// The schedule in which a check has failed, if each copy had an instance of its own.
fn race_on_several(hazard: Hazard, outcome: &Outcome) -> Option<&Schedule> {
    let schedule = outcome.finding.as_ref()?.plan.schedule.as_ref();
    schedule.filter(|it| it.has_own_instances && hazard.is_users_check())
}

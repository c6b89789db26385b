//! The results of a test: a verdict for each hazard, and the conclusion that follows from them.

pub(crate) mod allowance;
pub(crate) mod conclusion;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use leasehold_history::{LockFailure, Severity};
use serde::Serialize;

use crate::analysis::observed::{Experiment, Observed};
use crate::log::{Deployment, End, Micros};
use crate::profile::{Apart, Lock};
use crate::{Cell, Disturbance, FailedRun, Hazard, Plan, Play, Profile, Timeline};

/// What a test says about a hazard. Of two verdicts for different locks, the earlier one stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The hazard was seen, and again with the same plan.
    Found,
    /// The hazard was seen once, its fault never hit, or the machine was too busy.
    Inconclusive,
    /// The hazard cannot be seen in this program as it is.
    NotChecked,
    /// The hazard's fault hit, and the hazard was not seen.
    Clean,
    /// The program has nothing that it could concern.
    NotApplicable,
}

impl Verdict {
    pub fn words(self) -> &'static str {
        match self {
            Verdict::Found => "found",
            Verdict::Inconclusive => "inconclusive",
            Verdict::NotChecked => "not checked",
            Verdict::Clean => "clean",
            Verdict::NotApplicable => "not applicable",
        }
    }
}

/// A run in which a hazard was seen.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The index of the disturbed lock in the profile.
    pub lock: usize,
    pub plan: Plan,
    /// What the run was to do, so that it can be [played again](crate::Order::repeating). `None` if it was undisturbed.
    pub play: Option<Arc<Play>>,
    /// What was seen.
    pub text: String,
    pub timeline: Timeline,
    pub remedy: String,
    /// How bad the hazard is in this program, which may be worse than the hazard usually is.
    pub severity: Severity,
    /// Whether the user accepts the hazard at the lock where it was seen, though not at all locks.
    pub is_allowed: bool,
    /// Which kind of its hazard it is.
    pub form: Form,
}

/// What sets a finding apart from others of its hazard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Nothing does.
    Usual,
    /// The worse form of [`Hazard::RenewalAfterOwnRelease`], in which the renewal stores the key again.
    StoresKey,
    /// The milder form of [`Hazard::WorksAfterRefusedRenewal`], in which the work stops by the old deadline.
    WithinLease,
    /// Nearly every correct program has it, and it costs at most one TTL or one exit code.
    Common,
}

/// A verdict with its grounds.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub verdict: Verdict,
    /// Why. For a clean hazard, something that the user should know, or nothing.
    pub reason: String,
    /// What would let the hazard be checked.
    pub hint: String,
    /// Whether the hazard was not checked because the user's expression for work does not fit the program.
    pub is_due_to_work_regex: bool,
    /// Whether the hazard cannot be checked in such a command: its copies cannot meet, it never exits, or its key may
    /// be data.
    pub is_out_of_reach: bool,
    /// Whether this kind of test never looks for the hazard, whatever the program does: a search for races waits for no TTL.
    pub is_for_other_test: bool,
    /// Whether a run has shown something that may be it, or nothing has shown that it would have been seen. The test has
    /// then not simply passed, even if it is clean.
    pub is_in_doubt: bool,
    /// The evidence, if the hazard was seen even once.
    pub finding: Option<Box<Finding>>,
    /// What has happened in a replay that has not shown its hazard.
    pub timeline: Option<Box<Timeline>>,
}

impl Outcome {
    pub(crate) fn new(verdict: Verdict, reason: impl Into<String>, hint: &str) -> Outcome {
        Outcome {
            verdict,
            reason: reason.into(),
            hint: hint.to_owned(),
            is_due_to_work_regex: false,
            is_out_of_reach: false,
            is_for_other_test: false,
            is_in_doubt: false,
            finding: None,
            timeline: None,
        }
    }

    pub(crate) fn not_checked(reason: impl Into<String>, hint: &str) -> Outcome {
        Outcome::new(Verdict::NotChecked, reason, hint)
    }

    pub(crate) fn doubt(reason: impl Into<String>, hint: &str) -> Outcome {
        Outcome { is_in_doubt: true, ..Outcome::not_checked(reason, hint) }
    }

    pub(crate) fn without_copies(why: Apart) -> Outcome {
        Outcome::out_of_reach(format!("two copies cannot meet, because {}", why.reason()))
    }

    pub(crate) fn out_of_reach(reason: impl Into<String>) -> Outcome {
        Outcome { is_out_of_reach: true, ..Outcome::not_checked(reason, "") }
    }

    pub(crate) fn not_applicable(reason: &str) -> Outcome {
        Outcome::new(Verdict::NotApplicable, reason, "")
    }

    pub(crate) fn clean() -> Outcome {
        Outcome::new(Verdict::Clean, "", "")
    }

    /// For a finding that was seen in `count` of `runs` runs with its plan.
    pub(crate) fn seen(finding: Finding, count: usize, runs: usize) -> Outcome {
        let outcome = if count > 1 {
            Outcome::new(Verdict::Found, &finding.text, "")
        } else {
            let reason = format!("seen in 1 of {runs} runs: {}", finding.text);
            Outcome::new(Verdict::Inconclusive, reason, "replay its plan a few times")
        };
        Outcome { finding: Some(Box::new(finding)), ..outcome }
    }

    /// Whether it has a finding of this form.
    pub fn has_form(&self, form: Form) -> bool {
        self.finding.as_ref().is_some_and(|found| found.form == form)
    }

    /// The one that says more. If the other is a gap too, it must still fail a test that requires the hazard.
    fn join(self, other: Outcome) -> Outcome {
        let (mut kept, dropped) =
            if other.rank() < self.rank() { (other, self) } else { (self, other) };
        if kept.verdict == dropped.verdict {
            kept.is_out_of_reach &= dropped.is_out_of_reach;
        }
        kept
    }

    /// Of two equal verdicts, that with an error, with the likelier or shorter plan, or with a remark, says more. Work
    /// within its lease must not hide that the worse form is inconclusive or in doubt.
    fn rank(&self) -> impl Ord + use<> {
        let is_mild = self.verdict == Verdict::Found && self.has_form(Form::WithinLease);
        let plan = self.finding.as_ref().filter(|_| !is_mild).map(|found| {
            (
                found.severity != Severity::Error,
                found.form == Form::Common,
                found.plan.trigger().0,
                found.plan.steps.len(),
                found.plan.schedule.is_none(),
            )
        });
        (
            if is_mild { Verdict::NotChecked } else { self.verdict },
            plan.is_none(),
            plan,
            !self.is_in_doubt,
            !is_mild,
            self.is_out_of_reach,
            self.reason.is_empty(),
        )
    }
}

/// Why no scenario was played.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The undisturbed run has ended like this, not with exit code 0.
    Failed(End),
    /// A client needs other servers.
    Expects(Deployment),
    /// The program has ended without a connection to a server.
    NoRequest,
    /// The program has neither connected nor ended.
    NeverConnects,
    /// A command does not wait for the job that it queues: that of `--other`, if this is true.
    NoWaitForJob(bool),
    /// No lock was recognised, and no lines show work that a second copy could wait for.
    NoLock,
    /// The only lock is stored without a condition, so it has no lease to disturb.
    NoCondition,
    /// No lock was recognised, and two copies cannot meet, for this reason.
    NoMeeting(&'static str),
    /// No lock was recognised, and a second copy has printed these lines beside the first.
    NoWaiting(String),
    /// No lock was recognised, and the first copy has done the job of the second too.
    SharedQueue,
    /// The work ends before a second copy could begin. It should last this long.
    ShortWork(Micros),
    /// Only keys that may be data have failed as locks.
    UnprovenLock,
    /// No lock matches the user's patterns.
    NoChosenLock,
    /// No line matches `--once`.
    NoMatch,
    /// Later runs find the work done, because they do this.
    WorkDone(&'static str),
    /// A single copy prints a match of `--once` twice, as this sentence says.
    RepeatedAlone(String),
    /// No hold has counted: an example with its reason, and what to do.
    NoSchedule(String, &'static str),
}

/// What the verdicts of the user's checks rest on.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Coverage {
    /// The schedules that have counted.
    pub played: usize,
    /// How many of them had each disturbance.
    #[serde(flatten)]
    pub disturbed: BTreeMap<Disturbance, usize>,
    /// The holds that were not played, because one that was is equivalent.
    pub skipped: usize,
    /// The holds of requests that a server or a worker also sends while it is idle.
    pub idle: usize,
    /// Further ones, whose message only some runs have.
    pub unreached: usize,
    /// The first of them.
    #[serde(skip)]
    pub first_unreached: Option<String>,
    /// The servers whose messages were held.
    pub servers: BTreeSet<String>,
    /// The schedule in which the checks have failed once the lock let every copy in.
    pub control: Option<String>,
    /// With a web server or a worker: the most instances of it that schedules were played on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instances: Option<usize>,
    /// What they have left open.
    #[serde(skip)]
    pub notes: BTreeSet<String>,
}

impl Coverage {
    /// Counts a schedule whose message has not come, and need not come in every run.
    pub(crate) fn add_unreached(&mut self, schedule: &crate::Schedule) {
        self.unreached += 1;
        self.first_unreached.get_or_insert_with(|| schedule.to_string());
    }
}

/// What has become of a cell in the table of faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "result", rename_all = "snake_case")]
pub enum CellResult {
    Played {
        /// The cell's own plan, and those that add further faults to it.
        plans: usize,
        /// What any of their runs has shown, even once.
        hazards: BTreeSet<Hazard>,
    },
    /// No run has counted.
    Missed,
    LeftOut {
        reason: &'static str,
    },
}

/// How far an exploration has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Explored {
    /// The most faults in a plan.
    pub depth: usize,
    /// The plans that were played.
    pub plans: usize,
    /// The plans in which the last fault never happened.
    pub missed: usize,
    /// The plans in which the machine stalled, also when they were repeated.
    pub stalled: usize,
}

/// What an outcome is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// All locks, apart from the next.
    Program,
    /// The locks at which the user accepts the hazard. They must not hide the others.
    AllowedLocks,
    /// The replayed plan with this index.
    Plan(usize),
}

/// All that a test has shown.
#[derive(Clone, Debug, Default)]
pub struct Results {
    pub profile: Profile,
    /// For each hazard that was asked for.
    pub outcomes: BTreeMap<(Hazard, Scope), Outcome>,
    /// If there is one, why nothing was played.
    pub refusal: Option<Refusal>,
    /// The lines of the undisturbed run that tell most, after a refusal.
    pub output: Vec<String>,
    /// The code of an error that a server has answered in a failed undisturbed run, and its cause if that is known.
    pub error_reply: Option<(String, Option<LockFailure>)>,
    /// What has happened in that run.
    pub failed_run: Option<FailedRun>,
    /// Whether runs took turns, because two at a time disturbed each other.
    pub runs_collide: bool,
    /// What the servers have pretended to be.
    pub posed_as: Option<Deployment>,
    /// Whether the servers have confirmed a `WAIT`, although they have no replicas.
    pub has_waited_for_replicas: bool,
    /// The table of faults, row by row.
    pub table: Vec<(Cell, CellResult)>,
    /// A run of each experiment that has hit.
    pub observed: Vec<(Experiment, Observed)>,
    /// How many experiments have no run because the machine stalled in each try.
    pub spoilt_experiments: usize,
    /// With `--explore`.
    pub explored: Option<Explored>,
    /// With `--verify` or `--once`.
    pub coverage: Option<Coverage>,
    /// How often the command has run.
    pub runs: usize,
    /// The patience of the test, if that has [grown](crate::Growing).
    pub grown_patience: Option<crate::Micros>,
    /// What has kept a virtual clock at its real speed.
    pub hindrances: BTreeSet<leasehold_virtual_time::Hindrance>,
    /// The time limit of its runs.
    pub timeout: crate::Micros,
    /// Whether the user has ended the test.
    pub is_interrupted: bool,
}

impl Results {
    /// The lock that a finding is about. The user's checks concern the whole program.
    pub fn lock_of(&self, hazard: Hazard, finding: &Finding) -> Option<&Lock> {
        self.profile.locks.get(finding.lock).filter(|_| !hazard.is_users_check())
    }

    /// The patience that the replay of a finding needs, if that is more than in real time.
    pub fn patience_for(&self, finding: &Finding) -> Option<Micros> {
        let took = finding.timeline.moments.last().map_or(0, |moment| moment.at);
        let watch = finding.play.as_ref().and_then(|play| play.long_watch());
        watch.filter(|_| took > self.profile.patience).or(self.grown_patience)
    }

    /// Keeps the outcome that says most about a hazard.
    pub(crate) fn add(&mut self, outcomes: impl IntoIterator<Item = (Hazard, Outcome)>) {
        outcomes.into_iter().for_each(|(hazard, outcome)| self.keep(hazard, outcome, false));
    }

    /// Like [`add`](Self::add), for the outcomes of one lock, which they name if there are several.
    pub(crate) fn add_for(
        &mut self,
        lock: usize,
        outcomes: impl IntoIterator<Item = (Hazard, Outcome)>,
    ) {
        let has_several = self.profile.locks.iter().filter(|lock| lock.is_chosen).count() > 1;
        for (hazard, mut outcome) in outcomes {
            let lock = &self.profile.locks[lock];
            if has_several
                && !outcome.reason.is_empty()
                && outcome.verdict != Verdict::NotApplicable
            {
                outcome.reason = format!("{}: {}", lock.name(), outcome.reason);
            }
            let is_allowed = lock.allows(hazard) && outcome.verdict < Verdict::Clean;
            self.keep(hazard, outcome, is_allowed);
        }
    }

    fn keep(&mut self, hazard: Hazard, outcome: Outcome, is_allowed: bool) {
        let is_allowed = outcome.finding.as_ref().map_or(is_allowed, |found| found.is_allowed);
        let key = (hazard, if is_allowed { Scope::AllowedLocks } else { Scope::Program });
        let joined = match self.outcomes.remove(&key) {
            Some(known) => known.join(outcome),
            None => outcome,
        };
        self.outcomes.insert(key, joined);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubt_is_shown_beside_the_gap_of_another_lock_which_stays_required() {
        let doubt = Outcome { is_out_of_reach: true, ..Outcome::doubt("doubt", "") };
        let gap = Outcome::not_checked("gap", "");
        for joined in [doubt.clone().join(gap.clone()), gap.join(doubt)] {
            assert_eq!(
                (&*joined.reason, joined.is_in_doubt, joined.is_out_of_reach),
                ("doubt", true, false)
            );
        }
    }
}

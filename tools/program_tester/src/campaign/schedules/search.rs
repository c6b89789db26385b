//! The state of the search: what it has seen and what it has left out, and the verdict that follows from that.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_failures::counted;
use leasehold_history::Severity;

use super::branches::BranchHolds;
use super::execution::Execution;
use super::instances::Turns;
use super::stages::{Claim, Pass};
use crate::campaign::Campaign;
use crate::campaign::runner::Progress;
use crate::campaign::tally::interrupted;
use crate::log::Entry;
use crate::oracles::void::Void;
use crate::profile::Profile;
use crate::results::{Coverage, Outcome, Refusal, Verdict};
use crate::{Disturbance, Hazard, Schedule};

/// What has happened, and what the user can do about it.
pub(super) type ReasonAndHint = (String, &'static str);

/// The most holds in one stage. Further ones are left out, and the result says so. A service gets fewer, since each run
/// takes all of `--for`.
const MOST_HOLDS: usize = 200;
const MOST_HOLDS_OF_SERVICE: usize = 40;

pub(super) struct Search<'a> {
    pub(super) campaign: &'a Campaign<'a>,
    pub(super) profile: Profile,
    /// The hazards that were seen, even if only once.
    pub(super) seen: BTreeMap<Hazard, Outcome>,
    pub(super) coverage: Coverage,
    /// Why each schedule was left out. If any was, a check that has not failed is "not checked".
    pub(super) left_out: Vec<ReasonAndHint>,
    /// Other reasons why such a check is "not checked".
    pub(super) not_checked: Vec<ReasonAndHint>,
    /// Why a check that is clean is only "Partly checked". A reason without a hazard concerns every check.
    pub(super) partly_checked: Vec<(Option<Hazard>, ReasonAndHint)>,
    /// The indices of the locks that have denied a copy.
    pub(super) contended: BTreeSet<usize>,
    /// Whether to try first with followers that start during the hold, because that way was the last to save a void
    /// run.
    pub(super) prefers_late_start: bool,
    /// Whether a hold has been too long for the program.
    pub(super) has_shortened: bool,
    /// Whether a copy has a thread that is always busy. No hold can then last until all copies wait.
    pub(super) never_rests: bool,
    /// For each baseline, the runs that it comes from.
    pub(super) solo_runs: [Vec<Vec<Entry>>; 2],
    /// The kinds of requests that the idle server has sent in a long time, once it has been watched for that long.
    pub(super) timer_requests: Option<BTreeSet<String>>,
    /// The schedules whose runs have counted.
    pub(super) played: Vec<Schedule>,
    pub(super) branches: BranchHolds,
    /// For each leader: how the serial run on one instance went.
    pub(super) serial_runs: BTreeMap<usize, Turns>,
    /// Whether the next schedules give each copy an instance of its own.
    pub(super) has_own_instances: bool,
    /// Whether that works, or else why not, once it has been tried.
    pub(super) scaling_out: Option<Result<(), ReasonAndHint>>,
    /// What the holds have shown on several instances, once they were played there.
    pub(super) pass_on_several: Option<Pass>,
    pub(super) claims: BTreeSet<Claim>,
    /// The locks, each with a leader, whose waiters need not be held again until they give up.
    pub(super) outlasted: BTreeSet<(usize, usize)>,
}

impl<'a> Search<'a> {
    pub(super) fn new(campaign: &'a Campaign<'a>, profile: Profile) -> Self {
        let disturbed = Disturbance::ALL.iter().map(|disturbance| (*disturbance, 0)).collect();
        Search {
            campaign,
            profile,
            seen: BTreeMap::new(),
            coverage: Coverage { disturbed, ..Coverage::default() },
            left_out: Vec::new(),
            not_checked: Vec::new(),
            partly_checked: Vec::new(),
            contended: BTreeSet::new(),
            prefers_late_start: false,
            has_shortened: false,
            never_rests: false,
            solo_runs: Default::default(),
            timer_requests: None,
            played: Vec::new(),
            branches: BranchHolds::default(),
            serial_runs: BTreeMap::new(),
            has_own_instances: false,
            scaling_out: None,
            pass_on_several: None,
            claims: BTreeSet::new(),
            outlasted: BTreeSet::new(),
        }
    }

    pub(super) fn show(&self, progress: Progress<'_>) {
        self.campaign.runner.player.show(progress);
    }

    /// Whether equivalent holds are skipped. They are, except when the reduction itself is tested.
    pub(super) fn reduces(&self) -> bool {
        !self.campaign.options.plays_all_holds
    }

    /// The most holds in one stage of the search. A service gets fewer, since each run takes all of `--for`.
    pub(super) fn most_holds(&self) -> usize {
        if self.profile.is_service() { MOST_HOLDS_OF_SERVICE } else { MOST_HOLDS }
    }

    /// Records that a schedule is not played because there are too many. The checks can then no longer be clean.
    pub(super) fn leave_out(&mut self, schedule: &Schedule) {
        let reason = format!("there are more than {} holds ({schedule})", self.most_holds());
        self.left_out.push((reason, "test a smaller part of the program"));
    }

    /// Plays a further part of the search. What that leaves out makes a pass "Partly checked", but does not fail
    /// `--require`, which asks only for the holds of the usual requests on one instance.
    pub(super) fn as_extension<T>(&mut self, play: impl FnOnce(&mut Self) -> T) -> T {
        let (left_out, not_checked) = (self.left_out.len(), self.not_checked.len());
        let result = play(self);
        let left_out = self.left_out.drain(left_out..);
        let left_out =
            left_out.map(|(why, hint)| (format!("a schedule was left out because {why}"), hint));
        self.partly_checked
            .extend(left_out.chain(self.not_checked.drain(not_checked..)).map(|it| (None, it)));
        result
    }

    /// Whether a hazard is confirmed: it was seen twice with the same schedule. A check that has only earned a warning on
    /// several instances is still open on one, where its failure would be an error.
    pub(super) fn is_found(&self, hazard: Hazard) -> bool {
        let found = self.seen.get(&hazard).filter(|outcome| outcome.verdict == Verdict::Found);
        found
            .is_some_and(|outcome| self.has_own_instances || !self.is_only_warning(hazard, outcome))
    }

    /// The outcome of each hazard that was seen.
    pub(super) fn findings(&self) -> impl Iterator<Item = (Hazard, Outcome)> {
        self.seen
            .iter()
            .map(|(hazard, it)| (*hazard, self.with_instances_named(*hazard, it.clone())))
    }

    /// Whether to play no more schedules: the test was stopped, or each of the user's checks has a confirmed failure. A
    /// deadlock ends the search too, since each further schedule might hang for all of `--patience`.
    pub(super) fn is_over(&self) -> bool {
        self.campaign.runner.is_stopped()
            || self.is_found(Hazard::LockOrderDeadlock)
            || self.profile.harness.hazards().into_iter().all(|hazard| self.is_found(hazard))
    }

    /// Repeats the schedule of an execution with a new finding, for up to so many `rounds`, since a failure is reported
    /// only if it recurs. Records the result, and tells the user at once if the finding is confirmed.
    pub(super) fn confirm(&mut self, execution: &mut Execution, rounds: usize) {
        let is_open = |hazard| !self.is_found(hazard);
        self.campaign.confirm(&self.profile, &mut execution.tally, rounds, is_open);
        for (hazard, outcome) in execution.tally.findings() {
            if self.is_found(hazard) || self.recurs_on_one_instance(hazard, &outcome) {
                continue;
            }
            let named = self.with_instances_named(hazard, outcome.clone());
            match (named.verdict, &named.finding) {
                (Verdict::Found, Some(finding)) => self.campaign.announce(hazard, finding),
                // What would pass as a warning must not fail the test as inconclusive.
                (_, Some(finding)) if finding.severity == Severity::Warning => {
                    self.partly_checked.push((None, (named.reason, "run the test again")));
                    continue;
                }
                _ => {}
            }
            // Verdicts are ordered from the worst to the best.
            if self.seen.get(&hazard).is_none_or(|known| outcome.verdict <= known.verdict) {
                self.seen.insert(hazard, outcome);
            }
        }
    }

    /// Completes one schedule of a stage: accounts for it if it is void, repeats it once if it has a finding, and shows
    /// the progress. The entries of its log are dropped, since a stage keeps up to 200 executions.
    pub(super) fn finish_task(&mut self, mut execution: Execution) -> Execution {
        self.account_for_void(&execution);
        self.confirm(&mut execution, 2);
        self.show(Progress::Done);
        execution.log.entries = Vec::new();
        execution
    }

    /// Decides whether a run that does not count keeps the checks from being clean. It does, except in two cases, which
    /// count as unreached. The hold was not reached or a follower has failed, but its message comes only in some runs,
    /// as the later ticks of a timer do. Or a follower has failed at the start although an earlier hold has counted.
    /// Such a follower may just have found the work done.
    pub(super) fn account_for_void(&mut self, execution: &Execution) {
        let has_played_hold = !self.coverage.servers.is_empty();
        match execution.void {
            Some(Void::NotReached | Void::FollowerFailed) if !execution.is_in_every_run => {
                self.coverage.add_unreached(&execution.schedule)
            }
            Some(Void::FollowerFailed) if has_played_hold => {
                self.coverage.add_unreached(&execution.schedule)
            }
            Some(void) => {
                let failures =
                    execution.failures.iter().map(|(_, it)| format!("; in that run, {it}"));
                let said: String =
                    failures.chain(execution.hang.iter().map(|it| format!("; {it}"))).collect();
                let reason = format!("{} ({}){said}", void.reason(), execution.schedule);
                self.left_out.push((reason, void.hint()));
                // The search goes on, since it may still find a race. But the user need not wait for its end to learn the remedy.
                if matches!(void, Void::Timeout | Void::Lease) {
                    self.show(Progress::LeftOut(void.reason(), void.hint()));
                }
            }
            None => {}
        }
    }

    /// Whether a check would be clean if the search ended now.
    pub(super) fn is_clean(&self, hazard: Hazard) -> bool {
        self.outcome(hazard).is_ok_and(|outcome| outcome.verdict == Verdict::Clean)
    }

    /// The verdict on one of the user's checks. A failure that was seen always stands. A pass needs evidence: the test
    /// is refused if no hold has counted and nothing was seen, and the check is "not checked" if a part of the search
    /// is missing. Lesser reservations, such as a shortened hold, leave it clean but "Partly checked".
    pub(super) fn outcome(&self, hazard: Hazard) -> Result<Outcome, Refusal> {
        if let Some((_, outcome)) = self.findings().find(|(seen, _)| *seen == hazard) {
            return Ok(outcome);
        } else if self.campaign.runner.is_stopped() {
            return Ok(interrupted());
        } else if self.coverage.servers.is_empty() && self.seen.is_empty() {
            let none = ("no hold was reached".to_owned(), Void::NotReached.hint());
            let (reason, hint) = self.left_out.first().cloned().unwrap_or(none);
            return Err(Refusal::NoSchedule(reason, hint));
        }
        let partly = self.partly_checked.iter().find(|(of, _)| of.is_none_or(|of| of == hazard));
        Ok(if let Some((reason, hint)) = self.not_checked.first() {
            Outcome::not_checked(reason, hint)
        } else if let Some((first, hint)) = self.left_out.first() {
            let count = counted(self.left_out.len(), "schedule");
            Outcome::not_checked(format!("{count} left out, the first because {first}"), hint)
        } else if let Some((_, (reason, hint))) = partly {
            Outcome { verdict: Verdict::Clean, ..Outcome::doubt(reason, hint) }
        } else {
            Outcome::clean()
        })
    }
}

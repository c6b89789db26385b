//! What the user is told while a test goes on: the time left, and each finding that has recurred.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use leasehold_history::Severity;

use super::rivals::rests_on_rival;
use super::runner::{Player, Progress, locked};
use super::scenarios::{Scenario, agenda};
use super::tally::Tally;
use super::{Campaign, Task};
use crate::allowance::is_allowed;
use crate::log::Micros;
use crate::profile::Exclusion;
use crate::verdict::{Outcome, Results, Scope, Verdict};
use crate::{Fault, Finding, Hazard, Profile};

impl<P: Player> Campaign<'_, P> {
    /// Tells the user of a finding that has recurred. With `--fail-fast`, an error ends the test.
    pub(super) fn announce(&self, hazard: Hazard, finding: &Finding) {
        let outcome = Outcome::seen(finding.clone(), 2, 2);
        let ends = self.options.fails_fast && self.is_error((hazard, Scope::Program), &outcome);
        let is_result_near = ends || matches!(self.options.task, Task::Replay(_));
        let story = Some(finding).filter(|_| hazard.is_users_check() && !is_result_near);
        self.runner.player.show(Progress::Found(hazard, story));
        if ends {
            self.runner.stop();
        }
    }

    pub(super) fn has_failed_fast(&self, results: &Results) -> bool {
        self.options.fails_fast
            && self.runner.is_stopped()
            && results.outcomes.iter().any(|(key, outcome)| self.is_error(*key, outcome))
    }

    fn is_error(&self, key: (Hazard, Scope), outcome: &Outcome) -> bool {
        let is_bad = |it: &Finding| it.severity == Severity::Error && !it.is_allowed;
        outcome.verdict == Verdict::Found
            && outcome.finding.as_deref().is_some_and(is_bad)
            && !is_allowed(&self.options.allowed, key, outcome)
    }

    /// Roughly how long the faults will take: the longest run and its repetition, or all runs in their turns.
    pub(super) fn time_to_play(&self, profile: &Profile) -> Micros {
        let longest_ttl = self.longest_ttl(profile);
        let (mut longest, mut sum, mut starts) = (0, 0, 0);
        for (index, lock) in profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen) {
            let ttl = lock.ttl.filter(|ttl| *ttl <= longest_ttl).unwrap_or(0);
            let run = lock.lead + ttl.max(lock.longest(|lease| lease.length));
            let scenarios = agenda(profile, index, longest_ttl).scenarios;
            let runs: Micros = scenarios.iter().map(|it| it.plans[0].others as Micros + 1).sum();
            longest = longest.max(run);
            sum += runs * run;
            starts += runs * profile.lead;
        }
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as Micros;
        match self.options.task {
            Task::Replay(_) => longest,
            _ if self.runner.is_serial() => sum + 3 * profile.patience,
            Task::Scenarios | Task::Explore(_) => {
                starts / cores
                    + (2 * longest).max(profile.patience).max(sum / self.options.jobs as Micros)
            }
        }
    }
}

/// Announces each hazard once, as soon as nothing can take it back.
pub(super) struct News<'a, P: Player> {
    campaign: &'a Campaign<'a, P>,
    profile: &'a Profile,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    told: BTreeSet<Hazard>,
    /// The locks whose imitated rival is known to keep the program out.
    real_rivals: BTreeSet<usize>,
    /// Whether a pause has shown that no successor will overrule findings of late work.
    is_unfenced: bool,
    /// Each with its lock, if it rests on a rival.
    found: BTreeMap<(Hazard, Option<usize>), Finding>,
}

impl<'a, P: Player> News<'a, P> {
    pub(super) fn new(campaign: &'a Campaign<'a, P>, profile: &'a Profile) -> Self {
        News { campaign, profile, state: Mutex::default() }
    }

    /// A scenario has ended, or the undisturbed runs have.
    pub(super) fn tell(&self, scenario: Option<&Scenario>, tally: &Tally) {
        let State { told, real_rivals, is_unfenced, found } = &mut *locked(&self.state);
        *is_unfenced |= scenario.filter(|it| it.plans[0].has(Fault::Pause)).is_some_and(|it| {
            let is_seen = tally.seen.contains_key(&Hazard::WorksAfterPause);
            is_seen == (it.plans[0].others > 0)
                || self.profile.locks[it.lock].exclusion != Exclusion::Excluded
        });
        let denied = scenario
            .filter(|it| it.aims_at(Hazard::RetriesWithoutPause) && !tally.has_passed_rival);
        real_rivals.extend(denied.map(|scenario| scenario.lock));
        for (hazard, (finding, count)) in &tally.seen {
            if *count > 1 && self.profile.locks[finding.lock].is_confirmed() {
                let rival = rests_on_rival(&finding.plan, *hazard).then_some(finding.lock);
                found.insert((*hazard, rival), finding.clone());
            }
        }
        for ((hazard, rival), finding) in &*found {
            let stands = *is_unfenced || !Hazard::WORK_AFTER_LOSS.contains(hazard);
            if stands
                && rival.is_none_or(|lock| real_rivals.contains(&lock))
                && told.insert(*hazard)
            {
                self.campaign.announce(*hazard, finding);
            }
        }
    }
}

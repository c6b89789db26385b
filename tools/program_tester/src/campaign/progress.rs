//! What the user is told while a test goes on: the time left, and each finding that has recurred.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use leasehold_history::Severity;

use super::rivals::{may_be_fenced, rests_on_rival};
use super::runner::{Progress, locked};
use super::scenarios::{Scenario, agenda};
use super::tally::Tally;
use super::{Campaign, Task};
use crate::Form;
use crate::log::Micros;
use crate::profile::Exclusion;
use crate::results::allowance::is_allowed;
use crate::results::{Outcome, Results, Scope, Verdict};
use crate::{Fault, Finding, Hazard, Profile};

impl Campaign<'_> {
    /// Tells the user at once of a finding that has recurred. With `--fail-fast`, an error also ends the test.
    pub(super) fn announce(&self, hazard: Hazard, finding: &Finding) {
        let outcome = Outcome::seen(finding.clone(), 2, 2);
        let ends_test =
            self.options.fails_fast && self.is_error((hazard, Scope::Program), &outcome);
        self.runner.player.show(Progress::Found(hazard));
        if ends_test {
            self.runner.stop();
        }
    }

    /// Whether `--fail-fast` has stopped the test. The user's Ctrl-C stops the runner in the same way, so the results
    /// must also have an error.
    pub(super) fn has_failed_fast(&self, results: &Results) -> bool {
        self.options.fails_fast
            && self.runner.is_stopped()
            && results.outcomes.iter().any(|(key, outcome)| self.is_error(*key, outcome))
    }

    /// Whether an outcome fails the test: the hazard was found, it is an error and no warning, and the user has not
    /// allowed it.
    fn is_error(&self, key: (Hazard, Scope), outcome: &Outcome) -> bool {
        let is_bad = |it: &Finding| it.severity == Severity::Error && !it.is_allowed;
        outcome.verdict == Verdict::Found
            && outcome.finding.as_deref().is_some_and(is_bad)
            && !is_allowed(&self.options.allowed, key, outcome)
    }

    /// Estimates how long the faults will take, for the display of the time left. A run takes the program's start-up,
    /// and then its job or a TTL. Runs that take turns add up. Parallel runs share the cores for their start-ups, and
    /// then take as long as the slowest: the longest run with its repetition, a wait for `--patience`, or all runs
    /// divided by `--jobs`.
    pub(super) fn time_to_play(&self, profile: &Profile) -> Micros {
        let longest_ttl = self.longest_ttl(profile);
        let mut longest_run = 0;
        let mut all_runs = 0;
        let mut all_starts = 0;
        for (index, lock) in profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen) {
            let ttl = lock.ttl.filter(|ttl| *ttl <= longest_ttl).unwrap_or(0);
            let run = lock.lead + ttl.max(lock.longest(|lease| lease.length));
            let scenarios = agenda(profile, index, longest_ttl).scenarios;
            let copies: Micros = scenarios.iter().map(|it| it.plans[0].others as Micros + 1).sum();
            longest_run = longest_run.max(run);
            all_runs += copies * run;
            all_starts += copies * profile.lead;
        }
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as Micros;
        match self.options.task {
            Task::Replay(_) => longest_run,
            // Without steps of work, no fault waits for the program to give up.
            _ if self.runner.is_serial() && profile.ignores_work => all_runs,
            _ if self.runner.is_serial() => all_runs + 3 * profile.patience,
            Task::Scenarios | Task::Explore(_) => {
                let per_job = all_runs / self.options.jobs as Micros;
                all_starts / cores + (2 * longest_run).max(profile.patience).max(per_job)
            }
        }
    }
}

/// Announces each hazard once, as soon as its finding is expected to stand.
pub(super) struct News<'a> {
    campaign: &'a Campaign<'a>,
    profile: &'a Profile,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The hazards that have been announced.
    announced: BTreeSet<Hazard>,
    /// The locks whose imitated rival is known to keep the program out.
    real_rivals: BTreeSet<usize>,
    /// The locks at which a pause has shown that no real successor stops a late holder, as it would with fencing tokens.
    unfenced: BTreeSet<usize>,
    /// The findings that have recurred, by their hazard, their lock, and whether they rest on an imitated rival.
    found: BTreeMap<(Hazard, usize, bool), Finding>,
}

impl<'a> News<'a> {
    pub(super) fn new(campaign: &'a Campaign<'a>, profile: &'a Profile) -> Self {
        News { campaign, profile, state: Mutex::default() }
    }

    /// Takes in the runs of a scenario that has ended, or with `None` the undisturbed runs, and announces the findings
    /// that have recurred at a confirmed lock. Work after a lost lease must wait until a pause at that lock has ruled
    /// out fencing. A finding against an imitated rival must wait until that rival is known to keep the program out.
    pub(super) fn tell(&self, scenario: Option<&Scenario>, tally: &Tally) {
        let State { announced, real_rivals, unfenced, found } = &mut *locked(&self.state);
        if let Some(scenario) = scenario.filter(|it| !it.tests_recovery()) {
            unfenced.extend(self.rules_out_fencing(scenario, tally).then_some(scenario.lock));
            // The scenario for this hazard is the one in which a rival has the lock from the start.
            if scenario.aims_at(Hazard::RetriesWithoutPause) && !tally.has_passed_rival {
                real_rivals.insert(scenario.lock);
            }
        }
        for (hazard, (finding, count)) in &tally.seen {
            let is_news = !matches!(finding.form, Form::Common | Form::WithinLease);
            if *count > 1 && is_news && self.profile.locks[finding.lock].is_confirmed() {
                let has_rival = rests_on_rival(&finding.plan, *hazard);
                found.insert((*hazard, finding.lock, has_rival), finding.clone());
            }
        }
        for ((hazard, lock, has_rival), finding) in &*found {
            let may_be_fenced = !unfenced.contains(lock) && may_be_fenced(*hazard, finding);
            let may_be_poor_rival = *has_rival && !real_rivals.contains(lock);
            if !may_be_fenced && !may_be_poor_rival && announced.insert(*hazard) {
                self.campaign.announce(*hazard, finding);
            }
        }
    }

    /// Whether a scenario with a pause shows that findings of late work will stand. They are taken back only for a
    /// fenced program, which works late when it is paused alone, but stops beside a real successor. So the opposite
    /// result of either pause rules that out, and so does a lock that is not known to keep a second copy out.
    fn rules_out_fencing(&self, scenario: &Scenario, tally: &Tally) -> bool {
        let plan = &scenario.plans[0];
        let has_worked_late = tally.seen.contains_key(&Hazard::WorksAfterPause);
        let looks_fenced = if plan.others > 0 { !has_worked_late } else { has_worked_late };
        let can_have_successor = self.profile.locks[scenario.lock].exclusion == Exclusion::Excluded;
        plan.has(Fault::Pause) && !(looks_fenced && can_have_successor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::player::ErrorKeeper;
    use crate::profile::Source;
    use crate::simulation::Program;
    use crate::{Lock, Plan, Role, Step, Timeline};

    #[test]
    fn a_lock_without_fencing_does_not_end_the_test_at_the_late_work_under_another() {
        let program = Program::new("").with(|it| it.options.fails_fast = true);
        let player = ErrorKeeper::new(&program);
        let campaign = Campaign::new(&player, &program.options);
        let lock =
            Lock { source: Source::Named, exclusion: Exclusion::Excluded, ..Lock::default() };
        let profile = Profile { locks: vec![lock; 2], ..Profile::default() };
        let pause = Plan::alone(0, &[Step::first(Fault::Pause, Role::Work)]);
        let finding = Finding {
            play: None,
            lock: 1,
            plan: pause.clone(),
            text: String::new(),
            timeline: Timeline::default(),
            remedy: String::new(),
            severity: Severity::Error,
            is_allowed: false,
            form: Form::Usual,
        };
        let mut late = Tally::default();
        late.seen.insert(Hazard::WorksAfterPause, (finding, 2));
        let news = News::new(&campaign, &profile);
        news.tell(Some(&Scenario::optional(0, pause.clone())), &Tally::default());
        news.tell(Some(&Scenario::optional(1, pause.clone())), &late);
        assert!(!campaign.runner.is_stopped());
        news.tell(Some(&Scenario::optional(1, Plan { others: 1, ..pause })), &late);
        assert!(campaign.runner.is_stopped());
    }
}

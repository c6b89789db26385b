//! A whole test: learns the program, plays schedules and faults, and gives each hazard a verdict.

mod choice;
mod exclusion;
mod explore;
mod first_run;
mod optional;
pub(crate) mod parallel;
mod progress;
mod proof;
mod refusal;
mod renewals;
mod replay;
mod rivals;
mod runner;
mod scenarios;
mod schedules;
#[cfg(test)]
pub(crate) mod stored_runs;
mod tally;
#[cfg(test)]
mod tests;
mod together;
mod unconditional;
mod undisturbed;
mod without_work;

use crate::inference::service::longest_ttl;
use crate::inference::{Hints, with_roles};
use crate::log::{Log, Micros};
use crate::oracles::judgement::judge;
use crate::profile::Apart;
use crate::profile::play::Play;
use crate::results::{Outcome, Results, Scope, Verdict};
use crate::{Allowance, Fault, Harness, Hazard, PlanFile, Profile};
use explore::explore;
use parallel::{both, in_parallel};
use rivals::{may_be_fenced, refute_rivals, rests_on_rival, stale_rival};
use runner::Runner;
pub use runner::{Player, Progress};
use scenarios::{Scenario, agenda};
use tally::{ROUNDS, Tally, interrupted};

/// With random work, a defect may show only in some undisturbed runs.
const MORE_UNDISTURBED: usize = 4;

/// What to test, and how.
#[derive(Clone, Debug)]
pub struct Options {
    /// What to play.
    pub task: Task,
    /// Patterns of the locks to disturb. Without any, all are.
    pub keys: Vec<String>,
    /// The hazards that the user accepts.
    pub allowed: Vec<Allowance>,
    /// The command line, to tell its test runner.
    pub command: String,
    /// An expression for lines of work. Without it, work is learned.
    pub work: Option<String>,
    /// How long the program gets to give up on a lock that it cannot have, and to work without it.
    pub patience: Micros,
    /// The number of servers in each run.
    pub servers: usize,
    /// The most copies of the program at a time.
    pub jobs: usize,
    /// How long a command that never exits runs undisturbed.
    pub service_time: Option<Micros>,
    /// For each run. It also limits the TTLs that scenarios wait for.
    pub timeout: Micros,
    /// What the user has put around the command.
    pub harness: Harness,
    /// If the user has said that the client needs one.
    pub pose: Option<crate::Pose>,
    /// Whether the first error that is confirmed ends the test.
    pub fails_fast: bool,
    /// Whether equivalent holds are played too, to test the reduction.
    pub plays_all_holds: bool,
}

/// What to play after the undisturbed runs.
#[derive(Clone, Debug)]
pub enum Task {
    /// A scenario for each hazard.
    Scenarios,
    /// Those, and then all plans of up to so many faults.
    Explore(usize),
    /// Saved plans.
    Replay(Vec<PlanFile>),
}

/// Tests the program that `player` runs.
///
/// # Errors
/// The first error of `player`.
pub fn test<P: Player>(player: &P, options: &Options) -> Result<Results, P::Error> {
    let campaign = Campaign::new(player, options);
    let results = campaign.run();
    Ok(Results { runs: campaign.runner.finish()?, ..results })
}

pub(crate) struct Campaign<'a, P: Player> {
    pub(crate) runner: Runner<'a, P>,
    pub(crate) options: &'a Options,
}

impl<'a, P: Player> Campaign<'a, P> {
    fn new(player: &'a P, options: &'a Options) -> Self {
        Campaign { runner: Runner::new(player, options), options }
    }

    fn run(&self) -> Results {
        let mut results = Results::default();
        let mut logs = self.learn(&mut results);
        // The user's checks come first: they need no proven lock, and they stand if there is none.
        let contended = self.schedules(&logs, &mut results);
        self.settle_locks(&mut logs, &contended, &mut results);
        self.faults(&logs, &mut results);
        self.add_unconditional_lock(&logs, &mut results);
        self.conclude(&mut results);
        results
    }

    fn faults(&self, logs: &[Log], results: &mut Results) {
        let profile = results.profile.clone();
        let mut tally = Tally::default();
        let has_locks = profile.locks.iter().any(|lock| lock.lease_count() > 0);
        if has_locks {
            let play = Play::undisturbed(&profile);
            for log in logs {
                tally.add(&play.plan, judge(&play, &with_roles(&profile, log)));
            }
        }
        if results.refusal.is_some() || self.runner.is_stopped() {
            return results.add(tally.findings());
        }
        match &self.options.task {
            Task::Replay(files) => self.replay(files, &tally, results),
            _ if !has_locks => {}
            Task::Scenarios | Task::Explore(_) => self.scenarios(&profile, tally, results),
        }
        if let Task::Explore(depth) = self.options.task {
            explore(self, &profile, depth, results);
        }
    }

    /// Gives a verdict to each hazard that was asked for and has none. [`Conclusion`](crate::Conclusion) sums them up.
    fn conclude(&self, results: &mut Results) {
        let Options { task, allowed, harness, .. } = self.options;
        proof::withdraw_guesses(results, allowed);
        let has_failed_fast = self.has_failed_fast(results);
        results.is_interrupted = self.runner.is_stopped() && !has_failed_fast;
        let rest = if has_failed_fast {
            results.refusal = None;
            let rest = Outcome::out_of_reach("--fail-fast has ended the test");
            // What was seen once has had no chance to recur.
            let is_open = |it: &&mut Outcome| it.verdict == Verdict::Inconclusive;
            results.outcomes.values_mut().filter(is_open).for_each(|it| *it = rest.clone());
            rest
        } else if results.is_interrupted {
            results.refusal = None;
            interrupted()
        } else if results.refusal.is_none() && results.profile.locks.iter().all(|it| !it.is_chosen)
        {
            Outcome::not_checked("no key was recognised as a lock", "")
        } else {
            Outcome::not_checked("no scenario could be played", "")
        };
        let asked: Vec<(Hazard, Scope)> = if let Task::Replay(files) = task {
            files
                .iter()
                .enumerate()
                .map(|(index, file)| (file.hazard, Scope::Plan(index)))
                .collect()
        } else {
            Hazard::ALL.iter().map(|hazard| (*hazard, Scope::Program)).collect()
        };
        for &(hazard, _) in asked.iter().filter(|(hazard, _)| !harness.hazards().contains(hazard)) {
            let reason = hazard.option().map(|option| format!("{option} is not given"));
            results.add(reason.map(|reason| (hazard, Outcome::not_applicable(&reason))));
        }
        let known: Vec<Hazard> = results.outcomes.keys().map(|(hazard, _)| *hazard).collect();
        let open = asked.into_iter().filter(|(hazard, _)| !known.contains(hazard));
        results.outcomes.extend(open.map(|key| (key, rest.clone())));
        // A program that passed without this warning must not fail because it is undecided.
        if let Some(outcome) = results.outcomes.get_mut(&(Hazard::ReadBeforeLock, Scope::Program))
            && outcome.verdict == Verdict::Inconclusive
            && !results.is_interrupted
        {
            *outcome = Outcome::out_of_reach(outcome.reason.clone());
        }
    }

    pub(crate) fn hints(&self) -> Hints<'_> {
        Hints {
            keys: &self.options.keys,
            locks: None,
            command: &self.options.command,
            allowed: &self.options.allowed,
            service_time: self.options.service_time,
            work: self.options.work.as_deref(),
            patience: self.options.patience,
            servers: self.options.servers,
            has_copies: self.runner.has_copies(),
            harness: Some(&self.options.harness),
        }
    }

    pub(crate) fn longest_ttl(&self, profile: &Profile) -> Micros {
        if profile.ignores_work { 0 } else { longest_ttl(profile, self.options.timeout) }
    }

    fn scenarios(&self, profile: &Profile, mut undisturbed: Tally, results: &mut Results) {
        let chosen: Vec<usize> =
            (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen).collect();
        let mut scenarios = Vec::new();
        for &lock in &chosen {
            let agenda = agenda(profile, lock, self.longest_ttl(profile));
            results.add_for(lock, agenda.outcomes);
            scenarios.extend(agenda.scenarios);
        }
        let most_copies = if self.runner.has_copies() { self.options.jobs } else { 1 };
        for dropped in scenarios.extract_if(.., |scenario| scenario.plans[0].others >= most_copies)
        {
            let aims = dropped
                .aims
                .into_iter()
                .map(|(hazard, _)| (hazard, Outcome::without_copies(Apart::TakeTurns)));
            results.add_for(dropped.lock, aims);
        }
        scenarios.sort_by_key(|scenario| scenario.start_order(profile));
        let news = progress::News::new(self, profile);
        news.tell(None, &undisturbed);
        self.runner.player.show(Progress::Left(self.time_to_play(profile)));
        self.runner.player.show(Progress::Phase("scenarios", scenarios.len()));
        let ((), mut tallies) = both(
            || {
                if !profile.ignores_work
                    && chosen.iter().any(|lock| !profile.locks[*lock].is_steady())
                {
                    self.repeat(&Play::undisturbed(profile), MORE_UNDISTURBED, &mut undisturbed);
                }
                while undisturbed.count(None) < 2 && undisturbed.voids.len() < 2 + ROUNDS {
                    self.repeat(&Play::undisturbed(profile), 1, &mut undisturbed);
                }
                self.confirm(profile, &mut undisturbed, ROUNDS, |_| true);
            },
            || {
                in_parallel(
                    &scenarios,
                    if self.runner.is_serial() { 1 } else { self.options.jobs },
                    |scenario| {
                        let tally = self.scenario(profile, scenario);
                        news.tell(Some(scenario), &tally);
                        self.runner.player.show(Progress::Done);
                        tally
                    },
                )
            },
        );
        let refuted = refute_rivals(profile, &scenarios, &mut tallies);
        for &lock in &chosen {
            results.profile.locks[lock].may_be_fenced = may_be_fenced(lock, &scenarios, &tallies);
        }
        in_parallel(scenarios.iter().zip(&mut tallies), scenarios.len(), |(scenario, tally)| {
            if results.profile.locks[scenario.lock].may_be_fenced {
                self.overrule_rivals(profile, tally);
            }
        });
        for (scenario, tally) in scenarios.iter().zip(&mut tallies) {
            self.rule_out_failure_without_waiting(profile, scenario.lock, tally);
        }
        self.confirm_the_rest(profile, &undisturbed, &scenarios, &mut tallies);
        let outcomes = scenarios.iter().zip(&tallies).map(|(scenario, tally)| {
            self.outcomes(scenario, tally, refuted.contains(&scenario.lock))
        });
        let outcomes: Vec<_> = outcomes.collect();
        // The plan that aims at a hazard explains it best.
        for is_aimed in [true, false] {
            for (scenario, outcomes) in scenarios.iter().zip(&outcomes) {
                let own =
                    outcomes.iter().filter(|(hazard, _)| scenario.aims_at(*hazard) == is_aimed);
                results.add_for(scenario.lock, own.cloned());
            }
        }
        results.add(undisturbed.findings());
        if tallies.iter().any(|tally| tally.has_overlap)
            && let Some(outcome) = results.outcomes.get_mut(&(Hazard::TwoHolders, Scope::Program))
            && outcome.verdict == Verdict::Clean
        {
            outcome.reason =
                "two copies worked at once, but only for causes that have names of their own"
                    .into();
        }
        if undisturbed.count(None) == 0 {
            let hazards = [Hazard::ExpiresDespiteRenewals, Hazard::RenewerNeverStops];
            results.add(
                hazards.map(|hazard| {
                    (hazard, self.unseen(hazard, &Outcome::clean(), &undisturbed, 1))
                }),
            );
        }
    }

    /// What the runs of a scenario have found, and what they say about its other aims.
    fn outcomes(
        &self,
        scenario: &Scenario,
        tally: &Tally,
        is_rival_stale: bool,
    ) -> Vec<(Hazard, Outcome)> {
        let unseen = |(hazard, usual): &(Hazard, Outcome)| {
            let is_void = is_rival_stale && rests_on_rival(&scenario.plans[0], *hazard);
            (
                *hazard,
                if is_void {
                    stale_rival()
                } else {
                    self.unseen(*hazard, usual, tally, scenario.hits)
                },
            )
        };
        // An extra makes nothing clean. But if the machine has spoilt all its runs, it may have missed a hazard.
        let is_spoilt = scenario.aims.is_empty() && tally.is_spoilt();
        let is_pause = scenario.plans[0].has(Fault::Pause);
        let hazard = if is_pause { Hazard::WorksAfterPause } else { Hazard::WorksAfterExpiry };
        let missed = is_spoilt.then(|| (hazard, Outcome::clean()));
        tally.findings().chain(scenario.aims.iter().chain(&missed).map(unseen)).collect()
    }

    /// Repeats the runs that have shown a hazard beside their aims, unless it is found anyway, after as likely an
    /// event.
    fn confirm_the_rest(
        &self,
        profile: &Profile,
        undisturbed: &Tally,
        scenarios: &[Scenario],
        tallies: &mut [Tally],
    ) {
        let seen = tallies.iter().chain([undisturbed]).flat_map(|tally| &tally.seen);
        let found = seen.filter(|(_, (finding, count))| *count > 1 && !finding.is_allowed);
        let found: &Vec<_> =
            &found.map(|(hazard, (it, _))| (*hazard, it.plan.trigger().0)).collect();
        in_parallel(scenarios.iter().zip(tallies), scenarios.len(), |(scenario, tally)| {
            let (trigger, _) = scenario.plans[0].trigger();
            let is_open = move |hazard| {
                !scenario.aims_at(hazard)
                    && !found.iter().any(|(known, after)| *known == hazard && *after <= trigger)
            };
            self.confirm(profile, tally, ROUNDS, is_open);
        });
    }
}

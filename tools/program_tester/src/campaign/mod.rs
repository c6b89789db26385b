//! A whole test: learns the program, plays schedules and faults, and gives each hazard a verdict.
//!
//! Read `undisturbed` (learning), `scenarios` and `table` (which faults to play), `playing` (how often, and what they
//! prove) and `tally` (what several runs add up to), in this order. `runner` starts the runs.

mod cancellation;
mod cells;
mod choice;
mod exclusion;
mod explore;
mod first_run;
mod follow_ups;
mod incidental;
mod next_run;
mod optional;
pub(crate) mod parallel;
mod player;
mod playing;
mod progress;
mod prolonged;
mod proof;
mod recovery;
mod refusal;
mod renewals;
mod replay;
mod reply_in_time;
mod rivals;
mod rows;
mod runner;
mod scenarios;
mod schedules;
pub(crate) mod slowness;
#[cfg(test)]
pub(crate) mod stored_runs;
mod table;
mod tally;
#[cfg(test)]
mod tests;
mod together;
mod unconditional;
mod undisturbed;
mod without_work;

use std::collections::BTreeSet;

use crate::inference::service::longest_ttl;
use crate::inference::{Hints, repeated, with_roles};
use crate::log::{Log, Micros};
use crate::oracles::judgement::judge;
use crate::oracles::requirements::Program;
use crate::profile::play::Play;
use crate::results::{Outcome, Refusal, Results, Scope, Verdict};
use crate::{Allowance, Growing, Harness, Hazard, PlanFile, Profile};
pub use player::Player;
use player::{AnyPlayer, ErrorKeeper};
pub use runner::Progress;
use runner::Runner;
use strum::IntoEnumIterator;
use tally::{Tally, interrupted};

/// What to test, and how.
#[derive(Clone, Debug)]
pub struct Options {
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
    /// The most copies of the program at a time. A single run that needs more, such as a schedule, still gets them.
    pub jobs: usize,
    /// How long a command that never exits runs undisturbed.
    pub service_time: Option<Micros>,
    /// The time limit of each run, which is extended for a service. It also limits the TTLs that scenarios wait for.
    pub timeout: Micros,
    /// Whether the runs have a virtual clock, on which the load of the machine does not show.
    pub has_virtual_time: bool,
    /// The limits that grow with the program's TTL.
    pub growing: Growing,
    /// What the user has put around the command.
    pub harness: Harness,
    /// The cluster or Sentinel that the user has said the client needs.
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
    /// The scenarios, and then all plans of up to so many faults.
    Explore(usize),
    /// Saved plans.
    Replay(Vec<PlanFile>),
}

/// Tests the program that `player` runs: learns how it uses its locks, plays schedules and faults against it, and
/// returns a verdict for each hazard.
///
/// # Errors
/// The first error of `player`.
pub fn test<P: Player>(player: &P, options: &Options) -> Result<Results, P::Error> {
    test_if(player, options, &|_| true)
}

/// Like [`test()`], but plays no faults unless the program `is_suitable`, once it is learned.
///
/// # Errors
/// The first error of `player`.
pub fn test_if<P: Player>(
    player: &P,
    options: &Options,
    is_suitable: &dyn Fn(&Profile) -> bool,
) -> Result<Results, P::Error> {
    let player = ErrorKeeper::new(player);
    let results = play_campaign(&player, options, is_suitable);
    player.finish()?;
    Ok(results)
}

fn play_campaign(
    player: &dyn AnyPlayer,
    options: &Options,
    is_suitable: &dyn Fn(&Profile) -> bool,
) -> Results {
    let campaign = Campaign::new(player, options);
    let results = campaign.run(is_suitable);
    let grown_patience = Some(campaign.runner.patience()).filter(|it| *it > options.patience);
    let timeout = campaign.runner.timeout();
    let hindrances = runner::locked(&campaign.runner.hindrances).clone();
    Results { grown_patience, timeout, hindrances, runs: campaign.runner.finish(), ..results }
}

/// One test of one program, with all its runs.
pub(crate) struct Campaign<'a> {
    pub(crate) runner: Runner<'a>,
    pub(crate) options: &'a Options,
}

impl<'a> Campaign<'a> {
    fn new(player: &'a dyn AnyPlayer, options: &'a Options) -> Self {
        Campaign { runner: Runner::new(player, options), options }
    }

    /// Plays the phases of a test. Undisturbed runs come first, because all else is planned from what they show. Faults
    /// come last, because the runs before decide which keys are tested as locks.
    fn run(&self, is_suitable: &dyn Fn(&Profile) -> bool) -> Results {
        let mut results = Results::default();
        let mut logs = self.learn(&mut results);
        // The user's checks come first: they need no proven lock, and they stand if there is none.
        let contended = self.schedules(&logs, &mut results);
        let guesses = results.profile.locks.clone();
        self.settle_locks(&mut logs, &contended, &mut results);
        proof::carry_over(&guesses, &mut results);
        self.try_next_run(&logs, &mut results.profile);
        if is_suitable(&results.profile) {
            self.play_faults(&logs, &mut results);
        }
        self.add_unconditional_lock(&logs, &mut results);
        self.conclude(&mut results);
        results
    }

    /// Judges the undisturbed runs in `logs`, and then plays the faults that the task asks for. Some hazards, such as a
    /// lease that expires despite its renewals, need no fault. So the findings of the undisturbed runs are reported
    /// even if the program was refused or the test was stopped.
    fn play_faults(&self, logs: &[Log], results: &mut Results) {
        let mut profile = results.profile.clone();
        // Named work that comes without the lock usually casts doubt on `--work`. If the run fails, it may be why.
        let has_failed = matches!(results.refusal, Some(Refusal::Failed(_))) && logs.len() > 1;
        if has_failed && profile.work.problem.is_some() {
            let named = repeated(logs, self.options.work.as_deref(), &BTreeSet::new());
            profile.work = named.unwrap_or(profile.work);
        }
        let mut undisturbed = Tally::default();
        let has_locks = profile.locks.iter().any(|lock| lock.lease_count() > 0);
        if has_locks {
            let play = Play::undisturbed(&profile);
            for log in logs {
                undisturbed.add(&play.plan, judge(&play, &with_roles(&profile, log)));
            }
        }
        if results.refusal.is_some() || self.runner.is_stopped() {
            return results.add(undisturbed.findings());
        }
        match &self.options.task {
            Task::Replay(files) => self.replay(files, &undisturbed, results),
            _ if !has_locks => {}
            Task::Scenarios | Task::Explore(_) => {
                self.play_scenarios(&profile, undisturbed, results);
            }
        }
    }

    /// Completes the results: withdraws the findings at unproven locks, and gives each hazard that was asked for a
    /// verdict. A hazard that no run has decided is never clean: its outcome says why nothing was played.
    /// [`Conclusion`](crate::Conclusion) sums the verdicts up.
    fn conclude(&self, results: &mut Results) {
        proof::withdraw_guesses(results, &self.options.allowed);
        let unplayed = self.record_early_end(results).unwrap_or_else(|| nothing_to_play(results));
        self.add_missing_outcomes(&unplayed, results);
    }

    /// If `--fail-fast` or the user has ended the test early, records that, and returns the outcome of the hazards
    /// that were not played. Any refusal is dropped, since runs that were cut short are no reason to refuse a program.
    /// After `--fail-fast`, what was seen once has had no chance to recur, so it is not checked and not inconclusive.
    fn record_early_end(&self, results: &mut Results) -> Option<Outcome> {
        let has_failed_fast = self.has_failed_fast(results);
        results.is_interrupted = self.runner.is_stopped() && !has_failed_fast;
        if has_failed_fast {
            results.refusal = None;
            let unplayed = Outcome::out_of_reach("--fail-fast has ended the test");
            let is_open = |it: &&mut Outcome| it.verdict == Verdict::Inconclusive;
            results.outcomes.values_mut().filter(is_open).for_each(|it| *it = unplayed.clone());
            Some(unplayed)
        } else if results.is_interrupted {
            results.refusal = None;
            Some(interrupted())
        } else {
            None
        }
    }

    /// Gives an outcome to each hazard that was asked for and has none: to that of each saved plan in a replay, and
    /// otherwise to all. A hazard such as `verify_failed` is not applicable without its option. The others get
    /// `unplayed`.
    fn add_missing_outcomes(&self, unplayed: &Outcome, results: &mut Results) {
        let asked: Vec<(Hazard, Scope)> = if let Task::Replay(files) = &self.options.task {
            let numbered = files.iter().enumerate();
            numbered.map(|(index, file)| (file.hazard, Scope::Plan(index))).collect()
        } else {
            Hazard::iter().map(|hazard| (hazard, Scope::Program)).collect()
        };
        let users_checks = self.options.harness.hazards();
        for &(hazard, _) in asked.iter().filter(|(hazard, _)| !users_checks.contains(hazard)) {
            let reason = hazard.option().map(|option| format!("{option} is not given"));
            results.add(reason.map(|reason| (hazard, Outcome::not_applicable(&reason))));
        }
        let known: Vec<Hazard> = results.outcomes.keys().map(|(hazard, _)| *hazard).collect();
        let missing = asked.into_iter().filter(|(hazard, _)| !known.contains(hazard));
        results.outcomes.extend(missing.map(|key| (key, unplayed.clone())));
    }

    /// What the user's options tell about the program, for learning it from its undisturbed runs. No key is known to be
    /// a lock yet, so each that looks like one counts as such.
    pub(crate) fn hints(&self) -> Hints<'_> {
        Hints {
            keys: &self.options.keys,
            locks: None,
            command: &self.options.command,
            allowed: &self.options.allowed,
            service_time: self.options.service_time,
            work: self.options.work.as_deref(),
            patience: self.runner.patience(),
            long_watch: self.runner.long_watch(),
            has_virtual_time: self.options.has_virtual_time,
            servers: self.options.servers,
            has_copies: self.runner.has_copies(),
            harness: Some(&self.options.harness),
        }
    }

    /// What is known about the lock with this index, for planning its faults.
    fn program<'p>(&self, profile: &'p Profile, lock: usize) -> Program<'p> {
        Program { profile, lock: &profile.locks[lock], longest_ttl: self.longest_ttl(profile) }
    }

    /// The longest TTL whose expiry a scenario waits for, which follows from `--timeout`. If the user's checks take the
    /// place of steps of work, none is waited for, because no late work would show.
    pub(crate) fn longest_ttl(&self, profile: &Profile) -> Micros {
        if profile.ignores_work { 0 } else { longest_ttl(profile, self.runner.timeout()) }
    }
}

/// The outcome of the hazards that a test has not played although it has run to its end. If the program was refused,
/// the refusal tells the user why. Otherwise the user's own checks may have judged it without any known lock.
fn nothing_to_play(results: &Results) -> Outcome {
    if results.refusal.is_none() && results.profile.locks.iter().all(|lock| !lock.is_chosen) {
        let why = results.profile.unfollowed.first();
        Outcome::not_checked(why.map_or("no key was recognised as a lock", String::as_str), "")
    } else {
        Outcome::not_checked("no scenario could be played", "")
    }
}

//! Plays the scenarios of a test, each until enough of its runs have hit, and turns their runs into outcomes.

use super::cells::report_cells;
use super::follow_ups::follow_ups;
use super::parallel::{both, in_parallel};
use super::progress::News;
use super::recovery::without_failing_the_test;
use super::rivals::{refute_rivals, rests_on_rival, stale_rival};
use super::runner::Progress;
use super::scenarios::{Scenario, agenda};
use super::tally::{ROUNDS, Tally};
use super::{Campaign, Task};
use crate::oracles::void::Void;
use crate::profile::Apart;
use crate::profile::play::Play;
use crate::results::{CellResult, Outcome, Results, Scope, Verdict};
use crate::{Answer, Experiment, Fault, Hazard, Profile, Role, Share};

/// If jobs vary in length, a defect may show only in some undisturbed runs. This many further ones are played then.
const MORE_UNDISTURBED: usize = 4;

impl Campaign<'_> {
    /// Plays the scenarios of all locks under test, and adds their outcomes and those of the `undisturbed` runs to the
    /// results. Some findings can be judged only once all scenarios have ended, because real copies in one scenario may
    /// overrule what an imitated rival has shown in another.
    pub(super) fn play_scenarios(
        &self,
        profile: &Profile,
        mut undisturbed: Tally,
        results: &mut Results,
    ) {
        let scenarios = self.playable_scenarios(profile, results);
        let mut played = self.play_side_by_side(profile, &scenarios, &mut undisturbed);
        if let Task::Explore(depth) = self.options.task {
            results.explored = Some(self.explore(profile, depth, &mut played));
        }
        let (scenarios, mut tallies): (Vec<_>, Vec<_>) = played.into_iter().unzip();
        let stale_rivals = refute_rivals(profile, &scenarios, &mut tallies);
        self.acquit_fenced_holders(profile, &scenarios, &mut tallies, results);
        for (scenario, tally) in scenarios.iter().zip(&mut tallies) {
            self.rule_out_failure_without_waiting(profile, scenario.lock, tally);
        }
        self.confirm_incidental_findings(profile, &undisturbed, &scenarios, &mut tallies);
        self.report_scenarios(&scenarios, &tallies, &stale_rivals, results);
        self.report_undisturbed(&undisturbed, results);
        report_cells(&scenarios, &tallies, results);
    }

    /// The scenarios of all locks under test, in the order in which they should start. A hazard that needs no run gets
    /// its outcome at once. So does one whose scenario needs more copies than may run at a time, as with `--jobs 1`.
    fn playable_scenarios(&self, profile: &Profile, results: &mut Results) -> Vec<Scenario> {
        let mut scenarios = Vec::new();
        for lock in (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen) {
            let agenda = agenda(profile, lock, self.longest_ttl(profile));
            results.add_for(lock, agenda.outcomes);
            scenarios.extend(agenda.scenarios);
            results.table.extend(agenda.cells.into_iter().map(|(cell, omission)| {
                (cell, omission.map_or(CellResult::Missed, |reason| CellResult::LeftOut { reason }))
            }));
        }
        let most_copies = if self.runner.has_copies() { self.options.jobs } else { 1 };
        for dropped in scenarios.extract_if(.., |it| it.plans[0].others >= most_copies) {
            let not_checked = |(hazard, _)| (hazard, Outcome::without_copies(Apart::TakeTurns));
            results.add_for(dropped.lock, dropped.aims.into_iter().map(not_checked));
        }
        scenarios.sort_by_key(|scenario| scenario.start_order(profile));
        scenarios
    }

    /// Plays up to `--jobs` scenarios at a time, each cell with its follow-ups, and returns them with their tallies.
    /// The further undisturbed runs are played meanwhile. A test may take minutes, so the user hears of a finding as
    /// soon as its scenario has ended.
    fn play_side_by_side(
        &self,
        profile: &Profile,
        scenarios: &[Scenario],
        undisturbed: &mut Tally,
    ) -> Vec<(Scenario, Tally)> {
        let news = News::new(self, profile);
        news.tell(None, undisturbed);
        self.runner.player.show(Progress::Left(self.time_to_play(profile)));
        self.runner.player.show(Progress::Phase("scenarios", scenarios.len()));
        let play = |scenario: &Scenario| {
            let tally = self.play_scenario(profile, scenario);
            news.tell(Some(scenario), &tally);
            let mut further = follow_ups(self.program(profile, scenario.lock), scenario, &tally);
            further.retain(|it| {
                scenarios.iter().all(|known| (known.lock, &known.plans) != (it.lock, &it.plans))
            });
            let tallies =
                in_parallel(&further, further.len(), |it| self.play_scenario(profile, it));
            self.runner.player.show(Progress::Done);
            Vec::from_iter(
                [(scenario.clone(), tally)].into_iter().chain(further.into_iter().zip(tallies)),
            )
        };
        let threads = if self.runner.is_serial() { 1 } else { self.options.jobs };
        let ((), mut played) = both(
            || self.add_undisturbed_runs(profile, undisturbed),
            || in_parallel(scenarios, threads, play),
        );
        // Our own runs are the likeliest cause of stalls. So the cells that those have spoilt get another chance once the
        // rest is over, unless they are so many that the machine would be as busy again.
        let spoilt = Vec::from_iter(played.iter_mut().filter(|it| is_spoilt_cell(it)));
        if (1..threads).contains(&spoilt.len()) {
            self.runner
                .player
                .show(Progress::Phase("scenarios in which the machine stalled", spoilt.len()));
            in_parallel(spoilt, threads, |cell| *cell = play(&cell[0].0));
        }
        let mut played = Vec::from_iter(played.into_iter().flatten());
        self.confirm_slowness(profile, &mut played);
        played
    }

    /// Plays further runs without faults, for the hazards that show in those. If jobs vary in length, only a long one
    /// may outlast its lease, so several are added. Void runs are replaced, a few times at most, until two count.
    /// Findings are confirmed.
    fn add_undisturbed_runs(&self, profile: &Profile, tally: &mut Tally) {
        let play = Play::undisturbed(profile);
        let do_jobs_vary = profile.locks.iter().any(|lock| lock.is_chosen && !lock.is_steady());
        if do_jobs_vary && !profile.ignores_work {
            self.repeat(&play, MORE_UNDISTURBED, tally);
        }
        while tally.hits() < 2 && tally.runs() < 2 + ROUNDS {
            self.repeat(&play, 1, tally);
        }
        self.confirm(profile, tally, ROUNDS, |_| true);
    }

    /// Plays one scenario, and starts it afresh in two cases in which our own timing may have left its result open: a
    /// plan has shown a finding only by luck, or a new line may or may not be a complaint about a late renewal.
    ///
    /// We hold the reply to the release while we listen for such a complaint, and for Redisson that is just about its
    /// timeout. A line about that timeout does not come after a shorter hold, but a complaint about the renewal does.
    pub(super) fn play_scenario(&self, profile: &Profile, scenario: &Scenario) -> Tally {
        let tally = self.play_until_hit(profile, scenario);
        let tally = self.confirm_with_other_plans(profile, scenario, &tally).unwrap_or(tally);
        if !tally.is_in_doubt(Hazard::RenewalAfterOwnRelease) || !tally.seen.is_empty() {
            return tally;
        }
        let with_shorter_hold = Profile { listens_briefly: true, ..profile.clone() };
        let again = self.play_until_hit(&with_shorter_hold, scenario);
        if again.hits() > 0 { again } else { tally }
    }

    /// Plays a scenario again without a plan that has shown a finding once, and has missed in all its other runs.
    /// Returns the new runs if the finding recurs in them, and they show each hazard that the old ones did.
    ///
    /// A plan can hit by luck. For example, stopping the program at its first step makes a renewal due only if the
    /// renewer has set its timer by then, and on a busy machine the signal sometimes comes late enough for that.
    fn confirm_with_other_plans(
        &self,
        profile: &Profile,
        scenario: &Scenario,
        tally: &Tally,
    ) -> Option<Tally> {
        let (hazard, (lucky, _)) = tally.seen.iter().find(|(hazard, (finding, count))| {
            *count == 1 && scenario.aims_at(**hazard) && tally.hits_of(&finding.plan) <= 1
        })?;
        let mut rest = scenario.clone();
        rest.plans.retain(|plan| *plan != lucky.plan);
        let mut again = (!rest.plans.is_empty()).then(|| self.play_until_hit(profile, &rest))?;
        again.has_passed_rival |= tally.has_passed_rival;
        let times_seen = |hazard| again.seen.get(hazard).map_or(0, |(_, count)| *count);
        let loses_nothing =
            tally.seen.iter().all(|(it, (_, count))| times_seen(it) >= *count.min(&2));
        (times_seen(hazard) > 1 && loses_nothing).then_some(again)
    }

    /// Plays a scenario for a few rounds, until enough runs have hit, and then confirms the findings that it aims at.
    /// If all runs of a round miss, as when the job ends before the renewal that was to be held, the next round tries
    /// the scenario's next plan. A run that is void only because the machine has stalled is no miss.
    fn play_until_hit(&self, profile: &Profile, scenario: &Scenario) -> Tally {
        let mut tally = Tally::default();
        let mut missed_plans = 0;
        for round in 0..ROUNDS {
            if is_finished(scenario, &tally, round, missed_plans) {
                break;
            }
            let play = scenario.play(profile, &scenario.plans[missed_plans % scenario.plans.len()]);
            // A spare run saves time if the scenario is slow, or has already been played twice in vain.
            let has_spare_run = (scenario.is_slow || round > 1) && !self.runner.is_serial();
            let missing_hits = scenario.hits.saturating_sub(tally.hits());
            let runs = missing_hits.max(1 + usize::from(has_spare_run));
            let earlier_misses = tally.misses();
            self.repeat(&play, runs, &mut tally);
            missed_plans += usize::from(tally.misses() - earlier_misses == runs);
        }
        self.confirm(profile, &mut tally, ROUNDS, |hazard| scenario.aims_at(hazard));
        tally
    }

    /// Adds the outcomes of all scenarios to the results. Of two equal outcomes the first is kept, so those of the
    /// scenarios that aim at a hazard come first: their plans explain it best. If copies have overlapped, but only as
    /// `works_after_pause` or the like, a clean `two_holders` says so.
    fn report_scenarios(
        &self,
        scenarios: &[Scenario],
        tallies: &[Tally],
        stale_rivals: &[usize],
        results: &mut Results,
    ) {
        let outcomes = scenarios.iter().zip(tallies).map(|(scenario, tally)| {
            self.outcomes_of(scenario, tally, stale_rivals.contains(&scenario.lock))
        });
        let outcomes: Vec<_> = outcomes.collect();
        for is_aimed in [true, false] {
            for (scenario, outcomes) in scenarios.iter().zip(&outcomes) {
                let own =
                    outcomes.iter().filter(|(hazard, _)| scenario.aims_at(*hazard) == is_aimed);
                results.add_for(scenario.lock, own.cloned());
            }
        }
        if tallies.iter().any(|tally| tally.has_overlap)
            && let Some(outcome) = results.outcomes.get_mut(&(Hazard::TwoHolders, Scope::Program))
            && outcome.verdict == Verdict::Clean
        {
            outcome.reason =
                "two copies worked at once, but only for causes that have names of their own"
                    .into();
        }
    }

    /// Adds the findings of the undisturbed runs to the results. Two hazards have no scenario, and were called clean in
    /// advance because these runs would show them. If none of the runs counts, that has no evidence and is taken back.
    fn report_undisturbed(&self, undisturbed: &Tally, results: &mut Results) {
        results.add(undisturbed.findings());
        if undisturbed.hits() == 0 {
            let unseen = |hazard| {
                (hazard, self.outcome_if_unseen(hazard, &Outcome::clean(), undisturbed, 1))
            };
            results.add([Hazard::ExpiresDespiteRenewals, Hazard::RenewerNeverStops].map(unseen));
        }
    }

    /// The findings of one scenario, followed by the outcome that each of its aims has without a finding. The results
    /// keep the worse of the two. If the lock's imitated rival has not kept the program out (`is_rival_stale`), the
    /// aims that need a rival are not checked.
    fn outcomes_of(
        &self,
        scenario: &Scenario,
        tally: &Tally,
        is_rival_stale: bool,
    ) -> Vec<(Hazard, Outcome)> {
        let unseen = |(hazard, if_hit): &(Hazard, Outcome)| {
            if is_rival_stale && rests_on_rival(&scenario.plans[0], *hazard) {
                return (*hazard, stale_rival());
            }
            (*hazard, self.outcome_if_unseen(*hazard, if_hit, tally, scenario.hits))
        };
        let missed = hazard_hidden_by_stalls(scenario, tally).map(|it| (it, Outcome::clean()));
        let outcomes = tally.findings().chain(scenario.aims.iter().chain(&missed).map(unseen));
        let soften = |(hazard, outcome): (Hazard, Outcome)| {
            let is_incidental =
                scenario.cell.is_some() && !scenario.aims_at(hazard) && outcome.finding.is_some();
            let is_minor =
                scenario.tests_recovery() || hazard == Hazard::NeverRecovers || is_incidental;
            (
                hazard,
                if is_minor && !self.runner.is_stopped() {
                    without_failing_the_test(outcome)
                } else {
                    outcome
                },
            )
        };
        outcomes.map(soften).chain(missed_slow_reply(scenario, tally)).collect()
    }
}

/// Whether a cell and its follow-ups have shown nothing, and the machine has spoilt all runs of one of them.
fn is_spoilt_cell(played: &[(Scenario, Tally)]) -> bool {
    let has_shown_nothing =
        played.iter().all(|(scenario, tally)| scenario.cell.is_some() && tally.seen.is_empty());
    has_shown_nothing && played.iter().any(|(_, tally)| tally.is_spoilt())
}

/// Whether a scenario needs no further round. That is so once enough runs have hit. A run whose work has stopped with
/// the lock's connection counts towards those, since another would only do the same. Some scenarios end sooner:
///
/// - One with a schedule ends at its first finding, or after two rounds.
/// - An optional one cannot make a hazard clean, so each of its plans is played once, unless the machine spoils the run.
/// - Any other ends if it has shown all its aims, or if each plan has missed for a reason that lies in the program.
fn is_finished(scenario: &Scenario, tally: &Tally, round: usize, missed_plans: usize) -> bool {
    let has_enough_runs = tally.hits() + tally.void_runs(Void::BlockedWork) >= scenario.hits;
    let ends_sooner = if scenario.plans[0].schedule.is_some() {
        round > 1 || !tally.seen.is_empty()
    } else if scenario.aims.is_empty() {
        !tally.is_spoilt() && (missed_plans == 0 || missed_plans >= scenario.plans.len())
    } else {
        let has_shown_all = scenario.aims.iter().all(|(aim, _)| tally.has_shown(*aim));
        let has_tried_all = missed_plans >= scenario.plans.len();
        has_shown_all || has_tried_all && tally.misses_because_of_program()
    };
    has_enough_runs || ends_sooner
}

/// The hazard that an optional scenario may have missed, if the machine has spoilt all its runs. Such a scenario has no
/// aims, so without this a faulty job could pass just because the machine was busy. Most plans look for work without a
/// lease, which is `works_after_expiry` unless their faults give it another name.
fn hazard_hidden_by_stalls(scenario: &Scenario, tally: &Tally) -> Option<Hazard> {
    let hazard = match &scenario.plans[0] {
        plan if plan.schedule.is_some() || plan.delays_release() => Hazard::TwoHolders,
        plan if plan.has(Fault::LongHold) => Hazard::RenewalAfterOwnRelease,
        plan if plan.has(Fault::Pause) => Hazard::WorksAfterPause,
        _ => Hazard::WorksAfterExpiry,
    };
    let is_optional = !scenario.tests_recovery()
        && scenario.aims.iter().all(|(aim, _)| *aim == Hazard::NeverRecovers);
    (is_optional && tally.is_spoilt()).then_some(hazard)
}

/// Leaves `works_after_expiry` unchecked if the program has accepted no slow reply to its first grant or renewal. No other
/// cell shows a lease that counts from the reply.
fn missed_slow_reply(scenario: &Scenario, tally: &Tally) -> Option<(Hazard, Outcome)> {
    let is_slow = matches!(
        scenario.experiment,
        Some(Experiment::Cell(Role::Acquire | Role::Renew, Answer::Slow, Share::All))
    );
    let outcome = Outcome::out_of_reach("no slow reply has reached the program in time");
    (is_slow && tally.hits() == 0 && tally.misses() > 0)
        .then_some((Hazard::WorksAfterExpiry, outcome))
}

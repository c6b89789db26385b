//! Plays saved plans, up to `--jobs` at a time.

use wildmatch::WildMatch;

use super::Campaign;
use super::parallel::{both, in_parallel};
use super::rivals::{rests_on_rival, stale_rival};
use super::runner::Progress;
use super::scenarios::{Scenario, agenda};
use super::tally::{ROUNDS, Tally};
use crate::log::Events;
use crate::profile::play::Play;
use crate::profile::{Exclusion, Fencing};
use crate::results::{Outcome, Results, Scope, Verdict};
use crate::{Fault, Hazard, Log, PlanFile, Profile, Role};

impl Campaign<'_> {
    /// Plays saved plans, and gives each an outcome of its own. If short jobs hide the lock's renewals, stalls must
    /// first reveal them, which takes a TTL. The plans that need those renewals take a TTL too, so their first runs are
    /// played meanwhile, with a guess about which request renews. A run counts only if that guess was right.
    pub(super) fn replay(&self, files: &[PlanFile], undisturbed: &Tally, results: &mut Results) {
        // The plans for the user's checks have been played already, with the schedules.
        let (indices, files): (Vec<usize>, Vec<&PlanFile>) =
            files.iter().enumerate().filter(|(_, file)| !file.is_race()).unzip();
        if files.is_empty() {
            return;
        }
        let (profile, first_runs) = self.play_beside_stalls(&results.profile, &files);
        let tasks: Vec<_> = files.iter().zip(first_runs).collect();
        let outcomes = in_parallel(&tasks, self.options.jobs, |(file, runs)| {
            let play = play_of(&profile, file)?;
            let mut tally =
                if play.plan.is_plain() { undisturbed.clone() } else { Tally::default() };
            for run in runs.iter().filter(|run| has_known_renewals(&play, run)) {
                tally.add(&play.plan, self.judge_fully(&play, run));
            }
            let outcome = self.finish_replay(&play, file.hazard, tally);
            let is_clean = outcome.verdict == Verdict::Clean;
            Ok(is_clean.then(|| self.failure_of_longer_hold(&play)).flatten().unwrap_or(outcome))
        });
        for (index, (file, outcome)) in indices.into_iter().zip(files.iter().zip(outcomes)) {
            let outcome = outcome.unwrap_or_else(|not_checked| not_checked);
            results.outcomes.insert((file.hazard, Scope::Plan(index)), outcome);
        }
        results.profile = profile;
    }

    /// A wait for the renewer that has a timeout survives the brief hold of a saved plan, and is only half a fix. So this
    /// also holds the renewal for as long as a whole test does, and returns the outcome if the release then overtakes it.
    fn failure_of_longer_hold(&self, saved: &Play) -> Option<Outcome> {
        let hazard = Hazard::RenewalAfterOwnRelease;
        if !saved.plan.has(Fault::Hold) || saved.wanted != [hazard] {
            return None;
        }
        let agenda = agenda(&saved.profile, saved.lock, self.longest_ttl(&saved.profile));
        let is_long = |it: &&Scenario| it.plans[0].has(Fault::LongHold);
        let scenario = agenda.scenarios.iter().find(is_long)?;
        let mut outcomes = scenario.plans.iter().map(|plan| {
            self.finish_replay(&scenario.play(&saved.profile, plan), hazard, Tally::default())
        });
        let decided = outcomes.find(|it| it.verdict == Verdict::Clean || it.finding.is_some());
        decided.filter(|it| it.finding.is_some())
    }

    /// Plays the first runs of each saved plan, and at the same time the stalls that show whether a lock with short
    /// jobs is renewed. A stall takes a whole TTL, so it is played only if some plan depends on its answer. Returns the
    /// profile with the renewals that were found, and the runs of each plan.
    fn play_beside_stalls(
        &self,
        profile: &Profile,
        files: &[&PlanFile],
    ) -> (Profile, Vec<Vec<Log>>) {
        let plays: Vec<Option<Play>> =
            files.iter().map(|file| play_of(profile, file).ok()).collect();
        self.runner.player.show(Progress::Left(self.time_to_play(profile)));
        self.runner.player.show(Progress::Phase("plans", files.len()));
        let mut stalls = self.stalls(profile);
        stalls.retain(|stall| {
            plays.iter().flatten().any(|play| play.lock == stall.lock && self.needs_renewals(play))
        });
        both(
            || self.with_hidden_renewals(profile.clone(), &stalls, || ()),
            || {
                in_parallel(&plays, self.options.jobs, |play| {
                    let runs = play.as_ref().map(|play| self.first_runs(play));
                    self.runner.player.show(Progress::Done);
                    runs.unwrap_or_default()
                })
            },
        )
    }

    /// Whether the verdict of a saved plan may depend on renewals that short jobs hide. It may if the plan disturbs a
    /// renewal or pauses the program, which makes one due, or if its hazard could not be called clean with what is
    /// known so far.
    fn needs_renewals(&self, play: &Play) -> bool {
        let is_unchecked =
            |hazard: &Hazard| self.when_unseen(play, *hazard).verdict != Verdict::Clean;
        play.plan.steps.iter().any(|step| step.role == Role::Renew || step.fault.pauses())
            || play.wanted.iter().any(is_unchecked)
    }

    /// Plays a saved plan as often as it must hit, all at once, or only once if runs take turns. A plan without faults
    /// or copies needs no run yet, because the undisturbed runs count for it.
    fn first_runs(&self, play: &Play) -> Vec<Log> {
        let count = match self.runner.is_serial() {
            _ if play.plan.is_plain() => 0,
            true => 1,
            false => needed_hits(play),
        };
        in_parallel(&vec![(); count], count, |()| self.runner.run(Some(play)))
    }

    /// Plays a saved plan on until its hazard is seen, enough runs have hit, or the limit of runs is reached, and
    /// returns its outcome. Late work is not held against a program whose real successor stops it, as with fencing
    /// tokens.
    fn finish_replay(&self, play: &Play, hazard: Hazard, mut tally: Tally) -> Outcome {
        let needed = needed_hits(play);
        while !tally.has_shown(hazard) && tally.hits() < needed && tally.runs() < needed + ROUNDS {
            self.repeat(play, 1, &mut tally);
        }
        if hazard == Hazard::FailsAfterWaiting && tally.replayed(hazard).is_some() {
            self.rule_out_failure_without_waiting(&play.profile, play.lock, &mut tally);
            let reason = "a second copy also fails if it does not wait";
            return tally
                .replayed(hazard)
                .unwrap_or_else(|| Outcome::not_checked(reason, "fix that first"));
        }
        self.acquit_if_fenced(Fencing::Unknown, &play.profile, play.lock, &play.plan, &mut tally);
        let outcome = self.outcome_of_replay(play, hazard, &tally);
        Outcome { timeline: tally.timeline.map(Box::new), ..outcome }
    }

    /// What the runs of a saved plan say about its hazard. They say nothing if they rest on an imitated rival that,
    /// unlike a real copy, has not kept the program out. And a hazard that was not seen is not clean if the same late
    /// work now shows as `works_after_expiry`, unless the user allows that.
    fn outcome_of_replay(&self, play: &Play, hazard: Hazard, tally: &Tally) -> Outcome {
        let is_rival_stale =
            tally.has_passed_rival && play.target().exclusion == Exclusion::Excluded;
        if is_rival_stale && rests_on_rival(&play.plan, hazard) {
            return stale_rival();
        }
        let has_other_name = Hazard::WORK_AFTER_LOSS.contains(&hazard)
            && !tally.has_shown(hazard)
            && tally.seen.contains_key(&Hazard::WorksAfterExpiry)
            && !self.options.allowed.iter().any(|it| it.hazard == Hazard::WorksAfterExpiry);
        if has_other_name {
            return Outcome::doubt(
                "the plan shows works_after_expiry in its place",
                "fix that first",
            );
        }
        if let Some(outcome) = tally.replayed(hazard) {
            return outcome;
        }
        // Stalls may have left a late holder undecided, also under another name than the saved one.
        tally.undecided.values().next().cloned().unwrap_or_else(|| {
            let if_hit = self.when_unseen(play, hazard);
            self.outcome_if_unseen(hazard, &if_hit, tally, needed_hits(play))
        })
    }

    /// The outcome of a replay whose faults have hit without showing its hazard. That is clean only if a whole test
    /// could still check the hazard. A program that has stopped printing its steps, for example, must not pass as
    /// fixed.
    fn when_unseen(&self, play: &Play, hazard: Hazard) -> Outcome {
        let agenda = agenda(&play.profile, play.lock, self.longest_ttl(&play.profile));
        let aims = agenda.scenarios.into_iter().flat_map(|scenario| scenario.aims);
        let mut outcomes = agenda.outcomes.into_iter().chain(aims);
        let hidden = outcomes
            .find(|(aim, outcome)| *aim == hazard && outcome.verdict == Verdict::NotChecked);
        hidden.map_or_else(Outcome::clean, |(_, outcome)| outcome)
    }
}

/// The run for a saved plan, or else the outcome that says why it cannot be played. The plan's lock is found by its
/// pattern, or else by a wider or narrower one, as `orders:*` and `orders:7`. An empty pattern, which stands for an
/// unknown key, matches any. A plan for several copies also needs copies that can meet.
fn play_of(profile: &Profile, file: &PlanFile) -> Result<Play, Outcome> {
    let covers = |wider: &str, narrower: &str| WildMatch::new(wider).matches(narrower);
    let same = profile.locks.iter().position(|lock| lock.pattern == file.lock);
    let like = profile.locks.iter().position(|lock| {
        let is_unknown = file.lock.is_empty() || lock.pattern.is_empty();
        is_unknown || covers(&file.lock, lock.name()) || covers(lock.name(), &file.lock)
    });
    let lock =
        same.or(like).filter(|lock| profile.locks[*lock].lease_count() > 0).ok_or_else(|| {
            let reason = format!("the program has no lock {}", file.lock);
            Outcome::not_checked(reason, "change `lock` in the plan, or delete the plan")
        })?;
    if let Exclusion::Apart(reason) = profile.locks[lock].exclusion
        && file.copies > 1
    {
        return Err(Outcome::without_copies(reason));
    }
    Ok(Play {
        wanted: vec![file.hazard],
        keeps_timeline: true,
        ..Play::new(profile, lock, file.plan())
    })
}

/// How many runs of a saved plan must hit before its hazard is clean. If jobs vary in length, a single run may disturb
/// one that is too short to show it.
fn needed_hits(play: &Play) -> usize {
    if play.target().is_steady() { 1 } else { ROUNDS }
}

/// Whether a run has recognised all its renewals. If only a stall reveals a lock's renewals, the first runs of a replay
/// had to guess which requests they are. A run that guessed wrong has missed them in its faults and leases, and must
/// not count.
fn has_known_renewals(play: &Play, run: &Log) -> bool {
    let lock = play.target();
    !lock.renews_after_stall
        || run.requests().all(|(_, request)| {
            let renews = lock.usages.get(&request.signature).is_some_and(|usage| usage.renews);
            !renews || request.error.is_some() || request.role() == Some(Role::Renew)
        })
}

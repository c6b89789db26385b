//! Plays saved plans, all at the same time.

use wildmatch::WildMatch;

use super::Campaign;
use super::parallel::{both, in_parallel};
use super::rivals::{rests_on_rival, stale_rival};
use super::runner::{Player, Progress};
use super::scenarios::agenda;
use super::tally::{ROUNDS, Tally};
use crate::log::Events;
use crate::oracles::judgement::judge;
use crate::play::Play;
use crate::profile::Exclusion;
use crate::verdict::{Outcome, Results, Scope, Verdict};
use crate::{Fault, Hazard, Log, PlanFile, Profile, Role};

impl<P: Player> Campaign<'_, P> {
    pub(super) fn replay(&self, files: &[PlanFile], undisturbed: &Tally, results: &mut Results) {
        // Those of the user's checks have been played already.
        let (places, files): (Vec<usize>, Vec<&PlanFile>) =
            files.iter().enumerate().filter(|(_, file)| !file.hazard.is_users_check()).unzip();
        if files.is_empty() {
            return;
        }
        let early = &results.profile;
        let plays: Vec<Option<Play>> = files.iter().map(|file| play_of(early, file).ok()).collect();
        self.runner.player.show(Progress::Left(self.time_to_play(early)));
        self.runner.player.show(Progress::Phase("plans", files.len()));
        let mut stalls = self.stalls(early);
        stalls.retain(|stall| {
            plays.iter().flatten().any(|play| play.lock == stall.lock && self.needs_renewals(play))
        });
        // The stalls take a TTL, and so do the plans that need them. These guess meanwhile which request renews.
        let (profile, first_runs) = both(
            || self.with_hidden_renewals(early.clone(), &stalls, || ()),
            || {
                in_parallel(&plays, self.options.jobs, |play| {
                    let runs = play.as_ref().map(|play| self.first_runs(play));
                    self.runner.player.show(Progress::Done);
                    runs.unwrap_or_default()
                })
            },
        );
        let tasks: Vec<_> = files.iter().zip(first_runs).collect();
        let outcomes = in_parallel(&tasks, self.options.jobs, |(file, runs)| {
            let play = play_of(&profile, file)?;
            let mut tally =
                if play.plan.is_plain() { undisturbed.clone() } else { Tally::default() };
            for run in runs.iter().filter(|run| has_known_renewals(&play, run)) {
                tally.add(&play.plan, judge(&play, run));
            }
            Ok(self.finish(&play, file.hazard, tally))
        });
        for (index, (file, outcome)) in places.into_iter().zip(files.iter().zip(outcomes)) {
            let outcome = outcome.unwrap_or_else(|obstacle| obstacle);
            results.outcomes.insert((file.hazard, Scope::Plan(index)), outcome);
        }
        results.profile = profile;
    }

    /// Whether its verdict depends on renewals that short work hides.
    fn needs_renewals(&self, play: &Play) -> bool {
        let is_open = |hazard: &Hazard| self.when_unseen(play, *hazard).verdict != Verdict::Clean;
        play.plan.steps.iter().any(|step| step.role == Role::Renew || step.fault.pauses())
            || play.wanted.iter().any(is_open)
    }

    fn first_runs(&self, play: &Play) -> Vec<Log> {
        let count = match self.runner.is_serial() {
            _ if play.plan.is_plain() => 0,
            true => 1,
            false => needed_hits(play),
        };
        in_parallel(&vec![(); count], count, |()| self.runner.run(Some(play)))
    }

    /// Plays on until the hazard is seen, or the faults have hit.
    fn finish(&self, play: &Play, hazard: Hazard, mut tally: Tally) -> Outcome {
        let needed = needed_hits(play);
        while tally.replayed(hazard).is_none()
            && tally.count(None) < needed
            && tally.voids.len() < needed + ROUNDS
        {
            self.repeat(play, 1, &mut tally);
        }
        if hazard == Hazard::FailsAfterWaiting && tally.replayed(hazard).is_some() {
            self.rule_out_failure_without_waiting(&play.profile, play.lock, &mut tally);
            return tally.replayed(hazard).unwrap_or_else(|| {
                Outcome::not_checked(
                    "a second copy also fails if it does not wait",
                    "fix that first",
                )
            });
        }
        let mut overruled = tally.clone();
        self.overrule_rivals(&play.profile, &mut overruled);
        // After other faults, a holder may just happen to stop when its successor begins.
        if overruled.seen.len() < tally.seen.len()
            && (play.plan.has(Fault::Pause) || self.is_fenced_after_pause(play))
        {
            tally = overruled;
        }
        let is_renamed = Hazard::WORK_AFTER_LOSS.contains(&hazard)
            && tally.seen.contains_key(&Hazard::WorksAfterExpiry)
            && !self.options.allowed.iter().any(|it| it.hazard == Hazard::WorksAfterExpiry);
        let is_stale = tally.has_passed_rival && play.target().exclusion == Exclusion::Excluded;
        match tally.replayed(hazard) {
            _ if is_stale && rests_on_rival(&play.plan, hazard) => stale_rival(),
            Some(outcome) => outcome,
            None if is_renamed => {
                Outcome::doubt("the plan shows works_after_expiry in its place", "fix that first")
            }
            // A late holder may be undecided under another name than the saved one.
            None => tally.undecided.values().next().cloned().unwrap_or_else(|| {
                self.unseen(hazard, &self.when_unseen(play, hazard), &tally, needed)
            }),
        }
    }

    /// A replay is only clean if the hazard can be seen in the program as it is now.
    fn when_unseen(&self, play: &Play, hazard: Hazard) -> Outcome {
        let agenda = agenda(&play.profile, play.lock, self.longest_ttl(&play.profile));
        let aims = agenda.scenarios.into_iter().flat_map(|scenario| scenario.aims);
        let mut outcomes = agenda.outcomes.into_iter().chain(aims);
        let hidden = outcomes
            .find(|(aim, outcome)| *aim == hazard && outcome.verdict == Verdict::NotChecked);
        hidden.map_or_else(Outcome::clean, |(_, outcome)| outcome)
    }
}

/// The run for a plan, or else why there is none.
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
    Ok(Play { profile: profile.clone(), lock, plan: file.plan(), wanted: vec![file.hazard] })
}

/// With random work, one run may disturb a job that is too short.
fn needed_hits(play: &Play) -> usize {
    if play.target().is_steady() { 1 } else { ROUNDS }
}

/// Whether a run has taken for renewals what the stalls have since shown to be.
fn has_known_renewals(play: &Play, run: &Log) -> bool {
    let lock = play.target();
    !lock.renews_after_stall
        || run.requests().all(|(_, request)| {
            let renews = lock.usages.get(&request.signature).is_some_and(|usage| usage.renews);
            !renews || request.error.is_some() || request.role() == Some(Role::Renew)
        })
}

//! Plays experiments beside the scenarios. Their runs are only observed, and change no verdict.

use super::Campaign;
use super::choice::choose;
use super::parallel::{both, in_parallel};
use super::runner::{Player, locked};
use super::scenarios::agenda;
use super::tally::ROUNDS;
use crate::analysis::Run;
use crate::guesses::thresholds::ASSUMED_TTL;
use crate::log::{End, Events, Log};
use crate::oracles::stalls::has_heavy_stalls;
use crate::profile::play::Play;
use crate::{Experiment, Fault, Hazard, Observed, Plan, Profile, Results, Role, Step};

const HELD_RENEWAL: Experiment = Experiment::LastRenewal(Fault::Hold);

/// Why an experiment has no run.
enum Miss {
    /// The program did not come to the point of the fault.
    NotReached,
    /// The machine stalled after the fault.
    Spoilt,
}

impl<P: Player> Campaign<'_, P> {
    pub(super) fn play_faults_and_experiments(
        &self,
        logs: &[Log],
        experiments: &[Experiment],
        results: &mut Results,
    ) {
        let profile = results.profile.clone();
        let lock = profile.locks.iter().position(|lock| lock.is_chosen && lock.lease_count() > 0);
        let Some(lock) = lock.filter(|_| !experiments.is_empty() && results.refusal.is_none())
        else {
            return self.play_faults(logs, results);
        };
        let observe = |experiment: &Experiment| self.observe(&profile, lock, *experiment);
        let own = Vec::from_iter(experiments.iter().copied().filter(|it| *it != HELD_RENEWAL));
        let (observed, ()) =
            both(|| in_parallel(&own, own.len(), observe), || self.play_faults(logs, results));
        results.spoilt_experiments =
            observed.iter().filter(|it| matches!(it, Err(Miss::Spoilt))).count();
        results.observed = observed.into_iter().flatten().collect();
        results.observed.append(&mut locked(&self.held_renewals));
    }

    /// Keeps what a run that has hit shows about a held renewal, if it has one.
    pub(super) fn keep_held_renewal(&self, play: &Play, log: &Log) {
        if play.plan.has(Fault::Hold) && play.wanted.contains(&Hazard::RenewalAfterOwnRelease) {
            locked(&self.held_renewals).extend(Observed::new(HELD_RENEWAL, &Run::new(play, log)));
        }
    }

    /// Plays an experiment until its fault has happened, and the machine has kept up for a TTL after that.
    fn observe(
        &self,
        profile: &Profile,
        lock: usize,
        experiment: Experiment,
    ) -> Result<Observed, Miss> {
        let play = Play::new(
            profile,
            lock,
            self.plan_of(profile, lock, experiment).ok_or(Miss::NotReached)?,
        );
        // Some programs never release after a failed renewal, so another run would not help.
        let needed = if matches!(experiment, Experiment::SlowReleaseAfter(_)) {
            0
        } else {
            play.plan.steps.len() - 1
        };
        let ttl = play.target().ttl.unwrap_or(ASSUMED_TTL);
        let mut miss = Miss::NotReached;
        for log in (0..ROUNDS).map(|_| self.runner.run(Some(&play))) {
            let Some((at, _)) = log.fired(needed).filter(|_| log.end != End::Interrupted) else {
                continue;
            };
            if !has_heavy_stalls(&log, play.target(), at, at + ttl) {
                return Observed::new(experiment, &Run::new(&play, &log)).ok_or(Miss::NotReached);
            }
            miss = Miss::Spoilt;
        }
        Err(miss)
    }

    /// `None` if the program never comes to the experiment's point.
    fn plan_of(&self, profile: &Profile, lock: usize, experiment: Experiment) -> Option<Plan> {
        match experiment {
            Experiment::Fault(step) => {
                let choice = choose(
                    &profile.locks[lock],
                    |lease| step.role != Role::Renew || lease.renewals > 0,
                    |_| true,
                )?;
                Some(Plan::alone(choice.skip, &[step]))
            }
            Experiment::SlowReleaseAfter(step) => {
                let mut plan = self.plan_of(profile, lock, Experiment::Fault(step))?;
                plan.steps.push(Step::first(Fault::Delay, Role::Release));
                Some(plan)
            }
            Experiment::LastRenewal(fault) => {
                let mut scenarios =
                    agenda(profile, lock, self.longest_ttl(profile)).scenarios.into_iter();
                let mut plan = scenarios
                    .find(|it| it.aims_at(Hazard::RenewalAfterOwnRelease))?
                    .plans
                    .swap_remove(0);
                plan.steps.last_mut()?.fault = fault;
                Some(plan)
            }
        }
    }
}

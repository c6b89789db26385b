//! What the user is told while a test goes on: the time left, and each finding that has recurred.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::rivals::rests_on_rival;
use super::runner::{Player, Progress, locked};
use super::scenarios::{Scenario, agenda};
use super::tally::Tally;
use super::{Campaign, Task};
use crate::log::Micros;
use crate::profile::Exclusion;
use crate::{Fault, Hazard, Profile};

impl<P: Player> Campaign<'_, P> {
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
pub(super) struct News<'a, P> {
    player: &'a P,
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
    found: BTreeSet<(Hazard, Option<usize>)>,
}

impl<'a, P: Player> News<'a, P> {
    pub(super) fn new(player: &'a P, profile: &'a Profile) -> Self {
        News { player, profile, state: Mutex::default() }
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
                found.insert((
                    *hazard,
                    rests_on_rival(&finding.plan, *hazard).then_some(finding.lock),
                ));
            }
        }
        for (hazard, rival) in &*found {
            let stands = *is_unfenced || !Hazard::WORK_AFTER_LOSS.contains(hazard);
            if stands
                && rival.is_none_or(|lock| real_rivals.contains(&lock))
                && told.insert(*hazard)
            {
                self.player.show(Progress::Found(*hazard));
            }
        }
    }
}

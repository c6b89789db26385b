//! Which lease a scenario disturbs. It must be one whose work lasts long enough to show the hazard.

use std::collections::BTreeSet;

use crate::guesses::thresholds::USUAL_TTL;
use crate::log::Micros;
use crate::profile::{Lock, Sample};
use crate::{Fault, Role, Step};

/// If jobs vary in length, a scenario is played at most this often in order to disturb a long one.
const MOST_HITS: usize = 8;
/// The accepted chance that none of those runs disturbs a long job.
const ACCEPTED_MISS: f64 = 0.02;
/// The latest renewal or step of a lease at which a fault may happen.
const LATEST: u32 = 200;

/// Where a fault is to happen, and in how many runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    /// So many leases are left alone first.
    pub(crate) skip: usize,
    /// The number of the renewal or step. Only long jobs reach a late one.
    pub(crate) number: u32,
    /// How many runs must hit.
    pub(crate) hits: usize,
}

impl Choice {
    /// The step of a plan that has this fault at the chosen renewal or step of work.
    pub(crate) fn step(self, fault: Fault, role: Role) -> Step {
        Step { number: Some(self.number), ..Step::first(fault, role) }
    }
}

/// The lease for a fault that needs no particular job: the first one with the lock's usual TTL.
pub(crate) fn first(lock: &Lock) -> Choice {
    choose(lock, |_| true, |_| true).unwrap_or(Choice { skip: 0, number: 1, hits: 1 })
}

/// Chooses how many leases a plan skips, and how often it is played, so that its fault meets a lease that `suits`, such
/// as one with a long job. The fault strikes the first lease after those that is `eligible`, as by having the renewal
/// that it waits for. Returns `None` if no lease suits, or too few do.
pub(crate) fn choose(
    lock: &Lock,
    eligible: impl Fn(&Sample) -> bool,
    suits: impl Fn(&Sample) -> bool,
) -> Option<Choice> {
    // A lease with a much longer TTL than the lock's usual one comes from other code.
    let has_usual_ttl = |lease: &Sample| {
        lease.ttl.zip(lock.ttl).is_none_or(|(own, usual)| own <= USUAL_TTL.of(usual))
    };
    let suits = |lease: &Sample| eligible(lease) && has_usual_ttl(lease) && suits(lease);
    // If all runs have the same leases in the same order, one run finds a suitable lease by its position.
    if lock.is_steady() && !lock.is_concurrent {
        let always_suits = |index: &usize| lock.samples.iter().all(|run| suits(&run[*index]));
        if let Some(skip) = (0..lock.lease_count()).find(always_suits) {
            return Some(Choice { skip, number: 1, hits: 1 });
        }
    }
    let earliest = lock.samples.iter().filter_map(|run| run.iter().position(suits)).min()?;
    // Workers with keys of their own have no fixed order, so one that suits could be skipped.
    let skip = if lock.is_concurrent { 0 } else { earliest };
    // Chance decides which lease is struck, so the plan is played until it is unlikely that all runs have missed.
    let pool =
        lock.samples.iter().flat_map(|run| run.iter().skip(skip)).filter(|lease| eligible(lease));
    let miss = pool.clone().filter(|lease| !suits(lease)).count() as f64 / pool.count() as f64;
    let hits = (1..=MOST_HITS).find(|hits| miss.powi(*hits as i32) <= ACCEPTED_MISS)?;
    Some(Choice { skip, number: 1, hits })
}

/// Chooses steps of work for a fault, after which the job goes on for at least `rest`, so that there is time to see
/// whether it stops. Each phase of the job, such as a download and then an upload, gets one if it is long enough. The
/// time of a step is estimated from the job's average pace.
pub(crate) fn at_work(lock: &Lock, rest: Micros) -> Vec<Choice> {
    per_phase(lock, |number, phase| {
        let lasts = |lease: &Sample| {
            let gap = (lease.last_step - lease.first_step) / (lease.steps as Micros - 1).max(1);
            let at = lease.first_step + gap * Micros::from(number - 1);
            phase(lease).is_some_and(|(first, last)| first <= at + gap / 2 && last >= at + rest)
        };
        choose(lock, |lease| lease.steps >= number as usize, lasts)
    })
}

/// Chooses renewals for a fault, without which the lease would end at least `rest` before the work does, so that there
/// is time to see whether the work stops. Each phase of the job, such as a download and then an upload, gets one if it
/// is long enough.
pub(crate) fn at_renewal(lock: &Lock, rest: Micros) -> Vec<Choice> {
    per_phase(lock, |number, phase| {
        let expiry = lock.interval.unwrap_or(0) * Micros::from(number - 1) + lock.ttl.unwrap_or(0);
        // The phase must have begun a quarter of an interval before the renewal. Otherwise the phase before it may
        // notice the failure, and stop the job.
        let latest_start = lock.interval.unwrap_or(0) * (4 * Micros::from(number) - 1) / 4;
        let lasts = |lease: &Sample| {
            phase(lease).is_some_and(|(first, last)| first <= latest_start && last >= expiry + rest)
        };
        choose(lock, |lease| lease.renewals >= number, lasts)
    })
}

/// When a lease's work, or one kind of its steps, begins and ends.
type Phase<'a> = &'a dyn Fn(&Sample) -> Option<(Micros, Micros)>;

/// Chooses one step or renewal for the work as a whole, and one for each phase, which is the time of one kind of step.
/// Each phase may come from other code, so one may fail to check the lease although the others do check it. Of the
/// numbers that `choice` accepts for a phase, the earliest among those that need the fewest runs is taken. Duplicates
/// are dropped.
fn per_phase(lock: &Lock, choice: impl Fn(u32, Phase<'_>) -> Option<Choice>) -> Vec<Choice> {
    let best = |phase: Phase<'_>| {
        let choices =
            (1..=LATEST).filter_map(|number| Some(Choice { number, ..choice(number, phase)? }));
        choices.min_by_key(|choice| choice.hits)
    };
    let mut choices = Vec::from_iter(best(&|lease| Some((lease.first_step, lease.last_step))));
    let kinds: BTreeSet<&String> = lock.leases().flat_map(|lease| lease.phases.keys()).collect();
    for kind in kinds.iter().filter(|_| kinds.len() > 1) {
        let choice = best(&|lease| lease.phases.get(*kind).copied());
        let is_new = |new: &Choice| {
            choices.iter().all(|known| (known.skip, known.number) != (new.skip, new.number))
        };
        choices.extend(choice.filter(is_new));
    }
    choices
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SECOND;

    /// Jobs with so many steps, a second apart, in two runs.
    fn lock(runs: [&[usize]; 2], is_concurrent: bool) -> Lock {
        let sample = |steps: &usize| {
            let length = *steps as Micros * SECOND;
            Sample { length, steps: *steps, last_step: length - SECOND, ..Sample::default() }
        };
        let samples = runs.iter().map(|run| run.iter().map(sample).collect()).collect();
        Lock { samples, is_concurrent, ..Lock::default() }
    }

    #[test]
    fn each_phase_of_a_job_gets_a_fault() {
        let mut lock = lock([&[20], &[20]], false);
        for lease in lock.samples.iter_mut().flatten() {
            lease.phases.insert("download #".to_owned(), (0, 9 * SECOND));
            lease.phases.insert("upload #".to_owned(), (10 * SECOND, 19 * SECOND));
        }
        let numbers: Vec<u32> =
            at_work(&lock, 4 * SECOND).iter().map(|choice| choice.number).collect();
        assert_eq!(numbers, [1, 11]);
    }

    #[test]
    fn a_long_job_is_chosen_by_its_place_or_else_by_a_step_that_short_ones_do_not_reach() {
        let choice = |runs, is_concurrent| at_work(&lock(runs, is_concurrent), 4 * SECOND).pop();
        assert_eq!(
            choice([&[2, 2, 9], &[2, 2, 9]], false),
            Some(Choice { skip: 2, number: 1, hits: 1 })
        );
        assert_eq!(
            choice([&[2, 2, 9], &[9, 2, 2]], true),
            Some(Choice { skip: 0, number: 3, hits: 1 })
        );
        assert_eq!(choice([&[4, 5], &[5, 4]], false), Some(Choice { skip: 0, number: 1, hits: 6 }));
        assert_eq!(choice([&[2, 4], &[2, 4]], false), None);
    }
}

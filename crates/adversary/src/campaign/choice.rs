//! Which lease a scenario disturbs. It must be one whose work lasts long enough to show the hazard.

use std::collections::BTreeSet;

use crate::inference::thresholds::USUAL_TTL;
use crate::log::Micros;
use crate::profile::{Lock, Sample};
use crate::{Fault, Role, Step};

/// With random work, so many runs at most make it likely that one disturbs a long job.
const MOST_HITS: usize = 8;
/// The chance that none of them does.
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
    pub(crate) hits: usize,
}

impl Choice {
    pub(crate) fn step(self, fault: Fault, role: Role) -> Step {
        Step { number: Some(self.number), ..Step::first(fault, role) }
    }
}

/// The first lease with the lock's usual TTL.
pub(crate) fn first(lock: &Lock) -> Choice {
    choose(lock, |_| true, |_| true).unwrap_or(Choice { skip: 0, number: 1, hits: 1 })
}

/// A fault hits the first `eligible` lease after those that are skipped. It must be one that `suits`.
pub(crate) fn choose(
    lock: &Lock,
    eligible: impl Fn(&Sample) -> bool,
    suits: impl Fn(&Sample) -> bool,
) -> Option<Choice> {
    let has_usual_ttl = |lease: &Sample| {
        lease.ttl.zip(lock.ttl).is_none_or(|(own, usual)| own <= USUAL_TTL.of(usual))
    };
    let suits = |lease: &Sample| eligible(lease) && has_usual_ttl(lease) && suits(lease);
    if lock.is_steady() && !lock.is_concurrent {
        let is_always = |index: &usize| lock.samples.iter().all(|run| suits(&run[*index]));
        if let Some(skip) = (0..lock.lease_count()).find(is_always) {
            return Some(Choice { skip, number: 1, hits: 1 });
        }
    }
    let earliest = lock.samples.iter().filter_map(|run| run.iter().position(suits)).min()?;
    // Workers with keys of their own have no fixed order, so one that suits could be skipped.
    let skip = if lock.is_concurrent { 0 } else { earliest };
    let pool =
        lock.samples.iter().flat_map(|run| run.iter().skip(skip)).filter(|lease| eligible(lease));
    let miss = pool.clone().filter(|lease| !suits(lease)).count() as f64 / pool.count() as f64;
    let hits = (1..=MOST_HITS).find(|hits| miss.powi(*hits as i32) <= ACCEPTED_MISS)?;
    Some(Choice { skip, number: 1, hits })
}

/// Steps after which the work lasts for `rest`: one in each of its phases.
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

/// Renewals without which the lease would end `rest` before the work: one for each of its phases.
pub(crate) fn at_renewal(lock: &Lock, rest: Micros) -> Vec<Choice> {
    per_phase(lock, |number, phase| {
        let end = lock.interval.unwrap_or(0) * Micros::from(number - 1) + lock.ttl.unwrap_or(0);
        // A phase that is under way when the renewal fails may stop the job before the next begins.
        let latest_start = lock.interval.unwrap_or(0) * (4 * Micros::from(number) - 1) / 4;
        let lasts = |lease: &Sample| {
            phase(lease).is_some_and(|(first, last)| first <= latest_start && last >= end + rest)
        };
        choose(lock, |lease| lease.renewals >= number, lasts)
    })
}

/// When a lease's work, or one kind of its steps, begins and ends.
type Phase<'a> = &'a dyn Fn(&Sample) -> Option<(Micros, Micros)>;

/// Each kind of step may come from other code, which may treat the lock differently. For the whole work and for
/// each kind: the earliest number that needs the fewest runs.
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

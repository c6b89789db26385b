//! Which lease a scenario disturbs. It must be one whose work lasts long enough to show the hazard.

use crate::profile::{Lock, Sample};
use crate::trace::Micros;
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
    let has_usual_ttl =
        |lease: &Sample| lease.ttl.zip(lock.ttl).is_none_or(|(own, usual)| own <= usual * 3 / 2);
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

/// A step of work after which the work lasts for `rest`.
pub(crate) fn at_work(lock: &Lock, rest: Micros) -> Option<Choice> {
    best(|number| {
        let lasts = |lease: &Sample| {
            let gaps = lease.steps as Micros - 1;
            (lease.last_step - lease.first_step) * (gaps + 1 - Micros::from(number))
                >= rest * gaps.max(1)
        };
        choose(lock, |lease| lease.steps >= number as usize, lasts)
    })
}

/// A renewal for which the work lasts for `rest` after the grant before it.
pub(crate) fn at_renewal(lock: &Lock, rest: Micros) -> Option<Choice> {
    best(|number| {
        let granted = lock.interval.unwrap_or(0) * Micros::from(number - 1);
        choose(lock, |lease| lease.renewals >= number, |lease| lease.last_step >= granted + rest)
    })
}

/// The earliest number that needs the fewest runs.
fn best(choice: impl Fn(u32) -> Option<Choice>) -> Option<Choice> {
    let choices = (1..=LATEST).filter_map(|number| Some(Choice { number, ..choice(number)? }));
    choices.min_by_key(|choice| choice.hits)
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
    fn a_long_job_is_chosen_by_its_place_or_else_by_a_step_that_short_ones_do_not_reach() {
        let choice = |runs, is_concurrent| at_work(&lock(runs, is_concurrent), 4 * SECOND);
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

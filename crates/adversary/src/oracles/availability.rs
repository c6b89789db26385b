//! A lock on three or more servers works while one of them is down or silent.
//!
//! - **Violated** if a lease then expires that usually lasts, or if no job is done under the lock.
//! - **Held** once a lease has run its usual course.
//! - **Unknown** if leases are so short and silent that they look like attempts which were given up.

use leasehold_history::words::duration;

use super::requirements::{Aim, Program, open};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::inference::thresholds::{
    Percent, SHORTEST_RANDOM_LEASE, SHORTEST_SILENT_LEASE, WHOLE_RANDOM_JOB, WHOLE_STEADY_JOB,
};
use crate::log::{End, Events, Micros};
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Step};

pub(super) struct Availability;

impl Oracle for Availability {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NeedsAllNodes, Hazard::WaitsForAllNodes]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        let lock = program.lock;
        let is_visible = program.profile.shows_work_of(lock)
            || lock.leases().all(|lease| lease.length >= SHORTEST_SILENT_LEASE)
            || !lock.is_steady() && lock.longest(|lease| lease.length) >= SHORTEST_RANDOM_LEASE;
        match lock.nodes.len() {
            ..3 => Err(Outcome::not_applicable("the lock has fewer than three servers")),
            _ if !is_visible => Err(program.no_work()),
            _ => open(),
        }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(violation(run))
    }

    fn has_held(&self, run: &Run<'_>) -> bool {
        served(run).any(|lease| run.lock.interval.is_none() || !lease.renewals.is_empty())
    }
}

/// What it is called if the lock fails after this fault, and that has hit only one server.
pub(super) fn hazard_of_one_node(step: Step) -> Option<Hazard> {
    match (step.fault, step.is_at_one_node()) {
        (Fault::Down, true) => Some(Hazard::NeedsAllNodes),
        (Fault::Partition, true) => Some(Hazard::WaitsForAllNodes),
        _ => None,
    }
}

fn violation(run: &Run<'_>) -> Option<Violation> {
    let (copy, log) = (run.alone()?, run.log);
    let (since, key) = log.fired(0)?;
    let usually_lasts = run.lock.leases().all(|usual| usual.is_released && !usual.has_expired);
    let lost = disturbed(run).find(|(_, lease)| lease.has_expired(log.until));
    let (at, key, text) = if let Some((_, lease)) = lost.filter(|_| usually_lasts) {
        (lease.until, &lease.key, "a lease expired before its release".to_owned())
    } else if log.end.is_complete() && served(run).next().is_none() {
        (
            log.until,
            key,
            format!("no job was done under the lock in {}", duration(log.until - since)),
        )
    } else {
        return None;
    };
    Some(Violation::new(hazard_of_one_node(run.last_fault(copy, at)?)?, at, key, text))
}

/// The leases of the lock under test since the first fault, with their indices.
fn disturbed<'a>(run: &'a Run<'_>) -> impl Iterator<Item = (usize, &'a Lease)> {
    let since = run.log.fired(0).map_or(Micros::MAX, |(at, _)| at);
    let leases = run.first().ledger.leases.iter().enumerate();
    leases.filter(move |(_, lease)| lease.until >= since && lease.lock == run.play.lock)
}

/// Those of them that have run their usual course.
fn served<'a>(run: &'a Run<'_>) -> impl Iterator<Item = &'a Lease> {
    let usual = disturbed(run)
        .filter(|(index, lease)| is_usual(run, lease, run.first().steps_of(*index).count()));
    usual.map(|(_, lease)| lease)
}

/// Whether a lease with so many steps of work is like one of an undisturbed run.
fn is_usual(Run { profile, lock, log, .. }: &Run<'_>, lease: &Lease, steps: usize) -> bool {
    let sees_work = profile.shows_work_of(lock);
    let mut usual = lock.leases().filter(|usual| !sees_work || usual.steps > 0);
    let Percent(percent) = if lock.is_steady() { WHOLE_STEADY_JOB } else { WHOLE_RANDOM_JOB };
    let has_steps = usual.clone().any(|usual| steps * 100 >= usual.steps * percent as usize);
    let length = lease.until.min(log.until) - lease.from;
    let has_length = usual.clone().any(|usual| length * 100 >= usual.length * percent);
    if lease.is_released {
        return if sees_work { steps > 0 && (has_steps || has_length) } else { has_length };
    }
    let is_active = if sees_work { steps > 0 } else { !lease.renewals.is_empty() };
    let is_left = usual.any(|usual| !usual.is_released) && (!sees_work || has_steps);
    log.end.is_complete()
        && (is_left || log.end == End::CutOff && lease.covers(log.until) && is_active)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn two_of_three_servers_must_suffice() {
        for (hazard, fault) in
            [(Hazard::NeedsAllNodes, "down"), (Hazard::WaitsForAllNodes, "partition")]
        {
            let job = "0 acquire, 100..900 work, 1000 release";
            let given_up = "0 acquire, 10 release";
            let fault = format!("0 {fault} acquire#1 n0");
            let case = Case::learned(hazard, 3, job);
            case.violated(&format!("{fault}, {given_up}"), "no job was done");
            case.held(&format!("{fault}, {job}"));
            Case::learned(hazard, 3, given_up).unknown(&fault, "no work was seen");
        }
    }
}

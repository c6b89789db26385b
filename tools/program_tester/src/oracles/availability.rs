//! A lock on three or more servers works while one of them is down or silent.
//!
//! - **Violated** if a lease then expires that usually lasts, or if no job is done under the lock.
//! - **Held** once a lease has run its usual course.
//! - **Unknown** if leases are so short and silent that they look like attempts which were given up.

use leasehold_history::words::duration;

use super::requirements::{Aim, Program, checkable};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{
    Percent, SHORTEST_RANDOM_LEASE, SHORTEST_SILENT_LEASE, WHOLE_RANDOM_JOB, WHOLE_STEADY_JOB,
};
use crate::log::{End, Events, Micros};
use crate::profile::{Lock, Profile};
use crate::results::Outcome;
use crate::{Fault, Hazard, Role, Step};

pub(super) struct Availability;

impl Oracle for Availability {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NeedsAllNodes, Hazard::WaitsForAllNodes]
    }

    /// Only a lock on three or more servers can do without one.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        let Program { profile, lock, .. } = program;
        match lock.nodes.len() {
            ..3 => Err(Outcome::not_applicable("the lock has fewer than three servers")),
            _ if !shows_jobs(profile, lock) => Err(program.no_work()),
            _ => checkable(),
        }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(violation(run))
    }

    /// The run can end once a job was done although a server has failed. If the lock is renewed, that job must have had
    /// a renewal: a short job could hide that a silent server costs long ones their lease.
    fn has_held(&self, run: &Run<'_>) -> bool {
        served_leases(run).any(|lease| run.lock.interval.is_none() || !lease.renewals.is_empty())
    }
}

/// Whether a job can be told from an attempt that was granted and at once given up: by the steps of work under its lease,
/// or else by the length of that.
fn shows_jobs(profile: &Profile, lock: &Lock) -> bool {
    let are_all_long = lock.leases().all(|lease| lease.length >= SHORTEST_SILENT_LEASE);
    let are_some_long =
        !lock.is_steady() && lock.longest(|lease| lease.length) >= SHORTEST_RANDOM_LEASE;
    let works_only_after_release = profile.work.trails && lock.is_brief();
    profile.shows_work_of(lock) && !works_only_after_release || are_all_long || are_some_long
}

/// The name for a lock's failure after a fault at a single server, which a majority should have survived. A client that
/// fails if the server is down needs all servers. One that fails if the server is silent waits for all of them. After a
/// further fault, a lock may rightly fail, and at a read or a release its job may be done.
pub(super) fn hazard_of_one_node(run: &Run<'_>, step: Step) -> Option<Hazard> {
    let hazard = match (step.fault, step.is_at_one_node()) {
        (Fault::Down, true) => Hazard::NeedsAllNodes,
        (Fault::Partition, true) => Hazard::WaitsForAllNodes,
        _ => return None,
    };
    let is_only_fault = run.play.plan.steps.iter().all(|other| other.nodes == step.nodes);
    let leaves_majority = is_only_fault && run.lock.nodes.len() > 2;
    let may_be_done = matches!(step.role, Role::Check | Role::Other | Role::Release);
    (leaves_majority && !may_be_done || run.play.asks_for(hazard)).then_some(hazard)
}

/// Reports a lock that has failed after a fault at one server: a lease has expired, or the run has had all its time and
/// no job was done. An expiry counts only if all leases of the undisturbed runs were released in time, since otherwise
/// the fault is not to blame.
fn violation(run: &Run<'_>) -> Option<Violation> {
    let copy = run.alone().filter(|_| shows_jobs(run.profile, run.lock))?;
    let log = run.log;
    let (since, key) = log.fired(0)?;
    let usually_lasts = run.lock.leases().all(|usual| usual.is_released && !usual.has_expired);
    let lost = leases_since_fault(run).find(|(_, lease)| lease.has_expired(log.until));
    let (at, key, text) = if let Some((_, lease)) = lost.filter(|_| usually_lasts) {
        (lease.until, &lease.key, "a lease expired before its release".to_owned())
    } else if log.end.is_complete() && served_leases(run).next().is_none() {
        let text = format!("no job was done under the lock in {}", duration(log.until - since));
        (log.until, key, text)
    } else {
        return None;
    };
    Some(Violation::new(hazard_of_one_node(run, run.last_fault(copy, at)?)?, at, key, text))
}

/// The leases of the lock under test that had not ended before the first fault, with their indices.
fn leases_since_fault<'a>(run: &'a Run<'_>) -> impl Iterator<Item = (usize, &'a Lease)> {
    let since = run.log.fired(0).map_or(Micros::MAX, |(at, _)| at);
    let leases = run.first().ledger.leases.iter().enumerate();
    leases.filter(move |(_, lease)| lease.until >= since && lease.lock == run.play.lock)
}

/// The leases since the first fault under which a job was done. Each shows that the lock works despite the fault.
fn served_leases<'a>(run: &'a Run<'_>) -> impl Iterator<Item = &'a Lease> {
    let served = leases_since_fault(run)
        .filter(|(index, lease)| has_served_job(run, lease, run.first().steps_of(*index).count()));
    served.map(|(_, lease)| lease)
}

/// Whether a job was done under a lease that has covered so many `steps`. A grant alone does not show that: a client
/// that needs all servers gets a majority too, and gives it back at once. So the lease must have nearly the steps or
/// the length of one in an undisturbed run, or still be in use when we end the run. If the program also leaves keys to
/// expire in undisturbed runs, and no work shows, any unreleased lease counts once the run is complete.
fn has_served_job(Run { profile, lock, log, .. }: &Run<'_>, lease: &Lease, steps: usize) -> bool {
    let sees_work = profile.shows_work_of(lock);
    let mut usual = lock.leases().filter(|usual| !sees_work || usual.steps > 0);
    let Percent(percent) = if lock.is_steady() { WHOLE_STEADY_JOB } else { WHOLE_RANDOM_JOB };
    let has_usual_steps = usual.clone().any(|usual| steps * 100 >= usual.steps * percent as usize);
    let length = lease.until.min(log.until) - lease.from;
    let has_usual_length = usual.clone().any(|usual| length * 100 >= usual.length * percent);
    if lease.is_released {
        return if sees_work {
            steps > 0 && (has_usual_steps || has_usual_length)
        } else {
            has_usual_length
        };
    }
    // Some programs let their keys expire on purpose.
    let is_left_as_usual = usual.any(|usual| !usual.is_released) && (!sees_work || has_usual_steps);
    let is_in_use = if sees_work { steps > 0 } else { !lease.renewals.is_empty() };
    let is_cut_off_in_use = log.end == End::CutOff && lease.covers(log.until) && is_in_use;
    log.end.is_complete() && (is_left_as_usual || is_cut_off_in_use)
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

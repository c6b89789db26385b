//! What a single copy has done around a fault, without any judgement. Experiments on a lock's behaviour read this.

use super::Run;
use crate::guesses::thresholds::PACES_AT_WORK;
use crate::log::{Event, Events, Micros};
use crate::{Fault, Role, Step};

/// A run that is played to see how the program behaves, and not to look for a hazard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Experiment {
    /// One fault, at the first lease that has its point.
    Fault(Step),
    /// This fault at a renewal that is sent just before the work ends. [`Fault::Hold`] needs no run of its own, because
    /// every test plays it.
    LastRenewal(Fault),
    /// This fault, and then a delay of the next release, from which the times count. There is no run if no release follows.
    SlowReleaseAfter(Step),
}

/// One run of an experiment. Times count from its fault.
#[derive(Clone, Debug)]
pub struct Observed {
    pub experiment: Experiment,
    /// The requests that servers have run on the disturbed key, from the start of the disturbed job. A request that a
    /// fault has refused or lost is missing. After a fault under a lease, the next job is left out.
    pub requests: Vec<Sent>,
    /// The steps of work in the same time.
    pub steps: Vec<Micros>,
    /// When the program first printed a line after the fault that it does not print without one.
    pub complaint: Option<Micros>,
    pub exit: Option<Micros>,
    /// When the disturbed lease would have ended without a further renewal.
    pub expiry: Micros,
    /// Whether the work has ended with fewer steps than any undisturbed job has.
    pub is_cut_short: bool,
    /// When the run ended, or the next job began.
    pub until: Micros,
}

/// A request on the lock.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub role: Role,
    pub node: usize,
    /// When the request reached the proxy.
    pub sent: Micros,
    /// When its server ran it.
    pub ran: Micros,
    /// Equal for requests with equal arguments.
    pub arguments: u64,
    /// Stands for the key's value before the request. Equal values have equal numbers.
    pub value_before: Option<u64>,
    /// Stands for the key's value after the request.
    pub value_after: Option<u64>,

    pub has_met_fault: bool,
    /// Whether the client had closed the connection when the request ran.
    pub is_abandoned: bool,
}

impl Observed {
    /// `None` if the last fault of the run has not happened.
    pub(crate) fn new(experiment: Experiment, run: &Run<'_>) -> Option<Observed> {
        let Run { log, profile, lock, play, .. } = run;
        let copy = run.first();
        let (zero, key) = log.fired(play.plan.steps.len().checked_sub(1)?)?;
        let is_under_lease = play.plan.steps.last()?.role != Role::Acquire;
        let lease = copy
            .ledger
            .leases
            .iter()
            .rfind(|it| it.key == *key && it.from <= zero && is_under_lease);
        let next_job = copy
            .attempts()
            .find(|it| it.lock == play.lock && it.request.arrived > zero && is_under_lease);
        let job = lease.map_or(zero, |lease| lease.from)
            ..next_job.map_or(log.until + 1, |it| it.request.arrived);

        let on_key = copy.requests.iter().filter(|it| {
            it.request.key == *key && it.at >= job.start && it.request.arrived < job.end
        });
        let requests = on_key.clone().map(|it| Sent {
            role: it.role,
            node: it.request.node,
            sent: it.request.arrived - zero,
            ran: it.at - zero,
            arguments: it.request.arguments,
            value_before: it.request.before.as_ref().map(|key| key.content),
            value_after: it.request.after.as_ref().map(|key| key.content),

            has_met_fault: it.request.fault.is_some(),
            is_abandoned: it.request.is_abandoned,
        });
        let steps = Vec::from_iter(
            copy.steps.iter().filter(|it| job.contains(&it.at)).map(|it| it.at - zero),
        );
        let is_step = |at: &Micros| copy.steps.binary_search_by_key(at, |step| step.at).is_ok();
        let complaint =
            log.lines().find(|(at, line)| *at > zero && !is_step(at) && !profile.is_usual(line));
        let exit = log.time_of(|event| matches!(event, Event::Exited(_)));
        let has_work_ended = exit.is_some()
            || next_job.is_some()
            || steps
                .last()
                .is_some_and(|last| log.has_had(PACES_AT_WORK * profile.work.pace, zero + last));
        Some(Observed {
            experiment,
            requests: requests.collect(),
            complaint: complaint.map(|(at, _)| at - zero),
            exit: exit.map(|at| at - zero),
            expiry: on_key
                .filter(|it| it.at < zero)
                .filter_map(|it| Some(it.request.after.as_ref()?.expires - zero))
                .next_back()
                .unwrap_or(0),
            is_cut_short: has_work_ended && lock.leases().all(|usual| steps.len() < usual.steps),
            until: job.end - zero,
            steps,
        })
    }
}

//! What a single copy has done around a fault, without any judgement. `init` reads this, and the campaign plans further
//! faults from it.

use std::collections::BTreeSet;

use super::Run;
use super::activity::LockRequest;
use crate::guesses::thresholds::PACES_AT_WORK;
use crate::log::{Effect, Event, Events, Micros};
use crate::{Answer, Fault, Plan, Role, Share};

/// A run of a test that also shows how the program behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Experiment {
    /// The cell of the first request with this role.
    Cell(Role, Answer, Share),
    /// This fault at a renewal that is sent just before the work ends.
    LastRenewal(Fault),
    /// This answer to the first renewal, and then a late reply to the release, from which the times count. It is played
    /// only if the program [releases early](Observed::has_early_release).
    SlowReleaseAfter(Answer, Share),
}

/// A request that the program has sent only because of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FollowUp {
    /// The disturbed call was repeated at once, and has succeeded.
    Retry,
    /// A failed try was released. That request has the role of a release if the try had a majority.
    Cleanup(Role),
    /// The lease was released while its work may still have gone on.
    EarlyRelease(Role),
    /// A kind of request that no undisturbed run has sent.
    NewCommand(Role),
}

/// One run with faults. Times count from the last of them.
#[derive(Clone, Debug)]
pub struct Observed {
    pub plan: Plan,
    pub(crate) follow_ups: BTreeSet<FollowUp>,
    /// The roles of all undisturbed requests on the key after the fault, also those of later jobs.
    pub(crate) later_roles: BTreeSet<Role>,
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
    /// When the client closed the connection, if its reply was delayed.
    pub hung_up: Option<Micros>,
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
    /// Whether the program has released its lock after the fault, while its work may still have gone on.
    pub fn has_early_release(&self) -> bool {
        self.follow_ups.iter().any(|it| matches!(it, FollowUp::EarlyRelease(_)))
    }

    /// Whether the last fault has left this server alone.
    pub fn spares(&self, node: usize) -> bool {
        self.plan.steps.last().is_none_or(|step| !step.is_at(node))
    }

    /// `None` if the last fault of the run has not happened.
    pub(crate) fn new(run: &Run<'_>) -> Option<Observed> {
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
            hung_up: it.request.hung_up.map(|at| at - zero),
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
        let is_later =
            |it: &&LockRequest<'_>| it.request.arrived >= zero && it.request.fault.is_none();
        let later = copy.requests.iter().filter(is_later).filter(|it| it.request.key == *key);
        let follow_ups = on_key
            .clone()
            .filter(is_later)
            .flat_map(|it| follow_ups(run, it, it.request.arrived - zero, &steps));
        Some(Observed {
            plan: play.plan.clone(),
            follow_ups: follow_ups.collect(),
            later_roles: later.map(|it| it.role).collect(),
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

/// In which ways a request that was `sent` so long after the last fault is a reaction to that. `steps` are those of the
/// disturbed job.
fn follow_ups(
    run: &Run<'_>,
    later: &LockRequest<'_>,
    sent: Micros,
    steps: &[Micros],
) -> Vec<FollowUp> {
    let Run { lock, profile, play, .. } = run;
    let Some(fault) = play.plan.steps.last() else { return Vec::new() };
    let steps_before = steps.partition_point(|step| *step < sent);
    let is_before_work = matches!(fault.role, Role::Acquire | Role::Arm) && steps_before == 0;
    let is_before_next_turn =
        fault.role == Role::Renew && lock.interval.is_some_and(|it| 2 * sent < it);
    let has_succeeded = later.role == fault.role
        && fault.is_at(later.request.node)
        && later.request.effect() != Effect::None;
    let is_retry =
        has_succeeded && (is_before_work || is_before_next_turn || fault.role == Role::Release);
    let gives_back = matches!(later.role, Role::Release | Role::Cleanup);
    // Without steps, only its time tells the clean-up of a try that had a majority from the release after a job.
    let is_before_job =
        later.role == Role::Cleanup || lock.has_work() || 2 * sent < lock.longest(|it| it.length);
    let has_work_left = lock.is_kept() || lock.leases().any(|usual| steps_before < usual.steps);
    let may_be_at_work =
        steps.last().is_some_and(|last| last + PACES_AT_WORK * profile.work.pace > sent);
    let is_early =
        matches!(fault.role, Role::Renew | Role::Check) && has_work_left && may_be_at_work;
    let is_new = !lock.usages.contains_key(&later.request.signature);
    let kinds = [
        (FollowUp::Retry, is_retry),
        (FollowUp::Cleanup(later.role), gives_back && is_before_work && is_before_job),
        (FollowUp::EarlyRelease(later.role), gives_back && is_early),
        (FollowUp::NewCommand(later.role), is_new && !later.follows_rival),
    ];
    kinds.into_iter().filter_map(|(kind, applies)| applies.then_some(kind)).collect()
}

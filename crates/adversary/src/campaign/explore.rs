//! Tries the faults that make sense at the first request of each role, breadth first. Each run shows which requests
//! follow its last fault, so error paths are explored too.

use std::collections::BTreeSet;

use super::Campaign;
use super::parallel::in_parallel;
use super::renewals::stalls_to_find_renewals;
use super::runner::{Player, Progress};
use super::tally::{ROUNDS, Tally};
use crate::log::{Events, Log};
use crate::oracles::judgement::{Judgement, judge};
use crate::profile::play::Play;
use crate::results::{Explored, Results, Scope, Verdict};
use crate::{Fault, Hazard, Lock, Plan, Profile, Role, Step};

/// How often a plan is played if the machine stalls.
const TRIES: usize = 3;
/// The hazards that cost only time. The scenarios have judged them, so their findings are dropped here, and do not keep
/// a plan from being extended.
const LEFT_TO_SCENARIOS: [Hazard; 4] = [
    Hazard::BlockedByOwnKey,
    Hazard::RetriesWithoutPause,
    Hazard::CrashBlocksLock,
    Hazard::ReleaseFailsJob,
];

/// A plan, and the roles of the requests that follow its last fault.
struct Branch {
    lock: usize,
    plan: Plan,
    roles: BTreeSet<Role>,
}

/// Plays all plans of up to `depth` faults, breadth first, so that each failure is found with its shortest plan. A plan
/// is extended by a fault at each kind of request that has followed its last fault, which reaches the program's error
/// paths. It is not extended if it has already shown a failure, if it has a fault that lasts for good, or if its last
/// fault has not happened.
pub(crate) fn explore<P: Player>(
    campaign: &Campaign<'_, P>,
    profile: &Profile,
    depth: usize,
    results: &mut Results,
) {
    let chosen = profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen);
    let mut frontier: Vec<Branch> = chosen.flat_map(|(index, lock)| roots(index, lock)).collect();
    let mut explored = Explored { depth, ..Explored::default() };
    let show = |progress: Progress<'_>| campaign.runner.player.show(progress);
    for level in 1..=depth {
        let plays: Vec<Play> =
            frontier.iter().flat_map(|branch| extensions(profile, branch)).collect();
        show(Progress::Phase(&format!("plans of depth {level}"), plays.len()));
        let played = in_parallel(&plays, campaign.options.jobs, |play| {
            let played = play_with_retries(campaign, play);
            show(Progress::Done);
            played
        });
        if campaign.runner.is_stopped() {
            break;
        }
        frontier.clear();
        explored.plans += plays.len();
        for (play, (mut judgement, roles)) in plays.into_iter().zip(played) {
            explored.missed += usize::from(roles.is_none());
            explored.stalled += usize::from(judgement.is_spoilt());
            judgement.findings.retain(|(hazard, _)| !LEFT_TO_SCENARIOS.contains(hazard));
            let lasts_for_good = |step: &Step| {
                matches!(step.fault, Fault::Kill | Fault::Partition | Fault::Down | Fault::Outage)
            };
            if judgement.findings.is_empty() && !play.plan.steps.iter().any(lasts_for_good) {
                let Play { lock, plan, .. } = play;
                frontier.extend(roles.map(|roles| Branch { lock, plan, roles }));
            } else {
                add_findings(campaign, profile, &play, judgement, results);
            }
        }
    }
    results.explored = Some(explored);
}

/// Confirms the findings of an explored plan by playing it again, and adds them to the results. A hazard that was
/// already found with at most as many faults is skipped. If a real successor may stop a late holder, as with fencing
/// tokens, late work is also checked against one.
fn add_findings<P: Player>(
    campaign: &Campaign<'_, P>,
    profile: &Profile,
    play: &Play,
    mut judgement: Judgement,
    results: &mut Results,
) {
    judgement.findings.retain(|(hazard, _)| {
        let known = results.outcomes.get(&(*hazard, Scope::Program));
        let found = known.filter(|known| known.verdict == Verdict::Found);
        let finding = found.and_then(|found| found.finding.as_ref());
        finding.is_none_or(|known| known.plan.steps.len() > play.plan.steps.len())
    });
    let mut tally = Tally::default();
    tally.add(&play.plan, judgement);
    campaign.confirm(profile, &mut tally, ROUNDS, |_| true);
    let fencing = results.profile.locks[play.lock].fencing;
    campaign.acquit_if_fenced(fencing, profile, play.lock, &play.plan, &mut tally);
    results.add(tally.findings());
}

/// Where the exploration of a lock begins: the empty plan, with the roles of the requests in the undisturbed runs. If
/// the jobs are too short for a renewal, the faults at a renewal get a root of their own, whose stall makes one due.
fn roots(index: usize, lock: &Lock) -> Vec<Branch> {
    let mut roles = BTreeSet::new();
    for usage in lock.usages.values() {
        let changes_lock = usage.acquires || usage.arms || usage.renews || usage.releases;
        let known = [
            (usage.acquires, Role::Acquire),
            (usage.arms, Role::Arm),
            (usage.renews && !lock.renews_after_stall, Role::Renew),
            (usage.releases, Role::Release),
            (!changes_lock && !usage.is_fixture, Role::Check),
        ];
        roles.extend(known.into_iter().filter(|(has, _)| *has).map(|(_, role)| role));
    }
    // Stalls are only planned for a lock whose renewals are unknown, so we ask as if they still were.
    let unstalled = Lock { renews_after_stall: false, ..lock.clone() };
    let stalls = stalls_to_find_renewals(&unstalled, i64::MAX);
    let stall = stalls.into_iter().next().filter(|_| lock.renews_after_stall);
    let stalled =
        stall.map(|plan| Branch { lock: index, plan, roles: BTreeSet::from([Role::Renew]) });
    stalled.into_iter().chain([Branch { lock: index, plan: Plan::default(), roles }]).collect()
}

/// The plans that add one fault to that of a branch: each fault that makes sense, at the first request of each role
/// that has followed the branch's last fault.
fn extensions(profile: &Profile, branch: &Branch) -> Vec<Play> {
    let lock = &profile.locks[branch.lock];
    let steps = branch
        .roles
        .iter()
        .flat_map(|role| Fault::ALL.iter().map(|fault| Step::first(*fault, *role)));
    let play = |step| {
        let mut plan = branch.plan.clone();
        plan.steps.push(step);
        Play::new(profile, branch.lock, plan)
    };
    steps.filter(|step| can_happen(lock, step)).map(play).collect()
}

/// Whether a fault is worth exploring at a request with this role. It is not if it would change nothing there, as when
/// a server loses a key before it is acquired, or if no real server could have it there. Pauses, SIGTERM and the faults
/// that only steer a run are not explored, and nor are the requests of a test's fixtures.
fn can_happen(lock: &Lock, step: &Step) -> bool {
    match step.fault {
        Fault::Pause | Fault::Stall | Fault::ShortStall | Fault::Delay => false,
        Fault::Blackout | Fault::Term | Fault::Lag | Fault::Linger => false,
        // These only serve the scenarios of recovery.
        Fault::ShortOutage | Fault::Overdue => false,
        _ if step.role == Role::Fixture => false,
        Fault::Hold => step.role == Role::Renew,
        Fault::Late => matches!(step.role, Role::Acquire | Role::Cleanup),
        Fault::Busy => step.role == Role::Acquire,
        Fault::Amnesia => step.role != Role::Acquire,
        // A key without a TTL does not expire, so no rival could get it.
        Fault::Steal => step.role == Role::Acquire || step.role != Role::Arm && lock.ttl.is_some(),
        Fault::ReplyDelay | Fault::SlowReply => lock.ttl.is_some(),
        Fault::Scripts => lock.usages.values().any(|usage| usage.needs_cache),
        Fault::Refusal
        | Fault::Reset
        | Fault::ReplyLoss
        | Fault::Partition
        | Fault::Down
        | Fault::Outage
        | Fault::Kill => true,
    }
}

/// Plays a plan and judges the run. It is played again if the machine has stalled, up to [`TRIES`] runs in all, and
/// once if its last fault has not happened in the first run. Also returns the roles of the requests after that fault,
/// or `None` if it never happened.
fn play_with_retries<P: Player>(
    campaign: &Campaign<'_, P>,
    play: &Play,
) -> (Judgement, Option<BTreeSet<Role>>) {
    let mut tries = 0;
    loop {
        let log = campaign.runner.run(Some(play));
        let judgement = judge(play, &log);
        let roles = roles_after(&log, play.plan.steps.len() - 1);
        tries += 1;
        let deserves_retry = judgement.is_spoilt() || roles.is_none() && tries == 1;
        if !deserves_retry || tries == TRIES {
            return (judgement, roles);
        }
    }
}

/// The roles of the requests that the program has sent on the disturbed key after the fault with this index, such as a
/// clean-up after an error. A further fault can aim at those. Returns `None` if the fault never happened.
fn roles_after(log: &Log, step: usize) -> Option<BTreeSet<Role>> {
    let (since, key) = log.fired(step)?;
    let later = log.requests().map(|(_, request)| request).filter(|request| {
        request.key == *key && request.arrived > since && request.fault.is_none()
    });
    Some(later.filter_map(|request| request.role()).collect())
}

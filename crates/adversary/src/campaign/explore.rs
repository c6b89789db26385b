//! Tries every fault at the first request of each role, breadth first. Each run shows which requests
//! follow its last fault, so error paths are explored too.

use std::collections::BTreeSet;

use super::Campaign;
use super::parallel::in_parallel;
use super::runner::{Player, Progress};
use super::scenarios::provocations;
use super::tally::{ROUNDS, Tally};
use crate::log::{Events, Log};
use crate::oracles::judgement::{Judgement, judge};
use crate::play::Play;
use crate::verdict::{Explored, Results, Scope, Verdict};
use crate::{Fault, Hazard, Lock, Plan, Profile, Role, Step};

/// How often a plan is played if the machine stalls.
const TRIES: usize = 3;

/// A plan, and the roles of the requests that follow its last fault.
struct Branch {
    lock: usize,
    plan: Plan,
    roles: BTreeSet<Role>,
}

pub(crate) fn explore<P: Player>(
    campaign: &Campaign<'_, P>,
    profile: &Profile,
    depth: usize,
    results: &mut Results,
) {
    let chosen = profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen);
    let mut frontier: Vec<Branch> = chosen.flat_map(|(index, lock)| roots(index, lock)).collect();
    let mut explored = Explored { depth, ..Explored::default() };
    for level in 1..=depth {
        let plays: Vec<Play> =
            frontier.iter().flat_map(|branch| extensions(profile, branch)).collect();
        campaign
            .runner
            .player
            .show(Progress::Phase(&format!("plans of depth {level}"), plays.len()));
        let played = in_parallel(&plays, campaign.options.jobs, |play| {
            let played = calmly(campaign, play);
            campaign.runner.player.show(Progress::Done);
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
            // The scenarios have judged what costs only time.
            judgement.findings.retain(|(hazard, _)| {
                use Hazard::{
                    BlockedByOwnKey, CrashBlocksLock, ReleaseFailsJob, RetriesWithoutPause,
                };
                !matches!(
                    hazard,
                    BlockedByOwnKey | RetriesWithoutPause | CrashBlocksLock | ReleaseFailsJob
                )
            });
            let is_final = |step: &Step| {
                matches!(step.fault, Fault::Kill | Fault::Partition | Fault::Down | Fault::Outage)
            };
            if judgement.findings.is_empty() && !play.plan.steps.iter().any(is_final) {
                frontier.extend(roles.map(|roles| Branch {
                    lock: play.lock,
                    plan: play.plan,
                    roles,
                }));
                continue;
            }
            judgement.findings.retain(|(hazard, _)| {
                let known = results
                    .outcomes
                    .get(&(*hazard, Scope::Program))
                    .filter(|known| known.verdict == Verdict::Found);
                let known = known.and_then(|known| known.finding.as_ref());
                known.is_none_or(|known| known.plan.steps.len() > play.plan.steps.len())
            });
            let mut tally = Tally::default();
            tally.add(&play.plan, judgement);
            campaign.confirm(profile, &mut tally, ROUNDS, |_| true);
            if results.profile.locks[play.lock].may_be_fenced {
                campaign.overrule_rivals(profile, &mut tally);
            }
            results.add(tally.findings());
        }
    }
    results.explored = Some(explored);
}

fn roots(index: usize, lock: &Lock) -> Vec<Branch> {
    let mut roles = BTreeSet::new();
    for usage in lock.usages.values() {
        let known = [
            (usage.acquires, Role::Acquire),
            (usage.arms, Role::Arm),
            (usage.renews && !lock.renews_after_stall, Role::Renew),
            (usage.releases, Role::Release),
            (
                !(usage.acquires
                    || usage.arms
                    || usage.renews
                    || usage.releases
                    || usage.is_fixture),
                Role::Check,
            ),
        ];
        roles.extend(known.into_iter().filter(|(has, _)| *has).map(|(_, role)| role));
    }
    let unstalled = Lock { renews_after_stall: false, ..lock.clone() };
    let stall =
        provocations(&unstalled, i64::MAX).into_iter().next().filter(|_| lock.renews_after_stall);
    let stalled =
        stall.map(|plan| Branch { lock: index, plan, roles: BTreeSet::from([Role::Renew]) });
    stalled.into_iter().chain([Branch { lock: index, plan: Plan::default(), roles }]).collect()
}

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

/// Leaves out faults that change nothing at this point, or that no server could have there.
fn can_happen(lock: &Lock, step: &Step) -> bool {
    match step.fault {
        Fault::Pause | Fault::Stall | Fault::ShortStall | Fault::Delay => false,
        Fault::Blackout | Fault::Term | Fault::Lag | Fault::Linger => false,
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

/// Also returns the roles after the last fault, if that has happened.
fn calmly<P: Player>(
    campaign: &Campaign<'_, P>,
    play: &Play,
) -> (Judgement, Option<BTreeSet<Role>>) {
    let mut tries = 0;
    loop {
        let log = campaign.runner.run(Some(play));
        let judgement = judge(play, &log);
        let roles = roles_after(&log, play.plan.steps.len() - 1);
        tries += 1;
        if !judgement.is_spoilt() && (roles.is_some() || tries > 1) || tries == TRIES {
            return (judgement, roles);
        }
    }
}

fn roles_after(log: &Log, step: usize) -> Option<BTreeSet<Role>> {
    let (since, key) = log.fired(step)?;
    let later = log.requests().map(|(_, request)| request).filter(|request| {
        request.key == *key && request.arrived > since && request.fault.is_none()
    });
    Some(later.filter_map(|request| request.role()).collect())
}

//! Which plans to play against a lock, for the hazards that their oracles can look for.

use super::choice::{Choice, at_renewal, at_work, choose, first};
use super::without_work::restrict;
use crate::log::{Micros, SECOND};
use crate::oracles::ORACLES;
use crate::oracles::requirements::{Aim, Program};
use crate::profile::{Exclusion, Lock, Profile, Sample};
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Plan, Role, Step};

/// Runs that aim at some hazards.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) lock: usize,
    /// Each hazard, with its outcome if the faults hit and it is not seen. Without any, the scenario is an extra.
    pub(crate) aims: Vec<(Hazard, Outcome)>,
    /// If one does not hit, the next is tried.
    pub(crate) plans: Vec<Plan>,
    /// So many runs must hit.
    pub(crate) hits: usize,
    /// Whether a finding would come so late that its second run should not wait for the first.
    pub(crate) is_slow: bool,
}

impl Scenario {
    /// One run of a plan that aims at no hazard.
    pub(super) fn extra(lock: usize, plan: Plan) -> Scenario {
        Scenario { lock, aims: Vec::new(), plans: vec![plan], hits: 1, is_slow: false }
    }

    pub(super) fn aims_at(&self, hazard: Hazard) -> bool {
        self.aims.iter().any(|(aim, _)| *aim == hazard)
    }

    /// Those that tend to take longest, with the run that confirms a finding, have the first turn.
    pub(crate) fn turn(&self, profile: &Profile) -> u8 {
        let waits_long = profile.locks[self.lock].ttl > Some(profile.patience)
            && self.plans[0].steps.iter().any(|step| {
                step.role == Role::Renew || (step.role == Role::Work && step.fault.cuts_off())
            });
        match self.plans[0].steps.last().map(|step| (step.fault, step.role, step.is_at_one_node()))
        {
            Some(
                (Fault::Steal, Role::Release, _)
                | (Fault::Down | Fault::Steal, Role::Acquire, false),
            ) => 0,
            _ if self.aims_at(Hazard::ReadBeforeLock) => 0,
            _ if waits_long && self.plans[0].has(Fault::SlowReply) => 0,
            Some((_, Role::Start, _)) if self.plans[0].others == 0 || !profile.is_service() => 1,
            _ if self.is_slow || waits_long => 1,
            Some((Fault::Kill | Fault::Amnesia, ..)) => 3,
            _ => 2,
        }
    }
}

/// The scenarios of a lock, and the outcomes that need none.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    pub(crate) scenarios: Vec<Scenario>,
    pub(crate) outcomes: Vec<(Hazard, Outcome)>,
}

pub(super) struct Planner<'a> {
    pub(super) profile: &'a Profile,
    pub(super) index: usize,
    pub(super) lock: &'a Lock,
    pub(super) program: Program<'a>,
    pub(super) agenda: Agenda,
}

/// No scenario waits for a TTL above `longest_ttl`.
pub(crate) fn agenda(profile: &Profile, index: usize, longest_ttl: Micros) -> Agenda {
    let lock = &profile.locks[index];
    let program = Program { profile, lock, longest_ttl };
    let mut planner = Planner { profile, index, lock, program, agenda: Agenda::default() };
    if lock.is_opaque {
        planner.together();
        planner.without_leases();
        return planner.agenda;
    }
    planner.faults_of_oracles();
    planner.at_release();
    planner.at_renewal();
    planner.at_work();
    planner.at_acquisition();
    planner.at_one_node();
    planner.together();
    planner.extras();
    if profile.ignores_work {
        restrict(&mut planner.agenda, &profile.harness);
    }
    planner.agenda
}

/// The plans that show whether a lock is renewed when its work takes longer, if that is open.
pub(crate) fn provocations(lock: &Lock, longest_ttl: Micros) -> Vec<Plan> {
    let is_open = lock.ttl.is_some_and(|ttl| ttl <= longest_ttl)
        && !lock.is_renewed()
        && !lock.outlasts_renewal();
    let has_work = |lease: &Sample| lease.steps > 0 && lease.first_step < lease.length;
    let Some(first) = choose(lock, |_| true, has_work).filter(|_| is_open) else {
        return Vec::new();
    };
    // At the first step, the renewer's thread may not have set its timer yet.
    let steps = lock.samples.iter().filter_map(|run| Some(run.get(first.skip)?.steps as u32));
    let middle = steps.min().map(|steps| u32::midpoint(2, steps)).filter(|middle| *middle > 1);
    let choices = [first].into_iter().chain(middle.map(|number| Choice { number, ..first }));
    choices.map(|it| Plan::alone(it.skip, &[it.step(Fault::Stall, Role::Work)])).collect()
}

impl Planner<'_> {
    pub(super) fn add(&mut self, aims: Vec<(Hazard, Aim)>, choice: Choice, plans: &[&[Step]]) {
        let mut open = Vec::new();
        for (hazard, aim) in aims {
            match aim {
                Ok(outcome) => open.push((hazard, outcome)),
                Err(outcome) => self.agenda.outcomes.push((hazard, outcome)),
            }
        }
        let is_slow = plans.iter().take(1).copied().flatten().any(|step| {
            let waits =
                step.fault.pauses() || matches!(step.fault, Fault::ReplyDelay | Fault::ReplyLoss);
            step.fault == Fault::Hold
                || step.fault == Fault::Partition && step.is_at_one_node()
                || waits && self.lock.ttl > Some(5 * SECOND)
        });
        let plans = plans.iter().map(|steps| Plan::alone(choice.skip, steps));
        if !open.is_empty() {
            let (lock, hits) = (self.index, choice.hits);
            self.agenda.scenarios.push(Scenario {
                lock,
                aims: open,
                plans: plans.collect(),
                hits,
                is_slow,
            });
        }
    }

    fn aim(&self, hazard: Hazard) -> (Hazard, Aim) {
        (hazard, self.program.aim(hazard))
    }

    /// For a fault that needs a suitable job. `lack` is the outcome if there is none.
    fn aim_unless(&self, hazard: Hazard, lack: Option<Outcome>) -> (Hazard, Aim) {
        (hazard, self.program.aim(hazard).and_then(|usual| lack.map_or(Ok(usual), Err)))
    }

    /// For a hazard that the undisturbed runs would have shown.
    fn without_fault(&mut self, hazard: Hazard) {
        let (Ok(outcome) | Err(outcome)) = self.program.aim(hazard);
        self.agenda.outcomes.push((hazard, outcome));
    }

    fn faults_of_oracles(&mut self) {
        for oracle in ORACLES {
            for &hazard in oracle.hazards() {
                if let Some(step) = oracle.fault(hazard) {
                    self.add(vec![self.aim(hazard)], first(self.lock), &[&[step]]);
                }
            }
        }
    }

    fn at_release(&mut self) {
        let (choice, plans) = self.races();
        let plans: Vec<&[Step]> = plans.iter().map(Vec::as_slice).collect();
        self.add(vec![self.aim(Hazard::RenewalAfterOwnRelease)], choice, &plans);
        self.without_fault(Hazard::RenewerNeverStops);
    }

    /// Plans in which a renewal is on its way when the work ends, the surest first.
    fn races(&self) -> (Choice, Vec<Vec<Step>>) {
        let lock = self.lock;
        let hold = |number| Step { number, ..Step::first(Fault::Hold, Role::Renew) };
        let is_renewed =
            |lease: &Sample| lease.is_released && (lease.renewals > 0 || lock.renews_after_stall);
        let skip = choose(lock, is_renewed, |_| true).map_or(0, |choice| choice.skip);
        let chosen = || {
            lock.samples.iter().filter_map(|run| {
                // Only the longest job reaches its last step and its last renewal.
                if lock.is_concurrent {
                    run.iter().max_by_key(|lease| lease.length)
                } else {
                    run.get(skip)
                }
            })
        };
        let is_alone = self.profile.can_attribute(lock);
        let late_step = chosen().map(|lease| lease.late_step).min().flatten().filter(|_| is_alone);
        let stall =
            |number| Step { number: Some(number), ..Step::first(Fault::ShortStall, Role::Work) };
        let last = chosen().map(|lease| lease.renewals).min().unwrap_or(0).max(1);
        let mut plans = Vec::new();
        if lock.is_released_at_shutdown() && lock.interval.is_some() {
            plans.push(vec![hold(Some(1))]);
        } else if lock.renews_after_stall {
            plans.push(vec![stall(late_step.unwrap_or(1)), hold(Some(1))]);
        } else if lock.is_steady() {
            plans.extend(late_step.map(|step| vec![stall(step), hold(Some(1))]));
            plans.extend([vec![hold(Some(last))], vec![hold(None)]]);
        } else {
            let plans = vec![vec![hold(None)], vec![hold(Some(last))], vec![hold(None)]];
            return (Choice { skip, number: 1, hits: 2 }, plans);
        }
        (Choice { skip, number: 1, hits: 1 }, plans)
    }

    fn at_renewal(&mut self) {
        let lock = self.lock;
        let notice = self.profile.work.time_to_notice();
        let needed = lock.ttl.unwrap_or(0) + notice;
        let long = at_renewal(lock, notice);
        let mut stalled = at_work(lock, lock.stall_margin() + notice);
        stalled.retain(|_| long.is_empty() && self.program.expires_in_time().is_ok());
        let with_spare_steps =
            at_work(lock, lock.stall_margin() + notice + 2 * self.profile.work.gap);
        let any_work =
            choose(lock, |lease| lease.steps > 0, |_| true).filter(|_| lock.renews_after_stall);
        let any_renewal = choose(lock, |lease| lease.renewals > 0, |_| true);
        // Where the fault happens, and whether a stall comes first.
        let usual =
            any_work.map_or((any_renewal.unwrap_or(first(lock)), false), |choice| (choice, true));
        let lasting = long.iter().map(|choice| (*choice, false));
        let lasting: Vec<_> = lasting.chain(stalled.iter().map(|choice| (*choice, true))).collect();
        let outlasting = |hazard| {
            self.aim_unless(hazard, lasting.is_empty().then(|| self.program.too_short(needed)))
        };
        // After a stall, a renewer has no time for a second try.
        let dies = self.aim_unless(
            Hazard::RenewerDies,
            long.is_empty().then(|| self.program.too_short(needed)),
        );
        let refused = outlasting(Hazard::WorksAfterRefusedRenewal);
        let scenarios = [
            (Fault::Steal, &lasting[..], vec![self.aim(Hazard::RenewsAnothersLock), refused]),
            (Fault::Partition, &lasting, vec![outlasting(Hazard::WorksAfterExpiry)]),
            (Fault::Refusal, &lasting, vec![dies]),
            (Fault::Amnesia, &[], vec![self.aim(Hazard::RenewalRecreatesKey)]),
        ];
        for (fault, places, aims) in scenarios {
            for (choice, stalls) in places.iter().copied().chain(places.is_empty().then_some(usual))
            {
                let after_stall = |at: Choice| {
                    [at.step(Fault::Stall, Role::Work), Step::first(fault, Role::Renew)]
                };
                // The first steps may come before the renewer has set its timer.
                let later = Choice { number: choice.number + 2, ..choice };
                let plans: &[&[Step]] = if !stalls {
                    &[&[choice.step(fault, Role::Renew)]]
                } else if places.is_empty() || with_spare_steps.contains(&choice) {
                    &[&after_stall(choice), &after_stall(later)]
                } else {
                    &[&after_stall(choice)]
                };
                self.add(aims.clone(), choice, plans);
            }
            if fault == Fault::Steal && lock.is_renewed() {
                self.also_at_majority(fault);
            }
        }
        self.without_fault(Hazard::ExpiresDespiteRenewals);
    }

    fn at_work(&mut self) {
        let notice = self.profile.work.time_to_notice();
        let mut choices = at_work(self.lock, notice);
        let aim = self.aim_unless(
            Hazard::WorksAfterPause,
            choices.is_empty().then(|| self.program.too_short(notice)),
        );
        choices.extend(choices.is_empty().then(|| first(self.lock)));
        for choice in choices {
            self.add(vec![aim.clone()], choice, &[&[choice.step(Fault::Pause, Role::Work)]]);
        }
    }

    fn at_acquisition(&mut self) {
        let at = |fault| Step::first(fault, Role::Acquire);
        let has_work = self.lock.has_work();
        let working = choose(
            self.lock,
            |_| true,
            |lease| if has_work { lease.steps > 0 } else { lease.shows_section },
        );
        let [late, denied, fails_open] =
            [Hazard::StartsAfterExpiry, Hazard::WorksAfterDenial, Hazard::FailsOpen].map(
                |hazard| self.aim_unless(hazard, working.is_none().then(|| self.program.no_work())),
            );
        let working = working.unwrap_or(first(self.lock));
        // The holder is killed when most of its lease is left.
        let has_grown = |lease: &Sample| {
            lease.renewals > 0 && lease.ttl.is_some_and(|ttl| lease.longest_rest > 2 * ttl)
        };
        let mut aims = vec![self.aim(Hazard::NoTtl), self.aim(Hazard::CrashBlocksLock)];
        if let Some(choice) = choose(self.lock, has_grown, |_| true) {
            let renewals =
                self.lock.leases().filter(|lease| has_grown(lease)).map(|lease| lease.renewals);
            let last = Choice { number: (renewals.min().unwrap_or(1) - 1).max(1), ..choice };
            self.add(aims.split_off(1), last, &[&[last.step(Fault::Kill, Role::Renew)]]);
        }
        self.add(aims, first(self.lock), &[&[at(Fault::Kill)]]);
        self.add(
            vec![self.aim(Hazard::BlockedByOwnKey)],
            first(self.lock),
            &[&[at(Fault::ReplyLoss)]],
        );
        self.add(vec![late], working, &[&[at(Fault::ReplyDelay)]]);
        let mut aims =
            vec![denied, self.aim(Hazard::RetriesWithoutPause), self.aim(Hazard::KeyLeft)];
        // Where no overlap could show, a denial must.
        let is_short = self.lock.exclusion == Exclusion::Excluded && !self.lock.can_overlap();
        aims.extend(is_short.then(|| self.aim(Hazard::TwoHolders)));
        self.add(aims, working, &[&[at(Fault::Steal)]]);
        self.also_at_majority(Fault::Steal);
        self.add(vec![fails_open.clone()], working, &[&[at(Fault::Down)]]);
        self.also_at_majority(Fault::Down);
        let outage = Step::first(Fault::Outage, Role::Start);
        self.add(vec![fails_open], Choice { skip: 0, number: 1, hits: 1 }, &[&[outage]]);
        for failure in [Fault::Busy, Fault::Reset] {
            let plan = [at(failure), Step::first(Fault::Late, Role::Cleanup)];
            self.add(vec![self.aim(Hazard::DeletedByLateCleanup)], first(self.lock), &[&plan]);
        }
        let flush = Step::first(Fault::Scripts, self.lock.cached_role().unwrap_or(Role::Acquire));
        self.add(vec![self.aim(Hazard::NeedsScriptCache)], first(self.lock), &[&[flush]]);
    }

    fn at_one_node(&mut self) {
        for (hazard, fault) in
            [(Hazard::NeedsAllNodes, Fault::Down), (Hazard::WaitsForAllNodes, Fault::Partition)]
        {
            let step = Step::first(fault, Role::Acquire).at(self.nodes(1));
            self.add(vec![self.aim(hazard)], first(self.lock), &[&[step]]);
        }
    }

    /// So many of the lock's servers. Those without other keys come first.
    fn nodes(&self, count: usize) -> Vec<usize> {
        let mut nodes = Vec::from_iter(self.lock.nodes.iter().copied());
        nodes.sort_by_key(|node| self.profile.data_nodes.contains(node));
        nodes.truncate(count);
        nodes
    }

    /// Repeats the last scenario with its last fault at just enough servers to leave no majority. That shows a client that counts wrong.
    fn also_at_majority(&mut self, fault: Fault) {
        let is_meant = |scenario: &&Scenario| {
            scenario.plans[0].steps.last().is_some_and(|step| step.fault == fault)
        };
        let last =
            self.agenda.scenarios.last().filter(is_meant).filter(|_| self.lock.nodes.len() >= 3);
        let Some(mut scenario) = last.cloned() else { return };
        for step in scenario.plans.iter_mut().filter_map(|plan| plan.steps.last_mut()) {
            *step = step.at(self.nodes(self.lock.nodes.len() - self.lock.quorum() + 1));
        }
        self.agenda.scenarios.push(scenario);
    }
}

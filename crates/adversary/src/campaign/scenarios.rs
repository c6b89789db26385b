//! Which plans to play against a lock, for the hazards that their oracles can look for.
//!
//! This file plans the faults at an acquisition and at a step of work. `renewals` has those at a renewal, `together`
//! the plans for several copies, `recovery` the faults that end, and `optional` the scenarios that aim at no hazard.

use super::choice::{Choice, at_work, choose, first};
use super::without_work::restrict;
use crate::log::{Micros, SECOND};
use crate::oracles::ORACLES;
use crate::oracles::requirements::{Aim, Program};
use crate::profile::{Exclusion, Lock, Profile, Sample};
use crate::results::Outcome;
use crate::{Fault, Hazard, Plan, Role, Step};

/// Runs that aim at some hazards.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) lock: usize,
    /// Each hazard, with its outcome if the faults hit and it is not seen. An optional scenario has no aims.
    pub(crate) aims: Vec<(Hazard, Outcome)>,
    /// Alternatives: if the faults of one plan do not hit, the next is tried.
    pub(crate) plans: Vec<Plan>,
    /// How many runs must hit.
    pub(crate) hits: usize,
    /// Whether a finding would come so late that its second run should not wait for the first.
    pub(crate) is_slow: bool,
}

impl Scenario {
    /// An optional scenario: one run of a plan that aims at no hazard. It can find any hazard, but cannot make one
    /// clean.
    pub(super) fn optional(lock: usize, plan: Plan) -> Scenario {
        Scenario { lock, aims: Vec::new(), plans: vec![plan], hits: 1, is_slow: false }
    }

    pub(super) fn aims_at(&self, hazard: Hazard) -> bool {
        self.aims.iter().any(|(aim, _)| *aim == hazard)
    }

    /// Whether the scenario only asks if the work goes on. Its runs say nothing about work without a lease.
    pub(super) fn tests_recovery(&self) -> bool {
        self.aims_at(Hazard::NeverRecovers) || self.plans[0].has(Fault::Overdue)
    }

    /// The key by which scenarios are sorted before they start, lowest first. Only a few can start at a time, so the
    /// test ends soonest if those begin that tend to take longest, counting the run that confirms a finding. For
    /// example, a denied attempt waits for all of `--patience`, while a kill shows its result at once.
    pub(crate) fn start_order(&self, profile: &Profile) -> u8 {
        let plan = &self.plans[0];
        let may_cost_lease = |step: &Step| {
            step.role == Role::Renew || step.role == Role::Work && step.fault.cuts_off()
        };
        let waits_for_long_ttl = profile.locks[self.lock].ttl > Some(profile.patience)
            && plan.steps.iter().any(may_cost_lease);
        let last = plan.steps.last().map(|step| (step.fault, step.role, step.is_at_one_node()));
        match last {
            Some(
                (Fault::Steal, Role::Release, _)
                | (Fault::Down | Fault::Steal, Role::Acquire, false),
            ) => 0,
            _ if self.aims_at(Hazard::ReadBeforeLock) || plan.has(Fault::Overdue) => 0,
            _ if waits_for_long_ttl && plan.has(Fault::SlowReply) => 0,
            Some((_, Role::Start, _)) if plan.others == 0 || !profile.is_service() => 1,
            _ if self.is_slow || waits_for_long_ttl => 1,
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

/// Builds the agenda of one lock.
pub(super) struct Planner<'a> {
    pub(super) profile: &'a Profile,
    /// The index of the lock in the profile.
    pub(super) index: usize,
    pub(super) lock: &'a Lock,
    pub(super) program: Program<'a>,
    pub(super) agenda: Agenda,
}

/// Plans the scenarios for the lock with this index, and gives an outcome to each hazard that needs or allows no run.
/// No scenario waits for a TTL above `longest_ttl`. The requests of an opaque lock have no known roles at which a fault
/// could aim, so only copies can test it.
pub(crate) fn agenda(profile: &Profile, index: usize, longest_ttl: Micros) -> Agenda {
    let lock = &profile.locks[index];
    let program = Program { profile, lock, longest_ttl };
    let mut planner = Planner { profile, index, lock, program, agenda: Agenda::default() };
    if lock.is_opaque {
        planner.with_copies();
        planner.leave_the_rest_unchecked();
        return planner.agenda;
    }
    planner.faults_of_oracles();
    planner.race_renewal_with_release();
    planner.fail_renewals();
    planner.pause_work();
    planner.crash_holder();
    planner.disturb_grant();
    planner.deny_attempt();
    planner.fail_servers();
    planner.delay_cleanup();
    planner.flush_scripts();
    planner.fail_one_server();
    planner.with_copies();
    planner.optional_scenarios();
    planner.demand_recovery();
    if profile.ignores_work {
        restrict(&mut planner.agenda, program);
    }
    planner.agenda
}

impl Planner<'_> {
    /// Adds a scenario for one copy with a single plan. See [`add_alternatives`](Self::add_alternatives).
    fn add(&mut self, aims: Vec<(Hazard, Aim)>, choice: Choice, steps: &[Step]) {
        self.add_alternatives(aims, choice, &[steps.to_vec()]);
    }

    /// Adds a scenario for one copy, whose `plans` are tried in turn until one hits. A hazard among the `aims` that no
    /// run can show gets its outcome at once. If that leaves no aim, nothing is played.
    pub(super) fn add_alternatives(
        &mut self,
        aims: Vec<(Hazard, Aim)>,
        choice: Choice,
        plans: &[Vec<Step>],
    ) {
        let mut checkable = Vec::new();
        for (hazard, aim) in aims {
            match aim {
                Ok(outcome) => checkable.push((hazard, outcome)),
                Err(outcome) => self.agenda.outcomes.push((hazard, outcome)),
            }
        }
        if checkable.is_empty() {
            return;
        }
        let is_slow = plans.iter().take(1).flatten().any(|step| self.takes_long(step));
        self.agenda.scenarios.push(Scenario {
            lock: self.index,
            aims: checkable,
            plans: plans.iter().map(|steps| Plan::alone(choice.skip, steps)).collect(),
            hits: choice.hits,
            is_slow,
        });
    }

    /// Whether a fault shows its result so late that the run which would confirm a finding should start beside the
    /// first. A held renewal or a single silent server is judged only when a whole job has had its time. Pauses and
    /// late or lost replies wait for the TTL, which matters if that is long.
    fn takes_long(&self, step: &Step) -> bool {
        let waits_for_ttl =
            step.fault.pauses() || matches!(step.fault, Fault::ReplyDelay | Fault::ReplyLoss);
        let waits_for_long_ttl = waits_for_ttl && self.lock.ttl > Some(5 * SECOND);
        let silences_one_server = step.fault == Fault::Partition && step.is_at_one_node();
        step.fault == Fault::Hold || silences_one_server || waits_for_long_ttl
    }

    /// A hazard, with its oracle's answer to whether runs can look for it in this program.
    pub(super) fn aim(&self, hazard: Hazard) -> (Hazard, Aim) {
        (hazard, self.program.aim(hazard))
    }

    /// Like [`aim`](Self::aim), for a hazard whose fault needs a suitable job. If there is none, `lack` has the outcome
    /// that says so. An objection of the oracle comes first: a lock that is never renewed needs no longer job.
    pub(super) fn aim_unless(&self, hazard: Hazard, lack: Option<Outcome>) -> (Hazard, Aim) {
        (hazard, self.program.aim(hazard).and_then(|usual| lack.map_or(Ok(usual), Err)))
    }

    /// Gives an outcome to a hazard that needs no scenario, because the undisturbed runs show it. A finding in those
    /// runs later takes the place of this outcome.
    pub(super) fn without_fault(&mut self, hazard: Hazard) {
        let (Ok(outcome) | Err(outcome)) = self.program.aim(hazard);
        self.agenda.outcomes.push((hazard, outcome));
    }

    /// Adds a scenario for each hazard whose fault is the same for all programs, and is therefore named by its oracle.
    fn faults_of_oracles(&mut self) {
        for oracle in ORACLES {
            for &hazard in oracle.hazards() {
                if let Some(step) = oracle.fault(hazard) {
                    self.add(vec![self.aim(hazard)], first(self.lock), &[step]);
                }
            }
        }
    }

    /// Pauses the holder until its lease has ended, to see whether it works on. Each phase of a job gets a pause if it
    /// has a step that leaves enough work to notice that. If no job is so long, the hazard is not checked.
    fn pause_work(&mut self) {
        let notice = self.profile.work.time_to_notice();
        let mut choices = at_work(self.lock, notice);
        let too_short = choices.is_empty().then(|| self.program.too_short(notice));
        let aim = self.aim_unless(Hazard::WorksAfterPause, too_short);
        // Without a suitable step nothing is played, but `add` must still record the outcome.
        choices.extend(choices.is_empty().then(|| first(self.lock)));
        for choice in choices {
            self.add(vec![aim.clone()], choice, &[choice.step(Fault::Pause, Role::Work)]);
        }
    }

    /// Kills the holder right after its grant, to see whether its key expires, and how soon. If renewals let the TTL
    /// grow, a later crash blocks the lock for longer, so `crash_blocks_lock` gets its kill at one of the last renewals
    /// instead.
    fn crash_holder(&mut self) {
        let has_grown = |lease: &Sample| {
            lease.renewals > 0 && lease.ttl.is_some_and(|ttl| lease.longest_rest > 2 * ttl)
        };
        let mut at_grant = vec![self.aim(Hazard::NoTtl)];
        let blocks_lock = self.aim(Hazard::CrashBlocksLock);
        if let Some(choice) = choose(self.lock, has_grown, |_| true) {
            let renewals =
                self.lock.leases().filter(|lease| has_grown(lease)).map(|lease| lease.renewals);
            let late = Choice { number: (renewals.min().unwrap_or(1) - 1).max(1), ..choice };
            self.add(vec![blocks_lock], late, &[late.step(Fault::Kill, Role::Renew)]);
        } else {
            at_grant.push(blocks_lock);
        }
        self.add(at_grant, first(self.lock), &[at_attempt(Fault::Kill)]);
    }

    /// For a hazard in which a job begins without a valid lease: chooses a lease whose job would be seen to begin, by
    /// its steps or else by a line or write of its locked section. If there is none, the hazard is not checked.
    fn aim_at_visible_job(&self, hazard: Hazard) -> ((Hazard, Aim), Choice) {
        let has_work = self.lock.has_work();
        let is_visible =
            |lease: &Sample| if has_work { lease.steps > 0 } else { lease.shows_section };
        let choice = choose(self.lock, |_| true, is_visible);
        let aim = self.aim_unless(hazard, choice.is_none().then(|| self.program.no_work()));
        (aim, choice.unwrap_or(first(self.lock)))
    }

    /// Loses the reply to a grant, to see whether the program leaves its own key to block the lock. Another scenario
    /// delays that reply beyond the TTL, to see whether the work still begins.
    fn disturb_grant(&mut self) {
        let blocked = self.aim(Hazard::BlockedByOwnKey);
        self.add(vec![blocked], first(self.lock), &[at_attempt(Fault::ReplyLoss)]);
        let (starts_late, choice) = self.aim_at_visible_job(Hazard::StartsAfterExpiry);
        self.add(vec![starts_late], choice, &[at_attempt(Fault::ReplyDelay)]);
    }

    /// Gives the lock to a rival before the program asks for it. One run shows whether the program then works anyway,
    /// retries without a pause, or leaves its other keys locked.
    fn deny_attempt(&mut self) {
        let (works, choice) = self.aim_at_visible_job(Hazard::WorksAfterDenial);
        let mut aims =
            vec![works, self.aim(Hazard::RetriesWithoutPause), self.aim(Hazard::KeyLeft)];
        // If jobs are too short for two copies to overlap, a denied copy must show that the lock keeps it out.
        let is_short = self.lock.exclusion == Exclusion::Excluded && !self.lock.can_overlap();
        aims.extend(is_short.then(|| self.aim(Hazard::TwoHolders)));
        self.add(aims, choice, &[at_attempt(Fault::Steal)]);
        self.repeat_without_majority(Fault::Steal);
    }

    /// Takes the servers away, to see whether the program then works without its lock. In one scenario they end the
    /// connection at its attempt. In another they refuse connections from its start, so that it cannot even ask.
    fn fail_servers(&mut self) {
        let (fails_open, choice) = self.aim_at_visible_job(Hazard::FailsOpen);
        self.add(vec![fails_open.clone()], choice, &[at_attempt(Fault::Down)]);
        self.repeat_without_majority(Fault::Down);
        let outage = Step::first(Fault::Outage, Role::Start);
        self.add(vec![fails_open], Choice { skip: 0, number: 1, hits: 1 }, &[outage]);
    }

    /// Lets a try fail, and delays its clean-up until the next try has succeeded, to see whether it deletes the new
    /// key. A client may clean up after a denial or only after an error, so each gets a scenario.
    fn delay_cleanup(&mut self) {
        for failure in [Fault::Busy, Fault::Reset] {
            let steps = [at_attempt(failure), Step::first(Fault::Late, Role::Cleanup)];
            self.add(vec![self.aim(Hazard::DeletedByLateCleanup)], first(self.lock), &steps);
        }
    }

    /// Lets the server forget its scripts just before one is called by its digest, to see whether the client sends it
    /// again.
    fn flush_scripts(&mut self) {
        let flush = Step::first(Fault::Scripts, self.lock.cached_role().unwrap_or(Role::Acquire));
        self.add(vec![self.aim(Hazard::NeedsScriptCache)], first(self.lock), &[flush]);
    }

    /// Lets one of the lock's servers go down, and in another scenario fall silent. A majority is left, so the lock
    /// should keep working.
    fn fail_one_server(&mut self) {
        for (hazard, fault) in
            [(Hazard::NeedsAllNodes, Fault::Down), (Hazard::WaitsForAllNodes, Fault::Partition)]
        {
            let step = at_attempt(fault).at(self.servers_to_disturb(1));
            self.add(vec![self.aim(hazard)], first(self.lock), &[step]);
        }
    }

    /// Chooses `count` of the lock's servers for a fault. Those without other keys come first, so that the fault spares
    /// the program's data where it can.
    fn servers_to_disturb(&self, count: usize) -> Vec<usize> {
        let mut nodes = Vec::from_iter(self.lock.nodes.iter().copied());
        nodes.sort_by_key(|node| self.profile.data_nodes.contains(node));
        nodes.truncate(count);
        nodes
    }

    /// Repeats the latest scenario, if it ends with this fault, with the fault at just enough servers to leave no
    /// majority: two of three, say. That catches a client which takes the grant of a minority for the lock. With fewer
    /// than three servers, nothing is added.
    pub(super) fn repeat_without_majority(&mut self, fault: Fault) {
        let ends_with_fault = |scenario: &&Scenario| {
            scenario.plans[0].steps.last().is_some_and(|step| step.fault == fault)
        };
        let servers = self.lock.nodes.len();
        let last = self.agenda.scenarios.last().filter(ends_with_fault).filter(|_| servers >= 3);
        let Some(mut scenario) = last.cloned() else { return };
        for step in scenario.plans.iter_mut().filter_map(|plan| plan.steps.last_mut()) {
            *step = step.at(self.servers_to_disturb(servers - self.lock.quorum() + 1));
        }
        self.agenda.scenarios.push(scenario);
    }
}

/// A fault at the first attempt to get the lock, on all servers.
pub(super) fn at_attempt(fault: Fault) -> Step {
    Step::first(fault, Role::Acquire)
}

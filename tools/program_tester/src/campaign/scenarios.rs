//! Which plans to play against a lock, for the hazards that their oracles can look for.
//!
//! `table` plans the answers to requests. This file has the other faults against one copy, `renewals` the race with the
//! release, `together` the plans for several copies, `recovery` the pauses that end, and `optional` the rest.

use super::choice::{Choice, at_work, choose, first};
use super::without_work::restrict;
use crate::log::{Micros, SECOND};
use crate::oracles::requirements::{Aim, Program};
use crate::profile::play::Play;
use crate::profile::{Lock, Profile, Sample};
use crate::results::Outcome;
use crate::{Cell, Experiment, Fault, Hazard, Plan, Role, Step};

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
    /// The cell of the table that the scenario plays, or to which it adds faults.
    pub(crate) cell: Option<Cell>,
    /// Whether the work must go on after the faults, even if that is no aim.
    pub(crate) watches_recovery: bool,
    /// The name under which `init` reads one of its runs.
    pub(crate) experiment: Option<Experiment>,
}

impl Scenario {
    /// An optional scenario: one run of a plan that aims at no hazard. It can find any hazard, but cannot make one
    /// clean.
    pub(super) fn optional(lock: usize, plan: Plan) -> Scenario {
        Scenario {
            lock,
            aims: Vec::new(),
            plans: vec![plan],
            hits: 1,
            is_slow: false,
            cell: None,
            watches_recovery: false,
            experiment: None,
        }
    }

    /// A run with one of the scenario's plans.
    pub(super) fn play(&self, profile: &Profile, plan: &Plan) -> Play {
        let mut wanted = Vec::from_iter(self.aims.iter().map(|(hazard, _)| *hazard));
        wanted.extend(
            (self.watches_recovery && !self.aims_at(Hazard::NeverRecovers))
                .then_some(Hazard::NeverRecovers),
        );
        if wanted.is_empty() && self.cell.is_none() {
            // Most optional scenarios look for work without a lease, under whichever name.
            wanted.push(if plan.has(Fault::LongHold) {
                Hazard::RenewalAfterOwnRelease
            } else if plan.has(Fault::Pause) && plan.has(Fault::Partition) {
                Hazard::WorksAfterPause
            } else {
                Hazard::WorksAfterExpiry
            });
        }
        Play { wanted, is_cell: self.cell.is_some(), ..Play::new(profile, self.lock, plan.clone()) }
    }

    pub(super) fn aims_at(&self, hazard: Hazard) -> bool {
        self.aims.iter().any(|(aim, _)| *aim == hazard)
    }

    /// Whether the scenario only asks if the work goes on. Its runs say nothing about work without a lease.
    pub(super) fn tests_recovery(&self) -> bool {
        self.cell.is_none()
            && (self.aims_at(Hazard::NeverRecovers) || self.plans[0].has_late_attempt())
    }

    /// The key by which scenarios are sorted before they start, lowest first. Only a few can start at a time, so the
    /// test ends soonest if those begin that tend to take longest, counting the run that confirms a finding. For
    /// example, a denied attempt waits for all of `--patience`, while a kill shows its result at once. Of the other cells,
    /// those with an aim are likeliest to find something, and come first.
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
                | (
                    Fault::Down | Fault::Steal | Fault::Partition | Fault::Outage,
                    Role::Acquire,
                    false,
                )
                | (Fault::LongHold, ..),
            ) => 0,
            _ if self.aims_at(Hazard::ReadBeforeLock) || plan.has(Fault::Overdue) => 0,
            _ if waits_for_long_ttl && plan.has(Fault::JustInTime) => 0,
            Some((_, Role::Start, _)) if plan.others == 0 || !profile.is_service() => 1,
            _ if self.is_slow || waits_for_long_ttl => 1,
            Some((Fault::Kill, ..)) => 5,
            // Faults at an attempt have the most follow-ups, which can only begin afterwards.
            _ if self.aims.is_empty() && self.cell.is_some() => {
                3 + u8::from(plan.steps[0].role != Role::Acquire)
            }
            _ => 2,
        }
    }
}

/// The scenarios of a lock, and the outcomes that need none.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    pub(crate) scenarios: Vec<Scenario>,
    pub(crate) outcomes: Vec<(Hazard, Outcome)>,
    /// The table of faults, with the reason for each cell that is left out.
    pub(crate) cells: Vec<(Cell, Option<&'static str>)>,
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
    planner.fill_table();
    planner.race_renewal_with_release();
    planner.pause_work();
    planner.crash_holder();
    planner.start_without_servers();
    planner.delay_cleanup();
    planner.flush_scripts();
    planner.with_copies();
    planner.optional_scenarios();
    planner.demand_recovery();
    if profile.ignores_work {
        restrict(&mut planner.agenda, program);
    }
    planner.agenda
}

impl Planner<'_> {
    /// Adds a [scenario](Self::scenario) with a single plan, unless no aim is left.
    pub(super) fn add(&mut self, aims: Vec<(Hazard, Aim)>, choice: Choice, steps: &[Step]) {
        let scenario = self.scenario(aims, choice, &[steps.to_vec()]);
        self.agenda.scenarios.extend((!scenario.aims.is_empty()).then_some(scenario));
    }

    /// A scenario for one copy, whose `plans` are tried in turn until one hits. A hazard among the `aims` that no run can
    /// show gets its outcome at once. If that leaves no aim, the scenario is optional.
    pub(super) fn scenario(
        &mut self,
        aims: Vec<(Hazard, Aim)>,
        choice: Choice,
        plans: &[Vec<Step>],
    ) -> Scenario {
        let mut scenario = Scenario {
            plans: plans.iter().map(|steps| Plan::alone(choice.skip, steps)).collect(),
            ..Scenario::optional(self.index, Plan::default())
        };
        for (hazard, aim) in aims {
            match aim {
                Ok(outcome) => scenario.aims.push((hazard, outcome)),
                Err(outcome) => self.agenda.outcomes.push((hazard, outcome)),
            }
        }
        if !scenario.aims.is_empty() && !scenario.tests_recovery() {
            scenario.hits = choice.hits;
            scenario.is_slow = plans[0].iter().any(|step| self.takes_long(step));
        }
        scenario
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

    /// Lets the servers refuse connections from the start, so that the program cannot even ask for its lock.
    fn start_without_servers(&mut self) {
        let lack = self.visible_job().is_none().then(|| self.program.no_work());
        let fails_open = self.aim_unless(Hazard::FailsOpen, lack);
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
}

/// A fault at the first attempt to get the lock, on all servers.
pub(super) fn at_attempt(fault: Fault) -> Step {
    Step::first(fault, Role::Acquire)
}

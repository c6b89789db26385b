//! Which plans to play against a lock, and why some hazards cannot be checked.

use leasehold_history::words::duration;

use super::choice::{Choice, at_renewal, at_work, choose, first};
use crate::judge::symptoms::SHORTEST_SILENT_LEASE;
use crate::log::{Micros, SECOND};
use crate::profile::{Lock, Profile, Sample};
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Plan, Role, Step};

/// What a program without visible work lacks.
pub const PRINT_STEPS: &str = "print a line such as \"charging order 7\" for each step under the lock, unbuffered; \
                               if you do, name it with --work '^charging'";
pub(super) const SHOW_WORK: &str = "print a line such as \"work orders:42\" for each step, unbuffered and only \
                         under the lock, and add --work '^work (\\S+)'";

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
            _ if waits_long && self.plans[0].has(Fault::SlowReply) => 0,
            Some((_, Role::Start, _))
                if self.plans[0].others == 0 || profile.service_time.is_none() =>
            {
                1
            }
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

/// A hazard that can be looked for, with its outcome if it is not seen; or else its outcome.
pub(super) type Aim = Result<Outcome, Outcome>;

pub(super) struct Planner<'a> {
    pub(super) profile: &'a Profile,
    pub(super) index: usize,
    pub(super) lock: &'a Lock,
    longest_ttl: Micros,
    pub(super) agenda: Agenda,
}

/// No scenario waits for a TTL above `longest_ttl`.
pub(crate) fn agenda(profile: &Profile, index: usize, longest_ttl: Micros) -> Agenda {
    let lock = &profile.locks[index];
    let mut planner = Planner { profile, index, lock, longest_ttl, agenda: Agenda::default() };
    if lock.is_opaque {
        planner.together();
        planner.without_leases();
        return planner.agenda;
    }
    planner.at_release();
    planner.at_renewal();
    planner.at_work();
    planner.at_acquisition();
    planner.at_one_node();
    planner.together();
    planner.extras();
    planner.agenda
}

/// The plans that show whether a lock is renewed when its work takes longer, if that is open.
pub(crate) fn provocations(lock: &Lock, longest_ttl: Micros) -> Vec<Plan> {
    let is_open = lock.ttl.is_some_and(|ttl| ttl <= longest_ttl)
        && !lock.is_renewed()
        && !outlasts_renewal(lock);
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

fn outlasts_renewal(lock: &Lock) -> bool {
    lock.ttl.is_some_and(|ttl| lock.longest(|lease| lease.length) > ttl * 9 / 10)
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

    fn at_release(&mut self) {
        let steal = Step::first(Fault::Steal, Role::Release);
        self.add(
            vec![(Hazard::DeletedByAnothersRelease, self.released())],
            first(self.lock),
            &[&[steal]],
        );

        let lost = Step::first(Fault::ReplyLoss, Role::Release);
        self.add(
            vec![(Hazard::ReleaseFailsJob, self.released().and(self.exits()))],
            first(self.lock),
            &[&[lost]],
        );

        let aim = vec![(Hazard::RenewalAfterOwnRelease, self.renewed().and(self.released()))];
        let (choice, plans) = self.races();
        self.add(aim, choice, &plans.iter().map(Vec::as_slice).collect::<Vec<_>>());

        let endless = self.renewed().and(self.released());
        self.agenda
            .outcomes
            .push((Hazard::RenewerNeverStops, endless.unwrap_or_else(|outcome| outcome)));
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
        stalled.retain(|_| long.is_empty() && self.waits().is_ok());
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
        let outlasts = |is_long: bool| {
            let enough = if is_long { open() } else { Err(too_short(needed)) };
            self.renewed().and(self.sees_work()).and(enough)
        };
        let refused = outlasts(!lasting.is_empty()).and(self.attributes());
        // After a stall, a renewer has no time for a second try.
        let dies = outlasts(!long.is_empty()).and(self.attributes());
        let scenarios = [
            (
                Fault::Steal,
                &lasting[..],
                vec![
                    (Hazard::RenewsAnothersLock, self.renewed()),
                    (Hazard::WorksAfterRefusedRenewal, refused),
                ],
            ),
            (
                Fault::Partition,
                &lasting,
                vec![(Hazard::WorksAfterExpiry, outlasts(!lasting.is_empty()))],
            ),
            (Fault::Refusal, &lasting, vec![(Hazard::RenewerDies, dies)]),
            (Fault::Amnesia, &[], vec![(Hazard::RenewalRecreatesKey, self.renewed())]),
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
            if fault == Fault::Steal && self.renewed().is_ok() {
                self.also_at_majority(fault);
            }
        }

        let futile = self.renewed().and_then(|clean| {
            let ttl = lock.ttl.unwrap_or(0);
            let is_kept = lock.longest(|lease| lease.length) > ttl;
            let has_tried = lock.leases().any(|lease| lease.renewals > 0) || is_kept;
            if has_tried { Ok(clean) } else { Err(too_short(ttl)) }
        });
        self.agenda
            .outcomes
            .push((Hazard::ExpiresDespiteRenewals, futile.unwrap_or_else(|outcome| outcome)));
    }

    fn at_work(&mut self) {
        let notice = self.profile.work.time_to_notice();
        let mut choices = at_work(self.lock, notice);
        let enough = if choices.is_empty() { Err(too_short(notice)) } else { open() };
        let aim = self.waits().and(self.sees_work()).and(enough).and(self.attributes());
        choices.extend(choices.is_empty().then(|| first(self.lock)));
        for choice in choices {
            self.add(
                vec![(Hazard::WorksAfterPause, aim.clone())],
                choice,
                &[&[choice.step(Fault::Pause, Role::Work)]],
            );
        }
    }

    fn at_acquisition(&mut self) {
        let at = |fault| Step::first(fault, Role::Acquire);
        let working = choose(self.lock, |_| true, |lease| lease.steps > 0);
        let starts = self.sees_work().and(working.map_or(Err(no_work(self.profile)), |_| open()));
        let working = working.unwrap_or(first(self.lock));
        let alone = starts.clone().and(self.attributes());
        let has_ttl =
            self.lock.ttl.map_or(Err(Outcome::not_applicable("the lock has no TTL")), |_| open());
        // The holder is killed when most of its lease is left.
        let has_grown = |lease: &Sample| {
            lease.renewals > 0 && lease.ttl.is_some_and(|ttl| lease.longest_rest > 2 * ttl)
        };
        let mut aims = vec![(Hazard::NoTtl, open()), (Hazard::CrashBlocksLock, has_ttl)];
        if let Some(choice) = choose(self.lock, has_grown, |_| true) {
            let renewals =
                self.lock.leases().filter(|lease| has_grown(lease)).map(|lease| lease.renewals);
            let last = Choice { number: (renewals.min().unwrap_or(1) - 1).max(1), ..choice };
            self.add(aims.split_off(1), last, &[&[last.step(Fault::Kill, Role::Renew)]]);
        }
        self.add(aims, first(self.lock), &[&[at(Fault::Kill)]]);
        self.add(
            vec![(Hazard::BlockedByOwnKey, self.waits())],
            first(self.lock),
            &[&[at(Fault::ReplyLoss)]],
        );
        let aims = vec![(Hazard::StartsAfterExpiry, self.waits().and(alone.clone()))];
        self.add(aims, working, &[&[at(Fault::ReplyDelay)]]);
        let mut aims =
            vec![(Hazard::WorksAfterDenial, alone), (Hazard::RetriesWithoutPause, open())];
        let left = if self.lock.is_concurrent { self.exits() } else { open() };
        aims.push((Hazard::KeyLeft, self.released().and(left)));
        self.add(aims, working, &[&[at(Fault::Steal)]]);
        self.also_at_majority(Fault::Steal);
        self.add(vec![(Hazard::FailsOpen, starts.clone())], working, &[&[at(Fault::Down)]]);
        self.also_at_majority(Fault::Down);
        let outage = Step::first(Fault::Outage, Role::Start);
        self.add(
            vec![(Hazard::FailsOpen, starts)],
            Choice { skip: 0, number: 1, hits: 1 },
            &[&[outage]],
        );
        for failure in [Fault::Busy, Fault::Reset] {
            let plan = [at(failure), Step::first(Fault::Late, Role::Cleanup)];
            self.add(vec![(Hazard::DeletedByLateCleanup, open())], first(self.lock), &[&plan]);
        }

        // Some libraries load their scripts with each acquisition.
        let cached = || self.lock.usages.values().filter(|usage| usage.needs_cache);
        let roles = [
            (Role::Renew, cached().any(|usage| usage.renews) && self.lock.interval.is_some()),
            (Role::Release, cached().any(|usage| usage.releases)),
            (Role::Acquire, cached().any(|usage| usage.acquires)),
        ];
        let role = roles.into_iter().find(|(_, is_cached)| *is_cached).map(|(role, _)| role);
        let aim = role
            .map_or(Err(Outcome::not_applicable("no script is called by its digest")), |_| open());
        let flush = Step::first(Fault::Scripts, role.unwrap_or(Role::Acquire));
        self.add(vec![(Hazard::NeedsScriptCache, aim)], first(self.lock), &[&[flush]]);
    }

    fn at_one_node(&mut self) {
        let lock = self.lock;
        let is_visible = lock.has_work() && self.profile.can_attribute(lock)
            || lock.leases().all(|lease| lease.length >= SHORTEST_SILENT_LEASE)
            || !lock.is_steady() && lock.longest(|lease| lease.length) >= 5 * SHORTEST_SILENT_LEASE;
        let aim = match lock.nodes.len() {
            ..3 => Err(Outcome::not_applicable("the lock has fewer than three servers")),
            _ if !is_visible => Err(no_work(self.profile)),
            _ => open(),
        };

        for (hazard, fault) in
            [(Hazard::NeedsAllNodes, Fault::Down), (Hazard::WaitsForAllNodes, Fault::Partition)]
        {
            let step = Step::first(fault, Role::Acquire).at(self.nodes(1));
            self.add(vec![(hazard, aim.clone())], first(self.lock), &[&[step]]);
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

    /// For hazards that show in how the command ends.
    fn exits(&self) -> Aim {
        match self.profile.service_time {
            Some(_) => {
                Ok(Outcome::out_of_reach("it shows only in a command that ends with its job"))
            }
            None => open(),
        }
    }

    fn released(&self) -> Aim {
        let is_released = self.lock.leases().any(|lease| lease.is_released);
        if is_released || self.lock.is_released_at_shutdown() {
            open()
        } else if self.lock.is_kept() {
            let reason = "no release was seen, not even after SIGTERM";
            Err(Outcome::not_checked(reason, "if a job releases the lock later, raise --for"))
        } else {
            Err(Outcome::not_applicable("the lock is never released"))
        }
    }

    fn renewed(&self) -> Aim {
        let lock = self.lock;
        if lock.is_renewed() {
            return open();
        }
        let Some(ttl) = lock.ttl else {
            return Err(Outcome::not_applicable("the lock has no TTL"));
        };
        if outlasts_renewal(lock) || lock.was_stalled {
            return Err(Outcome::not_applicable("the lock is not renewed"));
        }
        let reason = "no renewal was seen, but the jobs may be too short for one";
        Err(Outcome::not_checked(reason, &longer_job(ttl)))
    }

    pub(super) fn sees_work(&self) -> Aim {
        if let Some(other) = self.profile.locks.iter().find(|lock| lock.is_opaque) {
            let reason = format!("work may belong to {}, whose leases are unknown", other.name());
            Err(Outcome::not_checked(reason, "test each lock with a command of its own"))
        } else if self.lock.has_work() && self.profile.work.problem.is_none() {
            open()
        } else {
            Err(no_work(self.profile))
        }
    }

    /// Work without the lock may still be seen while no other key is held.
    pub(super) fn attributes(&self) -> Aim {
        if self.profile.can_attribute(self.lock) {
            return open();
        }
        Ok(Outcome::not_checked(
            "several keys are held at once, and the work names none",
            SHOW_WORK,
        ))
    }

    /// For scenarios that wait until a lease has ended.
    pub(super) fn waits(&self) -> Aim {
        match self.lock.ttl {
            None => Err(Outcome::not_applicable("the lock has no TTL")),
            Some(ttl) if ttl > self.longest_ttl => {
                let mut hint = "use a shorter TTL in the test".to_owned();
                if ttl < 3_600 * SECOND && self.lock.has_work() {
                    let factor = if self.profile.service_time.is_some() { 1 } else { 4 };
                    hint += &format!(", or add --timeout {}s", factor * (ttl / SECOND + 1));
                }
                Err(Outcome::not_checked(
                    format!("the TTL of {} is too long to wait for", duration(ttl)),
                    &hint,
                ))
            }
            Some(_) => open(),
        }
    }
}

pub(super) fn open() -> Aim {
    Ok(Outcome::clean())
}

pub(super) fn no_work(profile: &Profile) -> Outcome {
    let problem = profile.work.problem.as_deref();
    let hint = match (problem, &profile.hidden_output) {
        (Some(_), _) if profile.work.has_other_lines => {
            "change --work, or leave it out to see which lines are taken for work"
        }
        (_, Some(hidden)) => &hidden.hint,
        (Some(_), None) => {
            "flush each line as it is printed, and let no pipe or test runner capture it"
        }
        (None, None) => PRINT_STEPS,
    };
    let outcome = Outcome::not_checked(problem.unwrap_or("no work was seen"), hint);
    Outcome { is_due_to_work_regex: problem.is_some(), ..outcome }
}

fn too_short(needed: Micros) -> Outcome {
    Outcome::not_checked("the work ends too soon", &longer_job(needed))
}

fn longer_job(needed: Micros) -> String {
    if needed > 60 * SECOND {
        return "use a TTL of a few seconds in the test".to_owned();
    }
    format!("let a job work for {}s, or use a shorter TTL in the test", needed / SECOND + 1)
}

//! A whole test: learns the program, plays its scenarios, and repeats runs until they can be trusted.

use std::collections::{BTreeMap, BTreeSet};

use crate::evidence::{Evidence, Hit, evidence};
use crate::explore::explore;
use crate::learn::{Hints, add_renewals, background, learn, with_roles};
use crate::runner::{Play, Player, Progress, Runner, in_parallel};
use crate::scenarios::{Scenario, agenda, provocation};
use crate::trace::{End, Micros, Trace};
use crate::verdict::{Finding, Outcome, Refusal, Results, Verdict};
use crate::{Fault, Hazard, Plan, PlanFile, Profile, Role, Step};

/// How often a scenario is played until it hits, and how often a finding gets to recur.
const ROUNDS: usize = 4;
/// With random work, a defect may show only in some undisturbed runs.
const MORE_UNDISTURBED: usize = 4;
const OUTPUT_LINES: usize = 10;

/// What to test, and how.
#[derive(Clone, Debug)]
pub struct Options {
    /// What to play.
    pub task: Task,
    /// Patterns of the locks to disturb. Without any, all are.
    pub keys: Vec<String>,
    /// An expression for lines of work. Without it, work is learned.
    pub work: Option<String>,
    /// The most runs at a time.
    pub jobs: usize,
    /// For each run. Scenarios wait for TTLs of up to a quarter of it.
    pub timeout: Micros,
}

/// What to play after the undisturbed runs.
#[derive(Clone, Debug)]
pub enum Task {
    /// A scenario for each hazard.
    Scenarios,
    /// Those, and then all plans of up to so many faults.
    Explore(usize),
    /// One plan.
    Replay(PlanFile),
}

/// Tests the program that `player` runs.
///
/// # Errors
/// The first error of `player`.
pub fn test<P: Player>(player: &P, options: &Options) -> Result<Results, P::Error> {
    let campaign = Campaign { runner: Runner::new(player, options.jobs, options.timeout), options };
    let mut results = campaign.run();
    results.is_interrupted = campaign.runner.is_stopped();
    let rest = if results.is_interrupted {
        results.refusal = None;
        interrupted()
    } else {
        Outcome::not_checked("no scenario could be played", "")
    };
    let asked = if let Task::Replay(file) = &options.task { &[file.hazard] } else { Hazard::ALL };
    for hazard in asked {
        results.outcomes.entry(*hazard).or_insert_with(|| rest.clone());
    }
    results.runs = campaign.runner.finish()?;
    Ok(results)
}

pub(crate) struct Campaign<'a, P: Player> {
    pub(crate) runner: Runner<'a, P>,
    pub(crate) options: &'a Options,
}

/// What the runs of one scenario have shown.
#[derive(Default)]
pub(crate) struct Tally {
    /// The first finding of each hazard, and in how many runs with its plan it was seen.
    seen: BTreeMap<Hazard, (Finding, usize)>,
    plans: Vec<Plan>,
    hits: Vec<Hit>,
    has_harmless_stray: bool,
}

impl Tally {
    pub(crate) fn add(&mut self, plan: &Plan, evidence: Evidence) {
        self.plans.push(plan.clone());
        self.hits.push(evidence.hit);
        self.has_harmless_stray |= evidence.has_harmless_stray;
        for (hazard, finding) in evidence.findings {
            let hazard =
                self.seen.keys().copied().find(|known| known.is_like(hazard)).unwrap_or(hazard);
            let (first, count) = self.seen.entry(hazard).or_insert((finding, 0));
            *count += usize::from(first.plan == *plan);
        }
    }

    fn count(&self, hit: Hit) -> usize {
        self.hits.iter().filter(|other| **other == hit).count()
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = (Hazard, Outcome)> {
        self.seen.iter().map(|(hazard, (finding, count))| {
            let runs = self.plans.iter().filter(|plan| **plan == finding.plan).count();
            (*hazard, Outcome::seen(finding.clone(), *count, runs))
        })
    }
}

fn interrupted() -> Outcome {
    Outcome::new(Verdict::Inconclusive, "the test was interrupted", "")
}

impl<P: Player> Campaign<'_, P> {
    fn run(&self) -> Results {
        let mut results = Results::default();
        self.runner.player.show(Progress::Phase("undisturbed runs", 2));
        let traces = self.undisturbed(&mut results);
        results.profile = learn(&traces, self.hints(), &BTreeSet::new());
        results.refusal = refusal(&traces, &results.profile);
        let is_ready = results.refusal.is_none() && !self.runner.is_stopped();
        if is_ready {
            self.runner.use_all_cores();
            results.profile = self.refine(std::mem::take(&mut results.profile), &traces);
        } else if let Some(failed) =
            traces.iter().find(|trace| !has_succeeded(trace)).or(traces.last())
        {
            results.output =
                failed.lines().rev().take(OUTPUT_LINES).map(|(_, line)| line.to_owned()).collect();
            results.output.reverse();
        }
        let profile = results.profile.clone();
        let mut tally = Tally::default();
        if !profile.locks.is_empty() {
            let play = Play::undisturbed(&profile);
            for trace in &traces {
                tally.add(&play.plan, evidence(&play, &with_roles(&profile, trace)));
            }
        }
        match &self.options.task {
            _ if !is_ready => results.add(tally.findings()),
            Task::Replay(file) => results.add([(file.hazard, self.replay(&profile, file, tally))]),
            Task::Scenarios | Task::Explore(_) => self.scenarios(&profile, tally, &mut results),
        }
        if let Task::Explore(depth) = self.options.task
            && is_ready
        {
            explore(self, &profile, depth, &mut results);
        }
        results
    }

    fn hints(&self) -> Hints<'_> {
        Hints { keys: &self.options.keys, work: self.options.work.as_deref() }
    }

    fn longest_ttl(&self) -> Micros {
        self.options.timeout / 4
    }

    /// Two runs, at the same time if they can be.
    fn undisturbed(&self, results: &mut Results) -> Vec<Trace> {
        let run = || {
            let trace = self.runner.run(None);
            self.runner.player.show(Progress::Done);
            trace
        };
        let has_lock = |trace: &Trace| {
            !learn(std::slice::from_ref(trace), self.hints(), &BTreeSet::new()).locks.is_empty()
        };
        let mut traces = Vec::new();
        if !self.runner.is_serial() {
            traces = in_parallel(&[(); 2], 2, |()| run());
            let is_hopeless =
                |trace: &Trace| trace.end == End::TimedOut || trace.expects().is_some();
            let are_alike =
                traces.iter().all(has_succeeded) && has_lock(&traces[0]) == has_lock(&traces[1]);
            if are_alike || traces.iter().all(|trace| !has_succeeded(trace) && is_hopeless(trace)) {
                return traces;
            }
            traces.retain(|trace| has_succeeded(trace) && has_lock(trace));
            self.runner.take_turns();
            results.runs_collide = true;
        }
        while traces.len() < 2 && traces.iter().all(has_succeeded) {
            traces.push(run());
        }
        results.runs_collide &= traces.iter().all(has_succeeded);
        traces
    }

    /// Short runs that tell background activity from work, and find renewals that short work hides.
    fn refine(&self, mut profile: Profile, traces: &[Trace]) -> Profile {
        let play = |profile: &Profile, lock, plan| Play {
            profile: profile.clone(),
            lock,
            plan,
            wanted: Vec::new(),
        };
        let with_work = profile.locks.iter().position(|lock| lock.has_work());
        if let Some(lock) = with_work.filter(|_| profile.work.regex.is_none()) {
            let plan = Plan { skip: 0, steps: vec![Step::first(Fault::Delay, Role::Acquire)] };
            let background = background(&self.runner.run(Some(&play(&profile, lock, plan))));
            if !background.is_empty() {
                profile = learn(traces, self.hints(), &background);
            }
        }
        let chosen = profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen);
        let plans = chosen
            .filter_map(|(index, lock)| Some((index, provocation(lock, self.longest_ttl())?)));
        let plays: Vec<Play> = plans.map(|(lock, plan)| play(&profile, lock, plan)).collect();
        if !plays.is_empty() {
            self.runner
                .player
                .show(Progress::Phase("stalls, to see whether the lock is renewed", plays.len()));
        }
        let stalled = in_parallel(&plays, self.options.jobs, |play| {
            let mut runs = (0..ROUNDS).map(|_| self.runner.run(Some(play)));
            let tolerated = play.profile.locks[play.lock].tolerated_stall();
            let trace = runs.find(|run| {
                run.fired(0).is_some_and(|(at, _)| !run.has_stalled(tolerated, at, run.until))
            });
            self.runner.player.show(Progress::Done);
            trace
        });
        for (play, trace) in plays.iter().zip(stalled) {
            let lock = &mut profile.locks[play.lock];
            lock.was_stalled = trace.is_some();
            if let Some(trace) = trace {
                add_renewals(lock, play.lock, &trace);
                profile.scripts.extend(trace.scripts);
            }
        }
        profile
    }

    fn scenarios(&self, profile: &Profile, mut undisturbed: Tally, results: &mut Results) {
        let chosen: Vec<usize> =
            (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen).collect();
        let named = |lock: usize, (hazard, mut outcome): (Hazard, Outcome)| {
            if chosen.len() > 1
                && !outcome.reason.is_empty()
                && outcome.verdict != Verdict::NotApplicable
            {
                outcome.reason = format!("{}: {}", profile.locks[lock].name(), outcome.reason);
            }
            (hazard, outcome)
        };
        let mut scenarios = Vec::new();
        for &lock in &chosen {
            let agenda = agenda(profile, lock, self.longest_ttl());
            results.add(agenda.outcomes.into_iter().map(|outcome| named(lock, outcome)));
            scenarios.extend(agenda.scenarios);
        }
        scenarios.sort_by_key(|scenario| !scenario.is_slow);
        self.runner.player.show(Progress::Phase("scenarios", scenarios.len()));
        let outcomes = std::thread::scope(|scope| {
            scope.spawn(|| {
                if chosen.iter().any(|lock| !profile.locks[*lock].is_steady()) {
                    self.repeat(&Play::undisturbed(profile), MORE_UNDISTURBED, &mut undisturbed);
                }
                while undisturbed.count(Hit::Yes) < 2 && undisturbed.hits.len() < 2 + ROUNDS {
                    self.repeat(&Play::undisturbed(profile), 1, &mut undisturbed);
                }
                self.confirm(profile, &mut undisturbed);
            });
            in_parallel(&scenarios, self.options.jobs, |scenario| {
                let outcomes = self.scenario(profile, scenario);
                self.runner.player.show(Progress::Done);
                outcomes
            })
        });
        // The plan that aims at a hazard explains it best.
        for is_aimed in [true, false] {
            for (scenario, outcomes) in scenarios.iter().zip(&outcomes) {
                let aims_at = |hazard: &Hazard| scenario.aims.iter().any(|(aim, _)| aim == hazard);
                let own = outcomes.iter().filter(|(hazard, _)| aims_at(hazard) == is_aimed);
                results.add(own.map(|outcome| named(scenario.lock, outcome.clone())));
            }
        }
        results.add(undisturbed.findings());
        if undisturbed.count(Hit::Yes) == 0 {
            let hazards = [Hazard::ExpiresDespiteRenewals, Hazard::RenewerNeverStops];
            results.add(
                hazards.map(|hazard| {
                    (hazard, self.unseen(hazard, &Outcome::clean(), &undisturbed, 1))
                }),
            );
        }
    }

    fn scenario(&self, profile: &Profile, scenario: &Scenario) -> Vec<(Hazard, Outcome)> {
        let wanted: Vec<Hazard> = scenario.aims.iter().map(|(hazard, _)| *hazard).collect();
        let mut tally = Tally::default();
        let mut plans = scenario.plans.iter().cycle().peekable();
        let enough =
            |tally: &Tally| tally.count(Hit::Yes) + tally.count(Hit::BlockedWork) >= scenario.hits;
        for round in 0..ROUNDS {
            let is_shown = wanted.iter().all(|hazard| tally.seen.contains_key(hazard));
            let Some(plan) = plans.peek().filter(|_| !is_shown && !enough(&tally)) else { break };
            let play = Play {
                profile: profile.clone(),
                lock: scenario.lock,
                plan: (*plan).clone(),
                wanted: wanted.clone(),
            };
            let is_eager = (scenario.is_slow || round > 1) && !self.runner.is_serial();
            let copies =
                scenario.hits.saturating_sub(tally.count(Hit::Yes)).max(1 + usize::from(is_eager));
            let misses = tally.count(Hit::No);
            self.repeat(&play, copies, &mut tally);
            if tally.count(Hit::No) - misses == copies {
                plans.next();
            }
        }
        self.confirm(profile, &mut tally);
        let unseen = scenario.aims.iter().map(|(hazard, outcome)| {
            (*hazard, self.unseen(*hazard, outcome, &tally, scenario.hits))
        });
        tally.findings().chain(unseen).collect()
    }

    /// The outcome of a hazard that was not seen. `usual` is that after enough hits.
    fn unseen(&self, hazard: Hazard, usual: &Outcome, tally: &Tally, needed: usize) -> Outcome {
        let runs = tally.hits.len();
        if tally.count(Hit::Yes) >= needed {
            let is_remarkable =
                hazard == Hazard::RenewalAfterOwnRelease && tally.has_harmless_stray;
            let remark =
                "a renewal can run after the release; it stored nothing, and no complaint was seen";
            if is_remarkable { Outcome::new(Verdict::Clean, remark, "") } else { usual.clone() }
        } else if self.runner.is_stopped() {
            interrupted()
        } else if tally.count(Hit::BlockedWork) > 0 {
            let reason = "the work shares the lock's connection, so it stops with it";
            Outcome::not_checked(reason, "give the lock a connection of its own")
        } else if tally.count(Hit::Stalled) > 0 {
            let reason =
                format!("the machine stalled in {} of {runs} runs", tally.count(Hit::Stalled));
            Outcome::new(
                Verdict::Inconclusive,
                reason,
                "lower --jobs, or use a longer TTL in the test",
            )
        } else {
            let reason = format!("the fault hit in {} of {runs} runs", tally.count(Hit::Yes));
            Outcome::new(
                Verdict::Inconclusive,
                reason,
                "let the jobs take the same time in each run",
            )
        }
    }

    fn repeat(&self, play: &Play, copies: usize, tally: &mut Tally) {
        let run = |(): &()| {
            if play.plan.steps.is_empty() {
                return evidence(play, &with_roles(&play.profile, &self.runner.run(None)));
            }
            evidence(play, &self.runner.run(Some(play)))
        };
        for evidence in in_parallel(&vec![(); copies], copies, run) {
            tally.add(&play.plan, evidence);
        }
    }

    /// Repeats the plans of the findings that were seen once.
    pub(crate) fn confirm(&self, profile: &Profile, tally: &mut Tally) {
        for round in 1..ROUNDS {
            let mut plays: Vec<Play> = Vec::new();
            for (hazard, (finding, _)) in tally.seen.iter().filter(|(_, (_, count))| *count == 1) {
                match plays.iter_mut().find(|play| play.plan == finding.plan) {
                    Some(play) => play.wanted.push(*hazard),
                    None => plays.push(Play {
                        profile: profile.clone(),
                        lock: finding.lock,
                        plan: finding.plan.clone(),
                        wanted: vec![*hazard],
                    }),
                }
            }
            for play in plays {
                let is_sure = round == 1 && profile.locks[play.lock].is_steady();
                self.repeat(&play, if is_sure || self.runner.is_serial() { 1 } else { 2 }, tally);
            }
        }
    }

    fn replay(&self, profile: &Profile, file: &PlanFile, mut tally: Tally) -> Outcome {
        let lock = profile.locks.iter().position(|lock| lock.pattern == file.lock).unwrap_or(0);
        let play =
            Play { profile: profile.clone(), lock, plan: file.plan(), wanted: vec![file.hazard] };
        if !play.plan.steps.is_empty() {
            tally = Tally::default();
        }
        // With random work, one run may disturb a job that is too short.
        let needed = if profile.locks[lock].is_steady() { 1 } else { ROUNDS };
        self.runner.player.show(Progress::Phase("replay", 1));
        while !tally.seen.contains_key(&file.hazard)
            && tally.count(Hit::Yes) < needed
            && tally.hits.len() < needed + ROUNDS
        {
            self.repeat(&play, 1, &mut tally);
        }
        match tally.seen.remove(&file.hazard) {
            // It was seen when the plan was saved.
            Some((finding, count)) => Outcome::seen(finding, count + 1, tally.hits.len()),
            None => self.unseen(
                file.hazard,
                &self.when_unseen(profile, lock, file.hazard),
                &tally,
                needed,
            ),
        }
    }

    /// A replay is only clean if the hazard can be seen in the program as it is now.
    fn when_unseen(&self, profile: &Profile, lock: usize, hazard: Hazard) -> Outcome {
        let agenda = agenda(profile, lock, self.longest_ttl());
        let aims = agenda.scenarios.into_iter().flat_map(|scenario| scenario.aims);
        let mut outcomes = agenda.outcomes.into_iter().chain(aims);
        let hidden = outcomes
            .find(|(aim, outcome)| *aim == hazard && outcome.verdict == Verdict::NotChecked);
        hidden.map_or_else(Outcome::clean, |(_, outcome)| outcome)
    }
}

fn has_succeeded(trace: &Trace) -> bool {
    trace.end == End::Exited(Some(0))
}

fn refusal(traces: &[Trace], profile: &Profile) -> Option<Refusal> {
    let failed = traces.iter().find(|trace| !has_succeeded(trace));
    let has_leases = profile.locks.iter().any(|lock| lock.is_chosen && lock.lease_count() > 0);
    if failed.is_none() && has_leases {
        return None;
    }
    // Some clients only ask whether the server is a cluster, and then use it as it is.
    let has_requests = traces.iter().any(|trace| trace.requests().next().is_some());
    let expected = traces.iter().find_map(Trace::expects).filter(|_| !has_requests);
    Some(match (expected, failed) {
        (Some(deployment), _) => Refusal::Expects(deployment),
        (None, Some(failed)) => Refusal::Failed(failed.end),
        (None, None) if !has_requests => Refusal::NoRequest,
        (None, None) if profile.locks.iter().all(|lock| lock.lease_count() == 0) => Refusal::NoLock,
        (None, None) => Refusal::NoChosenLock,
    })
}

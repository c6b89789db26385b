//! Repeats runs until they can be trusted: a run must count, and a finding must recur.

use std::collections::BTreeMap;

use super::Campaign;
use super::parallel::in_parallel;
use super::runner::Player;
use super::scenarios::Scenario;
use crate::inference::with_roles;
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::void::Void;
use crate::profile::play::Play;
use crate::results::{Finding, Outcome, Verdict};
use crate::{Hazard, Plan, Profile};

/// How often a scenario is played until it hits, and how often a finding gets to recur.
pub(crate) const ROUNDS: usize = 4;

/// What the runs of one scenario or schedule have shown.
#[derive(Clone, Default)]
pub(crate) struct Tally {
    /// The first finding of each hazard, and in how many runs with its plan it was seen.
    pub(crate) seen: BTreeMap<Hazard, (Finding, usize)>,
    plans: Vec<Plan>,
    /// For each run.
    pub(crate) voids: Vec<Option<Void>>,
    /// How many of them the machine has spoilt, or may have.
    spoilt: usize,
    /// Of the runs that have hit.
    reservations: BTreeMap<Hazard, Outcome>,
    /// The reservations of the other runs.
    obstacles: BTreeMap<Hazard, Outcome>,
    /// The findings that could neither be confirmed nor taken back.
    pub(crate) undecided: BTreeMap<Hazard, Outcome>,
    /// See [`Judgement`].
    pub(crate) has_overlap: bool,
    pub(crate) has_passed_rival: bool,
}

impl Tally {
    pub(crate) fn add(&mut self, plan: &Plan, judgement: Judgement) {
        self.plans.push(plan.clone());
        self.voids.push(judgement.void);
        self.spoilt += usize::from(judgement.is_spoilt());
        self.has_overlap |= judgement.has_overlap;
        self.has_passed_rival |= judgement.has_passed_rival;
        let reservations =
            if judgement.void.is_none() { &mut self.reservations } else { &mut self.obstacles };
        for (hazard, outcome) in judgement.caveats {
            if reservations.get(&hazard).is_none_or(|known| outcome.verdict <= known.verdict) {
                reservations.insert(hazard, outcome);
            }
        }
        for (hazard, finding) in judgement.findings {
            let hazard =
                self.seen.keys().copied().find(|known| known.is_like(hazard)).unwrap_or(hazard);
            let is_allowed = finding.is_allowed;
            if !is_allowed && self.seen.get(&hazard).is_some_and(|(first, _)| first.is_allowed) {
                self.seen.remove(&hazard);
            }
            let (first, count) = self.seen.entry(hazard).or_insert((finding, 0));
            *count += usize::from(first.plan == *plan && first.is_allowed == is_allowed);
        }
    }

    /// Takes a finding back.
    pub(crate) fn acquit(&mut self, hazard: Hazard, remark: &str) {
        self.seen.remove(&hazard);
        self.reservations.insert(hazard, Outcome::new(Verdict::Clean, remark, ""));
    }

    /// Replaces a finding with an outcome that decides nothing, also if the scenario does not aim at its hazard.
    pub(crate) fn leave_open(&mut self, hazard: Hazard, outcome: Outcome) {
        self.seen.remove(&hazard);
        self.reservations.insert(hazard, outcome.clone());
        self.undecided.insert(hazard, outcome);
    }

    /// Whether the program, and not chance, has kept the faults from hitting.
    fn is_obstructed(&self) -> bool {
        self.misses() > 1
            && !self.is_spoilt()
            && self.obstacles.values().any(|obstacle| obstacle.verdict == Verdict::NotChecked)
    }

    /// Whether no run has shown the program on a machine that kept up.
    pub(crate) fn is_spoilt(&self) -> bool {
        self.spoilt == self.voids.len()
    }

    /// How many runs were void for this reason, or with `None` have counted.
    pub(crate) fn count(&self, void: Option<Void>) -> usize {
        self.voids.iter().filter(|other| **other == void).count()
    }

    /// How many runs with this plan have counted.
    fn hits_of(&self, plan: &Plan) -> usize {
        let runs = self.plans.iter().zip(&self.voids);
        runs.filter(|(played, void)| *played == plan && void.is_none()).count()
    }

    /// How many were void for a reason that another plan may avoid.
    fn misses(&self) -> usize {
        let is_miss =
            |void: &&Void| !matches!(void, Void::Stalled | Void::UnclearTimes | Void::BlockedWork);
        self.voids.iter().flatten().filter(is_miss).count()
    }

    /// The outcome of a replay that has shown this hazard. It was seen once more when its plan was saved.
    pub(crate) fn replayed(&self, hazard: Hazard) -> Option<Outcome> {
        let (_, (finding, count)) = self.seen.iter().find(|(seen, _)| seen.is_like(hazard))?;
        Some(Outcome::seen(finding.clone(), count + 1, self.voids.len()))
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = (Hazard, Outcome)> {
        let seen = self.seen.iter().map(|(hazard, (finding, count))| {
            let runs = self.plans.iter().filter(|plan| **plan == finding.plan).count();
            (*hazard, Outcome::seen(finding.clone(), *count, runs))
        });
        seen.chain(self.undecided.clone())
    }
}

pub(crate) fn interrupted() -> Outcome {
    Outcome::new(Verdict::Inconclusive, "the test was interrupted", "")
}

impl<P: Player> Campaign<'_, P> {
    /// Plays a scenario until it has hit, and confirms the findings that it aims at.
    pub(crate) fn scenario(&self, profile: &Profile, scenario: &Scenario) -> Tally {
        let tally = self.play_scenario(profile, scenario);
        let tally = self.confirm_with_other_plans(profile, scenario, &tally).unwrap_or(tally);
        let stray = tally.reservations.get(&Hazard::RenewalAfterOwnRelease);
        if !stray.is_some_and(|outcome| outcome.is_in_doubt) || !tally.seen.is_empty() {
            return tally;
        }
        // The reply to the release was held after the late renewal, and that may have been just about its timeout.
        // A line that this has caused does not come after a shorter hold, but a complaint about the renewal does.
        let again =
            self.play_scenario(&Profile { listens_briefly: true, ..profile.clone() }, scenario);
        if again.count(None) > 0 { again } else { tally }
    }

    /// Plays a scenario again without a plan that has shown a finding once, and has missed in all its other runs.
    /// Returns those runs if the finding recurs in them.
    ///
    /// A plan can hit by luck. For example, a stall at the first step makes a renewal due only if the renewer has set
    /// its timer by then, and on a busy machine the signal sometimes comes late enough for that.
    fn confirm_with_other_plans(
        &self,
        profile: &Profile,
        scenario: &Scenario,
        tally: &Tally,
    ) -> Option<Tally> {
        let (hazard, (lucky, _)) = tally.seen.iter().find(|(hazard, (finding, count))| {
            *count == 1 && scenario.aims_at(**hazard) && tally.hits_of(&finding.plan) <= 1
        })?;
        let mut rest = scenario.clone();
        rest.plans.retain(|plan| *plan != lucky.plan);
        let again = (!rest.plans.is_empty()).then(|| self.play_scenario(profile, &rest))?;
        let is_confirmed = |hazard| again.seen.get(hazard).is_some_and(|(_, count)| *count > 1);
        let loses_nothing = tally.seen.keys().all(|seen| again.seen.contains_key(seen));
        (is_confirmed(hazard) && loses_nothing).then_some(again)
    }

    fn play_scenario(&self, profile: &Profile, scenario: &Scenario) -> Tally {
        let wanted: Vec<Hazard> = scenario.aims.iter().map(|(hazard, _)| *hazard).collect();
        let mut tally = Tally::default();
        let mut plans = scenario.plans.iter().cycle().peekable();
        let mut missed_plans = 0;
        let enough = |tally: &Tally| {
            tally.count(None) + tally.count(Some(Void::BlockedWork)) >= scenario.hits
        };
        for round in 0..ROUNDS {
            let is_shown = if scenario.plans[0].schedule.is_some() {
                round > 1 || !tally.seen.is_empty()
            } else if wanted.is_empty() {
                !tally.is_spoilt()
            } else {
                wanted.iter().all(|hazard| tally.seen.contains_key(hazard))
                    || (missed_plans >= scenario.plans.len() && tally.is_obstructed())
            };
            let Some(plan) = plans.peek().filter(|_| !is_shown && !enough(&tally)) else { break };
            let play = Play {
                profile: profile.clone(),
                lock: scenario.lock,
                plan: (*plan).clone(),
                // An extra looks for work without a lease, under whichever name.
                wanted: if wanted.is_empty() {
                    vec![Hazard::WorksAfterExpiry]
                } else {
                    wanted.clone()
                },
            };
            let is_eager = (scenario.is_slow || round > 1) && !self.runner.is_serial();
            let copies =
                scenario.hits.saturating_sub(tally.count(None)).max(1 + usize::from(is_eager));
            let misses = tally.misses();
            self.repeat(&play, copies, &mut tally);
            if tally.misses() - misses == copies {
                plans.next();
                missed_plans += 1;
            }
        }
        self.confirm(profile, &mut tally, ROUNDS, |hazard| wanted.contains(&hazard));
        tally
    }

    /// The outcome of a hazard that was not seen. `usual` is that after enough hits.
    pub(crate) fn unseen(
        &self,
        hazard: Hazard,
        usual: &Outcome,
        tally: &Tally,
        needed: usize,
    ) -> Outcome {
        let runs = tally.voids.len();
        if tally.count(None) >= needed {
            let reservation = tally
                .reservations
                .get(&hazard)
                .filter(|outcome| usual.verdict == Verdict::Clean || outcome.is_in_doubt);
            reservation.unwrap_or(usual).clone()
        } else if self.runner.is_stopped() {
            interrupted()
        } else if tally.count(Some(Void::BlockedWork)) > 0 {
            Outcome::not_checked(Void::BlockedWork.reason(), Void::BlockedWork.hint())
        } else if let Some(obstacle) =
            tally.obstacles.get(&hazard).filter(|obstacle| obstacle.verdict == Verdict::NotChecked)
            && !tally.is_spoilt()
        {
            obstacle.clone()
        } else if tally.spoilt > 0 && tally.spoilt == tally.count(Some(Void::UnclearTimes)) {
            Outcome::doubt(Void::UnclearTimes.reason(), Void::UnclearTimes.hint())
        } else if tally.spoilt > 0 {
            let reason = format!("{} in {} of {runs} runs", Void::Stalled.reason(), tally.spoilt);
            let jobs = if self.runner.is_serial() { "" } else { "lower --jobs, or " };
            Outcome::new(Verdict::Inconclusive, reason, &format!("{jobs}{}", Void::Stalled.hint()))
        } else {
            let reason = format!("the fault hit in {} of {runs} runs", tally.count(None));
            Outcome::new(
                Verdict::Inconclusive,
                reason,
                "if the jobs vary, let them take the same time in each run; --allow accepts a hazard",
            )
        }
    }

    pub(crate) fn repeat(&self, play: &Play, copies: usize, tally: &mut Tally) {
        let run = |(): &()| {
            if play.plan.is_plain() {
                return judge(play, &with_roles(&play.profile, &self.runner.run(None)));
            }
            judge(play, &self.runner.run(Some(play)))
        };
        for judgement in in_parallel(&vec![(); copies], copies, run) {
            tally.add(&play.plan, judgement);
        }
    }

    /// Repeats the plans of the findings that were seen once and are `open`, for up to so many `rounds`.
    pub(crate) fn confirm(
        &self,
        profile: &Profile,
        tally: &mut Tally,
        rounds: usize,
        is_open: impl Fn(Hazard) -> bool,
    ) {
        for round in 1..rounds {
            let mut plays: Vec<Play> = Vec::new();
            for (hazard, (finding, _)) in
                tally.seen.iter().filter(|(hazard, (_, count))| *count == 1 && is_open(**hazard))
            {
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
}

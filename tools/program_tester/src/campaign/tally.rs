//! Repeats runs until they can be trusted: a run must count, and a finding must recur.

use std::collections::{BTreeMap, BTreeSet};

use super::Campaign;
use super::parallel::in_parallel;
use crate::inference::with_roles;
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::void::Void;
use crate::profile::play::Play;
use crate::results::{Finding, Outcome, Verdict};
use crate::{Form, Hazard, Log, Observed, Plan, Profile, Timeline};

/// How often a scenario is played until it hits, and how often a finding gets to recur.
pub(crate) const ROUNDS: usize = 4;

/// What the runs of one scenario or schedule have shown.
#[derive(Clone, Default)]
pub(crate) struct Tally {
    /// The first finding of each hazard, and in how many runs with its plan it was seen.
    pub(crate) seen: BTreeMap<Hazard, (Finding, usize)>,
    /// The plan of each run, and why the run is void if it is.
    runs: Vec<(Plan, Option<Void>)>,
    /// How many runs the machine has spoilt, or may have.
    spoilt: usize,
    /// The worst caveat of each hazard in the runs that have hit. See [`Judgement::caveats`].
    caveats: BTreeMap<Hazard, Outcome>,
    /// The worst caveat of each hazard in the void runs, which may say why those have not hit.
    caveats_of_void_runs: BTreeMap<Hazard, Outcome>,
    /// The findings that could neither be confirmed nor taken back.
    pub(crate) undecided: BTreeMap<Hazard, Outcome>,
    /// The hazards whose findings were taken back. A later run of the same plan shows them again, and is ignored.
    dismissed: BTreeSet<Hazard>,
    /// Whether two copies have worked at once in any run.
    pub(crate) has_overlap: bool,
    /// Whether the program has got the lock in any run although an imitated rival had it.
    pub(crate) has_passed_rival: bool,
    /// What the program has done in the first run that has hit.
    pub(crate) observed: Option<Observed>,
    /// The timeline of that run, if its play has asked for one.
    pub(crate) timeline: Option<Timeline>,
}

impl Tally {
    /// Adds a run with this plan. The caveats of void runs are kept apart, so that a run which has missed does not
    /// lessen what another has proved.
    pub(crate) fn add(&mut self, plan: &Plan, judgement: Judgement) {
        self.runs.push((plan.clone(), judgement.void));
        self.spoilt += usize::from(judgement.is_spoilt());
        self.has_overlap |= judgement.has_overlap;
        self.has_passed_rival |= judgement.has_passed_rival;
        let has_hit = judgement.void.is_none();
        self.observed = self.observed.take().or(judgement.observed.filter(|_| has_hit));
        self.timeline = self.timeline.take().or(judgement.timeline.filter(|_| has_hit));
        let caveats = if has_hit { &mut self.caveats } else { &mut self.caveats_of_void_runs };
        for (hazard, caveat) in judgement.caveats {
            // Verdicts are ordered from the worst to the best.
            if caveats.get(&hazard).is_none_or(|known| caveat.verdict <= known.verdict) {
                caveats.insert(hazard, caveat);
            }
        }
        for (hazard, finding) in judgement.findings {
            self.count_finding(plan, hazard, finding);
        }
    }

    /// Counts a finding of a run with this plan. It confirms the first finding of its hazard only if both have the same
    /// plan, because that plan is saved for replays. Two names for one defect count as the first, since chance decides
    /// which one an expired lease gets. A finding that the user has not allowed replaces one that is allowed, and
    /// work beyond its lease replaces work within it.
    fn count_finding(&mut self, plan: &Plan, hazard: Hazard, finding: Finding) {
        if self.dismissed.iter().any(|dismissed| dismissed.is_like(hazard)) {
            return;
        }
        let hazard = self.seen.keys().copied().find(|it| it.is_like(hazard)).unwrap_or(hazard);
        let mildness = |it: &Finding| (it.is_allowed, it.form == Form::WithinLease);
        let own = mildness(&finding);
        if self.seen.get(&hazard).is_some_and(|(first, _)| mildness(first) > own) {
            self.seen.remove(&hazard);
        }
        let (first, count) = self.seen.entry(hazard).or_insert((finding, 0));
        *count += usize::from(first.plan == *plan && mildness(first) == own);
    }

    /// Whether a run has shown this hazard, and no further run can show a worse form of it.
    pub(super) fn has_shown(&self, hazard: Hazard) -> bool {
        self.seen.iter().any(|(seen, (it, _))| seen.is_like(hazard) && it.form != Form::WithinLease)
    }

    /// Takes a finding back for good, also if its plan is played again to confirm another.
    pub(super) fn dismiss(&mut self, hazard: Hazard) {
        self.seen.remove(&hazard);
        self.dismissed.insert(hazard);
    }

    /// Takes a finding back, because further runs have shown that it does no harm. If the scenario aims at its hazard,
    /// the user reads the remark beside the verdict "clean".
    pub(crate) fn acquit(&mut self, hazard: Hazard, remark: &str) {
        self.dismiss(hazard);
        self.caveats.insert(hazard, Outcome::new(Verdict::Clean, remark, ""));
    }

    /// Replaces a finding that further runs could neither confirm nor take back with an outcome that says so. That is
    /// reported even if the scenario does not aim at the hazard, which another scenario might otherwise call clean.
    pub(crate) fn leave_open(&mut self, hazard: Hazard, outcome: Outcome) {
        self.dismiss(hazard);
        self.caveats.insert(hazard, outcome.clone());
        self.undecided.insert(hazard, outcome);
    }

    /// Whether a run that has hit has shown something that may or may not be this hazard, such as an unknown line.
    pub(super) fn is_in_doubt(&self, hazard: Hazard) -> bool {
        self.caveats.get(&hazard).is_some_and(|caveat| caveat.is_in_doubt)
    }

    /// Whether the program, and not chance, keeps the faults from hitting, so that further runs are useless. Several
    /// runs must have missed, not all on a stalling machine, and one must have said why: for example, the job ends
    /// before its renewer wakes up.
    pub(super) fn misses_because_of_program(&self) -> bool {
        let is_explained =
            self.caveats_of_void_runs.values().any(|it| it.verdict == Verdict::NotChecked);
        self.misses() > 1 && !self.is_spoilt() && is_explained
    }

    /// Whether no run has shown the program on a machine that kept up. That is also true before the first run.
    pub(crate) fn is_spoilt(&self) -> bool {
        self.spoilt == self.runs()
    }

    pub(super) fn runs(&self) -> usize {
        self.runs.len()
    }

    /// How many runs have come to the situation that their plan aims at. Only those can make a hazard clean.
    pub(super) fn hits(&self) -> usize {
        self.runs.iter().filter(|(_, void)| void.is_none()).count()
    }

    /// How many runs with this plan have come to the situation that it aims at.
    pub(super) fn hits_of(&self, plan: &Plan) -> usize {
        self.runs.iter().filter(|(played, void)| played == plan && void.is_none()).count()
    }

    /// How many runs do not count for this reason.
    pub(super) fn void_runs(&self, reason: Void) -> usize {
        self.runs.iter().filter(|(_, void)| *void == Some(reason)).count()
    }

    /// How many runs do not count for a reason that another plan may avoid. No plan helps against a busy machine, or if
    /// the work shares the lock's connection.
    pub(super) fn misses(&self) -> usize {
        let is_miss =
            |void: &Void| !matches!(void, Void::Stalled | Void::UnclearTimes | Void::BlockedWork);
        self.runs.iter().filter_map(|(_, void)| *void).filter(is_miss).count()
    }

    /// The outcome of a replay that has shown this hazard, or `None` if it has not. A finding must be seen twice, but
    /// one run suffices here, because it was seen before when its plan was saved.
    pub(crate) fn replayed(&self, hazard: Hazard) -> Option<Outcome> {
        let (_, (finding, count)) = self.seen.iter().find(|(seen, _)| seen.is_like(hazard))?;
        Some(Outcome::seen(finding.clone(), count + 1, self.runs()))
    }

    /// The outcome of each hazard that was seen: found if it has recurred with the same plan, and inconclusive if it
    /// was seen only once, which may have been chance. The findings that were left open follow.
    pub(crate) fn findings(&self) -> impl Iterator<Item = (Hazard, Outcome)> {
        let seen = self.seen.iter().map(|(hazard, (finding, count))| {
            let runs = self.runs.iter().filter(|(plan, _)| *plan == finding.plan).count();
            (*hazard, Outcome::seen(finding.clone(), *count, runs))
        });
        seen.chain(self.undecided.clone())
    }

    /// Why a hazard cannot be checked in this program, if the runs that have not hit say so. Their word is not taken
    /// if the machine has spoilt them all, because stalls may then be the real cause.
    fn why_not_checked(&self, hazard: Hazard) -> Option<Outcome> {
        if self.void_runs(Void::BlockedWork) > 0 {
            return Some(Outcome::not_checked(
                Void::BlockedWork.reason(),
                Void::BlockedWork.hint(),
            ));
        }
        let caveat = self.caveats_of_void_runs.get(&hazard)?;
        (caveat.verdict == Verdict::NotChecked && !self.is_spoilt()).then(|| caveat.clone())
    }
}

/// The outcome of a hazard whose runs were cut short by the user, and so prove nothing.
pub(crate) fn interrupted() -> Outcome {
    Outcome::new(Verdict::Inconclusive, "the test was interrupted", "")
}

impl Campaign<'_> {
    /// The outcome of a hazard that the runs have not shown. That is evidence only if the `needed` number of them have
    /// hit. The outcome is then `if_hit`, usually clean, unless a run has a caveat. If `if_hit` already says why the
    /// hazard is not clean, only a doubt replaces it. With too few hits, the outcome says what went wrong.
    pub(crate) fn outcome_if_unseen(
        &self,
        hazard: Hazard,
        if_hit: &Outcome,
        tally: &Tally,
        needed: usize,
    ) -> Outcome {
        if tally.hits() >= needed {
            let says_more = |it: &&Outcome| if_hit.verdict == Verdict::Clean || it.is_in_doubt;
            tally.caveats.get(&hazard).filter(says_more).unwrap_or(if_hit).clone()
        } else if self.runner.is_stopped() {
            interrupted()
        } else {
            tally.why_not_checked(hazard).unwrap_or_else(|| self.outcome_of_bad_luck(tally))
        }
    }

    /// The outcome of a hazard if too few runs have hit, and nothing in the program explains that. It is inconclusive,
    /// and blames the machine if that has spoilt any run. But if no run has stalled, and late steps were only read too
    /// close together to convict, the hazard is in doubt, since the program has shown something that may be it.
    fn outcome_of_bad_luck(&self, tally: &Tally) -> Outcome {
        let runs = tally.runs();
        if tally.spoilt == 0 {
            let reason = format!("the fault hit in {} of {runs} runs", tally.hits());
            let hint = "if the jobs vary, let them take the same time in each run; --allow accepts a hazard";
            Outcome::new(Verdict::Inconclusive, reason, hint)
        } else if tally.spoilt == tally.void_runs(Void::UnclearTimes) {
            Outcome::doubt(Void::UnclearTimes.reason(), Void::UnclearTimes.hint())
        } else {
            let reason = format!("{} in {} of {runs} runs", Void::Stalled.reason(), tally.spoilt);
            let jobs = if self.runner.is_serial() { "" } else { "lower --jobs, or " };
            Outcome::new(Verdict::Inconclusive, reason, &format!("{jobs}{}", Void::Stalled.hint()))
        }
    }

    /// Plays so many runs, at once as far as the runner allows, and adds them to the tally. A plan without faults or
    /// copies is run like those that the program was learned from, so its requests get their roles, such as "renewal",
    /// only afterwards.
    pub(crate) fn repeat(&self, play: &Play, runs: usize, tally: &mut Tally) {
        let run = |(): &()| {
            if play.plan.is_plain() {
                return judge(play, &with_roles(&play.profile, &self.runner.run(None)));
            }
            self.judge_fully(play, &self.runner.run(Some(play)))
        };
        for judgement in in_parallel(&vec![(); runs], runs, run) {
            tally.add(&play.plan, judgement);
        }
    }

    /// Judges a run with faults, with the help of further runs where one cannot tell.
    pub(super) fn judge_fully(&self, play: &Play, log: &Log) -> Judgement {
        let mut judgement = self.with_reply_in_time(play, judge(play, log));
        self.rule_out_timeout(play, &mut judgement);
        judgement.has_passed_rival =
            judgement.has_passed_rival || self.spares_only_live_copies(play, log);
        self.with_earlier_grant(play, log, judgement)
    }

    /// Replays the plans of the findings that were seen only once and are wanted, since a finding must recur before
    /// the program is accused. The run that has shown it is the first of the `rounds`. If all jobs take the same time,
    /// it should recur at once, so one run is tried first. Otherwise a round has two, unless runs take turns.
    pub(crate) fn confirm(
        &self,
        profile: &Profile,
        tally: &mut Tally,
        rounds: usize,
        is_wanted: impl Fn(Hazard) -> bool,
    ) {
        for round in 1..rounds {
            for play in plays_to_confirm(profile, tally, &is_wanted) {
                let should_recur = round == 1 && profile.locks[play.lock].is_steady();
                let runs = if should_recur || self.runner.is_serial() { 1 } else { 2 };
                self.repeat(&play, runs, tally);
            }
        }
    }
}

/// What to play so that each wanted finding that was seen only once can recur. Findings with the same plan share a run,
/// which goes on until it has answered them all.
fn plays_to_confirm(
    profile: &Profile,
    tally: &Tally,
    is_wanted: impl Fn(Hazard) -> bool,
) -> Vec<Play> {
    let unconfirmed = tally.seen.iter().filter(|(it, (_, count))| *count == 1 && is_wanted(**it));
    let mut plays: Vec<Play> = Vec::new();
    for (&hazard, (finding, _)) in unconfirmed {
        match plays.iter_mut().find(|play| play.plan == finding.plan) {
            Some(play) => play.wanted.push(hazard),
            None => {
                let mut play = Play::new(profile, finding.lock, finding.plan.clone());
                play.wanted.push(hazard);
                // A rule of the lock was broken in a run for the user's checks, so those must judge its repetition too.
                if play.plan.schedule.is_some() && hazard.shows_in_races() && !play.is_checked() {
                    play.wanted.extend(profile.harness.hazards());
                }
                plays.push(play);
            }
        }
    }
    plays
}

#[cfg(test)]
mod tests {
    use leasehold_history::Severity;

    use super::*;

    #[test]
    fn an_acquitted_finding_does_not_return_when_its_plan_is_played_again() {
        let (plan, hazard) = (Plan::default(), Hazard::WorksAfterPause);
        let finding = Finding {
            play: None,
            lock: 0,
            plan: plan.clone(),
            text: String::new(),
            timeline: Timeline::default(),
            remedy: String::new(),
            severity: Severity::Error,
            is_allowed: false,
            form: Form::Usual,
        };
        let mut tally = Tally::default();
        tally.count_finding(&plan, hazard, finding.clone());
        assert_eq!(tally.findings().count(), 1);
        tally.acquit(hazard, "fenced");
        tally.count_finding(&plan, hazard, finding);
        assert_eq!(tally.findings().count(), 0);
    }
}

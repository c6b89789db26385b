//! What a test comes to: its headline.

use leasehold_history::Severity;

use crate::results::allowance::is_allowed;
use crate::results::{Outcome, Results, Scope, Verdict};
use crate::{Allowance, Hazard};

/// A value of `--require`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Required {
    /// Each hazard that can be checked in such a command.
    All,
    One(Hazard),
}

/// What the user accepts, and insists on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Policy<'a> {
    /// The values of `--allow`.
    pub allowed: &'a [Allowance],
    /// The values of `--require`.
    pub required: &'a [Required],
    /// How many plans are replayed.
    pub plans: usize,
}

/// The first words of a result. The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Headline {
    Failed,
    NothingChecked,
    Inconclusive,
    Interrupted,
    PartlyChecked,
    Passed,
}

impl Headline {
    pub fn words(self) -> &'static str {
        match self {
            Headline::Failed => "FAILED",
            Headline::NothingChecked => "Nothing checked",
            Headline::Inconclusive => "Inconclusive",
            Headline::Interrupted => "Interrupted",
            Headline::PartlyChecked => "Partly checked",
            Headline::Passed => "Passed",
        }
    }
}

/// An outcome under the user's policy.
#[derive(Clone, Copy, Debug)]
pub struct Assessment<'a> {
    pub hazard: Hazard,
    pub scope: Scope,
    pub outcome: &'a Outcome,
    /// Whether the user accepts the hazard.
    pub is_allowed: bool,
    /// Whether the hazard fails the test unless it is checked.
    pub is_required: bool,
    /// Whether the hazard is in doubt, or was not checked although a pass means little without it.
    pub is_blind_spot: bool,
}

impl Assessment<'_> {
    /// The severity of the finding, or else the hazard's usual one.
    pub fn severity(&self) -> Severity {
        self.outcome.finding.as_ref().map_or(self.hazard.severity(), |found| found.severity)
    }

    /// Whether the outcome fails the test.
    pub fn is_error(&self) -> bool {
        match self.outcome.verdict {
            Verdict::Found => !self.is_allowed && self.severity() == Severity::Error,
            Verdict::NotChecked => self.is_required,
            Verdict::Inconclusive | Verdict::Clean | Verdict::NotApplicable => false,
        }
    }
}

/// The results under the user's policy.
#[derive(Clone, Debug)]
pub struct Conclusion<'a> {
    pub headline: Headline,
    /// One for each outcome.
    pub assessments: Vec<Assessment<'a>>,
}

impl<'a> Conclusion<'a> {
    /// The first of these that applies is the headline:
    ///
    /// 1. **Nothing checked**: the program was refused, or no run has decided anything. Unless a hazard was found all
    ///    the same, which is a failure.
    /// 2. **FAILED**: an error was found that is not allowed, or a required hazard was not checked.
    /// 3. **Interrupted**: the user has ended the test.
    /// 4. **Inconclusive**: a hazard is, and is not allowed. Or the machine has spoilt a plan of `--explore`.
    /// 5. **Partly checked**: there is a blind spot.
    /// 6. **Passed**.
    ///
    /// `compared` is the headline of the comparison with a description, which counts in the same way.
    pub fn of(results: &'a Results, policy: Policy<'_>, compared: Option<Headline>) -> Self {
        let assess = |(&key, outcome)| assessment(results, policy, key, outcome);
        let assessments: Vec<Assessment<'a>> = results.outcomes.iter().map(assess).collect();
        let has = |is_meant: fn(&Assessment<'a>) -> bool| assessments.iter().any(is_meant);
        let has_decided = results.coverage.is_some()
            || has(|it| {
                !matches!(it.outcome.verdict, Verdict::NotChecked | Verdict::NotApplicable)
            });
        let is_empty = results.refusal.is_some() || !has_decided;
        let is_open = has(|it| it.outcome.verdict == Verdict::Inconclusive && !it.is_allowed)
            || results.explored.is_some_and(|explored| explored.stalled > 0);
        let rules = [
            (Headline::NothingChecked, is_empty && !has(|it| it.outcome.verdict == Verdict::Found)),
            (Headline::Failed, is_empty || has(Assessment::is_error)),
            (Headline::Interrupted, results.is_interrupted),
            (Headline::Inconclusive, is_open),
            (Headline::PartlyChecked, has(|it| it.is_blind_spot)),
        ];
        let first = rules.into_iter().find(|(it, applies)| *applies || compared == Some(*it));
        Conclusion {
            headline: first.map_or(Headline::Passed, |(headline, _)| headline),
            assessments,
        }
    }
}

fn assessment<'a>(
    results: &Results,
    policy: Policy<'_>,
    (hazard, scope): (Hazard, Scope),
    outcome: &'a Outcome,
) -> Assessment<'a> {
    let is_allowed = is_allowed(policy.allowed, (hazard, scope), outcome);
    // Whoever gives --work expects the work to be checked, and so it is with each of several plans.
    let is_expected = policy.required.contains(&Required::All) && !outcome.is_out_of_reach
        || outcome.is_due_to_work_regex
        || policy.plans > 1;
    let is_blind_spot = match outcome.verdict {
        Verdict::NotChecked | Verdict::Clean if outcome.is_in_doubt => !is_allowed,
        Verdict::NotChecked => !is_allowed && is_central(results, hazard, outcome),
        // The user's check has failed, even if that is only a warning.
        Verdict::Found if hazard.is_users_check() => !is_allowed,
        Verdict::Found | Verdict::Inconclusive | Verdict::Clean | Verdict::NotApplicable => false,
    };
    Assessment {
        hazard,
        scope,
        outcome,
        is_allowed,
        is_required: policy.required.contains(&Required::One(hazard)) || is_expected && !is_allowed,
        is_blind_spot,
    }
}

/// Whether a pass means little without this hazard: the user's checks, or else that one copy works at a time.
fn is_central(results: &Results, hazard: Hazard, outcome: &Outcome) -> bool {
    let is_about_loss = |hazard| Hazard::WORK_AFTER_LOSS.contains(hazard);
    let has_tested_loss = results.outcomes.iter().any(|((hazard, _), outcome)| {
        is_about_loss(hazard) && matches!(outcome.verdict, Verdict::Clean | Verdict::Found)
    });
    let is_mostly_blind =
        !results.profile.has_work() || results.profile.tested_locks().any(|lock| lock.is_opaque);
    if results.coverage.is_some() {
        hazard.is_users_check()
    } else if hazard == Hazard::TwoHolders {
        is_mostly_blind || !outcome.is_out_of_reach
    } else if is_about_loss(&hazard) {
        is_mostly_blind || !has_tested_loss
    } else {
        matches!(hazard, Hazard::WorksAfterDenial | Hazard::FailsOpen)
    }
}

#[cfg(test)]
mod tests;

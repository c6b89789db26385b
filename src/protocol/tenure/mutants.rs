//! Weaker rules of tenure, to test that the checker and the seeds of the client detect them.
//!
//! The [`Rule`] has no code for them. A mutant changes its constants or its arguments.

use super::{Confirmation, Naming, Purpose, Rule, Tenure};
use crate::instant::{Instant, Span};

/// A deliberate defect of the rule. Each one lets a lock have two holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "kebab-case"))]
pub enum Mutant {
    /// A new primary grants locks as soon as it may renew them.
    GrantsAtOnce,
    /// A new primary waits for the longest TTL, but not for the term in which its predecessor may still renew.
    GrantsAfterTtlOnly,
    /// A new primary renews leases while its predecessor may still grant them.
    RenewsAtOnce,
    /// The confirmation is looked at when a command is sent, and not when its answer arrives.
    ConfirmedWhenSent,
    /// One witness is enough.
    OneWitness,
    /// A confirmation is relied on for ever.
    ConfirmationNeverEnds,
}

impl Mutant {
    /// All of them.
    pub const ALL: [Mutant; 6] = [
        Mutant::GrantsAtOnce,
        Mutant::GrantsAfterTtlOnly,
        Mutant::RenewsAtOnce,
        Mutant::ConfirmedWhenSent,
        Mutant::OneWitness,
        Mutant::ConfirmationNeverEnds,
    ];
}

/// A rule that may have a defect. Without one, each method only calls that of the rule.
#[derive(Clone, Copy, Debug)]
pub struct Mutated {
    /// The sound rule.
    pub rule: Rule,
    /// Its defect.
    pub mutant: Option<Mutant>,
}

impl Mutated {
    /// See [`Rule::confirmation`].
    pub fn confirmation<I: Instant>(
        &self,
        namings: &mut [Naming<I>],
        witnesses: usize,
        now: I,
    ) -> Option<Confirmation<I>> {
        let (rule, witnesses) = match self.mutant {
            Some(Mutant::OneWitness) => (self.rule, 1),
            Some(Mutant::ConfirmationNeverEnds) => {
                (Rule { lasts: Span::MAX, ..self.rule }, witnesses)
            }
            Some(_) | None => (self.rule, witnesses),
        };
        rule.confirmation(namings, witnesses, now)
    }

    /// See [`Rule::counts_from`].
    pub fn counts_from<I: Instant>(&self, tenure: &Tenure<I>, purpose: Purpose) -> I {
        let (rule, purpose) = self.waits(purpose);
        rule.counts_from(tenure, purpose)
    }

    /// See [`Rule::counts`].
    pub fn counts<I: Instant>(
        &self,
        tenure: &Tenure<I>,
        purpose: Purpose,
        sent_at: I,
        now: I,
    ) -> Option<bool> {
        let (rule, purpose) = self.waits(purpose);
        let now = if self.mutant == Some(Mutant::ConfirmedWhenSent) { sent_at } else { now };
        rule.counts(tenure, purpose, sent_at, now)
    }

    /// The term and the TTL that are waited for.
    fn waits(&self, purpose: Purpose) -> (Rule, Purpose) {
        match (self.mutant, purpose) {
            (Some(Mutant::GrantsAtOnce), Purpose::Grant(_)) => (self.rule, Purpose::Grant(0)),
            (Some(Mutant::GrantsAfterTtlOnly), Purpose::Grant(_))
            | (Some(Mutant::RenewsAtOnce), Purpose::Renewal) => {
                (Rule { term: 0, ..self.rule }, purpose)
            }
            _ => (self.rule, purpose),
        }
    }
}

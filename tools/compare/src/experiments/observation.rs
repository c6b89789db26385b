//! The value of one field, and how it is known.

use leasehold_model::description::{format_duration, parse_duration};
use leasehold_program_tester::{Hazard, Micros, rounded};
use serde::Serialize;

use super::NOISE;

/// How the value of a field is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Basis {
    Observed,
    /// No run has shown the value, so the field has its unsafe one.
    NotObserved,
    /// No run has shown the value for certain, and the field has no unsafe one. The user must confirm it.
    Assumed,
}

/// A field of a description, as the program has shown it.
#[derive(Clone, Debug, Serialize)]
pub struct Observation {
    /// With its table, as in `lifecycle.stop`.
    pub field: &'static str,
    /// As TOML.
    pub value: String,
    pub basis: Basis,
    /// The evidence, or else what to look for in the code.
    pub comment: String,
    /// The other values, or parts of a list, with which a program would have looked the same.
    #[serde(skip)]
    alternatives: Vec<&'static str>,
    /// The hazard under which `test` reports the harm of this value.
    #[serde(skip)]
    pub(crate) hazard: Option<Hazard>,
}

/// A word as a value of TOML.
pub(crate) fn word(text: &str) -> String {
    format!("{text:?}")
}

/// A measured time in words, such as `2.5s`.
pub(crate) fn seconds(time: Micros) -> String {
    format_duration(rounded(time).max(1_000))
}

impl Observation {
    pub(crate) fn new(
        field: &'static str,
        value: impl ToString,
        basis: Basis,
        comment: &str,
    ) -> Self {
        Observation {
            field,
            value: value.to_string(),
            basis,
            comment: comment.to_owned(),
            alternatives: Vec::new(),
            hazard: None,
        }
    }

    pub(super) fn seen(field: &'static str, value: &str, evidence: &str) -> Self {
        Observation::new(field, word(value), Basis::Observed, evidence)
    }

    pub(super) fn unseen(field: &'static str, unsafe_value: &str, look_for: &str) -> Self {
        Observation::new(field, word(unsafe_value), Basis::NotObserved, look_for)
    }

    pub(super) fn assumed(field: &'static str, value: &str, look_for: &str) -> Self {
        Observation::new(field, word(value), Basis::Assumed, look_for)
    }

    /// Adds other values that the experiment cannot tell from this one.
    pub(super) fn or(mut self, alternatives: impl IntoIterator<Item = &'static str>) -> Self {
        self.alternatives.extend(alternatives);
        self
    }

    /// Names the hazard under which `test` reports the harm of this value.
    pub(super) fn causing(self, hazard: Hazard) -> Self {
        Observation { hazard: Some(hazard), ..self }
    }

    /// The value, if it is a time.
    pub(super) fn as_time(&self) -> Option<Micros> {
        time(&self.value)
    }

    /// Whether this is the value, in any spelling. A measured time may be off by a tenth.
    pub(crate) fn is(&self, value: &str) -> bool {
        match time(&self.value).zip(time(value)) {
            Some((own, other)) => (own - other).abs() <= NOISE.max(other / 10),
            None => letters(&self.value) == letters(value),
        }
    }

    /// Whether a file with this value may be true.
    pub(crate) fn admits(&self, value: &str) -> bool {
        // Further tries that only follow a denial are not counted, so no number of tries but 1 can be refuted.
        let has_more_tries = value.parse::<u64>().is_ok_and(|tries| tries > 1);
        has_more_tries
            || self.is(value)
            || self.alternatives.iter().any(|other| letters(value).contains(&letters(other)))
    }
}

fn time(text: &str) -> Option<Micros> {
    parse_duration(text.trim_matches(['"', '\''])).ok()
}

fn letters(text: &str) -> String {
    text.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "")
}

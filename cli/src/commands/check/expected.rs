//! The expected verdicts: `expected.json`, with a reason for every case.
//!
//! `check` compares them with the verdicts after the search and fails on every difference, also in
//! the number of states.

use std::collections::BTreeMap;
use std::path::Path;

use leasehold_model::scopes::ScopeName;
use leasehold_world::counted;
use serde::{Deserialize, Serialize};

use super::verdict::{Verdict, present_name};
use crate::exit::Failure;
use crate::input::read_json;

/// The expectations that are used without `--expected`.
const BUILT_IN: &str = include_str!("../../../expected.json");

/// The expected verdict on one case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Expectation {
    pub(crate) case: String,
    /// Why the verdict is right.
    pub(crate) reason: String,
    /// The number of distinct states.
    pub(crate) states: usize,
    /// A second number of states, which files of 0.1.1 to 0.1.7 may have. It is not compared.
    #[serde(default, skip_serializing, rename = "released_states")]
    _released_states: Option<usize>,
    /// The violated properties, each with the number of steps in its shortest counterexample.
    pub(crate) breaks: BTreeMap<String, usize>,
    /// Whether the case is newer than some files of users. If one lacks it, the built-in expectation
    /// applies.
    #[serde(default)]
    pub(crate) optional: bool,
}

/// Reads the built-in expectations, or those in `path` and the optional ones that it lacks.
pub(crate) fn read(path: Option<&Path>) -> Result<Vec<Expectation>, Failure> {
    let remedy = "write a list of objects with the fields case, reason, states and breaks";
    let built_in: Vec<Expectation> = serde_json::from_str(BUILT_IN).map_err(|error| {
        Failure::Input { path: "expected.json".into(), reason: error.to_string() }
    })?;
    let Some(path) = path else { return Ok(built_in) };
    let mut own: Vec<Expectation> = read_json(path, "expected verdicts", remedy)?;
    for wanted in &mut own {
        let breaks = std::mem::take(&mut wanted.breaks).into_iter();
        wanted.breaks = breaks.map(|(name, steps)| (present_name(&name), steps)).collect();
    }
    for fallback in built_in.into_iter().filter(|it| it.optional) {
        if own.iter().all(|it| it.case != fallback.case) {
            own.push(fallback);
        }
    }
    Ok(own)
}

/// Describes each difference between `verdicts` and the expectations in one sentence. `is_complete`
/// tells whether a group was searched as a whole, so that a case of it that no scope has is a difference.
pub(crate) fn differences(
    verdicts: &[Verdict],
    expected: &[Expectation],
    is_complete: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    let mut differences = Vec::new();
    for verdict in verdicts {
        match expected.iter().find(|wanted| wanted.case == verdict.case) {
            None => differences.push(format!(
                "{}: this case has no expected verdict; add one with a reason",
                verdict.case
            )),
            Some(wanted) => compare(verdict, wanted, &mut differences),
        }
    }
    let known: Vec<String> = ScopeName::all_cases().iter().map(|case| case.name()).collect();
    for wanted in expected {
        let found = known.contains(&wanted.case);
        let group = wanted.case.split('/').next().unwrap_or_default();
        if !found && is_complete(group) {
            differences.push(format!(
                "{}: a verdict is expected, but this case was not searched; remove the expectation \
                 if the case no longer exists",
                wanted.case
            ));
        }
        if wanted.reason.trim().is_empty() {
            differences
                .push(format!("{}: the expected verdict has no reason; add one", wanted.case));
        }
    }
    differences
}

fn compare(verdict: &Verdict, wanted: &Expectation, differences: &mut Vec<String>) {
    let case = &verdict.case;
    let found: BTreeMap<&str, usize> =
        verdict.broken.iter().map(|broken| (broken.property.as_str(), broken.steps)).collect();
    for (property, &steps) in &wanted.breaks {
        match found.get(property.as_str()) {
            None => differences.push(format!("{case}: \"{property}\" holds, expected a violation")),
            Some(&length) if length != steps => differences.push(format!(
                "{case}: \"{property}\" is violated in {}, expected {steps}",
                counted(length, "step")
            )),
            Some(_) => {}
        }
    }
    for (property, steps) in found {
        if !wanted.breaks.contains_key(property) {
            differences.push(format!(
                "{case}: \"{property}\" is violated in {}, expected no violation",
                counted(steps, "step")
            ));
        }
    }
    if verdict.states != wanted.states {
        differences.push(format!(
            "{case}: {}, expected {}",
            counted(verdict.states, "state"),
            wanted.states
        ));
    }
}

#[cfg(test)]
mod tests {
    use leasehold_model::scopes::Case;

    use super::*;
    use crate::commands::check::verdict::BrokenProperty;

    /// The verdicts that match `expected` exactly.
    fn matching_verdicts(expected: &[Expectation]) -> Vec<Verdict> {
        let broken = |wanted: &Expectation| {
            let property = |name: &str| leasehold_world::Property::named(name).unwrap().name();
            wanted
                .breaks
                .iter()
                .map(|(name, &steps)| BrokenProperty {
                    property: property(name).to_owned(),
                    steps,
                    trace: None,
                })
                .collect()
        };
        let verdict = |wanted: &Expectation| Verdict {
            case: wanted.case.clone(),
            states: wanted.states,
            broken: broken(wanted),
            ..Verdict::default()
        };
        expected.iter().map(verdict).collect()
    }

    #[test]
    fn every_listed_search_has_an_expectation_with_a_reason() {
        let expected = read(None).unwrap();
        let cases = ScopeName::all_cases();
        let searched: Vec<String> =
            cases.iter().filter(|it| it.has_expectation()).map(Case::name).collect();
        assert_eq!(
            expected.iter().map(|wanted| &wanted.case).collect::<Vec<_>>(),
            searched.iter().collect::<Vec<_>>()
        );
        assert_eq!(
            differences(&matching_verdicts(&expected), &expected, &|_| true),
            Vec::<String>::new()
        );
    }

    #[test]
    fn every_change_of_an_expectation_is_a_difference() {
        let expected = read(None).unwrap();
        let verdicts = matching_verdicts(&expected);
        for index in 0..expected.len() {
            let check = |change: &dyn Fn(&mut Expectation)| {
                let mut changed = expected.clone();
                change(&mut changed[index]);
                let differences = differences(&verdicts, &changed, &|_| true);
                assert_eq!(differences.len(), 1, "{:?}: {differences:?}", changed[index]);
            };
            check(&|wanted| wanted.states += 1);
            check(&|wanted| wanted.reason.clear());
            check(&|wanted| {
                wanted.breaks.insert("model_too_small".to_owned(), 1);
            });
            for property in expected[index].breaks.keys() {
                check(&|wanted| {
                    wanted.breaks.remove(property);
                });
                check(&|wanted| *wanted.breaks.get_mut(property).unwrap() += 1);
            }
        }
    }
}

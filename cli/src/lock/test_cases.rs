//! The verdict on one file as tests, for JUnit and annotations.

use std::collections::BTreeMap;

use leasehold_model::description::{Description, Severity};
use leasehold_world::{LockFailure, Property};

use super::Outcome;
use super::outcome::{how_to_allow, labelled};
use crate::ci::{TestCase, TestResult};

impl Outcome {
    /// One test for each failure, and one for whether the check was complete. CI follows a test by its
    /// name, so no fix may make one vanish.
    pub(crate) fn test_cases(&self) -> Vec<TestCase> {
        let case = |name: &str| TestCase {
            suite: self.file.clone(),
            line: Some(1),
            name: name.to_owned(),
            ..TestCase::default()
        };
        let mut cases = Vec::new();
        for finding in &self.findings {
            let text = finding.labelled().replace('\n', " ");
            let with_remedy = format!("{text} Remedy: {}", finding.remedy);
            let (result, message) = match finding.severity {
                Severity::Error => (TestResult::Failed, with_remedy),
                Severity::Warning => (TestResult::Warning, with_remedy),
                Severity::Allowed => (TestResult::Passed, with_remedy),
                Severity::Harmless => (TestResult::Passed, format!("Harmless by itself: {text}")),
            };
            cases.push(TestCase {
                line: Some(finding.line),
                result,
                message,
                details: finding
                    .trace
                    .iter()
                    .flat_map(|trace| finding.details(trace))
                    .chain(self.guesses.clone())
                    .collect(),
                ..case(finding.named.failure.id())
            });
        }
        cases.extend(self.assumption.iter().chain(&self.cautions).map(|caution| TestCase {
            line: Some(caution.line),
            result: TestResult::Warning,
            message: format!("{} {}", labelled(caution), how_to_allow(caution)),
            ..case(caution.name)
        }));
        cases.extend(self.allowed_cautions.iter().map(|caution| case(caution.name)));
        cases.extend(self.not_found().into_iter().map(|(failure, doubt)| match doubt {
            None => case(failure.id()),
            Some(message) => {
                TestCase { result: TestResult::Skipped, message, ..case(failure.id()) }
            }
        }));
        let mut gaps = self.unchecked.clone();
        gaps.extend(self.gaps.iter().map(|name| format!("partly checked: {name}")));
        gaps.extend(self.truncated.then(|| "stopped before the end".to_owned()));
        let result = if gaps.is_empty() { TestResult::Passed } else { TestResult::Error };
        cases.push(TestCase { result, message: gaps.join("; "), ..case("the check is complete") });
        cases
    }

    /// Each failure that was not found, with the reason why the lock could still have it.
    fn not_found(&self) -> BTreeMap<LockFailure, Option<String>> {
        let mut failures = BTreeMap::new();
        for property in Description::DECIDES.or(self.properties) {
            for failure in property.failures() {
                let doubt: &mut Option<String> = failures.entry(*failure).or_default();
                *doubt = doubt.take().or_else(|| self.doubt(property));
            }
        }
        failures.retain(|failure, _| self.findings.iter().all(|it| it.named.failure != *failure));
        failures
    }

    fn doubt(&self, property: Property) -> Option<String> {
        let harm = property.for_real_clients();
        // A search keeps one violation of each property, which can have several names.
        if let Some(found) = self.findings.iter().find(|it| it.property.for_real_clients() == harm)
        {
            return Some(format!("not decided: {} can hide it", found.named.failure.id()));
        }
        let is_tested = |it: Property| it.for_real_clients().failure() == harm.failure();
        let reason = if self.ruled_out.contains(property) {
            return None;
        } else if !self.properties.into_iter().any(is_tested) {
            "no search of this file looks for it"
        } else if self.truncated || !self.unchecked.is_empty() {
            "the check is not complete"
        } else if self.is_cut_short {
            "the searches were cut short after an error"
        } else {
            return None;
        };
        Some(format!("not decided: {reason}"))
    }
}

//! The verdict on a description, as the page needs it.

use leasehold_model::description::{Caution, Description, Severity};
use leasehold_model::verdict::{Searched, Status, Verdict, Violation, premises, summary};
use leasehold_world::{Named, Trace};
use serde::Serialize;

/// The verdict with its reasons.
#[derive(Serialize)]
pub(crate) struct Outcome {
    status: Status,
    /// The lock in one line.
    lock: String,
    findings: Vec<Finding>,
    /// What the verdict does not cover, although it can harm the lock.
    cautions: Vec<Caution>,
    /// What should have happened and did not.
    unchecked: Vec<String>,
    /// Whether a search stopped at its limit.
    truncated: bool,
    /// The searches of the checker that have ended.
    searches: Vec<Searched>,
    /// What else the verdict covers and assumes.
    scope: Vec<String>,
    /// Of the simulator's runs, in hexadecimal.
    pub(crate) digest: Option<String>,
}

/// A [`Violation`], with its trace as text.
#[derive(Serialize)]
struct Finding {
    severity: Severity,
    possible_only: bool,
    #[serde(flatten)]
    failure: Failure,
    trace: Option<String>,
}

/// A failure in words.
#[derive(Serialize)]
pub(crate) struct Failure {
    /// Its identifier.
    failure: &'static str,
    sentence: String,
    /// The identifier and the sentence of its cause.
    cause: Option<(&'static str, &'static str)>,
    remedy: String,
}

impl Failure {
    pub(crate) fn new(named: Named) -> Failure {
        Failure {
            failure: named.failure.id(),
            sentence: named.failure.sentence().to_owned(),
            cause: named.cause.map(|cause| (cause.id(), cause.sentence())),
            remedy: named.remedy().to_owned(),
        }
    }
}

impl Outcome {
    /// What is known while more is searched. It can fail, but not pass.
    pub(crate) fn partial(verdict: &Verdict, description: &Description) -> Outcome {
        let finding = |violation: &Violation| Finding {
            severity: violation.severity,
            possible_only: violation.possible_only,
            failure: Failure {
                sentence: violation.sentence.clone(),
                remedy: violation.remedy.clone(),
                ..Failure::new(violation.named)
            },
            trace: violation.trace.as_ref().map(Trace::to_string),
        };
        let has_failed = verdict.status() == Status::Fails;
        Outcome {
            status: if has_failed { Status::Fails } else { Status::Incomplete },
            lock: summary(description),
            findings: verdict.violations().iter().map(finding).collect(),
            cautions: description.assumption().into_iter().chain(description.cautions()).collect(),
            unchecked: verdict.unchecked.clone(),
            truncated: verdict.truncated,
            searches: verdict.searches.clone(),
            scope: Vec::new(),
            digest: None,
        }
    }

    /// The final verdict. `method` says how it was reached.
    pub(crate) fn new(verdict: &Verdict, description: &Description, method: String) -> Outcome {
        let mut scope = vec![method, premises(description)];
        scope.extend(verdict.idle_denials(&description.policy));
        scope.extend(description.guesses().filter(|_| verdict.status() == Status::Fails));
        Outcome { status: verdict.status(), scope, ..Outcome::partial(verdict, description) }
    }
}

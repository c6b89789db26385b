//! Whether what `test` has found contradicts the description.

use leasehold_model::description::{Description, Fault};
use leasehold_model::verdict::Status;
use leasehold_program_tester::{self as tester, Hazard, Plan, Scope, Verdict};
use leasehold_world::Property;
use serde::Serialize;

use crate::Sides;
use crate::fields::has_described_ttl;
use crate::rules::{ACQUIRE_TIMEOUT, LIBRARY, RENEWAL_RELEASES, Rule, rule};

/// How a finding of `test` relates to the verdict of `check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Relation {
    /// `check` rules it out.
    Contradicts,
    /// `check` has violated a property that can cause it.
    Predicted,
    /// The model lacks the hazard, or a fault that it needs.
    NotCovered,
    /// `check` has not passed, or its pass rests on another TTL.
    Undecided,
}

/// A hazard that `test` has found.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub hazard: Hazard,
    /// Tells this finding from other outcomes of the hazard.
    #[serde(skip)]
    pub scope: Scope,
    /// What it means for the description.
    pub relation: Relation,
    /// Why, unless it contradicts.
    pub reason: String,
    /// If it contradicts: the fields that may be untrue, the likeliest first.
    pub suspects: Vec<&'static str>,
    /// The properties of the model that can cause it.
    pub properties: Vec<&'static str>,
    /// Those that it shows to be violated, and that `check` has violated too.
    pub confirmed: Vec<&'static str>,
}

/// `--allow` plays no part: it accepts a failure, but does not make the description true.
pub(crate) fn all(sides: Sides<'_>) -> Vec<Finding> {
    let found = sides.tested.outcomes.iter().filter(|(_, it)| it.verdict == Verdict::Found);
    found
        .filter_map(|(&(hazard, scope), outcome)| {
            Some(finding(sides, hazard, scope, outcome.finding.as_ref()?))
        })
        .collect()
}

fn finding(sides: Sides<'_>, hazard: Hazard, scope: Scope, found: &tester::Finding) -> Finding {
    let (rule, (relation, reason)) = match rule(hazard, found.form, sides.file) {
        Ok(mut rule) => {
            if hazard == Hazard::TwoHolders && found.plan.delays_release() {
                rule.suspects =
                    vec![sides.file.get(RENEWAL_RELEASES).map_or(LIBRARY, |_| RENEWAL_RELEASES)];
            }
            let relation = relation(sides, &rule, &found.plan);
            (rule, relation)
        }
        Err(reason) => (Rule::default(), (Relation::NotCovered, reason.to_owned())),
    };
    let violations = sides.checked.violations();
    let confirmed = violations.iter().map(|it| it.property).filter(|it| rule.confirms.contains(it));
    Finding {
        hazard,
        scope,
        relation,
        reason,
        properties: rule.properties().map(Property::name).collect(),
        confirmed: confirmed.map(Property::name).collect(),
        suspects: if relation == Relation::Contradicts { rule.suspects } else { Vec::new() },
    }
}

fn relation(sides: Sides<'_>, rule: &Rule, plan: &Plan) -> (Relation, String) {
    if is_predicted(sides, rule) {
        return (Relation::Predicted, "`check` does not rule it out".to_owned());
    }
    let description = &sides.file.description;
    let missing = plan.steps.iter().find_map(|step| missing_fault(step.fault, description));
    if let Some(fault) = missing.filter(|_| !rule.is_in_one_request) {
        return (Relation::NotCovered, format!("it was found with {fault}"));
    }
    if sides.checked.status() != Status::Passes {
        // After an error, `check` cuts its other searches short.
        return (Relation::Undecided, "`check` has not passed".to_owned());
    }
    if rule.suspects == [ACQUIRE_TIMEOUT] && !has_described_ttl(sides) {
        let reason = "only a timeout below the TTL rules it out, and the program has another TTL";
        return (Relation::Undecided, reason.to_owned());
    }
    (Relation::Contradicts, String::new())
}

/// Whether `check` has violated a property of the rule, be that an error, a warning or allowed.
pub(crate) fn is_predicted(sides: Sides<'_>, rule: &Rule) -> bool {
    let mut violated = sides.checked.violations().iter().map(|it| it.property.for_real_clients());
    violated.any(|violated| rule.properties().any(|property| property == violated))
}

/// A fault of `test` in words, if `check` has nothing like it for this description.
fn missing_fault(fault: tester::Fault, description: &Description) -> Option<&'static str> {
    use tester::Fault::*;
    let lists = |fault| description.faults.contains(&fault);
    match fault {
        Pause => (!description.has_pauses).then_some("a pause, whose effect the file accepts"),
        Amnesia => (!lists(Fault::Amnesia) && !lists(Fault::Failover))
            .then_some("a server that loses its data, which `faults` does not list"),
        Term => Some("SIGTERM, which the model does not have"),
        Scripts => Some("a server that forgets its scripts, which the model does not have"),
        // Other clients, and messages that are late or lost. To the servers, a killed client has lost all of them.
        Steal | Busy | Refusal | Reset | ReplyLoss | ReplyDelay | Hold | Late | Delay
        | Partition | Down | Kill | SlowReply | Outage | Blackout | Lag | Linger | ShortOutage
        | Overdue | JustInTime | LongHold => None,
        // These end within the lease. They only make the work longer, which may take any time in the model.
        Stall | ShortStall => None,
    }
}

//! Compares the verdicts of `check` with what must hold and with what is expected.

use leasehold_model::fencing;
use leasehold_model::scopes::{Case, Group};
use leasehold_model::verdict::unchecked;
use leasehold_world::{Property, Settings, counted};

use super::CheckArgs;
use super::expected::{self, Expectation};
use super::verdict::Verdict;

/// Describes everything that is not as expected, one sentence for each.
pub(super) fn mismatches(
    args: &CheckArgs,
    cases: &[Case],
    verdicts: &[Verdict],
    expectations: &[Expectation],
    expects_renewal: bool,
) -> Vec<String> {
    let mut mismatches = Vec::new();
    for (case, verdict) in cases.iter().zip(verdicts) {
        if verdict.must_hold {
            mismatches.extend(forbidden_violations(verdict));
        }
        if !verdict.truncated {
            let gaps = unchecked(&verdict.unseen, expects_renewal);
            mismatches
                .extend(gaps.iter().map(|gap| format!("{}: NOT CHECKED: {gap}", verdict.case)));
        }
        // Some situations need several nodes, because one node has no minority. With other constants,
        // this is only a note.
        let needs_coverage = case.settings.nodes > 1 && !case.beyond && !args.changes_constants();
        if needs_coverage {
            mismatches.extend(not_covered(verdict));
        }
    }
    if !args.changes_constants() {
        let complete: Vec<Verdict> = cases
            .iter()
            .zip(verdicts)
            .filter(|(case, verdict)| !verdict.truncated && case.has_expectation())
            .map(|(_, verdict)| verdict.clone())
            .collect();
        let groups: Vec<&str> = cases.iter().map(|case| case.group.name()).collect();
        let is_complete = |group: &str| !args.is_narrowed() && groups.contains(&group);
        mismatches.extend(expected::differences(&complete, expectations, &is_complete));
    }
    mismatches
}

/// What the roles in a file leave out.
pub(super) fn idle_roles(settings: &Settings) -> impl Iterator<Item = String> {
    let active = || settings.roles.iter().filter(|role| role.starts > 0);
    let fields = [
        ("renewals", active().any(|role| role.renewals > 0)),
        ("stops", active().any(|role| role.stops)),
    ];
    let missing = fields.into_iter().filter(|(_, is_used)| !is_used);
    missing
        .map(|(field, _)| format!("No role has {field:?}, so nothing about {field} was checked."))
}

/// The situations that a complete search has never covered, if there are any.
pub(super) fn not_covered(verdict: &Verdict) -> Option<String> {
    let Verdict { case, vacuous, truncated, .. } = verdict;
    let situations = vacuous.join("; ");
    let text = format!(
        "{case}: NOT COVERED, so that the properties about it hold vacuously: {situations}"
    );
    (!truncated && !vacuous.is_empty()).then_some(text)
}

/// The violations in a case in which every property must hold.
fn forbidden_violations(verdict: &Verdict) -> Vec<String> {
    let Verdict { case, .. } = verdict;
    let meaning = |property: &str| {
        let text = Property::named(property).map_or(fencing::VERDICT, Property::verdict);
        let label = if verdict.settings.rivals {
            " (possible only: rivals can do more than real clients)"
        } else {
            ""
        };
        format!("{text}{label}")
    };
    let measured = verdict.broken.iter().map(|broken| {
        let (property, steps) = (&broken.property, counted(broken.steps, "step"));
        // The last step names the clause.
        let trace = broken.trace.as_ref().filter(|trace| trace.breaks == Some(Property::Contract));
        let last = trace
            .and_then(|trace| trace.steps.last())
            .map_or(String::new(), |step| format!(": {}", step.note));
        format!(
            "{case}: \"{property}\" must hold, but is violated in {steps}: {}{last}",
            meaning(property)
        )
    });
    let others = verdict.unmeasured.iter().map(|property| {
        format!("{case}: \"{property}\" must hold, but is violated: {}", meaning(property))
    });
    measured.chain(others).collect()
}

/// The table of lifecycles exists to show these violations. At least one search must find each of
/// them.
pub(super) fn missing_hazards(cases: &[Case], verdicts: &[Verdict]) -> Vec<String> {
    let is_found = |property: Property| {
        cases.iter().zip(verdicts).any(|(case, verdict)| {
            case.group == Group::Hazards
                && verdict.broken.iter().any(|broken| broken.property == property.name())
        })
    };
    [Property::NoStrayMessage, Property::TrueCause, Property::NoOrphan, Property::NoZombie]
        .into_iter()
        .filter(|property| !is_found(*property))
        .map(|property| {
            let (name, meaning) = (property.name(), property.verdict());
            format!("no lifecycle violates \"{name}\", expected at least one that does: {meaning}")
        })
        .collect()
}

//! Mutants of the state machine in the complete client.

use leasehold_client_sim::{Options, Plan, ViolationKind, replay, shrink, simulate};
use leasehold_protocol::Mutant;

/// No seed can show these: its nodes are odd in number, its connections keep their order, and its timers count in
/// milliseconds, while this loss is told one microsecond late.
const NOT_REACHED: [Mutant; 3] =
    [Mutant::QuorumHalf, Mutant::ReleaseBeforeDrain, Mutant::LossToldLate];

fn first_failure(mutant: Mutant) -> Option<(Plan, ViolationKind)> {
    let mut plans = (0..300).map(|seed| Options { mutant: Some(mutant) }.plan(seed));
    plans.find_map(|plan| {
        let kind = simulate(&plan).main_violation()?.kind;
        Some((plan, kind))
    })
}

#[test]
#[ignore = "slow"]
fn seeds_find_the_mutants_of_the_state_machine() {
    let mutants = Mutant::all().filter(|it| !it.is_of_script() && !NOT_REACHED.contains(it));
    let missed = Vec::from_iter(mutants.filter(|mutant| first_failure(*mutant).is_none()));
    assert_eq!(missed, []);
}

#[test]
#[ignore = "slow"]
fn a_reduced_plan_keeps_its_mutant_and_fails_only_with_it() {
    let (plan, kind) = first_failure(Mutant::ForeignIsGranted).unwrap();
    let stored: Plan = shrink(&plan, kind, &mut |_| true).to_string().parse().unwrap();
    let outcome = replay(&stored);
    let violation = outcome.violations.iter().find(|it| it.kind == kind).unwrap();
    assert!(
        outcome.story_of(violation).iter().any(|it| it.what.starts_with("acquired")),
        "{stored}"
    );
    assert_eq!(simulate(&Plan { mutant: None, ..stored }).violations, []);
}

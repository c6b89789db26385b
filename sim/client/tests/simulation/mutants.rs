//! Mutants of the state machine and of the rule of tenure in the complete client.

use leasehold_client_sim::{
    FaultKind, Options, Plan, Topology, ViolationKind, replay, shrink, simulate,
};
use leasehold_protocol::{Mutant, tenure};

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

/// A client loses its only Sentinel, and a `SET` is under way when its confirmation ends. Seeds hit that moment only about
/// once in 70,000, which would take too long here.
fn with_late_reply(cut_off_ms: u64) -> Plan {
    let sent_ms = cut_off_ms + 1_700;
    let plan = format!(
        r#"{{"seed":1,"nodes":1,"delay_ms":1,"ttl_ms":10000,
        "deployment":{{"topology":{{"sentinels":1}},"restart_guard":true}},
        "clients":[{{"requests":[{{"at_ms":{sent_ms},"keys":[0],"hold_ms":100}}]}}],"faults":[
        {{"kind":"partition","node":1,"at_ms":{cut_off_ms},"lasts_ms":5000}},
        {{"kind":"freeze","node":0,"at_ms":{},"lasts_ms":400}}]}}"#,
        sent_ms - 10
    );
    plan.parse().unwrap()
}

#[test]
#[ignore = "slow"]
fn seeds_find_the_weaker_rules_of_tenure() {
    let may_split_sentinels = |plan: &Plan| {
        plan.faults.iter().any(|fault| fault.kind == FaultKind::Partition)
            && plan
                .deployment
                .as_ref()
                .is_some_and(|it| it.restart_guard && matches!(it.topology, Topology::Sentinels(_)))
    };
    for mutant in tenure::mutants::Mutant::ALL {
        let fails = |plan: &Plan| {
            let outcome = simulate(&Plan { tenure_mutant: Some(mutant), ..plan.clone() });
            outcome
                .violations
                .iter()
                .any(|it| matches!(it.kind, ViolationKind::Overlap | ViolationKind::Unguarded))
        };
        let plan = if mutant == tenure::mutants::Mutant::ConfirmedWhenSent {
            (1_000..1_600).step_by(100).map(with_late_reply).find(fails)
        } else {
            (0..2_000).map(Plan::from_seed).filter(may_split_sentinels).find(fails)
        };
        let plan = plan.unwrap_or_else(|| panic!("no plan finds {mutant:?}"));
        // The plan is no failure without the mutant.
        assert_eq!(simulate(&plan).violations, [], "{mutant:?}, seed {}", plan.seed);
    }
}

#[test]
#[ignore = "slow"]
fn a_split_cluster_has_two_holders_only_with_a_weaker_rule() {
    let splits = |plan: &Plan| plan.deployment.as_ref().is_some_and(|it| it.splits);
    for mutant in [tenure::mutants::Mutant::OneWitness, tenure::mutants::Mutant::GrantsAtOnce] {
        let overlaps = |plan: &Plan| {
            let outcome = simulate(&Plan { tenure_mutant: Some(mutant), ..plan.clone() });
            outcome.violations.iter().any(|it| it.kind == ViolationKind::Overlap)
        };
        let plan = (0..3_000).map(Plan::from_seed).filter(splits).find(overlaps);
        let plan = plan.unwrap_or_else(|| panic!("no plan finds {mutant:?}"));
        assert_eq!(simulate(&plan).violations, [], "{mutant:?}, seed {}", plan.seed);
    }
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

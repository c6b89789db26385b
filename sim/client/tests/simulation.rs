//! Campaigns, plans and shrinking.
#![allow(clippy::unwrap_used, reason = "these are tests")]

#[path = "simulation/deployments.rs"]
mod deployments;
#[path = "simulation/episodes.rs"]
mod episodes;
#[path = "simulation/mutants.rs"]
mod mutants;

use std::collections::BTreeSet;

use leasehold_client_sim::{
    Fault, FaultKind, Feature, Options, Plan, ViolationKind, campaign, replay, shrink, simulate,
};
use strum::VariantArray;

/// A plan without faults, and with one fault of a single node.
fn plan(fault: Option<FaultKind>) -> Plan {
    let text = r#"{"seed":1,"nodes":1,"delay_ms":1,"ttl_ms":2000,"clients":[
        {"requests":[{"at_ms":10,"keys":[0],"hold_ms":5000}]},
        {"requests":[{"at_ms":20,"keys":[0],"wait_ms":9000,"hold_ms":10}]}]}"#;
    let mut plan: Plan = text.parse().unwrap();
    let fault = fault.map(|kind| Fault {
        kind,
        node: 0,
        client: None,
        key: None,
        at_ms: 50,
        lasts_ms: 4_000,
    });
    plan.faults.extend(fault);
    plan
}

/// Changes whenever the library sends something else or at another time. Then replace the number by
/// the one in the message.
#[test]
#[ignore = "slow"]
fn runs_are_the_same_everywhere() {
    let one = campaign(0..200, Options::default(), 1, &|_| true);
    let three = campaign(0..200, Options::default(), 3, &|_| true);
    assert_eq!(one, three);
    assert_eq!(format!("{:016x}", one.digest), "cca188afd67b8a65");
}

/// A change of the features alone must not change this digest.
#[test]
#[ignore = "slow"]
fn a_plan_without_a_feature_runs_as_it_did() {
    let digest = |seed| simulate(&Plan { feature: None, ..Plan::from_seed(seed) }).digest;
    assert_eq!(
        format!("{:016x}", (0..200).map(digest).fold(0, u64::wrapping_add)),
        "9a3d15411bca9ef0"
    );
}

/// Drift looks like a jump, a server has forgotten its scripts, and a subscriber has stayed at a former primary.
#[test]
fn no_feature_accuses_a_client_of_what_earlier_faults_have_left() {
    for seed in [624_004_599, 624_014_872, 624_029_982] {
        assert_eq!(simulate(&Plan::from_seed(seed)).violations, [], "{seed}");
    }
}

#[test]
fn a_thousand_seeds_try_every_feature() {
    let tried = BTreeSet::from_iter((0..1_000).filter_map(|seed| Plan::from_seed(seed).feature));
    assert_eq!(Vec::from_iter(tried), Feature::VARIANTS);
}

#[test]
#[ignore = "slow"]
fn a_timeline_does_not_change_the_run() {
    for seed in 0..50 {
        let plan = Plan::from_seed(seed);
        let replayed = replay(&plan);
        assert!(!replayed.timeline.is_empty());
        let simulated = simulate(&plan);
        assert_eq!((simulated.digest, simulated.stats), (replayed.digest, replayed.stats));
    }
}

#[test]
fn nothing_goes_wrong_without_faults() {
    let outcome = simulate(&plan(None));
    assert_eq!(outcome.violations, []);
}

/// Jumps of a server's clock are outside the library's assumptions: they expire keys.
#[test]
#[ignore = "slow"]
fn a_jump_of_the_clock_gives_a_lock_two_holders() {
    let mut plan = plan(Some(FaultKind::Jump));
    plan.faults.extend(Plan::from_seed(5).faults.into_iter().filter(|fault| fault.node == 0));
    let shrunk = shrink(&plan, ViolationKind::Overlap, &mut |_| true);
    let kinds: Vec<FaultKind> = shrunk.faults.iter().map(|fault| fault.kind).collect();
    assert_eq!(kinds, [FaultKind::Jump]);
    assert_eq!(shrunk.clients.len(), 2);
    assert!(shrunk.to_string().len() < 500, "{shrunk}");
    assert!(simulate(&shrunk).violations.iter().any(|it| it.kind == ViolationKind::Overlap));
}

#[test]
fn plans_are_read_as_they_are_written() {
    for seed in 0..100 {
        let plan = Plan::from_seed(seed);
        assert_eq!(plan.to_string().parse::<Plan>().unwrap(), plan, "{plan}");
    }
    let plan = plan(Some(FaultKind::Reset)).to_string();
    for (from, to, hint) in [
        ("\"node\":0", "\"node\":1", "does not exist"),
        ("\"nodes\":1", "\"nodes\":0", "1 to 16 nodes"),
        ("\"ttl_ms\":2000", "\"ttl_ms\":0", "ttl_ms"),
        ("\"keys\":[0]", "\"keys\":[]", "no keys"),
        ("\"seed\"", "\"sead\"", "sead"),
    ] {
        let error = plan.replace(from, to).parse::<Plan>().unwrap_err().to_string();
        assert!(error.contains(hint), "{error}");
    }
}

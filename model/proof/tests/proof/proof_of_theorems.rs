//! z3 proves the theorems, and finds a counterexample without each of their premises.

use std::fmt::Write;
use std::io::Error;

use leasehold_proof::contract::{self, Without};
use leasehold_proof::exclusion::is_valid;
use leasehold_proof::logic::Smt;
use leasehold_proof::release_order::State;
use leasehold_proof::solver::{Answer, Condition, Run};
use leasehold_proof::{exclusion, fencing, release_order, rivals, tenure, timing};

use crate::report;

const ALL: Without = Without(None);

/// Reports the conditions by clause, and fails if one is not proved.
fn check(theorem: &str, conditions: &[Condition]) {
    let mut text = format!("\n{theorem}: {} conditions\n", conditions.len());
    let mut clauses: Vec<&str> = Vec::new();
    for condition in conditions.iter().filter(|condition| condition.answer != Answer::Proved) {
        writeln!(text, "  NOT PROVED after \"{}\": {}", condition.step, condition.clause).unwrap();
    }
    for Condition { clause, .. } in conditions {
        if !clauses.contains(clause) {
            clauses.push(clause);
            let of_clause = conditions.iter().filter(|condition| condition.clause == *clause);
            let proved = of_clause.clone().filter(|condition| condition.answer == Answer::Proved);
            writeln!(text, "  {}/{} proved  {clause}", proved.count(), of_clause.count()).unwrap();
        }
    }
    report(&text);
    assert!(!text.contains("NOT PROVED"), "{text}");
}

/// Reports a run that violates the theorem for each premise that is not assumed.
fn check_premises(
    theorem: &str,
    premises: &[&'static str],
    find_violation: impl Fn(Without) -> Result<Option<Run>, Error>,
) {
    let mut text = format!("\n{theorem}: counterexamples without one premise\n");
    for premise in premises {
        let run = find_violation(Without(Some(premise))).unwrap();
        let run = run.unwrap_or_else(|| panic!("no counterexample without \"{premise}\""));
        writeln!(text, "  {premise}:").unwrap();
        // If nothing visible happens in a step, it is empty or only the name of a lease.
        for (step, number) in run.iter().filter(|step| step.len() > 1).zip(1..) {
            writeln!(text, "    {number}. {step}").unwrap();
        }
    }
    report(&text);
}

#[test]
fn proof_of_the_release_order() {
    check("Release order", &release_order::prove(ALL).unwrap());
    let is_released = |state: &State<Smt>| state.node.released & !state.lease.owed;
    assert!(release_order::find_run(ALL, 6, is_released).unwrap().is_some());
}

#[test]
#[ignore = "slow"]
fn proof_of_the_release_order_needs_every_premise() {
    let find = |without| release_order::find_run(without, 6, release_order::is_violated);
    assert_eq!(find(ALL).unwrap(), None);
    check_premises("Release order", &release_order::PREMISES, find);
}

#[test]
fn proof_of_mutual_exclusion() {
    check("Mutual exclusion", &exclusion::prove(ALL).unwrap());
    let run = exclusion::find_run(ALL, 8, |a, b| a.lease.is_over() & is_valid(b));
    assert!(run.unwrap().is_some());
}

#[test]
#[ignore = "slow"]
fn proof_of_mutual_exclusion_needs_every_premise() {
    let find = |without| exclusion::find_run(without, 8, |a, b| is_valid(a) & is_valid(b));
    check_premises("Mutual exclusion", &exclusion::PREMISES, find);
}

#[test]
fn proof_of_timing() {
    check("Timing", &timing::prove(ALL).unwrap());
}

#[test]
#[ignore = "slow"]
fn proof_of_timing_needs_every_premise() {
    check_premises("Timing", &timing::PREMISES, |without| refuted(timing::prove(without)?));
}

#[test]
fn proof_of_fencing_tokens() {
    check("Fencing tokens", &fencing::prove(ALL).unwrap());
}

#[test]
#[ignore = "slow"]
fn proof_of_fencing_tokens_needs_every_premise() {
    let find = |without| refuted(fencing::prove(without)?);
    check_premises("Fencing tokens", &fencing::PREMISES, find);
}

#[test]
fn proof_that_the_obligations_of_each_client_imply_exclusion() {
    check("Any number of clients", &rivals::prove(ALL).unwrap());
    let find = |without| refuted(rivals::prove(without)?);
    check_premises("Any number of clients", &rivals::PREMISES, find);
}

#[test]
fn proof_of_tenure() {
    check("Tenure", &tenure::prove(ALL).unwrap());
    check_premises("Tenure", &tenure::PREMISES, |without| refuted(tenure::prove(without)?));
}

/// The clauses that do not hold.
fn refuted(conditions: Vec<Condition>) -> Result<Option<Run>, Error> {
    let refuted = conditions.iter().filter(|condition| condition.answer == Answer::Refuted);
    let clauses: Run = refuted.map(|condition| format!("false: {}", condition.clause)).collect();
    Ok((!clauses.is_empty()).then_some(clauses))
}

/// A clause that no theorem needs would restrict the code without a reason.
#[test]
#[ignore = "slow"]
fn proof_needs_every_clause_of_the_contract() {
    for clause in contract::clauses() {
        let without = Without(Some(clause));
        let mut conditions = release_order::prove(without).unwrap();
        conditions.extend(exclusion::prove(without).unwrap());
        let is_needed = conditions.iter().any(|condition| condition.answer == Answer::Refuted);
        assert!(is_needed, "the theorems hold without \"{clause}\"");
    }
}

#[test]
fn proof_md_lists_every_premise() {
    let document = include_str!("../../../../docs/internals/proof.md");
    let premises = release_order::PREMISES.into_iter().chain(exclusion::PREMISES);
    for premise in premises.chain(fencing::PREMISES).chain(tenure::PREMISES) {
        assert!(document.contains(&format!("| {premise} |")), "{premise}");
    }
}

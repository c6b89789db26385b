//! The code keeps the rules that the proof of tenure assumes, and no weaker rule does.

use leasehold_proof::logic::Values;
use leasehold_proof::tenure::{Counted, rules};
use leasehold_protocol::Micros;
use leasehold_protocol::tenure::mutants::{Mutant, Mutated};
use leasehold_protocol::tenure::{Naming, Purpose, Rule, Tenure};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

const TERM: i64 = 4;
const TTL: i64 = 6;

/// Whether some answer counts although no majority of the witnesses meets the rules. The present is moment 0.
fn breaks_the_rules(mutant: Option<Mutant>) -> bool {
    let rule = Mutated { rule: Rule { term: TERM, lasts: TERM }, mutant };
    let naming = (-20..=0_i64, -5..=0_i64)
        .prop_map(|(since, asked_at)| Naming { since: Micros(since), asked_at: Micros(asked_at) });
    let answers = (
        prop::collection::vec(naming, 1..10),
        0..3_usize,
        -20..=0_i64,
        -3..=0_i64,
        -3..=0_i64,
        any::<bool>(),
    );
    let mut runner = TestRunner::deterministic();
    let mut counted = 0;
    for _ in 0..20_000 {
        let (mut namings, silent, intact_since, confirmed_at, sent_at, is_grant) =
            answers.new_tree(&mut runner).unwrap().current();
        let witnesses = namings.len() + silent;
        let Some(confirmation) = rule.confirmation(&mut namings, witnesses, Micros(confirmed_at))
        else {
            continue;
        };
        let tenure = Tenure { intact_since: Micros(intact_since), confirmation };
        let purpose = if is_grant { Purpose::Grant(TTL) } else { Purpose::Renewal };
        if rule.counts(&tenure, purpose, Micros(sent_at), Micros(0)) != Some(true) {
            continue;
        }
        counted += 1;
        let meets_rules = |naming: &&Naming<Micros>| {
            let answer = Counted::<Values> {
                is_grant: is_grant.into(),
                sent_at,
                counted_at: 0,
                named_since: naming.since.0,
                asked_at: naming.asked_at.0,
                intact_since,
            };
            rules(&answer, TERM, TTL).iter().all(|(_, holds)| holds.everywhere())
        };
        if namings.iter().filter(meets_rules).count() <= witnesses / 2 {
            return true;
        }
    }
    assert!(counted > 1_000, "{counted}");
    false
}

#[test]
fn proof_that_only_the_sound_rule_of_tenure_keeps_the_rules() {
    assert!(!breaks_the_rules(None));
    for mutant in Mutant::ALL {
        assert!(breaks_the_rules(Some(mutant)), "{mutant:?}");
    }
}

//! The code satisfies the contract that the theorems assume: every call that is possible for a
//! lease of up to three nodes is checked, and so is its effect on every state of a node that the
//! invariant allows.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::ops::ControlFlow;

use leasehold_proof::contract::{self, Call, Without};
use leasehold_proof::logic::{PerNode, Values};
use leasehold_proof::release_order::{self, Node, State};
use leasehold_proof::timing::{self, Numbers};
use leasehold_proof::{exclusion, fencing};
use leasehold_protocol::{
    Answer, Command, Config, Drift, Event, Fencing, Input, Micros, Moment, Mutant, NodeSet, Output,
    Phase, Schedule, Ticks, restart_guard, validity,
};
use proptest::prelude::*;

use crate::leases::{TestLease, configs, visit_calls};
use crate::report;

/// The effects of a call on single nodes, without moments: the theorem about the release order does
/// not depend on them.
fn effects(call: &Call<Values>, config: &Config) -> impl Iterator<Item = Call<Values>> {
    let call = *call;
    (0..config.nodes()).map(move |node| {
        let mut effect = call.at_node(node);
        for view in [&mut effect.before, &mut effect.after] {
            (view.t0, view.valid_until) = (0, 0);
        }
        effect.given.validity = 0;
        effect
    })
}

/// All states of a node. Each value contains 16 of them, one per bit.
fn all_nodes() -> impl Iterator<Item = Node<Values>> {
    (0..1u32 << 9).map(|bits| {
        let mut at = 0;
        let mut constant = || {
            at += 1;
            PerNode::from(bits >> (at - 1) & 1 != 0)
        };
        Node {
            connected: PerNode(0xAAAA),
            command: PerNode(0xCCCC),
            reply: PerNode(0xF0F0),
            stored: PerNode(0xFF00),
            is_set: constant(),
            is_stray: constant(),
            reply_done: constant(),
            reply_missing: constant(),
            kill_sent: constant(),
            release: constant(),
            overtakes: constant(),
            released: constant(),
            recreates: constant(),
        }
    })
}

/// The states of a node in which the invariant holds.
fn invariant(state: &State<Values>) -> PerNode {
    let clauses = release_order::invariant(state).into_iter();
    clauses.fold(PerNode::from(true), |all, (_, holds)| all & holds)
}

#[test]
#[ignore = "slow"]
fn the_proof_covers_every_effect_on_every_node() {
    let nodes: Vec<_> = all_nodes().collect();
    let assumed = Without(None);
    let (mut leases, mut calls, mut effects_found) = (0, 0_u64, BTreeSet::new());
    for config in configs() {
        leases += visit_calls(&config, TestLease::handle, |call| {
            calls += 1;
            if let Some(clause) = contract::violated(call) {
                panic!("a call violates \"{clause}\": {call:?}");
            }
            assert!(call.told.is_single().everywhere(), "{call:?}");
            effects_found.extend(effects(call, &config));
            ControlFlow::Continue(())
        });
    }
    let mut cases = 0;
    for effect in &effects_found {
        let mut possible = 0;
        for node in &nodes {
            let before = State { lease: effect.before, node: *node };
            let covered = invariant(&before) & release_order::is_possible(node, effect, assumed);
            possible += covered.0.count_ones();
            let after = release_order::after_call(node, effect, assumed);
            for (clause, holds) in release_order::invariant(&after) {
                let kept = !covered | holds;
                assert!(kept.everywhere(), "\"{clause}\" is false after {effect:?} at {node:?}");
            }
        }
        // Otherwise, the model of the node would exclude something that happens.
        let is_excluded = effect.told.kill_refused.everywhere();
        assert_eq!(possible == 0, is_excluded, "{effect:?}");
        cases += possible;
    }
    let effects = effects_found.len();
    report(&format!(
        "\nThe code: {calls} calls of Lease::handle for {leases} leases satisfy the contract.\n\
         Their {effects} effects on one node preserve the invariant in all {cases} cases.\n"
    ));
}

#[test]
#[ignore = "slow"]
fn the_proof_covers_the_use_of_fencing_tokens() {
    let uses = Cell::new(0);
    for config in configs() {
        let handle = |lease: &mut TestLease, config: &Config, moment, input| {
            let before = *lease;
            let output = lease.handle(config, moment, input);
            let (mut fencing, mut schedule) = (Fencing::default(), Schedule::default());
            let mut pass = |fencing: &mut Fencing, event| {
                fencing.handle(config, moment.now, event, &mut schedule);
                fencing.token().is_some()
            };
            let acquired = Event::Acquired { began: moment.now, valid_until: moment.now };
            let was_usable = before.phase() == Phase::Held && pass(&mut fencing, acquired);
            let is_usable = output.event.is_some_and(|event| pass(&mut fencing, event));
            if is_usable && !was_usable {
                let call = Call::of(config, &before, &moment, &input, &output.commands, lease);
                // A single node has stored the token when it has counted.
                let is_stored = config.nodes() == 1 && before.phase() == Phase::Acquiring;
                assert!(is_stored || fencing::is_renewed(&call).everywhere(), "{call:?}");
                uses.set(uses.get() + 1);
            }
            output
        };
        visit_calls(&config, handle, |call| {
            assert!(fencing::keeps_rounds_apart(call).everywhere(), "{call:?}");
            ControlFlow::Continue(())
        });
    }
    assert!(uses.get() > 0);
}

/// Mutants that change what a server does, and the premise that they violate. The others do not
/// endanger the lock, so no theorem needs the rule that they break.
const OUTSIDE_THE_CONTRACT: [(Mutant, &str); 19] = [
    (Mutant::ReleaseAnyValue, exclusion::RELEASES_OWN),
    (Mutant::ExtendAnyValue, exclusion::EXTENDS_OWN),
    (Mutant::ExtendRecreates, release_order::EXTENDS),
    (Mutant::ExtendAddsTtl, LONG_TTL),
    (Mutant::GuardOwnTtl, timing::MAX_TTL),
    (Mutant::LossToldLate, REPORTS),
    (Mutant::ReleasedTooEarly, REPORTS),
    (Mutant::UnsettledIsEmpty, REPORTS),
    (Mutant::AcquiredTooLate, REPORTS),
    (Mutant::ReleaseWithoutLimit, REPORTS),
    (Mutant::DenyWithoutRelease, MISSING_COMMANDS),
    (Mutant::StopWithoutRelease, MISSING_COMMANDS),
    (Mutant::ReleaseOnlyOnce, MISSING_COMMANDS),
    (Mutant::NoRetryAfterFailure, MISSING_COMMANDS),
    (Mutant::AdoptAnyValue, exclusion::EXCHANGES),
    (Mutant::BelievesAfterHandOver, exclusion::EXCHANGES),
    (Mutant::AdoptRecreates, SUCCESSION),
    (Mutant::HandOverUndrained, SUCCESSION),
    (Mutant::ReleaseAfterHandOver, SUCCESSION),
];

const LONG_TTL: &str = "nothing: no theorem needs keys to expire";
const SUCCESSION: &str = "nothing: no theorem says who gets the lock after a hand-over";
const REPORTS: &str = "nothing: no theorem is about reports";
const MISSING_COMMANDS: &str = "nothing: the theorems allow that commands are not sent";

const DOCUMENT: &str = include_str!("../../../../docs/internals/proof.md");

/// The first clause of the contract that a state machine violates.
fn violated_by(
    handle: impl Fn(&mut TestLease, &Config, Moment<Ticks>, Input<()>) -> Output<Ticks>,
) -> Option<&'static str> {
    configs().iter().find_map(|config| {
        let mut violated = None;
        visit_calls(config, &handle, |call| {
            violated = contract::violated(call);
            if violated.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        violated
    })
}

type Defect = fn(&mut TestLease, &Config, Moment<Ticks>, Input<()>) -> Output<Ticks>;

/// Subtle defects, and those for the clauses that no [`Mutant`] violates.
const DEFECTS: [(&str, Defect); 9] = [
    ("starts-again", |lease, config, moment, input| {
        let output = lease.handle(config, moment, input);
        if input == Input::Stop && lease.is_settled() {
            *lease = TestLease::default();
        }
        output
    }),
    ("sends-without-connection", |lease, config, moment, input| {
        let reachable = NodeSet::all(config.nodes());
        lease.handle(config, Moment { reachable, ..moment }, input)
    }),
    ("renews-with-set", |lease, config, moment, input| {
        let mut output = lease.handle(config, moment, input);
        let extends = std::mem::take(&mut output.commands.extend);
        output.commands.set = output.commands.set.or(extends);
        output
    }),
    ("ignores-resets", |lease, config, moment, input| {
        let input = if matches!(input, Input::Reset { .. }) { Input::Tick } else { input };
        lease.handle(config, moment, input)
    }),
    ("refused-is-released", |lease, config, moment, input| {
        let mut input = input;
        if let Input::Answer { command: Command::Release, answer, .. } = &mut input
            && *answer == Answer::Refused
        {
            *answer = Answer::Done;
        }
        lease.handle(config, moment, input)
    }),
    ("unanswered-is-released", |lease, config, moment, input| {
        let output = lease.handle(config, moment, input);
        if let Input::Reset { node } = input
            && lease.pending_set().contains(node)
        {
            let (command, answer) = (Command::Release, Answer::Done);
            let _ = lease.handle(config, moment, Input::Answer { node, command, answer });
        }
        output
    }),
    ("kill-ends-new-commands", |lease, config, moment, input| {
        if let Input::Answer { node, command: Command::Kill, answer: Answer::Done } = input {
            let _ = lease.handle(config, moment, Input::Reset { node });
        }
        lease.handle(config, moment, input)
    }),
    ("releases-early", |lease, config, moment, input| {
        let mut output = lease.handle(config, moment, input);
        if lease.phase() == Phase::Stopping {
            output.commands.release = lease.owed().and(moment.reachable);
        }
        output
    }),
    ("extends-unguarded", |lease, config, moment, input| {
        let guarded = if input == Input::Renew { NodeSet::EMPTY } else { moment.guarded };
        lease.handle(config, Moment { guarded, ..moment }, input)
    }),
];

#[test]
#[ignore = "slow"]
fn the_proof_detects_mutants() {
    let outside = |mutant| OUTSIDE_THE_CONTRACT.iter().find(|(outside, _)| *outside == mutant);
    let of_mutants = Mutant::all().map(|mutant| {
        let violated = outside(mutant).map(|(_, violated)| *violated).or_else(|| {
            violated_by(|lease, config, moment, input| {
                mutant.handle(lease, &mutant.configure(*config), moment, input)
            })
        });
        (mutant.name(), violated)
    });
    let of_defects = DEFECTS.into_iter().map(|(name, defect)| (name, violated_by(defect)));
    let mut text = String::from("\nMutants, and what they violate:\n");
    let mut rows = Vec::new();
    for (name, violated) in of_mutants.chain(of_defects) {
        let violated = violated.unwrap_or_else(|| panic!("{name} is not detected"));
        writeln!(text, "  {name:24} {violated}").unwrap();
        rows.push(format!("| {violated} | `{name}` |"));
    }
    report(&text);
    for clause in contract::clauses() {
        let mut of_clause = rows.iter().filter(|row| row.starts_with(&format!("| {clause} |")));
        assert!(
            of_clause.any(|row| DOCUMENT.contains(row)),
            "proof.md has no mutant of {clause:?}"
        );
    }
}

proptest! {
    #[test]
    fn the_proof_covers_the_timing_of_the_code(
        ttl_ms in 1..=3_600_000_i64,
        longer_ms in 0..=3_600_000_i64,
        factor_ppm in 0..500_000_u32,
        floor in 0..=10_000_i64,
        reported_s in 0..=10_000_i64,
    ) {
        let (ttl, max_ttl) = (ttl_ms * 1_000, (ttl_ms + longer_ms) * 1_000);
        let drift = Drift { factor_ppm, floor };
        prop_assume!(drift.allowance(ttl) < ttl);
        let counted_s = restart_guard::certain_uptime_s(reported_s);
        let counts_from = restart_guard::counts_from(Micros(0), counted_s * 1_000_000, max_ttl);
        let numbers = Numbers {
            rate_error: drift.tolerated_ppb(ttl),
            one: 1_000_000_000,
            ttl,
            drift: drift.allowance(ttl),
            key_ttl_ms: validity::key_ttl_ms(ttl),
            max_ttl,
            reported_s,
            counted_s,
            ignored_for: counts_from.0,
        };
        prop_assert_eq!(timing::violated(&numbers), None);
    }
}

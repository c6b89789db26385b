//! The obligations that the model checker tests for one client imply exclusion for any number of them.
//!
//! A node is *closed* while it is down and for a fixed time after its restart. A lease has a *claim* on
//! a node that stores its token, or that lost it in a crash and has been closed since. The theorem is
//! about any two leases, and the node that their majorities share.

use std::io::Error;

use crate::contract::Without;
use crate::logic::{Logic, Smt, Sort, Term, Truth, Value, Values, record};
use crate::solver::{self, Condition, Script, Step};

record! {
    /// A node.
    pub struct Node {
        /// It stores a token.
        has_key: Bool,
        /// The lease of that token.
        owner: Lease,
        /// It is closed.
        closed: Bool,
        /// It lost a token in a crash, and has been closed since.
        has_lost: Bool,
        /// The lease of that token.
        lost: Lease,
    }
}

record! {
    /// What is left open in a step.
    pub struct Choice {
        /// The lease that sends a command.
        sender: Lease,
        /// Whether the key or the claim stays.
        keeps: Bool,
    }
}

record! {
    /// A lease, with respect to the node.
    pub struct Holder {
        /// Which one it is.
        lease: Lease,
        /// Its client believes in it.
        believes: Bool,
        /// The node is part of the majority that it counts on.
        counts_on_node: Bool,
    }
}

const CLAIMED: &str = "a believed lease has a claim on a majority";
const CLOSED_STAYS_EMPTY: &str = "no key is created at a closed node";
const MAJORITIES_MEET: &str = "two majorities share a node";

/// What the theorem assumes. The model checker tests the first two, as `open_to_others` and
/// `restart_not_guarded`.
///
/// Its third property, `changed_anothers_lock`, is not needed here. Without it, other clients could remove a
/// client's key, which rivals cannot: the search would not cover them.
pub const PREMISES: [&str; 3] = [CLAIMED, CLOSED_STAYS_EMPTY, MAJORITIES_MEET];

/// Whether `lease` has a claim on the node.
pub fn claims<L: Logic>(node: &Node<L>, lease: L::Lease) -> L::Bool {
    node.has_key & node.owner.equals(lease) | node.has_lost & node.lost.equals(lease)
}

/// The invariant: a node has at most one claim.
pub fn invariant<L: Logic>(node: &Node<L>) -> Vec<(&'static str, L::Bool)> {
    vec![
        ("a claim on a lost key ends when the node opens", node.has_lost.implies(node.closed)),
        ("a node with a claim on a lost key stores nothing", node.has_lost.implies(!node.has_key)),
    ]
}

/// The steps of a node: the name of each, when it is possible, and the state after it.
pub fn node_steps<L: Logic>(
    node: &Node<L>,
    choice: &Choice<L>,
    without: Without,
) -> [(&'static str, L::Bool, Node<L>); 4] {
    let Choice { sender, keeps } = *choice;
    let (yes, no) = (L::Bool::from(true), L::Bool::from(false));
    let loses = node.has_key & !keeps;
    [
        (
            "a command creates the key",
            !node.closed | without.drops::<L>(CLOSED_STAYS_EMPTY),
            Node { has_key: yes, owner: sender, ..*node },
        ),
        (
            "a key is extended, released or expires, or a lease gives up its claim",
            yes,
            Node { has_key: node.has_key & keeps, has_lost: node.has_lost & keeps, ..*node },
        ),
        (
            "the server crashes",
            yes,
            Node {
                has_key: node.has_key & keeps,
                closed: yes,
                has_lost: node.has_lost | loses,
                lost: Value::choose(loses, node.owner, node.lost),
                ..*node
            },
        ),
        ("the node opens", node.closed, Node { closed: no, has_lost: no, ..*node }),
    ]
}

/// Proves the theorem: every step preserves the invariant, which leaves room for only one holder.
///
/// # Errors
/// z3 cannot be run.
pub fn prove(without: Without) -> Result<Vec<Condition>, Error> {
    let mut script = Script::default();
    script.line("(declare-sort Lease)");
    let node = Node::symbols(script.constants("0"));
    let choice = Choice::symbols(script.constants("0"));
    let holders = ["a", "b"].map(|name| Holder::symbols(script.constants(name)));
    let step = |name, guards, after| Step { name, guards, after, labels: Vec::new() };

    let start = step("start", vec![!node.has_key & !node.has_lost], node);
    let mut conditions = solver::prove(script.clone(), &[start], invariant)?;
    invariant(&node).into_iter().for_each(|(_, clause)| script.assume(clause));
    let steps = node_steps(&node, &choice, without)
        .map(|(name, guard, after)| step(name, vec![guard], after));
    conditions.extend(solver::prove(script.clone(), &steps, invariant)?);

    let premises = |holder: Holder<Smt>| {
        let is_claimed = claims(&node, holder.lease) | without.drops::<Smt>(CLAIMED);
        let shares_node = holder.counts_on_node | without.drops::<Smt>(MAJORITIES_MEET);
        holder.believes.implies(shares_node & holder.counts_on_node.implies(is_claimed))
    };
    let [a, b] = holders;
    let both = step("both leases are believed", vec![premises(a), premises(b)], node);
    let exclusion = (a.believes & b.believes).implies(a.lease.equals(b.lease));
    conditions.extend(solver::prove(script, &[both], |_| {
        vec![("THEOREM: at most one lease is believed", exclusion)]
    })?);
    Ok(conditions)
}

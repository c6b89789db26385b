//! The release comes last, and nothing is left behind. After a release has run at a node, no `SET`
//! or extend of its lease runs there. A node that stores the token, or may do so later, is owed a
//! release.
//!
//! The theorem is about one lease at one node. The other nodes appear only in what the contract
//! leaves open, such as when the lease ends. So it holds for any number of nodes, clients, leases,
//! renewals and failed connections.

use std::io::Error;

use crate::contract::{Call, View, Without};
use crate::logic::{Logic, Smt, Sort, Term, Truth, Value, Values, record};
use crate::solver::{self, Condition, Labels, Run, Script, Step};

record! {
    /// A node, and the network between it and the client. "The command" is the `SET` or extend that
    /// was sent last.
    pub struct Node {
        /// There is a connection.
        connected: Bool,
        /// The command has not run, and may still do so.
        command: Bool,
        /// It is a `SET`.
        is_set: Bool,
        /// It was sent on a connection that has failed since.
        is_stray: Bool,
        /// Its reply is in transit.
        reply: Bool,
        /// The reply says that the command succeeded.
        reply_done: Bool,
        /// The reply says that there is no key.
        reply_missing: Bool,
        /// `CLIENT KILL` for all failed connections was sent on the current one.
        kill_sent: Bool,
        /// A release has not run, and may still do so.
        release: Bool,
        /// It may run before the command.
        overtakes: Bool,
        /// The node stores the token.
        stored: Bool,
        /// A release has run.
        released: Bool,
        /// An extend creates a missing key. This never changes.
        recreates: Bool,
    }
}

/// A lease and a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct State<L: Logic> {
    pub lease: View<L>,
    pub node: Node<L>,
}

const KILL_CLOSES: &str = "CLIENT KILL closes the failed connections before it replies";
const KILL_ALLOWED: &str = "the client may use CLIENT KILL";
const NEW_PROCESS: &str = "a new run_id means that the old process has ended";
const NOT_SENT: &str = "a command reported as not sent never runs";
const IN_ORDER: &str = "one connection runs commands in the order of sending";
const ONCE: &str = "a command runs at most once";
const LATEST_DATA: &str = "a server restarts with its latest data or with none";
/// A premise.
pub const EXTENDS: &str = "an extend creates a missing key only if the client knows that";

/// What the theorem assumes about servers and connections. It assumes nothing else but the
/// [contract](crate::contract::contract).
pub const PREMISES: [&str; 8] =
    [KILL_CLOSES, KILL_ALLOWED, NEW_PROCESS, NOT_SENT, IN_ORDER, ONCE, LATEST_DATA, EXTENDS];

pub fn theorem<L: Logic>(state: &State<L>) -> [(&'static str, L::Bool); 2] {
    let State { lease, node } = *state;
    let may_create = node.command & (node.is_set | node.recreates);
    [
        ("THEOREM: no SET or extend runs after a release", node.released.implies(!node.command)),
        (
            "THEOREM: a node that stores the token, or may do so later, is owed a release",
            (node.stored | may_create).implies(lease.owed),
        ),
    ]
}

/// The invariant, which includes the theorem.
pub fn invariant<L: Logic>(state: &State<L>) -> [(&'static str, L::Bool); 11] {
    let State { lease, node } = *state;
    let in_transit = node.command | node.reply;
    let [order, clean_up] = theorem(state);
    [
        order,
        clean_up,
        (
            "a command or its reply is in transit only while it is pending",
            in_transit.implies(lease.pending) & !(node.command & node.reply),
        ),
        (
            "the lease knows whether the connection of its command has failed",
            in_transit.implies(node.is_stray.equals(lease.disconnected))
                & !(node.reply & node.is_stray),
        ),
        (
            "a new connection has killed the failed one",
            (node.command & node.is_stray & node.connected).implies(node.kill_sent),
        ),
        (
            "nothing has happened before the start",
            lease.is_idle().implies(!lease.pending & !node.stored),
        ),
        (
            "releases run only after the end",
            (node.release | node.released).implies(lease.is_over()),
        ),
        ("no release overtakes a command", !node.overtakes),
        ("a SET finds no key of its own lease", (node.command & node.is_set).implies(!node.stored)),
        (
            "a node that denies a SET or misses the key does not store the token",
            (node.reply & (node.is_set & !node.reply_done | node.reply_missing))
                .implies(!node.stored),
        ),
        ("a released key stays deleted", node.released.implies(!node.stored)),
    ]
}

pub fn is_initial<L: Logic>(state: &State<L>) -> L::Bool {
    let State { lease, node } = *state;
    let transit = node.command | node.reply | node.release | node.overtakes | node.kill_sent;
    lease.is_idle()
        & !(lease.pending | lease.disconnected | lease.owed)
        & !(transit | node.stored | node.released)
}

/// Whether a call is possible in this state of the node. For example, a reply must be in transit.
#[inline]
pub fn is_possible<L: Logic>(node: &Node<L>, call: &Call<L>, without: Without) -> L::Bool {
    let Call { given, told, .. } = *call;
    let drops = |premise| without.drops::<L>(premise);
    let replied = told.answered & !told.not_sent;
    given.reachable.implies((node.connected | told.connected) & !told.reset)
        & told.connected.implies(!node.connected & !told.reset)
        & told.new_process.implies(told.connected)
        & replied.implies(node.reply)
        & told.granted.implies(replied & node.reply_done)
        & told.missing.implies(replied & node.reply_missing & !node.is_set)
        & told.denied.implies(node.is_set & (told.not_sent | replied & !node.reply_done))
        & told.not_sent.implies(told.answered & !node.reply)
        & told.released.implies(node.released)
        & (told.killed.implies(!(node.command & node.is_stray)) | drops(KILL_CLOSES))
        & (!told.kill_refused | drops(KILL_ALLOWED))
        & (told.new_process.implies(!node.command) | drops(NEW_PROCESS))
        & (told.not_sent.implies(node.command) | drops(NOT_SENT))
        & (given.recreates.equals(node.recreates) | drops(EXTENDS))
}

/// The state after a call.
#[inline]
pub fn after_call<L: Logic>(node: &Node<L>, call: &Call<L>, without: Without) -> State<L> {
    let Call { given, told, sent, after, .. } = *call;
    let asks = sent.set | sent.extend;
    let command = node.command & !told.not_sent | asks;
    let is_stray = !asks & (node.is_stray | told.reset);
    let kill_sent = sent.kill | node.kill_sent & !told.connected & !told.reset & !told.kill_refused;
    // On one connection, a release runs after the commands before it, and after those of a failed
    // connection if `CLIENT KILL` comes first.
    let waits = given.fifo & (!is_stray | kill_sent) & !without.drops::<L>(IN_ORDER);
    let unordered = sent.release & !waits | node.release & told.kill_refused & is_stray;
    let node = Node {
        connected: (node.connected | told.connected) & !told.reset,
        command,
        is_set: sent.set | !asks & node.is_set,
        is_stray,
        reply: node.reply & !told.answered & !told.reset,
        kill_sent,
        release: node.release | sent.release,
        overtakes: node.overtakes | unordered & command,
        ..*node
    };
    State { lease: after, node }
}

record! {
    /// What is left open in the steps of a node.
    pub struct Choice {
        /// The key holds another value.
        is_foreign: Bool,
        /// The server replies with an error.
        refuses: Bool,
        /// The message, or another copy of it, is still in transit.
        keeps_message: Bool,
        /// The server has the key afterwards.
        keeps_key: Bool,
    }
}

/// The steps of a node: the name of each, when it is possible, and the state after it.
#[inline]
pub fn node_steps<L: Logic>(
    node: &Node<L>,
    choice: &Choice<L>,
    without: Without,
) -> [(&'static str, L::Bool, Node<L>); 3] {
    let Choice { is_foreign, refuses, keeps_message, keeps_key } = *choice;
    let is_free = !node.stored & !is_foreign;
    let extends = node.stored | node.recreates & is_free;
    let done = !refuses & (node.is_set & is_free | !node.is_set & extends);
    let has_data = node.stored | node.released & without.drops::<L>(LATEST_DATA);
    [
        (
            "the node runs the command",
            node.command & !(node.stored & is_foreign),
            Node {
                command: keeps_message & without.drops::<L>(ONCE),
                reply: node.connected & !node.is_stray,
                reply_done: done,
                reply_missing: !refuses & !done & is_free,
                stored: node.stored | done,
                ..*node
            },
        ),
        (
            "the node runs a release",
            node.release & (!node.command | node.overtakes),
            Node { release: keeps_message, stored: false.into(), released: true.into(), ..*node },
        ),
        (
            "a key expires, a message is lost, or the server process ends",
            true.into(),
            Node {
                command: node.command & keeps_message,
                release: node.release & keeps_message,
                stored: has_data & keeps_key,
                ..*node
            },
        ),
    ]
}

// ---- the proof ----------------------------------------------------------------------------------

fn any_state(script: &mut Script, suffix: &str) -> State<Smt> {
    let lease = View::symbols(script.constants(suffix));
    State { lease, node: Node::symbols(script.constants(suffix)) }
}

/// The steps that are possible in a state. `suffix` distinguishes the names of constants.
fn steps(
    script: &mut Script,
    state: &State<Smt>,
    suffix: &str,
    without: Without,
) -> Vec<Step<State<Smt>>> {
    let State { lease, node } = *state;
    let call = Call::any(lease, script.constants(&format!("{suffix}-next")));
    let choice = Choice::symbols(script.constants(suffix));
    let mut guards = without.assumed(&call);
    guards.push(is_possible(&node, &call, without));
    let after = after_call(&node, &call, without);
    let client = Step { name: "the client handles an input", guards, after, labels: call.labels() };
    let of_node = node_steps(&node, &choice, without).map(|(name, guard, node)| Step {
        name,
        guards: vec![guard],
        after: State { lease, node },
        labels: vec![(name, true.into())],
    });
    [client].into_iter().chain(of_node).collect()
}

/// Proves the theorem: the invariant holds at the start, and every step preserves it.
///
/// # Errors
/// z3 cannot be run.
pub fn prove(without: Without) -> Result<Vec<Condition>, Error> {
    let mut script = Script::default();
    let state = any_state(&mut script, "0");
    let clauses = |state: &State<Smt>| invariant(state).to_vec();
    let start =
        Step { name: "start", guards: vec![is_initial(&state)], after: state, labels: vec![] };
    let mut conditions = solver::prove(script.clone(), &[start], clauses)?;
    let steps = steps(&mut script, &state, "0", without);
    clauses(&state).into_iter().for_each(|(_, clause)| script.assume(clause));
    conditions.extend(solver::prove(script, &steps, clauses)?);
    Ok(conditions)
}

/// Whether the theorem is false.
pub fn is_violated(state: &State<Smt>) -> Term {
    let [(_, order), (_, clean_up)] = theorem(state);
    !(order & clean_up)
}

/// Looks for the shortest run to a state that satisfies `goal`, up to a number of steps.
///
/// # Errors
/// z3 cannot be run.
pub fn find_run(
    without: Without,
    longest: usize,
    goal: impl Fn(&State<Smt>) -> Term,
) -> Result<Option<Run>, Error> {
    let mut script = Script::default();
    let mut state = any_state(&mut script, "0");
    script.assume(is_initial(&state));
    let mut labels: Vec<Labels> = Vec::new();
    for number in 0..longest {
        let steps = steps(&mut script, &state, &number.to_string(), without);
        state = any_state(&mut script, &(number + 1).to_string());
        let is_next =
            |after: &State<Smt>| after.lease.equals(state.lease) & after.node.equals(state.node);
        labels.push(solver::choose_step(&mut script, number, steps, is_next));
        if let Some(run) = solver::find_run(&script, goal(&state), &labels)? {
            return Ok(Some(run));
        }
    }
    Ok(None)
}

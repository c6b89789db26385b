//! The contract of a lease: what every call of [`Lease::handle`] guarantees.
//!
//! The theorems assume nothing else about the client. [`check`] evaluates the contract for a real
//! call.

use std::sync::LazyLock;

use leasehold_protocol::{
    Answer, Command, Commands, Config, Extend, Input, Instant, Lease, Moment, NodeSet, Phase,
    Transport,
};

use crate::logic::{Logic, Number, PerNode, Smt, Sort, Term, Truth, Value, Values, record};

/// [`Phase::Acquiring`].
pub const ACQUIRING: i64 = Phase::Acquiring as i64;
/// [`Phase::Held`].
pub const HELD: i64 = Phase::Held as i64;
/// [`Phase::Stopping`].
pub const STOPPING: i64 = Phase::Stopping as i64;
/// The later phases: releases may be sent.
pub const OVER: i64 = STOPPING + 1;

record! {
    /// The state of a lease: the numbers belong to the lease, the truth values to one node.
    pub struct View {
        /// The number of the [`Phase`], up to [`OVER`].
        phase: Num,
        /// When the current round began.
        t0: Num,
        /// When the lease ends, if it is held.
        valid_until: Num,
        /// The current round waits for the node's reply.
        awaited: Bool,
        /// The node has granted the current round.
        granted: Bool,
        /// A `SET` or extend may still run at the node.
        pending: Bool,
        /// That command is a `SET`.
        pending_set: Bool,
        /// Its connection has failed.
        disconnected: Bool,
        /// The node may store the token and has not acknowledged a release.
        owed: Bool,
    }
}

record! {
    /// What a node, or the connection to it, has told the lease in this call.
    pub struct Told {
        /// The reply to a `SET` or extend, or that the command was never sent.
        answered: Bool,
        /// That the command was never sent.
        not_sent: Bool,
        /// The command succeeded.
        granted: Bool,
        /// An extend found no key.
        missing: Bool,
        /// A `SET` did not store the token.
        denied: Bool,
        /// A release has run.
        released: Bool,
        /// `CLIENT KILL` has closed the failed connections, or the server had closed them before.
        killed: Bool,
        /// `CLIENT KILL` was refused or impossible.
        kill_refused: Bool,
        /// The connection has failed.
        reset: Bool,
        /// There is a new connection.
        connected: Bool,
        /// It leads to another server process.
        new_process: Bool,
    }
}

record! {
    /// The commands that the lease sends to the node in this call, in this order.
    pub struct Sent {
        /// `CLIENT KILL` for the failed connections.
        kill: Bool,
        /// `SET`.
        set: Bool,
        /// An extend.
        extend: Bool,
        /// A release.
        release: Bool,
    }
}

record! {
    /// The arguments of a call that are not state.
    pub struct Given {
        /// The client's clock.
        now: Num,
        /// How long a round is valid, from its start.
        validity: Num,
        /// There is a connection to the node.
        reachable: Bool,
        /// The node may have restarted without its data.
        guarded: Bool,
        /// All commands to the node use one connection.
        fifo: Bool,
        /// An extend creates a missing key.
        recreates: Bool,
        /// The node belongs to a certain quorum: one that has granted the round, if there is one.
        in_quorum: Bool,
    }
}

/// One call of [`Lease::handle`], as seen from one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Call<L: Logic> {
    /// The state before.
    pub before: View<L>,
    /// The other arguments.
    pub given: Given<L>,
    /// The input.
    pub told: Told<L>,
    /// The commands.
    pub sent: Sent<L>,
    /// The state after.
    pub after: View<L>,
}

pub const CLAUSES: usize = 15;

/// The contract: the name of each clause, and whether the call satisfies it.
#[inline(always)]
pub fn contract<L: Logic>(call: &Call<L>) -> [(&'static str, L::Bool); CLAUSES] {
    let Call { before, given, told, sent, after } = *call;
    let asks = sent.set | sent.extend;
    let is = |phase: L::Num, wanted: i64| phase.equals(wanted.into());

    // Without `CLIENT KILL`, an old extend may still run, but it cannot create a key.
    let harmless = told.kill_refused & !given.recreates & !before.pending_set;
    let ended = told.answered | before.disconnected & (told.killed | told.new_process | harmless);
    let denied = told.released | told.denied;

    let same_round = after.t0.equals(before.t0);
    let grants = before.granted | before.awaited & told.granted;
    let expired = is(before.phase, HELD) & !given.now.below(before.valid_until);
    let stays_valid = is(before.phase, HELD) & after.valid_until.up_to(before.valid_until);
    let is_granted =
        given.in_quorum.implies(grants) & after.valid_until.up_to(before.t0 + given.validity);
    [
        (
            "phases follow in order, and the end of a lease ends its round",
            before.phase.up_to(after.phase)
                & (after.awaited | after.granted).implies(after.is_alive()),
        ),
        ("commands are sent only on a connection", (asks | sent.release).implies(given.reachable)),
        (
            "a SET or extend is sent only between the start and the end",
            asks.implies(before.phase.up_to(HELD.into()) & !after.is_idle()),
        ),
        (
            "a SET comes first, or repairs a node without the key",
            asks.implies(sent.set.equals(before.is_idle() | told.missing)),
        ),
        (
            "one SET or extend is pending per node",
            asks.implies(!before.pending | ended) & !(sent.set & sent.extend),
        ),
        (
            "a command is pending until it can no longer run",
            after.pending.equals(before.pending & !ended | asks),
        ),
        (
            "a pending command is on the current connection or marked as disconnected",
            after
                .disconnected
                .equals(!asks & (before.disconnected & !ended | before.pending & told.reset)),
        ),
        (
            "a new connection first kills the failed one",
            sent.kill.equals(before.disconnected & told.connected & !told.new_process),
        ),
        (
            "a node that may store the token is owed a release",
            (before.owed & !denied | sent.set | sent.extend & given.recreates).implies(after.owed),
        ),
        ("a release is sent only after the end", sent.release.implies(after.is_over())),
        (
            "in a pool, a release waits for the pending command",
            (sent.release & !given.fifo).implies(!after.pending),
        ),
        (
            "a round ignores nodes that may have restarted without their data",
            (asks & after.awaited).implies(!given.guarded),
        ),
        (
            "a round counts only replies to its own commands",
            after.awaited.implies(
                asks & after.t0.equals(given.now)
                    | before.awaited & same_round & !told.answered & !told.reset,
            ) & after.granted.implies(grants & same_round),
        ),
        ("a lease that has expired is over", expired.implies(after.is_over())),
        (
            "a lease is valid only as long as a quorum has granted it",
            is(after.phase, HELD).implies(stays_valid | is_granted),
        ),
    ]
}

// ---- real calls ---------------------------------------------------------------------------------

impl<L: Logic> Told<L> {
    /// Whether this is a single input, as in every call.
    #[inline]
    pub fn is_single(&self) -> L::Bool {
        let (mut one, mut two) = (L::Bool::from(false), L::Bool::from(false));
        let kill = self.killed | self.kill_refused;
        for input in [self.answered, self.released, kill, self.reset, self.connected] {
            two = two | one & input;
            one = one | input;
        }
        !two
    }
}

impl<L: Logic> View<L> {
    /// Whether the lease has not started.
    #[inline]
    pub fn is_idle(&self) -> L::Bool {
        self.phase.below(ACQUIRING.into())
    }

    /// Whether the lease is being acquired or held.
    #[inline]
    pub fn is_alive(&self) -> L::Bool {
        !self.is_idle() & self.phase.up_to(HELD.into())
    }

    /// Whether the lease has ended, so that releases may be sent.
    #[inline]
    pub fn is_over(&self) -> L::Bool {
        L::Num::from(OVER).up_to(self.phase)
    }
}

impl View<Values> {
    /// The state of a real lease, with all moments relative to `now`.
    #[inline(always)]
    pub fn of<I: Instant, V: Copy>(lease: &Lease<I, V>, now: I) -> View<Values> {
        let round = lease.round();
        View {
            phase: (lease.phase() as i64).min(OVER),
            t0: round.t0.since(now),
            valid_until: lease.valid_until().map_or(0, |until| until.since(now)),
            awaited: per_node(round.asked.without(round.tally.counted())),
            granted: per_node(round.tally.done),
            pending: per_node(lease.pending()),
            pending_set: per_node(lease.pending_set()),
            disconnected: per_node(lease.disconnected()),
            // To the proof, a hand-over is a release that is never sent.
            owed: per_node(lease.owed()) | lease.is_handed_over().into(),
        }
    }
}

impl Told<Values> {
    /// The meaning of an input.
    #[inline(always)]
    pub fn of<V>(input: &Input<V>) -> Told<Values> {
        let no = PerNode::from(false);
        let mut told = Told {
            answered: no,
            not_sent: no,
            granted: no,
            missing: no,
            denied: no,
            released: no,
            killed: no,
            kill_refused: no,
            reset: no,
            connected: no,
            new_process: no,
        };
        let at = |node: u8, holds: bool| PerNode(u16::from(holds) << node);
        match *input {
            Input::Start(_) | Input::Renew | Input::Tick | Input::Stop => {}
            Input::Answer { node, command: command @ (Command::Set | Command::Extend), answer } => {
                let sets = command == Command::Set;
                told.answered = at(node, answer != Answer::Unknown);
                told.not_sent = at(node, answer == Answer::NotSent);
                told.granted = at(node, answer == Answer::Done);
                told.missing = at(node, !sets && answer == Answer::Missing);
                let failed = !answer.succeeded() && answer != Answer::Unknown;
                told.denied = at(node, sets && failed);
            }
            Input::Answer { node, command: Command::Release, answer } => {
                told.released = at(node, answer == Answer::Done || answer.denies());
            }
            Input::Answer { node, command: Command::Kill, answer } => {
                told.killed = at(node, matches!(answer, Answer::Done | Answer::Missing));
                told.kill_refused = at(node, matches!(answer, Answer::Refused | Answer::NotSent));
            }
            Input::Reset { node } => told.reset = at(node, true),
            Input::Connected { node, new_process } => {
                told.connected = at(node, true);
                told.new_process = at(node, new_process);
            }
        }
        told
    }
}

#[inline]
fn per_node(set: NodeSet) -> PerNode {
    PerNode(set.bits())
}

impl Call<Values> {
    /// The same call, as if every node were this one.
    #[must_use]
    pub fn at_node(self, node: u8) -> Self {
        Call {
            before: self.before.at_node(node),
            given: self.given.at_node(node),
            told: self.told.at_node(node),
            sent: self.sent.at_node(node),
            after: self.after.at_node(node),
        }
    }

    /// Describes a real call. It has changed the lease from `before` to `after`.
    #[inline(always)]
    pub fn of<I: Instant, V: Copy>(
        config: &Config,
        before: &Lease<I, V>,
        moment: &Moment<I>,
        input: &Input<V>,
        commands: &Commands,
        after: &Lease<I, V>,
    ) -> Call<Values> {
        let now = moment.now;
        let (before, told) = (View::of(before, now), Told::of(input));
        let grants = before.granted | before.awaited & told.granted;
        let nodes = NodeSet::all(config.nodes());
        // A true majority, which may differ from the quorum of a mutant.
        let is_majority = 2 * grants.0.count_ones() > nodes.len().into();
        Call {
            before,
            given: Given {
                now: 0,
                validity: config.validity(),
                reachable: per_node(moment.reachable),
                guarded: per_node(moment.guarded),
                fifo: (config.transport() == Transport::Fifo).into(),
                recreates: (config.extend() == Extend::TouchOrSet).into(),
                in_quorum: if is_majority { grants } else { per_node(nodes) },
            },
            told,
            sent: Sent {
                kill: per_node(commands.kill),
                set: per_node(commands.set),
                extend: per_node(commands.extend),
                release: per_node(commands.release),
            },
            after: View::of(after, now),
        }
    }
}

impl Call<Smt> {
    /// Any call in the state `before`. `symbol` returns a new term for each name.
    pub fn any(before: View<Smt>, mut symbol: impl FnMut(&str, Sort) -> Term) -> Call<Smt> {
        Call {
            before,
            given: Given::symbols(&mut symbol),
            told: Told::symbols(&mut symbol),
            sent: Sent::symbols(&mut symbol),
            after: View::symbols(&mut symbol),
        }
    }
}

impl Call<Smt> {
    /// What can happen in a call, for the description of a run, and whether it does.
    pub fn labels(&self) -> Vec<(&'static str, Term)> {
        let Call { before, told, sent, after, .. } = *self;
        let becomes =
            |phase: i64| !before.phase.equals(phase.into()) & after.phase.equals(phase.into());
        vec![
            ("a command has succeeded", told.answered & told.granted),
            ("a command has failed", told.answered & !told.granted & !told.not_sent),
            ("a command was not sent", told.not_sent),
            ("a release is acknowledged", told.released),
            ("CLIENT KILL has succeeded", told.killed),
            ("CLIENT KILL is refused", told.kill_refused),
            ("the connection fails", told.reset),
            ("a new connection", told.connected & !told.new_process),
            ("a new connection to another process", told.connected & told.new_process),
            ("the lease starts", becomes(ACQUIRING)),
            ("the lease is held", becomes(HELD)),
            ("the lease ends", becomes(OVER)),
            ("CLIENT KILL is sent", sent.kill),
            ("SET is sent", sent.set),
            ("an extend is sent", sent.extend),
            ("a release is sent", sent.release),
        ]
    }
}

pub fn clauses() -> [&'static str; CLAUSES] {
    let call = Call::any(View::symbols(|_, _| Term("")), |_, _| Term(""));
    contract(&call).map(|(name, _)| name)
}

/// A premise or a clause of the contract that is not assumed, to show that it is needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Without(pub Option<&'static str>);

impl Without {
    /// Whether this premise is not assumed.
    pub fn drops<L: Logic>(self, premise: &str) -> L::Bool {
        (self.0 == Some(premise)).into()
    }

    /// What is assumed of a call: the contract, and that there is a single input.
    pub fn assumed(self, call: &Call<Smt>) -> Vec<Term> {
        let clauses = contract(call).into_iter().filter(|(name, _)| self.0 != Some(name));
        clauses.map(|(_, holds)| holds).chain([call.told.is_single()]).collect()
    }
}

/// Checks that a real call satisfies the contract, so that the proof covers it.
///
/// # Panics
/// If it does not. The message contains the violated clause.
#[inline]
pub fn check<I: Instant, V: Copy + std::fmt::Debug>(
    config: &Config,
    before: &Lease<I, V>,
    moment: &Moment<I>,
    input: &Input<V>,
    commands: &Commands,
    after: &Lease<I, V>,
) {
    let violated = violated(&Call::of(config, before, moment, input, commands, after));
    assert!(
        violated.is_none(),
        "Lease::handle violates its contract, so the proof does not cover it.\n\
         clause: {}\ninput:  {input:?} at {moment:?}\nbefore: {before:?}\nafter:  {after:?}\n\
         sent:   {commands:?}",
        violated.unwrap_or_default(),
    );
}

/// A clause of the contract, in one byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clause(u8);

impl Clause {
    /// The first clause that a call violates at some node.
    #[inline]
    pub fn violated_by(call: &Call<Values>) -> Option<Clause> {
        // The checker does this for every call. Without the names, the clauses are a few instructions.
        let holds =
            contract(call).into_iter().fold(PerNode::from(true), |all, (_, holds)| all & holds);
        if holds.everywhere() { None } else { find_violated(call) }
    }

    /// What the clause says.
    pub fn name(self) -> &'static str {
        static NAMES: LazyLock<[&str; CLAUSES]> = LazyLock::new(clauses);
        NAMES[usize::from(self.0)]
    }
}

/// The name of the first clause that a call violates at some node.
#[inline]
pub fn violated(call: &Call<Values>) -> Option<&'static str> {
    Clause::violated_by(call).map(Clause::name)
}

#[cold]
#[inline(never)]
fn find_violated(call: &Call<Values>) -> Option<Clause> {
    contract(call).iter().position(|(_, holds)| !holds.everywhere()).map(|at| Clause(at as u8))
}

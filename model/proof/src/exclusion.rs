//! Mutual exclusion: two leases are never valid at the same time, and a lease that has ended never
//! becomes valid again. So nobody else has held the lock between two moments at which a client
//! believes in the same lease.
//!
//! The theorem holds for any number of nodes, clients, leases and renewals. All that is known of
//! quorums is that two of them share a node. The network may delay, lose, repeat and reorder
//! commands, and servers may restart without their data. Any `SET` may be the exchange of a
//! [hand-over](leasehold_protocol::lease::hand_over), which replaces the key of a lease that has ended.
//!
//! Moments are true time, which nobody can read. The contract speaks of the client's clock instead.
//! That clock never runs backwards, so moments have the same order on both. `validity` is the longest
//! true time for which a client can believe in one round, and a key lives at least as long (see
//! [`timing`](crate::timing)).

use std::io::Error;

use crate::contract::{Call, HELD, OVER, View, Without};
use crate::logic::{Logic, Number, Smt, Sort, Term, Truth, Value, Values, record};
use crate::solver::{self, Condition, Labels, Run, Script, Step};

record! {
    /// The command that a lease waits for at a node.
    pub struct Transit {
        /// The command has not run.
        command: Bool,
        /// It is a `SET`.
        is_set: Bool,
        /// Its reply is in transit.
        reply: Bool,
        /// The reply says that the command succeeded.
        reply_done: Bool,
    }
}

record! {
    /// A node.
    pub struct Node {
        /// It has the key.
        has_key: Bool,
        /// Whose token the key holds.
        key: Lease,
        /// The key does not expire before this.
        expires: Num,
        /// When its process started.
        started: Num,
        /// The last lease whose round the node has granted. No program stores this: a restarted
        /// node forgets the key, but the client still counts the grant.
        granted_to: Lease,
        /// How long that lease can be valid because of it.
        granted_until: Num,
    }
}

/// A lease and a node.
#[derive(Clone, Copy, Debug)]
pub struct Pair<L: Logic> {
    pub now: L::Num,
    /// The identity of the lease.
    pub id: L::Lease,
    pub lease: View<L>,
    /// What is in transit between the lease and the node.
    pub transit: Transit<L>,
    pub node: Node<L>,
    /// The phase of the lease in [`Node::granted_to`].
    pub holder_phase: L::Num,
    /// How long that lease can be valid because of one round.
    pub holder_validity: L::Num,
    /// How long this lease can be valid because of one round.
    pub validity: L::Num,
    /// How long its key lives at least.
    pub life: L::Num,
    /// The longest validity of any lease.
    pub longest: L::Num,
    /// The node belongs to the quorum that has granted the lease until its end.
    pub in_quorum: L::Bool,
}

const QUORUMS: &str = "two quorums share a node";
const LIFE: &str = "a key lives at least as long as a client believes in it";
const SET_NX: &str = "SET changes no existing key";
/// A premise.
pub const EXCHANGES: &str = "an exchange replaces only the key of a lease that has ended";
/// A premise.
pub const EXTENDS_OWN: &str = "an extend changes only the key of its own lease";
/// A premise.
pub const RELEASES_OWN: &str = "a release deletes only the key of its own lease";
/// A premise.
pub const GUARD: &str = "the restart guard waits for the longest lease of any client";
const KEEPS_KEYS: &str = "a server loses keys only when it restarts";

/// What the theorem assumes about servers, clocks and quorums. It assumes nothing else but the
/// [contract](crate::contract::contract).
pub const PREMISES: [&str; 8] =
    [QUORUMS, LIFE, SET_NX, EXCHANGES, EXTENDS_OWN, RELEASES_OWN, GUARD, KEEPS_KEYS];

/// The invariant, which holds for every lease and node.
pub fn invariant<L: Logic>(pair: &Pair<L>) -> [(&'static str, L::Bool); 9] {
    let Pair { now, lease, transit, node, .. } = *pair;
    let in_transit = transit.command | transit.reply;
    let in_round = lease.awaited | lease.granted;
    let round_ends = lease.t0 + pair.validity;
    // The node has granted this lease until this moment, and no other one since.
    let backs = |until: L::Num| {
        let is_granted = node.granted_to.equals(pair.id) & until.up_to(node.granted_until);
        now.below(until).implies(is_granted)
    };
    let keeps_key =
        node.has_key & node.key.equals(node.granted_to) & node.granted_until.up_to(node.expires);
    [
        (
            "no moment is in the future",
            in_round.implies(lease.t0.up_to(now))
                & node.started.up_to(now)
                & node.granted_until.up_to(now + pair.holder_validity),
        ),
        (
            "a lease has a round only while it is acquired or held",
            in_round.implies(lease.is_alive()),
        ),
        ("an idle lease has sent nothing", lease.is_idle().implies(!in_transit & !lease.pending)),
        (
            "a lease waits for one command per node",
            (in_transit | lease.awaited).implies(lease.pending & !lease.disconnected)
                & !(transit.command & transit.reply),
        ),
        (
            "a restarted node grants nothing until all forgotten leases have ended",
            (lease.awaited & transit.command)
                .implies((node.started + pair.longest).up_to(lease.t0)),
        ),
        (
            "a node keeps the key that it has granted, or has restarted",
            (pair.holder_phase.below(OVER.into()) & now.below(node.granted_until))
                .implies(keeps_key | node.granted_until.up_to(node.started + pair.longest)),
        ),
        (
            "a successful reply in transit is backed by its node",
            (lease.awaited & transit.reply & transit.reply_done).implies(backs(round_ends)),
        ),
        ("a counted reply is backed by its node", lease.granted.implies(backs(round_ends))),
        (
            "a valid lease is backed by a quorum",
            (lease.phase.equals(HELD.into()) & pair.in_quorum).implies(backs(lease.valid_until)),
        ),
    ]
}

/// Whether a client believes that it holds the lock with this lease.
pub fn is_valid<L: Logic>(pair: &Pair<L>) -> L::Bool {
    pair.lease.phase.equals(HELD.into()) & pair.now.below(pair.lease.valid_until)
}

pub fn is_initial<L: Logic>(pair: &Pair<L>) -> L::Bool {
    let Pair { now, lease, transit, node, .. } = *pair;
    lease.is_idle()
        & !(lease.awaited | lease.granted | lease.pending | lease.disconnected)
        & !(transit.command | transit.reply | node.has_key)
        & node.granted_until.up_to(now)
        & node.started.up_to(now)
}

/// Whether a call is possible: a reply must be in transit.
pub fn is_possible<L: Logic>(transit: &Transit<L>, call: &Call<L>) -> L::Bool {
    let told = call.told;
    let replied = told.answered & !told.not_sent;
    replied.implies(transit.reply)
        & told.granted.implies(replied & transit.reply_done)
        & told.not_sent.implies(!transit.reply)
}

/// What is in transit after a call. The command of a failed connection is a late one from now on.
/// `arrives` is whether the node can receive a command that is sent now.
pub fn after_call<L: Logic>(before: &Transit<L>, call: &Call<L>, arrives: L::Bool) -> Transit<L> {
    let Call { told, sent, .. } = *call;
    let asks = sent.set | sent.extend;
    Transit {
        command: before.command & !told.not_sent & !told.reset & !asks | asks & arrives,
        is_set: sent.set | !asks & before.is_set,
        reply: before.reply & !told.answered & !told.reset,
        reply_done: before.reply_done,
    }
}

/// Runs a `SET` or extend. Returns whether it succeeds, and the node after it.
pub fn run_command<L: Logic>(
    pair: &Pair<L>,
    is_set: L::Bool,
    recreates: L::Bool,
    without: Without,
) -> (L::Bool, Node<L>) {
    let Pair { node, id, .. } = *pair;
    let sets = is_set & (!node.has_key | without.drops::<L>(SET_NX));
    let is_own = node.has_key & node.key.equals(id);
    let may_extend = is_own | recreates & !node.has_key | without.drops::<L>(EXTENDS_OWN);
    let done = sets | !is_set & may_extend;
    let stored = Node { has_key: true.into(), key: id, expires: pair.now + pair.life, ..node };
    (done, Node::choose(done, stored, node))
}

// ---- the proof ----------------------------------------------------------------------------------

pub(crate) type OfOne<T> = &'static dyn Fn(Term) -> T;
pub(crate) type OfPair<T> = &'static dyn Fn(Term, Term) -> T;

pub(crate) fn of_one<T>(function: impl Fn(Term) -> T + 'static) -> OfOne<T> {
    Box::leak(Box::new(function))
}

pub(crate) fn of_pair<T>(function: impl Fn(Term, Term) -> T + 'static) -> OfPair<T> {
    Box::leak(Box::new(function))
}

/// The state of all leases and nodes.
#[derive(Clone, Copy)]
pub(crate) struct State {
    pub(crate) now: Term,
    /// Of a lease and a node, like `transit`.
    pub(crate) lease: OfPair<View<Smt>>,
    pub(crate) transit: OfPair<Transit<Smt>>,
    pub(crate) node: OfOne<Node<Smt>>,
    /// Of a lease: the quorum that has granted it until its end.
    quorum: OfOne<Term>,
}

/// The longest validity of any lease.
pub(crate) const LONGEST: Term = Term("longest");

pub(crate) fn is_in(node: Term, quorum: Term) -> Term {
    Term::apply("is-in", &[node, quorum])
}

impl State {
    pub(crate) fn pair(&self, id: Term, node: Term) -> Pair<Smt> {
        let validity = |lease| Term::apply("validity", &[lease]);
        let holder = (self.node)(node).granted_to;
        Pair {
            now: self.now,
            id,
            lease: (self.lease)(id, node),
            transit: (self.transit)(id, node),
            node: (self.node)(node),
            holder_phase: (self.lease)(holder, node).phase,
            holder_validity: validity(holder),
            validity: validity(id),
            life: Term::apply("life", &[id]),
            longest: LONGEST,
            in_quorum: is_in(node, (self.quorum)(id)),
        }
    }

    /// The same state with another one of this node.
    fn with_node(self, node: Term, after: Node<Smt>) -> State {
        let before = self.node;
        State { node: of_one(move |n| Node::choose(n.equals(node), after, before(n))), ..self }
    }

    /// Declares the functions of a state. Numbers of a lease do not depend on the node.
    pub(crate) fn any(script: &mut Script, suffix: &str) -> State {
        let suffix: &'static str = suffix.to_owned().leak();
        let mut declare = |name: &str, sort: Sort| {
            let arguments: &[&str] =
                if sort == Sort::Bool { &["Lease", "Node"] } else { &["Lease"] };
            script.declare(&format!("{name}@{suffix}"), arguments, sort);
            Term("")
        };
        View::symbols(&mut declare);
        Transit::symbols(&mut declare);
        Node::symbols(|name, sort| {
            script.declare(&format!("{name}@{suffix}"), &["Node"], sort);
            Term("")
        });
        script.line(format_args!("(declare-fun quorum@{suffix} (Lease) Quorum)"));
        let symbol = move |lease: Term, node: Term| {
            move |name: &str, sort: Sort| {
                let arguments: &[Term] = if sort == Sort::Bool { &[lease, node] } else { &[lease] };
                Term::apply(&format!("{name}@{suffix}"), arguments)
            }
        };
        State {
            now: script.constants(suffix)("now", Sort::Num),
            lease: of_pair(move |lease, node| View::symbols(symbol(lease, node))),
            transit: of_pair(move |lease, node| Transit::symbols(symbol(lease, node))),
            node: of_one(move |node| {
                Node::symbols(|name, _| Term::apply(&format!("{name}@{suffix}"), &[node]))
            }),
            quorum: of_one(move |lease| Term::apply(&format!("quorum@{suffix}"), &[lease])),
        }
    }
}

/// The leases and nodes for which universal statements are assumed. With fewer of them, z3 may fail
/// to prove something, but it cannot prove anything wrong.
pub(crate) struct Universe {
    pub(crate) leases: Vec<Term>,
    pub(crate) nodes: Vec<Term>,
}

impl Universe {
    fn pairs<'a>(&'a self, state: &'a State) -> impl Iterator<Item = Pair<Smt>> + 'a {
        let of_lease = |lease: &'a Term| self.nodes.iter().map(|node| state.pair(*lease, *node));
        self.leases.iter().flat_map(of_lease)
    }

    pub(crate) fn assume_constants(&self, script: &mut Script, state: &State, without: Without) {
        for Pair { validity, life, .. } in self.pairs(state) {
            script.assume(Term::from(0).below(validity) & Term::from(0).below(life));
            script.assume(validity.up_to(life) | without.drops::<Smt>(LIFE));
            script.assume(validity.up_to(LONGEST) | without.drops::<Smt>(GUARD));
        }
    }

    pub(crate) fn assume_invariant(&self, script: &mut Script, state: &State) {
        let clauses = self.pairs(state).flat_map(|pair| invariant(&pair));
        clauses.for_each(|(_, clause)| script.assume(clause));
    }
}

/// Declares a call of one lease. Its numbers are the same for all nodes.
fn any_call(
    script: &mut Script,
    state: &State,
    (lease, quorum): (Term, Term),
    suffix: &str,
) -> OfOne<Call<Smt>> {
    Call::any((state.lease)(lease, lease), |name, sort| {
        let arguments: &[&str] = if sort == Sort::Bool { &["Node"] } else { &[] };
        script.declare(&format!("{name}@{suffix}-next"), arguments, sort);
        Term("")
    });
    call(state, (lease, quorum), suffix)
}

/// The declared call, as a function of the node.
pub(crate) fn call(state: &State, (lease, quorum): (Term, Term), suffix: &str) -> OfOne<Call<Smt>> {
    let suffix: &'static str = suffix.to_owned().leak();
    let State { now, lease: before, .. } = *state;
    of_one(move |node| {
        let mut call = Call::any(before(lease, node), |name, sort| {
            let name = format!("{name}@{suffix}-next");
            if sort == Sort::Bool { Term::apply(&name, &[node]) } else { Term(name.leak()) }
        });
        call.given.now = now;
        call.given.validity = Term::apply("validity", &[lease]);
        call.given.in_quorum = is_in(node, quorum);
        call
    })
}

/// The steps that are possible in a state. `suffix` distinguishes the names of constants.
pub(crate) fn steps(
    script: &mut Script,
    state: &State,
    suffix: &str,
    universe: &Universe,
    without: Without,
) -> Vec<Step<State>> {
    let mut constant = |name: &str, sort: &str| {
        let name = format!("{name}@{suffix}");
        script.line(format_args!("(declare-const {name} {sort})"));
        Term(name.leak())
    };
    // The lease and the node that take the step, and what is left open.
    let (lease, node) = (constant("lease", "Lease"), constant("node", "Node"));
    let quorum = constant("granting", "Quorum");
    let later = constant("later", "Real");
    let is_set = constant("is-set", "Bool");
    let recreates = constant("recreates", "Bool");
    let refuses = constant("refuses", "Bool");
    let exchanges = constant("exchanges", "Bool");
    let drops = |premise| without.drops::<Smt>(premise);
    let (no, now) = (Term::from(false), state.now);

    let call = any_call(script, state, (lease, quorum), suffix);
    let mut guards = Vec::new();
    for &node in &universe.nodes {
        guards.extend(without.assumed(&call(node)));
        guards.push(is_possible(&(state.transit)(lease, node), &call(node)));
    }

    let pair = state.pair(lease, node);
    let Pair { transit, node: before, .. } = pair;
    let is_own = before.has_key & before.key.equals(lease);
    let transits = state.transit;

    // An exchange acts like a `SET` that treats the ticket as absent. A failed one counts as refused.
    let is_ticket = exchanges & ((state.lease)(before.key, node).is_over() | drops(EXCHANGES));
    let run = |is_set: Term| {
        let mut pair = pair;
        pair.node.has_key = pair.node.has_key & !(is_set & is_ticket);
        run_command(&pair, is_set, recreates, without)
    };
    let (done, after) = run(transit.is_set);
    let (done, after) = (done & !refuses, Node::choose(refuses, before, after));
    let granted = Node { granted_to: lease, granted_until: now + pair.validity, ..after };
    let replied = Transit { command: no, reply: true.into(), reply_done: done, ..transit };
    let runs = State {
        transit: of_pair(move |l, n| {
            Transit::choose(l.equals(lease) & n.equals(node), replied, transits(l, n))
        }),
        ..state.with_node(node, Node::choose(done & pair.lease.awaited, granted, after))
    };
    let (_, after_late) = run(is_set);
    let without_key = state.with_node(node, Node { has_key: no, ..before });
    let restarted = State {
        transit: of_pair(move |l, n| {
            let transit = transits(l, n);
            Transit { command: transit.command & !n.equals(node), ..transit }
        }),
        ..state.with_node(node, Node { has_key: no, started: now, ..before })
    };
    let named = |name, guard, after| Step {
        name,
        guards: vec![guard],
        after,
        labels: vec![(name, true.into())],
    };
    let client = Step {
        name: "a client handles an input",
        guards,
        after: handle(state, (lease, quorum), call, without),
        labels: call(node).labels(),
    };
    vec![
        client,
        Step {
            labels: vec![("time passes", now.below(later))],
            ..named("time passes", now.up_to(later), State { now: later, ..*state })
        },
        named("a node runs the command", transit.command, runs),
        named(
            "a node runs a late or repeated command",
            !pair.lease.is_idle(),
            state.with_node(node, after_late),
        ),
        named(
            "a node runs a release",
            pair.lease.is_over() & (is_own | before.has_key & drops(RELEASES_OWN)),
            without_key,
        ),
        named(
            "a key expires",
            before.has_key & (before.expires.up_to(now) | drops(KEEPS_KEYS)),
            without_key,
        ),
        named("a node restarts without its data", true.into(), restarted),
    ]
}

/// The state after a call.
fn handle(
    state: &State,
    (lease, quorum): (Term, Term),
    call: OfOne<Call<Smt>>,
    without: Without,
) -> State {
    let State { now, lease: leases, transit, node, quorum: quorums } = *state;
    State {
        lease: of_pair(move |l, n| View::choose(l.equals(lease), call(n).after, leases(l, n))),
        transit: of_pair(move |l, n| {
            // A client that does not ignore a young process does not know that it has started. What
            // it sends goes to the old one, and never runs.
            let is_old = (node(n).started + LONGEST).up_to(now);
            let arrives = call(n).given.guarded | is_old | without.drops::<Smt>(GUARD);
            let before = transit(l, n);
            Transit::choose(l.equals(lease), after_call(&before, &call(n), arrives), before)
        }),
        quorum: of_one(move |l| {
            // Any node will do, because these numbers belong to the lease.
            let Call { before, after, .. } = call(Term("node"));
            let stays =
                before.phase.equals(HELD.into()) & after.valid_until.up_to(before.valid_until);
            Term::choose(l.equals(lease) & !stays, quorum, quorums(l))
        }),
        ..*state
    }
}

pub(crate) fn script() -> Script {
    let mut script = Script::default();
    for line in [
        "(declare-sort Lease)",
        "(declare-sort Node)",
        "(declare-sort Quorum)",
        "(declare-const a Lease)",
        "(declare-const b Lease)",
        "(declare-const c Lease)",
        "(declare-const node Node)",
        "(declare-const other Node)",
        "(declare-const longest Real)",
        "(declare-fun validity (Lease) Real)",
        "(declare-fun life (Lease) Real)",
        "(declare-fun is-in (Node Quorum) Bool)",
    ] {
        script.line(line);
    }
    script
}

/// Proves the theorem: the invariant holds at the start, every step preserves it, and it implies
/// that no two leases are valid at the same time.
///
/// # Errors
/// z3 cannot be run.
pub fn prove(without: Without) -> Result<Vec<Condition>, Error> {
    let mut script = script();
    let (a, b, shared) = (Term("a"), Term("b"), Term("node"));
    let state = State::any(&mut script, "0");
    let at = |node: Term| [(state.node)(node).granted_to, (state.node)(node).key];
    let clauses = |state: &State| invariant(&state.pair(a, shared)).to_vec();

    let mut universe = Universe { leases: vec![a, b], nodes: vec![shared] };
    universe.leases.extend(at(shared));
    let mut start = script.clone();
    universe.assume_constants(&mut start, &state, without);
    let guards = universe.pairs(&state).map(|pair| is_initial(&pair)).collect();
    let initial = Step { name: "start", guards, after: state, labels: Labels::new() };
    let mut conditions = solver::prove(start, &[initial], clauses)?;

    // Leases a and b have quorums that share a node.
    let mut end = script.clone();
    universe.assume_constants(&mut end, &state, without);
    universe.assume_invariant(&mut end, &state);
    let [of_a, of_b] = [a, b].map(|lease| state.pair(lease, shared));
    end.assume(of_a.in_quorum & of_b.in_quorum | without.drops::<Smt>(QUORUMS));
    let both = is_valid(&of_a) & is_valid(&of_b) & !a.equals(b);
    let any = Step { name: "always", guards: vec![], after: state, labels: Labels::new() };
    conditions.extend(solver::prove(end, &[any], |_| {
        vec![("THEOREM: two leases are never valid at the same time", !both)]
    })?);

    // Any lease and node take the step, and the clause is about lease a and the shared node.
    let (lease, node) = (Term("lease@0"), Term("node@0"));
    universe = Universe { leases: vec![a, lease], nodes: vec![shared, node] };
    universe.leases.extend(at(shared).into_iter().chain(at(node)));
    let steps = steps(&mut script, &state, "0", &universe, without);
    universe.assume_constants(&mut script, &state, without);
    universe.assume_invariant(&mut script, &state);
    conditions.extend(solver::prove(script, &steps, |after| {
        let (before, after_pair) = (state.pair(a, shared), after.pair(a, shared));
        let has_been_held = Term::from(HELD).up_to(before.lease.phase);
        let revives = has_been_held & !is_valid(&before) & is_valid(&after_pair);
        let never = ("THEOREM: a lease that has ended never becomes valid again", !revives);
        clauses(after).into_iter().chain([never]).collect()
    })?);
    Ok(conditions)
}

/// Looks for a run of this many steps after which `goal` is true for two leases. There are few
/// leases and nodes: as many as a counterexample needs.
///
/// # Errors
/// z3 cannot be run.
pub fn find_run(
    without: Without,
    length: usize,
    goal: impl Fn(&Pair<Smt>, &Pair<Smt>) -> Term,
) -> Result<Option<Run>, Error> {
    let mut script = script();
    let [a, b, c, node, other] = ["a", "b", "c", "node", "other"].map(Term);
    let leases = if without == Without(Some(RELEASES_OWN)) { vec![a, b, c] } else { vec![a, b] };
    let nodes = if without == Without(Some(QUORUMS)) { vec![node, other] } else { vec![node] };
    let universe = Universe { leases, nodes };
    script.line("(assert (distinct a b c))");
    script.line("(assert (distinct node other))");
    let any = |of: &[Term], holds: &dyn Fn(Term) -> Term| {
        of.iter().fold(Term::from(false), |any, term| any | holds(*term))
    };
    let mut state = State::any(&mut script, "0");
    universe.assume_constants(&mut script, &state, without);
    universe.pairs(&state).for_each(|pair| script.assume(is_initial(&pair)));
    let mut labels: Vec<Labels> = Vec::new();
    for number in 0..length {
        let steps = steps(&mut script, &state, &number.to_string(), &universe, without);
        let [lease, at, quorum] =
            ["lease", "node", "granting"].map(|name| Term(format!("{name}@{number}").leak()));
        script.assume(any(&universe.leases, &|one| lease.equals(one)));
        script.assume(any(&universe.nodes, &|one| at.equals(one)));
        script.assume(any(&universe.nodes, &|one| is_in(one, quorum)));
        let next = State::any(&mut script, &(number + 1).to_string());
        let is_next = |after: &State| {
            let same = |(now, next): (Pair<Smt>, Pair<Smt>)| {
                now.lease.equals(next.lease)
                    & now.transit.equals(next.transit)
                    & now.node.equals(next.node)
                    & now.in_quorum.equals(next.in_quorum)
            };
            let pairs = universe.pairs(after).zip(universe.pairs(&next));
            pairs.map(same).fold(after.now.equals(next.now), |all, same| all & same)
        };
        let mut of_step: Labels =
            [("A", a), ("B", b), ("C", c)].map(|(name, id)| (name, lease.equals(id))).into();
        of_step.extend(solver::choose_step(&mut script, number, steps, is_next));
        labels.push(of_step);
        state = next;
    }
    solver::find_run(&script, goal(&state.pair(a, node), &state.pair(b, node)), &labels)
}

//! Fencing tokens: whoever can start to use a token has a greater one than all that were used before.
//!
//! This adds the counters of the nodes, and the tokens, to the transition system of
//! [`exclusion`], and assumes its invariant and its theorem. Counts are moments on the
//! clocks of nodes, which differ from true time by at most `skew`. They are real numbers, so there
//! are enough of them between two moments.
//!
//! A node updates its counter some time after the `SET` or extend, because these are two commands.
//! The key may expire in between, and other clients may set it. The client waits for both replies.

use std::io::Error;

use crate::contract::{Call, HELD, View, Without};
use crate::exclusion::{self, LONGEST, OfOne, OfPair, Universe, is_in, is_valid, of_one, of_pair};
use crate::logic::{Logic, Number, Smt, Sort, Term, Truth, Value};
use crate::solver::{self, Condition, Labels, Script, Step};

const COUNTS: &str = "a SET gets a greater count than all earlier ones at its node";
const GREATEST: &str = "a token is at least as great as the counts of a quorum";
const RAISES: &str = "the first renewal raises the counters to the token";
const STORED: &str = "a token is used only when a quorum has stored it";
const KEPT: &str = "a counter decreases only when its server restarts";
const TIME: &str = "a count is at least the time of its node";
const CLOCKS: &str = "the clocks of two nodes differ by less than max_ttl";

/// What the theorem assumes in addition to that of [`exclusion`].
pub const PREMISES: [&str; 7] = [COUNTS, GREATEST, RAISES, STORED, KEPT, TIME, CLOCKS];

/// Whether the lease has started, and is not held yet.
fn is_acquiring<L: Logic>(lease: &View<L>) -> L::Bool {
    !lease.is_idle() & lease.phase.below(HELD.into())
}

/// Whether a call keeps the rounds of a lease apart. It is acquired by a round of `SET`s, which ends
/// then, and renewed by rounds of extends.
pub fn keeps_rounds_apart<L: Logic>(call: &Call<L>) -> L::Bool {
    let Call { before, sent, after, .. } = *call;
    let is_acquired = is_acquiring(&before) & after.phase.equals(HELD.into());
    let is_asked = (sent.set | sent.extend) & after.awaited;
    is_acquired.implies(!(after.awaited | after.granted))
        & is_asked.implies(sent.set.equals(is_acquiring(&after)))
}

/// Whether a quorum has granted a renewal in this call. From then on, the token can be used.
pub fn is_renewed<L: Logic>(call: &Call<L>) -> L::Bool {
    let Call { before, given, told, after, .. } = *call;
    let is_held = |view: View<L>| view.phase.equals(HELD.into());
    let grants = before.granted | before.awaited & told.granted;
    is_held(before)
        & is_held(after)
        & given.now.below(before.t0 + given.validity)
        & given.in_quorum.implies(grants)
}

/// The longest error of a node's clock.
const SKEW: Term = Term("skew");

/// The state of all leases and nodes, with their counters.
#[derive(Clone, Copy)]
struct State {
    locks: exclusion::State,
    /// Of a node.
    counter: OfOne<Term>,
    /// Of a lease and a node: what the node has counted after the `SET`.
    count: OfPair<Term>,
    /// Of a lease and a node: the node has run the `SET` or extend, and will update its counter.
    is_counting: OfPair<Term>,
    /// Of a lease and a node: the node has done both, so that its reply counts.
    has_counted: OfPair<Term>,
    /// Of a lease.
    token: OfOne<Term>,
    /// Of a lease: whether its token can be or was used.
    is_used: OfOne<Term>,
    /// Of a lease: the quorum that has stored the token.
    stored_by: OfOne<Term>,
}

impl State {
    fn any(script: &mut Script) -> State {
        let locks = exclusion::State::any(script, "0");
        for declaration in [
            "(declare-fun counter (Node) Real)",
            "(declare-fun count (Lease Node) Real)",
            "(declare-fun is-counting (Lease Node) Bool)",
            "(declare-fun has-counted (Lease Node) Bool)",
            "(declare-fun token (Lease) Real)",
            "(declare-fun is-used (Lease) Bool)",
            "(declare-fun stored-by (Lease) Quorum)",
        ] {
            script.line(declaration);
        }
        let function = |name: &'static str| of_one(move |of| Term::apply(name, &[of]));
        let of_both =
            |name: &'static str| of_pair(move |lease, node| Term::apply(name, &[lease, node]));
        State {
            locks,
            counter: function("counter"),
            count: of_both("count"),
            is_counting: of_both("is-counting"),
            has_counted: of_both("has-counted"),
            token: function("token"),
            is_used: function("is-used"),
            stored_by: function("stored-by"),
        }
    }

    /// The clauses of the invariant for a lease, another lease, and a node.
    fn invariant(&self, a: Term, b: Term, node: Term) -> Vec<(&'static str, Term)> {
        let State { counter, count, token, is_used, stored_by, .. } = *self;
        let pair = self.locks.pair(a, node);
        let exclusion::Pair { now, lease, transit, node: server, .. } = pair;
        let (is_acquiring, is_held) = (is_acquiring(&lease), lease.phase.equals(HELD.into()));
        // The node has counted this far, or forgot that in a restart.
        let has_reached =
            |count: Term| count.up_to(counter(node)) | count.up_to(server.started + SKEW);
        let has_counted = (self.has_counted)(a, node);
        let grants = lease.awaited & transit.reply & transit.reply_done & has_counted;
        let granted = lease.granted | grants;
        let is_in_time = now.below(lease.t0 + pair.validity);
        let b_is_stored = is_used(b) & is_in(node, stored_by(b)) & !a.equals(b);
        let valid_b = is_valid(&self.locks.pair(b, node));
        vec![
            (
                "no count is ahead of all clocks",
                counter(node).up_to(now + SKEW)
                    & count(a, node).up_to(now + SKEW)
                    & token(a).up_to(now + SKEW),
            ),
            ("a counter is at least as high as all counts", has_reached(count(a, node))),
            (
                "no token is used before the lease is held",
                is_used(a).implies(Term::from(HELD).up_to(lease.phase)),
            ),
            (
                "a lease is acquired with SETs and renewed with extends",
                (lease.awaited & (transit.command | transit.reply))
                    .implies(transit.is_set.equals(is_acquiring)),
            ),
            (
                "a node that has restarted does not count for forgotten leases",
                (self.is_counting)(a, node).implies((server.started + LONGEST).up_to(now)),
            ),
            (
                "a node that has granted a renewal knows the token",
                (is_held & !is_used(a) & granted).implies(has_reached(token(a))),
            ),
            (
                "a quorum knows each token that was used",
                (is_used(a) & is_in(node, stored_by(a))).implies(has_reached(token(a))),
            ),
            (
                "a new lease gets a greater count from each node that knows a used token",
                (is_acquiring & granted & is_in_time & b_is_stored)
                    .implies(token(b).below(count(a, node))),
            ),
            (
                "THEOREM: a token that was not used yet is greater than all that were",
                // The theorem about exclusion.
                (is_valid(&pair) & !valid_b & !is_used(a) & is_used(b) & !a.equals(b))
                    .implies(token(b).below(token(a))),
            ),
        ]
    }
}

/// The step in which a node updates its counter after a `SET` or extend.
const COUNTING: &str = "a node updates its counter";

/// What a step of the locks does to counters and tokens.
fn extended(
    script: &mut Script,
    state: &State,
    step: Step<exclusion::State>,
    nodes: &[Term],
    without: Without,
) -> Step<State> {
    let State { counter, token, is_used, stored_by, locks, .. } = *state;
    let State { count, is_counting, has_counted, .. } = *state;
    let [lease, node, quorum] = ["lease@0", "node@0", "granting@0"].map(Term);
    let is_this = move |l: Term, n: Term| l.equals(lease) & n.equals(node);
    let drops = |premise| without.drops::<Smt>(premise);
    let now = locks.now;
    let mut any = |name: &str, sort: Sort| {
        let name = format!("{name}@{}", step.name.replace(' ', "-"));
        script.declare(&name, &[], sort);
        Term(name.leak())
    };
    let (next, starts_use) = (any("next", Sort::Num), any("starts-use", Sort::Bool));
    let mut guards = step.guards.clone();
    let mut after = State { locks: step.after, ..*state };
    match step.name {
        "time passes" => {}
        "a client handles an input" => {
            let call = exclusion::call(&locks, (lease, quorum), "0");
            let Call { before, after: view, .. } = call(node);
            let is_acquired = is_acquiring(&before) & view.phase.equals(HELD.into());
            let is_valid = view.phase.equals(HELD.into()) & now.below(view.valid_until);
            guards.push(starts_use.implies(is_valid));
            guards.push(next.up_to(now + SKEW));
            for &node in nodes {
                let call = call(node);
                let (is_in, count) = (call.given.in_quorum, count(lease, node));
                // If the whole quorum has counted the same, it has stored the token already.
                let is_stored = is_renewed(&call) | is_acquired & is_in.implies(next.up_to(count));
                guards.push(keeps_rounds_apart(&call));
                let grants = call.before.awaited & call.told.granted;
                guards.push(grants.implies(has_counted(lease, node)));
                guards.push(starts_use.implies(is_stored | drops(STORED)));
                guards.push((is_acquired & is_in).implies(count.up_to(next) | drops(GREATEST)));
            }
            let starts_use = starts_use & !is_used(lease);
            after.token =
                of_one(move |l| Term::choose(l.equals(lease) & is_acquired, next, token(l)));
            after.is_used = of_one(move |l| is_used(l) | l.equals(lease) & starts_use);
            after.stored_by =
                of_one(move |l| Term::choose(l.equals(lease) & starts_use, quorum, stored_by(l)));
        }
        // Any other step may raise the counter of its node, or lose it in a restart.
        name => {
            let restarts = Term::from(name == "a node restarts without its data");
            guards.push(next.up_to(now + SKEW) | restarts);
            guards.push(restarts.implies(next.up_to(counter(node))));
            guards.push(restarts | counter(node).up_to(next) | drops(KEPT));
            if name == "a node runs the command" {
                let done = (step.after.transit)(lease, node).reply_done;
                let counts = done & (locks.lease)(lease, node).awaited;
                after.is_counting =
                    of_pair(move |l, n| Term::choose(is_this(l, n), counts, is_counting(l, n)));
                after.has_counted = of_pair(move |l, n| has_counted(l, n) & !is_this(l, n));
            } else if name == COUNTING {
                let is_set = (locks.transit)(lease, node).is_set;
                guards.push(is_counting(lease, node));
                guards.push(is_set.implies(counter(node).below(next) | drops(COUNTS)));
                guards.push(is_set.implies(now.up_to(next + SKEW) | drops(TIME)));
                let raises = !is_set & !is_used(lease);
                guards.push(raises.implies(token(lease).up_to(next) | drops(RAISES)));
                after.count =
                    of_pair(move |l, n| Term::choose(is_this(l, n) & is_set, next, count(l, n)));
                after.is_counting = of_pair(move |l, n| is_counting(l, n) & !is_this(l, n));
                after.has_counted = of_pair(move |l, n| has_counted(l, n) | is_this(l, n));
            } else {
                after.is_counting =
                    of_pair(move |l, n| is_counting(l, n) & !(n.equals(node) & restarts));
            }
            after.counter = of_one(move |n| Term::choose(n.equals(node), next, counter(n)));
        }
    }
    Step { name: step.name, guards, after, labels: Labels::new() }
}

/// Proves the theorem.
///
/// # Errors
/// z3 cannot be run.
pub fn prove(without: Without) -> Result<Vec<Condition>, Error> {
    let mut script = exclusion::script();
    let (a, b, node, shared) = (Term("a"), Term("b"), Term("node"), Term("other"));
    script.line("(declare-const skew Real)");
    let state = State::any(&mut script);
    let clauses = |state: &State| state.invariant(a, b, node);

    let locks = state.locks;

    let universe = Universe { leases: vec![a, b], nodes: vec![node] };
    let mut start = script.clone();
    universe.assume_constants(&mut start, &locks, Without(None));
    let State { counter, count, token, is_used, .. } = state;
    let mut guards = vec![Term::from(0).up_to(SKEW), counter(node).up_to(locks.now)];
    for lease in [a, b] {
        guards.push(exclusion::is_initial(&locks.pair(lease, node)) & !is_used(lease));
        guards.push(count(lease, node).up_to(counter(node)) & token(lease).up_to(locks.now));
        guards.push(!(state.is_counting)(lease, node));
    }
    let initial = Step { name: "start", guards, after: state, labels: Labels::new() };
    let mut conditions = solver::prove(start, &[initial], clauses)?;

    let (lease, at, granting) = (Term("lease@0"), Term("node@0"), Term("granting@0"));
    let mut universe = Universe { leases: vec![a, b, lease], nodes: vec![node, at, shared] };
    let steps = exclusion::steps(&mut script, &locks, "0", &universe, Without(None));
    let counting = Step { name: COUNTING, guards: vec![], after: locks, labels: Labels::new() };
    let steps: Vec<_> = steps
        .into_iter()
        .chain([counting])
        .map(|step| extended(&mut script, &state, step, &universe.nodes, without))
        .collect();
    for node in universe.nodes.clone() {
        let server = (locks.node)(node);
        universe.leases.extend([server.granted_to, server.key]);
    }
    universe.assume_constants(&mut script, &locks, Without(None));
    script.assume(Term::from(0).up_to(SKEW));
    script.assume((SKEW + SKEW).below(LONGEST) | without.drops::<Smt>(CLOCKS));
    universe.assume_invariant(&mut script, &locks);
    // Two quorums share a node.
    script.assume(is_in(shared, granting) & is_in(shared, (state.stored_by)(b)));
    for l in [a, b, lease] {
        for m in [a, b, lease] {
            let both = is_valid(&locks.pair(l, node)) & is_valid(&locks.pair(m, node));
            script.assume(l.equals(m) | !both);
            for &node in &universe.nodes {
                state
                    .invariant(l, m, node)
                    .into_iter()
                    .for_each(|(_, clause)| script.assume(clause));
            }
        }
    }
    conditions.extend(solver::prove(script, &steps, clauses)?);
    Ok(conditions)
}

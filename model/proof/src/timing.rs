//! Clocks and rounding: a key outlives the belief of its client, and a restarted node is ignored
//! until every lease that it may have forgotten has ended. The theorem about
//! [exclusion](crate::exclusion) assumes both.
//!
//! Clients count whole microseconds, Redis counts whole milliseconds and reports its uptime in
//! whole seconds, and every clock may run too fast or too slowly.

use std::io::Error;

use crate::contract::Without;
use crate::logic::{Logic, Number, Smt, Sort, Term, Value, Values, record};
use crate::solver::{self, Condition, Labels, Script, Step};

record! {
    /// The numbers that the code computes, in microseconds unless stated otherwise.
    pub struct Numbers {
        /// The longest relative error of a clock's rate, in parts of `one`.
        rate_error: Num,
        /// One.
        one: Num,
        /// The TTL of a lease.
        ttl: Num,
        /// Its drift allowance.
        drift: Num,
        /// The TTL of its keys, in milliseconds.
        key_ttl_ms: Num,
        /// The longest TTL of any client.
        max_ttl: Num,
        /// The uptime that a server reports, in seconds.
        reported_s: Num,
        /// The uptime that the restart guard counts, in seconds.
        counted_s: Num,
        /// How long the restart guard ignores the server from then on.
        ignored_for: Num,
    }
}

const RATES: &str = "the drift allowance covers the errors of all clocks";
const EARLY: &str = "a key gets a millisecond more, because Redis 8 may delete it early";
/// A premise.
pub const MAX_TTL: &str = "no TTL is longer than max_ttl";
const ROUNDED: &str = "the restart guard counts a second less than a server reports";
const IGNORED: &str = "the restart guard ignores a server until it has run for max_ttl";
const REPLY: &str = "a reply takes at least a microsecond";

/// What the proof assumes. All but the last are the [rules] of the code.
pub const PREMISES: [&str; 6] = [RATES, EARLY, MAX_TTL, ROUNDED, IGNORED, REPLY];

/// The rules by which the code computes these numbers.
pub fn rules<L: Logic>(numbers: &Numbers<L>) -> [(&'static str, L::Bool); 5] {
    let Numbers { rate_error, one, ttl, drift, key_ttl_ms, .. } = *numbers;
    let Numbers { max_ttl, reported_s, counted_s, ignored_for, .. } = *numbers;
    let number = L::Num::from;
    [
        (RATES, (rate_error * (ttl + ttl)).up_to((one + rate_error) * drift)),
        (EARLY, (ttl + number(1_000)).up_to(key_ttl_ms * number(1_000))),
        (MAX_TTL, ttl.up_to(max_ttl)),
        (ROUNDED, (counted_s + number(1)).up_to(reported_s) | counted_s.up_to(number(0))),
        (IGNORED, max_ttl.up_to(ignored_for + counted_s * number(1_000_000))),
    ]
}

/// The first rule that does not hold for numbers of the code.
pub fn violated(numbers: &Numbers<Values>) -> Option<&'static str> {
    rules(numbers).into_iter().find(|(_, holds)| !holds.everywhere()).map(|(rule, _)| rule)
}

/// Proves both statements.
///
/// # Errors
/// z3 cannot be run.
pub fn prove(without: Without) -> Result<Vec<Condition>, Error> {
    let mut script = Script::default();
    let numbers = Numbers::symbols(script.constants("code"));
    let Numbers { rate_error, one, ttl, drift, key_ttl_ms, counted_s, reported_s, .. } = numbers;
    let (zero, thousand) = (Term::from(0), Term::from(1_000));
    for (rule, holds) in rules(&numbers) {
        script.assume(holds | without.drops::<Smt>(rule));
    }
    script.assume(one.equals(1.into()) & zero.up_to(rate_error) & rate_error.below(one));
    script.assume(zero.up_to(drift) & drift.below(ttl) & zero.up_to(counted_s));

    let mut number = |name: &str| script.constants("real")(name, Sort::Num);
    // What a clock shows after some time: a whole number of units, and a fraction that is not shown.
    // `from` is the fraction at the beginning.
    let [believed, client_shows, client_from, client_rest] =
        ["believed", "client-shows", "client-from", "client-rest"].map(&mut number);
    let [life, node_shows, node_from, node_rest] =
        ["life", "node-shows", "node-from", "node-rest"].map(&mut number);
    let [up, up_from, up_rest] = ["up", "up-from", "up-rest"].map(&mut number);
    let [reply, ignored, ignored_from, ignored_rest] =
        ["reply", "ignored", "ignored-from", "ignored-rest"].map(&mut number);
    for fraction in [
        client_from,
        client_rest,
        node_from,
        node_rest,
        up_from,
        up_rest,
        ignored_from,
        ignored_rest,
    ] {
        script.assume(zero.up_to(fraction) & fraction.below(one));
    }
    for duration in [believed, life, up, reply, ignored] {
        script.assume(zero.up_to(duration));
    }
    let fastest = |duration: Term| duration + rate_error * duration;

    // The client reads its clock, and `believed` later it still believes in the lease: its clock
    // shows at least one microsecond less than the end.
    script.assume((client_shows + one + drift).up_to(ttl));
    script
        .assume((believed + client_from).up_to(client_shows + client_rest + rate_error * believed));
    // The key is set, and `life` later it is gone.
    script.assume(key_ttl_ms.up_to(node_shows));
    script
        .assume(((node_shows + node_rest) * thousand).up_to(fastest(life) + node_from * thousand));
    // The server starts, `up` later it reports its uptime, and `reply` later the client knows it.
    // `ignored` later, the client counts the server's replies.
    let million = Term::from(1_000_000);
    script.assume(((reported_s + up_rest) * million).up_to(fastest(up) + up_from * million));
    script.assume(one.up_to(reply) | without.drops::<Smt>(REPLY));
    script.assume((numbers.ignored_for + ignored_rest).up_to(fastest(ignored) + ignored_from));

    let always = Step { name: "always", guards: vec![], after: (), labels: Labels::new() };
    let mut conditions = solver::prove(script, &[always], |()| {
        vec![
            ("THEOREM: a key outlives the belief of its client", believed.below(life)),
            (
                "THEOREM: a restarted node counts only after all forgotten leases have ended",
                believed.below(up + reply + ignored),
            ),
        ]
    })?;
    conditions.push(prove_tight()?);
    Ok(conditions)
}

/// Proves that the drift allowance cannot be smaller: with larger errors, a client whose clock is
/// slow can believe in a lease whose keys have expired on fast clocks.
fn prove_tight() -> Result<Condition, Error> {
    let mut script = Script::default();
    let numbers = Numbers::symbols(script.constants("code"));
    let Numbers { rate_error, one, ttl, drift, .. } = numbers;
    let [(_, covers), ..] = rules(&numbers);
    let mut number = |name: &str| script.constants("real")(name, Sort::Num);
    let [believed, life] = ["believed", "life"].map(&mut number);
    let zero = Term::from(0);
    script.assume(one.equals(1.into()) & zero.below(rate_error) & rate_error.below(one));
    script.assume(zero.up_to(drift) & drift.below(ttl) & !covers);
    script.assume((believed + drift).equals(ttl + rate_error * believed));
    script.assume((life + rate_error * life).equals(ttl));
    let always = Step { name: "always", guards: vec![], after: (), labels: Labels::new() };
    let conditions = solver::prove(script, &[always], |()| {
        vec![("TIGHT: with larger errors, a belief can outlast the key", life.below(believed))]
    })?;
    conditions.into_iter().next().ok_or_else(|| Error::other("z3 gave no answer"))
}

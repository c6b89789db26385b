//! [Tenure](leasehold_protocol::tenure): no new lock counts while another lease is valid, whatever the node's servers
//! lose, and however many of them are primaries.
//!
//! Suppose that two leases were valid at once. Of the two `SET`s that granted them, take the one that ran later, and
//! call it the *grant*. At that moment, the other lease rested on one command, the *support*: its last one that had
//! counted, or its own `SET` if that was yet to count. The theorem says that the grant cannot have succeeded.
//!
//! The number of witnesses does not appear, because only the one matters that the two majorities share. All moments are
//! in real time; [`timing`](crate::timing) covers the clocks.

use std::io::Error;

use crate::contract::Without;
use crate::logic::{Logic, Number, Smt, Sort, Term, Truth, Value, Values, record};
use crate::solver::{self, Condition, Labels, Script, Step};

record! {
    /// A command whose answer has counted, with the naming of one witness of the confirmation.
    pub struct Counted {
        /// Whether the command is the `SET` of a new lock or an adoption, and not a renewal.
        is_grant: Bool,
        /// When the command was sent.
        sent_at: Num,
        /// When its answer counted.
        counted_at: Num,
        /// The witness has named the server from this moment until it answered.
        named_since: Num,
        /// When the witness was asked.
        asked_at: Num,
        /// The server had been the primary without losing keys from this moment until it ran the command.
        intact_since: Num,
    }
}

const NAMED: &str = "an answer counts only when the witnesses have named its server for one term";
const CONFIRMED: &str = "an answer counts only within one term of the question to the witnesses";
const WAITS: &str =
    "a new lock counts only when they have named it for one term and the longest TTL";
const INTACT: &str = "a new lock counts only when its server has lost no key for the longest TTL";
const MAJORITIES_MEET: &str = "two majorities of the witnesses share one";
const LONGEST: &str = "no lease is valid for longer than the longest TTL";
const STOPS: &str = "without witnesses, the old primary stops before its replica is promoted";

/// What the proof assumes. The first four are the [rules] of the code.
pub const PREMISES: [&str; 7] = [NAMED, CONFIRMED, WAITS, INTACT, MAJORITIES_MEET, LONGEST, STOPS];

/// The rules by which the code lets an answer count. The first three are about the witness.
pub fn rules<L: Logic>(
    it: &Counted<L>,
    term: L::Num,
    longest_ttl: L::Num,
) -> [(&'static str, L::Bool); 4] {
    [
        (NAMED, (it.named_since + term).up_to(it.counted_at)),
        (CONFIRMED, it.counted_at.below(it.asked_at + term)),
        (WAITS, it.is_grant.implies((it.named_since + term + longest_ttl).up_to(it.sent_at))),
        (INTACT, it.is_grant.implies((it.intact_since + longest_ttl).up_to(it.sent_at))),
    ]
}

/// Proves the theorem, for nodes with witnesses and without.
///
/// # Errors
/// z3 cannot be run.
pub fn prove(without: Without) -> Result<Vec<Condition>, Error> {
    let mut script = Script::default();
    let [support, grant] =
        ["support", "grant"].map(|name| Counted::symbols(script.constants(name)));
    let [term, longest_ttl, validity, support_ran, grant_ran] =
        ["term", "longest-ttl", "validity", "support-ran", "grant-ran"]
            .map(|name| script.constants("real")(name, Sort::Num));
    let [has_witnesses, is_same_server, is_key_stored] =
        ["has-witnesses", "same-server", "key-stored"]
            .map(|name| script.constants("real")(name, Sort::Bool));
    let premise = |name, holds: Term| holds | without.drops::<Smt>(name);

    script.assume(Term::from(0).up_to(term) & grant.is_grant);
    for (command, ran_at) in [(support, support_ran), (grant, grant_ran)] {
        script.assume(command.sent_at.up_to(ran_at) & ran_at.up_to(command.counted_at));
        for (name, holds) in rules(&command, term, longest_ttl) {
            let applies = if name == INTACT { true.into() } else { has_witnesses };
            script.assume(premise(name, applies.implies(holds)));
        }
    }
    // The other lease rests on its support when the grant runs.
    script.assume(support_ran.up_to(grant_ran) & grant_ran.below(support.sent_at + validity));
    script.assume(support.is_grant | support.counted_at.up_to(grant_ran));
    script.assume(premise(LONGEST, validity.up_to(longest_ttl)));

    // The shared witness names one server at a time.
    let namings_overlap =
        support.named_since.up_to(grant.asked_at) & grant.named_since.up_to(support.asked_at);
    script.assume(premise(
        MAJORITIES_MEET,
        (has_witnesses & namings_overlap).implies(is_same_server),
    ));
    let is_promoted_later = support_ran.up_to(grant.intact_since);
    script.assume(premise(STOPS, (!has_witnesses & !is_same_server).implies(is_promoted_later)));
    // A key outlives the belief of its client, unless its server loses it.
    script.assume((is_same_server & grant.intact_since.below(support_ran)).implies(is_key_stored));

    let case = |name, guard| Step { name, guards: vec![guard], after: (), labels: Labels::new() };
    let cases = [case("with witnesses", has_witnesses), case("without witnesses", !has_witnesses)];
    solver::prove(script, &cases, |()| {
        vec![
            ("both answers come from one server", is_same_server),
            ("THEOREM: the SET of a new lock finds the key of a valid lease", is_key_stored),
        ]
    })
}

//! Tenure: when the answers of a server count, if it can restart, evict keys or be replaced by a replica.
//!
//! Redis cannot stop a primary that has been replaced, and its successor may lack locks. So the client does what a new
//! leader of etcd or Chubby does: it waits until the leases that the server may lack have run out.
//!
//! | term | meaning |
//! |---|---|
//! | witness | a Sentinel, or a primary of the cluster; it says which server is the primary |
//! | [`Naming`] | the answer of one witness that names our server |
//! | [`Confirmation`] | the namings of a majority of the witnesses |
//! | term | how long a naming can be relied on, from the moment at which it was asked for |
//! | [`Tenure`] | since when the server has been the primary without losing keys |
//!
//! | an answer counts | if the server is confirmed when the answer arrives, and |
//! |---|---|
//! | for a renewal | the witnesses have named it for one term |
//! | for a new lock or an adoption | its tenure was one term and the longest TTL when the command was sent |
//!
//! Why that is safe: a server whose answer counts at some moment was named by a majority one term earlier. Two
//! majorities share a witness, so only one server counts at a time. Each lease that its predecessor has granted or
//! renewed ends within the longest TTL. Until then the successor grants nothing, so a holder may store its key there
//! again.
//!
//! Without witnesses the term is zero, and the rule is the [restart guard](crate::restart_guard).

use crate::answer::Answer;
use crate::instant::{Instant, Span};
use crate::validity::Drift;

pub mod history;
pub mod mutants;
pub mod wait;

/// The term, in microseconds. It is the same for all clients and releases, because each waits for the others' term.
pub const TERM: Span = 2_000_000;

/// What a holder's state machine is told in place of [`Answer::Missing`], if the server has lost keys since the last
/// answer that counted. The first fails the renewal without ending the lease. The second is then a late reply, after
/// which the lease [repairs](crate::Settings::repair) the node.
pub const FORGOTTEN: [Answer; 2] = [Answer::Unknown, Answer::Missing];

/// The longest TTL that other clients are assumed to use, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxTtl {
    /// A lock with a longer TTL is refused.
    Limit(Span),
    /// A lock with a longer TTL waits for its own.
    AtLeast(Span),
}

impl MaxTtl {
    /// What the options `restart_guard` and `max_ttl` mean for a lock on `nodes` nodes; `None` without the guard.
    pub fn of_options(
        nodes: usize,
        restart_guard: Option<bool>,
        max_ttl: Option<Span>,
    ) -> Option<MaxTtl> {
        match restart_guard {
            Some(false) => None,
            // No spare node bridges the wait, so it is only as long as the default TTL.
            None if nodes < 3 => Some(MaxTtl::AtLeast(max_ttl.unwrap_or(10_000_000))),
            None | Some(true) => Some(MaxTtl::Limit(max_ttl.unwrap_or(30_000_000))),
        }
    }

    /// The longest TTL that is accepted, if there is a limit.
    pub fn limit(self) -> Option<Span> {
        match self {
            MaxTtl::Limit(limit) => Some(limit),
            MaxTtl::AtLeast(_) => None,
        }
    }

    /// The TTL for which a lock with this `ttl` waits.
    pub fn awaited_by(self, ttl: Span) -> Span {
        match self {
            MaxTtl::Limit(limit) => limit,
            MaxTtl::AtLeast(least) => least.max(ttl),
        }
    }
}

/// A witness has named the server. Moments are on the client's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Naming<I> {
    /// The witness has named no other server from this moment until it answered.
    pub since: I,
    /// When the question was sent.
    pub asked_at: I,
}

/// A majority of the witnesses has named the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Confirmation<I> {
    /// Since when every witness of that majority has named the server.
    pub since: I,
    /// From this moment on, it can no longer be relied on.
    pub until: I,
}

/// What a client knows about the server behind its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tenure<I> {
    /// By its own account, the server has been the primary without losing keys since then.
    pub intact_since: I,
    /// Without witnesses, it has no bounds.
    pub confirmation: Confirmation<I>,
}

/// What an answer is to count for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A renewal of a lease that needs every one of its nodes.
    Renewal,
    /// A new lock or an adoption, with the longest TTL of any client of its key.
    Grant(Span),
}

impl Purpose {
    /// The purpose of a renewal by `quorum` of `nodes` nodes. If a node is left over, the renewal waits like a grant.
    /// Otherwise a rival's attempt could count a node from before its restart, and the holder from after it.
    pub fn of_renewal(nodes: u8, quorum: u8, longest_ttl: Span) -> Purpose {
        if quorum == nodes { Purpose::Renewal } else { Purpose::Grant(longest_ttl) }
    }
}

/// The rule for one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// How long a successor waits for the confirmations of its predecessor to end.
    pub term: Span,
    /// How long an answer of a witness is relied on: the term, less the drift allowance.
    pub lasts: Span,
}

impl Rule {
    /// The rule of the library, in microseconds. Without witnesses nobody waits for a term, but what a server has
    /// reported about itself still lasts for one.
    pub fn new(has_witnesses: bool, drift: Drift) -> Rule {
        // A constant part of the allowance is for clocks that differ, and all moments here are on one clock.
        let allowance = Drift { floor: 2_000, ..drift }.allowance(TERM).min(TERM / 2);
        Rule { term: if has_witnesses { TERM } else { 0 }, lasts: TERM - allowance }
    }

    /// The confirmation at `now`, if a majority of all `witnesses` has given one of these `namings` recently enough.
    /// Each witness may have only one. Sorts them.
    pub fn confirmation<I: Instant>(
        &self,
        namings: &mut [Naming<I>],
        witnesses: usize,
        now: I,
    ) -> Option<Confirmation<I>> {
        let end = |naming: &Naming<I>| naming.asked_at.plus(self.lasts);
        // The witnesses that have named the server for longest give it the earliest start.
        namings.sort_unstable_by_key(|naming| (end(naming) <= now, naming.since));
        let majority = namings.get(..=witnesses / 2)?;
        let since = majority.last()?.since;
        let until = majority.iter().map(end).min().filter(|until| now < *until)?;
        Some(Confirmation { since, until })
    }

    /// From when on commands with this purpose can count.
    pub fn counts_from<I: Instant>(&self, tenure: &Tenure<I>, purpose: Purpose) -> I {
        let named_since = tenure.confirmation.since;
        match purpose {
            Purpose::Renewal => named_since.plus(self.term),
            Purpose::Grant(longest_ttl) => {
                named_since.max(tenure.intact_since).plus(self.term).plus(longest_ttl)
            }
        }
    }

    /// Whether an answer counts at `now`; `None` while the server is not confirmed. `tenure` must cover all that has
    /// happened at the server before it ran the command, which was sent at `sent_at`.
    pub fn counts<I: Instant>(
        &self,
        tenure: &Tenure<I>,
        purpose: Purpose,
        sent_at: I,
        now: I,
    ) -> Option<bool> {
        // A `SET` may have run at once, while a lease that the server has lost was still valid.
        let ran_at = if purpose == Purpose::Renewal { now } else { sent_at };
        (now < tenure.confirmation.until).then(|| self.counts_from(tenure, purpose) <= ran_at)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;
    use crate::Micros;

    const RULE: Rule = Rule { term: 5, lasts: 5 };

    proptest! {
        /// Each witness names one of two servers in each unit of time, and is asked at any earlier moment.
        #[test]
        fn a_server_counts_only_if_a_majority_named_it_one_term_ago(
            witnesses in prop::collection::vec((prop::collection::vec(prop::bool::weighted(0.9), 20), 12..20_i64), 1..8),
            unreachable in 0..3_usize,
        ) {
            let now = 20;
            let naming = |(names, asked_at): &(Vec<bool>, i64)| {
                let named_for = names[..=*asked_at as usize].iter().rev().take_while(|it| **it).count();
                let since = Micros(asked_at + 1 - named_for as i64);
                (named_for > 0).then_some(Naming { since, asked_at: Micros(*asked_at) })
            };
            let mut namings: Vec<_> = witnesses.iter().filter_map(naming).collect();
            let all = witnesses.len() + unreachable;
            let counts = RULE.confirmation(&mut namings, all, Micros(now)).is_some_and(|confirmation| {
                let tenure = Tenure { intact_since: Micros(0), confirmation };
                RULE.counts(&tenure, Purpose::Renewal, Micros(now), Micros(now)) == Some(true)
            });
            let then = (now - RULE.term) as usize;
            let named_then = witnesses.iter().filter(|(names, _)| names[then]).count();
            prop_assert!(!counts || named_then > all / 2);
            // Conversely, the server counts whenever a majority of the answers shows that it was named then.
            let shows_it = |it: &&Naming<Micros>| it.since.0 <= then as i64 && (then as i64) < it.asked_at.0;
            prop_assert_eq!(counts, namings.iter().filter(shows_it).count() > all / 2);
        }
    }
}

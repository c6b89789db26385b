//! Generates pairs of scripts. Each makes a deposit under a lock, and may have further parts, right or wrong.

use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::Program;
use crate::log::MS;
use crate::{Layout, ProgramKind};

/// A command, that of `--other`, and what runs them.
#[derive(Clone, Debug)]
pub(super) struct Generated {
    pub(super) scripts: [Vec<&'static str>; 2],
    pub(super) kind: ProgramKind,
}

impl Generated {
    /// The check wants each copy to succeed, no deposit to be lost, and no old price in the cache.
    pub(super) fn program(&self) -> Program {
        let [one, other] = self.scripts.clone().map(|items| &*(items.join(", ") + ", join").leak());
        let program =
            if one == other { Program::new(one) } else { Program::new(one).beside(other) };
        program.of_kind(self.kind).with(|program| {
            program.options.patience = 500 * MS;
            program.verify = |data, exits| {
                exits.iter().all(|code| *code == 0)
                    && data.get("count") == Some(&exits.len())
                    && data.get("cache").is_none_or(|cached| Some(cached) == data.get("price"))
            };
        })
    }

    /// This program with a further item in each script.
    pub(super) fn with(&self, item: &'static str, place: Index) -> Generated {
        let scripts = self.scripts.clone().map(|script| interleaved(script, &[item], &[place]));
        Generated { scripts, ..*self }
    }
}

/// Inserts the items at these places, and keeps their order.
fn interleaved(
    mut script: Vec<&'static str>,
    items: &[&'static str],
    places: &[Index],
) -> Vec<&'static str> {
    let mut places =
        Vec::from_iter(places[..items.len()].iter().map(|it| it.index(script.len() + 1)));
    places.sort_unstable();
    items.iter().zip(places).rev().for_each(|(item, place)| script.insert(place, item));
    script
}

/// Most deposits are right, so that the mistakes of the other parts decide the verdict.
fn deposits() -> impl Strategy<Value = Vec<&'static str>> {
    let store = select(&["db store", "& db store", "& db store + db look"][..]);
    let anywhere = (store, any::<[Index; 2]>()).prop_map(|(store, places)| {
        interleaved(vec!["db load", store], &["lock", "unlock"], &places)
    });
    prop_oneof![
        7 => Just(vec!["lock", "db load", "db store", "unlock"]),
        3 => anywhere,
        // The lock is re-entrant for a whole instance.
        1 => Just(vec!["if forgotten lock, keep", "db load", "db store", "forget, unlock"]),
        1 => Just(vec!["if elsewhere key lock:other, lock", "db load", "db store", "unlock"]),
        1 => Just(vec!["accept", "peek", "db load", "db store"]),
    ]
}

/// Parts whose items may lie anywhere between those of the deposit.
const PARTS: &[&[&str]] = &[
    &["db look"],
    &["db note"],
    &["db secret"],
    &["beat"],
    &["sleep 30"],
    &["& db note"],
    &["db begin", "db commit"],
    &["db begin", "db look", "db commit"],
    &["db begin", "db begin", "db commit"],
    &["db start", "db start", "db commit"],
    &["accept", "leave"],
];

/// Parts that come before or after the deposit.
const ENDS: &[&[&str]] = &[
    &[],
    &[],
    &[],
    &["accept"],
    &["accept", "db note", "leave"],
    &["flock", "db note"],
    &[
        "& token + lock + keep + peek + need + unlock + peek + forget, & token + lock + keep + peek + need + unlock, join",
    ],
    &["daemon flag get", "sleep 120", "flag set"],
    &["keep", "db note", "need, forget"],
    &["key lock:visits, lock", "db note", "unlock, key lock:job"],
];

/// One command changes a price and evicts it from a cache, which the other fills.
fn cache_users() -> impl Strategy<Value = [Vec<&'static str>; 2]> {
    (select(&["db begin", "db start"][..]), any::<[Index; 2]>()).prop_map(|(begin, places)| {
        let change = interleaved(vec!["db raise"], &[begin], &places);
        let change = [&[begin], &change[..], &["db commit"]].concat();
        // An eviction before the change is a race that any hold shows.
        let (early, late) = change.split_at(3);
        let writer = [early, &interleaved(late.to_vec(), &["cache evict"], &places[1..])].concat();
        [writer, vec!["cache reserve", "db quote", "cache fill"]]
    })
}

pub(super) fn programs() -> impl Strategy<Value = Generated> {
    let parts = prop::collection::vec((select(PARTS), any::<[Index; 3]>()), 0..3);
    let cache = prop::option::weighted(0.25, cache_users());
    let kinds = [
        ProgramKind::Job,
        ProgramKind::Job,
        ProgramKind::Server(Layout::Shared),
        ProgramKind::Worker(Layout::Shared),
    ];
    (deposits(), parts, [select(ENDS), select(ENDS)], cache, select(kinds.to_vec())).prop_map(
        |(deposit, parts, [start, end], cache, kind)| {
            let middle = parts
                .iter()
                .fold(deposit, |script, (part, places)| interleaved(script, part, places));
            let scripts = cache.unwrap_or_default().map(|own| [start, &middle, &own, end].concat());
            Generated { scripts, kind }
        },
    )
}

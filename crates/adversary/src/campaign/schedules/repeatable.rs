//! Whether each run has work to do. Two copies that both find it done pass any check.

use std::collections::BTreeSet;

use crate::Harness;
use crate::analysis::marks::Marks;
use crate::inference::baseline::{calls, solo};
use crate::log::{Entry, Log, Operation, REDIS};
use crate::oracles::once::once_matches;

/// What the first run has done, and later ones have not. `later` are two runs of the same command.
pub(super) fn work_already_done(
    harness: &Harness,
    first: &Log,
    later: [&Log; 2],
) -> Option<String> {
    let has_match = |log| !once_matches(harness, solo(log)).is_empty();
    if has_match(first) && !later.into_iter().all(has_match) {
        return Some("print nothing that matches --once".to_owned());
    }
    if (first.passed_before, later[0].passed_before) == (Some(false), Some(true)) {
        return Some("pass --verify before they start".to_owned());
    }
    let (before, after) = (writes(first), writes(later[1]));
    if let Some((server, verb)) = before.difference(&after).next() {
        return Some(format!("send no {verb} to {server}"));
    }
    // A web server does much only once, and with --setup the user has seen to the data.
    if harness.has_setup || harness.has_server {
        return None;
    }
    let [first, second, third] = [first, later[0], later[1]].map(|log| {
        let mut marks = Marks::of(since_redis(log));
        marks.calls.retain(|kind, _| !kind.starts_with(REDIS));
        marks
    });
    // What differs between the later runs too is only random.
    if second.lines == third.lines && !first.lines.is_subset(&second.lines) {
        return Some("print other lines than the first".to_owned());
    }
    (second.calls == third.calls && first.common(&second).calls != first.calls)
        .then(|| "send fewer requests than the first".to_owned())
}

/// What comes before may be a migration or a build.
fn since_redis(log: &Log) -> &[Entry] {
    let entries = solo(log);
    let first = entries
        .iter()
        .position(|entry| entry.event.call().is_some_and(|call| call.server == REDIS));
    &entries[first.unwrap_or(entries.len())..]
}

/// The server and the verb of each request that changes data, by the rules of Redis, SQL or HTTP.
fn writes(log: &Log) -> BTreeSet<(&str, String)> {
    let writes = calls(since_redis(log)).filter_map(|call| {
        let verb = call.verb().to_uppercase();
        if call.uses.iter().any(|used| used.operation != Operation::Read) {
            return Some((REDIS, "write".to_owned()));
        }
        matches!(&*verb, "INSERT" | "UPDATE" | "DELETE" | "POST" | "PUT" | "PATCH")
            .then_some((&call.server, verb))
    });
    writes.collect()
}

//! Whether each run has work to do. Two copies that both find it done pass any check.

use std::collections::BTreeSet;

use crate::Harness;
use crate::analysis::marks::Marks;
use crate::inference::baseline::{calls, solo};
use crate::inference::template::template;
use crate::log::{Answer, ENCRYPTED, Entry, Log, Operation, REDIS};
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
    // A web server may keep what one write has got it, such as an access token.
    let is_missed = |(server, _): &&(&str, String)| {
        !harness.has_server || after.iter().all(|(other, _)| other != server)
    };
    if let Some((server, verb)) = before.difference(&after).find(is_missed) {
        return Some(format!("send no {verb} to {server}"));
    }
    // A web server does much only once.
    if harness.has_server {
        return None;
    }
    let [before, second, third] = [first, later[0], later[1]].map(|log| {
        // A run can end before the proxy has seen that its last encrypted request was a goodbye.
        let is_settled = |entry: &&Entry| {
            entry
                .event
                .call()
                .is_none_or(|call| call.label != ENCRYPTED || call.answer != Answer::Pending)
        };
        let mut marks = Marks::of(since_redis(log).iter().filter(is_settled));
        marks.calls.retain(|kind, _| !kind.starts_with(REDIS));
        marks
    });
    // What differs between the later runs too is only random.
    if second.lines == third.lines && has_line_of_its_own(first, later[0]) {
        return Some("print other lines than the first".to_owned());
    }
    (second.calls == third.calls && before.common(&second).calls != before.calls)
        .then(|| "send fewer requests than the first".to_owned())
}

/// A random word may have a digit in one run and none in another, so one with a digit matches any.
fn has_line_of_its_own(log: &Log, other: &Log) -> bool {
    let templates = |entries: &[Entry]| {
        entries.iter().filter_map(|entry| entry.event.line()).map(template).collect::<BTreeSet<_>>()
    };
    let others = templates(solo(other));
    let is_alike = |one: &str, other: &str| {
        let [one, other] = [one, other].map(|line| line.split(' '));
        one.clone().count() == other.clone().count()
            && one
                .zip(other)
                .all(|(one, other)| one == other || one.contains('#') || other.contains('#'))
    };
    templates(since_redis(log))
        .difference(&others)
        .any(|line| !others.iter().any(|other| is_alike(line, other)))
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

#[cfg(test)]
mod tests {
    use crate::Harness;
    use crate::log::{Answer, Call, Event, Log, REDIS};

    /// Each item is a request to a database, or a line after `>`. A request with `?` has no answer yet.
    fn is_done(first: &str, later: &str) -> bool {
        let call = |server: &str, label: &str| {
            Event::Call(Box::new(Call {
                server: server.to_owned(),
                label: label.trim_end_matches('?').to_owned(),
                answer: if label.ends_with('?') { Answer::Pending } else { Answer::Given },
                ..Call::default()
            }))
        };
        let [first, later] = [first, later].map(|items| {
            Log::of(items.split(", ").map(|item| {
                (
                    0,
                    match item.strip_prefix('>') {
                        Some(line) => Event::Line(line.to_owned()),
                        None => call(if item == "lock" { REDIS } else { "DB" }, item),
                    },
                )
            }))
        });
        super::work_already_done(&Harness::default(), &first, [&later, &later]).is_some()
    }

    #[test]
    fn a_request_without_an_answer_counts_unless_it_is_encrypted() {
        assert!(!is_done("lock, (encrypted)?", "lock"));
        assert!(is_done("lock, (binary)?", "lock"));
        assert!(!is_done("lock, (binary)", "lock, (binary)?"));
    }

    #[test]
    fn work_is_done_if_later_runs_lack_its_requests_or_lines() {
        assert!(is_done("lock, select, update", "lock, select"));
        assert!(is_done("lock, (encrypted), (encrypted)", "lock, (encrypted)"));
        assert!(is_done("lock, >charged order 7", "lock, >skipped order 7"));
        assert!(!is_done("insert migration, >built, lock, update", "lock, update"));
        assert!(!is_done("lock, >wrote /tmp/qWeRty", "lock, >wrote /tmp/a5dfGh"));
    }
}

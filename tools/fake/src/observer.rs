//! Tells a [`History`] what the servers do.

use std::collections::BTreeSet;
use std::time::Duration;

use leasehold::testing::server::{Change, Server, StoredValue};
use leasehold_history::{Cause, ChangedKey, Event, History, Note, Options, Request};

use crate::LockReport;
use crate::refusals::Refusals;
use crate::summary::Summary;

/// Its times are real ones, as the clients have them: `FAKE JUMP` does not move them.
#[derive(Debug)]
pub(crate) struct Observer {
    history: History,
    /// Since 1970, because commands may name absolute times.
    started_us: i64,
    /// Orders what happens in the same microsecond.
    line: u64,
    faults: Vec<(i64, String, Cause)>,
    pub(crate) refusals: Refusals,
}

fn changed_key(change: &Change) -> ChangedKey {
    let value = if let Some(StoredValue::String(value)) = &change.value {
        Some(value.clone())
    } else {
        None
    };
    ChangedKey { key: change.key.clone(), value }
}

impl Observer {
    pub(crate) fn new(nodes: usize, started_us: i64, keys: Vec<String>) -> Observer {
        let options =
            Options { keys, assume_locks: true, leases: usize::MAX, ..Options::default() };
        let mut history = History::new(nodes, options);
        for node in 0..nodes {
            // These servers never stall, so a silence is that of the clients.
            history.request(node, &Note::Watching.request(started_us));
        }
        Observer { history, started_us, line: 0, faults: Vec::new(), refusals: Refusals::default() }
    }

    /// Whether the user has named other keys as the only locks.
    pub(crate) fn ignores(&self, key: &[u8]) -> bool {
        self.history.is_chosen(key) == Some(false)
    }

    fn at(&self, now: Duration) -> i64 {
        self.started_us.saturating_add(i64::try_from(now.as_micros()).unwrap_or(i64::MAX))
    }

    /// The primary of a node has run a request of `client`, which made these changes.
    pub(crate) fn ran(
        &mut self,
        node: usize,
        now: Duration,
        client: &str,
        server: &mut Server,
        changes: &[Change],
    ) {
        let mut requests: Vec<Request> = Vec::new();
        for command in server.take_commands() {
            self.line += 1;
            let is = |name| command.words.first().is_some_and(|it| it.eq_ignore_ascii_case(name));
            if is(b"MULTI".as_slice()) || is(b"EXEC") {
                continue;
            }
            if !command.is_from_script {
                let mut request = Request::default();
                request.at = self.at(now);
                request.line = self.line;
                request.client = client.into();
                requests.push(request);
            }
            if let Some(request) = requests.last_mut() {
                request.push(command.database.into(), &command.words);
            }
        }
        // Any command of a transaction may have made a change.
        let is_known = requests.len() == 1 || changes.is_empty();
        for mut request in requests {
            request.changed_keys = is_known.then(|| changes.iter().map(changed_key).collect());
            self.history.request(node, &request);
        }
    }

    /// Time has passed on a node, which made these changes.
    pub(crate) fn expired(&mut self, node: usize, now: Duration, changes: &[Change]) {
        for change in changes.iter().filter(|change| change.value.is_none()) {
            self.history.expired(node, change.database.into(), &change.key, self.at(now));
        }
    }

    /// A node has lost all keys.
    pub(crate) fn emptied(&mut self, node: usize, now: Duration) {
        self.line += 1;
        self.history.event(node, Event::Emptied, Some(self.at(now)), self.line);
    }

    pub(crate) fn note_fault(&mut self, now: Duration, command: String, cause: Cause) {
        self.faults.push((self.at(now), command, cause));
    }

    pub(crate) fn report(&self, now: Duration) -> LockReport {
        let now_us = self.at(now);
        let mut history = self.history.clone();
        history.advance(now_us);
        let report = history.finish();
        let locks: BTreeSet<&str> = report.leases.iter().map(|lease| lease.key.as_str()).collect();
        let refused = self.refusals.report(|key| {
            self.history.is_named_as_lock(key) || locks.contains(&*String::from_utf8_lossy(key))
        });
        Summary { started_us: self.started_us, now_us, faults: &self.faults }.of(&report, refused)
    }
}

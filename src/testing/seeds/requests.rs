//! The requests of a run, by kind: what faults are aimed at.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::texts::{first_command, shown, verb_of, without_ids};
use crate::key::Key;
use crate::protocol::Commands;

/// A request that a process has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) at_ms: u64,
    pub(super) process: usize,
    /// The command and its key without ids, such as `DEL lock:*`. Leasehold's client sends
    /// `acquire`, `renew` and `release`, each to all nodes at once.
    pub(super) name: Arc<str>,
    /// How long Leasehold's client waits for the reply. The timeouts of other clients are hidden.
    pub(super) timeout_ms: Option<u64>,
}

impl Sent {
    /// Whether Leasehold's client has sent it, which alone tells its timeout.
    pub(super) fn is_from_client(&self) -> bool {
        self.timeout_ms.is_some()
    }
}

/// Requests that play the same part. A `SET` that was denied is followed by another `SET`, and the one that was
/// granted by something else. So all polls are one kind, and cannot crowd out the rest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestKind {
    pub(super) name: Arc<str>,
    /// The name of the next request of the same process.
    pub(super) next: Option<Arc<str>>,
}

impl fmt::Display for RequestKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = shown(&self.name);
        match &self.next {
            None => write!(f, "{name} as the last request"),
            Some(next) if *next == self.name => write!(f, "{name} that is repeated"),
            Some(next) => write!(f, "{name} before {}", shown(next)),
        }
    }
}

/// The kind of each request, in the same order.
pub(super) fn kinds(sent: &[Sent]) -> Vec<RequestKind> {
    let mut next_of_process = BTreeMap::new();
    let mut kinds = Vec::from_iter(sent.iter().rev().map(|request| RequestKind {
        name: Arc::clone(&request.name),
        next: next_of_process.insert(request.process, Arc::clone(&request.name)),
    }));
    kinds.reverse();
    kinds
}

/// The numbers of the requests of each kind.
pub(super) type ByKind = BTreeMap<RequestKind, Vec<usize>>;

pub(super) fn by_kind(sent: &[Sent]) -> ByKind {
    let mut numbers = ByKind::new();
    for (number, kind) in kinds(sent).into_iter().enumerate() {
        numbers.entry(kind).or_default().push(number);
    }
    numbers
}

/// Names requests. It remembers the names, because most requests of a run are repetitions.
#[derive(Default)]
pub(super) struct Names(BTreeMap<Vec<u8>, Arc<str>>);

impl Names {
    /// Returns the name and the key of a request. A pipeline is named after its first command with a key.
    #[cfg_attr(not(feature = "testing-data"), expect(dead_code, reason = "no data server"))]
    pub(super) fn of_request<'a>(&mut self, bytes: &'a [u8]) -> (Arc<str>, Option<&'a [u8]>) {
        let (verb, key) = first_command(bytes);
        let mut words = verb.concat();
        words.push(b' ');
        words.extend_from_slice(key.unwrap_or_default());
        let name = self.0.entry(words).or_insert_with(|| match key {
            Some(key) => name(&verb_of(&verb), &String::from_utf8_lossy(key)),
            None => verb_of(&verb).into(),
        });
        (Arc::clone(name), key)
    }
}

/// The name of what Leasehold's client sends for a lock, unless that is nothing.
pub(super) fn name_of_commands(commands: Commands, key: &Key) -> Option<Arc<str>> {
    let verbs =
        [("acquire", commands.set), ("renew", commands.extend), ("release", commands.release)];
    let (verb, _) = verbs.into_iter().find(|(_, nodes)| !nodes.is_empty())?;
    Some(name(verb, key.display_name()))
}

fn name(verb: &str, key: &str) -> Arc<str> {
    format!("{verb} {}", without_ids(key)).into()
}

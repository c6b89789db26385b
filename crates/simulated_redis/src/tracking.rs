//! `CLIENT TRACKING` with `BCAST`: messages about every change of keys with a prefix.

use std::collections::{BTreeMap, BTreeSet};

use super::Server;
use super::arguments::{integer, is};
use super::connection::{Connection, ConnectionId};
use super::errors;
use super::reply::{Protocol, Reply, Text, write_bulk, write_nil, write_number, write_push_header};
use super::version::Since;

/// What one connection tracks.
#[derive(Clone, Debug, Default)]
pub(super) struct Tracker {
    /// The keys with each prefix that have changed since the last message.
    changed: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>,
    /// Whether all keys were deleted at once.
    is_flushed: bool,
    /// The connection that gets the messages instead.
    redirect: Option<ConnectionId>,
    ignores_own: bool,
}

pub(super) fn tracking(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let is_on = is(arguments[2], "ON");
    if !is_on && !is(arguments[2], "OFF") {
        return Err(errors::SYNTAX);
    }
    let mut tracker = Tracker::default();
    let (mut is_broadcast, mut prefixes) = (false, Vec::new());
    let mut options = arguments[3..].iter().copied();
    while let Some(option) = options.next() {
        if is(option, "BCAST") {
            is_broadcast = true;
        } else if is(option, "NOLOOP") {
            tracker.ignores_own = true;
        } else if is(option, "PREFIX") {
            prefixes.push(options.next().ok_or(errors::SYNTAX)?.to_vec());
        } else if is(option, "REDIRECT") {
            let number = integer(options.next().ok_or(errors::SYNTAX)?)?;
            tracker.redirect = Some(target(server, connection, number)?);
        } else if !is(option, "OPTIN") && !is(option, "OPTOUT") {
            return Err(errors::SYNTAX);
        }
    }
    if !is_on {
        server.untrack(connection.id);
        return Ok(Reply::OK);
    }
    if !is_broadcast {
        let error =
            if prefixes.is_empty() { errors::ONLY_BCAST } else { errors::PREFIX_WITHOUT_BCAST };
        return Err(error);
    }
    let before = server.trackers.get(&connection.id);
    for (index, prefix) in prefixes.iter().enumerate() {
        let overlaps = |other: &&Vec<u8>| other.starts_with(prefix) || prefix.starts_with(other);
        let existing = before.and_then(|tracker| tracker.changed.keys().find(overlaps));
        if let Some(other) = existing {
            return Err(overlap(prefix, "an existing prefix", other));
        }
        if let Some(other) = prefixes[index + 1..].iter().find(overlaps) {
            return Err(overlap(prefix, "another provided prefix", other));
        }
    }
    if prefixes.is_empty() {
        prefixes.push(Vec::new());
    }
    tracker.changed = before.map(|tracker| tracker.changed.clone()).unwrap_or_default();
    for prefix in prefixes {
        tracker.changed.entry(prefix).or_default();
    }
    server.trackers.insert(connection.id, tracker);
    server.keys.is_tracked = true;
    Ok(Reply::OK)
}

fn target(server: &Server, connection: &Connection, number: i64) -> Result<ConnectionId, Text> {
    let id = ConnectionId { number: number as u64, ..connection.id };
    if id == connection.id || server.is_open(id) { Ok(id) } else { Err(errors::REDIRECT_MISSING) }
}

fn overlap(prefix: &[u8], kind: &str, other: &[u8]) -> Text {
    let [prefix, other] = [prefix, other].map(String::from_utf8_lossy);
    errors::error(format!(
        "ERR Prefix '{prefix}' overlaps with {kind} '{other}'. Prefixes for a single client must \
         not overlap."
    ))
}

impl Server {
    pub(super) fn untrack(&mut self, id: ConnectionId) {
        self.trackers.remove(&id);
        self.keys.is_tracked = !self.trackers.is_empty();
    }

    /// Notes which keys have changed. `author` is the connection whose command did it.
    pub(super) fn note_changes(&mut self, author: Option<ConnectionId>) {
        if !self.keys.is_tracked {
            return;
        }
        let keys = self.keys.take_changed();
        for (id, tracker) in &mut self.trackers {
            if tracker.ignores_own && author == Some(*id) {
                continue;
            }
            for (prefix, changed) in &mut tracker.changed {
                changed.extend(keys.iter().filter(|key| key.starts_with(prefix)).cloned());
            }
        }
    }

    /// Notes that all keys were deleted at once.
    pub(super) fn note_flush(&mut self, author: &mut Connection) {
        let writes_now = self.version.has(Since::FLUSH_BEFORE_REPLY);
        for (id, tracker) in &mut self.trackers {
            if writes_now && *id == author.id && tracker.redirect.is_none() {
                write_invalidation(author, false, None);
            } else {
                tracker.is_flushed = true;
            }
        }
    }

    /// Writes the messages about all changes so far.
    pub(super) fn send_invalidations(&mut self) {
        if !self.keys.is_tracked {
            return;
        }
        for (id, tracker) in &mut self.trackers {
            let to = tracker.redirect.unwrap_or(*id);
            let is_redirected = tracker.redirect.is_some();
            let mut connection = self.connections.get_mut(&to).filter(|other| other.is_open);
            let mut send = |keys: Option<BTreeSet<Vec<u8>>>| {
                if let Some(connection) = &mut connection
                    && write_invalidation(connection, is_redirected, keys)
                {
                    self.ready.insert(to);
                }
            };
            if std::mem::take(&mut tracker.is_flushed) {
                send(None);
            }
            for changed in tracker.changed.values_mut().filter(|changed| !changed.is_empty()) {
                send(Some(std::mem::take(changed)));
            }
        }
    }
}

/// Returns whether there is such a message: RESP2 has it only for redirected tracking, on a
/// connection with a subscription.
fn write_invalidation(
    connection: &mut Connection,
    is_redirected: bool,
    keys: Option<BTreeSet<Vec<u8>>>,
) -> bool {
    let protocol = connection.protocol;
    let has_message = is_redirected && connection.subscriptions() > 0;
    let out = &mut connection.outbox;
    match protocol {
        Protocol::Resp2 if !has_message => return false,
        Protocol::Resp2 => {
            write_push_header(out, protocol, 3);
            write_bulk(out, b"message");
            write_bulk(out, b"__redis__:invalidate");
        }
        Protocol::Resp3 => {
            write_push_header(out, protocol, 2);
            write_bulk(out, b"invalidate");
        }
    }
    match keys {
        None => write_nil(out, protocol),
        Some(keys) => {
            write_number(out, b'*', keys.len() as i64);
            keys.iter().for_each(|key| write_bulk(out, key));
        }
    }
    true
}

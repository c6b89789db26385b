//! Which commands have run and which keys have changed, for a program that observes a server.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Server;
use super::arguments::is;
use super::command_table::{Command, flag};
use super::connection::{Connection, ConnectionId};
use super::keyspace::Value;

/// A key that was stored, changed or deleted, as it is now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The number that `SELECT` takes.
    pub database: u8,
    /// Its name.
    pub key: Vec<u8>,
    /// `None` if it was deleted or has expired.
    pub value: Option<StoredValue>,
    /// What `PTTL` answers; `None` if it does not expire.
    pub ttl: Option<Duration>,
}

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredValue {
    /// A string.
    String(Vec<u8>),
    /// The fields of a hash and their values.
    Hash(Vec<(Vec<u8>, Vec<u8>)>),
    /// A stream, a list, a set or a sorted set, whose entries are not shown.
    Stream,
}

/// A command that has run, with or without an error: one line of `MONITOR`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExecutedCommand {
    /// The number that `SELECT` takes.
    pub database: u8,
    /// Its name and arguments as they were sent, with `(redacted)` in place of credentials.
    pub words: Vec<Vec<u8>>,
    /// The connection that sent it, or that sent the script which called it.
    pub connection: ConnectionId,
    /// Whether a script called it.
    pub is_from_script: bool,
}

/// What has happened to a key.
#[derive(Debug)]
pub struct KeyEvent {
    /// The number that `SELECT` takes.
    pub database: u8,
    /// The name of the key.
    pub key: Vec<u8>,
    /// One command can cause several, such as `Stored`, `Ttl` and `Written`.
    pub change: KeyChange,
}

/// One step of a change to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// The key is new, or has another value in place of its old one.
    Stored,
    /// The key has got a TTL of this many milliseconds.
    Ttl(i64),
    /// The key has lost its TTL, and stays for ever.
    Persisted,
    /// A command has removed the key.
    Deleted,
    /// The key expired this many milliseconds ago. A server notices that at its next request.
    Expired(i64),
    /// The last event of every write, also of one that changes only a part of the value.
    Written,
}

/// Who has called a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    Client,
    Script,
}

impl Server {
    /// Returns what `MONITOR` would have shown since the last call, in order. The first call returns
    /// nothing and starts the recording, which goes on after a restart.
    ///
    /// A script comes before its calls. Queued commands appear when they run, just before their
    /// `EXEC`. Administrative commands such as `CONFIG GET` do not appear, nor do commands that the
    /// server refuses to run, except for an `EXEC`, since that ends a transaction.
    #[doc(hidden)]
    pub fn take_commands(&mut self) -> Vec<ExecutedCommand> {
        self.executed.replace(Vec::new()).unwrap_or_default()
    }

    /// Records a command for [`take_commands`](Self::take_commands).
    pub(super) fn note_command(
        &mut self,
        connection: &Connection,
        command: &Command,
        arguments: &[&[u8]],
        caller: Caller,
    ) {
        if let Some(executed) = &mut self.executed
            && !command.is(flag::ADMIN)
        {
            executed.push(ExecutedCommand {
                database: connection.database,
                words: without_credentials(command, arguments),
                connection: connection.id,
                is_from_script: caller == Caller::Script,
            });
        }
    }

    /// Records for [`take_key_events`](Self::take_key_events), until a restart without data.
    #[doc(hidden)]
    pub fn watch_keys(&mut self) {
        self.keys.events.get_or_insert_default();
    }

    /// Returns what has happened to keys since the last call, in order.
    #[doc(hidden)]
    pub fn take_key_events(&mut self) -> Vec<KeyEvent> {
        let mut events = self.keys.events.as_mut().map(std::mem::take).unwrap_or_default();
        for event in &mut events {
            if let KeyChange::Ttl(ms) = &mut event.change {
                *ms = ms.saturating_sub(self.now_ms());
            } else if let KeyChange::Expired(ms) = &mut event.change {
                *ms = self.now_ms().saturating_sub(*ms);
            }
        }
        events
    }

    /// Returns the keys that have changed since the last call. The first call returns none, and so does
    /// the first after a restart without data.
    #[doc(hidden)]
    pub fn take_changes(&mut self) -> Vec<Change> {
        let changed = self.keys.observed.replace(BTreeSet::new()).unwrap_or_default();
        let now_ms = self.now_ms();
        let describe = |(database, key): (u8, Vec<u8>)| {
            let value = self.keys.get(database, &key).map(|value| match value {
                Value::String(value) => StoredValue::String(value.clone()),
                Value::Hash(fields) => StoredValue::Hash(fields.clone()),
                Value::List(_) | Value::Set(_) | Value::SortedSet(_) | Value::Stream(_) => {
                    StoredValue::Stream
                }
            });
            let expires_ms = self.keys.expires_ms(database, &key).flatten();
            let ttl = expires_ms
                .map(|at_ms| Duration::from_millis(u64::try_from(at_ms - now_ms).unwrap_or(0)));
            Change { database, key, value, ttl }
        };
        changed.into_iter().map(describe).collect()
    }
}

fn without_credentials(command: &Command, arguments: &[&[u8]]) -> Vec<Vec<u8>> {
    let is_secret = |index: usize| match command.name {
        "auth" => index > 0,
        "hello" => arguments[..index].iter().rev().take(2).any(|word| is(word, "AUTH")),
        _ => false,
    };
    let shown = |index| if is_secret(index) { b"(redacted)".as_slice() } else { arguments[index] };
    (0..arguments.len()).map(|index| shown(index).to_vec()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::Options;
    use super::*;

    #[test]
    fn changes_are_reported_once() {
        let mut server = Server::new(Options::default());
        let id = server.connect();
        let mut changes = |at_ms, command: &str| -> Vec<String> {
            server.receive(Duration::from_millis(at_ms), id, command.as_bytes());
            let changes = server.take_changes().into_iter();
            let name = |key| String::from_utf8(key).unwrap();
            changes
                .map(|it| format!("{} {:?} {:?}", name(it.key), it.value.is_some(), it.ttl))
                .collect()
        };
        let none: [&str; 0] = [];
        assert_eq!(changes(0, "SET a 1\r\n"), none);
        assert_eq!(changes(0, "SET b 1 PX 10\r\nGET a\r\n"), ["b true Some(10ms)"]);
        assert_eq!(changes(5, "HSET h f 1\r\nDEL missing\r\n"), ["h true None"]);
        assert_eq!(changes(20, "PING\r\n"), ["b false None"]);
        assert_eq!(changes(20, "FLUSHALL\r\n"), ["a false None", "h false None"]);
        assert_eq!(changes(20, "PING\r\n"), none);
    }
}

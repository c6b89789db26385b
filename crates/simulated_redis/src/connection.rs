//! What a server knows about one connection.

use std::collections::BTreeSet;

use super::replication::Wait;
use super::reply::Protocol;
use super::transactions::Transaction;

/// A connection to one process of a server. Another process uses the same numbers again, as in
/// Redis, but is never confused by the connections of an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId {
    pub(super) process: u32,
    pub(super) number: u64,
}

impl ConnectionId {
    /// What `CLIENT ID` answers.
    pub fn number(self) -> u64 {
        self.number
    }
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) id: ConnectionId,
    /// The index of its user; `None` before authentication.
    pub(super) user: Option<usize>,
    pub(super) name: Vec<u8>,
    pub(super) database: u8,
    pub(super) protocol: Protocol,
    pub(super) is_open: bool,
    /// Whether the last command was `ASKING`.
    pub(super) is_asking: bool,
    /// The replication offset after its last write.
    pub(super) offset: u64,
    pub(super) wait: Option<Wait>,
    /// The beginning of a request, or the requests behind one that blocks.
    pub(super) inbox: Vec<u8>,
    pub(super) outbox: Vec<u8>,
    /// Messages that follow the reply to the command that is running.
    pub(super) after_reply: Vec<u8>,
    pub(super) channels: BTreeSet<Vec<u8>>,
    pub(super) patterns: BTreeSet<Vec<u8>>,
    pub(super) transaction: Option<Transaction>,
    /// Database, key, and the changes of the key before it was watched.
    pub(super) watched: Vec<(u8, Vec<u8>, u64)>,
}

impl Connection {
    pub(super) fn new(id: ConnectionId, user: Option<usize>) -> Connection {
        Connection {
            id,
            user,
            name: Vec::new(),
            database: 0,
            protocol: Protocol::Resp2,
            is_open: true,
            is_asking: false,
            offset: 0,
            wait: None,
            inbox: Vec::new(),
            outbox: Vec::new(),
            after_reply: Vec::new(),
            channels: BTreeSet::new(),
            patterns: BTreeSet::new(),
            transaction: None,
            watched: Vec::new(),
        }
    }

    pub(super) fn subscriptions(&self) -> usize {
        self.channels.len() + self.patterns.len()
    }

    /// The address that it seems to come from.
    pub(super) fn address(&self) -> String {
        format!("127.0.0.1:{}", 1_024 + self.id.number % 64_000)
    }
}

//! `BLPOP` and `BRPOP`, and the connections that wait in them.

use std::collections::VecDeque;

use super::connection::{Connection, ConnectionId};
use super::keyspace::Keyspace;
use super::lists::End;
use super::reply::{Reply, Shape, Text};
use super::{Server, errors};

/// The connections that wait for an element of a list.
#[derive(Debug, Default)]
pub(super) struct Blocked {
    /// The one that has waited longest comes first.
    waiting: Vec<(ConnectionId, Pop)>,
    /// These have their reply, but their next requests have not run yet.
    answered: VecDeque<ConnectionId>,
}

impl Blocked {
    pub(super) fn contains(&self, id: ConnectionId) -> bool {
        self.waiting.iter().any(|(waiter, _)| *waiter == id)
    }

    pub(super) fn remove(&mut self, id: ConnectionId) {
        self.waiting.retain(|(waiter, _)| *waiter != id);
    }
}

/// A `BLPOP` or `BRPOP`.
#[derive(Debug)]
struct Pop {
    database: u8,
    keys: Vec<Vec<u8>>,
    end: End,
    /// The last millisecond in which it waits, on the wall clock of the server.
    until_ms: Option<i64>,
}

impl Pop {
    fn parse(database: u8, arguments: &[&[u8]], now_ms: i64) -> Result<Pop, Text> {
        let [name, keys @ .., timeout] = arguments else { return Err(errors::SYNTAX) };
        let seconds = std::str::from_utf8(timeout).ok().and_then(|it| it.parse::<f64>().ok());
        let seconds = seconds.filter(|it| !it.is_nan()).ok_or(errors::TIMEOUT_NOT_A_FLOAT)?;
        let until_ms = match (seconds * 1_000.0).ceil() as i64 {
            ..0 => return Err(errors::NEGATIVE_TIMEOUT),
            0 => None,
            timeout_ms => Some(now_ms.checked_add(timeout_ms).ok_or(errors::TIMEOUT_OUT_OF_RANGE)?),
        };
        let end = if name.eq_ignore_ascii_case(b"BLPOP") { End::Left } else { End::Right };
        Ok(Pop { database, keys: keys.iter().map(|key| key.to_vec()).collect(), end, until_ms })
    }

    /// Takes an element from the first of its keys that holds a list.
    fn take(&self, keys: &mut Keyspace) -> Option<Reply> {
        self.keys.iter().find_map(|key| {
            let element = keys.pop(self.database, key, self.end)?;
            Some(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Bulk(element)]))
        })
    }

    fn first_existing_key(&self, keys: &Keyspace) -> Option<&[u8]> {
        self.keys.iter().map(Vec::as_slice).find(|key| keys.contains(self.database, key))
    }
}

/// A `BLPOP` or `BRPOP` that need not block, or may not: in a transaction or a script.
pub(super) fn pop(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let pop = Pop::parse(connection.database, arguments, server.now_ms())?;
    if let Some(key) = pop.first_existing_key(&server.keys) {
        server.keys.list(pop.database, key)?;
    }
    Ok(pop.take(&mut server.keys).unwrap_or(Reply::Nil))
}

impl Server {
    /// Blocks a connection in `BLPOP` or `BRPOP`. Returns `false` if that is answered at once.
    pub(super) fn block_in_pop(&mut self, connection: &Connection, arguments: &[&[u8]]) -> bool {
        match Pop::parse(connection.database, arguments, self.now_ms()) {
            Ok(pop) if pop.first_existing_key(&self.keys).is_none() => {
                self.blocked.waiting.push((connection.id, pop));
                true
            }
            Ok(_) | Err(_) => false,
        }
    }

    /// Answers the blocked connections that get an element or whose timeout is over.
    pub(super) fn answer_blocked(&mut self) {
        let mut index = 0;
        while let Some(&(id, ref pop)) = self.blocked.waiting.get(index) {
            let is_over = pop.until_ms.is_some_and(|until_ms| until_ms < self.now_ms());
            let reply = if is_over { Some(Reply::Nil) } else { pop.take(&mut self.keys) };
            let Some(reply) = reply else {
                index += 1;
                continue;
            };
            self.blocked.waiting.remove(index);
            self.blocked.answered.push_back(id);
            self.reply_to_blocked(id, &reply);
            self.note_changes(Some(id));
        }
    }

    /// Runs the requests that connections sent while they were blocked.
    pub(super) fn resume_answered(&mut self) {
        while let Some(id) = self.blocked.answered.pop_front() {
            self.serve(id, &[]);
        }
    }

    /// Closes the blocked connections, as a server does when it becomes a replica.
    pub(super) fn close_blocked(&mut self) {
        for (id, _) in std::mem::take(&mut self.blocked.waiting) {
            self.reply_to_blocked(id, &Reply::Error(errors::UNBLOCKED));
            self.close(id);
        }
    }

    fn reply_to_blocked(&mut self, id: ConnectionId, reply: &Reply) {
        if let Some(connection) = self.connections.get_mut(&id) {
            reply.write(&mut connection.outbox, connection.protocol, Shape::Array);
            connection.offset = self.keys.offset;
            self.ready.insert(id);
        }
    }
}

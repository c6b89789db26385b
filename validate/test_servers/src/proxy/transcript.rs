//! Turns the requests and replies of one connection into the commands that the server has run.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use leasehold_history::Reply;
use redis::Value;

use super::queue::{Command, Exchange, Queue};
use super::resp;
use crate::now;

/// Follows the database and the transaction of a connection, and hands its commands to a queue.
#[derive(Debug)]
pub(super) struct Transcript {
    queue: Arc<Queue>,
    client: SocketAddr,
    database: u32,
    /// `MULTI`, and the commands that the server has queued since.
    transaction: Option<Vec<Sent>>,
    /// It is no longer known what the server does with a request, so each is a gap.
    is_lost: bool,
}

/// A request on its way to the server.
#[derive(Debug)]
pub(super) struct Sent {
    role: Role,
    /// `None` if the queue has no room for it.
    command: Option<Command>,
    at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Select(u32),
    Multi,
    Exec,
    Discard,
    Reset,
    /// It may have a password, and is never recorded.
    Login,
    Other,
}

impl Role {
    fn of(words: &[Vec<u8>]) -> Role {
        let is = |name: &[u8]| words.first().is_some_and(|word| word.eq_ignore_ascii_case(name));
        let named = [
            (&b"MULTI"[..], Role::Multi),
            (b"EXEC", Role::Exec),
            (b"DISCARD", Role::Discard),
            (b"RESET", Role::Reset),
            (b"AUTH", Role::Login),
            (b"HELLO", Role::Login),
        ];
        if is(b"SELECT") {
            let number = words.get(1).and_then(|word| str::from_utf8(word).ok()?.parse().ok());
            return number.map_or(Role::Other, Role::Select);
        }
        named.into_iter().find(|(name, _)| is(name)).map_or(Role::Other, |(_, role)| role)
    }
}

impl Transcript {
    pub(super) fn new(queue: Arc<Queue>, client: SocketAddr) -> Transcript {
        Transcript { queue, client, database: 0, transaction: None, is_lost: false }
    }

    /// The request is written to the server now. Pass the result back when its fate is known.
    pub(super) fn sent(&mut self, request: Value) -> Sent {
        let items = if let Value::Array(items) = request { items } else { Vec::new() };
        let text = |item| if let Value::BulkString(text) = item { text } else { Vec::new() };
        let words: Vec<Vec<u8>> = items.into_iter().map(text).collect();
        let role = Role::of(&words);
        let command = if role == Role::Login { None } else { self.queue.reserve(words) };
        Sent { role, command, at: now() }
    }

    /// The server has run commands that cannot be told, and so it will from now on.
    pub(super) fn lose_track(&mut self) {
        self.is_lost = true;
        self.queue.unreadable();
    }

    /// The reply to a request has come `at` this time.
    pub(super) fn answered(&mut self, sent: Sent, reply: &Value, at: Instant) {
        if self.is_lost {
            return self.lose_track();
        }
        let error = if let Value::ServerError(error) = reply { Some(error.code()) } else { None };
        let is_queued = matches!(reply, Value::SimpleString(status) if status == "QUEUED");
        match (sent.role, &mut self.transaction) {
            (_, Some(transaction)) if is_queued => return transaction.push(sent),
            (Role::Multi, None) if error.is_none() => {
                self.transaction = Some(vec![sent]);
                return;
            }
            (Role::Exec, Some(_)) => match reply.as_sequence() {
                Some(replies) if *reply != Value::Nil => self.execute(replies, sent.at, at),
                Some(_) | None => self.abort(sent.at, at),
            },
            (Role::Discard | Role::Reset, Some(_)) if error.is_none() => self.abort(sent.at, at),
            _ => {}
        }
        let since = sent.at;
        self.ran(sent, reply, since, at);
    }

    /// The server sends no reply to a request, because of `CLIENT REPLY`. It has had its turn `at`
    /// this time.
    pub(super) fn unanswered(&mut self, sent: Sent, at: Instant) {
        if self.is_lost || self.transaction.is_some() || sent.role != Role::Other {
            return self.lose_track();
        }
        let since = sent.at;
        self.record(sent, None, since, at);
    }

    /// The connection has ended before the replies to these requests, which may have run.
    pub(super) fn end(&mut self, requests: impl Iterator<Item = Sent>) {
        let at = now();
        for sent in requests {
            let since = sent.at;
            match (sent.role, &mut self.transaction) {
                _ if self.is_lost => self.lose_track(),
                // The database of the later ones is not known.
                (Role::Select(_) | Role::Reset, _) => self.is_lost = true,
                (Role::Multi, None) => self.transaction = Some(vec![sent]),
                (Role::Discard, Some(_)) => self.abort(since, at),
                (Role::Exec, Some(_)) => {
                    for queued in self.transaction.take().into_iter().flatten().chain([sent]) {
                        self.is_lost |= matches!(queued.role, Role::Select(_));
                        self.record(queued, None, since, at);
                    }
                }
                (_, Some(transaction)) => transaction.push(sent),
                (_, None) => self.record(sent, None, since, at),
            }
        }
        if !self.is_lost {
            self.abort(at, at);
        } else if self.transaction.is_some() {
            self.lose_track();
        }
    }

    /// `EXEC` has run the transaction between `since` and `at`.
    fn execute(&mut self, replies: &[Value], since: Instant, at: Instant) {
        let transaction = self.transaction.take().unwrap_or_default();
        if transaction.len() != 1 + replies.len() {
            return self.lose_track();
        }
        for (sent, reply) in transaction.into_iter().zip([&Value::Okay].into_iter().chain(replies))
        {
            self.ran(sent, reply, since, at);
        }
    }

    fn abort(&mut self, since: Instant, at: Instant) {
        for sent in self.transaction.take().into_iter().flatten() {
            let reply =
                if sent.role == Role::Multi { Reply::One } else { Reply::error(b"EXECABORT") };
            self.record(sent, Some(reply), since, at);
        }
    }

    fn ran(&mut self, sent: Sent, reply: &Value, since: Instant, at: Instant) {
        let role = sent.role;
        self.record(sent, Some(resp::reply(reply)), since, at);
        if !matches!(reply, Value::ServerError(_)) {
            if let Role::Select(database) = role {
                self.database = database;
            } else if role == Role::Reset {
                self.database = 0;
            }
        }
    }

    fn record(&self, sent: Sent, reply: Option<Reply>, since: Instant, at: Instant) {
        let Transcript { client, database, .. } = *self;
        match sent.command {
            _ if self.is_lost => self.queue.unreadable(),
            _ if sent.role == Role::Login => {}
            Some(command) => {
                self.queue.push(Exchange { command, reply, client, database, since, at })
            }
            None => self.queue.dropped(),
        }
    }
}

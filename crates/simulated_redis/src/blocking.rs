//! The connections that wait in a command such as `BLPOP`, `BZPOPMIN` or `XREAD`.

use std::collections::VecDeque;
use std::time::Duration;

use super::call::Call;
use super::connection::{Connection, ConnectionId};
use super::pops::Pop;
use super::reply::{Reply, Shape};
use super::streams::reads::Read;
use super::{Server, errors};

/// The connections that wait for an element of a list, a sorted set or a stream.
#[derive(Debug, Default)]
pub(super) struct Blocked {
    /// The one that has waited longest comes first.
    waiting: Vec<Waiter>,
    /// These have their reply, but their next requests have not run yet.
    answered: VecDeque<ConnectionId>,
}

impl Blocked {
    pub(super) fn contains(&self, id: ConnectionId) -> bool {
        self.waiting.iter().any(|waiter| waiter.id == id)
    }

    pub(super) fn remove(&mut self, id: ConnectionId) {
        self.waiting.retain(|waiter| waiter.id != id);
    }
}

#[derive(Debug)]
struct Waiter {
    id: ConnectionId,
    database: u8,
    /// The last millisecond in which it waits, on the wall clock of the server.
    until_ms: Option<i64>,
    request: Request,
}

#[derive(Debug)]
enum Request {
    Pop(Pop),
    Read(Read),
}

impl Server {
    /// Blocks a connection in a [`Pop`]. Returns `false` if that is answered at once.
    pub(super) fn block_in_pop(&mut self, connection: &Connection, arguments: &[&[u8]]) -> bool {
        let (id, database) = (connection.id, connection.database);
        match Pop::parse(arguments, self.now_ms()) {
            Ok(pop) if !pop.keys.iter().any(|key| self.keys.contains(database, key)) => {
                let (until_ms, request) = (pop.until_ms, Request::Pop(pop));
                self.blocked.waiting.push(Waiter { id, database, until_ms, request });
                true
            }
            Ok(_) | Err(_) => false,
        }
    }

    /// Blocks a connection in a [`Read`]. Returns `false` if that is answered at once.
    pub(super) fn block_in_read(&mut self, connection: &Connection, arguments: &[&[u8]]) -> bool {
        let (id, database) = (connection.id, connection.database);
        let Some(read) = Read::blocked(&mut Call::new(self, database), arguments) else {
            return false;
        };
        let (until_ms, request) = (read.until_ms, Request::Read(read));
        self.blocked.waiting.push(Waiter { id, database, until_ms, request });
        true
    }

    /// When the next timeout of a blocked connection is over, as time since the simulation began.
    /// The connection gets its reply at the next [`advance`](Self::advance) from then on.
    #[doc(hidden)]
    pub fn next_timeout(&self) -> Option<Duration> {
        let last_ms = self.blocked.waiting.iter().filter_map(|waiter| waiter.until_ms).min()?;
        self.clock.time_of(last_ms.saturating_add(1).saturating_mul(1_000))
    }

    /// Answers the blocked connections that get an element or whose timeout is over.
    pub(super) fn answer_blocked(&mut self) {
        let mut waiting = std::mem::take(&mut self.blocked.waiting);
        // Each search begins with the first waiter, for whom a BLMOVE may have brought an element.
        while let Some((index, (reply, shape))) = waiting
            .iter_mut()
            .enumerate()
            .find_map(|(index, it)| Some((index, self.serve_waiter(it)?)))
        {
            let id = waiting.remove(index).id;
            self.blocked.answered.push_back(id);
            self.reply_to_blocked(id, &reply, shape);
            self.note_changes(Some(id));
        }
        self.blocked.waiting = waiting;
    }

    /// Returns the reply to a blocked connection; `None` if it goes on waiting.
    fn serve_waiter(&mut self, waiter: &mut Waiter) -> Option<(Reply, Shape)> {
        if waiter.until_ms.is_some_and(|until_ms| until_ms < self.now_ms()) {
            return Some((Reply::Nil, Shape::Array));
        }
        let mut call = Call::new(self, waiter.database);
        let reply = match &mut waiter.request {
            Request::Pop(pop) => {
                let key = pop.keys.iter().find(|key| pop.is_ready(&call, key) == Ok(true))?;
                pop.take(&mut call, key).unwrap_or_else(Reply::Error)
            }
            Request::Read(read) => read.resume(&mut call)?,
        };
        Some((reply, call.shape))
    }

    /// Runs the requests that connections sent while they were blocked.
    pub(super) fn resume_answered(&mut self) {
        while let Some(id) = self.blocked.answered.pop_front() {
            self.serve(id, &[]);
        }
    }

    /// Closes the blocked connections, as a server does when it becomes a replica.
    pub(super) fn close_blocked(&mut self) {
        for Waiter { id, .. } in std::mem::take(&mut self.blocked.waiting) {
            self.reply_to_blocked(id, &Reply::Error(errors::UNBLOCKED), Shape::Plain);
            self.close(id);
        }
    }

    fn reply_to_blocked(&mut self, id: ConnectionId, reply: &Reply, shape: Shape) {
        if let Some(connection) = self.connections.get_mut(&id) {
            reply.write(&mut connection.outbox, connection.protocol, shape);
            connection.offset = self.keys.offset;
            self.ready.insert(id);
        }
    }
}

//! A server's part in replication: its role, copies of its keys, and `WAIT`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::arguments::integer;
use super::connection::Connection;
use super::keyspace::{DATABASES, Value};
use super::reply::write_number;
use super::{ConnectionId, Server};

#[derive(Debug, Default)]
pub(super) struct Replication {
    /// Whether a network carries its replication. Otherwise nobody would end a `WAIT`.
    is_enabled: bool,
    pub(super) is_replica: bool,
    pub(super) promotions: u32,
    /// The offset that each connected replica has acknowledged.
    pub(super) acknowledged: BTreeMap<usize, u64>,
}

/// A `WAIT` that blocks its connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    replicas: i64,
    /// On the wall clock of the server.
    until_us: Option<i64>,
}

/// All keys of a primary. As in Redis 7, expiry times are times of day.
pub struct Snapshot {
    pub offset: u64,
    keys: Vec<(u8, Vec<u8>, Value, Option<i64>)>,
}

impl Replication {
    /// How many replicas have the last write of a connection.
    pub(super) fn confirmed(&self, connection: &Connection) -> i64 {
        self.acknowledged.values().filter(|offset| **offset >= connection.offset).count() as i64
    }
}

impl Server {
    /// The replication offset: a number that grows with every change of a key.
    pub fn offset(&self) -> u64 {
        self.keys.offset
    }

    #[doc(hidden)]
    pub fn snapshot(&self) -> Snapshot {
        let keys = (0..DATABASES).flat_map(|database| {
            let keys = self.keys.iter(database);
            keys.map(move |(name, value, expiry)| (database, name.to_vec(), value.clone(), expiry))
        });
        Snapshot { offset: self.offset(), keys: keys.collect() }
    }

    #[doc(hidden)]
    pub fn load(&mut self, snapshot: Snapshot) {
        (0..DATABASES).for_each(|database| self.keys.clear(database));
        for (database, name, value, expires_ms) in snapshot.keys {
            self.keys.set(database, &name, value, expires_ms);
        }
    }

    #[doc(hidden)]
    pub fn become_primary(&mut self) {
        let was_replica = std::mem::take(&mut self.replication.is_replica);
        self.replication.promotions += u32::from(was_replica);
        self.replication.is_enabled = true;
    }

    /// Like Redis, it closes the connections that are blocked.
    #[doc(hidden)]
    pub fn become_replica(&mut self) {
        self.replication.is_replica = true;
        self.close_blocked();
        let blocked = self.connections.values_mut().filter_map(|it| it.wait.take().map(|_| it.id));
        for id in Vec::from_iter(blocked) {
            self.close(id);
        }
    }

    /// `None` if the replica is disconnected.
    #[doc(hidden)]
    pub fn set_acknowledged(&mut self, replica: usize, offset: Option<u64>) {
        match offset {
            Some(offset) => self.replication.acknowledged.insert(replica, offset),
            None => self.replication.acknowledged.remove(&replica),
        };
    }

    /// What a `WAIT` must wait for; `None` if it is answered at once.
    pub(super) fn blocking_wait(
        &self,
        connection: &Connection,
        arguments: &[&[u8]],
    ) -> Option<Wait> {
        let replicas = integer(arguments[1]).ok()?;
        let timeout_ms = integer(arguments[2]).ok().filter(|timeout| *timeout >= 0)?;
        let until_us = self.wall_us.saturating_add(timeout_ms.saturating_mul(1_000));
        let blocks = self.replication.is_enabled
            && !self.is_replica()
            && self.replication.confirmed(connection) < replicas;
        blocks.then_some(Wait { replicas, until_us: (timeout_ms > 0).then_some(until_us) })
    }

    /// When the `WAIT` of a connection times out.
    #[doc(hidden)]
    pub fn wait_deadline(&self, id: ConnectionId) -> Option<Duration> {
        self.clock.time_of(self.connections.get(&id)?.wait?.until_us?)
    }

    /// Answers one `WAIT` that is over. The next [`receive`](Self::receive) on its connection runs
    /// the commands behind it.
    #[doc(hidden)]
    pub fn finish_wait(&mut self, now: Duration) -> Option<ConnectionId> {
        let now_us = self.clock.now_us(now);
        self.connections.values_mut().filter(|it| it.is_open).find_map(|connection| {
            let confirmed = self.replication.confirmed(connection);
            connection.wait.take_if(|wait| {
                confirmed >= wait.replicas || wait.until_us.is_some_and(|until| until <= now_us)
            })?;
            write_number(&mut connection.outbox, b':', confirmed);
            Some(connection.id)
        })
    }
}

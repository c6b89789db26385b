//! Carries the keys of primaries to their replicas, and acknowledgements back.

use std::time::Duration;

use super::{Event, Reach, State};
use crate::testing::server::Snapshot;

/// How a replica follows its primary.
pub(super) struct Replica {
    primary: usize,
    /// Identifies the present connection between them. Messages on earlier ones are lost.
    connection: u64,
    /// The last offset that was sent on it.
    sent: Option<u64>,
    /// When that arrives: no write overtakes another.
    last_arrival: Duration,
    applied: Option<u64>,
}

pub(super) enum ReplicationEvent {
    Keys { connection: u64, snapshot: Snapshot },
    Acknowledgement { connection: u64, replica: usize, offset: u64 },
    WaitTimeout,
    PopTimeout,
}

impl State {
    pub(in crate::testing) fn is_replica(&self, node: usize) -> bool {
        self.replicas.contains_key(&node)
    }

    pub(in crate::testing) fn replicated_offset(&self, replica: usize) -> Option<u64> {
        self.replicas.get(&replica)?.applied
    }

    pub(in crate::testing) fn follow(&mut self, node: usize, primary: usize, now: Duration) {
        self.promote(primary);
        self.unfollow(node);
        self.server(node).become_replica();
        self.flush(node, now);
        self.connect_replica(node, primary, None, now);
    }

    /// Returns its former primary.
    pub(in crate::testing) fn promote(&mut self, node: usize) -> Option<usize> {
        self.server(node).become_primary();
        self.unfollow(node).map(|replica| replica.primary)
    }

    fn unfollow(&mut self, node: usize) -> Option<Replica> {
        let replica = self.replicas.remove(&node)?;
        self.server(replica.primary).set_acknowledged(node, None);
        Some(replica)
    }

    fn connect_replica(
        &mut self,
        node: usize,
        primary: usize,
        applied: Option<u64>,
        now: Duration,
    ) {
        self.last_event += 1;
        let connection = self.last_event;
        let replica = Replica { primary, connection, sent: None, last_arrival: now, applied };
        self.replicas.insert(node, replica);
        self.replicate(now);
    }

    /// Breaks the replication from and to a node. It starts again when both sides run.
    pub(in crate::testing) fn reset_replication(&mut self, node: usize, now: Duration) {
        let affected = self.replicas.iter().filter(|(at, it)| **at == node || it.primary == node);
        for replica in Vec::from_iter(affected.map(|(replica, _)| *replica)) {
            if let Some(Replica { primary, applied, .. }) = self.unfollow(replica) {
                self.connect_replica(replica, primary, applied, now);
            }
        }
    }

    pub(in crate::testing) fn catch_up(&mut self, node: usize, now: Duration) {
        let Some(Replica { primary, .. }) = self.unfollow(node) else { return };
        let snapshot = self.server(primary).snapshot();
        self.connect_replica(node, primary, Some(snapshot.offset), now);
        self.server(node).load(snapshot);
    }

    /// Sends the keys of each primary that has changed.
    pub(in crate::testing) fn replicate(&mut self, now: Duration) {
        let mut messages = Vec::new();
        for (&node, replica) in &mut self.replicas {
            let primary = &self.servers[self.nodes[replica.primary].server];
            let runs = |node: usize| self.nodes[node].reach != Reach::Stopped;
            if replica.sent != Some(primary.offset()) && runs(node) && runs(replica.primary) {
                replica.sent = Some(primary.offset());
                replica.last_arrival = replica.last_arrival.max(now + self.nodes[node].lag);
                let connection = replica.connection;
                let event = ReplicationEvent::Keys { connection, snapshot: primary.snapshot() };
                messages.push((replica.last_arrival, Event::Replication { node, event }));
            }
        }
        messages.into_iter().for_each(|(at, event)| self.schedule(at, event));
    }

    pub(super) fn deliver_replication(
        &mut self,
        node: usize,
        event: ReplicationEvent,
        at: Duration,
    ) {
        match event {
            ReplicationEvent::Keys { connection, snapshot } => {
                let replica = self.replicas.get_mut(&node);
                let Some(replica) = replica.filter(|it| it.connection == connection) else {
                    return;
                };
                let offset = snapshot.offset;
                let primary = replica.primary;
                replica.applied = Some(offset);
                self.server(node).load(snapshot);
                let event = ReplicationEvent::Acknowledgement { connection, replica: node, offset };
                self.schedule(at, Event::Replication { node: primary, event });
            }
            ReplicationEvent::Acknowledgement { connection, replica, offset } => {
                if self.replicas.get(&replica).is_some_and(|it| it.connection == connection) {
                    self.server(node).set_acknowledged(replica, Some(offset));
                    self.finish_waits(node, at);
                }
            }
            ReplicationEvent::WaitTimeout => self.finish_waits(node, at),
            ReplicationEvent::PopTimeout => self.finish_pops(node, at),
        }
    }

    /// Before a server runs anything, it answers the blocking pops whose timeout is over.
    fn finish_pops(&mut self, node: usize, at: Duration) {
        self.nodes[node].pop_timeout = None;
        let server = self.nodes[node].server;
        if let Some((_, &link)) = self.by_connection.iter().find(|((own, _), _)| *own == server) {
            self.run_requests(link, &[], at);
        }
    }

    fn finish_waits(&mut self, node: usize, at: Duration) {
        let server = self.nodes[node].server;
        while let Some(connection) = self.servers[server].finish_wait(at) {
            if let Some(&link) = self.by_connection.get(&(server, connection)) {
                self.run_requests(link, &[], at);
            }
        }
    }
}

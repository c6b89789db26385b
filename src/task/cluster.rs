//! Redis Cluster: each lock is stored by the shard that owns the hash slot of its key.
//!
//! The client is connected to the primaries of all shards. [`Placement`] decides which of them a lease
//! uses; this module passes it the redirections and the topology.

use std::sync::Arc;

use redis::Value;

use crate::connect_error::NodeError;
use crate::key::Key;
use crate::net::connection::Redirection;
use crate::net::node::Node;
use crate::net::resp;
use crate::net::topology::Topology;
use crate::protocol::placement::{OwnerReply, Placement};
use crate::protocol::{Answer, Command, Input, Micros};
use crate::task::Task;
use crate::task::lease_table::LeaseId;

/// Why a lock from an importing shard does not count, if the owner has replied without an error.
const OWNER_SERVES_KEY: &str = "the owner of the hash slot serves the key again";

pub(crate) struct Cluster {
    topology: Arc<Topology>,
    /// The version of the topology that the leases follow.
    version: u64,
    /// Leases that must go to another shard, although their slot has not moved: after `ASK`, and back.
    redirected: Vec<LeaseId>,
    /// When the primaries were last asked about each other.
    pub(super) witnesses_asked_at: Micros,
    /// Creates the node of a shard.
    new_node: Box<dyn Fn(usize) -> Node + Send>,
}

impl Cluster {
    pub(crate) fn new(
        topology: Arc<Topology>,
        new_node: impl Fn(usize) -> Node + Send + 'static,
    ) -> Cluster {
        let (version, redirected) = (0, Vec::new());
        Cluster {
            topology,
            version,
            redirected,
            witnesses_asked_at: Micros(i64::MIN),
            new_node: Box::new(new_node),
        }
    }

    /// Whether the client expects this shard to own slots.
    pub(super) fn has_slots(&self, shard: usize) -> bool {
        self.topology.has_slots(shard)
    }

    /// Handles the reply of a shard to `CLUSTER SLOTS`.
    pub(super) fn slots_announced(&self, shard: usize, reply: &Value) {
        if let Some(server) = self.topology.primary(shard) {
            self.topology.update(reply, &server);
        }
    }

    /// The shard that owns a key, if any does.
    fn owner(&self, key: &Key) -> Option<usize> {
        self.topology.owner(key.slot()?)
    }
}

impl Task {
    /// The position of the first node that locks `key`; in a cluster, of the only one. If no shard owns the
    /// key, another one answers with an error that says so.
    pub(crate) fn first_node(&self, key: &Key) -> usize {
        let Some(cluster) = &self.cluster else { return 0 };
        let any = || self.nodes.iter().position(|node| node.connection.is_needed);
        cluster.owner(key).or_else(any).unwrap_or(0)
    }

    /// The number in the protocol of the node at this position.
    pub(crate) fn node_number(&self, at: usize) -> u8 {
        if self.cluster.is_some() { 0 } else { at as u8 }
    }

    /// The leases that use the node at this position.
    pub(crate) fn leases_at(&self, at: usize) -> Vec<LeaseId> {
        if self.cluster.is_some() { self.leases.ids_at(at) } else { self.leases.ids() }
    }

    /// The owner of a slot has answered `ASK` to a lease. Returns whether the lease goes to that shard.
    pub(crate) fn redirect(&mut self, id: LeaseId, shard: usize) -> bool {
        let Some(cluster) = &mut self.cluster else { return false };
        cluster.redirected.push(id);
        self.leases.redirect(id, shard)
    }

    /// Changes the placement of a lease. `None` if the lease has ended, or if there is no cluster.
    fn place<T>(&mut self, id: LeaseId, change: impl FnOnce(&mut Placement) -> T) -> Option<T> {
        let cluster = self.cluster.as_mut()?;
        let placement = self.leases.placement_mut(id)?;
        let result = change(placement);
        if placement.has_destination() {
            cluster.redirected.push(id);
        }
        Some(result)
    }

    /// Returns the answer for the lease, unless the owner of its slot must be asked first.
    pub(crate) fn shard_answered(
        &mut self,
        id: LeaseId,
        command: Command,
        answer: Answer,
    ) -> Option<Answer> {
        let owner = match self.place(id, |it| it.answered(command, answer))? {
            Ok(answer) => return Some(answer),
            Err(owner) => owner,
        };
        self.reporter.recorder.confirming(id);
        let owner = self.nodes.get_mut(owner).filter(|owner| owner.connection.is_up());
        // One key is enough: a shard sets several only once it owns their slot.
        match (owner, self.leases.key(id).and_then(|key| key.names().next())) {
            (Some(owner), Some(name)) => owner.confirm_import(id, name),
            _ => self.import_confirmed(id, OwnerReply::Unknown),
        }
        None
    }

    pub(crate) fn import_confirmed(&mut self, id: LeaseId, reply: OwnerReply) {
        if let Some(answer) = self.place(id, |it| it.confirmed(reply)).flatten() {
            self.step(id, Input::Answer { node: 0, command: Command::Set, answer });
        }
    }

    /// Handles the reply to [`Node::confirm_import`] after a `SET`, or to [`Node::check_import`].
    pub(crate) fn owner_replied(
        &mut self,
        at: usize,
        id: LeaseId,
        command: Command,
        reply: &Value,
    ) {
        let redirection = self.nodes[at].connection.handle_redirection(reply);
        let is_error = matches!(reply, Value::ServerError(_));
        let server = match redirection {
            Some(Redirection::Ask(shard)) => Some(shard),
            Some(Redirection::Reconnect) => None,
            None if resp::is_moved(reply) => self.owner_of(id),
            None => (!is_error).then_some(at),
        };
        let owner_reply = server.map_or(OwnerReply::Unknown, OwnerReply::ServedBy);
        if command == Command::Set {
            if let Some(importer) = self.leases.first_node(id).filter(|it| Some(*it) != server) {
                let reason = if is_error { resp::text(reply) } else { OWNER_SERVES_KEY.to_owned() };
                self.nodes[importer].record_refusal(reason, self.now);
            }
            self.import_confirmed(id, owner_reply);
        } else {
            self.place(id, |it| it.extend_checked(owner_reply));
        }
        if redirection == Some(Redirection::Reconnect) {
            self.node_down(at, NodeError::Replica, true);
        }
    }

    fn owner_of(&self, id: LeaseId) -> Option<usize> {
        self.cluster.as_ref()?.owner(self.leases.key(id)?)
    }

    /// If the topology has changed, connects to new shards and not to those that have left, and moves leases
    /// to the shards that own their keys now. After `ASK`, moves a lease to the importing shard, and back.
    pub(crate) fn follow_slots(&mut self) {
        let Some(cluster) = &mut self.cluster else { return };
        let version = cluster.topology.version();
        let has_changed = std::mem::replace(&mut cluster.version, version) != version;
        let mut candidates = std::mem::take(&mut cluster.redirected);
        if has_changed {
            let shards = self.nodes.len()..cluster.topology.shards();
            self.nodes.extend(shards.map(&cluster.new_node));
            for (shard, node) in self.nodes.iter_mut().enumerate() {
                node.connection.is_needed = cluster.topology.has_slots(shard);
            }
            candidates = self.leases.ids();
        }
        let mut moved = Vec::new();
        for id in candidates {
            let owner = self.owner_of(id).filter(|_| has_changed);
            let Some(placement) = self.leases.placement_mut(id) else { continue };
            let before = *placement;
            if let Some(owner) = owner {
                placement.owner_is(owner);
            }
            if let Some(inputs) = placement.relocate() {
                // The shard may have no slots yet.
                self.nodes[placement.shard()].connection.is_needed = true;
                moved.push((id, inputs));
            }
            if *placement != before {
                self.reporter.recorder.placed(id, placement);
            }
        }
        if moved.is_empty() {
            return;
        }
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.forget_leases(|id| self.leases.first_node(id) == Some(at));
        }
        for (id, inputs) in moved {
            inputs.into_iter().for_each(|input| self.step(id, input));
        }
    }
}

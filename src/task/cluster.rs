//! Redis Cluster: each lock is stored by the shard that owns the hash slot of its key.
//!
//! To the protocol, a cluster is one node. The client is connected to the primaries of all shards, and all
//! commands of a lock go to one of them. If the slot moves to another shard, its locks move with it. To
//! them, that is like a failover: another process answers from now on, and it has their keys.
//!
//! While the slot is moving, its owner answers `ASK` for each key that it does not have: the key is at the
//! importing shard, or may only be created there. The lease that got this answer goes there, and all
//! others stay with the owner. When the topology changes or the owner does not answer `ASK` any more, it
//! goes back.
//!
//! A `SET` at the importing shard counts only if the owner still redirects there afterwards. While
//! the `SET` was on its way, the owner may have cancelled the move and granted the lock itself.

use std::sync::Arc;

use crate::key::Key;
use crate::net::node::Node;
use crate::net::topology::Topology;
use crate::protocol::Input;
use crate::task::Task;
use crate::task::lease_table::LeaseId;

pub(crate) struct Cluster {
    topology: Arc<Topology>,
    /// The version of the topology that the leases follow.
    version: u64,
    /// Leases that must go to another shard, although their slot has not moved: after `ASK`, and back.
    redirected: Vec<(LeaseId, usize)>,
    /// Creates the node of a shard.
    new_node: Box<dyn Fn(usize) -> Node + Send>,
}

impl Cluster {
    pub(crate) fn new(
        topology: Arc<Topology>,
        new_node: impl Fn(usize) -> Node + Send + 'static,
    ) -> Cluster {
        let (version, redirected) = (0, Vec::new());
        Cluster { topology, version, redirected, new_node: Box::new(new_node) }
    }

    /// The shard that owns a key, if any does.
    fn owner(&self, key: &Key) -> Option<usize> {
        self.topology.owner(key.slot()?)
    }

    /// The owner of a key if that is not `shard`, which then only imports the slot.
    pub(crate) fn owner_elsewhere(&self, key: &Key, shard: usize) -> Option<usize> {
        self.owner(key).filter(|&owner| owner != shard)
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
        let can_follow = self.leases.redirect(id, shard);
        if can_follow {
            cluster.redirected.push((id, shard));
        }
        can_follow
    }

    /// Moves a lease to another shard. Returns false if it is there, or has ended.
    fn move_lease(&mut self, id: LeaseId, shard: usize) -> bool {
        let Some(node) = self.nodes.get_mut(shard) else { return false };
        // The shard may have no slots yet.
        node.connection.is_needed = true;
        self.leases.move_to(id, shard)
    }

    /// The owner of the key of a lease, if the lease is at a shard that only imports the slot.
    pub(crate) fn owner_elsewhere(&self, id: LeaseId) -> Option<usize> {
        let cluster = self.cluster.as_ref()?;
        cluster.owner_elsewhere(self.leases.key(id)?, self.leases.first_node(id)?)
    }

    /// Lets a lease go back to the owner of its key, which may answer `ASK` again.
    pub(crate) fn return_to_owner(&mut self, id: LeaseId) {
        let owner = self.owner_elsewhere(id);
        if let Some(cluster) = &mut self.cluster {
            cluster.redirected.extend(owner.map(|owner| (id, owner)));
        }
    }

    /// If the topology has changed, connects to new shards and not to those that have left, and moves leases
    /// to the shards that own their keys now. After `ASK`, moves a lease to the importing shard, and back.
    pub(crate) fn follow_slots(&mut self) {
        let Some(cluster) = &mut self.cluster else { return };
        let version = cluster.topology.version();
        if cluster.version == version && cluster.redirected.is_empty() {
            return;
        }
        let mut moved = Vec::new();
        if cluster.version != version {
            cluster.version = version;
            let shards = self.nodes.len()..cluster.topology.shards();
            self.nodes.extend(shards.map(&cluster.new_node));
            for (shard, node) in self.nodes.iter_mut().enumerate() {
                node.connection.is_needed = cluster.topology.has_slots(shard);
            }
            moved = self.leases.relocate(|key| cluster.owner(key));
        }
        for (id, shard) in std::mem::take(&mut cluster.redirected) {
            if self.move_lease(id, shard) {
                moved.push(id);
            }
        }
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.forget_leases(|id| self.leases.first_node(id) == Some(at));
        }
        for id in moved {
            // An owner refuses the commands that arrive late. An importing shard runs them, but before later
            // ones on the same connection.
            self.step(id, Input::Reset { node: 0 });
            self.step(id, Input::Connected { node: 0, new_process: true });
        }
    }
}

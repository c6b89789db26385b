//! The hash slots of a simulated Redis Cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use leasehold_protocol::slots::slot;

use super::reply::Text;
use super::{Server, errors};

#[doc(hidden)]
pub fn slot_of(key: &[u8]) -> u16 {
    slot(&String::from_utf8_lossy(key))
}

/// Which node owns each hash slot, and which imports it while it is moving.
#[derive(Clone, Debug, Default)]
pub struct SlotTable {
    pub owners: Vec<usize>,
    pub importers: BTreeMap<u16, usize>,
}

/// The hash slots as one of the servers knows them.
#[derive(Clone, Debug)]
pub(super) struct Slots {
    /// The number of the node with this server.
    node: usize,
    table: SlotTable,
}

impl Slots {
    /// Why the server does not run a command with these keys. `is_asking` is whether it follows `ASKING`.
    pub(super) fn refusal(
        &self,
        keys: &[&[u8]],
        exists: impl Fn(&&[u8]) -> bool,
        is_asking: bool,
    ) -> Option<Text> {
        let slot = slot_of(keys.first()?);
        if keys.iter().any(|key| slot_of(key) != slot) {
            return Some(errors::CROSS_SLOT);
        }
        let redirect = |error, node| errors::error(format!("{error} {slot} node-{node}:6379"));
        let owner = self.table.owners[usize::from(slot)];
        let importer = self.table.importers.get(&slot).copied();
        let is_owner = owner == self.node;
        let may_import = is_asking && importer == Some(self.node);
        if !is_owner && !may_import {
            return Some(redirect("MOVED", owner));
        }
        let existing = keys.iter().copied().filter(exists).count();
        match importer {
            Some(importer) if is_owner && existing == 0 => Some(redirect("ASK", importer)),
            Some(_) if existing < keys.len() && keys.len() > 1 => Some(errors::TRY_AGAIN),
            Some(_) | None => None,
        }
    }
}

impl Server {
    /// Makes the server a part of a cluster, in which it has the number `node`. The host of node 0 is
    /// `node-0`.
    #[doc(hidden)]
    pub fn join_cluster(&mut self, node: usize, table: SlotTable) {
        let mut first = 0;
        let shards = table.owners.chunk_by(|a, b| a == b).map(|slots| {
            let last = first + slots.len() - 1;
            let shard = (first, last, format!("node-{}", slots[0]));
            first = last + 1;
            shard
        });
        self.announce_shards(shards);
        self.slots = Some(Slots { node, table });
    }

    /// Sets the replies to `CLUSTER SLOTS` and `CLUSTER NODES`: the first and last slot of each shard, and the host of
    /// its primary. This does not change which commands the server runs.
    pub fn announce_shards(&mut self, shards: impl IntoIterator<Item = (usize, usize, String)>) {
        let shards = Vec::from_iter(shards);
        self.announce_nodes(&shards);
        let shards = shards.into_iter().map(|(first, last, host)| {
            let length = host.len();
            format!(
                "*3\r\n:{first}\r\n:{last}\r\n*3\r\n${length}\r\n{host}\r\n:6379\r\n$2\r\nid\r\n"
            )
        });
        let shards = Vec::from_iter(shards);
        let reply = format!("*{}\r\n{}", shards.len(), shards.concat());
        self.answer(&["CLUSTER", "SLOTS"], Some(&reply));
    }

    /// The id of each node is its host.
    fn announce_nodes(&mut self, shards: &[(usize, usize, String)]) {
        let mut ranges = BTreeMap::from([(self.host.as_str(), Vec::new())]);
        for (first, last, host) in shards {
            ranges.entry(host).or_default().push(format!(" {first}-{last}"));
        }
        let lines = ranges.iter().map(|(host, ranges)| {
            let myself = if *host == self.host { "myself," } else { "" };
            let role = if ranges.is_empty() { "slave" } else { "master" };
            format!(
                "{host} {host}:6379@16379 {myself}{role} - 0 0 1 connected{}\n",
                ranges.concat()
            )
        });
        let text = String::from_iter(lines);
        self.answer(&["CLUSTER", "NODES"], Some(&format!("${}\r\n{text}\r\n", text.len())));
    }

    /// Empty if the server is not part of a cluster.
    #[doc(hidden)]
    pub fn slot_table(&self) -> SlotTable {
        self.slots.as_ref().map(|slots| slots.table.clone()).unwrap_or_default()
    }

    /// The nodes that own and import the hash slot of `key`; `None` outside a cluster.
    pub fn slot_nodes(&self, key: &str) -> Option<(usize, Option<usize>)> {
        let SlotTable { owners, importers } = &self.slots.as_ref()?.table;
        Some((owners[usize::from(slot(key))], importers.get(&slot(key)).copied()))
    }

    /// Takes over some keys from another server.
    #[doc(hidden)]
    pub fn take_keys(
        &mut self,
        other: &mut Server,
        now: Duration,
        is_moved: impl Fn(&[u8]) -> bool,
    ) {
        self.copy_keys(other, now, |key| is_moved(key.name));
        other.remove_keys(now, is_moved);
    }

    #[doc(hidden)]
    pub fn remove_keys(&mut self, now: Duration, is_removed: impl Fn(&[u8]) -> bool) {
        let removed = self.keys(now).filter(|key| is_removed(key.name));
        let removed: Vec<_> = removed.map(|key| (key.database, key.name.to_vec())).collect();
        for (database, name) in removed {
            self.keys.remove(database, &name);
        }
    }
}

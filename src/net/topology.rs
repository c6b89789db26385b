//! Which server of a Redis Cluster owns which hash slots.
//!
//! The servers that own slots are the primaries of the shards. A shard keeps its number when a replica
//! takes over, so the connection to it follows a failover, like that to a single server behind a
//! moving address.

use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redis::{ConnectionAddr, Value};

use crate::endpoint::{AddressMap, UNKNOWN_HOST, host_port};
use crate::protocol::slots::SLOTS;

/// Shared by the connections of a client to all shards of a cluster.
pub(crate) struct Topology {
    address_map: AddressMap,
    state: Mutex<State>,
}

struct State {
    /// The servers in the URL.
    seeds: Vec<ConnectionAddr>,
    /// The primary of each shard.
    primaries: Vec<ConnectionAddr>,
    /// The replicas of all shards. After a failover, they may be the only servers left to ask.
    replicas: Vec<ConnectionAddr>,
    /// The shard of each slot; `None` if no server owns it.
    owners: Vec<Option<usize>>,
    /// Changes whenever leases may have to go to another shard.
    version: u64,
}

impl Topology {
    pub(crate) fn new(seeds: Vec<ConnectionAddr>) -> Topology {
        let owners = vec![None; SLOTS.into()];
        let state =
            State { seeds, primaries: Vec::new(), replicas: Vec::new(), owners, version: 0 };
        Topology { address_map: AddressMap::default(), state: Mutex::new(state) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What a client knows before it connects.
    pub(crate) fn without_shards(&self, address_map: AddressMap) -> Topology {
        Topology { address_map, ..Topology::new(self.lock().seeds.clone()) }
    }

    /// The servers to ask for the topology. Those that have left the cluster may be gone, so that each would
    /// cost a time limit.
    pub(crate) fn servers(&self) -> Vec<ConnectionAddr> {
        let state = self.lock();
        let primaries = state.primaries.iter().enumerate();
        let present = primaries.filter(|&(shard, _)| state.has_slots(shard)).map(|(_, it)| it);
        present
            .chain(&state.seeds)
            .chain(&state.replicas)
            .filter(|it| is_known(it))
            .cloned()
            .collect()
    }

    /// The number of shards.
    pub(crate) fn shards(&self) -> usize {
        self.lock().primaries.len()
    }

    /// The address of a shard.
    pub(crate) fn primary(&self, shard: usize) -> Option<ConnectionAddr> {
        self.lock().primaries.get(shard).cloned()
    }

    /// Whether the shard stores keys.
    pub(crate) fn has_slots(&self, shard: usize) -> bool {
        self.lock().has_slots(shard)
    }

    /// The shard that owns `slot`, if any does.
    pub(crate) fn owner(&self, slot: u16) -> Option<usize> {
        self.lock().owners.get(usize::from(slot)).copied().flatten()
    }

    /// Changes whenever a slot may have another owner.
    pub(crate) fn version(&self) -> u64 {
        self.lock().version
    }

    /// Handles the reply of `server` to `CLUSTER SLOTS`. Returns false if it is malformed or empty.
    pub(crate) fn update(&self, reply: &Value, server: &ConnectionAddr) -> bool {
        let Value::Array(ranges) = reply else { return false };
        let mut owners = Vec::new();
        let mut replicas = Vec::new();
        for range in ranges {
            let Some((slots, [primary, others @ ..])) = parse_range(range) else { return false };
            let Some(primary) = self.parse_server(primary, server) else { return false };
            owners.push((slots, primary));
            for replica in others.iter().filter_map(|it| self.parse_server(it, server)) {
                if !replicas.contains(&replica) {
                    replicas.push(replica);
                }
            }
        }
        // A server that has left the cluster, or that has lost its configuration, reports no slots.
        if owners.is_empty() {
            return false;
        }
        let mut state = self.lock();
        state.replicas = replicas;
        state.update(&owners);
        true
    }

    /// Parses a server in the reply of `sender` to `CLUSTER SLOTS`. A null host is like an empty one.
    fn parse_server(&self, server: &Value, sender: &ConnectionAddr) -> Option<ConnectionAddr> {
        let [host, port, ..] = server.as_sequence()? else { return None };
        let host: Option<String> = redis::from_redis_value_ref(host).ok()?;
        Some(self.address_map.resolve(sender, &host.unwrap_or_default(), parse_number(port)?))
    }

    /// Parses the text of a `MOVED` or `ASK` error from `shard`: the slot, and where it is.
    fn parse_redirection(&self, shard: usize, error: &str) -> Option<(usize, ConnectionAddr)> {
        let (slot, address) = error.split_once(' ')?;
        let (host, port) = address.rsplit_once(':')?;
        let address = self.address_map.resolve(&self.primary(shard)?, host, port.parse().ok()?);
        Some((slot.parse().ok()?, address))
    }

    /// Handles the text of a `MOVED` error from `shard`, such as `3999 10.0.0.5:6379`. Returns whether
    /// the slot has moved to another shard. Otherwise this shard has a new primary.
    pub(crate) fn slot_moved(&self, shard: usize, error: &str) -> bool {
        let Some((slot, address)) = self.parse_redirection(shard, error) else { return false };
        let mut state = self.lock();
        let owner = state.shard_at(&address).filter(|&owner| owner != shard);
        if let (Some(_), Some(entry)) = (owner, state.owners.get_mut(slot)) {
            *entry = owner;
            // Even if the owner was known: the lease may have followed `ASK` to a shard that has given up the
            // import.
            state.version += 1;
        }
        owner.is_some()
    }

    /// Handles the text of an `ASK` error from `shard`, which is like that of `MOVED`. Returns the shard
    /// that imports the slot.
    pub(crate) fn slot_is_moving(&self, shard: usize, error: &str) -> Option<usize> {
        let (_, address) = self.parse_redirection(shard, error).filter(|(_, it)| is_known(it))?;
        let mut state = self.lock();
        if let Some(importer) = state.shard_at(&address) {
            return Some(importer).filter(|&importer| importer != shard);
        }
        // It has no slots yet.
        state.primaries.push(address);
        state.version += 1;
        Some(state.primaries.len() - 1)
    }
}

impl State {
    fn has_slots(&self, shard: usize) -> bool {
        self.owners.contains(&Some(shard))
    }

    /// The shard with this primary.
    fn shard_at(&self, address: &ConnectionAddr) -> Option<usize> {
        self.primaries.iter().position(|primary| primary == address)
    }

    fn update(&mut self, ranges: &[(RangeInclusive<u16>, ConnectionAddr)]) {
        let before = std::mem::replace(&mut self.owners, vec![None; SLOTS.into()]);
        for (slots, primary) in ranges {
            let (first, last) = (usize::from(*slots.start()), usize::from(*slots.end()));
            let owner_before = before.get(first).copied().flatten();
            let shard = self.shard_of(primary, owner_before, &before, ranges);
            if let Some(owners) = self.owners.get_mut(first..=last) {
                owners.fill(Some(shard));
            }
        }
        if self.owners != before {
            self.version += 1;
        }
    }

    /// The number of the shard with this primary. After a failover, it has the slots of a server that
    /// is no primary any more.
    fn shard_of(
        &mut self,
        primary: &ConnectionAddr,
        owner_before: Option<usize>,
        before: &[Option<usize>],
        ranges: &[(RangeInclusive<u16>, ConnectionAddr)],
    ) -> usize {
        let known = self.primaries.iter().position(|known| known == primary);
        if let Some(known) = known.filter(|&known| before.contains(&Some(known))) {
            return known;
        }
        let is_primary = |address: &ConnectionAddr| ranges.iter().any(|(_, it)| it == address);
        let replaced = owner_before.filter(|&shard| !is_primary(&self.primaries[shard]));
        match (replaced, known) {
            (Some(shard), None) => {
                self.primaries[shard].clone_from(primary);
                shard
            }
            // An `ASK` has already named the new primary.
            (Some(shard), Some(known)) => {
                self.primaries.swap(shard, known);
                // Leases that followed it would now wait for the old primary.
                self.version += 1;
                shard
            }
            (None, Some(known)) => known,
            (None, None) => {
                self.primaries.push(primary.clone());
                self.primaries.len() - 1
            }
        }
    }
}

/// Parses one element of the reply to `CLUSTER SLOTS`: first slot, last slot, primary, replicas.
fn parse_range(range: &Value) -> Option<(RangeInclusive<u16>, &[Value])> {
    let [first, last, servers @ ..] = range.as_sequence()? else { return None };
    Some((parse_number(first)?..=parse_number(last)?, servers))
}

fn parse_number(value: &Value) -> Option<u16> {
    redis::from_redis_value_ref(value).ok()
}

/// A primary with an unknown host is a shard that cannot be reached. The others can still be used.
fn is_known(address: &ConnectionAddr) -> bool {
    host_port(address).is_some_and(|(host, _)| host != UNKNOWN_HOST)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reply to `CLUSTER SLOTS`, for shards with these first slots and primaries.
    fn slots(shards: &[(i64, &str)]) -> Value {
        let ends = shards.iter().skip(1).map(|(first, _)| first - 1).chain([16_383]);
        let range = |((first, host), last): (&(i64, &str), i64)| {
            let host = Value::BulkString(host.as_bytes().to_vec());
            let primary = Value::Array(vec![host, Value::Int(7), Value::Nil]);
            Value::Array(vec![Value::Int(*first), Value::Int(last), primary])
        };
        Value::Array(shards.iter().zip(ends).map(range).collect())
    }

    fn server(host: &str) -> ConnectionAddr {
        ConnectionAddr::Tcp(host.to_owned(), 7)
    }

    fn topology() -> Topology {
        let topology = Topology::new(vec![server("seed")]);
        assert!(topology.update(&slots(&[(0, "a"), (5_000, "b"), (10_000, "")]), &server("c")));
        topology
    }

    fn owners(topology: &Topology) -> [usize; 4] {
        [0, 5_000, 9_999, 16_383].map(|slot| topology.owner(slot).unwrap())
    }

    fn hosts(topology: &Topology) -> Vec<String> {
        let primaries = &topology.lock().primaries;
        primaries.iter().map(|primary| host_port(primary).unwrap().0.to_owned()).collect()
    }

    #[test]
    fn a_shard_keeps_its_number_after_a_failover() {
        let topology = topology();
        assert_eq!(hosts(&topology), ["a", "b", "c"]);
        assert_eq!(owners(&topology), [0, 1, 1, 2]);
        assert!(topology.update(&slots(&[(0, "a"), (5_000, "b2"), (10_000, "c")]), &server("c")));
        assert_eq!(hosts(&topology), ["a", "b2", "c"]);
        assert_eq!(owners(&topology), [0, 1, 1, 2]);
    }

    #[test]
    fn a_new_shard_gets_a_new_number() {
        let topology = topology();
        let four = [(0, "a"), (5_000, "b"), (9_000, "d"), (10_000, "c")];
        assert!(topology.update(&slots(&four), &server("c")));
        assert_eq!(hosts(&topology), ["a", "b", "c", "d"]);
        assert_eq!(owners(&topology), [0, 1, 3, 2]);
        assert!(topology.update(&slots(&[(0, "d")]), &server("c")));
        assert_eq!(topology.servers(), [server("d"), server("seed")], "others may be gone");
    }

    #[test]
    fn moved_tells_a_migration_from_a_failover() {
        let topology = topology();
        assert!(topology.slot_moved(0, "0 b:7"));
        assert_eq!(owners(&topology), [1, 1, 1, 2]);
        assert!(!topology.slot_moved(1, "5000 b2:7"));
        assert!(!topology.slot_moved(1, "malformed"));
        assert_eq!(owners(&topology), [1, 1, 1, 2]);
    }

    #[test]
    fn ask_does_not_change_the_owner() {
        let topology = topology();
        assert_eq!(topology.slot_is_moving(0, "0 b:7"), Some(1));
        assert_eq!(topology.slot_is_moving(0, "0 a:7"), None);
        assert_eq!(topology.slot_is_moving(0, "0 :7"), None);
        assert_eq!(topology.slot_is_moving(0, "0 new:8"), Some(3));
        assert_eq!(topology.slot_is_moving(0, "0 new:8"), Some(3));
        assert_eq!(topology.primary(3), Some(ConnectionAddr::Tcp("new".to_owned(), 8)));
        assert_eq!(owners(&topology), [0, 1, 1, 2]);
        // After a failover, another shard hears of the new primary first.
        assert_eq!(topology.slot_is_moving(0, "0 b2:7"), Some(4));
        assert!(topology.update(&slots(&[(0, "a"), (5_000, "b2"), (10_000, "c")]), &server("c")));
        assert_eq!(owners(&topology), [0, 1, 1, 2]);
        assert_eq!(topology.primary(1), Some(server("b2")));
    }

    #[test]
    fn redirections_have_every_form_of_address() {
        for (announced, host) in [("", "a"), ("::1", "::1"), ("[::1]", "::1"), ("B.test", "b.test")]
        {
            let topology = topology();
            let error = format!("0 {announced}:8");
            assert_eq!(topology.slot_is_moving(0, &error), Some(3), "{error}");
            assert_eq!(topology.primary(3), Some(ConnectionAddr::Tcp(host.to_owned(), 8)));
            assert!(topology.slot_moved(0, &error), "{error}");
        }
        assert_eq!(topology().slot_is_moving(0, "0 ?:8"), None);
    }

    #[test]
    fn an_empty_or_malformed_reply_is_refused() {
        let topology = topology();
        assert!(!topology.update(&Value::Okay, &server("c")));
        assert!(!topology.update(&Value::Array(vec![Value::Nil]), &server("c")));
        assert!(!topology.update(&Value::Array(Vec::new()), &server("c")));
        assert_eq!(owners(&topology), [0, 1, 1, 2]);
    }
}

//! Asks a cluster again and again who owns its slots, and tells the roster what has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use leasehold::conformance::{Link, Target};
use redis::{Value, cmd, from_redis_value_ref};

use crate::control::Control;
use crate::roster::Roster;
use crate::server::{CLUSTER, describe};

const INTERVAL: Duration = Duration::from_millis(100);
const SLOTS: usize = 16_384;
const NAME: &str = "the cluster";

/// For each slot, the address of its last known owner.
type Owners = Vec<Option<Arc<str>>>;

pub(crate) struct Cluster {
    /// Whom to ask: the first, for as long as it answers. Servers differ for a moment after each change, so
    /// taking turns would make slots seem to move back and forth.
    servers: Vec<Target>,
    link: Option<Link>,
    last_reply: Value,
    primaries: Vec<Target>,
    owners: Owners,
}

/// How the owners of the slots have changed.
#[derive(Debug, Default, PartialEq, Eq)]
struct Change {
    /// The old and the new primary of a shard.
    failovers: Vec<(Arc<str>, Arc<str>)>,
    moved_slots: Vec<usize>,
}

impl Cluster {
    /// Asks the first of the `servers` that answers.
    pub(crate) fn find(servers: Vec<Target>) -> Result<Cluster, String> {
        let owners = vec![None; SLOTS];
        let mut cluster =
            Cluster { servers, link: None, last_reply: Value::Nil, primaries: Vec::new(), owners };
        let mut error = "it has no shard".to_owned();
        for _ in 0..cluster.servers.len() {
            match cluster.update() {
                Ok(_) => return Ok(cluster),
                Err(failure) => error = failure,
            }
        }
        Err(error)
    }

    /// The servers that own slots.
    pub(crate) fn primaries(&self) -> &[Target] {
        &self.primaries
    }

    /// Runs until the end of the capture.
    pub(crate) fn follow(mut self, roster: &Roster, control: &Control) {
        while !control.has_ended() {
            thread::sleep(INTERVAL);
            let change = self.update();
            roster.note_answer(NAME, change.is_ok());
            let Change { failovers, moved_slots } = change.unwrap_or_default();
            failovers.iter().for_each(|(old, new)| roster.note_failover("a shard", old, new));
            roster.note_moved_slots(moved_slots);
            roster.set_primaries(&self.primaries);
        }
    }

    fn update(&mut self) -> Result<Change, String> {
        self.ask().inspect_err(|_| self.servers.rotate_left(1))
    }

    fn ask(&mut self) -> Result<Change, String> {
        let asked = self.servers[0].clone();
        let mut link = self.link.take().map_or_else(|| asked.open(), Ok).map_err(describe)?;
        let reply = link.ask(cmd(CLUSTER).arg("SLOTS")).map_err(describe)?;
        if let Value::ServerError(error) = &reply {
            return Err(format!("CLUSTER SLOTS was refused with {}", error.code()));
        }
        let mut change = Change::default();
        if reply != self.last_reply {
            change = self.read(&reply, &asked).ok_or("CLUSTER SLOTS names no shard")?;
            self.last_reply = reply;
        }
        self.link = Some(link);
        Ok(change)
    }

    /// `None` if the reply is malformed or empty, as that of a server that has left the cluster.
    fn read(&mut self, reply: &Value, asked: &Target) -> Option<Change> {
        let target = |server: &Value| {
            let [host, port, ..] = server.as_sequence()? else { return None };
            let host: Option<String> = from_redis_value_ref(host).ok()?;
            Some(asked.announced(&host.unwrap_or_default(), from_redis_value_ref(port).ok()?))
        };
        let mut owners = self.owners.clone();
        let mut primaries = BTreeMap::new();
        let mut servers = BTreeMap::new();
        for range in reply.as_sequence().filter(|ranges| !ranges.is_empty())? {
            let [first, last, primary, replicas @ ..] = range.as_sequence()? else { return None };
            let (first, last): (usize, usize) =
                (from_redis_value_ref(first).ok()?, from_redis_value_ref(last).ok()?);
            let primary = target(primary)?;
            owners.get_mut(first..=last)?.fill(Some(primary.address().into()));
            for server in replicas.iter().filter_map(target).chain([primary.clone()]) {
                servers.insert(server.address(), server);
            }
            primaries.entry(primary.address()).or_insert((first, primary));
        }
        servers.remove(&asked.address());
        self.servers = [asked.clone()].into_iter().chain(servers.into_values()).collect();
        let mut primaries: Vec<(usize, Target)> = primaries.into_values().collect();
        primaries.sort_by_key(|(slot, _)| *slot);
        self.primaries = primaries.into_iter().map(|(_, primary)| primary).collect();
        let change = Change::between(&self.owners, &owners);
        self.owners = owners;
        Some(change)
    }
}

impl Change {
    /// It is a failover if a server without slots has got all those of another.
    fn between(before: &Owners, after: &Owners) -> Change {
        let pairs = || before.iter().zip(after).map(|(old, new)| old.as_ref().zip(new.as_ref()));
        let transfers: BTreeSet<(&Arc<str>, &Arc<str>)> = pairs().flatten().collect();
        let is_failover = |(old, new): &&(&Arc<str>, &Arc<str>)| {
            let is_other =
                |(from, to): &(&Arc<str>, &Arc<str>)| from == new || (from == old) != (to == new);
            !transfers.iter().any(is_other)
        };
        let failovers: Vec<_> = transfers.iter().filter(is_failover).copied().collect();
        let has_moved = |pair: Option<_>| {
            pair.is_some_and(|pair @ (old, new)| old != new && !failovers.contains(&pair))
        };
        Change {
            moved_slots: pairs()
                .enumerate()
                .filter(|(_, pair)| has_moved(*pair))
                .map(|(slot, _)| slot)
                .collect(),
            failovers: failovers
                .iter()
                .map(|&(old, new)| (Arc::clone(old), Arc::clone(new)))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failover_is_told_from_moved_slots() {
        // A letter for the owner of each slot.
        let owners = |text: &str| {
            text.chars().map(|owner| (owner != '-').then(|| owner.to_string().into())).collect()
        };
        for (before, after, failovers, moved_slots) in [
            ("aabb", "aabb", "", &[][..]),
            ("aa--", "aabb", "", &[]),
            ("aabb", "ccdd", "ac bd", &[]),
            ("aabb", "abbb", "", &[1]),
            ("aabb", "acbb", "", &[1]),
            ("aabb", "bbbb", "", &[0, 1]),
            ("aabb", "cdbb", "", &[0, 1]),
        ] {
            let change = Change::between(&owners(before), &owners(after));
            let pairs: Vec<_> =
                change.failovers.iter().map(|(old, new)| format!("{old}{new}")).collect();
            assert_eq!(
                (&pairs.join(" ")[..], &change.moved_slots[..]),
                (failovers, moved_slots),
                "{before} {after}"
            );
        }
    }
}

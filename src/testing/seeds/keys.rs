//! The keys that processes store with a TTL. They stand for the leases of a lock that is not Leasehold's.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use super::fault::Trigger;
use super::observer::Moment;
use super::texts::without_ids;
use crate::testing::server::{KeyChange, KeyEvent};

/// What became of the keys whose names differ only in their ids, on all servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyCount {
    pub(super) stored: u64,
    pub(super) expired: u64,
}

#[derive(Default)]
pub(super) struct Keys {
    /// When a key got a TTL, or a new one.
    pub(super) moments: Vec<Moment>,
    pub(super) counts: BTreeMap<String, KeyCount>,
    /// Gets each moment with its process. The network is locked at that time, so no fault can begin.
    pub(super) triggers: Option<UnboundedSender<(Trigger, usize)>>,
    /// By server, database and name: the process that set the TTL, and when.
    live: BTreeMap<(usize, u8, Vec<u8>), (usize, Moment)>,
    /// The last key of each process that has expired.
    expired: BTreeMap<usize, Moment>,
    /// Whether `Process::client` was called. Keys with a TTL are then no leases.
    pub(super) uses_client: bool,
    awaited: Vec<AwaitedGrant>,
    /// The keys that anybody has got as a lock.
    granted: BTreeSet<Vec<u8>>,
}

/// A fault of `process` ends when another process gets one of its locks.
struct AwaitedGrant {
    process: usize,
    /// The keys that it has held since the fault began.
    keys: BTreeSet<Vec<u8>>,
    /// The key of the request at which the fault began. If that is no lock and `keys` is empty, any lock counts.
    named: Option<Vec<u8>>,
    granted: oneshot::Sender<()>,
}

impl Keys {
    /// Notes what a request of `process`, or of the test, has done or found on a server. If a key of a
    /// process has expired, it returns that process.
    pub(super) fn note(
        &mut self,
        at_ms: u64,
        process: Option<usize>,
        server: usize,
        event: &KeyEvent,
    ) -> Option<usize> {
        if matches!(event.change, KeyChange::Stored | KeyChange::Written) {
            return None;
        }
        let place = (server, event.database, event.key.clone());
        let before = self.live.remove(&place);
        let name = || without_ids(&String::from_utf8_lossy(&event.key));
        match event.change {
            KeyChange::Ttl(ttl_ms) => {
                let (process, moment) = (process?, Moment { at_ms, ttl_ms: ttl_ms.max(1) as u64 });
                if let Some(triggers) = &self.triggers {
                    let _ = triggers.send((Trigger::Ttl(self.moments.len()), process));
                }
                self.moments.push(moment);
                self.live.insert(place, (process, moment));
                self.counts.entry(name()).or_default().stored += u64::from(before.is_none());
                if !self.uses_client && before.is_none_or(|(owner, _)| owner != process) {
                    self.note_grant(process, &event.key);
                }
                None
            }
            KeyChange::Expired(_) => {
                let (owner, moment) = before?;
                self.counts.entry(name()).or_default().expired += 1;
                self.expired.insert(owner, moment);
                Some(owner)
            }
            KeyChange::Stored | KeyChange::Written | KeyChange::Persisted | KeyChange::Deleted => {
                None
            }
        }
    }

    /// The names of the keys that stand for a lock, without ids.
    pub(super) fn leases(&self) -> BTreeSet<String> {
        self.counts.keys().filter(|_| !self.uses_client).cloned().collect()
    }

    /// Ends when another process gets a lock of `process`. `held` are those that it has from Leasehold's client.
    pub(super) fn next_grant_to_another(
        &mut self,
        process: usize,
        mut held: BTreeSet<Vec<u8>>,
        named: Option<&[u8]>,
    ) -> oneshot::Receiver<()> {
        if !self.uses_client {
            let own = self.live.iter().filter(|(_, (owner, _))| *owner == process);
            held.extend(own.map(|((.., key), _)| key.clone()));
        }
        let (granted, receiver) = oneshot::channel();
        let named = named.map(<[u8]>::to_vec);
        self.awaited.push(AwaitedGrant { process, keys: held, named, granted });
        receiver
    }

    pub(super) fn note_grant(&mut self, holder: usize, key: &[u8]) {
        if !self.granted.contains(key) {
            self.granted.insert(key.to_vec());
        }
        let is_over = |awaited: &mut AwaitedGrant| {
            if awaited.process == holder {
                awaited.keys.insert(key.to_vec());
                return false;
            }
            if !awaited.keys.is_empty() {
                return awaited.keys.contains(key);
            }
            awaited.named.as_ref().is_none_or(|named| named == key || !self.granted.contains(named))
        };
        for awaited in self.awaited.extract_if(.., is_over) {
            let _ = awaited.granted.send(());
        }
    }

    /// The time until `key` expires if it has a TTL, or else the first key of `process`.
    pub(super) fn left_ms(&self, now_ms: u64, process: usize, key: Option<&[u8]>) -> Option<u64> {
        let leases = self.live.iter().filter_map(|((.., name), (owner, moment))| {
            let left_ms = (moment.at_ms + moment.ttl_ms).checked_sub(now_ms)?;
            let is_other_key = key != Some(name);
            (!is_other_key || *owner == process).then_some((is_other_key, left_ms))
        });
        leases.min().map(|(_, left_ms)| left_ms)
    }

    /// As [`Locks::harmless_pause_ms`](super::observer::Locks::harmless_pause_ms), if each key is a lease.
    pub(super) fn harmless_pause_ms(&self, now_ms: u64, process: usize) -> u64 {
        let of_requests = self.moments.iter().map(|moment| moment.ttl_ms / 4);
        let live = self.live.values().filter(|(owner, _)| *owner == process).map(|(_, it)| it);
        // A write may still be under way for a while after its lease has expired.
        let is_recent = |moment: &&Moment| (now_ms - moment.at_ms) / 2 < moment.ttl_ms;
        let own = live.chain(self.expired.get(&process)).filter(is_recent);
        let spare = own.map(|it| (it.at_ms + it.ttl_ms / 3 * 2).saturating_sub(now_ms));
        of_requests.chain(spare).min().unwrap_or(0)
    }
}

//! The keys that processes store with a TTL. They stand for the leases of a lock that is not Leasehold's.

use std::collections::BTreeMap;

use tokio::sync::mpsc::UnboundedSender;

use super::fault::Trigger;
use super::observer::Moment;
use super::texts::without_ids;
use crate::testing::server::{TtlChange, TtlEvent};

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
}

impl Keys {
    /// Notes what a request of `process`, or of the test, has done or found on a server. If a key of a
    /// process has expired, it returns that process.
    pub(super) fn note(
        &mut self,
        at_ms: u64,
        process: Option<usize>,
        server: usize,
        event: &TtlEvent,
    ) -> Option<usize> {
        let place = (server, event.database, event.key.clone());
        let before = self.live.remove(&place);
        let name = || without_ids(&String::from_utf8_lossy(&event.key));
        match event.change {
            TtlChange::Set(ttl_ms) => {
                let (process, moment) = (process?, Moment { at_ms, ttl_ms: ttl_ms.max(1) as u64 });
                if let Some(triggers) = &self.triggers {
                    let _ = triggers.send((Trigger::Ttl(self.moments.len()), process));
                }
                self.moments.push(moment);
                self.live.insert(place, (process, moment));
                self.counts.entry(name()).or_default().stored += u64::from(before.is_none());
                None
            }
            TtlChange::Removed => None,
            TtlChange::Expired => {
                let (owner, moment) = before?;
                self.counts.entry(name()).or_default().expired += 1;
                self.expired.insert(owner, moment);
                Some(owner)
            }
        }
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

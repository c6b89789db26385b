//! What the servers of a deployment have done, as evidence for the cause of a violation.
//!
//! A violation is *predicted* only if the documentation names its cause for these settings, and the
//! history shows that cause for this very lease. That a failover took place is never enough.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use leasehold::testing::Write;
use leasehold::testing::server::StoredValue;
use leasehold_failures::former;
use leasehold_world::LockFailure;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use super::{Deployment, hash_tag};
use crate::plan::Plan;

/// A documented limit of Redis that can give a lock two holders, or a token that is too small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "&str", try_from = "String")]
#[derive(VariantArray)]
pub enum Cause {
    /// Clients wait for no replica, and the promoted one lacked a write of the lease.
    NotReplicated,
    /// Clients wait for no replica, and the old primary granted or renewed the lease after the promotion.
    TwoPrimaries,
    /// Clients wait for only some replicas, and the promoted one lacked a write of the lease.
    SomeReplicas,
    /// The new primary lacked a write of the lease, and a fault kept its client from finding out.
    CutOff,
    /// The clock of the new primary was further ahead than the drift allowance covers.
    ClockAhead,
    /// Keys had been migrated to a primary, and not yet to the replica that replaced it.
    Migration,
}

impl From<Cause> for &str {
    fn from(cause: Cause) -> Self {
        cause.failure().id()
    }
}

impl TryFrom<String> for Cause {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        former::FAILURES.variant(&name)
    }
}

impl Cause {
    /// The failure under which all commands report this variant.
    pub fn failure(self) -> LockFailure {
        match self {
            Cause::NotReplicated => LockFailure::WriteNotReplicated,
            Cause::TwoPrimaries => LockFailure::TwoPrimaries,
            Cause::SomeReplicas => LockFailure::NotAllReplicasAwaited,
            Cause::CutOff => LockFailure::CutOffDuringFailover,
            Cause::ClockAhead => LockFailure::ReplicaClockAhead,
            Cause::Migration => LockFailure::FailoverAfterSlotMove,
        }
    }
}

/// How long a client may take to ask a Sentinel without a notification.
const POLL_INTERVAL_MS: u64 = 1_000;

/// A promotion. The offsets are those of the old primary.
pub(crate) struct Failover {
    pub(super) old: usize,
    pub(super) new: usize,
    pub(super) at_ms: u64,
    pub(super) replicated_offset: u64,
    pub(super) promotion_offset: u64,
    pub(super) demotion_offset: u64,
    pub(super) announcements: Vec<Announcement>,
}

impl Failover {
    fn loses(&self, stored: &Stored) -> bool {
        stored.server == self.old
            && (self.replicated_offset + 1..=self.demotion_offset).contains(&stored.offset)
    }
}

/// A Sentinel names the new primary.
pub(crate) struct Announcement {
    pub(super) sentinel: usize,
    pub(super) at_ms: u64,
    /// Whether it also monitors that server from now on. The leader of the failover does so later.
    pub(super) has_switched: bool,
    /// Whether the notification was lost.
    pub(super) is_lost: bool,
}

/// Where and when a key was written.
#[derive(Clone, Copy)]
struct Stored {
    server: usize,
    offset: u64,
    at_ms: u64,
    is_migration: bool,
}

/// A lease as the servers know it.
#[derive(Clone)]
pub(crate) struct Grant {
    pub(crate) client: usize,
    /// The first of its keys.
    pub(crate) key: u8,
    /// The value of its keys.
    pub(crate) value: Vec<u8>,
    pub(crate) acquired_ms: u64,
}

#[derive(Default)]
pub(crate) struct History {
    failovers: Vec<Failover>,
    /// Whether a primary has crashed, and has no successor yet.
    pub(super) is_primary_down: bool,
    /// When each client was connected.
    pub(crate) connected_ms: BTreeMap<usize, u64>,
    /// The writes and migrations of each lease, by the value of its keys.
    writes: BTreeMap<Vec<u8>, Vec<Stored>>,
    /// For each host and key: the number of the first request of its last lease, and the value.
    last_leases: BTreeMap<(u64, Vec<u8>), (u64, Vec<u8>)>,
    /// The number of the first request with each value.
    first_requests: BTreeMap<Vec<u8>, u64>,
    /// By hash tag.
    counter_migrations: BTreeMap<u8, Vec<Stored>>,
}

impl History {
    pub(crate) fn written(&mut self, write: Write) {
        let Write { host, node, at, request, offset, change, .. } = write;
        let Some(StoredValue::String(value)) = change.value else { return };
        let stored =
            Stored { server: node, offset, at_ms: at.as_millis() as u64, is_migration: false };
        self.writes.entry(value.clone()).or_default().push(stored);
        let first = *self.first_requests.entry(value.clone()).or_insert(request);
        let last = self.last_leases.entry((host, change.key)).or_default();
        if first >= last.0 {
            *last = (first, value);
        }
    }

    /// Returns the number of failovers so far.
    pub(super) fn promoted(&mut self, failover: Failover) -> usize {
        self.failovers.push(failover);
        self.failovers.len()
    }

    pub(super) fn last_promotion_ms(&self) -> Option<u64> {
        self.failovers.last().map(|failover| failover.at_ms)
    }

    pub(super) fn announced(&mut self, announcement: Announcement) {
        if let Some(failover) = self.failovers.last_mut() {
            failover.announcements.push(announcement);
        }
    }

    pub(super) fn demoted(&mut self, offset: u64) {
        if let Some(failover) = self.failovers.last_mut() {
            failover.demotion_offset = offset;
        }
    }

    /// `value` is that of the key in the slot of `key` that has moved; the counter has none.
    pub(super) fn migrated(
        &mut self,
        key: u8,
        value: Option<Vec<u8>>,
        server: usize,
        offset: u64,
        at_ms: u64,
    ) {
        let stored = Stored { server, offset, at_ms, is_migration: true };
        match value {
            Some(value) => self.writes.entry(value).or_default().push(stored),
            None => self.counter_migrations.entry(hash_tag(key)).or_default().push(stored),
        }
    }

    /// The server that was promoted last, even if nobody knows yet.
    pub(crate) fn primary(&self, deployment: &Deployment, shard: usize) -> usize {
        let members = deployment.members(shard);
        let mut promoted = self.failovers.iter().map(|failover| failover.new);
        promoted.rfind(|server| members.contains(server)).unwrap_or(members.start)
    }

    /// The value of the last lease that a server has granted to a host.
    pub(crate) fn last_value(&self, host: u64, key: &str) -> Option<Vec<u8>> {
        self.last_leases.get(&(host, key.into())).map(|(_, value)| value.clone())
    }

    /// Where and when the last lease of a host on `key` was written, oldest first.
    pub(super) fn writes_of(&self, host: u64, key: &str) -> Vec<(usize, u64)> {
        let writes = self.last_value(host, key).and_then(|value| self.writes.get(&value));
        writes.into_iter().flatten().map(|stored| (stored.server, stored.at_ms)).collect()
    }

    /// Since when a Sentinel had been naming `server`, if it did so at some moment in `time`. The first primary has
    /// been named for ever.
    pub(super) fn named_since(
        &self,
        sentinel: usize,
        server: usize,
        time: &RangeInclusive<i64>,
    ) -> Option<i64> {
        let mut since = (server == 0).then_some(i64::MIN);
        for failover in &self.failovers {
            for it in failover.announcements.iter().filter(|it| it.sentinel == sentinel) {
                let at_ms = it.at_ms as i64;
                if failover.new == server && at_ms <= *time.end() {
                    since = since.or(Some(at_ms));
                } else if failover.new != server && it.has_switched && at_ms < *time.start() {
                    since = None;
                }
            }
        }
        since
    }

    fn stores(&self, grant: &Grant) -> impl Iterator<Item = &Stored> + Clone {
        self.writes.get(&grant.value).into_iter().flatten()
    }

    /// Why a write was lost, if it was and the settings do not protect a client against that.
    fn loss(&self, deployment: &Deployment, stored: &Stored) -> Option<Cause> {
        let failover = self.failovers.iter().find(|failover| failover.loses(stored))?;
        match deployment.awaited {
            _ if stored.is_migration => Some(Cause::Migration),
            awaited if awaited == deployment.replicas => None,
            0 if stored.offset > failover.promotion_offset => Some(Cause::TwoPrimaries),
            0 => Some(Cause::NotReplicated),
            _ => Some(Cause::SomeReplicas),
        }
    }

    /// Why the primary may know nothing of a grant, and so of its fencing token.
    pub(crate) fn explain_lost_grant(&self, plan: &Plan, grant: &Grant) -> Option<Cause> {
        let deployment = plan.deployment.as_ref()?;
        let granted_ms = self.stores(grant).next()?.at_ms;
        let migrations = self.counter_migrations.get(&hash_tag(grant.key)).into_iter().flatten();
        let migrations = migrations.filter(|stored| stored.at_ms >= granted_ms);
        let counted = self.stores(grant).filter(|stored| stored.at_ms <= grant.acquired_ms);
        counted.chain(migrations).find_map(|it| self.loss(deployment, it))
    }

    /// Whether a server has stored `first` before `second`.
    pub(crate) fn is_earlier(&self, first: &Grant, second: &Grant) -> bool {
        let [first, second] = [first, second].map(|it| self.stores(it).next().map(|it| it.at_ms));
        first < second
    }

    /// Why a client may believe in a lease for `excess_ms` longer than the primary stores it.
    pub(crate) fn explain_belief(
        &self,
        plan: &Plan,
        grant: &Grant,
        excess_ms: u64,
        now_ms: u64,
    ) -> Option<Cause> {
        let deployment = plan.deployment.as_ref()?;
        // No belief rests on older writes.
        let recent = self.stores(grant).filter(|stored| stored.at_ms + plan.ttl_ms >= now_ms);
        // A renewal that no failover has undone makes up for earlier losses.
        let is_kept = |it: &&Stored| {
            !it.is_migration && !self.failovers.iter().any(|failover| failover.loses(it))
        };
        let renewed_ms = recent.clone().filter(is_kept).map(|stored| stored.at_ms).max();
        let mut unrenewed = recent.clone().filter(|stored| Some(stored.at_ms) >= renewed_ms);
        let loss = unrenewed.find_map(|stored| self.loss(deployment, stored));
        let ahead_ms = self.failovers.iter().filter_map(|failover| {
            let shard = deployment.members(deployment.shard_of(failover.old));
            let is_copied =
                recent.clone().any(|it| shard.contains(&it.server) && it.at_ms <= failover.at_ms);
            let [old, new] = [failover.old, failover.new].map(|it| deployment.clock_ahead_ms(it));
            is_copied.then(|| new.saturating_sub(old))
        });
        let early_ms = ahead_ms.sum::<u64>().saturating_sub(spare_allowance_ms(plan, grant.client));
        let is_early = early_ms > 0 && excess_ms <= early_ms;
        let cause = loss.or(is_early.then_some(Cause::ClockAhead))?;

        if deployment.restart_guard {
            // The new primary grants nothing while the belief lasts.
            return Some(cause);
        }
        // A client of Sentinels must confirm its leases as soon as it can know of the failover.
        let failover = self.failovers.last()?;
        let connected_ms = *self.connected_ms.get(&grant.client)?;
        let mut is_overdue = false;
        for &Announcement { sentinel, at_ms, is_lost, .. } in &failover.announcements {
            let window_ms = confirmation_ms(plan, deployment, is_lost);
            if now_ms > at_ms.max(connected_ms) + window_ms {
                is_overdue = true;
                let reaches =
                    |server| plan.reaches(server, grant.client, now_ms - window_ms, now_ms);
                if reaches(sentinel) && reaches(failover.new) && !self.is_primary_down {
                    return None;
                }
            }
        }
        Some(if is_overdue && loss.is_some() { Cause::CutOff } else { cause })
    }
}

/// The drift allowance, less what a slow clock of the client uses of it.
fn spare_allowance_ms(plan: &Plan, client: usize) -> u64 {
    let settings = plan.settings();
    let slow_ppm = i64::from(plan.clients[client].drift_ppm.min(0)).abs();
    let spare_us = settings.drift.allowance(settings.ttl) - settings.ttl * slow_ppm / 1_000_000;
    u64::try_from(spare_us / 1_000).unwrap_or(0)
}

/// The longest time from an announcement until the new primary has confirmed or denied a lease.
pub(crate) fn confirmation_ms(
    plan: &Plan,
    deployment: &Deployment,
    is_notification_lost: bool,
) -> u64 {
    // Two questions to the Sentinel, the socket, two for the handshake, and two renewals.
    const ROUND_TRIPS: u64 = 7;
    // The answer can be behind two `WAIT`s, each of half the node timeout.
    let wait_ms =
        if deployment.awaited > 0 { plan.settings().node_timeout as u64 / 1_000 } else { 0 };
    let poll_ms = if is_notification_lost { POLL_INTERVAL_MS } else { 0 };
    poll_ms + (2 * ROUND_TRIPS + 1) * plan.delay_ms + wait_ms
}

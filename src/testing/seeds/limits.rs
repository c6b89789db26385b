//! What the settings promise about faults. Random, aimed and pinned ones all keep to it.

use super::Seeds;
use super::draw::Lock;
use super::fault::{DATA_SERVER, Fault, FaultKind, Kind, Trigger};
use super::observer::Moment;
use super::run::Outcome;
use crate::protocol::Config;
use crate::testing::rng::Rng;

/// More than a client needs to connect again.
pub(super) const RECONNECT_MS: u64 = 5_000;

/// Faults are sized by no longer TTL of a key. A service that polls would take too long to wait them out.
pub(super) const LONGEST_TTL_MS: u64 = 600_000;

/// The limits for the faults of one seed.
pub(super) struct Limits<'a> {
    pub(super) seeds: &'a Seeds,
    config: &'a Config,
    pub(super) lock: Lock,
    /// The run without faults.
    pub(super) calm: &'a Outcome,
    /// When its leases began, of which it has at least one. For another lock, a renewal counts too.
    pub(super) grants: Vec<(Trigger, Moment)>,
}

impl<'a> Limits<'a> {
    /// `None` if the run has no lease, by whose TTL a fault could be sized.
    pub(super) fn new(
        seeds: &'a Seeds,
        config: &'a Config,
        lock: Lock,
        calm: &'a Outcome,
    ) -> Option<Limits<'a>> {
        let grants = grants(lock, calm);
        (!grants.is_empty()).then_some(Limits { seeds, config, lock, calm, grants })
    }

    pub(super) fn any_ttl_ms(&self, rng: &mut Rng) -> u64 {
        rng.pick(&self.grants).1.ttl_ms
    }

    pub(super) fn longest_ttl_ms(&self) -> u64 {
        self.grants.iter().map(|(_, grant)| grant.ttl_ms).max().unwrap_or(0)
    }

    /// How long a fault waits for the event that ends it: one TTL for the key to expire, and one for a waiter.
    pub(super) fn longest_wait_ms(&self) -> u64 {
        2 * self.longest_ttl_ms()
    }

    pub(super) fn longest_fault_ms(&self) -> u64 {
        3 * self.longest_ttl_ms()
    }

    /// Messages can be as late as the fault is long. Then keys expire, and the work starts again.
    pub(super) fn cost_ms(&self, lasts_ms: u64, ttl_ms: u64) -> u64 {
        2 * lasts_ms + RECONNECT_MS + self.seeds.guard_ms(self.config) + ttl_ms + self.calm.end_ms
    }

    pub(super) fn may_lose_data(&self) -> bool {
        match self.calm.node_requests {
            0 => self.seeds.may_lose_data(),
            // Other clients of the nodes have no restart guard.
            _ => self.seeds.unguarded_data_loss,
        }
    }

    /// Returns as much of a fault as the settings allow.
    pub(super) fn restrict(&self, mut fault: Fault) -> Option<Fault> {
        let seeds = self.seeds;
        if fault.kind == Kind::Pause && self.lock == Lock::Other && !seeds.long_pauses {
            // A run learns of a TTL only when its request arrives, and a pause may begin before that.
            let harmless_ms = self.calm.ttls.iter().map(|it| it.ttl_ms / 4).min().unwrap_or(0);
            fault.lasts_ms = fault.lasts_ms.min(harmless_ms);
        }
        let is_for_data = fault.nodes.is_empty();
        let can_hit_data = matches!(fault.kind, Kind::Delay { .. } | Kind::Partition)
            && seeds.allows(FaultKind::SlowData);
        fault.nodes.retain(|&node| node < seeds.nodes || (node == DATA_SERVER && can_hit_data));
        let has_nodes = !fault.nodes.is_empty();
        let is_tolerated = |ppm: i32| ppm.unsigned_abs() <= seeds.drift_ppm().unsigned_abs();
        let is_allowed = match fault.kind {
            Kind::Slow(_) => !is_for_data || seeds.allows(FaultKind::SlowData),
            Kind::Delay { .. } | Kind::Partition | Kind::Isolation => has_nodes,
            Kind::Restart { keeps_data } => has_nodes && (keeps_data || self.may_lose_data()),
            Kind::NodeDrift { ppm } => has_nodes && is_tolerated(ppm),
            Kind::ClientDrift { ppm } => is_tolerated(ppm),
            Kind::Break(_) | Kind::Pause | Kind::Kill => true,
        };
        (is_allowed && seeds.allows(fault.kind.class())).then_some(fault)
    }
}

fn grants(lock: Lock, calm: &Outcome) -> Vec<(Trigger, Moment)> {
    if lock == Lock::Client {
        return (0..).map(Trigger::Grant).zip(calm.grants.iter().copied()).collect();
    }
    let has_short_ttl = calm.ttls.iter().any(|it| it.ttl_ms <= LONGEST_TTL_MS);
    let all = (0..).map(Trigger::Ttl).zip(calm.ttls.iter().copied());
    all.filter(|(_, it)| it.ttl_ms <= LONGEST_TTL_MS || !has_short_ttl)
        .map(|(trigger, it)| (trigger, Moment { ttl_ms: it.ttl_ms.min(LONGEST_TTL_MS), ..it }))
        .collect()
}

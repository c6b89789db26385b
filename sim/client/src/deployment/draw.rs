//! Draws a plan with Sentinels or a cluster.

use leasehold::testing::rng::Rng;
use strum::VariantArray;

use super::sentinel::CONVERSION_MS;
use super::witnesses::TERM_MS;
use super::{Deployment, Topology, hash_tag};
use crate::fault::{Fault, FaultKind, TENURE_MS};
use crate::plan::{ClientPlan, Plan, Request, draw_repair, longest_delay_ms};

/// When the last fault begins. Runs are short, because clients ask each Sentinel all the time.
const DURATION_MS: u64 = 20_000;

impl Plan {
    pub(crate) fn with_deployment(seed: u64) -> Plan {
        let rng = &mut Rng::new(seed, 0);
        let ttl_ms = rng.log_between(1_000, 10_000);
        // With `WAIT` and `ASK`, an attempt takes several round trips.
        let delay_ms = rng.log_between(1, longest_delay_ms(ttl_ms) / 3);
        let restart_guard = seed % 4 != 3;
        let mut deployment = Deployment::draw(ttl_ms, delay_ms, rng);
        deployment.restart_guard = restart_guard;
        deployment.splits =
            restart_guard && deployment.shards() >= 3 && deployment.replicas > 0 && rng.percent(70);
        let keys = rng.log_between(1, 6) as u8;
        let mut plan = Plan {
            seed,
            nodes: 1,
            delay_ms,
            ttl_ms,
            recount: !seed.is_multiple_of(4),
            wake_up: rng.percent(30),
            repair: draw_repair(seed, rng),
            mutant: None,
            tenure_mutant: None,
            episode: None,
            feature: None,
            deployment: Some(deployment.clone()),
            clients: (0..rng.between(2, 4))
                .map(|_| ClientPlan::draw(keys, DURATION_MS, rng))
                .collect(),
            faults: Vec::new(),
        };
        if deployment.is_cluster() {
            for _ in 0..rng.between(1, 8) {
                plan.draw_slot_move(&deployment, keys, rng);
            }
        }
        if deployment.replicas > 0 {
            for _ in 0..rng.between(1, 2) {
                plan.draw_failover(&deployment, keys, rng);
            }
        }
        for _ in 0..rng.between(0, 8) {
            let kind = rng.pick(FaultKind::VARIANTS);
            if kind.is_assumed() && !kind.is_operation() {
                let client = rng.between(0, plan.clients.len() as u64 - 1) as usize;
                let client = (kind == FaultKind::Partition && rng.percent(50)).then_some(client);
                plan.faults
                    .extend(deployment.draw_fault(kind, rng).map(|it| Fault { client, ..it }));
            }
        }
        let fenced_percent = rng.pick(&[0, 50, 100]);
        for client in &mut plan.clients {
            client.fenced = rng.percent(fenced_percent);
            client.requests.sort_by_key(|request| request.at_ms);
            for request in client.requests.iter_mut().filter(|_| deployment.is_cluster()) {
                let tag = hash_tag(request.keys[0]);
                request.keys.retain(|&key| hash_tag(key) == tag);
            }
        }
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan
    }

    /// Adds a failover, and what makes it dangerous but rarely coincides with it by chance.
    fn draw_failover(&mut self, deployment: &Deployment, keys: u8, rng: &mut Rng) {
        let kind = rng.pick(&[FaultKind::PlannedFailover, FaultKind::UnplannedFailover]);
        let Some(mut failover) = deployment.draw_fault(kind, rng) else { return };
        let replicas = deployment.members(deployment.shard_of(failover.node)).skip(1);
        failover.node = rng.pick(&Vec::from_iter(replicas));
        if kind == FaultKind::PlannedFailover {
            failover.lasts_ms =
                if deployment.is_cluster() { 0 } else { CONVERSION_MS + rng.between(0, 1_000) };
        }
        if deployment.restart_guard && kind == FaultKind::PlannedFailover && rng.percent(50) {
            self.draw_partition(deployment, &mut failover, keys, rng);
        }
        if deployment.splits && kind == FaultKind::UnplannedFailover {
            self.draw_split(deployment, &mut failover, keys, rng);
        }
        self.faults.push(failover);
        let at_ms = failover.at_ms;
        if rng.percent(40) {
            let at_ms = at_ms.saturating_sub(rng.between(0, 2_000));
            self.faults.push(Fault {
                kind: FaultKind::ReplicaLag,
                at_ms,
                lasts_ms: 2_000,
                ..failover
            });
        }
        if rng.percent(30) {
            let lost = Fault { kind: FaultKind::LostNotifications, lasts_ms: 6_000, ..failover };
            self.faults.extend(deployment.sentinels().map(|node| Fault { node, ..lost }));
        }
        if rng.percent(50) {
            let connects_ms = at_ms + rng.between(0, 4_000);
            self.clients.push(ClientPlan { connects_ms, ..ClientPlan::default() });
        }
        let key = rng.between(0, u64::from(keys) - 1) as u8;
        self.draw_contention(key, at_ms.saturating_sub(1_000), at_ms + 1_000, rng);
        self.draw_contention(key, at_ms, at_ms + 6_000, rng);
    }

    /// Leaves one client with the old primary and a minority of the Sentinels, for longer than the new primary waits.
    fn draw_partition(
        &mut self,
        deployment: &Deployment,
        failover: &mut Fault,
        keys: u8,
        rng: &mut Rng,
    ) {
        if deployment.is_cluster() {
            return;
        }
        failover.lasts_ms += rng.between(0, 2 * TENURE_MS);
        let client = rng.between(0, self.clients.len() as u64 - 1) as usize;
        // The Sentinels hear of a promotion within three seconds.
        let at_ms = (failover.at_ms + 3_000).saturating_sub(rng.between(0, 6_000));
        let lasts_ms = failover.lasts_ms + 3_000;
        let partition = Fault {
            kind: FaultKind::Partition,
            client: Some(client),
            at_ms,
            lasts_ms,
            ..*failover
        };
        let sentinels = deployment.sentinels();
        let cut_off = sentinels.clone().skip((sentinels.len() - 1) / 2).chain([failover.node]);
        self.faults.extend(cut_off.map(|node| Fault { node, ..partition }));
        if rng.percent(50) {
            // A slow request is under way when the client's confirmation ends.
            let (at_ms, node) = (at_ms + TERM_MS - 400, deployment.members(0).start);
            self.faults.push(Fault {
                kind: FaultKind::Delay,
                node,
                at_ms,
                lasts_ms: 400,
                ..*failover
            });
            for key in keys..keys + 4 {
                let at_ms = at_ms + rng.between(0, 400);
                self.clients[client].requests.push(Request {
                    at_ms,
                    keys: vec![key],
                    ..Request::default()
                });
            }
        }
        let key = rng.between(0, u64::from(keys) - 1) as u8;
        self.hold_while_cut_off(key, &partition, failover.at_ms);
    }

    /// Leaves one client with the old primary of a cluster and some of the others, and cuts the other clients off
    /// from that primary.
    fn draw_split(
        &mut self,
        deployment: &Deployment,
        failover: &mut Fault,
        keys: u8,
        rng: &mut Rng,
    ) {
        failover.lasts_ms += rng.between(0, 2 * TENURE_MS);
        let client = rng.between(0, self.clients.len() as u64 - 1) as usize;
        let partition = Fault {
            kind: FaultKind::Partition,
            client: Some(client),
            lasts_ms: deployment.failover_ms(failover),
            ..*failover
        };
        let old = deployment.members(deployment.shard_of(failover.node)).start;
        let percent = rng.pick(&[0, 50, 100, 100]);
        for node in (0..deployment.data_servers()).filter(|node| *node != old) {
            if rng.percent(percent) {
                self.faults.push(Fault { node, ..partition });
            }
        }
        for other in (0..self.clients.len()).filter(|other| *other != client) {
            self.faults.push(Fault { node: old, client: Some(other), ..partition });
        }
        // The plan does not know which keys that shard has.
        for key in (0..keys).step_by(2) {
            self.hold_while_cut_off(key, &partition, failover.at_ms);
        }
    }

    /// The client of `partition` holds `key` through it, and the others ask for that key at `asked_ms`.
    fn hold_while_cut_off(&mut self, key: u8, partition: &Fault, asked_ms: u64) {
        let lasts_ms = partition.lasts_ms;
        for (number, plan) in self.clients.iter_mut().enumerate() {
            let (at_ms, hold_ms) = if partition.client == Some(number) {
                (partition.at_ms.saturating_sub(500), lasts_ms)
            } else {
                (asked_ms, 1_000)
            };
            let (keys, wait_ms) = (vec![key], Some(lasts_ms));
            plan.requests.push(Request { at_ms, keys, wait_ms, hold_ms, ..Request::default() });
        }
    }

    fn draw_slot_move(&mut self, deployment: &Deployment, keys: u8, rng: &mut Rng) {
        let kind = if rng.percent(70) { FaultKind::SlotMove } else { FaultKind::CancelledSlotMove };
        let Some(fault) = deployment.draw_fault(kind, rng) else { return };
        let key = rng.between(0, u64::from(keys) - 1) as u8;
        self.faults.push(Fault { key: Some(key), ..fault });
        if rng.percent(40) {
            self.draw_contention(key, fault.at_ms, fault.at_ms + fault.lasts_ms, rng);
        }
    }

    /// Lets every client ask for `key` in this time.
    fn draw_contention(&mut self, key: u8, from_ms: u64, to_ms: u64, rng: &mut Rng) {
        for client in &mut self.clients {
            client.requests.push(Request {
                at_ms: rng.between(from_ms, to_ms),
                keys: vec![key],
                wait_ms: Some(3_000),
                hold_ms: rng.log_between(100, 8_000),
                ..Request::default()
            });
        }
    }
}

impl Deployment {
    fn draw(ttl_ms: u64, delay_ms: u64, rng: &mut Rng) -> Deployment {
        let (topology, replicas) = if rng.percent(60) {
            (Topology::Sentinels(rng.between(1, 3) as usize), rng.pick(&[1, 2]))
        } else {
            (Topology::Shards(rng.between(2, 4) as usize), rng.pick(&[0, 0, 1, 2]))
        };
        let mut deployment = Deployment {
            topology,
            replicas,
            awaited: rng.pick(&[0, 0, replicas.min(1), replicas]),
            restart_guard: false,
            splits: false,
            lag_ms: rng.between(0, delay_ms),
            down_after_ms: rng.log_between(100, 3_000),
            clocks_ahead_ms: Vec::new(),
        };
        // Clocks agree, differ within the drift allowance, or differ by far more.
        let most_ms = rng.pick(&[0, ttl_ms / 100, ttl_ms]);
        if most_ms > 0 {
            deployment.clocks_ahead_ms =
                (0..deployment.data_servers()).map(|_| rng.between(0, most_ms)).collect();
        }
        deployment
    }

    /// `None` if no server can have such a fault.
    fn draw_fault(&self, kind: FaultKind, rng: &mut Rng) -> Option<Fault> {
        let targets = Vec::from_iter(self.targets(kind));
        (!targets.is_empty()).then(|| Fault {
            kind,
            node: rng.pick(&targets),
            client: None,
            key: None,
            at_ms: rng.between(0, DURATION_MS),
            lasts_ms: rng.log_between(10, 10_000),
        })
    }
}

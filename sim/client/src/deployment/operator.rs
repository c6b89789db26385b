//! Sets up the servers of a deployment, and performs its failovers and slot moves.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::rng::Rng;
use tokio::time::{sleep, sleep_until};

use super::history::{Announcement, Failover, confirmation_ms};
use super::sentinel::{self, Step};
use super::{Deployment, hash_tag};
use crate::fault::{Fault, FaultKind, TENURE_MS};
use crate::monitor::Monitor;

pub(crate) fn set_up(deployment: &Deployment, nodes: &Nodes) {
    for server in 0..deployment.data_servers() {
        let primary = deployment.members(deployment.shard_of(server)).start;
        if server != primary {
            nodes.replicate(server, primary);
        }
        nodes.set_lag(server, Duration::from_millis(deployment.lag_ms));
    }
    if deployment.is_cluster() {
        nodes.form_cluster();
    }
    deployment
        .sentinels()
        .for_each(|sentinel| sentinel::configure((nodes, deployment), sentinel, 0, 0, 0));
    // From now on, they are kept.
    nodes.take_writes();
}

/// What is under way: moves of different slots, or one failover.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Operation {
    Failover,
    SlotMove { hash_tag: u8 },
}

pub(crate) struct Operator {
    monitor: Monitor,
    deployment: Deployment,
    running: Mutex<BTreeSet<Operation>>,
}

impl Operator {
    /// `None` if the nodes of the plan are independent.
    pub(crate) fn of(monitor: &Monitor) -> Option<Operator> {
        let deployment = monitor.plan().deployment.clone()?;
        Some(Operator { monitor: monitor.clone(), deployment, running: Mutex::default() })
    }

    /// Performs a failover or a slot move, or says in the timeline why that is impossible now.
    pub(crate) async fn perform(&self, fault: Fault) {
        let running = || self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let operation = fault
            .key
            .map_or(Operation::Failover, |key| Operation::SlotMove { hash_tag: hash_tag(key) });
        let conflicts = |&other: &Operation| {
            other == operation || [other, operation].contains(&Operation::Failover)
        };
        let result = if running().iter().any(conflicts) {
            Err("another failover or slot move is under way")
        } else {
            running().insert(operation);
            let result = match fault.key {
                Some(key) => self.move_slot(fault, key).await,
                None => self.fail_over(fault).await,
            };
            running().remove(&operation);
            result
        };
        match result {
            Ok(()) => self.monitor.fault_ends(fault),
            Err(reason) => {
                self.tell(fault.node, || format!("{} is skipped: {reason}", fault.kind.name()))
            }
        }
    }

    fn tell(&self, server: usize, what: impl FnOnce() -> String) {
        self.monitor.tell(|| (format!("node {server}"), what()));
    }

    fn primary(&self, shard: usize) -> usize {
        self.monitor.history().primary(&self.deployment, shard)
    }

    fn offset(&self, server: usize) -> u64 {
        self.monitor.nodes().server(server, |server, _| server.offset())
    }

    async fn fail_over(&self, fault: Fault) -> Result<(), &'static str> {
        let Operator { monitor, deployment, .. } = self;
        let nodes = monitor.nodes();
        let shard = deployment.shard_of(fault.node);
        let old = self.primary(shard);
        let replicas = deployment.members(shard).filter(|&server| server != old);
        let mut candidates = std::iter::once(fault.node).chain(replicas.clone());
        let new = candidates.find(|&server| nodes.replicated_offset(server).is_some());
        let new = new.ok_or("no replica is synchronized yet")?;
        monitor.fault_begins(fault);
        let over_ms = fault.at_ms + deployment.failover_ms(&fault);
        let mut steps = Vec::new();
        if fault.kind == FaultKind::UnplannedFailover && deployment.splits {
            self.split(old, new, over_ms).await;
            return Ok(());
        } else if fault.kind == FaultKind::UnplannedFailover {
            self.tell(old, || "crashes".to_owned());
            nodes.stop(old);
            monitor.history().is_primary_down = true;
            sleep(Duration::from_millis(deployment.down_after_ms)).await;
            monitor.history().is_primary_down = false;
            steps.push((fault.lasts_ms, Step::Restarted));
        } else if deployment.is_cluster() {
            // `CLUSTER FAILOVER` pauses the clients until the replica has all writes.
            nodes.catch_up(new);
        }
        let epoch = self.promote(old, new);
        let promoted_ms = monitor.now_ms();
        let others = replicas.filter(|&server| server != new);
        if deployment.is_cluster() {
            others
                .chain([old])
                .for_each(|server| self.take_step(Step::Follows(server), old, new, epoch));
        } else {
            let rng = &mut Rng::new(monitor.plan().seed, 1 + epoch as u64);
            steps.extend(sentinel::steps(deployment, others, rng));
            steps.push((over_ms.saturating_sub(promoted_ms), Step::Follows(old)));
        }
        steps.sort_by_key(|(after_ms, _)| *after_ms);
        for (after_ms, step) in steps {
            sleep_until(monitor.at(promoted_ms + after_ms)).await;
            self.take_step(step, old, new, epoch);
        }
        Ok(())
    }

    /// The rest of a cluster replaces a primary that it cannot reach until `over_ms`.
    async fn split(&self, old: usize, new: usize, over_ms: u64) {
        let Operator { monitor, deployment, .. } = self;
        let nodes = monitor.nodes();
        let table_of = |server| nodes.server(server, |server, _| server.slot_table());
        let tell_old = |table| nodes.server(old, |server, _| server.join_cluster(old, table));
        self.tell(old, || "is cut off from the other servers".to_owned());
        sleep(Duration::from_millis(deployment.down_after_ms)).await;
        let stale = table_of(old);
        let epoch = self.promote(old, new);
        tell_old(stale);
        for server in deployment.members(deployment.shard_of(old)) {
            if server != old && server != new {
                self.take_step(Step::Follows(server), old, new, epoch);
            }
        }
        sleep_until(monitor.at(over_ms)).await;
        tell_old(table_of(new));
        self.take_step(Step::Follows(old), old, new, epoch);
    }

    /// Returns the new configuration epoch.
    fn promote(&self, old: usize, new: usize) -> usize {
        let nodes = self.monitor.nodes();
        let failover = Failover {
            old,
            new,
            at_ms: self.monitor.now_ms(),
            replicated_offset: nodes.replicated_offset(new).unwrap_or(0),
            promotion_offset: self.offset(old),
            demotion_offset: u64::MAX,
            announcements: Vec::new(),
        };
        let missing = failover.promotion_offset - failover.replicated_offset;
        self.tell(new, || format!("is promoted; changes of node {old} that it lacks: {missing}"));
        nodes.promote(new);
        self.role_changed(new);
        self.monitor.history().promoted(failover)
    }

    /// Sentinels send `CLIENT KILL` with each `REPLICAOF`.
    fn role_changed(&self, server: usize) {
        if !self.deployment.is_cluster() {
            self.monitor.nodes().reset_connections(server);
        }
    }

    fn take_step(&self, step: Step, old: usize, new: usize, epoch: usize) {
        let nodes = self.monitor.nodes();
        match step {
            Step::Promoted(sentinel) | Step::Switched(sentinel) => {
                let has_switched = matches!(step, Step::Switched(_));
                sentinel::configure(
                    (nodes, &self.deployment),
                    sentinel,
                    new,
                    if has_switched { new } else { old },
                    epoch,
                );
                let (channel, message) = sentinel::notification(has_switched, old, new);
                let at_ms = self.monitor.now_ms();
                let is_lost = self.monitor.plan().faults.iter().any(|fault| {
                    (fault.kind, fault.node) == (FaultKind::LostNotifications, sentinel)
                        && (fault.at_ms..fault.over_ms()).contains(&at_ms)
                });
                if !is_lost {
                    nodes.command(sentinel, &["PUBLISH", channel, &message]);
                }
                let fate = if is_lost { "lost" } else { "published" };
                self.tell(sentinel, || format!("names node {new} as primary; {channel} is {fate}"));
                self.monitor.history().announced(Announcement {
                    sentinel,
                    at_ms,
                    has_switched,
                    is_lost,
                });
                let monitor = self.monitor.clone();
                let due_ms = at_ms + confirmation_ms(monitor.plan(), &self.deployment, is_lost);
                tokio::spawn(async move {
                    sleep_until(monitor.at(due_ms + 1)).await;
                    monitor.check_beliefs();
                });
            }
            Step::Follows(server) => {
                if server == old {
                    self.monitor.history().demoted(self.offset(old));
                }
                nodes.replicate(server, new);
                self.role_changed(server);
                self.tell(server, || format!("becomes a replica of node {new}"));
            }
            Step::Restarted => {
                nodes.restart(old, true);
                self.tell(old, || "restarts".to_owned());
            }
        }
    }

    /// Opens the slot, migrates a key after each quarter of the time, and closes it.
    async fn move_slot(&self, fault: Fault, key: u8) -> Result<(), &'static str> {
        let Operator { monitor, deployment, .. } = self;
        let nodes = monitor.nodes();
        let name = monitor.plan().key_name(key);
        let (owner, _) =
            nodes.server(0, |server, _| server.slot_nodes(&name)).ok_or("there is no cluster")?;
        let shard = deployment.shard_of(fault.node);
        let is_owner = shard == deployment.shard_of(owner);
        let importer = self.primary((shard + usize::from(is_owner)) % deployment.shards());
        // The restart guard assumes that no slot leaves a shard while clients wait for its new primary.
        let promoted_ms = monitor.history().last_promotion_ms();
        if deployment.restart_guard
            && promoted_ms.is_some_and(|at| monitor.now_ms() < at + TENURE_MS)
        {
            return Err("a new primary may still lack locks");
        }
        monitor.fault_begins(fault);
        nodes.open_slot(&name, importer);
        self.tell(importer, || format!("imports the slot of {name} from node {owner}"));
        let rng = &mut Rng::new(monitor.plan().seed, u64::MAX - u64::from(key));
        let note_migration = |name: &str, to: usize| {
            let value = nodes.server(to, |server, now| {
                server
                    .keys(now)
                    .find(|it| it.name == name.as_bytes())
                    .map(|it| it.value.map(Vec::from))
            });
            if let Some(value) = value {
                monitor.history().migrated(key, value, to, self.offset(to), monitor.now_ms());
            }
        };
        for quarter in 1..4 {
            sleep_until(monitor.at(fault.at_ms + fault.lasts_ms * quarter / 4)).await;
            // They include the counter for fencing tokens.
            let names = nodes.keys_in_slot(owner, &name);
            if let Some(name) = names.get(rng.between(0, names.len() as u64) as usize) {
                nodes.migrate(name);
                self.tell(owner, || format!("migrates {name} to node {importer}"));
                note_migration(name, importer);
            }
        }
        sleep_until(monitor.at(fault.over_ms())).await;
        let target = if fault.kind == FaultKind::SlotMove { importer } else { owner };
        // After a late `SET`, both can have a key. That of the owner counts, wherever the slot ends up.
        let imported = nodes.keys_in_slot(importer, &name);
        let owned = nodes.keys_in_slot(owner, &name);
        owned.iter().filter(|name| imported.contains(name)).for_each(|name| nodes.migrate(name));
        nodes.move_slot(&name, target);
        self.tell(target, || format!("owns the slot of {name}, with all its keys"));
        for name in if target == importer { &owned } else { &imported } {
            note_migration(name, target);
        }
        Ok(())
    }
}

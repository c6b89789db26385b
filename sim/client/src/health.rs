//! Checks after the faults: every client must work as if nothing had happened.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::{Client, Guard, ReleaseError};
use tokio::runtime::Handle;
use tokio::time::{sleep, sleep_until};

use crate::fault::{Fault, FaultKind, RECONNECT_MS, RESTART_GUARD_MS, TENURE_MS};
use crate::monitor::{Monitor, ViolationKind};
use crate::plan::Plan;
use crate::stats::Situation;

/// How long the restart guard ignores a node after each connection, if it has restarted or the client
/// may not ask for its age.
const RESTART_GUARD: Duration = Duration::from_millis(RESTART_GUARD_MS);

/// How long a client may need to replace its connections.
const RECONNECT: Duration = Duration::from_millis(RECONNECT_MS);

/// The key that all clients want at once.
pub(crate) const CONTENDED: &str = "contended";

/// Checks every client, one after another.
pub(crate) async fn check_clients(monitor: &Monitor, clients: &[(usize, Client)]) {
    let plan = monitor.plan();
    let faults_over = plan.faults.iter().map(|fault| plan.over_ms(fault)).max().unwrap_or(0);
    sleep_until(monitor.at(faults_over)).await;
    // Until then all nodes count again, and all keys of clients that have ended have expired.
    sleep(plan.deployment.as_ref().map_or(RESTART_GUARD, |deployment| {
        // Each failover to a clock that is behind prolongs the life of a key.
        let apart_ms = deployment.clocks_ahead_ms.iter().max().unwrap_or(&0);
        let failovers = plan.faults.iter().filter(|fault| fault.kind.promotes()).count() as u64;
        RECONNECT + Duration::from_millis(plan.ttl_ms + deployment.lag_ms + apart_ms * failovers)
    }))
    .await;
    check_keys(monitor);
    let unread = unread_bytes(monitor).await;
    if unread > 0 {
        monitor.violation(ViolationKind::Leak, format!("clients have not read {unread} bytes"));
    }
    let keys = keys(plan);
    for &(number, ref client) in clients {
        let check = HealthCheck { monitor, number, client };
        check.recovers(keys.first().copied().unwrap_or(0)).await;
        // Other keys may need other connections.
        for &key in keys.iter().skip(1).filter(|_| plan.is_cluster()) {
            check.recovers(key).await;
        }
    }
    sleep(if plan.deployment.is_some() { RECONNECT } else { RESTART_GUARD }).await;
    for &(number, ref client) in clients {
        HealthCheck { monitor, number, client }.works(&keys).await;
        let unfinished = Nodes::unfinished_requests(client);
        if unfinished > 0 {
            let text = format!("client {number} still has {unfinished} requests");
            monitor.violation(ViolationKind::Leak, text);
        }
        monitor.count(Situation::Checked);
    }
    check_contention(monitor, clients).await;
    check_fairness(monitor, clients).await;
}

/// The bytes that clients leave unread. The answer of a Sentinel may have arrived only just now.
async fn unread_bytes(monitor: &Monitor) -> usize {
    if monitor.nodes().leftovers().1 > 0 {
        tokio::task::yield_now().await;
    }
    monitor.nodes().leftovers().1
}

/// If all clients try to get a free lock at the same time, one must get it. At first, each may get a
/// minority of the votes; that this happens in every round is unlikely.
async fn check_contention(monitor: &Monitor, clients: &[(usize, Client)]) {
    // In a cluster, it must be at a shard whose connections have been used since the faults.
    let plan = monitor.plan();
    let used = plan.key_name(keys(plan).first().copied().unwrap_or(0));
    let name = if plan.is_cluster() { format!("{CONTENDED}-{used}") } else { CONTENDED.to_owned() };
    for _ in 0..5 {
        let attempts = clients.iter().map(|(_, client)| {
            let client = client.clone();
            let name = name.clone();
            tokio::spawn(async move { client.try_acquire(&name).await.ok() })
        });
        let mut guards = Vec::new();
        for attempt in attempts.collect::<Vec<_>>() {
            guards.extend(attempt.await.ok().flatten());
        }
        if guards.len() > 1 {
            let text = format!("{} clients acquired {name} at the same time", guards.len());
            monitor.violation(ViolationKind::Overlap, text);
        }
        if let Some(guard) = guards.pop() {
            let _ = guard.release().await;
            return;
        }
    }
    if !clients.is_empty() {
        let text = format!("none of {} clients got the free lock {name}", clients.len());
        monitor.violation(ViolationKind::NoWinner, text);
    }
}

/// A client with several tasks uses a lock all the time. Others must get it nevertheless.
async fn check_fairness(monitor: &Monitor, clients: &[(usize, Client)]) {
    let [(_, first), .., (number, last)] = clients else { return };
    let tasks = [first.clone(), first.clone()].map(|client| {
        tokio::spawn(async move {
            while let Ok(guard) = client.acquire(CONTENDED).await {
                sleep(Duration::from_millis(100)).await;
                let _ = guard.release().await;
            }
        })
    });
    // One attempt of a waiting client falls into each pause of the other one, unless the network is
    // slow: then it may miss some.
    let several_turns = Duration::from_secs(60);
    if last.acquire_within(CONTENDED, several_turns).await.is_err() {
        let text = format!("client {number} did not get {CONTENDED}, which was released 600 times");
        monitor.violation(ViolationKind::Starved, text);
    }
    for task in tasks {
        task.abort();
        // An aborted task is an error.
        let _ = task.await;
    }
}

/// All keys of the plan.
fn keys(plan: &Plan) -> Vec<u8> {
    let requests = plan.clients.iter().flat_map(|client| &client.requests);
    let mut keys: Vec<u8> = requests.flat_map(|request| request.keys.iter().copied()).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn check_keys(monitor: &Monitor) {
    for key in keys(monitor.plan()) {
        // A replica whose clock is behind keeps a key for longer, but grants nothing.
        let nodes = monitor.nodes();
        let name = monitor.plan().key_name(key);
        let primaries = (0..nodes.len()).filter(|&node| nodes.replicated_offset(node).is_none());
        let holding = primaries.filter(|&node| !nodes.stored_for(node, &name).is_zero()).count();
        if holding > 0 {
            let text = format!("key-{key} is on {holding} nodes, but nobody holds it");
            monitor.violation(ViolationKind::KeyLeft, text);
        }
    }
}

/// Ends all clients. Nothing may be left of them.
pub(crate) async fn check_end(monitor: &Monitor, clients: Vec<(usize, Client)>) {
    for (number, client) in clients {
        match client.shutdown().await {
            Ok(released) if released.unsettled.is_empty() => {}
            Ok(released) => {
                let nodes = released.unsettled.join(", ");
                let text = format!("client {number} ended, but {nodes} acknowledged no release");
                monitor.violation(ViolationKind::Stuck, text);
            }
            Err(error) => {
                monitor.violation(ViolationKind::Broken, format!("client {number}: {error}"));
            }
        }
    }
    // The tasks of killed clients end after their last release has timed out.
    sleep(Duration::from_secs(3)).await;
    check_keys(monitor);
    let (connections, _) = monitor.nodes().leftovers();
    if connections > 0 {
        monitor.violation(ViolationKind::Leak, format!("{connections} connections"));
    }
    // This task, and the one that delivers messages.
    let tasks = Handle::current().metrics().num_alive_tasks().saturating_sub(2);
    if tasks > 0 {
        monitor.violation(ViolationKind::Leak, format!("{tasks} tasks"));
    }
}

struct HealthCheck<'a> {
    monitor: &'a Monitor,
    number: usize,
    client: &'a Client,
}

impl HealthCheck<'_> {
    fn stuck(&self, text: String) {
        let text = format!("client {} {text}", self.number);
        self.monitor.violation(ViolationKind::Stuck, text);
    }

    /// The client gets a lock. It notices a silent connection or an old primary only when it uses it, so
    /// this may take some time, and the release may not be acknowledged everywhere.
    async fn recovers(&self, key: u8) {
        let leads_to_unknown_process =
            |fault: &Fault| matches!(fault.kind, FaultKind::Failover | FaultKind::Restricted);
        let is_guarded = self.monitor.plan().faults.iter().any(leads_to_unknown_process);
        let guard = if self.monitor.plan().is_guarded_deployment() {
            // An idle client of a cluster sees a promotion only now.
            Duration::from_millis(TENURE_MS)
        } else if is_guarded {
            RESTART_GUARD
        } else {
            Duration::ZERO
        };
        match self
            .client
            .acquire_within(&self.monitor.plan().key_name(key), RECONNECT + guard)
            .await
        {
            Ok(guard) => {
                let _belief = self.monitor.acquired(self.number, &[key], guard.lease());
                let _ = guard.release().await;
            }
            Err(error) => self.stuck(format!("does not get a free lock: {error}")),
        }
    }

    /// The client gets each lock at the first attempt, and can renew and release it. The previous
    /// release was acknowledged by every node.
    async fn works(&self, keys: &[u8]) {
        for &key in keys {
            match self.client.try_acquire(&self.monitor.plan().key_name(key)).await {
                Ok(guard) => {
                    let _belief = self.monitor.acquired(self.number, &[key], guard.lease());
                    if keys.first() == Some(&key) {
                        self.renews(&guard).await;
                    }
                    self.releases(guard).await;
                }
                Err(error) => self.stuck(format!("does not get a free lock at once: {error}")),
            }
        }
    }

    async fn renews(&self, guard: &Guard) {
        // With `repair`, a renewal restores a key that a minority has lost, even if the node answers
        // only after the majority.
        let repairs = self.monitor.plan().repairs() && self.monitor.plan().nodes > 2;
        if repairs {
            let last = self.monitor.nodes().len() - 1;
            self.monitor.nodes().command(last, &["DEL", guard.key()]);
        }
        sleep(Duration::from_millis(self.monitor.plan().ttl_ms * 3 / 2)).await;
        if let Err(loss) = guard.ensure_held() {
            self.stuck(format!("lost {} without a fault: {loss}", guard.key()));
        } else if let Err(error) = guard.extend().await {
            self.stuck(format!("cannot renew {}: {error}", guard.key()));
        } else if repairs && self.monitor.nodes().holding(guard.key()) < self.monitor.nodes().len()
        {
            self.stuck(format!("did not restore {}, which a node had lost", guard.key()));
        }
    }

    /// Returns when all nodes have had time to acknowledge the release.
    async fn releases(&self, guard: Guard) {
        let key = guard.key().to_owned();
        match guard.release().await {
            Ok(released) if released.unsettled.is_empty() => {
                sleep(self.monitor.plan().round_trip()).await;
            }
            Ok(released) => {
                let nodes = released.unsettled.join(", ");
                self.stuck(format!("released {key}, but {nodes} did not acknowledge it"));
            }
            Err(ReleaseError::Closed) => self.stuck("has stopped working".to_owned()),
            Err(error) => self.stuck(format!("cannot release {key}: {error}")),
        }
    }
}

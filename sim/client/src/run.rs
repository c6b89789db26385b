//! One run from its start to the last check.

use std::sync::Arc;
use std::time::Duration;

use leasehold::testing::{Host, panics};
use leasehold::{Builder, Client, Endpoint};
use leasehold_record::Recorder;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::episode;
use crate::events;
use crate::fault::FaultyNodes;
use crate::health::{check_clients, check_end};
use crate::monitor::{Monitor, Predicted, Violation, ViolationKind};
use crate::plan::Plan;
use crate::stats::{Situation, Stats};
use crate::timeline::Entry;
use crate::workload::run_client;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// What went wrong, in the order in which it was noticed.
    pub violations: Vec<Violation>,
    /// The violations that the documentation predicts for this deployment.
    #[serde(default)]
    pub predicted: Vec<Predicted>,
    /// What happened how often.
    pub stats: Stats,
    /// A hash of everything that was sent to a node, and when.
    pub digest: u64,
    /// What happened when. Empty unless the run is a [`replay`].
    pub timeline: Vec<Entry>,
}

impl Outcome {
    /// The first violation of the worst kind.
    pub fn main_violation(&self) -> Option<&Violation> {
        self.violations.iter().min_by_key(|violation| violation.kind.rank())
    }
}

pub fn simulate(plan: &Plan) -> Outcome {
    run(plan, false)
}

/// Runs `plan` like [`simulate`], and writes a timeline.
pub fn replay(plan: &Plan) -> Outcome {
    run(plan, true)
}

fn run(plan: &Plan, has_timeline: bool) -> Outcome {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = match builder.enable_time().start_paused(true).build() {
        Ok(runtime) => runtime,
        Err(error) => unreachable!("a runtime without I/O needs no resources: {error}"),
    };
    let (monitor, panics) = panics::collect(|| {
        runtime.block_on(async {
            let nodes = FaultyNodes::start(plan);
            let monitor = Monitor::new(plan, nodes.nodes.clone(), has_timeline);
            // A task of its own, so that a panic does not end the run.
            let _ = tokio::spawn(run_all(monitor.clone(), nodes)).await;
            monitor
        })
    });
    // Both need the time of the runtime.
    runtime.block_on(async {
        for panic in panics {
            monitor.violation(ViolationKind::Broken, panic.replace('\n', " "));
        }
        monitor.check_recordings();
        monitor.finish()
    })
}

async fn run_all(monitor: Monitor, nodes: FaultyNodes) {
    if let Some(deployment) = &monitor.plan().deployment {
        monitor.count(if deployment.is_cluster() {
            Situation::Cluster
        } else {
            Situation::Sentinel
        });
        if deployment.awaited > 0 {
            monitor.count(Situation::Wait);
        }
    }
    let faults = tokio::spawn(nodes.clone().inject(monitor.clone()));
    let clients = (0..monitor.plan().clients.len())
        .map(|number| tokio::spawn(run_client(monitor.clone(), number)));
    let mut live = Vec::new();
    for (number, client) in clients.collect::<Vec<_>>().into_iter().enumerate() {
        if let Ok(Some(client)) = client.await {
            live.push((number, client));
        }
    }
    let _ = faults.await;
    check_clients(&monitor, &live).await;
    episode::run(&monitor, &nodes, &live).await;
    episode::feature::run(&monitor, &nodes, &live).await;
    check_end(&monitor, live).await;
}

fn endpoints(plan: &Plan, host: &Host) -> Vec<Endpoint> {
    match &plan.deployment {
        Some(deployment) => Vec::from_iter(host.endpoint(&deployment.url())),
        None => Vec::from_iter(host),
    }
}

/// The settings that all clients of a plan share.
pub(crate) fn builder(plan: &Plan, host: &Host) -> Builder {
    let builder = Builder::default()
        .nodes(endpoints(plan, host))
        .replicas(plan.deployment.as_ref().map_or(0, |it| it.awaited))
        .ttl(Duration::from_millis(plan.ttl_ms))
        .ordered_commands(!plan.recount)
        .wake_up(plan.wake_up);
    let builder = match &plan.deployment {
        Some(deployment) if deployment.restart_guard => builder,
        deployment => builder.restart_guard(deployment.is_none()),
    };
    match plan.repair {
        Some(repair) => builder.repair(repair),
        None => builder,
    }
}

/// Connects a client, and tries again for a minute.
pub(crate) async fn connect(monitor: &Monitor, number: usize) -> Option<Client> {
    let (plan, host) = (monitor.plan(), monitor.host(number));
    let names = Vec::from_iter(endpoints(plan, host).iter().map(|node| node.name().to_owned()));
    for attempt in 0..15 {
        let recorder = Arc::new(Recorder::in_memory(&names));
        let builder = builder(plan, host)
            .record_with(Arc::clone(&recorder))
            .fresh_servers(plan.clients[number].fresh_servers);
        match builder.connect().await {
            Ok(client) => {
                monitor.record(number, recorder);
                monitor.history().connected_ms.insert(number, monitor.now_ms());
                events::follow(monitor, number, &client);
                return Some(client);
            }
            Err(error) => {
                if attempt == 0 {
                    monitor.count(Situation::Unreachable);
                }
                monitor.tell(|| (format!("client {number}"), format!("cannot connect: {error}")));
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
    monitor.violation(ViolationKind::Stuck, format!("client {number} could not connect"));
    None
}

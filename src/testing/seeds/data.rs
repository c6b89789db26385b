//! The server for the data of a test.
//!
//! It has a network and random numbers of its own, and starts with the first connection. So the runs of
//! a test without data do not depend on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::sleep;

use super::clocks;
use super::draw::Stream;
use super::fault::DATA_SERVER;
use super::processes::Instance;
use super::run::Run;
use super::texts::shown;
use crate::testing::injector::NodeFault;
use crate::testing::network::{HostId, Traffic};
use crate::testing::server::{Server, ServerClock};
use crate::testing::{Message, Nodes};

/// The messages of this host take no time.
pub(super) const HOST_OF_TEST: HostId = HostId::MAX;

pub(super) struct DataServer {
    pub(super) nodes: Nodes,
    /// How long a message takes at most: now, and without a fault.
    longest_us: Arc<AtomicU64>,
    calm_us: u64,
}

impl DataServer {
    fn start(run: &Run) -> DataServer {
        let mut server = Server::for_data(run.seed);
        if run.has_seeded_clocks {
            // However late it starts, `TIME` and `EXPIREAT` must agree with `SystemTime`.
            *server.clock() =
                ServerClock::new((clocks::epoch() + run.elapsed()).as_micros() as i64);
        }
        let nodes = run.spawning(|| Nodes::with_servers(vec![server]));
        let longest_us = Arc::new(AtomicU64::new(run.calm_us));
        let (longest, mut rng) = (Arc::clone(&longest_us), Stream::DataDelays.of(run.seed));
        nodes.set_delay(move |Message { host, .. }| match host {
            HOST_OF_TEST => Duration::ZERO,
            _ => Duration::from_micros(rng.log_between(1, longest.load(Ordering::Relaxed))),
        });
        let report = run.traffic_report();
        let tap = move |host: HostId, connection, traffic: Traffic<'_>| {
            let process = (host != HOST_OF_TEST).then(|| Instance::process_of(host));
            report(process, DATA_SERVER, connection, traffic);
        };
        nodes.network.with(|state, _| state.tap = Some(Box::new(tap)));
        DataServer { nodes, longest_us, calm_us: run.calm_us }
    }

    /// Begins or ends a delay, or a partition of `instance`. Other faults could lose data.
    pub(super) fn set_fault(&self, fault: NodeFault<'_>, instance: &Instance, is_on: bool) {
        let host = self.nodes.host(instance.data_host(), 0);
        match fault {
            NodeFault::Delay { longest_ms } => {
                let longest_us = if is_on { longest_ms.max(1) * 1_000 } else { self.calm_us };
                self.longest_us.store(longest_us, Ordering::Relaxed);
            }
            NodeFault::Partition(Some(_)) if is_on => host.separate(0),
            NodeFault::Partition(Some(_)) => host.rejoin(0),
            NodeFault::Partition(None) | NodeFault::Restart { .. } | NodeFault::Drift { .. } => {
                unreachable!("no such fault is drawn for the data server")
            }
        }
    }

    /// Waits until the requests that are now under way have run.
    pub(super) async fn caught_up(&self) {
        let network = &self.nodes.network;
        let Some(last) = network.with(|state, _| state.requests_in_transit().max()) else { return };
        while network.with(|state, _| state.requests_in_transit().any(|number| number <= last)) {
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub(super) fn digest(&self) -> u64 {
        self.nodes.digest()
    }
}

impl Run {
    pub(super) fn data_server(&self) -> &DataServer {
        self.data.get_or_init(|| DataServer::start(self))
    }

    /// Takes what happens on a connection, with its process, its server and its number.
    pub(super) fn traffic_report(&self) -> impl Fn(Option<usize>, usize, u64, Traffic<'_>) + use<> {
        let (recorder, failed) = (Arc::clone(&self.recorder), Arc::clone(&self.failed));
        let unsupported = Arc::clone(&self.unsupported);
        move |process, server, connection, traffic| {
            if let Traffic::Unsupported(missing) = &traffic {
                // A service may turn the error into a status code, and its test would pass for no reason.
                unsupported.get_or_init(|| (server, shown(missing)));
                failed.notify_one();
            } else if let Traffic::Ran { number, events, .. } = traffic {
                recorder.record_run(process, server, number, events);
            } else if let Some(process) = process {
                recorder.record_traffic(process, server, connection, traffic);
            }
        }
    }
}

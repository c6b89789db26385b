//! The server for the data of a test.
//!
//! It has a network and random numbers of its own, and starts with the first connection. So the runs of
//! a test without data do not depend on it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::time::sleep;

use super::draw::Stream;
use super::processes::Instance;
use super::run::Run;
use super::texts::shown;
use crate::testing::injector::NodeFault;
use crate::testing::network::{HostId, Traffic};
use crate::testing::server::Server;
use crate::testing::{Direction, Message, Nodes};

/// The messages of this host take no time.
pub(super) const HOST_OF_TEST: HostId = HostId::MAX;

pub(super) struct DataServer {
    pub(super) nodes: Nodes,
    delays: Arc<Mutex<Delays>>,
    /// The first thing that the server has refused although real Redis has it.
    unsupported: Arc<OnceLock<String>>,
}

#[derive(Default)]
struct Delays {
    /// For all messages, during a fault.
    longest_us: Option<u64>,
    /// The next message of a host in one direction takes this long.
    aimed: BTreeMap<HostId, (Direction, Duration)>,
}

fn lock(delays: &Mutex<Delays>) -> MutexGuard<'_, Delays> {
    delays.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DataServer {
    fn start(run: &Run) -> DataServer {
        let server = Server::for_data(run.seed);
        let nodes = run.spawning(|| Nodes::with_servers(vec![server]));
        let delays = Arc::<Mutex<Delays>>::default();
        let (shared, calm_us) = (Arc::clone(&delays), run.calm_us);
        let mut rng = Stream::DataDelays.of(run.seed);
        nodes.set_delay(move |Message { host, direction, .. }| {
            let mut delays = lock(&shared);
            match delays.aimed.get(&host) {
                _ if host == HOST_OF_TEST => Duration::ZERO,
                Some(&(aimed, delay)) if aimed == direction => {
                    delays.aimed.remove(&host);
                    delay
                }
                Some(_) | None => {
                    Duration::from_micros(rng.log_between(1, delays.longest_us.unwrap_or(calm_us)))
                }
            }
        });
        let unsupported = Arc::<OnceLock<String>>::default();
        let refused = Arc::clone(&unsupported);
        let (recorder, failed) = (Arc::clone(&run.recorder), Arc::clone(&run.failed));
        let tap = move |host: HostId, connection, traffic: Traffic<'_>| {
            if let Traffic::Unsupported(missing) = &traffic {
                // A service may turn the error into a status code, and its test would pass for no reason.
                refused.get_or_init(|| shown(missing));
                failed.notify_one();
            } else if host != HOST_OF_TEST {
                recorder.record_traffic(Instance::process_of(host), connection, traffic);
            }
        };
        nodes.network.with(|state, _| state.tap = Some(Box::new(tap)));
        DataServer { nodes, delays, unsupported }
    }

    /// Begins or ends a delay, or a partition of `instance`. Other faults could lose data.
    pub(super) fn set_fault(&self, fault: NodeFault<'_>, instance: &Instance, is_on: bool) {
        let host = self.nodes.host(instance.data_host(), 0);
        match fault {
            NodeFault::Delay { longest_ms } => {
                lock(&self.delays).longest_us = is_on.then_some(longest_ms.max(1) * 1_000);
            }
            NodeFault::Partition(Some(_)) if is_on => host.separate(0),
            NodeFault::Partition(Some(_)) => host.rejoin(0),
            NodeFault::Partition(None) | NodeFault::Restart { .. } | NodeFault::Drift { .. } => {
                unreachable!("no such fault is drawn for the data server")
            }
        }
    }

    /// Lets the next message of `instance` in this direction take `delay`.
    pub(super) fn delay_next(&self, instance: &Instance, direction: Direction, delay: Duration) {
        lock(&self.delays).aimed.insert(instance.data_host(), (direction, delay));
    }

    /// Waits until the requests that are now under way have run.
    pub(super) async fn caught_up(&self) {
        let network = &self.nodes.network;
        let Some(last) = network.with(|state, _| state.requests_in_transit().max()) else { return };
        while network.with(|state, _| state.requests_in_transit().any(|number| number <= last)) {
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub(super) fn unsupported(&self) -> Option<String> {
        self.unsupported.get().cloned()
    }

    pub(super) fn digest(&self) -> u64 {
        self.nodes.digest()
    }
}

impl Run {
    pub(super) fn data_server(&self) -> &DataServer {
        self.data.get_or_init(|| DataServer::start(self))
    }

    /// A process is about to send a request, at which a fault may be aimed.
    #[cfg(feature = "testing-data")]
    pub(super) fn note_request_for_data(self: &Arc<Run>, process: usize) {
        let mut state = self.state();
        let trigger = super::fault::Trigger::Data(state.data_requests);
        state.data_requests += 1;
        drop(state);
        self.trigger(trigger, process);
    }
}

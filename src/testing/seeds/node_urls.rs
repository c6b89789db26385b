//! Opens the nodes to other clients than Leasehold's, such as another Redlock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use super::processes::Instance;
use super::run::Run;
use crate::testing::SimulatedStream;
use crate::testing::network::Traffic;

/// The process and the node of each connection through a URL.
pub(super) type NodeLinks = Arc<Mutex<BTreeMap<u64, (usize, usize)>>>;

impl Run {
    /// Connects a client of `instance` to a node.
    pub(super) fn attach_to_node(&self, instance: &Instance, node: usize) -> SimulatedStream {
        let links = self.node_links.get_or_init(|| self.open_nodes());
        let stream = self.nodes.network.attach(instance.host.seed, node);
        let mut links = links.lock().unwrap_or_else(PoisonError::into_inner);
        links.insert(stream.link, (instance.process, node));
        stream
    }

    fn open_nodes(&self) -> NodeLinks {
        let links = NodeLinks::default();
        let (known, report) = (Arc::clone(&links), self.traffic_report());
        let tap = move |_, link, traffic: Traffic<'_>| {
            match known.lock().unwrap_or_else(PoisonError::into_inner).get(&link) {
                Some(&(process, node)) => report(Some(process), node, link, traffic),
                // Leasehold's client reports for itself, but its request may find that a key has expired.
                None => {
                    if let Traffic::Ran { node, .. } = traffic {
                        report(None, node, link, traffic);
                    }
                }
            }
        };
        self.nodes.network.with(|state, _| {
            for node in 0..self.nodes.len() {
                state.server(node).run_any_script(self.seed);
                // Leasehold's client has probed for commands of newer servers.
                state.server(node).take_unsupported();
            }
            state.tap = Some(Box::new(tap));
        });
        links
    }
}

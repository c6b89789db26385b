//! The faults that seeded runs have in common: those of users' tests, and of `leasehold sim --client`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::rng::Rng;
use super::{Host, Nodes};

/// What happens to a node for a while.
#[derive(Clone, Copy, Debug)]
pub enum NodeFault<'a> {
    /// Its messages are slow.
    Delay { longest_ms: u64 },
    /// It is cut off from this host, or from all.
    Partition(Option<&'a Host>),
    /// Its process is down, and starts again at the end.
    Restart { keeps_data: bool },
    /// Its clock runs too fast, or too slow if this is negative.
    Drift { ppm: i32 },
}

/// The rate by which one clock may run too fast and another too slow, with this drift allowance and any
/// TTL. Both are in parts per million.
pub const fn tolerated_drift_ppm(allowance_ppm: u32) -> i32 {
    // A little less than half, to leave room for rounding.
    (allowance_ppm as u64 * 49 / 100) as i32
}

/// Gives each message a random delay, and begins and ends faults.
#[derive(Clone, Debug)]
pub struct Injector {
    nodes: Nodes,
    /// For each node.
    longest_delay_us: Arc<[AtomicU64]>,
    calm_us: u64,
}

impl Injector {
    /// Without a fault, messages take up to `calm_us`.
    pub fn new(nodes: &Nodes, calm_us: u64, mut rng: Rng) -> Injector {
        let longest_delay_us: Arc<[AtomicU64]> =
            (0..nodes.len()).map(|_| AtomicU64::new(calm_us)).collect();
        let longest = Arc::clone(&longest_delay_us);
        nodes.set_delay(move |message| {
            Duration::from_micros(rng.log_between(1, longest[message.node].load(Ordering::Relaxed)))
        });
        Injector { nodes: nodes.clone(), longest_delay_us, calm_us }
    }

    /// Begins a fault.
    pub fn begin(&self, node: usize, fault: NodeFault<'_>) {
        match fault {
            NodeFault::Delay { longest_ms } => self.set_delay(node, longest_ms.max(1) * 1_000),
            NodeFault::Partition(Some(host)) => host.separate(node),
            NodeFault::Partition(None) => self.nodes.isolate(node),
            NodeFault::Restart { .. } => self.nodes.stop(node),
            NodeFault::Drift { ppm } => self.set_drift(node, ppm),
        }
    }

    /// Ends a fault, and with it any other of its kind at this node.
    pub fn end(&self, node: usize, fault: NodeFault<'_>) {
        match fault {
            NodeFault::Delay { .. } => self.set_delay(node, self.calm_us),
            NodeFault::Partition(Some(host)) => host.rejoin(node),
            NodeFault::Partition(None) => self.nodes.reconnect(node),
            NodeFault::Restart { keeps_data } => self.nodes.restart(node, keeps_data),
            NodeFault::Drift { .. } => self.set_drift(node, 0),
        }
    }

    fn set_delay(&self, node: usize, longest_us: u64) {
        self.longest_delay_us[node].store(longest_us, Ordering::Relaxed);
    }

    fn set_drift(&self, node: usize, ppm: i32) {
        self.nodes.server(node, |server, now| server.clock().set_drift(now, ppm.into()));
    }
}

//! Waits for the nodes while a client connects.

use std::ops::ControlFlow;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::clock::{duration_of, span_of};
use crate::connect_error::{ConnectError, NodeError};
use crate::net::node::Node;
use crate::protocol::restart_guard::quorum_counts_in;
use crate::protocol::{Instant, Micros, quorum};

/// How long to wait for the remaining nodes once a majority is ready. That is enough to find a
/// server that is listed twice, and short enough not to matter if a server is down.
const GRACE: Duration = Duration::from_millis(250);

/// A call of `connect` that has not returned yet.
pub(crate) struct Startup {
    timeout: Duration,
    timeout_at: Micros,
    /// When to stop waiting for the remaining nodes. `None` until a majority is ready.
    grace_end: Option<Micros>,
    reply: oneshot::Sender<Result<(), ConnectError>>,
}

impl Startup {
    pub(crate) fn new(
        timeout: Duration,
        now: Micros,
        reply: oneshot::Sender<Result<(), ConnectError>>,
    ) -> Startup {
        let timeout_at = now.plus(span_of(timeout));
        Startup { timeout, timeout_at, grace_end: None, reply }
    }

    pub(crate) fn deadline(&self) -> Micros {
        self.grace_end.map_or(self.timeout_at, |grace_end| grace_end.min(self.timeout_at))
    }

    /// Checks the nodes, and answers the call if the client is ready or has failed. Returns `Break` if the
    /// task must end, and the `Startup` if it is not finished.
    ///
    /// For a cluster, one shard is enough: its locks do not need the others.
    pub(crate) fn check(
        mut self,
        nodes: &mut [Node],
        is_cluster: bool,
        now: Micros,
    ) -> (ControlFlow<()>, Option<Startup>) {
        if self.reply.is_closed() {
            return (ControlFlow::Break(()), None);
        }
        if let Some(error) = duplicate(nodes) {
            return self.fail(error);
        }
        let ready = nodes.iter().filter(|node| node.connection.is_up()).count();
        let (needed, grace) = if is_cluster {
            (1, self.timeout)
        } else {
            (quorum(u8::try_from(nodes.len()).unwrap_or(u8::MAX)), GRACE)
        };
        // Without the marker, a wait would be announced that another client has long since sat out.
        let decided = |node: &Node| {
            let is_ready = node.connection.is_up() && !node.is_learning_tenure(now);
            is_ready || node.error.is_some() || !node.connection.is_needed
        };
        if ready >= usize::from(needed) {
            let grace_end = *self.grace_end.get_or_insert(now.plus(span_of(grace)));
            if nodes.iter().all(decided) || now >= grace_end.min(self.timeout_at) {
                nodes.iter_mut().for_each(|node| node.process.client_ready(now));
                announce_wait(nodes, needed, now);
                // If the caller is gone, so are all handles. The closed message channel then ends
                // the task.
                let _ = self.reply.send(Ok(()));
                return (ControlFlow::Continue(()), None);
            }
            return (ControlFlow::Continue(()), Some(self));
        }
        self.grace_end = None;
        let is_usable = |node: &&Node| !node.error.as_ref().is_some_and(NodeError::is_permanent);
        let usable = nodes.iter().filter(is_usable).count();
        if now >= self.timeout_at || usable < usize::from(needed) {
            let waited = self.timeout;
            let nodes = nodes.iter_mut().map(|node| (node.name.clone(), node_error(node, waited)));
            let error = ConnectError::Unreachable { ready, nodes: Vec::from_iter(nodes) };
            return self.fail(error);
        }
        (ControlFlow::Continue(()), Some(self))
    }

    fn fail(self, error: ConnectError) -> (ControlFlow<()>, Option<Startup>) {
        // The task ends even if the caller is gone.
        let _ = self.reply.send(Err(error));
        (ControlFlow::Break(()), None)
    }
}

/// Tells people why the first lock will take so long, also those without a `tracing` subscriber.
fn announce_wait(nodes: &[Node], needed: u8, now: Micros) {
    let waits = nodes.iter().map(|node| node.grants_from().since(now).max(0));
    let wait = quorum_counts_in(&mut waits.collect::<Vec<_>>(), needed).map(duration_of);
    let is_long = |wait: &Duration| *wait >= Duration::from_secs(1);
    let Some(wait) = wait.filter(is_long) else { return };
    if nodes.iter().any(|node| node.clock.is_simulated()) {
        return;
    }
    let reason = if nodes.iter().all(|node| node.process.reports_uptime()) {
        "The Redis servers have started, failed over or evicted keys so recently that they may have forgotten \
         locks. If they are new and no locks were held on them yet, set LEASEHOLD_FRESH_SERVERS=1."
    } else {
        "The user may not run INFO, so the Redis servers may have restarted a moment ago and forgotten \
         locks. Permit it with `ACL SETUSER <user> +info`."
    };
    let seconds = wait.as_secs() + 1;
    let text = format!("leasehold: the first lock can be acquired in {seconds} s. {reason}");
    if tracing::enabled!(tracing::Level::WARN) {
        tracing::warn!("{text}");
    } else {
        // Or the program would seem to hang. `eprintln!` would panic if the stream is closed.
        let _ = std::io::Write::write_all(&mut std::io::stderr(), (text + "\n").as_bytes());
    }
}

/// Why a node is not ready; `None` if it is.
fn node_error(node: &mut Node, waited: Duration) -> Option<NodeError> {
    if node.connection.is_up() {
        return None;
    }
    Some(node.error.take().unwrap_or_else(|| node.connection.no_answer(waited)))
}

fn duplicate(nodes: &[Node]) -> Option<ConnectError> {
    nodes.iter().find_map(|node| match &node.error {
        Some(NodeError::Duplicate(first)) => {
            Some(ConnectError::DuplicateNode { first: first.clone(), second: node.name.clone() })
        }
        _ => None,
    })
}

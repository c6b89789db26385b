//! How often a server wakes up by itself. Its ten times a second would be most of the jumps of a virtual clock.
//!
//! Requests find a key expired at once, whatever that rate is. It only shows in the timeouts of blocking commands, and in
//! the messages and statistics on expired keys. So a server idles until a client may depend on those.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use super::node::Node;
use super::request::Received;
use crate::scheduler::Order;

/// The settings of a server that idles.
pub(super) const IDLE: [&str; 2] = ["--hz", "1"];
const USUAL_HZ: u32 = 10;

/// Whether the servers of a run idle at first. A run that logs calls asks whether keys have expired.
pub(super) fn may_idle(order: &Order) -> bool {
    leasehold_virtual_time::is_on() && !order.logs_calls() && !order.harness.has_instances()
}

/// Whether a request asks for messages, which may be about expired keys.
pub(super) fn listens(request: &Received) -> bool {
    let tracks =
        || request.commands.iter().flatten().any(|it| it.eq_ignore_ascii_case(b"TRACKING"));
    request.verb.ends_with("SUBSCRIBE") || request.verb.starts_with("CLIENT") && tracks()
}

/// Gives a server its usual rate. That applies from its next wake-up, so requests wake it until then.
pub(super) async fn restore(nodes: Rc<Vec<Node>>, node: usize) -> io::Result<()> {
    let rate = USUAL_HZ.to_string();
    for _ in 0..USUAL_HZ {
        nodes[node].admin.lock().await.ask(&[b"CONFIG", b"SET", b"hz", rate.as_bytes()]).await?;
        tokio::time::sleep(Duration::from_secs(1) / USUAL_HZ).await;
    }
    Ok(())
}

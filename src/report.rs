//! Reports the events of leases and nodes to `tracing`, the event stream and the metrics.

use std::sync::Arc;
use std::time::Duration;

use crate::clock::duration_of;
use crate::connect_error::NodeError;
use crate::error::{Loss, Released};
use crate::events::{Event, EventSender, Risk};
use crate::label::Label;
use crate::metrics;
use crate::protocol::{Instant, Micros, NodeSet};
use crate::recording::ClientRecorder;
use crate::task::lease_table::Failure;
use crate::task::wait_queue::{RequestId, Waiter};
use crate::token::{Token, short_hash};
use crate::votes::Votes;

#[derive(Clone)]
pub(crate) struct Reporter {
    pub(crate) events: Arc<EventSender>,
    pub(crate) node_names: Arc<[String]>,
    pub(crate) recorder: ClientRecorder,
    pub(crate) label: Option<Label>,
}

impl Reporter {
    pub(crate) fn acquired(&self, key: &str, token: &Token, waiter: Option<&Waiter>, now: Micros) {
        let Some(waiter) = waiter else { return };
        let waited = duration_of(now.since(waiter.requested_at));
        let (lease, denied) = (waiter.request.0, waiter.attempts.count());
        tracing::debug!(
            key,
            lease,
            lease_id = short_hash(&token.value(self.label.as_ref())),
            denied,
            ?waited,
            "lease acquired"
        );
        metrics::acquired(waited);
        self.events.send(|| Event::Acquired { key: key.to_string(), waited, denied });
    }

    pub(crate) fn denied(&self, key: &str, request: RequestId, attempt: u32, votes: &Arc<Votes>) {
        tracing::debug!(key, lease = request.0, attempt, %votes, "attempt denied");
        metrics::denied();
        let event = || Event::Denied { key: key.to_string(), attempt, votes: (**votes).clone() };
        self.events.send(event);
    }

    pub(crate) fn not_acquired(&self, waiter: &Waiter, failure: Failure) {
        let (key, lease) = (waiter.key.display_name(), waiter.request.0);
        tracing::debug!(
            key,
            lease,
            attempts = waiter.attempts.count(),
            ?failure,
            "lock not acquired"
        );
        metrics::not_acquired();
    }

    /// `left` is how long the lease was still valid, in microseconds.
    pub(crate) fn extended(&self, key: &str, request: RequestId, left: i64, valid_for: i64) {
        let (left, valid_for) = (duration_of(left), duration_of(valid_for));
        tracing::trace!(key, lease = request.0, ?left, ?valid_for, "lease renewed");
        metrics::renewed(left);
        self.events.send(|| Event::Extended { key: key.to_string(), left, valid_for });
    }

    pub(crate) fn renewal_failed(&self, key: &str, request: RequestId, votes: &Arc<Votes>) {
        tracing::warn!(
            key,
            lease = request.0,
            %votes,
            "renewal failed; the lease is held until it expires"
        );
        metrics::renewal_failed();
        let event = || Event::RenewalFailed { key: key.to_string(), votes: (**votes).clone() };
        self.events.send(event);
    }

    pub(crate) fn lost(
        &self,
        key: &str,
        request: RequestId,
        loss: Loss,
        votes: Option<&Arc<Votes>>,
    ) {
        let displayed = votes.map(tracing::field::display);
        tracing::warn!(key, lease = request.0, cause = %loss, votes = displayed, "lease lost");
        metrics::lost(loss);
        let votes = || votes.map(|votes| (**votes).clone());
        self.events.send(|| Event::Lost { key: key.to_string(), loss, votes: votes() });
    }

    pub(crate) fn released(&self, key: &str, request: RequestId) {
        tracing::debug!(key, lease = request.0, "lease released");
        self.events.send(|| Event::Released { key: key.to_string() });
    }

    pub(crate) fn handed_over(&self, key: &str, request: RequestId) {
        tracing::debug!(key, lease = request.0, "lease handed over");
        self.events.send(|| Event::HandedOver { key: key.to_string() });
    }

    pub(crate) fn unsettled(&self, key: &str, request: RequestId, nodes: NodeSet) {
        let nodes = Released::new(&self.node_names, nodes).unsettled;
        tracing::warn!(
            key,
            lease = request.0,
            ?nodes,
            "release not acknowledged in time; the client keeps trying"
        );
        self.events.send(|| Event::Unsettled { key: key.to_string(), nodes });
    }

    pub(crate) fn node_up(&self, node: &str, new_process: bool, counts_in: Option<Duration>) {
        match counts_in {
            None => tracing::info!(node, new_process, "node connected"),
            Some(wait) => tracing::warn!(
                node,
                new_process,
                counts_in = ?wait,
                "node connected, but it may have forgotten locks; the restart guard ignores it until \
                 counts_in has passed"
            ),
        }
        let node = || node.to_string();
        self.events.send(|| Event::NodeUp { node: node(), new_process, counts_in });
    }

    pub(crate) fn locks_at_risk(&self, node: &str, risk: Risk) {
        tracing::warn!(node, "{risk}");
        self.events.send(|| Event::LocksAtRisk { node: node.to_string(), risk });
    }

    /// `server` is the address of the server, if the name of the node does not contain it. `is_new` is
    /// whether the node was connected, or has failed for another reason before.
    pub(crate) fn node_down(
        &self,
        node: &str,
        server: Option<&str>,
        error: &NodeError,
        is_new: bool,
    ) {
        metrics::node_failed(node);
        if !is_new {
            tracing::debug!(node, server, %error, "still no connection to node");
            return;
        }
        tracing::warn!(node, server, %error, "connection to node failed");
        self.events.send(|| {
            let error = match server {
                Some(server) => format!("{server}: {error}"),
                None => error.to_string(),
            };
            Event::NodeDown { node: node.to_string(), error }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;
    use std::sync::Mutex;

    use tracing::field::{Field, Visit};
    use tracing::span::{Attributes, Id, Record};
    use tracing::{Metadata, Subscriber};

    use super::*;

    /// Stores every log event as a line of `field=value` pairs.
    #[derive(Clone, Default)]
    struct LogCapture(Arc<Mutex<Vec<String>>>);

    struct Line(String);

    impl Visit for Line {
        fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
            self.0 += &format!("{}={value:?} ", field.name());
        }
    }

    impl Subscriber for LogCapture {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn event(&self, event: &tracing::Event<'_>) {
            let mut line = Line(String::new());
            event.record(&mut line);
            self.0.lock().unwrap().push(line.0);
        }
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    #[test]
    fn logs_contain_the_key_the_lease_and_the_cause() {
        let node_names = Arc::from([String::from("redis://a")]);
        let reporter = Reporter {
            events: Arc::default(),
            node_names,
            recorder: ClientRecorder::default(),
            label: None,
        };
        let log = LogCapture::default();
        tracing::subscriber::with_default(log.clone(), || {
            reporter.extended("orders", RequestId(7), 1, 2);
            reporter.lost("orders", RequestId(7), Loss::Taken, None);
            reporter.unsettled("orders", RequestId(7), NodeSet::only(0));
        });
        let lines = log.0.lock().unwrap();
        assert_eq!(lines.len(), 3);
        for line in lines.iter() {
            assert!(line.contains("orders") && line.contains("lease=7"), "{line}");
        }
        assert!(lines[1].contains("cause=the lock was taken by another client"), "{}", lines[1]);
        assert!(lines[2].contains("redis://a"), "{}", lines[2]);
    }
}

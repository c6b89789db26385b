//! The state that all connections of a proxy share: rules, partitions and counters.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::timeout;

use super::rule::{Fault, Rule};
use crate::now;

#[derive(Debug)]
pub(super) struct Network {
    started: Instant,
    shared: Mutex<Shared>,
    /// Whether [`Proxy::partition`](super::Proxy::partition) is in force. Receivers are also
    /// notified when the rules change.
    partitioned: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct Shared {
    /// Each rule, and whether it is in force. Cleared rules stay here because they keep their
    /// counts.
    rules: Vec<(Rule, bool)>,
    counts: Counts,
    open: BTreeMap<u64, watch::Sender<Connection>>,
}

/// The traffic and the faults that a proxy has counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Connections made through the proxy.
    pub connections: u64,
    /// Requests from clients.
    pub requests: u64,
    /// Replies from the server.
    pub replies: u64,
    /// One entry per rule, in the order in which the rules were added.
    pub faults: Vec<FaultCount>,
}

/// How often a rule has matched and injected its fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FaultCount {
    /// The text of the rule.
    pub fault: String,
    /// Requests that match the rule. For a partition: messages and connections that it has stopped.
    pub matched: u64,
    /// Matching requests into which the fault was injected.
    pub injected: u64,
}

/// The state of one connection.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Connection {
    /// Requests are held back.
    pub(super) is_held: bool,
    /// Closed on the client side. The server still receives the requests that were sent before.
    pub(super) is_cut: bool,
    /// Reset on both sides.
    pub(super) is_reset: bool,
}

/// The faults that apply to one request.
#[derive(Debug, Default)]
pub(super) struct Decision {
    pub(super) delay: Duration,
    pub(super) reply_delay: Duration,
    /// The first fault that is not a delay, and its duration.
    pub(super) fault: Option<(Fault, Option<Duration>)>,
    /// The texts of all rules that apply.
    pub(super) applied: Vec<String>,
}

impl Network {
    pub(super) fn new(rules: Vec<Rule>) -> Network {
        let network = Network {
            started: now(),
            shared: Mutex::default(),
            partitioned: watch::Sender::new(false),
        };
        rules.into_iter().for_each(|rule| network.add(rule));
        network
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        // No panic can leave the state half changed, so a poisoned lock is harmless.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, rule: Rule) {
        let mut shared = self.shared();
        let fault = rule.text().to_owned();
        shared.counts.faults.push(FaultCount { fault, matched: 0, injected: 0 });
        shared.rules.push((rule, true));
        self.partitioned.send_modify(|_| ());
    }

    pub(super) fn clear(&self) {
        self.shared().rules.iter_mut().for_each(|(_, is_in_force)| *is_in_force = false);
        self.partitioned.send_modify(|_| ());
    }

    pub(super) fn counts(&self) -> Counts {
        self.shared().counts.clone()
    }

    pub(super) fn count_reply(&self) {
        self.shared().counts.replies += 1;
    }

    /// Registers a connection. Returns its number, starting at 1, and its state.
    pub(super) fn open(&self) -> (u64, watch::Sender<Connection>) {
        let mut shared = self.shared();
        shared.counts.connections += 1;
        let (number, state) = (shared.counts.connections, watch::Sender::default());
        shared.open.insert(number, state.clone());
        (number, state)
    }

    pub(super) fn close(&self, number: u64) {
        self.shared().open.remove(&number);
    }

    pub(super) fn open_connections(&self) -> usize {
        self.shared().open.len()
    }

    /// Changes the state of all open connections.
    pub(super) fn change_all(&self, change: impl Fn(&mut Connection)) {
        self.shared().open.values().for_each(|connection| connection.send_modify(&change));
    }

    /// Decides which faults apply to a request that arrives now. Delays of several rules add up.
    pub(super) fn decide(&self, words: &[&[u8]], rng: &mut ChaCha8Rng) -> Decision {
        let elapsed = self.started.elapsed();
        let mut decision = Decision::default();
        let mut shared = self.shared();
        let Shared { rules, counts, .. } = &mut *shared;
        counts.requests += 1;
        for ((rule, is_in_force), count) in rules.iter().zip(&mut counts.faults) {
            let is_partition = matches!(rule.fault, Fault::Partition { .. });
            if is_partition || !is_in_force || !rule.is_active(elapsed) || !rule.matches(words) {
                continue;
            }
            count.matched += 1;
            if !rule.selects(count.matched, rng) {
                continue;
            }
            count.injected += 1;
            decision.applied.push(count.fault.clone());
            let fault = rule.fault.clone();
            match fault {
                Fault::Delay(range) => decision.delay += range.random(rng),
                Fault::DelayReply(range) => decision.reply_delay += range.random(rng),
                Fault::Drop(range) | Fault::DropReply(range) => {
                    decision.fault = Some((fault, range.map(|range| range.random(rng))));
                }
                Fault::HalfOpen(range) => decision.fault = Some((fault, Some(range.random(rng)))),
                Fault::Reset | Fault::Partition { .. } => decision.fault = Some((fault, None)),
            }
            if decision.fault.is_some() {
                break;
            }
        }
        decision
    }

    /// Whether a `partition refuse` rule is active, so that new connections are refused.
    pub(super) fn refuses(&self) -> bool {
        let is_refusing = |rule: &Rule| rule.fault == Fault::Partition { refuses: true };
        self.active_partition(is_refusing, true).is_some()
    }

    /// Waits until there is no partition. Returns whether there was one.
    pub(super) async fn wait_for_heal(&self) -> bool {
        let mut changes = self.partitioned.subscribe();
        let mut was_partitioned = false;
        loop {
            let is_partition = |rule: &Rule| matches!(rule.fault, Fault::Partition { .. });
            let by_rule = self.active_partition(is_partition, !was_partitioned);
            if by_rule.is_none() && !*changes.borrow_and_update() {
                return was_partitioned;
            }
            was_partitioned = true;
            let ends_in = by_rule.flatten().unwrap_or(Duration::MAX);
            // Both a timeout and a change are reasons to check again. The sender is a field of
            // `self`, so `changed` cannot fail.
            let _ = timeout(ends_in, changes.changed()).await;
        }
    }

    /// Finds the first active partition rule for which `is_wanted` is true. Returns the time left
    /// until it ends: `None` without such a rule, `Some(None)` if it has no end. With `counts` it
    /// is counted as an injected fault.
    fn active_partition(
        &self,
        is_wanted: impl Fn(&Rule) -> bool,
        counts: bool,
    ) -> Option<Option<Duration>> {
        let elapsed = self.started.elapsed();
        let mut shared = self.shared();
        let is_active = |(rule, is_in_force): &(Rule, bool)| {
            *is_in_force && is_wanted(rule) && rule.is_active(elapsed)
        };
        let index = shared.rules.iter().position(is_active)?;
        if counts {
            shared.counts.faults[index].matched += 1;
            shared.counts.faults[index].injected += 1;
        }
        Some(shared.rules[index].0.until.map(|until| until.saturating_sub(elapsed)))
    }

    pub(super) fn set_partitioned(&self, partitioned: bool) {
        self.partitioned.send_replace(partitioned);
    }
}

//! Compares the events of a client with what has really happened.

use std::time::Duration;

use leasehold::{Client, Event, Loss, Risk, Shortfall, Vote, Votes};

use crate::fault::{DRIFT_PPM, FaultKind};
use crate::monitor::{Monitor, ViolationKind};
use crate::plan::Pause;
use crate::timeline;

/// The default `max_ttl`, for which the restart guard must ignore a new process.
const MAX_TTL_MS: u64 = 30_000;

/// More than two clocks drift apart in that time.
const DRIFT_MS: u64 = 500;

/// Checks the events of a client that has just connected, and adds them to the timeline, until the
/// client has ended.
pub(crate) fn follow(monitor: &Monitor, number: usize, client: &Client) {
    let check = EventCheck { monitor: monitor.clone(), number, connected_ms: monitor.now_ms() };
    let names = client.nodes().to_vec();
    let mut events = client.events();
    tokio::spawn(async move {
        let number_of = |node: &String| names.iter().position(|name| name == node);
        while let Some(event) = events.next().await {
            timeline::add(&check.monitor, number, &event);
            if let Event::NodeUp { node, counts_in, .. } = &event
                && let Some(node) = number_of(node)
            {
                check.restart_guard(node, counts_in.unwrap_or_default());
            } else if let Event::LocksAtRisk { node, risk: Risk::ClockStep { seconds } } = &event
                && let Some(node) = number_of(node)
            {
                check.clock_step(node, *seconds);
            } else if let Event::Lost { key, loss: Loss::Expired, votes: Some(votes) } = &event {
                check.expiry(key, votes);
            } else if let Event::Acquired { key, .. } | Event::Extended { key, .. } = &event {
                check.monitor.check_witnesses(number, key, matches!(event, Event::Acquired { .. }));
            }
        }
    });
}

struct EventCheck {
    monitor: Monitor,
    number: usize,
    /// When `connect` returned.
    connected_ms: u64,
}

impl EventCheck {
    fn violation(&self, kind: ViolationKind, text: &str) {
        self.monitor.violation(kind, format!("client {} {text}", self.number));
    }

    fn has_fault(&self, node: usize, kind: FaultKind) -> bool {
        self.monitor.plan().faults_of(node).any(|fault| fault.kind == kind)
    }

    /// A server that has restarted since the client connected must be ignored for `max_ttl`. This
    /// finds danger even if the server has forgotten no lock.
    fn restart_guard(&self, node: usize, counts_in: Duration) {
        // After these, the uptime is not the time since the restart.
        if self.has_fault(node, FaultKind::Failover) || self.has_fault(node, FaultKind::Jump) {
            return;
        }
        let plan = self.monitor.plan();
        // In a deployment, any server may be the one behind the node.
        if plan.deployment.is_some() {
            return;
        }
        let now_ms = self.monitor.now_ms();
        let faults = plan.faults.iter().filter(|fault| fault.node == node);
        let last_restart = faults
            .filter(|fault| matches!(fault.kind, FaultKind::Crash | FaultKind::Amnesia))
            .map(|fault| fault.over_ms())
            .filter(|at_ms| (self.connected_ms + DRIFT_MS..now_ms).contains(at_ms))
            .max();
        let Some(restart_ms) = last_restart else { return };
        // After such a pause, the client may read the handshake of the previous process.
        let covers_restart =
            |pause: &Pause| (pause.at_ms..=pause.at_ms + pause.lasts_ms).contains(&restart_ms);
        let age = Duration::from_millis(now_ms - restart_ms) + counts_in;
        if age < Duration::from_millis(MAX_TTL_MS - DRIFT_MS)
            && !plan.clients[self.number].pauses.iter().any(covers_restart)
        {
            let text = format!("counts node {node} only {age:?} after its restart");
            self.violation(ViolationKind::Unguarded, &text);
        }
    }

    /// A client may report a step only if a clock has jumped, or two have drifted that far apart.
    fn clock_step(&self, node: usize, seconds: i64) {
        // Uptimes and the time between them are in whole seconds.
        const ROUNDING_MS: u64 = 2_000;
        let client_ppm = self.monitor.plan().clients[self.number].drift_ppm;
        let apart_ppm = u64::from(client_ppm.unsigned_abs() + DRIFT_PPM.unsigned_abs());
        let explained_ms = ROUNDING_MS + self.monitor.now_ms() * apart_ppm / 1_000_000;
        if seconds.unsigned_abs() * 1_000 > explained_ms && !self.has_fault(node, FaultKind::Jump) {
            let text = format!("reports a jump of {seconds} s, but node {node} had none");
            self.violation(ViolationKind::FalseClockStep, &text);
        }
    }

    /// The votes of an expired lease must show why there was no majority.
    fn expiry(&self, key: &str, votes: &Votes) {
        let blameless =
            votes.iter().filter(|(_, it)| matches!(it, Vote::Granted | Vote::NotNeeded));
        if votes.shortfall() == Shortfall::NoQuorum
            && blameless.count() * 2 > self.monitor.plan().nodes
        {
            let text = format!("names no cause for the expiry of {key}: {votes}");
            self.violation(ViolationKind::NoCause, &text);
        }
    }
}

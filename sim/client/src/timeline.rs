//! What happened in a run, for people.

use std::fmt;

use leasehold::Event;
use serde::{Deserialize, Serialize};

use crate::monitor::Monitor;

// Who an entry is about, if that is neither a client nor a node.
pub(crate) const VIOLATION: &str = "***";
pub(crate) const PREDICTION: &str = "predicted";
pub(crate) const EPISODE: &str = "episode";
pub(crate) const FEATURE: &str = "feature";

// The first words of the entries that make up a lease.
pub(crate) const WANTS: &str = "wants";
pub(crate) const DENIED: &str = "was denied";
pub(crate) const ACQUIRED: &str = "acquired";
pub(crate) const RENEWED: &str = "renewed";
const LOST: &str = "lost";
const RELEASED: &str = "released";
const HANDED: &str = "handed";
pub(crate) const ENDS_OF_LEASE: [&str; 3] = [LOST, RELEASED, HANDED];

/// Something that happened in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When it happened, in milliseconds since the start of the run.
    pub at_ms: u64,
    /// The client or node, for instance "client 1".
    pub who: String,
    pub what: String,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { at_ms, who, what } = self;
        write!(f, "{:>4}.{:03}  {who:<9} {what}", at_ms / 1_000, at_ms % 1_000)
    }
}

/// Adds an event of a client to the timeline, if there is one.
pub(crate) fn add(monitor: &Monitor, number: usize, event: &Event) {
    // Every attempt of a long wait would hide everything else.
    if !matches!(event, Event::Denied { attempt, .. } if !attempt.is_power_of_two()) {
        monitor.tell(|| (format!("client {number}"), describe(event)));
    }
}

fn describe(event: &Event) -> String {
    match event {
        Event::Acquired { key, denied: 0, .. } => format!("{ACQUIRED} {key}"),
        Event::Acquired { key, denied, .. } => {
            format!("{ACQUIRED} {key} in attempt {}", denied.saturating_add(1))
        }
        Event::Denied { key, attempt, votes } => {
            format!("{DENIED} {key} in attempt {attempt}: {votes}")
        }
        Event::Extended { key, .. } => format!("{RENEWED} {key}"),
        Event::RenewalFailed { key, votes } => format!("could not renew {key}: {votes}"),
        Event::Lost { key, loss, .. } => format!("{LOST} {key}: {loss}"),
        Event::Released { key } => format!("{RELEASED} {key}"),
        Event::HandedOver { key } => format!("{HANDED} {key} over"),
        Event::Unsettled { key, nodes } => {
            format!("got no acknowledgement for the release of {key} from {}", nodes.join(", "))
        }
        Event::NodeUp { node, new_process, counts_in } => {
            let process = if *new_process { ", which is a new process" } else { "" };
            let wait = counts_in.map(|wait| format!(", ignored for {wait:?}")).unwrap_or_default();
            format!("connected to {node}{process}{wait}")
        }
        Event::NodeDown { node, error } => format!("lost its connection to {node}: {error}"),
        Event::LocksAtRisk { node, risk } => format!("was warned of {node}: {risk}"),
        Event::Missed(count) => format!("had {count} more events"),
        _ => format!("{event:?}"),
    }
}

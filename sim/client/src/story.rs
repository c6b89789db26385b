//! A run in a few lines: its servers, its faults, and the lease that a violation concerns.

use std::time::Duration;

use leasehold_world::counted;

use crate::deployment::Topology;
use crate::fault::{Fault, FaultKind};
use crate::health::CONTENDED;
use crate::monitor::Violation;
use crate::plan::{EndKind, Plan};
use crate::run::Outcome;
use crate::timeline::{
    ACQUIRED, DENIED, ENDS_OF_LEASE, EPISODE, Entry, FEATURE, PREDICTION, RENEWED, VIOLATION, WANTS,
};

impl Fault {
    /// What it does, with its node as the subject.
    pub(crate) fn in_words(&self) -> String {
        let time = Duration::from_millis(self.lasts_ms);
        // The faults of an episode last until the episode ends them.
        let lasts = if time.is_zero() { String::new() } else { format!(" for {time:?}") };
        let slot = format!("the hash slot of key-{}", self.key.unwrap_or(0));
        match self.kind {
            FaultKind::Delay => format!("has slow messages{lasts}"),
            FaultKind::RequestLoss => "gets no more requests on its connections".to_owned(),
            FaultKind::ReplyLoss => "loses all replies on its connections".to_owned(),
            FaultKind::HalfOpen => "falls silent on its connections".to_owned(),
            FaultKind::Reset => "loses its connections".to_owned(),
            FaultKind::LateExecution => format!("gets requests {time:?} late, after a reset"),
            FaultKind::Partition => match self.client {
                Some(client) => format!("is cut off from client {client}{lasts}"),
                None => format!("is cut off{lasts}"),
            },
            FaultKind::Freeze => format!("is stopped{lasts}"),
            FaultKind::Crash => format!("is down{lasts}, and keeps its data"),
            FaultKind::Amnesia => format!("is down{lasts}, and loses its data"),
            FaultKind::FastClock => format!("has a fast clock{lasts}"),
            FaultKind::SlowClock => format!("has a slow clock{lasts}"),
            FaultKind::Scripts => "forgets its scripts".to_owned(),
            FaultKind::Failover => "is replaced by a replica with the same data".to_owned(),
            FaultKind::Restricted => "forbids INFO and CLIENT KILL, in the whole run".to_owned(),
            FaultKind::OutOfMemory => format!("is out of memory{lasts}"),
            FaultKind::Loading => format!("loads its data{lasts}"),
            FaultKind::Busy => format!("is busy with a script{lasts}"),
            FaultKind::Jump => format!("has a clock that jumps {time:?} ahead"),
            FaultKind::PlannedFailover => "takes part in a planned failover".to_owned(),
            FaultKind::UnplannedFailover => "takes part in an unplanned failover".to_owned(),
            FaultKind::ReplicaLag => format!("lags {time:?} behind its primary"),
            FaultKind::LostNotifications => format!("announces nothing{lasts}"),
            FaultKind::SlotMove => format!("takes part in a move of {slot}"),
            FaultKind::CancelledSlotMove => format!("takes part in a cancelled move of {slot}"),
        }
    }
}

impl Plan {
    /// The servers, the clients and the TTL.
    pub fn in_words(&self) -> String {
        let servers = match &self.deployment {
            None if self.nodes == 1 => "1 node".to_owned(),
            None => format!("{} independent nodes", self.nodes),
            Some(deployment) => {
                let replicas = match deployment.replicas {
                    0 => "no replica".to_owned(),
                    count => counted(count, "replica"),
                };
                let servers = match deployment.topology {
                    Topology::Sentinels(count) => {
                        format!("a primary with {replicas} and {}", counted(count, "Sentinel"))
                    }
                    Topology::Shards(count) => {
                        format!("a cluster of {}, each with {replicas}", counted(count, "shard"))
                    }
                };
                let guard = if deployment.restart_guard { "" } else { ", no restart guard" };
                let servers = servers + guard;
                match deployment.awaited {
                    0 => servers,
                    awaited => format!("{servers}, WAIT for {awaited}"),
                }
            }
        };
        let mutant = self.mutant.map_or(String::new(), |it| format!(", mutant {}", it.name()));
        let (clients, ttl) =
            (counted(self.clients.len(), "client"), Duration::from_millis(self.ttl_ms));
        format!("{servers}, {clients}, TTL {ttl:?}{mutant}")
    }

    /// The faults of servers and clients, in their order. One that hits all nodes is one entry.
    pub fn faults_in_words(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for same in self.faults.chunk_by(|a, b| *a == Fault { node: a.node, ..*b }) {
            let hits_all = same.len() > 1 && same.len() == self.servers();
            for fault in if hits_all { &same[..1] } else { same } {
                let who =
                    if hits_all { "each node".to_owned() } else { format!("node {}", fault.node) };
                entries.push(Entry { at_ms: fault.at_ms, who, what: fault.in_words() });
            }
        }
        for (number, client) in self.clients.iter().enumerate() {
            let entry = |at_ms, what| Entry { at_ms, who: format!("client {number}"), what };
            for pause in &client.pauses {
                let time = Duration::from_millis(pause.lasts_ms);
                entries.push(entry(pause.at_ms, format!("is paused for {time:?}")));
            }
            entries.extend(client.end.map(|end| entry(end.at_ms, end.kind.in_words().to_owned())));
        }
        entries.sort_by_key(|entry| entry.at_ms);
        entries
    }
}

impl EndKind {
    pub(crate) fn in_words(self) -> &'static str {
        match self {
            EndKind::Shutdown => "is shut down",
            EndKind::Crash => "is killed",
        }
    }
}

impl Outcome {
    /// What has led to `violation`, with repetitions folded. That begins with its episode or feature, or else with the
    /// leases that it concerns. It is empty if there is neither, or if the run has no timeline.
    pub fn story_of(&self, violation: &Violation) -> Vec<Entry> {
        let keys = keys_in(&violation.text);
        let concerns = |entry: &Entry| keys_in(&entry.what).iter().any(|key| keys.contains(key));
        // A client reports an event a moment after the monitor has seen its effect.
        let entries = self.timeline.iter().filter(|entry| {
            entry.at_ms <= violation.at_ms
                && ![VIOLATION, PREDICTION].contains(&entry.who.as_str())
                && (concerns(entry) || keys_in(&entry.what).is_empty())
        });
        let entries = Vec::from_iter(entries);
        let is_open = |at: &usize| {
            let ends_it = |later: &&Entry| {
                later.who == entries[*at].who
                    && later.at_ms < violation.at_ms
                    && concerns(later)
                    && ENDS_OF_LEASE.iter().any(|word| later.what.starts_with(word))
            };
            !entries[*at..].iter().any(ends_it)
        };
        let begins_with = |at: &usize, word| entries[*at].what.starts_with(word);
        let open_lease = (0..entries.len()).filter(|at| begins_with(at, ACQUIRED)).find(is_open);
        let last_request =
            (0..entries.len()).rfind(|at| begins_with(at, ACQUIRED) || begins_with(at, WANTS));
        let first_mention = entries.iter().position(|entry| concerns(entry));
        let last_part =
            entries.iter().rposition(|it| [EPISODE, FEATURE].contains(&it.who.as_str()));
        let start = last_part.or(open_lease).or(last_request).or(first_mention);
        start.map_or(Vec::new(), |start| folded(&entries[start..]))
    }
}

/// The locks that one of our own texts names. Every key of a run has one of these two forms.
fn keys_in(text: &str) -> Vec<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    words.filter(|word| word.starts_with("key-") || word.starts_with(CONTENDED)).collect()
}

/// Makes one entry of the renewals of a client that follow each other, and one of its denials.
fn folded(entries: &[&Entry]) -> Vec<Entry> {
    let mut groups: Vec<Vec<&Entry>> = Vec::new();
    for entry in entries {
        let repeats = |earlier: &Entry| {
            let both = |word| earlier.what.starts_with(word) && entry.what.starts_with(word);
            both(RENEWED) || both(DENIED)
        };
        match groups.iter_mut().rfind(|group| group[0].who == entry.who) {
            Some(group) if repeats(group[0]) => group.push(entry),
            Some(_) | None => groups.push(vec![entry]),
        }
    }
    let fold = |group: Vec<&Entry>| match group[..] {
        [first, .., last] if first.what.starts_with(RENEWED) => {
            let until = format!("{}.{:03}", last.at_ms / 1_000, last.at_ms % 1_000);
            let what = format!("{} {} times, last at {until}", first.what, group.len());
            Entry { what, ..first.clone() }
        }
        // The last denial has the number of its attempt.
        _ => group[group.len() - 1].clone(),
    };
    let mut entries = Vec::from_iter(groups.into_iter().map(fold));
    entries.sort_by_key(|entry| entry.at_ms);
    entries
}

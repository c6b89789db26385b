//! What a test that passes has covered, and what it has assumed.

use std::collections::BTreeSet;
use std::fmt;

use super::Seeds;
use super::fault::{Kind, Seconds};
use super::run::Outcome;
use crate::protocol::Config;

/// What happened in the runs with faults of a test that has passed. Its text also says what was assumed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    seeds: u64,
    seeds_without_lease: u64,
    nodes: usize,
    most_processes: usize,
    virtual_ms: u64,
    requests: u64,
    leases: u64,
    lost_leases: u64,
    delays: u64,
    partitions: u64,
    pauses: u64,
    restarts: u64,
    drifts: u64,
    drift_ppm: i32,
    has_long_pauses: bool,
    may_lose_data: bool,
    data_requests: u64,
    has_data_server: bool,
    has_plain_tasks: bool,
    never_paused: BTreeSet<usize>,
    /// The errors of the data server that a real one would not give.
    unsupported: BTreeSet<String>,
}

impl Coverage {
    pub(super) fn new(seeds: &Seeds, config: &Config) -> Coverage {
        Coverage {
            nodes: seeds.nodes,
            drift_ppm: seeds.drift_ppm(),
            has_long_pauses: seeds.long_pauses,
            may_lose_data: seeds.may_lose_data(config),
            ..Coverage::default()
        }
    }

    pub(super) fn add(&mut self, run: &Outcome) {
        self.seeds += 1;
        self.seeds_without_lease += u64::from(run.grants.is_empty());
        self.most_processes = self.most_processes.max(run.processes);
        self.virtual_ms += run.end_ms;
        self.requests += run.requests.len() as u64;
        self.leases += run.grants.len() as u64;
        self.lost_leases += run.lost_leases;
        self.data_requests += run.data_requests as u64;
        self.has_data_server |= run.has_data_server;
        self.has_plain_tasks |= run.has_plain_tasks;
        self.never_paused.extend(&run.never_paused);
        self.unsupported.extend(run.history.unsupported.iter().cloned());
        for fault in &run.injected {
            match fault.kind {
                Kind::Delay { .. } | Kind::SlowData(_) => self.delays += 1,
                Kind::Partition | Kind::Isolation => self.partitions += 1,
                Kind::Pause => self.pauses += 1,
                Kind::Restart { .. } => self.restarts += 1,
                Kind::NodeDrift { .. } | Kind::ClientDrift { .. } => self.drifts += 1,
            }
        }
    }

    /// What a reader of a bare "ok" would wrongly take as tested, each with a remedy.
    pub(super) fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.lost_leases == 0 {
            let can_be_paused = self.never_paused.len() < self.most_processes;
            let setting = if !self.has_long_pauses && can_be_paused {
                "`Seeds::long_pauses(true)` tests it"
            } else {
                "a TTL that is shorter than the work tests it; set one with `Seeds::client`"
            };
            gaps.push(format!(
                "the loss of a lease, because no lease was lost in any seed; {setting}"
            ));
        }
        if !self.never_paused.is_empty() {
            let numbers = Vec::from_iter(self.never_paused.iter().map(usize::to_string));
            let plural = if numbers.len() == 1 { "" } else { "es" };
            gaps.push(format!(
                "pauses of process{plural} {}, because a lock was asked for in a task that cannot be \
                 paused with its client; to test them, ask for it in the process itself",
                numbers.join(", ")
            ));
        }
        if self.has_data_server && self.data_requests == 0 {
            let text = "faults of the data server, because no process used it; `Process::redis` connects one";
            gaps.push(text.to_owned());
        }
        gaps.extend(self.unsupported.iter().map(|error| {
            format!("a request that the simulated server lacks, and has answered with: {error}")
        }));
        gaps
    }

    /// Returns how many seeds ran.
    pub fn seeds(&self) -> u64 {
        self.seeds
    }

    /// Returns how often a lock was acquired.
    pub fn leases(&self) -> u64 {
        self.leases
    }

    /// Returns how many leases were lost. If none was, the code that handles a loss is untested.
    pub fn lost_leases(&self) -> u64 {
        self.lost_leases
    }

    /// Returns how many faults began while the test was running.
    pub fn faults(&self) -> u64 {
        self.delays + self.partitions + self.pauses + self.restarts + self.drifts
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Coverage { seeds, nodes, most_processes, requests, leases, lost_leases, .. } = self;
        let Coverage { delays, partitions, pauses, restarts, drifts, .. } = self;
        let time = Seconds(self.virtual_ms);
        writeln!(
            f,
            "Passed:  seeds {seeds}, nodes {nodes}, processes {most_processes}, virtual time {time}"
        )?;
        writeln!(f, "Locks:   requested {requests}, acquired {leases}, lost {lost_leases}")?;
        if self.has_data_server {
            writeln!(f, "Data:    requests {}", self.data_requests)?;
        }
        writeln!(
            f,
            "Faults:  delays {delays}, partitions {partitions}, pauses {pauses}, restarts {restarts}, \
             drifts {drifts}"
        )?;
        write!(
            f,
            "Assumed: no failover, no clock jump, and a drift of at most {} ppm",
            self.drift_ppm
        )?;
        f.write_str("\n         a process is paused only where it waits")?;
        if self.has_plain_tasks {
            f.write_str("\n         tasks from `tokio::spawn` are not paused")?;
        }
        if !self.has_long_pauses {
            f.write_str("\n         no pause outlasts a lease (see `Seeds::long_pauses`)")?;
        }
        if !self.may_lose_data {
            f.write_str("\n         no restart loses data (see `Seeds::unguarded_data_loss`)")?;
        }
        if self.seeds_without_lease > 0 {
            write!(f, "\nNote:    {} of the seeds acquired no lock", self.seeds_without_lease)?;
        }
        if *most_processes == 1 {
            f.write_str("\nNote:    no second process competed for a lock")?;
        }
        self.gaps().iter().try_for_each(|gap| write!(f, "\nNote:    not tested: {gap}"))
    }
}

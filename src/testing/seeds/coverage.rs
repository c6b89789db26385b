//! What a test that passes has covered, and what it has assumed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::Seeds;
use super::aimed_coverage::AimedCoverage;
use super::difference::Difference;
use super::draw::Lock;
use super::fault::{FaultKind, Seconds};
use super::keys::KeyCount;
use super::limits::LONGEST_TTL_MS;
use super::run::Outcome;
use super::texts::shown;
use super::work::WorkCount;

/// A pass names so many keys.
const MOST_KEYS: usize = 5;

/// What happened in the runs with faults of a test that has passed. Its text also says what was assumed.
///
/// Leases, keys and faults are counted in the one run of each seed that has random faults.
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
    faults: BTreeMap<FaultKind, u64>,
    left_out: BTreeSet<FaultKind>,
    drift_ppm: i32,
    has_long_pauses: bool,
    may_lose_data: bool,
    has_unguarded_data_loss: bool,
    data_requests: u64,
    node_requests: u64,
    uses_client: bool,
    /// The keys with a TTL, if they stand for the lock.
    keys: BTreeMap<String, KeyCount>,
    longest_ttl_ms: u64,
    pub(super) has_seeded_clocks: bool,
    /// A seed that ran differently when it was repeated.
    pub(super) difference: Option<(u64, Difference)>,
    has_data_server: bool,
    has_url: bool,
    has_plain_tasks: bool,
    restartable: BTreeSet<usize>,
    never_paused: BTreeSet<usize>,
    may_break_connections: bool,
    work: WorkCount,
    pub(super) aimed: AimedCoverage,
    pub(super) played_pins: usize,
    /// The numbers of the pins that were not played, counted from 1.
    pub(super) missed_pins: Vec<usize>,
}

impl Coverage {
    pub(super) fn new(seeds: &Seeds) -> Coverage {
        Coverage {
            nodes: seeds.nodes,
            left_out: seeds.left_out.clone(),
            drift_ppm: if seeds.left_out.contains(&FaultKind::Drift) {
                0
            } else {
                seeds.drift_ppm()
            },
            has_long_pauses: seeds.long_pauses,
            may_lose_data: seeds.may_lose_data(),
            has_unguarded_data_loss: seeds.unguarded_data_loss,
            may_break_connections: seeds.allows(FaultKind::BrokenConnection),
            ..Coverage::default()
        }
    }

    pub(super) fn add(&mut self, run: &Outcome) {
        self.seeds += 1;
        self.aimed.note_seen(run);
        let has_keys = run.lock == Lock::Other && !run.keys.is_empty();
        self.seeds_without_lease += u64::from(run.grants.is_empty() && !has_keys);
        if has_keys {
            for (name, count) in &run.keys {
                let sum = self.keys.entry(name.clone()).or_default();
                sum.stored += count.stored;
                sum.expired += count.expired;
            }
            self.longest_ttl_ms =
                run.ttls.iter().map(|it| it.ttl_ms).fold(self.longest_ttl_ms, u64::max);
        }
        self.uses_client |= run.uses_client;
        self.has_seeded_clocks = run.has_seeded_clocks;
        self.node_requests += run.node_requests as u64;
        self.may_lose_data &= run.node_requests == 0 || self.has_unguarded_data_loss;
        self.most_processes = self.most_processes.max(run.processes);
        self.virtual_ms += run.end_ms;
        self.requests += run.requests.len() as u64;
        self.leases += run.grants.len() as u64;
        self.lost_leases += run.lost_leases;
        self.data_requests += run.data_requests as u64;
        self.has_data_server |= run.has_data_server;
        self.has_plain_tasks |= run.has_plain_tasks;
        self.never_paused.extend(&run.never_paused);
        self.has_url |= run.has_url;
        self.restartable.extend(&run.restartable);
        self.work.steps += run.work.steps;
        self.work.changes_of_holder += run.work.changes_of_holder;
        for fault in &run.injected {
            *self.faults.entry(fault.kind.class()).or_default() += 1;
        }
    }

    pub(super) fn has_faults(&self) -> bool {
        self.faults() > 0 || !self.aimed.faults.is_empty()
    }

    pub(super) fn has_lock(&self) -> bool {
        self.leases > 0 || self.has_other_lock()
    }

    fn has_other_lock(&self) -> bool {
        !self.uses_client && !self.keys.is_empty()
    }

    fn uses_nodes(&self) -> bool {
        !self.has_other_lock() || self.node_requests > 0
    }

    /// Why the same seeds may not pass next time.
    pub(super) fn warning(&self) -> Option<String> {
        let (seed, difference) = self.difference.as_ref()?;
        Some(format!(
            "the test is non-deterministic: seed {seed} passed twice, but its runs differ.\n{difference}"
        ))
    }

    /// What a reader of a bare "ok" would wrongly take as tested, each with a remedy.
    pub(super) fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.has_other_lock() {
            let kept = self
                .keys
                .iter()
                .filter(|(name, count)| count.expired == 0 && !self.aimed.expired.contains(*name));
            let mut names = Vec::from_iter(kept.take(MOST_KEYS + 1).map(|(name, _)| shown(name)));
            names.iter_mut().skip(MOST_KEYS).for_each(|name| *name = "and more".to_owned());
            if !names.is_empty() {
                gaps.push(format!(
                    "the loss of {}, because no such key expired in any seed; for a lock, run more seeds or shorten its TTL",
                    names.join(", ")
                ));
            }
        } else if self.lost_leases + self.aimed.lost_leases == 0 {
            let can_be_paused = self.never_paused.len() < self.most_processes
                && !self.left_out.contains(&FaultKind::Pause);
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
            gaps.push(format!(
                "pauses of {}, because a lock was asked for in a task that cannot be \
                 paused with its client; to test them, ask for it in the process itself",
                processes(self.never_paused.iter().copied())
            ));
        }
        if self.has_data_server && self.data_requests == 0 {
            let text = "faults of the data server, because no process used it; give your code `Process::redis_url` or `Process::redis`";
            gaps.push(text.to_owned());
        }
        let wants_kills = !self.restartable.is_empty() && !self.left_out.contains(&FaultKind::Kill);
        let has_hit = |kind| self.count(kind) > 0 || self.aimed.faults.contains_key(&kind);
        if wants_kills && !has_hit(FaultKind::Kill) {
            gaps.push(
                "a killed process, because no kill hit one that was running; run more seeds"
                    .to_owned(),
            );
        }
        if self.may_break_connections && !has_hit(FaultKind::BrokenConnection) {
            gaps.push(
                "a broken connection, because no seed has broken one; run more seeds".to_owned(),
            );
        }
        if self.work.steps > 0 && self.work.changes_of_holder == 0 {
            let text = "two holders, because each resource of `Process::work_step` had only one; let processes compete for the same";
            gaps.push(text.to_owned());
        }
        gaps.extend(self.aimed.gap());
        gaps.extend(self.missed_pins.iter().map(|number| {
            format!(
                "pin {number}, because the test no longer sends its requests or allows its faults; \
                 if a fix has changed them, remove it"
            )
        }));
        gaps
    }

    /// Returns how many seeds ran.
    pub fn seeds(&self) -> u64 {
        self.seeds
    }

    /// Returns how often a lock was acquired through [`Process::client`](super::Process::client).
    pub fn leases(&self) -> u64 {
        self.leases
    }

    /// Returns how many leases were lost. If none was, the code that handles a loss is untested.
    pub fn lost_leases(&self) -> u64 {
        self.lost_leases
    }

    /// Returns how often a key expired that a process had stored with a TTL, in a test of a lock other
    /// than Leasehold's.
    pub fn expired_keys(&self) -> u64 {
        self.keys.values().map(|count| count.expired).sum()
    }

    /// Returns how many faults began while the test was running.
    pub fn faults(&self) -> u64 {
        self.faults.values().sum()
    }

    /// Returns how many cells of the table of aimed faults were played. A cell is a kind of request, a fault,
    /// and the moment at which that ends.
    pub fn aimed_cells(&self) -> u64 {
        self.aimed.cells()
    }

    /// Returns how many [pins](Seeds::pin) have found their requests.
    pub fn played_pins(&self) -> u64 {
        self.played_pins as u64
    }

    fn count(&self, kind: FaultKind) -> u64 {
        self.faults.get(&kind).copied().unwrap_or(0)
    }

    /// Those that were stored most often come first.
    fn write_keys(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |name: &str, keys: &[(&String, &KeyCount)]| {
            let stored: u64 = keys.iter().map(|(_, count)| count.stored).sum();
            let expired: u64 = keys.iter().map(|(_, count)| count.expired).sum();
            format!("{name}: stored with a TTL {stored}, expired {expired}")
        };
        let mut keys = Vec::from_iter(&self.keys);
        keys.sort_by_key(|(_, count)| std::cmp::Reverse(count.stored));
        let (named, rest) = keys.split_at(keys.len().min(MOST_KEYS));
        let mut lines = Vec::from_iter(named.iter().map(|key| line(&shown(key.0), &[*key])));
        lines.extend((!rest.is_empty()).then(|| line(&format!("{} more", rest.len()), rest)));
        writeln!(f, "Keys:    {}", lines.join("\n         "))
    }

    fn write_faults(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use FaultKind::{Delay, Drift, Kill, Partition, Pause, Restart};
        let kills = (!self.restartable.is_empty()).then_some(Kill);
        let kinds = [Delay, Partition, Pause, Restart, Drift].into_iter().chain(kills);
        let counts = kinds
            .filter(|kind| !self.left_out.contains(kind))
            .filter(|kind| self.uses_nodes() || !matches!(kind, Restart | Drift))
            .map(|kind| format!("{} {}", kind.plural(), self.count(kind)));
        writeln!(f, "Faults:  {}", Vec::from_iter(counts).join(", "))?;
        if !self.left_out.is_empty() {
            let names = Vec::from_iter(self.left_out.iter().map(|kind| kind.plural()));
            writeln!(f, "         left out: {}", names.join(", "))?;
        }
        Ok(())
    }

    fn assumptions(&self) -> Vec<String> {
        let drift_ppm = if self.uses_nodes() { self.drift_ppm } else { 0 };
        let mut lines = vec![
            format!("no failover, no clock jump, and a drift of at most {drift_ppm} ppm"),
            "a process is paused only where it waits".to_owned(),
        ];
        let mut add = |applies: bool, line: &str| lines.extend(applies.then(|| line.to_owned()));
        let ordinary = (0..self.most_processes).filter(|it| !self.restartable.contains(it));
        if self.restartable.is_empty() {
            add(self.has_plain_tasks, "tasks from `tokio::spawn` are not paused");
            add(true, "no process is killed (see `Sim::restartable_process`)");
        } else {
            add(
                self.has_plain_tasks,
                "tasks from `tokio::spawn` are not paused, and a kill only cuts them off",
            );
            let has_ordinary = ordinary.clone().next().is_some();
            add(
                has_ordinary,
                &format!("no kill of {} (see `Sim::restartable_process`)", processes(ordinary)),
            );
        }
        add(!self.has_long_pauses, "no pause outlasts a lease (see `Seeds::long_pauses`)");
        add(
            self.uses_nodes() && !self.may_lose_data,
            "no restart loses data (see `Seeds::unguarded_data_loss`)",
        );
        add(self.has_data_server, "the data server never restarts");
        add(
            !self.may_break_connections && (self.has_data_server || self.node_requests > 0),
            "no connection breaks while its server runs (see `Seeds::broken_connections`)",
        );
        let node_urls = if self.node_requests > 0 { " and `node_urls`" } else { "" };
        add(
            self.has_url,
            &format!("the code opens no other socket than that of `Process::redis_url`{node_urls}"),
        );
        add(
            self.has_other_lock(),
            "the lock is among these keys, and no fault lasts more than three TTLs",
        );
        add(
            self.has_other_lock() && self.work.steps == 0,
            "your assertions would notice two holders (see `Process::work_step`)",
        );
        add(
            self.longest_ttl_ms > LONGEST_TTL_MS,
            &format!("no fault outlasts a TTL of more than {} minutes", LONGEST_TTL_MS / 60_000),
        );
        add(
            !self.has_seeded_clocks,
            "the code ignores the wall clock, which was real (see `seed_clocks_and_randomness!`)",
        );
        lines
    }
}

/// For example, "processes 0, 2".
fn processes(numbers: impl Iterator<Item = usize>) -> String {
    let numbers = Vec::from_iter(numbers.map(|number| number.to_string()));
    let plural = if numbers.len() == 1 { "" } else { "es" };
    format!("process{plural} {}", numbers.join(", "))
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Coverage { seeds, nodes, most_processes, requests, leases, lost_leases, .. } = self;
        let nodes = if self.uses_nodes() { *nodes } else { 0 };
        let time = Seconds(self.virtual_ms);
        writeln!(
            f,
            "Passed:  seeds {seeds}, nodes {nodes}, processes {most_processes}, virtual time {time}"
        )?;
        if self.has_other_lock() {
            self.write_keys(f)?;
        } else {
            writeln!(f, "Locks:   requested {requests}, acquired {leases}, lost {lost_leases}")?;
        }
        if self.has_data_server {
            writeln!(f, "Data:    requests {}", self.data_requests)?;
        }
        if self.work.steps > 0 {
            let WorkCount { steps, changes_of_holder } = self.work;
            writeln!(f, "Work:    steps {steps}, changes of holder {changes_of_holder}")?;
        }
        self.write_faults(f)?;
        write!(f, "{}", self.aimed)?;
        let pins = self.played_pins + self.missed_pins.len();
        if pins > 0 {
            writeln!(f, "Pins:    played {} of {pins}", self.played_pins)?;
        }
        write!(f, "Assumed: {}", self.assumptions().join("\n         "))?;
        if self.seeds_without_lease > 0 {
            write!(f, "\nNote:    {} of the seeds acquired no lock", self.seeds_without_lease)?;
        }
        if *most_processes == 1 {
            f.write_str("\nNote:    no second process competed for a lock")?;
        }
        self.warning().iter().try_for_each(|warning| write!(f, "\nWarning: {warning}"))?;
        self.gaps().iter().try_for_each(|gap| write!(f, "\nNote:    not tested: {gap}"))
    }
}

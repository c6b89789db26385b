//! Runs one trial: a library with one workload under one kind of faults, on three servers.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::thread::sleep;
use std::time::Duration;

use leasehold_test_servers::monotonic_us;
use leasehold_test_servers::processes::killed_with_parent;
use leasehold_test_servers::proxy::Proxy;
use leasehold_test_servers::{Program, Server, TestServerError, now};
use serde::Serialize;

use super::counting::count;
use super::monitor::Monitor;
use super::{Faults, Library, Options, Workload};
use leasehold_validate::worker::{Event, EventKind, Worker, compare, holdings};

const NODES: usize = 3;
/// The prefix of all keys.
const KEY: &str = "lock";
/// How long programs may take to exit after their run time.
const END_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than the restart guard ignores a server, which is rounded up to whole seconds.
const RESTART_INTERVAL: Duration = Duration::from_millis(3_500);
/// An attempt that takes longer counts as hung. Shorter delays may be due to a busy machine.
const HANGS_AFTER_US: i64 = 2_000_000;
/// Enough for a trial of several hours.
const MAX_LEASES: usize = 1_000_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Trial {
    pub library: Library,
    pub workload: Workload,
    pub faults: Faults,
    pub counts: Counts,
    /// How often each fault rule of the proxies was injected.
    pub injected: BTreeMap<String, u64>,
    /// Why the counts of commands cannot be trusted. Empty if they can.
    pub blind_spots: Vec<String>,
}

/// The counts of one trial, from the events of the programs and the commands of the servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Successful attempts to acquire.
    pub acquired: u64,
    /// Failed attempts to acquire.
    pub denied: u64,
    /// Attempts that took more than two seconds or never ended.
    pub hung: u64,
    /// The duration of the longest attempt.
    pub slowest_ms: i64,
    /// Renewals that servers ran. A renewal at three servers counts three times.
    pub renewals: u64,
    /// Renewals that ran after a release of the same lease.
    pub strays: u64,
    /// Renewals that stored the key again after its release.
    pub zombies: u64,
    /// Acquisitions that stored the key after the release that cleans up after them.
    pub orphans: u64,
    /// Leases that were stored but never released at a server, where the key remained until its TTL
    /// ended.
    pub unreleased: u64,
    /// Renewals that failed with "already taken" although no other client used the key.
    pub false_taken: u64,
    /// Periods in which two tasks held the lock.
    pub overlaps: u64,
    /// The duration of the longest overlap.
    pub longest_overlap_ms: i64,
    /// Programs that crashed or had to be killed.
    pub ended_badly: u64,
}

pub(super) fn run(
    options: &Options,
    program: &[OsString],
    library: Library,
    (workload, faults): (Workload, Faults),
) -> Result<Trial, TestServerError> {
    let mut nodes = (0..NODES).map(|_| Node::start()).collect::<Result<Vec<_>, _>>()?;
    let run_ms = if faults == Faults::Restarts { 2 * options.trial_ms } else { options.trial_ms };
    let (programs, tasks) = workload.size();
    let (mut proxies, mut workers) = (Vec::new(), Vec::new());
    for number in 0..programs {
        let seed = options.seed.wrapping_mul(1_000_003).wrapping_add(number);
        let mut command = killed_with_parent(program);
        command.args([workload.name(), KEY]);
        let numbers = [faults.ttl_ms(), tasks, run_ms, seed % 1_000_000];
        command.args(numbers.map(|number| number.to_string())).arg(library.option(faults));
        for (node, seed) in nodes.iter().zip(seed.wrapping_mul(31)..) {
            let address = std::net::SocketAddr::from((std::net::Ipv4Addr::LOCALHOST, 0));
            let proxy = Proxy::listen(address, &node.server, faults.rules()?, seed)?;
            command.arg(proxy.url());
            proxies.push(proxy);
        }
        workers.push(Worker::start(command)?);
    }
    // Otherwise, a program that starts slowly would run after the faults have ended.
    workers.iter().for_each(Worker::await_first_event);
    wait(&mut nodes, faults, Duration::from_millis(run_ms))?;

    // Without faults, so that the programs can finish.
    proxies.iter().for_each(Proxy::clear);
    let mut counts = Counts::default();
    let mut all_holdings = Vec::new();
    let ending = now();
    for (number, worker) in workers.into_iter().enumerate() {
        let ended = worker.end(END_TIMEOUT.saturating_sub(ending.elapsed()))?;
        if ended.events.is_empty() {
            let line = ended.stderr.trim().lines().last().unwrap_or_default();
            let message = format!("{} reported no events, only \"{line}\"", library.name());
            return Err(TestServerError::Unexpected(message));
        }
        let is_done = ended.events.iter().any(|event| event.event == EventKind::Done);
        counts.ended_badly += u64::from(!is_done || !ended.status.success());
        counts.add_events(&ended.events, workload);
        all_holdings.extend(holdings(number, &ended.events, monotonic_us()));
    }
    if workload == Workload::Contend {
        let overlaps = compare(all_holdings).overlaps;
        counts.overlaps = overlaps.len() as u64;
        let longest = overlaps.iter().map(|overlap| overlap.duration_us).max();
        counts.longest_overlap_ms = longest.unwrap_or(0) / 1_000;
    }
    let logs: Vec<_> = nodes.into_iter().map(Node::stop).collect();
    let (Counts { renewals, strays, zombies, orphans, unreleased, .. }, mut blind_spots) =
        count(&logs, KEY, MAX_LEASES);
    // Under worse faults, another library may never get as far as a renewal.
    if renewals == 0 && (library.is_leasehold() || faults == Faults::Delays) {
        blind_spots.push("no renewal was seen; choose a longer --trial".to_owned());
    }
    let counts = Counts { renewals, strays, zombies, orphans, unreleased, ..counts };

    let mut injected: BTreeMap<String, u64> = BTreeMap::new();
    for fault in proxies.iter().flat_map(|proxy| proxy.counts().faults) {
        *injected.entry(fault.fault).or_default() += fault.injected;
    }
    Ok(Trial { library, workload, faults, counts, injected, blind_spots })
}

/// Waits for `duration`. With [`Faults::Restarts`], two servers restart after each interval.
fn wait(nodes: &mut [Node], faults: Faults, duration: Duration) -> Result<(), TestServerError> {
    let started = now();
    let mut next = 0;
    while faults == Faults::Restarts && started.elapsed() + RESTART_INTERVAL < duration {
        sleep(RESTART_INTERVAL);
        for _ in 0..2 {
            nodes[next % NODES].restart()?;
            next += 1;
        }
    }
    sleep(duration.saturating_sub(started.elapsed()));
    Ok(())
}

impl Counts {
    fn add_events(&mut self, events: &[Event], workload: Workload) {
        let count = |kind| events.iter().filter(|event| event.event == kind).count() as u64;
        self.acquired += count(EventKind::Held);
        self.denied += count(EventKind::Denied);
        if workload == Workload::Renew {
            let is_false = |event: &&Event| event.event == EventKind::Failed && event.taken;
            self.false_taken += events.iter().filter(is_false).count() as u64;
        }
        let mut asked_us: BTreeMap<u32, i64> = BTreeMap::new();
        let mut durations_us = Vec::new();
        for event in events {
            if event.event == EventKind::Asks {
                asked_us.insert(event.task, event.at_us);
            } else if matches!(event.event, EventKind::Held | EventKind::Denied)
                && let Some(asked_us) = asked_us.remove(&event.task)
            {
                durations_us.push(event.at_us - asked_us);
            }
        }
        let ended_us = monotonic_us();
        durations_us.extend(asked_us.into_values().map(|asked_us| ended_us - asked_us));
        self.hung += durations_us.iter().filter(|us| **us > HANGS_AFTER_US).count() as u64;
        self.slowest_ms = self.slowest_ms.max(durations_us.into_iter().max().unwrap_or(0) / 1_000);
    }
}

/// A server and the recording of its commands.
struct Node {
    server: Server,
    monitor: Monitor,
    /// One for each process before the last restart.
    logs: Vec<Vec<u8>>,
}

impl Node {
    fn start() -> Result<Node, TestServerError> {
        let server = Server::start(Program::Redis, &[])?;
        let monitor = Monitor::start(&server)?;
        Ok(Node { server, monitor, logs: Vec::new() })
    }

    fn restart(&mut self) -> Result<(), TestServerError> {
        self.server.restart()?;
        let before = std::mem::replace(&mut self.monitor, Monitor::start(&self.server)?);
        self.logs.push(before.stop());
        Ok(())
    }

    fn stop(mut self) -> Vec<Vec<u8>> {
        self.logs.push(self.monitor.stop());
        self.logs
    }
}

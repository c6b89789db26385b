//! The servers and the worker processes of a soak test, with a proxy between each worker and each
//! server.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::thread::{self, JoinHandle, sleep};
use std::time::Duration;

use leasehold_test_servers::monotonic_us;
use leasehold_test_servers::processes::killed_with_parent;
use leasehold_test_servers::{Proxy, Server, TIMEOUT, TestServerError};
use rustix::process::Signal;

use super::recordings::{Recordings, check_recordings};
use super::{LONGEST_DELAY, NODES, Soak, SoakResult, TTL, WORKERS};
use crate::worker::{Event, EventKind, Holding, Worker, compare, holdings};

pub(super) struct Cluster {
    pub(super) servers: Vec<Server>,
    /// Indexed by worker and server.
    pub(super) proxies: Vec<Vec<Proxy>>,
    workers: Vec<Worker>,
    /// The number of each running worker. Every worker that is started gets a new one.
    numbers: Vec<usize>,
    command: Vec<OsString>,
    seed: u64,
    directory: PathBuf,
    /// The results of the workers that have ended.
    result: SoakResult,
    holdings: Vec<Holding>,
    recordings: Vec<JoinHandle<Recordings>>,
}

impl Cluster {
    pub(super) fn start(soak: &Soak, drift_ppm: i64) -> Result<Cluster, TestServerError> {
        let mut cluster = Cluster {
            servers: Vec::new(),
            proxies: Vec::new(),
            workers: Vec::new(),
            numbers: Vec::new(),
            command: soak.worker.clone(),
            seed: soak.seed,
            directory: soak.directory.clone(),
            result: SoakResult::default(),
            holdings: Vec::new(),
            recordings: Vec::new(),
        };
        for _ in 0..NODES {
            let server = Server::start_with_clock(soak.program, &[])?;
            server.clock().ok_or(TestServerError::NoClock)?.run(drift_ppm)?;
            cluster.servers.push(server);
        }
        for index in 0..WORKERS {
            let proxies = cluster.servers.iter().map(|server| Proxy::start(server, Vec::new()));
            let proxies = proxies.collect::<Result<_, _>>()?;
            cluster.proxies.push(proxies);
            let worker = cluster.start_worker(index)?;
            cluster.workers.push(worker);
            cluster.numbers.push(index);
        }
        Ok(cluster)
    }

    /// Starts a worker that connects through the proxies of worker `index`.
    fn start_worker(&mut self, index: usize) -> Result<Worker, TestServerError> {
        let number = self.result.workers;
        self.result.workers += 1;
        let directory = self.directory.join(number.to_string());
        fs::create_dir(&directory)
            .map_err(TestServerError::system("creating a directory for recordings"))?;
        let mut command = killed_with_parent(&self.command);
        command.args([self.seed.to_string(), number.to_string()]);
        command.args(self.proxies[index].iter().map(Proxy::url));
        command.env("LEASEHOLD_RECORD", &directory);
        Worker::start(command)
    }

    /// Starts a new worker in place of worker `index`, and kills the old one or asks it to end.
    pub(super) fn replace_worker(
        &mut self,
        index: usize,
        kills: bool,
    ) -> Result<(), TestServerError> {
        let number = self.result.workers;
        let next = self.start_worker(index)?;
        let worker = std::mem::replace(&mut self.workers[index], next);
        let ended = std::mem::replace(&mut self.numbers[index], number);
        self.end_worker(worker, ended, kills)
    }

    pub(super) fn signal(&self, index: usize, signal: Signal) -> Result<(), TestServerError> {
        self.workers[index].signal(signal)
    }

    fn end_worker(
        &mut self,
        worker: Worker,
        number: usize,
        kills: bool,
    ) -> Result<(), TestServerError> {
        let ended = worker.end(if kills { Duration::ZERO } else { TIMEOUT })?;
        self.holdings.extend(holdings(number, &ended.events, monotonic_us()));
        self.result.add_events(&ended.events);
        if !kills && !ended.status.success() {
            let error = format!("worker {number} ended with {}: {}", ended.status, ended.stderr);
            self.result.errors.push(error);
        }
        let directory = self.directory.join(number.to_string());
        self.recordings.push(thread::spawn(move || check_recordings(&directory)));
        Ok(())
    }

    /// Ends all workers and checks their events, their recordings and the keys that are left.
    pub(super) fn stop(mut self) -> Result<SoakResult, TestServerError> {
        // All at once, or the last tries of each would compete with all that go on.
        self.workers.iter_mut().for_each(Worker::ask_to_end);
        let workers: Vec<(Worker, usize)> =
            self.workers.drain(..).zip(std::mem::take(&mut self.numbers)).collect();
        for (worker, number) in workers {
            self.end_worker(worker, number, false)?;
        }
        sleep(LONGEST_DELAY + TTL);
        for server in &self.servers {
            // Unlike DBSIZE, KEYS does not count expired keys.
            let keys: Vec<String> = server.query(&["KEYS", "*"])?;
            self.result.keys_left += keys.len() as u64;
        }
        for thread in self.recordings {
            let panicked =
                |_| TestServerError::Unexpected("a panic while checking recordings".to_owned());
            self.result.recordings.add(thread.join().map_err(panicked)?);
        }
        self.result.errors.append(&mut self.result.recordings.errors);
        let comparison = compare(self.holdings);
        self.result.overlaps = comparison.overlaps;
        self.result.shortest_gap_us = comparison.shortest_gap_us;
        Ok(self.result)
    }
}

impl SoakResult {
    fn add_events(&mut self, events: &[Event]) {
        for event in events {
            match event.event {
                EventKind::Held => self.acquired += 1,
                EventKind::Extended => self.renewals += 1,
                EventKind::Stops => *self.ended.entry(event.error.clone()).or_default() += 1,
                EventKind::Denied => *self.denied.entry(event.error.clone()).or_default() += 1,
                EventKind::Wrong => self.errors.push(event.error.clone()),
                EventKind::Asks
                | EventKind::Failed
                | EventKind::Released
                | EventKind::Unreleased
                | EventKind::Done => {}
            }
        }
    }
}

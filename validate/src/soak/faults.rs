//! Injects random faults into servers, network and workers.
//!
//! At most two of the five servers have a fault at the same time, so that a majority always works.
//! Clocks drift all the time, within the drift allowance.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use leasehold_test_servers::proxy::Rule;
use leasehold_test_servers::rng::number;
use leasehold_test_servers::{TestServerError, now};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use rustix::process::Signal;

use super::cluster::Cluster;
use super::{GUARDED, NODES, WORKERS};

/// With a TTL of two seconds the drift allowance covers 5,530 ppm.
const MAX_DRIFT_PPM: u64 = 5_000;

const MAX_FAULTY_SERVERS: usize = (NODES - 1) / 2;

/// A fault that makes a server unavailable for some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    Down,
    Paused,
    /// The server has restarted, and clients with a restart guard ignore it.
    Guarded,
    Network,
}

pub(super) struct FaultInjector {
    rng: ChaCha8Rng,
    drift_ppm: i64,
    /// The outage of each server, and when it ends.
    servers: [Option<(Outage, Instant)>; NODES],
    paused_workers: [Option<Instant>; WORKERS],
    pub(super) counts: BTreeMap<&'static str, u64>,
}

impl FaultInjector {
    pub(super) fn new(seed: u64, drift_ppm: i64) -> FaultInjector {
        FaultInjector {
            rng: ChaCha8Rng::seed_from_u64(seed),
            drift_ppm,
            servers: [None; NODES],
            paused_workers: [None; WORKERS],
            counts: BTreeMap::new(),
        }
    }

    fn index(&mut self, count: usize) -> usize {
        number(&mut self.rng, 0..count as u64) as usize
    }

    /// Injects a fault into a server, and sometimes one into a worker.
    pub(super) fn inject(&mut self, cluster: &mut Cluster) -> Result<(), TestServerError> {
        let (server, worker) = (self.index(NODES), self.index(WORKERS));
        let faulty = self.servers.iter().flatten().count();
        if faulty < MAX_FAULTY_SERVERS && self.servers[server].is_none() {
            let fault = self.inject_server_fault(cluster, server)?;
            *self.counts.entry(fault).or_default() += 1;
        }
        if self.paused_workers[worker].is_none()
            && let Some(fault) = self.inject_worker_fault(cluster, worker)?
        {
            *self.counts.entry(fault).or_default() += 1;
        }
        Ok(())
    }

    fn inject_server_fault(
        &mut self,
        cluster: &mut Cluster,
        index: usize,
    ) -> Result<&'static str, TestServerError> {
        let server = &mut cluster.servers[index];
        let until = now() + Duration::from_millis(number(&mut self.rng, 100..3_000));
        let (outage, fault) = match self.index(8) {
            0 => {
                server.kill();
                (Outage::Down, "a server is killed, and restarts empty")
            }
            1 => {
                server.pause()?;
                (Outage::Paused, "a server is paused")
            }
            2 => {
                server.query::<()>(&["SCRIPT", "FLUSH"])?;
                return Ok("a server loses its scripts");
            }
            3 => {
                server.query::<i64>(&["CLIENT", "KILL", "TYPE", "normal"])?;
                return Ok("a server closes its connections");
            }
            4 => {
                let drift_ppm = number(&mut self.rng, 0..2 * MAX_DRIFT_PPM) as i64;
                let clock = server.clock().ok_or(TestServerError::NoClock)?;
                clock.run(self.drift_ppm + drift_ppm - MAX_DRIFT_PPM as i64)?;
                return Ok("the drift of a server's clock changes");
            }
            _ => (Outage::Network, self.inject_network_fault(cluster, index)?),
        };
        self.servers[index] = Some((outage, until));
        Ok(fault)
    }

    /// Adds a fault rule to the proxies between a server and one worker or all workers.
    fn inject_network_fault(
        &mut self,
        cluster: &Cluster,
        server: usize,
    ) -> Result<&'static str, TestServerError> {
        let rng = &mut self.rng;
        let (min, late, nth) = (number(rng, 0..20), number(rng, 200..3_000), number(rng, 1..20));
        let max = min + number(rng, 0..200);
        let faults = [
            ("requests are delayed", format!("delay {min}ms..{max}ms")),
            ("replies are delayed", format!("reply_delay {min}ms..{max}ms")),
            ("a request is lost with its connection", format!("loss {late}ms #{nth}")),
            ("a reply is lost with its connection", format!("reply_loss {late}ms #{nth}")),
            ("connections are reset", format!("reset /{nth}")),
            (
                "a connection ends, and a request arrives later",
                format!("late_execution {late}ms /{nth}"),
            ),
            (
                "a connection ends, and a SET arrives later",
                format!("late_execution {late}ms SET #{nth}"),
            ),
            ("a partition; new connections wait", "partition".to_owned()),
            ("a partition; new connections fail", "partition refuse".to_owned()),
        ];
        let (fault, rule) = &faults[self.index(9)];
        let rule: Rule = rule.parse()?;
        let (all, one) = (self.index(2) == 0, self.index(WORKERS));
        for (worker, proxies) in cluster.proxies.iter().enumerate() {
            if all || worker == one {
                proxies[server].add(rule.clone());
            }
        }
        Ok(fault)
    }

    fn inject_worker_fault(
        &mut self,
        cluster: &mut Cluster,
        index: usize,
    ) -> Result<Option<&'static str>, TestServerError> {
        Ok(match self.index(60) {
            0..=5 => {
                cluster.signal(index, Signal::STOP)?;
                let duration = Duration::from_millis(number(&mut self.rng, 10..4_000));
                self.paused_workers[index] = Some(now() + duration);
                Some("a worker is paused")
            }
            6 => {
                cluster.replace_worker(index, true)?;
                Some("a worker is killed and replaced")
            }
            7 => {
                cluster.replace_worker(index, false)?;
                Some("a worker ends and is replaced")
            }
            _ => None,
        })
    }

    /// Ends the faults that are due, or all faults.
    pub(super) fn end(&mut self, cluster: &mut Cluster, all: bool) -> Result<(), TestServerError> {
        let now = now();
        for (index, slot) in self.servers.iter_mut().enumerate() {
            let Some((outage, _)) = slot.take_if(|(_, until)| all || *until <= now) else {
                continue;
            };
            match outage {
                Outage::Down => {
                    cluster.servers[index].restart()?;
                    *slot = Some((Outage::Guarded, now + GUARDED));
                }
                Outage::Paused => cluster.servers[index].resume()?,
                Outage::Network => {
                    cluster.proxies.iter().for_each(|proxies| proxies[index].clear());
                }
                Outage::Guarded => {}
            }
        }
        for (index, paused) in self.paused_workers.iter_mut().enumerate() {
            if paused.take_if(|until| all || *until <= now).is_some() {
                cluster.signal(index, Signal::CONT)?;
            }
        }
        Ok(())
    }
}

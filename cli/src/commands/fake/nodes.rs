//! The servers of one run, with their faults.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use leasehold_fake::{LockReport, Servers, StartError};
use leasehold_test_servers::proxy::{FaultCount, Rule, Upstream};
use leasehold_test_servers::{Proxy, TestServerError};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use super::FakeArgs;
use crate::exit::Failure;

/// How long requests may still be on their way after the command has ended.
pub(super) const DRAIN: Duration = Duration::from_secs(5);

/// With fault rules, clients connect to a proxy in front of each server.
pub(super) struct Nodes {
    servers: Servers,
    proxies: Vec<Proxy>,
}

/// What the servers have seen.
#[derive(Debug, Serialize)]
pub(super) struct Observed {
    #[serde(flatten)]
    pub(super) locks: LockReport,
    pub(super) faults: Vec<FaultCount>,
}

impl Nodes {
    pub(super) async fn start(
        args: &FakeArgs,
        rules: &[Rule],
        seed: u64,
    ) -> Result<Nodes, Failure> {
        let address = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let offset = |node| if args.port == 0 { 0 } else { node };
        let addresses: Vec<SocketAddr> =
            (0..args.nodes).map(|node| address(args.port + offset(node))).collect();
        if rules.is_empty() {
            let servers = Servers::start_with_keys(&addresses, seed, &args.keys).await?;
            if args.seeds.is_some() {
                servers.delay_lock_commands(seed);
            }
            return Ok(Nodes { servers, proxies: Vec::new() });
        }
        let hidden = vec![address(0); addresses.len()];
        let servers = Servers::start_with_keys(&hidden, seed, &args.keys).await?;
        // In a campaign, a node must not repeat the faults that its neighbour had in the run before.
        let seed = if args.seeds.is_some() { seed.wrapping_mul(args.nodes.into()) } else { seed };
        let mut proxies = Vec::new();
        for ((address, server), node) in addresses.iter().zip(servers.addresses()).zip(0..) {
            let upstream = Upstream::Tcp(server.ip().to_string(), server.port());
            let proxy = Proxy::listen(*address, upstream, rules.to_vec(), seed.wrapping_add(node));
            proxies.push(proxy.map_err(|error| {
                if let TestServerError::Listen { address, error } = error {
                    return Failure::from(StartError::Listen { address, error });
                }
                error.into()
            })?);
        }
        Ok(Nodes { servers, proxies })
    }

    /// Where clients connect.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        if self.proxies.is_empty() {
            return self.servers.addresses().to_vec();
        }
        self.proxies.iter().map(Proxy::address).collect()
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.addresses().iter().map(|address| format!("redis://{address}")).collect()
    }

    /// Waits until all connections are closed, because the last renewal of a program may arrive after
    /// its end. Returns whether they are.
    pub(super) async fn drain(&self) -> bool {
        let closed = async {
            loop {
                sleep(Duration::from_millis(10)).await;
                let proxied: usize = self.proxies.iter().map(Proxy::open_connections).sum();
                if proxied + self.servers.open_connections() == 0 {
                    return;
                }
            }
        };
        timeout(DRAIN, closed).await.is_ok()
    }

    /// Frees the ports.
    pub(super) async fn stop(self) -> Observed {
        let mut faults = Vec::new();
        self.proxies.iter().for_each(|proxy| add_counts(&mut faults, &proxy.counts().faults));
        faults.extend(self.servers.delayed().map(|count| FaultCount {
            fault: "short delays of commands on locks".to_owned(),
            matched: count,
            injected: count,
        }));
        let locks = self.servers.report();
        self.servers.stop().await;
        Observed { locks, faults }
    }
}

/// Adds the counts of the same rules at another node, or in another run.
pub(super) fn add_counts(totals: &mut Vec<FaultCount>, counts: &[FaultCount]) {
    for (total, count) in totals.iter_mut().zip(counts) {
        total.matched += count.matched;
        total.injected += count.injected;
    }
    totals.extend(counts.iter().skip(totals.len()).cloned());
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        Failure::Server(error.to_string())
    }
}

//! Which servers are declared to be new, so that the restart guard does not wait for their uptime.

use std::env;
use std::net::IpAddr;

use redis::ConnectionAddr;

use crate::endpoint::{Discovery, Endpoint};

/// With the value 1, this stands for [`fresh_servers(true)`](crate::Builder::fresh_servers).
const ALL: &str = "LEASEHOLD_FRESH_SERVERS";

/// `leasehold test` lists the local ports of the servers that it has started. The program may use others too.
const PORTS: &str = "LEASEHOLD_FRESH_PORTS";

#[derive(Clone)]
pub(crate) enum FreshServers {
    All,
    /// Only the servers that listen on these local ports are fresh.
    Local(Vec<u16>),
}

impl FreshServers {
    /// The environment decides if the builder has no `setting`. It says nothing about simulated servers.
    pub(crate) fn new(setting: Option<bool>, is_simulated: bool) -> FreshServers {
        match setting {
            Some(true) => FreshServers::All,
            Some(false) => FreshServers::Local(Vec::new()),
            None if is_simulated => FreshServers::Local(Vec::new()),
            None if env::var_os(ALL).is_some_and(|it| it == "1") => FreshServers::All,
            None => {
                let ports = env::var(PORTS).unwrap_or_default();
                FreshServers::Local(ports.split(',').filter_map(|it| it.parse().ok()).collect())
            }
        }
    }

    pub(crate) fn includes(&self, node: &Endpoint) -> bool {
        let FreshServers::Local(ports) = self else { return true };
        let is_listed = |address: &ConnectionAddr| {
            let ConnectionAddr::Tcp(host, port) = address else { return false };
            let is_local = host == "localhost" || host.parse() == Ok(IpAddr::from([127, 0, 0, 1]));
            is_local && ports.contains(port)
        };
        match &node.discovery {
            Discovery::Sentinel { sentinels, .. } => sentinels.iter().all(is_listed),
            Discovery::Address | Discovery::Cluster { .. } => {
                is_listed(node.connection_info().addr())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_declares_only_the_server_on_this_machine_fresh() {
        let fresh = FreshServers::Local(vec![7001, 7002]);
        for (url, is_fresh) in [
            ("redis://127.0.0.1:7001", true),
            ("redis://localhost:7002/3", true),
            ("redis+cluster://localhost:7001", true),
            ("redis+sentinel://localhost:7001,localhost:7002/mymaster", true),
            ("redis://127.0.0.1:7003", false),
            ("redis://staging:7001", false),
            ("redis+sentinel://localhost:7001,staging:7002/mymaster", false),
        ] {
            assert_eq!(fresh.includes(&Endpoint::parse(url).unwrap()), is_fresh, "{url}");
        }
    }
}

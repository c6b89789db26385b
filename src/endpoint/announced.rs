//! Turns the addresses that Sentinels and clusters announce into those that the client connects to.

use std::fmt;
use std::net::Ipv6Addr;

use redis::ConnectionAddr;

use super::address::{display_address, host_port, with_host};
use super::redact::redact;
use super::url::parse_host;
use crate::connect_error::{BadUrl, UrlProblem};

/// What a cluster announces for a server that should have a host name, but has none.
pub(crate) const UNKNOWN_HOST: &str = "?";

/// One side of a mapping.
#[derive(Clone, PartialEq, Eq)]
struct Pattern {
    host: String,
    port: Option<u16>,
}

impl Pattern {
    fn parse(text: &str) -> Result<Pattern, BadUrl> {
        if text.parse::<Ipv6Addr>().is_ok() {
            return Ok(Pattern { host: canonical(text), port: None });
        }
        let has_port = text.contains(':') && !text.ends_with(']');
        let info = parse_host(text).ok().filter(|_| !text.ends_with(':'));
        match info.as_ref().and_then(|info| host_port(info.addr())) {
            Some((host, port @ 1..)) => {
                Ok(Pattern { host: canonical(host), port: has_port.then_some(port) })
            }
            Some(_) | None => Err(BadUrl { url: redact(text), problem: UrlProblem::MappedAddress }),
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => {
                f.write_str(&display_address(&ConnectionAddr::Tcp(self.host.clone(), port)))
            }
            None => f.write_str(&self.host),
        }
    }
}

/// One spelling for each host: lower case, and IPv6 addresses in short form without brackets.
fn canonical(host: &str) -> String {
    let host = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(host);
    host.parse::<Ipv6Addr>().map_or_else(|_| host.to_ascii_lowercase(), |ip| ip.to_string())
}

/// The pairs of [`Builder::map_address`](crate::Builder::map_address): announced, and reachable.
#[derive(Clone, Default)]
pub(crate) struct AddressMap(Vec<(Pattern, Pattern)>);

impl AddressMap {
    pub(crate) fn parse(pairs: &[(String, String)]) -> Result<AddressMap, BadUrl> {
        let mut map = AddressMap::default();
        for (announced, reachable) in pairs {
            let (announced, reachable) = (Pattern::parse(announced)?, Pattern::parse(reachable)?);
            if map.get(&announced.host, announced.port).is_some_and(|other| *other != reachable) {
                return Err(BadUrl {
                    url: announced.to_string(),
                    problem: UrlProblem::MappedTwice,
                });
            }
            map.0.push((announced, reachable));
        }
        Ok(map)
    }

    fn get(&self, host: &str, port: Option<u16>) -> Option<&Pattern> {
        self.0.iter().find(|(from, _)| from.host == host && from.port == port).map(|(_, to)| to)
    }

    /// Where to connect if `sender` announces this host and port. An empty host is that of `sender`.
    pub(crate) fn resolve(&self, sender: &ConnectionAddr, host: &str, port: u16) -> ConnectionAddr {
        // The host of the sender is reachable, so it must not be mapped a second time.
        let own = host_port(sender).map(|(own, _)| own).filter(|_| host.is_empty());
        let host = canonical(own.unwrap_or(host));
        let by_host = self.get(&host, None).filter(|_| own.is_none());
        match self.get(&host, Some(port)).or(by_host) {
            Some(to) => with_host(sender, to.host.clone(), to.port.unwrap_or(port)),
            None => with_host(sender, host, port),
        }
    }

    /// Displays a result of [`resolve`](Self::resolve), with what is mapped to it.
    pub(crate) fn describe(&self, address: &ConnectionAddr) -> String {
        let leads_there = |(from, to): &&(Pattern, Pattern)| {
            host_port(address).is_some_and(|(host, port)| {
                to.host == host && to.port.or(from.port).is_none_or(|it| it == port)
            })
        };
        let name = display_address(address);
        match self.0.iter().find(leads_there) {
            Some((from, _)) => format!("{from}, mapped to {name}"),
            None => name,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_specific_mapping_applies_once() {
        let pairs = [
            ("a", "b"),
            ("A:1", "c:2"),
            ("b", "d:9"),
            ("b:3", "b:4"),
            ("fd00:0::1", "[::1]"),
            ("[fd00::1]:1", "e"),
        ];
        let map = AddressMap::parse(&pairs.map(|(from, to)| (from.into(), to.into()))).unwrap();
        let sender = ConnectionAddr::Tcp("b".to_owned(), 7);
        for (host, port, expected) in [
            ("a", 5, "b:5"),
            ("a", 1, "c:2"),
            ("B", 5, "d:9"),
            ("", 5, "b:5"),
            ("", 3, "b:4"),
            ("fd00::1", 5, "[::1]:5"),
            ("[FD00::1]", 1, "e:1"),
            ("other", 1, "other:1"),
        ] {
            assert_eq!(display_address(&map.resolve(&sender, host, port)), expected);
        }
    }
}

//! The addresses of servers as users write them, for `--via` and for the warning about other servers.
//!
//! `connections` finds them in the value of a variable, and `pair` finds the variable that has the other half.

mod connection;
mod keywords;
pub(crate) mod kinds;
pub(crate) mod pair;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

pub(crate) use connection::{Connection, Form, connections};

/// A variable such as `DB_HOST` may mean any of these.
pub(crate) const DATABASE_PORTS: [u16; 5] = [1433, 1521, 3306, 5432, 27017];

/// A Unix socket, or an address that cannot be read, has an empty host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Address {
    /// A name or a number, without the brackets of IPv6.
    pub host: String,
    /// `None` if no port is written.
    pub port: Option<u16>,
}

/// The host and the port of a server as parts of a longer text, so that they can be replaced in it.
#[derive(Clone, Copy)]
pub(crate) struct Written<'a> {
    pub(crate) host: &'a str,
    pub(crate) port: Option<&'a str>,
}

impl<'a> Written<'a> {
    /// An address of IPv6 has a port only after brackets.
    fn split(text: &'a str) -> Written<'a> {
        match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
                Written { host, port: Some(port) }
            }
            _ => Written { host: text, port: None },
        }
    }

    /// `None` unless it has the form of a host and a port.
    pub(crate) fn address(&self) -> Option<Address> {
        let port = self.port.map(str::parse).transpose().ok()?;
        let host = match self.host {
            // SQL Server's names for this machine.
            "." | "(local)" => "127.0.0.1",
            host => host.trim_matches(['[', ']']),
        };
        let is_name =
            host.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
        ((1..=253).contains(&host.len()) && (is_name || host.parse::<IpAddr>().is_ok()))
            .then(|| Address { host: host.to_owned(), port })
    }
}

impl Address {
    /// `HOST` or `HOST:PORT`.
    pub fn parse(text: &str) -> Option<Address> {
        Written::split(text).address()
    }

    pub(crate) fn is_localhost(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost")
    }

    /// Where the server may listen, if it is on this machine and has a port. No name is looked up.
    pub(crate) fn local_sockets(&self) -> Option<Vec<SocketAddr>> {
        let port = self.port.filter(|port| *port > 0)?;
        if self.is_localhost() {
            return Some(vec![
                (Ipv4Addr::LOCALHOST, port).into(),
                (Ipv6Addr::LOCALHOST, port).into(),
            ]);
        }
        let host: IpAddr = self.host.parse().ok()?;
        host.is_loopback().then(|| vec![(host, port).into()])
    }

    /// Without a port, it covers all ports of its host.
    pub fn covers(&self, other: &Address) -> bool {
        let is_local = |host: &str| {
            ["localhost", "127.0.0.1", "::1", "0.0.0.0"].contains(&&*host.to_lowercase())
        };
        let is_same_host = self.host.eq_ignore_ascii_case(&other.host)
            || is_local(&self.host) && is_local(&other.host);
        !self.host.is_empty() && is_same_host && self.covers_port_of(other)
    }

    /// What a variable stands for. It never means every server of its host.
    pub fn with_ports(&self) -> Vec<Address> {
        let ports = self.port.map_or(DATABASE_PORTS.to_vec(), |port| vec![port]);
        ports.into_iter().map(|port| Address { port: Some(port), ..self.clone() }).collect()
    }

    fn covers_port_of(&self, other: &Address) -> bool {
        self.port.is_none() || self.port == other.port
    }

    /// The same, after asking the system for the numbers of its host. That sends nothing to the host itself.
    pub fn resolves_to(&self, other: &Address) -> bool {
        self.covers_port_of(other)
            && (&*self.host, 0)
                .to_socket_addrs()
                .into_iter()
                .flatten()
                .any(|own| own.ip().to_string() == other.host)
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Address {
        Address { host: address.ip().to_string(), port: Some(address.port()) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.host.as_str(), self.port) {
            ("", _) => f.write_str("a server"),
            (host, None) => f.write_str(host),
            (host, Some(port)) if host.contains(':') => write!(f, "[{host}]:{port}"),
            (host, Some(port)) => write!(f, "{host}:{port}"),
        }
    }
}

//! The parser for the URLs of servers, Unix sockets, Sentinels and clusters.
//!
//! Every part is obeyed or refused: a part that was dropped could put the lock in another place than
//! that of other clients with the same URL. General URL parsers accept no list of hosts, so this one
//! splits the URL, and leaves single addresses and percent-decoding to libraries.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use redis::{
    ConnectionAddr, ConnectionInfo, IntoConnectionInfo, ProtocolVersion, RedisConnectionInfo,
};

use super::address::{display_addresses, host_port, over_tls};
use super::{Discovery, Endpoint, complete_login};
use crate::connect_error::UrlProblem;
use crate::net::topology::Topology;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Server,
    Socket,
    Sentinel,
    Cluster,
}

/// What a URL says besides its addresses.
struct Settings {
    kind: Kind,
    uses_tls: bool,
    login: RedisConnectionInfo,
    sentinel_login: Option<RedisConnectionInfo>,
}

pub(super) fn parse(url: &str) -> Result<Endpoint, UrlProblem> {
    // A URL from a file often ends with a line break.
    let url = url.trim_ascii();
    if url.contains(['\t', '\n', '\r']) {
        return Err(UrlProblem::Unescaped);
    }
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    if has_misplaced_password(base) {
        return Err(UrlProblem::ConnectionString);
    }
    let (scheme, rest) = base.split_once(':').ok_or(UrlProblem::Unparsable)?;
    let scheme = scheme.to_ascii_lowercase();
    let settings = Settings::of_scheme(&scheme)?;
    if rest.contains("://") {
        Err(UrlProblem::SeveralUrls)
    } else if settings.uses_tls && url.ends_with("#insecure") {
        Err(UrlProblem::Insecure)
    } else if query.contains('#') {
        Err(UrlProblem::Unescaped)
    } else if settings.kind == Kind::Socket {
        parse_socket(base, query, settings)
    } else {
        let rest = rest.strip_prefix("//").ok_or(UrlProblem::Unparsable)?;
        parse_network(&scheme, rest, query, settings)
    }
}

/// Finds `host,password=…` and the like, where the password would become part of the node's name.
fn has_misplaced_password(base: &str) -> bool {
    let names = base.split([',', ';', '&', '#', ' ']).skip(1).filter_map(|it| it.split_once('='));
    names
        .map(|(name, _)| name.to_ascii_lowercase())
        .any(|name| matches!(name.as_str(), "pass" | "password" | "sentinel_password"))
}

fn parse_socket(base: &str, query: &str, settings: Settings) -> Result<Endpoint, UrlProblem> {
    let url = redis::parse_redis_url(base).ok_or(UrlProblem::Socket)?;
    if url.fragment().is_some() {
        return Err(UrlProblem::Unescaped);
    }
    // Not from `url`, which drops an empty login.
    let authority = base.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    if !matches!(authority, None | Some("" | "localhost")) {
        return Err(UrlProblem::Socket);
    }
    let server = url.into_connection_info().map_err(|_| UrlProblem::Socket)?;
    settings.with_query(query)?.into_endpoint(server)
}

/// `rest` is what stands between `://` and the query.
fn parse_network(
    scheme: &str,
    rest: &str,
    query: &str,
    mut settings: Settings,
) -> Result<Endpoint, UrlProblem> {
    let kind = settings.kind;
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    // The name of a primary is taken literally.
    let (primary, database) = if kind == Kind::Sentinel {
        path.split_once('/').unwrap_or((path, ""))
    } else {
        ("", path)
    };
    // A later `@` may end a password that contains `/` or `?`.
    let is_ambiguous = path.contains('@') || query.contains('@');
    if is_ambiguous || authority.contains('#') || database.contains('#') {
        return Err(UrlProblem::Unescaped);
    }
    if kind == Kind::Server && hosts.contains(',') {
        return Err(UrlProblem::List);
    }
    if kind == Kind::Sentinel && primary.is_empty() {
        return Err(UrlProblem::NoPrimary);
    }
    let servers = hosts.split(',').map(|host| settings.parse_server(host));
    let servers = servers.collect::<Result<Vec<_>, _>>()?;
    let addresses: Vec<ConnectionAddr> = servers.iter().map(|it| it.addr().clone()).collect();
    let database = match database.trim_matches('/') {
        "" => 0,
        number => settings.parse_database(number)?,
    };
    settings.login = parse_login(login)?.set_db(database);
    let first = servers.into_iter().next().ok_or(UrlProblem::Unparsable)?;
    let mut endpoint = settings.with_query(query)?.into_endpoint(first)?;
    match kind {
        Kind::Server | Kind::Socket => {}
        Kind::Sentinel => {
            endpoint.name = format!("{scheme}://{}/{primary}", display_addresses(&addresses));
            endpoint.discovery =
                Discovery::Sentinel { sentinels: addresses, primary: primary.to_owned() };
        }
        Kind::Cluster => {
            endpoint.name = format!("{scheme}://{}", display_addresses(&addresses));
            let topology = Arc::new(Topology::new(addresses));
            endpoint.discovery = Discovery::Cluster { topology, shard: Some(0) };
        }
    }
    Ok(endpoint)
}

/// Parses `user:password`, of which either may be missing.
fn parse_login(text: &str) -> Result<RedisConnectionInfo, UrlProblem> {
    let (user, password) = text.split_once(':').unwrap_or((text, ""));
    let mut login = RedisConnectionInfo::default();
    if !user.is_empty() {
        login = login.set_username(decode(user)?);
    }
    if !password.is_empty() {
        login = login.set_password(decode(password)?);
    }
    Ok(login)
}

/// Parses `host` or `host:port`.
pub(super) fn parse_host(text: &str) -> Result<ConnectionInfo, UrlProblem> {
    if !text.chars().all(|it| it.is_ascii_alphanumeric() || "-._:[]".contains(it)) {
        return Err(UrlProblem::Unparsable);
    }
    let url = redis::parse_redis_url(&format!("redis://{text}")).ok_or(UrlProblem::Unparsable)?;
    if matches!(url.host_str(), Some("0.0.0.0" | "[::]")) {
        return Err(UrlProblem::Wildcard);
    }
    url.into_connection_info().map_err(|_| UrlProblem::Unparsable)
}

fn decode(text: &str) -> Result<String, UrlProblem> {
    percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| UrlProblem::Encoding)
}

impl Settings {
    fn of_scheme(scheme: &str) -> Result<Settings, UrlProblem> {
        let (base, suffix) = scheme.split_at(scheme.find('+').unwrap_or(scheme.len()));
        let uses_tls = matches!(base, "rediss" | "valkeys");
        let is_redis = uses_tls || matches!(base, "redis" | "valkey");
        let kind = match suffix {
            "" if is_redis => Kind::Server,
            "" if base == "unix" => Kind::Socket,
            "+unix" if is_redis && !uses_tls => Kind::Socket,
            "+sentinel" if is_redis => Kind::Sentinel,
            "+cluster" if is_redis => Kind::Cluster,
            _ if scheme.contains("sentinel") => return Err(UrlProblem::Sentinel),
            _ if scheme.contains("cluster") => return Err(UrlProblem::Cluster),
            _ => return Err(UrlProblem::Unparsable),
        };
        Ok(Settings { kind, uses_tls, login: RedisConnectionInfo::default(), sentinel_login: None })
    }

    fn parse_server(&self, host: &str) -> Result<ConnectionInfo, UrlProblem> {
        // The colons of an IPv6 address are in brackets.
        let has_port = host.rsplit_once(']').map_or(host, |(_, port)| port).contains(':');
        let port = if self.kind == Kind::Sentinel && !has_port { ":26379" } else { "" };
        let server = parse_host(&format!("{host}{port}"))?;
        match host_port(server.addr()) {
            Some((host, port)) if self.uses_tls => {
                let address = over_tls(host.to_owned(), port);
                Ok(server.set_addr(address))
            }
            Some(_) | None => Ok(server),
        }
    }

    fn parse_database(&self, text: &str) -> Result<i64, UrlProblem> {
        match text.parse() {
            Ok(1..) if self.kind == Kind::Cluster => Err(UrlProblem::ClusterDatabase),
            Ok(number @ 0..) => Ok(number),
            Ok(_) | Err(_) => Err(UrlProblem::Database),
        }
    }

    fn with_query(mut self, query: &str) -> Result<Settings, UrlProblem> {
        let mut seen: Vec<String> = Vec::new();
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').ok_or(UrlProblem::MalformedOption)?;
            let name = decode(name)?;
            if seen.contains(&name) {
                return Err(UrlProblem::RepeatedOption(name));
            }
            // What follows a password may be the rest of it.
            let may_be_secret = seen.iter().any(|name| name.contains("pass"))
                || !name.chars().all(|it| it.is_ascii_alphabetic() || "-_".contains(it));
            self = match self.with_option(&name, &decode(&value.replace('+', " "))?) {
                Err(UrlProblem::UnknownOption(_)) if may_be_secret => {
                    return Err(UrlProblem::MalformedOption);
                }
                result => result?,
            };
            seen.push(name);
        }
        Ok(self)
    }

    fn with_option(mut self, name: &str, value: &str) -> Result<Settings, UrlProblem> {
        match (name, self.kind) {
            ("db", kind) => {
                let wanted = self.parse_database(value)?;
                // Some Redis clients ignore this option. Obeying it would put their locks and ours in
                // different databases.
                if kind != Kind::Socket && wanted != self.login.db() {
                    return Err(UrlProblem::DatabaseOption { wanted });
                }
                self.login = self.login.set_db(wanted);
            }
            ("ssl" | "tls", _) => match (value.to_ascii_lowercase().as_str(), self.uses_tls) {
                ("true" | "1", true) | ("false" | "0", false) => {}
                _ => return Err(UrlProblem::TlsOption),
            },
            ("protocol", _) => {
                self.login = self.login.set_protocol(match value {
                    "2" | "resp2" => ProtocolVersion::RESP2,
                    "3" | "resp3" => ProtocolVersion::RESP3,
                    _ => return Err(UrlProblem::Protocol),
                });
            }
            ("user", Kind::Socket) => self.login = self.login.set_username(value),
            ("pass", Kind::Socket) => self.login = self.login.set_password(value),
            ("username" | "password", Kind::Socket) => return Err(UrlProblem::Socket),
            ("user" | "username" | "pass" | "password", _) => return Err(UrlProblem::LoginOption),
            ("sentinel_username", Kind::Sentinel) => {
                let login = self.sentinel_login.unwrap_or_default();
                self.sentinel_login = Some(login.set_username(value));
            }
            ("sentinel_password", Kind::Sentinel) => {
                let login = self.sentinel_login.unwrap_or_default();
                self.sentinel_login = Some(login.set_password(value));
            }
            ("sentinel_username" | "sentinel_password", _) => return Err(UrlProblem::Sentinel),
            _ => return Err(UrlProblem::UnknownOption(name.to_owned())),
        }
        Ok(self)
    }

    fn into_endpoint(self, server: ConnectionInfo) -> Result<Endpoint, UrlProblem> {
        let mut endpoint = Endpoint::new(server.set_redis_settings(self.login))?;
        endpoint.sentinel_login = self.sentinel_login.map(complete_login);
        Ok(endpoint)
    }
}

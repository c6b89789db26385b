//! Reads the addresses of servers from the value of a variable. Nothing else of the value is kept.

use std::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

/// How URLs and the names of variables call the servers that have data to lose, and their usual port.
const KINDS: [(&str, Option<u16>); 15] = [
    ("sentinel sentinels", Some(26379)),
    ("redis rediss redishost valkey valkeys", Some(6379)),
    ("postgres postgresql postgis pgsql psql pg pghost", Some(5432)),
    ("mysql mysql2 mariadb", Some(3306)),
    ("mongo mongodb", Some(27017)),
    ("mssql sqlserver", Some(1433)),
    ("oracle", Some(1521)),
    ("cassandra", Some(9042)),
    ("memcache memcached", Some(11211)),
    ("amqp pyamqp rabbitmq", Some(5672)),
    ("amqps", Some(5671)),
    ("kafka", Some(9092)),
    ("nats", Some(4222)),
    ("mqtt", Some(1883)),
    (
        "db database datasource jdbc broker queue sqs pulsar stomp activemq clickhouse cockroachdb neo4j elasticsearch",
        None,
    ),
];
const FILES: &str = "sqlite sqlite3 file filesystem memory";
/// The last words of the names of variables that have an address.
const ADDRESS_WORDS: &str = "host hosts hostname pghost redishost addr addrs address addresses server servers \
    nodes brokers sentinels endpoint url urls uri dsn string";
/// A variable such as `DB_HOST` may mean any of these.
const DATABASE_PORTS: [u16; 5] = [1433, 1521, 3306, 5432, 27017];

/// A Unix socket, or an address that cannot be read, has an empty host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: Option<u16>,
}

impl Address {
    /// `HOST` or `HOST:PORT`.
    pub(super) fn parse(text: &str) -> Option<Address> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
                (host, Some(port.parse().ok()?))
            }
            _ => (text, None),
        };
        let host = host.trim_matches(['[', ']']);
        let is_name =
            host.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
        ((1..=253).contains(&host.len()) && (is_name || host.parse::<IpAddr>().is_ok()))
            .then(|| Address { host: host.to_owned(), port })
    }

    /// Without a port, it covers all ports of its host.
    pub(super) fn covers(&self, other: &Address) -> bool {
        let is_local = |host: &str| {
            ["localhost", "127.0.0.1", "::1", "0.0.0.0"].contains(&&*host.to_lowercase())
        };
        let is_same_host = self.host.eq_ignore_ascii_case(&other.host)
            || is_local(&self.host) && is_local(&other.host);
        !self.host.is_empty() && is_same_host && self.covers_port_of(other)
    }

    /// What a variable stands for. It never means every server of its host.
    pub(super) fn with_ports(&self) -> Vec<Address> {
        let ports = self.port.map_or(DATABASE_PORTS.to_vec(), |port| vec![port]);
        ports.into_iter().map(|port| Address { port: Some(port), ..self.clone() }).collect()
    }

    fn covers_port_of(&self, other: &Address) -> bool {
        self.port.is_none() || self.port == other.port
    }

    /// The same, after asking the system for the numbers of its host. That sends nothing to the host itself.
    pub(super) fn resolves_to(&self, other: &Address) -> bool {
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

/// Which addresses are wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// Those of Redis, databases and brokers.
    WithData,
    Any,
}

fn is_among(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|own| own.eq_ignore_ascii_case(word))
}

fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
}

/// If a scheme or a name speaks of a server with data: its usual port, if it has one.
fn kind_of(text: &str) -> Option<Option<u16>> {
    KINDS
        .iter()
        .find(|(list, _)| words(text).any(|word| is_among(list, word)))
        .map(|(_, port)| *port)
}

/// `port` is that of a variable beside this one, as `DB_PORT` is beside `DB_HOST`.
pub(super) fn in_variable(
    name: &str,
    value: &str,
    port: Option<u16>,
    wanted: Wanted,
) -> Vec<Address> {
    let last = words(name).next_back().unwrap_or_default();
    let has_word = |list| words(name).any(|word| is_among(list, word));
    let is_address = is_among(ADDRESS_WORDS, last) || has_word("connectionstrings");
    let named = kind_of(name).filter(|_| is_address && !has_word("password secret"));
    let is_meant = named.is_some() || wanted == Wanted::Any;
    let port = port.or(named.flatten());
    // A password may have `://` too, so a further URL needs a known scheme.
    let starts = value.match_indices("://").filter_map(|(at, _)| {
        let before = value[..at].trim_end_matches(|letter: char| {
            letter.is_ascii_alphanumeric() || "+-:".contains(letter)
        });
        let scheme = &value[before.len()..at];
        let is_plain = before.is_empty() && !scheme.contains(':');
        (is_plain || scheme.starts_with("http") || kind_of(scheme).is_some())
            .then_some(before.len())
    });
    let bounds: Vec<usize> = starts.chain([value.len()]).collect();
    if bounds.len() > 1 {
        let urls = bounds.windows(2).filter_map(|pair| value[pair[0]..pair[1]].split_once("://"));
        return urls.flat_map(|(scheme, rest)| in_url(scheme, rest, is_meant, port)).collect();
    }
    // Go writes `user:password@tcp(127.0.0.1:3306)/shop`.
    if let Some((_, rest)) = value.rsplit_once("@tcp(") {
        return hosts(rest.split(')').next().unwrap_or_default(), Some(3306));
    }
    if let Some(host) = field(value, "host server source")
        && (is_meant || field(value, "dbname database catalog").is_some())
    {
        // SQL Server writes `tcp:host,1433`.
        let port = field(value, "port").and_then(|port| port.parse().ok()).or(port);
        return hosts(&host.replace(',', ":"), port);
    }
    let is_file = value.starts_with(['/', '.', ':'])
        || words(value).any(|word| is_among(FILES, word))
        || value.ends_with(".db");
    let needs_port = is_among("url urls uri dsn", last);
    if !is_meant || value.is_empty() || is_file && (needs_port || value.contains('/')) {
        return Vec::new();
    }
    // A single word in place of a URL may be an encoded one, with its password.
    let list = after_login(value)
        .filter(|list| !needs_port || list.contains([':', '.']) || *list == "localhost");
    hosts(list.unwrap_or_default(), port)
}

fn in_url(scheme: &str, rest: &str, is_meant: bool, port: Option<u16>) -> Vec<Address> {
    let port = match (scheme, kind_of(scheme)) {
        _ if words(scheme).any(|word| is_among(FILES, word)) => {
            return Vec::new();
        }
        (_, Some(usual)) => usual,
        _ if !is_meant => return Vec::new(),
        ("http", _) => Some(80),
        ("https", _) => Some(443),
        _ => port,
    };
    hosts(after_login(rest).unwrap_or_default(), port)
}

/// The hosts of a URL without its scheme. `None` if they cannot be told from a password that is not escaped.
fn after_login(url: &str) -> Option<&str> {
    let is_option = |at: &usize| {
        url[at + 1..]
            .trim_start_matches(|letter: char| letter.is_alphanumeric() || letter == '_')
            .starts_with('=')
    };
    let options = url.match_indices(['?', ';', ',']).map(|(at, _)| at).find(is_option);
    let (start, options) = url.split_at(options.unwrap_or(url.len()));
    let rest = start.rsplit('@').next()?;
    (!options.contains('@')).then(|| rest.split(['/', '?', '#', ';', '"', '\'']).next())?
}

/// At least one address. `port` is for those that have none.
fn hosts(list: &str, port: Option<u16>) -> Vec<Address> {
    let found = list.split(',').map_while(|item| Address::parse(item.split_whitespace().next()?));
    let found =
        Vec::from_iter(found.map(|address| Address { port: address.port.or(port), ..address }));
    if found.is_empty() { vec![Address::default()] } else { found }
}

/// The value of one of these names in a connection string, such as `host=db port=5432`.
fn field<'a>(text: &'a str, names: &str) -> Option<&'a str> {
    text.split([' ', ';']).find_map(|pair| {
        let (name, value) = pair.split_once('=')?;
        is_among(names, name.rsplit(':').next()?).then(|| value.trim_start_matches("tcp:"))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown(line: &str) -> String {
        let (name, value) = line.split_once('=').unwrap();
        let found = in_variable(name, value, None, Wanted::WithData);
        Vec::from_iter(found.iter().map(Address::to_string)).join(" ")
    }

    #[test]
    fn addresses_are_found_in_their_usual_forms() {
        for (line, expected) in [
            ("JOBS=rediss://:pw@Jobs.invalid/1", "Jobs.invalid:6379"),
            ("X=postgresql+asyncpg://app:p/w@1@[::1]:6432/shop?ssl=on", "[::1]:6432"),
            ("X=jdbc:sqlserver://db;user=sa;password=pw", "db:1433"),
            ("X=mongodb://a:1,b/shop", "a:1 b:27017"),
            ("X=redis://a:1,redis://b:2", "a:1 b:2"),
            ("X=sentinel://a;sentinel://:pw@b", "a:26379 b:26379"),
            ("JAVA_OPTS=-Dcache=redis://a:1 -Xmx1g", "a:1"),
            (r#"CONFIG={"queue":"amqp://mq"}"#, "mq:5672"),
            ("X=app:pw@tcp(db:3307)/shop", "db:3307"),
            ("X=mysql:host=db;port=3307;dbname=shop", "db:3307"),
            ("X=Server=tcp:db,1434;Database=shop;Password=pw", "db:1434"),
            ("ConnectionStrings__Redis=cache:1,password=pw", "cache:1"),
            ("X=Data Source=db,1434;Initial Catalog=shop", "db:1434"),
            ("DB_HOST=${HOST:-db}", "a server"),
            ("DATABASE_URL=cG9zdGdyZXM6Ly8", "a server"),
            ("PGHOST=db", "db:5432"),
            ("DB_HOST=db", "db"),
            ("REDIS_ADDR=cache:6380,password=pw", "cache:6380"),
            ("KAFKA_BOOTSTRAP_SERVERS=a:9093, b:9093", "a:9093 b:9093"),
            ("CELERY_BROKER_URL=redis+socket:///run/redis.sock", "a server"),
            ("X=redis://cache?password=a@b", "a server"),
        ] {
            assert_eq!(shown(line), expected, "{line}");
        }
    }

    #[test]
    fn other_values_are_no_servers() {
        for line in [
            "HTTPS_PROXY=http://proxy.invalid:3128",
            "DOCKER_HOST=unix:///run/docker.sock",
            "DATABASE_URL=sqlite:///shop.db",
            "DATABASE_URL=file:./dev.db",
            "CELERY_BROKER_URL=memory://",
            "REDIS_IMAGE=redis:7",
            "REDIS_SERVER=/usr/bin/redis-server",
            "DB_PASSWORD=horse:7",
            "DB_HOST=",
            "DATABASE_URL=data/dev.db",
            "DB_PASSWORD_SERVER=horse",
        ] {
            assert_eq!(shown(line), "", "{line}");
        }
    }

    proptest! {
        #[test]
        fn no_part_of_a_password_is_taken_for_a_host(password in "[Q7ä@:/?#;,= ]{0,12}") {
            for value in [format!("redis://app:{password}@db/0"), format!("redis://db/0?password={password}"), format!("app:{password}@db")] {
                let shown = shown(&format!("DB_URL={value}")).replace("6379", "");
                prop_assert!(!shown.contains(['Q', '7']), "{value}: {shown}");
            }
        }
    }
}

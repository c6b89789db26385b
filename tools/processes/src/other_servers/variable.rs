//! Decides which addresses in a variable are those of servers with data. Nothing else of the value is kept.

use crate::address::kinds::{is_among, kind_of, words};
use crate::address::{Address, Connection, Form, Written, connections};

const FILES: &str = "sqlite sqlite3 file filesystem memory";
/// The last words of the names of variables that have an address.
const ADDRESS_WORDS: &str = "host hosts hostname pghost pghostaddr redishost addr addrs address addresses server servers \
    nodes brokers sentinels endpoint url urls uri dsn string";

/// Which addresses are wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Those of Redis, databases and brokers.
    WithData,
    /// The addresses of any kind of server.
    Any,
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
    let needs_port = is_among("url urls uri dsn", last);
    let found =
        connections(value).into_iter().flat_map(|Connection { form, servers }| match form {
            Form::Url(scheme) => in_url(scheme, &servers, is_meant, port),
            Form::Go => addresses(&servers, Some(3306)),
            Form::Keywords { names_database } if is_meant || names_database => {
                addresses(&servers, port)
            }
            Form::Plain if is_meant && !value.is_empty() => {
                in_plain_value(value, &servers, needs_port, port)
            }
            Form::Keywords { .. } | Form::Plain => Vec::new(),
        });
    found.collect()
}

fn in_url(
    scheme: &str,
    servers: &[Written<'_>],
    is_meant: bool,
    port: Option<u16>,
) -> Vec<Address> {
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
    addresses(servers, port)
}

fn in_plain_value(
    value: &str,
    servers: &[Written<'_>],
    needs_port: bool,
    port: Option<u16>,
) -> Vec<Address> {
    let is_file = value.starts_with(['/', '.', ':'])
        || words(value).any(|word| is_among(FILES, word))
        || value.ends_with(".db");
    if is_file && (needs_port || value.contains('/')) {
        return Vec::new();
    }
    // A single word in place of a URL may be an encoded one, with its password.
    let is_word = |it: &Written<'_>| {
        it.port.is_none() && !it.host.contains([':', '.']) && it.host != "localhost"
    };
    addresses(if needs_port && servers.iter().all(is_word) { &[] } else { servers }, port)
}

/// At least one address. `port` is for those that have none.
fn addresses(servers: &[Written<'_>], port: Option<u16>) -> Vec<Address> {
    let found = servers.iter().map_while(Written::address);
    let found =
        Vec::from_iter(found.map(|address| Address { port: address.port.or(port), ..address }));
    if found.is_empty() { vec![Address::default()] } else { found }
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
            ("X=Host=db:6432;Database=shop", "db:6432"),
            ("X=host = 'a,b' port = '1,2' dbname = shop", "a:1 b:2"),
            ("X=postgresql://localhost:5432/shop?host=other", "other:5432"),
            ("X=postgresql://localhost/shop?hostaddr=192.0.2.1&port=1", "192.0.2.1:1"),
            ("X=jdbc:oracle:thin:app/pw@//db:1522/shop", "db:1522"),
            ("X=app:redis://pw@tcp(db)/shop", "db:3306"),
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

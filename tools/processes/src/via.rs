//! Finds the server of a `--via`, and puts the address of a proxy in its place.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;

use crate::address::kinds::kind_of;
use crate::address::{Address, Connection, DATABASE_PORTS, Form, Written, connections, pair};
use crate::variables::RESERVED;

type Variables = BTreeMap<String, String>;

const MYSQL_PORT: u16 = 3306;
const NO_ADDRESS: &str = "the variable has no address on this machine; write a host and a \
     port, as in 127.0.0.1:5432 or localhost:5432";

/// A server on this machine, and where its address is written.
pub struct Via {
    /// Where it may listen.
    pub sockets: Vec<SocketAddr>,
    /// `localhost` stays if it can, because a certificate may name it.
    keeps_host: bool,
    host: Place,
    port: Place,
}

/// A part of the value of a variable.
#[derive(PartialEq)]
struct Place {
    variable: String,
    value: String,
    range: Range<usize>,
}

impl Place {
    /// `part` is a slice of `value`.
    fn new(variable: &str, value: &str, part: &str) -> Place {
        let start = part.as_ptr().addr() - value.as_ptr().addr();
        Place { variable: variable.into(), value: value.into(), range: start..start + part.len() }
    }

    fn text(&self) -> &str {
        &self.value[self.range.clone()]
    }
}

/// The variables of this process that its commands get unchanged.
pub fn inherited() -> Variables {
    let all = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    all.filter(|(name, _)| !RESERVED.contains(&name.as_str())).collect()
}

/// A host and its port need one proxy, even if both are named. It gets the name of the host.
pub fn one_for_each_server(names: &[String], variables: &Variables) -> Vec<String> {
    let is_covered = |name: &String| {
        let Ok(own) = Via::find(name, variables) else { return false };
        let host = &own.host.variable;
        host != name
            && names.contains(host)
            && Via::find(host, variables).is_ok_and(|via| via.port == own.port)
    };
    let names = names.iter().enumerate().filter(|(at, name)| !names[..*at].contains(name));
    names.map(|(_, name)| name.clone()).filter(|name| !is_covered(name)).collect()
}

impl Via {
    /// Finds the server in the variable `name`. No error has the value, because it may have a login.
    pub fn find(name: &str, variables: &Variables) -> Result<Via, String> {
        if name.is_empty()
            || !name.chars().all(|letter| letter.is_alphanumeric() || "_.-".contains(letter))
        {
            let rule = "--via takes the name of a variable, not its value";
            return Err(format!("{rule}; write --via DATABASE_URL, without a $"));
        }
        let found =
            host_variable(name, variables).and_then(|host| Via::in_variable(host, variables));
        found.map_err(|reason| format!("--via {name}: {reason}"))
    }

    fn in_variable(name: &str, variables: &Variables) -> Result<Via, String> {
        let value = &variables[name];
        // A further URL is another server, or a parameter of this one.
        let Connection { form, servers } = connections(value).swap_remove(0);
        let server = match servers[..] {
            [server] if server.address().is_some() => server,
            [first, _, ..] if first.address().is_some() => {
                return Err(format!(
                    "{name} has several servers, but a proxy stands for one; leave only one"
                ));
            }
            _ => return Err(NO_ADDRESS.to_owned()),
        };
        let is_only_host = form == Form::Plain && server.host == value.trim();
        let port = match (server.port, pair::port_name(name)) {
            (Some(port), _) => Place::new(name, value, port),
            (None, Some(usual)) if is_only_host => port_variable(name, &usual, variables)?,
            (None, _) if form == Form::Plain => return Err(NO_ADDRESS.to_owned()),
            (None, _) => {
                return Err("the address has no port; write the one that the driver uses, as in \
                            localhost:5432 or port=5432"
                    .to_owned());
            }
        };
        let address = Written { port: Some(port.text()), ..server }.address();
        let address = address.filter(|it| it.port != Some(0)).ok_or_else(|| {
            format!("{} has no valid port; write a number from 1 to 65535", port.variable)
        })?;
        let sockets =
            address.local_sockets().ok_or_else(|| not_local(&address, form, name, &port))?;
        let host = Place::new(name, value, server.host);
        let keeps_host = address.is_localhost() && !may_mean_socket(form, &host, &port);
        Ok(Via { sockets, keeps_host, host, port })
    }

    /// That of one of its variables, with the address of the server itself.
    pub(crate) fn value_of(&self, name: &str) -> Option<String> {
        let place = [&self.host, &self.port].into_iter().find(|place| place.variable == name);
        place.map(|place| place.value.clone())
    }

    /// The variables that hold this address, changed to point to the proxy at `port`.
    pub(crate) fn redirected(&self, port: u16) -> Variables {
        let host = if self.keeps_host { self.host.text() } else { "127.0.0.1" };
        let mut changes = [(&self.host, host.to_owned()), (&self.port, port.to_string())];
        changes.sort_by_key(|(place, _)| place.range.start);
        let mut variables = Variables::new();
        for (place, new) in changes.into_iter().rev() {
            let value =
                variables.entry(place.variable.clone()).or_insert_with(|| place.value.clone());
            value.replace_range(place.range.clone(), &new);
        }
        variables
    }
}

/// Whether the driver may take `localhost` for a Unix socket, and so bypass the proxy. MySQL's and MariaDB's C libraries
/// do that, and so does PHP.
fn may_mean_socket(form: Form<'_>, host: &Place, port: &Place) -> bool {
    let names_mysql =
        |text: &str| ["mysql", "maria"].iter().any(|it| text.to_lowercase().contains(it));
    let number = port.text().parse().unwrap_or_default();
    let is_mysql = number == MYSQL_PORT || names_mysql(&host.variable);
    match form {
        Form::Go => false,
        Form::Url(scheme) => names_mysql(scheme) && !scheme.starts_with("jdbc:"),
        Form::Keywords { .. } => is_mysql || names_mysql(&host.value),
        // `DB_HOST` does not say which database it means, so MySQL is assumed unless the name or the port is another's.
        Form::Plain => {
            let kind = kind_of(&host.variable);
            let may_be_database = kind.is_some() || host.variable != port.variable;
            let is_other = kind.flatten().is_some() || DATABASE_PORTS.contains(&number);
            is_mysql || may_be_database && !is_other
        }
    }
}

/// The variable that has the host: `name` itself, unless that has only a port.
fn host_variable<'a>(name: &'a str, variables: &'a Variables) -> Result<&'a str, String> {
    if RESERVED.contains(&name) {
        let reason = "`test` sets that variable, and always holds the messages of Redis";
        return Err(format!("{reason}; leave it out"));
    }
    let value = variables
        .get(name)
        .ok_or("the variable is not set; export it with the address of a server on this machine")?;
    let host = match pair::host_name(name) {
        Some(usual) if !value.contains(':') => pair::host_beside(name, variables)
            .ok_or(format!("a port needs a host, and {usual} is not set; export it too"))?,
        Some(_) | None => name,
    };
    // libpq then connects there, and uses PGHOST only to authenticate.
    let has_numeric_host = variables.get("PGHOSTADDR").is_some_and(|value| !value.is_empty());
    Ok(if host == "PGHOST" && has_numeric_host { "PGHOSTADDR" } else { host })
}

/// The port beside the variable `host`. `usual` is the name that its variable should have.
fn port_variable(host: &str, usual: &str, variables: &Variables) -> Result<Place, String> {
    let name = pair::port_beside(host, variables).filter(|name| !variables[*name].is_empty());
    let (name, value) = match name {
        Some(name) => (name, variables[name].as_str()),
        // The drivers themselves read PGPORT. A program may ignore any other variable that we would invent.
        None if usual == "PGPORT" => (usual, "5432"),
        None => {
            return Err(format!(
                "{host} has no port, and {usual} is not set; export the port there if the program \
                 reads it, or write it after the host, as in localhost:5432"
            ));
        }
    };
    Ok(Place::new(name, value, value.trim()))
}

fn not_local(address: &Address, form: Form<'_>, name: &str, port: &Place) -> String {
    // Any text with a colon and a number passes for a plain address, even a login.
    if form == Form::Plain && port.variable == name {
        return NO_ADDRESS.to_owned();
    }
    format!(
        "{name} has no address on this machine, but {address}; use a throwaway server on localhost \
         or 127.0.0.1"
    )
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;
    use std::process::{Command, Stdio};

    use proptest::prelude::*;
    use proptest::test_runner::TestRunner;

    use super::*;

    /// From `A=1 | B=2`.
    fn variables(text: &str) -> Variables {
        let pairs = text.split(" | ").map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn only_the_address_changes() {
        for text in [
            "127.0.0.1:PORT",
            "localhost:PORT,password=a@b,ssl=false",
            "tcp:localhost,PORT",
            "http://localhost:PORT",
            "http://localhost:PORT/@me?host=shop.example&port=1&back=http://shop.example",
            "-Dmock=ws://localhost:PORT/",
            "postgresql://shop:5432@127.0.0.1:PORT/shop?user=a@b",
            "postgresql://shop:a/b#c@127.0.0.1:PORT/shop",
            "postgresql:///shop?host=localhost&port=PORT&user=a@b",
            "postgresql://db.example:PORT/shop?hostaddr=127.0.0.1",
            "postgresql://localhost:1/shop?port=PORT",
            "jdbc:postgresql://localhost:PORT/shop",
            "jdbc:sqlserver://localhost:PORT;database=shop",
            r"jdbc:sqlserver://localhost\shop:PORT;password={a;port=1}",
            "jdbc:sqlserver://;serverName=localhost;portNumber=PORT",
            "jdbc:oracle:thin:@localhost:PORT:shop",
            "jdbc:oracle:thin:shop/secret@//localhost:PORT/shop",
            "shop:secret@tcp(127.0.0.1:PORT)/shop",
            "shop:a/b?c@tcp(d:1)://@tcp(127.0.0.1:PORT)/shop?parseTime=true",
            "shop@(localhost:PORT)/shop",
            "mysql://tcp(localhost:PORT)/shop",
            "port=PORT host=localhost password=5432",
            r"password='a\' host=b port=1' host = 'localhost' port = 'PORT'",
            "host=db.example hostaddr=127.0.0.1 port=PORT",
            "Server=127.0.0.1;Port=PORT;Database=größe",
            "Server=tcp:127.0.0.1,PORT;Database=shop",
            r#"User ID=sa; Password="a"";Server=b"; Data Source = localhost\shop, PORT;"#,
            "Driver={ODBC Driver 18 for SQL Server};Server=localhost,PORT;Pwd={a}};Server=b}",
            "Application Name=my shop;Host=localhost:PORT;Port=1",
            "Host=localhost;Password=http://a;Port=PORT",
            "Host=localhost;Server=shop;Port=PORT",
            "password= host=localhost port=PORT",
            "pgsql:host=localhost;port=PORT",
        ] {
            let given = variables(&format!("DB={}", text.replace("PORT", "5432")));
            let via = Via::find("DB", &given).expect(text);
            assert_eq!(via.sockets[0].to_string(), "127.0.0.1:5432", "{text}");
            assert_eq!(via.redirected(40_001)["DB"], text.replace("PORT", "40001"));
        }
    }

    #[test]
    fn the_proxy_is_named_in_each_variable_that_has_a_part_of_the_address() {
        for (name, given, port, expected) in [
            ("DB", "DB=http://[::1]:80/", 80, "DB=http://127.0.0.1:9/"),
            ("DB", "DB=Server=.,80", 80, "DB=Server=127.0.0.1,9"),
            ("DB_HOST", "DB_HOST=::1 | DB_PORT=80", 80, "DB_HOST=127.0.0.1 | DB_PORT=9"),
            ("DB_PORT", "DB_SERVER=localhost | DB_PORT=80", 80, "DB_SERVER=127.0.0.1 | DB_PORT=9"),
            (
                "db_host",
                "db_host=localhost | db_port=80 | DB_PORT=1",
                80,
                "db_host=127.0.0.1 | db_port=9",
            ),
            ("DB_HOST", "DB_HOST=localhost:80 | DB_PORT=1", 80, "DB_HOST=127.0.0.1:9"),
            ("DB_PORT", "DB_PORT=tcp://localhost:80", 80, "DB_PORT=tcp://localhost:9"),
            ("PGHOST", "PGHOST=localhost", 5432, "PGHOST=localhost | PGPORT=9"),
            (
                "PGPORT",
                "PGHOST=db | PGHOSTADDR=::1 | PGPORT=80",
                80,
                "PGHOSTADDR=127.0.0.1 | PGPORT=9",
            ),
        ] {
            let via = Via::find(name, &variables(given)).expect(given);
            assert_eq!((via.sockets[0].port(), via.redirected(9)), (port, variables(expected)));
        }
    }

    #[test]
    fn localhost_is_replaced_only_where_a_driver_of_mysql_may_take_it_for_a_socket() {
        for (given, stays) in [
            ("DB=mysql+mysqldb://app@localhost:1/shop", false),
            ("DB=mysql:host=localhost;port=1", false),
            ("DB=Driver={MariaDB};Server=localhost;Port=1", false),
            ("MYSQL=localhost:1", false),
            ("SHOP=localhost:3306", false),
            ("SQL_HOST=localhost | SQL_PORT=1", false),
            ("DB_HOST=localhost | DB_PORT=5432", true),
            ("POSTGRES_HOST=localhost | POSTGRES_PORT=1", true),
            ("DB=host=localhost port=1 sslmode=verify-full", true),
            ("DB=jdbc:mysql://localhost:3306/shop", true),
            ("DB=app@tcp(localhost:3306)/shop", true),
            ("MOCK=localhost:1", true),
        ] {
            let (name, _) = given.split_once('=').unwrap();
            let redirected = Via::find(name, &variables(given)).expect(given).redirected(9);
            assert_eq!(redirected[name].contains("localhost"), stays, "{given}");
        }
    }

    #[test]
    fn a_host_and_its_port_are_one_server() {
        let given = variables("DB_HOST=localhost | DB_PORT=1 | MOCK=localhost:2");
        let names = ["DB_PORT", "MOCK", "DB_HOST", "MOCK", "UNSET"].map(String::from);
        assert_eq!(one_for_each_server(&names, &given), ["MOCK", "DB_HOST", "UNSET"]);
        assert_eq!(one_for_each_server(&names[..1], &given), ["DB_PORT"]);
    }

    #[test]
    fn an_error_says_what_is_missing_and_has_no_login() {
        for (given, expected) in [
            ("DB=", "has no address"),
            ("DB=5432", "has no address"),
            ("DB=secret:1", "has no address"),
            ("DB=localhost:99999", "has no address"),
            ("DB=postgres://app:secret@localhost/shop", "has no port"),
            ("DB=postgres://localhost:5432@db.example:5432/shop", "but db.example:5432"),
            ("DB=postgres://app:secret@localhost:5432/shop?host=other", "but other:5432"),
            ("DB=host=localhost hostaddr=192.0.2.1 port=1 password=secret", "but 192.0.2.1:1"),
            ("DB=postgres://localhost:5432/shop?host=/run/postgresql", "has no address"),
            ("DB=mongodb://localhost:1,localhost:2", "several servers"),
            ("DB=http://notlocalhost:80", "has no address"),
            ("DB=http://127.0.0.1.example:80", "has no address"),
            ("DB=https://pay.example:1/?back=http://localhost:80", "but pay.example:1"),
            ("DB=https://pay.example/?host=localhost&port=80", "has no port"),
            ("DB_HOST=localhost", "DB_PORT is not set"),
            ("DB_HOST=localhost | DB_PORT=secret", "DB_PORT has no valid port"),
            ("DB_PORT=1", "DB_HOST is not set"),
            ("DB_PORT=1 | DB_HOST=db", "DB_HOST has no address on this machine, but db:1"),
            ("PGHOST=/run/postgresql | PGPORT=1", "has no address"),
        ] {
            let (name, _) = given.split_once('=').unwrap();
            let error = Via::find(name, &variables(given)).err().expect(given);
            assert!(error.contains(expected) && !error.contains("secret"), "{given}: {error}");
        }
    }

    /// A connection string of libpq with `PORT` for its port, and the value of its `application_name`.
    fn libpq_string() -> impl Strategy<Value = (String, String)> {
        const VALUE: &str = r#"(port=x|host=|postgres://|@tcp\(a\)|[a;&=:?,'"\\{} ]){1,5}"#;
        let pair = |name: &'static str, value: &'static str| {
            (value, any::<bool>(), " ?= ?", "[ \t\n]{1,2}").prop_map(
                move |(value, quotes, is, gap)| {
                    let escaped = value.replace('\\', r"\\").replace('\'', r"\'");
                    let text =
                        if quotes { format!("'{escaped}'") } else { escaped.replace(' ', r"\ ") };
                    (format!("{name}{is}{text}{gap}"), value)
                },
            )
        };
        let others = [pair("password", VALUE), pair("host", r"127\.0\.0\.1"), pair("port", "PORT")];
        (pair("application_name", VALUE), others).prop_flat_map(|((first, name), others)| {
            let pairs = Vec::from_iter(others.into_iter().map(|(text, _)| text).chain([first]));
            Just(pairs).prop_shuffle().prop_map(move |pairs| (pairs.concat(), name.clone()))
        })
    }

    fn redirected(text: &str, from: u16, to: u16) -> String {
        let given = Variables::from([("DB".to_owned(), text.replace("PORT", &from.to_string()))]);
        Via::find("DB", &given).expect(text).redirected(to).remove("DB").unwrap()
    }

    #[test]
    #[ignore = "needs other programs"]
    fn psql_reaches_the_proxy_with_its_other_settings_unchanged() {
        leasehold_tests::needs_external("psql");
        if Command::new("psql").arg("--version").output().is_err() {
            return leasehold_tests::skip(
                "psql is missing; install it with apt-get install postgresql",
            );
        }
        let [server, proxy] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [from, to] = [&server, &proxy].map(|it| it.local_addr().unwrap().port());
        proxy.set_nonblocking(true).unwrap();
        let config = ProptestConfig {
            cases: 16,
            max_shrink_iters: 0,
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let result = TestRunner::new(config).run(&libpq_string(), |(text, name)| {
            let mut psql = Command::new("psql")
                .args(["-Xw", "-d", &redirected(&text, from, to)])
                .env_remove("PGHOSTADDR")
                .env_remove("PGSERVICE")
                .envs([("PGSSLMODE", "disable"), ("PGGSSENCMODE", "disable")])
                .stderr(Stdio::null())
                .spawn()?;
            let mut client = None;
            leasehold_tests::eventually(|| {
                client = proxy.accept().ok();
                client.is_some()
            });
            let mut login = [0; 1024];
            let length = client.map_or(Ok(0), |(mut client, _)| {
                client.set_nonblocking(false)?;
                client.read(&mut login)
            });
            psql.kill()?;
            psql.wait()?;
            let login = String::from_utf8_lossy(&login[..length?]);
            prop_assert!(login.contains(&format!("\0application_name\0{name}\0")), "{login:?}");
            Ok(())
        });
        result.unwrap();
    }

    proptest! {
        #[test]
        fn only_the_port_of_a_libpq_string_changes((text, _) in libpq_string()) {
            prop_assert_eq!(redirected(&text, 5432, 9), text.replace("PORT", "9"));
        }

        #[test]
        fn a_redirected_value_has_the_address_of_the_proxy(
            value in r#"(postgres://|@tcp\(|host=|port=|localhost|localhost:7|[7ä@:/?;,= '"\\{}()&]){0,10}"#
        ) {
            if let Ok(via) = Via::find("DB", &Variables::from([("DB".to_owned(), value)])) {
                prop_assert_eq!(Via::find("DB", &via.redirected(9)).unwrap().sockets[0].port(), 9);
            }
        }
    }
}

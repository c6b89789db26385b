//! Commands about connections and users.

use super::arguments::{database_number, integer, is};
use super::command_table::{NotFound, find};
use super::connection::{Connection, ConnectionId};
use super::errors;
use super::reply::{Protocol, Reply, Text};
use super::{Server, State, User};

// ---- authentication and protocol -------------------------------------------------------------

impl Server {
    fn log_in(
        &self,
        connection: &mut Connection,
        name: &[u8],
        password: &[u8],
    ) -> Result<(), Text> {
        let index = self
            .users
            .iter()
            .position(|user| user.name.as_bytes() == name && user.accepts(password))
            .ok_or(errors::WRONG_PASSWORD)?;
        connection.user = Some(index);
        Ok(())
    }

    fn user(&self, connection: &Connection) -> Option<&User> {
        self.users.get(connection.user?)
    }
}

pub(super) fn auth(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    match arguments {
        [_, _] if server.initial_user().is_some() => Err(errors::NO_PASSWORD_SET),
        [_, password] => server.log_in(connection, b"default", password).map(|()| Reply::OK),
        [_, name, password] => server.log_in(connection, name, password).map(|()| Reply::OK),
        _ => Err(errors::SYNTAX),
    }
}

pub(super) fn hello(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let protocol = match arguments.get(1) {
        None => None,
        Some(version) => match integer(version).map_err(|_| errors::PROTOCOL_NOT_AN_INTEGER)? {
            2 => Some(Protocol::Resp2),
            3 => Some(Protocol::Resp3),
            _ => return Err(errors::NO_PROTOCOL),
        },
    };
    let (mut credentials, mut new_name) = (None, None);
    let mut rest = arguments.get(2..).unwrap_or_default();
    loop {
        rest = match rest {
            [] => break,
            [option, name, password, rest @ ..] if is(option, "AUTH") => {
                credentials = Some((*name, *password));
                rest
            }
            [option, name, rest @ ..] if is(option, "SETNAME") => {
                new_name = Some(client_name(name)?);
                rest
            }
            [option, ..] => return Err(errors::hello_option(option)),
        };
    }
    if let Some((name, password)) = credentials {
        server.log_in(connection, name, password)?;
    }
    if connection.user.is_none() {
        return Err(errors::hello_without_auth(server.version));
    }
    connection.name = new_name.unwrap_or_else(|| std::mem::take(&mut connection.name));
    connection.protocol = protocol.unwrap_or(connection.protocol);
    let role = if server.is_replica() { "replica" } else { "master" };
    Ok(Reply::Array(vec![
        Reply::bulk("server"),
        Reply::bulk(server.version.product().name().to_ascii_lowercase()),
        Reply::bulk("version"),
        Reply::bulk(server.version.to_string()),
        Reply::bulk("proto"),
        Reply::Integer(connection.protocol.number()),
        Reply::bulk("id"),
        Reply::Integer(connection.id.number as i64),
        Reply::bulk("mode"),
        Reply::bulk("standalone"),
        Reply::bulk("role"),
        Reply::bulk(role),
        Reply::bulk("modules"),
        Reply::Array(Vec::new()),
    ]))
}

pub(super) fn reset(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    server.release(connection);
    connection.user = server.initial_user();
    connection.name.clear();
    connection.database = 0;
    connection.protocol = Protocol::Resp2;
    Ok(Reply::Status(b"RESET".as_slice().into()))
}

pub(super) fn asking(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    if server.slots.is_none() {
        return Err(errors::NO_CLUSTER);
    }
    connection.is_asking = true;
    Ok(Reply::OK)
}

pub(super) fn quit(
    _: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    connection.is_open = false;
    Ok(Reply::OK)
}

pub(super) fn select(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    connection.database = database_number(arguments[1])?;
    Ok(Reply::OK)
}

pub(super) fn ping(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let message = match arguments {
        [_] => None,
        [_, message] => Some(*message),
        _ => return Err(errors::wrong_arity("ping")),
    };
    if connection.protocol == Protocol::Resp2 && connection.subscriptions() > 0 {
        let message = Reply::bulk(message.unwrap_or_default());
        return Ok(Reply::Array(vec![Reply::bulk("pong"), message]));
    }
    Ok(message.map_or(Reply::Status(b"PONG".as_slice().into()), Reply::bulk))
}

pub(super) fn echo(_: &mut Server, _: &mut Connection, arguments: &[&[u8]]) -> Result<Reply, Text> {
    Ok(Reply::bulk(arguments[1]))
}

// ---- CLIENT ----------------------------------------------------------------------------------

/// Whether a text fits into the lines of `CLIENT LIST`.
fn is_printable(text: &[u8]) -> bool {
    text.iter().all(|byte| (b'!'..=b'~').contains(byte))
}

fn client_name(name: &[u8]) -> Result<Vec<u8>, Text> {
    if is_printable(name) { Ok(name.to_vec()) } else { Err(errors::CLIENT_NAME) }
}

pub(super) fn id(_: &mut Server, connection: &mut Connection, _: &[&[u8]]) -> Result<Reply, Text> {
    Ok(Reply::Integer(connection.id.number as i64))
}

pub(super) fn get_name(
    _: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    let name = Some(connection.name.as_slice());
    Ok(Reply::optional(name.filter(|name| !name.is_empty())))
}

pub(super) fn set_name(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    connection.name = client_name(arguments[2])?;
    Ok(Reply::OK)
}

/// Accepts the name and version of a client library, which `CLIENT LIST` does not show.
pub(super) fn set_info(
    _: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (option, value) = (arguments[2], arguments[3]);
    if !is(option, "LIB-NAME") && !is(option, "LIB-VER") {
        return Err(errors::unrecognized_option(option));
    }
    if is_printable(value) { Ok(Reply::OK) } else { Err(errors::client_info(option)) }
}

/// One line of `CLIENT LIST`, with the fields that do not depend on the machine.
fn describe(server: &Server, connection: &Connection) -> String {
    let transaction = connection.transaction.as_ref();
    format!(
        "id={} addr={} laddr=127.0.0.1:6379 name={} db={} sub={} psub={} multi={} user={} \
         resp={}\n",
        connection.id.number,
        connection.address(),
        String::from_utf8_lossy(&connection.name),
        connection.database,
        connection.channels.len(),
        connection.patterns.len(),
        transaction.map_or(-1, |transaction| transaction.len() as i64),
        server.user(connection).map_or("(superuser)", |user| &user.name),
        connection.protocol.number(),
    )
}

pub(super) fn info(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    Ok(Reply::bulk(describe(server, connection)))
}

pub(super) fn list(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    if arguments.len() > 2 {
        server.unsupported.omit("CLIENT LIST with a filter");
    }
    let others = server.connections.values().map(|other| &**other);
    let mut all: Vec<&Connection> = others.filter(|other| other.is_open).collect();
    all.push(connection);
    all.sort_by_key(|connection| connection.id);
    let lines = all.into_iter().map(|connection| describe(server, connection));
    Ok(Reply::bulk(lines.collect::<String>()))
}

/// The filters `ID` and `ADDR`, and the old form with an address alone.
pub(super) fn kill(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (mut number, mut address, mut skips_own) = (None, None, true);
    let is_old_form = arguments.len() == 3;
    if is_old_form {
        address = Some(arguments[2]);
        skips_own = false;
    } else {
        for filter in arguments[2..].chunks(2) {
            let &[name, value] = filter else { return Err(errors::SYNTAX) };
            if is(name, "ID") {
                let value = integer(value).ok().filter(|value| *value > 0);
                number = Some(value.ok_or(errors::CLIENT_ID)? as u64);
            } else if is(name, "ADDR") {
                address = Some(value);
            } else if is(name, "SKIPME") && (is(value, "YES") || is(value, "NO")) {
                skips_own = is(value, "YES");
            } else {
                return Err(errors::SYNTAX);
            }
        }
    }
    let matches = |other: &Connection| {
        other.is_open
            && number.is_none_or(|number| other.id.number == number)
            && address.is_none_or(|address| other.address().as_bytes() == address)
    };
    let found = server.connections.values().filter(|other| matches(other));
    let found: Vec<ConnectionId> = found.map(|other| other.id).collect();
    let kills_own = !skips_own && matches(connection);
    found.iter().for_each(|id| server.close(*id));
    if kills_own {
        connection.is_open = false;
    }
    match found.len() as i64 + i64::from(kills_own) {
        0 if is_old_form => Err(errors::NO_SUCH_CLIENT),
        _ if is_old_form => Ok(Reply::OK),
        count => Ok(Reply::Integer(count)),
    }
}

// ---- ACL -------------------------------------------------------------------------------------

pub(super) fn whoami(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    Ok(Reply::optional(server.user(connection).map(|user| user.name.as_bytes())))
}

pub(super) fn dryrun(
    server: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (name, command) = (arguments[2], &arguments[3..]);
    let user = server.users.iter().find(|user| user.name.as_bytes() == name);
    let user = user.ok_or_else(|| errors::user_not_found(name))?;
    let found = find(command, server.version).map_err(|why| match why {
        NotFound::Arity { of } => errors::wrong_arity(of),
        NotFound::Command | NotFound::Subcommand { .. } => errors::command_not_found(command[0]),
    })?;
    Ok(match user.check(found, command) {
        Ok(()) => Reply::OK,
        Err(denied) => Reply::bulk(denied.explain(server.version, &user.name, found.name)),
    })
}

impl Server {
    pub(super) fn is_replica(&self) -> bool {
        self.replication.is_replica || matches!(self.state, State::Replica | State::MasterDown)
    }
}

//! Commands about when keys expire.

use super::Server;
use super::arguments::{TimeOption, integer, is};
use super::call::{Call, Outcome};
use super::connection::Connection;
use super::errors;
use super::reply::{Reply, Text};

pub(super) fn expire(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    set_expiry(server, connection, arguments, TimeOption::Ex, "expire")
}

pub(super) fn pexpire(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    set_expiry(server, connection, arguments, TimeOption::Px, "pexpire")
}

pub(super) fn expireat(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    set_expiry(server, connection, arguments, TimeOption::ExAt, "expireat")
}

pub(super) fn pexpireat(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    set_expiry(server, connection, arguments, TimeOption::PxAt, "pexpireat")
}

/// Which present expiries are replaced.
#[derive(Clone, Copy, Debug, Default)]
struct Conditions {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
}

impl Conditions {
    fn parse(options: &[&[u8]]) -> Result<Conditions, Text> {
        let mut parsed = Conditions::default();
        for option in options {
            let flag = match () {
                () if is(option, "NX") => &mut parsed.nx,
                () if is(option, "XX") => &mut parsed.xx,
                () if is(option, "GT") => &mut parsed.gt,
                () if is(option, "LT") => &mut parsed.lt,
                () => return Err(errors::unsupported_option(option)),
            };
            *flag = true;
        }
        if parsed.nx && (parsed.xx || parsed.gt || parsed.lt) {
            return Err(errors::EXPIRE_NX);
        }
        if parsed.gt && parsed.lt {
            return Err(errors::EXPIRE_GT_LT);
        }
        Ok(parsed)
    }

    /// A key that does not expire counts as one that expires later than all others.
    fn are_met(self, before_ms: Option<i64>, after_ms: i64) -> bool {
        !(self.nx && before_ms.is_some()
            || self.xx && before_ms.is_none()
            || self.gt && before_ms.is_none_or(|before_ms| after_ms <= before_ms)
            || self.lt && before_ms.is_some_and(|before_ms| after_ms >= before_ms))
    }
}

fn set_expiry(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
    unit: TimeOption,
    command: &str,
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let conditions = Conditions::parse(&arguments[3..])?;
    let expires_ms = unit.resolve(integer(arguments[2])?, server.now_ms());
    let expires_ms = expires_ms.ok_or_else(|| errors::invalid_expiry(command))?;
    let Some(before_ms) = server.keys.expires_ms(database, key) else {
        return Ok(Reply::Integer(0));
    };
    if !conditions.are_met(before_ms, expires_ms) {
        return Ok(Reply::Integer(0));
    }
    // Unlike a key with a TTL, which exists until that millisecond is over.
    if expires_ms <= server.now_ms() {
        server.keys.remove(database, key);
    } else {
        server.keys.set_expiry(database, key, Some(expires_ms));
    }
    Ok(Reply::Integer(1))
}

pub(super) fn persist(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let expires = server.keys.expires_ms(database, key).flatten().is_some();
    if expires {
        server.keys.set_expiry(database, key, None);
    }
    Ok(Reply::boolean(expires))
}

/// The remaining TTL in milliseconds; -1 if the key does not expire, and -2 if there is none.
fn ttl_ms(server: &Server, connection: &Connection, key: &[u8]) -> i64 {
    match server.keys.expires_ms(connection.database, key) {
        None => -2,
        Some(None) => -1,
        Some(Some(expires_ms)) => expires_ms - server.now_ms(),
    }
}

pub(super) fn pttl(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    Ok(Reply::Integer(ttl_ms(server, connection, arguments[1])))
}

pub(super) fn ttl(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let ttl_ms = ttl_ms(server, connection, arguments[1]);
    Ok(Reply::Integer(if ttl_ms < 0 { ttl_ms } else { (ttl_ms + 500) / 1_000 }))
}

/// When a key expires, in units of `unit_ms` since 1970; -1 and -2 as for [`ttl_ms`].
fn expiry_time(call: &Call<'_>, key: &[u8], unit_ms: i64) -> Outcome {
    Ok(Reply::Integer(match call.server.keys.expires_ms(call.database, key) {
        None => -2,
        Some(None) => -1,
        Some(Some(expires_ms)) => expires_ms.saturating_add(unit_ms / 2) / unit_ms,
    }))
}

pub(super) fn expiretime(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    expiry_time(call, arguments[1], 1_000)
}

pub(super) fn pexpiretime(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    expiry_time(call, arguments[1], 1)
}

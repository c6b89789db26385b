//! Publish/subscribe.

use std::collections::BTreeSet;

use super::Server;
use super::arguments::matches;
use super::connection::Connection;
use super::reply::{Protocol, Reply, Text, write_bulk, write_nil, write_number, write_push_header};
use super::version::Since;

pub(super) fn publish(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (channel, message) = (arguments[1], arguments[2]);
    let mut receivers = 0;
    server.for_others(|other| {
        let Connection { channels, patterns, outbox, protocol, .. } = other;
        receivers += deliver(channels, patterns, outbox, *protocol, channel, message);
    });
    let Connection { channels, patterns, protocol, outbox, after_reply, .. } = connection;
    let own = if server.version.has(Since::REDIS_7_2) { after_reply } else { outbox };
    receivers += deliver(channels, patterns, own, *protocol, channel, message);
    Ok(Reply::Integer(receivers))
}

/// Returns how many subscriptions match the channel.
fn deliver(
    channels: &BTreeSet<Vec<u8>>,
    patterns: &BTreeSet<Vec<u8>>,
    out: &mut Vec<u8>,
    protocol: Protocol,
    channel: &[u8],
    message: &[u8],
) -> i64 {
    let mut count = 0;
    if channels.contains(channel) {
        count += 1;
        write_push_header(out, protocol, 3);
        write_bulk(out, b"message");
        write_bulk(out, channel);
        write_bulk(out, message);
    }
    for pattern in patterns.iter().filter(|pattern| matches(pattern, channel)) {
        count += 1;
        write_push_header(out, protocol, 4);
        write_bulk(out, b"pmessage");
        write_bulk(out, pattern);
        write_bulk(out, channel);
        write_bulk(out, message);
    }
    count
}

pub(super) fn subscribe(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<(), Text> {
    for channel in &arguments[1..] {
        connection.channels.insert(channel.to_vec());
        confirm(connection, "subscribe", Some(channel));
    }
    Ok(())
}

pub(super) fn psubscribe(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<(), Text> {
    for pattern in &arguments[1..] {
        connection.patterns.insert(pattern.to_vec());
        confirm(connection, "psubscribe", Some(pattern));
    }
    Ok(())
}

pub(super) fn unsubscribe(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<(), Text> {
    unsubscribe_from(connection, arguments, "unsubscribe", |connection| &mut connection.channels);
    Ok(())
}

pub(super) fn punsubscribe(
    _: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<(), Text> {
    unsubscribe_from(connection, arguments, "punsubscribe", |connection| &mut connection.patterns);
    Ok(())
}

/// Without names it ends all subscriptions of that kind.
fn unsubscribe_from(
    connection: &mut Connection,
    arguments: &[&[u8]],
    kind: &str,
    subscriptions: fn(&mut Connection) -> &mut BTreeSet<Vec<u8>>,
) {
    if let [_, names @ ..] = arguments
        && !names.is_empty()
    {
        for name in names {
            subscriptions(connection).remove(*name);
            confirm(connection, kind, Some(name));
        }
        return;
    }
    if subscriptions(connection).is_empty() {
        confirm(connection, kind, None);
    }
    while let Some(name) = subscriptions(connection).pop_first() {
        confirm(connection, kind, Some(&name));
    }
}

fn confirm(connection: &mut Connection, kind: &str, name: Option<&[u8]>) {
    let count = connection.subscriptions() as i64;
    let (out, protocol) = (&mut connection.outbox, connection.protocol);
    write_push_header(out, protocol, 3);
    write_bulk(out, kind.as_bytes());
    match name {
        Some(name) => write_bulk(out, name),
        None => write_nil(out, protocol),
    }
    write_number(out, b':', count);
}

//! `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`.

use super::Server;
use super::command_table::{Command, flag};
use super::connection::Connection;
use super::errors;
use super::reply::{Reply, Shape, Text, write_number};
use super::version::Product;

/// The commands between `MULTI` and `EXEC`.
#[derive(Debug)]
pub(super) struct Transaction {
    queue: Vec<(&'static Command, Vec<Vec<u8>>)>,
    /// Flags that any of the commands has.
    any_flags: u32,
    /// Flags that all of them have.
    all_flags: u32,
    is_aborted: bool,
}

impl Transaction {
    fn new() -> Transaction {
        Transaction { queue: Vec::new(), any_flags: 0, all_flags: u32::MAX, is_aborted: false }
    }

    fn queue(&mut self, command: &'static Command, flags: u32, arguments: &[&[u8]]) {
        self.any_flags |= flags;
        self.all_flags &= flags;
        self.queue.push((command, arguments.iter().map(|argument| argument.to_vec()).collect()));
    }

    /// The flags of `EXEC`, which may run only where all of the commands may.
    pub(super) fn exec_flags(&self, exec: u32) -> u32 {
        let restricting = self.any_flags & (flag::WRITE | flag::DENY_OOM);
        let permitting = self.all_flags | !(flag::LOADING | flag::STALE);
        exec & permitting | restricting
    }

    /// A command was refused, so `EXEC` will run none.
    pub(super) fn abort(&mut self, product: Product) {
        self.is_aborted = true;
        if product == Product::Valkey {
            // Shows when the server refuses EXEC itself.
            (self.any_flags, self.all_flags) = (0, u32::MAX);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }
}

/// Queues a command for `EXEC`, unless that will run none anyway.
pub(super) fn queue(
    server: &Server,
    connection: &mut Connection,
    command: &'static Command,
    arguments: &[&[u8]],
) {
    let has_changed = has_watched_change(server, connection);
    if let Some(transaction) = &mut connection.transaction
        && !transaction.is_aborted
        && !has_changed
    {
        transaction.queue(command, command.flags(server.version), arguments);
    }
}

fn has_watched_change(server: &Server, connection: &Connection) -> bool {
    let mut watched = connection.watched.iter();
    watched.any(|(database, key, changes)| server.keys.changes(*database, key) != *changes)
}

pub(super) fn multi(
    _: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    if connection.transaction.is_some() {
        return Err(errors::NESTED_MULTI);
    }
    connection.transaction = Some(Transaction::new());
    Ok(Reply::OK)
}

pub(super) fn exec(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<(), Text> {
    let has_changed = has_watched_change(server, connection);
    let transaction = end(server, connection).ok_or(errors::EXEC_WITHOUT_MULTI)?;
    if transaction.is_aborted {
        return Err(errors::EXEC_ABORTED);
    }
    if has_changed {
        Reply::Nil.write(&mut connection.outbox, connection.protocol, Shape::Array);
        return Ok(());
    }
    write_number(&mut connection.outbox, b'*', transaction.queue.len() as i64);
    for (command, arguments) in &transaction.queue {
        let arguments: Vec<&[u8]> = arguments.iter().map(Vec::as_slice).collect();
        // AUTH may have changed the user.
        match server.check_transaction(connection, command, &arguments) {
            Ok(()) => server.execute(connection, command, &arguments),
            Err(error) => {
                let (out, protocol) = (&mut connection.outbox, connection.protocol);
                Reply::Error(error).write(out, protocol, Shape::Plain);
            }
        }
    }
    Ok(())
}

pub(super) fn discard(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    end(server, connection).ok_or(errors::DISCARD_WITHOUT_MULTI)?;
    Ok(Reply::OK)
}

pub(super) fn watch(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    if connection.transaction.is_some() {
        return Err(errors::WATCH_IN_MULTI);
    }
    for key in &arguments[1..] {
        let changes = server.keys.watch(connection.database, key);
        connection.watched.push((connection.database, key.to_vec(), changes));
    }
    Ok(Reply::OK)
}

pub(super) fn unwatch(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    unwatch_all(server, connection);
    Ok(Reply::OK)
}

/// Ends a transaction, and with it all watching.
pub(super) fn end(server: &mut Server, connection: &mut Connection) -> Option<Transaction> {
    let transaction = connection.transaction.take()?;
    unwatch_all(server, connection);
    Some(transaction)
}

pub(super) fn unwatch_all(server: &mut Server, connection: &mut Connection) {
    for (database, key, _) in connection.watched.drain(..) {
        server.keys.unwatch(database, key);
    }
}

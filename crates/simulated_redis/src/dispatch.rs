//! From requests to commands: whether one may run, and where its reply goes.

use super::acl::{Denied, User};
use super::call::Call;
use super::changes::Caller;
use super::command_table::{Command, NotFound, Run, find, flag};
use super::connection::Connection;
use super::errors::{self, in_script, in_stream};
use super::reply::{Protocol, Reply, Shape, Text};
use super::streams::reads::find_option;
use super::version::{Product, Since};
use super::{Server, State, request, transactions};

impl Server {
    /// Runs the complete requests in what a connection has received.
    pub(super) fn run_requests(&mut self, connection: &mut Connection, bytes: &[u8]) {
        let mut inbox = std::mem::take(&mut connection.inbox);
        let input: &[u8] = if inbox.is_empty() {
            bytes
        } else {
            inbox.extend_from_slice(bytes);
            &inbox
        };
        let mut at = 0;
        let mut arguments = Vec::with_capacity(8);
        while connection.is_open
            && connection.wait.is_none()
            && !self.blocked.contains(connection.id)
        {
            match request::parse(&input[at..], &mut arguments) {
                Ok(None) => break,
                Ok(Some(length)) => at += length,
                Err(error) => {
                    write(connection, &Reply::Error(error), Shape::Plain);
                    connection.is_open = false;
                }
            }
            if !arguments.is_empty() && connection.is_open {
                self.run_request(connection, &arguments);
            }
        }
        if connection.is_open && at < input.len() {
            connection.inbox = input[at..].to_vec();
        }
    }

    fn run_request(&mut self, connection: &mut Connection, arguments: &[&[u8]]) {
        self.expire();
        let is_asking = std::mem::take(&mut connection.is_asking);
        if let Some(reply) = self.fixed_reply(arguments) {
            match connection.user {
                Some(_) => connection.outbox.extend_from_slice(reply),
                None => write(connection, &Reply::Error(errors::NO_AUTH), Shape::Plain),
            }
            return;
        }
        if let Some(reply) = connection.user.and_then(|_| self.sentinel_reply(arguments)) {
            return write(connection, &reply, Shape::Plain);
        }
        let offset = self.offset();
        match self.admit(connection, arguments, is_asking) {
            Ok(command) if connection.transaction.is_some() && !command.is(flag::UNQUEUED) => {
                transactions::queue(self, connection, command, arguments);
                connection.outbox.extend_from_slice(b"+QUEUED\r\n");
            }
            Ok(command) => {
                if command.is(flag::BLOCKING) && self.block(connection, command, arguments) {
                    self.count_call(command);
                    self.note_command(connection, command, arguments, Caller::Client);
                } else {
                    self.execute(connection, command, arguments);
                }
            }
            Err(error) => {
                self.note_error(arguments, &error);
                let error = self.refuse(connection, arguments, error);
                write(connection, &Reply::Error(error), Shape::Plain);
            }
        }
        if self.offset() != offset {
            connection.offset = self.offset();
        }
        connection.outbox.append(&mut connection.after_reply);
        self.answer_blocked();
    }

    /// Blocks a connection in a command. Returns `false` if that is answered at once.
    fn block(
        &mut self,
        connection: &mut Connection,
        command: &Command,
        arguments: &[&[u8]],
    ) -> bool {
        if command.name == "wait" {
            connection.wait = self.blocking_wait(connection, arguments);
            connection.wait.is_some()
        } else if command.is(flag::STREAM) {
            self.block_in_read(connection, arguments)
        } else {
            self.block_in_pop(connection, arguments)
        }
    }

    /// Runs a command and writes its reply.
    pub(super) fn execute(
        &mut self,
        connection: &mut Connection,
        command: &Command,
        arguments: &[&[u8]],
    ) {
        self.count_call(command);
        // MONITOR shows a script when it starts, and other commands when they have run.
        let is_script = command.is(flag::SCRIPTING);
        if is_script {
            self.note_command(connection, command, arguments, Caller::Client);
        }
        let result = self.run_command(connection, command, arguments);
        if !is_script {
            self.note_command(connection, command, arguments, Caller::Client);
        }
        let Some((reply, shape)) = result else { return };
        write(connection, &reply, shape);
        self.note_changes(Some(connection.id));
    }

    /// Returns the reply of a command; `None` if the command has written its replies itself.
    fn run_command(
        &mut self,
        connection: &mut Connection,
        command: &Command,
        arguments: &[&[u8]],
    ) -> Option<(Reply, Shape)> {
        let (result, shape) = match command.run {
            Run::Reply(run) => (run(self, connection, arguments), command.shape),
            Run::Data(run) => {
                let mut call = Call::new(self, connection.database);
                (run(&mut call, arguments), call.shape)
            }
            Run::Write(run) => (Err(run(self, connection, arguments).err()?), Shape::Plain),
            Run::Subcommands => (Err(errors::SYNTAX), Shape::Plain),
        };
        let result = result.inspect_err(|error| self.note_error(arguments, error));
        Some((result.unwrap_or_else(Reply::Error), shape))
    }

    /// The command that a request is for, if the connection may run it now.
    fn admit(
        &self,
        connection: &Connection,
        arguments: &[&[u8]],
        is_asking: bool,
    ) -> Result<&'static Command, Text> {
        let version = self.version;
        let found = find(arguments, version).map_err(|why| why.error(version, arguments));
        if connection.user.is_none() {
            return match found {
                Ok(command) if command.is(flag::NO_AUTH) => Ok(command),
                Err(error) if !version.has(Since::VALKEY_9_1) => Err(error),
                Ok(_) | Err(_) => Err(errors::NO_AUTH),
            };
        }
        let command = found?;
        if connection.transaction.is_some()
            && matches!(command.name, "multi" | "watch")
            && version.product() == Product::Valkey
        {
            return Err(errors::not_in_transaction(version, command.name));
        }
        self.check_user(connection, command, arguments)
            .map_err(|(denied, user)| denied.error(version, &user.name, command.name))?;
        if let Some(slots) = &self.slots {
            let exists = |key: &&[u8]| self.keys.contains(connection.database, key);
            let keys = Vec::from_iter(command.access.keys(arguments));
            if let Some(error) = slots.refusal(&keys, exists, is_asking) {
                return Err(error);
            }
        }
        let flags = self.effective_flags(connection, command);
        if let Some(error) = self.write_refusal(flags) {
            return Err(error);
        }
        if connection.protocol == Protocol::Resp2
            && connection.subscriptions() > 0
            && !command.is(flag::SUBSCRIBED)
        {
            return Err(errors::not_while_subscribed(command.name));
        }
        if version.refuses_needless_unsubscribe()
            && connection.subscriptions() == 0
            && matches!(command.name, "unsubscribe" | "punsubscribe")
        {
            return Err(errors::not_subscribed(command.name));
        }
        self.refusal(flags).map_or(Ok(command), Err)
    }

    /// The flags of a command in the transaction of its connection, if there is one.
    fn effective_flags(&self, connection: &Connection, command: &Command) -> u32 {
        let flags = command.flags(self.version);
        match (&connection.transaction, command.name) {
            (Some(transaction), "exec") => transaction.exec_flags(flags),
            (None, _) | (Some(_), "discard" | "quit" | "reset") => flags,
            (Some(_), _) if self.version.has(Since::REDIS_7_2) => flags,
            // Redis 7.0 queues nothing without memory.
            (Some(_), _) => flags | flag::DENY_OOM,
        }
    }

    /// Why the server stores nothing in its present state.
    fn write_refusal(&self, flags: u32) -> Option<Text> {
        let is_write = flags & flag::WRITE != 0;
        match self.state {
            _ if is_write && self.replication.is_replica => Some(errors::READ_ONLY),
            State::OutOfMemory => (flags & flag::DENY_OOM != 0).then_some(errors::OUT_OF_MEMORY),
            State::Replica | State::MasterDown => is_write.then_some(errors::READ_ONLY),
            State::NoReplicas => is_write.then_some(errors::NO_REPLICAS),
            State::Normal | State::Loading | State::Busy => None,
        }
    }

    /// Why the server does not run a command in its present state, whatever it does.
    fn refusal(&self, flags: u32) -> Option<Text> {
        let product = self.version.product();
        let lacks = |flag| flags & flag == 0;
        match self.state {
            State::Loading => lacks(flag::LOADING).then(|| errors::loading(product)),
            State::Busy => lacks(flag::BUSY).then(|| errors::busy(product)),
            State::MasterDown => lacks(flag::STALE).then_some(errors::MASTER_DOWN),
            State::Normal | State::OutOfMemory | State::Replica | State::NoReplicas => None,
        }
    }

    /// The error to answer, after what a refused command does to a transaction.
    fn refuse(&mut self, connection: &mut Connection, arguments: &[&[u8]], error: Text) -> Text {
        if arguments.first().is_some_and(|name| name.eq_ignore_ascii_case(b"exec")) {
            transactions::end(self, connection);
            if let Ok(exec) = find(&arguments[..1], self.version) {
                self.note_command(connection, exec, arguments, Caller::Client);
            }
            return errors::exec_refused(&error);
        }
        if let Some(transaction) = &mut connection.transaction {
            transaction.abort(self.version.product());
        }
        error
    }

    /// Runs a command for a script. `has_written` is whether the script has called a command that
    /// writes: then it may use memory that the server does not have.
    pub(super) fn call_from_script(
        &mut self,
        connection: &mut Connection,
        arguments: &[&[u8]],
        has_written: &mut bool,
    ) -> Result<Reply, Text> {
        self.expire();
        let product = self.version.product();
        let found = find(arguments, self.version).map_err(|why| match why {
            NotFound::Arity { .. } => in_script::wrong_arity(product),
            NotFound::Command => {
                in_script::unknown_command(product, arguments.get(..1).unwrap_or_default())
            }
            NotFound::Subcommand { .. } => in_script::unknown_command(product, &arguments[..2]),
        });
        let command = found.inspect_err(|error| self.note_error(arguments, error))?;
        let refuses_blocking = !self.version.has(Since::REDIS_7_2)
            && !matches!(command.name, "blmpop" | "bzmpop" | "xread" | "xreadgroup");
        if command.is(flag::NO_SCRIPT) || (command.is(flag::BLOCKING) && refuses_blocking) {
            return Err(in_script::not_allowed(self.version));
        }
        self.check_user(connection, command, arguments).map_err(|(denied, user)| {
            denied.error_in_script(self.version, &user.name, command.name)
        })?;
        let flags = command.flags(self.version);
        let may_use_memory = self.state == State::OutOfMemory && *has_written;
        let write_refusal = self.write_refusal(flags).filter(|_| !may_use_memory);
        if let Some(error) = write_refusal.or_else(|| self.refusal(flags)) {
            return Err(error);
        }
        if matches!(command.name, "xread" | "xreadgroup")
            && !self.version.has(Since::REDIS_7_2)
            && find_option(arguments, "BLOCK").is_some()
        {
            return Err(in_stream::blocks_in_script(arguments[0]));
        }
        *has_written |= command.is(flag::WRITE);
        self.count_call(command);
        let result = self.run_command(connection, command, arguments);
        self.note_command(connection, command, arguments, Caller::Script);
        result.map(|(reply, _)| reply).ok_or_else(|| in_script::not_allowed(self.version))
    }

    fn count_call(&mut self, command: &Command) {
        *self.calls.entry(command.name).or_default() += 1;
    }

    fn check_user<'a>(
        &self,
        connection: &Connection,
        command: &Command,
        arguments: &[&'a [u8]],
    ) -> Result<(), (Denied<'a>, &User)> {
        // Only those who have authenticated get here.
        let Some(user) = connection.user.and_then(|user| self.users.get(user)) else {
            return Ok(());
        };
        user.check(command, arguments).map_err(|denied| (denied, user))
    }

    /// Checks the user again when a transaction runs.
    pub(super) fn check_transaction(
        &self,
        connection: &Connection,
        command: &Command,
        arguments: &[&[u8]],
    ) -> Result<(), Text> {
        let result = self.check_user(connection, command, arguments);
        result.map_err(|(denied, _)| denied.error_in_transaction())
    }

    /// Whether the user of a connection may run a command, as `redis.acl_check_cmd` tells scripts.
    pub(super) fn is_permitted(&self, connection: &Connection, arguments: &[&[u8]]) -> bool {
        find(arguments, self.version)
            .is_ok_and(|command| self.check_user(connection, command, arguments).is_ok())
    }
}

fn write(connection: &mut Connection, reply: &Reply, shape: Shape) {
    reply.write(&mut connection.outbox, connection.protocol, shape);
}

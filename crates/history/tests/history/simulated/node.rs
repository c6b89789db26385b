//! A simulated server with one lock, and its log.

use std::time::Duration;

use leasehold::testing::server::{ConnectionId, Options, Server};

/// In microseconds, as all times here.
pub(super) const TTL: i64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Acquire,
    Renew,
    Release,
}

/// How a library talks to Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// `SET NX`, and scripts that compare the token.
    Classic,
    /// A script acquires, too, and the renewal stores the token.
    Scripts,
    /// The renewal creates a missing key.
    Restoring,
    /// One script acquires and renews.
    OneScript,
    /// `SET IFEQ` and `DELEX`, whose outcomes no log shows.
    NoScripts,
}

pub(super) struct Node {
    server: Server,
    connection: ConnectionId,
    clock_offset: i64,
    pub(super) now: i64,
    /// Each line, and when it was written.
    pub(super) log: Vec<(i64, String)>,
    /// The monitor is not connected before.
    pub(super) unwatched_until: i64,
}

impl Node {
    pub(super) fn new(clock_offset: i64, unwatched_until: i64) -> Node {
        let mut server = Server::new(Options::default());
        let connection = server.connect();
        Node { server, connection, clock_offset, now: 0, log: Vec::new(), unwatched_until }
    }

    fn time(&self) -> Duration {
        Duration::from_micros(self.now.try_into().unwrap())
    }

    pub(super) fn value(&self) -> Option<&[u8]> {
        self.server.keys(self.time()).next()?.value
    }

    /// Runs a command without a line in the log.
    pub(super) fn run(&mut self, command: &str) {
        self.server.receive(self.time(), self.connection, format!("{command}\r\n").as_bytes());
        let mut reply = Vec::new();
        self.server.take_output(self.connection, &mut reply);
        assert_ne!(reply[0], b'-', "{command}");
    }

    pub(super) fn show(&mut self, client: &str, command: &str) {
        let at = 1_800_000_000_000_000 + self.now + self.clock_offset;
        let words = command.replace(' ', "\" \"");
        if self.now >= self.unwatched_until {
            let line = format!("{}.{:06} [0 {client}] \"{words}\"", at / 1_000_000, at % 1_000_000);
            self.log.push((self.now, line));
        }
    }

    /// Returns whether the call has succeeded.
    pub(super) fn call(&mut self, style: Style, call: Call, client: &str, token: &str) -> bool {
        use {Call::*, Style::*};
        let is_free = self.value().is_none();
        let is_own = self.value() == Some(token.as_bytes());
        let set = "SET k $ PX 1000";
        let (command, reads, write): (_, &[_], _) = match (call, style) {
            (Acquire, Scripts) => ("EVALSHA a 1 k $ 1000", &["EXISTS k"], set),
            (Acquire, OneScript) if is_free => ("EVALSHA a 1 k $ 1000 yes", &["EXISTS k"], set),
            (Acquire, OneScript) => ("EVALSHA a 1 k $ 1000 yes", &["EXISTS k", "GET k"], set),
            (Acquire, _) => ("SET k $ NX PX 1000", &[], set),
            (Renew, OneScript) => ("EVALSHA a 1 k $ 1000 no", &["EXISTS k", "GET k"], set),
            (Renew, NoScripts) => ("SET k $ IFEQ $ PX 1000", &[], set),
            (Renew, _) if style == Scripts || is_free => ("EVALSHA r 1 k $ 1000", &["GET k"], set),
            (Renew, _) => ("EVALSHA r 1 k $ 1000", &["GET k"], "PEXPIRE k 1000"),
            (Release, NoScripts) => ("DELEX k IFEQ $", &[], "DEL k"),
            (Release, _) => ("EVALSHA u 1 k $", &["GET k"], "DEL k"),
        };
        let succeeds = match call {
            Acquire => is_free,
            Renew => is_own || is_free && style == Restoring,
            Release => is_own,
        };
        self.show(client, &command.replace('$', token));
        reads.iter().for_each(|read| self.show("lua", read));
        if succeeds {
            let write = write.replace('$', token);
            self.run(&write);
            if !reads.is_empty() {
                self.show("lua", &write);
            }
        }
        succeeds
    }
}

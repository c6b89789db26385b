//! Encodes the library's commands and decodes the replies, for `leasehold doctor` and for tests that
//! compare the model of a node with real servers. Not part of the public API.

mod link;

use redis::{RedisConnectionInfo, Value};

use crate::connect_error::NodeError;
pub use crate::connect_error::explain_reply;
use crate::key::Key;
pub use crate::net::capabilities::{Capabilities, MissingPermission, counter_pattern, key_pattern};
pub use crate::net::handshake::ServerInfo;
pub use crate::net::probes::commands_of_scripts;
use crate::net::{handshake, resp};
use crate::prefix::Prefix;
use crate::protocol::scripts;
use crate::protocol::scripts::CHANNEL_PREFIX;
use crate::protocol::{Answer, Command, Extend};
use crate::token::Token;
pub use link::{Link, Locator, Sentinel, Target};

/// Encodes the commands of one lease.
#[derive(Clone, Debug)]
pub struct LeaseCommands {
    key: Key,
    token: Token,
}

impl LeaseCommands {
    /// A lease on the keys `names`, with `bytes` as its token. `None` without a key.
    pub fn new(names: &[&str], bytes: [u8; 12]) -> Option<LeaseCommands> {
        let key = Key::several(names.iter().copied())?;
        Some(LeaseCommands { key, token: Token::from_bytes(bytes) })
    }

    /// The value that its keys have while the lease is held.
    pub fn value(&self) -> Vec<u8> {
        self.token.text().to_vec()
    }

    /// Encodes `command`; `notify` publishes a release to waiting clients. Returns the number of
    /// replies. [`kill`] encodes [`Command::Kill`].
    pub fn encode(
        &self,
        out: &mut Vec<u8>,
        command: Command,
        capabilities: &Capabilities,
        ttl_ms: u64,
        notify: bool,
    ) -> usize {
        match command {
            Command::Set => resp::set(out, capabilities, &self.key, self.token.text(), ttl_ms),
            Command::Extend => {
                resp::extend(out, capabilities, &self.key, self.token.text(), ttl_ms)
            }
            Command::Release => {
                let channel_prefix = notify.then_some(CHANNEL_PREFIX);
                resp::release(out, capabilities, &self.key, self.token.text(), channel_prefix)
            }
            Command::Kill => 0,
        }
    }

    /// Encodes the command by which this lease adopts the keys of `giver`. It has one reply.
    pub fn encode_exchange(
        &self,
        out: &mut Vec<u8>,
        giver: &LeaseCommands,
        capabilities: &Capabilities,
        ttl_ms: u64,
    ) {
        let ticket = String::from_utf8_lossy(giver.token.text());
        resp::exchange(out, capabilities, &self.key, (&ticket, self.token.text()), ttl_ms);
    }

    /// Decodes the reply to a command that adopts the keys of this lease.
    pub fn exchange_answer(&self, reply: &Value) -> Option<Answer> {
        resp::exchange_answer(reply, &String::from_utf8_lossy(self.token.text()))
    }

    /// Decodes one reply to `command`. Of several, the highest answer counts. `None` if no Redis server
    /// sends such a reply.
    pub fn answer(&self, command: Command, reply: &Value) -> Option<Answer> {
        resp::answer(command, reply, self.token.text())
    }
}

/// The script that releases a lease on one key, where no command does.
pub const RELEASE_SCRIPT: &str = scripts::RELEASE_ONE;

/// Encodes [`Command::Kill`] for the connection with this `CLIENT ID`.
pub fn kill(out: &mut Vec<u8>, id: i64) {
    resp::kill(out, id);
}

/// Encodes the command that loads the extend script, for use after a `NOSCRIPT` error.
pub fn load_extend_script(out: &mut Vec<u8>, extend: Extend) {
    resp::load_script(out, script(extend));
}

fn script(extend: Extend) -> &'static str {
    match extend {
        Extend::Touch => scripts::EXTEND,
        Extend::TouchOrSet => scripts::EXTEND_OR_SET,
    }
}

/// Decodes the reply to [`Command::Kill`]. `None` if no Redis server sends such a reply.
pub fn kill_answer(reply: &Value) -> Option<Answer> {
    resp::kill_answer(reply)
}

/// Whether a reply is a `NOSCRIPT` error.
pub fn is_noscript(reply: &Value) -> bool {
    resp::is_noscript(reply)
}

/// Parses the first reply in `bytes`. Returns it with its length, or `None` if it is incomplete.
///
/// # Errors
/// If the bytes are not a valid RESP 2 reply.
pub fn parse(bytes: &[u8]) -> Result<Option<(Value, usize)>, &'static str> {
    resp::parse(bytes).map_err(|resp::Malformed| "not a valid RESP reply")
}

/// The handshake of a new connection.
#[derive(Debug)]
pub struct Handshake(handshake::Handshake);

impl Handshake {
    /// Writes the first commands of the handshake to `out`.
    pub fn begin(extend: Extend, out: &mut Vec<u8>) -> Handshake {
        Handshake(handshake::Handshake::start(
            &RedisConnectionInfo::default(),
            script(extend),
            &Prefix::default(),
            None,
            out,
        ))
    }

    /// Handles one reply. Returns the result after the last one. Until then, the caller must send what
    /// it writes to `out`.
    ///
    /// # Errors
    /// If the library would not use this node.
    pub fn take(
        &mut self,
        reply: &Value,
        out: &mut Vec<u8>,
    ) -> Result<Option<ServerInfo>, NodeError> {
        self.0.handle_reply(reply, out)
    }
}

//! A simulated Redis or Valkey server: bytes in, bytes out, and time as an argument.
//!
//! [`Server`] has the commands that lock libraries use, and the usual ones for strings, hashes, lists,
//! sets, sorted sets and streams. Replies, errors and expiry are those of the [`Version`] in its
//! [`Options`]. It does no I/O and reads no clock: equal calls give equal bytes.
//!
//! ```
//! use std::time::Duration;
//! use leasehold::testing::server::{Options, Server};
//!
//! let mut server = Server::new(Options::default());
//! let connection = server.connect();
//! let mut reply = Vec::new();
//! server.receive(Duration::ZERO, connection, b"SET lock token NX PX 100\r\n");
//! server.receive(Duration::from_millis(99), connection, b"GET lock\r\n");
//! server.receive(Duration::from_millis(101), connection, b"GET lock\r\n");
//! server.take_output(connection, &mut reply);
//! assert_eq!(reply, b"+OK\r\n$5\r\ntoken\r\n$-1\r\n");
//! ```

#[cfg(test)]
mod tests;

#[cfg(feature = "__lua")]
#[doc(hidden)]
pub use leasehold_simulated_redis::LuaScripts;
#[doc(hidden)]
pub use leasehold_simulated_redis::{
    Change, ExecutedCommand, Monitored, OwnScripts, Refusal, Reply, Script, ScriptContext,
    ScriptEngine, StoredValue, Text, parse_request,
};
#[doc(inline)]
pub use leasehold_simulated_redis::{
    ConnectionId, Options, Product, Server, ServerClock, State, StoredKey, UnknownRule, User,
    Version,
};
pub(super) use leasehold_simulated_redis::{
    KeyChange, KeyEvent, SlotTable, Snapshot, first_key, slot_of,
};

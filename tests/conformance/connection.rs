//! A connection to a real server. Errors panic.

use leasehold::conformance::{Capabilities, ServerInfo};
use leasehold_protocol::Extend;
use leasehold_tests::{Server, done};
use redis::{Cmd, Value};

#[derive(Debug)]
pub(crate) struct Connection(leasehold_test_servers::Connection);

impl Connection {
    pub(crate) fn open(server: &Server) -> Connection {
        Connection(done(leasehold_test_servers::Connection::open(server)))
    }

    /// Connects and performs the library's handshake, which loads the extend script `script`.
    pub(crate) fn open_with_handshake(server: &Server, script: Extend) -> (Connection, ServerInfo) {
        let (connection, server_info) =
            done(leasehold_test_servers::Connection::greet(server, script));
        (Connection(connection), server_info)
    }

    /// Like [`open_with_handshake`](Self::open_with_handshake), for leases that only use scripts, as
    /// on older servers.
    pub(crate) fn open_for_scripts(server: &Server, script: Extend) -> (Connection, ServerInfo) {
        let (connection, mut server_info) = Connection::open_with_handshake(server, script);
        let extend_sha = server_info.capabilities.extend_sha.take();
        server_info.capabilities = Capabilities::for_scripts(extend_sha);
        (connection, server_info)
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        done(self.0.send(bytes));
    }

    /// The server may have closed the connection.
    pub(crate) fn try_send(&mut self, bytes: &[u8]) {
        let _ = self.0.send(bytes);
    }

    pub(crate) fn reply(&mut self) -> Value {
        done(self.0.reply())
    }

    /// The next reply; `None` if the server has closed the connection.
    pub(crate) fn reply_or_end(&mut self) -> Option<Value> {
        done(self.0.reply_or_end())
    }

    pub(crate) fn ask(&mut self, commands: &[Cmd]) -> Vec<Value> {
        done(self.0.ask(commands))
    }
}

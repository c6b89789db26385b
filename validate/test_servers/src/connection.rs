//! A blocking connection that sends the library's own bytes to a server.

use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;

use leasehold::conformance::{Handshake, ServerInfo, parse};
use leasehold_protocol::Extend;
use redis::{Cmd, Value};

use crate::{Server, TIMEOUT, TestServerError};

/// A blocking connection to a server.
#[derive(Debug)]
pub struct Connection {
    stream: UnixStream,
    received: Vec<u8>,
}

impl Connection {
    /// Connects to the unix socket of `server`.
    ///
    /// # Errors
    /// If the server is not running.
    pub fn open(server: &Server) -> Result<Connection, TestServerError> {
        let open = || -> io::Result<Connection> {
            let stream = UnixStream::connect(server.socket())?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            Ok(Connection { stream, received: Vec::new() })
        };
        open().map_err(TestServerError::system("connecting to a server"))
    }

    /// Connects and performs the library's handshake, which loads the extend script `script`.
    ///
    /// # Errors
    /// If the server is not running, or the library would reject it.
    pub fn greet(
        server: &Server,
        script: Extend,
    ) -> Result<(Connection, ServerInfo), TestServerError> {
        let mut connection = Connection::open(server)?;
        let mut bytes = Vec::new();
        let mut handshake = Handshake::begin(script, &mut bytes);
        loop {
            connection.send(&std::mem::take(&mut bytes))?;
            let reply = connection.reply()?;
            let result = handshake.take(&reply, &mut bytes);
            let result = result.map_err(|why| TestServerError::Unexpected(format!("{why:?}")))?;
            if let Some(server_info) = result {
                return Ok((connection, server_info));
            }
        }
    }

    /// Sends `bytes`.
    ///
    /// # Errors
    /// If the server has closed the connection.
    pub fn send(&mut self, bytes: &[u8]) -> Result<(), TestServerError> {
        self.stream
            .write_all(bytes)
            .map_err(TestServerError::system("sending a command to a server"))
    }

    /// Waits for the next reply.
    ///
    /// # Errors
    /// If there is none within [`TIMEOUT`], or the server has closed the connection.
    pub fn reply(&mut self) -> Result<Value, TestServerError> {
        self.reply_or_end()?.ok_or(TestServerError::Closed)
    }

    /// Waits for the next reply. Returns `None` if the server closes the connection.
    ///
    /// # Errors
    /// If neither happens within [`TIMEOUT`].
    pub fn reply_or_end(&mut self) -> Result<Option<Value>, TestServerError> {
        loop {
            let parsed = parse(&self.received);
            let parsed = parsed.map_err(|why| TestServerError::Unexpected(format!("{why:?}")))?;
            if let Some((reply, length)) = parsed {
                self.received.drain(..length);
                return Ok(Some(reply));
            }
            let mut chunk = [0; 4096];
            match self.stream.read(&mut chunk) {
                Ok(0) => return Ok(None),
                Ok(length) => self.received.extend_from_slice(&chunk[..length]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return Ok(None),
                Err(error) => {
                    return Err(TestServerError::system("reading a reply of a server")(error));
                }
            }
        }
    }

    /// Sends several commands in one write and waits for all replies.
    ///
    /// # Errors
    /// If a reply is missing.
    pub fn ask(&mut self, commands: &[Cmd]) -> Result<Vec<Value>, TestServerError> {
        let bytes: Vec<u8> = commands.iter().flat_map(Cmd::get_packed_command).collect();
        self.send(&bytes)?;
        commands.iter().map(|_| self.reply()).collect()
    }
}

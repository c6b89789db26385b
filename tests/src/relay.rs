//! Makes a real server misbehave, by changing the commands on their way to it.

use std::io::{self, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::Arc;
use std::thread;

use tempfile::TempDir;

use crate::Server;

/// A unix socket in front of a server. Its thread runs until the process ends.
#[derive(Debug)]
pub struct Relay(TempDir);

impl Relay {
    /// Calls `change` with the words of each command. If it leaves none, the connection is closed.
    pub fn start(
        server: &Server,
        change: impl Fn(&mut Vec<String>) + Send + Sync + 'static,
    ) -> Relay {
        let directory = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(directory.path().join("s")).unwrap();
        let socket = server.socket();
        let change = Arc::new(change);
        thread::spawn(move || {
            for client in listener.incoming() {
                let server = UnixStream::connect(&socket).unwrap();
                let change = Arc::clone(&change);
                thread::spawn(move || forward(&client.unwrap(), &server, &*change));
            }
        });
        Relay(directory)
    }

    pub fn url(&self) -> String {
        format!("unix://{}/s", self.0.path().display())
    }
}

fn forward(mut client: &UnixStream, mut server: &UnixStream, change: impl Fn(&mut Vec<String>)) {
    thread::scope(|scope| {
        scope.spawn(move || io::copy(&mut server, &mut client));
        let mut parser = redis::Parser::new();
        while let Ok(command) = parser.parse_value(client) {
            let mut words: Vec<String> = redis::from_redis_value(command).unwrap();
            change(&mut words);
            let bytes = redis::Cmd::new().arg(&words).get_packed_command();
            if words.is_empty() || server.write_all(&bytes).is_err() {
                break;
            }
        }
        // This ends the other thread. It fails only if the server is gone.
        let _ = server.shutdown(Shutdown::Both);
    });
}

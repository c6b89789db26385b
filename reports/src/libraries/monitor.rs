//! Records the commands that a server runs, in order, with `MONITOR`.
//!
//! A proxy cannot know this order: the server decides which connection it reads next, and commands
//! on a killed connection never run.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use leasehold_test_servers::{Server, TIMEOUT, TestServerError};

/// Records the commands of one server until the recording is stopped or the server ends.
#[derive(Debug)]
pub(super) struct Monitor {
    thread: JoinHandle<Vec<u8>>,
    is_stopped: Arc<AtomicBool>,
}

impl Monitor {
    pub(super) fn start(server: &Server) -> Result<Monitor, TestServerError> {
        let failed = || TestServerError::system("starting MONITOR on a server");
        let mut stream = UnixStream::connect(server.socket()).map_err(failed())?;
        stream.write_all(b"MONITOR\r\n").map_err(failed())?;
        stream.set_read_timeout(Some(TIMEOUT)).map_err(failed())?;
        let mut reader = BufReader::new(stream);
        let mut reply = String::new();
        reader.read_line(&mut reply).map_err(failed())?;
        if reply.trim_end() != "+OK" {
            return Err(TestServerError::Unexpected(format!("{reply:?} to MONITOR")));
        }
        // A short timeout, so that the thread regularly checks whether it is stopped.
        let poll_interval = Duration::from_millis(50);
        reader.get_ref().set_read_timeout(Some(poll_interval)).map_err(failed())?;
        let is_stopped = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&is_stopped);
        let thread = thread::spawn(move || record(reader, &stopped));
        Ok(Monitor { thread, is_stopped })
    }

    /// Stops the recording and returns its lines.
    pub(super) fn stop(self) -> Vec<u8> {
        self.is_stopped.store(true, Ordering::SeqCst);
        // `join` only fails if the thread has panicked, and `record` does not panic.
        self.thread.join().unwrap_or_default()
    }
}

fn record(mut reader: BufReader<UnixStream>, is_stopped: &AtomicBool) -> Vec<u8> {
    let mut commands = Vec::new();
    let mut line = Vec::new();
    loop {
        match reader.read_until(b'\n', &mut line) {
            Ok(_) if line.ends_with(b"\n") => commands.append(&mut line),
            // A server that is killed may not finish its last line.
            Ok(_) => return commands,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => {
                let is_idle = error.kind() == ErrorKind::WouldBlock;
                if !is_idle || is_stopped.load(Ordering::SeqCst) {
                    return commands;
                }
            }
        }
    }
}

//! The URLs of the servers: Unix sockets, whose bytes are relayed through the simulated network.
//!
//! Tokio's paused clock jumps to the next timer whenever no task can run, even if a socket is about to
//! wake one. Two rules keep it from jumping over a message, and so keep a run deterministic:
//!
//! 1. Our ends of the sockets stay outside tokio, and are polled before the runtime goes idle.
//! 2. After each round of reads and writes, the relay yields. Tokio then polls the ends of the clients
//!    without moving the clock.
//!
//! A run must not depend on when a client's close is seen. If another thread starts a program, that has
//! copies of all sockets between its `fork` and its `exec`, and keeps them open for so long.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tempfile::TempDir;

use super::clocks;
use super::draw::Stream;
use super::failure::Problem;
use super::fault::DATA_SERVER;
use super::processes::Instance;
use super::run::Run;
use crate::testing::SimulatedStream;
use crate::testing::server::parse_request;

/// The bytes that are escaped in the path of a URL.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

const CHUNK: usize = 4_096;

/// The sockets of all runs of a test.
#[derive(Default)]
pub(super) struct Sockets(Mutex<State>);

#[derive(Default)]
struct State {
    /// Whether the test has asked for a URL. Until then its runtimes have no I/O, so that any other
    /// socket fails it.
    is_wanted: bool,
    /// Whether the present runtime has I/O.
    is_enabled: bool,
    /// Only its owner can enter it, so no other user reaches the sockets.
    directory: Option<TempDir>,
    listeners: Vec<Listener>,
    connections: Vec<Connection>,
    relay: Option<Waker>,
}

struct Listener {
    instance: Instance,
    server: usize,
    path: PathBuf,
    socket: UnixListener,
    is_ready: bool,
}

struct Connection {
    instance: Instance,
    server: usize,
    socket: UnixStream,
    stream: SimulatedStream,
    is_ready: bool,
    /// Whether the client has closed its end.
    has_ended: bool,
    /// Whether the client has sent anything but its name and version.
    is_in_use: bool,
    /// What is read from the socket and not sent on, and what is not yet written to it.
    requests: Vec<u8>,
    replies: Vec<u8>,
}

impl Sockets {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives the runtime of a run I/O, if the test has asked for a URL in an earlier one.
    pub(super) fn prepare(self: &Arc<Sockets>, runtime: &mut tokio::runtime::Builder, seed: u64) {
        let mut state = self.lock();
        state.is_enabled = state.is_wanted;
        if state.is_enabled {
            let sockets = Arc::clone(self);
            runtime.enable_io().on_thread_park(move || sockets.lock().wake_relay_if_ready());
        }
        // `ConnectionManager` draws its pauses between connects from this generator of the thread.
        fastrand::seed(Stream::Clients.of(seed).between(0, u64::MAX));
    }

    /// Ends the sockets of a run. Returns whether it must be repeated, because it lacked I/O.
    pub(super) fn finish(&self) -> bool {
        let mut state = self.lock();
        state.listeners.clear();
        state.connections.clear();
        state.relay = None;
        state.is_wanted && !state.is_enabled
    }
}

impl Run {
    /// The URL by which `instance` reaches a node, or the [`DATA_SERVER`].
    pub(super) fn url(self: &Arc<Run>, instance: &Instance, server: usize) -> String {
        let path = self.listen(instance, server).unwrap_or_else(|error| {
            self.fail(Problem::Sockets(error.to_string()));
            PathBuf::from("/dev/null")
        });
        format!("redis+unix://{}", percent_encode(path.as_os_str().as_bytes(), ESCAPED))
    }

    fn listen(self: &Arc<Run>, instance: &Instance, server: usize) -> io::Result<PathBuf> {
        let state = &mut *self.sockets.lock();
        state.is_wanted = true;
        if !state.is_enabled {
            // Nobody sees this error: the run is repeated with I/O.
            return Err(ErrorKind::Unsupported.into());
        }
        let directory = match &state.directory {
            Some(directory) => directory,
            None => state.directory.insert(clocks::with(None, private_directory)?),
        };
        let node = if server == DATA_SERVER { String::new() } else { format!(".{server}") };
        let path =
            directory.path().join(format!("{}.{}{node}", instance.process, instance.restarts));
        if state.listeners.iter().any(|listener| listener.path == path) {
            return Ok(path);
        }
        let socket = UnixListener::bind(&path)?;
        socket.set_nonblocking(true)?;
        if server == DATA_SERVER {
            self.data_server();
        }
        if state.listeners.is_empty() {
            self.state().has_url = true;
            self.spawn_background(relay(Arc::clone(self)));
        }
        let instance = instance.clone();
        state.listeners.push(Listener {
            instance,
            server,
            path: path.clone(),
            socket,
            is_ready: false,
        });
        Ok(path)
    }
}

fn private_directory() -> io::Result<TempDir> {
    let only_owner = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    // The name is drawn from the generator that the clients use, and only one run of a test needs it.
    let seed = fastrand::get_seed();
    let directory = tempfile::Builder::new().prefix("leasehold-").permissions(only_owner).tempdir();
    fastrand::seed(seed);
    directory
}

async fn relay(run: Arc<Run>) {
    loop {
        let round = poll_fn(|cx| match run.sockets.lock().exchange(&run, cx) {
            Ok(false) => Poll::Pending,
            result => Poll::Ready(result),
        });
        if let Err(error) = round.await {
            return run.fail(Problem::Sockets(error.to_string()));
        }
        tokio::task::yield_now().await;
    }
}

impl State {
    fn wake_relay_if_ready(&mut self) {
        let open = self.connections.iter().filter(|connection| !connection.has_ended);
        let listeners = self.listeners.iter().map(|it| PollFd::new(&it.socket, PollFlags::IN));
        let connections = open.map(|connection| {
            let is_full = !connection.replies.is_empty();
            let room = if is_full { PollFlags::OUT } else { PollFlags::empty() };
            PollFd::new(&connection.socket, PollFlags::IN | room)
        });
        let mut polled: Vec<PollFd<'_>> = listeners.chain(connections).collect();
        // After an error, such as a signal, all sockets are tried.
        let has_failed = match poll(&mut polled, Some(&Timespec::default())) {
            Ok(0) => return,
            result => result.is_err(),
        };
        let ready: Vec<bool> =
            polled.iter().map(|it| has_failed || !it.revents().is_empty()).collect();
        let open = self.connections.iter_mut().filter(|connection| !connection.has_ended);
        let marks = self.listeners.iter_mut().map(|listener| &mut listener.is_ready);
        for (mark, is_ready) in marks.chain(open.map(|it| &mut it.is_ready)).zip(ready) {
            *mark |= is_ready;
        }
        self.relay.iter().for_each(Waker::wake_by_ref);
    }

    /// Does all that can be done without waiting. Returns whether a client may be affected.
    fn exchange(&mut self, run: &Arc<Run>, cx: &mut Context<'_>) -> io::Result<bool> {
        self.relay.get_or_insert_with(|| cx.waker().clone());
        let mut has_used_socket = false;
        for listener in &mut self.listeners {
            if std::mem::take(&mut listener.is_ready) {
                listener.accept_all(run, &mut self.connections)?;
                has_used_socket = true;
            }
        }
        self.connections.retain_mut(|connection| {
            has_used_socket |= connection.read_requests();
            // A paused process neither sends nor receives, and a killed one stays paused.
            let is_open = if connection.instance.host.poll_running(cx).is_ready() {
                connection.send_requests(run);
                connection.receive_replies(cx)
                    && !(connection.has_ended && connection.stream.end_silently())
            } else {
                true
            };
            let is_closed_by_server = !is_open && !connection.has_ended;
            has_used_socket |= connection.write_replies() || is_closed_by_server;
            is_open
        });
        Ok(has_used_socket)
    }
}

impl Listener {
    fn accept_all(&self, run: &Run, connections: &mut Vec<Connection>) -> io::Result<()> {
        loop {
            let socket = match self.socket.accept() {
                Ok((socket, _)) => socket,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            };
            socket.set_nonblocking(true)?;
            connections.push(Connection {
                instance: self.instance.clone(),
                socket,
                server: self.server,
                stream: match self.server {
                    DATA_SERVER => {
                        run.data_server().nodes.network.attach(self.instance.data_host(), 0)
                    }
                    node => run.attach_to_node(&self.instance, node),
                },
                is_ready: false,
                has_ended: false,
                is_in_use: false,
                requests: Vec::new(),
                replies: Vec::new(),
            });
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

impl Drop for Connection {
    /// Unlike a close, a shutdown reaches the client even if a new process has a copy of the socket.
    fn drop(&mut self) {
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

impl Connection {
    /// Returns whether the client may have been waiting for room in the socket.
    fn read_requests(&mut self) -> bool {
        if !std::mem::take(&mut self.is_ready) {
            return false;
        }
        let mut chunk = [0; CHUNK];
        loop {
            match self.socket.read(&mut chunk) {
                Ok(length @ 1..) => {
                    self.requests.extend_from_slice(&chunk[..length]);
                    if length < CHUNK {
                        break;
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Ok(0) | Err(_) => {
                    self.has_ended = true;
                    break;
                }
            }
        }
        self.answer_greeting();
        self.requests.len() >= CHUNK
    }

    /// Answers the `CLIENT SETINFO` with which clients begin. It changes nothing, and a fault that hit
    /// it would fail the start of a correct service.
    fn answer_greeting(&mut self) {
        while !self.is_in_use {
            let mut words = Vec::new();
            let Ok(Some(length)) = parse_request(&self.requests, &mut words) else { return };
            self.is_in_use = !matches!(words[..], [b"CLIENT", b"SETINFO", _, _]);
            if !self.is_in_use {
                self.requests.drain(..length);
                self.replies.extend_from_slice(b"+OK\r\n");
            }
        }
    }

    /// Sends only whole commands, so that a run does not depend on where the socket has cut them.
    fn send_requests(&mut self, run: &Arc<Run>) {
        let (mut whole, mut words) = (0, Vec::new());
        loop {
            match parse_request(&self.requests[whole..], &mut words) {
                Ok(Some(length)) => whole += length,
                Ok(None) => break,
                // The server answers what is malformed.
                Err(_) => whole = self.requests.len(),
            }
        }
        if whole > 0 {
            let bytes = &self.requests[..whole];
            run.note_request(self.instance.process, self.server, self.stream.link, bytes);
            // If the server has closed the connection, the next read says so.
            let _ = self.stream.poll_write(bytes);
            self.requests.drain(..whole);
        }
    }

    /// Returns false once the server has closed the connection, and the client has all its replies.
    fn receive_replies(&mut self, cx: &mut Context<'_>) -> bool {
        let mut chunk = [0; 512];
        loop {
            match self.stream.poll_read(cx, &mut chunk) {
                Poll::Ready(Ok(length @ 1..)) => self.replies.extend_from_slice(&chunk[..length]),
                Poll::Ready(Ok(0) | Err(_)) => return !self.replies.is_empty(),
                Poll::Pending => return true,
            }
        }
    }

    /// Returns whether anything was written.
    fn write_replies(&mut self) -> bool {
        if self.replies.is_empty() {
            return false;
        }
        let written = match self.socket.write(&self.replies) {
            Ok(written) => written,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
            // The client has closed its end.
            Err(_) => self.replies.len(),
        };
        self.replies.drain(..written);
        true
    }
}

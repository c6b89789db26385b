//! One run: private servers behind a proxy that follows a plan, and records what happens.

mod director;
mod faults;
mod history;
mod link;
mod node;
mod request;
mod run;
mod tap;
mod tokens;

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use leasehold_rig::{RigError, Server};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, mpsc};
use tokio::task::spawn_local;

use crate::campaign::Order;
use crate::judge::evidence::is_decided;
use crate::trace::{End, Event, MS, Micros, SECOND, Trace};
use crate::work::Recogniser;
use history::Monitor;
use node::{Node, Probe, Upstream};
use run::{Run, State};
use tap::Tap;

/// A run with more events is ended.
pub const MAX_EVENTS: usize = 500_000;
const MAX_LINE: usize = 500;
const TICK: Micros = 20 * MS;
/// How long a client that expects other servers gets to use these all the same.
const WRONG_SERVERS: Micros = 5 * SECOND;

/// The servers of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Servers {
    /// `redis-server`, or a program like it.
    pub executable: PathBuf,
    /// How many.
    pub count: usize,
    /// That of the first; the others have the ports after it. 0 selects free ports.
    pub port: u16,
}

/// What the owner of the program's processes is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cue {
    /// Nothing: the program has sent its first request of interest.
    Started,
    /// Send SIGSTOP.
    Stop,
    /// Send SIGCONT.
    Continue,
    /// Send SIGKILL.
    Kill,
    /// End them, and then call [`Stage::finish`].
    End(End),
}

/// The servers and the proxy of one run. It needs a tokio `LocalSet`; the servers end with that.
pub struct Stage {
    run: Rc<Run>,
    addresses: Vec<SocketAddr>,
    cues: mpsc::UnboundedReceiver<Cue>,
    partial_line: Vec<u8>,
}

impl Stage {
    /// Starts the servers.
    ///
    /// # Errors
    /// If one does not start, or a port is in use.
    pub async fn start(servers: &Servers, order: Order) -> Result<Stage, RigError> {
        let system = |error: io::Error| RigError::System { what: "connecting to a server", error };
        let scripts = order.play.iter().flat_map(|play| &play.profile.scripts);
        let mut state = State::default();
        state.scripts.extend(scripts.map(|text| (request::script_signature(text), text.clone())));
        let mut nodes = Vec::new();
        let mut listeners = Vec::new();
        for number in 0..servers.count as u16 {
            let port = if servers.port == 0 { 0 } else { servers.port + number };
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            listeners.push(
                TcpListener::bind(address)
                    .await
                    .map_err(|error| RigError::Listen { address, error })?,
            );
            let server = Server::start_executable(&servers.executable, &[])?;
            let mut admin = Upstream::open(&server.socket()).await.map_err(system)?;
            for text in state.scripts.values() {
                admin.ask(&[b"SCRIPT", b"LOAD", text]).await.map_err(system)?;
            }
            nodes.push(Node { server, admin: Mutex::new(admin), outage: Cell::new(None) });
        }
        let (sender, cues) = mpsc::unbounded_channel();
        let began = leasehold_rig::now();
        let epoch = wall_clock();
        let run = Rc::new(Run {
            monitor: RefCell::new(order.play.is_none().then(|| Monitor::new(servers.count, epoch))),
            recogniser: order.play.as_ref().map(|play| Recogniser::new(&play.profile.work)),
            play: order.play,
            nodes,
            state: RefCell::new(state),
            cues: sender,
            began,
            epoch,
            is_over: Cell::new(false),
            tap: if order.keeps_traffic { Tap::new(servers.count) } else { Tap::default() },
        });
        let mut addresses = Vec::new();
        for (node, listener) in listeners.into_iter().enumerate() {
            addresses.push(listener.local_addr().map_err(system)?);
            if run.play.is_none() || run.tap.is_on() {
                let mut upstream =
                    Upstream::open(&run.nodes[node].server.socket()).await.map_err(system)?;
                upstream.ask(&[b"MONITOR"]).await.map_err(system)?;
                spawn_local(follow(Rc::clone(&run), node, upstream));
            }
            spawn_local(accept(Rc::clone(&run), node, listener));
        }
        spawn_local(watch(Rc::clone(&run), order.timeout));
        Ok(Stage { run, addresses, cues, partial_line: Vec::new() })
    }

    /// Where the program connects.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Waits for the next cue. This is cancel safe.
    pub async fn cue(&mut self) -> Cue {
        self.cues.recv().await.unwrap_or(Cue::End(End::Interrupted))
    }

    /// The program has printed these bytes.
    pub fn output(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte != b'\n' && byte != b'\r' {
                self.partial_line.extend((self.partial_line.len() < MAX_LINE).then_some(byte));
                continue;
            }
            let line = std::mem::take(&mut self.partial_line);
            let line = anstream::adapter::strip_str(&String::from_utf8_lossy(&line)).to_string();
            if !line.trim().is_empty() {
                self.run.activity(Event::Line(line.trim_end().to_owned()));
            }
        }
    }

    /// What was seen. After the program's own end, requests that have reached the proxy still run.
    pub async fn finish(mut self, end: End) -> Trace {
        self.output(b"\n");
        if matches!(end, End::Exited(_)) {
            self.run.is_over.set(true);
            tokio::time::sleep(Duration::from_millis(60)).await;
        }
        let traffic = self.run.traffic().await.map(Box::new);
        let until = self.run.now();
        let state = &mut *self.run.state.borrow_mut();
        Trace {
            events: std::mem::take(&mut state.trace.events),
            until,
            end,
            logged: self.run.monitor.take().map_or(Vec::new(), |monitor| monitor.finish(until)),
            scripts: state.scripts.values().cloned().collect(),
            traffic,
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "servers expire keys by the wall clock")]
fn wall_clock() -> Micros {
    SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |time| time.as_micros() as Micros)
}

async fn accept(run: Rc<Run>, node: usize, listener: TcpListener) {
    for number in 0.. {
        match listener.accept().await {
            Ok((client, _)) => {
                let id = number * crate::MAX_NODES as u32 + node as u32;
                spawn_local(link::serve(Rc::clone(&run), node, id, client));
            }
            Err(_) => run.sleep_until(run.now() + TICK).await,
        }
    }
}

/// Reads the lines of `MONITOR`.
async fn follow(run: Rc<Run>, node: usize, mut upstream: Upstream) {
    let mut is_probing = false;
    while let Ok(message) = upstream.receive().await {
        let line = &message.bytes[1..];
        let is_call = line.split(|byte| *byte == b' ').nth(2) == Some(b"lua]");
        let probe = Probe::shown_in(line);
        is_probing = probe.is_some() || is_probing && is_call;
        if !is_probing {
            run.tap.line(node, line);
        }
        match (&mut *run.monitor.borrow_mut(), probe) {
            (Some(monitor), Some(probe)) => monitor.probe(node, probe),
            (Some(monitor), None) if !is_probing => monitor.line(node, line),
            _ => {}
        }
    }
}

/// Measures stalls, and ends the run when it has had its time.
async fn watch(run: Rc<Run>, timeout: Micros) {
    let mut next_judgement = 0;
    let end = loop {
        let due = run.now() + TICK;
        run.sleep_until(due).await;
        let now = run.now();
        if now - due > 2 * TICK {
            run.record(Event::Stalled(now - due));
        }
        let mut state = run.state.borrow_mut();
        state.trace.until = now;
        if now > timeout
            || !state.has_started && now > WRONG_SERVERS && has_waited_in_vain(&state.trace)
        {
            break End::TimedOut;
        }
        if state.trace.events.len() > MAX_EVENTS {
            break End::TooLong;
        }
        let Some(play) = &run.play else { continue };
        if now > state.director.deadline(play) {
            break End::CutOff;
        }
        if state.director.has_begun() && now >= next_judgement {
            if is_decided(play, &state.trace) {
                break End::Decided;
            }
            next_judgement = now + (20 * (run.now() - now)).max(100 * MS);
        }
    };
    run.cue(Cue::End(end));
}

fn has_waited_in_vain(trace: &Trace) -> bool {
    let mut expected = trace.events.iter().filter(|(_, event)| matches!(event, Event::Expects(_)));
    expected.nth(1).is_some_and(|(at, _)| trace.until - at > WRONG_SERVERS)
        && expected.next().is_some()
}

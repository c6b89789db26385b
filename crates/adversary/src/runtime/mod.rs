//! One run: private servers behind a proxy that follows a plan, and records what happens.

mod activity;
mod cast;
mod director;
mod faults;
mod history;
mod link;
mod node;
mod overtime;
mod request;
mod run;
mod shutdown;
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
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::spawn_local;

use crate::campaign::Order;
use crate::log::{End, Event, Events, Log, MS, Micros, SECOND};
use crate::play::Play;
use crate::scheduler::faults::goal::is_decided;
use crate::work::Recogniser;
use cast::Cast;
use history::{Monitor, follow};
use node::{Node, Outage, Upstream};
use overtime::Overtime;
use run::{Run, State};
use tap::Tap;

/// A run with more events is ended.
pub const MAX_EVENTS: usize = 500_000;
const MAX_LINE: usize = 500;
/// A line of JSON must be whole to be read.
const MAX_JSON_LINE: usize = 16_000;
const BACKLOG: u32 = 1_024;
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
pub enum Control {
    /// Nothing: the program has sent its first request of interest.
    Started,
    /// Send SIGSTOP.
    Stop,
    /// Send SIGCONT.
    Continue,
    /// Send SIGKILL.
    Kill,
    /// Send SIGTERM to the command alone. When that has ended, kill the rest, as the end of a container does.
    Term,
    /// Kill what is left, and start the command again.
    Restart,
    /// Stop attending to them. After all copies, call [`Runtime::finish`] and end them.
    End,
}

/// The servers and the proxy of one run. It needs a tokio `LocalSet`; the servers end with that.
pub struct Runtime {
    /// One for each copy, in the order of their ports.
    runs: Vec<Rc<Run>>,
    end: Rc<Cell<End>>,
}

/// What the owner of one copy's processes needs.
pub struct CopyHandle {
    run: Rc<Run>,
    addresses: Vec<SocketAddr>,
    controls: mpsc::UnboundedReceiver<Control>,
    partial_line: Vec<u8>,
    end: Rc<Cell<End>>,
}

fn system(error: io::Error) -> RigError {
    RigError::System { what: "connecting to a server", error }
}

impl Runtime {
    /// Starts the servers. Also returns a part for each copy of the program.
    ///
    /// # Errors
    /// If one does not start, or a port is in use.
    pub async fn start(
        servers: &Servers,
        order: Order,
    ) -> Result<(Runtime, Vec<CopyHandle>), RigError> {
        let scripts: Vec<_> = order.play.iter().flat_map(|play| &play.profile.scripts).collect();
        let mut nodes = Vec::new();
        for _ in 0..servers.count {
            let server = Server::start_executable(&servers.executable, &[])?;
            let mut admin = Upstream::open(&server.socket()).await.map_err(system)?;
            for text in &scripts {
                admin.ask(&[b"SCRIPT", b"LOAD", text]).await.map_err(system)?;
            }
            nodes.push(Node { server, admin: Mutex::new(admin) });
        }
        let (nodes, cast, end) =
            (Rc::new(nodes), Rc::<Cast>::default(), Rc::<Cell<End>>::default());
        let (began, epoch) = (leasehold_rig::now(), wall_clock());
        let is_alone = order.copies() == 1;
        let mut parts = Vec::new();
        let tap = if order.keeps_traffic { Tap::new(servers.count) } else { Tap::default() };
        for port_index in 0..order.copies() {
            let mut state = State::default();
            state.scripts.extend(
                scripts.iter().map(|text| (request::script_signature(text), text.to_vec())),
            );
            let (sender, controls) = mpsc::unbounded_channel();
            let run = Rc::new(Run {
                monitor: RefCell::new(
                    order.play.is_none().then(|| Monitor::new(servers.count, epoch)),
                ),
                recogniser: order.play.as_ref().map(|play| Recogniser::new(&play.profile.work)),
                play: order.play.clone(),
                nodes: Rc::clone(&nodes),
                outages: nodes.iter().map(|_| watch::Sender::new(None)).collect(),
                cast: Rc::clone(&cast),
                number: Cell::new(is_alone.then_some(0)),
                exit: Cell::new(None),
                state: RefCell::new(state),
                controls: sender,
                began,
                epoch,
                is_over: Cell::new(false),
                tap: tap.for_copy(port_index),
            });
            if is_alone {
                run.begin();
            }
            let addresses = listen(&run, servers.port).await?;
            parts.push(CopyHandle {
                run,
                addresses,
                controls,
                partial_line: Vec::new(),
                end: Rc::clone(&end),
            });
        }
        let runs: Vec<Rc<Run>> = parts.iter().map(|part| Rc::clone(&part.run)).collect();
        cast.runs.get_or_init(|| runs.iter().map(Rc::downgrade).collect());
        let runtime = Runtime { runs, end };
        spawn_local(
            Runtime { runs: runtime.runs.clone(), end: Rc::clone(&runtime.end) }
                .watch(order.timeout, order.length),
        );
        Ok((runtime, parts))
    }

    /// Ends the run, unless it has ended.
    pub fn interrupt(&self) {
        end(&self.runs[0], &self.end, End::Interrupted);
    }

    /// What was seen. After the program's own end, requests that have reached the proxy still run.
    pub async fn finish(self) -> Log {
        let end = self.end.get();
        if matches!(end, End::Exited(_) | End::Stopped) {
            tokio::time::sleep(Duration::from_millis(60)).await;
        }
        let runs = self.runs[0].cast.in_order();
        let traffic = runs[0].traffic().await.map(Box::new);
        let until = runs[0].now();
        let mut entries = runs[0].cast.entries();
        if end == End::TooLong && runs[0].play.is_none() {
            // The run is refused. Handing its requests over would take longer than it did.
            entries.retain(|entry| entry.event.request().is_none());
        }
        let scripts = runs[0].state.borrow().scripts.values().cloned().collect();
        let history = runs[0].monitor.take().map(|monitor| monitor.finish(until));
        Log { entries, until, end, scripts, traffic, ..history.unwrap_or_default() }
    }

    /// Measures stalls, and ends the run when it has had its time.
    async fn watch(self, timeout: Micros, length: Option<Micros>) {
        let any = &self.runs[0];
        let mut next_judgement = 0;
        let mut overtime = Overtime::default();
        while self.end.get() == End::Running {
            let due = any.now() + TICK;
            any.sleep_until(due).await;
            let now = any.now();
            for run in &self.runs {
                if now - due > 2 * TICK {
                    run.record(Event::Stalled(now - due));
                }
                run.state.borrow_mut().log.until = now;
            }
            let may_judge = now >= next_judgement;
            let exceeded = self.runs.iter().find_map(|run| exceeded_limit(run, now, timeout));
            let reason = exceeded.or_else(|| any.shut_down(length, now)).or_else(|| {
                match any.play.as_ref()? {
                    play if play.plan.others > 0 => any.cast.direct(play, now, may_judge),
                    play => end_of_play(any, play, now, may_judge),
                }
            });
            if let Some(reason) = overtime.end(any, reason, now) {
                end(any, &self.end, reason);
            } else if may_judge {
                next_judgement = now + (20 * (any.now() - now)).max(100 * MS);
            }
        }
    }
}

impl CopyHandle {
    /// Where this copy connects.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Waits for the next control. This is cancel safe.
    pub async fn control(&mut self) -> Control {
        self.controls.recv().await.unwrap_or(Control::End)
    }

    /// The copy has printed these bytes.
    pub fn output(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte != b'\n' && byte != b'\r' {
                let limit =
                    if self.partial_line.starts_with(b"{") { MAX_JSON_LINE } else { MAX_LINE };
                self.partial_line.extend((self.partial_line.len() < limit).then_some(byte));
                continue;
            }
            let line = std::mem::take(&mut self.partial_line);
            if is_binary(&line) {
                continue;
            }
            let line = anstream::adapter::strip_str(&String::from_utf8_lossy(&line)).to_string();
            if !line.trim().is_empty() {
                self.run.activity(Event::Line(line.trim_end().to_owned()));
            }
        }
    }

    /// Its command has ended, with this code unless by a signal. Processes that it has left may still work.
    pub fn exited(&mut self, code: Option<i32>, has_left_processes: bool) {
        let run = &self.run;
        run.record(Event::Exited(code));
        run.exit.set(Some((run.now(), code)));
        run.is_over.set(true);
        if run.play.as_ref().is_none_or(|play| play.plan.others == 0 && !has_left_processes) {
            let is_stopped = run.state.borrow().shutdown.is_some();
            end(run, &self.end, if is_stopped { End::Stopped } else { End::Exited(code) });
        }
    }
}

/// Text in an old encoding is no UTF-8 either, but has no control characters that a terminal would not know.
fn is_binary(line: &[u8]) -> bool {
    str::from_utf8(line).is_err()
        && line.iter().any(|byte| matches!(byte, 0..=6 | 14..=26 | 28..=31))
}

/// Ends the run of all copies. The first reason stands.
fn end(any: &Run, end: &Cell<End>, reason: End) {
    if end.get() == End::Running {
        end.set(reason);
        any.cast.in_order().iter().for_each(|run| run.control(Control::End));
    }
}

fn exceeded_limit(run: &Run, now: Micros, timeout: Micros) -> Option<End> {
    let state = run.state.borrow();
    if now > timeout || !state.has_started && now > WRONG_SERVERS && has_waited_in_vain(&state.log)
    {
        return Some(End::TimedOut);
    }
    (state.log.entries.len() > MAX_EVENTS).then_some(End::TooLong)
}

/// How a run with one copy ends, once it does.
fn end_of_play(run: &Run, play: &Play, now: Micros, may_judge: bool) -> Option<End> {
    let state = run.state.borrow();
    let is_late = now > state.director.deadline(play, state.connected)
        || state.director.after_long_lease(play, &state.ledger).is_some_and(|end| now > end);
    if let Some((at, code)) = run.exit.get() {
        // What the command has left behind gets its time only while it works.
        let is_quiet = now > state.last_work.max(at - TICK) + 2 * play.profile.work.pace;
        if is_quiet || is_late {
            return Some(End::Exited(code));
        }
    }
    if is_late {
        return Some(End::CutOff);
    }
    (may_judge && state.director.has_begun() && is_decided(play, &state.log))
        .then_some(End::Decided)
}

/// Opens a port for each server. With a `first_port` of 0, they are free ones.
async fn listen(run: &Rc<Run>, first_port: u16) -> Result<Vec<SocketAddr>, RigError> {
    let mut addresses = Vec::new();
    for (node, server) in run.nodes.iter().map(|node| &node.server).enumerate() {
        let port = if first_port == 0 { 0 } else { first_port + node as u16 };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let listener = TcpListener::bind(address)
            .await
            .map_err(|error| RigError::Listen { address, error })?;
        addresses.push(listener.local_addr().map_err(system)?);
        if run.play.is_none() || run.tap.needs_monitor() {
            let mut upstream = Upstream::open(&server.socket()).await.map_err(system)?;
            upstream.ask(&[b"MONITOR"]).await.map_err(system)?;
            spawn_local(follow(Rc::clone(run), node, upstream));
        }
        spawn_local(accept(Rc::clone(run), node, listener));
    }
    Ok(addresses)
}

#[expect(clippy::disallowed_methods, reason = "servers expire keys by the wall clock")]
fn wall_clock() -> Micros {
    SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |time| time.as_micros() as Micros)
}

async fn accept(run: Rc<Run>, node: usize, mut listener: TcpListener) -> io::Result<()> {
    let mut outages = run.outages[node].subscribe();
    let refuses = |outage: &Option<Outage>| *outage == Some(Outage::Refuses);
    for number in 0.. {
        let accepted = tokio::select! {
            biased;
            _ = outages.wait_for(refuses) => None,
            accepted = listener.accept() => Some(accepted),
        };
        match accepted {
            Some(Ok((client, _))) => {
                if run.state.borrow().connected.is_none() {
                    run.state.borrow_mut().connected = Some(run.now());
                    run.record(Event::Connected);
                }
                let id = number * crate::MAX_NODES as u32 + node as u32;
                spawn_local(link::serve(Rc::clone(&run), node, id, client));
            }
            Some(Err(_)) => run.sleep_until(run.now() + TICK).await,
            None => {
                // A socket that does not listen refuses connections, and keeps the port from other runs.
                let (address, socket) = (listener.local_addr()?, TcpSocket::new_v4()?);
                drop(listener);
                socket.set_reuseaddr(true)?;
                socket.bind(address)?;
                outages.wait_for(|outage| !refuses(outage)).await.map_err(io::Error::other)?;
                listener = socket.listen(BACKLOG)?;
            }
        }
    }
    Ok(())
}

fn has_waited_in_vain(log: &Log) -> bool {
    let mut expected = log.events().filter(|(_, event)| matches!(event, Event::Expects(_)));
    expected.nth(1).is_some_and(|(at, _)| log.until - at > WRONG_SERVERS)
        && expected.next().is_some()
}

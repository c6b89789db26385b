//! Private servers behind a proxy for each copy. It asks the scheduler and writes the log, and is the only part with I/O.

mod backend;
mod clocks;
mod cron;
mod driver;
mod handle;
mod history;
mod link;
mod node;
mod origin;
mod parking;
mod permanence;
mod proxy;
mod rejections;
mod request;
mod stand_in;
mod standstill;
mod tap;
#[cfg(test)]
mod tests;
mod tokens;

use std::cell::{Cell, RefCell};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use leasehold_test_servers::{Server, TestServerError};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, mpsc};
use tokio::task::{JoinHandle, spawn_local};

use crate::Fault;
use crate::log::{End, Entry, Event, Log, Micros};
use crate::profile::Profile;
use crate::scheduler::{Idle, Order, RunState};
pub use backend::Backend;
use driver::Driver;
#[cfg(test)]
pub(crate) use driver::{ANALYSIS_INTERVAL, TICK, note_stall};
pub use handle::{CopyHandle, Endpoints};
use history::Monitor;
use node::{Node, Upstream};
pub use origin::{Ports, Question};
use proxy::{Proxy, Seen, listen};
use request::script_signature;
use tap::Tap;

/// A run with more events is ended.
pub const MAX_EVENTS: usize = 500_000;
/// Of such a run, so many lines are kept at its start, and as many at its end.
const KEPT_LINES: usize = 1000;

/// The servers of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Servers {
    /// `redis-server`, or a program like it.
    pub executable: PathBuf,
    pub count: usize,
    /// The port of the first server; the others have the ports after it. 0 selects free ports.
    pub port: u16,
    /// The servers of `--via`, which exist already.
    pub backends: Vec<Backend>,
}

/// The servers and their proxies. It needs a tokio `LocalSet`; the servers end with that.
///
/// A runtime serves one run, or one after the other for a web server that keeps its connections.
pub struct Runtime {
    driver: Rc<Driver>,
    /// One for each copy, in the order of their starts. The first has what exists once in a run.
    proxies: Vec<(Rc<Proxy>, Endpoints)>,
    ticker: Option<JoinHandle<()>>,
}

fn system(error: io::Error) -> TestServerError {
    TestServerError::System { what: "connecting to a server", error }
}

impl Runtime {
    /// Starts the servers for a first run. Until that begins, all messages pass and count for nothing.
    ///
    /// # Errors
    /// If one does not start, or a port is in use.
    pub async fn start(servers: &Servers, order: &Order) -> Result<Runtime, TestServerError> {
        let mut nodes = Vec::new();
        let idles = cron::may_idle(order);
        for _ in 0..servers.count {
            let settings: &[&str] = if idles { &cron::IDLE } else { &[] };
            // Valkey adds the CPU's counter to its last reading of the clock.
            let server = leasehold_virtual_time::with_virtual_counter(|| {
                Server::start_executable(&servers.executable, settings)
            })?;
            let admin = Upstream::open(&server.socket()).await.map_err(system)?;
            nodes.push(Node { server, admin: Mutex::new(admin), idles: Cell::new(idles) });
        }
        let copies =
            if order.harness.has_instances() { order.harness.copies() } else { order.copies() };
        // The proxies outlive a run, so they are ready for those in which each copy has an instance of its own.
        let widest = order.harness.with_own_instances(true);
        let workers = if widest.routes_jobs() { copies } else { 0 };
        let driver = Rc::new(Driver::new(copies, workers, nodes));
        let tap = if order.keeps_traffic { Tap::new(servers.count) } else { Tap::default() };
        let mut proxies: Vec<(Rc<Proxy>, Endpoints)> = Vec::new();
        for id in 0..copies {
            let proxy = Rc::new(Proxy {
                driver: Rc::clone(&driver),
                id,
                profile: RefCell::new(Some(Profile::default())),
                logs_calls: Cell::new(false),
                backend_connections: Cell::new(0),
                clients: Cell::new(0),
                wires: RefCell::default(),
                nodes: Rc::clone(&driver.nodes),
                seen: RefCell::default(),
                epoch: Cell::new(0),
                monitor: RefCell::new(None),
                tap: tap.for_copy(id),
                stand_in: stand_in::StandIn::default(),
                readers: RefCell::default(),
            });
            if id > 0 && widest.shares_proxy() {
                proxies.push((proxy, proxies[0].1.clone()));
                continue;
            }
            let redis = listen(&proxy, servers.port, order).await?;
            let mut backends = Vec::new();
            for backend in &servers.backends {
                backends.push(backend::listen(&proxy, backend).await.map_err(system)?);
            }
            proxies.push((proxy, Endpoints { redis, backends }));
        }
        Ok(Runtime { driver, proxies, ticker: None })
    }

    /// Where the instance of a web server or worker with this number connects. The commands before and after a run use
    /// those of the first.
    pub fn endpoints(&self, instance: usize) -> &Endpoints {
        &self.proxies[instance].1
    }

    /// How many connections to those endpoints have sent a request to Redis so far.
    pub fn clients(&self, instance: usize) -> usize {
        self.proxies[instance].0.clients.get()
    }

    /// Sends a command to all servers.
    async fn ask_all(&self, words: &[&[u8]]) -> Result<Vec<redis::Value>, TestServerError> {
        let mut replies = Vec::new();
        for node in self.driver.nodes.iter() {
            replies.push(node.admin.lock().await.ask(words).await.map_err(system)?);
        }
        Ok(replies)
    }

    /// Empties the servers for another run.
    ///
    /// # Errors
    /// If one has ended.
    pub async fn flush(&self) -> Result<(), TestServerError> {
        self.ask_all(&[b"FLUSHALL"]).await?;
        self.ask_all(&[b"CONFIG", b"RESETSTAT"]).await.map(drop)
    }

    /// Begins a run, and returns a handle for each copy of the program.
    ///
    /// # Errors
    /// If a server has ended.
    pub async fn begin(&mut self, order: &Order) -> Result<Vec<CopyHandle>, TestServerError> {
        let profile = order.play.as_ref().map(|play| &play.profile);
        let scripts: Vec<_> = profile.iter().flat_map(|profile| &profile.scripts).collect();
        for text in &scripts {
            self.ask_all(&[b"SCRIPT", b"LOAD", text]).await?;
        }
        // Faults aim at the first attempt, which such a key would turn away.
        let planted = profile.iter().flat_map(|profile| &profile.planted_keys);
        for (database, name) in planted.filter(|_| !order.is_checked()) {
            for node in self.driver.nodes.iter() {
                let words: [&[u8]; 2] = [b"DEL", name.as_bytes()];
                node.admin.lock().await.ask_in(*database, &words).await.map_err(system)?;
            }
        }
        let driver = &self.driver;
        let open_locks = order.schedule().map(|schedule| schedule.open_locks.clone());
        driver.parking.replace(parking::Parking::new(open_locks.unwrap_or_default()));
        let locks = profile.map(|profile| profile.locks.clone()).unwrap_or_default();
        let (controls, receivers): (_, Vec<_>) =
            (0..order.copies()).map(|_| mpsc::unbounded_channel()).unzip();
        let before = driver.run.replace(RunState::new(order.copies(), locks));
        // A web server may have asked at its start.
        if let Some(deployment) = before.log.expects().filter(|_| order.is_first) {
            driver.run.borrow_mut().record(0, Event::Expects(deployment));
        }
        driver.scheduler.replace(order.scheduler());
        driver.controls.replace(controls);
        driver.began.set(leasehold_test_servers::now().into());
        driver.skipped_before.set(leasehold_virtual_time::skipped());
        let epoch = wall_clock();
        driver.update(|scheduler, run| scheduler.start(run));
        let mut handles = Vec::new();
        for ((proxy, endpoints), controls) in self.proxies.iter().cloned().zip(receivers) {
            let mut known = proxy.seen.take().scripts;
            known.extend(scripts.iter().map(|text| (script_signature(text), text.to_vec())));
            proxy.seen.replace(Seen { scripts: known, ..Seen::default() });
            proxy.profile.replace(profile.cloned());
            proxy.logs_calls.set(order.logs_calls());
            proxy.epoch.set(epoch);
            proxy
                .monitor
                .replace(profile.is_none().then(|| Monitor::new(driver.nodes.len(), epoch)));
            let keeps_long_lines = order.harness.once.is_some();
            let shared = order.harness.shares_proxy().then(|| self.endpoints(0).clone());
            handles.push(CopyHandle {
                proxy,
                endpoints: shared.unwrap_or(endpoints),
                keeps_long_lines,
                controls,
                partial_line: Vec::new(),
            });
        }
        let ticks = Rc::clone(driver).tick(order.clone(), leasehold_virtual_time::is_on());
        self.ticker = Some(spawn_local(ticks));
        Ok(handles)
    }

    /// A command around the run has failed with this text. If a [`Pose`](crate::Pose) may help, this is the log that says so.
    pub fn failed_without_pose(&self, order: &Order, text: &str) -> Option<Log> {
        let expected =
            self.driver.run.borrow().log.expects().filter(|it| *it != crate::Deployment::Tls)?;
        let lines = text.lines().map(|line| (0, Event::Line(line.to_owned())));
        let events = [(0, Event::Expects(expected))].into_iter().chain(lines);
        let log = Log { end: End::Exited(None), ..Log::of(events) };
        order.may_need_other_pose(&log).then_some(log)
    }

    /// Ends the run, unless it has ended.
    pub fn end(&self, reason: End) {
        self.driver.update(|_, run| run.end(reason));
    }

    /// What was seen. After the program's own end, requests that have reached the proxy still run.
    pub async fn finish(&mut self) -> Log {
        self.ticker.take().inspect(|ticker| ticker.abort());
        self.driver.stir();
        let (proxy, _) = &self.proxies[0];
        let end = proxy.driver.run.borrow().log.end;
        if end.has_command_ended() {
            tokio::time::sleep(Duration::from_millis(60)).await;
        }
        let is_unfinished_schedule = proxy.logs_calls.get() && end == End::CutOff;
        let standstill = if is_unfinished_schedule { self.standstill().await } else { None };
        let traffic = proxy.traffic().await.map(Box::new);
        let until = proxy.now();
        self.driver.scheduler.replace(Box::new(Idle));
        self.driver
            .suspensions
            .iter()
            .for_each(|is_suspended| _ = is_suspended.send_replace(false));
        let mut entries = std::mem::take(&mut proxy.driver.run.borrow_mut().log.entries);
        if end == End::TooLong && proxy.profile.borrow().is_none() {
            shorten(&mut entries);
        }
        let scripts = proxy.seen.borrow().scripts.values().cloned().collect();
        let errors = std::mem::take(&mut proxy.seen.borrow_mut().errors);
        let last_requests = std::mem::take(&mut proxy.seen.borrow_mut().last_requests);
        let history = proxy.monitor.take().map(|monitor| monitor.finish(until));
        let has_crash = entries
            .iter()
            .any(|entry| matches!(entry.event, Event::Fault { fault: Fault::Kill, .. }));
        let are_keys_permanent =
            has_crash && self.proxies.len() > 1 && self.are_keys_permanent().await;
        let has_expired_keys = proxy.logs_calls.get() && self.has_expired_keys().await;
        Log {
            entries,
            until,
            end,
            scripts,
            errors,
            last_requests,
            traffic,
            has_expired_keys,
            standstill,
            are_keys_permanent,
            hindrances: leasehold_virtual_time::hindrances(),
            has_waited_for_replicas: proxy.stand_in.has_confirmed.get(),
            ..history.unwrap_or_default()
        }
    }

    async fn has_expired_keys(&self) -> bool {
        let mut replies = self.ask_all(&[b"INFO", b"stats"]).await.into_iter().flatten();
        replies.any(|reply| {
            redis::from_redis_value::<redis::InfoDict>(reply)
                .is_ok_and(|info| info.get::<u64>("expired_keys") > Some(0))
        })
    }
}

/// Leaves what the refusal of a run quotes. Handing all over and learning from it would take longer than the run did.
fn shorten(entries: &mut Vec<Entry>) {
    let lines = entries.iter().filter(|entry| entry.event.line().is_some()).count();
    let middle = KEPT_LINES..lines.saturating_sub(KEPT_LINES);
    let mut is_in_middle = (0..lines).map(|index| middle.contains(&index));
    entries.retain(|entry| match entry.event.line() {
        Some(_) => is_in_middle.next() == Some(false),
        None => entry.event.request().is_none(),
    });
}

#[expect(clippy::disallowed_methods, reason = "servers expire keys by the wall clock")]
fn wall_clock() -> Micros {
    SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |time| time.as_micros() as Micros)
}

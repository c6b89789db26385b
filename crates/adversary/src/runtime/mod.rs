//! Private servers behind a proxy for each copy. It asks the scheduler and writes the log, and is the only part with I/O.

mod driver;
mod handle;
mod history;
mod link;
mod node;
mod proxy;
mod request;
mod tap;
#[cfg(test)]
mod tests;
mod tokens;

use std::cell::RefCell;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use leasehold_rig::{RigError, Server};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::spawn_local;

use crate::log::{End, Log, Micros};
use crate::scheduler::{Order, RunState, Scheduler};
use driver::Driver;
pub use handle::CopyHandle;
use history::Monitor;
use node::{Node, Upstream};
use proxy::{Proxy, Seen, listen};
use request::script_signature;
use tap::Tap;

/// A run with more events is ended.
pub const MAX_EVENTS: usize = 500_000;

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

/// The servers and the proxy of one run. It needs a tokio `LocalSet`; the servers end with that.
pub struct Runtime {
    /// That of the copy which starts first. It has what exists once in a run.
    first: Rc<Proxy>,
}

fn system(error: io::Error) -> RigError {
    RigError::System { what: "connecting to a server", error }
}

impl Runtime {
    /// Starts the servers. Also returns a handle for each copy of the program.
    ///
    /// # Errors
    /// If one does not start, or a port is in use.
    pub async fn start(
        servers: &Servers,
        order: Order,
    ) -> Result<(Runtime, Vec<CopyHandle>), RigError> {
        let scheduler = order.scheduler();
        Runtime::start_with(servers, order, scheduler).await
    }

    async fn start_with(
        servers: &Servers,
        order: Order,
        scheduler: Box<dyn Scheduler>,
    ) -> Result<(Runtime, Vec<CopyHandle>), RigError> {
        let profile = order.play.as_ref().map(|play| &play.profile);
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
        let nodes = Rc::new(nodes);
        let copies = 0..order.copies();
        let locks = profile.map(|profile| profile.locks.clone()).unwrap_or_default();
        let (controls, receivers): (_, Vec<_>) =
            copies.clone().map(|_| mpsc::unbounded_channel()).unzip();
        let driver = Rc::new(Driver {
            run: RefCell::new(RunState::new(copies.len(), locks)),
            scheduler: RefCell::new(scheduler),
            controls,
            outages: copies
                .map(|_| nodes.iter().map(|_| watch::Sender::new(None)).collect())
                .collect(),
            began: leasehold_rig::now(),
        });
        let epoch = wall_clock();
        driver.update(|scheduler, run| scheduler.start(run));
        let tap = if order.keeps_traffic { Tap::new(servers.count) } else { Tap::default() };
        let mut handles = Vec::new();
        for (id, controls) in receivers.into_iter().enumerate() {
            let scripts = scripts.iter().map(|text| (script_signature(text), text.to_vec()));
            let proxy = Rc::new(Proxy {
                driver: Rc::clone(&driver),
                id,
                profile: profile.cloned(),
                nodes: Rc::clone(&nodes),
                seen: RefCell::new(Seen { scripts: scripts.collect(), ..Seen::default() }),
                epoch,
                monitor: RefCell::new(
                    profile.is_none().then(|| Monitor::new(servers.count, epoch)),
                ),
                tap: tap.for_copy(id),
            });
            let addresses = listen(&proxy, servers.port).await?;
            handles.push(CopyHandle { proxy, addresses, controls, partial_line: Vec::new() });
        }
        spawn_local(driver.tick(order.timeout));
        Ok((Runtime { first: Rc::clone(&handles[0].proxy) }, handles))
    }

    /// Ends the run, unless it has ended.
    pub fn interrupt(&self) {
        self.first.driver.update(|_, run| run.end(End::Interrupted));
    }

    /// What was seen. After the program's own end, requests that have reached the proxy still run.
    pub async fn finish(self) -> Log {
        let proxy = &self.first;
        let end = proxy.driver.run.borrow().log.end;
        if end.has_command_ended() {
            tokio::time::sleep(Duration::from_millis(60)).await;
        }
        let traffic = proxy.traffic().await.map(Box::new);
        let until = proxy.now();
        let mut entries = std::mem::take(&mut proxy.driver.run.borrow_mut().log.entries);
        if end == End::TooLong && proxy.profile.is_none() {
            // The run is refused. Handing its requests over would take longer than it did.
            entries.retain(|entry| entry.event.request().is_none());
        }
        let scripts = proxy.seen.borrow().scripts.values().cloned().collect();
        let history = proxy.monitor.take().map(|monitor| monitor.finish(until));
        Log { entries, until, end, scripts, traffic, ..history.unwrap_or_default() }
    }
}

#[expect(clippy::disallowed_methods, reason = "servers expire keys by the wall clock")]
fn wall_clock() -> Micros {
    SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |time| time.as_micros() as Micros)
}

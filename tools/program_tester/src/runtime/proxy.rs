//! The proxy of one copy: its ports, and what all its connections share.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::{Rc, Weak};

use leasehold_test_servers::TestServerError;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::task::spawn_local;

use super::driver::{Driver, TICK};
use super::history::{Monitor, follow};
use super::node::{Node, Probed, Upstream, Verb};
use super::stand_in::{StandIn, Topology};
use super::tap::Tap;
use super::tokens::Tokens;
use super::{link, system};
use crate::Order;
use crate::guesses::thresholds::DEADLINE_SECONDS;
use crate::log::{ErrorReply, Event, Key, MS, Micros, NEVER, Request, Stored};
use crate::profile::Profile;
use crate::scheduler::{CopyState, Outage, RunState, Scheduler};

/// How many different requests are remembered for the report of a hang.
const LAST_REQUESTS: usize = 4;
const BACKLOG: u32 = 1_024;
/// The connections to its port count from here, so that they differ from the others of their server.
const SECOND_SENTINEL: u32 = 1 << 27;

pub(super) struct Proxy {
    pub(super) driver: Rc<Driver>,
    /// The place of its copy in the order of starts. The scheduler may give that another number.
    pub(super) id: usize,
    /// `None` while the program is learned.
    pub(super) profile: RefCell<Option<Profile>>,
    pub(super) logs_calls: Cell<bool>,
    /// How many it has had to the servers of `--via`.
    pub(super) backend_connections: Cell<u32>,
    /// How many connections to Redis have sent a request.
    pub(super) clients: Cell<usize>,
    /// The open connections to Redis, by their numbers.
    pub(super) wires: RefCell<BTreeMap<u32, Weak<link::Wire>>>,
    pub(super) nodes: Rc<Vec<Node>>,
    pub(super) seen: RefCell<Seen>,
    /// The start of the run, since 1970.
    pub(super) epoch: Cell<Micros>,
    /// Only while the program is learned.
    pub(super) monitor: RefCell<Option<Monitor>>,
    pub(super) tap: Tap,
    pub(super) stand_in: StandIn,
    /// See [`CopyHandle::before_each_request`](super::CopyHandle::before_each_request).
    pub(super) readers: RefCell<Vec<Weak<dyn Fn()>>>,
}

/// What a proxy remembers in order to understand later requests.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) tokens: Tokens,
    /// The keys that are locks, with the index of each in the profile.
    pub(super) locks: BTreeMap<Key, usize>,
    /// The texts of scripts, by their signatures.
    pub(super) scripts: BTreeMap<String, Vec<u8>>,
    pub(super) verbs: BTreeMap<String, Verb>,
    /// The number of the latest request of each [kind](crate::RequestId).
    pub(super) counts: BTreeMap<u64, u32>,
    pub(super) errors: Vec<ErrorReply>,
    /// See [`Log::last_requests`](crate::Log::last_requests).
    pub(super) last_requests: Vec<(Micros, String)>,
}

impl Seen {
    /// Makes a request the latest, in place of an earlier one with the same text.
    pub(super) fn note_last(&mut self, at: Micros, request: String) {
        self.last_requests.retain(|(_, known)| *known != request);
        self.last_requests.drain(..usize::from(self.last_requests.len() == LAST_REQUESTS));
        self.last_requests.push((at, request));
    }
}

impl Proxy {
    pub(super) fn now(&self) -> Micros {
        self.driver.now()
    }

    /// See [`Driver::update`]. `change` also gets the number of this copy.
    pub(super) fn update<T>(
        &self,
        change: impl FnOnce(&mut dyn Scheduler, &mut RunState, usize) -> T,
    ) -> T {
        self.driver.update(|scheduler, run| change(scheduler, run, run.number_of(self.id)))
    }

    /// Reads the state of its copy.
    pub(super) fn copy(&self) -> Ref<'_, CopyState> {
        Ref::map(self.driver.run.borrow(), |run| &run.copies[run.number_of(self.id)])
    }

    pub(super) fn outage(&self, node: usize) -> Option<Outage> {
        self.copy().outages[node]
    }

    pub(super) fn watch_outages(&self, node: usize) -> watch::Receiver<Option<Outage>> {
        self.driver.outages[self.id][node].subscribe()
    }

    /// Adds an entry to the log, shows it to the scheduler, and returns its index.
    pub(super) fn record(&self, event: Event) -> usize {
        self.update(|scheduler, run, copy| {
            let entry = run.record(copy, event);
            scheduler.logged(entry, run);
            entry
        })
    }

    /// Logs what the copy has printed and nobody has read yet.
    pub(super) fn read_output(&self) {
        self.readers.borrow_mut().retain(|reader| reader.upgrade().map(|read| read()).is_some());
    }

    /// See [`RunState::amend`].
    pub(super) fn amend(&self, entries: &[usize], change: impl Fn(&mut Request)) {
        self.driver.run.borrow_mut().amend(entries, change);
    }

    pub(super) fn note_start(&self) {
        if !self.copy().has_started {
            self.update(|_, run, copy| run.note_start(copy));
        }
    }

    pub(super) fn stored(&self, key: &str, probed: &Probed) -> Stored {
        let tokens = &mut self.seen.borrow_mut().tokens;
        let mut content = DefaultHasher::new();
        probed.values.hash(&mut content);
        let now = (self.epoch.get() + self.now()) as f64 / 1e6;
        let number =
            probed.values.first().and_then(|value| str::from_utf8(value).ok()?.parse::<f64>().ok());
        let is_soon = |seconds: f64| DEADLINE_SECONDS.contains(&(seconds - now));
        Stored {
            is_deadline: number.is_some_and(|time| is_soon(time) || is_soon(time / 1e3)),
            tokens: probed.members().map(|member| tokens.note(key, member)).collect(),
            content: content.finish(),
            // A key still exists in the last millisecond of its TTL.
            expires: probed.expires_ms.map_or(NEVER, |ms| {
                ms.saturating_add(1).saturating_mul(MS).saturating_sub(self.epoch.get()).min(NEVER)
            }),
        }
    }
}

/// Opens a port for each server. With a `first_port` of 0, they are free ones.
pub(super) async fn listen(
    proxy: &Rc<Proxy>,
    first_port: u16,
    order: &Order,
) -> Result<Vec<SocketAddr>, TestServerError> {
    let mut addresses = Vec::new();
    for (node, server) in proxy.nodes.iter().map(|node| &node.server).enumerate() {
        let port = if first_port == 0 { 0 } else { first_port + node as u16 };
        let listener = bind(port).await?;
        addresses.push(listener.local_addr().map_err(system)?);
        if order.play.is_none() && proxy.id == 0 || proxy.tap.needs_monitor() {
            let mut upstream = Upstream::open(&server.socket()).await.map_err(system)?;
            upstream.ask(&[b"MONITOR"]).await.map_err(system)?;
            spawn_local(follow(Rc::clone(proxy), node, upstream));
        }
        spawn_local(accept(Rc::clone(proxy), node, listener, 0));
    }
    if let Some(pose) = order.pose.clone() {
        let listener = bind(0).await?;
        let second_sentinel_port = listener.local_addr().map_err(system)?.port();
        proxy.stand_in.topology.get_or_init(|| Topology {
            pose,
            primary_port: addresses[0].port(),
            second_sentinel_port,
        });
        spawn_local(accept(Rc::clone(proxy), 0, listener, SECOND_SENTINEL));
    }
    Ok(addresses)
}

async fn bind(port: u16) -> Result<TcpListener, TestServerError> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let failed = |error| TestServerError::Listen { address, error };
    // macOS would bind beside a server that listens on all addresses, and take its clients.
    if port != 0 && !cfg!(target_os = "linux") {
        let sockets = [
            (TcpSocket::new_v4(), SocketAddr::from(([0; 4], port))),
            (TcpSocket::new_v6(), SocketAddr::from(([0; 8], port))),
        ];
        for (socket, any) in sockets {
            let bound = socket.and_then(|socket| socket.set_reuseaddr(true).and(socket.bind(any)));
            if let Err(error) = bound
                && error.kind() == io::ErrorKind::AddrInUse
            {
                return Err(failed(error));
            }
        }
    }
    TcpListener::bind(address).await.map_err(failed)
}

/// Serves one connection in a task of its own. An async function is compiled in the crate that polls it, so without
/// this plain one, every request would take a path that is compiled with the program, which is not optimized.
#[inline(never)]
fn spawn_link(proxy: Rc<Proxy>, node: usize, id: u32, client: TcpStream) {
    spawn_local(link::serve(proxy, node, id, client));
}

async fn accept(
    proxy: Rc<Proxy>,
    node: usize,
    mut listener: TcpListener,
    first_number: u32,
) -> io::Result<()> {
    let mut outages = proxy.watch_outages(node);
    let refuses = |outage: &Option<Outage>| *outage == Some(Outage::Refuses);
    for number in first_number.. {
        let accepted = tokio::select! {
            biased;
            _ = outages.wait_for(refuses) => None,
            accepted = listener.accept() => Some(accepted),
        };
        match accepted {
            Some(Ok((client, _))) => {
                if proxy.copy().connected.is_none() {
                    proxy.record(Event::Connected);
                }
                let id = number * crate::MAX_NODES as u32 + node as u32;
                spawn_link(Rc::clone(&proxy), node, id, client);
            }
            Some(Err(_)) => proxy.driver.sleep_until(proxy.now() + TICK).await,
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

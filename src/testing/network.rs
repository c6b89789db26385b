//! The network between clients and simulated servers.
//!
//! Messages are events in a queue that is ordered by time. A task delivers them when the time of the
//! tokio runtime has come, so paused time works, and the same calls give the same run.

mod aimed;
mod replication;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::server::{Change, ConnectionId, KeyEvent, Server};
pub(super) use aimed::Route;
use replication::{Replica, ReplicationEvent};

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// From a client to a node.
    Request,
    /// From a node to a client.
    Reply,
}

/// A message on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    /// The seed of the client's host.
    pub host: u64,
    /// The number of the node.
    pub node: usize,
    /// Where it goes.
    pub direction: Direction,
}

/// A key that changed while a node ran the requests of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Write {
    /// The seed of the client's host.
    pub host: u64,
    /// The number of the node.
    pub node: usize,
    /// The time since the nodes were started.
    pub at: Duration,
    /// Greater for requests that were sent later.
    pub request: u64,
    /// The [offset](Server::offset) of the server afterwards.
    pub offset: u64,
    /// The key afterwards.
    pub change: Change,
}

/// Returns how long a message takes.
pub(super) type Delay = Box<dyn FnMut(Message) -> Duration + Send>;

/// Is told what happens on each connection of a host.
pub(super) type Tap = Box<dyn FnMut(HostId, LinkId, Traffic<'_>) + Send>;

/// What happens on a connection. Requests that are sent later have greater numbers.
pub(super) enum Traffic<'a> {
    /// The client sends a request.
    Sent { number: u64, bytes: &'a [u8] },
    /// A request has run on a server. The events begin with the keys that had expired before it.
    Ran {
        #[cfg_attr(
            not(all(unix, feature = "testing-data")),
            expect(dead_code, reason = "no URLs")
        )]
        node: usize,
        number: u64,
        events: &'a [KeyEvent],
    },
    /// The server has written something, `after` the request with this number.
    Written { after: u64, bytes: &'a [u8] },
    /// The server lacks something that a request needs, and that real Redis has.
    Unsupported(String),
    /// The connection breaks.
    Broken,
    /// The client reads what the server has written `after` the request with this number.
    Read { after: u64, bytes: Vec<u8> },
}

/// Whether clients can talk to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    /// They can.
    Up,
    /// Messages wait until the node is reachable again. Nobody can connect.
    Isolated,
    /// The server process does not run, but the kernel accepts connections and data for it.
    Frozen,
    /// There is no server process: connections are refused.
    Stopped,
}

pub(super) struct Network {
    state: Mutex<State>,
    /// Wakes the task that delivers messages.
    earlier_event: Arc<Notify>,
}

pub(super) struct State {
    started: Instant,
    pub(super) nodes: Vec<Node>,
    /// Every server process that has connections. A failover adds one.
    servers: Vec<Server>,
    links: BTreeMap<LinkId, Link>,
    by_connection: BTreeMap<(usize, ConnectionId), LinkId>,
    last_link: LinkId,
    /// Clients and nodes that cannot reach each other.
    partitions: BTreeSet<(HostId, usize)>,
    /// Hosts whose client process has crashed.
    crashed: BTreeSet<HostId>,
    /// Hosts whose client process is paused, with the tasks to wake afterwards.
    paused: BTreeMap<HostId, Vec<Waker>>,
    events: BTreeMap<(Duration, u64), Event>,
    last_event: u64,
    pub(super) delay: Option<Delay>,
    /// The next message on a route in one direction takes this long.
    aimed: BTreeMap<(Route, Direction), Duration>,
    pub(super) tap: Option<Tap>,
    /// A hash of all requests and their times.
    pub(super) digest: u64,
    /// By the number of their node.
    replicas: BTreeMap<usize, Replica>,
    /// `None` until somebody asks for them.
    pub(super) writes: Option<Vec<Write>>,
}

pub(super) struct Node {
    /// The index of its server.
    server: usize,
    reach: Reach,
    /// How long writes take to reach it while it is a replica.
    pub(super) lag: Duration,
    /// The latest timeout of a blocking pop for which an event was scheduled.
    pop_timeout: Option<Duration>,
    /// Messages to and from an isolated or frozen node, with the numbers of their events.
    held: VecDeque<(u64, Event)>,
}

type LinkId = u64;

/// Identifies the machine of a client: the seed of its random numbers.
pub(super) type HostId = u64;

/// A connection of a client.
struct Link {
    host: HostId,
    node: usize,
    server: usize,
    connection: ConnectionId,
    /// What the client has not read yet.
    inbox: VecDeque<u8>,
    /// The unread replies that the tap has not seen, each with the number of the request before it.
    untapped: Vec<(u64, Vec<u8>)>,
    reader: Option<Waker>,
    /// Whether the client sees the end of the stream.
    is_closed: bool,
    /// Whether the client has closed its socket, so that the connection ends with its last message.
    is_ending: bool,
    /// Whether the network silently drops all requests, or all replies.
    drops_requests: bool,
    drops_replies: bool,
    /// Whether the connection breaks at the next request, or at its reply.
    breaks_at: Option<Direction>,
    /// How much longer each request takes.
    extra_delay: Duration,
    /// When the last message in each direction arrives: none overtakes another.
    last_request: Duration,
    last_reply: Duration,
    /// The number of the event that brought the last request.
    last_delivered: u64,
}

enum Event {
    /// For the server of `node`, and not from a client.
    Replication {
        node: usize,
        event: ReplicationEvent,
    },
    Request {
        link: LinkId,
        bytes: Vec<u8>,
    },
    /// The client has closed the connection.
    Hangup {
        link: LinkId,
    },
    Reply {
        link: LinkId,
        /// The number of the last request that the server had run on this connection.
        after: u64,
        bytes: Vec<u8>,
    },
    /// The server has closed the connection.
    Close {
        link: LinkId,
    },
    /// Both sides lose the connection, with all that is under way on it.
    Break {
        link: LinkId,
    },
}

impl Event {
    fn link(&self) -> Option<LinkId> {
        match *self {
            Event::Request { link, .. }
            | Event::Hangup { link }
            | Event::Reply { link, .. }
            | Event::Close { link }
            | Event::Break { link } => Some(link),
            Event::Replication { .. } => None,
        }
    }
}

impl Network {
    /// Must be called in a tokio runtime.
    pub(super) fn start(servers: Vec<Server>) -> Arc<Network> {
        let node = |server| Node {
            server,
            reach: Reach::Up,
            lag: Duration::ZERO,
            pop_timeout: None,
            held: VecDeque::new(),
        };
        let state = State {
            started: now(),
            nodes: (0..servers.len()).map(node).collect(),
            servers,
            links: BTreeMap::new(),
            by_connection: BTreeMap::new(),
            last_link: 0,
            partitions: BTreeSet::new(),
            crashed: BTreeSet::new(),
            paused: BTreeMap::new(),
            events: BTreeMap::new(),
            last_event: 0,
            delay: None,
            aimed: BTreeMap::new(),
            tap: None,
            digest: 0,
            replicas: BTreeMap::new(),
            writes: None,
        };
        let earlier_event = Arc::new(Notify::new());
        let network = Network { state: Mutex::new(state), earlier_event };
        let network = Arc::new(network);
        tokio::spawn(deliver(Arc::downgrade(&network), Arc::clone(&network.earlier_event)));
        network
    }

    /// Gives access to the state, and delivers what is due before and afterwards.
    pub(super) fn with<T>(&self, change: impl FnOnce(&mut State, Duration) -> T) -> T {
        let mut state = self.lock();
        let now = state.now();
        let next = state.next_event();
        // Timers only fire at whole milliseconds, so messages may be overdue. They came before the
        // change, which may deliver held messages that are older.
        state.deliver_due(now);
        let result = change(&mut state, now);
        state.deliver_due(now);
        if state.next_event() != next {
            self.earlier_event.notify_one();
        }
        result
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Connects a client. This takes as long as a request and its reply.
    pub(super) async fn connect(
        self: &Arc<Network>,
        host: HostId,
        node: usize,
    ) -> io::Result<SimulatedStream> {
        let round_trip = self.with(|state, _| {
            let mut delay = |direction| state.draw_delay(None, Message { host, node, direction });
            delay(Direction::Request) + delay(Direction::Reply)
        });
        if !round_trip.is_zero() {
            sleep(round_trip).await;
        }
        let link = self.with(|state, now| state.open(host, node, now));
        match link {
            Ok(Some(link)) => Ok(SimulatedStream { network: Arc::clone(self), link }),
            // As for packets that are dropped: the caller has a timeout.
            Ok(None) => std::future::pending().await,
            Err(error) => Err(error),
        }
    }

    /// Connects a client at once, whatever faults there are. Its messages meet them. The connection to
    /// a stopped node breaks a moment later, so that time passes for a client that keeps trying.
    #[cfg(all(unix, feature = "testing-data"))]
    pub(super) fn attach(self: &Arc<Network>, host: HostId, node: usize) -> SimulatedStream {
        let link = self.with(|state, now| {
            let link = state.add_link(host, node, now);
            if state.nodes[node].reach == Reach::Stopped {
                state.links.entry(link).and_modify(|link| link.drops_requests = true);
                state.schedule(now + Duration::from_millis(1), Event::Close { link });
            }
            link
        });
        SimulatedStream { network: Arc::clone(self), link }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.earlier_event.notify_one();
    }
}

/// Delivers messages at their time, until the network is dropped.
async fn deliver(network: Weak<Network>, earlier_event: Arc<Notify>) {
    loop {
        let next = match network.upgrade() {
            None => return,
            Some(network) => {
                let mut state = network.lock();
                let now = state.now();
                state.deliver_due(now);
                state.next_event().map(|at| state.started + at)
            }
        };
        match next {
            None => earlier_event.notified().await,
            Some(at) => {
                tokio::select! {
                    biased;
                    () = earlier_event.notified() => {}
                    () = sleep_until(at) => {}
                }
            }
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "simulated nodes follow the time of the runtime")]
pub(super) fn now() -> Instant {
    Instant::now()
}

impl State {
    /// The time since the network was started.
    fn now(&self) -> Duration {
        now().saturating_duration_since(self.started)
    }

    fn next_event(&self) -> Option<Duration> {
        self.events.first_key_value().map(|(&(at, _), _)| at)
    }

    /// The numbers of the requests that are under way. Those that are sent later have greater ones.
    pub(super) fn requests_in_transit(&self) -> impl Iterator<Item = u64> {
        let scheduled = self.events.iter().map(|((_, number), event)| (number, event));
        let held = self.nodes.iter().flat_map(|node| &node.held).map(|(it, event)| (it, event));
        let requests = scheduled.chain(held).filter(|(_, it)| matches!(it, Event::Request { .. }));
        requests.map(|(number, _)| *number)
    }

    fn draw_delay(&mut self, link: Option<LinkId>, message: Message) -> Duration {
        for route in link.map(Route::Link).into_iter().chain([Route::Host(message.host)]) {
            if let Some(delay) = self.aimed.remove(&(route, message.direction)) {
                return delay;
            }
        }
        self.delay.as_mut().map_or(Duration::ZERO, |delay| delay(message))
    }

    fn schedule(&mut self, at: Duration, event: Event) {
        self.last_event += 1;
        self.events.insert((at, self.last_event), event);
    }

    /// `None` if nobody answers.
    fn open(&mut self, host: HostId, node: usize, now: Duration) -> io::Result<Option<LinkId>> {
        match self.nodes[node].reach {
            _ if self.crashed.contains(&host) || self.partitions.contains(&(host, node)) => {
                Ok(None)
            }
            Reach::Up | Reach::Frozen => Ok(Some(self.add_link(host, node, now))),
            Reach::Isolated => Ok(None),
            Reach::Stopped => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }

    fn add_link(&mut self, host: HostId, node: usize, now: Duration) -> LinkId {
        let server = self.nodes[node].server;
        let connection = self.servers[server].connect();
        self.last_link += 1;
        let link = Link {
            host,
            node,
            server,
            connection,
            inbox: VecDeque::new(),
            untapped: Vec::new(),
            reader: None,
            is_closed: false,
            is_ending: false,
            drops_requests: false,
            drops_replies: false,
            breaks_at: None,
            extra_delay: Duration::ZERO,
            last_request: now,
            last_reply: now,
            last_delivered: 0,
        };
        self.links.insert(self.last_link, link);
        self.by_connection.insert((server, connection), self.last_link);
        self.last_link
    }

    fn send_request(&mut self, id: LinkId, now: Duration, request: Option<&[u8]>) -> bool {
        let Some(&Link { host, node, .. }) = self.links.get(&id) else { return false };
        let delay =
            self.draw_delay(Some(id), Message { host, node, direction: Direction::Request });
        let Some(link) = self.links.get_mut(&id) else { return false };
        link.last_request = link.last_request.max(now + delay + link.extra_delay);
        let at = link.last_request;
        match request {
            Some(_) if link.is_closed => return false,
            Some(_) if link.drops_requests => {}
            Some(bytes) => {
                let breaks_at = link.breaks_at.take();
                if breaks_at == Some(Direction::Request) {
                    self.schedule(at, Event::Break { link: id });
                }
                self.schedule(at, Event::Request { link: id, bytes: bytes.to_vec() });
                let number = self.last_event;
                if breaks_at == Some(Direction::Reply) {
                    self.schedule(at, Event::Break { link: id });
                }
                self.tap.iter_mut().for_each(|tap| tap(host, id, Traffic::Sent { number, bytes }));
            }
            None => self.schedule(at, Event::Hangup { link: id }),
        }
        true
    }

    fn deliver_due(&mut self, now: Duration) {
        while let Some(first) = self.events.first_entry()
            && first.key().0 <= now
        {
            let ((at, number), event) = first.remove_entry();
            self.deliver(at, number, event);
        }
    }

    fn deliver(&mut self, at: Duration, number: u64, event: Event) {
        match event {
            Event::Replication { node, .. } if self.nodes[node].reach == Reach::Frozen => {
                self.nodes[node].held.push_back((number, event));
            }
            Event::Replication { node, event } => self.deliver_replication(node, event, at),
            Event::Request { link, .. }
            | Event::Hangup { link }
            | Event::Reply { link, .. }
            | Event::Close { link }
            | Event::Break { link } => self.deliver_on(link, at, number, event),
        }
    }

    fn deliver_on(&mut self, id: LinkId, at: Duration, number: u64, event: Event) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let (node, server) = (link.node, link.server);
        let is_separated = self.partitions.contains(&(link.host, node));
        // After a failover the old server stays reachable for its connections.
        let reach =
            if self.nodes[node].server == server { self.nodes[node].reach } else { Reach::Up };
        let is_held = match event {
            Event::Request { .. } | Event::Hangup { .. } | Event::Break { .. } => {
                is_separated || matches!(reach, Reach::Isolated | Reach::Frozen)
            }
            Event::Reply { .. } | Event::Close { .. } => is_separated || reach == Reach::Isolated,
            Event::Replication { .. } => false,
        };
        if is_held {
            self.nodes[node].held.push_back((number, event));
            return;
        }
        match event {
            Event::Request { bytes, .. } => {
                self.digest = hash(self.digest ^ at.as_nanos() as u64, &bytes);
                link.last_delivered = number;
                self.run_requests(id, &bytes, at);
                // A request that blocks has no reply, so it may be the last message.
                self.disconnect_if_ended(id).iter_mut().for_each(Link::wake);
            }
            Event::Replication { .. } => {}
            Event::Hangup { .. } => drop(self.disconnect(id)),
            Event::Break { .. } => {
                self.tap.iter_mut().for_each(|tap| tap(link.host, id, Traffic::Broken));
                self.disconnect(id).iter_mut().for_each(Link::wake);
            }
            Event::Reply { bytes, after, .. } => {
                link.inbox.extend(&bytes);
                if self.tap.is_some() {
                    link.untapped.push((after, bytes));
                }
                link.wake();
            }
            Event::Close { .. } => {
                link.is_closed = true;
                link.wake();
            }
        }
    }

    fn disconnect(&mut self, id: LinkId) -> Option<Link> {
        let link = self.links.remove(&id)?;
        self.servers[link.server].disconnect(link.connection);
        self.by_connection.remove(&(link.server, link.connection));
        Some(link)
    }

    /// Removes and returns a connection that is ending, unless one of its messages is under way.
    fn disconnect_if_ended(&mut self, id: LinkId) -> Option<Link> {
        let link = self.links.get(&id).filter(|link| link.is_ending)?;
        let held = self.nodes[link.node].held.iter().map(|(_, event)| event);
        let is_in_use = self.events.values().chain(held).any(|event| event.link() == Some(id));
        if is_in_use { None } else { self.disconnect(id) }
    }

    /// Lets a server run what has arrived on a connection, and sends what follows from it.
    fn run_requests(&mut self, link: LinkId, bytes: &[u8], at: Duration) {
        let Link { host, node, server, connection, last_delivered: request, .. } =
            self.links[&link];
        let process = &mut self.servers[server];
        if self.writes.is_some() {
            // Earlier changes are not those of this client.
            process.take_changes();
        }
        if self.tap.is_some() {
            process.watch_keys();
        }
        process.receive(at, connection, bytes);
        if let Some(tap) = &mut self.tap {
            let events = &process.take_key_events();
            tap(host, link, Traffic::Ran { node, number: request, events });
        }
        if let Some(writes) = &mut self.writes {
            let offset = process.offset();
            let write = |change| Write { host, node, at, request, offset, change };
            writes.extend(process.take_changes().into_iter().map(write));
        }
        if let Some(deadline) = process.wait_deadline(connection) {
            let event = ReplicationEvent::WaitTimeout;
            self.schedule(deadline.max(at), Event::Replication { node, event });
        }
        if let Some(timeout) = self.servers[server].next_timeout()
            && self.nodes[node].pop_timeout.replace(timeout) != Some(timeout)
        {
            let event = ReplicationEvent::PopTimeout;
            self.schedule(timeout.max(at), Event::Replication { node, event });
        }
        self.send_replies(server, at);
        if let Some(tap) = &mut self.tap
            && let Some(missing) = self.servers[server].take_unsupported()
        {
            tap(host, link, Traffic::Unsupported(missing));
        }
        self.replicate(at);
    }

    /// Sends what the server of a node has written without a request, such as published messages.
    pub(super) fn flush(&mut self, node: usize, now: Duration) {
        self.send_replies(self.nodes[node].server, now);
        self.replicate(now);
    }

    /// Sends what a server has written.
    fn send_replies(&mut self, server: usize, now: Duration) {
        while let Some(connection) = self.servers[server].next_ready() {
            let mut bytes = Vec::new();
            let is_open = self.servers[server].is_open(connection);
            self.servers[server].take_output(connection, &mut bytes);
            let Some(&id) = self.by_connection.get(&(server, connection)) else { continue };
            let Some(&Link { host, node, last_delivered: after, .. }) = self.links.get(&id) else {
                continue;
            };
            if let Some(tap) = self.tap.as_mut().filter(|_| !bytes.is_empty()) {
                tap(host, id, Traffic::Written { after, bytes: &bytes });
            }
            let delay =
                self.draw_delay(Some(id), Message { host, node, direction: Direction::Reply });
            let Some(link) = self.links.get_mut(&id).filter(|link| !link.drops_replies) else {
                continue;
            };
            link.last_reply = link.last_reply.max(now + delay);
            let at = link.last_reply;
            if !bytes.is_empty() {
                self.schedule(at, Event::Reply { link: id, after, bytes });
            }
            if !is_open {
                self.schedule(at, Event::Close { link: id });
            }
        }
    }

    // ---- faults ----------------------------------------------------------------------------------

    /// The server that new connections to `node` reach.
    pub(super) fn server(&mut self, node: usize) -> &mut Server {
        &mut self.servers[self.nodes[node].server]
    }

    pub(super) fn set_reach(&mut self, node: usize, reach: Reach, now: Duration) {
        self.nodes[node].reach = reach;
        self.release_held(node, now);
    }

    /// Isolates or freezes a node that is up.
    pub(super) fn hold(&mut self, node: usize, reach: Reach) {
        if self.nodes[node].reach == Reach::Up {
            self.nodes[node].reach = reach;
        }
    }

    /// Ends [`hold`](Self::hold).
    pub(super) fn resume(&mut self, node: usize, now: Duration) {
        if self.nodes[node].reach != Reach::Stopped {
            self.set_reach(node, Reach::Up, now);
        }
    }

    /// Delivers the messages that have waited for `node`, or lets them wait again.
    fn release_held(&mut self, node: usize, now: Duration) {
        for (number, event) in std::mem::take(&mut self.nodes[node].held) {
            // With its old number, it stays ahead of what was sent after it and arrives now.
            self.events.insert((now, number), event);
        }
    }

    /// Separates a client from a node, or ends that.
    pub(super) fn set_partition(
        &mut self,
        host: HostId,
        node: usize,
        is_separated: bool,
        now: Duration,
    ) {
        if is_separated {
            self.partitions.insert((host, node));
        } else if self.partitions.remove(&(host, node)) {
            self.release_held(node, now);
        }
    }

    pub(super) fn pause(&mut self, host: HostId) {
        self.paused.entry(host).or_default();
    }

    /// Ends [`pause`](Self::pause).
    pub(super) fn unpause(&mut self, host: HostId) {
        self.paused.remove(&host).into_iter().flatten().for_each(Waker::wake);
    }

    /// Pending while the process is paused.
    pub(super) fn poll_running(&mut self, host: HostId, cx: &Context<'_>) -> Poll<()> {
        match self.paused.get_mut(&host) {
            None => Poll::Ready(()),
            Some(tasks) => {
                tasks.push(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// The process of a client has died, so its kernel closes the connections. The servers notice after
    /// the requests that are under way. The simulated client still runs, but nobody hears from it.
    pub(super) fn crash_host(&mut self, host: HostId, now: Duration) {
        self.crashed.insert(host);
        let links = self.links.iter_mut().filter(|(_, link)| link.host == host);
        let mut hangups = Vec::new();
        for (&id, link) in links {
            (link.drops_requests, link.drops_replies) = (true, true);
            hangups.push((link.last_request.max(now), id));
        }
        hangups.into_iter().for_each(|(at, link)| self.schedule(at, Event::Hangup { link }));
    }

    /// Ends the connections to `node`. Its clients notice at once. Requests that are under way still
    /// reach the server, unless `is_dead`.
    pub(super) fn close_connections(&mut self, node: usize, is_dead: bool) {
        let server = self.nodes[node].server;
        let links = self.links.iter_mut().filter(|(_, link)| link.node == node);
        let mut dead = Vec::new();
        for (&id, link) in links {
            link.is_closed = true;
            link.wake();
            if is_dead && link.server == server {
                dead.push((id, link.connection));
            }
        }
        if is_dead {
            for (id, connection) in dead {
                self.by_connection.remove(&(server, connection));
                self.drop_messages(node, id);
            }
        }
    }

    /// Drops everything that is under way on a connection, but not the news that its client is gone.
    fn drop_messages(&mut self, node: usize, link: LinkId) {
        let stays =
            |event: &Event| event.link() != Some(link) || matches!(event, Event::Hangup { .. });
        self.events.retain(|_, event| stays(event));
        self.nodes[node].held.retain(|(_, event)| stays(event));
    }

    /// The connections to `node` stay open on both sides, but nothing arrives any more in this
    /// direction.
    pub(super) fn silence_connections(&mut self, node: usize, direction: Direction) {
        let mut silent = BTreeSet::new();
        for (&id, link) in self.links.iter_mut().filter(|(_, link)| link.node == node) {
            match direction {
                Direction::Request => link.drops_requests = true,
                Direction::Reply => link.drops_replies = true,
            }
            silent.insert(id);
        }
        let stays = |event: &Event| {
            let is_dropped = match event {
                Event::Request { .. } => direction == Direction::Request,
                Event::Reply { .. } | Event::Close { .. } => direction == Direction::Reply,
                Event::Hangup { .. } | Event::Break { .. } | Event::Replication { .. } => false,
            };
            !is_dropped || event.link().is_none_or(|link| !silent.contains(&link))
        };
        self.events.retain(|_, event| stays(event));
        self.nodes[node].held.retain(|(_, event)| stays(event));
    }

    /// Requests on the present connections to `node` take longer by `delay`.
    pub(super) fn delay_requests(&mut self, node: usize, delay: Duration) {
        let links = self.links.values_mut().filter(|link| link.node == node);
        links.for_each(|link| link.extra_delay = delay);
    }

    /// The number of connections that a client or a server has not closed, and of the bytes that
    /// clients have not read.
    pub(super) fn leftovers(&self) -> (usize, usize) {
        (self.links.len(), self.links.values().map(|link| link.inbox.len()).sum())
    }

    /// New connections to `node` reach `server` from now on. Existing ones stay with the old one.
    pub(super) fn replace_server(&mut self, node: usize, server: Server) {
        self.servers.push(server);
        self.nodes[node].server = self.servers.len() - 1;
    }
}

/// FNV-1a, on words of eight bytes.
fn hash(mut hash: u64, bytes: &[u8]) -> u64 {
    for chunk in bytes.chunks(8) {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(0x100_0000_01b3).rotate_left(23);
    }
    hash
}

impl Link {
    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

/// The client's side of a connection.
pub(crate) struct SimulatedStream {
    network: Arc<Network>,
    pub(super) link: LinkId,
}

impl std::fmt::Debug for SimulatedStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimulatedStream").field("link", &self.link).finish_non_exhaustive()
    }
}

impl SimulatedStream {
    /// Reads some bytes; 0 is the end.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        chunk: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let state = &mut *self.network.lock();
        let Some(link) = state.links.get_mut(&self.link) else { return Poll::Ready(Ok(0)) };
        if let Some(tap) = &mut state.tap {
            for (after, bytes) in link.untapped.drain(..) {
                tap(link.host, self.link, Traffic::Read { after, bytes });
            }
        }
        if !link.inbox.is_empty() {
            return Poll::Ready(io::Read::read(&mut link.inbox, chunk));
        }
        if link.is_closed {
            return Poll::Ready(Ok(0));
        }
        link.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Sends all of `bytes`.
    pub(crate) fn poll_write(&mut self, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let link = self.link;
        let is_sent = self.network.with(|state, now| state.send_request(link, now, Some(bytes)));
        Poll::Ready(if is_sent { Ok(bytes.len()) } else { Err(io::ErrorKind::BrokenPipe.into()) })
    }

    /// Ends the connection once none of its messages is under way, and returns whether it has ended.
    /// Unlike a drop, this sends no message and draws no delay, so it changes no other event of a run.
    #[cfg(all(unix, feature = "testing-data"))]
    pub(crate) fn end_silently(&mut self) -> bool {
        let mut state = self.network.lock();
        let Some(link) = state.links.get_mut(&self.link) else { return true };
        link.is_ending = true;
        state.disconnect_if_ended(self.link).is_some()
    }
}

impl Drop for SimulatedStream {
    fn drop(&mut self) {
        let link = self.link;
        self.network.with(|state, now| state.send_request(link, now, None));
    }
}

//! Servers behind proxies. Their clocks are frozen, so no key expires unless a test wants it to.

use std::time::Duration;

use leasehold_tests::proxy::Proxy;
use leasehold_tests::{Program, Server, done, eventually};

pub(super) const KEY: &str = "lock";

/// What a node stores at [`KEY`]. The values of rslock are not text.
pub(super) type Value = Option<Vec<u8>>;

pub(super) struct Nodes {
    pub(super) proxies: Vec<Proxy>,
    servers: Vec<Server>,
}

impl Nodes {
    pub(super) fn start(count: usize) -> Nodes {
        let start = |_| Server::start_with_clock(Program::Redis, &[]);
        let servers: Vec<Server> = (0..count).map(start).collect();
        Nodes { proxies: servers.iter().map(Proxy::start).collect(), servers }
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.proxies.iter().map(Proxy::url).collect()
    }

    pub(super) fn values(&self) -> Vec<Value> {
        self.servers.iter().map(|server| server.query(&["GET", KEY])).collect()
    }

    pub(super) fn are_empty(&self) -> bool {
        self.values().iter().all(Option::is_none)
    }

    pub(super) fn wait_until_all(&self, condition: fn(&Value) -> bool) {
        assert!(eventually(|| self.values().iter().all(condition)), "{:?}", self.values());
    }

    /// Lets time pass for the clients and the servers alike.
    pub(super) fn pass(&self, time: Duration) {
        std::thread::sleep(time);
        for server in &self.servers {
            done(server.clock().step(time.as_micros().try_into().unwrap()));
        }
    }

    /// Adds a fault of `docs/internals/proxy.md` to every proxy.
    pub(super) fn add_fault(&self, fault: &str) {
        self.proxies.iter().for_each(|proxy| proxy.add(fault.parse().unwrap()));
    }

    /// Waits until every fault that was added has hit a request.
    pub(super) fn wait_for_faults(&self) {
        for proxy in &self.proxies {
            let are_injected = || proxy.counts().faults.iter().all(|fault| fault.injected > 0);
            assert!(eventually(are_injected), "{:?}", proxy.counts());
        }
    }

    /// Holds back further requests on the open connections. New connections are not affected.
    pub(super) fn hold(&self) {
        self.wait_for_replies();
        self.proxies.iter().for_each(|proxy| proxy.hold());
    }

    /// Delivers the requests that were held back, and waits until they have run.
    pub(super) fn deliver(&self) {
        self.proxies.iter().for_each(|proxy| proxy.deliver());
        self.wait_for_replies();
    }

    pub(super) fn wait_for_replies(&self) {
        self.wait_for_unanswered(0);
    }

    /// Waits until exactly `count` requests to each node have no reply.
    #[track_caller]
    pub(super) fn wait_for_unanswered(&self, count: u64) {
        for proxy in &self.proxies {
            let is_reached = || {
                let counts = proxy.counts();
                counts.requests == counts.replies + count
            };
            assert!(eventually(is_reached), "{:?}", proxy.counts());
        }
    }
}

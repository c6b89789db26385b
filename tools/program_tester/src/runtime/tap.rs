//! Keeps the [`Traffic`] of a run, if the order asks for it.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use leasehold_test_servers::proxy::pairing::Kind;

use super::proxy::Proxy;
use super::request::Received;
use super::wall_clock;
use crate::log::traffic::{Exchange, Rival, Traffic};

/// The argument of the `PING` after which no line of `MONITOR` is missing.
const END: &str = "leasehold-end-of-run";

/// Does nothing in a run that keeps no logs.
#[derive(Default)]
pub(super) struct Tap {
    /// All copies of a run share it.
    kept: Rc<RefCell<Option<Kept>>>,
    /// The index of its copy in the order of the ports.
    port_index: usize,
}

struct Kept {
    traffic: Traffic,
    /// For each server, whether `MONITOR` has shown the [`END`].
    has_ended: Vec<bool>,
}

impl Tap {
    pub(super) fn new(nodes: usize) -> Tap {
        let kept = Kept {
            traffic: Traffic { monitors: vec![Vec::new(); nodes], ..Traffic::default() },
            has_ended: vec![false; nodes],
        };
        Tap { kept: Rc::new(RefCell::new(Some(kept))), port_index: 0 }
    }

    pub(super) fn for_copy(&self, port_index: usize) -> Tap {
        Tap { kept: Rc::clone(&self.kept), port_index }
    }

    /// One `MONITOR` shows the commands of all copies.
    pub(super) fn needs_monitor(&self) -> bool {
        self.is_on() && self.port_index == 0
    }

    pub(super) fn is_on(&self) -> bool {
        self.kept.borrow().is_some()
    }

    fn keep<T>(&self, change: impl FnOnce(&mut Kept) -> T) -> Option<T> {
        self.kept.borrow_mut().as_mut().map(change)
    }

    /// A line of `MONITOR` that belongs to no probe.
    pub(super) fn line(&self, node: usize, line: &[u8]) {
        self.keep(|kept| {
            let line = String::from_utf8_lossy(line);
            kept.has_ended[node] |= line.contains(END);
            if !kept.has_ended[node] {
                kept.traffic.monitors[node].push(line.trim_end().to_owned());
            }
        });
    }

    /// A request is about to be sent. Returns its number for [`replied`](Self::replied).
    pub(super) fn sends(&self, node: usize, link: u32, received: &Received) -> Option<usize> {
        if received.kind == Kind::Malformed {
            return None;
        }
        self.keep(|kept| {
            kept.traffic.exchanges.push(Exchange {
                node,
                copy: self.port_index,
                link,
                database: received.database,
                words: received.words(),
                arrived: received.arrived,
                sent: wall_clock(),
                reply: None,
                is_faked: false,
            });
            kept.traffic.exchanges.len() - 1
        })
    }

    pub(super) fn replied(&self, number: Option<usize>, reply: &[u8], is_faked: bool) {
        self.keep(|kept| {
            if let Some(exchange) = number.map(|number| &mut kept.traffic.exchanges[number]) {
                exchange.reply = Some((wall_clock(), reply.to_vec()));
                exchange.is_faked = is_faked;
            }
        });
    }

    pub(super) fn rival_came(&self, node: usize, database: u32, key: &[u8], is_brief: bool) {
        self.keep(|kept| {
            let (key, came) = (key.to_vec(), wall_clock());
            kept.traffic.rivals.push(Rival { node, database, key, came, left: None, is_brief });
        });
    }

    pub(super) fn rival_left(&self, node: usize, key: &[u8]) {
        self.keep(|kept| {
            let mut rivals = kept.traffic.rivals.iter_mut();
            if let Some(rival) = rivals.rfind(|rival| rival.node == node && rival.key == key) {
                rival.left = Some(wall_clock());
            }
        });
    }
}

impl Proxy {
    /// Ends the traffic. No probed request runs from its end until this returns, so that a log that is
    /// taken then has the same requests.
    pub(super) async fn traffic(&self) -> Option<Traffic> {
        self.tap.is_on().then_some(())?;
        let mut admins = Vec::new();
        for node in self.nodes.iter() {
            admins.push(node.admin.lock().await);
        }
        let until = wall_clock();
        for admin in &mut admins {
            admin.ask(&[b"PING", END.as_bytes()]).await.ok()?;
        }
        let drained = async {
            while self.tap.keep(|kept| kept.has_ended.contains(&false)) == Some(true) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), drained).await.ok()?;
        let mut traffic = self.tap.kept.take()?.traffic;
        // Which copy is the first was open when they connected.
        let run = self.driver.run.borrow();
        for exchange in &mut traffic.exchanges {
            exchange.copy = run.number_of(exchange.copy);
        }
        let overtime_from = run.overtime.map(|(since, _)| since);
        Some(Traffic { epoch: self.epoch.get(), until, overtime_from, ..traffic })
    }
}

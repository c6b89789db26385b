//! Carries the requests of one connection to the server, and all that the server sends to the client.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;

use leasehold_test_servers::proxy::pairing::{self, Kind, Pairing};
use leasehold_test_servers::proxy::resp;
use redis::Value;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Notify;
use tokio::task::spawn_local;

use super::outlet::Outlet;
use crate::runtime::node::{Messages, Upstream, error_code};
use crate::runtime::proxy::Proxy;
use crate::runtime::rejections::Asked;
use crate::runtime::request::Received;
use crate::scheduler::Outage;

/// The error of a command that `CLIENT UNBLOCK` has ended.
const UNBLOCKED: &[u8] = b"-UNBLOCKED client unblocked via CLIENT UNBLOCK";

pub(in crate::runtime) struct Wire {
    proxy: Rc<Proxy>,
    node: usize,
    link: u32,
    server: Rc<Outlet>,
    client: Rc<Outlet>,
    pairing: RefCell<Pairing<Pending>>,
    /// What the client is not to see yet.
    held: RefCell<Option<Vec<u8>>>,
    /// See [`Handling::Keep`].
    kept: Cell<Option<Value>>,
    has_ended: Cell<bool>,
    /// If several workers may run: the latest request, which may have to be sent again.
    latest: RefCell<Vec<u8>>,
    /// Whether the proxy has unblocked that request, and still owes it to the server.
    is_recalled: Cell<bool>,
    /// Signals that the connection has become idle, or has ended.
    pub(super) changed: Notify,
}

/// A request that the server has not answered yet.
struct Pending {
    handling: Handling,
    /// The number of the request in the tap.
    number: Option<usize>,
    /// The request itself, to show if it is rejected. It is kept only while the program is learned.
    asked: Option<Asked>,
}

/// What becomes of a reply.
enum Handling {
    /// The client gets it, and it completes these events.
    Pass(Vec<usize>),
    /// The client gets it, and so does the caller of [`Wire::ask`].
    Keep,
    /// The client gets these bytes in its place.
    Replace(&'static [u8]),
    /// The reply answers a request of the proxy.
    Discard,
}

impl Wire {
    pub(super) fn start(
        proxy: Rc<Proxy>,
        node: usize,
        link: u32,
        server: Upstream,
        client: OwnedWriteHalf,
    ) -> Rc<Wire> {
        let wire = Rc::new(Wire {
            proxy,
            node,
            link,
            server: Outlet::start(server.writer),
            client: Outlet::start(client),
            pairing: RefCell::default(),
            held: RefCell::default(),
            kept: Cell::default(),
            has_ended: Cell::default(),
            latest: RefCell::default(),
            is_recalled: Cell::default(),
            changed: Notify::new(),
        });
        spawn_local(Rc::clone(&wire).read(server.messages));
        wire
    }

    /// Whether no reply is due.
    pub(super) fn is_idle(&self) -> bool {
        self.pairing.borrow().is_idle()
    }

    /// Whether the server has closed the connection.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.get()
    }

    /// Whether the server has a request of this connection that it has not answered.
    pub(in crate::runtime) fn may_be_blocked(&self) -> bool {
        !self.is_idle() && !self.has_ended() && !self.is_recalled.get()
    }

    pub(in crate::runtime) fn is_subscribed(&self) -> bool {
        self.pairing.borrow().is_subscribed()
    }

    /// Sends the request again that the proxy has unblocked, if there is one.
    pub(super) fn repeat_recalled(&self) {
        if self.is_recalled.take() {
            self.server.send(&self.latest.borrow());
        }
    }

    /// Sends a request without waiting. `recorded` has the indices of its events.
    pub(super) fn pass(&self, received: &Received, recorded: Vec<usize>) {
        self.send(received, Handling::Pass(recorded));
    }

    /// Runs a request on an idle wire. Returns its reply, unless the client has asked for none.
    pub(super) async fn ask(&self, received: &Received) -> io::Result<Option<Value>> {
        self.send(received, Handling::Keep);
        // In a transaction, the request has no commands yet, and one of the proxy would be queued.
        if self.is_idle() && !received.commands.is_empty() {
            self.force_reply();
        }
        self.await_idle().await?;
        Ok(self.kept.take())
    }

    /// Answers a request with an error. The server gets `DISCARD` in its place, which ends a transaction or uses
    /// up a `CLIENT REPLY SKIP` as the real one would have.
    pub(super) async fn refuse(&self, received: &Received, error: &'static [u8]) -> io::Result<()> {
        let tap = &self.proxy.tap;
        tap.replied(tap.sends(self.node, self.link, received), error, true);
        self.write(
            b"DISCARD\r\n",
            Kind::Plain,
            Pending { handling: Handling::Replace(error), number: None, asked: None },
        );
        self.release();
        self.await_idle().await
    }

    /// Keeps all messages from the client, until [`release`](Self::release).
    pub(super) fn hold(&self) {
        self.held.replace(Some(Vec::new()));
    }

    pub(super) fn release(&self) {
        self.client.send(&self.held.take().unwrap_or_default());
    }

    /// The server runs what it has got, and forgets a command that blocks. What is held is lost.
    pub(super) async fn close(&self) {
        self.server.close().await;
        while !self.has_ended() {
            self.changed.notified().await;
        }
        self.client.close().await;
    }

    /// Only a reply shows that the requests before it have run.
    fn force_reply(&self) {
        let send =
            |line: &str, kind| self.send(&Received::new(line.into(), kind), Handling::Discard);
        let were_off = self.pairing.borrow().are_replies_off();
        send("CLIENT REPLY ON\r\n", Kind::RepliesOn);
        if were_off {
            send("CLIENT REPLY OFF\r\n", Kind::RepliesOff);
        }
    }

    async fn await_idle(&self) -> io::Result<()> {
        while !self.is_idle() {
            if self.has_ended() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.changed.notified().await;
        }
        Ok(())
    }

    fn send(&self, received: &Received, handling: Handling) {
        let number = self.proxy.tap.sends(self.node, self.link, received);
        let asked = self.proxy.profile.borrow().is_none().then(|| Asked::new(received));
        self.write(&received.bytes, received.kind, Pending { handling, number, asked });
    }

    fn write(&self, bytes: &[u8], kind: Kind, pending: Pending) {
        let pairing = &mut *self.pairing.borrow_mut();
        pairing.sent(kind, pending);
        while pairing.take_unanswered().is_some() {}
        if !self.proxy.driver.suspensions.is_empty() {
            bytes.clone_into(&mut self.latest.borrow_mut());
        }
        self.server.send(bytes);
    }

    async fn read(self: Rc<Self>, mut messages: Messages) {
        while let Ok(bytes) = messages.next().await {
            self.receive(bytes);
            if self.is_idle() {
                self.changed.notify_one();
            }
        }
        self.has_ended.set(true);
        self.changed.notify_one();
    }

    fn receive(&self, bytes: &[u8]) {
        if !self.proxy.driver.suspensions.is_empty() && bytes.starts_with(UNBLOCKED) {
            return self.is_recalled.set(true);
        }
        // What the proxy cannot read, such as an error that is no UTF-8, is a reply all the same.
        let value = resp::parse(bytes).unwrap_or(Value::Nil);
        let pairing = &mut *self.pairing.borrow_mut();
        let received = pairing.received(&value);
        while pairing.take_unanswered().is_some() {}
        let pairing::Received::Reply(Pending { handling, number, asked }) = received else {
            // A silent server tells nobody that a key has expired.
            if self.proxy.outage(self.node) != Some(Outage::Silent { publishes: false }) {
                self.deliver(bytes);
            }
            return;
        };
        self.proxy.tap.replied(number, bytes, false);
        asked.inspect(|asked| self.proxy.seen.borrow_mut().note_errors(asked, &value));
        match handling {
            Handling::Pass(recorded) => {
                self.proxy.amend(&recorded, |request| {
                    request.replied = Some(self.proxy.now());
                    request.error = error_code(&value);
                });
                self.deliver(bytes);
            }
            Handling::Keep => {
                self.kept.set(Some(value));
                self.deliver(bytes);
            }
            Handling::Replace(other) => self.deliver(other),
            Handling::Discard => {}
        }
    }

    fn deliver(&self, bytes: &[u8]) {
        if self.proxy.outage(self.node) == Some(Outage::Isolated) {
            return;
        }
        match &mut *self.held.borrow_mut() {
            Some(held) => held.extend_from_slice(bytes),
            None => self.client.send(bytes),
        }
    }
}

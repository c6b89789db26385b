//! Numbers the requests of a run, and keeps some waiting while the owner of the program asks where they come from.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

use super::Runtime;
use super::proxy::Proxy;
use crate::log::RequestId;

/// The two ends of a connection to a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ports {
    pub client: u16,
    pub proxy: u16,
}

impl Ports {
    /// A client that has already left gets port 0.
    pub(super) fn of(accepted: &TcpStream) -> Ports {
        let [client, proxy] = [accepted.peer_addr(), accepted.local_addr()]
            .map(|it| it.map_or(0, |address| address.port()));
        Ports { client, proxy }
    }
}

/// A request whose sender is waiting.
pub struct Question {
    pub request: RequestId,
    pub ports: Ports,
    /// Whether no other request has come with it on its connection, so that the connection tells its sender.
    pub is_alone: Box<dyn Fn() -> bool>,
    /// The request goes on when this is dropped.
    pub hold: oneshot::Sender<()>,
    /// Gets a second hold just before the client is answered. For a request on no lock, that is before it is sent on.
    pub reply: oneshot::Receiver<oneshot::Sender<()>>,
}

/// A request that was asked about, and whose reply is due.
pub(super) struct Asked(oneshot::Sender<oneshot::Sender<()>>);

/// See [`Question::reply`].
pub(super) async fn before_reply(asked: Option<Asked>) {
    let Some(Asked(asker)) = asked else { return };
    let (hold, released) = oneshot::channel();
    if asker.send(hold).is_ok() {
        let _ = released.await;
    }
}

pub(super) struct Questions {
    wanted: Vec<RequestId>,
    sender: mpsc::UnboundedSender<Question>,
}

impl Runtime {
    /// From now on, each of these requests waits for its [`Question`].
    pub fn ask_about(&self, wanted: Vec<RequestId>) -> mpsc::UnboundedReceiver<Question> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.driver.questions.replace(Some(Questions { wanted, sender }));
        receiver
    }
}

impl Proxy {
    /// The ID of the next request of this kind. A waiter's tries vary in number, so the count begins anew with each lease.
    pub(super) fn next_id(&self, kind: impl Hash) -> RequestId {
        let copy = self.driver.run.borrow().number_of(self.id);
        let leases = self.copy().ledger.leases.len();
        let kind = BuildHasherDefault::<DefaultHasher>::default().hash_one((copy, leases, kind));
        let counts = &mut self.seen.borrow_mut().counts;
        let number = *counts.entry(kind).and_modify(|count| *count += 1).or_insert(0);
        RequestId { kind, number }
    }

    /// Waits for the answer if the request is wanted.
    pub(super) async fn ask_for_origin(
        &self,
        request: RequestId,
        ports: Ports,
        is_alone: impl Fn() -> bool + 'static,
    ) -> Option<Asked> {
        // What a server sends while it starts belongs to no run.
        let has_begun = self.epoch.get() > 0;
        let sender = self
            .driver
            .questions
            .borrow()
            .as_ref()
            .filter(|it| has_begun && it.wanted.contains(&request))?
            .sender
            .clone();
        let (hold, released) = oneshot::channel();
        let (asker, reply) = oneshot::channel();
        sender.send(Question { request, ports, is_alone: Box::new(is_alone), hold, reply }).ok()?;
        let _ = released.await;
        Some(Asked(asker))
    }
}

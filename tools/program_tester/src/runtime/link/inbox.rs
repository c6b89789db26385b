//! What a client has sent.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use tokio::io::AsyncReadExt;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::Notify;

use crate::log::Event;
use crate::runtime::proxy::Proxy;
use crate::runtime::request::{Reader, Received};

/// Requests that have arrived and wait for their turn.
#[derive(Default)]
pub(super) struct Inbox {
    pub(super) queue: RefCell<VecDeque<Received>>,
    /// Whether the client has closed the connection.
    pub(super) is_closed: Cell<bool>,
    pub(super) changed: Notify,
}

/// Reads ahead, to see what waits behind a request that is held.
pub(super) async fn read(proxy: Rc<Proxy>, inbox: Rc<Inbox>, mut client: OwnedReadHalf) {
    let mut reader = Reader::default();
    let mut bytes = vec![0; 1 << 14];
    let mut has_sent = false;
    'connection: while let Ok(length @ 1..) = client.read(&mut bytes).await {
        reader.push(&bytes[..length]);
        while let Some(next) = reader.next(proxy.now()).transpose() {
            let expected =
                next.as_ref().map_or_else(|deployment| Some(*deployment), Received::expects);
            if let Some(deployment) = expected {
                proxy.record(Event::Expects(deployment));
            }
            let Ok(mut received) = next else { break 'connection };
            if !std::mem::replace(&mut has_sent, true) {
                proxy.clients.set(proxy.clients.get() + 1);
            }
            proxy.stand_in.adapt(&mut received);
            inbox.queue.borrow_mut().push_back(received);
        }
        inbox.changed.notify_one();
        proxy.driver.stir();
        // A flood must not delay the renewals on other connections.
        if length == bytes.len() {
            tokio::task::yield_now().await;
        }
    }
    inbox.is_closed.set(true);
    inbox.changed.notify_one();
    proxy.driver.stir();
}

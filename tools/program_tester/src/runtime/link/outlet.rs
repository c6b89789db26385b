//! Writes to a socket in the background, so that a peer who does not read holds nobody up. What is added between two
//! writes leaves in one piece, as the pipeline that it came in.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::task::spawn_local;

#[derive(Default)]
pub(super) struct Outlet {
    unsent: RefCell<Vec<u8>>,
    is_closing: Cell<bool>,
    changed: Notify,
    closed: Notify,
}

impl Outlet {
    pub(super) fn start(socket: impl AsyncWrite + Unpin + 'static) -> Rc<Outlet> {
        let outlet = Rc::<Outlet>::default();
        spawn_local(Rc::clone(&outlet).write(socket));
        outlet
    }

    pub(super) fn send(&self, bytes: &[u8]) {
        self.unsent.borrow_mut().extend_from_slice(bytes);
        self.changed.notify_one();
    }

    /// Writes the rest, and ends the stream.
    pub(super) async fn close(&self) {
        self.is_closing.set(true);
        self.changed.notify_one();
        self.closed.notified().await;
    }

    /// Errors are ignored: whoever reads from the socket learns that the peer has gone.
    async fn write(self: Rc<Self>, mut socket: impl AsyncWrite + Unpin) {
        loop {
            let bytes = self.unsent.take();
            if !bytes.is_empty() {
                let _ = socket.write_all(&bytes).await;
            } else if self.is_closing.get() {
                break;
            } else {
                self.changed.notified().await;
            }
        }
        let _ = socket.shutdown().await;
        self.closed.notify_one();
    }
}

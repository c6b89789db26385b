//! The proxy before a server of `--via`. It needs no protocol: a request begins where the direction changes.

mod label;
mod sql;

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;

use super::driver::TICK;
use super::proxy::Proxy;
use crate::log::{Answer, Call, Entry, Event};
use crate::scheduler::{Decision, Message, Point};
use label::{Labeller, is_tls_alert};

const CHUNK: usize = 64 << 10;

/// A database or a mock on this machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backend {
    /// The variable that has its address.
    pub variable: String,
    /// Where it may listen. `localhost` has two addresses.
    pub addresses: Vec<SocketAddr>,
}

/// Opens a port for one copy, and returns it.
pub(super) async fn listen(proxy: &Rc<Proxy>, backend: &Backend) -> io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    let (proxy, backend) = (Rc::clone(proxy), Rc::new(backend.clone()));
    spawn_local(async move {
        loop {
            let Ok((client, _)) = listener.accept().await else {
                proxy.driver.sleep_until(proxy.now() + TICK).await;
                continue;
            };
            // Connections to Redis count upwards.
            let id =
                u32::MAX - proxy.backend_connections.replace(proxy.backend_connections.get() + 1);
            let (proxy, backend) = (Rc::clone(&proxy), Rc::clone(&backend));
            spawn_local(Connection { proxy, backend, id, pending: Cell::new(None) }.serve(client));
        }
    });
    Ok(port)
}

struct Connection {
    proxy: Rc<Proxy>,
    backend: Rc<Backend>,
    id: u32,
    /// The entry of the request that the server has not begun to answer.
    pending: Cell<Option<usize>>,
}

impl Connection {
    async fn serve(self, mut client: TcpStream) -> io::Result<()> {
        let mut server = TcpStream::connect(&self.backend.addresses[..]).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        let mut labeller = Labeller::default();
        let result = tokio::try_join!(
            self.requests(from_client, to_server, &mut labeller),
            self.replies(from_server, to_client)
        );
        // A client that leaves the server's alert unread resets its connection.
        self.settle(if labeller.is_encrypted { Answer::Unwanted } else { Answer::Given });
        result.map(drop)
    }

    async fn requests(
        &self,
        mut client: ReadHalf<'_>,
        mut server: WriteHalf<'_>,
        labeller: &mut Labeller,
    ) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(CHUNK);
        while client.read_buf(&mut bytes).await? > 0 {
            // The labeller must also see the statements that are prepared between runs.
            if self.pending.get().is_none()
                && let Some(label) = labeller.label(&bytes)
                && self.proxy.logs_calls.get()
            {
                let call = Call {
                    server: self.backend.variable.clone(),
                    label,
                    answer: Answer::Pending,
                    ..Call::default()
                };
                self.await_delivery(&call, &client, &mut bytes).await;
                self.pending.set(Some(self.proxy.record(Event::Call(Box::new(call)))));
            }
            server.write_all(&bytes).await?;
            bytes.clear();
        }
        // Any other client may only have closed its half, and still wait.
        if labeller.is_encrypted {
            self.settle(Answer::Unwanted);
        }
        server.shutdown().await
    }

    /// Reads on during a hold, to see whether the client gives up.
    async fn await_delivery(&self, call: &Call, client: &ReadHalf<'_>, bytes: &mut Vec<u8>) {
        let mut has_hung_up = false;
        while let Decision::Hold(until) = self.proxy.update(|scheduler, run, copy| {
            let message = Message {
                point: Point::Arrival,
                copy,
                node: 0,
                connection: self.id,
                requests: &[],
                call: Some(call),
                entries: &[],
                has_hung_up,
                has_queue: false,
                behind: Vec::new(),
            };
            scheduler.decide(&message, run)
        }) {
            self.proxy.driver.sleep_until(until).await;
            bytes.reserve(CHUNK);
            has_hung_up |= client.try_read_buf(bytes).map_or_else(
                |error| error.kind() != io::ErrorKind::WouldBlock,
                |length| length == 0,
            );
        }
    }

    async fn replies(&self, mut server: ReadHalf<'_>, mut client: WriteHalf<'_>) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(CHUNK);
        while server.read_buf(&mut bytes).await? > 0 {
            // Whether an alert comes before the client has left is chance, and must not make a goodbye a request.
            if !is_tls_alert(&bytes) {
                self.settle(Answer::Given);
            }
            client.write_all(&bytes).await?;
            bytes.clear();
        }
        client.shutdown().await
    }

    fn settle(&self, answer: Answer) {
        let entries = &mut self.proxy.driver.run.borrow_mut().log.entries;
        if let Some(Entry { event: Event::Call(call), .. }) =
            self.pending.take().and_then(|index| entries.get_mut(index))
            && call.answer == Answer::Pending
        {
            call.answer = answer;
        }
    }
}

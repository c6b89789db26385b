//! Connections of the crate `redis` to the data server.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use redis::RedisConnectionInfo;
use redis::aio::MultiplexedConnection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use super::data::HOST_OF_TEST;
use super::fault::DATA_SERVER;
use super::processes::Instance;
use super::run::Run;
use crate::testing::SimulatedStream;

impl Run {
    /// A new connection of this instance of a process, or else of the test.
    pub(super) async fn connect_to_data(
        self: &Arc<Run>,
        instance: Option<&Instance>,
    ) -> MultiplexedConnection {
        let (number, host) = instance.map(|it| (it.process, it.host.clone())).unzip();
        let network = &self.data_server().nodes.network;
        let host_id = instance.map_or(HOST_OF_TEST, Instance::data_host);
        let stream = loop {
            // A process may start during a partition, which is no failure of the test.
            let attempt = timeout(Duration::from_secs(1), network.connect(host_id, 0));
            if let Ok(Ok(stream)) = attempt.await {
                break DataStream { stream, run: Arc::clone(self), process: number };
            }
        };
        let info = RedisConnectionInfo::default().set_skip_set_lib_name();
        let (connection, driver) =
            MultiplexedConnection::new_with_config(&info, stream, <_>::default())
                .await
                .unwrap_or_else(|error| unreachable!("this connection has no handshake: {error}"));
        self.spawn_background(async move {
            match host {
                Some(host) => host.run(driver).await,
                None => driver.await,
            }
        });
        connection
    }
}

/// The bytes of one connection.
struct DataStream {
    stream: SimulatedStream,
    run: Arc<Run>,
    /// `None` for the test.
    process: Option<usize>,
}

impl AsyncRead for DataStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut chunk = [0; 512];
        let room = buffer.remaining().min(chunk.len());
        let length = ready!(self.stream.poll_read(cx, &mut chunk[..room]))?;
        buffer.put_slice(&chunk[..length]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for DataStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(process) = self.process {
            self.run.note_request(process, DATA_SERVER, self.stream.link, bytes);
        }
        self.stream.poll_write(bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

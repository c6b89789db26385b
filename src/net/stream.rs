//! A socket to one node: TCP, TLS, or Unix domain socket.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use redis::ConnectionAddr;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
#[cfg(unix)]
use tokio::net::UnixStream;

use crate::endpoint::Endpoint;
#[cfg(feature = "testing")]
use crate::testing::SimulatedStream;

/// The kernel checks a connection that was idle for this long. Load balancers and firewalls forget
/// connections that are idle for some minutes.
const KEEPALIVE_TIME: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) enum Stream {
    Tcp(TcpStream),
    #[cfg(feature = "tls")]
    Tls(Box<tokio_rustls::client::TlsStream<TcpStream>>),
    #[cfg(unix)]
    Unix(UnixStream),
    #[cfg(feature = "testing")]
    Simulated(SimulatedStream),
}

impl Stream {
    /// Connects to a server of the node.
    #[cfg_attr(
        not(any(feature = "testing", feature = "tls")),
        expect(unused_variables, reason = "only these features need the endpoint")
    )]
    pub(crate) async fn open(endpoint: &Endpoint, address: &ConnectionAddr) -> io::Result<Stream> {
        #[cfg(feature = "testing")]
        if let Some(environment) = &endpoint.environment {
            return environment.connect(address).await.map(Stream::Simulated);
        }
        match address {
            ConnectionAddr::Tcp(host, port) => Ok(Stream::Tcp(tcp(host, *port).await?)),
            #[cfg(feature = "tls")]
            ConnectionAddr::TcpTls { host, port, .. } => {
                let config = endpoint.tls.clone().ok_or(io::ErrorKind::Unsupported)?;
                let socket = tcp(host, *port).await?;
                let stream = crate::net::tls::connect(config, host, socket).await?;
                Ok(Stream::Tls(Box::new(stream)))
            }
            #[cfg(unix)]
            ConnectionAddr::Unix(path) => Ok(Stream::Unix(UnixStream::connect(path).await?)),
            _ => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Closes the socket and discards its unsent data. After a normal close the kernel keeps
    /// retransmitting, so a request could still run long after its sender gave up.
    #[allow(clippy::infallible_destructuring_match, reason = "only without features, on Windows")]
    pub(crate) fn abort(self) {
        let tcp = match &self {
            Stream::Tcp(stream) => stream,
            #[cfg(feature = "tls")]
            Stream::Tls(stream) => stream.get_ref().0,
            #[cfg(unix)]
            Stream::Unix(_) => return,
            #[cfg(feature = "testing")]
            Stream::Simulated(_) => return,
        };
        // This fails only if the socket is already dead.
        let _ = tcp.set_zero_linger();
    }

    /// Reads up to `chunk.len()` bytes. 0 means that the server closed the connection.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        chunk: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        #[cfg(feature = "testing")]
        if let Stream::Simulated(stream) = self {
            return stream.poll_read(cx, chunk);
        }
        let mut buffer = ReadBuf::new(chunk);
        ready!(match self {
            Stream::Tcp(stream) => Pin::new(stream).poll_read(cx, &mut buffer),
            #[cfg(feature = "tls")]
            Stream::Tls(stream) => Pin::new(stream).poll_read(cx, &mut buffer),
            #[cfg(unix)]
            Stream::Unix(stream) => Pin::new(stream).poll_read(cx, &mut buffer),
            #[cfg(feature = "testing")]
            Stream::Simulated(_) => return Poll::Pending,
        })?;
        Poll::Ready(Ok(buffer.filled().len()))
    }

    /// Writes some of `bytes`. With TLS they may stay buffered in this process until
    /// [`poll_flush`](Self::poll_flush) is ready.
    pub(crate) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self {
            Stream::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(feature = "tls")]
            Stream::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(unix)]
            Stream::Unix(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(feature = "testing")]
            Stream::Simulated(stream) => stream.poll_write(bytes),
        }
    }

    /// Passes buffered bytes to the operating system. Only TLS buffers any.
    pub(crate) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            #[cfg(feature = "tls")]
            Stream::Tls(stream) => Pin::new(stream).poll_flush(cx),
            Stream::Tcp(_) => {
                let _ = cx;
                Poll::Ready(Ok(()))
            }
            #[cfg(unix)]
            Stream::Unix(_) => Poll::Ready(Ok(())),
            #[cfg(feature = "testing")]
            Stream::Simulated(_) => Poll::Ready(Ok(())),
        }
    }
}

async fn tcp(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((host, port)).await?;
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_TIME))?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn idle_connections_are_kept_alive() {
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = tcp("127.0.0.1", server.local_addr().unwrap().port()).await.unwrap();
        assert!(SockRef::from(&stream).keepalive().unwrap());
    }
}

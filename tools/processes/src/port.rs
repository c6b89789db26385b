//! The port of `--serve`. Another program may get it while the server starts, and must be sent nothing.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpSocket, TcpStream};

use crate::error::Error;
use crate::job::{Job, sockets};

#[derive(Clone, Copy)]
pub(crate) struct Port {
    pub(crate) number: u16,
    /// Whether a process that `--serve` has not started may listen, as one in a container does.
    pub(crate) allows_any_owner: bool,
}

impl Port {
    /// While the socket exists, connections are refused, and the system gives the port to nobody else.
    pub(crate) fn reserve(self) -> Result<TcpSocket, Error> {
        let bind = |shares_address| {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(shares_address)?;
            socket.bind((Ipv4Addr::LOCALHOST, self.number).into()).map(|()| socket)
        };
        // The connections of a server that has crashed keep the address for a minute.
        bind(false).or_else(|_| bind(true)).map_err(|error| {
            let number = self.number;
            Error::System(format!(
                "the port {number} for --serve is no longer free: {error}; run the test again"
            ))
        })
    }

    /// Whether the `server` listens. It is an error if another program does.
    pub(crate) async fn is_open(self, server: &Job) -> Result<bool, String> {
        if let Some(is_open) = self.check_owner(server)? {
            return Ok(is_open);
        }
        let addresses: [SocketAddr; 2] =
            [(Ipv4Addr::LOCALHOST, self.number).into(), (Ipv6Addr::LOCALHOST, self.number).into()];
        Ok(TcpStream::connect(&addresses[..]).await.is_ok())
    }

    /// The same without a connection. `None` if the system does not tell, or any owner will do.
    pub(crate) fn check_owner(self, server: &Job) -> Result<Option<bool>, String> {
        let Some(mut unknown) = self.listeners().filter(|_| !self.allows_any_owner) else {
            return Ok(None);
        };
        // A socket may be closed, or handed to a new process, between the readings.
        for _ in 0..3 {
            if unknown.is_empty() {
                return Ok(Some(false));
            }
            let processes = server.processes();
            if processes.is_empty() {
                // It has ended, unless the system lists no processes.
                return Ok(server.lists_processes().then_some(false));
            }
            for inode in processes.iter().flat_map(|process| sockets::of_process(process.id)) {
                unknown.remove(&inode);
            }
            if unknown.is_empty() {
                return Ok(Some(true));
            }
            unknown = &unknown & &self.listeners().unwrap_or_default();
        }
        Err(format!(
            "$LEASEHOLD_PORT is {}, and what listens there is no process of --serve; run the test \
             again, or add --allow-server localhost if that is your server, in a container or \
             under another user",
            self.number
        ))
    }

    /// The inodes of the sockets that a client on this machine could reach. `None` if the system does not even show
    /// the listeners of the proxy.
    fn listeners(self) -> Option<BTreeSet<u64>> {
        let mut all = sockets::all();
        all.retain(|socket| socket.peer.is_none());
        let reachable = all.iter().filter(|socket| {
            let host = socket.local.ip();
            socket.local.port() == self.number && (host.is_loopback() || host.is_unspecified())
        });
        (!all.is_empty()).then(|| reachable.map(|socket| socket.inode).collect())
    }
}

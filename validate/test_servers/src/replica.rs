//! Replicas of a server.

use crate::{Proxy, Server, TestServerError, eventually};

/// A replica of a server. Its replication can be interrupted.
#[derive(Debug)]
pub struct Replica {
    server: Server,
    link: Proxy,
}

impl Replica {
    /// Starts a replica of `primary`, and waits until it has all data. If `primary` has a controlled
    /// clock, the replica gets one that shows the same time.
    ///
    /// # Errors
    /// If the program does not start, or cannot copy the data.
    pub fn start(primary: &Server) -> Result<Replica, TestServerError> {
        let start =
            if primary.clock().is_some() { Server::start_with_clock } else { Server::start };
        let server = start(primary.program(), &[])?;
        if let (Some(own), Some(clock)) = (server.clock(), primary.clock()) {
            own.set(clock.now_us())?;
        }
        let replica = Replica { server, link: Proxy::start(primary, Vec::new())? };
        primary.query::<()>(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"])?;
        let port = replica.link.address().port().to_string();
        replica.server.query::<()>(&["REPLICAOF", "127.0.0.1", &port])?;
        let is_up = || {
            let info = replica.server.info("replication").ok();
            info.and_then(|info| info.get("master_link_status")) == Some("up".to_owned())
        };
        let what = "waiting for a replica to copy the data";
        if eventually(is_up) { Ok(replica) } else { Err(TestServerError::Timeout { what }) }
    }

    pub fn server(&self) -> &Server {
        &self.server
    }

    /// Interrupts the replication until [`resume`](Self::resume).
    pub fn interrupt(&self) {
        self.link.partition();
    }

    /// Continues the replication.
    pub fn resume(&self) {
        self.link.heal();
    }

    /// Makes the replica a primary, with the data that it has.
    ///
    /// # Errors
    /// If it does not answer.
    pub fn promote(self) -> Result<Server, TestServerError> {
        self.server.query::<()>(&["REPLICAOF", "NO", "ONE"])?;
        Ok(self.server)
    }
}

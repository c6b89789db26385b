//! The fault-injecting proxy of `leasehold_test_servers`. Errors panic, which fails the test.

use std::ops::Deref;

use crate::{Server, done};

/// A proxy in front of a server. It forwards everything until the test injects a fault.
#[derive(Debug)]
pub struct Proxy(leasehold_test_servers::Proxy);

impl Proxy {
    /// Starts a proxy without faults in front of `server`.
    pub fn start(server: &Server) -> Proxy {
        Proxy(done(leasehold_test_servers::Proxy::start(&**server, Vec::new())))
    }

    pub fn url(&self) -> String {
        self.0.url()
    }
}

impl Deref for Proxy {
    type Target = leasehold_test_servers::Proxy;

    fn deref(&self) -> &leasehold_test_servers::Proxy {
        &self.0
    }
}

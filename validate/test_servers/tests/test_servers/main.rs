//! Tests of the fault-injecting proxy and of starting and stopping servers.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod proxy;
mod proxy_recording;
mod servers;

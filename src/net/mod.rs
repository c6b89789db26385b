//! Connections to Redis nodes: sockets, the RESP protocol, and the commands that are sent.

#[cfg_attr(
    not(feature = "__conformance"),
    allow(unreachable_pub, reason = "`conformance` exports its types")
)]
pub(crate) mod capabilities;
pub(crate) mod cluster_view;
pub(crate) mod connection;
pub(crate) mod discovery;
#[cfg_attr(
    not(feature = "__conformance"),
    allow(unreachable_pub, reason = "`conformance` exports its types")
)]
pub(crate) mod handshake;
pub(crate) mod listener;
pub(crate) mod node;
#[cfg_attr(
    not(feature = "__conformance"),
    allow(unreachable_pub, reason = "`conformance` exports its types")
)]
pub(crate) mod probes;
pub(crate) mod replicas;
pub(crate) mod resp;
mod sentinels;
pub(crate) mod standing;
pub(crate) mod stream;
#[cfg(feature = "tls")]
pub(crate) mod tls;
pub(crate) mod topology;

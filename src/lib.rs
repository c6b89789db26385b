//! Redlock leases on Redis, run by a state machine that is model-checked and simulated.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = leasehold::Client::builder()
//!     .nodes(["redis://10.0.0.1", "redis://10.0.0.2", "redis://10.0.0.3"])
//!     .ttl(Duration::from_secs(10))
//!     .connect()
//!     .await?;
//!
//! let guard = client.acquire("nightly-report").await?;
//! tokio::select! {
//!     () = write_report() => {}
//!     cause = guard.lost() => eprintln!("stopped: {cause}"),
//! }
//! guard.release().await?;
//! client.shutdown().await?;
//! # Ok(())
//! # }
//! # async fn write_report() {}
//! ```
//!
//! - [`Client::with_lock`] runs a future under a lock, stops it before the lease ends, and always
//!   releases the lock.
//! - [`Client::lock`] sets the TTL, renewal, minimum validity and hold times of one lock.
//! - [`Client::status`] tells whether a key is locked, without taking it. [`Builder::label`] lets it
//!   tell by whom.
//! - [`Client::events`], `tracing` and the cargo feature `metrics` report what happens. Every error
//!   says what each node answered: [`Votes`].
//! - [`blocking`] is the same library for code without async.
//!
//! The manual has a guide with examples: `docs/library.md`.
//!
#![doc = include_str!("guide.md")]
//!
//! # How it works
//!
//! The crate `leasehold-protocol` is the Redlock algorithm as a pure state machine. It decides
//! everything about a lease, and it is the code that the model checker and the simulator run. Each
//! [`Client`] is one tokio task that owns the connections, the leases and a timer: it passes
//! replies, failures and deadlines to the state machine and sends the commands that come back. A
//! [`Client`], [`Lock`], [`Guard`] or [`Lease`] is a handle to that task.
#![deny(missing_docs)]

mod adoption;
pub mod blocking;
mod builder;
mod client;
mod clock;
#[cfg(feature = "__conformance")]
#[doc(hidden)]
pub mod conformance;
mod connect_error;
mod defect;
mod endpoint;
mod error;
mod events;
mod fresh;
mod guard;
mod key;
mod label;
mod lease;
mod lock;
mod lookup;
mod metrics;
mod net;
mod options;
mod prefix;
mod recording;
mod report;
mod status;
mod task;
#[cfg(feature = "testing")]
pub mod testing;
mod ticket;
mod token;
mod votes;

/// The crate of the error in [`ConnectError::NoRandomness`] and [`AcquireError::NoRandomness`].
pub use getrandom;
/// The crate whose clients and connection settings can be passed as nodes: see [`IntoEndpoint`].
pub use redis;
/// The crate of the configuration for [`Builder::tls`].
#[cfg(feature = "tls")]
pub use rustls;

use leasehold_protocol as protocol;

pub use builder::Builder;
pub use client::Client;
pub use connect_error::{BadUrl, ConnectError, NodeError, SettingsError};
pub use endpoint::{Endpoint, IntoEndpoint};
pub use error::{
    AcquireError, ExtendError, HandoverError, Holder, Loss, ReleaseError, Released, WithLockError,
};
pub use events::{Event, Events, Risk};
pub use guard::Guard;
pub use label::LabelError;
pub use lease::Lease;
pub use lock::Lock;
pub use options::Retry;
pub use status::{KeyAtNode, KeyState, KeyStatus};
pub use ticket::{ParseTicketError, Ticket};
pub use votes::{Shortfall, Vote, Votes};

/// The examples of the guide, compiled.
#[cfg(doctest)]
#[doc = include_str!("../docs/library.md")]
pub struct Guide;

/// The examples of the page on seeded tests, compiled.
#[cfg(all(doctest, unix, feature = "testing-data"))]
#[doc = include_str!("../docs/seeds.md")]
pub struct SeededTests;

/// The example of the README, compiled.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
pub struct Readme;

/// The example of the page on fencing tokens, compiled.
#[cfg(doctest)]
#[doc = include_str!("../docs/fencing.md")]
pub struct Fencing;

/// The example of the page on servers, compiled.
#[cfg(doctest)]
#[doc = include_str!("../docs/deployments.md")]
pub struct Deployments;

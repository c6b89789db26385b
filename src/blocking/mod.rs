//! The library for code without async.
//!
//! Each client has its own thread, which renews the leases. Calls block the calling thread.
//! Everything else is as documented for [`crate::Client`] and [`crate::Guard`].
//!
//! ```no_run
//! use leasehold::blocking::Client;
//!
//! # fn work() {}
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(["redis://10.0.0.1", "redis://10.0.0.2", "redis://10.0.0.3"])?;
//! let guard = client.acquire("nightly-report")?;
//! work();
//! guard.ensure_held()?;
//! guard.release()?;
//! # Ok(())
//! # }
//! ```
//!
//! Dropping the last handle of a client releases its locks, and blocks until that is done, at most
//! for [`Builder::release_within`].
//!
//! # Panics
//!
//! Blocking calls panic in async code, like tokio's `block_on`. Use [`crate::Client`] there.

mod guard;
mod runtime;

use std::sync::Arc;
use std::time::Duration;

pub use guard::Guard;

use crate::{
    AcquireError, Builder, ConnectError, Events, IntoEndpoint, KeyStatus, Lease, ReleaseError,
    Released, Ticket, WithLockError,
};
use runtime::Runtime;

/// [`crate::Client`] for blocking code. Cheap to clone; all clones are the same client.
#[derive(Clone, Debug)]
pub struct Client {
    // The first field is dropped first: it needs the runtime.
    inner: crate::Client,
    runtime: Arc<Runtime>,
}

impl Client {
    /// Connects with the default settings.
    ///
    /// # Errors
    /// See [`Builder::connect`].
    pub fn connect<E: IntoEndpoint>(
        nodes: impl IntoIterator<Item = E>,
    ) -> Result<Client, ConnectError> {
        Client::connect_with(Builder::default().nodes(nodes))
    }

    /// Connects with the settings of a builder, from [`crate::Client::builder`].
    ///
    /// # Errors
    /// See [`Builder::connect`]. Also [`ConnectError::NoThread`] if the client's thread cannot be
    /// started.
    pub fn connect_with(builder: Builder) -> Result<Client, ConnectError> {
        let (runtime, inner) = Runtime::start(builder)?;
        Ok(Client { inner, runtime: Arc::new(runtime) })
    }

    /// Returns the lock of `key`, to set options before acquiring it.
    pub fn lock(&self, key: &str) -> Lock {
        self.wrap(self.inner.lock(key))
    }

    /// Returns a lock of several keys. See [`crate::Client::lock_all`].
    pub fn lock_all(&self, keys: impl IntoIterator<Item: Into<String>>) -> Lock {
        self.wrap(self.inner.lock_all(keys))
    }

    fn wrap(&self, lock: crate::Lock) -> Lock {
        Lock { inner: lock, runtime: Arc::clone(&self.runtime) }
    }

    /// Acquires the lock of `key` with the client's settings.
    ///
    /// # Errors
    /// See [`crate::Lock::acquire`].
    pub fn acquire(&self, key: &str) -> Result<Guard, AcquireError> {
        self.lock(key).acquire()
    }

    /// Tries once to acquire the lock of `key`.
    ///
    /// # Errors
    /// See [`crate::Lock::try_acquire`].
    pub fn try_acquire(&self, key: &str) -> Result<Guard, AcquireError> {
        self.lock(key).try_acquire()
    }

    /// Like [`acquire`](Self::acquire), with a time limit.
    ///
    /// # Errors
    /// See [`crate::Lock::acquire_within`].
    pub fn acquire_within(&self, key: &str, timeout: Duration) -> Result<Guard, AcquireError> {
        self.lock(key).acquire_within(timeout)
    }

    /// Adopts a lock that was handed over, with the client's settings.
    ///
    /// # Errors
    /// See [`crate::Lock::adopt`].
    pub fn adopt(&self, ticket: &Ticket) -> Result<Guard, AcquireError> {
        self.wrap(self.inner.lock_of(ticket)).adopt(ticket)
    }

    /// Runs `work` while holding the lock of `key`. See [`Lock::run`].
    ///
    /// # Errors
    /// See [`Lock::run`].
    pub fn with_lock<T>(
        &self,
        key: &str,
        work: impl FnOnce(&Lease) -> T,
    ) -> Result<T, WithLockError> {
        self.lock(key).run(work)
    }

    /// Asks whether `key` is locked, without taking it. See [`crate::Client::status`].
    pub fn status(&self, key: &str) -> KeyStatus {
        self.runtime.wait(self.inner.status(key))
    }

    /// The names of the nodes. See [`crate::Client::nodes`].
    pub fn nodes(&self) -> &[String] {
        self.inner.nodes()
    }

    /// Subscribes to the events of this client. See [`crate::Client::events`]. Read them with
    /// [`Events::blocking_next`] or [`Events::try_next`].
    pub fn events(&self) -> Events {
        self.inner.events()
    }

    /// Releases all locks of this client and ends it. See [`crate::Client::shutdown`].
    ///
    /// # Errors
    /// See [`crate::Client::shutdown`].
    pub fn shutdown(self) -> Result<Released, ReleaseError> {
        let Client { inner, runtime } = self;
        runtime.wait(inner.shutdown())
    }
}

/// [`crate::Lock`] for blocking code: one or more keys to lock, with options.
#[derive(Clone, Debug)]
#[must_use = "a lock does nothing until it is acquired"]
pub struct Lock {
    inner: crate::Lock,
    runtime: Arc<Runtime>,
}

impl Lock {
    /// Sets options: `lock.with(|lock| lock.ttl(ttl).no_renewal())`.
    pub fn with(mut self, set: impl FnOnce(crate::Lock) -> crate::Lock) -> Lock {
        self.inner = set(self.inner);
        self
    }

    /// Acquires the lock.
    ///
    /// # Errors
    /// See [`crate::Lock::acquire`].
    pub fn acquire(&self) -> Result<Guard, AcquireError> {
        self.guard(self.runtime.wait(self.inner.acquire()))
    }

    /// Tries once to acquire the lock.
    ///
    /// # Errors
    /// See [`crate::Lock::try_acquire`].
    pub fn try_acquire(&self) -> Result<Guard, AcquireError> {
        self.guard(self.runtime.wait(self.inner.try_acquire()))
    }

    /// Like [`acquire`](Self::acquire), with a time limit.
    ///
    /// # Errors
    /// See [`crate::Lock::acquire_within`].
    pub fn acquire_within(&self, timeout: Duration) -> Result<Guard, AcquireError> {
        self.guard(self.runtime.wait(self.inner.acquire_within(timeout)))
    }

    /// Takes over a lock that was handed over.
    ///
    /// # Errors
    /// See [`crate::Lock::adopt`].
    pub fn adopt(&self, ticket: &Ticket) -> Result<Guard, AcquireError> {
        self.guard(self.runtime.wait(self.inner.adopt(ticket)))
    }

    fn guard(&self, acquired: Result<crate::Guard, AcquireError>) -> Result<Guard, AcquireError> {
        acquired.map(|guard| Guard::new(guard, Arc::clone(&self.runtime)))
    }

    /// Acquires the lock, runs `work` on this thread, and releases the lock.
    ///
    /// The work cannot be stopped from outside, so it must check the lease before each write that
    /// the lock protects. Its result is returned only if the lock was held until the end of the
    /// work. If the work panics, the lock is released in the background.
    ///
    /// # Errors
    /// [`WithLockError::Acquire`] if the work did not start, [`WithLockError::Lost`] if the lease
    /// ended before the work was finished.
    pub fn run<T>(&self, work: impl FnOnce(&Lease) -> T) -> Result<T, WithLockError> {
        Lock::run_under(self.acquire()?, work)
    }

    /// Like [`run`](Self::run), but waits for the lock at most for `timeout`.
    ///
    /// # Errors
    /// See [`crate::Lock::run_within`].
    pub fn run_within<T>(
        &self,
        timeout: Duration,
        work: impl FnOnce(&Lease) -> T,
    ) -> Result<T, WithLockError> {
        Lock::run_under(self.acquire_within(timeout)?, work)
    }

    fn run_under<T>(guard: Guard, work: impl FnOnce(&Lease) -> T) -> Result<T, WithLockError> {
        let output = work(&guard);
        let held = guard.ensure_held();
        let (key, last) = (guard.key().to_string(), guard.last_failure());
        // The client keeps retrying releases that are not acknowledged.
        let _ = guard.release();
        held.map(|()| output).map_err(|loss| WithLockError::Lost { key, loss, last })
    }
}

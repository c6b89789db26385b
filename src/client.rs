//! The client: a handle to its task.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tracing::Instrument;

use crate::adoption;
use crate::builder::Builder;
use crate::clock::{Clock, duration_of, span_of};
use crate::connect_error::{ConnectError, SettingsError};
use crate::endpoint::IntoEndpoint;
use crate::error::{AcquireError, ReleaseError, Released, WithLockError};
use crate::events::{EventSender, Events};
use crate::guard::Guard;
use crate::key::Key;
use crate::label::Label;
use crate::lease::Lease;
use crate::lock::Lock;
use crate::options::{Options, Retry};
use crate::prefix::Prefix;
use crate::protocol::{Attempts, Config};
use crate::status::KeyStatus;
use crate::task::Message;
use crate::task::publisher::Publisher;
use crate::task::wait_queue::{RequestId, Waiter};
use crate::ticket::Ticket;
use crate::votes::Votes;

/// Shared by all handles of a client.
pub(crate) struct Shared {
    pub(crate) clock: Clock,
    pub(crate) node_names: Arc<[String]>,
    pub(crate) options: Options,
    pub(crate) config: Arc<Config>,
    pub(crate) retry: Retry,
    pub(crate) events: Arc<EventSender>,
    /// To the client's task.
    pub(crate) messages: mpsc::UnboundedSender<Message>,
    pub(crate) next_request: AtomicU64,
    pub(crate) is_cluster: bool,
    pub(crate) prefix: Prefix,
    pub(crate) label: Option<Label>,
    /// Set in a seeded test, which aims its faults at requests and leases.
    #[cfg(feature = "testing")]
    pub(crate) observer: Option<crate::testing::Observer>,
}

/// How to acquire a lock.
#[derive(Clone, Copy)]
pub(crate) struct AcquireOptions<'a> {
    pub(crate) retry: Retry,
    pub(crate) timeout: Option<Duration>,
    /// The key of the counters, if the lock gets a fencing token.
    pub(crate) counter: Option<&'a Arc<str>>,
    /// The value of the giver's keys, if the lock is adopted.
    pub(crate) givers_value: Option<&'a Arc<str>>,
    pub(crate) has_min_hold: bool,
}

impl Shared {
    /// Sends a message to the task. If the task has ended, the caller learns it from the closed
    /// reply channel.
    pub(crate) fn send(&self, message: Message) {
        let _ = self.messages.send(message);
    }

    /// Whether a call that has failed with these votes should be repeated, because the user has got other
    /// permissions since the nodes were probed. Waits for the nodes for at most `limit` or the node timeout.
    pub(crate) async fn has_new_permissions(&self, votes: &Votes, limit: Option<Duration>) -> bool {
        if !votes.lacks_permission {
            return false;
        }
        let (changed, mut changes) = mpsc::unbounded_channel();
        self.send(Message::ProbeAgain { prefix: self.prefix.clone(), changed });
        let mut has_changed = false;
        let probes = async {
            while changes.recv().await.is_some() {
                has_changed = true;
            }
        };
        let node_timeout = duration_of(self.config.settings().node_timeout);
        // The nodes that have answered in time may be enough.
        let _ =
            tokio::time::timeout(node_timeout.min(limit.unwrap_or(Duration::MAX)), probes).await;
        has_changed
    }

    pub(crate) async fn acquire(
        self: &Arc<Shared>,
        key: &Key,
        config: Result<&Arc<Config>, &SettingsError>,
        mut options: AcquireOptions<'_>,
    ) -> Result<Guard, AcquireError> {
        let started = options.timeout.map(|limit| (self.clock.now(), limit));
        let time_left =
            || started.map(|(at, limit)| limit.saturating_sub(self.clock.elapsed_since(at)));
        let result = self.request(key, config, options).await;
        let Err(AcquireError::Unavailable { last, .. }) = &result else { return result };
        // Boxed, or they would enlarge the future of every acquisition.
        if !Box::pin(self.has_new_permissions(last, time_left())).await {
            return result;
        }
        options.timeout = time_left();
        Box::pin(self.request(key, config, options)).await
    }

    /// Puts one request into the queue of its key, and waits for the result.
    async fn request(
        self: &Arc<Shared>,
        key: &Key,
        config: Result<&Arc<Config>, &SettingsError>,
        options: AcquireOptions<'_>,
    ) -> Result<Guard, AcquireError> {
        let AcquireOptions { retry, timeout, counter, givers_value, has_min_hold } = options;
        let config = Arc::clone(config.map_err(|error| *error)?);
        if self.is_cluster && key.slot().is_none() {
            return Err(SettingsError::SeveralSlots.into());
        }
        if let Some(givers_value) = givers_value {
            let counter = counter.map(|counter| &**counter);
            // Boxed, or it would enlarge the future of every acquisition.
            if let Some(last) = Box::pin(adoption::obstacle(self, key, givers_value, counter)).await
            {
                let key = key.display_name().to_string();
                return Err(AcquireError::Unavailable { key, attempts: 1, last });
            }
        }
        let request = RequestId(self.next_request.fetch_add(1, Ordering::Relaxed));
        let (handle, snapshot) = Publisher::new();
        #[cfg(feature = "testing")]
        let observed =
            self.observer.as_ref().and_then(|it| it.requested(key, config.settings().ttl, &handle));
        let lease = Lease::new(request, key.clone(), Arc::clone(self), snapshot);
        // Created before the request is sent: if this future is dropped, the guard cancels it.
        let mut guard = Guard::new(lease);
        let (key, requested_at) = (key.clone(), self.clock.now());
        let span = tracing::debug_span!("acquire", key = key.display_name(), lease = request.0);
        self.send(Message::Acquire(Box::new(Waiter {
            request,
            key,
            config,
            counter: counter.cloned(),
            givers_value: givers_value.cloned(),
            has_min_hold,
            retry: retry.into(),
            requested_at,
            time_limit: timeout.map(span_of),
            attempts: Attempts::default(),
            tenure_wait: Default::default(),
            first_node: 0,
            redirection: None,
            handle,
        })));
        let lease = guard.lease_mut();
        let result = match timeout {
            None => lease.acquired().instrument(span).await,
            // Boxed, or its timers would enlarge the future of every acquisition.
            Some(timeout) => Box::pin(lease.acquired_within(timeout)).instrument(span).await,
        };
        if guard.lease().was_not_acquired() {
            guard.disarm();
        }
        #[cfg(feature = "testing")]
        if let (Some(request), Ok(())) = (observed, &result) {
            request.granted(guard.lease());
        }
        result.map(|()| guard)
    }
}

/// A Redlock client: one tokio task for any number of locks, with one connection to each node, or to each
/// shard of a cluster.
///
/// Cheap to clone; all clones are the same client. Its task ends, after releasing the remaining
/// leases, when the last clone and the last [`Lock`], [`Guard`] and [`Lease`] are dropped.
///
/// The task runs in the runtime in which the client connected. Call [`shutdown`](Self::shutdown)
/// before that runtime ends: otherwise queued releases are lost, and their keys remain for one TTL.
/// The client can also be used from other runtimes and threads. After its own runtime has ended,
/// every call returns an error.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("nodes", &self.shared.node_names).finish_non_exhaustive()
    }
}

impl Client {
    pub(crate) fn new(shared: Arc<Shared>) -> Client {
        Client { shared }
    }

    /// Ends the client: releases all its locks and waits for the nodes to acknowledge that, at most
    /// for [`Builder::release_within`].
    ///
    /// Existing guards are lost with [`Loss::Closed`](crate::Loss::Closed) before the first release
    /// is sent. Pending calls of `acquire` return [`AcquireError::Closed`].
    ///
    /// Not cancel safe: once polled, the client ends even if the future is dropped.
    ///
    /// # Errors
    /// [`ReleaseError::Closed`] if the client or its runtime has already ended.
    pub async fn shutdown(self) -> Result<Released, ReleaseError> {
        let (reply, finished) = oneshot::channel();
        self.shared.send(Message::Shutdown { reply });
        let unsettled = finished.await.map_err(|_| ReleaseError::Closed)?;
        Ok(Released::new(&self.shared.node_names, unsettled))
    }

    /// Returns a builder, for settings other than the defaults.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Connects to `nodes` with the default settings. See [`Builder::connect`].
    ///
    /// Cancel safe: dropping the future closes all connections.
    ///
    /// # Errors
    /// See [`Builder::connect`].
    pub async fn connect<E: IntoEndpoint>(
        nodes: impl IntoIterator<Item = E>,
    ) -> Result<Client, ConnectError> {
        Client::builder().nodes(nodes).connect().await
    }

    /// The names of the nodes, in the order given to the builder: their URLs without user, password
    /// and database.
    pub fn nodes(&self) -> &[String] {
        &self.shared.node_names
    }

    /// Returns the lock of `key`, to set options before acquiring it.
    pub fn lock(&self, key: &str) -> Lock {
        Lock::new(Arc::clone(&self.shared), Key::one(key), None)
    }

    /// Returns a lock of several keys. Each node grants all of them or none, so clients cannot
    /// deadlock by holding one key while waiting for another. The lock also excludes locks of a
    /// single one of the keys.
    ///
    /// The order of the keys does not matter. Requests of this client for the same set of keys
    /// share a wait queue. Requests for overlapping sets compete like those of different processes.
    ///
    /// In a cluster, the keys must have the same hash tag, as in `{order:7}:stock` and
    /// `{order:7}:invoice`.
    ///
    /// ```no_run
    /// # async fn example(client: &leasehold::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let guard = client.lock_all(["account:1", "account:2"]).acquire().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn lock_all(&self, keys: impl IntoIterator<Item: Into<String>>) -> Lock {
        let key = Key::several(keys);
        let error = key.is_none().then_some(SettingsError::NoKey);
        Lock::new(Arc::clone(&self.shared), key.unwrap_or(Key::one("")), error)
    }

    /// Acquires the lock of `key` with the client's settings. See [`Lock::acquire`].
    ///
    /// Cancel safe: dropping the future cancels the request and releases the lock if it was already
    /// acquired.
    ///
    /// # Errors
    /// See [`Lock::acquire`].
    pub async fn acquire(&self, key: &str) -> Result<Guard, AcquireError> {
        self.lock(key).acquire().await
    }

    /// Tries once to acquire the lock of `key`. See [`Lock::try_acquire`].
    ///
    /// Cancel safe: dropping the future cancels the request and releases the lock if it was already
    /// acquired.
    ///
    /// # Errors
    /// See [`Lock::try_acquire`].
    pub async fn try_acquire(&self, key: &str) -> Result<Guard, AcquireError> {
        self.lock(key).try_acquire().await
    }

    /// Like [`acquire`](Self::acquire), with a time limit. See [`Lock::acquire_within`].
    ///
    /// Cancel safe: dropping the future cancels the request and releases the lock if it was already
    /// acquired.
    ///
    /// # Errors
    /// See [`Lock::acquire_within`].
    pub async fn acquire_within(
        &self,
        key: &str,
        timeout: Duration,
    ) -> Result<Guard, AcquireError> {
        self.lock(key).acquire_within(timeout).await
    }

    /// Adopts a lock that was handed over, with the client's settings. It is [fenced](Lock::fenced) if the
    /// giver's was. See [`Lock::adopt`].
    ///
    /// Cancel safe: dropping the future releases the lock if it was already adopted.
    ///
    /// # Errors
    /// See [`Lock::adopt`].
    pub async fn adopt(&self, ticket: &Ticket) -> Result<Guard, AcquireError> {
        self.lock_of(ticket).adopt(ticket).await
    }

    /// The lock that [`adopt`](Self::adopt) uses.
    pub(crate) fn lock_of(&self, ticket: &Ticket) -> Lock {
        let lock = self.lock_all(ticket.keys());
        if ticket.is_fenced { lock.fenced() } else { lock }
    }

    /// Runs `work` while holding the lock of `key`, stops it if the lease is lost, and releases the
    /// lock. See [`Lock::run`].
    ///
    /// Cancel safe: dropping the future drops the work and releases the lock in the background.
    ///
    /// ```no_run
    /// # async fn example(client: leasehold::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// # async fn pay(order: u32) {}
    /// client
    ///     .with_lock("orders", |lease| async move {
    ///         for order in 0..100 {
    ///             lease.ensure_held()?;
    ///             pay(order).await;
    ///         }
    ///         Ok::<(), leasehold::Loss>(())
    ///     })
    ///     .await??;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Lock::run`].
    pub async fn with_lock<F, W>(&self, key: &str, work: F) -> Result<W::Output, WithLockError>
    where
        F: FnOnce(Lease) -> W,
        W: Future,
    {
        self.lock(key).run(work).await
    }

    /// Asks the nodes whether `key` is locked, by whom and for how long, without taking it. Waits for all of
    /// them, at most for [`Builder::node_timeout`].
    ///
    /// This is for display and monitoring: the answer may be out of date when it arrives. To act under
    /// the lock, use [`try_acquire`](Self::try_acquire). If too few nodes answer, or the client is closed,
    /// the state is [`Unknown`](crate::KeyState::Unknown).
    ///
    /// Cancel safe: dropping the future has no effect.
    ///
    /// ```no_run
    /// # async fn example(client: &leasehold::Client) {
    /// let status = client.status("nightly-report").await;
    /// if let leasehold::KeyState::Locked { expires_in: Some(time), .. } = status.state {
    ///     println!("try again in {time:?}");
    /// }
    /// # }
    /// ```
    pub async fn status(&self, key: &str) -> KeyStatus {
        KeyStatus::ask(&self.shared, key).await
    }

    /// For `leasehold doctor`: names each connected server that its witnesses do not confirm now, with the reason.
    /// `None` if the client has been shut down.
    #[doc(hidden)]
    pub async fn unconfirmed_servers(&self) -> Option<Vec<String>> {
        let (reply, doubts) = oneshot::channel();
        self.shared.send(Message::Doubts { reply });
        doubts.await.ok()
    }

    /// The number of requests and leases that the client's task has not finished. Counts only locks
    /// with the client's own settings.
    #[cfg(feature = "testing")]
    pub(crate) fn unfinished_requests(&self) -> usize {
        // Each of them shares the configuration, and so does this handle.
        Arc::strong_count(&self.shared.config) - 1
    }

    /// Subscribes to the events of this client's leases and nodes. Events contain the full keys.
    pub fn events(&self) -> Events {
        self.shared.events.subscribe()
    }
}

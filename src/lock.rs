//! A lock that is not acquired yet: its key, its options, and the ways to acquire it.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tracing::Instrument;

use crate::client::{AcquireOptions, Shared};
use crate::connect_error::SettingsError;
use crate::error::{AcquireError, Loss, WithLockError};
use crate::guard::Guard;
use crate::key::Key;
use crate::lease::Lease;
use crate::options::{Options, Retry, TTL_MAX};
use crate::protocol::Config;
use crate::ticket::Ticket;

/// The longest default of [`Lock::grace`].
const GRACE_MAX: Duration = Duration::from_millis(500);

/// One or more keys to lock, with options. Returned by [`Client::lock`](crate::Client::lock) and
/// [`Client::lock_all`](crate::Client::lock_all) with the client's settings. Nothing is locked
/// until it is acquired.
///
/// ```no_run
/// # use std::time::Duration;
/// # async fn example(client: &leasehold::Client) -> Result<(), Box<dyn std::error::Error>> {
/// let lock = client.lock("nightly-report").ttl(Duration::from_secs(30)).no_renewal();
/// let guard = lock.acquire_within(Duration::from_secs(5)).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "a lock does nothing until it is acquired"]
pub struct Lock {
    shared: Arc<Shared>,
    key: Key,
    options: Options,
    retry: Retry,
    config: Result<Arc<Config>, SettingsError>,
    /// The key of the counters, if the lock gets a fencing token.
    counter: Option<Arc<str>>,
    min_hold: Option<Duration>,
}

impl std::fmt::Debug for Lock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lock").field("key", &self.key.display_name()).finish_non_exhaustive()
    }
}

impl Lock {
    /// `error` is returned by every attempt to acquire the lock.
    pub(crate) fn new(shared: Arc<Shared>, key: Key, error: Option<SettingsError>) -> Lock {
        let (options, retry) = (shared.options, shared.retry);
        let config = error.map_or_else(|| Ok(Arc::clone(&shared.config)), Err);
        Lock { shared, key, options, retry, config, counter: None, min_hold: None }
    }

    fn with(mut self, set: impl FnOnce(&mut Options)) -> Lock {
        set(&mut self.options);
        if !matches!(self.config, Err(SettingsError::NoKey)) {
            self.config = self.options.config(self.shared.node_names.len()).map(Arc::new);
        }
        self
    }

    /// Sets how long the lock stays held after its holder has died. See
    /// [`Builder::ttl`](crate::Builder::ttl).
    pub fn ttl(self, ttl: Duration) -> Lock {
        self.with(|options| options.ttl = ttl)
    }

    /// Sets the time from the start of one renewal to the start of the next. Each renewal starts up
    /// to a tenth of the interval earlier, at random. Default: a third of the TTL.
    pub fn renew_every(self, interval: Duration) -> Lock {
        self.with(|options| {
            options.renewal = true;
            options.renew_every = Some(interval);
        })
    }

    /// Disables automatic renewal. [`Lease::extend`] still renews the lease. Such a lock needs no
    /// permission to renew, unless it is [fenced](Self::fenced) or has a [minimum hold](Self::min_hold).
    pub fn no_renewal(self) -> Lock {
        self.with(|options| options.renewal = false)
    }

    /// Sets how long the lease must still be valid when it is granted, and after each renewal. With
    /// less, an attempt counts as denied, and a renewal as failed; the client tries again while the
    /// lease is held. Default: no minimum.
    pub fn min_validity(self, minimum: Duration) -> Lock {
        self.with(|options| options.min_validity = minimum)
    }

    /// Sets the maximum time for which the lock can be held. Then it is lost, with
    /// [`Loss::HeldTooLong`], and released. Default: no limit.
    pub fn max_hold(self, time: Duration) -> Lock {
        self.with(|options| options.max_hold = Some(time))
    }

    /// Sets how long before the end of a lease that was not renewed [`run`](Self::run) stops the
    /// work. Leave room for a renewal before that: see [`renew_every`](Self::renew_every). Blocking
    /// work cannot be stopped. Default: a twentieth of the TTL, at most 500 ms.
    pub fn grace(self, grace: Duration) -> Lock {
        self.with(|options| options.grace = Some(grace))
    }

    /// Keeps everyone, also this client, from acquiring the lock again until `time` after it was
    /// acquired, so that a host that starts a little later does not repeat a short job. At most 24
    /// hours. Default: no minimum.
    ///
    /// Nothing waits for that time, and the process may exit: an earlier release lets the keys that still
    /// have this lease's token expire then, instead of deleting them. So does a dropped guard, a
    /// shutdown or a loss, unless [`Guard::cancel_min_hold`] was called. An acquisition that returns no
    /// guard leaves nothing behind. Waiters get the lock at their first [retry](Self::retry) after the
    /// time, without a notification.
    ///
    /// `time` may exceed the TTL and [`max_ttl`](crate::Builder::max_ttl). But if the holder crashes or
    /// cannot reach the nodes, the keys expire after the TTL as usual, and a node that loses its data
    /// forgets the minimum hold.
    pub fn min_hold(mut self, time: Duration) -> Lock {
        self.min_hold = Some(time);
        self
    }

    /// Gives each lease a [fencing token](Lease::fencing_token), with which a storage can reject writes
    /// of earlier holders.
    ///
    /// This takes another round trip, or two with several nodes; see
    /// [`Builder::ordered_commands`](crate::Builder::ordered_commands). The nodes count tokens in the stream
    /// `leasehold:fencing`; in a cluster, in one such stream per hash slot.
    /// [`Builder::internal_prefix`](crate::Builder::internal_prefix) changes the name.
    pub fn fenced(mut self) -> Lock {
        let slot = self.key.slot().filter(|_| self.shared.is_cluster);
        self.counter = Some(self.shared.prefix.counter(slot));
        self
    }

    /// Sets how often a denied attempt is repeated, and after which delays. See
    /// [`Builder::retry`](crate::Builder::retry).
    pub fn retry(mut self, retry: Retry) -> Lock {
        self.retry = retry;
        self
    }

    /// Acquires the lock. Repeats denied attempts as the retry policy says: by default until one
    /// succeeds.
    ///
    /// Requests of one client for the same key wait in a queue, first come, first served. Only the
    /// first one sends commands to the nodes; the time in the queue does not count as an attempt.
    /// When the lock is released, the next request in the queue gets the first chance, but now and then
    /// the client leaves the lock to other processes (see [`Builder::retry`](crate::Builder::retry)).
    /// With a policy of one attempt, the request does not wait in the queue.
    ///
    /// Cancel safe: dropping the future cancels the request and releases the lock if it was already
    /// acquired.
    ///
    /// # Errors
    /// [`AcquireError::Taken`] or [`AcquireError::Unavailable`] if the policy allows no more attempts;
    /// `Unavailable` also if a majority of the nodes refuses the commands and retrying cannot help, or if the
    /// user lacks a permission to renew or release this lock, in which case no key is set;
    /// [`AcquireError::Settings`] if the options are invalid, [`AcquireError::Closed`] if the
    /// client or its runtime has ended.
    pub async fn acquire(&self) -> Result<Guard, AcquireError> {
        self.acquire_with(self.retry, None, None).await
    }

    /// Tries once to acquire the lock.
    ///
    /// Cancel safe: dropping the future cancels the request and releases the lock if it was already
    /// acquired.
    ///
    /// # Errors
    /// [`AcquireError::Taken`] if someone else holds the lock, and [`AcquireError::Unavailable`] if too few
    /// nodes could grant it, both with the nodes' answers;
    /// [`AcquireError::Occupied`] if other requests of this client hold the key or wait for it; and
    /// the other errors of [`acquire`](Self::acquire).
    pub async fn try_acquire(&self) -> Result<Guard, AcquireError> {
        self.acquire_with(Retry::NEVER, None, None).await
    }

    /// Like [`acquire`](Self::acquire), with a time limit.
    ///
    /// Cancel safe: dropping the future cancels the request and releases the lock if it was already
    /// acquired.
    ///
    /// # Errors
    /// [`AcquireError::TimedOut`] when the time limit is reached, and the errors of
    /// [`acquire`](Self::acquire).
    pub async fn acquire_within(&self, timeout: Duration) -> Result<Guard, AcquireError> {
        self.acquire_with(self.retry, Some(timeout), None).await
    }

    /// Takes over a lock that was [handed over](Guard::hand_over), with one attempt. Nobody else has held
    /// it since the giver did. The result is a lease like any other, with the options of this `Lock`.
    ///
    /// A ticket is adopted at most once, however often it is delivered; two attempts at the same time may
    /// both fail. The request goes ahead of others of this client that wait for the lock.
    ///
    /// Cancel safe: dropping the future releases the lock if it was already adopted.
    ///
    /// # Errors
    /// [`AcquireError::TicketExpired`] if the keys are gone, [`AcquireError::Taken`] if the ticket was
    /// adopted before or someone else has the lock now, [`AcquireError::OtherKey`] if it belongs to
    /// another lock, [`AcquireError::Occupied`] if this client holds or adopts the lock already, and the
    /// other errors of [`try_acquire`](Self::try_acquire). After [`AcquireError::Unavailable`], try the same
    /// ticket again: the client reads the keys first, and changes none unless a majority has shown it.
    pub async fn adopt(&self, ticket: &Ticket) -> Result<Guard, AcquireError> {
        if ticket.key != self.key {
            let (key, ticket) = (self.key.display_name().to_string(), ticket.key().to_string());
            return Err(AcquireError::OtherKey { key, ticket });
        }
        match self.acquire_with(Retry::NEVER, None, Some(&ticket.value)).await {
            Err(AcquireError::Unavailable { key, last, .. }) if last.rules_out_ticket() => {
                Err(AcquireError::TicketExpired { key, last })
            }
            other => other,
        }
    }

    async fn acquire_with(
        &self,
        retry: Retry,
        timeout: Option<Duration>,
        givers_value: Option<&Arc<str>>,
    ) -> Result<Guard, AcquireError> {
        let (counter, has_min_hold) = (self.counter.as_ref(), self.min_hold.is_some());
        let options = AcquireOptions { retry, timeout, counter, givers_value, has_min_hold };
        if let Some(time) = self.min_hold.filter(|time| *time > TTL_MAX) {
            return Err(SettingsError::MinHoldTooLong(time).into());
        }
        let acquired = self.shared.acquire(&self.key, self.config.as_ref(), options).await;
        // Only now: the task may also acquire a lock for a caller that has just given up.
        if self.min_hold.is_some()
            && let Ok(guard) = &acquired
        {
            guard.set_min_hold(self.min_hold);
        }
        acquired
    }

    /// Acquires the lock like [`acquire`](Self::acquire), runs `work`, and releases the lock even
    /// if the work fails.
    ///
    /// `work` gets a [`Lease`]. If the lease is lost or about to expire, the work is stopped by
    /// dropping its future. That happens [`grace`](Self::grace) before the lease expires. A future
    /// cannot be stopped during a poll, and tasks and threads that it has started keep running: they
    /// must check the lease themselves.
    ///
    /// The result is returned only if the lock was held until the end of the work.
    ///
    /// Cancel safe: dropping the future drops the work and releases the lock in the background.
    ///
    /// # Errors
    /// [`WithLockError::Acquire`] if the work did not start, [`WithLockError::Lost`] if it was
    /// stopped or the lease ended before it was finished.
    pub async fn run<F, W>(&self, work: F) -> Result<W::Output, WithLockError>
    where
        F: FnOnce(Lease) -> W,
        W: Future,
    {
        self.run_with(None, work).await
    }

    /// Like [`run`](Self::run), but waits for the lock at most for `timeout`, like
    /// [`acquire_within`](Self::acquire_within). The work may take longer;
    /// [`max_hold`](Self::max_hold) limits that.
    ///
    /// Cancel safe: dropping the future drops the work and releases the lock in the background.
    ///
    /// # Errors
    /// [`WithLockError::Acquire`] with [`AcquireError::TimedOut`] when the time limit is reached, and the
    /// errors of [`run`](Self::run).
    pub async fn run_within<F, W>(
        &self,
        timeout: Duration,
        work: F,
    ) -> Result<W::Output, WithLockError>
    where
        F: FnOnce(Lease) -> W,
        W: Future,
    {
        self.run_with(Some(timeout), work).await
    }

    async fn run_with<F, W>(
        &self,
        timeout: Option<Duration>,
        work: F,
    ) -> Result<W::Output, WithLockError>
    where
        F: FnOnce(Lease) -> W,
        W: Future,
    {
        let guard = self.acquire_with(self.retry, timeout, None).await?;
        let lease = guard.lease();
        let grace = self.options.grace.unwrap_or((self.options.ttl / 20).min(GRACE_MAX));
        let span = tracing::debug_span!("holding", key = lease.key(), lease = lease.request.0);
        let work = work(lease.clone()).instrument(span);
        let output = lease.run_while_held(work, grace).await;
        let held = lease.is_held();
        #[cfg(feature = "testing")]
        if output.is_some() {
            lease.snapshot.note_release(crate::testing::Release::WorkEnded);
        } else if held && let Some(observer) = &lease.shared.observer {
            observer.dropped_work(&self.key);
            lease.snapshot.note_release(crate::testing::Release::WorkDropped);
        }
        // If the lease is still held, the work was stopped because it was about to expire.
        let loss = if held { Loss::Expired } else { lease.loss() };
        let last = lease.last_failure();
        // The client keeps retrying releases that are not acknowledged.
        let _ = guard.release().await;
        match output {
            Some(output) if held => Ok(output),
            Some(_) | None => {
                Err(WithLockError::Lost { key: self.key.display_name().to_string(), loss, last })
            }
        }
    }
}

//! A read-only view of a lock, and the acquisition of a lock as its caller sees it.

use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::client::Shared;
use crate::clock::{duration_of, span_of};
use crate::error::{AcquireError, ExtendError, Holder, Loss};
use crate::key::Key;
use crate::lookup::Lookup;
use crate::metrics;
use crate::protocol::{Instant as _, Micros};
use crate::status::KeyAtNode;
use crate::task::Message;
use crate::task::lease_table::{Failure, LeaseStatus, Snapshot};
use crate::task::publisher::Subscriber;
use crate::task::wait_queue::RequestId;
use crate::votes::{Vote, Votes};

/// A cloneable, read-only view of a lock, for the work that the lock protects.
///
/// Cheap to clone and to pass to other tasks. It does not keep the lock held: only the
/// [`Guard`](crate::Guard) does.
#[derive(Clone)]
pub struct Lease {
    pub(crate) request: RequestId,
    pub(crate) key: Key,
    pub(crate) shared: Arc<Shared>,
    pub(crate) snapshot: Subscriber,
    /// The end of the lease when it was acquired.
    first_end: Micros,
}

impl std::fmt::Debug for Lease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lease")
            .field("key", &self.key.display_name())
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

impl Lease {
    pub(crate) fn new(
        request: RequestId,
        key: Key,
        shared: Arc<Shared>,
        snapshot: Subscriber,
    ) -> Lease {
        Lease { request, key, shared, snapshot, first_end: Micros::default() }
    }

    pub(crate) fn status(&self) -> LeaseStatus {
        self.snapshot.read(|snapshot| snapshot.status)
    }

    /// The key. The keys of a lock of several keys are separated by commas.
    pub fn key(&self) -> &str {
        self.key.display_name()
    }

    /// All keys of the lock.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &str> {
        self.key.names()
    }

    /// Returns whether the lock is held right now.
    ///
    /// Compares the end of the lease with the clock, so the answer is correct even if the client's
    /// task has not run since the lease expired.
    pub fn is_held(&self) -> bool {
        self.status().is_held(self.shared.clock.now())
    }

    /// Like [`is_held`](Self::is_held), as a `Result`: write `lease.ensure_held()?` before each
    /// write that the lock protects.
    ///
    /// # Errors
    /// The reason, if the lock is not held.
    pub fn ensure_held(&self) -> Result<(), Loss> {
        if self.is_held() { Ok(()) } else { Err(self.loss()) }
    }

    /// The fencing token: a number that is greater than that of every earlier holder of this lock, on
    /// any machine. Send it with each read and write, and let the storage reject it if it has seen a
    /// greater number. So the data is safe from clients that were paused and write after their lease has
    /// ended. While a failover leaves two live primaries, two holders can get the same number unless
    /// [all replicas](crate::Builder::replicas) are awaited; so reject an equal one from another holder,
    /// too.
    ///
    /// It is 0 if the lock was acquired without [`Lock::fenced`](crate::Lock::fenced), which a storage
    /// should always reject. The call then logs a warning; [`try_fencing_token`](Self::try_fencing_token)
    /// returns `None` instead. All others are between 2^50 and 2^53 until the year 2248, so they are exact
    /// in JSON and in Lua.
    ///
    /// If a node loses its data in a restart, the clocks of all nodes must never have differed by
    /// [`max_ttl`](crate::Builder::max_ttl) or more, not even before. In a failover, or without the
    /// [restart guard](crate::Builder::restart_guard), they must differ by less than that takes.
    ///
    /// ```no_run
    /// # async fn example(client: &leasehold::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// # async fn write(token: u64) {}
    /// let guard = client.lock("orders:42").fenced().acquire().await?;
    /// write(guard.fencing_token()).await;
    /// # Ok(())
    /// # }
    /// ```
    pub fn fencing_token(&self) -> u64 {
        self.try_fencing_token().unwrap_or_else(|| {
            tracing::warn!(
                key = self.key(),
                "the fencing token is 0, which protects nothing; acquire the lock with Lock::fenced"
            );
            0
        })
    }

    /// The [fencing token](Self::fencing_token), or `None` if the lock was acquired without
    /// [`Lock::fenced`](crate::Lock::fenced).
    pub fn try_fencing_token(&self) -> Option<u64> {
        Some(self.snapshot.read(|snapshot| snapshot.fencing_token)).filter(|token| *token != 0)
    }

    /// When the lease expires unless it is renewed. Every renewal moves it forward. After the lease
    /// has ended, this is a time in the past.
    pub fn valid_until(&self) -> Instant {
        let clock = &self.shared.clock;
        match self.end() {
            Some(end) => clock.instant(end),
            None => clock.instant(clock.now().min(self.first_end)),
        }
    }

    /// How long the lease is still valid unless it is renewed. Zero after it has ended.
    pub fn remaining(&self) -> Duration {
        self.end().map_or(Duration::ZERO, |end| self.shared.clock.remaining(end))
    }

    /// What each node answered in the last renewal, if it failed.
    pub fn last_failure(&self) -> Option<Votes> {
        self.snapshot.read(|snapshot| snapshot.votes.as_deref().cloned())
    }

    /// Waits until the lease ends, and returns why. Use it in `tokio::select!` to cancel the work,
    /// in any number of tasks.
    ///
    /// Returns as soon as the client knows that the lock is lost, and at
    /// [`valid_until`](Self::valid_until) at the latest. That is as precise as tokio's timer, which
    /// is a millisecond, and stands still while the machine is suspended;
    /// [`is_held`](Self::is_held) is exact.
    ///
    /// Cancel safe: dropping the future has no effect.
    pub async fn lost(&self) -> Loss {
        loop {
            let ended = self.snapshot.ended();
            let status = self.status();
            let LeaseStatus::Held { valid_until, .. } = status else {
                return self.loss();
            };
            tokio::select! {
                // If the task has ended, the lease remains valid until it expires.
                () = ended => {}
                () = tokio::time::sleep_until(self.shared.clock.instant(valid_until).into()) => {
                    // The lease may have been renewed in the meantime, and the timer may fire
                    // before it has expired on the client's clock.
                    let over = !status.is_held(self.shared.clock.now());
                    if over && self.status() == status {
                        return self.loss();
                    }
                }
            }
        }
    }

    /// Renews the lease now and returns its new end. If a renewal is already running, another one
    /// follows it, so that the new end counts from this call or later.
    ///
    /// A failed renewal does not end the lease: it remains held until it expires, and the client
    /// keeps renewing it in the background.
    ///
    /// Cancel safe: if the future is dropped, the renewal continues in the background.
    ///
    /// # Errors
    /// [`ExtendError::Failed`], with the nodes' answers, if the lease is still held;
    /// [`ExtendError::Lost`] if it has ended; [`ExtendError::Closed`] if the client or its runtime
    /// has ended.
    pub async fn extend(&self) -> Result<Instant, ExtendError> {
        match self.renew_once().await {
            Err(ExtendError::Failed { last, .. })
                if self.shared.has_new_permissions(&last, Some(self.remaining())).await =>
            {
                self.renew_once().await
            }
            result => result,
        }
    }

    async fn renew_once(&self) -> Result<Instant, ExtendError> {
        let (reply, result) = oneshot::channel();
        let key = self.key.clone();
        self.shared.send(Message::Extend { request: self.request, key, reply });
        match result.await {
            Ok(Ok(())) if self.is_held() => Ok(self.valid_until()),
            Ok(Err(Some(votes))) if self.is_held() => {
                Err(ExtendError::Failed { key: self.key().to_string(), last: (*votes).clone() })
            }
            Ok(Ok(()) | Err(Some(_))) => Err(self.extend_lost()),
            Ok(Err(None)) | Err(_) => match self.status() {
                LeaseStatus::Lost(Loss::Closed) => Err(ExtendError::Closed),
                LeaseStatus::Lost(_)
                | LeaseStatus::Released
                | LeaseStatus::Releasing
                | LeaseStatus::HandedOver(_) => Err(self.extend_lost()),
                LeaseStatus::Acquiring | LeaseStatus::Held { .. } | LeaseStatus::NotAcquired(_) => {
                    Err(ExtendError::Closed)
                }
            },
        }
    }

    fn extend_lost(&self) -> ExtendError {
        let key = self.key().to_string();
        ExtendError::Lost { key, loss: self.loss(), last: self.last_failure() }
    }

    fn end(&self) -> Option<Micros> {
        self.status().valid_until()
    }

    /// Why the lease has ended. Only call it if the lease is not held.
    pub(crate) fn loss(&self) -> Loss {
        match self.status() {
            LeaseStatus::Held { at_max_hold: true, .. } => Loss::HeldTooLong,
            LeaseStatus::Held { at_max_hold: false, .. } => Loss::Expired,
            LeaseStatus::Lost(loss) => loss,
            LeaseStatus::Releasing | LeaseStatus::Released | LeaseStatus::HandedOver(_) => {
                Loss::Released
            }
            LeaseStatus::Acquiring | LeaseStatus::NotAcquired(_) => Loss::Closed,
        }
    }

    /// Waits until the lock is acquired, or cannot be.
    pub(crate) async fn acquired(&mut self) -> Result<(), AcquireError> {
        self.snapshot.wait_for(|snapshot| snapshot.status != LeaseStatus::Acquiring).await;
        if let Some(end) = self.end() {
            self.first_end = end;
        }
        let snapshot = self.snapshot.read(Snapshot::clone);
        let failure = match snapshot.status {
            LeaseStatus::NotAcquired(failure) => failure,
            held @ LeaseStatus::Held { .. } if held.is_held(self.shared.clock.now()) => {
                return Ok(());
            }
            // Expired before the caller ran.
            LeaseStatus::Held { .. } => return Err(self.lost_at_once(Loss::Expired)),
            LeaseStatus::Lost(loss) if loss != Loss::Closed => return Err(self.lost_at_once(loss)),
            LeaseStatus::Acquiring
            | LeaseStatus::Lost(_)
            | LeaseStatus::Releasing
            | LeaseStatus::Released
            | LeaseStatus::HandedOver(_) => {
                return Err(AcquireError::Closed);
            }
        };
        let key = self.key().to_string();
        let last = snapshot.votes.as_deref().cloned();
        Err(match (failure, last) {
            (Failure::Exhausted, Some(last)) => {
                let attempts = snapshot.attempts;
                if last.is_taken() {
                    let holder = Box::pin(self.holder(&last)).await;
                    AcquireError::Taken { key, holder, attempts, last }
                } else {
                    AcquireError::Unavailable { key, attempts, last }
                }
            }
            (Failure::Exhausted, None) => AcquireError::Closed,
            (Failure::Occupied { ahead }, _) => AcquireError::Occupied { key, ahead },
            (Failure::NoRandomness(error), _) => AcquireError::NoRandomness(error),
        })
    }

    /// Asks one of the nodes that have denied the lock who holds it. Of several keys, the first one
    /// that is taken counts.
    async fn holder(&self, last: &Votes) -> Option<Box<Holder>> {
        let node = last.iter().position(|(_, vote)| *vote == Vote::Taken)?;
        let lookups: Vec<_> =
            self.keys().map(|key| Lookup::start(&self.shared, node, key)).collect();
        for lookup in lookups {
            if let KeyAtNode::Taken(holder) = lookup.answer().await {
                return Some(Box::new(holder));
            }
        }
        None
    }

    /// Whether the task has given up the request, so that there is nothing to release.
    pub(crate) fn was_not_acquired(&self) -> bool {
        matches!(self.status(), LeaseStatus::NotAcquired(_))
    }

    fn lost_at_once(&self, loss: Loss) -> AcquireError {
        AcquireError::Lost { key: self.key().to_string(), loss }
    }

    /// Like [`acquired`](Self::acquired), with a time limit.
    pub(crate) async fn acquired_within(&mut self, limit: Duration) -> Result<(), AcquireError> {
        let view = self.clone();
        let mut holder = None;
        // Who holds the lock is found out before the limit, so that the error is on time.
        let look_up = async {
            let node_timeout = duration_of(view.shared.config.settings().node_timeout);
            tokio::time::sleep(limit - node_timeout.min(limit / 2)).await;
            if let Some(last) = view.last_failure() {
                holder = view.holder(&last).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            result = self.acquired() => return result,
            () = tokio::time::sleep(limit) => {}
            () = look_up => {}
        }
        if !self.was_not_acquired() {
            metrics::not_acquired();
        }
        let Snapshot { attempts, votes, .. } = self.snapshot.read(Snapshot::clone);
        let mut last = votes.as_deref().cloned();
        if let Some(last) = &mut last {
            last.holder = holder;
        }
        Err(AcquireError::TimedOut { key: self.key().to_string(), waited: limit, attempts, last })
    }

    /// Makes the release leave the keys until `time` from now; with `None`, it deletes them.
    pub(crate) fn set_min_hold(&self, time: Option<Duration>) {
        let until = time.map(|time| self.shared.clock.now().plus(span_of(time)));
        self.shared.send(Message::KeepUntil {
            key: self.key.clone(),
            request: self.request,
            until,
        });
    }

    /// Runs `work` until the lease is lost or has only `grace` left. Returns `None` if that happens
    /// before the work is finished.
    pub(crate) async fn run_while_held<F: Future>(
        &self,
        work: F,
        grace: Duration,
    ) -> Option<F::Output> {
        tokio::pin!(work);
        loop {
            let ended = self.snapshot.ended();
            let end = self.end().filter(|_| self.remaining() > grace)?;
            let stop = self.shared.clock.instant(end.plus(-span_of(grace)));
            tokio::select! {
                biased;
                // If the task has ended, the lease remains valid until it expires.
                () = ended => {}
                // The lease may have been renewed in the meantime.
                () = tokio::time::sleep_until(stop.into()) => {}
                // Checks the clock before each poll, because the timer may be late.
                output = std::future::poll_fn(|cx| {
                    if self.remaining() <= grace {
                        return Poll::Ready(None);
                    }
                    work.as_mut().poll(cx).map(Some)
                }) => return output,
            }
        }
    }
}

//! The guard that keeps a lock held.

use std::ops::Deref;

use crate::error::{HandoverError, Loss, ReleaseError, Released};
use crate::lease::Lease;
use crate::task::Message;
use crate::task::lease_table::{LeaseStatus, Snapshot};
use crate::ticket::Ticket;

/// Keeps a lock held. Dereferences to its [`Lease`], which tells whether and until when it is held.
///
/// The client renews the lease in the background while the guard exists. Dropping the guard
/// releases the lock in the background; [`release`](Self::release) also waits for the result. Both
/// need the client's runtime to keep running until then: see
/// [`Client::shutdown`](crate::Client::shutdown).
///
/// The guard cannot stop a process that is paused while it holds the lock and continues after the
/// lease has expired. Check [`is_held`](Lease::is_held) before each write. If a late write would do
/// damage, the storage itself must reject it: see [`fencing_token`](Lease::fencing_token).
#[must_use = "dropping the guard releases the lock"]
pub struct Guard {
    lease: Lease,
    /// Whether the task must be told to release the lock or cancel the request.
    armed: bool,
}

impl std::fmt::Debug for Guard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Guard")
            .field("key", &self.lease.key())
            .field("status", &self.lease.status())
            .finish_non_exhaustive()
    }
}

impl Deref for Guard {
    type Target = Lease;

    fn deref(&self) -> &Lease {
        &self.lease
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Guard {
    /// Can be created before the lock is acquired: dropping it then cancels the request.
    pub(crate) fn new(lease: Lease) -> Guard {
        Guard { lease, armed: true }
    }

    /// Call if the lock was not acquired, so that there is nothing to release.
    pub(crate) fn disarm(&mut self) {
        self.armed = false;
    }

    pub(crate) fn lease_mut(&mut self) -> &mut Lease {
        &mut self.lease
    }

    /// The [`Lease`], which can be cloned and passed to other tasks.
    pub fn lease(&self) -> &Lease {
        &self.lease
    }

    /// Lets the release free the lock at once in spite of [`Lock::min_hold`](crate::Lock::min_hold), for
    /// example so that another host can repeat a job that has failed. Has no effect after a loss.
    pub fn cancel_min_hold(&self) {
        self.lease.set_min_hold(None);
    }

    /// Releases the lock and waits until a majority of the nodes has acknowledged it, at most for
    /// [`Builder::release_within`](crate::Builder::release_within). From then on, another client can
    /// acquire the lock. The release at the other nodes ends in the background; those that do not
    /// acknowledge it in time are reported as [`Event::Unsettled`](crate::Event::Unsettled).
    ///
    /// The guard counts as released from the first poll on. Others still have to wait for the end of a
    /// [minimum hold](crate::Lock::min_hold).
    ///
    /// Cancel safe: if the future is dropped, the release continues in the background.
    ///
    /// # Errors
    /// [`ReleaseError::Lost`] if the lease had already ended, [`ReleaseError::Closed`] if the
    /// client or its runtime has ended.
    pub async fn release(mut self) -> Result<Released, ReleaseError> {
        #[cfg(feature = "testing")]
        self.lease.snapshot.note_release(crate::testing::Release::Called);
        self.stop();
        let lease = &mut self.lease;
        // If the client shuts down, it releases the lock too, and publishes the result later.
        let finished = |snapshot: &Snapshot| {
            let closed = snapshot.status == LeaseStatus::Lost(Loss::Closed);
            snapshot.status.is_final() && (!closed || snapshot.unsettled.is_some())
        };
        lease.snapshot.wait_for(finished).await;
        let (status, unsettled) =
            lease.snapshot.read(|snapshot| (snapshot.status, snapshot.unsettled));
        match (status, unsettled) {
            (LeaseStatus::Lost(loss), _) if loss != Loss::Closed => {
                Err(ReleaseError::Lost { loss, last: lease.last_failure() })
            }
            (_, Some(unsettled)) => Ok(Released::new(&lease.shared.node_names, unsettled)),
            (_, None) => Err(ReleaseError::Closed),
        }
    }

    /// Ends the lease without releasing the lock, and returns a ticket with which another process can
    /// [adopt](crate::Lock::adopt) it. Nobody else can acquire the lock until its keys expire, one TTL
    /// after the last renewal. Finish the work under the lock first. A
    /// [minimum hold](crate::Lock::min_hold) is not passed on.
    ///
    /// It only waits if a node has not answered the `SET` of this lease: at most for
    /// [`Builder::release_within`](crate::Builder::release_within), and not beyond the end of the lease.
    /// After that, it [releases](Self::release) the lock, which may take as long again.
    ///
    /// Not cancel safe: if the future is dropped, the lock is released, or its keys expire if it was
    /// already handed over.
    ///
    /// ```no_run
    /// # async fn example(old: &leasehold::Client, new: &leasehold::Client)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let guard = old.acquire("leader").await?;
    /// let text = guard.hand_over().await?.to_string();
    /// // In the other process:
    /// let guard = new.adopt(&text.parse()?).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`HandoverError::Released`] if the wait was too long, [`HandoverError::Lost`] if the lease had
    /// already ended, [`HandoverError::Closed`] if the client or its runtime has ended.
    pub async fn hand_over(mut self) -> Result<Ticket, HandoverError> {
        let lease = &mut self.lease;
        let end = lease.status().valid_until().unwrap_or_default();
        lease.shared.send(Message::HandOver { key: lease.key.clone(), request: lease.request });
        lease.snapshot.wait_for(|snapshot| snapshot.status.is_final()).await;
        let key = lease.key().to_string();
        match lease.status() {
            LeaseStatus::HandedOver(token) => {
                let value = token.value(lease.shared.label.as_ref());
                let mut ticket =
                    Ticket::new(lease.key.clone(), &value, lease.shared.clock.remaining(end));
                ticket.is_fenced = lease.try_fencing_token().is_some();
                Ok(ticket)
            }
            LeaseStatus::Released => Err(HandoverError::Released { key }),
            LeaseStatus::Lost(loss) if loss != Loss::Closed => {
                Err(HandoverError::Lost { key, loss, last: lease.last_failure() })
            }
            LeaseStatus::Lost(_)
            | LeaseStatus::Acquiring
            | LeaseStatus::Held { .. }
            | LeaseStatus::Releasing
            | LeaseStatus::NotAcquired(_) => Err(HandoverError::Closed),
        }
    }

    fn stop(&mut self) {
        if !std::mem::take(&mut self.armed) {
            return;
        }
        let key = self.lease.key.clone();
        self.lease.shared.send(Message::Stop { key, request: self.lease.request });
    }
}

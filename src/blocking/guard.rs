//! The guard for blocking code.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use super::runtime::Runtime;
use crate::{ExtendError, HandoverError, Lease, Loss, ReleaseError, Released, Ticket};

/// [`crate::Guard`] for blocking code: keeps a lock held. Dropping it releases the lock in the
/// background.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock"]
pub struct Guard {
    // The first field is dropped first: it needs the runtime.
    inner: crate::Guard,
    runtime: Arc<Runtime>,
}

impl Deref for Guard {
    type Target = Lease;

    fn deref(&self) -> &Lease {
        &self.inner
    }
}

impl Guard {
    pub(super) fn new(inner: crate::Guard, runtime: Arc<Runtime>) -> Guard {
        Guard { inner, runtime }
    }

    /// Waits until the lease ends, and returns why. See [`Lease::lost`].
    pub fn lost(&self) -> Loss {
        self.runtime.wait(self.inner.lost())
    }

    /// Renews the lease now and returns its new end. See [`Lease::extend`].
    ///
    /// # Errors
    /// See [`Lease::extend`].
    pub fn extend(&self) -> Result<Instant, ExtendError> {
        self.runtime.wait(self.inner.extend())
    }

    /// Lets the release free the lock at once. See [`crate::Guard::cancel_min_hold`].
    pub fn cancel_min_hold(&self) {
        self.inner.cancel_min_hold();
    }

    /// Ends the lease, and returns a ticket for the next holder. See [`crate::Guard::hand_over`].
    ///
    /// # Errors
    /// See [`crate::Guard::hand_over`].
    pub fn hand_over(self) -> Result<Ticket, HandoverError> {
        let Guard { inner, runtime } = self;
        runtime.wait(inner.hand_over())
    }

    /// Releases the lock and waits for the nodes to acknowledge it. See [`crate::Guard::release`].
    ///
    /// # Errors
    /// See [`crate::Guard::release`].
    pub fn release(self) -> Result<Released, ReleaseError> {
        let Guard { inner, runtime } = self;
        runtime.wait(inner.release())
    }
}

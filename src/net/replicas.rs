//! The time limit of `WAIT`, and what to report if too few replicas answer within it.

use std::time::Duration;

use crate::protocol::replicas::Confirmations;
use crate::protocol::{Answer, Command, Micros};
use crate::task::lease_table::LeaseId;

/// The replicas that must confirm each `SET` and extend on one connection.
pub(crate) struct Replicas {
    pub(crate) confirmations: Confirmations<LeaseId>,
    /// How long a server waits for them.
    timeout: Duration,
    /// When too few replicas last confirmed a command, and how many did.
    shortage: Option<(Micros, u64)>,
}

/// A server with `hz 10` notices up to 100 ms late that a `WAIT` has timed out.
const WAIT_DELAY: Duration = Duration::from_millis(100);

impl Replicas {
    pub(crate) fn new(needed: u8, timeout: Duration) -> Replicas {
        Replicas { confirmations: Confirmations::new(needed), timeout, shortage: None }
    }

    pub(crate) fn needed(&self) -> u8 {
        self.confirmations.needed()
    }

    /// If a `WAIT` must be sent now, returns its arguments.
    pub(crate) fn wait(&mut self) -> Option<(u8, Duration)> {
        self.confirmations.start_wait().then(|| (self.needed(), self.timeout))
    }

    /// How much longer than usual the server may be silent.
    pub(crate) fn silence(&self) -> Duration {
        if self.confirmations.is_waiting() { self.timeout + WAIT_DELAY } else { Duration::ZERO }
    }

    /// See [`Confirmations::answered`].
    pub(crate) fn answered(
        &mut self,
        confirmed: u64,
        now: Micros,
    ) -> Vec<(LeaseId, Command, Answer)> {
        if confirmed < u64::from(self.needed()) {
            self.shortage = Some((now, confirmed));
        }
        self.confirmations.answered(confirmed)
    }

    /// How many replicas confirmed a command, and how many must, if there were too few at `start` or
    /// later.
    pub(crate) fn shortage_since(&self, start: Micros) -> Option<(u64, u8)> {
        let (_, confirmed) = self.shortage.filter(|(at, _)| *at >= start)?;
        Some((confirmed, self.needed()))
    }

    /// See [`Confirmations::disconnected`].
    pub(crate) fn disconnected(&mut self) -> bool {
        self.shortage = None;
        self.confirmations.disconnected()
    }
}

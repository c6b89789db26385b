//! How a request waits for the tenure of its servers. That takes none of its attempts, so a request that may try only
//! once waits too.

use super::history::Cause;
use crate::instant::{Instant, Micros, Span};

/// A request that would have to wait for longer fails instead.
pub const MAX_WAIT: Span = 60_000_000;

/// The first delay is short, because a marker may show at any moment that the wait is over.
const FIRST_DELAY: Span = 10_000;
/// A waiting request looks at the server at least this often, to notice further evictions.
const MAX_DELAY: Span = 1_000_000;

/// The wait of one request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wait {
    /// The delay before the latest attempt.
    delay: Span,
    /// When the wait was to end at that time.
    end: Option<Micros>,
}

impl Wait {
    /// An attempt was denied at `now`, because no majority counts for another `wait`. Returns the delay before the next
    /// one, or `None` if the request has failed.
    pub fn denied(&mut self, now: Micros, wait: Span, cause: Cause) -> Option<Span> {
        let end = now.plus(wait);
        // A cache that is always full would keep the request waiting for ever.
        let evicts_again = cause == Cause::Eviction
            && self.end.is_some_and(|before| now <= before.plus(MAX_DELAY) && end > before);
        if evicts_again || wait > MAX_WAIT {
            return None;
        }
        self.end = Some(end);
        self.delay = (self.delay * 2).clamp(FIRST_DELAY, MAX_DELAY);
        Some(self.delay.min(wait))
    }
}

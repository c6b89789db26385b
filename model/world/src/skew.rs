//! How wrong a user says that the clocks can be.

use leasehold_protocol::{Drift, Span};

use crate::lifecycle::Operation;
use crate::scope::Settings;

const MILLION: i128 = 1_000_000;

/// Clocks show whole microseconds, so two that drift can seem this much further apart.
const ROUNDING: Span = 4;

/// The errors of the clocks, with times in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Skew {
    /// How much too fast or too slow a clock can run, in parts per million.
    pub drift_ppm: u32,
    /// The clock of one server jumps ahead by so much, once. 0 if none does.
    pub jump: Span,
}

impl Skew {
    /// How long before the end of its TTL a key can expire, on the clock of its client. That is the
    /// case of a slow client, and a fast server whose clock also jumps.
    pub fn needed_margin(self, ttl: Span) -> Span {
        let (drift, at_server) = (i128::from(self.drift_ppm), i128::from((ttl - self.jump).max(0)));
        let at_client = (at_server * (MILLION - drift) / (MILLION + drift)) as Span;
        (ttl - at_client + if drift > 0 { ROUNDING } else { 0 }).min(ttl)
    }

    /// Whether a key can expire while its client still relies on it.
    pub fn exceeds_margin_of(self, settings: &Settings) -> bool {
        self.needed_margin(settings.ttl) > settings.margin()
    }
}

impl Settings {
    /// How long a lease is valid without a renewal: the TTL less the drift allowance.
    pub fn validity(&self) -> Span {
        self.ttl - Drift { factor_ppm: self.drift_ppm, floor: self.drift_floor }.allowance(self.ttl)
    }

    /// How long before the end of its TTL a client stops relying on a key. That is the drift
    /// allowance, unless `max_hold` ends the lease earlier, or the library suspends the work.
    pub fn margin(&self) -> Span {
        // `max_hold` counts from the grant, and the TTL from the request.
        let held_for = self.max_hold.map(|longest| self.node_timeout + longest);
        // After a pause, a client accepts a reply although its timer is due, or takes one more step.
        let ends = [held_for, self.work_is_suspended_after()];
        let ends = ends.into_iter().flatten().filter(|_| self.faults.pauses == 0);
        self.ttl - ends.fold(self.validity(), Span::min)
    }

    /// The longest time from a request until the work rests for the next renewal, if anything limits that.
    fn work_is_suspended_after(&self) -> Option<Span> {
        let tasks = self.tasks.as_ref().filter(|tasks| tasks.calls.suspends_work)?;
        let renews = self.roles.iter().all(|role| role.renewals > 0);
        // A renewer can stall before any step, and its next turn is then late by any time.
        let has_later_step = tasks.renewer.last() != Some(&Operation::Extend);
        if !renews || has_later_step || tasks.calls.acquire_never_times_out {
            return None;
        }
        let latest_reply = self.node_timeout.max(self.renewal_timeout?);
        // A ticker runs during the call, but the work still runs once after a late reply.
        Some(if tasks.renewer_pauses() {
            latest_reply + self.renew_every
        } else {
            latest_reply.max(self.renew_every)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_the_drift_is_that_of_the_protocol() {
        let (drift, ttl) = (Drift { factor_ppm: 10_000, floor: 2_000 }, 8_000_000);
        let limit = (drift.tolerated_ppb(ttl) / 1_000) as u32;
        let needed = |drift_ppm| Skew { drift_ppm, jump: 0 }.needed_margin(ttl);
        assert!((needed(limit - 1)..needed(limit + 1)).contains(&drift.allowance(ttl)));
    }

    #[test]
    fn a_jump_needs_its_own_size_up_to_the_ttl() {
        let needed = |jump| Skew { drift_ppm: 0, jump }.needed_margin(8_000);
        assert_eq!([0, 3_000, 9_000].map(needed), [0, 3_000, 8_000]);
    }
}

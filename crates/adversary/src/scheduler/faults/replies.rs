//! The faults that meet the reply to a request on a lock.

use super::requests::{Pending, Phase};
use super::{CopyFaults, Faults, PAST_EXPIRY};
use crate::log::{MS, Micros, NEVER};
use crate::plan::SLOW_PERCENT;
use crate::scheduler::{Control, Decision, Message, RunState};
use crate::{Fault, Role};

/// How long a release stays unanswered after the renewal that it has overtaken. The program lives on,
/// and only its renewer has anything new to print.
const LISTEN: Micros = 300 * MS;
/// After so many denials, replies are slowed, so that a program that spins leaves the cores to others.
const DENIALS: usize = 500;
/// By this much.
const THROTTLE: Micros = 5 * MS;
/// A client that gives up may say so this long before it closes its connection.
const BEFORE_HANGING_UP: Micros = 20 * MS;

impl Faults {
    pub(super) fn at_reply(
        &mut self,
        pending: &mut Pending,
        message: &Message<'_>,
        run: &mut RunState,
    ) -> Decision {
        let now = run.now();
        let is_running = run.copies[message.copy].exit.is_none();
        if pending.phase == Phase::Sent {
            pending.phase = self.after_running(pending, message, run);
        }
        if pending.phase == Phase::Overtaking {
            let mut others = self.copies[message.copy].pending.values();
            if !others.any(|other| {
                other.is_overtaken && other.is_held_renewal() && other.place == pending.place
            }) {
                let time = if self.play.profile.listens_briefly { LISTEN / 2 } else { LISTEN };
                pending.phase = Phase::Listening(now + time);
            }
        }
        let is_held = match (pending.phase, message.has_hung_up) {
            (Phase::Overtaking, _) if is_running => true,
            (Phase::Overtaking | Phase::Listening(_), true) => {
                // What a client prints when it gives up on its release is not about the renewal.
                run.amend(message.entries, |release| {
                    release.replied = Some(now - BEFORE_HANGING_UP)
                });
                false
            }
            (Phase::ReplyDue(at) | Phase::Listening(at), _) => is_running && now < at,
            _ => false,
        };
        if is_held {
            Decision::Hold(run.soon())
        } else if pending.loses_reply() {
            Decision::Reset
        } else {
            Decision::Deliver
        }
    }

    /// What the reply to a request waits for.
    fn after_running(
        &mut self,
        pending: &Pending,
        message: &Message<'_>,
        run: &mut RunState,
    ) -> Phase {
        let request = &message.requests[pending.position];
        self.has_other_tried |=
            message.copy > 0 && request.part == Some((self.play.lock, Role::Acquire));
        let (ttl, now) = (self.play.target().ttl.unwrap_or(0), run.now());
        let delay = match (pending.fault(), request.part) {
            (Some(Fault::Kill), _) => {
                run.control(message.copy, Control::Kill);
                NEVER
            }
            (Some(Fault::ReplyLoss), _) => 0,
            (Some(Fault::ReplyDelay), _) => ttl + PAST_EXPIRY,
            (Some(Fault::SlowReply), _) => {
                // The reply to a renewal is in time while the lease from before lasts.
                let left =
                    pending.lease_end.map(|end| end - now).filter(|left| (0..=ttl).contains(left));
                left.unwrap_or(ttl) * SLOW_PERCENT / 100
            }
            (_, Some((lock, Role::Release))) => {
                let ledger = &run.copies[message.copy].ledger;
                if ledger.is_released(&self.play.profile.locks[lock], request)
                    && self.copies[message.copy].overtake(pending)
                {
                    return Phase::Overtaking;
                }
                0
            }
            _ if self.copies[message.copy].denials > DENIALS => THROTTLE,
            _ => 0,
        };
        Phase::ReplyDue(now + delay)
    }
}

impl CopyFaults {
    /// Lets the renewals run that a release has overtaken. Returns whether there are any.
    fn overtake(&mut self, release: &Pending) -> bool {
        let mut has_overtaken = false;
        for other in self.pending.values_mut() {
            if other.is_held_renewal() && other.place == release.place {
                other.is_overtaken = true;
                has_overtaken = true;
            }
        }
        self.has_raced |= has_overtaken;
        has_overtaken
    }
}

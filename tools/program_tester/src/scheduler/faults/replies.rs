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
/// How much each of those replies is delayed.
const THROTTLE: Micros = 5 * MS;
/// A client that gives up may say so this long before it closes its connection.
const BEFORE_HANGING_UP: Micros = 20 * MS;

impl Faults {
    /// Decides about the reply to a request on a lock: it is held for as long as its fault demands, and then delivered
    /// or lost. The reply to a release that has overtaken a held renewal waits until that renewal has run, and a little
    /// longer. The job is blocked meanwhile, so any new line must be the renewer's complaint.
    pub(super) fn at_reply(
        &mut self,
        pending: &mut Pending,
        message: &Message<'_>,
        run: &mut RunState,
    ) -> Decision {
        if pending.phase == Phase::Sent {
            pending.phase = self.after_running(pending, message, run);
        }
        if pending.phase == Phase::Overtaking
            && !self.copies[message.copy].awaits_overtaken_renewal(pending)
        {
            let time = if self.play.profile.listens_briefly { LISTEN / 2 } else { LISTEN };
            pending.phase = Phase::Listening(run.now() + time);
        }
        if message.has_hung_up
            && matches!(pending.fault(), Some(Fault::JustInTime | Fault::ReplyDelay))
        {
            let now = run.now();
            run.amend(message.entries, |request| request.hung_up = request.hung_up.or(Some(now)));
        }
        if keeps_holding(pending.phase, message, run) {
            Decision::Hold(run.soon())
        } else if pending.loses_reply() {
            Decision::Reset
        } else {
            Decision::Deliver
        }
    }

    /// Decides what the reply to a request that has just run must wait for. A fault sets its delay, or kills the
    /// program before the reply. The reply to a release waits for the held renewals that the release has overtaken. A
    /// program that has been denied very often is slowed down, so that it leaves the cores to other runs.
    fn after_running(
        &mut self,
        pending: &Pending,
        message: &Message<'_>,
        run: &mut RunState,
    ) -> Phase {
        let request = &message.requests[pending.position];
        self.has_other_tried |=
            message.copy > 0 && request.part == Some((self.play.lock, Role::Acquire));
        let ttl = self.play.target().ttl.unwrap_or(0);
        let now = run.now();
        let delay = match (pending.fault(), request.part) {
            (Some(Fault::Kill), _) => {
                run.control(message.copy, Control::Kill);
                NEVER
            }
            (Some(Fault::ReplyLoss), _) => 0,
            (Some(Fault::ReplyDelay), _) => ttl + PAST_EXPIRY,
            (Some(Fault::JustInTime), _) => self.latest_reply(pending, message, run) - now,
            (Some(Fault::SlowReply), _) => {
                // A slow reply must still be in time. For a renewal, that is before the unrenewed lease would end.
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

    /// When a reply is just in time: before the program's timeout, if that is known, and shortly before its lease ends.
    /// A grant must also leave the time for a first step, which would otherwise seem to have begun without the lease.
    fn latest_reply(&self, pending: &Pending, message: &Message<'_>, run: &RunState) -> Micros {
        let lock = self.play.target();
        let request = &message.requests[pending.position];
        // A client that asks its servers in turn counts its lease from its request to the first.
        let is_single_round = pending.step.is_some_and(|step| step.number.is_some());
        let round = self.copies[message.copy].cursor.latest.filter(|_| is_single_round);
        let fresh_lease = round.map_or(request.arrived, |(_, at)| at) + lock.ttl.unwrap_or(0);
        let end = if matches!(request.role(), Some(Role::Acquire | Role::Arm)) {
            // A job that begins late, but then goes on for long, would outlast its lease by more than that one step.
            let rest = lock.ttl.unwrap_or(0) * (100 - SLOW_PERCENT) / 100;
            let outlasts = lock.longest(|lease| lease.last_step)
                > rest + self.play.profile.work.time_to_notice();
            fresh_lease
                - lock.longest(|lease| lease.first_step).min(if outlasts {
                    rest - lock.stall_margin()
                } else {
                    NEVER
                })
        } else {
            let logged = message
                .entries
                .get(pending.position)
                .and_then(|it| run.log.entries.get(*it)?.event.request());
            logged
                .and_then(|it| it.before.as_ref())
                .map_or(fresh_lease, |key| key.expires.min(fresh_lease))
        };
        (end - lock.stall_margin()).min(request.arrived + self.play.longest_reply.unwrap_or(NEVER))
    }
}

/// Whether a reply in this phase stays held. Nothing is held for a command that has ended. If a client hangs up while
/// we wait for its complaint about a late renewal, it has given up on its release. What it prints about that is no such
/// complaint, so the log dates the end of its wait a little earlier.
fn keeps_holding(phase: Phase, message: &Message<'_>, run: &mut RunState) -> bool {
    let now = run.now();
    let is_running = run.copies[message.copy].exit.is_none();
    match (phase, message.has_hung_up) {
        (Phase::Overtaking, _) if is_running => true,
        (Phase::Overtaking | Phase::Listening(_), true) => {
            run.amend(message.entries, |release| release.replied = Some(now - BEFORE_HANGING_UP));
            false
        }
        (Phase::ReplyDue(at) | Phase::Listening(at), _) => is_running && run.is_before(at),
        _ => false,
    }
}

impl CopyFaults {
    /// Whether a renewal that this release has overtaken is still to run.
    fn awaits_overtaken_renewal(&self, release: &Pending) -> bool {
        self.pending.values().any(|other| {
            other.is_overtaken && other.is_held_renewal() && other.place == release.place
        })
    }

    /// Lets the held renewals of a key run, now that its release has run at their server. That is the race which
    /// [`Fault::Hold`] provokes. Returns whether there are any.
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

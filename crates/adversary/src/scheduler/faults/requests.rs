//! The faults that meet a request on a lock before it runs.

use super::Faults;
use super::deadline::{LATE, delay, longest_lateness};
use crate::guesses::thresholds::{ASSUMED_TTL, Percent};
use crate::log::{Event, Key, MS, Micros, Request, SECOND};
use crate::scheduler::{Decision, Message, Outage, Rival, RunState, Tampering};
use crate::{Fault, Role, Step};

/// [`Fault::Linger`] takes half a TTL, and at most this long.
const LONGEST_LINGER: Micros = 2 * SECOND;
/// If each renewal is held, it may use up this much of the time that the lease has to spare.
const HOLD_OF_EACH: Percent = Percent(45);
/// A program that has not released so long after its usual time waits for the held renewal.
const SHORTEST_HOLD: Micros = 250 * MS;
/// If the lease allows, it gets this long.
const LONGEST_HOLD: Micros = SECOND;
/// A late request runs this long after the next grant, so that the program has begun to rely on that.
const AFTER_GRANT: Micros = 30 * MS;

/// A request on a lock, until its reply is delivered.
pub(super) struct Pending {
    /// The step of the plan that it has met.
    step: Option<Step>,
    /// Which of its keys that concerns.
    pub(super) position: usize,
    /// The server, and that key.
    pub(super) place: (usize, Key),
    pub(super) phase: Phase,
    /// When the lease on that key was to end, before the request ran.
    pub(super) lease_end: Option<Micros>,
    /// For a held renewal: whether the release has run.
    pub(super) is_overtaken: bool,
    /// For a held renewal: whether the log says that its client has hung up.
    is_hang_up_logged: bool,
}

/// What a request waits for, in the order in which it can.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    New,
    /// The end of [`Fault::Delay`].
    Delayed,
    /// Whatever its own fault holds it for, since this time.
    Held(Micros),
    /// The server.
    Sent,
    /// This time, at which its reply goes on.
    ReplyDue(Micros),
    /// It is a release, and the renewals that it has overtaken are still to run.
    Overtaking,
    /// Those have run. Until this time, the program may complain about them.
    Listening(Micros),
}

impl Pending {
    pub(super) fn fault(&self) -> Option<Fault> {
        self.step.map(|step| step.fault)
    }

    pub(super) fn loses_reply(&self) -> bool {
        matches!(self.fault(), Some(Fault::ReplyLoss | Fault::Kill))
    }

    pub(super) fn is_held_renewal(&self) -> bool {
        self.fault() == Some(Fault::Hold) && matches!(self.phase, Phase::Held(_) | Phase::Sent)
    }
}

impl Faults {
    /// Begins the fault that is due at a request, if one is.
    pub(super) fn intercept(&mut self, message: &Message<'_>, run: &mut RunState) -> Pending {
        let &Message { copy: number, node, requests, .. } = message;
        let (play, copy) = (&self.play, &mut self.copies[number]);
        let due = requests.iter().enumerate().find_map(|(position, request)| {
            Some((position, copy.cursor.at_request(play, &run.copies[number].ledger, request)?))
        });
        let position = due.map_or(0, |(position, _)| position);
        let key = &requests[position].key;
        if let Some((_, (step, Step { fault, role, .. }))) = due {
            run.record(
                number,
                Event::Fault {
                    step,
                    lock: play.lock,
                    fault,
                    role,
                    node: Some(node),
                    key: key.clone(),
                },
            );
            copy.rival_waits |=
                fault == Fault::ReplyDelay || (fault, role) == (Fault::Refusal, Role::Renew);
            if fault == Fault::Delay {
                copy.delayed_until = run.now() + delay(play);
            } else if let Some(outage) = self.outage(fault, node) {
                run.set_outage(number, node, Some(outage));
            }
        }
        let is_delayed = run.now() < self.copies[number].delayed_until;
        Pending {
            step: due.map(|(_, (_, step))| step),
            position,
            place: (node, key.clone()),
            phase: if is_delayed { Phase::Delayed } else { Phase::New },
            lease_end: None,
            is_overtaken: false,
            is_hang_up_logged: false,
        }
    }

    pub(super) fn at_sending(
        &self,
        pending: &mut Pending,
        message: &Message<'_>,
        run: &mut RunState,
    ) -> Decision {
        // Once the command has ended, nothing is held for it.
        let is_running = run.copies[message.copy].exit.is_none();
        if pending.phase == Phase::Delayed {
            if is_running
                && !message.has_hung_up
                && run.now() < self.copies[message.copy].delayed_until
            {
                return Decision::Hold(run.soon());
            }
            run.record(message.copy, Event::GaveUp);
        }
        if pending.is_held_renewal() && message.has_hung_up && !pending.is_hang_up_logged {
            pending.is_hang_up_logged = true;
            run.record(message.copy, Event::GaveUp);
        }
        let state = &run.copies[message.copy];
        let lease = state.ledger.latest(&pending.place.1);
        let since = match (pending.phase, state.outages[message.node], pending.fault()) {
            (Phase::Held(since), ..) => since,
            (_, Some(Outage::Silent { .. } | Outage::Isolated), _) => return Decision::Ignore,
            (_, Some(_), _) | (.., Some(Fault::Reset)) => return Decision::Reset,
            (.., Some(Fault::Refusal)) => return Decision::Refuse,
            _ => {
                pending.lease_end = lease.map(|lease| lease.until);
                run.now()
            }
        };
        if is_running && self.holds(pending, since, message, run) {
            pending.phase = Phase::Held(since);
            return Decision::Hold(run.soon());
        }
        pending.phase = Phase::Sent;
        let has_expired = lease.is_some_and(|lease| lease.has_expired(run.now()));
        Decision::Tamper(self.tampering(pending, has_expired))
    }

    fn tampering(&self, pending: &Pending, has_lease_expired: bool) -> Tampering {
        let (fault, first) = (pending.fault(), &self.copies[0]);
        let is_awaited = self.is_alone()
            && first.rival_waits
            && first.cursor.target.as_ref() == Some(&pending.place.1);
        let has_rival =
            is_awaited && has_lease_expired || matches!(fault, Some(Fault::Steal | Fault::Busy));
        Tampering {
            position: pending.position,
            deletes_key: matches!(fault, Some(Fault::Amnesia | Fault::Steal)),
            forgets_scripts: fault == Some(Fault::Scripts),
            rival: has_rival.then(|| Rival {
                dump: self.play.target().rival.clone(),
                is_brief: fault == Some(Fault::Busy),
            }),
            fault,
            loses_reply: pending.loses_reply(),
        }
    }

    /// Whether its fault still holds a request, which has waited `since` this time.
    fn holds(
        &self,
        pending: &Pending,
        since: Micros,
        message: &Message<'_>,
        run: &RunState,
    ) -> bool {
        let (lock, copy) = (self.play.target(), &self.copies[message.copy]);
        match pending.fault() {
            Some(Fault::Hold) => {
                let is_release = |signature: &&str| {
                    lock.usages.get(*signature).is_some_and(|usage| usage.releases)
                };
                let has_release = pending.is_overtaken || message.behind.iter().any(is_release);
                !has_release && run.now() < self.end_of_hold(pending, since, copy.last_work)
            }
            Some(Fault::Late) => {
                self.awaits_next_try(&message.requests[pending.position], since, message, run)
            }
            Some(Fault::Linger) => {
                let longest = LONGEST_LINGER.min(lock.ttl.unwrap_or(ASSUMED_TTL) / 2);
                !self.has_other_tried && run.now() <= since + longest
            }
            // The rival of another worker's request would take this one's key with it when it leaves.
            Some(Fault::Steal) => copy.pending.values().any(|other| {
                (other.fault(), other.phase, other.place.0)
                    == (Some(Fault::Busy), Phase::Sent, message.node)
            }),
            Some(_) | None => false,
        }
    }

    /// When it is clear that the program waits for a held renewal, and sends no release.
    fn end_of_hold(&self, renewal: &Pending, since: Micros, last_work: Micros) -> Micros {
        let lock = self.play.target();
        if renewal.step.is_some_and(|step| step.number.is_none()) {
            let interval = lock.interval.unwrap_or(0);
            return since + interval.min(HOLD_OF_EACH.of(lock.ttl.unwrap_or(0) - interval));
        }
        let usual_release = if self.play.profile.shows_work_of(lock) {
            since.max(last_work) + lock.longest(|lease| lease.length - lease.last_step)
        } else {
            since + lock.longest(|lease| lease.quiet)
        };
        // A hold that outlasts the lease causes errors of its own.
        let end = renewal.lease_end.unwrap_or(0) - lock.stall_margin();
        end.clamp(usual_release + SHORTEST_HOLD, usual_release + LONGEST_HOLD)
    }

    fn awaits_next_try(
        &self,
        late: &Request,
        since: Micros,
        message: &Message<'_>,
        run: &RunState,
    ) -> bool {
        let (lock, now) = (self.play.target(), run.now());
        let has_token = lock.usages.get(&late.signature).is_some_and(|usage| usage.has_token);
        let latest = run.copies[message.copy].ledger.latest(&late.key);
        let next = latest.filter(|lease| lease.from > since && now > lease.from + AFTER_GRANT);
        // Other workers may get the lock before the next try.
        let has_succeeded = next.is_some_and(|lease| {
            lock.contenders < 2 || !has_token || late.token == Some(lease.token)
        });
        let longest = if message.has_hung_up { longest_lateness(&self.play) } else { LATE };
        // On the same connection, the next try cannot overtake it.
        !has_succeeded && message.behind.is_empty() && now < since + longest
    }
}

//! The faults that meet a request on a lock before it runs.

use super::Faults;
use super::deadline::{LATE, delay, longest_lateness};
use crate::guesses::thresholds::{ASSUMED_TTL, Percent};
use crate::log::{Event, Key, MS, Micros, Request, SECOND};
use crate::scheduler::{Decision, Message, Outage, Rival, RunState, Tampering};
use crate::{Fault, Step};

/// [`Fault::Linger`] holds a request for at most half a TTL, and at most this long.
const LONGEST_LINGER: Micros = 2 * SECOND;
/// If every renewal is held, each hold may use up this much of the time that the lease has to spare.
const HOLD_OF_EACH: Percent = Percent(45);
/// A program that has not released so long after its usual time waits for the held renewal.
const SHORTEST_HOLD: Micros = 250 * MS;
/// If the lease allows, the program gets this long to release before we conclude that.
const LONGEST_HOLD: Micros = SECOND;
/// A late request runs this long after the next grant, so that the program has begun to rely on that.
const AFTER_GRANT: Micros = 30 * MS;

/// A request on a lock, until its reply is delivered.
pub(super) struct Pending {
    /// The step of the plan that the request has met.
    pub(super) step: Option<Step>,
    /// The position of the disturbed key among those of the request.
    pub(super) position: usize,
    /// The server, and the disturbed key.
    pub(super) place: (usize, Key),
    pub(super) phase: Phase,
    /// When the lease on the key was to end, before the request ran.
    pub(super) lease_end: Option<Micros>,
    /// For a held renewal: whether the release has run.
    pub(super) is_overtaken: bool,
    /// For a held renewal: whether the log says that its client has hung up.
    is_hang_up_logged: bool,
}

/// What a request or its reply waits for. The phases come in this order, and most are skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    New,
    /// The end of [`Fault::Delay`].
    Delayed,
    /// The request's own fault has held it since this time.
    Held(Micros),
    /// The server's reply.
    Sent,
    /// The reply is delivered at this time.
    ReplyDue(Micros),
    /// The request is a release, and the renewals that it has overtaken are still to run.
    Overtaking,
    /// The overtaken renewals have run. Until this time, the program may complain about them.
    Listening(Micros),
}

impl Pending {
    pub(super) fn fault(&self) -> Option<Fault> {
        self.step.map(|step| step.fault)
    }

    /// Whether the request runs, but the program never learns its result: the reply is lost, or the program is killed.
    pub(super) fn loses_reply(&self) -> bool {
        matches!(self.fault(), Some(Fault::ReplyLoss | Fault::Kill))
    }

    /// Whether this is a renewal that [`Fault::Hold`] has delayed and that has not run yet, so that a release can still
    /// overtake it.
    pub(super) fn is_held_renewal(&self) -> bool {
        matches!(self.fault(), Some(Fault::Hold | Fault::LongHold))
            && matches!(self.phase, Phase::Held(_) | Phase::Sent)
    }
}

impl Faults {
    /// Begins to follow a request on a lock, and starts the fault that the plan has for it, if any. A script may name
    /// several keys; the fault meets the first at which it is due. While [`Fault::Delay`] lasts, every request on a
    /// lock waits, and not only the one that has met it.
    pub(super) fn intercept(&mut self, message: &Message<'_>, run: &mut RunState) -> Pending {
        let cursor = &mut self.copies[message.copy].cursor;
        let ledger = &run.copies[message.copy].ledger;
        let due = message.requests.iter().enumerate().find_map(|(position, request)| {
            Some((position, cursor.at_request(&self.play, ledger, request)?))
        });
        let position = due.map_or(0, |(position, _)| position);
        let key = &message.requests[position].key;
        if let Some((_, (index, step))) = due {
            self.start_fault(index, step, key, message, run);
        }
        let is_delayed = run.now() < self.copies[message.copy].delayed_until;
        Pending {
            step: due.map(|(_, (_, step))| step),
            position,
            place: (message.node, key.clone()),
            phase: if is_delayed { Phase::Delayed } else { Phase::New },
            lease_end: None,
            is_overtaken: false,
            is_hang_up_logged: false,
        }
    }

    /// Logs that the step of the plan with this index has met a request, and starts those of its effects that outlast
    /// the request: a delay or an outage. A very late reply or a refused renewal may cost the lease. A rival then waits
    /// to take the expired key, since another worker of the program could otherwise get it and hide the late work.
    fn start_fault(
        &mut self,
        index: usize,
        step @ Step { fault, role, .. }: Step,
        key: &Key,
        message: &Message<'_>,
        run: &mut RunState,
    ) {
        let &Message { copy, node, .. } = message;
        let lock = self.play.lock;
        run.record(
            copy,
            Event::Fault {
                step: index,
                lock,
                fault,
                role,
                node: Some(node),
                key: key.clone(),
                request: message.requests.first().and_then(|request| request.id),
            },
        );
        self.copies[copy].rival_waits |= step.lets_rival_in();
        if fault == Fault::Delay {
            self.copies[copy].delayed_until = run.now() + delay(&self.play);
        } else if let Some(outage) = self.outage(fault, node) {
            run.set_outage(copy, node, Some(outage));
        }
        if fault == Fault::ShortOutage {
            self.plan_end_of_outage(copy, step.at([node]), run);
        }
    }

    /// Decides about a request on a lock that is next on its connection. It is lost or refused if its server is cut off
    /// or its fault says so. Otherwise it waits for as long as its fault holds it, and then runs, after whatever the
    /// fault changes at the server. Once the command has ended, nothing is held for it.
    pub(super) fn at_sending(
        &self,
        pending: &mut Pending,
        message: &Message<'_>,
        run: &mut RunState,
    ) -> Decision {
        let is_running = run.copies[message.copy].exit.is_none();
        if pending.phase == Phase::Delayed {
            let is_awaited = is_running && !message.has_hung_up;
            if is_awaited && run.is_before(self.copies[message.copy].delayed_until) {
                return Decision::Hold(run.soon());
            }
            // However the delay has ended, what the program prints from here on may be work again.
            run.record(message.copy, Event::GaveUp);
        }
        if pending.is_held_renewal() && message.has_hung_up && !pending.is_hang_up_logged {
            pending.is_hang_up_logged = true;
            run.record(message.copy, Event::GaveUp);
        }
        let state = &run.copies[message.copy];
        let lease = state.ledger.latest(&pending.place.1);
        let held_since = if let Phase::Held(since) = pending.phase {
            since
        } else if let Some(failure) = failure(state.outages[message.node], pending.fault()) {
            return failure;
        } else {
            pending.lease_end = lease.map(|lease| lease.until);
            run.now()
        };
        if is_running && self.keeps_holding(pending, held_since, message, run) {
            pending.phase = Phase::Held(held_since);
            return Decision::Hold(run.soon());
        }
        pending.phase = Phase::Sent;
        let has_expired = lease.is_some_and(|lease| lease.has_expired(run.now()));
        Decision::Tamper(self.tampering(pending, has_expired))
    }

    /// What to change at the server just before a request runs: its key is deleted or given to an imitated rival, or
    /// the scripts are flushed. A rival that has waited for the disturbed lease to expire takes the key only now, which
    /// is when the program could first notice. With several copies none waits, because a real copy takes over.
    fn tampering(&self, pending: &Pending, has_lease_expired: bool) -> Tampering {
        let fault = pending.fault();
        let first = &self.copies[0];
        let is_disturbed_key = first.cursor.target.as_ref() == Some(&pending.place.1);
        let may_have_rival = self.is_alone() && !self.play.tests_recovery();
        let rival_waits = may_have_rival && first.rival_waits && is_disturbed_key;
        let has_rival =
            rival_waits && has_lease_expired || matches!(fault, Some(Fault::Steal | Fault::Busy));
        Tampering {
            position: pending.position,
            deletes_key: pending.step.is_some_and(|step| step.removes_key()),
            forgets_scripts: fault == Some(Fault::Scripts),
            rival: has_rival.then(|| Rival {
                dump: self.play.target().rival.clone(),
                is_brief: fault == Some(Fault::Busy),
            }),
            fault,
            loses_reply: pending.loses_reply(),
        }
    }

    /// Whether a request that has waited `since` this time must wait on. Each fault that holds a request does so to let
    /// something else happen first, and all but [`Fault::Steal`] give up after a while, since the program may be
    /// waiting for this very request.
    fn keeps_holding(
        &self,
        pending: &Pending,
        since: Micros,
        message: &Message<'_>,
        run: &RunState,
    ) -> bool {
        let lock = self.play.target();
        let copy = &self.copies[message.copy];
        match pending.fault() {
            // A renewal waits for the release. A release that is queued behind it on its connection cannot overtake it,
            // and so ends the wait too.
            Some(fault @ (Fault::Hold | Fault::LongHold)) => {
                let is_release = |signature: &&str| {
                    lock.usages.get(*signature).is_some_and(|usage| usage.releases)
                };
                let has_release = pending.is_overtaken || message.behind.iter().any(is_release);
                let has_time = if fault == Fault::Hold {
                    run.is_before(self.end_of_hold(pending, since, copy.last_work))
                } else {
                    !message.has_hung_up && run.is_before(since + self.play.profile.patience)
                };
                !has_release && has_time
            }
            Some(Fault::Late) => {
                self.awaits_next_try(&message.requests[pending.position], since, message, run)
            }
            Some(Fault::Overdue) => {
                let profile = &self.play.profile;
                !message.has_hung_up
                    && run.is_before(since + profile.delay.unwrap_or(profile.patience))
            }
            // The holder's request waits until another copy has asked for the lock.
            Some(Fault::Linger) => {
                let longest = LONGEST_LINGER.min(lock.ttl.unwrap_or(ASSUMED_TTL) / 2);
                !self.has_other_tried && !run.is_past(since + longest)
            }
            // A lasting rival waits until the brief rival of another worker's request has left, which deletes the key.
            Some(Fault::Steal) => copy.pending.values().any(|other| {
                let has_brief_rival =
                    other.fault() == Some(Fault::Busy) && other.phase == Phase::Sent;
                has_brief_rival && other.place.0 == message.node
            }),
            Some(_) | None => false,
        }
    }

    /// When a renewal that is held `since` this time runs although no release has overtaken it. A correct program waits
    /// for its renewer before it releases, so the hold ends a little after the usual time of the release. If the plan
    /// holds every renewal, each is held only for a part of the time that the lease has to spare, so that it survives.
    fn end_of_hold(&self, renewal: &Pending, since: Micros, last_work: Micros) -> Micros {
        let lock = self.play.target();
        let is_each_renewal_held = renewal.step.is_some_and(|step| step.number.is_none());
        if is_each_renewal_held {
            let interval = lock.interval.unwrap_or(0);
            return since + interval.min(HOLD_OF_EACH.of(lock.ttl.unwrap_or(0) - interval));
        }
        // The release usually comes a known time after the last step, or without steps after the last renewal.
        let usual_release = if self.play.profile.shows_work_of(lock) {
            since.max(last_work) + lock.longest(|lease| lease.length - lease.last_step)
        } else {
            since + lock.longest(|lease| lease.quiet)
        };
        // A hold that outlasts the lease causes errors of its own.
        let before_expiry = renewal.lease_end.unwrap_or(0) - lock.stall_margin();
        before_expiry.clamp(usual_release + SHORTEST_HOLD, usual_release + LONGEST_HOLD)
    }

    /// Whether a `late` request, such as the clean-up of a failed try, is still held. It is to run just after the
    /// program's next try has succeeded, to see whether it deletes the new key. The hold also ends if its time is up,
    /// or if requests are queued behind it, because on the same connection the next try cannot overtake it.
    fn awaits_next_try(
        &self,
        late: &Request,
        since: Micros,
        message: &Message<'_>,
        run: &RunState,
    ) -> bool {
        let lock = self.play.target();
        let latest = run.copies[message.copy].ledger.latest(&late.key);
        let next =
            latest.filter(|lease| lease.from > since && run.is_past(lease.from + AFTER_GRANT));
        // Other workers may get the lock first. A request with a token can only harm a lease with the same token.
        let has_token = lock.usages.get(&late.signature).is_some_and(|usage| usage.has_token);
        let needs_same_token = lock.contenders > 1 && has_token;
        let has_succeeded =
            next.is_some_and(|lease| !needs_same_token || late.token == Some(lease.token));
        let longest = if message.has_hung_up { longest_lateness(&self.play) } else { LATE };
        !has_succeeded && message.behind.is_empty() && run.is_before(since + longest)
    }
}

/// How a request on a lock fails without running, if its server has an outage or its own fault says so. A partition
/// leaves it unanswered, and any other outage ends its connection.
fn failure(outage: Option<Outage>, fault: Option<Fault>) -> Option<Decision> {
    match (outage, fault) {
        (Some(Outage::Silent { .. } | Outage::Isolated), _) => Some(Decision::Ignore),
        (Some(_), _) | (_, Some(Fault::Reset)) => Some(Decision::Reset),
        (_, Some(Fault::Refusal)) => Some(Decision::Refuse),
        _ => None,
    }
}

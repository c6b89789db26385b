//! How long faults last, and when a run has had its time. A job also ends by itself, and a service never does.

use super::goal::is_decided;
use super::requests::Pending;
use super::{CopyFaults, Faults, PAST_EXPIRY};
use crate::analysis::ledger::Ledger;
use crate::guesses::thresholds::{ASSUMED_TTL, GRACE, PACES_AT_WORK};
use crate::log::{End, MS, Micros, SECOND};
use crate::profile::play::Play;
use crate::scheduler::RunState;
use crate::{Fault, Hazard, Role};

/// How long a late request waits for the next try. Clients time out after up to five seconds.
pub(super) const LATE: Micros = 7 * SECOND;
/// How long a program gets to recover from a failed try.
const RECOVERY: Micros = 8 * SECOND;
/// Time for a service to install its signal handler, and to get to its work.
const SETTLING: Micros = 500 * MS;
/// An exit may be noticed this long after the command has last worked.
const LAST_OUTPUT: Micros = 20 * MS;
/// In overtime: how long the other copies get to notice what the first has done last.
const AFTERMATH: Micros = SECOND;

impl Faults {
    /// How a run with one copy ends, once it does.
    pub(super) fn end_alone(&self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        if run.copies[0].shutdown.is_none() && self.awaits_shutdown(run) {
            run.shut_down(0);
        }
        let (now, state, copy) = (run.now(), &run.copies[0], &self.copies[0]);
        let latest_fault = copy.cursor.latest.map_or(0, |(_, at)| at);
        let is_past = |end: Micros| run.log.has_had(end - latest_fault, latest_fault);
        let is_late = is_past(self.deadline(state.connected))
            || self.after_long_lease(&state.ledger).is_some_and(is_past);
        if let Some(exit) = state.exit {
            // What the command has left behind gets its time only while it works.
            let last = copy.last_work.max(exit.at - LAST_OUTPUT);
            let profile = &self.play.profile;
            let rest = if profile.harness.has_server {
                profile.duration
            } else {
                PACES_AT_WORK * profile.work.pace
            };
            if is_late || now > last + rest {
                return Some(End::Exited(exit.code));
            }
        }
        if is_late {
            return Some(End::CutOff);
        }
        (may_analyse && copy.cursor.latest.is_some() && is_decided(&self.play, &run.log))
            .then_some(End::Decided)
    }

    /// How a run with several copies ends, once it does.
    pub(super) fn end_together(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let Some(admitted) = self.admitted else {
            if !self.gather(run) {
                return Some(End::Decided);
            }
            let last = run.copies.iter().try_fold(0, |last, copy| Some(copy.connected?.max(last)));
            return (run.now() > time_to_begin(&self.play, last)).then_some(End::CutOff);
        };
        self.restart_waiters(run);
        let play = &self.play;
        if may_analyse && is_decided(play, &run.log) {
            return Some(End::Decided);
        }
        let lock = play.target();
        let job = match play.profile.service_time {
            Some(time) if lock.is_kept() => time.max(lock.interval.unwrap_or(0)),
            Some(_) | None => play.profile.duration - play.profile.lead,
        };
        let limit = job + takeover(play) + SECOND + 2 * play.profile.work.time_to_notice();
        run.log.has_had(limit, admitted).then_some(End::CutOff)
    }

    /// While traffic is kept, a run with several copies goes on after its verdict, so that a late holder can come
    /// back. `reason` is how it would end now otherwise.
    pub(super) fn after_overtime(&self, reason: Option<End>, run: &mut RunState) -> Option<End> {
        let (plan, now) = (&self.play.plan, run.now());
        // A partition never ends, and `Linger` only lets two copies meet.
        if !self.keeps_traffic
            || self.is_alone()
            || plan.has(Fault::Partition)
            || plan.has(Fault::Linger)
        {
            return reason;
        }
        run.overtime = run.overtime.or(reason.map(|end| (now, end)));
        let (since, end) = run.overtime?;
        let first = &run.copies[0];
        let lease = first.ledger.leases_of(self.play.lock).nth(plan.skip);
        let done = lease.and_then(|lease| lease.let_go).or(first.exit.map(|exit| exit.at));
        let latest = since + self.play.target().longest(|lease| lease.length);
        (now > done.unwrap_or(latest).min(latest) + AFTERMATH).then_some(end)
    }

    /// Whether the plan waits for a release that only the shutdown of a service brings.
    fn awaits_shutdown(&self, run: &RunState) -> bool {
        let (lock, copy) = (self.play.target(), &self.copies[0]);
        if !lock.is_released_at_shutdown() {
            return false;
        }
        let lease = run.copies[0].ledger.leases_of(self.play.lock).next();
        let settled = lock.longest(|lease| lease.first_step) + SETTLING;
        let is_next =
            copy.cursor.upcoming(&self.play).is_some_and(|(_, step)| step.role == Role::Release);
        copy.pending.values().any(Pending::is_held_renewal)
            || is_next && lease.is_some_and(|lease| run.now() > lease.from + settled)
    }

    /// When a long lease whose renewal was disturbed has been over for long enough. That is up to a renewal's interval
    /// before the [`deadline`](Self::deadline).
    fn after_long_lease(&self, ledger: &Ledger) -> Option<Micros> {
        let (play, cursor) = (&self.play, &self.copies[0].cursor);
        let (index, since) = cursor.latest.filter(|_| cursor.upcoming(play).is_none())?;
        let step = play.plan.steps[index];
        let lease = ledger.latest(cursor.target.as_ref()?)?;
        let ends_lease = matches!(step.fault, Fault::Steal | Fault::Partition | Fault::Outage);
        (ends_lease
            && step.role == Role::Renew
            && !step.is_at_one_node()
            && lease.ttl? > RECOVERY
            && !lease.is_released)
            .then(|| lease.until.max(since) + play.profile.work.time_to_notice() + 2 * SECOND)
    }

    /// When to end a run, because its faults have shown all that they can or will not happen.
    fn deadline(&self, connected: Option<Micros>) -> Micros {
        let play = &self.play;
        let CopyFaults { cursor, has_raced, .. } = &self.copies[0];
        let Some((index, since)) = cursor.latest else {
            return time_to_begin(play, connected);
        };
        let lock = play.target();
        let step = play.plan.steps[index];
        let ttl = if play.profile.ignores_work { 0 } else { lock.ttl.unwrap_or(ASSUMED_TTL) };
        let job = lock.longest(|lease| lease.length);
        let notice = play.profile.work.time_to_notice() + lock.longest(|lease| lease.first_step);
        let after_expiry = ttl + notice + SECOND;
        // Without steps of work, a program that gives up can only show that it leaves another key.
        let patience = if play.profile.ignores_work && !lock.is_concurrent {
            0
        } else {
            play.profile.patience
        };
        let giving_up = patience + lock.longest(|lease| lease.first_step) + GRACE;
        let is_service = play.profile.is_service();
        let effect = match (step.fault, step.role) {
            (Fault::Delay, _) => delay(play),
            (Fault::Stall | Fault::ShortStall, _) => ttl + PAST_EXPIRY,
            (Fault::Hold, _) if is_service && lock.is_kept() => RECOVERY,
            (Fault::Hold, _) if is_service && *has_raced => job + 2 * SECOND,
            (Fault::Hold, _) if *has_raced => 2 * play.profile.duration + ttl + 2 * SECOND,
            (Fault::Hold, _) if step.number.is_none() => 2 * job + 2 * SECOND,
            (Fault::Hold, _) => job + ttl + 2 * SECOND,
            (Fault::Late, _) => longest_lateness(play) + SECOND,
            (Fault::Down | Fault::Partition, _) if step.is_at_one_node() => {
                (3 * ttl + SECOND).clamp(RECOVERY, 60 * SECOND)
            }
            (Fault::Down | Fault::Outage | Fault::Steal, Role::Acquire) => giving_up,
            (Fault::Outage, Role::Start) => lock.lead + giving_up,
            (Fault::ReplyLoss, Role::Release) if is_service => 2 * SECOND,
            (Fault::ReplyLoss, Role::Release) => play.profile.duration + RECOVERY,
            (Fault::Steal, Role::Release | Role::Cleanup) => 2 * SECOND,
            (Fault::Amnesia, _) if play.wanted == [Hazard::RenewalRecreatesKey] => {
                after_expiry.min(RECOVERY)
            }
            (Fault::Busy | Fault::Reset, Role::Acquire)
                if ttl > RECOVERY || play.profile.ignores_work =>
            {
                RECOVERY
            }
            _ => after_expiry,
        };
        let next = play.plan.steps.get(index + 1).filter(|next| next.role != Role::Cleanup);
        since + effect + next.map_or(0, |_| job + SECOND)
    }
}

/// How long a run may take until its first fault. One of a service always takes that long if none comes.
fn time_to_begin(play: &Play, connected: Option<Micros>) -> Micros {
    let profile = &play.profile;
    match (profile.service_time, connected) {
        // Beside many others, a JVM starts many times slower than it did alone.
        (Some(_), Some(at)) => at + profile.duration + 2 * profile.lead + 5 * SECOND,
        _ => 2 * profile.duration + 10 * profile.lead + 30 * SECOND,
    }
}

/// How long [`Fault::Late`] lasts at most.
pub(super) fn longest_lateness(play: &Play) -> Micros {
    LATE + if play.target().contenders > 1 { play.profile.duration } else { 0 }
}

/// How long [`Fault::Delay`] lasts: long enough for a step, if that needed no lock.
pub(super) fn delay(play: &Play) -> Micros {
    let work = &play.profile.work;
    // The heartbeat of a service is slower than its work.
    let gap = if play.profile.is_service() { work.pace } else { work.gap };
    (gap * 5 / 2).clamp(300 * MS, 3 * SECOND)
}

/// How long another copy may take to begin its work, once the first no longer renews.
pub(super) fn takeover(play: &Play) -> Micros {
    let lock = play.target();
    let start = 2 * play.profile.lead + lock.longest(|lease| lease.first_step);
    let patience = play.profile.patience;
    // Other plans do not wait for a long TTL, as that of a key which is never released.
    let needs_expiry = play.plan.steps.iter().any(|step| step.copy == 0 && step.fault.cuts_off());
    let ttl = lock.ttl.filter(|ttl| needs_expiry || *ttl < patience);
    ttl.map_or(patience, |ttl| ttl + 2 * SECOND) + start
}

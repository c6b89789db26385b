//! Whether a run counts. Only one that does can make a hazard clean, or convict by the user's check.

use super::hit::missed_faults;
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::ledger::Lease;
use crate::log::{Admission, End, Event, Events, HoldEnd, MS, Micros, Scheduling};
use crate::results::Outcome;

/// A wait for its turn that is shorter than this upsets hardly any copy.
const HARMLESS_WAIT: Micros = 200 * MS;

/// Why a run does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Void {
    /// It has not come to the situation that its plan aims at.
    NotReached,
    /// A stall is a fault that is not in the plan.
    Stalled,
    /// A paused copy has done enough late steps for a finding, but the times at which they were read show none.
    UnclearTimes,
    BlockedWork,
    Lease,
    Timeout,
    Unfinished,
    FollowerFailed,
    NoMatch,
    /// A disturbance has its own reason, and its own advice.
    Other(&'static str, &'static str),
}

impl Void {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Void::NotReached => "it was not reached",
            Void::Stalled => "the machine stalled",
            Void::UnclearTimes => {
                "steps came after the lease had ended, but too close together to show an overlap"
            }
            Void::BlockedWork => "the work shares the lock's connection, so it stops with it",
            Void::Lease => "the hold outlasted the lease",
            Void::Timeout => "the hold outlasted a timeout of the program",
            Void::Unfinished => "a copy did not end",
            Void::FollowerFailed => "the second copy failed before its first request",
            Void::NoMatch => "nothing matched --once",
            Void::Other(reason, _) => reason,
        }
    }

    pub(crate) fn hint(self) -> &'static str {
        match self {
            Void::NotReached | Void::NoMatch => {
                "let each run do the same work; --setup must reset all its data"
            }
            Void::FollowerFailed => {
                "let two copies run side by side, each on its own $LEASEHOLD_PORT"
            }
            Void::Other(_, hint) => hint,
            Void::Stalled => "use a longer TTL in the test",
            Void::UnclearTimes => {
                "check the lease before each step, or let the job take more steps"
            }
            Void::BlockedWork => "give the lock a connection of its own",
            Void::Lease => "use a longer TTL in the test, such as 60s",
            Void::Timeout => {
                "give the program's requests a longer timeout in the test, such as 10s"
            }
            Void::Unfinished => {
                "if it is slow, raise --patience; otherwise look for a missing release"
            }
        }
    }
}

/// For a run that has ended. The outcome is that of the hazards which it aims at, if the cause lies in the program.
pub(super) fn void(run: &Run<'_>) -> Option<(Void, Option<Outcome>)> {
    let Some(schedule) = &run.play.plan.schedule else {
        return match missed_faults(run) {
            Ok(void) => Some((void?, None)),
            Err(obstacle) => Some((Void::NotReached, Some(obstacle))),
        };
    };
    let void = of_schedule(&Interleaving::new(run))?;
    Some((void, Some(Outcome::out_of_reach(format!("{schedule}: {}", void.reason())))))
}

fn of_schedule(turns: &Interleaving<'_>) -> Option<Void> {
    let overlaps = turns.admission != Admission::Serial;
    let has_ended = turns.run.log.end == End::Decided;
    let copies = || 0..turns.run.copies.len();
    if has_timed_out(turns) || copies().any(|copy| has_failed_after_waiting(turns, copy)) {
        Some(Void::Timeout)
    } else if !turns.is_reached && !has_ended {
        Some(Void::NotReached)
    } else if copies().any(|copy| has_failed_at_start(turns, copy)) {
        Some(Void::FollowerFailed)
    } else if (overlaps || turns.held.is_some()) && has_outlasted_lease(turns) {
        Some(Void::Lease)
    } else if !has_ended || overlaps && turns.has_hold_ended(HoldEnd::TimeUp) {
        Some(Void::Unfinished)
    } else if let Some((reason, hint)) =
        turns.disturbed.and_then(|(_, by)| by.behaviour().obstacle(turns))
    {
        Some(Void::Other(reason, hint))
    } else {
        (!turns.is_reached).then_some(Void::NotReached)
    }
}

/// A timeout shows if the client closes its connection, or fails while it is held. The campaign finds other
/// timeouts with a run in which no other copy meets the hold.
fn has_timed_out(turns: &Interleaving<'_>) -> bool {
    let exit = turns.exit(turns.leader).zip(turns.hold());
    exit.is_some_and(|((at, code), (_, until))| at < until && code != Some(0))
        || turns.run.log.time_of(|event| matches!(event, Event::GaveUp)).is_some()
}

/// Whether a copy has waited for its turn, and has then failed without a denial or a disturbance. A late start spares
/// it that wait, so no finding rests on how short a wait is harmless. Lockstep has no late start, but the holds stand
/// for it if it has only missed something.
fn has_failed_after_waiting(turns: &Interleaving<'_>, copy: usize) -> bool {
    let (log, own) = (turns.run.log, turns.run.log.of_copy(copy));
    let harmless = match (turns.admission == Admission::Lockstep, log.has_failed_verify()) {
        (true, false) => return false,
        (false, true) => 0,
        (true, true) | (false, false) => HARMLESS_WAIT,
    };
    let is_wait = |event: &Event| matches!(event.scheduling(), Some(Scheduling::KeptWaiting(time)) if *time > harmless);
    turns.disturbed.is_none_or(|(hit, _)| hit != copy)
        && !turns.run.profile.is_service()
        && own.time_of(is_wait).is_some()
        && turns.exit(copy).is_some_and(|(_, code)| code != Some(0))
        && !own.requests().any(|(_, request)| request.is_denied())
}

/// Whether it has failed beside another without any of its usual requests, as it would at a port that is in use.
fn has_failed_at_start(turns: &Interleaving<'_>, copy: usize) -> bool {
    let is_unpaired = turns.admission == Admission::Lockstep && !turns.is_reached;
    (is_unpaired || copy != turns.leader && turns.has_hold_ended(HoldEnd::Ended))
        && turns.exit(copy).is_some_and(|(_, code)| code != Some(0))
        && !turns.run.profile.baseline(copy).counts.is_empty()
        && turns.entries_of(copy).all(|entry| entry.event.call().is_none())
}

/// Without a known lease, any key that has expired may have been one.
fn has_outlasted_lease(turns: &Interleaving<'_>) -> bool {
    let log = turns.run.log;
    let since = turns.held.map_or(0, |(index, _)| turns.time(index));
    let has_expired = |lease: &Lease| {
        lease.has_expired(log.until)
            && lease.until > since
            && lease.let_go.is_none_or(|end| end > lease.until)
    };
    turns.leases().any(has_expired) || log.has_expired_keys && turns.leases().next().is_none()
}

//! Whether a schedule counts. A void one neither convicts nor acquits.

use crate::analysis::interleaving::Interleaving;
use crate::analysis::ledger::Lease;
use crate::log::{End, Event, Events, Release, Scheduling};
use crate::schedule::Turns;

/// Why a schedule is void.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Void {
    NotReached,
    Lease,
    Timeout,
    Unfinished,
    FollowerFailed,
    NoMatch,
}

impl Void {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Void::NotReached => "it was not reached",
            Void::Lease => "the hold outlasted the lease",
            Void::Timeout => "the hold outlasted a timeout of the program",
            Void::Unfinished => "a copy did not end",
            Void::FollowerFailed => "the second copy failed before its first request",
            Void::NoMatch => "nothing matched --once",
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
            Void::Lease => "use a longer TTL in the test, such as 60s",
            Void::Timeout => {
                "give the program's requests a longer timeout in the test, such as 10s"
            }
            Void::Unfinished => {
                "if it is slow, raise --patience; otherwise look for a deadlock or a missing release"
            }
        }
    }
}

/// For a run that has ended.
pub(crate) fn void(turns: &Interleaving<'_>) -> Option<Void> {
    let (log, schedule) = (turns.run.log, turns.schedule);
    let is_reached = match schedule.order {
        Turns::Serial => true,
        Turns::Lockstep => {
            log.time_of(|event| matches!(event, Event::Scheduled(Scheduling::Paired))).is_some()
        }
        Turns::HoldAttempt | Turns::HoldRequest(_) | Turns::HoldReply(_) => turns.held.is_some(),
    };
    let is_cut_short =
        matches!(turns.released, Some((_, Release::TimeUp))) && schedule.control.is_none();
    if has_timed_out(turns) || (0..2).any(|copy| has_failed_after_waiting(turns, copy)) {
        Some(Void::Timeout)
    } else if !is_reached {
        Some(Void::NotReached)
    } else if has_follower_failed(turns) {
        Some(Void::FollowerFailed)
    } else if schedule.order != Turns::Serial && has_outlasted_lease(turns) {
        Some(Void::Lease)
    } else {
        (log.end != End::Decided || is_cut_short).then_some(Void::Unfinished)
    }
}

/// A timeout shows if the client closes its connection, or fails while it is held. The campaign finds other
/// timeouts with a control run.
fn has_timed_out(turns: &Interleaving<'_>) -> bool {
    let exit = turns.exit(turns.schedule.leader());
    let has_failed = exit
        .zip(turns.hold())
        .is_some_and(|((at, code), (_, until))| at < until && code != Some(0));
    has_failed || turns.run.log.time_of(|event| matches!(event, Event::GaveUp)).is_some()
}

/// Whether a copy has waited long for its turn, and has then failed without a denial or a lost key. A late start
/// spares it that wait. Lockstep has none, but the holds stand for it if it has only missed something.
fn has_failed_after_waiting(turns: &Interleaving<'_>, copy: usize) -> bool {
    let (log, schedule) = (turns.run.log, turns.schedule);
    let own = log.of_copy(copy);
    let matters = schedule.call().is_some()
        || log.verified.as_ref().is_some_and(|verified| verified.code != 0);
    let has_lost_key = schedule.lost_keys.is_some() && copy == schedule.leader();
    matters
        && !has_lost_key
        && !turns.run.profile.is_service()
        && own.time_of(|event| matches!(event, Event::Scheduled(Scheduling::KeptWaiting))).is_some()
        && turns.exit(copy).is_some_and(|(_, code)| code != Some(0))
        && !own.requests().any(|(_, request)| request.is_denied())
}

/// Whether it has failed during the hold without any of its usual requests, as it would at a port that is in use.
fn has_follower_failed(turns: &Interleaving<'_>) -> bool {
    let follower = turns.schedule.follower();
    matches!(turns.released, Some((_, Release::Ended)))
        && turns.exit(follower).is_some_and(|(_, code)| code != Some(0))
        && !turns.run.profile.baselines[follower].counts.is_empty()
        && turns.entries_of(follower).all(|entry| entry.event.call().is_none())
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

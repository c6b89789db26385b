//! Whether a run counts. One that does not is *void*: it cannot make a hazard clean. Nor can it convict by the user's
//! check, unless its copies have merely ended in another order than the planned one.

use super::hit::missed_faults;
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::ledger::Lease;
use crate::log::{Admission, End, Entry, Event, Events, HoldEnd, MS, Micros, Scheduling};
use crate::results::Outcome;

/// Hardly any copy times out if a schedule keeps its first request back for less than this.
const HARMLESS_WAIT: Micros = 200 * MS;

/// Why a run does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Void {
    /// The run has not come to the situation that its plan aims at.
    NotReached,
    /// The machine has stalled, which is a fault that is not in the plan.
    Stalled,
    /// A copy has done enough late steps for a finding, but the times at which they were read show none.
    UnclearTimes,
    /// The writes of the work were queued behind an unanswered request on the lock, so it could not have gone on.
    BlockedWork,
    /// A lease has expired in a schedule, after the hold began if there is one.
    Lease,
    /// A schedule has fired a timeout of the program, by its hold or by keeping a copy's first request back.
    Timeout,
    /// A copy in a schedule has not ended in time, or the time of a hold has run out.
    Unfinished,
    /// A copy that was to run beside another has failed before its first request.
    FollowerFailed,
    /// No line has matched `--once`.
    NoMatch,
    /// A disturbance such as `--crash` has its own reason and hint.
    Other(&'static str, &'static str),
}

impl Void {
    /// The words that tell the user why a run did not count. They become part of the reason of an outcome.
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

    /// What the user can change so that such a run counts the next time.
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
            Void::Lease => {
                "is so short a TTL meant? Check its unit; if it is right, use a longer one in the test, such as 60s"
            }
            Void::Timeout => {
                "give the program's requests a longer timeout in the test, such as 10s"
            }
            Void::Unfinished => {
                "if it is slow, raise --patience; otherwise look for a missing release"
            }
        }
    }
}

/// Why a run that has ended does not count, or `None` if it does. If the cause lies in the program or in its schedule,
/// and not in chance, this also returns the outcome that explains it to the user. The hazards that the run aims at get
/// that outcome if no other run counts.
pub(super) fn why_void(run: &Run<'_>) -> Option<(Void, Option<Outcome>)> {
    let Some(schedule) = &run.play.plan.schedule else {
        return match missed_faults(run) {
            Ok(void) => Some((void?, None)),
            Err(not_checked) => Some((Void::NotReached, Some(not_checked))),
        };
    };
    let void = why_schedule_is_void(&Interleaving::new(run))?;
    Some((void, Some(Outcome::out_of_reach(format!("{schedule}: {}", void.reason())))))
}

/// Why a run with a schedule does not count. A schedule is only to reorder the messages of the copies. If its hold has
/// also fired a timeout or let a lease expire, a failed check shows no race. If a copy has not started or not ended, or
/// the message to hold has never come, a passed check shows nothing. Of several causes, the first is returned.
fn why_schedule_is_void(interleaving: &Interleaving<'_>) -> Option<Void> {
    let are_concurrent = interleaving.admission != Admission::Serial;
    let may_have_waited = are_concurrent || interleaving.held.is_some();
    let has_ended = interleaving.run.log.end == End::Decided;
    let is_hold_cut_short = are_concurrent && interleaving.has_hold_ended(HoldEnd::TimeUp);
    let copies = || 0..interleaving.run.copies.len();
    if has_timed_out(interleaving) || copies().any(|it| has_failed_after_waiting(interleaving, it))
    {
        Some(Void::Timeout)
    } else if !interleaving.is_reached && !has_ended {
        Some(Void::NotReached)
    } else if copies().any(|copy| has_failed_at_start(interleaving, copy)) {
        Some(Void::FollowerFailed)
    } else if may_have_waited && has_outlasted_lease(interleaving) {
        Some(Void::Lease)
    } else if !has_ended || is_hold_cut_short {
        Some(Void::Unfinished)
    } else if let Some((reason, hint)) =
        interleaving.disturbed.and_then(|(_, by)| by.behaviour().obstacle(interleaving))
    {
        Some(Void::Other(reason, hint))
    } else {
        (!interleaving.is_reached).then_some(Void::NotReached)
    }
}

/// Whether holding a message has visibly fired a timeout of the program: the held copy has failed before the hold was
/// over, or a client has closed its connection. The campaign finds the timeouts that do not show like this with a
/// further run, in which no other copy meets the hold.
fn has_timed_out(interleaving: &Interleaving<'_>) -> bool {
    let mut held = None;
    let mut failed = None;
    let has_failed_in_hold =
        interleaving.run.log.entries.iter().any(|Entry { at, copy, event }| {
            match (event, event.scheduling()) {
                (Event::Exited(None | Some(1..)), _) if held == Some(*copy) => failed = Some(*at),
                (_, Some(Scheduling::Held(_))) => held = Some(*copy),
                (_, Some(Scheduling::HoldEnded(_))) => {
                    held = None;
                    return failed.take().is_some_and(|failed| failed < *at);
                }
                _ => {}
            }
            false
        });
    has_failed_in_hold || interleaving.run.log.time_of(|it| matches!(it, Event::GaveUp)).is_some()
}

/// Whether a copy may have failed only because the schedule has kept its first request back, and so fired its timeout.
/// After a long enough wait, that is assumed unless the failure has another explanation: we have crashed or disturbed
/// the copy, it was denied the lock, or it is a service, which may end in any way. In lockstep, it is assumed only if
/// `--verify` has failed.
fn has_failed_after_waiting(interleaving: &Interleaving<'_>, copy: usize) -> bool {
    let Run { log, profile, .. } = interleaving.run;
    let is_lockstep = interleaving.admission == Admission::Lockstep;
    let harmless = match (is_lockstep, log.has_failed_verify()) {
        // Nobody is accused, and the schedules with holds make up for what lockstep may have missed.
        (true, false) => return false,
        // No finding needs to rest on a guess about timeouts, since the schedule can also start the copy late.
        (false, true) => 0,
        (true, true) | (false, false) => HARMLESS_WAIT,
    };
    let own = log.of_copy(copy);
    let is_long_wait = |event: &Event| matches!(event.scheduling(), Some(Scheduling::KeptWaiting(time)) if *time > harmless);
    let has_failed = interleaving.exit(copy).is_some_and(|(_, code)| code != Some(0));
    let was_disturbed = interleaving.disturbed.is_some_and(|(struck, _)| struck == copy);
    let was_denied = own.requests().any(|(_, request)| request.is_denied());
    let has_other_cause = was_disturbed || was_denied || profile.is_service();
    has_failed && own.time_of(is_long_wait).is_some() && !has_other_cause
}

/// Whether a copy that was to run beside another has failed without sending any request, although it sends some when it
/// runs alone. That happens if both listen on the same port, for example. The copies have then never competed.
fn has_failed_at_start(interleaving: &Interleaving<'_>, copy: usize) -> bool {
    let is_lockstep_missed =
        interleaving.admission == Admission::Lockstep && !interleaving.is_reached;
    let has_ended_in_hold =
        copy != interleaving.leader && interleaving.has_hold_ended(HoldEnd::Ended);
    let has_failed = interleaving.exit(copy).is_some_and(|(_, code)| code != Some(0));
    let usually_sends = !interleaving.run.profile.baseline(copy).counts.is_empty();
    let has_sent = || interleaving.entries_of(copy).any(|entry| entry.event.call().is_some());
    (is_lockstep_missed || has_ended_in_hold) && has_failed && usually_sends && !has_sent()
}

/// Whether a lease has expired before its release, and after the hold began. Another copy may then rightly have got the
/// lock, so the run tests a lost lease and not a race. If no leases are known, any expired key may have been a lock.
fn has_outlasted_lease(interleaving: &Interleaving<'_>) -> bool {
    let log = interleaving.run.log;
    let hold_began = interleaving.held.map_or(0, |(index, _)| interleaving.time(index));
    let has_expired = |lease: &Lease| {
        let was_in_use = lease.let_go.is_none_or(|release| release > lease.until);
        lease.has_expired(log.until) && lease.until > hold_began && was_in_use
    };
    let are_leases_unknown = interleaving.leases().next().is_none();
    interleaving.leases().any(has_expired) || are_leases_unknown && log.has_expired_keys
}

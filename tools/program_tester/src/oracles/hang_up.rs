//! What it means if the client closes the connection of a held renewal. A client does that when its request times out,
//! and also when it cancels its renewer at the end of the work. A timeout before the release leaves nothing for the
//! release to overtake, so a missing join would not have shown.

use super::held_renewal::{held_renewals, later_requests};
use crate::Role;
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::thresholds::{BEAT, JOIN, OUTPUT_LAG, STEPS};
use crate::log::{Event, Events, Log, Micros};
use crate::results::Outcome;

/// When a client has given up on its held renewals, from the most telling to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HangUp {
    /// The work was over, or went on only for the renewer's sake. So the release had its chance to overtake.
    Late,
    /// The work was just ending, and the renewal had been awaited for this long. That is a cancellation, unless the
    /// client's timeout is just as long.
    AtEnd(Micros),
    /// The work still went on, or was ended by the hang-up.
    Early,
}

/// The outcome of a run whose held renewal has timed out before the release could overtake it.
pub(super) fn timed_out_early() -> Outcome {
    let reason = "the delayed renewal timed out before the work ended";
    let hint = "give the program's requests a longer timeout in the test, or remove a sleep before the release";
    Outcome::not_checked(reason, hint)
}

/// The most telling hang-up of a run, if the client has given up on all its held renewals.
pub(super) fn hang_up(run: &Run<'_>, copy: &Activity<'_>) -> Option<HangUp> {
    let (_, first_held) = held_renewals(run.log).next()?;
    if held_renewals(run.log).any(|(_, held)| !held.is_abandoned) {
        return None;
    }
    let times = Vec::from_iter(hang_ups(run.log));
    // A client cancels its renewer only once, and usually without a complaint.
    let is_complaint = |(at, line)| at > first_held.arrived && !run.profile.is_usual(line);
    let may_be_cancellation =
        *times.last()? <= times[0] + BEAT && !run.log.lines().any(is_complaint);
    let kinds = times.iter().map(|at| match kind_of(run, copy, *at) {
        HangUp::AtEnd(_) if !may_be_cancellation => HangUp::Early,
        kind @ (HangUp::Late | HangUp::AtEnd(_) | HangUp::Early) => kind,
    });
    kinds.min()
}

/// Whether the client began its release while it still awaited a held renewal, and gave up on that only later. A
/// Redlock that asks its servers in turn can time out at each before its release gets there, and so never hear a refusal.
pub(super) fn has_released_before_hang_up(log: &Log) -> bool {
    held_renewals(log).filter(|(_, held)| held.is_abandoned).any(|(ran_at, held)| {
        let mut releases = later_requests(log, held).filter(|it| it.role() == Some(Role::Release));
        releases.any(|release| {
            hang_ups(log).any(|at| release.arrived + OUTPUT_LAG < at && at <= ran_at)
        })
    })
}

/// For a run that delays the requests on a lock from its last fault on: for how long the client has certainly waited
/// for them. The delay also ends with the command.
pub(crate) fn time_awaited(log: &Log, last_fault: usize) -> Option<Micros> {
    let (from, _) = log.fired(last_fault)?;
    let exit = log.time_of(|event| matches!(event, Event::Exited(_)));
    let until = hang_ups(log).chain(exit).fold(log.until, Ord::min);
    Some(until - from - log.stalled_between(from, until + BEAT))
}

fn hang_ups(log: &Log) -> impl Iterator<Item = Micros> {
    log.events().filter(|(_, event)| matches!(event, Event::GaveUp)).map(|(at, _)| at)
}

/// Compares the hang-up at this time with the end of the work.
fn kind_of(run: &Run<'_>, copy: &Activity<'_>, at: Micros) -> HangUp {
    // A hang-up that was noticed at the end of a stall may have come at any time during it.
    if run.log.has_stalled(0, at - BEAT, at) {
        return HangUp::Early;
    }
    let releases = copy.requests.iter().filter(|request| request.role == Role::Release);
    let mut releases = releases.map(|release| release.request.arrived);
    // Without a release, other rules say that the run has missed.
    let Some(release) = releases.find(|it| it + OUTPUT_LAG >= at) else { return HangUp::Late };
    let arrivals = held_renewals(run.log).map(|(_, held)| held.arrived);
    let sent = arrivals.filter(|sent| *sent <= at).max().unwrap_or(at);
    let (earliest_end, latest_end) = usual_end_of_work(run, copy, sent, release);
    let was_work_over = at - run.log.stalled_between(sent, at) > latest_end + OUTPUT_LAG + BEAT;
    let steps = steps_of_job(copy, release);
    // Some jobs keep working until their renewer has ended, for example through a timeout and a retry. A job of random
    // length could do as many steps by chance.
    let has_worked_until_join =
        steps.zip(run.lock.usual_steps()).is_some_and(|(steps, usual)| steps > 2 * usual + STEPS);
    // An error has probably ended a job with fewer steps than any undisturbed one.
    let is_cut_short =
        steps.is_some_and(|steps| run.lock.leases().all(|it| steps < it.steps && !it.is_cut_off));
    if has_worked_until_join {
        HangUp::Late
    } else if at + JOIN < release || at + BEAT < earliest_end.min(release) {
        HangUp::Early
    } else if was_work_over && !is_cut_short {
        HangUp::Late
    } else {
        // A stall just before the renewal was seen hides how much earlier it was sent.
        let hidden = run.log.stalls().filter(|(end, _)| (sent - BEAT..=sent).contains(end));
        HangUp::AtEnd(at - sent + hidden.map(|(_, length)| length).sum::<Micros>())
    }
}

/// The earliest and the latest time at which the work before a release has ended, if it took as long after its last
/// step as some undisturbed job. Work without steps is timed from the renewal that was `sent`. It has ended before the
/// next one was due, or sooner if all jobs do.
fn usual_end_of_work(
    run: &Run<'_>,
    copy: &Activity<'_>,
    sent: Micros,
    release: Micros,
) -> (Micros, Micros) {
    let whole_jobs = run.lock.leases().filter(|lease| lease.steps > 0 && !lease.is_cut_off);
    let tails = whole_jobs.map(|lease| lease.length - lease.last_step);
    let usual_tails = tails.clone().min().zip(tails.max());
    let end = match usual_tails.zip(copy.steps.iter().rfind(|step| step.at <= release)) {
        Some(((shortest, longest), last)) => return (last.at + shortest, last.at + longest),
        // A leader's work ends with the SIGTERM that it gets as soon as the renewal is held.
        None if run.lock.is_kept() => sent + run.profile.work.pace,
        None if run.lock.is_steady() => sent + run.lock.longest(|lease| lease.quiet),
        None => sent + run.lock.interval.unwrap_or(0),
    };
    (end, end)
}

/// How many steps the lease has covered under which the last step before a release was done.
fn steps_of_job(copy: &Activity<'_>, release: Micros) -> Option<usize> {
    let lease = copy.steps.iter().rfind(|step| step.at <= release)?.lease?;
    Some(copy.steps_of(lease).count())
}

#[cfg(test)]
mod tests {
    use crate::Hazard;
    use crate::oracles::judgement::judge;
    use crate::oracles::test_case::Case;

    /// Whether a hang-up at 1,200 ms, 300 ms after the last step, counts without a further run.
    fn is_after_the_work(case: &Case, meanwhile: &str) -> bool {
        let (play, log) = case.played(&format!(
            "0 acquire, 100..900 work, 900 hold renew#1, {meanwhile}1200 hang_up, 1210 release, \
             1220 renew sent=900 abandoned"
        ));
        let judgement = judge(&play, &log);
        assert_eq!(judgement.void, None);
        judgement.cancelled_after.is_none()
    }

    #[test]
    fn a_hang_up_is_after_the_work_only_if_the_slowest_last_step_had_ended() {
        let with_slowest_end = |release: u32| {
            let jobs = format!(
                "0 acquire, 100..900 work, 550 renew, 1000 release, \
                 1100 acquire, 1200..2000 work, 1650 renew, {release} release, 2450 exit 0"
            );
            Case::learned(Hazard::RenewalAfterOwnRelease, 1, &jobs)
        };
        assert!(is_after_the_work(&with_slowest_end(2100), ""));
        assert!(!is_after_the_work(&with_slowest_end(2300), ""));
    }

    #[test]
    fn a_stall_may_have_put_off_the_end_of_the_work_until_the_hang_up() {
        let case = Case::new(Hazard::RenewalAfterOwnRelease);
        assert!(is_after_the_work(&case, ""));
        assert!(!is_after_the_work(&case, "1150 stall 200, "));
    }
}

//! What differs for a command that never exits: its undisturbed runs are cut off, in the middle of a job or not.

use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{
    LENGTH_NOISE, LENGTH_SPREAD, PACES_BETWEEN_JOBS, SLOW_START, SLOWER_ALONE, STEP_SPREAD, STEPS,
    TIME_BETWEEN_JOBS, TTL_ROUNDING, TTLS_IN_A_RUN,
};
use crate::log::{Event, Events, Log, Micros, SECOND};
use crate::profile::work::Recogniser;
use crate::profile::{Lock, Profile, Source};

/// Keeps the leases that the runs can be compared by. One that was cut off counts only if no whole one is as long.
pub(super) fn keep_comparable_leases(lock: &mut Lock) {
    let whole = lock.leases().filter(|lease| !lease.is_cut_off);
    let longest = whole.map(|lease| lease.length).max().unwrap_or(0);
    for run in &mut lock.samples {
        run.retain(|lease| !lease.is_cut_off || lease.length > longest + LENGTH_SPREAD.of(longest));
    }
    let fewest = lock.samples.iter().map(Vec::len).filter(|count| *count > 0).min().unwrap_or(0);
    lock.samples.iter_mut().for_each(|run| run.truncate(fewest));
}

/// The longest time from the start of one lease to that of the next, if a service has kept taking them until the `end`
/// of its run. A worker that has emptied its queue has no period, since the next lease is overdue by then.
pub(super) fn period(leases: &[&Lease], end: Micros) -> Option<Micros> {
    let period = leases.windows(2).map(|pair| pair[1].from - pair[0].from).max()?;
    let longest_break =
        leases.windows(2).map(|pair| pair[1].from - pair[0].until).fold(0, Micros::max);
    let last = leases.last()?;
    let is_usual = |time: Micros, usual: Micros| time <= SLOW_START * usual + LENGTH_NOISE;
    (is_usual(end - last.from, period) && is_usual(end - last.until, longest_break))
        .then_some(period)
}

/// Whether the first of two copies has done more steps than it does alone. Then the second was idle only because
/// its job went to the first, as in Sidekiq.
pub(crate) fn does_more_beside_a_copy(profile: &Profile, alone: &[Log], together: &Log) -> bool {
    if !profile.is_service() {
        return false;
    }
    let recogniser = Recogniser::new(&profile.work);
    // How long a run has lasted since its first step, and when the others came.
    let course = |log: &Log| {
        let steps = log.of_copy(0).events().filter(|(_, event)| recogniser.step(event).is_some());
        let first = steps.clone().next().map_or(0, |(at, _)| at);
        (log.cut() - first, steps.map(|(at, _)| at - first).collect::<Vec<Micros>>())
    };
    let (alone, (length, steps)): (Vec<_>, _) =
        (alone.iter().map(course).collect(), course(together));
    // The runs alone may have been slower.
    let time = alone.iter().map(|(length, _)| *length).fold(SLOWER_ALONE.of(length), Micros::min);
    let usual = alone.iter().map(|(_, steps)| steps.partition_point(|at| *at <= time));
    let (least, most) = (usual.clone().min().unwrap_or(0), usual.max().unwrap_or(0));
    steps.partition_point(|at| *at <= SLOWER_ALONE.whole(time))
        > most + STEP_SPREAD * (most - least) + STEPS
}

/// How long undisturbed runs must last to show whether work that they have cut off outlasts its TTL, and how the lock
/// is renewed. `None` if they have shown that.
pub(crate) fn time_to_watch(profile: &Profile, longest_ttl: Micros) -> Option<Micros> {
    let needed = profile.locks.iter().filter(|lock| lock.is_chosen).filter_map(|lock| {
        let ttl = lock.ttl.filter(|ttl| *ttl <= longest_ttl)?;
        let needed = ttl + profile.work.time_to_notice() + profile.work.pace;
        let mut open = lock.leases().filter(|lease| lease.is_cut_off && lease.steps > 0);
        let lease = open.find(|lease| lease.length < needed)?;
        Some(profile.service_time()? + needed - lease.length + SECOND)
    });
    needed.max()
}

/// The steps of the first job. A service goes on to others after a break.
pub(super) fn first_job<'a>(profile: &Profile, steps: &'a [Micros]) -> &'a [Micros] {
    let longest = (PACES_BETWEEN_JOBS * profile.work.pace).max(TIME_BETWEEN_JOBS);
    let is_same_job =
        |step: &Micros, next: &Micros| !profile.is_service() || next - step <= longest;
    steps.chunk_by(is_same_job).next().unwrap_or_default()
}

/// Whether a lock may be that of a service's framework. Celery's broker has a mutex of its own, which would hide whose
/// work a line is.
pub(crate) fn is_minor(profile: &Profile, lock: &Lock) -> bool {
    profile.is_service() && lock.is_brief() && lock.source != Source::Named
}

/// The longest TTL that runs with this timeout wait for. The TTL of a service is often not the user's to choose.
pub(crate) fn longest_ttl(profile: &Profile, timeout: Micros) -> Micros {
    if profile.is_service() && profile.has_work() {
        timeout + TTL_ROUNDING
    } else {
        timeout / TTLS_IN_A_RUN
    }
}

/// The part of a run of two copies that shows whether the second waits. If that of a service works beside the first
/// later, it has found the lease expired.
pub(crate) fn while_waiting(profile: &Profile, together: &Log) -> Log {
    let mut log = together.clone();
    let admitted = log.of_copy(1).time_of(|event| matches!(event, Event::Admitted));
    if let Some(since) = admitted.filter(|_| profile.is_service()) {
        log.truncate(
            since + profile.time_to_work(&profile.locks[0]) + profile.work.time_to_notice(),
        );
    }
    log
}

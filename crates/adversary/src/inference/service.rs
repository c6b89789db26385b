//! What differs for a command that never exits: its undisturbed runs are cut off, in the middle of a job or not.

use crate::log::{Log, Micros, SECOND};
use crate::profile::{Lock, Profile};
use crate::work::{Recogniser, STEPS, Work};

/// Keeps the leases that the runs can be compared by. One that was cut off counts only if no whole one is as long.
pub(super) fn keep_comparable_leases(lock: &mut Lock) {
    let whole = lock.leases().filter(|lease| !lease.is_cut_off);
    let longest = whole.map(|lease| lease.length).max().unwrap_or(0);
    for run in &mut lock.samples {
        run.retain(|lease| !lease.is_cut_off || lease.length > longest + longest / 10);
    }
    let fewest = lock.samples.iter().map(Vec::len).filter(|count| *count > 0).min().unwrap_or(0);
    lock.samples.iter_mut().for_each(|run| run.truncate(fewest));
}

/// Whether the first copy of a meeting has done more steps than it does alone. Then the second was idle only because
/// its job went to the first, as in Sidekiq.
pub(crate) fn does_more_beside_a_copy(work: &Work, alone: &[Log], test: &Log) -> bool {
    let recogniser = Recogniser::new(work);
    // How long a run has lasted since its first step, and when the others came.
    let course = |log: &Log| {
        let steps = log.events.iter().filter(|(_, event)| recogniser.step(event).is_some());
        let first = steps.clone().next().map_or(0, |(at, _)| *at);
        (log.cut() - first, steps.map(|(at, _)| at - first).collect::<Vec<Micros>>())
    };
    let (alone, (length, steps)): (Vec<_>, _) = (alone.iter().map(course).collect(), course(test));
    // The runs alone may have been slower.
    let time = alone.iter().map(|(length, _)| *length).fold(length * 5 / 4, Micros::min);
    let usual = alone.iter().map(|(_, steps)| steps.partition_point(|at| *at <= time));
    let (least, most) = (usual.clone().min().unwrap_or(0), usual.max().unwrap_or(0));
    steps.partition_point(|at| *at <= time * 4 / 5) > most + 2 * (most - least) + STEPS
}

/// How long undisturbed runs must last to show whether work that they have cut off outlasts its TTL, and how the lock
/// is renewed. `None` if they have shown that.
pub(crate) fn time_to_watch(profile: &Profile, longest_ttl: Micros) -> Option<Micros> {
    let needed = profile.locks.iter().filter(|lock| lock.is_chosen).filter_map(|lock| {
        let ttl = lock.ttl.filter(|ttl| *ttl <= longest_ttl)?;
        let needed = ttl + profile.work.time_to_notice() + profile.work.pace;
        let mut open = lock.leases().filter(|lease| lease.is_cut_off && lease.steps > 0);
        let lease = open.find(|lease| lease.length < needed)?;
        Some(profile.service_time? + needed - lease.length + SECOND)
    });
    needed.max()
}

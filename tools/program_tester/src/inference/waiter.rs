//! What a copy does while it is turned away. That tells a lock from a cache entry, and work from other output.

use std::collections::{BTreeMap, BTreeSet};

use crate::Profile;
use crate::analysis::Run;
use crate::analysis::activity::{Activity, WorkDone};
use crate::guesses::thresholds::STEPS;
use crate::log::Micros;
use crate::profile::play::Play;

/// What the second copy has done from its first attempt until it got the lock.
#[derive(Debug, Default)]
pub(crate) struct Waiter {
    /// Whether the second copy has kept from working.
    pub(crate) is_idle: bool,
    /// The kinds of lines and writes that were taken for work, and that it has done although it has left out
    /// the main one. A loop that prints a status after each try has such a line.
    pub(crate) background: BTreeSet<String>,
}

impl Waiter {
    /// Whether there is a guess to settle, for which the run must go on after the attempt.
    pub(crate) fn is_worth_watching(play: &Play) -> bool {
        let (lock, work) = (play.target(), &play.profile.work);
        let has_doubt = play.profile.is_service() || work.lines.len() + work.writes.len() > 1;
        !lock.is_confirmed() || work.trails || (lock.has_work() && has_doubt)
    }

    pub(super) fn new(run: &Run<'_>, attempt: Micros) -> Self {
        if run.contention.has_handed_over {
            // Either copy may do the job, but only one.
            return Waiter { is_idle: run.overlaps.first.is_none(), ..Waiter::default() };
        }
        let (play, holder, waiter) = (run.play, run.first(), &run.others()[0]);
        let until = waiter.leases(play.lock).next().map_or(run.log.until, |lease| lease.from);
        let is_meanwhile = |step: &WorkDone<'_>| (attempt..until).contains(&step.at);
        let held = counts(holder, |step| is_meanwhile(step) && step.lease.is_some());
        let done = counts(waiter, |step| is_meanwhile(step) && step.lease.is_none());
        let left_out = held.iter().filter(|(kind, _)| !done.contains_key(*kind));
        let main = left_out.map(|(_, count)| *count).max().unwrap_or(0);
        // A waiter that wrongly works also leaves out the lines of the renewer, but those are rarer than steps.
        let is_background = |kind: &&String| {
            main >= STEPS && held.get(*kind).is_some_and(|count| *count <= main + 1)
        };
        let is_idle = done.keys().all(|kind| is_background(&kind));
        // A leader was never seen without its lock, lines after a release were, and each copy of a service
        // may write a heartbeat.
        let Profile { work, locks, .. } = &play.profile;
        let is_unproven = |kind: &String| {
            (play.profile.is_service() && work.writes.contains(kind))
                || ((locks[play.lock].is_kept() || work.trails) && work.lines.contains(kind))
        };
        let background = done.keys().filter(|kind| is_background(kind) || is_unproven(kind));
        Waiter { is_idle, background: background.cloned().collect() }
    }
}

/// How many of these steps there are of each kind.
fn counts(
    copy: &Activity<'_>,
    is_meant: impl Fn(&WorkDone<'_>) -> bool,
) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for step in copy.steps.iter().filter(|step| is_meant(step)) {
        *counts.entry(step.work.kind.clone()).or_default() += 1;
    }
    counts
}

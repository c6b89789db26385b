//! What a copy does while it is turned away. That tells a lock from a cache entry, and work from other output.

use std::collections::{BTreeMap, BTreeSet};

use super::WorkDone;
use super::encounter::Seen;
use crate::Profile;
use crate::log::Micros;
use crate::play::Play;
use crate::work::{Recogniser, STEPS};

/// What the second copy has done from its first attempt until it got the lock.
#[derive(Debug, Default)]
pub(crate) struct Waiter {
    /// Whether it has kept from working.
    pub(crate) is_idle: bool,
    /// The kinds of lines and writes that were taken for work, and that it has done although it has left out
    /// the main one. A loop that prints a status after each try has such a line.
    pub(crate) background: BTreeSet<String>,
}

impl Waiter {
    /// Whether there is a guess to settle, for which the meeting must go on after the attempt.
    pub(super) fn is_worth_watching(play: &Play) -> bool {
        let (lock, work) = (&play.profile.locks[play.lock], &play.profile.work);
        let has_doubt =
            play.profile.service_time.is_some() || work.lines.len() + work.writes.len() > 1;
        !lock.is_confirmed || work.trails || (lock.has_work() && has_doubt)
    }

    pub(super) fn new(play: &Play, holder: &Seen<'_>, waiter: &Seen<'_>, attempt: Micros) -> Self {
        let until = waiter.leases(play.lock).next().map_or(waiter.log.until, |lease| lease.from);
        let is_meanwhile = |step: &WorkDone| (attempt..until).contains(&step.at);
        let held = counts(play, holder, |step| is_meanwhile(step) && step.lease.is_some());
        let done = counts(play, waiter, |step| is_meanwhile(step) && step.lease.is_none());
        let left_out = held.iter().filter(|(kind, _)| !done.contains_key(*kind));
        let main = left_out.map(|(_, count)| *count).max().unwrap_or(0);
        // A waiter that wrongly works also leaves out the lines of the renewer, but those are rarer than steps.
        let is_background = |kind: &&String| {
            main >= STEPS && held.get(*kind).is_some_and(|count| *count <= main + 1)
        };
        let is_idle = done.keys().all(|kind| is_background(&kind));
        // A leader was never seen without its lock, lines after a release were, and each instance of a service
        // may write a heartbeat.
        let Profile { work, service_time, locks, .. } = &play.profile;
        let is_unproven = |kind: &String| {
            (service_time.is_some() && work.writes.contains(kind))
                || ((locks[play.lock].is_kept() || work.trails) && work.lines.contains(kind))
        };
        let background = done.keys().filter(|kind| is_background(kind) || is_unproven(kind));
        Waiter { is_idle, background: background.cloned().collect() }
    }
}

/// How many of these steps there are of each kind.
fn counts(
    play: &Play,
    copy: &Seen<'_>,
    is_meant: impl Fn(&WorkDone) -> bool,
) -> BTreeMap<String, usize> {
    let recogniser = Recogniser::new(&play.profile.work);
    let steps = copy.judgement.steps.iter().filter(|step| is_meant(step));
    let mut counts = BTreeMap::new();
    for step in steps.filter_map(|step| recogniser.step(&copy.log.events[step.event].1)) {
        *counts.entry(step.kind).or_default() += 1;
    }
    counts
}

//! Learns a lock whose leases cannot be followed, from the lines that a second copy waits for.

use std::collections::{BTreeMap, BTreeSet};

use super::service::first_job;
use super::work::repeated;
use super::{Hints, connected, learn, with_roles};
use crate::guesses::template::counted_lines;
use crate::guesses::thresholds::{EXIT_LAG, GAP_SPREAD, PACES_AT_WORK};
use crate::log::{End, Event, Events, Key, Log, Micros};
use crate::profile::work::{Recogniser, beats};
use crate::profile::{Lock, Profile, Sample, Source};

/// For a program whose work has no lock that was recognised. Its repeated lines are work, if a second copy waits for them.
pub(crate) fn learn_blindly(
    logs: &[Log],
    hints: Hints<'_>,
    background: &BTreeSet<String>,
) -> Option<Profile> {
    let mut profile = learn(logs, hints, background);
    let with_all_keys = logs;
    let logs: Vec<Log> = logs.iter().map(|log| with_roles(&profile, log)).collect();
    profile.work = repeated(&logs, hints.work, background)?;
    let recogniser = Recogniser::new(&profile.work);
    let samples = logs.iter().map(|log| {
        let steps = log.events().filter(|(_, event)| recogniser.step(event).is_some());
        let lines: Vec<&str> = steps.clone().filter_map(|(_, event)| event.line()).collect();
        let mut steps: Vec<Micros> = steps.map(|(at, _)| at).collect();
        if profile.is_service() {
            steps.truncate(first_job(&profile, &steps).len());
            // The next job may follow without a break.
            steps.truncate(counted_lines(&lines).unwrap_or(usize::MAX));
        }
        let from = connected(log);
        let (first_step, last_step) = (steps.first()? - from, steps.last()? - from);
        let length = if profile.is_service() { last_step } else { log.until - from };
        let is_at_work = log.until - steps.last()? < PACES_AT_WORK * profile.work.pace;
        Some(vec![Sample {
            length,
            is_cut_off: log.end == End::Stopped && is_at_work,
            steps: steps.len(),
            can_overlap: !profile.is_service() || repeats_within_job(&profile, &steps),
            first_step: first_step.max(0),
            last_step,
            ..Sample::default()
        }])
    });
    let samples = samples.collect::<Option<_>>()?;
    let lock = Lock {
        lead: profile.lead,
        is_chosen: true,
        source: Source::Observed,
        is_opaque: true,
        outlasted_key: with_all_keys.iter().find_map(|log| outlasted_key(log, &recogniser)),
        is_given_back: logs.iter().all(|log| is_given_back(log, &recogniser)),
        samples,
        ..Lock::default()
    };
    profile.locks.insert(0, lock);
    Some(profile)
}

/// The kinds of lines that a second copy has printed while the first was at work.
pub(crate) fn printed_by_waiter(profile: &Profile, log: &Log) -> BTreeSet<String> {
    let work = &profile.work;
    let exit =
        log.of_copy(0).time_of(|event| matches!(event, Event::Exited(_))).unwrap_or(log.until);
    let mut of_first: BTreeMap<String, Vec<Micros>> = BTreeMap::new();
    log.of_copy(0)
        .lines()
        .for_each(|(at, line)| of_first.entry(work.kind_of(line)).or_default().push(at));
    let lines = log.of_copy(1).lines();
    let meanwhile = lines.map(|(at, line)| (at, work.kind_of(line))).filter(|(at, kind)| {
        // A service stays when its job is done.
        let times = of_first.get(kind).filter(|_| profile.is_service());
        let done = times.and_then(|times| first_job(profile, times).last().copied());
        *at < done.unwrap_or(exit - EXIT_LAG)
    });
    meanwhile.map(|(_, kind)| kind).collect()
}

/// A key that is created on a condition before the first step, and expires unrenewed before the last. Returns its TTL
/// too. Such a key is not recognised as a lock if the job never gets to release it.
fn outlasted_key(log: &Log, recogniser: &Recogniser) -> Option<(Key, Micros)> {
    let mut steps = log.events().filter(|(_, event)| recogniser.step(event).is_some());
    let work = steps.next()?.0..steps.next_back()?.0;
    let mut claims = log
        .requests()
        .filter(|(at, it)| *at <= work.start && it.is_conditional && it.before.is_none());
    claims.find_map(|(at, claim)| {
        let (_, last) =
            log.requests().rfind(|(at, it)| *at <= work.start && it.key == claim.key)?;
        let expires = last.after.as_ref().map(|key| key.expires).filter(|at| work.contains(at))?;
        let mut later = log.between(work.start, expires).iter().filter_map(|it| it.event.request());
        let is_written_again = later.any(|it| it.key == claim.key && it.is_write);
        (!is_written_again).then(|| (claim.key.clone(), expires - at))
    })
}

/// Whether a key that is written before the first step gets another kind of write later.
fn is_given_back(log: &Log, recogniser: &Recogniser) -> bool {
    let began = log.time_of(|event| recogniser.step(event).is_some()).unwrap_or(0);
    let mut claims = BTreeMap::new();
    log.events().any(|(at, event)| {
        let Event::Write { signature, key } = event else { return false };
        claims.extend((at < began).then_some((key, signature)));
        claims.get(key).is_some_and(|claim| *claim != signature)
    })
}

/// If many other steps come between two of a kind, each kind may come only once in a job.
fn repeats_within_job(profile: &Profile, steps: &[Micros]) -> bool {
    let gaps = beats(steps.iter().copied()).windows(2).map(|pair| pair[1] - pair[0]).collect();
    super::median(gaps).is_none_or(|gap| gap * GAP_SPREAD >= profile.work.pace)
}

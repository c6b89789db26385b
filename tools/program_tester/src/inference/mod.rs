//! From undisturbed runs to a profile.

pub(crate) mod baseline;
mod early_reads;
pub(crate) mod exclusion;
pub(crate) mod locks;
pub(crate) mod opaque;
mod samples;
pub(crate) mod service;
pub(crate) mod test_runner;
pub(crate) mod waiter;
mod work;

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::activity::Activity;
use crate::analysis::ledger::{Lease, Ledger};
use crate::guesses::template::digest;
use crate::guesses::thresholds::PROMPT_COMPLAINT;
use crate::log::{Effect, End, Event, Events, Log, Micros, Request};
use crate::profile::work::Work;
use crate::profile::{Lock, Profile, Source};
use crate::results::allowance::allowed_at;
use crate::{Allowance, Harness, ProgramKind, Role};
use samples::measure;
pub(crate) use work::repeated;

/// What is known about the program, apart from its undisturbed runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hints<'a> {
    /// Patterns of the locks to disturb. Without any, all are.
    pub(crate) keys: &'a [String],
    /// The patterns of the keys that are known to be locks. `None`: all that may be count as such.
    pub(crate) locks: Option<&'a [String]>,
    /// The command line, to tell its test runner.
    pub(crate) command: &'a str,
    pub(crate) allowed: &'a [Allowance],
    /// The value of `--for`.
    pub(crate) service_time: Option<Micros>,
    /// The expression for lines of work.
    pub(crate) work: Option<&'a str>,
    pub(crate) patience: Micros,
    pub(crate) long_watch: Option<Micros>,
    pub(crate) has_virtual_time: bool,
    pub(crate) servers: usize,
    /// Whether two copies can put a guess to the test: that lines after the release are work.
    pub(crate) has_copies: bool,
    pub(crate) harness: Option<&'a Harness>,
}

/// `background` has the kinds of lines and writes that are known not to be work.
pub(crate) fn learn(logs: &[Log], hints: Hints<'_>, background: &BTreeSet<String>) -> Profile {
    let counts = |lock: &Lock| hints.locks.is_none_or(|known| known.contains(&lock.pattern));
    let (mut locks, others): (Vec<Lock>, _) =
        locks::find(logs, hints.keys).into_iter().partition(counts);
    for lock in &mut locks {
        if hints.locks.is_some() {
            lock.source = lock.source.max(Source::Observed);
        }
        lock.allowed = allowed_at(hints.allowed, lock);
    }
    let left_out = |is_confirmed: bool| {
        let meant =
            others.iter().filter(|lock| lock.is_likely && lock.is_confirmed() == is_confirmed);
        meant.map(|lock| lock.pattern.clone()).collect()
    };
    let is_service = logs.iter().any(|log| log.end == End::Stopped);
    let mut harness = hints.harness.cloned().unwrap_or_default();
    harness.kind =
        hints.service_time.filter(|_| is_service).map_or(harness.kind, ProgramKind::Service);
    let mut profile = Profile {
        ignores_work: harness.has_instances() || harness.has_check() && hints.work.is_none(),
        harness,
        is_work_named: hints.work.is_some(),
        is_suite: test_runner::is_suite(hints.command, logs),
        read_then_written: early_reads::read_then_written(logs),
        checked_then_set: logs.iter().find_map(early_reads::checked_then_set).cloned(),
        unfollowed: locks::unfollowed(logs, hints.keys),
        locks,
        skipped_keys: left_out(false),
        minor_locks: left_out(true),
        scripts: logs.iter().flat_map(|log| log.scripts.iter().cloned()).collect(),
        duration: logs.iter().map(Log::cut).max().unwrap_or(0),
        patience: hints.patience,
        long_watch: hints.long_watch,
        has_virtual_time: hints.has_virtual_time,
        servers: hints.servers,
        lead: logs
            .iter()
            .map(|log| log.requests().next().map_or(connected(log), |(at, _)| at))
            .max()
            .unwrap_or(0),
        ..Profile::default()
    };
    let mut data_times = Vec::new();
    for log in logs {
        let keys = lock_keys(&profile, log);
        if profile.harness.has_setup {
            profile.planted_keys.extend(keys.keys().filter_map(|key| planted(log, key)));
        }
        for parts in by_request(log).filter(|parts| parts.len() > 1) {
            let granted = parts
                .iter()
                .filter(|it| it.effect() == Effect::Added)
                .find_map(|it| keys.get_key_value(&*it.key));
            if let Some((key, lock)) = granted {
                profile.locks[*lock].further_key =
                    parts.iter().map(|it| it.key.clone()).find(|it| it != key);
            }
        }
        let of_locks = keys_of_locks(log, &keys);
        let data = log.requests().filter(|(_, request)| !of_locks.contains(&*request.key));
        data_times.push(data.clone().map(|(at, _)| at).collect());
        profile.data_nodes.extend(data.map(|(_, request)| request.node));
        let cut = log.cut();
        let farewell = log.lines().filter(|(at, _)| *at > cut);
        profile.usual_lines.extend(farewell.map(|(_, line)| digest(line)));
    }
    let with_reads = logs;
    let logs: Vec<Log> = logs.iter().map(|log| with_roles(&profile, log)).collect();
    let analysed = |profile: &Profile| {
        logs.iter().map(|log| Activity::new(profile, log.of_copy(0))).collect::<Vec<_>>()
    };
    let activities = analysed(&profile);
    let workers =
        activities.iter().map(|activity| overlaps(&mut profile.locks, &activity.ledger.leases));
    let workers = workers.max().unwrap_or(1);
    let runs: Vec<(&Log, &Activity<'_>)> = logs.iter().zip(&activities).collect();
    profile.usual_lines.extend(usual_lines(&runs));
    if !profile.ignores_work {
        profile.work = work::find(&profile, &runs, &data_times, hints, background);
    }
    profile.work.workers = workers;
    let activities = analysed(&profile);
    for (index, lock) in profile.locks.iter_mut().enumerate() {
        measure(index, lock, &logs, &activities, &profile.work);
        if let Some((log, run)) = with_reads.last().zip(activities.last()) {
            lock.waits = samples::waits(index, log, run);
        }
        lock.has_early_read = with_reads.iter().zip(&activities).any(|(log, run)| {
            run.leases(index).next().is_some_and(|lease| early_reads::has_early_read(log, lease))
        });
    }
    profile
}

/// The database and the name of a key, if it was there before the first request on it.
fn planted(log: &Log, key: &str) -> Option<(u32, String)> {
    let (_, first) = log.requests().find(|(_, request)| request.key == key)?;
    let name = key.strip_suffix(&format!(" (db {})", first.database)).unwrap_or(key);
    first.before.as_ref().map(|_| (first.database, name.to_owned()))
}

fn connected(log: &Log) -> Micros {
    log.time_of(|event| matches!(event, Event::Connected)).unwrap_or(0)
}

/// The events of each request: one for each of its keys.
fn by_request(log: &Log) -> impl Iterator<Item = Vec<&Request>> {
    let mut parts = log.requests().map(|(_, request)| request).peekable();
    std::iter::from_fn(move || {
        let mut same = vec![parts.next()?];
        same.extend(std::iter::from_fn(|| parts.next_if(|next| next.position > 0)));
        Some(same)
    })
}

fn lock_keys<'a>(profile: &Profile, log: &'a Log) -> BTreeMap<&'a str, usize> {
    let mut keys = BTreeMap::new();
    for (_, request) in log.requests() {
        if !keys.contains_key(request.key.as_str()) {
            let lock = profile.lock_acquired_by(&request.key, &request.signature);
            keys.extend(lock.map(|lock| (request.key.as_str(), lock)));
        }
    }
    keys
}

/// The locks, and the keys that a request names together with one, such as queues and signals.
fn keys_of_locks<'a>(log: &'a Log, locks: &BTreeMap<&str, usize>) -> BTreeSet<&'a str> {
    let has_lock = |parts: &Vec<&Request>| parts.iter().any(|part| locks.contains_key(&*part.key));
    by_request(log).filter(has_lock).flatten().map(|part| part.key.as_str()).collect()
}

/// An undisturbed run as it would have been recorded with the profile, up to the shutdown of a service.
pub fn with_roles(profile: &Profile, log: &Log) -> Log {
    let keys = lock_keys(profile, log);
    let of_locks = keys_of_locks(log, &keys);
    let mut ledger = Ledger::default();
    let mut events = Vec::new();
    let until = log.cut();
    for (at, event) in log.events().take_while(|(_, event)| !matches!(event, Event::Shutdown)) {
        let Event::Request(request) = event else {
            ledger.follow(&profile.locks, at, event);
            events.push((at, event.clone()));
            continue;
        };

        if let Some(&lock) = keys.get(request.key.as_str()) {
            let mut request = request.clone();
            request.part = Some((lock, ledger.role(&profile.locks[lock], &request)));
            ledger.apply(&profile.locks, at, &request);
            events.push((at, Event::Request(request)));
        } else if request.is_write && request.position == 0 && !of_locks.contains(&*request.key) {
            let (signature, key) = (request.signature.clone(), request.key.clone());
            events.push((at, Event::Write { signature, key }));
        }
    }
    Log {
        until,
        end: log.end,
        logged: log
            .logged
            .iter()
            .filter(|logged| log.end != End::Stopped || logged.at <= until)
            .cloned()
            .collect(),
        ..Log::of(events)
    }
}

/// Marks the locks that are held together with another key. Returns the most leases held at once.
fn overlaps(locks: &mut [Lock], leases: &[Lease]) -> usize {
    let mut held: Vec<&Lease> = Vec::new();
    let mut most = 1;
    for lease in leases {
        held.retain(|earlier| earlier.until > lease.from);
        for other in held.iter().filter(|other| other.key != lease.key) {
            locks[other.lock].is_concurrent = true;
            locks[lease.lock].is_concurrent = true;
        }
        held.push(lease);
        most = most.max(held.len());
    }
    most
}

/// A line that only follows stray renewals is the complaint about them.
fn usual_lines(runs: &[(&Log, &Activity<'_>)]) -> BTreeSet<u64> {
    let mut lines = BTreeSet::new();
    for (log, activity) in runs {
        let strays: Vec<Micros> = activity.strays().map(|stray| stray.at).collect();
        let follows_stray = |at: Micros| {
            let next = strays.partition_point(|stray| *stray <= at);
            strays[..next].last().is_some_and(|stray| at - stray < PROMPT_COMPLAINT)
        };
        lines.extend(
            log.lines().filter(|(at, _)| !follows_stray(*at)).map(|(_, line)| digest(line)),
        );
    }
    lines
}

fn median(mut times: Vec<Micros>) -> Option<Micros> {
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

/// The kinds of lines and writes that went on while the first attempt was delayed or denied. They come from
/// another part of the program, because its work still waits for the lock.
pub(crate) fn background(work: &Work, log: &Log) -> BTreeSet<String> {
    let is_start = |event: &Event| matches!(event, Event::Fault { .. });
    let waiting = log.events().skip_while(|(_, event)| !is_start(event));
    let is_grant = |event: &Event| matches!(event, Event::Request(request) if request.effect() != Effect::None);
    let waiting =
        waiting.take_while(|(_, event)| !matches!(event, Event::GaveUp) && !is_grant(event));
    waiting.filter_map(|(_, event)| Some(work.candidate(event)?.kind)).collect()
}

/// Learns from a stalled run whether a lock is renewed when its work takes longer.
pub(crate) fn add_renewals(lock: &mut Lock, index: usize, stalled: &Log) {
    for (_, request) in stalled.requests() {
        let is_renewal = request.effect() == Effect::Renewed
            || request.role() == Some(Role::Renew) && request.error.is_none();
        if is_renewal && request.part.is_some_and(|(lock, _)| lock == index) {
            let usage = lock.usages.entry(request.signature.clone()).or_default();

            usage.renews = true;
            usage.has_token |= request.token.is_some();
            usage.needs_cache |= request.needs_cache;
            lock.renews_after_stall = true;
        }
    }
}

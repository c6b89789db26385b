//! From undisturbed runs to a profile.

pub(crate) mod baseline;
mod early_reads;
pub(crate) mod exclusion;
mod locks;
pub(crate) mod opaque;
pub(crate) mod service;
pub(crate) mod template;
pub(crate) mod test_runner;
pub(crate) mod thresholds;
pub(crate) mod waiter;
pub(crate) mod words;
mod work;

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::activity::Activity;
use crate::analysis::ledger::{Lease, Ledger};
use crate::analysis::unprotected::Lapse;
use crate::inference::template::digest;
use crate::log::{Effect, End, Event, Events, Log, Micros, NEVER, Request};
use crate::profile::{Lock, Profile, Sample, Source};
use crate::work::Work;
use crate::{Allowance, Harness, Role};
use thresholds::{GRACE, PROMPT_COMPLAINT, WAIT_IN_WORK};

/// What is known about the program, apart from its undisturbed runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hints<'a> {
    /// Patterns of the locks to disturb. Without any, all are.
    pub(crate) keys: &'a [String],
    /// The patterns of the keys that are known to be locks. `None`: all that may be count as such.
    pub(crate) locks: Option<&'a [String]>,
    pub(crate) allowed: &'a [Allowance],
    /// The value of `--for`.
    pub(crate) service_time: Option<Micros>,
    /// The expression for lines of work.
    pub(crate) work: Option<&'a str>,
    pub(crate) patience: Micros,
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
        let allowed = hints.allowed.iter().filter(|allowance| allowance.names(lock));
        lock.allowed = allowed.map(|allowance| allowance.hazard).collect();
    }
    let left_out = |is_confirmed: bool| {
        let meant =
            others.iter().filter(|lock| lock.is_likely && lock.is_confirmed() == is_confirmed);
        meant.map(|lock| lock.pattern.clone()).collect()
    };
    let is_service = logs.iter().any(|log| log.end == End::Stopped);
    let harness = hints.harness.cloned().unwrap_or_default();
    let mut profile = Profile {
        ignores_work: harness.has_server || harness.has_check() && hints.work.is_none(),
        harness,
        read_then_written: early_reads::read_then_written(logs),
        locks,
        skipped_keys: left_out(false),
        minor_locks: left_out(true),
        service_time: hints.service_time.filter(|_| is_service),
        scripts: logs.iter().flat_map(|log| log.scripts.iter().cloned()).collect(),
        duration: logs.iter().map(Log::cut).max().unwrap_or(0),
        patience: hints.patience,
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
        lock.has_early_read = with_reads.iter().zip(&activities).any(|(log, run)| {
            run.leases(index).next().is_some_and(|lease| early_reads::has_early_read(log, lease))
        });
    }
    profile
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
pub(crate) fn with_roles(profile: &Profile, log: &Log) -> Log {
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

fn measure(index: usize, lock: &mut Lock, logs: &[Log], runs: &[Activity<'_>], work: &Work) {
    let mut intervals = Vec::new();
    for (log, run) in logs.iter().zip(runs) {
        let own = run.ledger.leases.iter().enumerate().filter(|(_, lease)| lease.lock == index);
        let mut samples = Vec::new();
        let mut per_key: BTreeMap<&str, usize> = BTreeMap::new();
        for (number, lease) in own {
            let is_shared = lock.is_concurrent && !work.names_keys;
            let steps =
                run.steps_during(number).filter(|step| is_shared || step.lease == Some(number));
            let times: Vec<Micros> = steps.clone().map(|step| step.at).collect();
            let mut sample = sample(lease, &times, log.until);
            sample.is_cut_off =
                log.end == End::Stopped && !lease.is_released && lease.covers(log.until);
            if samples.is_empty() {
                lock.lead = lock.lead.max(lease.from);
            }
            for step in steps {
                let kind = work.candidate(step.event).map(|found| found.kind);
                let at = step.at - lease.from;
                sample.phases.entry(kind.unwrap_or_default()).or_insert((at, at)).1 = at;
            }
            // Lines with random words are each a kind of their own.
            sample.phases.retain(|_, (first, last)| *last - *first > GRACE);
            let on_key = log.between(lease.from, lease.until).iter().filter_map(|entry| {
                Some((entry.at, entry.event.request().filter(|request| request.key == lease.key)?))
            });
            let rests =
                on_key.filter_map(|(at, request)| Some(request.after.as_ref()?.expires - at));
            sample.longest_rest = rests.filter(|rest| *rest < NEVER / 2).max().unwrap_or(0);
            let works_on = run.unprotected(Lapse::GoesOn).filter(|late| late.key == lease.key);
            if works_on.is_some_and(|late| {
                lease.has_expired(late.at) && lease.let_go.is_none_or(|end| end > late.at)
            }) {
                lock.overrun =
                    Some(lock.overrun.map_or(sample.steps, |steps| steps.min(sample.steps)));
            }
            samples.push(sample);
            let grants = std::iter::once(&lease.from).chain(&lease.renewals);
            intervals.extend(grants.zip(&lease.renewals).map(|(before, at)| at - before));
            *per_key.entry(&lease.key).or_default() += 1;
        }
        lock.samples.push(samples);
        let denied = log.requests().filter(|(_, request)| request.is_denied());
        let contended = denied.filter_map(|(_, request)| per_key.get(request.key.as_str()));
        lock.contenders = contended.fold(lock.contenders, |most, leases| most.max(*leases).max(2));
    }
    let keys = runs.iter().map(|run| {
        let own = run.ledger.leases.iter().filter(|lease| lease.lock == index);
        own.map(|lease| &lease.key).collect::<BTreeSet<_>>()
    });
    lock.has_fresh_keys =
        keys.collect::<Vec<_>>().windows(2).all(|runs| runs[0].is_disjoint(&runs[1]));
    if logs.iter().any(|log| log.end == End::Stopped) {
        service::keep_comparable_leases(lock);
    }
    lock.interval = median(intervals);
    lock.ttl = lock
        .leases()
        .max_by_key(|lease| (lease.ttl.is_some(), lease.is_released, lease.length))
        .and_then(|lease| lease.ttl);
}

fn sample(lease: &Lease, steps: &[Micros], end: Micros) -> Sample {
    let until = lease.until.min(end);
    let waits_after = |count: usize, until: Micros| {
        steps[..count].iter().rposition(|at| until - at > WAIT_IN_WORK)
    };
    let last_wait = waits_after(steps.len(), until);
    let late_step = last_wait.and_then(|last| waits_after(last, steps[last]));
    Sample {
        length: until - lease.from,
        ttl: lease.ttl,
        renewals: lease.renewals.len() as u32,
        quiet: until - lease.last_grant(),
        is_released: lease.let_go.is_some(),
        has_expired: lease.has_expired(end),
        steps: steps.len(),
        first_step: steps.first().map_or(0, |at| at - lease.from),
        last_step: steps.last().map_or(0, |at| at - lease.from),
        late_step: late_step.map(|index| index as u32 + 1),
        ..Sample::default()
    }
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
            if request.effect() == Effect::Renewed {
                usage.source = Source::Observed;
            }
            usage.renews = true;
            usage.has_token |= request.token.is_some();
            usage.needs_cache |= request.needs_cache;
            lock.renews_after_stall = true;
        }
    }
}

//! From undisturbed runs to a profile.

mod locks;
pub(crate) mod service;
pub(crate) mod template;
pub(crate) mod test_runner;
mod work;

use std::collections::{BTreeMap, BTreeSet};

use crate::inference::template::{counted_lines, digest};
use crate::judge::ledger::{Lease, Ledger};
use crate::judge::{Judgement, Symptom, judge};
use crate::log::{Effect, End, Event, Log, MS, Micros, NEVER, Request};
use crate::profile::{Lock, Profile, Sample};
use crate::work::{GRACE, Recogniser, Work};
use crate::{Allowance, Role};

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
}

/// `background` has the kinds of lines and writes that are known not to be work.
pub(crate) fn learn(logs: &[Log], hints: Hints<'_>, background: &BTreeSet<String>) -> Profile {
    let counts = |lock: &Lock| hints.locks.is_none_or(|known| known.contains(&lock.pattern));
    let (mut locks, others): (Vec<Lock>, _) =
        locks::find(logs, hints.keys).into_iter().partition(counts);
    for lock in &mut locks {
        lock.is_confirmed |= hints.locks.is_some();
        let allowed = hints.allowed.iter().filter(|allowance| allowance.names(lock));
        lock.allowed = allowed.map(|allowance| allowance.hazard).collect();
    }
    let left_out = |is_confirmed: bool| {
        let meant =
            others.iter().filter(|lock| lock.is_likely && lock.is_confirmed == is_confirmed);
        meant.map(|lock| lock.pattern.clone()).collect()
    };
    let is_service = logs.iter().any(|log| log.end == End::Stopped);
    let mut profile = Profile {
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
    let logs: Vec<Log> = logs.iter().map(|log| with_roles(&profile, log)).collect();
    let judged = |profile: &Profile| logs.iter().map(|log| judge(profile, log)).collect::<Vec<_>>();
    let judgements = judged(&profile);
    let workers =
        judgements.iter().map(|judged| overlaps(&mut profile.locks, &judged.ledger.leases));
    let workers = workers.max().unwrap_or(1);
    let runs: Vec<(&Log, &Judgement)> = logs.iter().zip(&judgements).collect();
    profile.usual_lines.extend(usual_lines(&runs));
    profile.work = work::find(&profile, &runs, &data_times, hints, background);
    profile.work.workers = workers;
    let judgements = judged(&profile);
    for (index, lock) in profile.locks.iter_mut().enumerate() {
        measure(index, lock, &logs, &judgements, &profile.work);
    }
    profile
}

fn connected(log: &Log) -> Micros {
    log.time_of(|event| matches!(event, Event::Connected)).unwrap_or(0)
}

/// For a program whose work has no lock that was recognised. Its repeated lines are work, if a second copy waits for them.
pub(crate) fn learn_blindly(
    logs: &[Log],
    hints: Hints<'_>,
    background: &BTreeSet<String>,
) -> Option<Profile> {
    let mut profile = learn(logs, hints, background);
    let logs: Vec<Log> = logs.iter().map(|log| with_roles(&profile, log)).collect();
    profile.work = work::repeated(&logs, hints.work, background)?;
    let recogniser = Recogniser::new(&profile.work);
    let samples = logs.iter().map(|log| {
        let steps = log.events.iter().filter(|(_, event)| recogniser.step(event).is_some());
        let lines: Vec<&str> = steps.clone().filter_map(|(_, event)| event.line()).collect();
        let mut steps: Vec<Micros> = steps.map(|(at, _)| *at).collect();
        if profile.service_time.is_some() {
            steps.truncate(profile.work.first_job(&steps).len());
            // The next job may follow without a break.
            steps.truncate(counted_lines(&lines).unwrap_or(usize::MAX));
        }
        let from = connected(log);
        let (first_step, last_step) = (steps.first()? - from, steps.last()? - from);
        let length = if profile.service_time.is_some() { last_step } else { log.until - from };
        let is_at_work = log.until - steps.last()? < 2 * profile.work.pace;
        Some(vec![Sample {
            length,
            is_cut_off: log.end == End::Stopped && is_at_work,
            steps: steps.len(),
            first_step: first_step.max(0),
            last_step,
            ..Sample::default()
        }])
    });
    let samples = samples.collect::<Option<_>>()?;
    let lock = Lock {
        lead: profile.lead,
        is_chosen: true,
        is_confirmed: true,
        is_opaque: true,
        samples,
        ..Lock::default()
    };
    profile.locks.insert(0, lock);
    Some(profile)
}

/// The kinds of lines that a second copy has printed while the first was at work.
pub(crate) fn printed_by_waiter(profile: &Profile, log: &Log) -> BTreeSet<String> {
    let work = &profile.work;
    let exit = log.time_of(|event| matches!(event, Event::Exited(_))).unwrap_or(log.until);
    let mut of_first: BTreeMap<String, Vec<Micros>> = BTreeMap::new();
    log.lines().for_each(|(at, line)| of_first.entry(work.kind_of(line)).or_default().push(at));
    let lines = log.others.iter().flat_map(Log::lines);
    let meanwhile = lines.map(|(at, line)| (at, work.kind_of(line))).filter(|(at, kind)| {
        // A service stays when its job is done.
        let times = of_first.get(kind).filter(|_| profile.service_time.is_some());
        let done = times.and_then(|times| work.first_job(times).last().copied());
        *at < done.unwrap_or(exit - GRACE / 4)
    });
    meanwhile.map(|(_, kind)| kind).collect()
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
    for (at, event) in log.events.iter().take_while(|(_, event)| !matches!(event, Event::Shutdown))
    {
        let Event::Request(request) = event else {
            if let Event::Flushed { node, database } = event {
                ledger.flush(&profile.locks, *at, *node, *database);
            }
            events.push((*at, event.clone()));
            continue;
        };

        if let Some(&lock) = keys.get(request.key.as_str()) {
            let mut request = request.clone();
            request.part = Some((lock, ledger.role(&profile.locks[lock], &request)));
            ledger.apply(&profile.locks, *at, &request);
            events.push((*at, Event::Request(request)));
        } else if request.is_write && request.position == 0 && !of_locks.contains(&*request.key) {
            let (signature, key) = (request.signature.clone(), request.key.clone());
            events.push((*at, Event::Write { signature, key }));
        }
    }
    Log {
        events,
        until,
        end: log.end,
        logged: log
            .logged
            .iter()
            .filter(|logged| log.end != End::Stopped || logged.at <= until)
            .cloned()
            .collect(),
        ..Log::default()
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
fn usual_lines(runs: &[(&Log, &Judgement)]) -> BTreeSet<u64> {
    let mut lines = BTreeSet::new();
    for (log, judgement) in runs {
        let follows_stray = |at: Micros| {
            let next = judgement.strays.partition_point(|stray| stray.0 <= at);
            judgement.strays[..next].last().is_some_and(|stray| at - stray.0 < 20 * MS)
        };
        lines.extend(
            log.lines().filter(|(at, _)| !follows_stray(*at)).map(|(_, line)| digest(line)),
        );
    }
    lines
}

fn measure(index: usize, lock: &mut Lock, logs: &[Log], runs: &[Judgement], work: &Work) {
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
                let kind = work.candidate(&log.events[step.event].1).map(|found| found.kind);
                let at = step.at - lease.from;
                sample.phases.entry(kind.unwrap_or_default()).or_insert((at, at)).1 = at;
            }
            // Lines with random words are each a kind of their own.
            sample.phases.retain(|_, (first, last)| *last - *first > GRACE);
            let during = &log.events[log.events.partition_point(|(at, _)| *at < lease.from)..];
            let on_key =
                during.iter().take_while(|(at, _)| lease.covers(*at)).filter_map(|(at, event)| {
                    let Event::Request(request) = event else { return None };
                    (request.key == lease.key).then_some((at, request))
                });
            let rests =
                on_key.filter_map(|(at, request)| Some(request.after.as_ref()?.expires - at));
            sample.longest_rest = rests.filter(|rest| *rest < NEVER / 2).max().unwrap_or(0);
            let works_on = run.sign(Symptom::WorksOn).filter(|sign| sign.key == lease.key);
            if works_on.is_some_and(|sign| {
                lease.has_expired(sign.at) && lease.let_go.is_none_or(|end| end > sign.at)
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
    let waits_after =
        |count: usize, until: Micros| steps[..count].iter().rposition(|at| until - at > 50 * MS);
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
    let waiting = log.events.iter().skip_while(|(_, event)| !is_start(event));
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

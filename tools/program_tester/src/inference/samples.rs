//! Measures the leases of a lock in the undisturbed runs.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::Waits;

use super::{median, service};
use crate::Role;
use crate::analysis::activity::Activity;
use crate::analysis::ledger::Lease;
use crate::analysis::unprotected::Lapse;
use crate::guesses::thresholds::{GRACE, OUTPUT_LAG, SHORTEST_OVERLAP, WAIT_IN_WORK};
use crate::log::{Effect, End, Events, Log, Micros, NEVER};
use crate::profile::work::{Recogniser, Work, beats};
use crate::profile::{Lock, Sample};

pub(super) fn measure(
    index: usize,
    lock: &mut Lock,
    logs: &[Log],
    runs: &[Activity<'_>],
    work: &Work,
) {
    let mut intervals = Vec::new();
    for (log, run) in logs.iter().zip(runs) {
        let own = run.ledger.leases.iter().enumerate().filter(|(_, lease)| lease.lock == index);
        let mut samples = Vec::new();
        let mut held_until = 0;
        lock.is_reentered |=
            run.attempts().any(|ran| ran.lock == index && ran.request.effect() == Effect::Counted);
        let mut per_key: BTreeMap<&str, usize> = BTreeMap::new();
        for (number, lease) in own {
            let is_shared = lock.is_concurrent && !work.names_keys;
            let steps =
                run.steps_during(number).filter(|step| is_shared || step.lease == Some(number));
            let times: Vec<Micros> = steps.clone().map(|step| step.at).collect();
            let mut sample = sample(lease, &times, log.until);
            sample.is_cut_off =
                log.end == End::Stopped && !lease.is_released && lease.covers(log.until);
            sample.is_nested = lease.from < held_until && !per_key.contains_key(&*lease.key);
            held_until = held_until.max(lease.until);
            let mut kinds = log
                .between(lease.from, lease.until + OUTPUT_LAG)
                .iter()
                .filter_map(|entry| work.candidate(&entry.event));
            sample.shows_section =
                sample.steps > 0 || kinds.any(|step| work.left_out.get(&step.kind) == Some(&true));
            sample.can_overlap = beats(times).len() > work.steps_to_notice()
                && sample.last_step - sample.first_step > SHORTEST_OVERLAP + work.pace;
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
            let checks = on_key.clone().filter(|(_, it)| it.role() == Some(Role::Check));
            sample.checks = (checks.count() / lock.nodes.len().max(1)) as u32;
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
        let periods = logs
            .iter()
            .zip(runs)
            .map(|(log, run)| service::period(&Vec::from_iter(run.leases(index)), log.until));
        lock.period = periods.collect::<Option<Vec<_>>>().into_iter().flatten().max();
    }
    lock.has_late_output = lock.has_work() && has_late_output(logs, runs, work);
    lock.interval = median(intervals);
    lock.ttl = lock
        .leases()
        .max_by_key(|lease| (lease.ttl.is_some(), lease.is_released, lease.length))
        .and_then(|lease| lease.ttl);
}

/// The waits for the keys of a lock, as the lock history has them. That sees no output, so each step of work ends a time
/// in which it has seen no life.
pub(super) fn waits(lock: usize, log: &Log, run: &Activity<'_>) -> Waits {
    let mut all = Waits::default();
    for (_, waits) in log.waits.iter().filter(|(key, _)| run.tried_keys(lock).any(|it| it == key)) {
        let steps = run.steps.iter().map(|step| step.at).filter(|at| waits.silence.contains(at));
        let signs = Vec::from_iter(
            [waits.silence.start].into_iter().chain(steps).chain([waits.silence.end]),
        );
        let silence =
            signs.windows(2).map(|pair| pair[0]..pair[1]).max_by_key(|it| it.end - it.start);
        all.merge(&Waits { silence: silence.unwrap_or_default(), ..*waits });
    }
    all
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
        is_freed: lease.is_released,
        has_expired: lease.has_expired(end),
        steps: steps.len(),
        first_step: steps.first().map_or(0, |at| at - lease.from),
        last_step: steps.last().map_or(0, |at| at - lease.from),
        late_step: late_step.map(|index| index as u32 + 1),
        ..Sample::default()
    }
}

/// Whether a kind of line or write mostly comes after a release. If the user has named the work, only that counts.
/// A single line may just have been read late.
fn has_late_output(logs: &[Log], runs: &[Activity<'_>], work: &Work) -> bool {
    let recogniser = Recogniser::new(work);
    let mut balances: BTreeMap<String, i64> = BTreeMap::new();
    for (log, run) in logs.iter().zip(runs) {
        let mut leases = run.ledger.leases.iter().peekable();
        let mut held_until = None;
        for (at, event) in log
            .events()
            .filter(|(_, event)| work.regex.is_none() || recogniser.step(event).is_some())
        {
            while let Some(lease) = leases.next_if(|lease| lease.from <= at) {
                held_until = held_until.max(Some(lease.until));
            }
            if let Some((until, step)) = held_until.zip(work.candidate(event)) {
                *balances.entry(step.kind).or_default() += if at > until { 1 } else { -1 };
            }
        }
    }
    balances.values().any(|balance| *balance > 0)
}

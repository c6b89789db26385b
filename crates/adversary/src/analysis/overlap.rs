//! Finds the times in which two copies have worked at once under the same lock.

use std::collections::{BTreeMap, BTreeSet};

use super::activity::Activity;
use super::contention::Contention;
use super::ledger::Lease;
use crate::Role;
use crate::inference::template::{is_clock, words};
use crate::inference::thresholds::{
    BATCHED_GAP, BEAT, BREAK_IN_WORK, GAP_SPREAD, OUTPUT_LAG, SHORTEST_OVERLAP, SLOWEST_OVERLAP,
    STEPS,
};
use crate::log::{Entry, Event, Key, Micros};
use crate::play::Play;
use crate::profile::Exclusion;
use crate::work::{Work, beats};

/// Steps of one kind that one copy has done without a break, after the same lease or attempt.
#[derive(Clone, Debug)]
pub(crate) struct Stretch<'a> {
    pub(crate) copy: usize,
    kind: String,
    /// The index of the lock, and its key. That is empty if it is unknown.
    pub(crate) lock: (usize, Key),
    /// The index of the latest lease in the copy's ledger, unless it has tried again since releasing that.
    pub(crate) lease: Option<usize>,
    pub(crate) steps: Vec<(Micros, &'a Event)>,
}

/// Two copies have worked at once under the same lock.
#[derive(Clone, Debug)]
pub(crate) struct Overlap<'a> {
    pub(crate) stretches: [Stretch<'a>; 2],
    pub(crate) from: Micros,
    pub(crate) until: Micros,
}

/// With one copy, there are none.
#[derive(Default)]
pub(crate) struct Overlaps<'a> {
    /// The earliest.
    pub(crate) first: Option<Overlap<'a>>,
    /// What would be one, if the lines did not name different jobs. No key tells that they are the same.
    pub(crate) of_other_jobs: Option<Overlap<'a>>,
}

impl<'a> Overlaps<'a> {
    pub(super) fn new(play: &Play, copies: &[Activity<'a>], contention: &Contention<'_>) -> Self {
        if copies.len() < 2 {
            return Overlaps::default();
        }
        let is_exclusive = |lock: &(usize, Key)| {
            let known = &play.profile.locks[lock.0];
            known.is_chosen
                && (known.exclusion == Exclusion::Excluded || contention.contended.contains(lock))
                && !contention.shared.contains(&lock.1)
        };
        let all =
            copies.iter().enumerate().flat_map(|(number, copy)| stretches(play, number, copy));
        let all: Vec<Stretch<'a>> =
            all.filter(|stretch| stretch.steps.len() > 1 && is_exclusive(&stretch.lock)).collect();
        let work = &play.profile.work;
        let pairs = all.iter().flat_map(|one| all.iter().map(move |other| (one, other)));
        let (same, different): (Vec<Overlap<'a>>, _) = pairs
            .filter(|(one, other)| one.copy < other.copy && one.lock == other.lock)
            .filter_map(|(one, other)| overlap(work, one, other))
            .filter(|overlap| !work.may_trail() || names_same_items(copies, overlap))
            .partition(|overlap| !play.target().is_opaque || is_same_job(work, overlap, &all));
        Overlaps {
            first: same.into_iter().min_by_key(|overlap| overlap.from),
            of_other_jobs: different.into_iter().next(),
        }
    }
}

/// Whether two stretches take turns twice, each at its usual pace. A step in flight, a log that is written in
/// batches and jobs that follow each other do not.
fn overlap<'a>(work: &Work, one: &Stretch<'a>, other: &Stretch<'a>) -> Option<Overlap<'a>> {
    let from = one.steps.first()?.0.max(other.steps.first()?.0);
    let until = one.steps.last()?.0.min(other.steps.last()?.0);
    let counts = |margin: Micros| {
        [one, other].map(|stretch| {
            let times = stretch.steps.iter().map(|(at, _)| *at);
            beats(times.filter(|at| (from - margin..=until + margin).contains(at))).len()
        })
    };
    // A pause ends at a step of the other copy, so from then on both step at the same moments. Chance must not
    // decide whether the steps of that copy at both ends count.
    let (within, with_ends) = (counts(0), counts(BEAT));
    let (least, most) = (with_ends[0].min(with_ends[1]), within[0].max(within[1]));
    // After a pause, a batch from before it and a last one at the exit are two beats without any work.
    let is_batched = work.gap < work.pace / GAP_SPREAD && work.gap < BATCHED_GAP;
    let needed = work.steps_to_notice() + usize::from(is_batched);
    let is_paced = until - from <= SLOWEST_OVERLAP.of((least as Micros + 1) * work.pace);
    (least + 1 >= needed
        && most >= needed.max(STEPS)
        && is_paced
        && until - from > SHORTEST_OVERLAP)
        .then(|| Overlap { stretches: [one.clone(), other.clone()], from, until })
}

/// Whether both copies have printed the same numbers or names. Workers that claim items under the lock, and process
/// them afterwards, have not.
fn names_same_items(copies: &[Activity<'_>], overlap: &Overlap<'_>) -> bool {
    let [one, other] = overlap.stretches.each_ref().map(|stretch| {
        let items = copies[stretch.copy].steps.iter().filter_map(|step| {
            let mut words = words(step.event.line()?);
            words.retain(|word| !is_clock(word));
            let has_item =
                words.iter().any(|word| step.work.kind.split(' ').all(|fixed| fixed != word));
            has_item.then_some(words)
        });
        items.collect::<BTreeSet<_>>()
    });
    // A measured value may be equal by chance.
    2 * one.intersection(&other).count() > one.len().min(other.len())
}

/// Compares the latest lines of one kind that both copies have printed.
fn is_same_job(work: &Work, overlap: &Overlap<'_>, all: &[Stretch<'_>]) -> bool {
    let kind = &overlap.stretches[1].kind;
    let lines = overlap.stretches.each_ref().map(|Stretch { copy, .. }| {
        let alike = all.iter().rfind(|other| {
            (&other.copy, &other.kind) == (copy, kind) && other.steps[0].0 <= overlap.until
        });
        let steps = alike.into_iter().flat_map(|stretch| &stretch.steps);
        // A worker may go on to its next job without a break.
        let steps = steps
            .rev()
            .skip_while(|(at, _)| *at > overlap.from + STEPS as Micros * work.pace)
            .take(STEPS);
        steps.filter_map(|(_, event)| event.line()).collect()
    });
    !work.are_different_jobs(kind, &lines)
}

/// When a copy tried to get a lock, the index of that, and the key.
type Attempt<'a> = (Micros, usize, &'a Key);

/// A step belongs to the latest lock of its copy. Those that cannot be attributed are left out.
fn stretches<'a>(play: &Play, number: usize, copy: &Activity<'a>) -> Vec<Stretch<'a>> {
    let (profile, work) = (&play.profile, &play.profile.work);
    let longest_break = BREAK_IN_WORK.of(work.pace) + OUTPUT_LAG;
    let mut attempts = copy
        .log
        .entries()
        .filter_map(|(index, entry)| Some((index, attempt_in(entry)?)))
        .peekable();
    let mut last_attempt = None;
    let mut stretches: Vec<Stretch<'a>> = Vec::new();
    let mut latest: BTreeMap<(&str, Key), usize> = BTreeMap::new();
    for step in &copy.steps {
        while let Some((_, attempt)) = attempts.next_if(|(index, _)| *index < step.entry) {
            last_attempt = Some(attempt);
        }
        let is_named = |key: &str| work.may_belong_to(&step.work, key);
        let attempt = last_attempt.filter(|(.., key)| is_named(key));
        let lease =
            step.lease.or_else(|| ended_lease(&copy.ledger.leases, step.at, attempt, is_named));
        let lock = match (lease.map(|index| &copy.ledger.leases[index]), attempt) {
            _ if play.target().is_opaque => (play.lock, Key::new()),

            (Some(lease), _) => (lease.lock, lease.key.clone()),
            (None, Some((_, lock, key))) => (lock, key.clone()),
            (None, None) => continue,
        };
        if !profile.can_attribute(&profile.locks[lock.0]) {
            continue;
        }
        let kind = (step.work.kind.as_str(), lock.1.clone());
        let goes_on = |stretch: &&mut Stretch<'a>| {
            stretch.lease == lease
                && stretch.steps.last().is_some_and(|(last, _)| step.at - last <= longest_break)
        };
        if let Some(stretch) = latest.get(&kind).map(|index| &mut stretches[*index]).filter(goes_on)
        {
            stretch.steps.push((step.at, step.event));
        } else {
            latest.insert(kind, stretches.len());
            let steps = vec![(step.at, step.event)];
            stretches.push(Stretch {
                copy: number,
                kind: step.work.kind.clone(),
                lock,
                lease,
                steps,
            });
        }
    }
    stretches
}

/// An attempt that a fault has kept from the server counts too.
fn attempt_in(entry: &Entry) -> Option<Attempt<'_>> {
    if let Event::Fault { lock, role: Role::Acquire, key, .. } = &entry.event {
        return Some((entry.at, *lock, key));
    }
    let request = entry.event.request()?;
    let (lock, role) = request.part?;
    (role == Role::Acquire).then_some((entry.at, lock, &request.key))
}

/// The index of the last lease before a step, unless an attempt since then has begun another job.
fn ended_lease(
    leases: &[Lease],
    step: Micros,
    attempt: Option<Attempt<'_>>,
    is_named: impl Fn(&str) -> bool,
) -> Option<usize> {
    let begun = &leases[..leases.partition_point(|lease| lease.from <= step)];
    let index = begun.iter().rposition(|lease| is_named(&lease.key))?;
    let lease = &leases[index];
    let is_same_job = |(tried, _, key): Attempt<'_>| {
        tried <= lease.until || *key == lease.key && lease.let_go.is_none_or(|end| end > tried)
    };
    attempt.is_none_or(is_same_job).then_some(index)
}

//! Finds the times in which two copies have worked at once under the same lock.

use std::collections::{BTreeMap, BTreeSet};

use super::activity::{Activity, WorkDone};
use super::contention::Contention;
use super::ledger::Lease;
use crate::Role;
use crate::guesses::template::{is_clock, words};
use crate::guesses::thresholds::{
    BATCHED_GAP, BEAT, BREAK_IN_WORK, GAP_SPREAD, OUTPUT_LAG, SHORTEST_OVERLAP, SLOWEST_OVERLAP,
    STEPS,
};
use crate::log::{Entry, Event, Key, Micros};
use crate::profile::Exclusion;
use crate::profile::play::Play;
use crate::profile::work::{Work, beats};

/// Steps of one kind that one copy has done without a break, after the same lease or attempt.
#[derive(Clone, Debug)]
pub struct Stretch<'a> {
    pub copy: usize,
    kind: String,
    /// The index of the lock, and its key. The key of an opaque lock is unknown, and left empty.
    pub lock: (usize, Key),
    /// The index of the lease that covers the steps or that their job has outlasted, if there is one.
    pub lease: Option<usize>,
    pub steps: Vec<(Micros, &'a Event)>,
}

/// Two copies have worked at once under the same lock.
#[derive(Clone, Debug)]
pub struct Overlap<'a> {
    pub stretches: [Stretch<'a>; 2],
    pub from: Micros,
    pub(crate) until: Micros,
}

/// The overlaps of a run. A run with one copy has none.
#[derive(Default)]
pub struct Overlaps<'a> {
    /// The earliest overlap.
    pub first: Option<Overlap<'a>>,
    /// Work at the same time whose lines name different jobs. The key is unknown, so it may be no overlap.
    pub(crate) of_other_jobs: Option<Overlap<'a>>,
}

impl<'a> Overlaps<'a> {
    /// Finds the overlaps of a run: two copies that do steps of work at the same time, under a key that should admit
    /// only one of them.
    pub(super) fn new(play: &Play, copies: &[Activity<'a>], contention: &Contention<'_>) -> Self {
        if copies.len() < 2 {
            return Overlaps::default();
        }
        let all =
            copies.iter().enumerate().flat_map(|(number, copy)| stretches(play, number, copy));
        let all: Vec<Stretch<'a>> = all
            .filter(|stretch| {
                stretch.steps.len() > 1 && is_exclusive(play, contention, &stretch.lock)
            })
            .collect();
        let work = &play.profile.work;
        let pairs = all.iter().flat_map(|one| all.iter().map(move |other| (one, other)));
        let (of_same_job, of_other_jobs): (Vec<Overlap<'a>>, _) = pairs
            .filter(|(one, other)| one.copy < other.copy && one.lock == other.lock)
            .filter_map(|(one, other)| overlap(work, one, other))
            // If it is only a guess that lines after the release are work, both copies must name the same items.
            .filter(|overlap| !work.may_trail() || names_same_items(copies, overlap))
            // An opaque lock has no known key, so only the lines tell whether the copies do the same job.
            .partition(|overlap| !play.target().is_opaque || is_same_job(work, overlap, &all));
        Overlaps {
            first: of_same_job.into_iter().min_by_key(|overlap| overlap.from),
            of_other_jobs: of_other_jobs.into_iter().next(),
        }
    }
}

/// Whether a key belongs to a lock under test, and should admit only one copy. The lock must have turned a copy away,
/// in this run or an earlier one. Two holders of a read lock rightly work at once, so a key that a server has let both
/// copies hold does not count.
fn is_exclusive(play: &Play, contention: &Contention<'_>, lock_and_key: &(usize, Key)) -> bool {
    let (index, key) = lock_and_key;
    let lock = &play.profile.locks[*index];
    let has_denied_a_copy =
        lock.exclusion == Exclusion::Excluded || contention.contended.contains(lock_and_key);
    lock.is_chosen && has_denied_a_copy && !contention.shared.contains(key)
}

/// The time in which two copies have both worked, if each has done enough steps in it at about the usual pace. Less
/// than that proves nothing: no lock can stop a step in flight, and a log that is written in batches shows old steps
/// late. Steps that were printed or read together count as one *beat*.
fn overlap<'a>(work: &Work, one: &Stretch<'a>, other: &Stretch<'a>) -> Option<Overlap<'a>> {
    let from = one.steps.first()?.0.max(other.steps.first()?.0);
    let until = one.steps.last()?.0.min(other.steps.last()?.0);
    let beats_within = |margin: Micros| {
        [one, other].map(|stretch| {
            let times = stretch.steps.iter().map(|(at, _)| *at);
            beats(times.filter(|at| (from - margin..=until + margin).contains(at))).len()
        })
    };
    let within = beats_within(0);
    let most = within[0].max(within[1]);
    // A pause ends at a step of the other copy, so from then on both step at the same moments. Chance must not
    // decide whether the steps of that copy at both ends count.
    let with_ends = beats_within(BEAT);
    let least = with_ends[0].min(with_ends[1]);
    // After a pause, a batch from before it and a last one at the exit are two beats without any work.
    let is_batched = work.gap < work.pace / GAP_SPREAD && work.gap < BATCHED_GAP;
    let needed = work.steps_to_notice() + usize::from(is_batched);
    let has_enough_beats = least + 1 >= needed && most >= needed.max(STEPS);
    let is_at_usual_pace = until - from <= SLOWEST_OVERLAP.of((least as Micros + 1) * work.pace);
    let outlasts_output_lag = until - from > SHORTEST_OVERLAP;
    (has_enough_beats && is_at_usual_pace && outlasts_output_lag).then(|| Overlap {
        stretches: [one.clone(), other.clone()],
        from,
        until,
    })
}

/// Whether the two copies of an overlap have mostly printed the same numbers or names, such as "charging order 7".
/// Workers that claim different items under the lock, and rightly process them after the release, have not.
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
    // A measured value may be equal by chance, so more than half of the lines must be.
    2 * one.intersection(&other).count() > one.len().min(other.len())
}

/// Whether the copies of an overlap work on the same job, as far as their lines tell. The last few lines of one kind
/// are compared. If one copy keeps printing "job 17" and the other "job 18", they may rightly hold different keys.
fn is_same_job(work: &Work, overlap: &Overlap<'_>, all: &[Stretch<'_>]) -> bool {
    let kind = &overlap.stretches[1].kind;
    // A worker may go on to its next job without a break, so later lines than the overlap's first few do not count.
    let latest = overlap.from + STEPS as Micros * work.pace;
    let lines = overlap.stretches.each_ref().map(|Stretch { copy, .. }| {
        let of_kind = all.iter().rfind(|other| {
            (&other.copy, &other.kind) == (copy, kind) && other.steps[0].0 <= overlap.until
        });
        let steps = of_kind.into_iter().flat_map(|stretch| &stretch.steps);
        let steps = steps.rev().skip_while(|(at, _)| *at > latest).take(STEPS);
        steps.filter_map(|(_, event)| event.line()).collect()
    });
    !work.are_different_jobs(kind, &lines)
}

/// A copy's attempt to get a lock.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    at: Micros,
    /// The index of the lock in the profile.
    lock: usize,
    key: &'a Key,
}

/// Groups the steps of one copy into stretches of unbroken work, so that an idle time between two jobs is not taken for
/// work. Steps continue a stretch if they have the same kind, key and lease, and come at about the usual pace. Steps
/// whose lock cannot be told are left out.
fn stretches<'a>(play: &Play, number: usize, copy: &Activity<'a>) -> Vec<Stretch<'a>> {
    let longest_break = BREAK_IN_WORK.of(play.profile.work.pace) + OUTPUT_LAG;
    let mut attempts = copy
        .log
        .entries()
        .filter_map(|(index, entry)| Some((index, attempt_in(entry)?)))
        .peekable();
    let mut last_attempt = None;
    let mut stretches: Vec<Stretch<'a>> = Vec::new();
    // For each kind of step and each key: the index of the latest stretch.
    let mut latest: BTreeMap<(&str, Key), usize> = BTreeMap::new();
    for step in &copy.steps {
        while let Some((_, attempt)) = attempts.next_if(|(index, _)| *index < step.entry) {
            last_attempt = Some(attempt);
        }
        let Some((lock, lease)) = lock_and_lease_of(play, copy, step, last_attempt) else {
            continue;
        };
        let kind_and_key = (step.work.kind.as_str(), lock.1.clone());
        let goes_on = |stretch: &&mut Stretch<'a>| {
            stretch.lease == lease
                && stretch.steps.last().is_some_and(|(last, _)| step.at - last <= longest_break)
        };
        let previous = latest.get(&kind_and_key).map(|index| &mut stretches[*index]);
        if let Some(stretch) = previous.filter(goes_on) {
            stretch.steps.push((step.at, step.event));
        } else {
            latest.insert(kind_and_key, stretches.len());
            let kind = step.work.kind.clone();
            let steps = vec![(step.at, step.event)];
            stretches.push(Stretch { copy: number, kind, lock, lease, steps });
        }
    }
    stretches
}

/// The lock and key that a step needs, and the lease of its job if that had one. The key is that of the lease, even one
/// that has ended. A job without a lease, as after a denial, needs the key of the copy's last attempt. Returns `None`
/// if there is neither and the lock under test is not opaque, or if several keys are held at once and the steps name
/// none.
fn lock_and_lease_of(
    play: &Play,
    copy: &Activity<'_>,
    step: &WorkDone<'_>,
    last_attempt: Option<Attempt<'_>>,
) -> Option<((usize, Key), Option<usize>)> {
    let profile = &play.profile;
    let leases = &copy.ledger.leases;
    let may_be_its_key = |key: &str| profile.work.may_belong_to(&step.work, key);
    let attempt = last_attempt.filter(|attempt| may_be_its_key(attempt.key));
    let lease = step.lease.or_else(|| ended_lease(leases, step.at, attempt, may_be_its_key));
    let (lock, key) = match (lease.map(|index| &leases[index]), attempt) {
        // The keys of an opaque lock are unknown, so all steps are taken to need the same.
        _ if play.target().is_opaque => (play.lock, Key::new()),
        (Some(lease), _) => (lease.lock, lease.key.clone()),
        (None, Some(attempt)) => (attempt.lock, attempt.key.clone()),
        (None, None) => return None,
    };
    profile.can_attribute(&profile.locks[lock]).then_some(((lock, key), lease))
}

/// The attempt to get a lock that an entry of the log shows. An attempt that a fault has kept from the server counts
/// too, because the copy may take the error for a grant and begin to work.
fn attempt_in(entry: &Entry) -> Option<Attempt<'_>> {
    if let Event::Fault { lock, role: Role::Acquire, key, .. } = &entry.event {
        return Some(Attempt { at: entry.at, lock: *lock, key });
    }
    let request = entry.event.request()?;
    let (lock, role) = request.part?;
    (role == Role::Acquire).then_some(Attempt { at: entry.at, lock, key: &request.key })
}

/// For a step that no lease covers: the index of the lease that its job has outlasted. That is the last lease before
/// the step, unless a later attempt has begun another job. A holder that tries to get its expired key back, and has not
/// released it, is still at the same job.
fn ended_lease(
    leases: &[Lease],
    step: Micros,
    last_attempt: Option<Attempt<'_>>,
    may_be_its_key: impl Fn(&str) -> bool,
) -> Option<usize> {
    let begun = &leases[..leases.partition_point(|lease| lease.from <= step)];
    let index = begun.iter().rposition(|lease| may_be_its_key(&lease.key))?;
    let lease = &leases[index];
    let is_of_same_job = |attempt: Attempt<'_>| {
        let wants_key_back =
            *attempt.key == lease.key && lease.let_go.is_none_or(|end| end > attempt.at);
        attempt.at <= lease.until || wants_key_back
    };
    last_attempt.is_none_or(is_of_same_job).then_some(index)
}

//! What the copies of a run have done to each other: who waited, who touched whose key, and who worked at once.

use std::collections::{BTreeMap, BTreeSet};

use super::ledger::Lease;
use super::{Judgement, judge};
use crate::Role;
use crate::log::{Effect, Event, Key, Log, MS, Micros, Request};
use crate::profile::{Exclusion, Profile};
use crate::work::{GRACE, OUTPUT_LAG, Recogniser, STEPS, beats};

/// One copy in a run.
pub(crate) struct Seen<'a> {
    pub(crate) log: &'a Log,
    pub(crate) judgement: Judgement,
}

impl Seen<'_> {
    pub(super) fn leases(&self, lock: usize) -> impl Iterator<Item = &Lease> {
        self.judgement.ledger.leases.iter().filter(move |lease| lease.lock == lock)
    }

    /// When it came to the lock under test, and was let go on.
    pub(super) fn admission(&self) -> Option<Micros> {
        self.log.time_of(|event| matches!(event, Event::Admitted))
    }

    /// When its command first ended after that.
    pub(super) fn exit(&self) -> Option<Micros> {
        let since = self.admission().unwrap_or(0);
        let mut later = self.log.events.iter().filter(|(at, _)| *at >= since);
        later.find(|(_, event)| matches!(event, Event::Exited(_))).map(|(at, _)| *at)
    }
}

/// Steps of one kind that one copy has done without a break, after the same lease or attempt.
#[derive(Clone, Debug)]
pub(crate) struct Stretch {
    pub(crate) copy: usize,
    kind: String,
    /// The index of the lock, and its key. That is empty if it is unknown.
    pub(crate) lock: (usize, Key),
    /// The index of the latest lease in the copy's ledger, unless it has tried again since releasing that.
    pub(crate) lease: Option<usize>,
    /// The time of each step, and the index of its event.
    pub(crate) steps: Vec<(Micros, usize)>,
}

/// Two copies have worked at once under the same lock.
#[derive(Clone, Debug)]
pub(crate) struct Overlap {
    pub(crate) stretches: [Stretch; 2],
    pub(crate) from: Micros,
    pub(crate) until: Micros,
}

/// A copy has deleted or renewed the key of another, which nothing had disturbed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Intrusion<'a> {
    pub(crate) at: Micros,
    pub(crate) copy: usize,
    pub(crate) holder: usize,
    pub(crate) request: &'a Request,
}

pub(crate) struct Encounter<'a> {
    pub(crate) copies: Vec<Seen<'a>>,
    /// The keys with which one copy has turned another away, each with its lock.
    pub(crate) contended: BTreeSet<(usize, Key)>,
    /// The keys that a server has let two copies hold at once.
    pub(crate) shared: BTreeSet<Key>,
    pub(crate) intrusion: Option<Intrusion<'a>>,
    /// Whether a copy has removed the other's key apart from any attempt of its own, as fixtures do.
    pub(crate) has_wiped: bool,
    pub(crate) overlap: Option<Overlap>,
    /// What would be an overlap, if the lines did not name different jobs. No key tells that they are the same.
    pub(crate) other_jobs: Option<Overlap>,
    /// Whether one copy has taken a lock for a job that another has done, as with celery-singleton.
    pub(crate) has_handed_over: bool,
}

impl<'a> Encounter<'a> {
    /// `lock` is the index of the one under test. The run may still go on.
    pub(crate) fn new(profile: &Profile, lock: usize, logs: &[&'a Log]) -> Self {
        let copies = logs.iter().map(|log| Seen { log, judgement: judge(profile, log) });
        let mut encounter = Encounter {
            copies: copies.collect(),
            contended: BTreeSet::new(),
            shared: BTreeSet::new(),
            intrusion: None,
            has_wiped: false,
            overlap: None,
            other_jobs: None,
            has_handed_over: false,
        };
        encounter.follow_keys();
        if profile.service_time.is_some() && encounter.hands_over(profile, lock) {
            encounter.has_handed_over = true;
            encounter.has_wiped = false;
            encounter.intrusion = None;
        }
        let stretches: Vec<Stretch> = (0..logs.len())
            .flat_map(|copy| encounter.stretches(profile, lock, copy))
            .filter(|stretch| stretch.steps.len() > 1 && encounter.excludes(profile, &stretch.lock))
            .collect();
        let pairs =
            stretches.iter().flat_map(|one| stretches.iter().map(move |other| (one, other)));
        let (same, different): (Vec<Overlap>, _) = pairs
            .filter(|(one, other)| one.copy < other.copy && one.lock == other.lock)
            .filter_map(|(one, other)| overlap(profile, one, other))
            .partition(|overlap| {
                !profile.locks[lock].is_opaque
                    || encounter.is_same_job(profile, overlap, &stretches)
            });
        encounter.overlap = same.into_iter().min_by_key(|overlap| overlap.from);
        encounter.other_jobs = different.into_iter().next();
        encounter
    }

    /// Compares the latest lines of one kind that both copies have printed.
    fn is_same_job(&self, profile: &Profile, overlap: &Overlap, all: &[Stretch]) -> bool {
        let kind = &overlap.stretches[1].kind;
        let lines = overlap.stretches.each_ref().map(|Stretch { copy, .. }| {
            let alike = all.iter().rfind(|other| {
                (&other.copy, &other.kind) == (copy, kind) && other.steps[0].0 <= overlap.until
            });
            let steps = alike.into_iter().flat_map(|stretch| &stretch.steps);
            // A worker may go on to its next job without a break.
            let steps = steps
                .rev()
                .skip_while(|(at, _)| *at > overlap.from + STEPS as Micros * profile.work.pace)
                .take(STEPS);
            let events = steps.map(|(_, index)| &self.copies[*copy].log.events[*index].1);
            events.filter_map(Event::line).collect()
        });
        !profile.work.are_different_jobs(kind, &lines)
    }

    /// Whether a copy has done nothing under its lease, while another has begun to work without one.
    fn hands_over(&self, profile: &Profile, lock: usize) -> bool {
        let usual = profile.locks[lock].longest(|lease| lease.first_step);
        self.copies.iter().any(|holder| {
            let mut idle = holder.leases(lock).filter(|lease| {
                let is_soon = |at| (lease.from..lease.from + 2 * usual + GRACE).contains(&at);
                !holder.judgement.steps.iter().any(|step| is_soon(step.at))
            });
            idle.any(|lease| {
                self.copies.iter().any(|other| {
                    let mut jobs = other
                        .judgement
                        .steps
                        .chunk_by(|step, next| next.at - step.at <= 3 * profile.work.pace);
                    let is_disturbed = other.log.faults().any(|(_, fault, _)| fault.cuts_off());
                    !is_disturbed
                        && jobs.any(|job| job[0].lease.is_none() && lease.covers(job[0].at))
                })
            })
        })
    }

    fn excludes(&self, profile: &Profile, lock: &(usize, Key)) -> bool {
        let known = &profile.locks[lock.0];
        known.is_chosen
            && (known.exclusion == Exclusion::Excluded || self.contended.contains(lock))
            && !self.shared.contains(&lock.1)
    }

    /// Follows which copy has stored each key. Tokens cannot tell, because two copies may have the same.
    fn follow_keys(&mut self) {
        let logs: Vec<&'a Log> = self.copies.iter().map(|seen| seen.log).collect();
        let all = logs.iter().enumerate();
        let mut events: Vec<(Micros, usize, &Event)> = all
            .flat_map(|(copy, log)| log.events.iter().map(move |(at, event)| (*at, copy, event)))
            .collect();
        events.sort_by_key(|(at, ..)| *at);
        let mut holders: BTreeMap<(usize, &str), usize> = BTreeMap::new();
        // The keys that each copy has tried to get, and not given back.
        let mut wanted: BTreeSet<(usize, usize, &str)> = BTreeSet::new();
        // A disturbed copy may rightly lose a key that still exists, if its value has a deadline.
        let mut disturbed = BTreeSet::new();
        // Where the present hold has turned a copy away. Whoever replaces such a hold does not share it.
        let mut exclusive = BTreeSet::new();
        for (at, copy, event) in events {
            if let Event::Fault { fault, node, key, .. } = event {
                disturbed.extend((fault.cuts_off() || fault.pauses()).then_some(copy));
                wanted.extend(node.map(|node| (copy, node, key.as_str())));
            }
            self.has_wiped |= matches!(event, Event::Flushed { .. })
                && holders.values().any(|holder| *holder != copy);
            let Event::Request(request) = event else { continue };
            let Some((lock, role)) = request.part.filter(|_| !request.is_on_other_field()) else {
                continue;
            };
            let (place, effect) = ((request.node, request.key.as_str()), request.effect());
            let holder = holders.get(&place).copied();
            if let Some(holder) = holder.filter(|other| *other != copy && request.before.is_some())
            {
                let is_holding = !disturbed.contains(&holder);
                match (role, effect) {
                    // Other errors may be denials, as in aioredlock.
                    (_, Effect::None) if request.error.as_deref() == Some("NOSCRIPT") => {}
                    (Role::Acquire, Effect::None | Effect::Renewed | Effect::Armed) => {
                        self.contended.insert((lock, request.key.clone()));
                        exclusive.insert(place);
                    }
                    (Role::Acquire, Effect::Replaced)
                        if !is_holding || exclusive.contains(&place) => {}
                    (Role::Acquire, _) => drop(self.shared.insert(request.key.clone())),
                    (_, Effect::None) => {}
                    _ if self.shared.contains(&request.key) => {}
                    _ if role == Role::Fixture || !wanted.contains(&(copy, place.0, place.1)) => {
                        self.has_wiped = true;
                    }
                    (_, Effect::Removed) | (Role::Renew, _) if is_holding => {
                        self.intrusion.get_or_insert(Intrusion { at, copy, holder, request });
                    }
                    _ => {}
                }
            }
            let gives_back =
                holder == Some(copy) && (role, effect) == (Role::Release, Effect::Removed);
            if request.after.is_none() || (gives_back && request.signature == "HDEL") {
                holders.remove(&place);
            } else if request.before.is_none()
                || (holder.is_none() && (role, effect) == (Role::Acquire, Effect::Added))
                || role == Role::Acquire && effect == Effect::Replaced
            {
                holders.insert(place, copy);
                exclusive.retain(|other| *other != place || request.before.is_some());
            }
            if role == Role::Acquire {
                wanted.insert((copy, place.0, place.1));
            } else if role == Role::Release && effect == Effect::Removed {
                wanted.remove(&(copy, place.0, place.1));
            }
        }
    }

    /// A step belongs to the latest lock of its copy. Those that cannot be attributed are left out.
    fn stretches(&self, profile: &Profile, lock: usize, copy: usize) -> Vec<Stretch> {
        let Seen { log, judgement } = &self.copies[copy];
        let (work, leases) = (&profile.work, &judgement.ledger.leases);
        let recogniser = Recogniser::new(work);
        let mut stretches: Vec<Stretch> = Vec::new();
        let mut latest: BTreeMap<(String, Key), usize> = BTreeMap::new();
        let mut attempt = None;
        let mut steps = judgement.steps.iter().peekable();
        let mut is_usual_job = None;
        for (index, (at, event)) in log.events.iter().enumerate() {
            if let Event::Request(request) = event
                && let Some((lock, Role::Acquire)) = request.part
            {
                attempt = Some((*at, lock, &request.key));
            } else if let Event::Fault { lock, role: Role::Acquire, key, .. } = event {
                attempt = Some((*at, *lock, key));
            }
            let Some(done) = steps.next_if(|step| step.event == index) else { continue };
            let Some(step) = recogniser.step(event) else { continue };
            let is_usual_job = *is_usual_job.get_or_insert_with(
                || !matches!(event, Event::Line(line) if !work.is_usual_job(line)),
            );
            let is_named = |key: &str| !work.names_keys || step.names(key);
            let begun = &leases[..leases.partition_point(|lease| lease.from <= *at)];
            let last = || begun.iter().rposition(|lease| is_named(&lease.key));
            let attempt = attempt.filter(|(.., key)| is_named(key));
            let lease = done.lease.or_else(|| {
                last().filter(|index| {
                    let lease = &leases[*index];
                    attempt.is_none_or(|(tried, _, key)| {
                        tried <= lease.until
                            || *key == lease.key && lease.let_go.is_none_or(|end| end > tried)
                    })
                })
            });
            let owner = match (lease.map(|index| &leases[index]), attempt) {
                _ if profile.locks[lock].is_opaque => (lock, Key::new()),
                (Some(lease), _) if lease.is_released && done.lease.is_none() && !is_usual_job => {
                    continue;
                }
                (Some(lease), _) => (lease.lock, lease.key.clone()),
                (None, Some((_, lock, key))) => (lock, key.clone()),
                (None, None) => continue,
            };
            if !profile.can_attribute(&profile.locks[owner.0]) {
                continue;
            }
            let kind = (step.kind, owner.1.clone());
            let goes_on = |stretch: &&mut Stretch| {
                let is_paced =
                    |(last, _): &(Micros, usize)| at - last <= work.pace * 5 / 2 + OUTPUT_LAG;
                stretch.lease == lease && stretch.steps.last().is_some_and(is_paced)
            };
            match latest.get(&kind).map(|index| &mut stretches[*index]).filter(goes_on) {
                Some(stretch) => stretch.steps.push((*at, index)),
                None => {
                    latest.insert(kind.clone(), stretches.len());
                    stretches.push(Stretch {
                        copy,
                        kind: kind.0,
                        lock: owner,
                        lease,
                        steps: vec![(*at, index)],
                    });
                }
            }
        }
        stretches
    }
}

/// Whether two stretches take turns twice, each at its usual pace. A step in flight, a log that is written in
/// batches and jobs that follow each other do not.
fn overlap(profile: &Profile, one: &Stretch, other: &Stretch) -> Option<Overlap> {
    let work = &profile.work;
    let from = one.steps.first()?.0.max(other.steps.first()?.0);
    let until = one.steps.last()?.0.min(other.steps.last()?.0);
    let counts = [one, other].map(|stretch| {
        beats(stretch.steps.iter().map(|(at, _)| *at).filter(|at| (from..=until).contains(at)))
            .len()
    });
    let (least, most) = (counts[0].min(counts[1]), counts[0].max(counts[1]));
    // After a pause, a batch from before it and a last one at the exit are two beats without any work.
    let is_batched = work.gap < work.pace / 4 && work.gap < MS;
    let needed = work.steps_to_notice() + usize::from(is_batched);
    let is_paced = until - from <= (least as Micros + 1) * work.pace * 3 / 2;
    (least + 1 >= needed && most >= needed.max(STEPS) && is_paced && until - from > 2 * OUTPUT_LAG)
        .then(|| Overlap { stretches: [one.clone(), other.clone()], from, until })
}

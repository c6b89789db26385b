//! What the copies of a run have done to each other's keys.

use std::collections::{BTreeMap, BTreeSet};

use super::activity::Activity;
use super::ledger::Lease;
use crate::Role;
use crate::guesses::thresholds::{GRACE, PACES_BEFORE_HANDOVER, SLOW_START};
use crate::log::{Effect, Entry, Event, Events, Key, Log, Micros, Request};
use crate::profile::play::Play;

/// A copy has deleted or renewed the key of another copy, although no fault had disturbed that holder.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Intrusion<'a> {
    pub(crate) at: Micros,
    pub(crate) copy: usize,
    pub(crate) holder: usize,
    pub(crate) request: &'a Request,
}

/// What the copies of a run have done to each other's keys. It is empty for a run with one copy.
#[derive(Default)]
pub(crate) struct Contention<'a> {
    /// The keys with which one copy has turned another away, each with its lock.
    pub(crate) contended: BTreeSet<(usize, Key)>,
    /// The keys that a server has let two copies hold at once.
    pub(crate) shared: BTreeSet<Key>,
    pub(crate) intrusion: Option<Intrusion<'a>>,
    /// Whether a copy has flushed another's key, or has deleted or written it in a fixture or without trying to get it.
    pub(crate) has_wiped: bool,
    /// Whether one copy has taken a lock for a job that another has done, as with celery-singleton.
    pub(crate) has_handed_over: bool,
}

impl<'a> Contention<'a> {
    /// Finds what the copies have done to each other's keys. Some programs take a lock in one process and do the job in
    /// another, as with celery-singleton. The copy that has done the job then rightly deletes the key, so no intrusion
    /// or wipe is recorded for such a run.
    pub(super) fn new(play: &Play, log: &'a Log, copies: &[Activity<'_>]) -> Self {
        let mut contention = Contention::default();
        if copies.len() < 2 {
            return contention;
        }
        contention.follow_keys(log);
        if hands_over(play, copies) {
            return Contention {
                has_handed_over: true,
                has_wiped: false,
                intrusion: None,
                ..contention
            };
        }
        contention
    }

    /// Follows which copy holds each key of a lock, and judges each request that meets the key of another copy.
    fn follow_keys(&mut self, log: &'a Log) {
        let mut keys = Keys::default();
        for &Entry { at, copy, ref event } in &log.entries {
            keys.note_fault(copy, event);
            self.has_wiped |= keys.flushes_key_of_another(copy, event);
            let Event::Request(request) = event else { continue };
            let Some((lock, role)) = request.part.filter(|_| !request.is_on_other_field()) else {
                continue;
            };
            let holder = keys.holders.get(&key_at_server(request)).copied();
            if let Some(holder) = holder.filter(|other| *other != copy && request.before.is_some())
            {
                // After NOSCRIPT, the script has not run. Other errors may be denials, as in aioredlock.
                let has_not_run = request.effect() == Effect::None
                    && request.error.as_deref() == Some("NOSCRIPT");
                if role != Role::Acquire {
                    self.judge_change(&keys, role, Intrusion { at, copy, holder, request });
                } else if !has_not_run {
                    self.judge_attempt(&mut keys, request, lock, holder);
                }
            }
            keys.apply(copy, role, request);
        }
    }

    /// Judges an attempt on a key that another copy holds. If the value stays, the key has denied the copy. If it
    /// changes, the server lets both hold the key, as with a read lock. But overwriting it is a takeover, and no
    /// sharing, if the key has denied a copy before, or if a fault has disturbed the holder, whose deadline in the key
    /// may have passed.
    fn judge_attempt(
        &mut self,
        keys: &mut Keys<'a>,
        request: &'a Request,
        lock: usize,
        holder: usize,
    ) {
        let key = key_at_server(request);
        match request.effect() {
            Effect::None | Effect::Renewed | Effect::Armed => {
                self.contended.insert((lock, request.key.clone()));
                keys.exclusive.insert(key);
            }
            Effect::Replaced
                if keys.disturbed.contains(&holder) || keys.exclusive.contains(&key) => {}
            Effect::Replaced | Effect::Added | Effect::Removed | Effect::Counted => {
                self.shared.insert(request.key.clone());
            }
        }
    }

    /// Judges a request other than an attempt on a key that another copy holds. Shared keys and requests without an
    /// effect are ignored. A test's fixture wipes the key, and so does a copy that deletes, overwrites or renews it
    /// without having tried to get it. Otherwise a deletion or a renewal is an intrusion, unless a fault has disturbed
    /// the holder, which may then rightly lose its key.
    fn judge_change(&mut self, keys: &Keys<'a>, role: Role, change: Intrusion<'a>) {
        let Intrusion { copy, holder, request, .. } = change;
        if request.effect() == Effect::None || self.shared.contains(&request.key) {
            return;
        }
        let deletes_or_renews = request.effect() == Effect::Removed || role == Role::Renew;
        if role == Role::Fixture || !keys.wanted.contains(&(copy, key_at_server(request))) {
            self.has_wiped = true;
        } else if deletes_or_renews && !keys.disturbed.contains(&holder) {
            self.intrusion.get_or_insert(change);
        }
    }
}

/// The index of a server, and a key there.
type KeyAtServer<'a> = (usize, &'a str);

fn key_at_server(request: &Request) -> KeyAtServer<'_> {
    (request.node, &request.key)
}

/// The state of the locks' keys at one point of a log.
#[derive(Default)]
struct Keys<'a> {
    /// The copy that has stored each key. Tokens cannot tell, because two copies may have the same.
    holders: BTreeMap<KeyAtServer<'a>, usize>,
    /// Each copy with the keys that it has tried to get, and has not released since.
    wanted: BTreeSet<(usize, KeyAtServer<'a>)>,
    /// The copies that a fault has paused or cut off.
    disturbed: BTreeSet<usize>,
    /// The keys that have denied a copy since they were created.
    exclusive: BTreeSet<KeyAtServer<'a>>,
    databases: BTreeMap<&'a str, u32>,
}

impl<'a> Keys<'a> {
    /// Notes a fault that has struck a copy. The copy also counts as having tried to get the key of that fault, whether
    /// or not its request has run.
    fn note_fault(&mut self, copy: usize, event: &'a Event) {
        if let Event::Fault { fault, node, key, .. } = event {
            self.disturbed.extend((fault.cuts_off() || fault.pauses()).then_some(copy));
            self.wanted.extend(node.map(|node| (copy, (node, key.as_str()))));
        }
    }

    /// Whether an event of this copy is a `FLUSHDB` or `FLUSHALL` that removes a key which another copy holds.
    fn flushes_key_of_another(&self, copy: usize, event: &Event) -> bool {
        matches!(event, Event::Flushed { .. })
            && self.holders.iter().any(|((node, key), holder)| {
                *holder != copy && event.flushes(*node, self.databases[key])
            })
    }

    /// Updates who holds and who wants the key of a request. A lock may be one field of a hash that has other data too.
    /// So `HDEL` can free a key that still exists, and an attempt can take such a key without creating it.
    fn apply(&mut self, copy: usize, role: Role, request: &'a Request) {
        let key = key_at_server(request);
        let holder = self.holders.get(&key).copied();
        let releases = role == Role::Release && request.effect() == Effect::Removed;
        let removes_own_field = releases && holder == Some(copy) && request.signature == "HDEL";
        let takes_existing_key = role == Role::Acquire
            && (request.effect() == Effect::Replaced
                || request.effect() == Effect::Added && holder.is_none());
        let claims_placeholder = role == Role::Arm && request.effect() == Effect::Replaced;
        self.databases.insert(&request.key, request.database);
        if request.after.is_none() || removes_own_field {
            self.holders.remove(&key);
        } else if request.before.is_none() {
            self.holders.insert(key, copy);
            self.exclusive.remove(&key);
        } else if takes_existing_key || claims_placeholder {
            self.holders.insert(key, copy);
        }
        if role == Role::Acquire {
            self.wanted.insert((copy, key));
        } else if releases {
            self.wanted.remove(&(copy, key));
        }
    }
}

/// Whether a copy of a service has done no work at the start of its lease, while another has begun a job during that
/// lease without one of its own. In a queue, the sender of a job may take the lock for whichever worker gets it.
fn hands_over(play: &Play, copies: &[Activity<'_>]) -> bool {
    let profile = &play.profile;
    let time_to_work = SLOW_START * play.target().longest(|lease| lease.first_step) + GRACE;
    let is_idle = |holder: &Activity<'_>, lease: &Lease| {
        !holder.steps.iter().any(|step| (lease.from..lease.from + time_to_work).contains(&step.at))
    };
    let begins_job = |worker: &Activity<'_>, lease: &Lease| {
        let mut jobs = worker
            .steps
            .chunk_by(|step, next| next.at - step.at <= PACES_BEFORE_HANDOVER * profile.work.pace);
        let is_disturbed = worker.log.faults().any(|(_, fault, _)| fault.cuts_off());
        !is_disturbed && jobs.any(|job| job[0].lease.is_none() && lease.covers(job[0].at))
    };
    profile.is_service()
        && copies.iter().any(|holder| {
            let mut idle = holder.leases(play.lock).filter(|lease| is_idle(holder, lease));
            idle.any(|lease| copies.iter().any(|worker| begins_job(worker, lease)))
        })
}

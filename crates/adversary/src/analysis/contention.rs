//! What the copies of a run have done to each other's keys.

use std::collections::{BTreeMap, BTreeSet};

use super::activity::Activity;
use crate::Role;
use crate::inference::service::hands_over;
use crate::log::{Effect, Entry, Event, Key, Log, Micros, Request};
use crate::play::Play;

/// A copy has deleted or renewed the key of another, which nothing had disturbed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Intrusion<'a> {
    pub(crate) at: Micros,
    pub(crate) copy: usize,
    pub(crate) holder: usize,
    pub(crate) request: &'a Request,
}

/// With one copy, it is empty.
#[derive(Default)]
pub(crate) struct Contention<'a> {
    /// The keys with which one copy has turned another away, each with its lock.
    pub(crate) contended: BTreeSet<(usize, Key)>,
    /// The keys that a server has let two copies hold at once.
    pub(crate) shared: BTreeSet<Key>,
    pub(crate) intrusion: Option<Intrusion<'a>>,
    /// Whether a copy has removed the other's key apart from any attempt of its own, as fixtures do.
    pub(crate) has_wiped: bool,
    /// Whether one copy has taken a lock for a job that another has done, as with celery-singleton.
    pub(crate) has_handed_over: bool,
}

impl<'a> Contention<'a> {
    pub(super) fn new(play: &Play, log: &'a Log, copies: &[Activity<'_>]) -> Self {
        let mut contention = Contention::default();
        if copies.len() < 2 {
            return contention;
        }
        contention.follow_keys(log);
        if hands_over(play, copies) {
            // The copy that has done the job rightly deletes the key.
            return Contention {
                has_handed_over: true,
                has_wiped: false,
                intrusion: None,
                ..contention
            };
        }
        contention
    }

    /// Follows which copy has stored each key. Tokens cannot tell, because two copies may have the same.
    fn follow_keys(&mut self, log: &'a Log) {
        let mut holders: BTreeMap<(usize, &str), usize> = BTreeMap::new();
        // The keys that each copy has tried to get, and not given back.
        let mut wanted: BTreeSet<(usize, usize, &str)> = BTreeSet::new();
        // A disturbed copy may rightly lose a key that still exists, if its value has a deadline.
        let mut disturbed = BTreeSet::new();
        // Where the present hold has turned a copy away. Whoever replaces such a hold does not share it.
        let mut exclusive = BTreeSet::new();
        let mut databases: BTreeMap<&str, u32> = BTreeMap::new();
        for &Entry { at, copy, ref event } in &log.entries {
            if let Event::Fault { fault, node, key, .. } = event {
                disturbed.extend((fault.cuts_off() || fault.pauses()).then_some(copy));
                wanted.extend(node.map(|node| (copy, node, key.as_str())));
            }
            self.has_wiped |= matches!(event, Event::Flushed { .. })
                && holders.iter().any(|((node, key), holder)| {
                    *holder != copy && event.flushes(*node, databases[key])
                });
            let Event::Request(request) = event else { continue };
            let Some((lock, role)) = request.part.filter(|_| !request.is_on_other_field()) else {
                continue;
            };
            let (place, effect) = ((request.node, request.key.as_str()), request.effect());
            databases.insert(&request.key, request.database);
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
}

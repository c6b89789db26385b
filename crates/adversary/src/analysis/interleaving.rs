//! How the two copies of a schedule have taken turns.

use std::collections::{BTreeMap, BTreeSet};

use super::Run;
use super::ledger::Lease;
use super::marks::Marks;
use crate::Schedule;
use crate::log::{
    Call, Entry, Event, Events, Key, KeyUse, Micros, NEVER, Operation, REDIS, Release, Scheduling,
};
use crate::schedule::Turns;

/// A run with a schedule. Places in it are indices of the log.
pub(crate) struct Interleaving<'a> {
    pub(crate) run: &'a Run<'a>,
    pub(crate) schedule: &'a Schedule,
    /// Where the hold began, and its request.
    pub(crate) held: Option<(usize, &'a Call)>,
    /// Where the follower was let in.
    pub(crate) joined: Option<usize>,
    /// Where the hold ended, and why.
    pub(crate) released: Option<(usize, Release)>,
    /// Where the first request after that may have freed a follower that a server of `--via` had blocked.
    unblocked: Option<usize>,
}

impl<'a> Interleaving<'a> {
    pub(crate) fn of(run: &'a Run<'a>) -> Option<Self> {
        Some(Interleaving::new(run, run.play.plan.schedule.as_ref()?))
    }

    pub(crate) fn new(run: &'a Run<'a>, schedule: &'a Schedule) -> Self {
        let mut turns = Interleaving {
            run,
            schedule,
            held: None,
            joined: None,
            released: None,
            unblocked: None,
        };
        for (index, Entry { copy, event, .. }) in run.log.entries.iter().enumerate() {
            if let Event::Scheduled(Scheduling::Held(call)) = event {
                turns.held = Some((index, call));
            } else if let Event::Scheduled(Scheduling::Released(why)) = event {
                turns.released = Some((index, *why));
            } else if matches!(event, Event::Admitted) && *copy == schedule.follower() {
                turns.joined = Some(index);
            } else if matches!(turns.released, Some((_, Release::Blocked)))
                && event.call().is_some_and(|call| call.server != REDIS)
            {
                turns.unblocked.get_or_insert(index);
            }
        }
        turns
    }

    pub(crate) fn time(&self, index: usize) -> Micros {
        self.run.log.entries[index].at
    }

    /// When the hold began and ended.
    pub(crate) fn hold(&self) -> Option<(Micros, Micros)> {
        Some((self.time(self.held?.0), self.time(self.released?.0)))
    }

    /// The copy that an entry belongs to. Behind a shared proxy, that is known only while one of them can act.
    pub(crate) fn actor(&self, index: usize) -> Option<usize> {
        let Entry { copy, event, .. } = &self.run.log.entries[index];
        let is_shared = matches!(event, Event::Call(_) | Event::Request(_) | Event::Line(_));
        if !(self.run.profile.harness.shares_proxy() && is_shared && *copy == 0) {
            return Some(*copy);
        }
        match self.released {
            _ if self.schedule.order == Turns::Lockstep => None,
            _ if self.joined.is_none_or(|joined| index < joined) => Some(self.schedule.leader()),
            Some((end, why)) if index > end && self.joined < Some(end) => (why == Release::Ended
                || Some(index) <= self.unblocked)
                .then(|| self.schedule.leader()),
            Some(_) | None => Some(self.schedule.follower()),
        }
    }

    /// The entries that are known to belong to a copy.
    pub(crate) fn entries_of(&self, copy: usize) -> impl Iterator<Item = &'a Entry> + Clone {
        let entries = self.run.log.entries.iter().enumerate();
        entries.filter(move |(index, _)| self.actor(*index) == Some(copy)).map(|(_, entry)| entry)
    }

    /// Whether the follower has sent a request or has ended during the hold.
    pub(crate) fn has_follower_acted(&self) -> bool {
        let Some((joined, (end, why))) = self.joined.zip(self.released) else { return false };
        why == Release::Ended
            || self
                .run
                .log
                .entries
                .iter()
                .take(end)
                .skip(joined)
                .any(|entry| entry.event.call().is_some())
    }

    /// The leases of both copies.
    pub(crate) fn leases(&self) -> impl Iterator<Item = &'a Lease> + Clone {
        self.run.copies.iter().flat_map(|copy| &copy.ledger.leases)
    }

    /// The leases that the leader has got before the follower was let in.
    pub(crate) fn early_leases(&self) -> impl Iterator<Item = &'a Lease> + Clone {
        let joined = self.joined.map_or(NEVER, |index| self.time(index));
        self.leases().filter(move |lease| lease.from < joined)
    }

    /// Whether one of those still lasted then.
    pub(crate) fn holds_owner(&self) -> bool {
        self.joined
            .is_some_and(|index| self.early_leases().any(|lease| lease.covers(self.time(index))))
    }

    /// When a copy's command ended, and its exit code.
    pub(crate) fn exit(&self, copy: usize) -> Option<(Micros, Option<i32>)> {
        self.run.log.of_copy(copy).events().find_map(|(at, event)| {
            if let Event::Exited(code) = event { Some((at, *code)) } else { None }
        })
    }

    /// Whether the leader has succeeded, and visibly done just what it does alone.
    pub(crate) fn is_leader_as_usual(&self) -> bool {
        let leader = self.schedule.leader();
        let usual = &self.run.profile.baselines[leader];
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let calls = self.entries_of(leader).filter_map(|entry| entry.event.call());
        calls
            .filter(|call| call.role.is_none())
            .for_each(|call| *counts.entry(call.kind()).or_default() += 1);
        let has_retried = counts.iter().any(|(kind, count)| Some(count) > usual.counts.get(kind));
        matches!(self.exit(leader), Some((_, Some(0))))
            && !has_retried
            && Marks::of(self.entries_of(leader)) == usual.marks
    }

    /// If the follower was denied a lock: what it has done from then until it got any, and what it usually does
    /// under that lock.
    pub(crate) fn after_denial(&self) -> Option<(Marks, &'a Marks)> {
        let follower = self.schedule.follower();
        let mut own = self.entries_of(follower);
        let (denied, request) = own.find_map(|entry| {
            Some((entry.at, entry.event.request().filter(|it| it.is_denied())?))
        })?;
        // With several servers, one may deny a lease that the others have granted.
        let since = self.joined.map_or(denied, |index| self.time(index));
        let leases = self
            .leases()
            .filter(|lease| lease.from > denied || lease.from > since && lease.key == request.key);
        let granted = leases.map(|lease| lease.from).min().unwrap_or(NEVER);
        let section = self.run.profile.baselines[follower].sections.get(&request.part?.0)?;
        Some((Marks::of(own.take_while(|entry| entry.at < granted)), section))
    }

    /// Whether the follower was denied, and has gone on as it otherwise does under the lock.
    pub(crate) fn has_ignored_denial(&self) -> bool {
        self.after_denial().is_some_and(|(done, section)| done.shows(section))
    }

    /// What the copies have done to Redis keys, each with its place.
    pub(crate) fn key_uses(&self) -> impl Iterator<Item = (usize, &'a KeyUse)> + Clone {
        let calls = self
            .run
            .log
            .entries
            .iter()
            .enumerate()
            .filter_map(|(index, entry)| Some((index, entry.event.call()?)));
        calls.flat_map(|(index, call)| call.uses.iter().map(move |used| (index, used)))
    }

    /// The first key that both copies have read before either wrote it, and that both have then written.
    pub(crate) fn checked_then_set(&self) -> Option<&'a Key> {
        let mut keys: BTreeMap<&Key, [BTreeSet<usize>; 2]> = BTreeMap::new();
        let mut written = Vec::new();
        for (index, KeyUse { key, operation, .. }) in self.key_uses() {
            let Some(copy) = self.actor(index) else { continue };
            let [readers, writers] = keys.entry(key).or_default();
            if *operation != Operation::Read {
                written.extend(writers.insert(copy).then_some(key));
            } else if writers.is_empty() {
                readers.insert(copy);
            }
        }
        written.into_iter().find(|key| keys[key].iter().all(|copies| copies.len() == 2))
    }
}

//! How the copies of a schedule have taken turns, by the log alone.

use std::collections::{BTreeMap, BTreeSet};

use super::Run;
use super::ledger::Lease;
use super::marks::Marks;
use crate::Disturbance;
use crate::inference::baseline::calls;
use crate::inference::template::digest;
use crate::log::{
    Admission, Effect, Entry, Event, Events, Held, HoldEnd, Key, KeyUse, Micros, NEVER, Operation,
    REDIS, Scheduling, Until,
};

/// A run with a schedule. Places in it are indices of the log.
pub(crate) struct Interleaving<'a> {
    pub(crate) run: &'a Run<'a>,
    pub(crate) admission: Admission,
    pub(crate) leader: usize,
    /// See [`Scheduling::Reached`].
    pub(crate) is_reached: bool,
    /// Where the first hold began, and its message.
    pub(crate) held: Option<(usize, &'a Held)>,
    /// Where the first follower was let in.
    pub(crate) joined: Option<usize>,
    /// Where that hold ended, and why.
    pub(crate) hold_end: Option<(usize, HoldEnd)>,
    /// Where the first request after that may have freed a follower that a server of `--via` had blocked.
    unblocked: Option<usize>,
    /// Where the leader has released its lease during that hold, as its token shows.
    pub(crate) overtaking_release: Option<usize>,
    /// What was done to which copy.
    pub(crate) disturbed: Option<(usize, Disturbance)>,
}

impl<'a> Interleaving<'a> {
    pub(crate) fn of(run: &'a Run<'a>) -> Option<Self> {
        run.play.plan.schedule.is_some().then(|| Interleaving::new(run))
    }

    pub(crate) fn new(run: &'a Run<'a>) -> Self {
        let mut turns = Interleaving {
            run,
            admission: Admission::Free,
            leader: 0,
            is_reached: false,
            held: None,
            joined: None,
            hold_end: None,
            unblocked: None,
            overtaking_release: None,
            disturbed: None,
        };
        for (index, &Entry { copy, ref event, .. }) in run.log.entries.iter().enumerate() {
            match event.scheduling() {
                Some(&Scheduling::Began { admission, leader }) => {
                    (turns.admission, turns.leader) = (admission, leader);
                }
                Some(Scheduling::Reached) => turns.is_reached = true,
                Some(Scheduling::Held(held)) => {
                    turns.held.get_or_insert((index, held));
                    let by = held.disturbance.filter(|_| held.until == Until::Lost);
                    turns.disturbed = by.map(|by| (copy, by));
                }
                Some(&Scheduling::HoldEnded(why)) => _ = turns.hold_end.get_or_insert((index, why)),
                Some(&Scheduling::Disturbed { by, .. }) => turns.disturbed = Some((copy, by)),
                _ if matches!(event, Event::Admitted) && copy != turns.leader => {
                    turns.joined.get_or_insert(index);
                }
                _ if turns.has_hold_ended(HoldEnd::Blocked)
                    && event.call().is_some_and(|call| call.server != REDIS) =>
                {
                    turns.unblocked.get_or_insert(index);
                }
                _ => {}
            }
        }
        turns.overtaking_release = turns.find_overtaking_release();
        turns
    }

    /// Until a lock is granted in the hold, only the leader has a token.
    fn find_overtaking_release(&self) -> Option<usize> {
        let ((from, _), (until, _)) = self.held.zip(self.hold_end)?;
        let (index, first) = (from..until).find_map(|index| {
            let request = self.run.log.entries[index].event.request()?;
            matches!(request.effect(), Effect::Added | Effect::Removed).then_some((index, request))
        })?;
        let copy = self.run.log.entries[index].copy;
        let may_be_own = copy == self.leader || self.run.profile.harness.shares_proxy();
        (may_be_own && first.removed().any(|token| first.token == Some(token))).then_some(index)
    }

    pub(crate) fn followers(&self) -> impl Iterator<Item = usize> + Clone {
        (0..self.run.copies.len()).filter(|copy| *copy != self.leader)
    }

    pub(crate) fn is_held_until(&self, until: Until) -> bool {
        self.held.is_some_and(|(_, held)| held.until == until)
    }

    pub(crate) fn has_hold_ended(&self, why: HoldEnd) -> bool {
        self.hold_end.is_some_and(|(_, own)| own == why)
    }

    pub(crate) fn time(&self, index: usize) -> Micros {
        self.run.log.entries[index].at
    }

    /// When the hold began and ended.
    pub(crate) fn hold(&self) -> Option<(Micros, Micros)> {
        Some((self.time(self.held?.0), self.time(self.hold_end?.0)))
    }

    /// The copy that an entry belongs to. Behind a shared proxy, that is known only while one of them can act.
    pub(crate) fn actor(&self, index: usize) -> Option<usize> {
        let Entry { copy, event, .. } = &self.run.log.entries[index];
        let is_shared = matches!(event, Event::Call(_) | Event::Request(_) | Event::Line(_));
        if !(self.run.profile.harness.shares_proxy() && is_shared && *copy == 0) {
            return Some(*copy);
        }
        match self.hold_end {
            _ if self.admission == Admission::Lockstep => None,
            _ if self.overtaking_release == Some(index) => Some(self.leader),
            _ if self.joined.is_none_or(|joined| index < joined) => Some(self.leader),
            Some((end, why)) if index > end && self.joined < Some(end) => {
                (why == HoldEnd::Ended || Some(index) <= self.unblocked).then_some(self.leader)
            }
            Some(_) | None => self.followers().next().filter(|_| self.run.copies.len() == 2),
        }
    }

    /// The entries that are known to belong to a copy.
    pub(crate) fn entries_of(&self, copy: usize) -> impl Iterator<Item = &'a Entry> + Clone {
        let entries = self.run.log.entries.iter().enumerate();
        entries.filter(move |(index, _)| self.actor(*index) == Some(copy)).map(|(_, entry)| entry)
    }

    /// Whether a follower has sent a request, or all have ended, during the hold.
    pub(crate) fn has_follower_acted(&self) -> bool {
        let Some((joined, (end, why))) = self.joined.zip(self.hold_end) else { return false };
        let mut during = self.run.log.entries.iter().take(end).skip(joined);
        why == HoldEnd::Ended || during.any(|entry| entry.event.call().is_some())
    }

    /// Whether several copies were under way at once. A web server may also send requests that belong to none.
    pub(crate) fn have_met(&self) -> bool {
        let Run { log, profile, .. } = self.run;
        if !profile.harness.shares_proxy() {
            return self.has_follower_acted()
                || self.admission == Admission::Lockstep && self.is_reached;
        }
        let has_overtaken = self.has_hold_ended(HoldEnd::Ended)
            && self.hold().zip(self.exit(self.leader)).is_some_and(|((_, end), (at, _))| at > end);
        // Of the requests that each copy sends once, one has come again before another has come at all.
        let mut places: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, call) in calls(&log.entries).enumerate() {
            places.entry(call.kind()).or_default().push(index);
        }
        places.retain(|kind, places| {
            places.len() == self.run.copies.len()
                && profile.baselines.iter().all(|usual| usual.counts.get(kind) == Some(&1))
        });
        let are_mixed =
            places.values().map(|it| it[0]).max() > places.values().map(|it| it[1]).min();
        has_overtaken || are_mixed || log.requests().any(|(_, request)| request.is_denied())
    }

    /// The leases of all copies.
    pub(crate) fn leases(&self) -> impl Iterator<Item = &'a Lease> + Clone {
        self.run.copies.iter().flat_map(|copy| &copy.ledger.leases)
    }

    /// The leases that the leader has got before a follower was let in.
    pub(crate) fn early_leases(&self) -> impl Iterator<Item = &'a Lease> + Clone {
        let joined = self.joined.map_or(NEVER, |index| self.time(index));
        self.leases().filter(move |lease| lease.from < joined)
    }

    /// Whether one of those still lasted then.
    pub(crate) fn holds_owner(&self) -> bool {
        self.joined
            .is_some_and(|index| self.early_leases().any(|lease| lease.covers(self.time(index))))
    }

    /// Whether that lease has kept each follower out for the whole hold, and no lock has changed hands meanwhile.
    pub(crate) fn were_only_denied(&self) -> bool {
        let Some(((from, _), (until, why))) = self.held.zip(self.hold_end) else { return false };
        let during = self.run.log.entries[from..until].iter();
        let mut requests = during.filter_map(|it| Some((it.copy, it.event.request()?)));
        let is_shared = self.run.profile.harness.shares_proxy();
        let was_denied = |follower| {
            requests.clone().any(|(copy, it)| it.is_denied() && (is_shared || copy == follower))
        };
        self.holds_owner()
            && matches!(why, HoldEnd::Denied(_) | HoldEnd::Ended)
            && self.followers().all(was_denied)
            && requests.all(|(_, it)| matches!(it.effect(), Effect::None | Effect::Renewed))
    }

    /// When a copy's command ended, and its exit code.
    pub(crate) fn exit(&self, copy: usize) -> Option<(Micros, Option<i32>)> {
        self.run.log.of_copy(copy).events().find_map(|(at, event)| {
            if let Event::Exited(code) = event { Some((at, *code)) } else { None }
        })
    }

    /// Whether the leader has succeeded, and visibly done just what it does alone.
    pub(crate) fn is_leader_as_usual(&self) -> bool {
        matches!(self.exit(self.leader), Some((_, Some(0))))
            && !self.has_retried()
            && Marks::of(self.entries_of(self.leader))
                == self.run.profile.baseline(self.leader).marks
    }

    fn has_retried(&self) -> bool {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let calls = self.entries_of(self.leader).filter_map(|entry| entry.event.call());
        for call in calls.filter(|call| call.role.is_none()) {
            *counts.entry(call.kind()).or_default() += 1;
        }
        let usual = &self.run.profile.baseline(self.leader).counts;
        counts.iter().any(|(kind, count)| Some(count) > usual.get(kind))
    }

    /// Whether it has gone on without its held message, and all that it did until the hold ended is usual. A timeout
    /// would have shown by then, or have skipped or repeated a request.
    pub(crate) fn has_overtaken_itself(&self) -> bool {
        let Some((from, until)) = self.hold() else { return false };
        let usual = self.run.profile.baseline(self.leader);
        let own = self.entries_of(self.leader);
        let mut during = own.clone().filter(|entry| entry.at > from && entry.at < until);
        let first = during.clone().find(|entry| entry.event.call().is_some());
        first.is_some_and(|entry| entry.at <= from + usual.longest_silence())
            && during.all(|entry| {
                entry.event.line().is_none_or(|line| usual.marks.lines.contains(&digest(line)))
            })
            && !self.has_retried()
            && Marks::of(own).calls == usual.marks.calls
    }

    /// If a follower was denied a lock: what it has done from then until it got any, and what it usually does
    /// under that lock.
    pub(crate) fn after_denial(&self, follower: usize) -> Option<(Marks, &'a Marks)> {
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
        let section = self.run.profile.baseline(follower).sections.get(&request.part?.0)?;
        Some((Marks::of(own.take_while(|entry| entry.at < granted)), section))
    }

    /// The same for each that was.
    pub(crate) fn after_denials(&self) -> impl Iterator<Item = (Marks, &'a Marks)> {
        self.followers().filter_map(|follower| self.after_denial(follower))
    }

    /// Whether one has gone on as it otherwise does under the lock, or has changed data that it uses there.
    pub(crate) fn has_ignored_denial(&self) -> bool {
        self.after_denials().any(|(done, section)| done.shows(section) || done.writes_to(section))
    }

    /// Whether one was denied a key, and has neither got that later nor gone on without it.
    pub(crate) fn has_waiter_given_up(&self) -> bool {
        let mut entries = self.followers().flat_map(|copy| self.entries_of(copy));
        let is_last_try = |Entry { at, copy, event }: &Entry| {
            let mut leases = self.run.copies[*copy].ledger.leases.iter();
            let denied = event.request().filter(|request| request.is_denied());
            denied.is_some_and(|it| !leases.any(|lease| lease.key == it.key && lease.from >= *at))
        };
        entries.any(is_last_try) && !self.has_ignored_denial() && !self.has_broken_lock()
    }

    /// Whether one has deleted or replaced the leader's key during the hold. A deadline in the key may allow that.
    pub(crate) fn has_broken_lock(&self) -> bool {
        let Some((_, until)) = self.hold() else { return false };
        let mut own = self.followers().flat_map(|copy| self.entries_of(copy));
        own.any(|Entry { at, event, .. }| {
            event.request().is_some_and(|request| {
                let is_leaders = |lease: &Lease| lease.key == request.key && lease.covers(*at);
                *at < until
                    && matches!(request.effect(), Effect::Removed | Effect::Replaced)
                    && request.before.as_ref().is_some_and(|key| !key.is_deadline)
                    && self.early_leases().any(is_leaders)
            })
        })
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

    /// The first key that several copies have read before any wrote it, and that several have then written.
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
        written.into_iter().find(|key| keys[key].iter().all(|copies| copies.len() > 1))
    }
}

//! What has happened in a run with a schedule, by the log alone: which message was held, and what each copy did.
//!
//! A *hold* is the time in which the scheduler keeps back a request or its reply. The *leader* is the copy that begins
//! and is held, and the *followers* run meanwhile. If all copies work through one web server, they *share a proxy*, and
//! all their requests are logged for the first copy.

use std::collections::{BTreeMap, BTreeSet};

use super::Run;
use super::ledger::Lease;
use crate::guesses::template::digest;
use crate::log::{
    Admission, Call, Effect, Entry, Event, Events, Held, HoldEnd, Key, KeyUse, Micros, NEVER,
    Operation, REDIS, Scheduling, Until, calls,
};
use crate::profile::marks::Marks;
use crate::{Disturbance, Role};

/// A run with a schedule. An *index* is that of an entry in its log.
pub(crate) struct Interleaving<'a> {
    pub(crate) run: &'a Run<'a>,
    pub(crate) admission: Admission,
    pub(crate) leader: usize,
    /// See [`Scheduling::Reached`].
    pub(crate) is_reached: bool,
    /// The index at which the first hold began, and its message.
    pub(crate) held: Option<(usize, &'a Held)>,
    /// The index at which the first hold ended, and why.
    pub(crate) hold_end: Option<(usize, HoldEnd)>,
    /// The index at which the first follower was let in.
    pub(crate) follower_admitted: Option<usize>,
    /// If a server of `--via` had blocked a follower: the index of the first request to such a server after the hold,
    /// which may have freed the follower.
    unblocked: Option<usize>,
    /// The index at which the leader released its lease although its message was still held.
    pub(crate) overtaking_release: Option<usize>,
    /// The copy that a disturbance has struck, and that disturbance.
    pub(crate) disturbed: Option<(usize, Disturbance)>,
}

impl<'a> Interleaving<'a> {
    /// Returns `None` for a run without a schedule.
    pub(crate) fn of(run: &'a Run<'a>) -> Option<Self> {
        run.play.plan.schedule.is_some().then(|| Interleaving::new(run))
    }

    /// Finds the scheduler's steps in the log of a run with a schedule. Of several holds, only the first is recorded.
    pub(crate) fn new(run: &'a Run<'a>) -> Self {
        let mut found = Interleaving {
            run,
            admission: Admission::Free,
            leader: 0,
            is_reached: false,
            held: None,
            hold_end: None,
            follower_admitted: None,
            unblocked: None,
            overtaking_release: None,
            disturbed: None,
        };
        for (index, &Entry { copy, ref event, .. }) in run.log.entries.iter().enumerate() {
            match event.scheduling() {
                Some(&Scheduling::Began { admission, leader }) => {
                    found.admission = admission;
                    found.leader = leader;
                }
                Some(Scheduling::Reached) => found.is_reached = true,
                Some(Scheduling::Held(held)) => {
                    found.held.get_or_insert((index, held));
                    // A disturbance that drops the message has happened by now. Others log when they do.
                    let by = held.disturbance.filter(|_| held.until == Until::Lost);
                    found.disturbed = by.map(|by| (copy, by));
                }
                Some(&Scheduling::HoldEnded(why)) => _ = found.hold_end.get_or_insert((index, why)),
                Some(&Scheduling::Disturbed { by, .. }) => found.disturbed = Some((copy, by)),
                _ if matches!(event, Event::Admitted) && copy != found.leader => {
                    found.follower_admitted.get_or_insert(index);
                }
                _ if found.has_hold_ended(HoldEnd::Blocked)
                    && event.call().is_some_and(|call| call.server != REDIS) =>
                {
                    found.unblocked.get_or_insert(index);
                }
                _ => {}
            }
        }
        found.overtaking_release = found.find_overtaking_release();
        found
    }

    /// The index at which the leader released its lock during the hold, as it does after a forgotten `await`. Behind a
    /// shared proxy, a release does not show its copy. But until a lock is granted in the hold, only the leader has a
    /// token. So the release is the leader's if it is the first request in the hold that adds or removes a lock's
    /// token, and presents the token that it removes.
    fn find_overtaking_release(&self) -> Option<usize> {
        let ((from, _), (until, _)) = self.held.zip(self.hold_end)?;
        let (index, first) = (from..until).find_map(|index| {
            let request = self.run.log.entries[index].event.request()?;
            matches!(request.effect(), Effect::Added | Effect::Removed).then_some((index, request))
        })?;
        let copy = self.run.log.entries[index].copy;
        let may_be_leader = copy == self.leader || self.run.profile.harness.shares_proxy();
        (may_be_leader && first.removes_own_token()).then_some(index)
    }

    pub(crate) fn followers(&self) -> impl Iterator<Item = usize> + Clone {
        (0..self.run.copies.len()).filter(|copy| *copy != self.leader)
    }

    /// Whether the first hold was planned to last `until` this condition.
    pub(crate) fn is_held_until(&self, until: Until) -> bool {
        self.held.is_some_and(|(_, held)| held.until == until)
    }

    /// Whether the first hold has ended for this reason.
    pub(crate) fn has_hold_ended(&self, why: HoldEnd) -> bool {
        self.hold_end.is_some_and(|(_, own)| own == why)
    }

    /// When the entry at this index was logged.
    pub(crate) fn time(&self, index: usize) -> Micros {
        self.run.log.entries[index].at
    }

    /// When the first hold began and ended.
    pub(crate) fn hold(&self) -> Option<(Micros, Micros)> {
        Some((self.time(self.held?.0), self.time(self.hold_end?.0)))
    }

    /// The copy that the entry at this index belongs to, if that is known. A web server sends the requests of all
    /// copies through one proxy, so they and its output are all logged for copy 0. Such an entry can be attributed only
    /// while a single copy is able to act.
    pub(crate) fn copy_of(&self, index: usize) -> Option<usize> {
        let Entry { copy, event, .. } = &self.run.log.entries[index];
        let is_from_program = matches!(event, Event::Call(_) | Event::Request(_) | Event::Line(_));
        let is_ambiguous = self.run.profile.harness.shares_proxy() && is_from_program && *copy == 0;
        if is_ambiguous { self.only_active_copy(index) } else { Some(*copy) }
    }

    /// The only copy that could act at this index, if there is just one. In lockstep there is none. Otherwise, until a
    /// follower is let in, that is the leader. Then it is the follower, if there is only one; a release that overtakes
    /// the held message is still the leader's. After the hold it is the leader again, provided that the followers have
    /// ended or the database still blocks them.
    fn only_active_copy(&self, index: usize) -> Option<usize> {
        let is_before_followers = self.follower_admitted.is_none_or(|admitted| index < admitted);
        match self.hold_end {
            _ if self.admission == Admission::Lockstep => None,
            _ if is_before_followers || self.overtaking_release == Some(index) => Some(self.leader),
            Some((end, why)) if index > end && self.follower_admitted < Some(end) => {
                let are_followers_blocked = self.unblocked.is_some_and(|last| index <= last);
                (why == HoldEnd::Ended || are_followers_blocked).then_some(self.leader)
            }
            Some(_) | None => self.followers().next().filter(|_| self.run.copies.len() == 2),
        }
    }

    /// The entries that are known to belong to a copy.
    pub(crate) fn entries_of(&self, copy: usize) -> impl Iterator<Item = &'a Entry> + Clone {
        let entries = self.run.log.entries.iter().enumerate();
        entries.filter(move |(index, _)| self.copy_of(*index) == Some(copy)).map(|(_, entry)| entry)
    }

    /// Whether a follower has sent a request between its admission and the end of the hold, or all
    /// followers have ended by then. If not, the hold may have stopped the followers too, as when the threads of a web
    /// server share one connection. Renewals and heartbeats come without any follower.
    pub(crate) fn has_follower_acted(&self) -> bool {
        let Some((admitted, (end, why))) = self.follower_admitted.zip(self.hold_end) else {
            return false;
        };
        let is_of_job =
            |call: &Call| call.role != Some(Role::Renew) && !self.run.profile.is_idle(call);
        let mut of_followers =
            (admitted..end).filter(|index| self.copy_of(*index) != Some(self.leader));
        why == HoldEnd::Ended
            || of_followers
                .any(|index| self.run.log.entries[index].event.call().is_some_and(is_of_job))
    }

    /// Whether several copies were under way at once; otherwise a passed check says nothing. Behind a web server, a
    /// request during the hold is no evidence, since it may be a heartbeat that belongs to no copy. There, the
    /// followers must have finished while the leader was held, the requests must be interleaved, or a copy must have
    /// been denied the lock.
    pub(crate) fn have_copies_overlapped(&self) -> bool {
        if self.run.profile.harness.has_gates() {
            return self.has_follower_acted()
                || self.admission == Admission::Lockstep && self.is_reached;
        }
        let have_followers_finished_first = self.has_hold_ended(HoldEnd::Ended)
            && self.hold().zip(self.exit(self.leader)).is_some_and(|((_, end), (at, _))| at > end);
        have_followers_finished_first
            || self.has_hold_ended(HoldEnd::Blocked) && self.run.profile.harness.has_own_instances()
            || self.are_requests_interleaved()
            || self.run.log.requests().any(|(_, request)| request.is_denied())
    }

    /// Whether one copy began before another had sent its last request, in a log that does not tell the copies apart.
    /// We compare only requests that each copy sends exactly once. If those are `a` and `b`, then `a b a b` is serial,
    /// and `a a b b` is interleaved.
    fn are_requests_interleaved(&self) -> bool {
        let Run { log, profile, copies, .. } = self.run;
        let mut by_kind: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (position, call) in calls(&log.entries).enumerate() {
            by_kind.entry(call.kind()).or_default().push(position);
        }
        by_kind.retain(|kind, positions| {
            positions.len() == copies.len()
                && profile.baselines.iter().all(|usual| usual.counts.get(kind) == Some(&1))
        });
        let end_of_first_copy = by_kind.values().map(|positions| positions[0]).max();
        let start_of_second_copy = by_kind.values().map(|positions| positions[1]).min();
        end_of_first_copy > start_of_second_copy
    }

    /// The leases of all copies.
    pub(crate) fn leases(&self) -> impl Iterator<Item = &'a Lease> + Clone {
        self.run.copies.iter().flat_map(|copy| &copy.ledger.leases)
    }

    /// The leases that began before any follower was let in. Those are the leader's, even if all copies share a proxy.
    pub(crate) fn leases_before_followers(&self) -> impl Iterator<Item = &'a Lease> + Clone {
        let admitted = self.follower_admitted.map_or(NEVER, |index| self.time(index));
        self.leases().filter(move |lease| lease.from < admitted)
    }

    /// Whether the leader had a lease when the first follower was let in.
    pub(crate) fn is_held_under_lease(&self) -> bool {
        self.follower_admitted.is_some_and(|index| {
            self.leases_before_followers().any(|lease| lease.covers(self.time(index)))
        })
    }

    /// Whether the leader's lease has kept every follower out for the whole hold: each was denied and then waited or
    /// ended, and no request did more to a lock than renew it. Behind a shared proxy, one denial counts for all
    /// followers. The followers would then have done the same during other holds under that lease, which lets the
    /// search skip those.
    pub(crate) fn were_only_denied(&self) -> bool {
        let Some(((from, _), (until, why))) = self.held.zip(self.hold_end) else { return false };
        let during = self.run.log.entries[from..until].iter();
        let requests = during.filter_map(|it| Some((it.copy, it.event.request()?)));
        let shares_proxy = self.run.profile.harness.shares_proxy();
        let was_denied = |follower| {
            requests.clone().any(|(copy, it)| it.is_denied() && (shares_proxy || copy == follower))
        };
        let were_all_denied =
            matches!(why, HoldEnd::Denied(_) | HoldEnd::Ended) && self.followers().all(was_denied);
        let are_locks_unchanged =
            requests.clone().all(|(_, it)| matches!(it.effect(), Effect::None | Effect::Renewed));
        self.is_held_under_lease() && were_all_denied && are_locks_unchanged
    }

    /// When a copy's command ended, and its exit code.
    pub(crate) fn exit(&self, copy: usize) -> Option<(Micros, Option<i32>)> {
        self.run.log.of_copy(copy).events().find_map(|(at, event)| {
            if let Event::Exited(code) = event { Some((at, *code)) } else { None }
        })
    }

    /// Whether the leader has succeeded, and has sent and printed just what it does alone. If not, the hold may have
    /// fired one of its timeouts, and a failed check need not mean a race.
    pub(crate) fn is_leader_as_usual(&self) -> bool {
        matches!(self.exit(self.leader), Some((_, Some(0))))
            && !self.has_leader_retried()
            && Marks::of(self.entries_of(self.leader))
                == self.run.profile.baseline(self.leader).marks
    }

    /// Whether the leader has sent a request on data more often than it does alone, as a client does that silently
    /// retries after a timeout. Requests on locks are not counted, since renewals and attempts vary in number.
    fn has_leader_retried(&self) -> bool {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let calls = self.entries_of(self.leader).filter_map(|entry| entry.event.call());
        for call in calls.filter(|call| call.role.is_none()) {
            *counts.entry(call.kind()).or_default() += 1;
        }
        let usual = &self.run.profile.baseline(self.leader).counts;
        counts.iter().any(|(kind, count)| Some(count) > usual.get(kind))
    }

    /// Whether the leader has gone on without waiting for its held message, as after a forgotten `await`, rather than
    /// after a timeout. Its next request must come at its usual pace. A timeout would have come later, printed
    /// something new during the hold, or skipped or repeated a request. But if the leader has meanwhile changed the very
    /// data that its held request reads, the different reply explains why requests are missing.
    pub(crate) fn has_leader_run_ahead(&self) -> bool {
        let Some(((from, until), (_, held))) = self.hold().zip(self.held) else { return false };
        let usual = self.run.profile.baseline(self.leader);
        let own = self.entries_of(self.leader);
        let during = own.clone().filter(|entry| entry.at > from && entry.at < until);
        let next_request = during.clone().find(|entry| entry.event.call().is_some());
        let has_kept_pace = next_request.is_some_and(|it| it.at <= from + usual.longest_silence());
        let changes_held_data = |call: &Call| {
            let are_known = call.access.is_known && held.call.access.is_known;
            are_known
                && call.server == held.call.server
                && call.access.conflicts_with(&held.call.access)
        };
        let has_outdated_read = !held.is_reply
            && !held.call.access.may_write()
            && during.clone().filter_map(|entry| entry.event.call()).any(changes_held_data);
        let mut lines = during.filter_map(|entry| entry.event.line());
        let has_usual_output = lines.all(|line| usual.marks.lines.contains(&digest(line)));
        let has_usual_requests = !self.has_leader_retried()
            && (has_outdated_read || Marks::of(own).calls == usual.marks.calls);
        has_kept_pace && has_usual_output && has_usual_requests
    }

    /// If a follower was denied a lock: what it has sent and printed from then until any lease was granted, and what it
    /// usually does under that lock. If the two have something in common, the follower may have worked without the
    /// lock.
    pub(crate) fn after_denial(&self, follower: usize) -> Option<(Marks, &'a Marks)> {
        let mut own = self.entries_of(follower);
        let (denied, request) = own.find_map(|entry| {
            Some((entry.at, entry.event.request().filter(|it| it.is_denied())?))
        })?;
        // With several servers, one may deny a lease that the others have already granted.
        let since = self.follower_admitted.map_or(denied, |index| self.time(index));
        let is_granted_elsewhere = |lease: &Lease| lease.from > since && lease.key == request.key;
        let leases = self.leases().filter(|it| it.from > denied || is_granted_elsewhere(it));
        let granted = leases.map(|lease| lease.from).min().unwrap_or(NEVER);
        let section = self.run.profile.baseline(follower).sections.get(&request.part?.0)?;
        // A worker that polls its queue does so under the lock too, and has not entered the section by that.
        let is_of_job =
            |entry: &&Entry| entry.event.call().is_none_or(|call| !self.run.profile.is_idle(call));
        Some((Marks::of(own.take_while(|entry| entry.at < granted).filter(is_of_job)), section))
    }

    /// The result of [`Self::after_denial`] for each follower that was denied a lock.
    pub(crate) fn after_denials(&self) -> impl Iterator<Item = (Marks, &'a Marks)> {
        self.followers().filter_map(|follower| self.after_denial(follower))
    }

    /// Whether a denied follower has worked without the lock: it has done all that it usually does under the lock, or
    /// has sent a request that may write data that it uses there. It has not if it only looks at that data, or records
    /// the denial in another table.
    pub(crate) fn has_ignored_denial(&self) -> bool {
        self.after_denials().any(|(done, section)| done.shows(section) || done.writes_to(section))
    }

    /// Whether a follower was denied a key, and has not got it later, while no follower has gone on without the lock or
    /// broken it. That is correct behaviour, but `--verify` may then miss the follower's work.
    pub(crate) fn has_waiter_given_up(&self) -> bool {
        let mut entries = self.followers().flat_map(|copy| self.entries_of(copy));
        let is_final_denial = |Entry { at, copy, event }: &Entry| {
            let mut leases = self.run.copies[*copy].ledger.leases.iter();
            let denied = event.request().filter(|request| request.is_denied());
            denied.is_some_and(|it| !leases.any(|lease| lease.key == it.key && lease.from >= *at))
        };
        entries.any(is_final_denial) && !self.has_ignored_denial() && !self.has_broken_lock()
    }

    /// When a copy was denied during the first hold.
    pub(crate) fn denials_in_hold(&self) -> Vec<Micros> {
        let Some((from, until)) = self.hold() else { return Vec::new() };
        let during = self.run.log.between(from, until).iter();
        let denials = during.filter(|it| it.event.request().is_some_and(|it| it.is_denied()));
        denials.map(|entry| entry.at).collect()
    }

    /// Whether a copy was still being denied when the first hold ended: its next try was not yet overdue.
    pub(crate) fn is_waiter_still_trying(&self) -> bool {
        let Some((_, until)) = self.hold() else { return false };
        let times = self.denials_in_hold();
        let longest_pause = times.windows(2).map(|pair| pair[1] - pair[0]).max();
        times.last().zip(longest_pause).is_some_and(|(last, pause)| until <= last + 2 * pause)
    }

    /// Whether the first hold has ended while a follower that was never denied was still sending requests.
    pub(crate) fn was_follower_at_work(&self) -> bool {
        let Some((_, until)) = self.hold() else { return false };
        let profile = self.run.profile;
        self.followers().any(|copy| {
            let recent = until - profile.baseline(copy).longest_silence()..until;
            let is_work = |entry: &Entry| {
                recent.contains(&entry.at)
                    && entry.event.call().is_some_and(|it| !profile.is_idle(it))
            };
            let has_ended = self.exit(copy).is_some_and(|(at, _)| at < until);
            !has_ended && self.after_denial(copy).is_none() && self.entries_of(copy).any(is_work)
        })
    }

    /// Whether a follower has deleted or overwritten the key of the leader's lease during the hold, as a waiter does
    /// that takes a slow holder for dead. A key whose value is a deadline is exempt, since such a lock is meant to be
    /// taken over when that has passed.
    pub(crate) fn has_broken_lock(&self) -> bool {
        let Some((_, until)) = self.hold() else { return false };
        let entries = self.followers().flat_map(|copy| self.entries_of(copy));
        entries.filter(|entry| entry.at < until).any(|Entry { at, event, .. }| {
            let Some(request) = event.request() else { return false };
            let takes_key = matches!(request.effect(), Effect::Removed | Effect::Replaced);
            let has_no_deadline = request.before.as_ref().is_some_and(|key| !key.is_deadline);
            let is_leaders = |lease: &Lease| lease.key == request.key && lease.covers(*at);
            takes_key && has_no_deadline && self.leases_before_followers().any(is_leaders)
        })
    }

    /// Each use of a Redis key by any copy, with the index of its entry.
    pub(crate) fn key_uses(&self) -> impl Iterator<Item = (usize, &'a KeyUse)> + Clone {
        let entries = self.run.log.entries.iter().enumerate();
        let calls = entries.filter_map(|(index, entry)| Some((index, entry.event.call()?)));
        calls.flat_map(|(index, call)| call.uses.iter().map(move |used| (index, used)))
    }

    /// The first key that several copies have read before any wrote it, and that several have then written. That is the
    /// race of a lock that is taken with `GET` and then `SET`, or of a lost update without any lock.
    pub(crate) fn checked_then_set(&self) -> Option<&'a Key> {
        let mut keys: BTreeMap<&Key, [BTreeSet<usize>; 2]> = BTreeMap::new();
        let mut written = Vec::new();
        for (index, KeyUse { key, operation, .. }) in self.key_uses() {
            let Some(copy) = self.copy_of(index) else { continue };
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

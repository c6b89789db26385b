//! Who wants a lock and does not get it. A *wait* lasts from a client's first denied try to its grant, its last try, or
//! the end of the log.
//!
//! Each try is a lease of its own, and hands the [`Wait`] on to the next. So the lease that keeps it is the last try,
//! and `judge/wait.rs` tells from that lease how the wait has ended.

use std::ops::Range;

use smallvec::SmallVec;

use super::History;
use super::acquire::max_retry_delay;
use super::node::Node;
use super::signs::Sign;
use super::sleep::Sleep;
use super::slot::KeyView;
use super::state::{CLEAN_UP_WITHIN, Lease, LeaseId, Leases, NodeLease};
use crate::NEVER;
use crate::client::Client;
use crate::report::{Evidence, Mark, Meaning};
use crate::request::Command;

/// Tries that are this far apart, or further, may be separate calls, and not one retry loop.
pub(crate) const MAX_RETRY_PAUSE: i64 = 1_000_000;

/// One client's wait for a lock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wait {
    /// The first denied try.
    pub(crate) first: Mark,
    /// The latest try, or a later read with which the client has looked whether the key is free.
    pub(crate) last: Mark,
    pub(crate) tries: u32,
    /// How many of the latest tries had one unique token, and so are surely those of one client.
    pub(crate) tries_with_token: u32,
    /// Set if the client has begun to wait for a signal since its latest try.
    pub(crate) sleep: Option<Sleep>,
    /// The line of its latest sleep, which may have ended.
    pub(crate) slept: Option<Mark>,
    /// Whether the waiter's connection has served another client of the lock too.
    pub(crate) shares_connection: bool,
    /// The lease that held the lock, or had last held it, at the latest try.
    holder: Option<LeaseId>,
    /// How many leases have kept the client out.
    pub(crate) holders: u32,
    /// The longest time in which the client was kept out, and no holder showed life.
    pub(crate) silence: Range<i64>,
    /// The holder of that time, and the lines that show its grant, its last renewal and its end.
    silent_holder: Option<LeaseId>,
    pub(crate) lines_of_holder: [Option<Evidence>; 3],
    /// The longest time without a holder that has come right before a try, or before the holder that denied it.
    pub(crate) free: i64,
}

impl Wait {
    /// The mean time between two tries, if there were two.
    pub(crate) fn pause(&self) -> Option<i64> {
        (self.last.at - self.first.at).checked_div(i64::from(self.tries) - 1)
    }
}

impl Leases {
    /// The latest denied try on this connection, unless a later try has taken its wait over.
    pub(super) fn waiter(&self, key: super::KeyId, client: Client) -> Option<LeaseId> {
        let id = *self.by_waiter.get(&(key, client))?;
        self.all.get(id)?.wait.is_some().then_some(id)
    }

    /// Lets the next try on this connection find the lease. The index drops ended waits before it grows.
    fn note_waiter(&mut self, id: LeaseId, client: Client) {
        let Leases { all, by_waiter, .. } = self;
        if by_waiter.len() == by_waiter.capacity() {
            by_waiter.retain(|_, id| all.get(*id).is_some_and(|lease| lease.wait.is_some()));
            by_waiter.reserve(by_waiter.len());
        }
        by_waiter.insert((all[id].key, client), id);
    }
}

impl KeyView<'_> {
    /// Makes an attempt the next try of a wait, or begins a wait if it is denied. In a Redlock, this is called for
    /// each node, and any of them may show which wait the attempt belongs to.
    pub(super) fn note_try(&mut self, id: LeaseId, client: Client, is_granted: bool) {
        let mark = self.mark;
        let is_unlinked = self.leases.all[id].wait.as_ref().is_none_or(|wait| wait.tries == 1);
        if is_unlinked && self.key.has_had_denial {
            let wait =
                self.wait_of_token(id, is_granted).or_else(|| self.wait_of_connection(id, client));
            if let Some(mut wait) = wait {
                wait.tries = wait.tries.saturating_add(1);
                wait.last = mark;
                wait.sleep = None;
                self.leases.all[id].wait = Some(wait);
            }
        }
        if !is_granted {
            let is_on_holders_connection = self.holders().any(|copy| copy.has_used(client));
            let wait = self.leases.all[id].wait.get_or_insert_with(|| first_try(mark));
            wait.shares_connection |= is_on_holders_connection;
            self.key.has_had_denial = true;
            self.leases.note_waiter(id, client);
            self.node.pauses.discount(client);
        }
        if self.leases.all[id].wait.is_some() {
            self.node.current_try = Some(id);
        }
    }

    /// Takes the wait from the previous try with the same unique token, and notes what such a retry says about the key.
    fn wait_of_token(&mut self, id: LeaseId, is_granted: bool) -> Option<Box<Wait>> {
        let lease = &self.leases.all[id];
        let earlier = lease.earlier.filter(|_| lease.has_unique_token())?;
        let copy = self.recent_denial(earlier)?;
        let (tried, was_cleaned_up) = (copy.first, copy.unreleased_attempts_for_retry().0 == 0);
        // Another client on the same connection may have taken the wait over.
        let mut wait = self.leases.all[earlier]
            .wait
            .take()
            .unwrap_or_else(|| Box::new(Wait { shares_connection: true, ..*first_try(tried) }));
        wait.tries_with_token = wait.tries_with_token.saturating_add(1);
        let is_quick = self.mark.at - wait.first.at < i64::from(wait.tries) * MAX_RETRY_PAUSE;
        self.key.habits.retries_after_clean_up |= is_quick && was_cleaned_up;
        if wait.tries_with_token > 2 {
            self.key.signs.has_had_waiter |= is_granted;
            if is_quick {
                self.note_sign(Sign::Polled(id));
            }
        }
        Some(wait)
    }

    /// Takes the wait from the previous try on the same connection, for a client that may change its token. After a
    /// long pause, the try may be a new call, so it counts only if nobody else has got the lock meanwhile.
    fn wait_of_connection(&mut self, id: LeaseId, client: Client) -> Option<Box<Wait>> {
        let earlier = self.leases.waiter(self.id, client).filter(|earlier| *earlier != id)?;
        self.recent_denial(earlier)?;
        let (now, holder) = (self.mark.at, self.key.holder);
        self.leases.all[earlier].wait.take_if(|wait| {
            let is_same_call = now - wait.last.at < MAX_RETRY_PAUSE || wait.holder == holder;
            wait.tries_with_token == 1 && is_same_call
        })
    }

    /// The copy of a try at this node, if the try has failed and its client may still be waiting.
    fn recent_denial(&self, id: LeaseId) -> Option<&NodeLease> {
        let lease = self.leases.all.get(id)?;
        let copy = lease.at(self.mark.node).filter(|copy| copy.has_attempt)?;
        // A script that is denied shows no TTL.
        let ttl = Some(copy.ttl).filter(|ttl| *ttl < NEVER).or(self.key.finite_ttl);
        let last = lease.wait.as_ref().map_or(copy.first, |wait| wait.last);
        let is_recent =
            self.mark.at - last.at <= max_retry_delay(ttl.unwrap_or(NEVER)) + MAX_RETRY_PAUSE;
        (is_recent && lease.stored_copies().count() < self.quorum).then_some(copy)
    }

    /// Lets a read of the key go on with the wait of its connection, as a try would.
    pub(super) fn note_look(&mut self, client: Client) {
        let waiter = self.leases.waiter(self.id, client);
        let Some(id) = waiter.filter(|id| self.recent_denial(*id).is_some()) else { return };
        self.leases.all[id].wait.iter_mut().for_each(|wait| wait.last = self.mark);
        self.node.pauses.discount(client);
        self.node.current_try = Some(id);
    }
}

fn first_try(mark: Mark) -> Box<Wait> {
    Box::new(Wait { first: mark, last: mark, tries: 1, tries_with_token: 1, ..Wait::default() })
}

impl History {
    /// Updates the waits after a request. Returns whether the request begins or ends a waiter's sleep.
    #[inline]
    pub(super) fn follow_waits(
        &mut self,
        command: Command<'_>,
        mark: Mark,
        client: Client,
    ) -> bool {
        let node = &mut self.nodes[usize::from(mark.node)];
        if let Some(id) = node.current_try.take() {
            node.last_try = Some((id, client));
            self.watch_holders(id, mark);
        }
        let Node { sleepers, last_try, .. } = &mut self.nodes[usize::from(mark.node)];
        let has_woken = sleepers.note_command(command, client);
        let Some((id, waiter)) = *last_try else { return has_woken };
        let Some(sleep) = Sleep::of(command, mark, client, waiter) else { return has_woken };
        let wait = self.leases.all.get_mut(id).and_then(|lease| lease.wait.as_mut());
        let within = if client == waiter { MAX_RETRY_PAUSE } else { CLEAN_UP_WITHIN };
        let Some(wait) = wait.filter(|it| mark.at - it.last.at < within) else {
            return has_woken;
        };
        (wait.sleep, wait.slept) = (Some(sleep), Some(mark));
        sleepers.add(sleep);
        true
    }

    /// Follows the holders of each sleeping waiter until the end of the log, since it makes no further try.
    pub(super) fn watch_holders_of_sleepers(&mut self) {
        let sleeping = self.leases.all.iter().filter_map(|(id, lease)| {
            Some((id, lease.wait.as_ref()?.sleep?.end_of_log(&self.nodes)?))
        });
        for (id, end) in Vec::from_iter(sleeping) {
            self.watch_holders(id, end);
        }
    }

    /// Records who has kept a waiter out until `now`, and for how long they have shown no life.
    fn watch_holders(&mut self, id: LeaseId, now: Mark) {
        let Some(mut wait) = self.leases.all[id].wait.take() else { return };
        let lease = &self.leases.all[id];
        let key = &self.keys[lease.key];
        let current = key.holder.filter(|holder| *holder != id);
        let earlier = wait.holder.filter(|earlier| Some(*earlier) != current);
        let mut is_held = false;
        for holder in [earlier, current].into_iter().flatten() {
            let Some(held) = self.leases.all.get(holder) else { continue };
            let Some(end) = end_of(held).filter(|end| *end > wait.first.at) else { continue };
            wait.holders = wait.holders.saturating_add(u32::from(wait.holder != Some(holder)));
            is_held |= now.at <= end;
            // A command without a token may be the holder's on any connection.
            let served = if now.at <= end { key.served_at } else { i64::MIN };
            let silence = self.silence(held, wait.first.at.max(served)..now.at.min(end));
            if wait.note_silence(silence, Some(holder)) {
                wait.lines_of_holder = lines_of(held, now);
            }
        }
        if let Some(free) = key.holder.and_then(|holder| self.last_vacancy(holder, now.at)) {
            wait.free = wait.free.max(free.end - free.start.max(wait.first.at));
        }
        let denials = lease.copies.iter().filter(|copy| !copy.was_stored).count();
        let voters = if key.slots.len() > 1 { self.voters() } else { 1 };
        let is_denied = denials + key.quorum(voters) > voters;
        let is_kept_out_by_nobody = is_denied && !is_held && wait.last == now;
        if is_kept_out_by_nobody
            && wait.note_silence(wait.first.at.max(key.served_at)..now.at, None)
        {
            wait.lines_of_holder = [None; 3];
        }
        wait.holder = key.holder;
        self.leases.all[id].wait = Some(wait);
    }

    /// The latest time in which the lock had no holder: since the lease of its `last` one, or else before that.
    fn last_vacancy(&self, last: LeaseId, now: i64) -> Option<Range<i64>> {
        let lease = self.leases.all.get(last)?;
        if let Some(end) = end_of(lease).filter(|end| *end < now) {
            return Some(end..now);
        }
        let start = lease.stored_copies().map(|copy| copy.first.at).min()?;
        Some(end_of(self.leases.all.get(lease.predecessor?)?)?..start)
    }

    /// The longest part of a `time` in which a holder has not written its key, and its connections have sent nothing.
    fn silence(&self, holder: &Lease, time: Range<i64>) -> Range<i64> {
        let written =
            holder.stored_copies().map(|copy| copy.last_write.at).fold(time.start, i64::max);
        let mut silences: SmallVec<Range<i64>, 2> = SmallVec::new();
        silences.push(written..time.end);
        for copy in holder.stored_copies() {
            let pauses = &self.nodes[usize::from(copy.first.node)].pauses;
            let writer = Some(copy.writer).filter(|writer| *writer != copy.first_client);
            for own in
                writer.into_iter().chain([copy.first_client]).filter_map(|it| pauses.silences(it))
            {
                let common = silences.iter().flat_map(|silence| {
                    own.iter().map(|it| it.start.max(silence.start)..it.end.min(silence.end))
                });
                silences = common.filter(|it| !it.is_empty()).collect();
            }
        }
        silences.into_iter().max_by_key(|it| it.end - it.start).unwrap_or_default()
    }
}

impl Wait {
    /// Keeps the longer silence. Returns whether this `holder` is that of the longest one.
    fn note_silence(&mut self, silence: Range<i64>, holder: Option<LeaseId>) -> bool {
        if (silence.end - silence.start).max(0) >= self.silence.end - self.silence.start {
            self.silence = silence.start..silence.end.max(silence.start);
            self.silent_holder = holder;
        }
        self.silent_holder == holder
    }
}

/// When the first of its servers loses the key of a lease.
fn end_of(lease: &Lease) -> Option<i64> {
    lease.stored_copies().map(|copy| copy.gone_at.unwrap_or(copy.expires)).min()
}

/// The lines that show a holder's grant, its last renewal, and its end if that has come by `now`.
fn lines_of(holder: &Lease, now: Mark) -> [Option<Evidence>; 3] {
    let Some(copy) = holder.stored_copies().next() else { return [None; 3] };
    let expiry = Mark { at: copy.expires, node: copy.first.node, ..Mark::default() };
    let end = match (copy.release.filter(|it| it.has_succeeded), &copy.problems().loss) {
        (Some(release), _) => Some((release.mark, Meaning::Released)),
        (None, Some(loss)) => Some((loss.mark, Meaning::Removed)),
        (None, None) => (copy.expires < now.at).then_some((expiry, Meaning::Expired)),
    };
    let grant = copy.has_attempt.then_some((copy.first, Meaning::Acquired));
    let renewal = (copy.last_write != copy.first || !copy.has_attempt)
        .then_some((copy.last_write, Meaning::Renewed));
    [grant, renewal, end].map(|line| line.map(|(mark, meaning)| Evidence { mark, meaning }))
}

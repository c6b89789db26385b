//! Judges and forgets leases: the oldest when there are too many, and all at the end.

use super::History;
use super::state::{Certainty, KeyId, LeaseId, NodeLease};
use crate::judge::Judge;
use crate::report::Report;

/// A late command is recognised if fewer attempts than this have begun since its lease did.
const MAX_RECENT: usize = 16_384;
/// So many leases that were not released are kept for longer, divided by the number of nodes.
const MAX_OPEN: usize = 50_000;
/// Old leases are judged in batches of this size, which is faster than one after each request.
const BATCH: usize = 64;
/// Room for the leases that one request adds beyond the limits. A log with fewer leases reserves no memory.
const SLACK: usize = 4_000;

impl History {
    /// Judges all leases that are left, and returns the report. Unless every key is assumed to be a lock, a key that is
    /// only ever held for long is excused as that of a leader.
    pub fn finish(mut self) -> Report {
        self.watch_holders_of_sleepers();
        while let Some(id) = self.open.pop_front().or_else(|| self.leases.recent.pop_front()) {
            self.retire(id);
        }
        if !self.assume_locks {
            self.tally.excuse_leaders();
        }
        self.tally.into_report(self.nodes.iter().map(|node| node.stats).collect())
    }

    /// Keeps the memory bounded, by judging and forgetting the oldest leases once there are too many. A lease whose
    /// holder may still send a command is moved to a second, larger queue instead.
    pub(super) fn retire_old_leases(&mut self) {
        self.reserve_tables();
        if self.leases.recent.len() < MAX_RECENT + BATCH {
            return;
        }
        let mut newer_half = self
            .leases
            .recent
            .range(MAX_RECENT / 2..)
            .take(BATCH)
            .filter_map(|id| self.leases.all[*id].copies.first());
        let recent_from = newer_half.next().map(|copy| copy.first.at);
        while self.leases.recent.len() > MAX_RECENT {
            let Some(id) = self.leases.recent.pop_front() else { return };
            if self.may_get_more_commands(id, recent_from) {
                self.open.push_back(id);
            } else {
                self.retire(id);
            }
        }
        let limit = MAX_OPEN / self.nodes.len().clamp(1, 5);
        if self.open.len() > limit {
            self.thin_out(limit - limit / 4);
        }
    }

    /// Reserves room for the most leases and keys that are ever kept, once a log has turned out to be large. Growing
    /// step by step would end at twice the limit, and keep the earlier steps in memory too.
    #[inline]
    fn reserve_tables(&mut self) {
        let most = MAX_RECENT + MAX_OPEN + SLACK;
        if self.leases.all.len() > SLACK && self.leases.all.capacity() < most {
            self.leases.all.reserve(most - self.leases.all.len());
            self.keys.reserve(most.saturating_sub(self.keys.len()));
        }
    }

    /// Whether an old lease is worth keeping, because its key may be a lock and its holder may still send a command.
    /// That is so if it was not released, or ended after `recent_from`: its last renewal may then still be on its way.
    fn may_get_more_commands(&self, id: LeaseId, recent_from: Option<i64>) -> bool {
        let lease = &self.leases.all[id];
        let signs = &self.keys[lease.key].signs;
        let may_be_lock = signs.is_proved() || !signs.is_data;
        let is_unreleased =
            lease.is_open() && !lease.copies.iter().any(NodeLease::is_removed_by_holder);
        let is_recent = |at| recent_from.is_some_and(|from| from < at);
        let has_just_ended = lease.copies.iter().filter_map(|copy| copy.gone_at).any(is_recent);
        may_be_lock && (is_unreleased || has_just_ended)
    }

    /// Judges and forgets all but `keep` of the old leases in `open`. Those that are most likely to matter stay: first
    /// leases that still hold a lock, then others of locks, and among equals the latest. Held leases that must go are
    /// counted, so that the report can warn about them.
    fn thin_out(&mut self, keep: usize) {
        let mut open = Vec::from(std::mem::take(&mut self.open));
        let now = self.nodes.iter().map(|node| node.stats.last).max().unwrap_or(0);
        let worth = |history: &History, id: LeaseId| {
            let lease = &history.leases.all[id];
            let is_lock = history.is_lock(&history.keys[lease.key]);
            let is_held = is_lock
                && lease.is_open()
                && lease.stored_copies().any(|it| it.is_stored() && now < it.expires);
            (
                is_held,
                is_lock,
                lease.copies.iter().map(|it| it.gone_at.unwrap_or(it.last_write.at)).max(),
            )
        };
        open.sort_by_cached_key(|id| worth(self, *id));
        self.open = open.split_off(open.len() - keep).into();
        for id in open {
            self.tally.forgotten += u64::from(worth(self, id).0);
            self.retire(id);
        }
    }

    /// Judges a lease and forgets it. Its key is forgotten with its last lease.
    fn retire(&mut self, id: LeaseId) {
        let key_id = self.leases.all[id].key;
        self.remove_from_slots(id, key_id);
        let voters = self.voters();
        let end_of_log = || self.nodes.iter().map(|node| node.stats.last).max().unwrap_or(0);
        self.keys[key_id].end_vacancy_with(id, &mut self.leases, voters, end_of_log);
        self.judge_lease(id, key_id);
        self.leases.remove(id);
        let key = &mut self.keys[key_id];
        key.leases -= 1;
        if key.leases == 0 {
            if key.signs.is_compared {
                self.tally.compared_key(key);
            }
            self.tally.unexplained_of(key);
            self.key_ids.remove(&key.fingerprint);
            self.keys.remove(key_id);
        }
    }

    /// Takes a lease that is about to be forgotten out of its key at each node. The key first catches up with the log,
    /// since the lease may have expired. If it has not, the key now has a holder that we no longer know.
    fn remove_from_slots(&mut self, id: LeaseId, key_id: KeyId) {
        for index in 0..self.keys[key_id].slots.len() {
            let slot = &self.keys[key_id].slots[index];
            if slot.holders.contains(&id) {
                let end_of_log = self.mark(slot.node.into(), None, 0);
                self.view_of(key_id, end_of_log);
                let slot = &mut self.keys[key_id].slots[index];
                if let Some(position) = slot.holders.iter().position(|holder| *holder == id) {
                    slot.holders.remove(position);
                    slot.certainty = Certainty::Guessed;
                }
            }
        }
    }

    /// Adds a lease to the report, in a way that depends on whether its key is a lock. The lease of a known or assumed
    /// lock is judged in full. Another key that was acquired and is not plain data is listed as left out, and yields a
    /// possible finding only if ordinary data would hardly fail like that. If locks are assumed, a token that was
    /// stored without `NX` yields possible findings too.
    fn judge_lease(&mut self, id: LeaseId, key_id: KeyId) {
        let is_lock = self.is_lock(&self.keys[key_id]);
        let voters = self.voters();
        let key = &mut self.keys[key_id];
        let lease = &self.leases.all[id];
        let is_assumed_lock =
            self.assume_locks && !key.signs.is_data && lease.was_stored_anywhere();
        let lacks_nx = || lease.copies.iter().any(|copy| copy.problems().unchecked_store.is_some());
        if is_lock || is_assumed_lock {
            let row = self.tally.row(key);
            let judge = Judge::new(id, key, &self.leases, &self.nodes, &self.roles, voters);
            self.tally.lease(row, &judge, is_lock);
        } else if self.assume_locks && lacks_nx() {
            // A lock without `NX` looks like data, except that it is released with its token.
            let judge = Judge::new(id, key, &self.leases, &self.nodes, &self.roles, voters);
            judge.incidents(false).iter().for_each(|it| self.tally.possible_incident(key, it));
        } else if lease.acquired_by.is_some() && (!key.signs.is_data || key.may_count_holders()) {
            self.tally.other_key(key);
            if lease.copies.iter().any(|copy| copy.has_problems() || copy.blocked.is_some()) {
                let judge = Judge::new(id, key, &self.leases, &self.nodes, &self.roles, voters);
                for incident in judge.incidents(true).iter().filter(|it| key.may_be_lock(it)) {
                    self.tally.possible_incident(key, incident);
                }
            }
        }
    }
}

//! Judges and forgets leases: the oldest when there are too many, and all at the end.

use super::History;
use super::state::{LeaseId, Trust};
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
    /// Judges all leases.
    pub fn finish(mut self) -> Report {
        while let Some(id) = self.open.pop_front().or_else(|| self.leases.recent.pop_front()) {
            self.retire(id);
        }
        if !self.assume_locks {
            self.tally.excuse_leaders();
        }
        self.tally.into_report(self.nodes.iter().map(|node| node.stats).collect())
    }

    pub(super) fn retire_old_leases(&mut self) {
        // Growing step by step would end at twice the limit, and keep the earlier steps in memory too.
        let most = MAX_RECENT + MAX_OPEN + SLACK;
        if self.leases.all.len() > SLACK && self.leases.all.capacity() < most {
            self.leases.all.reserve(most - self.leases.all.len());
            self.keys.reserve(most.saturating_sub(self.keys.len()));
        }
        if self.leases.recent.len() < MAX_RECENT + BATCH {
            return;
        }
        // A long lease may just have been released, and its last renewal be on its way.
        let mut newer = self
            .leases
            .recent
            .range(MAX_RECENT / 2..)
            .take(BATCH)
            .filter_map(|id| self.leases.all[*id].copies.first());
        let fresh_from = newer.next().map(|copy| copy.first.at);
        while self.leases.recent.len() > MAX_RECENT {
            let Some(id) = self.leases.recent.pop_front() else { return };
            let lease = &self.leases.all[id];
            let key = &self.keys[lease.key];
            let is_deleted = lease
                .copies
                .iter()
                .any(|it| it.problems().loss.as_ref().is_some_and(|it| it.is_own));
            let is_fresh = |at| fresh_from.is_some_and(|from| from < at);
            let has_just_ended = lease.copies.iter().filter_map(|it| it.gone_at).any(is_fresh);
            if (lease.is_open() && !is_deleted || has_just_ended)
                && (key.signs.is_proved() || !key.signs.is_data)
            {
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

    /// Keeps the open leases that are most likely to matter: those of locks, and the latest.
    fn thin_out(&mut self, keep: usize) {
        let mut open = Vec::from(std::mem::take(&mut self.open));
        let now = self.nodes.iter().map(|node| node.stats.last).max().unwrap_or(0);
        let worth = |history: &History, id: LeaseId| {
            let lease = &history.leases.all[id];
            let is_lock = history.is_lock(&history.keys[lease.key]);
            let is_held = is_lock
                && lease.is_open()
                && lease.stored().any(|it| it.is_stored() && now < it.expires);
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

    fn retire(&mut self, id: LeaseId) {
        let key_id = self.leases.all[id].key;
        for slot in 0..self.keys[key_id].slots.len() {
            let state = &self.keys[key_id].slots[slot];
            if state.holders.contains(&id) {
                let mark = self.mark(state.node.into(), None, 0);
                // Its key catches up with the end of the log.
                self.place_of(key_id, mark);
                let state = &mut self.keys[key_id].slots[slot];
                if let Some(index) = state.holders.iter().position(|holder| *holder == id) {
                    state.holders.remove(index);
                    state.trust = Trust::Guessed;
                }
            }
        }
        let is_lock = self.is_lock(&self.keys[key_id]);
        let voters = self.voters();
        let key = &mut self.keys[key_id];
        let lease = &self.leases.all[id];
        if is_lock || self.assume_locks && !key.signs.is_data && lease.stored().count() > 0 {
            let row = self.tally.row(key);
            let judge = Judge::new(id, key, &self.leases, &self.nodes, &self.roles, voters);
            self.tally.lease(row, &judge, is_lock);
        } else if self.assume_locks
            && lease.copies.iter().any(|it| it.problems().unchecked_store.is_some())
        {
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
        self.leases.remove(id);
        key.leases -= 1;
        if key.leases == 0 {
            self.tally.unexplained_of(key);
            self.key_ids.remove(&key.fingerprint);
            self.keys.remove(key_id);
        }
    }
}

//! Checks that an answer has counted only as the rule of tenure permits, by what the Sentinels have really said. This
//! finds danger even if no other client wants the lock.

use crate::fault::FaultKind;
use crate::monitor::{Monitor, ViolationKind};

/// The term of the rule.
pub(super) const TERM_MS: u64 = 2_000;

/// One term and the default TTL, less what two clocks can drift apart in that time.
const GRANT_WAIT_MS: i64 = 11_850;

/// More than two clocks drift apart in one term.
const DRIFT_MS: i64 = 30;

impl Monitor {
    /// A client has just acquired or renewed its lease on `key`.
    pub(crate) fn check_witnesses(&self, client: usize, key: &str, is_grant: bool) {
        let plan = self.plan();
        let guarded = plan.deployment.as_ref().filter(|it| it.restart_guard && !it.is_cluster());
        let Some(deployment) = guarded else { return };
        let now_ms = self.now_ms();
        let term_ago = now_ms as i64 - TERM_MS as i64;
        let is_cut_off = |sentinel| {
            let faults = || plan.faults.iter().filter(move |fault| fault.node == sentinel);
            // The end of another fault of that Sentinel may heal the partition too.
            let has_healed =
                |since_ms| faults().any(|it| (since_ms..=now_ms).contains(&it.over_ms()));
            faults().any(|fault| {
                fault.kind == FaultKind::Partition
                    && !has_healed(fault.at_ms)
                    && fault.client.is_none_or(|only| only == client)
                    && fault.at_ms + TERM_MS <= now_ms
                    && now_ms < fault.over_ms()
            })
        };
        let history = self.history();
        let is_witnessed = |&(server, stored_ms): &(usize, u64)| {
            let names_it = |sentinel: &usize| {
                let since =
                    history.named_since(*sentinel, server, &(term_ago..=term_ago + DRIFT_MS));
                since.is_some_and(|since| !is_grant || since <= stored_ms as i64 - GRANT_WAIT_MS)
            };
            let witnesses = deployment.sentinels().filter(|it| names_it(it) && !is_cut_off(*it));
            witnesses.count() * 2 > deployment.sentinels().len()
        };
        // A late command of a failed connection may have run after the one that has counted.
        let writes = history.writes_of(plan.host_seed(client), key);
        let is_permitted =
            writes.iter().filter(|(_, at_ms)| at_ms + TERM_MS >= now_ms).any(is_witnessed);
        drop(history);
        if !is_permitted && !writes.is_empty() {
            let did = if is_grant { "acquired" } else { "renewed" };
            let text = format!(
                "client {client} {did} {key} at a server that most Sentinels had not confirmed for that"
            );
            self.violation(ViolationKind::Unguarded, text);
        }
    }
}

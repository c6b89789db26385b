//! Makes a [`LockReport`] of a finished history.

use std::collections::BTreeMap;

use leasehold_history::{
    self as history, Cause, LeaseSummary, Meaning, NodeSummary, Report, Token,
};

use crate::report::{
    Finding, KeyLeft, LateRenewal, LeaseEnd, LeaseReport, LockReport, NodeLease, Overlap, Refused,
    Step, Unclassified,
};

/// Times are in microseconds since 1970.
pub(crate) struct Summary<'a> {
    pub(crate) started_us: i64,
    pub(crate) now_us: i64,
    /// The `FAKE` commands that can remove keys, by time, each with the failure that it gives a lease.
    pub(crate) faults: &'a [(i64, String, Cause)],
}

fn ms(us: i64) -> f64 {
    (us as f64 / 100.0).round() / 10.0
}

fn holder(token: &Token) -> String {
    String::from_utf8_lossy(token.reveal()).into_owned()
}

fn lock(key: &str, database: u32) -> String {
    if database == 0 { key.to_owned() } else { format!("{key} (database {database})") }
}

/// Until when its client may believe that it holds the lock.
fn believed_until(lease: &LeaseSummary) -> Option<i64> {
    lease.released.into_iter().chain(lease.promised_until).min()
}

/// From the last renewal at any node to the first release.
fn renewal_to_release(lease: &LeaseSummary) -> Option<i64> {
    let renewals =
        lease.nodes.iter().filter_map(|node| node.first_late_renewal.or(node.last_renewal));
    Some(lease.released? - renewals.max()?)
}

impl Summary<'_> {
    pub(crate) fn of(&self, report: &Report, refused: Vec<Refused>) -> LockReport {
        let leases = || report.leases.iter();
        let mut by_key: BTreeMap<_, Vec<&LeaseSummary>> = BTreeMap::new();
        for lease in leases() {
            by_key.entry((&lease.key, lease.database)).or_default().push(lease);
        }
        let mut overlaps: Vec<_> =
            leases().filter_map(|it| self.overlap(it, &by_key[&(&it.key, it.database)])).collect();
        overlaps.sort_by(|a, b| a.from_ms.total_cmp(&b.from_ms));
        let mut late_renewals: Vec<_> = leases().filter_map(|it| self.late_renewal(it)).collect();
        late_renewals.sort_by(|a, b| a.renewed_ms.total_cmp(&b.renewed_ms));
        let unclassified = report.unclassified().map(|it| Unclassified {
            lock: lock(&it.key, it.database),
            command: it.label(),
            count: it.count,
        });
        let on_one_node = report.keys.iter().filter(|key| key.nodes == 1 && report.nodes.len() > 1);
        LockReport {
            nodes: report.nodes.len(),
            at_ms: self.time(self.now_us),
            requests: report.nodes.iter().map(|node| node.requests).sum(),
            leases: leases().map(|lease| self.lease(lease)).collect(),
            overlaps,
            late_renewals,
            keys_left: by_key.values().flatten().filter_map(|it| self.key_left(it)).collect(),
            findings: self.findings(&report.findings),
            unclassified: unclassified.collect(),
            refused,
            locks_on_one_node: on_one_node.map(|it| lock(&it.key, it.database)).collect(),
            has_confirmed_lock: report.keys.iter().any(|key| key.is_confirmed),
            forgotten: report.forgotten,
        }
    }

    fn time(&self, at: i64) -> f64 {
        ms(at - self.started_us)
    }

    fn lease(&self, lease: &LeaseSummary) -> LeaseReport {
        let until = believed_until(lease).filter(|at| *at <= self.now_us);
        let end = match until {
            None => LeaseEnd::Held,
            Some(_) if until == lease.released => LeaseEnd::Released,
            Some(_) => LeaseEnd::Expired,
        };
        let stored = lease.nodes.iter().filter_map(|node| {
            Some(NodeLease {
                node: node.node,
                from_ms: self.time(node.stored_from?),
                until_ms: node.stored_until.map(|at| self.time(at)),
            })
        });
        let renewals = lease.nodes.iter().map(|node| node.renewals).max().unwrap_or(0);
        LeaseReport {
            lock: lock(&lease.key, lease.database),
            holder: holder(&lease.token),
            held_from_ms: lease.held_from.map(|at| self.time(at)),
            held_until_ms: lease.held_from.and(until).map(|at| self.time(at)),
            removed_ms: (lease.end == history::LeaseEnd::Removed).then(|| self.time(lease.until)),
            end,
            renewals: u32::try_from(renewals).unwrap_or(u32::MAX),
            renewals_sent: lease.nodes.iter().map(|node| node.renewals_sent).max().unwrap_or(0),
            renewal_to_release_ms: renewal_to_release(lease).map(ms),
            causes: lease.incidents.iter().map(|incident| incident.cause).collect(),
            stored: stored.collect(),
        }
    }

    fn overlap(&self, lease: &LeaseSummary, of_key: &[&LeaseSummary]) -> Option<Overlap> {
        let second = lease.second_holder.as_ref()?;
        let from = second.mark.at;
        if believed_until(lease).is_some_and(|until| until <= from) {
            return None;
        }
        let fault = self.faults.iter().rfind(|(at, ..)| (lease.start..=from).contains(at));
        let incident = lease.incidents.iter().find(|it| it.second_holder.is_some());
        // Without either, a client has removed the key, and its holder never came back: a clean-up between tests.
        let cause = incident.map(|it| it.cause).or(fault.map(|(.., cause)| *cause))?;
        let other = of_key.iter().rfind(|it| it.start <= from && it.token == second.token);
        let until = other.into_iter().chain([&lease]).filter_map(|it| believed_until(it)).min();
        Some(Overlap {
            lock: lock(&lease.key, lease.database),
            holder: holder(&lease.token),
            other: holder(&second.token),
            from_ms: self.time(from),
            until_ms: until.map(|at| self.time(at.max(from))),
            fault: fault.map(|(_, command, _)| command.clone()),
            cause,
        })
    }

    /// Unlike a finding, this needs no majority: one node shows the race.
    fn late_renewal(&self, lease: &LeaseSummary) -> Option<LateRenewal> {
        let at_node = |node: &NodeSummary| Some((node.node, node.first_late_renewal?));
        let mut late: BTreeMap<usize, i64> = lease.nodes.iter().filter_map(at_node).collect();
        let mut stores_key = lease.nodes.iter().any(|node| node.is_stored_again);
        if late.is_empty() {
            // The release may have been a plain DEL.
            let incident =
                lease.incidents.iter().find(|it| it.cause == Cause::RenewalAfterOwnRelease)?;
            let renewal = incident.evidence.last()?;
            late.extend(incident.nodes.iter().map(|node| (*node, renewal.mark.at)));
            stores_key = renewal.meaning == Meaning::StoredAgain;
        }
        let renewed = *late.values().min()?;
        Some(LateRenewal {
            lock: lock(&lease.key, lease.database),
            holder: holder(&lease.token),
            released_ms: self.time(lease.released.unwrap_or(renewed)),
            renewed_ms: self.time(renewed),
            nodes: late.into_keys().collect(),
            stores_key,
            is_reentrant: lease.nodes.iter().any(|node| node.is_reentrant),
        })
    }

    fn key_left(&self, lease: &LeaseSummary) -> Option<KeyLeft> {
        let stored =
            lease.nodes.iter().filter(|it| it.stored_from.is_some() && it.stored_until.is_none());
        let longest = stored.clone().max_by_key(|node| node.expires.unwrap_or(i64::MAX))?;
        let mut nodes: Vec<usize> = stored.map(|node| node.node).collect();
        nodes.sort_unstable();
        Some(KeyLeft {
            lock: lock(&lease.key, lease.database),
            holder: holder(&lease.token),
            nodes,
            ttl_ms: longest.expires.map(|at| ms(at - self.now_us)),
            is_released: lease.released.is_some(),
        })
    }

    fn findings(&self, findings: &[history::Finding]) -> Vec<Finding> {
        let mut all = Vec::new();
        for alike in findings.chunk_by(|a, b| a.cause == b.cause) {
            let advice = history::advice(alike[0].cause, &Vec::from_iter(alike));
            all.extend(alike.iter().map(|finding| self.finding(finding, &advice)));
        }
        all
    }

    fn finding(&self, finding: &history::Finding, advice: &str) -> Finding {
        let evidence = finding.examples.iter().take(1).flat_map(|incident| &incident.evidence);
        let steps = evidence.map(|it| Step {
            at_ms: self.time(it.mark.at),
            node: it.mark.node.into(),
            command: it.mark.command(),
            meaning: it.meaning,
        });
        Finding {
            key: finding.key.clone(),
            database: finding.database,
            cause: finding.cause,
            count: finding.count,
            seen: finding.seen,
            inferred: finding.count - finding.seen,
            longest_silence_ms: finding.longest_silence.map(ms),
            advice: advice.to_owned(),
            example: steps.collect(),
        }
    }
}

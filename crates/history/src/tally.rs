//! Adds up judged leases, in bounded memory.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::cause::Cause;
use crate::judge::Judge;
use crate::names::{pattern, text};
use crate::report::{
    Finding, Incident, KeyStats, LeaseEnd, LeaseSummary, Mark, NodeStats, Reason, Report,
    Unexplained,
};
use crate::shadow::state::{Certainty, Key};
use crate::{Lateness, Map, NEVER, Options, Spread, fingerprint};

/// So many keys have an entry of their own, and as many patterns.
const MAX_ROWS: usize = 2_000;
const MAX_COMPARED_KEYS: usize = 100_000;
const MAX_EXAMPLES: usize = 3;
/// The entry for all that is left.
const REST: &[u8] = b"*";

/// By cause, database and key.
type Findings = BTreeMap<(Cause, u32, String), Finding>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    rows: Vec<KeyStats>,
    /// By the fingerprint of database and name.
    row_numbers: Map<u64, usize>,
    findings: Findings,
    possible_findings: Findings,
    unexplained: BTreeMap<(usize, Reason, String), (u64, Mark)>,
    /// Those whose findings depend on what the replies of scripts mean.
    guessed_rows: BTreeSet<usize>,
    other_keys: BTreeMap<Vec<u8>, u64>,
    /// `None` if they are not wanted.
    compared_keys: Option<BTreeSet<Vec<u8>>>,
    /// Without and with incidents.
    leases: [Vec<LeaseSummary>; 2],
    max_leases: usize,
    leases_left_out: u64,
    pub(crate) forgotten: u64,
}

impl Tally {
    pub(crate) fn new(options: &Options) -> Tally {
        let compared_keys = options.lists_compared_keys.then(BTreeSet::new);
        Tally { max_leases: options.leases, compared_keys, ..Tally::default() }
    }

    pub(crate) fn compared_key(&mut self, key: &Key) {
        if let Some(keys) = self.compared_keys.as_mut().filter(|it| it.len() < MAX_COMPARED_KEYS) {
            keys.insert(key.name.to_vec());
        }
    }

    pub(crate) fn row(&mut self, key: &mut Key) -> usize {
        let row = key
            .row
            .or_else(|| self.find_row(key.database, &key.name, MAX_ROWS))
            .or_else(|| self.find_row(key.database, &pattern(&key.name), 2 * MAX_ROWS))
            .or_else(|| self.find_row(0, REST, usize::MAX));
        *key.row.insert(row.unwrap_or(0))
    }

    fn find_row(&mut self, database: u32, name: &[u8], limit: usize) -> Option<usize> {
        let id = fingerprint((database, name));
        if self.rows.len() < limit && !self.row_numbers.contains_key(&id) {
            self.row_numbers.insert(id, self.rows.len());
            self.rows.push(KeyStats { key: text(name), database, ..KeyStats::default() });
        }
        self.row_numbers.get(&id).copied()
    }

    pub(crate) fn other_key(&mut self, key: &Key) {
        let pattern = pattern(&key.name);
        if let Some(count) = self.other_keys.get_mut(&pattern[..]) {
            *count += 1;
        } else {
            let name = if self.other_keys.len() < MAX_ROWS { &pattern } else { REST };
            *self.other_keys.entry(name.to_vec()).or_default() += 1;
        }
    }

    pub(crate) fn unexplained_of(&mut self, key: &mut Key) {
        let Some(row) = key.row else { return };
        for ((reason, command), (count, mark)) in std::mem::take(&mut key.unexplained) {
            self.unexplained(row, reason, command, count, mark);
        }
    }

    fn unexplained(&mut self, row: usize, reason: Reason, command: String, count: u64, mark: Mark) {
        let command = if self.unexplained.len() < 10 * MAX_ROWS {
            command
        } else {
            "other commands".to_owned()
        };
        self.unexplained.entry((row, reason, command)).or_insert((0, mark)).0 += count;
    }

    pub(crate) fn lease(&mut self, row: usize, judge: &Judge<'_>, is_lock: bool) {
        let incidents = judge.incidents(is_lock);
        self.rows[row].is_confirmed |= is_lock;
        self.guessed_rows.extend(judge.key.log.has_unseen_scripts.then_some(row));
        add_stats(&mut self.rows[row], judge, &incidents);
        incidents.iter().for_each(|incident| self.incident(row, judge.key, incident));
        if incidents.is_empty()
            && let Some((reason, mark)) = judge.unexplained()
        {
            self.unexplained(row, reason, mark.command(), 1, mark);
        }
        if judge.lease.stored_copies().next().is_some() {
            let leases = &mut self.leases[usize::from(!incidents.is_empty())];
            if leases.len() < self.max_leases {
                leases.push(judge.summary(incidents));
            } else {
                self.leases_left_out += 1;
            }
        }
    }

    fn incident(&mut self, row: usize, key: &Key, incident: &Incident) {
        let mut id = (incident.cause, key.database, text(&key.name));
        if self.findings.len() >= MAX_ROWS && !self.findings.contains_key(&id) {
            id = (incident.cause, self.rows[row].database, self.rows[row].key.clone());
        }
        add(&mut self.findings, id, incident);
    }

    /// For a key that may be a lock.
    pub(crate) fn possible_incident(&mut self, key: &Key, incident: &Incident) {
        let findings = &mut self.possible_findings;
        let names =
            [(&key.name[..], MAX_ROWS), (&pattern(&key.name), 2 * MAX_ROWS), (REST, usize::MAX)];
        let mut ids = names
            .into_iter()
            .map(|(name, limit)| ((incident.cause, key.database, text(name)), limit));
        if let Some((id, _)) =
            ids.find(|(id, limit)| findings.len() < *limit || findings.contains_key(id))
        {
            add(findings, id, &Incident { is_seen: false, ..incident.clone() });
        }
    }

    /// A hold is long only beside ordinary ones, of its key or of one like it.
    pub(crate) fn excuse_leaders(&mut self) {
        let ordinary = self.rows.iter().filter(|row| row.has_ordinary_hold);
        let ordinary: BTreeSet<_> = ordinary.map(|row| pattern(row.key.as_bytes())).collect();
        for row in
            self.rows.iter_mut().filter(|row| !ordinary.contains(&pattern(row.key.as_bytes())))
        {
            if let Entry::Occupied(long) =
                self.findings.entry((Cause::LongHold, row.database, row.key.clone()))
                && long.get().examples.iter().all(|example| example.clue.is_none())
            {
                long.remove();
                row.is_kept = true;
            }
        }
    }

    /// Keys seldom vanish. If many seem to, the replies of their scripts have been misread.
    fn doubt_frequent_losses(&mut self) {
        for row in std::mem::take(&mut self.guessed_rows) {
            let stats = self.rows[row].clone();
            let id = (Cause::GoneEarly, stats.database, stats.key);
            let is_frequent =
                |finding: &&Finding| finding.count > 1 && finding.count > stats.holds.count / 5;
            let Some(finding) = self.findings.get(&id).filter(is_frequent) else { continue };
            let count = finding.count;
            if let Some(line) =
                finding.examples.first().and_then(|example| example.evidence.last()).copied()
            {
                self.findings.remove(&id);
                self.unexplained(row, Reason::UnclearReply, line.mark.command(), count, line.mark);
            }
        }
    }

    /// Tells each expired lease how often its lock is renewed, on its own key or on one like it.
    fn compare_with_other_leases(&mut self) {
        let mut renewals: BTreeMap<_, Spread> = BTreeMap::new();
        for row in &self.rows {
            renewals
                .entry((row.database, pattern(row.key.as_bytes())))
                .or_default()
                .merge(row.renewals);
        }
        for finding in self.findings.values_mut() {
            let usual = renewals
                .get(&(finding.database, pattern(finding.key.as_bytes())))
                .and_then(Spread::mean);
            let expired = finding.examples.iter_mut().filter_map(|it| it.lateness.as_mut());
            expired.for_each(|lateness| lateness.usual_interval = usual);
        }
    }

    pub(crate) fn into_report(mut self, nodes: Vec<NodeStats>) -> Report {
        self.compare_with_other_leases();
        self.doubt_frequent_losses();
        self.unexplained.retain(|(row, reason, _), _| {
            let KeyStats { key, database, .. } = &self.rows[*row];
            let has = |cause| self.findings.contains_key(&(cause, *database, key.clone()));
            let is_data = matches!(reason, Reason::PlainWrite | Reason::UnknownEffect)
                && has(Cause::KeyHoldsData);
            let is_denial = *reason == Reason::UnconfirmedAttempt && has(Cause::BlockedByOlderKey);
            !(is_data || is_denial || (*reason == Reason::PlainWrite && has(Cause::Overwritten)))
        });
        // Waiters give up because of any other finding on their key, or only seem to.
        let others = self.findings.keys().filter(|id| id.0 < Cause::LongHold);
        let mut failing: BTreeSet<_> =
            others.map(|(_, database, key)| (*database, key.clone())).collect();
        failing.extend(
            self.unexplained
                .keys()
                .map(|(row, ..)| (self.rows[*row].database, self.rows[*row].key.clone())),
        );
        self.findings.retain(|(cause, database, key), _| {
            *cause != Cause::Contention || !failing.contains(&(*database, key.clone()))
        });
        let describe =
            |((row, reason, command), (count, example)): ((usize, Reason, String), (u64, Mark))| {
                let KeyStats { key, database, .. } = self.rows[row].clone();
                Unexplained { reason, key, database, command, count, example }
            };
        let mut report = Report {
            findings: self.findings.into_values().collect(),
            possible_findings: self.possible_findings.into_values().collect(),
            unexplained: self.unexplained.into_iter().map(describe).collect(),
            keys: self.rows,
            leases: self.leases.into_iter().flatten().collect(),
            leases_left_out: self.leases_left_out,
            other_keys: self
                .other_keys
                .into_iter()
                .map(|(pattern, count)| (text(&pattern), count))
                .collect(),
            compared_keys: self.compared_keys.unwrap_or_default(),
            forgotten: self.forgotten,
            nodes,
        };
        report.keys.sort_by(|a, b| (&a.key, a.database).cmp(&(&b.key, b.database)));
        report.leases.sort_by_key(|lease| lease.start);
        report.other_keys.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        report
    }
}

fn add(findings: &mut Findings, id: (Cause, u32, String), incident: &Incident) {
    let finding = findings.entry(id).or_insert_with_key(|(cause, database, key)| Finding {
        key: key.clone(),
        database: *database,
        cause: *cause,
        count: 0,
        seen: 0,
        second_holders: 0,
        longest_silence: None,
        assumed: 0,
        overruns: 0,
        examples: Vec::new(),
    });
    finding.count += 1;
    finding.seen += u64::from(incident.is_seen);
    finding.second_holders += u64::from(incident.second_holder.is_some());
    finding.longest_silence = finding.longest_silence.max(incident.lateness.map(|it| it.silence));
    finding.assumed += u64::from(incident.assumption.is_some());
    finding.overruns += u64::from(incident.lateness.is_some_and(Lateness::is_overrun));
    let weight = |it: &Incident| (it.is_seen, it.assumption.is_none());
    let place = finding.examples.partition_point(|it| weight(it) >= weight(incident));
    if place < MAX_EXAMPLES {
        finding.examples.insert(place, incident.clone());
        finding.examples.truncate(MAX_EXAMPLES);
    }
}

fn add_stats(stats: &mut KeyStats, judge: &Judge<'_>, incidents: &[Incident]) {
    let lease = judge.lease;
    stats.nodes = stats.nodes.max(judge.key.slots.len());
    stats.has_retry_after_clean_up |= judge.key.habits.retries_after_clean_up;
    let waited = judge.count_wait(&mut stats.all_waits, &mut stats.longest_wait);
    waited.into_iter().for_each(|waited| stats.waits.add(waited));
    stats.is_redlock |= judge.quorum > 1;
    let Some(copy) =
        lease.stored_copies().max_by_key(|copy| copy.renewals.count).filter(|_| judge.is_held)
    else {
        stats.denials += u64::from(lease.acquired_by.is_some());
        let is_clean_up =
            lease.acquired_by.is_some() && lease.is_released() && incidents.is_empty();
        stats.clean_ups += u64::from(is_clean_up);
        return;
    };
    stats.repeated_releases += u64::from(
        incidents.is_empty() && lease.stored_copies().any(|copy| judge.is_release_repeated(copy)),
    );
    let (end, until) = judge.end();
    stats.has_ordinary_hold |= end == LeaseEnd::Released && incidents.is_empty();
    if judge.unconfirmed_attempt().is_none() || !incidents.is_empty() {
        stats.holds.add((until - judge.held_from()).max(0));
    }
    stats.renewals.merge(copy.renewals);
    stats.blind_spot = stats.blind_spot.into_iter().chain(judge.blind_spot()).min();
    stats.closest_to_expiry =
        stats.closest_to_expiry.into_iter().chain(copy.closest_to_expiry).min();
    if copy.ttl < NEVER && !copy.is_shortened {
        stats.ttls.add(copy.ttl);
    }
    stats.replaced += u64::from(incidents.is_empty() && judge.is_replaced());
    stats.unknown_outcomes += u64::from(copy.unknown_outcomes);
    let copies = || lease.copies.iter();
    stats.renewal_creates_key |= copies().any(|it| it.problems().is_stored_again);
    // A release in the middle of the work explains the renewals after it, so they are no race.
    let is_reported = incidents.iter().any(|it| {
        matches!(
            it.cause,
            Cause::RenewalAfterOwnRelease
                | Cause::ReleasedByFailedRenewal
                | Cause::FreedByInnerRelease
                | Cause::DeletedByAnothersRelease
        )
    });
    stats.late_renewals_at_minority +=
        u64::from(!is_reported && copies().any(|it| judge.late_renewal_at(it).is_some()));
    let has_lost_key = copies().any(|it| {
        it.problems().failure.as_ref().is_some_and(|it| it.certainty > Certainty::Guessed)
    });
    stats.losses_at_minority += u64::from(!lease.is_lost && has_lost_key);
}

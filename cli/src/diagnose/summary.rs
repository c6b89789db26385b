//! The verdict and its reasons, in the words that all forms of output share.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use leasehold_history::{
    Cause, Caveat, CaveatInput, Clue, Finding, Incident, KeyStats, Mark, Meaning, Severity, Spread,
    Token,
};
use leasehold_world::counted;

use super::words::{duration, escaped, key_name, list};
use super::{DiagnoseArgs, Observation};
use crate::layout::printable;
use crate::report::Level;

/// The columns of [`key_row`].
pub(super) const KEY_COLUMNS: [&str; 8] = [
    "key",
    "holds",
    "longest hold",
    "waits",
    "longest wait",
    "denials",
    "TTL",
    "closest to expiry",
];

pub(super) struct Summary<'a> {
    pub(super) args: &'a DiagnoseArgs,
    pub(super) observation: &'a Observation,
    /// The worst first.
    pub(super) groups: Vec<Group<'a>>,
    /// Those with the worst findings first, then the busiest.
    pub(super) keys: Vec<&'a KeyStats>,
}

/// All findings of one cause.
pub(super) struct Group<'a> {
    pub(super) cause: Cause,
    pub(super) is_allowed: bool,
    /// The most frequent first.
    pub(super) findings: Vec<&'a Finding>,
}

impl<'a> Summary<'a> {
    pub(super) fn new(args: &'a DiagnoseArgs, observation: &'a Observation) -> Summary<'a> {
        let report = &observation.report;
        let group = |findings: &'a [Finding]| {
            let cause = findings[0].cause;
            let mut findings: Vec<_> = findings.iter().collect();
            findings.sort_by_key(|it| Reverse((it.count, it.seen)));
            Group { cause, is_allowed: args.allow.contains(&cause), findings }
        };
        let mut groups: Vec<_> =
            report.findings.chunk_by(|a, b| a.cause == b.cause).map(group).collect();
        groups.sort_by_key(Group::level);
        let mut ranks = BTreeMap::new();
        for (rank, finding) in groups.iter().flat_map(|group| &group.findings).enumerate() {
            ranks.entry((&finding.key, finding.database)).or_insert(rank);
        }
        let mut keys: Vec<_> = report.keys.iter().collect();
        keys.sort_by_cached_key(|it| {
            let rank = ranks.get(&(&it.key, it.database)).copied();
            (rank.unwrap_or(usize::MAX), Reverse(it.holds.count))
        });
        Summary { args, observation, groups, keys }
    }

    /// How many incidents make the command exit with 1.
    pub(super) fn failures(&self) -> u64 {
        self.observation.report.failures(&self.args.allow)
    }

    /// The answer in a few words.
    pub(super) fn verdict(&self) -> (Level, String) {
        let (severity, text) = self.observation.report.verdict(&self.args.allow);
        (severity.map_or(Level::Ok, Level::from), text)
    }

    /// What limits the verdict. Each caveat names up to `limit` logs or keys.
    pub(super) fn caveats(&self, limit: usize) -> Vec<Caveat> {
        let Observation { report, counts, names, caveats, layout } = self.observation;
        let input = CaveatInput {
            report,
            keys: &self.keys,
            patterns: &self.args.keys,
            counts,
            layout,
            names: names.iter().map(|name| printable(name)).collect(),
            of_source: caveats.iter().map(|text| printable(text)).collect(),
            escape: escaped,
        };
        input.caveats(limit)
    }

    pub(super) fn token(&self, token: &Token) -> String {
        if self.args.show_tokens {
            token.reveal().escape_ascii().to_string()
        } else {
            token.to_string()
        }
    }

    /// The token, and the label of its holder if it has one.
    pub(super) fn lease_name(&self, token: &Token) -> String {
        match token.label() {
            Some(label) => format!("{} ({label:?})", self.token(token)),
            None => self.token(token),
        }
    }

    pub(super) fn log_name(&self, node: usize) -> String {
        printable(&self.observation.names[node])
    }

    /// `FILE:LINE`
    pub(super) fn place(&self, mark: Mark) -> String {
        let Observation { layout, names, .. } = self.observation;
        printable(&layout.place(mark, &names[usize::from(mark.node)]))
    }

    /// The file and the line.
    pub(super) fn locate(&self, mark: Mark) -> (&str, u64) {
        let Observation { layout, names, .. } = self.observation;
        layout.locate(mark, &names[usize::from(mark.node)])
    }

    /// Which lease an example is about.
    pub(super) fn caption(&self, finding: &Finding, incident: &Incident) -> String {
        let basis = if incident.is_seen { "seen" } else { "inferred" };
        let key = key_name(&finding.key, finding.database);
        let has = |meaning| incident.evidence.iter().any(|line| line.meaning == meaning);
        let noun = if has(Meaning::Denied) && !has(Meaning::Acquired) && !has(Meaning::Renewed) {
            "attempt"
        } else {
            "lease"
        };
        let mut parts =
            vec![format!("{basis}: {noun} {} of {key}", self.lease_name(&incident.token))];
        parts.extend(incident.ttl.map(|ttl| format!("TTL {}", duration(ttl))));
        if let nodes @ 2.. = self.observation.names.len() {
            parts.push(format!("on {} of {nodes} servers", incident.nodes.len()));
        }
        parts.extend(incident.culprit.iter().map(|it| format!("removed by {}", printable(it))));
        if let Some(Clue::OtherKey(key, database)) = &incident.clue {
            parts.push(format!("released as {}", key_name(key, *database)));
        }
        let second = incident.second_holder.iter();
        parts.extend(second.map(|token| {
            if *token == incident.token {
                "second holder with the same token".to_owned()
            } else {
                format!("second holder {}", self.lease_name(token))
            }
        }));
        parts.join(", ")
    }

    /// For each line that shows an incident: place, time since the line before, command and meaning.
    pub(super) fn evidence(&self, incident: &Incident) -> Vec<[String; 4]> {
        let mut before = None;
        let rows = incident.evidence.iter().map(|line| {
            let has_time = line.mark.at > 0 && line.meaning != Meaning::Interrupted;
            let micros =
                has_time.then_some(line.mark.at).and_then(|at| Some(at - before.replace(at)?));
            let distance = micros.map_or(String::new(), |it| format!("{:+.3} ms", it as f64 / 1e3));
            [self.place(line.mark), distance, line.mark.command(), line.meaning.words().to_owned()]
        });
        rows.collect()
    }
}

impl From<Severity> for Level {
    fn from(severity: Severity) -> Level {
        match severity {
            Severity::Error => Level::Error,
            Severity::Warning => Level::Warning,
            Severity::Note => Level::Note,
        }
    }
}

impl Group<'_> {
    pub(super) fn level(&self) -> Level {
        if self.is_allowed { Level::Note } else { self.cause.severity().into() }
    }

    pub(super) fn count(&self) -> u64 {
        self.findings.iter().map(|it| it.count).sum()
    }

    /// The name that `--allow` takes, and whether it was given.
    pub(super) fn label(&self) -> String {
        format!("{}{}", self.cause.name(), if self.is_allowed { ", allowed" } else { "" })
    }

    /// How often it happened, and on which keys.
    pub(super) fn extent(&self, max_keys: usize) -> String {
        let seen: u64 = self.findings.iter().map(|it| it.seen).sum();
        let basis = match (seen, self.count() - seen) {
            (_, 0) => "seen".to_owned(),
            (0, _) => "inferred".to_owned(),
            (seen, inferred) => format!("{seen} seen, {inferred} inferred"),
        };
        let keys = self.findings.iter().map(|it| {
            let key = key_name(&it.key, it.database);
            if self.findings.len() > 1 { format!("{key} ({})", it.count) } else { key }
        });
        let times = counted(self.count(), "time");
        let text = format!("{times} ({basis}) on {}", list(keys, max_keys));
        match self.findings.iter().map(|it| it.second_holders).sum::<u64>() {
            0 => text,
            count => format!("{text}; {count} with a second holder"),
        }
    }

    /// Those that are seen come first.
    pub(super) fn examples(&self) -> Vec<(&Finding, &Incident)> {
        let mut examples = Vec::new();
        for &finding in &self.findings {
            examples.extend(finding.examples.iter().map(|incident| (finding, incident)));
        }
        examples.sort_by_key(|(_, incident)| !incident.is_seen);
        examples
    }
}

pub(super) fn key_row(stats: &KeyStats) -> [String; 8] {
    let optional = |micros: Option<i64>| micros.map_or("-".to_owned(), duration);
    let longest = |spread: Spread| optional((spread.count > 0).then_some(spread.max));
    let ttl = match (duration(stats.ttls.min), longest(stats.ttls)) {
        (min, max) if stats.ttls.count > 0 && min != max => format!("{min}–{max}"),
        (_, max) => max,
    };
    [
        key_name(&stats.key, stats.database),
        stats.holds.count.to_string(),
        longest(stats.holds),
        stats.waits.count.to_string(),
        longest(stats.waits),
        stats.denials.to_string(),
        ttl,
        optional(stats.closest_to_expiry),
    ]
}

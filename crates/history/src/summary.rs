//! The verdict and its reasons, in the words that all forms of output share.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::caveats::{NO_TRACE, POSSIBLE_LOCK};
use crate::hidden_keys::{masked, whole_namespace};
use crate::monitor::Reading;
use crate::names::{pattern, text};
use crate::shadow::state::MIN_STUCK;
use crate::words::{self, counted, duration, list};
use crate::{
    Cause, Caveat, CaveatInput, Clue, Evidence, Finding, Incident, KeyStats, Mark, Meaning,
    Severity, Spread, Token,
};

/// The columns of [`Summary::key_row`].
pub const KEY_COLUMNS: [&str; 8] = [
    "key",
    "leases",
    "longest lease",
    "waits",
    "longest wait",
    "denials",
    "TTL",
    "closest to expiry",
];

/// What the user has asked for, and how to show text from a log.
#[derive(Clone, Copy, Debug)]
pub struct SummaryOptions<'a> {
    /// The causes that are no failure.
    pub allowed: &'a [Cause],
    /// The patterns with which the user has selected keys.
    pub patterns: &'a [String],
    /// Whether tokens are shown instead of their hashes, and the keys that may be no locks in full.
    pub shows_tokens: bool,
    /// Makes a key, a command or the name of a log safe to show.
    pub escape: fn(&str) -> String,
}

/// What some logs show, sorted and put into words.
#[derive(Debug)]
pub struct Summary<'a> {
    pub options: SummaryOptions<'a>,
    pub reading: &'a Reading,
    /// The worst first.
    pub groups: Vec<Group<'a>>,
    /// Those with the worst findings first, then the busiest.
    pub keys: Vec<&'a KeyStats>,
}

/// All findings with the same cause and assumption.
#[derive(Debug)]
pub struct Group<'a> {
    pub cause: Cause,
    /// Whether the user accepts it.
    pub is_allowed: bool,
    /// The most frequent first.
    pub findings: Vec<&'a Finding>,
    escape: fn(&str) -> String,
}

impl<'a> Summary<'a> {
    /// Sorts the findings and the keys.
    pub fn new(reading: &'a Reading, options: SummaryOptions<'a>) -> Summary<'a> {
        let report = &reading.report;
        let group = |findings: &[&'a Finding]| {
            let cause = findings[0].cause;
            let mut findings = findings.to_vec();
            findings.sort_by_key(|it| Reverse((it.count, it.seen)));
            Group {
                cause,
                is_allowed: options.allowed.contains(&cause),
                findings,
                escape: options.escape,
            }
        };
        let kind = |finding: &&Finding| (finding.cause, finding.assumption());
        let mut findings = Vec::from_iter(&report.findings);
        findings.sort_by_key(kind);
        let mut groups: Vec<_> = findings.chunk_by(|a, b| kind(a) == kind(b)).map(group).collect();
        groups.sort_by_key(Group::severity);
        let mut ranks = BTreeMap::new();
        for (rank, finding) in groups.iter().flat_map(|group| &group.findings).enumerate() {
            ranks.entry((&finding.key, finding.database)).or_insert(rank);
        }
        let mut keys: Vec<_> = report.keys.iter().collect();
        keys.sort_by_cached_key(|it| {
            let rank = ranks.get(&(&it.key, it.database)).copied();
            (rank.unwrap_or(usize::MAX), Reverse(it.holds.count))
        });
        Summary { options, reading, groups, keys }
    }

    /// How many incidents are errors that are not allowed.
    pub fn failures(&self) -> u64 {
        self.reading.report.failures(self.options.allowed)
    }

    /// The answer in a few words, and how bad it is; `None` if nothing is wrong.
    pub fn verdict(&self) -> (Option<Severity>, String) {
        match self.reading.report.verdict(self.options.allowed) {
            (None, words) if self.has_checked_nothing() || !self.gaps().is_empty() => {
                (Some(Severity::Warning), format!("partly checked, {words}"))
            }
            verdict => verdict,
        }
    }

    /// What limits the verdict. Each caveat names up to `limit` logs or keys.
    pub fn caveats(&self, limit: usize) -> Vec<Caveat> {
        let Reading { report, counts, names, warnings, layout } = self.reading;
        let SummaryOptions { patterns, escape, .. } = self.options;
        let input = CaveatInput {
            report,
            keys: &self.keys,
            possible_keys: report
                .possible_findings
                .iter()
                .map(|it| self.possible_key(it))
                .collect(),
            other_keys: self.other_keys(),
            patterns,
            counts,
            layout,
            names: names.iter().map(|name| escape(name)).collect(),
            of_source: warnings.iter().map(|text| escape(text)).collect(),
            escape,
        };
        input.caveats(limit)
    }

    /// The caveats that stand beside the verdict, and the rest. A blind spot matters less once a failure is found.
    pub fn caveats_by_urgency(&self, limit: usize) -> (Vec<Caveat>, Vec<Caveat>) {
        self.caveats(limit).into_iter().partition(|caveat| {
            caveat.kind == POSSIBLE_LOCK || (caveat.kind == NO_TRACE && self.failures() == 0)
        })
    }

    /// Values of `--key` that cover the keys which may be locks and have failed, the worst first.
    pub fn possible_locks(&self) -> Vec<String> {
        let findings = &self.reading.report.possible_findings;
        let mut seen = BTreeSet::new();
        let has_several = findings.iter().any(|finding| finding.key != findings[0].key);
        let keys = findings.iter().map(|finding| {
            let key = self.possible_key(finding);
            if has_several { text(&pattern(key.as_bytes())) } else { key }
        });
        keys.filter(|key| seen.insert(key.clone())).collect()
    }

    /// The key of a possible finding. It may be that of a session, so its letters are hidden behind `?`.
    pub fn possible_key(&self, finding: &Finding) -> String {
        if self.options.shows_tokens { finding.key.clone() } else { masked(&finding.key) }
    }

    /// [`Report::other_keys`](crate::Report::other_keys), of which only the namespaces are shown.
    pub fn other_keys(&self) -> Vec<(String, u64)> {
        let patterns = &self.reading.report.other_keys;
        if self.options.shows_tokens {
            return patterns.clone();
        }
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        for (pattern, count) in patterns {
            *counts.entry(text(&whole_namespace(pattern.as_bytes()))).or_default() += count;
        }
        let mut namespaces = Vec::from_iter(counts);
        namespaces.sort_by_key(|(_, count)| Reverse(*count));
        namespaces
    }

    /// A key on one line, with its database unless that is 0.
    pub fn key_name(&self, key: &str, database: u32) -> String {
        words::key_name(&self.escaped(key), database)
    }

    fn escaped(&self, text: &str) -> String {
        (self.options.escape)(text)
    }

    /// The token or its hash.
    pub fn token(&self, token: &Token) -> String {
        if self.options.shows_tokens {
            token.reveal().escape_ascii().to_string()
        } else {
            token.to_string()
        }
    }

    /// The token, and the label of its holder if it has one.
    pub fn lease_name(&self, token: &Token) -> String {
        match token.label() {
            Some(label) => format!("{} ({label:?})", self.token(token)),
            None => self.token(token),
        }
    }

    pub fn log_name(&self, node: usize) -> String {
        self.escaped(&self.reading.names[node])
    }

    /// `FILE:LINE`
    pub fn place(&self, mark: Mark) -> String {
        let Reading { layout, names, .. } = self.reading;
        self.escaped(&layout.place(mark, &names[usize::from(mark.node)]))
    }

    pub fn locate(&self, mark: Mark) -> (&str, u64) {
        let Reading { layout, names, .. } = self.reading;
        layout.locate(mark, &names[usize::from(mark.node)])
    }

    /// Which lease an example is about.
    pub fn caption(&self, finding: &Finding, incident: &Incident) -> String {
        let basis = if incident.is_seen { "seen" } else { "inferred" };
        let key = self.key_name(&finding.key, finding.database);
        let has = |meaning| incident.evidence.iter().any(|line| line.meaning == meaning);
        let noun = if has(Meaning::Denied) && !has(Meaning::Acquired) && !has(Meaning::Renewed) {
            "attempt"
        } else {
            "lease"
        };
        let mut parts =
            vec![format!("{basis}: {noun} {} of {key}", self.lease_name(&incident.token))];
        parts.extend(incident.ttl.map(|ttl| format!("TTL {}", duration(ttl))));
        if let nodes @ 2.. = self.reading.names.len() {
            parts.push(format!("on {} of {nodes} servers", incident.nodes.len()));
        }
        parts.extend(incident.culprit.iter().map(|it| format!("removed by {}", self.escaped(it))));
        if let Some(Clue::OtherKey(key, database)) = &incident.clue {
            parts.push(format!("released as {}", self.key_name(key, *database)));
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

    /// For each line that shows an incident or a wait: place, time since the line before, command and meaning.
    pub fn evidence(&self, lines: &[Evidence]) -> Vec<[String; 4]> {
        let mut before = None;
        let rows = lines.iter().map(|line| {
            let has_time = line.mark.at > 0 && line.meaning != Meaning::Interrupted;
            let micros =
                has_time.then_some(line.mark.at).and_then(|at| Some(at - before.replace(at)?));
            let distance = micros.map_or(String::new(), |it| format!("{:+.3} ms", it as f64 / 1e3));
            let has_line = !matches!(line.meaning, Meaning::Expired | Meaning::LogEnds);
            let place = if has_line { self.place(line.mark) } else { String::new() };
            [place, distance, line.mark.command(), line.meaning.words().to_owned()]
        });
        rows.collect()
    }

    /// The waits for a key in one line, if it has any.
    pub fn waits(&self, stats: &KeyStats) -> Option<String> {
        Some(format!(
            "{} had {}",
            self.key_name(&stats.key, stats.database),
            stats.all_waits.words()?
        ))
    }

    /// The key with the longest wait, among those that no warning or error explains. A short wait is ordinary.
    pub fn unexplained_wait(&self) -> Option<&KeyStats> {
        let findings =
            self.reading.report.findings.iter().filter(|it| it.severity() != Severity::Note);
        let explained = BTreeSet::from_iter(findings.map(|it| (&it.key, it.database)));
        let keys =
            self.keys.iter().copied().filter(|it| !explained.contains(&(&it.key, it.database)));
        keys.filter(|it| it.all_waits.longest >= MIN_STUCK).max_by_key(|it| it.all_waits.longest)
    }

    /// What stands above the timeline of a key's longest wait.
    pub fn caption_of_wait(&self, stats: &KeyStats) -> String {
        let holders = match stats.all_waits.holders_of_longest {
            0 => ", while the log shows no holder".to_owned(),
            1 => String::new(),
            count => format!(", with one of the {count} holders that kept it out"),
        };
        format!("the longest wait for {}{holders}", self.key_name(&stats.key, stats.database))
    }

    /// The figures of a key, in the order of [`KEY_COLUMNS`].
    pub fn key_row(&self, stats: &KeyStats) -> [String; 8] {
        let optional = |micros: Option<i64>| micros.map_or("-".to_owned(), duration);
        let longest = |spread: Spread| optional((spread.count > 0).then_some(spread.max));
        let ttl = match (duration(stats.ttls.min), longest(stats.ttls)) {
            (min, max) if stats.ttls.count > 0 && min != max => format!("{min}–{max}"),
            (_, max) => max,
        };
        [
            self.key_name(&stats.key, stats.database),
            stats.holds.count.to_string(),
            longest(stats.holds),
            stats.all_waits.count().to_string(),
            optional(Some(stats.all_waits.longest).filter(|length| *length > 0)),
            stats.denials.to_string(),
            ttl,
            optional(stats.closest_to_expiry),
        ]
    }
}

impl Group<'_> {
    /// The severity of its findings, unless they are allowed.
    pub fn severity(&self) -> Severity {
        if self.is_allowed { Severity::Note } else { self.findings[0].severity() }
    }

    /// The number of incidents.
    pub fn count(&self) -> u64 {
        self.findings.iter().map(|it| it.count).sum()
    }

    /// The name that `--allow` takes, and whether it was given.
    pub fn label(&self) -> String {
        format!("{}{}", self.cause.name(), if self.is_allowed { ", allowed" } else { "" })
    }

    /// How often it happened, and on which keys.
    pub fn extent(&self, max_keys: usize) -> String {
        let seen: u64 = self.findings.iter().map(|it| it.seen).sum();
        let basis = match (seen, self.count() - seen) {
            (_, 0) => "seen".to_owned(),
            (0, _) => "inferred".to_owned(),
            (seen, inferred) => format!("{seen} seen, {inferred} inferred"),
        };
        let keys = self.findings.iter().map(|it| {
            let key = words::key_name(&(self.escape)(&it.key), it.database);
            if self.findings.len() > 1 { format!("{key} ({})", it.count) } else { key }
        });
        let times = counted(self.count(), "time");
        let text = format!("{times} ({basis}) on {}", list(keys, max_keys));
        let text = match self.findings.iter().map(|it| it.second_holders).sum::<u64>() {
            0 => text,
            count => format!("{text}; {count} with a second holder"),
        };
        match self.findings[0].assumption() {
            Some(assumption) => format!("{text}. {}", assumption.words()),
            None => text,
        }
    }

    /// Those that are seen come first.
    pub fn examples(&self) -> Vec<(&Finding, &Incident)> {
        let mut examples = Vec::new();
        for &finding in &self.findings {
            examples.extend(finding.examples.iter().map(|incident| (finding, incident)));
        }
        examples.sort_by_key(|(_, incident)| !incident.is_seen);
        examples
    }
}

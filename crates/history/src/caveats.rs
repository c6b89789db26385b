//! Everything that limits the verdict.

use std::collections::BTreeSet;

use serde::Serialize;
use wildmatch::WildMatch;

use crate::Severity::{self, Note, Warning};
use crate::monitor::{Layout, LineCounts};
use crate::words::{counted, duration, key_name, list};
use crate::{KeyStats, NodeStats, Report, Unexplained};

/// Begins a caveat in a log that a live capture has saved.
pub const SAVED_CAVEAT: &str = "# leasehold 1 warns: ";

/// The kind of the caveat about locks that can fail without a trace.
pub(crate) const NO_TRACE: &str = "no_trace";
/// The kind of the caveat about keys that would have a failure as locks.
pub const POSSIBLE_LOCK: &str = "possible_lock";

/// More than a capture saves.
const MAX_SAVED: usize = 10 * crate::MAX_NODES;
const MAX_SAVED_CHARS: usize = 1_000;

/// If a line of a log is a saved caveat that is new, adds its text to `saved`.
#[inline]
pub fn collect_saved_caveat(line: &[u8], saved: &mut Vec<String>) {
    if let Some(text) = line.strip_prefix(SAVED_CAVEAT.as_bytes()) {
        let text = String::from_utf8_lossy(text).trim().chars().take(MAX_SAVED_CHARS).collect();
        if saved.len() < MAX_SAVED && !saved.contains(&text) {
            saved.push(text);
        }
    }
}

/// One limit of a verdict.
#[derive(Debug, Serialize)]
pub struct Caveat {
    /// A warning if a failure may have been missed, otherwise a note.
    pub level: Severity,
    /// A name for programs.
    pub kind: &'static str,
    pub text: String,
}

/// What a verdict is based on.
#[derive(Debug)]
pub struct CaveatInput<'a> {
    pub report: &'a Report,
    /// The keys of the report, in the order in which to name them.
    pub keys: &'a [&'a KeyStats],
    /// How to show the key of each possible finding.
    pub possible_keys: Vec<String>,
    /// How to show the keys that are no locks, with their counts.
    pub other_keys: Vec<(String, u64)>,
    /// The patterns with which the user has selected keys.
    pub patterns: &'a [String],
    /// One for each log.
    pub counts: &'a [LineCounts],
    pub layout: &'a Layout,
    /// The name of each log, ready to be shown.
    pub names: Vec<String>,
    /// Warnings that only the source of the logs knows, ready to be shown.
    pub of_source: Vec<String>,
    /// Makes a key or a command safe to show.
    pub escape: fn(&str) -> String,
}

impl CaveatInput<'_> {
    /// The warnings, then the notes. Each names up to `limit` logs or keys.
    pub fn caveats(&self, limit: usize) -> Vec<Caveat> {
        let mut caveats = Caveats { input: self, limit, all: Vec::new() };
        let possible = self.report.possible_findings.iter().zip(&self.possible_keys);
        let is_masked = possible.clone().any(|(finding, key)| finding.key != *key);
        let possible = possible.map(|(finding, key)| {
            let key = self.key_name(key, finding.database);
            format!("{key} has {} ({})", finding.cause.name(), counted(finding.count, "time"))
        });
        caveats.add_list(
            (
                Warning,
                POSSIBLE_LOCK,
                "if these keys are locks, they have failed; --key confirms that",
            ),
            possible,
        );
        if is_masked {
            let text = "a key that may be no lock may be private, so ? and * hide its name; --show-tokens shows it";
            caveats.add(Note, "hidden_keys", text);
        }
        let blind = self.keys.iter().filter_map(|stats| {
            Some(format!(
                "{} ({})",
                self.key_name(&stats.key, stats.database),
                stats.blind_spot?.words()
            ))
        });
        caveats.add_list(
            (Warning, NO_TRACE, "this kind of lock can fail without a trace in the log"),
            blind,
        );
        for text in &self.of_source {
            caveats.add(Warning, "source", text);
        }
        for text in &self.layout.notes {
            caveats.add(Note, "form", (self.escape)(text));
        }
        caveats.of_selection();
        caveats.of_lines();
        caveats.of_nodes();
        caveats.of_keys();
        caveats.all.sort_by_key(|caveat| caveat.level);
        caveats.all
    }

    fn key_name(&self, key: &str, database: u32) -> String {
        key_name(&(self.escape)(key), database)
    }
}

struct Caveats<'a> {
    input: &'a CaveatInput<'a>,
    limit: usize,
    all: Vec<Caveat>,
}

impl Caveats<'_> {
    fn add(&mut self, level: Severity, kind: &'static str, text: impl Into<String>) {
        self.all.push(Caveat { level, kind, text: text.into() });
    }

    /// Adds "`text`: `items`", if there are any.
    fn add_list(
        &mut self,
        (level, kind, text): (Severity, &'static str, &str),
        items: impl Iterator<Item = String>,
    ) {
        let items = list(items, self.limit);
        if !items.is_empty() {
            self.add(level, kind, format!("{text}: {items}"));
        }
    }

    /// Lists the logs for which there is a detail.
    fn add_logs(
        &mut self,
        caveat: (Severity, &'static str, &str),
        detail: impl Fn(&LineCounts, &NodeStats) -> Option<String>,
    ) {
        let input = self.input;
        let logs = input.counts.iter().zip(&input.report.nodes);
        let items = logs.enumerate().filter_map(|(node, (counts, stats))| {
            Some(format!("{} ({})", input.names[node], detail(counts, stats)?))
        });
        self.add_list(caveat, items);
    }

    /// Lists the keys whose count is not 0.
    fn add_keys(
        &mut self,
        caveat: (Severity, &'static str, &str),
        count: impl Fn(&KeyStats) -> u64,
    ) {
        let input = self.input;
        let keys = input.keys.iter().filter(|it| count(it) > 0);
        let items =
            keys.map(|it| format!("{} ({})", input.key_name(&it.key, it.database), count(it)));
        self.add_list(caveat, items);
    }

    fn of_selection(&mut self) {
        let input @ CaveatInput { report, keys, patterns, .. } = self.input;
        let unmatched = patterns.iter().filter(|pattern| {
            let matcher = WildMatch::new(pattern);
            // An entry such as `order:*` stands for many keys.
            !keys
                .iter()
                .any(|it| matcher.matches(&it.key) || WildMatch::new(&it.key).matches(pattern))
        });
        let text = "--key matches no lock (it must match the whole key; * is any text)";
        self.add_list((Warning, "unmatched_key", text), unmatched.map(|it| input.key_name(it, 0)));
        if keys.is_empty() && report.possible_findings.is_empty() {
            let text = "nothing was checked. Capture on the primary (a replica's log shows no locks) \
                        while a lock is acquired and released, or name its keys with --key PATTERN";
            self.add(Warning, "no_locks", text);
        }
        let others = input.other_keys.iter();
        let others =
            others.map(|(pattern, count)| format!("{} ({count})", input.key_name(pattern, 0)));
        let text = "not counted as locks without --key PATTERN";
        self.add_list((Note, "other_keys", text), others);
    }

    fn of_lines(&mut self) {
        let text = "unreadable lines were skipped";
        self.add_logs((Warning, "unreadable", text), |it, _| {
            Some(format!("{} of {}, first line {}", it.unreadable, it.lines, it.first_unreadable?))
        });
        let text = "records have no time, so expiries are missed and durations are too short";
        self.add_logs((Warning, "untimed", text), |it, _| unless_zero(it.untimed));
        let text = "`lua` lines were skipped, because their script is missing or makes thousands";
        self.add_logs((Warning, "skipped_calls", text), |it, _| unless_zero(it.skipped_calls));
        let text = "gaps in the log may hide commands";
        self.add_logs((Warning, "gaps", text), |_, it| unless_zero(it.gaps));
        let text = "scripts have no `lua` lines, so their outcomes are unknown; capture without a \
                    filter or a proxy";
        self.add_logs((Warning, "no_lua_lines", text), |_, it| {
            (it.scripts > 0 && it.scripts_with_calls == 0).then(|| counted(it.scripts, "script"))
        });
    }

    fn of_nodes(&mut self) {
        let keys = self.input.keys;
        let are_alone = !keys.is_empty() && keys.iter().all(|key| !key.is_redlock);
        let text = "a log without a record counts as a server that got no command";
        self.add_logs((Warning, "no_records", text), |counts, stats| {
            // A live capture has watched an idle shard.
            (stats.requests == 0 && (stats.last == 0 || !are_alone))
                .then(|| counted(counts.lines, "line"))
        });
        let nodes = self.input.report.nodes.iter().filter(|it| it.requests > 1);
        // One primary may follow another.
        let is_redlock = self.input.keys.iter().any(|key| key.is_redlock);
        let first_end = nodes.map(|it| it.last).min().filter(|_| is_redlock).unwrap_or(i64::MAX);
        let text = "a log begins after another has ended; if they are parts of one server's log, \
                    join them with cat";
        self.add_logs((Warning, "no_overlap", text), |_, it| {
            let is_later = it.requests > 0 && it.first > first_end;
            is_later.then(|| format!("{} later", duration(it.first - first_end)))
        });
        let text = "times were corrected to the clock of the first server";
        self.add_logs((Note, "clock_offset", text), |_, it| {
            let direction = if it.clock_offset > 0 { "ahead" } else { "behind" };
            (it.clock_offset != 0)
                .then(|| format!("{} {direction}", duration(it.clock_offset.abs())))
        });
    }

    fn of_keys(&mut self) {
        let input = self.input;
        let report = input.report;
        let describe = |command: &Unexplained| {
            let key = input.key_name(&command.key, command.database);
            let log = &input.names[usize::from(command.example.node)];
            let place = (input.escape)(&input.layout.place(command.example, log));
            format!(
                "{} on {key} ({}, see {place})",
                (input.escape)(&command.label()),
                command.count
            )
        };
        let others = report.unexplained.iter().filter(|command| !command.reason.is_unclassified());
        let text = "neither a healthy lease nor a finding explains these commands";
        self.add_list((Warning, "unexplained", text), others.map(describe));
        let commands = report.unclassified().map(describe);
        let text = "unclassified commands on locks, whose effect is not known";
        self.add_list((Warning, "unclassified", text), commands);
        if report.forgotten > 0 {
            let leases = counted(report.forgotten, "held lease");
            let text = format!("memory is bounded, so it forgot {leases}; select fewer with --key");
            self.add(Warning, "forgotten", text);
        }
        let text = "a renewal followed its release on a minority of the servers; wait for the \
                    renewer to end before you release";
        self.add_keys((Warning, "late_renewals_at_minority", text), |it| {
            it.late_renewals_at_minority
        });
        let text = "leases lost their key on some servers, but kept a majority";
        self.add_keys((Warning, "losses_at_minority", text), |it| it.losses_at_minority);
        let text =
            "a held lock was removed and taken; if its holder was still working, there were two";
        self.add_keys((Warning, "replaced", text), |it| it.replaced);
        let text = "renewals and releases with an unknown outcome may hide a lost key";
        self.add_keys((Note, "unknown_outcomes", text), |it| it.unknown_outcomes);
        let text = "releases followed a denial at once and changed nothing; many libraries clean up like that";
        let clean_ups = |key: &KeyStats, is_in_loop: bool| {
            if !key.is_redlock && key.has_retry_after_clean_up == is_in_loop {
                key.clean_ups
            } else {
                0
            }
        };
        self.add_keys((Note, "clean_ups", text), |key| clean_ups(key, true));
        let text = "a client that was denied the lock released it all the same. Some libraries clean up like that; \
                    if yours reports a failed release, release only after a grant";
        self.add_keys((Warning, "clean_ups", text), |key| clean_ups(key, false));
        let text = "a release was sent again on another connection, as after a lost reply; the first had worked, so an \
                    error of the second is harmless";
        self.add_keys((Note, "repeated_releases", text), |it| it.repeated_releases);
        let names = |is_listed: &dyn Fn(&KeyStats) -> bool| {
            let keys = input.keys.iter().filter(|key| is_listed(key));
            keys.map(|key| input.key_name(&key.key, key.database)).collect::<Vec<_>>().into_iter()
        };
        let failing: BTreeSet<_> =
            report.findings.iter().map(|finding| (&finding.key, finding.database)).collect();
        let has_finding = |key: &KeyStats| failing.contains(&(&key.key, key.database));
        let text = "renewals create a missing key, so the client does not notice a loss";
        self.add_list((Note, "renewal_creates_key", text), names(&|key| key.renewal_creates_key));
        let text =
            "kept for many TTLs, as by a leader; otherwise its renewer may never stop [long_hold]";
        self.add_list((Note, "kept", text), names(&|key| key.is_kept));
        let text = "no lease was seen to hold these locks; capture all their servers for longer";
        self.add_list(
            (Note, "no_holds", text),
            names(&|key| key.holds.count == 0 && !has_finding(key)),
        );
        if report.nodes.len() > 1 {
            let text = "seen on one server only, and judged without a majority";
            self.add_list((Note, "single_node", text), names(&|key| key.nodes == 1));
            let text = "no token went to several servers at once, so each was judged alone";
            self.add_list(
                (Note, "not_redlock", text),
                names(&|key| key.nodes > 1 && !key.is_redlock),
            );
        }
    }
}

fn unless_zero(count: u64) -> Option<String> {
    (count > 0).then(|| count.to_string())
}

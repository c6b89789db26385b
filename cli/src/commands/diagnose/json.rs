//! The diagnosis for programs. Within a version, fields are only added.

use leasehold_history::{
    Clue, Evidence, Finding, Incident, KeyStats, Severity, Spread, Summary, Token, Unexplained,
    Waits, advice,
};
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Value, json};

use super::Gaps;
use crate::exit::ExitStatus;

const VERSION: u32 = 1;
/// In the text of a caveat. Other fields have all of them.
const LIST_ITEMS: usize = 10;

pub(super) struct Document<'a>(pub(super) &'a Summary<'a>, pub(super) &'a Gaps);

/// Builds one item at a time: thousands of findings as [`Value`]s would take more memory than the history.
struct List<I>(I);

impl<I: Iterator<Item = Value> + Clone> Serialize for List<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

impl Serialize for Document<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Document(summary, gaps) = *self;
        let report = &summary.reading.report;
        let verdict = match summary.failures() {
            0 if gaps.is_truncated => "truncated",
            0 if gaps.has_checked_nothing => "no_locks_seen",
            0 if !gaps.names.is_empty() => "partly_checked",
            0 => "passed",
            _ => "failed",
        };
        let findings = report.findings.iter().map(|it| finding(summary, it));
        let possible = report.possible_findings.iter().map(|it| {
            let mut possible = finding(summary, it);
            possible["key"] = json!(summary.possible_key(it));
            possible["severity"] = json!(Severity::Warning);
            possible
        });
        let logs = (0..report.nodes.len()).map(|node| log(summary, node));
        let unclassified = report.unclassified().map(|each| command(summary, each, each.label()));
        let unexplained =
            report.unexplained.iter().map(|each| command(summary, each, each.command.clone()));
        let other_keys = summary.other_keys();
        let other_keys =
            other_keys.iter().map(|(pattern, count)| json!({ "pattern": pattern, "count": count }));
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("version", &VERSION)?;
        map.serialize_entry("verdict", verdict)?;
        map.serialize_entry("passed", &(gaps.status(summary) == ExitStatus::Success))?;
        map.serialize_entry("gaps", &gaps.names)?;
        map.serialize_entry("failures", &summary.failures())?;
        map.serialize_entry("findings", &List(findings))?;
        map.serialize_entry("possible_findings", &List(possible))?;
        map.serialize_entry("unexplained", &List(unexplained))?;
        map.serialize_entry("keys", &List(report.keys.iter().map(|it| key(summary, it))))?;
        map.serialize_entry("caveats", &summary.caveats(LIST_ITEMS))?;
        map.serialize_entry("logs", &List(logs))?;
        map.serialize_entry("unclassified", &List(unclassified))?;
        map.serialize_entry("other_keys", &List(other_keys))?;
        map.serialize_entry("forgotten", &report.forgotten)?;
        map.end()
    }
}

fn finding(summary: &Summary<'_>, finding: &Finding) -> Value {
    json!({
        "key": finding.key,
        "database": finding.database,
        "cause": finding.cause,
        "severity": finding.severity(),
        "assumption": finding.assumption(),
        "allowed": summary.options.allowed.contains(&finding.cause),
        "count": finding.count,
        "seen": finding.seen,
        "inferred": finding.count - finding.seen,
        "second_holders": finding.second_holders,
        "longest_silence_us": finding.longest_silence,
        "description": finding.cause.description(),
        "advice": advice(finding.cause, &[finding]),
        "examples": finding.examples.iter().map(|it| example(summary, it)).collect::<Value>(),
    })
}

fn example(summary: &Summary<'_>, incident: &Incident) -> Value {
    json!({
        "seen": incident.is_seen,
        "token": summary.token(&incident.token),
        "label": incident.token.label(),
        "nodes": incident.nodes,
        "ttl_us": incident.ttl,
        "silence_us": incident.lateness.map(|it| it.silence),
        "difference": incident.lateness.and_then(|it| it.difference()),
        "culprit": incident.culprit,
        "clue": incident.clue.as_ref().map(Clue::name),
        "second_holder": incident.second_holder.as_ref().map(|token| summary.token(token)),
        "second_holder_label": incident.second_holder.as_ref().and_then(Token::label),
        "lines": lines(summary, &incident.evidence),
    })
}

fn lines(summary: &Summary<'_>, evidence: &[Evidence]) -> Value {
    let line = |Evidence { mark, meaning }: &Evidence| {
        json!({
            "log": summary.locate(*mark).0,
            "line": summary.locate(*mark).1,
            "at_us": mark.at,
            "command": mark.command(),
            "meaning": meaning,
        })
    };
    evidence.iter().map(line).collect()
}

fn key(summary: &Summary<'_>, stats: &KeyStats) -> Value {
    json!({
        "key": stats.key,
        "database": stats.database,
        "nodes": stats.nodes,
        "holds": spread(stats.holds),
        "waits": spread(stats.waits),
        "all_waits": all_waits(&stats.all_waits),
        "longest_wait": lines(summary, &stats.longest_wait),
        "denials": stats.denials,
        "renewals": spread(stats.renewals),
        "ttls": spread(stats.ttls),
        "closest_to_expiry_us": stats.closest_to_expiry,
        "renewal_creates_key": stats.renewal_creates_key,
        "late_renewals_at_minority": stats.late_renewals_at_minority,
        "losses_at_minority": stats.losses_at_minority,
        "unknown_outcomes": stats.unknown_outcomes,
        "clean_ups": stats.clean_ups,
        "repeated_releases": stats.repeated_releases,
        "redlock": stats.is_redlock,
        "blind_spot": stats.blind_spot,
    })
}

/// The waits for a lock, as `test` has them too.
pub(crate) fn all_waits(waits: &Waits) -> Value {
    json!({
        "granted": waits.granted,
        "gave_up": waits.gave_up,
        "open": waits.open,
        "longest_us": waits.longest,
        "longest_silence_us": waits.longest_silence(),
        "longest_free_us": waits.longest_free,
        "may_be_merged": waits.may_be_merged,
    })
}

fn spread(spread: Spread) -> Value {
    let [min, max] = [spread.min, spread.max].map(|it| (spread.count > 0).then_some(it));
    json!({ "count": spread.count, "min_us": min, "mean_us": spread.mean(), "max_us": max })
}

fn command(summary: &Summary<'_>, command: &Unexplained, name: String) -> Value {
    json!({
        "key": command.key,
        "database": command.database,
        "command": name,
        "reason": command.reason,
        "count": command.count,
        "log": summary.locate(command.example).0,
        "line": summary.locate(command.example).1,
    })
}

fn log(summary: &Summary<'_>, node: usize) -> Value {
    let counts = summary.reading.counts[node];
    let stats = summary.reading.report.nodes[node];
    json!({
        "name": summary.reading.names[node],
        "lines": counts.lines,
        "records": counts.records,
        "untimed": counts.untimed,
        "unreadable": counts.unreadable,
        "first_unreadable": counts.first_unreadable,
        "skipped_calls": counts.skipped_calls,
        "commands": stats.requests,
        "scripts": stats.scripts,
        "scripts_with_calls": stats.scripts_with_calls,
        "gaps": stats.gaps,
        "first_us": (stats.requests > 0).then_some(stats.first),
        "last_us": (stats.requests > 0).then_some(stats.last),
        "clock_offset_us": stats.clock_offset,
    })
}

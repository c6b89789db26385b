//! Judges `MONITOR` logs as `leasehold diagnose` does.

use leasehold_draw::{Timeline, TimelineBar, TimelineColor, TimelineRow, timeline};
use leasehold_history::monitor::{self, Input, Text};
use leasehold_history::{
    Group, KeyStats, MAX_NODES, Meaning, Options, Severity, Summary, SummaryOptions, advice,
};
use serde::Serialize;

use crate::Error;

/// A finding or a caveat names no more logs or keys.
const MAX_ITEMS: usize = 5;
/// So many leases with a finding are drawn, and as many without.
const MAX_LEASES: usize = 200;
/// So many keys are drawn.
const MAX_ROWS: usize = 20;

/// What some logs show.
#[derive(Serialize)]
pub(crate) struct Diagnosis {
    /// The answer in a few words.
    verdict: String,
    /// How bad it is; `None` if nothing is wrong.
    severity: Option<Severity>,
    /// What the verdict is based on.
    coverage: String,
    findings: Vec<Diagnosed>,
    /// What limits the verdict.
    warnings: Vec<String>,
    notes: Vec<String>,
    /// The leases of each key, as SVG.
    timeline: Option<String>,
}

/// All findings of one cause.
#[derive(Serialize)]
struct Diagnosed {
    failure: &'static str,
    severity: Severity,
    sentence: &'static str,
    /// How often it happened, and on which keys.
    extent: String,
    remedy: String,
    /// Which lease the first example is about, and the lines that show it.
    example: Option<(String, Vec<[String; 4]>)>,
}

/// Judges the logs of all servers. If there are patterns in `keys`, only those keys are locks.
pub(crate) fn diagnose(logs: &[String], keys: &[String]) -> Result<Diagnosis, Error> {
    if !(1..=MAX_NODES).contains(&logs.len()) {
        return Err(Error::new(format!("give the logs of 1 to {MAX_NODES} servers")));
    }
    let texts = logs
        .iter()
        .zip(1..)
        .map(|(log, number)| Text { name: format!("log {number}"), bytes: log.as_bytes() });
    let texts: Vec<Text<'_>> = texts.collect();
    let inputs: Vec<&dyn Input> = texts.iter().map(|text| text as &dyn Input).collect();
    let options = Options { keys: keys.to_vec(), leases: MAX_LEASES, ..Options::default() };
    let reading = monitor::read(&inputs, options)
        .map_err(|refusal| Error::new(visible(&format!("{}: {}", refusal.name, refusal.error))))?;
    let options =
        SummaryOptions { allowed: &[], patterns: keys, shows_tokens: false, escape: visible };
    let summary = Summary::new(&reading, options);
    let (severity, verdict) = summary.verdict();
    let (mut warnings, mut notes) = (Vec::new(), Vec::new());
    for caveat in summary.caveats(MAX_ITEMS) {
        let list = if caveat.level == Severity::Note { &mut notes } else { &mut warnings };
        list.push(caveat.text);
    }
    Ok(Diagnosis {
        verdict,
        severity,
        coverage: reading.report.coverage(),
        findings: summary.groups.iter().map(|group| diagnosed(&summary, group)).collect(),
        warnings,
        notes,
        timeline: (!reading.report.leases.is_empty()).then(|| timeline(&leases(&summary))),
    })
}

/// Text from a log, with escapes for its invisible characters.
fn visible(text: &str) -> String {
    let visible = |it: char| match it {
        '"' | '\'' | '\\' => it.to_string(),
        _ => it.escape_debug().to_string(),
    };
    text.chars().map(visible).collect()
}

fn diagnosed(summary: &Summary<'_>, group: &Group<'_>) -> Diagnosed {
    let example = group.examples().first().map(|(finding, incident)| {
        (summary.caption(finding, incident), summary.evidence(&incident.evidence))
    });
    Diagnosed {
        failure: group.cause.name(),
        severity: group.severity(),
        sentence: group.cause.description(),
        extent: group.extent(MAX_ITEMS),
        remedy: advice(group.cause, &group.findings),
        example,
    }
}

/// A row for each key, first for those with findings.
fn leases(summary: &Summary<'_>) -> Timeline {
    let report = &summary.reading.report;
    let origin = report.leases.iter().map(|lease| lease.start).min().unwrap_or(0);
    let millis = |at: i64| (at - origin) as f64 / 1e3;
    let is_partial = report.leases_left_out > 0 || summary.keys.len() > MAX_ROWS;
    let row = |stats: &&KeyStats| {
        let key = (&stats.key, stats.database);
        let mut row =
            TimelineRow { name: summary.key_name(key.0, key.1), ..TimelineRow::default() };
        for lease in report.leases.iter().filter(|it| (&it.key, it.database) == key) {
            let color = match (lease.incidents.is_empty(), lease.held_from) {
                (false, _) => TimelineColor::Wrong,
                (true, Some(_)) => TimelineColor::Holder(0),
                (true, None) => TimelineColor::Stored(0),
            };
            let (from, until) = (millis(lease.start), millis(lease.until));
            row.bars.push(TimelineBar { from, until, label: String::new(), color });
            let evidence = lease.incidents.iter().flat_map(|it| &it.evidence);
            let taken = evidence.filter(|it| it.meaning == Meaning::TakenByAnother);
            row.marks.extend(taken.map(|it| millis(it.mark.at)));
        }
        row
    };
    let which = if is_partial { "Some of the leases" } else { "All leases" };
    Timeline {
        title: format!("{which}; red ones have a finding"),
        rows: summary.keys.iter().take(MAX_ROWS).map(row).collect(),
    }
}

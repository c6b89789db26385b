//! Judges `MONITOR` logs as `leasehold diagnose` does.

use leasehold_draw::{Timeline, TimelineBar, TimelineColor, TimelineRow, timeline};
use leasehold_history::monitor::{self, Input, Layout, Reading, Text};
use leasehold_history::{
    CaveatInput, Finding, MAX_NODES, Meaning, Options, Report, Severity, advice, words,
};
use leasehold_world::counted;
use serde::Serialize;

use crate::Error;

/// The page shows no more findings.
const MAX_FINDINGS: usize = 50;
/// A caveat names no more logs or keys.
const MAX_ITEMS: usize = 5;
/// So many leases with a finding are drawn, and as many without.
const MAX_LEASES: usize = 200;
/// So many keys are drawn.
const MAX_ROWS: usize = 20;

/// What some logs show.
#[derive(Serialize)]
pub(crate) struct Diagnosis {
    /// The number of incidents that are errors.
    failures: u64,
    /// The verdict, if there is no failure and yet no pass.
    doubt: Option<String>,
    /// The number of keys that are locks. Without any, nothing was checked.
    locks: usize,
    /// What the verdict is based on.
    coverage: String,
    findings: Vec<Diagnosed>,
    /// What limits the verdict.
    warnings: Vec<String>,
    notes: Vec<String>,
    /// The leases of each key, as SVG.
    timeline: Option<String>,
}

/// One cause on one key.
#[derive(Serialize)]
struct Diagnosed {
    cause: &'static str,
    severity: Severity,
    sentence: &'static str,
    key: String,
    count: u64,
    /// How many of them the log proves. The others are inferred.
    seen: u64,
    remedy: String,
    /// The place, the command and the meaning of each line that shows the first example.
    evidence: Vec<[String; 3]>,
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
    let Reading { report, counts, names, warnings: saved, layout } =
        monitor::read(&inputs, options).map_err(|refusal| {
            Error::new(visible(&format!("{}: {}", refusal.name, refusal.error)))
        })?;
    let (severity, verdict) = report.verdict(&[]);
    let input = CaveatInput {
        report: &report,
        keys: &report.keys.iter().collect::<Vec<_>>(),
        patterns: keys,
        counts: &counts,
        layout: &layout,
        names: names.iter().map(|name| visible(name)).collect(),
        of_source: saved.iter().map(|text| visible(text)).collect(),
        escape: visible,
    };
    let (mut warnings, mut notes) = (Vec::new(), Vec::new());
    for caveat in input.caveats(MAX_ITEMS) {
        let list = if caveat.level == Severity::Note { &mut notes } else { &mut warnings };
        list.push(caveat.text);
    }
    if let more @ 1.. = report.findings.len().saturating_sub(MAX_FINDINGS) {
        notes.push(format!("not shown: {}; select fewer keys", counted(more, "further finding")));
    }
    Ok(Diagnosis {
        failures: report.failures(&[]),
        doubt: (severity == Some(Severity::Warning)).then_some(verdict),
        locks: report.keys.len(),
        coverage: report.coverage(),
        findings: report
            .findings
            .iter()
            .take(MAX_FINDINGS)
            .map(|finding| diagnosed(finding, &layout, &names))
            .collect(),
        warnings,
        notes,
        timeline: (!report.leases.is_empty()).then(|| timeline(&leases(&report))),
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

fn diagnosed(finding: &Finding, layout: &Layout, names: &[String]) -> Diagnosed {
    let evidence = finding.examples.iter().take(1).flat_map(|it| &it.evidence).map(|it| {
        let (log, line) = layout.locate(it.mark, &names[usize::from(it.mark.node)]);
        let place = format!("{log}, line {line}");
        [place, it.mark.command(), it.meaning.words().to_owned()]
    });
    Diagnosed {
        cause: finding.cause.name(),
        severity: finding.cause.severity(),
        sentence: finding.cause.description(),
        key: words::key_name(&visible(&finding.key), finding.database),
        count: finding.count,
        seen: finding.seen,
        remedy: advice(finding.cause, &[finding]),
        evidence: evidence.collect(),
    }
}

/// A row for each key, first for those with findings.
fn leases(report: &Report) -> Timeline {
    let origin = report.leases.iter().map(|it| it.start).min().unwrap_or(0);
    let millis = |at: i64| (at - origin) as f64 / 1e3;
    let found = report.findings.iter().map(|it| (&it.key, it.database));
    let mut keys = Vec::new();
    for key in found.chain(report.keys.iter().map(|it| (&it.key, it.database))) {
        if keys.len() < MAX_ROWS && !keys.contains(&key) {
            keys.push(key);
        }
    }
    let is_partial = report.leases_left_out > 0 || report.keys.len() > keys.len();
    let row = |key: (&String, u32)| {
        let mut row =
            TimelineRow { name: words::key_name(&visible(key.0), key.1), ..TimelineRow::default() };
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
        rows: keys.into_iter().map(row).collect(),
    }
}

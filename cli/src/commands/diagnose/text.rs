//! The diagnosis for a terminal: one screen, or everything with `--verbose`.

use leasehold_history::{KEY_COLUMNS, POSSIBLE_LOCK, Summary, advice};
use leasehold_world::counted;
use serde::Serialize;

use crate::layout::shell_argument;
use crate::report::{Level, Report, coloured};

/// Further causes get one line each.
const EXPLAINED_CAUSES: usize = 2;
const TABLE_ROWS: usize = 5;
const LIST_ITEMS: usize = 3;

pub(super) fn add(output: &mut Report<impl Serialize>, summary: &Summary<'_>, is_verbose: bool) {
    let limit = |limit| {
        if is_verbose { usize::MAX } else { limit }
    };
    let (severity, verdict) = summary.verdict();
    let level = severity.map_or(Level::Ok, Level::from);
    output.text(format!("{}: {}", coloured(level, &verdict), summary.reading.report.coverage()));
    let (urgent, caveats) = summary.caveats_by_urgency(limit(LIST_ITEMS));
    for caveat in urgent {
        output.finding(caveat.level.into(), caveat.text, "");
        if caveat.kind == POSSIBLE_LOCK {
            output.code(confirming_command(summary, limit(LIST_ITEMS)));
        }
    }
    for (index, group) in summary.groups.iter().enumerate() {
        let label = group.label();
        if index >= limit(EXPLAINED_CAUSES) {
            output.finding(group.severity().into(), format!("[{label}] {}", group.extent(1)), "");
            continue;
        }
        let extent = group.extent(limit(LIST_ITEMS));
        let text = format!("{} [{label}]\n{extent}", group.cause.description());
        output.finding(group.severity().into(), text, advice(group.cause, &group.findings));
        for (finding, incident) in group.examples().into_iter().take(limit(1)) {
            output.code(summary.caption(finding, incident));
            output.code(aligned(&summary.evidence(&incident.evidence)));
        }
    }
    add_waits(output, summary, is_verbose);
    // On two lines, to leave room for long keys.
    let header = KEY_COLUMNS.map(|name| name.replacen(' ', "\n", 1));
    output.table(
        header,
        summary.keys.iter().take(limit(TABLE_ROWS)).map(|stats| summary.key_row(stats)),
    );
    for caveat in caveats {
        output.finding(caveat.level.into(), caveat.text, "");
    }
    let mut hidden = Vec::new();
    if summary.groups.len() > limit(EXPLAINED_CAUSES) {
        hidden.push("lines and remedies for all causes".to_owned());
    } else if summary.groups.iter().any(|group| group.examples().len() > limit(1)) {
        hidden.push("more examples".to_owned());
    }
    if summary.keys.len() > limit(TABLE_ROWS) {
        hidden.push(counted(summary.keys.len() - TABLE_ROWS, "more key"));
    }
    if !hidden.is_empty() {
        output.text(format!("--verbose shows {}.", hidden.join(" and ")));
    }
    if let Some(worst) = summary.groups.first() {
        output.text(worst.cause.failure().hint());
    }
}

/// Adds a line on the waits for each lock in the table, and the timeline of the longest wait that no finding explains.
fn add_waits(output: &mut Report<impl Serialize>, summary: &Summary<'_>, is_verbose: bool) {
    let unexplained = summary.unexplained_wait();
    for (row, &stats) in summary.keys.iter().enumerate() {
        let has_timeline = is_verbose || unexplained.is_some_and(|it| std::ptr::eq(it, stats));
        let Some(line) = summary.waits(stats).filter(|_| has_timeline || row < TABLE_ROWS) else {
            continue;
        };
        output.text(line);
        if has_timeline {
            output.code(summary.caption_of_wait(stats));
            output.code(aligned(&summary.evidence(&stats.longest_wait)));
        }
    }
}

/// This command again, for the keys that may be locks.
fn confirming_command(summary: &Summary<'_>, limit: usize) -> String {
    let keys = summary
        .possible_locks()
        .into_iter()
        .take(limit)
        .map(|key| format!("--key={}", shell_argument(key)));
    let given =
        std::env::args_os().skip_while(|word| word != "diagnose").skip(1).map(shell_argument);
    format!("leasehold diagnose {}", keys.chain(given).collect::<Vec<_>>().join(" "))
}

fn aligned(rows: &[[String; 4]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let [places, distances, commands] = [0, 1, 2].map(|column| width(column).unwrap_or(0));
    let line = |[place, distance, command, meaning]: &[String; 4]| {
        format!("{place:places$}  {distance:>distances$}  {command:commands$}  {meaning}\n")
    };
    rows.iter().map(line).collect()
}

//! The diagnosis for a terminal: one screen, or everything with `--verbose`.

use leasehold_history::{NO_TRACE, advice};
use leasehold_world::counted;
use serde::Serialize;

use super::summary::{KEY_COLUMNS, Summary, key_row};
use crate::report::{Report, coloured};

/// Further causes get one line each.
const EXPLAINED_CAUSES: usize = 2;
const TABLE_ROWS: usize = 5;
const LIST_ITEMS: usize = 3;

pub(super) fn add(output: &mut Report<impl Serialize>, summary: &Summary<'_>) {
    let limit = |limit| {
        if summary.args.verbose { usize::MAX } else { limit }
    };
    let (level, verdict) = summary.verdict();
    output.text(format!(
        "{}: {}",
        coloured(level, &verdict),
        summary.observation.report.coverage()
    ));
    let (blind_spots, caveats): (Vec<_>, Vec<_>) =
        summary.caveats(limit(LIST_ITEMS)).into_iter().partition(|caveat| caveat.kind == NO_TRACE);
    for caveat in blind_spots {
        output.finding(caveat.level.into(), caveat.text, "");
    }
    for (index, group) in summary.groups.iter().enumerate() {
        let label = group.label();
        if index >= limit(EXPLAINED_CAUSES) {
            output.finding(group.level(), format!("[{label}] {}", group.extent(1)), "");
            continue;
        }
        let extent = group.extent(limit(LIST_ITEMS));
        let text = format!("{} [{label}]\n{extent}", group.cause.description());
        output.finding(group.level(), text, advice(group.cause, &group.findings));
        for (finding, incident) in group.examples().into_iter().take(limit(1)) {
            output.code(summary.caption(finding, incident));
            output.code(aligned(&summary.evidence(incident)));
        }
    }
    // On two lines, to leave room for long keys.
    let header = KEY_COLUMNS.map(|name| name.replacen(' ', "\n", 1));
    output.table(header, summary.keys.iter().take(limit(TABLE_ROWS)).map(|it| key_row(it)));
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
}

fn aligned(rows: &[[String; 4]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let [places, distances, commands] = [0, 1, 2].map(|column| width(column).unwrap_or(0));
    let line = |[place, distance, command, meaning]: &[String; 4]| {
        format!("{place:places$}  {distance:>distances$}  {command:commands$}  {meaning}\n")
    };
    rows.iter().map(line).collect()
}

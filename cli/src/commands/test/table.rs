//! The table of faults: what has become of each answer to each request.

use std::collections::BTreeSet;

use leasehold_program_tester::{Answer, Cell, CellResult, Results, Share};
use leasehold_world::counted;
use serde::Serialize;

use super::text::shown;
use crate::report::Report;

/// A cell in JSON.
#[derive(Serialize)]
pub(super) struct JsonCell<'a> {
    lock: &'a str,
    request: String,
    answer: Answer,
    servers: Share,
    /// Which those are, unless they are all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<String>,
    #[serde(flatten)]
    result: &'a CellResult,
}

pub(super) fn json(results: &Results) -> Vec<JsonCell<'_>> {
    let cells = results.table.iter().map(|(cell, result)| JsonCell {
        lock: &results.profile.locks[cell.lock].pattern,
        request: cell.request(),
        answer: cell.answer,
        servers: cell.share,
        nodes: cell.servers(),
        result,
    });
    cells.collect()
}

/// The note that some cells were to be played, but have no run that counts.
pub(super) fn gap(results: &Results) -> Option<String> {
    let missed = results.table.iter().filter(|(_, result)| *result == CellResult::Missed);
    let (first, _) = missed.clone().next().filter(|_| !results.is_interrupted)?;
    let count = counted(missed.count(), "fault");
    Some(format!(
        "{count} had no run that counts, such as \"{}\" at {}",
        first.answer.name(),
        first.request()
    ))
}

/// Adds a table for each request, with a line for each answer.
pub(super) fn add_to(report: &mut Report<()>, results: &Results) {
    for of_lock in results.table.chunk_by(|(one, _), (other, _)| one.lock == other.lock) {
        let lock = &results.profile.locks[of_lock[0].0.lock];
        report.heading(2, format!("Faults at {}", shown(lock.name())));
        report.text("+1 stands for a further plan: at other servers, or with a second fault at a request that has followed.");
        let shares = Share::all_of(lock.nodes.len()).iter().map(|share| match share {
            Share::All if lock.nodes.len() == 1 => "result",
            Share::All => "all",
            Share::Majority => "majority",
            Share::Minority => "minority",
        });
        for row in of_lock.chunk_by(|(one, _), (other, _)| one.request() == other.request()) {
            let header = [row[0].0.request()]
                .into_iter()
                .chain(shares.clone().chain(["why"]).map(str::to_owned));
            report.table(
                header,
                row.chunk_by(|(one, _), (other, _)| one.answer == other.answer).map(line),
            );
        }
    }
}

/// The cells of one answer.
fn line(cells: &[(Cell, CellResult)]) -> Vec<String> {
    let mut line = vec![cells[0].0.answer.name().to_owned()];
    let mut why = BTreeSet::new();
    for of_share in cells.chunk_by(|(one, _), (other, _)| one.share == other.share) {
        let (mut played, mut has_failed, mut has_missed) = (0, false, false);
        for (_, result) in of_share {
            match result {
                CellResult::Played { plans, hazards } => {
                    why.extend(hazards.iter().map(|hazard| hazard.name()));
                    played += plans;
                    has_failed |= !hazards.is_empty();
                }
                CellResult::Missed => has_missed = true,
                CellResult::LeftOut { reason } => _ = why.insert(reason),
            }
        }
        let word = if has_failed { "failed" } else { "played" };
        line.push(match played {
            _ if has_missed && !has_failed => "missed".to_owned(),
            0 => "left out".to_owned(),
            1 => word.to_owned(),
            _ => format!("{word} +{}", played - 1),
        });
    }
    line.push(Vec::from_iter(why).join(", "));
    line
}

//! Searches all cells of a sweep, and writes its report.

use std::fmt::Write;
use std::iter;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use leasehold_cli::{
    ExitStatus, Failure, Level, Report, now, progress_bar, stop_on_signal, trace_name, write_trace,
};
use leasehold_model::Control;
use leasehold_model::sweep_cell::{Expected, Found, SweepCell, SweepError};
use leasehold_world::{Trace, counted};

use super::topologies::PREMISES;
use super::{Sweep, SweepKind, Table};
use crate::write_report;

/// A sweep and its results.
struct Swept {
    kind: SweepKind,
    sweep: Sweep,
    /// The results by table and cell. After a stopped search the last ones are missing.
    found: Vec<Vec<Found>>,
}

/// Searches for at most `timeout`, and writes the report unless it is incomplete.
pub(crate) fn run(
    kind: SweepKind,
    timeout: Option<Duration>,
    folder: &Path,
) -> Result<ExitStatus, Failure> {
    let swept = search(kind, timeout, &stop_on_signal())?;
    let report = swept.report();
    report.print(false)?;
    if swept.is_truncated() {
        return Ok(ExitStatus::of(swept.mismatches().is_empty(), true));
    }
    if kind == SweepKind::Topologies {
        write_report(&folder.join("topologies.md"), &report.markdown())?;
        for (name, _, _, trace) in swept.counterexamples() {
            write_trace(&folder.join("topologies"), &name, trace)?;
        }
    } else {
        write_report(&folder.join(format!("sweeps/{kind}.md")), &report.markdown())?;
    }
    let as_expected = swept.matching_cells() == swept.cell_count();
    Ok(if as_expected { ExitStatus::Success } else { ExitStatus::Failed })
}

/// Searches the cells one after the other, until `stop` is set or the time is over.
fn search(kind: SweepKind, timeout: Option<Duration>, stop: &AtomicBool) -> Result<Swept, Failure> {
    let mut swept = Swept { kind, sweep: kind.sweep(), found: Vec::new() };
    let bar = progress_bar(swept.cell_count() as u64, false);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let deadline = timeout.map(|timeout| now() + timeout);
    let should_continue = || {
        let timed_out = deadline.is_some_and(|deadline| now() >= deadline);
        !timed_out && !stop.load(Ordering::Relaxed)
    };
    let mut before = 0;
    let mut searched: Vec<(&SweepCell, Found)> = Vec::new();
    for table in &swept.sweep.tables {
        bar.set_message(table.title.clone());
        let mut row = Vec::with_capacity(table.cells.len());
        for cell in &table.cells {
            if !should_continue() {
                break;
            }
            let progress = |states: usize| {
                bar.set_prefix(format!("{} states", before + states));
                bar.tick();
                should_continue()
            };
            let control = Control { threads, progress: &progress, cross_check_up_to: 0 };
            let same = |known: &&(&SweepCell, Found)| {
                (&known.0.searched, known.0.expected) == (&cell.searched, cell.expected)
            };
            if let Some((_, found)) = searched.iter().find(same) {
                row.push(found.clone());
                bar.inc(1);
                continue;
            }
            let found = cell.search(&control).map_err(|error| match error {
                SweepError::Scope(error) => Failure::Scope(error),
                SweepError::Case(error) => {
                    Failure::Case { case: format!("{kind}/{}", table.title), error }
                }
            })?;
            before += found.states;
            searched.push((cell, found.clone()));
            row.push(found);
            bar.inc(1);
        }
        swept.found.push(row);
    }
    bar.finish_and_clear();
    Ok(swept)
}

impl Swept {
    /// The cells that were searched, each with its table.
    fn cells(&self) -> impl Iterator<Item = (&Table, &SweepCell, &Found)> {
        self.sweep.tables.iter().zip(&self.found).flat_map(|(table, found)| {
            table.cells.iter().zip(found).map(move |(cell, found)| (table, cell, found))
        })
    }

    fn cell_count(&self) -> usize {
        self.sweep.tables.iter().map(|table| table.cells.len()).sum()
    }

    fn is_truncated(&self) -> bool {
        self.cells().count() < self.cell_count()
            || self.cells().any(|(_, _, found)| found.truncated)
    }

    fn matching_cells(&self) -> usize {
        self.cells().filter(|(_, cell, found)| found.matches(cell.expected)).count()
    }

    /// Describes each completely searched cell that is not as expected in one sentence.
    fn mismatches(&self) -> Vec<String> {
        let Sweep { x_label, y_label, .. } = &self.sweep;
        let complete = self.cells().filter(|(_, _, found)| !found.truncated);
        let unexpected = complete.filter(|(_, cell, found)| !found.matches(cell.expected));
        let sentence = |(table, cell, found): (&Table, &SweepCell, &Found)| {
            let (x, y) = (&table.x_ticks[cell.x], &table.y_ticks[cell.y]);
            let broken: Vec<&str> = found.broken.iter().map(|property| property.name()).collect();
            let broken = if broken.is_empty() { "none".to_owned() } else { broken.join(", ") };
            let mut text =
                format!("{}, {y_label} {y}, {x_label} {x}: violated: {broken}", table.title);
            let _ = match cell.expected {
                Expected::Holds | Expected::Exclusion(true) => write!(text, "; expected none"),
                Expected::Breaks | Expected::Exclusion(false) => {
                    write!(text, "; expected no two_holders")
                }
                Expected::HoldsFor(ticks) => {
                    let longest = counted(found.longest_release.unwrap_or(0), "tick");
                    write!(text, "; the longest release takes {longest}, expected {ticks}")
                }
            };
            if found.broken.is_empty() && !found.succeeded {
                text += "; NOT COVERED: one client holds the lock after another";
            }
            text
        };
        unexpected.map(sentence).collect()
    }

    fn report(&self) -> Report<()> {
        let Swept { kind, sweep, .. } = self;
        let mismatches = self.mismatches();
        let mut report = Report::new(());
        report.heading(1, sweep.title);
        let has = |matches: fn(&SweepCell) -> bool| {
            sweep.tables.iter().flat_map(|table| &table.cells).any(matches)
        };
        let searched = if has(is_about_exclusion) {
            "Safe cells were searched completely, unsafe ones until the first counterexample. Cells \
             with the same settings share a search."
        } else {
            "Each table cell is a separate scope that was searched completely."
        };
        report.text(format!("Written by `leasehold-reports sweep {kind}`. {searched}"));
        sweep.description.iter().for_each(|sentence| report.text(sentence));
        let legend = if has(shows_states) {
            "Number: every property holds; the number of states. !: not as expected."
        } else if has(is_about_exclusion) {
            "safe: at most one client holds the lock, under the premises below. unsafe: two clients \
             can hold it at the same time. !: not as expected."
        } else {
            "Number: two clients hold the lock at the same time; steps in the shortest \
             counterexample. ·: every property holds. !: not as expected."
        };
        report.text(legend);
        for (table, found) in sweep.tables.iter().zip(&self.found) {
            report.heading(2, &table.title);
            let at = |x: usize, y: usize| {
                let mut cells = table.cells.iter().zip(found);
                let cell = cells.find(|(cell, _)| (cell.x, cell.y) == (x, y));
                cell.map_or(String::new(), |(cell, found)| cell_text(cell, found))
            };
            let corner = format!("{} \\ {}", sweep.y_label, sweep.x_label);
            let header = iter::once(corner).chain(table.x_ticks.iter().cloned());
            let rows = table.y_ticks.iter().enumerate().rev().map(|(y, tick)| {
                let cells = (0..table.x_ticks.len()).map(move |x| at(x, y));
                iter::once(tick.clone()).chain(cells)
            });
            report.table(header, rows);
        }
        if has(is_about_exclusion) {
            report.heading(2, "Premises of the safe cells");
            report.table(["cells", "premises"], PREMISES);
            report.heading(2, "How two clients get the lock, without the restart guard");
            let row = |(name, servers, fault, trace): (String, &str, &str, &Trace)| {
                let steps = trace.steps.len().to_string();
                let picture = format!("[diagram]({kind}/{name}.svg)");
                [servers.to_owned(), fault.to_owned(), steps, picture]
            };
            let header = ["servers", "fault", "steps", "shortest counterexample"];
            report.table(header, self.counterexamples().into_iter().map(row));
        }
        for mismatch in &mismatches {
            report.finding(Level::Error, mismatch, "");
        }
        let states: Vec<usize> =
            self.cells().map(|(_, _, found)| found.states).filter(|it| *it > 0).collect();
        let text = format!(
            "{} of {} cells are as expected; {} states in total, {} to {} for each cell",
            self.matching_cells(),
            self.cell_count(),
            states.iter().sum::<usize>(),
            states.iter().min().unwrap_or(&0),
            states.iter().max().unwrap_or(&0),
        );
        if self.is_truncated() {
            report.finding(Level::Warning, format!("TRUNCATED: stopped early; {text}"), "");
        } else {
            let level = if mismatches.is_empty() { Level::Ok } else { Level::Note };
            report.finding(level, text, "");
        }
        report
    }

    /// The distinct counterexamples of the first table: the name of the file, the labels of the cell,
    /// and the trace.
    fn counterexamples(&self) -> Vec<(String, &str, &str, &Trace)> {
        let mut all: Vec<(String, &str, &str, &Trace)> = Vec::new();
        let first = self.sweep.tables.first();
        for (table, cell, found) in self.cells().filter(|(table, _, _)| Some(*table) == first) {
            let (x, y) = (&table.x_ticks[cell.x], &table.y_ticks[cell.y]);
            if let Some(trace) = &found.counterexample
                && all.iter().all(|(_, _, _, known)| *known != trace)
            {
                all.push((trace_name(&format!("{y} {x}")), y, x, trace));
            }
        }
        all
    }
}

/// Whether the table shows the number of states. In such sweeps every property is expected to hold.
fn shows_states(cell: &SweepCell) -> bool {
    matches!(cell.expected, Expected::HoldsFor(_))
}

/// Whether the table is about `two_holders` only.
fn is_about_exclusion(cell: &SweepCell) -> bool {
    matches!(cell.expected, Expected::Exclusion(_))
}

fn cell_text(cell: &SweepCell, found: &Found) -> String {
    if found.truncated {
        return "?".to_owned();
    }
    let mark = if found.matches(cell.expected) { "" } else { "!" };
    match found.steps() {
        _ if is_about_exclusion(cell) && found.two_holders() => format!("unsafe{mark}"),
        _ if is_about_exclusion(cell) => format!("safe{mark}"),
        Some(steps) => format!("{steps}{mark}"),
        None if !found.broken.is_empty() => format!("broken{mark}"),
        None if shows_states(cell) => format!("{}{mark}", found.states),
        None => format!("·{mark}"),
    }
}

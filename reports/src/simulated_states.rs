//! `simulated_states.md`: the model checker has visited every state that the simulator visits in a small scope.

use std::fmt::Write;
use std::path::Path;

use leasehold_cli::{ExitStatus, Failure, print_line};
use leasehold_model::Control;
use leasehold_model::inclusion::{Inclusion, check_inclusion};
use leasehold_model::scopes::{Small, small};
use leasehold_sim::{Plan, record_plan};
use leasehold_world::Scope;

use crate::write_report;

/// The number of runs in each scope.
const RUNS_PER_SCOPE: u64 = 4_000;

/// Checks every small scope, and writes the report if no simulated run has left the checker's states.
pub(crate) fn run(folder: &Path) -> Result<ExitStatus, Failure> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let control = Control { threads, progress: &|_| true, cross_check_up_to: 0 };
    let mut results = Vec::new();
    for Small { name, settings } in small() {
        let scope = Scope::new(settings)?;
        let simulate = |seed| record_plan(&Plan::in_ticks(seed, scope.clone())).1;
        match check_inclusion(&scope, RUNS_PER_SCOPE, &simulate, &control) {
            Ok(inclusion) => results.push((name, inclusion)),
            Err(error) => {
                print_line(format!("{name}: {error}"));
                return Ok(ExitStatus::Failed);
            }
        }
    }
    write_report(&folder.join("simulated_states.md"), &report(&results))?;
    Ok(ExitStatus::Success)
}

/// Formats the results as a Markdown report.
fn report(results: &[(String, Inclusion)]) -> String {
    let mut report = "\
# States visited by the simulator

Each of these small scopes was searched exhaustively, and then simulated. Every simulated state is
one that the model checker has visited; \"visited\" says how many of them the simulator reaches.

| scope | states of the checker | simulated steps | visited | |
| --- | ---: | ---: | ---: | ---: |
"
    .to_owned();
    for (name, Inclusion { states, steps, visited }) in results {
        let percent = *visited as f64 * 100.0 / *states as f64;
        let _ = writeln!(report, "| {name} | {states} | {steps} | {visited} | {percent:.1} % |");
    }
    report
}

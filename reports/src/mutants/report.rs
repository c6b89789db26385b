//! The text of `mutants.md`: one table for the model checker, one for the simulator.

use leasehold_cli::{Level, Report, coloured};
use leasehold_world::counted;

use super::seeds::MAX_SEEDS;
use super::{MutantResult, MutantResults};

pub(super) fn report(results: &MutantResults) -> Report<()> {
    let mutants = &results.mutants;
    let mut report = Report::new(());
    report.heading(1, "Mutants");
    report.text(
        "Each mutant breaks one rule of the protocol on purpose. The model checker and the \
         simulator must both detect it.",
    );
    report.heading(2, "Model checker");
    report.text(
        "Each mutant has a scope and a property that must detect it. Without the mutant, the \
         whole scope is searched, and the property holds. With the mutant, the table shows the \
         number of steps in the shortest counterexample, and how many states a breadth-first \
         search visited to find it.",
    );
    report.table(
        ["mutant", "scope", "violated property", "steps", "visited", "states without mutant"],
        mutants.iter().map(|result| {
            [
                result.mutant.to_owned(),
                result.place.to_owned(),
                result.property.to_owned(),
                number(result.steps, result.truncated),
                result.visited.to_string(),
                result.sound_states.to_string(),
            ]
        }),
    );
    let detected = mutants.iter().filter(|result| result.steps.is_some()).count();
    report.text(format!("{detected} of {} detected.", counted(mutants.len(), "mutant")));
    report.heading(2, "Simulator");
    report.text(format!(
        "Seeds are simulated from 0 on, at most {MAX_SEEDS}, until one violates a property that \
         holds under this profile without the mutant. The last one is replayed by:"
    ));
    report.code("leasehold replay SEED --mutant MUTANT --profile PROFILE --transport TRANSPORT");
    report.table(
        ["mutant", "profile", "transport", "seeds", "violated property"],
        mutants.iter().map(|result| {
            let search = &result.simulator;
            [
                result.mutant.to_owned(),
                search.profile.to_owned(),
                search.transport.to_owned(),
                number(search.seeds, search.truncated),
                search.property.unwrap_or("-").to_owned(),
            ]
        }),
    );
    let detected = mutants.iter().filter(|result| result.simulator.seeds.is_some()).count();
    report.text(format!("{detected} of {} detected.", counted(mutants.len(), "mutant")));
    for mismatch in &results.mismatches {
        report.finding(Level::Error, mismatch, "");
    }
    report
}

fn number(found: Option<impl ToString>, truncated: bool) -> String {
    match found {
        Some(number) => number.to_string(),
        None if truncated => coloured(Level::Error, "TRUNCATED"),
        None => coloured(Level::Error, "SURVIVED"),
    }
}

/// Adds the times. They are only written to the file, and come last there, because they differ
/// between runs.
pub(super) fn add_times(report: &mut Report<()>, mutants: &[MutantResult]) {
    report.heading(2, "Times");
    report.text("Seconds until each mutant was detected. They depend on the computer.");
    report.table(
        ["mutant", "model checker", "simulator"],
        mutants.iter().map(|result| {
            let seconds = |seconds: f64| format!("{seconds:.1}");
            let times = [seconds(result.seconds), seconds(result.simulator_seconds)];
            let [checker, simulator] = times;
            [result.mutant.to_owned(), checker, simulator]
        }),
    );
}

//! `mutants.md`: breaks one rule of the protocol at a time. The model checker and the simulator must each detect
//! every such mutant.

use std::path::Path;

use leasehold_cli::{ExitStatus, Failure, Level, Limits, progress_bar, write_trace};
use leasehold_model::scopes::mutants::{MutantScope, mutant_scopes};
use leasehold_model::{Outcome, check_case, shortest};
use leasehold_world::Scope;

use crate::write_report;
use seeds::{SeedSearch, search_seeds};

mod report;
mod seeds;

#[derive(Debug)]
struct MutantResults {
    mutants: Vec<MutantResult>,
    mismatches: Vec<String>,
}

/// What model checker and simulator found for one mutant.
#[derive(Clone, Debug)]
struct MutantResult {
    mutant: &'static str,
    /// The scope that is searched, in a few words.
    place: &'static str,
    /// The property that must detect the mutant.
    property: &'static str,
    /// Number of states of the scope without the mutant.
    sound_states: usize,
    /// Whether the property is violated even without the mutant. Then its violation proves nothing.
    sound_breaks: bool,
    /// Number of steps in the shortest counterexample, or `None` if the mutant survived.
    steps: Option<usize>,
    /// Number of states visited until it was found.
    visited: usize,
    seconds: f64,
    truncated: bool,
    simulator: SeedSearch,
    simulator_seconds: f64,
}

impl MutantResult {
    fn mismatches(&self) -> impl Iterator<Item = String> {
        let MutantResult { mutant, property, place, simulator, .. } = self;
        let of_checker = if self.sound_breaks {
            Some(format!(
                "{mutant}: \"{property}\" is also violated without this mutant (scope: {place}), \
                 so it cannot detect it"
            ))
        } else {
            let survived = format!(
                "{mutant} SURVIVED the model checker: \"{property}\" holds (scope: {place}), \
                 expected a violation"
            );
            self.steps.is_none().then_some(survived)
        };
        let SeedSearch { profile, transport, .. } = simulator;
        let survived = format!(
            "{mutant} SURVIVED {} seeds of the simulator (profile {profile}, transport \
             {transport}), expected a violation",
            seeds::MAX_SEEDS
        );
        let of_simulator = simulator.seeds.is_none().then_some(survived);
        let of_checker = of_checker.filter(|_| !self.truncated);
        of_checker.into_iter().chain(of_simulator.filter(|_| !simulator.truncated))
    }
}

/// Tests every mutant, and writes the report and the counterexamples.
pub(crate) fn run(limits: &Limits, folder: &Path) -> Result<ExitStatus, Failure> {
    let trials = mutant_scopes();
    let campaigns = leasehold_sim::mutant_campaigns();
    let bar = progress_bar(trials.len() as u64, false);
    let mut results = Vec::with_capacity(trials.len());
    for (trial, campaign) in trials.iter().zip(&campaigns) {
        assert_eq!(trial.mutant, campaign.mutant);
        bar.set_message(trial.mutant.name());
        let on_progress = |states: usize| {
            bar.set_prefix(format!("{states} states"));
            bar.tick();
        };
        results.push(test_mutant(folder, limits, &on_progress, (trial, campaign))?);
        bar.inc(1);
    }
    bar.finish_and_clear();
    let mismatches: Vec<String> = results.iter().flat_map(MutantResult::mismatches).collect();
    let truncated = results.iter().any(|result| result.truncated || result.simulator.truncated);
    let as_expected = mismatches.is_empty();
    let results = MutantResults { mutants: results, mismatches };
    let mut report = report::report(&results);
    if truncated {
        let text = "TRUNCATED: stopped before the end; no report is written";
        report.finding(Level::Warning, text, "");
    } else if as_expected {
        report.finding(Level::Ok, "as expected", "");
    }
    report.print(false)?;
    if truncated {
        return Ok(ExitStatus::of(as_expected, truncated));
    }
    report::add_times(&mut report, &results.mutants);
    write_report(&folder.join("mutants.md"), &report.markdown())?;
    Ok(if as_expected { ExitStatus::Success } else { ExitStatus::Failed })
}

/// Searches the complete scope without the mutant, then with it until the property is violated.
/// Then simulates seeds until one detects the mutant.
fn test_mutant(
    folder: &Path,
    limits: &Limits,
    on_progress: &(dyn Fn(usize) + Sync),
    (trial, campaign): (&MutantScope, &leasehold_sim::MutantCampaign),
) -> Result<MutantResult, Failure> {
    let failed = |error| Failure::Case { case: trial.mutant.name().to_owned(), error };
    let sound = Scope::new(trial.settings.clone())?;
    let mutated = Scope::new(trial.mutated())?;
    let (report, _) = limits.run(on_progress, |control| check_case(&sound, control));
    let report = report.map_err(failed)?;
    let (found, took) =
        limits.run(on_progress, |control| shortest(&mutated, &[trial.property], control));
    let found = found.map_err(failed)?;
    if let Some(counterexample) = found.broken.first() {
        let folder = folder.join("mutants");
        write_trace(&folder, trial.mutant.name(), &counterexample.trace)?;
    }
    let (simulator, simulated) = limits.run(on_progress, |control| search_seeds(campaign, control));
    Ok(MutantResult {
        mutant: trial.mutant.name(),
        place: trial.place,
        property: trial.property.name(),
        sound_states: report.unique,
        sound_breaks: report.seen_broken.contains(&trial.property),
        steps: found.broken.first().map(|broken| broken.trace.steps.len()),
        visited: found.visited,
        seconds: took.as_secs_f64(),
        truncated: report.truncated || found.outcome == Outcome::Truncated,
        simulator,
        simulator_seconds: simulated.as_secs_f64(),
    })
}

//! Reads and writes the files of plans.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use leasehold_program_tester::{Hazard, PlanFile, Results, Scope};

use super::args::Settings;
use super::selection::Test;
use crate::exit::Failure;
use crate::input::{InputKind, files_below, read_text};
use crate::output;
use crate::output::results::unless_unasked;
use crate::secrets::program::masked_regex;

const DEFAULT_FOLDER: &str = "counterexamples";

/// The file of each finding, and of each replayed plan.
pub(super) type PlanFiles = BTreeMap<(Hazard, Scope), PathBuf>;

#[derive(Clone, Debug)]
pub(super) struct SavedPlan {
    pub(super) path: PathBuf,
    pub(super) file: PlanFile,
}

impl SavedPlan {
    pub(super) fn check_fits(&self, settings: &Settings) -> Result<(), Failure> {
        let PlanFile { nodes, copies, .. } = self.file;
        if let Some(option) = self.file.missing_option(&settings.harness()) {
            let reason = format!(
                "the plan was saved with {option}; replay it with the options of that test"
            );
            return Err(Failure::Input { path: self.path.clone(), reason });
        }
        let has_own_instances =
            self.file.plan().schedule.is_some_and(|schedule| schedule.has_own_instances);
        let reason = match settings.nodes {
            Some(other) if usize::from(other) != nodes => {
                format!("--nodes {other} differs from the plan, which has {nodes}; leave it out")
            }
            _ if settings.copies.is_some_and(|other| usize::from(other) != copies)
                && self.file.is_race() =>
            {
                format!(
                    "the plan has {copies} copies, unlike --copies; give that number, or leave it out"
                )
            }
            _ if has_own_instances && settings.instances == Some(1) => {
                "the plan needs two instances, which --instances 1 rules out; delete the plan, or leave that out"
                    .to_owned()
            }
            _ if copies > settings.jobs() && !self.file.is_race() => {
                let option = settings
                    .port
                    .map_or(format!("--jobs {}", settings.jobs()), |_| "--port".to_owned());
                format!(
                    "the plan runs {copies} copies at once, which {option} forbids; leave that out"
                )
            }
            _ => return Ok(()),
        };
        Err(Failure::Input { path: self.path.clone(), reason })
    }
}

/// The plans in these files and directories. Each has at least one.
pub(super) fn read(paths: &[PathBuf]) -> Result<Vec<SavedPlan>, Failure> {
    let mut files = BTreeSet::new();
    for path in paths {
        let found = if path.is_dir() { files_below(path, "toml")? } else { vec![path.clone()] };
        if found.is_empty() {
            let reason = "the directory has no plans, whose names end in .toml; `leasehold test` \
                          saves them, and the name of a test goes before --replay";
            return Err(Failure::Input { path: path.clone(), reason: reason.to_owned() });
        }
        files.extend(found);
    }
    files.into_iter().map(read_file).collect()
}

fn read_file(path: PathBuf) -> Result<SavedPlan, Failure> {
    let text = read_text(&path)?;
    match text.parse() {
        Ok(file) => Ok(SavedPlan { path, file }),
        Err(reason) => {
            Err(InputKind::Plan.or_neighbour(&path, Failure::Input { path: path.clone(), reason }))
        }
    }
}

/// Saves the plan of each finding, in the folder that the user has `chosen` or else in the usual one.
pub(super) fn save(
    test: &Test,
    chosen: Option<&Path>,
    results: &Results,
) -> Result<PlanFiles, Failure> {
    if test.is_replay() {
        let plans = test.plans.iter().enumerate();
        return Ok(plans
            .map(|(index, it)| ((it.file.hazard, Scope::Plan(index)), it.path.clone()))
            .collect());
    }
    let folder = test.folder_in(chosen.unwrap_or(&test.root.join(DEFAULT_FOLDER)));
    let work = test.settings.work.as_deref().map(masked_regex);
    let source = source_of(test);
    let mut files = PlanFiles::new();
    for (&(hazard, scope), outcome) in &results.outcomes {
        let Some(finding) = &outcome.finding else { continue };
        let lock = results.lock_of(hazard, finding).map_or("", |lock| &lock.pattern);
        let plan = PlanFile::new(hazard, test.nodes(), lock, work.as_deref(), &finding.plan)
            .for_service(test.settings.service_time.filter(|_| results.profile.is_service()))
            .with_patience(
                results.patience_for(finding).map(|it| Duration::from_micros(it as u64)),
            );
        let suffix = if scope == Scope::AllowedLocks { "-allowed" } else { "" };
        let name = format!("{hazard}{suffix}");
        let saved = output::results::save(&folder, &name, &source, &[("toml", &plan.to_string())]);
        let Some(file) = unless_unasked(saved.map(Some), chosen)? else { break };
        files.insert((hazard, scope), file);
    }
    Ok(files)
}

/// What tells the program of a test from others. With `--serve` or `--worker`, the command only sends a request.
fn source_of(test: &Test) -> String {
    let Settings { serve, worker, other, .. } = &test.settings;
    let folder = Path::new(".").join(test.directory()).canonicalize().unwrap_or_default();
    format!("{:?}", (folder, &test.command, serve, worker, other))
}

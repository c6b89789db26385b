//! The run that `replay` and `shrink` work on: a file, or a seed and the lock that it belongs to.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::Verdict;
use leasehold_sim::{ReportKind, record_plan};
use leasehold_world::{Property, Trace};

use super::findings::{Findings, Found};
use crate::exit::{Failure, print_line};
use crate::layout::{printable, shell_word, wrapped};
use crate::lock::{property_word, read_description, simulated, violation_in_seed};
use crate::seeds::{OPTION_NAMES, SeedOptions, command_line};
use crate::trace_file;

/// A run that has been loaded.
pub(crate) struct Run {
    /// The file or the seed, for messages.
    pub(crate) name: PathBuf,
    /// That of a seed ends with the violation that the user has asked for, or else with its last error.
    pub(crate) trace: Trace,
    /// Whether it is the run in the user's trace file.
    pub(crate) is_file: bool,
    /// Whether a search has found it, in place of the run that the user has named.
    pub(crate) is_new: bool,
    /// Whether the trace ends where the user has asked.
    pub(crate) is_cut_on_request: bool,
    /// Whether it is a seed of a description in which no client acquires the lock.
    pub(crate) is_never_acquired: bool,
    pub(crate) lock: Option<Description>,
    /// For a seed of a description: those of the whole run, wherever the trace ends.
    pub(crate) findings: Option<Findings>,
}

impl Run {
    /// The run in a trace file.
    pub(crate) fn of_file(name: PathBuf, trace: Trace, lock: Option<Description>) -> Run {
        Run {
            name,
            trace,
            is_file: true,
            is_new: false,
            is_cut_on_request: false,
            is_never_acquired: false,
            lock,
            findings: None,
        }
    }

    /// A run of `lock` that shows the failure which the user has asked for.
    pub(crate) fn showing(name: PathBuf, trace: Trace, lock: &Description) -> Run {
        Run {
            is_file: false,
            is_cut_on_request: true,
            ..Run::of_file(name, trace, Some(lock.clone()))
        }
    }

    /// Whether it ends with the lost lease or the error whose cause the user has asked for.
    pub(crate) fn ends_with_lost_lease(&self) -> bool {
        self.is_cut_on_request && self.trace.breaks.is_none()
    }

    /// Drops the steps after the main failure.
    pub(crate) fn end_at_main_failure(&mut self) {
        if let Some(main) = self.findings.as_ref().and_then(|all| all.shown().next()) {
            self.trace.truncate(main.step);
            self.trace.breaks = Some(main.property);
        }
    }
}

/// The arguments that name a run.
#[derive(clap::Args, Debug)]
pub(crate) struct Source {
    /// A file that `check` or `sim` has saved, or a seed of `sim`. `replay` also takes a directory
    #[arg(value_name = "SEED|FILE")]
    pub(crate) name: String,
    /// Your lock, which says what is an error. Without this, every failure is one, and a seed is
    /// a run of the built-in lock
    #[arg(long, value_name = "FILE", conflicts_with_all = OPTION_NAMES)]
    pub(crate) description: Option<PathBuf>,
}

impl Source {
    pub(crate) fn seed(&self) -> Option<u64> {
        self.name.parse().ok()
    }

    pub(crate) fn is_seed_of_description(&self) -> bool {
        self.seed().is_some() && self.description.is_some()
    }

    /// Loads the run.
    pub(crate) fn load(
        &self,
        options: &SeedOptions,
        property: Option<Property>,
    ) -> Result<Run, Failure> {
        let name = self.title().unwrap_or_else(|| self.name.clone()).into();
        let trace = match (self.seed(), &self.description) {
            (Some(seed), Some(path)) => {
                return record(name, seed, (path, &read_description(path)?), property);
            }
            (Some(seed), None) => options.record(seed, property)?,
            (None, _) if property.is_some() => {
                return Err(Failure::Argument(format!(
                    "--property needs a seed, and {} is a trace file, which is always replayed to \
                     its end; leave --property out",
                    self.name
                )));
            }
            (None, _) => trace_file::read(self.name.as_ref())?,
        };
        let lock = self.description.as_deref().map(read_description).transpose()?;
        Ok(Run {
            is_file: self.seed().is_none(),
            is_cut_on_request: property.is_some(),
            ..Run::of_file(name, trace, lock)
        })
    }

    /// The commands that repeat a failure of this run on real servers.
    pub(crate) fn on_real_redis(
        &self,
        options: &SeedOptions,
        run: &Run,
        found: &Found,
    ) -> Result<String, Failure> {
        let Some(seed) = self.seed() else {
            return Ok(format!("leasehold validate {}", shell_word(self.name.as_ref())));
        };
        // A search for a cause may have found it in another seed.
        let seed = run.trace.seed.unwrap_or(seed);
        let property = property_word(found.property, found.named);
        if let Some(path) = &self.description {
            return Ok(format!(
                "leasehold validate {seed} --description {} --property {property}",
                shell_word(path)
            ));
        }
        let lock = command_line(&options.options()?);
        Ok(format!(
            "leasehold shrink {seed}{lock} --property {property} --save {seed}.trace\n\
             leasehold validate {seed}.trace"
        ))
    }

    /// For a seed, whose lock it shows.
    pub(crate) fn title(&self) -> Option<String> {
        let lock = self.description.as_ref().map(|path| printable(&path.to_string_lossy()));
        Some(format!("seed {} of {}", self.seed()?, lock.as_deref().unwrap_or("the built-in lock")))
    }

    /// Says so if the run is not one of the user's lock as it is now. The title may have scrolled away.
    pub(crate) fn print_reminder(&self) {
        let text = match (self.seed(), &self.description) {
            (Some(_), None) => {
                "This was Leasehold's built-in lock. For a seed of `sim FILE`, add --description FILE."
            }
            (None, Some(_)) => {
                "This is a run of the lock that it was saved with, so it confirms no fix."
            }
            (Some(_), Some(_)) | (None, None) => return,
        };
        print_line(wrapped(text, 0));
    }
}

/// Runs a seed of `sim FILE`, and judges it as that does.
pub(crate) fn record(
    name: PathBuf,
    seed: u64,
    (path, description): (&Path, &Description),
    wanted: Option<Property>,
) -> Result<Run, Failure> {
    let lock = simulated(path, description)?;
    let (outcome, mut trace) = record_plan(&lock.plan(seed));
    let steps: Vec<_> = outcome.broken.iter().map(|it| (it.step as usize, it.property)).collect();
    let mut verdict = Verdict::default();
    for &(_, property) in &steps {
        let violation =
            violation_in_seed(description, &lock, (seed, property), &AtomicBool::new(false));
        verdict.add(violation.map_err(|error| Failure::Shrink { path: name.clone(), error })?);
    }
    let findings = Findings::of_verdict(&verdict, &steps, wanted);
    let asked = findings.shown().find(|found| Some(found.property) == wanted);
    let errors = findings.shown().filter(|found| found.severity == Severity::Error);
    if let Some(last) = asked.or(errors.min_by_key(|found| std::cmp::Reverse(found.step))) {
        trace.truncate(last.step);
        trace.breaks = Some(last.property);
    }
    let is_cut_on_request = asked.is_some();
    Ok(Run {
        name,
        trace,
        is_file: false,
        is_new: false,
        is_cut_on_request,
        is_never_acquired: outcome.stats.reports.of(ReportKind::Acquired) == 0,
        lock: Some(description.clone()),
        findings: Some(findings),
    })
}

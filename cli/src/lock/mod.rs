//! A user's own lock: its file, and what `check` and `sim` say about it.

mod finding;
mod outcome;
mod settings;
mod story;
mod test_cases;

use std::path::{Component, Path};
use std::sync::atomic::{AtomicBool, Ordering};

use leasehold_model::description::{Description, InvalidFile, Severity};
use leasehold_model::verdict::{Violation, ensure_simulable};
use leasehold_sim::{DescribedLock, ShrinkError, shrink_keeping_durations};
use leasehold_world::{Property, Scope};

pub use finding::Finding;
pub(crate) use finding::{by_cause, property_word, same_cause};
pub use outcome::Outcome;
pub(crate) use settings::SettingsFile;
pub(crate) use story::{lanes, story};

use crate::exit::Failure;
use crate::input::{InputKind, read_text};

/// Where counterexamples are saved without --save.
pub(crate) const DEFAULT_FOLDER: &str = "counterexamples";

/// What to try once a description has passed all that needs no program.
pub(crate) const NEXT_TEST: &str =
    "Next: `leasehold test --description` compares the file with your program.";

/// A file that `check` can search.
#[derive(Debug)]
pub(crate) enum LockFile {
    Description(Box<Description>),
    Settings(Box<SettingsFile>),
}

impl LockFile {
    /// Reads either kind. The content decides, so that pipes work, too.
    pub(crate) fn read(path: &Path) -> Result<LockFile, Failure> {
        LockFile::parse(path, &read_text(path)?)
    }

    fn parse(path: &Path, text: &str) -> Result<LockFile, Failure> {
        let first =
            text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
        let has_extension =
            |wanted: &str| path.extension().is_some_and(|it| it.eq_ignore_ascii_case(wanted));
        let looks_like_json = first.is_some_and(|line| {
            line.starts_with('{') || line.starts_with('/') && !has_extension("toml")
        });
        if looks_like_json || has_extension("json") {
            let settings = SettingsFile::parse(path, text)
                .map_err(|it| InputKind::Settings.or_neighbour(path, it))?;
            return Ok(LockFile::Settings(Box::new(settings)));
        }
        let description = text.parse().map_err(|error| {
            InputKind::Description
                .or_neighbour(path, Failure::Lock { path: path.to_owned(), error })
        })?;
        Ok(LockFile::Description(Box::new(description)))
    }
}

/// Reads a file for a command that needs exact durations.
pub(crate) fn read_description(path: &Path) -> Result<Description, Failure> {
    parse_description(path, &read_text(path)?)
}

/// Like [`read_description`], for a file that was read already.
pub(crate) fn parse_description(path: &Path, text: &str) -> Result<Description, Failure> {
    match LockFile::parse(path, text)? {
        LockFile::Description(description) => Ok(*description),
        LockFile::Settings(_) => Err(invalid(
            path,
            1,
            "only `leasehold check` reads JSON settings; `leasehold init` writes a description for this command",
        )),
    }
}

/// The lock of a description, for the simulator.
pub(crate) fn simulated(path: &Path, description: &Description) -> Result<DescribedLock, Failure> {
    ensure_simulable(description)
        .map_err(|error| Failure::Lock { path: path.to_owned(), error })?;
    Ok(DescribedLock { scope: Scope::new(description.with_faults())?, skew: description.skew })
}

/// Names and rates what a seed violates, for both `sim` and `replay`. Unless that is harmless or does
/// not recur, it gets a trace, which is shrunk until `stop` is set.
pub(crate) fn violation_in_seed(
    Description { policy, .. }: &Description,
    lock: &DescribedLock,
    (seed, property): (u64, Property),
    stop: &AtomicBool,
) -> Result<Violation, ShrinkError> {
    let mut trace = None;
    if policy.severity(property) != Severity::Harmless
        && let Some(whole) = lock.record_breaking(seed, property)
    {
        trace =
            Some(shrink_keeping_durations(&whole, &mut |_| !stop.load(Ordering::Relaxed))?.trace);
    }
    Ok(Violation::new(property, trace, &lock.scope, policy))
}

pub(crate) fn invalid(path: &Path, line: usize, problem: impl Into<String>) -> Failure {
    Failure::Lock { path: path.to_owned(), error: InvalidFile { line, problem: problem.into() } }
}

/// How the names of a file's traces begin. Files in different folders often have the same name.
pub(crate) fn artifact_prefix(path: &Path) -> String {
    let path = path.with_extension("");
    let names = path.components().filter(|part| matches!(part, Component::Normal(_)));
    let names: Vec<_> = names.map(|part| part.as_os_str().to_string_lossy()).collect();
    names[names.len().saturating_sub(4)..].join("-")
}

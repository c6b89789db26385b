//! `leasehold check FILE…`: searches the locks that users describe.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use indicatif::HumanCount;
use leasehold_model::description::{Description, Policy, TickMapping};
use leasehold_model::verdict::{self, Searched};
use leasehold_world::{LockFailure, counted};
use serde::Serialize;

use super::CheckArgs;
use super::table::constants_of;
use crate::ci::TestCase;
use crate::exit::{ExitStatus, Failure};
use crate::lock::{self, LockFile, Outcome, SettingsFile};
use crate::report::Report;
use crate::search::{LimitedSearcher, Limits, scope_text};
use crate::trace_file::trace_name;

const NEXT_SIM: &str = "Next: `leasehold sim` tests whether the lock works again after faults.";

/// The verdict on a file, with the searches behind it.
#[derive(Debug, Default, Serialize)]
pub struct Checked {
    #[serde(flatten)]
    pub outcome: Outcome,
    pub searches: Vec<Searched>,
    ticks: Option<TickMapping>,
}

/// Checks files that were read before any search, so that a mistake in the last shows at once.
pub(super) fn run(
    args: &CheckArgs,
    files: &[(&PathBuf, LockFile)],
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    for (path, file) in files {
        if let LockFile::Description(description) = file {
            verdict::ensure_checkable(description)
                .map_err(|error| Failure::Lock { path: path.into(), error })?;
        }
    }
    let limits = args.limits();
    let mut prefixes = BTreeSet::new();
    let mut results = Vec::new();
    // The verdicts are printed even if their traces cannot be saved.
    let mut saved = Ok(());
    for (path, file) in files {
        let mut checked = match file {
            LockFile::Description(description) => check(description, &limits, args.json)?,
            LockFile::Settings(file) => check_settings(file, &limits, args.json)?,
        };
        checked.outcome.file = path.display().to_string();
        if matches!(file, LockFile::Description(_)) {
            checked.outcome.findings.iter_mut().for_each(|finding| finding.set_description(path));
        }
        let folder = args.save.as_deref();
        saved = saved.and(checked.outcome.save(folder, path, &new_prefix(path, &mut prefixes)));
        tests.extend(checked.outcome.test_cases());
        results.push(checked);
    }
    let mut report = Report::new(serde_json::json!({ "version": 1, "files": results }));
    for Checked { outcome, .. } in &results {
        outcome.add_to(&mut report, args.verbose);
        if args.verbose {
            let names: Vec<&str> = outcome.looked_for().into_iter().map(LockFailure::id).collect();
            report.text(format!("Looked for: {}.", names.join(", ")));
        }
        outcome.add_pass(&mut report, (!args.verbose).then_some("--verbose"));
    }
    if results.len() > 1 {
        let passed = results.iter().filter(|it| it.outcome.passed).count();
        report.heading(1, format!("Files that pass: {passed} of {}", results.len()));
    }
    let outcomes: Vec<&Outcome> = results.iter().map(|checked| &checked.outcome).collect();
    Outcome::add_ending(&outcomes, &mut report);
    report.print(args.json)?;
    saved?;
    Ok(results.iter().map(|it| it.outcome.status()).fold(ExitStatus::Success, ExitStatus::and))
}

/// A name for the traces of a file. It differs from those of the other files.
fn new_prefix(path: &Path, taken: &mut BTreeSet<String>) -> String {
    let mut prefix = trace_name(&lock::artifact_prefix(path));
    while !taken.insert(prefix.to_lowercase()) {
        prefix += &format!("-{}", taken.len() + 1);
    }
    prefix
}

/// Runs all searches of a description.
fn check(description: &Description, limits: &Limits, quiet: bool) -> Result<Checked, Failure> {
    let mut found = verdict::check(description, &LimitedSearcher::new(limits, quiet))?;
    found.add_reservations(description);
    let mut outcome = Outcome::of_description(&found, description);
    let mapping = description.mapping();

    outcome.scope.insert(0, scope_text(&found.searches));
    outcome.scope.extend(verdict::needless(&found.needless));
    outcome.scope.extend(outcome.passed.then(|| verdict::PROGRESS_IS_SIMULATED.to_owned()));
    outcome.scope.extend([verdict::ticks(&mapping), verdict::premises(description)]);
    add_short_scope(&mut outcome, &found.searches);
    if outcome.passed {
        let next =
            if verdict::ensure_simulable(description).is_ok() { NEXT_SIM } else { lock::NEXT_TEST };
        outcome.short_scope.push(next.to_owned());
    }
    Ok(Checked { outcome, searches: found.searches, ticks: Some(mapping) })
}

/// Checks a description that this program has written.
pub fn check_built_in(text: &str, limits: &Limits, quiet: bool) -> Result<Checked, Failure> {
    let description =
        text.parse().map_err(|error| Failure::Lock { path: "built-in".into(), error })?;
    check(&description, limits, quiet)
}

fn check_settings(file: &SettingsFile, limits: &Limits, quiet: bool) -> Result<Checked, Failure> {
    let SettingsFile { settings, mapping, expects_renewal } = file;
    let mut searcher = LimitedSearcher::new(limits, quiet);
    searcher.cross_checks = true;
    let found = verdict::check_settings(settings, *expects_renewal, &searcher)?;
    let mut outcome = Outcome::new(&found, &Policy::default(), None);
    outcome.lock = format!("{}; {}", settings.lifecycle, constants_of(settings));
    outcome.scope.push(scope_text(&found.searches));
    add_short_scope(&mut outcome, &found.searches);
    outcome.scope.extend(mapping.iter().map(verdict::ticks));
    outcome.scope.extend(super::mismatches::idle_roles(settings));
    if outcome.passed {
        outcome.short_scope.extend(super::mismatches::idle_roles(settings));
    }
    Ok(Checked { outcome, searches: found.searches, ticks: mapping.clone() })
}

fn add_short_scope(outcome: &mut Outcome, searches: &[Searched]) {
    let states: usize = searches.iter().map(|search| search.states).sum();
    let states = counted(HumanCount(states as u64), "state");
    if outcome.passed {
        let established =
            format!("Searched {states}: no order of events gives {}.", outcome.absent());
        outcome.short_scope.insert(0, established);
        outcome
            .short_scope
            .extend(verdict::unchecked_faults(searches.iter().map(|it| &it.settings)));
    } else {
        outcome.short_scope.insert(0, format!("Searched {states}; --verbose has the bounds."));
    }
}

//! The verdicts on built-in cases: their report, their files, and their sum over shards.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use leasehold_model::scopes::{Case, ScopeName};
use leasehold_world::Lifecycle;
use serde::Deserialize;
use serde_json::{Value, json};

use super::counterexamples::save_counterexamples;
use super::verdict::{Verdict, present_name};
use super::{mismatches, table};
use crate::ci::{TestCase, TestResult};
use crate::exit::{ExitStatus, Failure, print_line};
use crate::lock;
use crate::output::results::unless_unasked;
use crate::report::{Level, Report};
use crate::shard::Stamp;
use crate::shard::args::MergeArgs;
use crate::shard::parts::{Kind, Parts};
use crate::trace_file::save_trace;

/// The results of `check` without a description.
pub struct Results {
    pub(super) stamp: Stamp,
    /// `None` for `--settings`.
    pub scope: Option<ScopeName>,
    /// Whether no option leaves out or changes searches of the scope.
    pub is_whole_scope: bool,
    pub(super) cases: Vec<Case>,
    pub verdicts: Vec<Verdict>,
    pub(super) mismatches: Vec<String>,
    /// The overview of a bare `check`.
    pub(super) lifecycles: Value,
}

const MUTANT_REMEDY: &str = "the scope that reports/mutants.md names for it";

/// What a merge reads of a shard.
#[derive(Deserialize)]
struct StoredShard {
    scope: String,
    whole_scope: bool,
    verdicts: Vec<Verdict>,
    mismatches: Vec<String>,
    lifecycles: Value,
    /// The counterexamples, by case and property.
    traces: BTreeMap<String, BTreeMap<String, String>>,
}

impl Results {
    pub(super) fn status(&self) -> ExitStatus {
        ExitStatus::of(self.mismatches.is_empty(), self.stamp.truncated)
    }

    /// Whether a search was stopped, or a shard is missing.
    pub fn is_truncated(&self) -> bool {
        self.stamp.truncated
    }

    /// Like `status`, but a mutant that no search has noticed is an error.
    pub fn exit_status(&self) -> Result<ExitStatus, Failure> {
        match self.unnoticed_mutant() {
            Some(mutant) => Err(Failure::unnoticed(mutant, MUTANT_REMEDY)),
            None => Ok(self.status()),
        }
    }

    fn unnoticed_mutant(&self) -> Option<&str> {
        // Some built-in cases of the library have a mutant of their own, and are expected to fail.
        let is_built_in =
            |it: &&Verdict| !it.must_hold && it.settings.lifecycle == Lifecycle::Joined.name();
        let mut asked = self.verdicts.iter().filter(|verdict| !is_built_in(verdict));
        let mutant = asked.find_map(|verdict| verdict.settings.mutant.as_deref());
        mutant.filter(|_| self.status() == ExitStatus::Success && self.stamp.is_whole())
    }

    /// Adds the mismatches that only all searches together can show.
    pub(super) fn finish(mut self) -> Results {
        if self.stamp.is_whole() && self.is_whole_scope && self.scope == Some(ScopeName::Quick) {
            self.mismatches.extend(mismatches::missing_hazards(&self.cases, &self.verdicts));
        }
        self
    }

    /// The tables, without the final verdict.
    pub fn tables(&self) -> Report<Value> {
        let Results { stamp, scope, cases, verdicts, mismatches, lifecycles, .. } = self;
        let mut data = json!(stamp);
        data["verdicts"] = json!(verdicts);
        data["mismatches"] = json!(mismatches);
        data["lifecycles"] = lifecycles.clone();
        if stamp.shard.is_some() {
            data["scope"] = json!(scope.map(|scope| scope.to_string()));
            data["whole_scope"] = json!(self.is_whole_scope);
            data["traces"] = json!({});
            for verdict in verdicts {
                for broken in &verdict.broken {
                    broken.trace.iter().for_each(|trace| {
                        data["traces"][&verdict.case][&broken.property] = json!(trace.to_string());
                    });
                }
            }
        }
        table::report(data, *scope, cases, verdicts)
    }

    /// Ends a report with the mismatches, or else with `success`.
    pub fn conclude(&self, report: &mut Report<Value>, success: &str) {
        self.mismatches.iter().for_each(|mismatch| report.finding(Level::Error, mismatch, ""));
        self.stamp.add_to(report);
        if self.status() == ExitStatus::Success && self.unnoticed_mutant().is_none() {
            report.finding(Level::Ok, success, "");
        }
    }

    /// Saves the traces of forbidden violations; if the user names a folder, those of all.
    pub(super) fn save(&self, folder: Option<&Path>) -> Result<Option<String>, Failure> {
        let wanted = self.verdicts.iter().filter(|verdict| verdict.must_hold || folder.is_some());
        let place = folder.unwrap_or(Path::new(lock::DEFAULT_FOLDER));
        let saved = save_counterexamples(place, wanted, |folder, name, trace| {
            // The name says which search has found the trace.
            save_trace(folder, name, name, trace)
        });
        unless_unasked(saved, folder)
    }

    /// What is not as expected about one search.
    pub(super) fn mismatches_of(&self, verdict: &Verdict) -> impl Iterator<Item = &str> {
        let prefix = format!("{}: ", verdict.case);
        self.mismatches.iter().filter_map(move |text| text.strip_prefix(&prefix))
    }

    /// One test for each search.
    pub(super) fn test_cases(&self) -> impl Iterator<Item = TestCase> {
        self.verdicts.iter().map(|verdict| {
            let own = Vec::from_iter(self.mismatches_of(verdict));
            let (result, message) = match (own.is_empty(), verdict.truncated) {
                (true, false) => (TestResult::Passed, String::new()),
                (true, true) => (TestResult::Error, "stopped before the end".to_owned()),
                (false, _) => (TestResult::Failed, own.join("; ")),
            };
            let (suite, name) = ("leasehold check".to_owned(), verdict.case.clone());
            TestCase { suite, name, result, message, ..TestCase::default() }
        })
    }

    /// Joins the outputs of `check --shard --json`.
    pub fn of_shard_files(files: &[PathBuf]) -> Result<Results, Failure> {
        let parts = Parts::read(files)?;
        if parts.files[0].kind != Kind::Check {
            return Err(Failure::Input {
                path: parts.files[0].path.clone(),
                reason: "these are results of `sim`; name those of `check --shard`".to_owned(),
            });
        }
        Results::of_shards(&parts)
    }

    /// Puts the verdicts of shards back into the order of their scope.
    fn of_shards(parts: &Parts) -> Result<Results, Failure> {
        let mut sum = Results {
            stamp: parts.stamp.clone(),
            scope: None,
            is_whole_scope: true,
            cases: Vec::new(),
            verdicts: Vec::new(),
            mismatches: Vec::new(),
            lifecycles: json!([]),
        };
        let mut rows = Vec::new();
        for part in &parts.files {
            let invalid = |reason: String| Failure::Input {
                path: part.path.clone(),
                reason: reason + "; run this part again",
            };
            let mut shard: StoredShard = part.parse()?;
            sum.scope = Some(shard.scope.parse().map_err(|error| invalid(format!("{error}")))?);
            sum.is_whole_scope &= shard.whole_scope;
            if shard.lifecycles != json!([]) {
                sum.lifecycles = shard.lifecycles;
            }
            // Every shard reports what is wrong with the expected verdicts.
            shard.mismatches.retain(|text| !sum.mismatches.contains(text));
            sum.mismatches.extend(shard.mismatches);
            if shard.verdicts.is_empty() {
                return Err(invalid("the part has no verdicts".to_owned()));
            }
            for (turn, mut verdict) in shard.verdicts.into_iter().enumerate() {
                let case = Case::named(&verdict.case, verdict.settings.clone())
                    .ok_or_else(|| invalid(format!("{:?} is not a valid search", verdict.case)))?;
                for broken in &mut verdict.broken {
                    let text =
                        shard.traces.get(&verdict.case).and_then(|it| it.get(&broken.property));
                    broken.trace = text
                        .map(|it| it.parse())
                        .transpose()
                        .map_err(|error| Failure::Trace { path: part.path.clone(), error })?;
                    broken.property = present_name(&broken.property);
                }
                for name in &mut verdict.unmeasured {
                    *name = present_name(name);
                }
                rows.push((turn, (case, verdict)));
            }
        }
        rows.sort_by_key(|(turn, _)| *turn);
        (sum.cases, sum.verdicts) = rows.into_iter().map(|(_, row)| row).unzip();
        Ok(sum.finish())
    }
}

/// Runs `leasehold merge` for shards of `check`.
pub(crate) fn merge(
    args: &MergeArgs,
    parts: &Parts,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let results = Results::of_shards(parts)?;
    tests.extend(results.test_cases());
    let mut report = results.tables();
    results.conclude(&mut report, "as expected");
    report.print(args.output.json)?;
    let note = results.save(args.output.save.as_deref())?;
    note.filter(|_| !args.output.json).into_iter().for_each(print_line);
    results.exit_status()
}

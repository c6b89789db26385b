//! `--description`: checks the file, and words how the program compares with it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use leasehold_compare::{Comparison, DescriptionFile, Field, Relation, Standing, compare};
use leasehold_history::words::list;
use leasehold_model::verdict::{Status, Verdict, ensure_checkable};
use leasehold_program_tester::{Headline, Results};
use serde::Serialize;

use super::selection::Test;
use super::summary::Entry;
use super::text::NAMES;
use crate::ci::{TestCase, TestResult};
use crate::exit::Failure;
use crate::input::read_text;
use crate::layout::shell_word;
use crate::lock::parse_description;
use crate::report::Level;

/// The descriptions of all tests, each with the verdict of `check`.
pub(super) struct Descriptions(BTreeMap<PathBuf, (DescriptionFile, Verdict)>);

impl Descriptions {
    /// Reads the file of each test that has one. Without `--nodes`, the test gets as many servers as its file names.
    pub(super) fn read(tests: &mut [Test]) -> Result<BTreeMap<PathBuf, DescriptionFile>, Failure> {
        let mut files = BTreeMap::new();
        for Test { settings, .. } in tests {
            let Some(path) = &settings.description else { continue };
            if !files.contains_key(path) {
                files.insert(path.clone(), read(path)?);
            }
            settings.nodes.get_or_insert(files[path].description.scope.config.nodes().into());
        }
        Ok(files)
    }

    /// Comes before the first run, because a search beside the runs would stall them.
    pub(super) fn check(
        files: BTreeMap<PathBuf, DescriptionFile>,
        stop: &Arc<AtomicBool>,
        quiet: bool,
    ) -> Result<Descriptions, Failure> {
        let checked = files.into_iter().map(|(path, file)| {
            let verdict = crate::search::verdict_until(&file.description, stop, quiet)?;
            Ok((path, (file, verdict)))
        });
        checked.collect::<Result<_, _>>().map(Descriptions)
    }

    /// `None` for a test without a description.
    pub(super) fn compare(&self, test: &Test, results: &Results) -> Option<Described> {
        let path = test.settings.description.as_ref()?;
        let (file, verdict) = self.0.get(path)?;
        let locks = results.profile.locks.iter().filter(|lock| lock.is_chosen);
        Some(Described {
            file: path.display().to_string(),
            comparison: compare(file, verdict, results),
            path: path.clone(),
            is_replay: test.is_replay(),
            has_several_locks: locks.count() > 1,
            has_assumed_values: file.description.has_assumed_values(),
            allows_assumed_values: file.description.allows_assumed_values(),
        })
    }
}

fn read(path: &Path) -> Result<DescriptionFile, Failure> {
    let text = read_text(path)?;
    let description = parse_description(path, &text)?;
    ensure_checkable(&description).map_err(|error| Failure::Lock { path: path.into(), error })?;
    Ok(DescriptionFile::new(description, &text))
}

/// A description beside the results of its program.
#[derive(Serialize)]
pub(super) struct Described {
    pub(super) file: String,
    #[serde(flatten)]
    comparison: Comparison,
    #[serde(skip)]
    path: PathBuf,
    #[serde(skip)]
    is_replay: bool,
    #[serde(skip)]
    has_several_locks: bool,
    #[serde(skip)]
    has_assumed_values: bool,
    #[serde(skip)]
    allows_assumed_values: bool,
}

/// A level, a text, and what to do, which may be empty.
pub(super) type Message = (Level, String, String);

impl Described {
    /// Whoever gives a description expects it to be compared, so one that rules nothing out does not pass.
    pub(super) fn verdict(&self) -> Headline {
        match self.comparison.check {
            Status::Fails => Headline::Failed,
            Status::NotChecked | Status::PartlyChecked => Headline::PartlyChecked,
            Status::Incomplete => Headline::Inconclusive,
            Status::Passes if self.is_contradicted() => Headline::Failed,
            Status::Passes if self.has_gap() => Headline::PartlyChecked,
            Status::Passes => Headline::Passed,
        }
    }

    fn is_contradicted(&self) -> bool {
        self.comparison.contradictions().next().is_some()
    }

    pub(super) fn is_contradicted_by(&self, entry: &Entry<'_>) -> bool {
        let mut contradictions = self.comparison.contradictions();
        contradictions.any(|it| (it.hazard, it.scope) == (entry.hazard, entry.scope))
    }

    /// Whether a field is open that another test might observe. Nobody expects that of a replay.
    pub(super) fn has_gap(&self) -> bool {
        let is_open = self.comparison.fields_with(Standing::NotObserved).next().is_some();
        !self.is_replay && !self.allows_assumed_values && (is_open || self.has_assumed_values)
    }

    /// Its part of the first line.
    pub(super) fn headline(&self) -> Option<String> {
        let file = &self.file;
        match self.comparison.check {
            Status::Fails => Some(format!("{file} fails `check`")),
            Status::NotChecked | Status::PartlyChecked => {
                Some(format!("`check` proves nothing about {file}"))
            }
            Status::Incomplete => Some(format!("the check of {file} was stopped")),
            Status::Passes if self.is_contradicted() => {
                Some(format!("the program contradicts {file}"))
            }
            Status::Passes => self.has_gap().then(|| format!("{file} was only partly observed")),
        }
    }

    /// The fields that were not observed, or only in part, and have no warning. A short pass names them in one note.
    pub(super) fn unobserved(&self) -> Option<String> {
        let with = |standing| self.comparison.fields_with(standing);
        let fields = with(Standing::Observed)
            .filter(|it| !it.reason.is_empty())
            .chain(with(Standing::NotObservable))
            .chain(with(Standing::NotObserved).filter(|_| self.is_replay));
        let names = list(fields.map(|it| it.name.clone()), NAMES);
        (!names.is_empty())
            .then(|| format!("{}: not fully observed: {names}; see --verbose", self.file))
    }

    /// All that there is to say, the worst first.
    pub(super) fn messages(&self) -> Vec<Message> {
        let with = |standing| self.comparison.fields_with(standing);
        let mut messages = Vec::from_iter(self.failed_check());
        messages.extend(with(Standing::Contradicted).map(|field| self.contradiction(field)));
        let (quantities, untrue): (Vec<&Field>, _) =
            with(Standing::Differs).partition(|it| it.is_quantity());
        messages.extend(untrue.iter().map(|Field { line, name, reason, .. }| {
            let advice = "Correct the field, and run `check` again.".to_owned();
            (Level::Warning, format!("line {line}: {name} is {reason}."), advice)
        }));
        let other: Vec<String> =
            quantities.iter().map(|it| format!("{} is {}", it.name, it.reason)).collect();
        if !other.is_empty() {
            let text = format!("the test ran with other values: {}", other.join("; "));
            messages.push((Level::Warning, text, String::new()));
        }
        let gap = if self.is_replay { Level::Note } else { Level::Warning };
        for (standing, level) in
            [(Standing::NotObserved, gap), (Standing::NotObservable, Level::Note)]
        {
            let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
            with(standing).for_each(|it| by_reason.entry(&it.reason).or_default().push(&it.name));
            messages.extend(by_reason.into_iter().map(|(reason, names)| {
                (level, format!("not observed: {} ({reason})", names.join(", ")), String::new())
            }));
        }
        messages.extend(self.has_assumed_values.then(|| {
            (gap, "the fields in `assumed` are not confirmed yet".to_owned(), String::new())
        }));
        messages.extend(self.errors_beyond_the_check());
        let observed: Vec<&str> = with(Standing::Observed).map(|it| it.name.as_str()).collect();
        if !observed.is_empty() {
            messages.push((Level::Ok, format!("observed: {}", observed.join(", ")), String::new()));
        }
        let limited = with(Standing::Observed).filter(|it| !it.reason.is_empty());
        messages.extend(
            limited.map(|it| (Level::Note, format!("{}: {}", it.name, it.reason), String::new())),
        );
        messages
    }

    fn failed_check(&self) -> Option<Message> {
        let command = format!("`leasehold check {}`", shell_word(&self.path));
        let (level, advice) = match self.comparison.check {
            Status::Passes => return None,
            Status::Incomplete => (
                Level::Warning,
                format!("Unless you stopped it, see whether {command} has enough memory."),
            ),
            Status::Fails | Status::NotChecked | Status::PartlyChecked => {
                (Level::Error, format!("Make {command} pass first."))
            }
        };
        let text = format!("{}, so it rules nothing out.", self.headline()?);
        Some((level, text, advice))
    }

    fn contradiction(&self, field: &Field) -> Message {
        let Field { name, value, line, reason, .. } = field;
        let claim = match value {
            Some(value) => format!("line {line}: {name} = {value}"),
            None => format!("the default of {name}"),
        };
        let mut others: Vec<&str> = Vec::new();
        for finding in self.comparison.contradictions().filter(|it| it.suspects[0] == name) {
            let new = finding.suspects[1..].iter().filter(|other| !others.contains(other));
            others.extend(new.collect::<Vec<_>>());
        }
        let mut text = format!("{claim} is probably untrue: {reason}.");
        text.extend(
            (!others.is_empty()).then(|| format!(" It may also be {}.", others.join(" or "))),
        );
        let mut advice = if name == "library" {
            "Fix the program. No other field explains this, so it does not use its lock as the model \
             of this library does."
                .to_owned()
        } else {
            "Fix the program, or correct the field and run `check` again.".to_owned()
        };
        advice.extend(
            self.has_several_locks
                .then_some(" If the file describes only one of the locks, name that with --key."),
        );
        (Level::Error, text, advice)
    }

    /// Otherwise, an error beside a description that passes would look like an overlooked contradiction.
    fn errors_beyond_the_check(&self) -> Option<Message> {
        let beyond = self.comparison.findings.iter().filter(|finding| {
            finding.relation == Relation::NotCovered
                && finding.hazard.severity() == leasehold_history::Severity::Error
        });
        let mut names: Vec<&str> = beyond.map(|finding| finding.hazard.name()).collect();
        names.dedup();
        let text = format!("found, but beyond what `check` covers: {}", names.join(", "));
        (!names.is_empty()).then(|| (Level::Note, text, String::new()))
    }

    /// One for the check and one for each field, whatever the results are.
    pub(super) fn test_cases(&self, test: Option<&str>) -> Vec<TestCase> {
        let case = |name: &str, line, result, message| TestCase {
            suite: self.file.clone(),
            file: None,
            line: Some(line),
            // Several tests may share a file.
            name: test.map_or(name.to_owned(), |test| format!("{name} in {test}")),
            result,
            message,
            ..TestCase::default()
        };
        let check = match self.failed_check() {
            None => case("check", 1, TestResult::Passed, String::new()),
            Some((level, text, advice)) => {
                let result =
                    if level == Level::Error { TestResult::Failed } else { TestResult::Error };
                case("check", 1, result, format!("{text} {advice}"))
            }
        };
        let fields = self.comparison.fields.iter().map(|field| {
            let (result, message) = match field.standing {
                Standing::Contradicted => {
                    let (_, text, advice) = self.contradiction(field);
                    (TestResult::Failed, format!("{text} {advice}"))
                }
                Standing::Differs => (TestResult::Warning, field.reason.clone()),
                Standing::Observed => (TestResult::Passed, field.reason.clone()),
                Standing::NotObserved | Standing::NotObservable => {
                    (TestResult::Skipped, format!("not observed: {}", field.reason))
                }
            };
            case(&field.name, field.line, result, message)
        });
        [check].into_iter().chain(fields).collect()
    }
}

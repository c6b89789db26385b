//! Results for continuous integration: JUnit files, and annotations for GitHub Actions.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};

use quick_junit::{NonSuccessKind, Report, TestCaseStatus, TestSuite};

use crate::exit::{ExitStatus, Failure, print_unchanged};
use crate::layout::printable_quote;
use crate::output::{Kind, check_files, has_earlier, write};

/// How a test ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TestResult {
    #[default]
    Passed,
    /// It passed with a message that people should see.
    Warning,
    /// It was not checked.
    Skipped,
    Failed,
    /// It could not be decided.
    Error,
}

/// One property of a file, or one search.
#[derive(Clone, Debug, Default)]
pub(crate) struct TestCase {
    /// The file, or else the command.
    pub(crate) suite: String,
    /// The source file, if the suite is none.
    pub(crate) file: Option<String>,
    /// The line in either file.
    pub(crate) line: Option<usize>,
    pub(crate) name: String,
    /// What it is about, for an annotation that has no file to show that.
    pub(crate) subject: Option<String>,
    pub(crate) result: TestResult,
    pub(crate) message: String,
    pub(crate) details: Vec<String>,
}

impl TestCase {
    /// The verdict of a command on one trace or seed.
    pub(crate) fn of_run(command: &str, run: &str, status: ExitStatus, verdict: &str) -> TestCase {
        TestCase {
            name: run.to_owned(),
            message: verdict.to_owned(),
            ..whole_command(command, &Ok(status))
        }
    }
}

/// Runs a command that may add test cases, and publishes them. They never look better than its exit
/// code.
pub(crate) fn publishing(
    command: &str,
    junit: Option<&Path>,
    json: bool,
    run: impl FnOnce(&mut Vec<TestCase>) -> Result<ExitStatus, Failure>,
) -> Result<ExitStatus, Failure> {
    check_files(&[("--junit", junit, Kind::Junit)])?;
    if let Some(path) = junit {
        invalidate_report(command, path, "the command was killed, or is still running")?;
    }
    let mut cases = Vec::new();
    let status = run(&mut cases);
    let whole = whole_command(command, &status);
    let is_explained =
        cases.iter().any(|case| matches!(case.result, TestResult::Failed | TestResult::Error));
    if cases.is_empty() || whole.result != TestResult::Passed && !is_explained {
        cases.push(whole);
    }
    if std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true") {
        for line in cases.iter().filter_map(annotation) {
            // The runner reads both streams.
            if json { drop(writeln!(std::io::stderr(), "{line}")) } else { print_unchanged(&line) }
        }
    }
    if let Some(path) = junit {
        write_report(command, path, &cases)?;
    }
    status
}

/// Invalidates the report that an invalid command line would have written. `junit_of_project`
/// finds the report of `test` from the value of --project.
pub(crate) fn publish_usage_error(
    arguments: &[OsString],
    junit_of_project: fn(Option<PathBuf>) -> Option<PathBuf>,
) {
    let words: Vec<_> = arguments.iter().map(|word| word.to_string_lossy()).collect();
    let own = words.split(|word| word == "--").next().unwrap_or_default();
    let Some(command) = own.get(1) else { return };
    let value = |option: &str| {
        own.windows(2).find_map(|pair| {
            let joined = pair[1].strip_prefix(option).and_then(|rest| rest.strip_prefix('='));
            joined.or((pair[0] == option).then_some(&pair[1])).map(PathBuf::from)
        })
    };
    let junit = value("--junit").or_else(|| {
        let runs_project = command == "test" && words.len() <= own.len() + 1;
        runs_project.then(|| junit_of_project(value("--project")))?
    });
    if let Some(path) = junit {
        // The error in the command line is the one to show.
        let _ = invalidate_report(command, &path, "the command line is invalid");
    }
}

/// Replaces an earlier report with an error. Otherwise, CI would show its pass for a run that writes none.
fn invalidate_report(command: &str, path: &Path, reason: &str) -> Result<(), Failure> {
    if !has_earlier(path, Kind::Junit) {
        return Ok(());
    }
    let case = whole_command(command, &Err(Failure::Argument(reason.to_owned())));
    write_report(command, path, &[case])
}

fn write_report(command: &str, path: &Path, cases: &[TestCase]) -> Result<(), Failure> {
    let xml = junit_report(command, cases).to_string().map_err(|error| Failure::Write {
        path: path.to_owned(),
        error: std::io::Error::other(error),
    })?;
    write(path, &xml)
}

fn whole_command(command: &str, status: &Result<ExitStatus, Failure>) -> TestCase {
    let (result, message) = match status {
        Ok(ExitStatus::Success) => (TestResult::Passed, String::new()),
        Ok(ExitStatus::Incomplete) => (TestResult::Error, "not everything was checked".to_owned()),
        Ok(_) => (TestResult::Failed, "not as expected; see the output of the command".to_owned()),
        Err(failure) => (TestResult::Error, failure.to_string()),
    };
    let (suite, line) = match status {
        Err(Failure::Lock { path, error }) => (path.display().to_string(), Some(error.line)),
        _ => (command.to_owned(), None),
    };
    TestCase { suite, line, name: command.to_owned(), result, message, ..TestCase::default() }
}

fn annotation(case: &TestCase) -> Option<String> {
    let level = match case.result {
        TestResult::Passed | TestResult::Skipped => return None,
        TestResult::Warning => "warning",
        TestResult::Failed | TestResult::Error => "error",
    };
    let text = |text: &str| printable_quote(text).replace('%', "%25").replace('\n', "%0A");
    let value = |value: &str| text(value).replace(':', "%3A").replace(',', "%2C");
    let place = case.line.map_or(String::new(), |line| {
        format!(
            "file={},line={line},",
            value(&in_repository(case.file.as_ref().unwrap_or(&case.suite)))
        )
    });
    let subject = case.subject.as_ref().map_or(String::new(), |subject| text(subject) + ": ");
    Some(format!("::{level} {place}title={}::{subject}{}", value(&case.name), text(&case.message)))
}

/// GitHub wants paths from the root of the repository, wherever a step runs.
fn in_repository(file: &str) -> String {
    let root =
        std::env::var_os("GITHUB_WORKSPACE").and_then(|root| std::fs::canonicalize(root).ok());
    let below = |root| {
        Some(std::fs::canonicalize(file).ok()?.strip_prefix(root).ok()?.display().to_string())
    };
    root.and_then(below).unwrap_or_else(|| file.to_owned())
}

fn junit_report(command: &str, cases: &[TestCase]) -> Report {
    let mut report = Report::new(printable_quote(command));
    for cases in cases.chunk_by(|a, b| a.suite == b.suite) {
        let mut suite = TestSuite::new(printable_quote(&cases[0].suite));
        suite.add_test_cases(cases.iter().map(junit_case));
        report.add_test_suite(suite);
    }
    report
}

fn junit_case(case: &TestCase) -> quick_junit::TestCase {
    let message = printable_quote(&case.message);
    let mut text = message.clone();
    for line in &case.details {
        text = text + "\n" + &printable_quote(line);
    }
    let mut status = match case.result {
        TestResult::Passed | TestResult::Warning => TestCaseStatus::success(),
        TestResult::Skipped => TestCaseStatus::skipped(),
        TestResult::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
        TestResult::Error => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    status.set_message(&message).set_description(&text);
    let mut junit = quick_junit::TestCase::new(printable_quote(&case.name), status);
    junit.set_classname(printable_quote(&case.suite));
    // In JUnit, a pass has no message, so its text goes into the test's output.
    if matches!(case.result, TestResult::Passed | TestResult::Warning) && !message.is_empty() {
        junit.set_system_out(text);
    }
    junit
}

//! Test runners hold output back, and so can hide the work and the complaints of a program.

use std::sync::LazyLock;

use regex::Regex;
use strum::IntoStaticStr;

use crate::log::Events;
use crate::profile::HiddenOutput;
use crate::{Log, Profile};

/// A program that runs test suites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
pub enum TestRunner {
    #[strum(serialize = "pytest")]
    Pytest,
    #[strum(serialize = "unittest")]
    Unittest,
    Jest,
    Vitest,
    #[strum(serialize = "go test")]
    Go,
    Maven,
}

/// The words of a command, also those within the script of a shell.
pub struct CommandWords<'a>(Vec<&'a str>);

impl<'a> CommandWords<'a> {
    pub fn new(line: &'a str) -> Self {
        let words =
            line.split(|letter: char| letter.is_whitespace() || "'\";&|()".contains(letter));
        CommandWords(words.filter(|word| !word.is_empty()).collect())
    }

    /// The words after one of these programs.
    pub fn after(&self, programs: &[&str]) -> Option<&[&'a str]> {
        let is_meant =
            |word: &&str| word.rsplit('/').next().is_some_and(|name| programs.contains(&name));
        Some(&self.0[self.0.iter().position(is_meant)? + 1..])
    }

    /// Whether it has `go test`.
    pub fn runs_go_test(&self) -> bool {
        self.after(&["go"]).is_some_and(|rest| rest.contains(&"test"))
    }

    /// The words after pytest.
    pub fn of_pytest(&self) -> Option<&[&'a str]> {
        self.after(&["pytest", "py.test", "pytest-3"])
    }

    /// What the user must change, where the environment cannot make the output arrive.
    pub fn missing_flag(&self) -> Option<(TestRunner, &'static str)> {
        if let Some(words) = self.of_pytest() {
            let advice = if value(words, &["-n", "--numprocesses"]).is_some_and(is_positive) {
                "add -n 0"
            } else if value(words, &["--capture"]).is_some_and(|how| matches!(how, "fd" | "sys")) {
                "replace --capture with -s"
            } else if words.iter().any(|word| word.ends_with("log_cli=false")) {
                "add --log-cli-level=INFO"
            } else {
                return None;
            };
            return Some((TestRunner::Pytest, advice));
        }
        let has =
            |start: &str| self.0.iter().any(|word| word.trim_start_matches('-').starts_with(start));
        let is_go_binary = self.0.first().is_some_and(|program| program.ends_with(".test"));
        if is_go_binary && !has("test.v") {
            Some((TestRunner::Go, "add -test.v"))
        } else if self
            .after(&["unittest"])
            .is_some_and(|words| words.contains(&"-b") || words.contains(&"--buffer"))
        {
            Some((TestRunner::Unittest, TestRunner::Unittest.flags()))
        } else if has("Dmaven.test.redirectTestOutputToFile=true") {
            Some((TestRunner::Maven, TestRunner::Maven.flags()))
        } else {
            None
        }
    }
}

/// The last value of an option, as in `-n 4`, `-n4` and `--numprocesses=4`.
fn value<'a>(words: &[&'a str], names: &[&str]) -> Option<&'a str> {
    (0..words.len()).rev().find_map(|index| {
        match names.iter().find_map(|name| words[index].strip_prefix(name))? {
            "" => words.get(index + 1).copied(),
            joined => Some(joined.trim_start_matches('=')),
        }
    })
}

fn is_positive(number: &str) -> bool {
    number.parse::<u32>().is_ok_and(|number| number > 0)
}

/// A line that each runner prints at the end of a suite that passes.
static SUMMARIES: LazyLock<Vec<(TestRunner, Regex)>> = LazyLock::new(|| {
    let patterns = [
        (TestRunner::Pytest, r"^(=+ )?\d+ passed.* in [\d.]+s"),
        (TestRunner::Jest, r"^Test Suites: "),
        (TestRunner::Vitest, r"^ *Test Files +\d"),
        (TestRunner::Go, r"^(PASS$|ok  \t)"),
        (TestRunner::Maven, r"^\[\w+\] Tests run: "),
    ];
    patterns.iter().filter_map(|(runner, text)| Some((*runner, Regex::new(text).ok()?))).collect()
});

impl TestRunner {
    /// The runner's name, as its users write it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// How its output arrives if the environment does not reach it.
    fn flags(self) -> &'static str {
        match self {
            TestRunner::Pytest => {
                "run pytest itself, with -s --log-cli-level=INFO, and -n 0 if it has xdist"
            }
            TestRunner::Jest => {
                "start Jest with npx or npm, and leave NODE_OPTIONS and console alone"
            }
            TestRunner::Unittest => "leave out --buffer",
            TestRunner::Vitest => "add --disableConsoleIntercept --no-file-parallelism",
            TestRunner::Go => "give go test -v -count=1 and one package, or its binary -test.v",
            TestRunner::Maven => "turn off redirectTestOutputToFile",
        }
    }
}

/// The last line of a suite that passes, for the runners that need no help with their output: unittest, cargo test,
/// node:test, Mocha, RSpec and PHPUnit.
static PLAIN_SUMMARY: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"^(Ran \d+ tests? in [\d.]+s|test result: ok|[#ℹ] pass \d+$| +\d+ passing \(|\d+ examples?, 0 failures|OK \(\d+ tests?,)").ok()
});

fn capturing_runner(words: &CommandWords<'_>, logs: &[Log]) -> Option<TestRunner> {
    let lines = || logs.iter().take(1).flat_map(Events::lines).map(|(_, line)| line);
    let by_summary =
        SUMMARIES.iter().find(|(_, summary)| lines().any(|line| summary.is_match(line)));
    // With enough -q, these print no summary.
    let by_command = words.of_pytest().map(|_| TestRunner::Pytest);
    let by_command = by_command.or(words.after(&["mvn", "mvnw"]).map(|_| TestRunner::Maven));
    by_summary.map(|(runner, _)| *runner).or(by_command)
}

/// Whether a test runner runs the program.
pub(super) fn is_suite(command: &str, logs: &[Log]) -> bool {
    let mut lines = logs.iter().take(1).flat_map(Events::lines);
    PLAIN_SUMMARY.iter().any(|summary| lines.any(|(_, line)| summary.is_match(line)))
        || capturing_runner(&CommandWords::new(command), logs).is_some()
}

/// Why output may be missing. `None` if no test runner is used, or its output is known to arrive as it is printed.
pub(crate) fn hidden_output(
    command: &str,
    profile: &Profile,
    logs: &[Log],
) -> Option<HiddenOutput> {
    let words = CommandWords::new(command);
    let held_back = |runner: TestRunner, hint: &str| HiddenOutput {
        reason: format!("{} may hold output back", runner.name()),
        hint: hint.to_owned(),
    };
    if let Some((runner, advice)) = words.missing_flag() {
        return Some(held_back(runner, advice));
    }
    let lines = || logs.iter().take(1).flat_map(Events::lines).map(|(_, line)| line);
    let runner = capturing_runner(&words, logs)?;
    if !profile.work.has_live_lines() {
        let hint =
            format!("print a line for each step under the lock; if you do, {}", runner.flags());
        return Some(held_back(runner, &hint));
    }
    // These two let prints through while they keep what is logged.
    let shows_logging = match runner {
        TestRunner::Pytest => {
            // With `log_cli`, it names each test. A wrapper such as tox may drop the variable that sets it.
            let names_tests = lines().any(|line| line.contains(".py::"));
            lines().any(|line| line.contains("- live log "))
                || (names_tests && words.of_pytest().is_some())
        }
        TestRunner::Go => lines().any(|line| line.contains("=== RUN")),
        TestRunner::Unittest | TestRunner::Jest | TestRunner::Vitest | TestRunner::Maven => true,
    };
    (!shows_logging).then(|| held_back(runner, runner.flags()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Event;

    #[test]
    fn a_flag_is_named_only_where_the_environment_cannot_replace_it() {
        for (command, expected) in [
            ("pytest", None),
            ("nice -n 5 python -m pytest -n auto --capture=no", None),
            ("pytest -n 4 -n0", None),
            ("sh -c 'cd a&&env/bin/pytest -n4'", Some("add -n 0")),
            ("pytest --capture sys", Some("replace --capture with -s")),
            ("./jobs.test", Some("add -test.v")),
            ("./jobs.test --test.v=true", None),
            ("go test ./...", None),
        ] {
            let missing = CommandWords::new(command).missing_flag();
            assert_eq!(missing.map(|(_, advice)| advice), expected, "{command}");
        }
    }

    #[test]
    fn the_output_of_a_runner_counts_as_hidden_until_it_is_seen_to_arrive() {
        for (command, output, has_steps, is_hidden) in [
            ("./job", "done", false, false),
            ("make test", "Test Suites: 2 passed, 2 total", false, true),
            ("make test", "Test Suites: 2 passed, 2 total", true, false),
            ("mvn -q test", "", false, true),
            ("tox", "a.py::test\n=== 1 passed in 4.7s ===", true, true),
            ("tox", "--- live log call ---\n1 passed in 4.7s", true, false),
            ("pytest", "a.py::test\n=== 1 passed in 4.7s ===", true, false),
            ("env -i pytest -s", "=== 1 passed in 4.7s ===", true, true),
            ("./run.sh", "PASS", true, true),
            ("./run.sh", "=== RUN   TestJob\nPASS", true, false),
        ] {
            let mut profile = Profile::default();
            profile.work.pace = 100_000;
            profile.work.lines.extend(has_steps.then(|| "step #".to_owned()));
            let events = output.lines().map(|line| (0, Event::Line(line.to_owned())));
            let hidden = hidden_output(command, &profile, &[Log::of(events)]);
            assert_eq!(hidden.is_some(), is_hidden, "{command}: {output}");
        }
    }
}

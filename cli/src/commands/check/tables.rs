//! Searches built-in cases, or the one of `--settings`, and compares the verdicts with the expected ones.

use indicatif::HumanCount;
use leasehold_model::scopes::{Case, ScopeName};
use leasehold_model::verdict::ticks;
use leasehold_world::counted;

use super::expected;
use super::overview::{ISSUE_158, NEXT, Overview};
use super::results::Results;
use super::search::search_all;
use super::verdict::Verdict;
use super::{CheckArgs, groups, mismatches};
use crate::ci::TestCase;
use crate::exit::{ExitStatus, Failure, print_line};
use crate::lock::SettingsFile;
use crate::report::{Level, Report};
use crate::search::Limits;
use crate::shard::Stamp;

/// The most mismatches that a bare `check` prints.
const MOST_MISMATCHES: usize = 5;

/// Searches a whole scope, as `check --scope` does. For `quick`, it prints the overview meanwhile.
pub fn search_scope(scope: ScopeName, limits: Limits) -> Result<Results, Failure> {
    let args = CheckArgs { scope, ..CheckArgs::default() };
    search(&args, limits, &args.cases()?, None)
}

fn search(
    args: &CheckArgs,
    mut limits: Limits,
    cases: &[Case],
    file: Option<&SettingsFile>,
) -> Result<Results, Failure> {
    let expectations = expected::read(args.expected.as_deref())?;
    if args.scope != ScopeName::Quick {
        limits.cross_check_up_to = 600_000;
    }
    let scope = file.is_none().then_some(args.scope);
    let has_overview = args.is_bare() && args.shard.is_none_or(|shard| shard.index == 1);
    let overview =
        if has_overview { Overview::search(&limits, args.json)? } else { Overview::default() };

    let verdicts = search_all(args, &limits, cases)?;
    let expects_renewal = file.is_some_and(|file| file.expects_renewal);
    let mut mismatches =
        mismatches::mismatches(args, cases, &verdicts, &expectations, expects_renewal);
    mismatches.extend(overview.mismatches());
    let truncated = overview.is_truncated() || verdicts.iter().any(|verdict| verdict.truncated);
    let results = Results {
        stamp: Stamp::new(args.shard, args.campaign(), truncated),
        scope,
        is_whole_scope: args.is_whole_scope(),
        cases: cases.to_vec(),
        verdicts,
        mismatches,
        lifecycles: serde_json::json!(overview),
    };
    Ok(results.finish())
}

/// Runs the command.
pub(super) fn run(
    args: &CheckArgs,
    cases: &[Case],
    file: Option<&SettingsFile>,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let say = |text: &str| {
        if !args.json {
            print_line(text);
        }
    };
    let results = search(args, args.limits(), cases, file)?;
    tests.extend(results.test_cases());

    let Results { verdicts, mismatches, .. } = &results;
    let mut report = results.tables();
    if let Some(file) = file {
        file.mapping.iter().for_each(|mapping| report.text(ticks(mapping)));
        mismatches::idle_roles(&file.settings)
            .for_each(|text| report.finding(Level::Warning, text, ""));
    }
    if args.changes_constants() && args.verbose {
        verdicts
            .iter()
            .filter_map(mismatches::not_covered)
            .for_each(|text| report.finding(Level::Note, text, ""));
    }
    let no_violation = format!("no violation in {}", states(verdicts));
    results.conclude(
        &mut report,
        if args.changes_constants() { &no_violation } else { "as expected" },
    );
    if args.verbose || args.json || args.asks_for_single_searches() {
        report.print(args.json)?;
    } else if args.is_bare() && args.shard.is_none() {
        summary(verdicts, mismatches, results.is_truncated()).print(false)?;
    } else {
        groups::report(&results).print(false)?;
    }

    if args.mutant.is_none() && args.shard.is_none() || args.save.is_some() {
        results.save(args.save.as_deref())?.iter().for_each(|text| say(text));
    }
    if args.is_bare() && args.shard.is_none() {
        say(&ISSUE_158.hint());
        say(NEXT);
    }
    results.exit_status()
}

fn states(verdicts: &[Verdict]) -> String {
    counted(HumanCount(verdicts.iter().map(|verdict| verdict.states as u64).sum()), "state")
}

/// A few lines instead of the tables.
fn summary(verdicts: &[Verdict], mismatches: &[String], truncated: bool) -> Report<()> {
    let mut report = Report::new(());
    mismatches.iter().take(MOST_MISMATCHES).for_each(|text| report.finding(Level::Error, text, ""));
    let (level, result) = match (mismatches.len(), truncated) {
        (0, false) => (Level::Ok, "as expected".to_owned()),
        (0, true) => (Level::Warning, "TRUNCATED".to_owned()),
        (errors, false) => (Level::Error, format!("not as expected (errors: {errors})")),
        (errors, true) => {
            (Level::Error, format!("TRUNCATED and not as expected (errors: {errors})"))
        }
    };
    let text = format!(
        "{} more searches with {} are {result}; --verbose shows them",
        verdicts.len(),
        states(verdicts)
    );
    report.finding(level, text, "");
    report
}

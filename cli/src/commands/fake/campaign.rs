//! `leasehold fake -- COMMAND`: one run for each seed, and the verdict on all of them.

use std::collections::BTreeSet;

use leasehold_processes::job::signals::Signals;
use leasehold_test_servers::TestServerError;
use leasehold_test_servers::proxy::{FaultCount, Rule};
use leasehold_world::counted;
use serde::Serialize;

use super::command::{self, Run};
use super::nodes::add_counts;
use super::report;
use super::verdict::{self, Message, has_error};
use super::{DEFAULT_NODES, DEFAULT_TIMEOUT, FakeArgs};
use crate::ci::{TestCase, TestResult};
use crate::exit::{ExitStatus, Failure};
use crate::layout::shell_command;
use crate::layout::{bar, shell_argument};
use crate::report::{Level, Report};

/// So many failing seeds are listed.
const LISTED: usize = 20;
/// A release that has waited for a renewal follows it within this time.
const RACE_MS: f64 = 3.0;

/// What is printed as JSON.
#[derive(Default, Serialize)]
struct Campaign {
    version: u32,
    passed: bool,
    truncated: bool,
    /// How many leases were held in all runs.
    leases: usize,
    /// How many of them were renewed.
    renewed_leases: usize,
    /// In how many of those the release came before a renewal, or at most [`RACE_MS`] after it.
    close_releases: usize,
    faults: Vec<FaultCount>,
    /// Those that concern no single run.
    messages: Vec<Message>,
    failed_seeds: Vec<u64>,
    /// The command that repeats the first of them.
    repeat: Option<String>,
    runs: Vec<Run>,
}

pub(super) async fn run(
    args: &FakeArgs,
    rules: &[Rule],
    cases: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let mut signals =
        Signals::listen().map_err(|error| TestServerError::System { what: "signals", error })?;
    let first = args.seeds.as_ref().map_or(args.seed, |seeds| seeds.0.start);
    let template = "{bar:10} {pos}/{len} seeds  {time}{msg}";
    let progress = bar(args.runs(), template, args.quiet || args.runs() == 1);
    progress.tick();
    let mut campaign = Campaign { version: 1, ..Campaign::default() };
    for index in 0..args.runs() {
        let run = command::run(args, rules, first + index, &mut signals).await?;
        cases.push(test_case(&run, args));
        // A command that hangs would probably do so for every seed.
        campaign.truncated = run.interrupted || run.timed_out && index + 1 < args.runs();
        campaign.add(run, args);
        progress.set_message(format!(", {} failed", campaign.failed_seeds.len()));
        progress.inc(1);
        if campaign.truncated {
            break;
        }
    }
    progress.finish_and_clear();
    if !campaign.truncated {
        campaign.messages = verdict::of_faults(&campaign.faults, args);
    }
    if !campaign.messages.is_empty() {
        cases.push(verdict::test_case("faults", &campaign.messages));
    }
    let of_runs = campaign.runs.iter().map(|run| verdict::status(&run.messages));
    let status = of_runs
        .fold(verdict::status(&campaign.messages), ExitStatus::and)
        .and(ExitStatus::of(true, campaign.truncated));
    campaign.passed = status == ExitStatus::Success;
    campaign.report(args, status).print(args.json)?;
    report::draw(&campaign.example().observed.locks, args)?;
    Ok(status)
}

impl Campaign {
    fn add(&mut self, mut run: Run, args: &FakeArgs) {
        for lease in report::held(&run.observed.locks) {
            let gap_ms = lease.renewal_to_release_ms;
            self.leases += 1;
            self.renewed_leases += usize::from(lease.renewals > 0 || gap_ms.is_some());
            self.close_releases += usize::from(gap_ms.is_some_and(|gap_ms| gap_ms <= RACE_MS));
        }
        add_counts(&mut self.faults, &run.observed.faults);
        let has_failed = has_error(&run.messages);
        let may_be_example = self.runs.is_empty() || has_failed && self.failed_seeds.is_empty();
        if !may_be_example && !args.json {
            run.observed.locks.leases = Vec::new();
        }
        if has_failed {
            self.failed_seeds.push(run.seed);
            self.repeat = self.repeat.take().or_else(|| repeat(args, run.seed));
        }
        self.runs.push(run);
    }

    /// The first run that failed, or else the first.
    fn example(&self) -> &Run {
        self.runs.iter().find(|run| has_error(&run.messages)).unwrap_or(&self.runs[0])
    }

    fn report(&self, args: &FakeArgs, status: ExitStatus) -> Report<&Campaign> {
        let mut report = Report::new(self);
        report.text(self.headline(args, status));
        if status == ExitStatus::Success {
            report.text(self.races());
        }
        if self.truncated {
            let complete = self.runs.len() - 1;
            report.text(format!("TRUNCATED: {complete} of {} ended", counted(args.runs(), "run")));
        }
        self.messages.iter().for_each(|message| message.add_to(&mut report, ""));
        // Each kind of message once, from the first run that has it.
        let mut shown = BTreeSet::new();
        for level in [Level::Error, Level::Warning, Level::Note] {
            for run in &self.runs {
                let seed = args.seeds.as_ref().map(|_| format!("seed {}: ", run.seed));
                for message in run.messages.iter().filter(|message| message.level == level) {
                    if shown.insert((level, &message.kind)) {
                        message.add_to(&mut report, seed.as_deref().unwrap_or_default());
                    }
                }
            }
        }
        self.add_example(&mut report);
        verdict::add_hint(self.runs.iter().flat_map(|run| &run.messages), &mut report);
        report
    }

    /// Says how to repeat the first seed that failed.
    fn add_example(&self, report: &mut Report<&Campaign>) {
        let Some(repeat) = &self.repeat else { return };
        let Run { seed, output, .. } = self.example();
        if !output.is_empty() {
            report.text(format!("The output of seed {seed} ends with:"));
            report.code(output.join("\n"));
        }
        let seeds: Vec<_> = self.failed_seeds.iter().take(LISTED).map(u64::to_string).collect();
        let more = if self.failed_seeds.len() > LISTED { ", …" } else { "" };
        report.text(format!("Failing seeds: {}{more}. To repeat the first:", seeds.join(", ")));
        report.code(repeat);
        report.text("The program's own timing is not controlled, so that may take a few tries.");
    }

    fn has_no_lock(&self) -> bool {
        self.runs.iter().all(|run| run.has_no_lock)
    }

    /// What a pass says about the race between a renewal and a release.
    fn races(&self) -> String {
        let none = "No race between a renewal and a release was exercised";
        let renewed = counted(self.renewed_leases, "renewed lease");
        let result = match (self.renewed_leases, self.close_releases) {
            (0, _) => format!("{none}: no lease was renewed."),
            (_, 0) => {
                format!("{none}: in {renewed}, no release came within {RACE_MS} ms of a renewal.")
            }
            (_, close) => format!(
                "A renewal and a release came close enough to race in {close} of {renewed}."
            ),
        };
        format!(
            "{result}\n`leasehold test -- COMMAND` forces that race, and other hazards, on real servers."
        )
    }

    fn headline(&self, args: &FakeArgs, status: ExitStatus) -> String {
        if status == ExitStatus::Incomplete && self.has_no_lock() {
            return "Nothing checked: the command ran, but no lock was seen".to_owned();
        }
        let mut verdict = match status {
            ExitStatus::Success => "Passed",
            ExitStatus::Incomplete if self.truncated => "Stopped",
            ExitStatus::Incomplete => "Partly checked",
            ExitStatus::Failed | ExitStatus::Unsuitable => "FAILED",
        }
        .to_owned();
        if args.seeds.is_some() {
            let seeds = counted(self.runs.len(), "seed");
            verdict += &match self.failed_seeds.len() {
                0 => format!(" after {seeds}"),
                failed => format!(" in {failed} of {seeds}"),
            };
        }
        let faults = if self.faults.is_empty() {
            "only observed; --seeds 0..20 adds faults".to_owned()
        } else {
            counted(self.faults.iter().map(|count| count.injected).sum::<u64>(), "injected fault")
        };
        format!("{verdict}: {}, {faults}", counted(self.leases, "lease"))
    }
}

fn test_case(run: &Run, args: &FakeArgs) -> TestCase {
    let name = args.seeds.as_ref().map_or("command".to_owned(), |_| format!("seed {}", run.seed));
    let mut case = verdict::test_case(&name, &run.messages);
    if case.result == TestResult::Failed {
        case.details.extend(repeat(args, run.seed).map(|line| format!("repeat: {line}")));
        case.details.extend(run.output.iter().cloned());
    } else if run.interrupted {
        case.result = TestResult::Error;
        case.message = "stopped before the end".to_owned();
    }
    case
}

/// The command line for one seed of a campaign.
fn repeat(args: &FakeArgs, seed: u64) -> Option<String> {
    args.seeds.as_ref()?;
    let mut words = vec![format!("leasehold fake --seeds {seed}..{}", seed + 1)];
    let mut option = |name, value: &str| words.push(format!("--{name} {}", shell_argument(value)));
    if args.nodes != DEFAULT_NODES {
        option("nodes", &args.nodes.to_string());
    }
    if args.port != 0 {
        option("port", &args.port.to_string());
    }
    let timeout = humantime::format_duration(args.timeout?).to_string();
    if timeout != DEFAULT_TIMEOUT {
        option("timeout", &timeout);
    }
    args.faults.iter().for_each(|fault| option("fault", fault));
    args.keys.iter().for_each(|pattern| option("key", pattern));
    args.allow.iter().for_each(|allowed| option("allow", allowed.name()));
    words.push(format!("-- {}", shell_command(&args.command)));
    Some(words.join(" "))
}

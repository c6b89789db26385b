//! `leasehold-reports`: writes the reports in this folder. `README.md` has the command for each.
//!
//! The program is [`main`]. The public modules are for its tests.

mod diagnose;
pub mod drift;
pub mod libraries;
mod library_verdicts;
mod mutants;
mod simulated_states;
pub mod sweeps;
mod verdicts;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use leasehold_cli::{
    ExitStatus, Failure, Limits, SoakArgs, WorkerArgs, check_folder, exit_code, parse_duration,
    print_notice, run_soak, run_worker, validate_checkout, write,
};

/// Writes the reports of Leasehold's repository. Run it in the root of a checkout
#[derive(Parser, Debug)]
#[command(name = "leasehold-reports", version)]
struct Cli {
    /// The folder for the reports
    #[arg(long, global = true, value_name = "DIR", default_value = "reports")]
    folder: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    #[command(flatten)]
    Report(ReportCommand),
    /// Make logs with known answers from the runs of a test, for `.ci/diagnose`
    Logs {
        /// A directory of `leasehold test --keep-logs`; the logs go there too
        #[arg(value_name = "DIR")]
        test: PathBuf,
    },
    /// Run a worker process of `soak` or `validation`
    #[command(hide = true)]
    Worker(WorkerArgs),
    /// Run this library's part of `libraries`
    #[command(hide = true)]
    LibraryWorker { arguments: Vec<String> },
}

/// The commands that write to `--folder`.
#[derive(Subcommand, Debug)]
enum ReportCommand {
    /// Search a scope of the model checker, and write its verdicts and counterexamples
    Verdicts {
        /// The built-in searches to run
        #[arg(long, default_value = "quick")]
        scope: verdicts::Scope,
        #[command(flatten)]
        limits: LimitArgs,
    },
    /// Write the same from the outputs of `leasehold check --shard --json`
    Merge {
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Check every library that a description can name: library_verdicts.md
    LibraryVerdicts(LimitArgs),
    /// Plant bugs in the lock, and check that the model checker and the simulator find each: mutants.md
    Mutants(LimitArgs),
    /// Vary a few constants, and show where locks begin to fail: sweeps/*.md or topologies.md
    Sweep {
        kind: sweeps::SweepKind,
        /// Stop after this time, such as 30s or 10m, without a report
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        timeout: Option<Duration>,
    },
    /// Find out how much the rates of clocks may differ: drift.md
    Drift,
    /// Count how many of the checker's states the simulator reaches: simulated_states.md
    SimulatedStates,
    /// Repeat all traces of the checkout on real servers: validation.md
    Validation,
    /// Run the library on real servers under random faults: soak.md
    Soak(SoakArgs),
    /// Run this library and other lock libraries under the same faults: libraries.md
    Libraries(libraries::report::LibrariesArgs),
}

#[derive(Args, Debug)]
struct LimitArgs {
    /// Stop after this time, such as 30s or 10m
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Stop each search after this time
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    case_timeout: Option<Duration>,
    /// Stop a search at this use of memory [default: half the memory of the machine or container]
    #[arg(long, value_name = "GIB")]
    memory: Option<u64>,
}

impl LimitArgs {
    fn limits(&self) -> Limits {
        Limits::new(self.timeout, self.case_timeout, self.memory)
    }
}

/// Runs the command that the arguments of this process name. The exit codes are those of `leasehold`.
pub fn main() -> ExitCode {
    let Cli { folder, command } = Cli::parse();
    exit_code(match command {
        Command::Report(command) => run(command, &folder),
        Command::Logs { test } => diagnose::write_logs(&test),
        Command::Worker(args) => run_worker(&args),
        Command::LibraryWorker { arguments } => libraries::run_leasehold(&arguments)
            .map(|()| ExitStatus::Success)
            .map_err(Failure::from),
    })
}

fn run(command: ReportCommand, folder: &Path) -> Result<ExitStatus, Failure> {
    check_folder(folder)?;
    match command {
        ReportCommand::Verdicts { scope, limits } => verdicts::run(scope, limits.limits(), folder),
        ReportCommand::Merge { files } => verdicts::merge(&files, folder),
        ReportCommand::LibraryVerdicts(args) => library_verdicts::run(&args.limits(), folder),
        ReportCommand::Mutants(args) => mutants::run(&args.limits(), folder),
        ReportCommand::Sweep { kind, timeout } => sweeps::report::run(kind, timeout, folder),
        ReportCommand::Drift => {
            write_report(&folder.join("drift.md"), &drift::report()?)?;
            Ok(ExitStatus::Success)
        }
        ReportCommand::SimulatedStates => simulated_states::run(folder),
        ReportCommand::Validation => {
            let validation = validate_checkout(Path::new("reports"))?;
            let name =
                if validation.truncated { "validation.truncated.md" } else { "validation.md" };
            write_report(&folder.join(name), &validation.report().markdown())?;
            Ok(validation.status())
        }
        ReportCommand::Soak(args) => {
            let (status, markdown) = run_soak(&args)?;
            write_report(&folder.join("soak.md"), &markdown)?;
            Ok(status)
        }
        ReportCommand::Libraries(args) => libraries::report::run(&args, folder),
    }
}

/// Writes a report, and says so on standard error.
fn write_report(path: &Path, markdown: &str) -> Result<(), Failure> {
    write(path, markdown)?;
    print_notice(&format!("Written: {}", path.display()));
    Ok(())
}

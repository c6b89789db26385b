//! `leasehold`: model checker, simulator and tools for real Redis servers.
//!
//! The program is [`main`]. The other exports are for `leasehold-reports`, and are not a stable API.
#![cfg_attr(
    not(servers),
    allow(dead_code, reason = "some functions are only used by the commands for servers")
)]

mod ci;
mod commands;
mod duration;
mod exit;
mod help;
mod input;
mod layout;
mod lock;
mod output;
mod page;
mod playback;
mod progress;
mod report;
mod root_causes;
mod search;
mod secrets;
mod seeds;
#[cfg(servers)]
mod servers;
mod shard;
mod trace_file;

#[cfg(not(servers))]
use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
// Cargo.toml names these only for their features.
use {getrandom as _, parking_lot as _, serde_core as _, smallvec as _};

pub use commands::check::{
    Checked, Results as ScopeResults, Verdict, check_built_in, save_counterexamples, search_scope,
};
#[cfg(servers)]
pub use commands::soak::{SoakArgs, run_soak};
#[cfg(servers)]
pub use commands::test::read_kept_runs;
#[cfg(servers)]
pub use commands::validate::{Validation, validate_checkout};
#[cfg(servers)]
pub use commands::worker::{WorkerArgs, run as run_worker};
pub use duration::{parse_duration, positive_duration};
pub use exit::{ExitStatus, Failure, code as exit_code, print_line, print_notice};
pub use lock::{Finding, Outcome};
pub use output::{check_folder, write};
pub use progress::{now, progress_bar, stop_on_signal};
pub use report::{Level, Report, coloured};
pub use search::Limits;
#[cfg(servers)]
pub use servers::worker::this_program;
pub use trace_file::{trace_name, write_trace};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A testbed for Redis locks: finds their bugs, explains them, and checks the fix
#[derive(Parser, Debug)]
#[command(name = "leasehold", version = help::VERSION)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Find out why a lock failed or is stuck, from the commands in Redis
    Diagnose(Box<commands::diagnose::DiagnoseArgs>),
    /// Say what a failure, a symptom or an error in your log means
    Explain(commands::explain::ExplainArgs),
    /// Write a description of your lock, to edit and then check
    Init(commands::init::InitArgs),
    /// Try every order of events for your lock, and show how it can fail
    Check(commands::check::CheckArgs),
    /// Check that recorded clients of the library have followed its rules
    Conform(commands::conform::ConformArgs),
    /// Step through a small model of a lock in a browser
    Explore(commands::explore::ExploreArgs),
    /// Simulate your lock many times, under random faults
    Sim(commands::sim::SimArgs),
    /// Join the results of check or sim from many machines
    Merge(shard::args::MergeArgs),
    /// Show a failure of check or sim step by step, or confirm its fix
    Replay(commands::replay::ReplayArgs),
    /// Reduce a failing run to the steps that cause the failure
    Shrink(commands::shrink::ShrinkArgs),
    /// Recommend a TTL, a renewal interval and a timeout, so that locks are rarely lost
    Advise(Box<commands::advise::AdviseArgs>),
    /// Print the script that completes commands and options in a shell
    Completions(commands::completions::CompletionsArgs),
    /// Write the man pages to a folder
    Man(commands::man::ManArgs),
    #[cfg(servers)]
    #[command(flatten)]
    Servers(commands::for_servers::Command),
    /// The commands for servers: doctor, fake, proxy, run, soak, test and validate
    #[cfg(not(servers))]
    #[command(external_subcommand)]
    Servers(Vec<OsString>),
}

/// The command line with its help.
fn command() -> clap::Command {
    help::added_to(Cli::command())
}

/// Reads the command line, or answers it and returns the exit code.
fn parse() -> Result<Cli, ExitCode> {
    let arguments: Vec<_> = std::env::args_os().collect();
    secrets::remember(&arguments);
    let failed = |failure| exit::code(Err(failure));
    let arguments = commands::explain::mark_words(arguments);
    let answered = |answer| help::usage(command(), &answer, &arguments);
    let mut command = command();
    let matches = command.try_get_matches_from_mut(&arguments).map_err(answered)?;
    secrets::refuse_misplaced(&command, &matches)
        .map_err(exit::Failure::Argument)
        .map_err(failed)?;
    Cli::from_arg_matches(&matches).map_err(answered)
}

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    let cli = match parse() {
        Ok(cli) => cli,
        Err(code) if code == ExitCode::SUCCESS => return code,
        Err(code) => {
            #[cfg(servers)]
            let junit_of_project = commands::test::junit_of_project;
            #[cfg(not(servers))]
            let junit_of_project = |_| None;
            ci::publish_usage_error(&std::env::args_os().collect::<Vec<_>>(), junit_of_project);
            return code;
        }
    };
    match cli.command {
        Command::Diagnose(args) => exit::code(commands::diagnose::run(&args)),
        Command::Explain(args) => exit::code(commands::explain::run(&args)),
        Command::Init(args) => exit::code(commands::init::run(&args)),
        Command::Check(args) => exit::code(commands::check::run(&args)),
        Command::Conform(args) => exit::code(commands::conform::run(&args)),
        Command::Explore(args) => exit::code(commands::explore::run(&args)),
        Command::Merge(args) => exit::code(commands::merge::run(&args)),
        Command::Sim(args) => exit::code(commands::sim::run(&args)),
        Command::Replay(args) => exit::code(commands::replay::run(&args)),
        Command::Shrink(args) => exit::code(commands::shrink::run(&args)),
        Command::Advise(args) => exit::code(commands::advise::run(&args)),
        Command::Completions(args) => exit::code(Ok(commands::completions::run(&args, command()))),
        Command::Man(args) => exit::code(commands::man::run(&args, command())),
        #[cfg(servers)]
        Command::Servers(command) => commands::for_servers::run(command),
        #[cfg(not(servers))]
        Command::Servers(arguments) => exit::code(Err(exit::Failure::Argument(format!(
            "there is no command {:?} in this build; if it is one for servers (doctor, fake, proxy, run, \
             soak, status, test, validate), build on Unix and without --no-default-features",
            arguments.first().cloned().unwrap_or_default()
        )))),
    }
}

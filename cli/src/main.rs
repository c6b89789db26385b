//! `leasehold`: model checker, simulator and tools for real Redis servers.
#![cfg_attr(
    not(servers),
    allow(dead_code, reason = "some functions are only used by the commands for servers")
)]

mod advise;
mod check;
mod ci;
mod compat;
mod conform;
mod diagnose;
mod duration;
mod exit;
mod expected;
mod explain;
mod explore;
mod failures;
mod help;
mod init;
mod input;
mod layout;
mod lock;
mod merge;
mod progress;
#[cfg(test)]
mod released_flags;
mod replay;
mod report;
#[cfg(servers)]
mod servers;
mod shard;
mod shrink;
mod sim;
mod sweep;
mod table;
mod verdict;

#[cfg(not(servers))]
use std::ffi::OsString;
use std::process::ExitCode;

use clap::{FromArgMatches, Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A testbed for Redis locks: explains their failures, model-checks and simulates them
#[derive(Parser, Debug)]
#[command(name = "leasehold", version = help::VERSION)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Explain the lock failures of any program from the output of `redis-cli monitor`
    Diagnose(Box<diagnose::DiagnoseArgs>),
    /// Say what a failure is, how it happens, and how to fix it
    Explain(failures::ExplainArgs),
    /// Write a description of your lock, for check, sim and advise
    Init(init::InitArgs),
    /// Search every interleaving with the model checker and print which properties hold
    Check(check::CheckArgs),
    /// Replay recorded client sessions through the state machine
    Conform(conform::ConformArgs),
    /// Explore the states of a small scope in a browser
    Explore(explore::ExploreArgs),
    /// Simulate clients and servers under random faults, one run per seed
    Sim(sim::SimArgs),
    /// Join the results of a campaign that ran on many machines, with --shard
    Merge(merge::MergeArgs),
    /// Replay a trace file or a seed and explain each step
    Replay(replay::ReplayArgs),
    /// Reduce a failing trace or seed to the steps that cause the failure
    Shrink(shrink::ShrinkArgs),
    /// Estimate how often leases are lost, and recommend TTL, renewal interval and node timeout
    Advise(Box<advise::AdviseArgs>),
    /// Print the script that completes commands and options in a shell
    Completions(help::CompletionsArgs),
    /// Write the man pages to a folder
    Man(help::ManArgs),
    #[command(flatten)]
    Compat(compat::Command),
    #[cfg(servers)]
    #[command(flatten)]
    Servers(servers::Command),
    /// The commands for servers: doctor, fake, proxy, run, soak, test and validate
    #[cfg(not(servers))]
    #[command(external_subcommand)]
    Servers(Vec<OsString>),
}

fn main() -> ExitCode {
    let arguments = match compat::translate(std::env::args_os().collect()) {
        Ok(arguments) => arguments,
        Err(failure) => return exit::code(Err(failure)),
    };
    let matches = help::command().try_get_matches_from(&arguments);
    let cli = match matches.and_then(|it| Cli::from_arg_matches(&it)) {
        Ok(cli) => cli,
        Err(answer) => return exit::usage::<Cli>(&answer, &arguments),
    };
    match cli.command {
        Command::Diagnose(args) => exit::code(diagnose::run(&args)),
        Command::Explain(args) => exit::code(failures::run(&args)),
        Command::Init(args) => exit::code(init::run(&args)),
        Command::Check(args) => exit::code(check::run(&args)),
        Command::Conform(args) => exit::code(conform::run(&args)),
        Command::Explore(args) => exit::code(explore::run(&args)),
        Command::Sim(args) => exit::code(sim::run(&args)),
        Command::Merge(args) => exit::code(merge::run(&args)),
        Command::Replay(args) => exit::code(replay::run(&args)),
        Command::Shrink(args) => exit::code(shrink::run(&args)),
        Command::Advise(args) => exit::code(advise::run(&args)),
        Command::Completions(args) => exit::code(Ok(help::completions(&args))),
        Command::Man(args) => exit::code(help::man(&args)),
        Command::Compat(command) => exit::code(compat::run(&command)),
        #[cfg(servers)]
        Command::Servers(command) => servers::run(command),
        #[cfg(not(servers))]
        Command::Servers(arguments) => exit::code(Err(exit::Failure::Argument(format!(
            "there is no command {:?} in this build; if it is one for servers (doctor, fake, proxy, run, \
             soak, status, test, validate), build on Unix and without --no-default-features",
            arguments.first().cloned().unwrap_or_default()
        )))),
    }
}

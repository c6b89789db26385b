//! `leasehold`: model checker, simulator and tools for real Redis servers.
#![cfg_attr(
    not(feature = "servers"),
    allow(dead_code, reason = "some functions are only used by the commands for servers")
)]

mod advise;
mod check;
mod ci;
mod conform;
mod diagnose;
mod duration;
mod exit;
mod expected;
mod explain;
mod explore;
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
#[cfg(feature = "servers")]
mod servers;
mod shard;
mod shrink;
mod sim;
mod sweep;
mod table;
mod verdict;

#[cfg(not(feature = "servers"))]
use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Tools for Leasehold, a lock on Redis: model checker, simulator, tests on real servers
#[derive(Parser, Debug)]
#[command(version, after_help = exit::EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Explain the lock failures of any program from the output of `redis-cli monitor`
    Diagnose(Box<diagnose::DiagnoseArgs>),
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
    #[cfg(feature = "servers")]
    #[command(flatten)]
    Servers(servers::Command),
    /// The commands for servers: doctor, fake, proxy, run, soak and validate
    #[cfg(not(feature = "servers"))]
    #[command(external_subcommand)]
    Servers(Vec<OsString>),
}

fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(answer) => return exit::usage::<Cli>(&answer),
    };
    match cli.command {
        Command::Diagnose(args) => exit::code(diagnose::run(&args)),
        Command::Init(args) => exit::code(init::run(&args)),
        Command::Check(args) => exit::code(check::run(&args)),
        Command::Conform(args) => exit::code(conform::run(&args)),
        Command::Explore(args) => exit::code(explore::run(&args)),
        Command::Sim(args) => exit::code(sim::run(&args)),
        Command::Merge(args) => exit::code(merge::run(&args)),
        Command::Replay(args) => exit::code(replay::run(&args)),
        Command::Shrink(args) => exit::code(shrink::run(&args)),
        Command::Advise(args) => exit::code(advise::run(&args)),
        #[cfg(feature = "servers")]
        Command::Servers(command) => servers::run(command),
        #[cfg(not(feature = "servers"))]
        Command::Servers(arguments) => exit::code(Err(exit::Failure::Argument(format!(
            "there is no command {:?} in this build; if it is one for servers (doctor, fake, proxy, run, \
             soak, validate), add `--features servers`: cargo run --release --features servers -- …",
            arguments.first().cloned().unwrap_or_default()
        )))),
    }
}

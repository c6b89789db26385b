//! The list of the commands for Redis servers, which only builds with the feature `servers` have.

use std::process::ExitCode;

use clap::Subcommand;

use super::{doctor, fake, proxy, run, soak, status, test, validate, worker};
use crate::exit;

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Find the races and lock bugs of your own program, in any language
    Test(Box<test::TestArgs>),
    /// Repeat a failure on real Redis, or test the library on your servers
    Validate(validate::ValidateArgs),
    /// Check whether Redis servers are suitable for locks
    Doctor(doctor::DoctorArgs),
    /// Run simulated Redis servers for tests in any language, and report who held which lock
    Fake(Box<fake::FakeArgs>),
    /// Run a proxy in front of Redis servers that injects faults or records the lock traffic
    Proxy(Box<proxy::ProxyArgs>),
    /// Acquire a lock on Redis servers, run a command while renewing it, and release it
    Run(Box<run::RunArgs>),
    /// Tell whether a key is locked and for how long, without taking it
    Status(status::StatusArgs),
    /// Run many clients of Leasehold's library on real servers, under random faults
    Soak(soak::SoakArgs),
    /// Run a worker process of another command
    #[command(hide = true)]
    Worker(worker::WorkerArgs),
    /// Start the command of `run`, and kill its job if `run` dies or is paused
    #[command(hide = true)]
    RunGuardian(run::GuardianArgs),
    /// Continue a suspended `run` before its lease ends
    #[command(hide = true)]
    RunWaker(run::WakerArgs),
    /// Play one run of `test`
    #[command(hide = true)]
    TestRun(test::RunArgs),
}

pub(crate) fn run(command: Command) -> ExitCode {
    match command {
        Command::Test(args) => exit::code(test::run(&args)),
        Command::TestRun(args) => test::play_one_run(&args),
        Command::Validate(args) => exit::code(validate::run(&args)),
        Command::Doctor(args) => exit::code(doctor::run(&args)),
        Command::Fake(args) => exit::code(fake::run(&args)),
        Command::Proxy(args) => exit::code(proxy::run(&args)),
        Command::Run(args) => run::run(*args),
        Command::Status(args) => status::run(&args),
        Command::Soak(args) => exit::code(soak::run(&args)),
        Command::Worker(args) => exit::code(worker::run(&args)),
        Command::RunGuardian(args) => run::guard(&args),
        Command::RunWaker(args) => run::wake_parent(&args),
    }
}

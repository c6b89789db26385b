//! Commands for real Redis servers, behind the cargo feature `servers`: the other commands compile in
//! half the time without them.

mod command;
pub(crate) mod connection;
mod doctor;
mod fake;
mod job;
mod proxy;
mod run;
pub(crate) mod saved_logs;
mod soak;
mod status;
mod test;
mod validate;
mod worker;

use std::path::Path;
use std::process::ExitCode;

use clap::Subcommand;
use leasehold::{BadUrl, Endpoint};
use leasehold_rig::RigError;

use crate::exit::{self, Failure};
pub(crate) use test::junit_of_project;

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Find the lock bugs of your own program, in any language, by playing faults against it
    Test(Box<test::TestArgs>),
    /// Test Leasehold's library on your servers, or repeat saved runs on real ones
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
    /// Execute the command of `run` in this process
    #[command(hide = true)]
    RunChild(job::child::ChildArgs),
    /// Continue a suspended `run` before its lease ends
    #[command(hide = true)]
    RunWaker(run::WakerArgs),
    /// Play one run of `test`
    #[command(hide = true)]
    TestRun(test::RunArgs),
    /// Write the logs of `test --keep-logs` again
    #[command(hide = true)]
    TestLogs(test::LogsArgs),
}

pub(crate) fn run(command: Command) -> ExitCode {
    match command {
        Command::Test(args) => exit::code(test::run(&args)),
        Command::TestRun(args) => test::play_one_run(&args),
        Command::TestLogs(args) => exit::code(test::write_logs_again(&args)),
        Command::Validate(args) => exit::code(validate::run(&args)),
        Command::Doctor(args) => exit::code(doctor::run(&args)),
        Command::Fake(args) => exit::code(fake::run(&args)),
        Command::Proxy(args) => exit::code(proxy::run(&args)),
        Command::Run(args) => run::run(*args),
        Command::Status(args) => status::run(&args),
        Command::Soak(args) => exit::code(soak::run(&args)),
        Command::Worker(args) => exit::code(worker::run(&args)),
        Command::RunChild(args) => job::child::become_command(&args, run::report_failed_start),
        Command::RunWaker(args) => run::wake_parent(&args),
    }
}

impl From<RigError> for Failure {
    fn from(error: RigError) -> Self {
        Failure::Server(error.to_string())
    }
}

/// Parses the URLs of Redis servers. Those without a password get that of `REDISCLI_AUTH`, the
/// variable that redis-cli reads.
pub(crate) fn endpoints(urls: &[String]) -> Result<Vec<Endpoint>, BadUrl> {
    let password = std::env::var("REDISCLI_AUTH").ok().filter(|password| !password.is_empty());
    let with_password = |endpoint: Endpoint| match &password {
        Some(password) => endpoint.with_password(password),
        None => endpoint,
    };
    urls.iter().map(|url| Endpoint::parse(url).map(with_password)).collect()
}

/// The failure of a trace that could not be replayed on servers.
fn replay_failure(path: &Path, error: RigError) -> Failure {
    if let RigError::Replay(error) = error {
        Failure::Replay { path: path.to_owned(), error }
    } else {
        Failure::Server(format!("{}: {error}", path.display()))
    }
}

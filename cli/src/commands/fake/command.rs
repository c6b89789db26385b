//! One run of the user's command on fresh servers.

use std::io;
use std::os::fd::OwnedFd;
use std::process::{self, Command, Stdio};
use std::time::Duration;

use leasehold_processes::command;
use leasehold_processes::job::Job;
use leasehold_processes::job::signals::Signals;
use leasehold_test_servers::TestServerError;
use leasehold_test_servers::proxy::Rule;
use serde::Serialize;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::time::{sleep, timeout};

use super::FakeArgs;
use super::nodes::{DRAIN, Nodes, Observed};
use super::verdict::{self, Message};
use crate::exit::{ExitStatus, Failure};
use crate::report::Level;
use crate::secrets::program::masked_line;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);
/// How much of the end of the output is kept.
const OUTPUT_BYTES: usize = 4_096;
const OUTPUT_LINES: usize = 10;

/// The result of one run.
#[derive(Debug, Serialize)]
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) passed: bool,
    /// Of the command, unless a signal has ended it.
    exit_code: Option<i32>,
    pub(super) timed_out: bool,
    pub(super) interrupted: bool,
    /// Whether the command used no lock, so that there was nothing to check.
    #[serde(skip)]
    pub(super) has_no_lock: bool,
    pub(super) messages: Vec<Message>,
    /// The last lines of the command, unless they were passed on.
    pub(super) output: Vec<String>,
    #[serde(flatten)]
    pub(super) observed: Observed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Exited(process::ExitStatus),
    TimedOut,
    Interrupted,
}

pub(super) async fn run(
    args: &FakeArgs,
    rules: &[Rule],
    seed: u64,
    signals: &mut Signals,
) -> Result<Run, Failure> {
    let system =
        |error| TestServerError::System { what: "a pipe for the output of the command", error };
    let nodes = Nodes::start(args, rules, seed).await?;
    let (writer, reader) = pipe::pipe().map_err(system)?;
    let output = tokio::spawn(last_lines(reader));
    let mut job = start(args, &nodes, seed, writer.into_blocking_fd().map_err(system)?)
        .map_err(|error| command::cannot_execute(&args.command, &error.to_string()))?;
    let limit = args.timeout.unwrap_or(Duration::MAX);
    let mut end = tokio::select! {
        biased;
        _ = signals.next() => End::Interrupted,
        status = job.command_ended() => End::Exited(status),
        () = sleep(limit) => End::TimedOut,
    };
    let mut messages = Vec::new();
    if matches!(end, End::Exited(_)) && job.is_running() {
        let text = "the command left processes running, which were told to end";
        messages.push(Message::new(Level::Warning, text, "let it wait for those that use locks"));
    }
    if !command::stop(&mut job, GRACE).await {
        let text = "processes of the command are still running after SIGKILL";
        messages.push(Message::new(Level::Error, text, "end them as the user that they run as"));
    }
    tokio::select! {
        biased;
        // Ctrl-C may have reached the command first.
        _ = signals.next() => end = End::Interrupted,
        is_drained = nodes.drain() => if !is_drained {
            let text = format!("requests that arrive over {DRAIN:?} after the command's end are not checked");
            messages.push(Message::gap(text, "use shorter faults"));
        },
    }
    let mut observed = nodes.stop().await;
    if !args.show_tokens {
        observed.locks.hash_tokens();
    }
    let output = timeout(GRACE, output).await.ok().and_then(Result::ok).unwrap_or_default();

    let exit_code = if let End::Exited(status) = end { status.code() } else { None };
    if observed.locks.requests == 0 {
        command::check_executed(&args.command, exit_code)?;
    }
    messages.extend(describe(end, limit));
    messages.extend(verdict::of_locks(&observed, args));
    let no_lock = verdict::no_lock(&observed.locks, args).filter(|_| end != End::Interrupted);
    let has_no_lock = no_lock.is_some();
    messages.extend(no_lock);
    messages.sort_by_key(|message| message.level);
    Ok(Run {
        seed,
        passed: verdict::status(&messages) == ExitStatus::Success && end != End::Interrupted,
        exit_code,
        timed_out: end == End::TimedOut,
        interrupted: end == End::Interrupted,
        has_no_lock,
        messages,
        output,
        observed,
    })
}

fn start(args: &FakeArgs, nodes: &Nodes, seed: u64, output: OwnedFd) -> io::Result<Job> {
    command::start(&args.command, &nodes.addresses(), None, |command: &mut Command| {
        command.env("LEASEHOLD_SEED", seed.to_string());
        if args.seeds.is_some() {
            // Every run must get the same input.
            command.stdin(Stdio::null());
        }
        if args.runs() > 1 {
            command.stdout(output.try_clone()?).stderr(output.try_clone()?);
        } else if args.json {
            command.stdout(io::stderr());
        }
        Ok(())
    })
}

fn describe(end: End, limit: Duration) -> Option<Message> {
    let (text, advice) = match end {
        End::Exited(status) if !status.success() => (format!("the command failed ({status})"), ""),
        End::TimedOut => (
            format!("the command did not end within {}", humantime::format_duration(limit)),
            "if it needs longer, raise --timeout",
        ),
        End::Exited(_) | End::Interrupted => return None,
    };
    Some(Message::new(Level::Error, text, advice))
}

async fn last_lines(mut reader: pipe::Receiver) -> Vec<String> {
    let mut bytes = Vec::with_capacity(16 * OUTPUT_BYTES);
    let mut is_cut = false;
    while let Ok(1..) = reader.read_buf(&mut bytes).await {
        is_cut |= bytes.len() > OUTPUT_BYTES;
        bytes.drain(..bytes.len().saturating_sub(OUTPUT_BYTES));
    }
    let text = String::from_utf8_lossy(&bytes);
    let earlier = text.lines().count().saturating_sub(OUTPUT_LINES);
    // Without its start, a line may have a secret that can no longer be recognised.
    text.lines().skip(earlier.max(is_cut.into())).map(masked_line).collect()
}

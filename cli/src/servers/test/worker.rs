//! One run, in a process of its own. So everything that the command starts descends from that process,
//! which cleans up even if `test` itself is killed.
//!
//! It reads a [`Request`] as one line of JSON, and writes a [`Message`] in each line. The end of its
//! input ends the run.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use leasehold_adversary::{Cue, End, Order, Servers, Stage, Trace};
use leasehold_rig::RigError;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use super::terminal::Terminal;
use crate::exit::Failure;
use crate::servers::command;
use crate::servers::job::Job;
use crate::servers::job::signals::Signals;

/// The hidden subcommand.
pub(super) const NAME: &str = "test-run";
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_millis(300);
/// A program that uses no CPU for this long has started, even if it takes its lock later.
const IDLE: Duration = Duration::from_millis(200);

/// Options of the hidden subcommand.
#[derive(clap::Args, Debug)]
pub(crate) struct RunArgs {
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) type Request = (Servers, Order);

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    Started,
    Ended(Trace),
    Failed(String),
}

/// Runs the hidden subcommand.
pub(crate) fn play_one_run(args: &RunArgs) -> ExitCode {
    // Without a terminal, Ctrl-C reaches only `test`, and the command gets a process group of its own.
    let _ = rustix::process::setsid();
    let result = read_request().and_then(|request| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(system("creating a tokio runtime"))?.block_on(play(args, request))
    });
    send(&result.map_or_else(|failure| Message::Failed(failure.to_string()), Message::Ended));
    ExitCode::SUCCESS
}

fn read_request() -> Result<Request, Failure> {
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(system("reading the order"))?;
    serde_json::from_str(&line).map_err(Failure::Json)
}

fn send(message: &Message) {
    // If `test` is gone, only the clean-up matters.
    let _ = serde_json::to_string(message).map(|line| writeln!(io::stdout(), "{line}"));
}

fn system(what: &'static str) -> impl FnOnce(io::Error) -> Failure {
    move |error| RigError::System { what, error }.into()
}

async fn play(args: &RunArgs, request: Request) -> Result<Trace, Failure> {
    let mut signals = Signals::listen().map_err(system("signals"))?;
    // A program that is killed cannot remove its temporary files.
    let folder = tempfile::Builder::new().prefix("leasehold-").tempdir();
    let folder = folder.map_err(system("creating a temporary directory"))?;
    let terminal = Terminal::open().map_err(system("opening a pseudo-terminal"))?;
    let tasks = LocalSet::new();
    let played = tasks.run_until(supervise(args, request, &terminal, folder.path(), &mut signals));
    let (trace, mut job) = played.await?;
    // This ends the servers.
    drop(tasks);
    job.claim_all_children();
    job.send(Signal::CONT);
    if command::stop(&mut job, GRACE).await {
        return Ok(trace);
    }
    Err(Failure::Server(
        "processes of the command are still running after SIGKILL; end them as the user that they run as".to_owned(),
    ))
}

async fn supervise(
    args: &RunArgs,
    (servers, order): Request,
    terminal: &Terminal,
    folder: &Path,
    signals: &mut Signals,
) -> Result<(Trace, Job), Failure> {
    let (input_ended, mut abandoned) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(input_ended);
    });
    // While it is learned, a program may be waiting for a download.
    let mut is_starting = order.play.is_some();
    let mut stage = Stage::start(&servers, order).await?;
    let job = command::start(&args.command, stage.addresses(), |command| {
        command.env("TMPDIR", folder).env("NO_COLOR", "1").env("TERM", "dumb");
        command.stdin(Stdio::null());
        command.stdout(terminal.theirs.try_clone()?).stderr(terminal.theirs.try_clone()?);
        Ok(())
    });
    let mut job =
        job.map_err(|error| command::cannot_execute(&args.command, &error.to_string()))?;
    let mut idle =
        tokio::time::interval_at(tokio::time::Instant::from_std(leasehold_rig::now() + IDLE), IDLE);
    idle.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut cpu_ticks = 0;
    let end = loop {
        tokio::select! {
            _ = &mut abandoned => break End::Interrupted,
            _ = signals.next() => break End::Interrupted,
            Ok(bytes) = terminal.read() => stage.output(&bytes),
            status = job.command_ended() => break End::Exited(status.code()),
            _ = idle.tick(), if is_starting => {
                let before = std::mem::replace(&mut cpu_ticks, job.cpu_ticks());
                is_starting = cpu_ticks.abs_diff(before) > 1;
                if !is_starting {
                    send(&Message::Started);
                }
            }
            cue = stage.cue() => match cue {
                Cue::Started => {
                    is_starting = false;
                    send(&Message::Started);
                }
                Cue::Stop => job.send(Signal::STOP),
                Cue::Continue => job.send(Signal::CONT),
                Cue::Kill => job.send(Signal::KILL),
                Cue::End(end) => break end,
            },
        }
    };
    // A process that is left may go on printing.
    for bytes in std::iter::from_fn(|| terminal.read_now().ok()).take(100) {
        stage.output(&bytes);
    }
    Ok((stage.finish(end).await, job))
}

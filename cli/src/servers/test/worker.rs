//! One run, in a process of its own. So everything that the command starts descends from that process,
//! which cleans up even if `test` itself is killed.
//!
//! It reads a [`Request`] as one line of JSON, and writes a [`Message`] in each line. The end of its
//! input ends the run.

use std::ffi::OsString;
use std::io::{self, Write};
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use leasehold_adversary::{Log, Order, Runtime, Servers};
use leasehold_rig::RigError;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{LocalSet, spawn_local};

use super::instance::Instance;
use crate::exit::Failure;
use crate::servers::command;
use crate::servers::job::signals::Signals;

/// The hidden subcommand.
pub(super) const NAME: &str = "test-run";
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_millis(300);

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
    Ended(Log),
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

pub(super) fn system(what: &'static str) -> impl FnOnce(io::Error) -> Failure {
    move |error| RigError::System { what, error }.into()
}

async fn play(args: &RunArgs, request: Request) -> Result<Log, Failure> {
    let mut signals = Signals::listen().map_err(system("signals"))?;
    let tasks = LocalSet::new();
    let (log, mut copies) = tasks.run_until(supervise(args, request, &mut signals)).await?;
    // This ends the servers.
    drop(tasks);
    let mut are_gone = true;
    for job in copies.iter_mut().map(|copy| &mut copy.job) {
        job.claim_all_children();
        job.send(Signal::CONT);
        are_gone &= command::stop(job, GRACE).await;
    }
    if are_gone {
        return Ok(log);
    }
    Err(Failure::Server(
        "processes of the command are still running after SIGKILL; end them as the user that they run as".to_owned(),
    ))
}

async fn supervise(
    args: &RunArgs,
    (servers, order): Request,
    signals: &mut Signals,
) -> Result<(Log, Vec<Instance>), Failure> {
    let (input_ended, mut abandoned) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(input_ended);
    });
    // While it is learned, a program may be waiting for a download.
    let may_idle = order.play.is_some();
    let (runtime, handles) = Runtime::start(&servers, order).await?;
    let (started, mut starting) = mpsc::channel::<()>(1);
    let mut attending = Vec::new();
    for handle in handles {
        let copy = Instance::start(&args.command, handle)?;
        attending.push(spawn_local(copy.attend(started.clone(), may_idle)));
    }
    drop(started);
    spawn_local(async move {
        starting.recv().await;
        send(&Message::Started);
    });
    let mut ended = pin!(async {
        let mut copies = Vec::new();
        for task in attending {
            copies.push(task.await.map_err(io::Error::other).map_err(system("running a copy"))?);
        }
        Ok::<_, Failure>(copies)
    });
    let copies = tokio::select! {
        copies = &mut ended => Some(copies),
        _ = &mut abandoned => None,
        _ = signals.next() => None,
    };
    let copies = match copies {
        Some(copies) => copies,
        None => {
            runtime.interrupt();
            ended.await
        }
    };
    Ok((runtime.finish().await, copies?))
}

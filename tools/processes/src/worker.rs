//! One run, in a process of its own. So everything that the command starts descends from that process,
//! which cleans up even if `test` itself is killed.
//!
//! It reads a [`Request`] as one line of JSON, and writes a [`Message`] in each line. The end of its
//! input ends the run. With `--serve` or `--worker`, one such process has their programs, and plays all runs.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use leasehold_adversary::{End, Log, Order, Runtime, Servers};
use leasehold_rig::RigError;
use leasehold_virtual_time::RealSpeed;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::LocalSet;

use super::hooks::Commands;
use super::origins::Answer;
use super::session::Session;
use super::virtual_time;
use crate::exit::Failure;
use crate::servers::job::signals::Signals;

/// The hidden subcommand.
pub(super) const NAME: &str = "test-run";
/// Options of the hidden subcommand.
#[derive(clap::Args, Debug)]
pub(crate) struct RunArgs {
    /// Run in virtual time
    #[arg(long)]
    virtual_time: bool,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) type Request = (Servers, Commands, Order);

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    Started,
    Located(Answer),
    Ended(Box<Log>),
    Failed(String),
    /// One of the user's commands is broken. The text may quote its output.
    Invalid(String),
}

/// Runs the hidden subcommand.
pub(crate) fn play_one_run(args: &RunArgs) -> ExitCode {
    // Without a terminal, Ctrl-C reaches only `test`, and the command gets a process group of its own.
    let _ = rustix::process::setsid();
    // `test` stops this process while it asks a question, and may be killed meanwhile.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::CONT));
    let result = read_request().and_then(|request| {
        if args.virtual_time {
            virtual_time::enter()?;
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(system("creating a tokio runtime"))?.block_on(play(args, request))
    });
    send(&match result {
        Ok(log) => Message::Ended(Box::new(log)),
        Err(Failure::Argument(text) | Failure::Command(text)) => Message::Invalid(text),
        Err(failure) => Message::Failed(failure.to_string()),
    });
    ExitCode::SUCCESS
}

fn read_request() -> Result<Request, Failure> {
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(system("reading the order"))?;
    serde_json::from_str(&line).map_err(Failure::Json)
}

pub(super) fn send(message: &Message) {
    let _reader_is_outside = RealSpeed::begin();
    // After a refusal, a log shows only what killing the program has caused.
    let refusal = virtual_time::refusal().map(Message::Invalid);
    let message = refusal.as_ref().unwrap_or(message);
    // If `test` is gone, only the clean-up matters.
    let _ = serde_json::to_string(message).map(|line| writeln!(io::stdout(), "{line}"));
}

pub(super) fn system(what: &'static str) -> impl FnOnce(io::Error) -> Failure {
    move |error| RigError::System { what, error }.into()
}

/// Returns the log of the last run, after the clean-up.
async fn play(args: &RunArgs, (servers, commands, mut order): Request) -> Result<Log, Failure> {
    let mut signals = Signals::listen().map_err(system("signals"))?;
    let (sender, mut requests) = mpsc::unbounded_channel();
    let (input_ended, abandoned) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        while read_request().is_ok_and(|request| sender.send(request).is_ok()) {}
        drop(input_ended);
    });
    let (interrupt, mut interruption) = watch::channel(());
    let mut session = Session::new(&args.command, commands, &order, interruption.clone())?;
    let tasks = LocalSet::new();
    tasks.spawn_local(async move {
        tokio::select! {
            _ = abandoned => {}
            _ = signals.next() => {}
        }
        drop(interrupt);
    });
    let runs = async {
        let mut runtime = Runtime::start(&servers, &order).await?;
        loop {
            let log = session.play(&mut runtime, &order).await?;
            if !order.harness.has_instances() || log.end == End::Interrupted {
                return Ok(log);
            }
            send(&Message::Ended(Box::new(log)));
            let _sender_is_outside = RealSpeed::begin();
            tokio::select! {
                Some((_, _, next)) = requests.recv() => order = next,
                _ = interruption.changed() => return Ok(Log { end: End::Interrupted, ..Log::default() }),
            }
        }
    };
    let result = tasks.run_until(runs).await;
    // This ends the servers.
    drop(tasks);
    session.close().await.and(result)
}

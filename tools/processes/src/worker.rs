//! One run, in a process of its own. So everything that the command starts descends from that process,
//! which cleans up even if `test` itself is killed.
//!
//! It reads the servers, the [`Commands`] and an [`Order`] as one line of JSON, and writes a [`Message`] in each line.
//! The end of its input ends the run. With `--serve` or `--worker`, one such process has their programs, and plays all
//! runs. A [`Worker`] is the other end of these pipes.

mod handle;

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use leasehold_program_tester::{End, Log, Order, Runtime, Servers};
use leasehold_virtual_time::{RealSpeed, Refusal, Unavailable};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::LocalSet;

use crate::error::{Error, system};
use crate::hooks::Commands;
use crate::job::signals::Signals;
use crate::origins::Answer;
use crate::session::Session;
pub use handle::Worker;

/// The hidden subcommand.
const NAME: &str = "test-run";

type Request = (Servers, Commands, Order);

/// What a worker tells the process that has started it.
#[derive(Serialize, Deserialize)]
pub enum Message {
    /// The start of the program is over, so another run may have its core.
    Started,
    /// An answer to one of [`Commands::questions`].
    Located(Answer),
    /// The run is over.
    Ended(Box<Log>),
    /// The system or a server has failed, with this error.
    Failed(String),
    /// One of the user's commands is broken. The text may quote its output.
    Invalid(String),
    /// Virtual time cannot follow a process of the run, and has killed it.
    Refused(Refusal),
}

/// Turns this process into a worker that plays runs of `command`. Call it before any thread is started.
pub fn run(command: &[OsString], has_virtual_time: bool) -> ExitCode {
    // Without a terminal, Ctrl-C reaches only `test`, and the command gets a process group of its own.
    let _ = rustix::process::setsid();
    // `test` stops this process while it asks a question, and may be killed meanwhile.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::CONT));
    let result = read_request().and_then(|request| {
        if has_virtual_time {
            enter_virtual_time()?;
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(system("creating a tokio runtime"))?.block_on(play(command, request))
    });
    send(&match result {
        Ok(log) => Message::Ended(Box::new(log)),
        Err(Error::Unusable(text) | Error::Command(text)) => Message::Invalid(text),
        Err(error) => Message::Failed(error.to_string()),
    });
    ExitCode::SUCCESS
}

/// Puts this process and its future descendants into virtual time.
fn enter_virtual_time() -> Result<(), Error> {
    leasehold_virtual_time::enter().map_err(|why| {
        let other_remedy = match why {
            Unavailable::Platform => "",
            Unavailable::Forbidden(..) => {
                ", or run without a debugger, and in a container with --cap-add SYS_PTRACE"
            }
        };
        Error::Unusable(format!(
            "--virtual-time cannot be used, because {why}; leave it out{other_remedy}"
        ))
    })
}

fn read_request() -> Result<Request, Error> {
    let mut line = String::new();
    io::stdin().read_line(&mut line).map_err(system("reading the order"))?;
    serde_json::from_str(&line).map_err(Error::Json)
}

pub(crate) fn send(message: &Message) {
    let _reader_is_outside = RealSpeed::begin();
    // After a refusal, a log shows only what killing the program has caused.
    let refusal = leasehold_virtual_time::refusal().map(Message::Refused);
    let message = refusal.as_ref().unwrap_or(message);
    // If `test` is gone, only the clean-up matters.
    let _ = serde_json::to_string(message).map(|line| writeln!(io::stdout(), "{line}"));
}

/// Returns the log of the last run, after the clean-up.
async fn play(command: &[OsString], (servers, commands, mut order): Request) -> Result<Log, Error> {
    let mut signals = Signals::listen().map_err(system("signals"))?;
    let (sender, mut requests) = mpsc::unbounded_channel();
    let (input_ended, abandoned) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        while read_request().is_ok_and(|request| sender.send(request).is_ok()) {}
        drop(input_ended);
    });
    let (interrupt, mut interruption) = watch::channel(());
    let mut session = Session::new(command, commands, &order, interruption.clone())?;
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
        if let Some(error) = runtime.error_of_clocks().await? {
            return Err(Error::Unusable(format!(
                "--virtual-time cannot be used with {}, whose clock is {} ms off after a jump; name another \
                 server with --server, or leave --virtual-time out",
                servers.executable.display(),
                error / 1_000
            )));
        }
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

//! Starts a worker process for each run, and shows the progress.

use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use indicatif::ProgressBar;
use leasehold_adversary::{End, KeptRun, Order, Player, Progress, Servers, Trace};
use leasehold_rig::RigError;

use super::TestArgs;
use super::logs::Keeper;
use super::worker::{self, Message};
use crate::exit::{Failure, print_notice};
use crate::layout::bar;
use crate::progress::stop_on_signal;
use crate::servers::job::child::this_program;

const POLL: Duration = Duration::from_millis(50);

pub(super) struct Workers<'a> {
    args: &'a TestArgs,
    servers: &'a Servers,
    keeper: Option<&'a Keeper>,
    stop: Arc<AtomicBool>,
    progress: ProgressBar,
}

impl<'a> Workers<'a> {
    pub(super) fn new(
        args: &'a TestArgs,
        servers: &'a Servers,
        jobs: usize,
        keeper: Option<&'a Keeper>,
    ) -> Self {
        let manner = if jobs == 1 { "one run at a time" } else { "also in parallel" };
        if !args.quiet {
            say(&format!("the command will run many times, {manner}, and be paused and killed"));
        }
        let progress = bar(0, "{bar:10} {pos}/{len}  {time}  {msg}", args.quiet);
        Workers { args, servers, keeper, stop: stop_on_signal(), progress }
    }

    fn start(&self) -> io::Result<Child> {
        let mut command = this_program()?;
        command.args([worker::NAME, "--"]).args(&self.args.command);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()
    }

    /// The last message of a worker.
    fn follow(
        &self,
        child: &mut Child,
        request: &str,
        started: &mut dyn FnMut(),
    ) -> Option<Message> {
        let mut input = child.stdin.take();
        writeln!(input.as_mut()?, "{request}").ok()?;
        let output = BufReader::new(child.stdout.take()?);
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        loop {
            match lines.recv_timeout(POLL) {
                Ok(line) => match serde_json::from_str(&line).ok()? {
                    Message::Started => started(),
                    last @ (Message::Ended(_) | Message::Failed(_)) => return Some(last),
                },
                Err(RecvTimeoutError::Timeout) if self.stop.load(Ordering::Relaxed) => {
                    drop(input.take())
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
    }
}

impl Player for Workers<'_> {
    type Error = Failure;

    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Trace, Failure> {
        let system = |error| RigError::System { what: "starting a run", error };
        let order = Order { keeps_traffic: self.keeper.is_some(), ..order.clone() };
        let request = serde_json::to_string(&(self.servers, &order)).map_err(Failure::Json)?;
        let mut child = self.start().map_err(system)?;
        let last = self.follow(&mut child, &request, started);
        let status = child.wait().map_err(system)?;
        match last {
            _ if self.stop.load(Ordering::Relaxed) => {
                Ok(Trace { end: End::Interrupted, ..Trace::default() })
            }
            Some(Message::Ended(trace)) => {
                let run = KeptRun { play: order.play, trace };
                self.keeper.map(|keeper| keeper.keep(&run)).transpose()?;
                Ok(Trace { traffic: None, ..run.trace })
            }
            Some(Message::Failed(text)) => Err(Failure::Server(text)),
            Some(Message::Started) | None => {
                Err(Failure::Server(format!("a run has ended without a result ({status})")))
            }
        }
    }

    fn show(&self, progress: Progress<'_>) {
        let Progress::Phase(name, tasks) = progress else { return self.progress.inc(1) };
        if io::stderr().is_terminal() {
            self.progress.set_length(tasks as u64);
            self.progress.reset();
            self.progress.set_message(name.to_owned());
            self.progress.enable_steady_tick(Duration::from_secs(1));
        } else if !self.args.quiet {
            say(&format!("{name}: {tasks}"));
        }
    }
}

impl Drop for Workers<'_> {
    fn drop(&mut self) {
        self.progress.finish_and_clear();
    }
}

fn say(text: &str) {
    print_notice(&format!("leasehold test: {text}"));
}

//! Starts a worker process for each run, or one for all runs of a web server.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use leasehold_adversary::{End, KeptRun, Log, Order, Player, Progress, Servers};
use leasehold_rig::RigError;

use super::live_output::LiveOutput;
use super::logs::Keeper;
use super::progress::Display;
use super::selection::Test;
use super::worker::{self, Message};
use crate::exit::Failure;
use crate::secrets::program::masked_line;
use crate::servers::job::child::this_program;

const POLL: Duration = Duration::from_millis(50);

pub(super) struct Workers<'a> {
    test: &'a Test,
    live_output: LiveOutput,
    servers: &'a Servers,
    keeper: Option<&'a Keeper>,
    stop: &'a AtomicBool,
    progress: Display,
    /// The one with the web server, between two runs.
    idle: Mutex<Option<Worker>>,
}

struct Worker {
    child: Child,
    lines: Receiver<String>,
}

impl Drop for Worker {
    fn drop(&mut self) {
        // This closes its input first, so that it cleans up and ends.
        let _ = self.child.wait();
    }
}

impl<'a> Workers<'a> {
    pub(super) fn new(
        test: &'a Test,
        servers: &'a Servers,
        keeper: Option<&'a Keeper>,
        stop: &'a AtomicBool,
        is_quiet: bool,
    ) -> Result<Self, Failure> {
        let live_output =
            LiveOutput::arrange(test).map_err(worker::system("writing a temporary file"))?;
        Ok(Workers {
            test,
            live_output,
            servers,
            keeper,
            stop,
            progress: Display::new(test, is_quiet),
            idle: Mutex::default(),
        })
    }

    fn start(&self) -> io::Result<Worker> {
        let mut command = this_program()?;
        command.args([worker::NAME, "--"]).args(&self.test.command);
        command.current_dir(self.test.directory());
        command.envs(&self.test.variables).envs(&self.live_output.variables);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Worker { child, lines })
    }

    /// The last message of a worker.
    fn follow(
        &self,
        Worker { child, lines }: &mut Worker,
        request: &str,
        is_undisturbed: bool,
        started: &mut dyn FnMut(),
    ) -> Option<Message> {
        let input = &mut child.stdin;
        writeln!(input.as_mut()?, "{request}").ok()?;
        let began = leasehold_rig::now();
        let mut has_started = false;
        loop {
            match lines.recv_timeout(POLL) {
                Ok(line) => match serde_json::from_str(&line).ok()? {
                    Message::Started => {
                        has_started = true;
                        started();
                    }
                    last @ (Message::Ended(_) | Message::Failed(_) | Message::Invalid(_)) => {
                        return Some(last);
                    }
                },
                Err(RecvTimeoutError::Timeout) if self.stop.load(Ordering::Relaxed) => {
                    drop(input.take())
                }
                Err(RecvTimeoutError::Timeout) if is_undisturbed => {
                    self.progress.still_running(began.elapsed(), has_started)
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
    }
}

impl Player for Workers<'_> {
    type Error = Failure;

    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, Failure> {
        let interrupted = || Ok(Log { end: End::Interrupted, ..Log::default() });
        if self.stop.load(Ordering::Relaxed) {
            return interrupted();
        }
        let system = |error| RigError::System { what: "starting a run", error };
        let keeper =
            self.keeper.filter(|_| order.schedule().is_none() && !order.harness.takes_turns());
        let order = Order { keeps_traffic: keeper.is_some(), ..order.clone() };
        let request = serde_json::to_string(&(self.servers, self.test.commands(), &order))
            .map_err(Failure::Json)?;
        let idle = || self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = idle().take();
        let mut worker = kept.map_or_else(|| self.start(), Ok).map_err(system)?;
        let last = self.follow(
            &mut worker,
            &request,
            order.play.is_none() && !order.harness.has_server,
            started,
        );
        match last {
            _ if self.stop.load(Ordering::Relaxed) => interrupted(),
            Some(Message::Ended(log)) => {
                if order.harness.has_server {
                    *idle() = Some(worker);
                }
                let run = KeptRun { play: order.play, log };
                keeper.map(|keeper| keeper.keep(&run)).transpose()?;
                Ok(run.into_log())
            }
            Some(Message::Failed(text)) => Err(Failure::Server(text)),
            Some(Message::Invalid(text)) => {
                let lines: Vec<String> =
                    text.lines().map(|line| format!("{:.500}", masked_line(line))).collect();
                Err(Failure::Argument(lines.join("\n")))
            }
            Some(Message::Started) | None => {
                let status = worker.child.wait().map_err(system)?;
                Err(Failure::Server(format!("a run has ended without a result ({status})")))
            }
        }
    }

    fn show(&self, progress: Progress<'_>) {
        self.progress.show(progress);
    }
}

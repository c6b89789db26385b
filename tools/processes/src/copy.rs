//! The processes of one copy of the command, which follow the controls of the runtime.

use std::cell::RefCell;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::rc::Rc;
use std::time::Duration;

use leasehold_program_tester::{Control, CopyHandle, Order};
use rustix::process::Signal;
use tokio::sync::mpsc::{Sender, UnboundedSender};
use tokio::sync::oneshot;
use tokio::time::{Instant, MissedTickBehavior, interval, interval_at, timeout};

use crate::command;
use crate::environment::{COPIES, Environment, Launch};
use crate::error::{Error, system};
use crate::job::Job;
use crate::load::{self, Load};
use crate::terminal::Terminal;
use crate::termination::Termination;

/// A program that uses no CPU for this long has started, even if it takes its lock later.
const IDLE: Duration = Duration::from_millis(200);
/// How often the processes behind a launcher are looked at after SIGTERM.
const POLL: Duration = Duration::from_millis(20);

pub(crate) struct CopyProcess {
    /// Once it has been started.
    pub(crate) job: Option<Job>,
    status: Option<ExitStatus>,
    number: usize,
    command: Vec<OsString>,
    environment: Rc<Environment>,
    terminal: Rc<Terminal>,
    /// Gets its output, for `--verify`.
    log: Option<File>,
    /// The number of the web server or worker that it uses.
    server: usize,
    /// Tells the session when that is to crash, and to start again.
    crashes: UnboundedSender<Crash>,
}

/// A step of `--crash` that concerns the web server or worker.
pub(crate) enum Crash {
    Kill,
    /// Start the server or worker again, and tell the sender when it is ready.
    Recover(oneshot::Sender<()>),
}

impl CopyProcess {
    pub(crate) fn new(
        number: usize,
        command: Vec<OsString>,
        environment: Rc<Environment>,
        order: &Order,
        crashes: UnboundedSender<Crash>,
    ) -> Result<CopyProcess, Error> {
        let terminal = Rc::new(
            Terminal::open(environment.inquiry.clone())
                .map_err(system("opening a pseudo-terminal"))?,
        );
        let server = if order.harness.has_own_instances() { number } else { 0 };
        let log = order
            .is_checked()
            .then(|| environment.log_of(number))
            .transpose()
            .map_err(system("creating a temporary file"))?;
        Ok(CopyProcess {
            job: None,
            status: None,
            number,
            command,
            environment,
            terminal,
            log,
            server,
            crashes,
        })
    }

    pub(crate) fn start(&mut self, handle: &CopyHandle) -> Result<(), Error> {
        let launch = Launch {
            name: COPIES[self.number],
            command: &self.command,
            instance: self.server,
            endpoints: handle.endpoints(),
            output: &self.terminal.theirs,
            exits: None,
        };
        let job = self.environment.start(&launch);
        self.job =
            Some(job.map_err(|error| command::cannot_execute(&self.command, &error.to_string()))?);
        self.status = None;
        Ok(())
    }

    /// As a shell reports it.
    pub(crate) fn exit_code(&self) -> Option<i32> {
        self.status?.code().or(self.status?.signal().map(|signal| 128 + signal))
    }

    /// After its run. Returns whether its command has succeeded within `limit`, or was never started.
    pub(crate) async fn succeeds(&mut self, limit: Duration) -> bool {
        let Some(job) = &mut self.job else { return true };
        timeout(limit, job.command_ended()).await.is_ok_and(|status| status.success())
    }

    fn send(&self, signal: Signal) {
        self.job.iter().for_each(|job| job.send(signal));
    }

    /// Returns when the run ends. Drops `starting` once the start-up no longer needs a core: at the first request,
    /// or with `may_idle` also when the processes rest.
    pub(crate) async fn attend(
        mut self,
        mut handle: CopyHandle,
        starting: Sender<()>,
        may_idle: bool,
    ) -> CopyProcess {
        let output = Rc::new(Output {
            terminal: Rc::clone(&self.terminal),
            handle: RefCell::new(handle.for_output()),
            log: self.log.take(),
        });
        let shared = Rc::clone(&output);
        let reader: Rc<dyn Fn()> = Rc::new(move || shared.read());
        handle.before_each_request(&reader);
        let mut starting = Some(starting);
        let mut idle = interval_at(Instant::from_std(leasehold_test_servers::now() + IDLE), IDLE);
        idle.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut cpu_ticks = 0;
        let mut has_crashed_server = false;
        let mut termination: Option<Termination> = None;
        let mut poll = interval(POLL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut load, mut sampling) = (Load::default(), interval(load::INTERVAL));
        sampling.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let run = handle.for_output();
        loop {
            tokio::select! {
                _ = async { run.awake().await; sampling.tick().await }, if output.log.is_some() => {
                    self.job.iter().for_each(|job| handle.was_busy(load.busy_time(job)));
                }
                Ok(bytes) = self.terminal.read() => output.add(&bytes),
                Some(status) = async { Some(self.job.as_mut()?.command_ended().await) }, if self.status.is_none() => {
                    self.status = Some(status);
                    if termination.is_none() {
                        output.drain();
                        handle.exited(status.code(), self.job.as_mut().is_some_and(Job::is_running));
                    }
                }
                _ = poll.tick(), if termination.is_some() => {
                    termination.iter_mut().for_each(Termination::wake_clients);
                    let job = self.job.as_mut().filter(|_| self.status.is_some());
                    if termination.take_if(|it| job.is_some_and(|job| it.pass_on(job))).is_some() {
                        self.send(Signal::KILL);
                        output.drain();
                        handle.exited(self.status.and_then(|status| status.code()), false);
                    }
                }
                _ = idle.tick(), if may_idle && starting.is_some() => {
                    let before = std::mem::replace(&mut cpu_ticks, self.job.as_ref().map_or(0, Job::cpu_ticks));
                    starting.take_if(|_| cpu_ticks.abs_diff(before) <= 1);
                }
                control = handle.control() => match control {
                    Control::Started => starting = None,
                    Control::Stop => self.send(Signal::STOP),
                    Control::Continue => self.send(Signal::CONT),
                    Control::Kill => self.send(Signal::KILL),
                    Control::Crash => {
                        // Without a web server or worker, nobody listens.
                        has_crashed_server = self.crashes.send(Crash::Kill).is_ok();
                        self.send(Signal::KILL);
                    }
                    Control::Term => {
                        match &self.job {
                            Some(job) if termination.is_some() => job.send_to_command(Signal::TERM),
                            Some(job) if self.status.is_none() => {
                                termination = Some(Termination::begin(job, &handle.endpoints().redis).await);
                            }
                            Some(_) | None => {}
                        }
                    }
                    Control::Restart => {
                        self.send(Signal::KILL);
                        if std::mem::take(&mut has_crashed_server) {
                            let (ready, is_ready) = oneshot::channel();
                            // If the server or worker does not start, the session ends the run.
                            if self.crashes.send(Crash::Recover(ready)).is_err() || is_ready.await.is_err() {
                                continue;
                            }
                            handle.recovered();
                        }
                        // If that fails, no other copy works, and the run proves nothing.
                        if self.start(&handle).is_ok() {
                            termination = None;
                        }
                    }
                    Control::End => break,
                },
            }
        }
        output.drain();
        self
    }
}

/// Passes the output of a copy on to its run.
struct Output {
    terminal: Rc<Terminal>,
    handle: RefCell<CopyHandle>,
    log: Option<File>,
}

impl Output {
    fn add(&self, bytes: &[u8]) {
        self.handle.borrow_mut().output(bytes);
        if let Some(mut log) = self.log.as_ref() {
            // On a full disk, the next run fails to begin.
            let _ = log.write_all(bytes);
        }
    }

    fn read(&self) {
        self.terminal.unread().for_each(|bytes| self.add(&bytes));
    }

    /// Reads the rest, and ends an unfinished line.
    fn drain(&self) {
        self.read();
        self.handle.borrow_mut().output(b"\n");
    }
}

//! Starts a worker process for each run, or one for all runs of `--serve` and `--worker`.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use leasehold_processes::hooks::Commands;
use leasehold_processes::live_output::LiveOutput;
use leasehold_processes::origins::Answer;
use leasehold_processes::other_servers::Watch;
use leasehold_processes::worker::{Message, Worker};
use leasehold_program_tester::{End, KeptRun, Log, Order, Player, Progress, RequestId, Servers};
use leasehold_test_servers::TestServerError;

use super::logs::Keeper;
use super::other_servers::{Consent, OtherServers, has_used_redis};
use super::progress::Display;
use super::selection::Test;
use super::virtual_time;
use crate::exit::Failure;
use crate::secrets::program::masked_line;

const POLL: Duration = Duration::from_millis(50);
/// The pause between two looks at the connections of a run. It is also at least as long as the last look.
const WATCH: Duration = Duration::from_millis(3);
/// A question may cut a run short, so its repetition is watched too. But a service may have new addresses for ever.
const WATCHED_RUNS: usize = 3;

pub(super) struct Workers<'a> {
    test: &'a Test,
    live_output: LiveOutput,
    servers: &'a Servers,
    keeper: Option<&'a Keeper>,
    stop: &'a AtomicBool,
    others: Mutex<(&'a mut Consent, &'a mut OtherServers)>,
    /// The first checked run is the first with `--other` and `--verify`, so it is watched too.
    has_checked: AtomicBool,
    progress: Display,
    /// The one with the programs of `--serve` and `--worker`, between two runs.
    idle: Mutex<Option<Worker>>,
    /// The order of the latest undisturbed run.
    undisturbed: Mutex<Option<Order>>,
}

impl<'a> Workers<'a> {
    pub(super) fn new(
        test: &'a Test,
        servers: &'a Servers,
        keeper: Option<&'a Keeper>,
        stop: &'a AtomicBool,
        others: (&'a mut Consent, &'a mut OtherServers),
        progress: Display,
    ) -> Result<Self, Failure> {
        let live_output =
            LiveOutput::arrange(&test.command_line(), &test.directory(), &test.variables)
                .map_err(system("writing a temporary file"))?;
        Ok(Workers {
            test,
            live_output,
            servers,
            keeper,
            stop,
            others: Mutex::new(others),
            has_checked: AtomicBool::new(false),
            progress,
            idle: Mutex::default(),
            undisturbed: Mutex::default(),
        })
    }

    fn start(&self, order: &Order) -> io::Result<Worker> {
        let test = self.test;
        Worker::start(&test.command, order, test.settings.virtual_time, |worker| {
            worker.current_dir(test.directory());
            worker.envs(&test.variables).envs(&self.live_output.variables);
        })
    }

    pub(super) fn undisturbed_order(&self) -> Option<Order> {
        self.undisturbed.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Plays a run that finds the origins of these requests, for as long as `needs_more` says so after each answer.
    pub(super) fn inquire(
        &self,
        order: &Order,
        requests: &[RequestId],
        mut needs_more: impl FnMut(Answer) -> bool,
    ) -> Option<()> {
        let is_stopped = || self.stop.load(Ordering::Relaxed);
        requests.first().filter(|_| !is_stopped())?;
        // A web server or worker must start anew in order to be asked.
        drop(self.idle.lock().ok()?.take());
        let mut worker = self.start(order).ok()?;
        let commands = Commands { questions: requests.to_vec(), ..self.test.commands() };
        if !worker.play(self.servers, &commands, order).ok()? {
            return None;
        }
        let began = leasehold_test_servers::now();
        let limit = virtual_time::real_limit(&self.test.settings).unwrap_or(Duration::MAX);
        let mut goes_on = true;
        while goes_on && !is_stopped() && began.elapsed() < limit {
            goes_on = match worker.receive(POLL) {
                Ok(Some(Message::Located(answer))) => needs_more(answer),
                Ok(Some(Message::Started)) | Err(RecvTimeoutError::Timeout) => true,
                Ok(_) | Err(RecvTimeoutError::Disconnected) => false,
            };
        }
        worker.end();
        Some(())
    }

    /// Returns whether the run was stopped for a question.
    fn look_for_other_servers(&self, watch: &mut Watch) -> Result<bool, Failure> {
        let (consent, others) = &mut *self.others.lock().unwrap_or_else(PoisonError::into_inner);
        let new = consent.look(watch, others);
        if !new.is_empty() {
            self.progress.hidden(|| consent.obtain_during(watch, &new))?;
        }
        Ok(!new.is_empty())
    }

    /// How long a service gets to use the servers of the test, once it is known to use another Redis.
    fn time_on_other_redis(&self) -> Option<Duration> {
        let settings = &self.test.settings;
        let uses_redis =
            has_used_redis(&self.others.lock().unwrap_or_else(PoisonError::into_inner).1.found);
        Some(settings.service_time.filter(|_| uses_redis)? + settings.patience())
    }

    /// Gives a worker its order, and returns its last message. After a question, the run is repeated.
    fn follow(
        &self,
        worker: &mut Worker,
        order: &Order,
        watched_runs: usize,
        started: &mut dyn FnMut(),
    ) -> Result<Option<Message>, Failure> {
        if !worker.play(self.servers, &self.test.commands(), order)? {
            return Ok(None);
        }
        let began = leasehold_test_servers::now();
        let mut watch = (watched_runs > 0).then(|| worker.watch());
        let mut has_started = false;
        let mut was_stopped = false;
        let mut deadline = None;
        let real_limit = virtual_time::real_limit(&self.test.settings);
        let last = loop {
            if let Some(limit) = real_limit.filter(|limit| began.elapsed() > *limit) {
                worker.end();
                return Err(virtual_time::too_slow(limit));
            }
            let needs_core =
                self.test.settings.virtual_time && began.elapsed() <= virtual_time::TIME_ON_CORE;
            if has_started && !needs_core {
                started();
            }
            let mut pause = POLL;
            if let Some(watch) = &mut watch {
                let before = leasehold_test_servers::now();
                was_stopped |= self.look_for_other_servers(watch)?;
                pause = before.elapsed().clamp(WATCH, POLL);
                deadline = deadline.or_else(|| Some(began.elapsed() + self.time_on_other_redis()?));
                if !has_started && deadline.is_some_and(|deadline| began.elapsed() > deadline) {
                    worker.interrupt();
                }
            }
            match worker.receive(pause) {
                Ok(Some(Message::Started)) => has_started = true,
                Ok(Some(Message::Ended(log)))
                    if log.end == End::Interrupted && worker.is_interrupted() =>
                {
                    break Some(Message::Ended(Box::new(Log { end: End::TimedOut, ..*log })));
                }
                Ok(last) => break last,
                Err(RecvTimeoutError::Disconnected) => break None,
                Err(RecvTimeoutError::Timeout) if self.stop.load(Ordering::Relaxed) => {
                    worker.interrupt()
                }
                Err(RecvTimeoutError::Timeout) => {
                    if order.play.is_none() && !order.harness.has_instances() && !was_stopped {
                        self.progress.still_running(began.elapsed(), has_started);
                    }
                }
            }
        };
        if !was_stopped || self.stop.load(Ordering::Relaxed) {
            return Ok(last);
        }
        *worker = self.start(order).map_err(system("starting a run"))?;
        self.follow(worker, order, watched_runs - 1, started)
    }
}

impl Player for Workers<'_> {
    type Error = Failure;

    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, Failure> {
        let interrupted = || Ok(Log { end: End::Interrupted, ..Log::default() });
        if self.stop.load(Ordering::Relaxed) {
            return interrupted();
        }
        let system = system("starting a run");
        let keeper =
            self.keeper.filter(|_| order.schedule().is_none() && !order.harness.takes_turns());
        let order = Order { keeps_traffic: keeper.is_some(), ..order.clone() };
        if order.play.is_none() {
            *self.undisturbed.lock().unwrap_or_else(PoisonError::into_inner) = Some(order.clone());
        }
        let idle = || self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = idle().take().filter(|worker| worker.can_play(&order));
        let mut worker = kept.map_or_else(|| self.start(&order), Ok).map_err(system)?;
        let is_watched =
            order.is_first || order.is_checked() && !self.has_checked.swap(true, Ordering::Relaxed);
        // In virtual time, only `--setup` and `--verify` can reach another server.
        let is_virtual = self.test.settings.virtual_time;
        let is_watched =
            is_watched && (!is_virtual || order.harness.has_setup || order.harness.has_verify);
        if is_virtual && order.play.is_none() && !order.is_first {
            // Two runs that are to meet must start together, since little more than their start takes any time.
            started();
        }
        let last =
            self.follow(&mut worker, &order, usize::from(is_watched) * WATCHED_RUNS, started)?;
        match last {
            _ if self.stop.load(Ordering::Relaxed) => interrupted(),
            Some(Message::Ended(log)) => {
                if order.harness.has_instances() {
                    *idle() = Some(worker);
                }
                if let Some(keeper) = self.keeper.filter(|_| order.harness.has_check()) {
                    keeper.keep_whole(&order, &log)?;
                }
                let run = KeptRun { play: order.play, log: *log };
                keeper.map(|keeper| keeper.keep(&run)).transpose()?;
                Ok(run.into_log())
            }
            Some(Message::Failed(text)) => Err(Failure::Server(text)),
            Some(Message::Invalid(text)) => Err(broken_command(&text)),
            Some(Message::Refused(refusal)) => {
                Err(broken_command(&virtual_time::refused(&refusal)))
            }
            Some(Message::Started | Message::Located(_)) | None => {
                let status = worker.wait().map_err(system)?;
                Err(Failure::Server(format!("a run has ended without a result ({status})")))
            }
        }
    }

    fn show(&self, progress: Progress<'_>) {
        self.progress.show(progress);
    }
}

/// `text` may quote the output of the command, so its lines are masked and shortened.
fn broken_command(text: &str) -> Failure {
    let lines: Vec<String> =
        text.lines().map(|line| format!("{:.500}", masked_line(line))).collect();
    Failure::Command(lines.join("\n"))
}

fn system(what: &'static str) -> impl Fn(io::Error) -> TestServerError + Copy {
    move |error| TestServerError::System { what, error }
}

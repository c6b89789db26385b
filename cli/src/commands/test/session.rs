//! What happens in each run: the data is reset, the copies run, and the data is checked.

mod daemons;
mod job_wait;

use std::ffi::OsString;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use leasehold_adversary::{End, Endpoints, Log, Order, Runtime};
use rustix::process::Signal;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_local;

use super::daemon::{Daemon, Kind};
use super::environment::{Environment, shell};
use super::hooks::{Commands, Hooks};
use super::instance::Instance;
use super::worker::{Message, send, system};
use crate::exit::Failure;
use crate::servers::command;
use crate::servers::job::Job;
use daemons::watch_daemons;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_millis(300);
/// How long a web server or worker gets for what a run has left unfinished, once its locks are free.
const DRAINING: Duration = Duration::from_millis(300);
/// How long a copy may wait for its job after its run has ended. Starting the worker again takes about as long.
const FINISHING: Duration = Duration::from_secs(2);
const MUST_SUCCEED: &str = "; it must succeed before every run";

/// The user's processes.
pub(super) struct Session {
    command: Vec<OsString>,
    commands: Commands,
    environment: Rc<Environment>,
    /// Changes when the user ends the test.
    interruption: watch::Receiver<()>,
    daemons: Vec<Daemon>,
    copies: Vec<Instance>,
    /// Those of `--setup` and `--verify`, and copies that run outside a run.
    hooks: Vec<Job>,
    /// Whether the last run has ended before its copies.
    was_cut_short: bool,
}

impl Session {
    pub(super) fn new(
        command: &[OsString],
        commands: Commands,
        order: &Order,
        interruption: watch::Receiver<()>,
    ) -> Result<Session, Failure> {
        let environment = Environment::new(&order.harness, &commands)
            .map_err(system("creating a temporary directory"))?;
        Ok(Session {
            command: command.to_vec(),
            commands,
            environment: Rc::new(environment),
            interruption,
            daemons: Vec::new(),
            copies: Vec::new(),
            hooks: Vec::new(),
            was_cut_short: false,
        })
    }

    pub(super) async fn play(
        &mut self,
        runtime: &mut Runtime,
        order: &Order,
    ) -> Result<Log, Failure> {
        let mut interruption = self.interruption.clone();
        let interrupted = Log { end: End::Interrupted, ..Log::default() };
        let passed_before = tokio::select! {
            passed = self.prepare(runtime, order) => match passed {
                Ok(passed) => passed,
                Err(failure) => {
                    return runtime.failed_without_pose(order, &failure.to_string()).ok_or(failure);
                }
            },
            _ = interruption.changed() => return Ok(interrupted),
        };
        self.run_copies(runtime, order).await?;
        let mut log = Log { passed_before, ..runtime.finish().await };
        tokio::select! {
            biased;
            result = self.conclude(runtime, order, &mut log) => result.map(|()| log),
            _ = interruption.changed() => Ok(interrupted),
        }
    }

    /// These commands reach the servers of `--via` directly.
    fn hooks(&mut self, runtime: &Runtime) -> (Hooks<'_>, &mut Vec<Job>) {
        let endpoints = Endpoints { backends: Vec::new(), ..runtime.endpoints().clone() };
        (
            Hooks { commands: &self.commands, environment: &self.environment, endpoints },
            &mut self.hooks,
        )
    }

    /// Brings the programs and the data to the state in which each run begins.
    async fn restore(&mut self, runtime: &Runtime) -> Result<(), Failure> {
        if std::mem::take(&mut self.was_cut_short) && !self.daemons.is_empty() {
            runtime.flush().await?;
            tokio::time::sleep(DRAINING).await;
        }
        self.start_daemons(runtime).await?;
        // A server closes its port while it reloads.
        if let (Some(port), Some(server)) = (self.port(), self.daemon(Kind::Server)) {
            port.check_owner(&server.job).map_err(|text| server.failure(&text))?;
        }
        if !self.daemons.is_empty() {
            runtime.flush().await?;
        }
        self.reset(runtime, MUST_SUCCEED).await
    }

    /// Returns whether `--verify` passes already, if the order asks for that.
    async fn prepare(&mut self, runtime: &Runtime, order: &Order) -> Result<Option<bool>, Failure> {
        self.restore(runtime).await?;
        if !order.verifies_first() {
            return Ok(None);
        }
        let (hooks, jobs) = self.hooks(runtime);
        let Some(verified) =
            hooks.verify(&vec!["0"; order.harness.copies()].join(" "), jobs).await?
        else {
            return Ok(None);
        };
        // A check may create what it looks for.
        runtime.flush().await?;
        self.reset(runtime, MUST_SUCCEED).await?;
        Ok(Some(verified.code == 0))
    }

    async fn reset(&mut self, runtime: &Runtime, rule: &str) -> Result<(), Failure> {
        self.environment.clear().map_err(system("emptying $LEASEHOLD_STATE"))?;
        let (hooks, jobs) = self.hooks(runtime);
        hooks.setup(rule, jobs).await
    }

    async fn run_copies(&mut self, runtime: &mut Runtime, order: &Order) -> Result<(), Failure> {
        let handles = runtime.begin(order).await?;
        for daemon in &mut self.daemons {
            let file = self.environment.log_of_daemon(daemon.kind.name());
            let file = file.map_err(system("creating a temporary file"))?;
            daemon.report_to(Some((handles[0].for_server(), file)));
        }
        // While it is learned, a program may be waiting for a download.
        let may_idle = order.play.is_some() && !order.harness.takes_turns();
        let (started, mut starting) = mpsc::channel::<()>(1);
        let mut attending = Vec::new();
        for (number, handle) in handles.into_iter().enumerate() {
            let other = self.commands.other.as_deref().filter(|_| number == 1);
            let command = other.map_or_else(|| self.command.clone(), shell);
            let mut copy =
                Instance::new(number, command, Rc::clone(&self.environment), order.is_checked())?;
            if !order.defers(number) {
                copy.start(&handle)?;
            }
            attending.push(spawn_local(copy.attend(handle, started.clone(), may_idle)));
        }
        drop(started);
        spawn_local(async move {
            starting.recv().await;
            send(&Message::Started);
        });
        self.copies.clear();
        let mut ended = pin!(async {
            for task in attending {
                self.copies
                    .push(task.await.map_err(io::Error::other).map_err(system("running a copy"))?);
            }
            Ok(())
        });
        let needs_daemons = order.is_checked() || order.play.is_none();
        tokio::select! {
            result = &mut ended => return result,
            () = watch_daemons(&mut self.daemons, order), if needs_daemons => runtime.end(End::CutOff),
            _ = self.interruption.changed() => runtime.end(End::Interrupted),
        }
        ended.await
    }

    async fn conclude(
        &mut self,
        runtime: &Runtime,
        order: &Order,
        log: &mut Log,
    ) -> Result<(), Failure> {
        let is_complete = order.is_checked() && log.end == End::Decided;
        self.was_cut_short = !is_complete && !matches!(log.end, End::Exited(_));
        for daemon in &mut self.daemons {
            daemon.report_to(None);
            // One that needs a pose is started again, and judged then.
            let may_need_pose =
                order.may_need_other_pose(log) && !log.has_succeeded() && log.expects().is_some();
            if order.play.is_none() && !may_need_pose || order.is_checked() {
                daemon.check_running().await?;
            }
        }
        let may_have_open_job = self.commands.worker.is_some() && !self.copies_succeed().await;
        if is_complete || !self.daemons.is_empty() {
            for job in self.copies.iter_mut().filter_map(|copy| copy.job.as_mut()) {
                stop(job).await?;
            }
        }
        if order.is_first && log.has_succeeded() && self.commands.worker.is_some() {
            log.leaves_its_job = self.copy_that_leaves_its_job(runtime, order).await?;
        }
        if is_complete {
            let exits: Vec<String> = self
                .copies
                .iter()
                .filter_map(Instance::exit_code)
                .map(|code| code.to_string())
                .collect();
            let (hooks, jobs) = self.hooks(runtime);
            log.verified = hooks.verify(&exits.join(" "), jobs).await?;
        }
        // Such a job could go on in the next run.
        if may_have_open_job {
            self.stop_worker().await?;
        }
        Ok(())
    }

    /// Only that shows that their jobs are done. A copy that fails may have given up waiting.
    async fn copies_succeed(&mut self) -> bool {
        for copy in &mut self.copies {
            if !copy.succeeds(FINISHING).await {
                return false;
            }
        }
        true
    }

    /// Ends every child of this process. Call it once the runtime and its tasks are gone.
    pub(super) async fn close(mut self) -> Result<(), Failure> {
        // Their handles would keep the Redis servers alive.
        self.daemons.iter_mut().for_each(|daemon| daemon.report_to(None));
        let copies = self.copies.iter_mut().filter_map(|copy| copy.job.as_mut());
        let mut result = Ok(());
        for job in copies
            .chain(self.daemons.iter_mut().map(|daemon| &mut daemon.job))
            .chain(&mut self.hooks)
        {
            job.claim_all_children();
            result = result.and(stop(job).await);
        }
        result
    }
}

async fn stop(job: &mut Job) -> Result<(), Failure> {
    if !job.is_running() {
        return Ok(());
    }
    job.send(Signal::CONT);
    command::stop(job, GRACE).await.then_some(()).ok_or_else(|| {
        Failure::Server(
            "processes of the command are still running after SIGKILL; end them \
             as the user that they run as"
                .to_owned(),
        )
    })
}

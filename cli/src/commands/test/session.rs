//! What a worker does for each run: it resets the data, runs the copies, and has the data checked.

use std::ffi::OsString;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use leasehold_adversary::{End, Endpoints, Log, Order, Runtime};
use rustix::process::Signal;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_local;

use super::environment::{Environment, shell};
use super::hooks::{Commands, Hooks};
use super::instance::Instance;
use super::web_server::WebServer;
use super::worker::{Message, send, system};
use crate::exit::Failure;
use crate::servers::command;
use crate::servers::job::Job;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_millis(300);
/// How long a web server gets for the requests that a run has left unfinished, once their locks are free.
const DRAINING: Duration = Duration::from_millis(300);

/// The processes of a worker.
pub(super) struct Session {
    command: Vec<OsString>,
    commands: Commands,
    environment: Rc<Environment>,
    /// Changes when the user ends the test.
    interruption: watch::Receiver<()>,
    server: Option<WebServer>,
    copies: Vec<Instance>,
    /// Those of `--setup` and `--verify`.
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
        let environment = Environment::new(&order.harness, &commands.variables)
            .map_err(system("creating a temporary directory"))?;
        Ok(Session {
            command: command.to_vec(),
            commands,
            environment: Rc::new(environment),
            interruption,
            server: None,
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

    /// Returns whether `--verify` passes already, if the order asks for that.
    async fn prepare(&mut self, runtime: &Runtime, order: &Order) -> Result<Option<bool>, Failure> {
        if let (Some(line), Some(port)) = (self.commands.serve.clone(), self.environment.port) {
            if std::mem::take(&mut self.was_cut_short) {
                runtime.flush().await?;
                tokio::time::sleep(DRAINING).await;
            }
            // A fault may have crashed it.
            if !self.server.as_mut().is_some_and(|server| server.job.is_running()) {
                self.reset(runtime).await?;
                let server = WebServer::start(&line, &self.environment, runtime.endpoints())?;
                self.server.insert(server).await_port(port, self.commands.limit).await?;
            }
            runtime.flush().await?;
        }
        self.reset(runtime).await?;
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
        self.reset(runtime).await?;
        Ok(Some(verified.code == 0))
    }

    async fn reset(&mut self, runtime: &Runtime) -> Result<(), Failure> {
        self.environment.clear().map_err(system("emptying $LEASEHOLD_STATE"))?;
        let (hooks, jobs) = self.hooks(runtime);
        hooks.setup(jobs).await
    }

    async fn run_copies(&mut self, runtime: &mut Runtime, order: &Order) -> Result<(), Failure> {
        let handles = runtime.begin(order).await?;
        if let Some(server) = &self.server {
            let file =
                self.environment.log_of_server().map_err(system("creating a temporary file"))?;
            server.report_to(Some((handles[0].for_server(), file)));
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
        let server = self.server.as_ref().filter(|_| order.is_checked());
        tokio::select! {
            result = &mut ended => return result,
            Some(()) = async { server?.report_load().await } => {}
            _ = self.interruption.changed() => runtime.interrupt(),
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
        if is_complete || self.server.is_some() {
            for job in self.copies.iter_mut().filter_map(|copy| copy.job.as_mut()) {
                stop(job).await?;
            }
        }
        if let Some(server) = &mut self.server {
            server.report_to(None);
            // One that needs a pose is started again, and judged then.
            let may_need_pose =
                order.may_need_pose() && !log.has_succeeded() && log.expects().is_some();
            if order.play.is_none() && !may_need_pose || order.is_checked() {
                server.check_running().await?;
            }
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
        Ok(())
    }

    /// Ends every child of this process. Call it once the runtime and its tasks are gone.
    pub(super) async fn close(mut self) -> Result<(), Failure> {
        // Its handle would keep the Redis servers alive.
        self.server.iter().for_each(|server| server.report_to(None));
        let copies = self.copies.iter_mut().filter_map(|copy| copy.job.as_mut());
        let mut result = Ok(());
        for job in
            copies.chain(self.server.as_mut().map(|server| &mut server.job)).chain(&mut self.hooks)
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

//! What happens in each run: the data is reset, the copies run, and the data is checked.

mod daemons;
mod job_wait;

use std::ffi::OsString;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use leasehold_program_tester::{CopyHandle, End, Endpoints, Log, Order, Runtime};
use rustix::process::Signal;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_local;

use crate::command;
use crate::copy::CopyProcess;
use crate::daemon::Kind;
use crate::environment::{Environment, shell};
use crate::error::{Error, system};
use crate::hooks::{Commands, Hooks};
use crate::job::Job;
use crate::worker::{Message, send};
use daemons::Daemons;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_millis(300);
/// How long a web server or worker gets for what a run has left unfinished, once its locks are free.
const DRAINING: Duration = Duration::from_millis(300);
/// How long a copy may wait for its job after its run has ended. Starting the worker again takes about as long.
const FINISHING: Duration = Duration::from_secs(2);
const MUST_SUCCEED: &str = "; it must succeed before every run";

/// The user's processes.
pub(crate) struct Session {
    command: Vec<OsString>,
    commands: Commands,
    environment: Rc<Environment>,
    /// Changes when the user ends the test.
    interruption: watch::Receiver<()>,
    daemons: Daemons,
    copies: Vec<CopyProcess>,
    /// Those of `--setup` and `--verify`, and copies that run outside a run.
    hooks: Vec<Job>,
    /// Whether the last run may have left a job open in a web server: it has ended before its copies, or one has failed
    /// or been killed.
    was_cut_short: bool,
}

impl Session {
    pub(crate) fn new(
        command: &[OsString],
        commands: Commands,
        order: &Order,
        interruption: watch::Receiver<()>,
    ) -> Result<Session, Error> {
        let environment = Environment::new(&order.harness, &commands)
            .map_err(system("creating a temporary directory"))?;
        let environment = Rc::new(environment);
        Ok(Session {
            command: command.to_vec(),
            daemons: Daemons::new(commands.clone(), Rc::clone(&environment)),
            commands,
            environment,
            interruption,
            copies: Vec::new(),
            hooks: Vec::new(),
            was_cut_short: false,
        })
    }

    /// Plays one run. The user's commands have worked on one instance, so if they fail on several, the test goes on.
    pub(crate) async fn play(
        &mut self,
        runtime: &mut Runtime,
        order: &Order,
    ) -> Result<Log, Error> {
        if let Some(inquiry) = self.environment.inquiry.clone() {
            spawn_local(
                Rc::clone(&inquiry).answer(runtime.ask_about(self.commands.questions.clone())),
            );
            let result = self.try_to_play(runtime, order).await;
            inquiry.finish().await;
            return result;
        }
        match self.try_to_play(runtime, order).await {
            Err(Error::Command(text)) if order.harness.has_own_instances() => {
                self.stop_copies().await?;
                self.daemons.stop(|daemon| daemon.instance > 0).await?;
                // A job that is still open could go on in the next run.
                self.stop_workers().await?;
                self.was_cut_short = true;
                let failure_of_instances = Some(in_one_line(&text));
                Ok(Log { end: End::CutOff, failure_of_instances, ..Log::default() })
            }
            result => result,
        }
    }

    async fn try_to_play(&mut self, runtime: &mut Runtime, order: &Order) -> Result<Log, Error> {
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
        let endpoints = Endpoints { backends: Vec::new(), ..runtime.endpoints(0).clone() };
        (
            Hooks { commands: &self.commands, environment: &self.environment, endpoints },
            &mut self.hooks,
        )
    }

    /// Brings the data to the state in which each run begins, with so many instances of the web server and worker.
    async fn restore(&mut self, runtime: &Runtime, instances: usize) -> Result<(), Error> {
        self.daemons.stop(|daemon| daemon.instance >= instances).await?;
        if std::mem::take(&mut self.was_cut_short) && !self.daemons.all.is_empty() {
            runtime.flush().await?;
            tokio::time::sleep(DRAINING).await;
        }
        for instance in 0..instances {
            self.start_instance(instance, runtime).await?;
        }
        self.daemons.check_ports()?;
        if !self.daemons.all.is_empty() {
            runtime.flush().await?;
        }
        self.reset(runtime, MUST_SUCCEED).await
    }

    /// Starts the web server and the worker of an instance, unless they run.
    async fn start_instance(&mut self, instance: usize, runtime: &Runtime) -> Result<(), Error> {
        let missing = self.daemons.missing(instance);
        let Some((first, _)) = missing.first() else { return Ok(()) };
        let port = self.daemons.port(instance)?;
        let reserved = (*first == Kind::Server).then(|| port.reserve()).transpose()?;
        runtime.flush().await?;
        // The server or worker may need the data of `--setup` to start. But `--setup` may need the server's API, so it
        // is allowed to fail here.
        let early_setup = self.reset(runtime, "").await;
        drop(reserved);
        match (self.daemons.start(instance, runtime).await, early_setup) {
            (Err(Error::Command(text)), Err(earlier)) => {
                Err(Error::Command(format!("{text}\nBefore its start, {earlier}")))
            }
            (result, _) => result,
        }
    }

    async fn stop_copies(&mut self) -> Result<(), Error> {
        for job in self.copies.iter_mut().filter_map(|copy| copy.job.as_mut()) {
            stop(job).await?;
        }
        Ok(())
    }

    async fn stop_workers(&mut self) -> Result<(), Error> {
        self.daemons.stop(|daemon| daemon.kind == Kind::Worker).await
    }

    /// Returns whether `--verify` passes already, if the order asks for that.
    async fn prepare(&mut self, runtime: &Runtime, order: &Order) -> Result<Option<bool>, Error> {
        self.restore(runtime, if order.harness.has_own_instances() { order.copies() } else { 1 })
            .await?;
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

    async fn reset(&mut self, runtime: &Runtime, rule: &str) -> Result<(), Error> {
        self.environment.clear().map_err(system("emptying $LEASEHOLD_STATE"))?;
        let (hooks, jobs) = self.hooks(runtime);
        hooks.setup(rule, jobs).await
    }

    async fn run_copies(&mut self, runtime: &mut Runtime, order: &Order) -> Result<(), Error> {
        let handles = runtime.begin(order).await?;
        let for_daemons = Vec::from_iter(handles.iter().map(CopyHandle::for_output));
        self.daemons.report_to(&for_daemons)?;
        let (crash, crashes) = mpsc::unbounded_channel();
        // While it is learned, a program may be waiting for a download.
        let may_idle = order.play.is_some() && !order.harness.takes_turns();
        let (started, mut starting) = mpsc::channel::<()>(1);
        let mut attending = Vec::new();
        for (number, handle) in handles.into_iter().enumerate() {
            let other = self.commands.other.as_deref().filter(|_| number == 1);
            let command = other.map_or_else(|| self.command.clone(), shell);
            let mut copy = CopyProcess::new(
                number,
                command,
                Rc::clone(&self.environment),
                order,
                crash.clone(),
            )?;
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
        let (end, watched) = tokio::select! {
            result = &mut ended => return result,
            watched = self.daemons.watch((runtime, order), &for_daemons, crashes), if needs_daemons => (End::CutOff, watched),
            _ = self.interruption.changed() => (End::Interrupted, Ok(())),
        };
        runtime.end(end);
        ended.await.and(watched)
    }

    async fn conclude(
        &mut self,
        runtime: &Runtime,
        order: &Order,
        log: &mut Log,
    ) -> Result<(), Error> {
        if self.environment.inquiry.is_some() {
            return Ok(());
        }
        let is_complete = order.is_checked() && log.end == End::Decided;
        self.was_cut_short = !is_complete && log.end != End::Exited(Some(0));
        self.daemons.all.iter_mut().for_each(|daemon| daemon.report_to(None));
        for daemon in &mut self.daemons.all {
            // One that needs a pose is started again, and judged then.
            let may_need_pose =
                order.may_need_other_pose(log) && !log.has_succeeded() && log.expects().is_some();
            if order.play.is_none() && !may_need_pose || order.is_checked() {
                daemon.check_running().await?;
            }
        }
        let may_have_open_job = self.commands.worker.is_some() && !self.copies_succeed().await;
        if is_complete || order.harness.has_instances() {
            self.stop_copies().await?;
        }
        if order.is_first && log.has_succeeded() && self.commands.worker.is_some() {
            log.leaves_its_job = self.copy_that_leaves_its_job(runtime, order).await?;
        }
        if is_complete {
            let exits: Vec<String> = self
                .copies
                .iter()
                .filter_map(CopyProcess::exit_code)
                .map(|code| code.to_string())
                .collect();
            let (hooks, jobs) = self.hooks(runtime);
            log.verified = hooks.verify(&exits.join(" "), jobs).await?;
        }
        // Such a job could go on in the next run.
        if may_have_open_job {
            self.stop_workers().await?;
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
    pub(crate) async fn close(mut self) -> Result<(), Error> {
        // Their handles would keep the Redis servers alive.
        self.daemons.all.iter_mut().for_each(|daemon| daemon.report_to(None));
        let copies = self.copies.iter_mut().filter_map(|copy| copy.job.as_mut());
        let mut result = Ok(());
        for job in copies
            .chain(self.daemons.all.iter_mut().map(|daemon| &mut daemon.job))
            .chain(&mut self.hooks)
        {
            job.claim_all_children();
            result = result.and(stop(job).await);
        }
        result
    }
}

/// The first clause of an error about one of the user's commands, and the last line of its output. Whoever reads the log
/// hides the secrets in that.
fn in_one_line(error: &str) -> String {
    let what = error.split([';', '\n']).next().unwrap_or_default();
    let what = what.trim_end_matches(". Its output ends with:");
    match error.rsplit_once("\n  | ") {
        Some((_, last)) => format!("{what} ({})", last.trim()),
        None => what.to_owned(),
    }
}

async fn stop(job: &mut Job) -> Result<(), Error> {
    if !job.is_running() {
        return Ok(());
    }
    job.send(Signal::CONT);
    command::stop(job, GRACE).await.then_some(()).ok_or_else(|| {
        Error::System(
            "processes of the command are still running after SIGKILL; end them \
             as the user that they run as"
                .to_owned(),
        )
    })
}

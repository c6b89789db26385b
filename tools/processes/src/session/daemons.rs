//! Starts and stops the instances of a session's web server and worker, and watches them during a run.

use std::rc::Rc;
use std::time::Duration;

use leasehold_program_tester::{CopyHandle, Order, Runtime};
use rustix::process::Signal;
use tokio::sync::mpsc::UnboundedReceiver;

use super::stop;
use crate::copy::Crash;
use crate::daemon::{Daemon, Kind};
use crate::environment::Environment;
use crate::error::{Error, system};
use crate::hooks::Commands;
use crate::load;
use crate::port::Port;

/// A further instance may be idle while it starts for this long, beside three times the start of the first. One that
/// waits for a file of the first would otherwise hold the test up for a minute.
const IDLE_START: Duration = Duration::from_secs(5);

pub(super) struct Daemons {
    commands: Commands,
    environment: Rc<Environment>,
    pub(super) all: Vec<Daemon>,
    /// The longest start of a first instance.
    usual_start: Duration,
}

impl Daemons {
    pub(super) fn new(commands: Commands, environment: Rc<Environment>) -> Daemons {
        Daemons { commands, environment, all: Vec::new(), usual_start: Duration::ZERO }
    }

    pub(super) fn port(&self, instance: usize) -> Result<Port, Error> {
        let number = self.environment.port(instance).map_err(system("choosing a port"))?;
        Ok(Port { number, allows_any_owner: self.commands.allows_any_port })
    }

    /// The programs of an instance that do not run, each with its command. A fault may have crashed them.
    pub(super) fn missing(&mut self, instance: usize) -> Vec<(Kind, String)> {
        self.all.retain_mut(|daemon| daemon.job.is_running());
        let runs = |kind| self.all.iter().any(|it| (it.kind, it.instance) == (kind, instance));
        let wanted = [(Kind::Server, &self.commands.serve), (Kind::Worker, &self.commands.worker)];
        let missing = wanted.into_iter().filter(|(kind, _)| !runs(*kind));
        missing.filter_map(|(kind, line)| Some((kind, line.clone()?))).collect()
    }

    /// Starts what is missing of an instance, and waits until it is ready.
    pub(super) async fn start(&mut self, instance: usize, runtime: &Runtime) -> Result<(), Error> {
        let mut limits = self.commands.clone();
        if instance > 0 {
            limits.limit = limits.limit.min(IDLE_START + 3 * self.usual_start);
        }
        for (kind, line) in self.missing(instance) {
            let (port, clients) = (self.port(instance)?, runtime.clients(instance));
            let index = self.all.len();
            let endpoints = runtime.endpoints(instance);
            self.all.push(Daemon::start((kind, instance), &line, &self.environment, endpoints)?);
            let time = self.all[index]
                .await_start(&limits, async |job| match kind {
                    Kind::Server => port.is_open(job).await,
                    Kind::Worker => Ok(runtime.clients(instance) > clients),
                })
                .await?;
            if instance == 0 {
                self.usual_start = self.usual_start.max(time);
            }
        }
        Ok(())
    }

    /// Starts the first instance again. The connections of a web server that was killed keep its port for a minute, so
    /// one that does not ask for `SO_REUSEADDR` needs another.
    async fn start_after_crash(&mut self, runtime: &Runtime) -> Result<(), Error> {
        let started = self.start(0, runtime).await;
        if started.is_ok() || self.missing(0).iter().all(|(kind, _)| *kind != Kind::Server) {
            return started;
        }
        self.environment.forget_port(0);
        self.start(0, runtime).await
    }

    /// Stops the programs that `is_meant` selects.
    pub(super) async fn stop(&mut self, is_meant: impl Fn(&Daemon) -> bool) -> Result<(), Error> {
        while let Some(index) = self.all.iter().position(&is_meant) {
            stop(&mut self.all[index].job).await?;
            let mut daemon = self.all.remove(index);
            daemon.report_to(None);
            if daemon.kind == Kind::Server && daemon.instance > 0 {
                self.environment.forget_port(daemon.instance);
            }
        }
        Ok(())
    }

    /// Checks that no other program has taken the port of a web server, which closes it while it reloads.
    pub(super) fn check_ports(&self) -> Result<(), Error> {
        for server in self.all.iter().filter(|daemon| daemon.kind == Kind::Server) {
            self.port(server.instance)?
                .check_owner(&server.job)
                .map_err(|text| server.failure(&text))?;
        }
        Ok(())
    }

    /// From now on, the output and the load of each instance belong to the copy with its number.
    pub(super) fn report_to(&mut self, copies: &[CopyHandle]) -> Result<(), Error> {
        for daemon in &mut self.all {
            let file = self.environment.log_of_daemon(daemon.kind.name());
            let file = file.map_err(system("creating a temporary file"))?;
            daemon.report_to(Some((copies[daemon.instance].for_output(), file)));
        }
        Ok(())
    }

    /// Tells a checked run how busy the servers and workers are, and carries out its crashes. Returns if a worker ends
    /// by itself, since the copies would wait for it in vain.
    pub(super) async fn watch(
        &mut self,
        (runtime, order): (&Runtime, &Order),
        copies: &[CopyHandle],
        mut crashes: UnboundedReceiver<Crash>,
    ) -> Result<(), Error> {
        if self.all.is_empty() {
            drop(crashes);
            return std::future::pending().await;
        }
        while self.all.iter_mut().all(|it| it.kind == Kind::Server || it.job.is_running()) {
            self.all.iter_mut().filter(|_| order.is_checked()).for_each(Daemon::report_load);
            tokio::select! {
                () = async { copies[0].awake().await; tokio::time::sleep(load::INTERVAL).await } => {}
                Some(step) = crashes.recv() => match step {
                    // Crashes are played on one instance.
                    Crash::Kill => {
                        self.all.iter().for_each(|daemon| daemon.job.send(Signal::KILL));
                        self.stop(|_| true).await?;
                    }
                    Crash::Recover(ready) => {
                        self.start_after_crash(runtime).await?;
                        self.report_to(copies)?;
                        // The run may have ended meanwhile.
                        let _ = ready.send(());
                    }
                },
            }
        }
        Ok(())
    }
}

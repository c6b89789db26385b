//! Starts the web server and the queue's worker of a session, and watches them during a run.

use leasehold_adversary::{Order, Runtime};

use super::{Session, stop};
use crate::commands::test::daemon::{Daemon, Kind};
use crate::commands::test::load;
use crate::commands::test::port::Port;
use crate::exit::Failure;
use crate::servers::job::Job;

impl Session {
    pub(super) fn port(&self) -> Option<Port> {
        let allows_any_owner = self.commands.allows_any_port;
        self.environment.port.map(|number| Port { number, allows_any_owner })
    }

    pub(super) fn daemon(&mut self, kind: Kind) -> Option<&mut Daemon> {
        self.daemons.iter_mut().find(|daemon| daemon.kind == kind)
    }

    /// Starts the server and the worker, unless they run. A fault may have crashed them.
    pub(super) async fn start_daemons(&mut self, runtime: &Runtime) -> Result<(), Failure> {
        self.daemons.retain_mut(|daemon| daemon.job.is_running());
        let serve = self.commands.serve.clone().filter(|_| self.daemon(Kind::Server).is_none());
        let worker = self.commands.worker.clone().filter(|_| self.daemon(Kind::Worker).is_none());
        if serve.is_none() && worker.is_none() {
            return Ok(());
        }
        let server = serve.zip(self.port());
        let reserved = server.as_ref().map(|(_, port)| port.reserve()).transpose()?;
        runtime.flush().await?;
        // They may need its data, but it may also need their API.
        let early_setup = self.reset(runtime, "").await;
        drop(reserved);
        let started = async {
            if let Some((line, port)) = server {
                self.start(Kind::Server, &line, runtime, async |job| port.is_open(job).await)
                    .await?;
            }
            if let Some(line) = worker {
                let before = runtime.clients();
                self.start(Kind::Worker, &line, runtime, async |_| Ok(runtime.clients() > before))
                    .await?;
            }
            Ok(())
        };
        match (started.await, early_setup) {
            (Err(Failure::Command(text)), Err(earlier)) => {
                Err(Failure::Command(format!("{text}\nBefore its start, {earlier}")))
            }
            (result, _) => result,
        }
    }

    async fn start(
        &mut self,
        kind: Kind,
        line: &str,
        runtime: &Runtime,
        is_ready: impl AsyncFn(&Job) -> Result<bool, String>,
    ) -> Result<(), Failure> {
        let index = self.daemons.len();
        self.daemons.push(Daemon::start(kind, line, &self.environment, runtime.endpoints())?);
        self.daemons[index].await_start(&self.commands, is_ready).await
    }

    pub(super) async fn stop_worker(&mut self) -> Result<(), Failure> {
        let Some(worker) = self.daemon(Kind::Worker) else { return Ok(()) };
        stop(&mut worker.job).await
    }
}

/// Tells a checked run how busy they are. Returns if the worker ends, since the copies would wait for it in vain.
pub(super) async fn watch_daemons(daemons: &mut [Daemon], order: &Order) {
    if daemons.is_empty() {
        return std::future::pending().await;
    }
    while daemons.iter_mut().all(|daemon| daemon.kind == Kind::Server || daemon.job.is_running()) {
        daemons.iter_mut().filter(|_| order.is_checked()).for_each(Daemon::report_load);
        tokio::time::sleep(load::INTERVAL).await;
    }
}

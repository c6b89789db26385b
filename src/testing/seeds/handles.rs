//! What a test uses to start processes and tasks.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "testing-data")]
use redis::aio::MultiplexedConnection;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::processes::Instance;
use super::run::Run;
use super::tasks::Owner;
use super::user_code::{Main, RestartableMain, Task};
use super::{Observer, TestResult};
use crate::{Builder, Client, ConnectError};

/// One run of a test under [`simulate`](super::simulate). Cheap to clone.
///
/// A panic or an error in any task fails the test, even if nobody joins the task. The processes, and the
/// tasks of [`Sim::spawn`] and [`Process::spawn`], must have ended or been aborted when the test returns.
/// Tasks from `tokio::spawn` are dropped then.
#[derive(Clone)]
pub struct Sim {
    run: Arc<Run>,
}

impl fmt::Debug for Sim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sim").field("seed", &self.run.seed).finish_non_exhaustive()
    }
}

impl Sim {
    pub(super) fn new(run: &Arc<Run>) -> Sim {
        Sim { run: Arc::clone(run) }
    }

    /// Starts a process on a machine of its own, which runs `main` when its client has connected.
    /// Reports number the processes from 0, in the order of these calls.
    ///
    /// The handle is that of `main`: aborting it leaves the other tasks of the process running.
    pub fn process<F, R, T>(&self, main: F) -> JoinHandle<T>
    where
        F: FnOnce(Process) -> R + Send + 'static,
        R: Future<Output = TestResult<T>> + Send + 'static,
        T: Send + 'static,
    {
        self.start_process(Box::new(|process| Box::pin(main(process))))
    }

    fn start_process<T: Send + 'static>(&self, main: Main<'static, T>) -> JoinHandle<T> {
        let (run, instance) = (Arc::clone(&self.run), self.run.add_process(false));
        let start_delay = self.start_delay();
        self.run.spawn(async move {
            sleep(start_delay).await;
            run_main(&run, &instance, main).await
        })
    }

    /// Starts a process that a seed may kill, at any point where it waits, until `main` has returned.
    /// Later `main` is called again, with a new client. [`Process::restarts`] tells the calls apart.
    ///
    /// A killed process sends nothing more, so its locks stay until they expire, but requests that are
    /// under way still arrive. The future of `main` and the tasks of [`Process::spawn`] are dropped.
    /// Tasks from `tokio::spawn` go on, but no server hears from them.
    ///
    /// The handle has the result of the call that was not killed.
    pub fn restartable_process<F, R, T>(&self, mut main: F) -> JoinHandle<T>
    where
        F: FnMut(Process) -> R + Send + 'static,
        R: Future<Output = TestResult<T>> + Send + 'static,
        T: Send + 'static,
    {
        self.start_restartable_process(Box::new(move |process| Box::pin(main(process))))
    }

    fn start_restartable_process<T: Send + 'static>(
        &self,
        mut main: RestartableMain<T>,
    ) -> JoinHandle<T> {
        let (run, mut instance) = (Arc::clone(&self.run), self.run.add_process(true));
        let start_delay = self.start_delay();
        self.run.spawn(async move {
            sleep(start_delay).await;
            loop {
                let downtime = tokio::select! {
                    biased;
                    Ok(downtime) = run.allow_kill(instance.process) => downtime,
                    result = run_main(&run, &instance, Box::new(&mut main)) => return result,
                };
                sleep(downtime).await;
                instance = run.start_again(&instance);
            }
        })
    }

    /// Without this delay, the process that was started first would win most races.
    fn start_delay(&self) -> Duration {
        Duration::from_millis(self.random(0..4))
    }

    /// Starts a task outside all processes, such as a database. It is never paused.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = TestResult<T>> + Send + 'static,
    ) -> JoinHandle<T> {
        self.start_task(Box::pin(task))
    }

    fn start_task<T: Send + 'static>(&self, task: Task<T>) -> JoinHandle<T> {
        let run = Arc::clone(&self.run);
        self.run.spawn(async move { run.watch(Owner::Test, task).await })
    }

    /// Opens a connection to the data server, to prepare and check the data. No fault affects it, and its
    /// requests take no time. The code under test needs one from [`Process::redis`] or `Process::redis_url`.
    ///
    /// Needs the feature `testing-data`.
    #[cfg(feature = "testing-data")]
    pub async fn redis(&self) -> MultiplexedConnection {
        self.run.connect_to_data(None).await
    }

    /// Waits until all processes and their tasks have ended, and the requests for data that were then
    /// under way have run. It does not wait for tasks from `tokio::spawn`. In a process, it would wait
    /// for itself.
    pub async fn finished(&self) {
        while self.run.state().tasks.any_running() {
            self.run.task_ended.notified().await;
        }
        if self.run.state().has_url {
            // A request may still be in its socket, which is read before time passes.
            sleep(Duration::from_millis(1)).await;
        }
        if let Some(data) = self.run.data.get() {
            data.caught_up().await;
        }
    }

    /// Cancels the faults that have not begun, and waits until the others are over and what they have delayed has
    /// arrived, and Leasehold's clients can use every node again. Only clocks may still drift. After that, a test can
    /// demand progress.
    ///
    /// Keys that the faults have left behind stay until they expire, so allow for one more TTL, and for the pauses
    /// between your own retries.
    pub async fn end_faults(&self) {
        self.run.end_faults().await;
    }

    /// Returns a random number that follows from the seed.
    ///
    /// # Panics
    /// If the range is empty.
    #[track_caller]
    pub fn random(&self, range: Range<u64>) -> u64 {
        assert!(!range.is_empty(), "the range {range:?} has no numbers; choose a greater end");
        self.run.state().rng.between(range.start, range.end - 1)
    }
}

/// Connects the client of an instance, and then runs `main` as its main task.
async fn run_main<T>(run: &Arc<Run>, instance: &Instance, main: Main<'_, T>) -> T {
    let builder = run.seeds.client.simulated(&instance.host, Observer::new(run, instance));
    let client = connect(builder).await;
    let main = async {
        let process = Process { run: Arc::clone(run), instance: instance.clone(), client: client? };
        let result = main(process).await;
        run.recorder.record_end(instance.process);
        result
    };
    instance.host.run(run.watch(Owner::Process(instance.process), main)).await
}

/// A process may start during an outage, which is no failure of the test.
async fn connect(builder: Builder) -> Result<Client, ConnectError> {
    loop {
        match builder.clone().connect().await {
            Err(ConnectError::Unreachable { .. }) => sleep(Duration::from_secs(1)).await,
            result => return result,
        }
    }
}

/// A simulated process: a client, and tasks that are paused together with it. Cheap to clone.
#[derive(Clone)]
pub struct Process {
    run: Arc<Run>,
    instance: Instance,
    client: Client,
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("number", &self.instance.process).finish_non_exhaustive()
    }
}

impl Process {
    /// Returns its client. If a task that is not of this process acquires a lock with it, the process
    /// is not paused any more.
    pub fn client(&self) -> &Client {
        self.run.recorder.keys().uses_client = true;
        &self.client
    }

    /// Marks a step of work on `resource`, and fails the test if a later holder has taken one. Call it
    /// wherever the work relies on its lock.
    ///
    /// `holder` names one lease of this process, as its token does, and must be new for the next one. Holders
    /// are in the order of their first steps. This is not for work that a [fencing token](crate::Lock::fenced)
    /// protects, whose late steps do no harm.
    pub fn work_step(&self, resource: &str, holder: impl fmt::Display) {
        self.run.note_work(&self.instance, resource, holder.to_string());
    }

    /// Returns how often it has been killed and started again; see [`Sim::restartable_process`].
    pub fn restarts(&self) -> usize {
        self.instance.restarts
    }

    /// Returns a URL of the [data server](Self::redis), for `redis::Client`, `ConnectionManager`, pools
    /// and other async clients. It names a Unix socket of this process, whose messages meet its faults.
    ///
    /// Without this call, any socket fails the test. With it, the test must see to it that there are
    /// no others: they would follow neither the seed nor the virtual time.
    ///
    /// Needs the feature `testing-data`.
    #[cfg(all(unix, feature = "testing-data"))]
    pub fn redis_url(&self) -> String {
        self.run.url(&self.instance, super::fault::DATA_SERVER)
    }

    /// Returns a URL of each [node](super::Seeds::nodes), for a Redlock other than Leasehold's. They
    /// are like [that of the data server](Self::redis_url), but a restart breaks their connections.
    ///
    /// Needs the feature `testing-data`.
    #[cfg(all(unix, feature = "testing-data"))]
    pub fn node_urls(&self) -> Vec<String> {
        (0..self.run.nodes.len()).map(|node| self.run.url(&self.instance, node)).collect()
    }

    /// Opens a new connection to the data server: a simulated Redis server beside the nodes of the lock,
    /// which all processes share and which never loses data. Its messages meet the faults of the seed.
    ///
    /// As on a real connection, a request that has timed out may still run. The timeout is the default
    /// of the crate `redis`; [`MultiplexedConnection::set_response_timeout`] changes it. If the connection
    /// [breaks](super::Seeds::broken_connections), call this again.
    ///
    /// Needs the feature `testing-data`.
    #[cfg(feature = "testing-data")]
    pub async fn redis(&self) -> MultiplexedConnection {
        self.run.connect_to_data(Some(&self.instance)).await
    }

    /// Starts another task in this process. Unlike one from `tokio::spawn`, it is paused and killed with the process.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = TestResult<T>> + Send + 'static,
    ) -> JoinHandle<T> {
        self.start_task(Box::pin(task))
    }

    fn start_task<T: Send + 'static>(&self, task: Task<T>) -> JoinHandle<T> {
        let (run, Instance { process, host, .. }) = (Arc::clone(&self.run), self.instance.clone());
        let task =
            self.run.spawn(async move { host.run(run.watch(Owner::Process(process), task)).await });
        self.run.add_task(&self.instance, task.abort_handle());
        task
    }
}

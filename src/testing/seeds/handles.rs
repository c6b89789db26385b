//! What a test uses to start processes and tasks.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "testing-data")]
use redis::aio::MultiplexedConnection;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::run::Run;
use super::tasks::Owner;
use super::{Observer, TestResult};
use crate::testing::Host;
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
        let run = Arc::clone(&self.run);
        let (number, host) = run.add_host();
        // Otherwise the process that was started first would win most races.
        let start_delay = Duration::from_millis(self.random(0..4));
        self.run.spawn(async move {
            sleep(start_delay).await;
            let client =
                connect(run.seeds.client.simulated(&host, Observer::new(&run, number))).await;
            let main = async {
                main(Process { run: Arc::clone(&run), number, host: host.clone(), client: client? })
                    .await
            };
            host.run(run.watch(Owner::Process(number), main)).await
        })
    }

    /// Starts a task outside all processes, such as a database. It is never paused.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = TestResult<T>> + Send + 'static,
    ) -> JoinHandle<T> {
        let run = Arc::clone(&self.run);
        self.run.spawn(async move { run.watch(Owner::Test, task).await })
    }

    /// Opens a connection to the data server, to prepare and check the data. It meets no faults, and its
    /// requests take no time. The code under test needs one from [`Process::redis`].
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
        if let Some(data) = self.run.data.get() {
            data.caught_up().await;
        }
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
    number: usize,
    host: Host,
    client: Client,
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("number", &self.number).finish_non_exhaustive()
    }
}

impl Process {
    /// Returns its client. If a task that is not of this process acquires a lock with it, the process
    /// is not paused any more.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Opens a new connection to the data server: a simulated Redis server beside the nodes of the lock,
    /// which all processes share and which never loses data. Its messages meet the faults of the seed.
    ///
    /// As on a real connection, a request that has timed out may still run. The timeout is the default
    /// of the crate `redis`; [`MultiplexedConnection::set_response_timeout`] changes it.
    ///
    /// Needs the feature `testing-data`.
    #[cfg(feature = "testing-data")]
    pub async fn redis(&self) -> MultiplexedConnection {
        self.run.connect_to_data(Some((self.number, self.host.clone()))).await
    }

    /// Starts another task in this process. Unlike one from `tokio::spawn`, it is paused with the process.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = TestResult<T>> + Send + 'static,
    ) -> JoinHandle<T> {
        let Process { run, number, host, .. } = self.clone();
        self.run.spawn(async move { host.run(run.watch(Owner::Process(number), task)).await })
    }
}

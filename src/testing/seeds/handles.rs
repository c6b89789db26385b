//! What a test uses to start processes and tasks.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::run::Run;
use super::tasks::Owner;
use super::{Observer, TestResult};
use crate::testing::Host;
use crate::{Builder, Client, ConnectError};

/// One run of a test under [`simulate`](super::simulate). Cheap to clone.
///
/// A panic or an error in any task fails the test, even if nobody joins the task. Each task must have
/// ended or been aborted when the test returns.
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

    /// Waits until all processes and tasks have ended. In one of them, it would wait for itself.
    pub async fn finished(&self) {
        while self.run.state().tasks.any_running() {
            self.run.task_ended.notified().await;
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
    /// Returns its client. Only tasks of this process may acquire locks with it.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Starts another task in this process. Use it in place of `tokio::spawn`.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = TestResult<T>> + Send + 'static,
    ) -> JoinHandle<T> {
        let Process { run, number, host, .. } = self.clone();
        self.run.spawn(async move { host.run(run.watch(Owner::Process(number), task)).await })
    }
}

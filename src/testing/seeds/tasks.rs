//! Watches each poll of the user's code, so that no failure depends on somebody joining a task.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use tokio::runtime::Handle;
use tokio::task::{self, JoinHandle};

use super::TestResult;
use super::failure::Problem;
use super::fault::Injected;
use super::inject::USUAL_ROUND_TRIP_MS;
use super::run::Run;

/// Virtual time passes only when all tasks wait, so a loop that merely yields would never end.
pub(super) const MAX_POLLS_PER_INSTANT: u32 = 200_000;

/// Whose code a task runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Test,
    Process(usize),
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Owner::Test => f.write_str("the test"),
            Owner::Process(number) => write!(f, "process {number}"),
        }
    }
}

#[derive(Default)]
pub(super) struct Tasks {
    /// The owner of the task that is being polled; `None` for one from `tokio::spawn`.
    pub(super) current: Option<Owner>,
    /// Whether there has been such a task. Tokio has no stable way to wrap it, so it cannot be paused.
    pub(super) has_plain_tasks: bool,
    pub(super) has_test_ended: bool,
    running: usize,
    /// How many tasks the simulation has spawned during this poll.
    spawned: usize,
    last_poll_ms: u64,
    polls_at_instant: u32,
    /// The task of each process that was polled last.
    last_of_process: BTreeMap<usize, Option<task::Id>>,
    /// The tasks that wait for a slow request, each with the place of that fault among those that have begun.
    held_up: Vec<(task::Id, usize)>,
}

impl Tasks {
    pub(super) fn any_running(&self) -> bool {
        self.running > 0
    }

    /// A request is sent just after the poll of the task that wants it. When that task runs again although the
    /// request is still slow, its timeout has passed.
    pub(super) fn watch_last_task(&mut self, process: usize, fault: usize) {
        if let Some(&Some(task)) = self.last_of_process.get(&process) {
            self.held_up.push((task, fault));
        }
    }

    fn note_poll_of_process(&mut self, process: usize, now_ms: u64, injected: &mut [Injected]) {
        let task = task::try_id();
        self.last_of_process.insert(process, task);
        for &(held_up, fault) in &self.held_up {
            let waited_ms = now_ms - injected[fault].at_ms;
            if task == Some(held_up) && waited_ms > USUAL_ROUND_TRIP_MS {
                injected[fault].waited_ms.get_or_insert(waited_ms);
            }
        }
    }
}

/// Counts a task until it ends or is aborted.
struct Running(Arc<Run>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.state().tasks.running -= 1;
        self.0.task_ended.notify_waiters();
    }
}

impl Run {
    /// Spawns a task that the test need not wait for.
    pub(super) fn spawn_background<F>(&self, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.spawning(|| tokio::spawn(task))
    }

    /// Calls a function that spawns one task of the simulation.
    pub(super) fn spawning<T>(&self, spawn: impl FnOnce() -> T) -> T {
        self.state().tasks.spawned += 1;
        spawn()
    }

    /// Spawns a task that must end before the test does.
    pub(super) fn spawn<F>(self: &Arc<Run>, task: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.state().tasks.running += 1;
        let running = Running(Arc::clone(self));
        self.spawn_background(async move {
            let _running = running;
            task.await
        })
    }

    /// Runs code of the user. If that fails, the run ends and this never returns.
    pub(super) async fn watch<T>(
        &self,
        owner: Owner,
        code: impl Future<Output = TestResult<T>>,
    ) -> T {
        let mut code = pin!(code);
        poll_fn(|cx| {
            self.poll(owner, || code.as_mut().poll(cx)).unwrap_or_else(|problem| {
                self.fail(problem);
                Poll::Pending
            })
        })
        .await
    }

    fn poll<T>(
        &self,
        owner: Owner,
        poll: impl FnOnce() -> Poll<TestResult<T>>,
    ) -> Result<Poll<T>, Problem> {
        self.begin_poll(owner)?;
        let metrics = Handle::current().metrics();
        let tasks_before = metrics.num_alive_tasks();
        let polled = catch_unwind(AssertUnwindSafe(poll));
        self.end_poll(metrics.num_alive_tasks().saturating_sub(tasks_before));
        let polled = polled.map_err(|panic| panic_problem(&*panic))?;
        Ok(polled.map_err(|error| Problem::Error { owner, message: error.to_string() })?)
    }

    /// No task can end during the poll of another, because there is only one thread.
    fn end_poll(&self, new_tasks: usize) {
        let tasks = &mut self.state().tasks;
        tasks.current = None;
        tasks.has_plain_tasks |= new_tasks > tasks.spawned;
    }

    fn begin_poll(&self, owner: Owner) -> Result<(), Problem> {
        self.progress.advance(self.seed);
        let elapsed = self.elapsed();
        // `tokio::time::advance` moves the time without parking the thread.
        leasehold_libc::set_elapsed(elapsed);
        let now_ms = elapsed.as_millis() as u64;
        let state = &mut *self.state();
        if let Some(problem) = &state.problem {
            return Err(problem.clone());
        }
        let tasks = &mut state.tasks;
        if tasks.has_test_ended {
            return Err(Problem::Unfinished);
        }
        if tasks.last_poll_ms != now_ms {
            tasks.last_poll_ms = now_ms;
            tasks.polls_at_instant = 0;
        }
        tasks.polls_at_instant += 1;
        if let Owner::Process(process) = owner {
            tasks.note_poll_of_process(process, now_ms, &mut state.injected);
        }
        tasks.current = Some(owner);
        tasks.spawned = 0;
        if tasks.polls_at_instant > MAX_POLLS_PER_INSTANT { Err(Problem::BusyLoop) } else { Ok(()) }
    }
}

/// For a panic that our hook does not see, as when the program has replaced it.
fn panic_problem(payload: &(dyn Any + Send)) -> Problem {
    let message = payload.downcast_ref::<String>().map(String::as_str);
    let message = message.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
    Problem::Panic { place: "panicked:".to_owned(), message: message.to_owned() }
}

//! One run of the test, in a runtime of its own.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::data::DataServer;
use super::draw::Stream;
use super::failure::Problem;
use super::fault::{Fault, Injected};
use super::history::{History, Recorder};
use super::observer::{Locks, Moment};
use super::search::Search;
use super::tasks::{Owner, Tasks};
use super::watchdog::Progress;
use super::{Seeds, Sim, TestResult};
use crate::testing::injector::Injector;
use crate::testing::rng::Rng;
use crate::testing::{Host, Nodes, network, panics};

/// Equal for two runs that did the same.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) problem: Option<Problem>,
    pub(super) end_ms: u64,
    pub(super) processes: usize,
    pub(super) requests: Vec<Moment>,
    pub(super) grants: Vec<Moment>,
    pub(super) lost_leases: u64,
    pub(super) injected: Vec<Injected>,
    /// Of processes, and not of the test itself.
    pub(super) data_requests: usize,
    pub(super) has_data_server: bool,
    pub(super) has_plain_tasks: bool,
    pub(super) never_paused: BTreeSet<usize>,
    pub(super) history: History,
    digest: u64,
}

/// What the tasks of a run share.
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) seeds: Seeds,
    pub(super) faults: Vec<Fault>,
    pub(super) nodes: Nodes,
    pub(super) injector: Injector,
    /// How long a message takes at most without a fault.
    pub(super) calm_us: u64,
    pub(super) data: OnceLock<DataServer>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) progress: Arc<Progress>,
    pub(super) task_ended: Notify,
    failed: Arc<Notify>,
    started: Instant,
    state: Mutex<State>,
}

pub(super) struct State {
    /// One for each process.
    pub(super) hosts: Vec<Host>,
    pub(super) tasks: Tasks,
    pub(super) locks: Locks,
    pub(super) injected: Vec<Injected>,
    pub(super) data_requests: usize,
    /// The processes whose client and code cannot be paused together.
    pub(super) never_paused: BTreeSet<usize>,
    pub(super) rng: Rng,
    pub(super) problem: Option<Problem>,
}

impl<F: Fn(Sim) -> R, R: Future<Output = TestResult>> Search<F> {
    pub(super) fn run(&self, seed: u64, faults: &[Fault]) -> Outcome {
        let has_thread = Arc::new(AtomicBool::new(false));
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().start_paused(true).on_thread_start({
            let has_thread = Arc::clone(&has_thread);
            move || has_thread.store(true, Ordering::Relaxed)
        });
        let runtime = builder.build().unwrap_or_else(|error| {
            unreachable!("a runtime without I/O needs no resources: {error}")
        });
        let run = runtime.block_on(async { Arc::new(self.start(seed, faults)) });
        let mut test =
            Box::pin(run.watch(Owner::Test, async { (self.test)(Sim::new(&run)).await }));
        let (mut outcome, panics) =
            panics::collect_with_alarm(&run.failed, || runtime.block_on(run.complete(&mut test)));
        // This drops the tasks from `tokio::spawn`, and the futures of a test that has failed. A panic
        // in their destructors must not hide that failure.
        drop(panics::collect(|| {
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(move || {
                runtime.block_on(async { drop(test) });
            }))
        }));
        if has_thread.load(Ordering::Relaxed) {
            outcome.problem = Some(Problem::Thread);
        } else if let Some(panic) = panics.first() {
            // The hook knows the place, and also sees the panics of clients, destructors and plain tasks.
            outcome.problem = Some(Problem::from_panic(panic));
        }
        outcome
    }

    fn start(&self, seed: u64, faults: &[Fault]) -> Run {
        let nodes = Nodes::start(self.seeds.nodes);
        // Without faults no request may time out, even for a lock with a short TTL of its own.
        let calm_us = (self.config.settings().node_timeout.unsigned_abs() / 8).clamp(1, 2_000);
        Run {
            seed,
            seeds: self.seeds.clone(),
            faults: faults.to_vec(),
            injector: Injector::new(&nodes, calm_us, Stream::Delays.of(seed)),
            nodes,
            calm_us,
            data: OnceLock::new(),
            recorder: Arc::new(Recorder::new(network::now())),
            progress: Arc::clone(&self.progress),
            task_ended: Notify::new(),
            failed: Arc::default(),
            started: network::now(),
            state: Mutex::new(State {
                hosts: Vec::new(),
                tasks: Tasks::default(),
                locks: Locks::default(),
                injected: Vec::new(),
                data_requests: 0,
                never_paused: BTreeSet::new(),
                rng: Stream::Test.of(seed),
                problem: None,
            }),
        }
    }
}

impl Run {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn elapsed(&self) -> Duration {
        network::now() - self.started
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.elapsed().as_millis() as u64
    }

    /// Ends the run. The first problem counts.
    pub(super) fn fail(&self, problem: Problem) {
        self.state().problem.get_or_insert(problem);
        self.failed.notify_one();
    }

    async fn complete(&self, test: impl Future<Output = ()>) -> Outcome {
        let test = async {
            test.await;
            self.state().tasks.has_test_ended = true;
            if self.state().tasks.any_running() {
                // Tasks that the test has aborted need a turn to end.
                sleep(Duration::from_millis(1)).await;
            }
            if self.state().tasks.any_running() {
                self.fail(Problem::Unfinished);
            }
        };
        tokio::select! {
            biased;
            () = self.failed.notified() => {}
            () = test => {}
            () = self.time_is_up() => self.fail(self.why_endless()),
        }
        let data_digest = self.data.get().map(DataServer::digest);
        let history = self.recorder.history().clone();
        let state = self.state();
        Outcome {
            problem: state.problem.clone(),
            end_ms: self.now_ms(),
            processes: state.hosts.len(),
            requests: state.locks.requests.clone(),
            grants: state.locks.grants.clone(),
            lost_leases: state.locks.lost(),
            injected: state.injected.clone(),
            data_requests: state.data_requests,
            has_data_server: data_digest.is_some(),
            has_plain_tasks: state.tasks.has_plain_tasks,
            never_paused: state.never_paused.clone(),
            history,
            digest: self.nodes.digest() ^ data_digest.unwrap_or(0),
        }
    }

    fn why_endless(&self) -> Problem {
        let locks = &self.state().locks;
        locks.deadlock().map_or_else(|| Problem::Endless(locks.waits()), Problem::Deadlock)
    }

    async fn time_is_up(&self) {
        let extra_ms = self.faults.iter().map(|fault| fault.may_cost_ms).sum();
        let limit = self.seeds.time_limit.saturating_add(Duration::from_millis(extra_ms));
        while self.elapsed() < limit {
            // The clients may work for long while all tasks of the test wait.
            self.progress.advance(self.seed);
            sleep((limit - self.elapsed()).min(Duration::from_secs(10))).await;
        }
    }
}

//! One run of the test, in a runtime of its own.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::draw::Stream;
use super::failure::Problem;
use super::fault::{Fault, Injected};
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
    digest: u64,
}

/// What the tasks of a run share.
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) seeds: Seeds,
    pub(super) faults: Vec<Fault>,
    pub(super) nodes: Nodes,
    pub(super) injector: Injector,
    pub(super) progress: Arc<Progress>,
    pub(super) task_ended: Notify,
    failed: Notify,
    started: Instant,
    state: Mutex<State>,
}

pub(super) struct State {
    /// One for each process.
    pub(super) hosts: Vec<Host>,
    pub(super) tasks: Tasks,
    pub(super) locks: Locks,
    pub(super) injected: Vec<Injected>,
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
        let (mut outcome, panics) = panics::collect(|| runtime.block_on(run.complete(&mut test)));
        // Only a run that has failed leaves futures of the test behind. A panic in their destructors
        // must not hide that failure.
        drop(panics::collect(|| {
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(move || {
                runtime.block_on(async { drop(test) });
            }))
        }));
        if has_thread.load(Ordering::Relaxed) {
            outcome.problem = Some(Problem::ForeignTask);
        } else if let Some(panic) = panics.first() {
            // The hook knows the place, and also sees the panics of clients and destructors.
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
            progress: Arc::clone(&self.progress),
            task_ended: Notify::new(),
            failed: Notify::new(),
            started: network::now(),
            state: Mutex::new(State {
                hosts: Vec::new(),
                tasks: Tasks::default(),
                locks: Locks::default(),
                injected: Vec::new(),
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
            () = self.time_is_up() => self.fail(Problem::Endless),
        }
        let state = self.state();
        Outcome {
            problem: state.problem.clone(),
            end_ms: self.now_ms(),
            processes: state.hosts.len(),
            requests: state.locks.requests.clone(),
            grants: state.locks.grants.clone(),
            lost_leases: state.locks.lost(),
            injected: state.injected.clone(),
            digest: self.nodes.digest(),
        }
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

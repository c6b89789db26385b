//! One run of the test, in a runtime of its own.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::data::DataServer;
use super::draw::{Lock, Stream};
use super::failure::Problem;
use super::fault::{Fault, Injected, Kind};
use super::history::{History, Recorder, Step};
use super::keys::KeyCount;
use super::observer::{Locks, Moment};
use super::processes::ProcessState;
use super::requests::{Names, Sent};
use super::search::Search;
use super::tasks::{Owner, Tasks};
use super::watchdog::Progress;
use super::work::{Work, WorkCount};
use super::{Seeds, Sim, clocks};
use crate::testing::injector::Injector;
use crate::testing::rng::Rng;
use crate::testing::{Nodes, network, panics};

thread_local! {
    static CURRENT: RefCell<Weak<Run>> = const { RefCell::new(Weak::new()) };
}

/// Fails the run on this thread, and returns whether there is one. An error alone could be swallowed.
pub(crate) fn refuses_real_client() -> bool {
    CURRENT.with_borrow(Weak::upgrade).inspect(|run| run.fail(Problem::RealClient)).is_some()
}

/// Equal for two runs that did the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) problem: Option<Problem>,
    pub(super) end_ms: u64,
    pub(super) processes: usize,
    /// The numbers of the processes that may be killed.
    pub(super) restartable: Vec<usize>,
    pub(super) requests: Vec<Moment>,
    pub(super) grants: Vec<Moment>,
    pub(super) lost_leases: u64,
    pub(super) injected: Vec<Injected>,
    /// The requests of processes and their clients, as long as faults could begin.
    pub(super) sent: Vec<Sent>,
    pub(super) work: WorkCount,
    /// Of processes, and not of the test itself.
    pub(super) data_requests: usize,
    /// Through the URLs of nodes.
    pub(super) node_requests: usize,
    /// When a process gave a key a TTL, other than through its client.
    pub(super) ttls: Vec<Moment>,
    pub(super) keys: BTreeMap<String, KeyCount>,
    pub(super) uses_client: bool,
    pub(super) lock: Lock,
    pub(super) has_seeded_clocks: bool,
    pub(super) has_data_server: bool,
    pub(super) has_url: bool,
    pub(super) has_plain_tasks: bool,
    pub(super) never_paused: BTreeSet<usize>,
    pub(super) history: History,
    pub(super) steps: Vec<Step>,
    digest: u64,
}

/// What the tasks of a run share.
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) seeds: Seeds,
    pub(super) faults: Vec<Fault>,
    pub(super) lock: Lock,
    pub(super) has_seeded_clocks: bool,
    pub(super) nodes: Nodes,
    #[cfg(all(unix, feature = "testing-data"))]
    pub(super) node_links: OnceLock<super::node_urls::NodeLinks>,
    /// The first thing that a server has refused although real Redis has it.
    pub(super) unsupported: Arc<OnceLock<(usize, String)>>,
    pub(super) injector: Injector,
    /// How long a message takes at most without a fault.
    pub(super) calm_us: u64,
    pub(super) guard_ms: u64,
    pub(super) data: OnceLock<DataServer>,
    #[cfg(all(unix, feature = "testing-data"))]
    pub(super) sockets: Arc<super::sockets::Sockets>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) progress: Arc<Progress>,
    pub(super) task_ended: Notify,
    pub(super) fault_shortened: Notify,
    pub(super) request_sent: Notify,
    pub(super) failed: Arc<Notify>,
    started: Instant,
    state: Mutex<State>,
}

pub(super) struct State {
    pub(super) processes: Vec<ProcessState>,
    pub(super) tasks: Tasks,
    pub(super) locks: Locks,
    pub(super) injected: Vec<Injected>,
    /// Whether the test has called `Sim::end_faults`.
    pub(super) are_faults_over: bool,
    pub(super) sent: Vec<Sent>,
    #[cfg_attr(not(feature = "testing-data"), expect(dead_code, reason = "no data server"))]
    pub(super) names: Names,
    pub(super) work: Work,
    pub(super) data_requests: usize,
    pub(super) node_requests: usize,
    pub(super) has_url: bool,
    /// The processes whose client and code cannot be paused together.
    pub(super) never_paused: BTreeSet<usize>,
    pub(super) rng: Rng,
    pub(super) problem: Option<Problem>,
}

impl Search {
    pub(super) fn run(&self, seed: u64, lock: Lock, faults: &[Fault]) -> Outcome {
        let run = || self.run_on_this_thread(seed, lock, faults);
        let outcome =
            if self.has_seeded_clocks { clocks::on_seeded_thread(seed, run) } else { run() };
        #[cfg(all(unix, feature = "testing-data"))]
        if self.sockets.finish() {
            return self.run(seed, lock, faults);
        }
        outcome
    }

    fn run_on_this_thread(&self, seed: u64, lock: Lock, faults: &[Fault]) -> Outcome {
        let has_thread = Arc::new(AtomicBool::new(false));
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().start_paused(true).on_thread_start({
            let has_thread = Arc::clone(&has_thread);
            move || has_thread.store(true, Ordering::Relaxed)
        });
        #[cfg(all(unix, feature = "testing-data"))]
        self.sockets.prepare(&mut builder, seed);
        clocks::seed_select(&mut builder, seed);
        if self.has_seeded_clocks {
            clocks::follow(&mut builder);
        }
        #[expect(clippy::expect_used, reason = "it fails the test, and says why")]
        let runtime = builder.build().expect("a runtime needs at most a few open files");
        let run = runtime.block_on(async { Arc::new(self.start(seed, lock, faults)) });
        CURRENT.set(Arc::downgrade(&run));
        let begin =
            || self.test.lock().unwrap_or_else(PoisonError::into_inner).begin(Sim::new(&run));
        let mut test = Box::pin(run.watch(Owner::Test, async { begin().await }));
        let (mut outcome, panics) =
            panics::collect_with_alarm(&run.failed, || runtime.block_on(run.complete(&mut test)));
        // This drops the tasks from `tokio::spawn`, and the futures of a test that has failed. A panic
        // in their destructors must not hide that failure.
        drop(panics::collect(|| {
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(move || {
                runtime.block_on(async { drop(test) });
            }))
        }));
        CURRENT.take();
        if has_thread.load(Ordering::Relaxed) {
            outcome.problem = Some(Problem::Thread);
        } else if let Some(panic) = panics.first() {
            outcome.note_panic(panic);
        }
        outcome
    }

    fn start(&self, seed: u64, lock: Lock, faults: &[Fault]) -> Run {
        let nodes = Nodes::start(self.seeds.nodes);
        // Without faults no request may time out, even for a lock with a short TTL of its own.
        let calm_us = (self.config.settings().node_timeout.unsigned_abs() / 8).clamp(1, 2_000);
        let recorder = Arc::new(Recorder::new(network::now()));
        *self.progress.recorder() = Some(Arc::clone(&recorder));
        Run {
            seed,
            seeds: self.seeds.clone(),
            faults: faults.to_vec(),
            injector: Injector::new(&nodes, calm_us, Stream::Delays.of(seed)),
            lock,
            has_seeded_clocks: self.has_seeded_clocks,
            nodes,
            #[cfg(all(unix, feature = "testing-data"))]
            node_links: OnceLock::new(),
            unsupported: Arc::default(),
            calm_us,
            guard_ms: self.seeds.guard_ms(&self.config),
            data: OnceLock::new(),
            #[cfg(all(unix, feature = "testing-data"))]
            sockets: Arc::clone(&self.sockets),
            recorder,
            progress: Arc::clone(&self.progress),
            task_ended: Notify::new(),
            fault_shortened: Notify::new(),
            request_sent: Notify::new(),
            failed: Arc::default(),
            started: network::now(),
            state: Mutex::new(State {
                processes: Vec::new(),
                tasks: Tasks::default(),
                locks: Locks::default(),
                injected: Vec::new(),
                are_faults_over: false,
                sent: Vec::new(),
                names: Names::default(),
                work: Work::default(),
                data_requests: 0,
                node_requests: 0,
                has_url: false,
                never_paused: BTreeSet::new(),
                rng: Stream::Test.of(seed),
                problem: None,
            }),
        }
    }
}

impl Outcome {
    /// What has become of a planned fault, if it has begun.
    pub(super) fn injection_of(&self, fault: &Fault) -> Option<&Injected> {
        self.injected.iter().find(|it| (it.trigger, it.kind) == (fault.trigger, fault.kind))
    }

    /// Whether a repetition of this run has the same failure. Ids in its message may differ.
    pub(super) fn recurs_in(&self, again: &Outcome) -> bool {
        let (Some(problem), Some(other)) = (&self.problem, &again.problem) else { return false };
        problem.is_like(other) || (self.end_ms == again.end_ms && problem.has_source_of(other))
    }

    /// The panic hook knows the place, and also sees the panics of clients, destructors and plain tasks.
    fn note_panic(&mut self, panic: &str) {
        let has_kill = self.injected.iter().any(|fault| fault.kind == Kind::Kill);
        self.problem = Some(match self.problem {
            // The panic may follow from these.
            Some(Problem::Unsupported { .. } | Problem::RealClient | Problem::Sockets(_)) => return,
            // A watched task would have reported its panic.
            None if has_kill => Problem::from_panic_after_kill(panic),
            Some(_) | None => Problem::from_panic(panic),
        });
    }
}

impl Run {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn elapsed(&self) -> Duration {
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

    async fn complete(self: &Arc<Run>, test: impl Future<Output = ()>) -> Outcome {
        self.trigger_on_ttls();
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
        let digest = self.nodes.digest() ^ data_digest.unwrap_or(0);
        let unsupported = self.unsupported.get().cloned();
        let unsupported =
            unsupported.map(|(server, missing)| Problem::Unsupported { server, missing });
        let history = self.recorder.take_history();
        let keys = std::mem::take(&mut *self.recorder.keys());
        let state = self.state();
        let restartable = state.processes.iter().filter(|process| process.is_restartable);
        Outcome {
            problem: unsupported.or_else(|| state.problem.clone()),
            end_ms: self.now_ms(),
            processes: state.processes.len(),
            restartable: restartable.map(|it| it.instance.process).collect(),
            requests: state.locks.requests.clone(),
            grants: state.locks.grants.clone(),
            lost_leases: state.locks.lost(),
            injected: state.injected.clone(),
            sent: state.sent.clone(),
            work: state.work.count,
            data_requests: state.data_requests,
            node_requests: state.node_requests,
            ttls: keys.moments,
            keys: keys.counts,
            uses_client: keys.uses_client,
            lock: self.lock,
            has_seeded_clocks: self.has_seeded_clocks,
            has_data_server: data_digest.is_some(),
            has_url: state.has_url,
            has_plain_tasks: state.tasks.has_plain_tasks,
            never_paused: state.never_paused.clone(),
            history,
            steps: self.recorder.take_steps(),
            digest,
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

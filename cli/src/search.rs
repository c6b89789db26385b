//! Runs the model checker within limits and with a progress bar, for `check`, `replay` and `test`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use indicatif::{HumanCount, ProgressBar, ProgressFinish};
#[cfg(servers)]
use leasehold_model::description::Description;
use leasehold_model::verdict::{self, Explored, Searched, Searcher};
use leasehold_model::{Control, search_case, shortest, with_real_rival};
use leasehold_world::{Property, Scope, Trace, counted};

use crate::exit::Failure;
use crate::layout::bar;
use crate::progress::{now, stop_on_signal};

/// How long the search for the traces of known violations may go on after a limit was reached.
const GRACE: Duration = Duration::from_secs(15);

/// The limits of searches: Ctrl-C, time and memory.
#[derive(Clone)]
pub struct Limits {
    pub(crate) stop: Arc<AtomicBool>,
    pub(crate) deadline: Option<Instant>,
    pub(crate) case_timeout: Option<Duration>,
    pub(crate) memory_bytes: u64,
    pub(crate) threads: usize,
    pub(crate) cross_check_up_to: usize,
}

impl Limits {
    /// The limits that `--timeout`, `--case-timeout` and `--memory` set. Ctrl-C ends a search too.
    pub fn new(
        timeout: Option<Duration>,
        case_timeout: Option<Duration>,
        memory_gib: Option<u64>,
    ) -> Self {
        let usual = Limits::until(stop_on_signal());
        Limits {
            deadline: timeout.map(|timeout| now() + timeout),
            case_timeout,
            memory_bytes: memory_gib.map_or(usual.memory_bytes, |gib| gib.saturating_mul(1 << 30)),
            ..usual
        }
    }

    /// Those of `check` without options. `stop` ends a search.
    pub(crate) fn until(stop: Arc<AtomicBool>) -> Self {
        Limits {
            stop,
            deadline: None,
            case_timeout: None,
            memory_bytes: default_memory(),
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            // The second search takes as long as the first, and ten times as much memory.
            cross_check_up_to: 100_000,
        }
    }

    /// Whether Ctrl-C or the time limit has ended all searches.
    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed) || self.deadline.is_some_and(|deadline| now() >= deadline)
    }

    /// Runs one search within the limits. Returns its result and how long it took. `on_progress` is
    /// called with the number of states so far.
    pub fn run<T>(
        &self,
        on_progress: &(dyn Fn(usize) + Sync),
        search: impl FnOnce(&Control<'_>) -> T,
    ) -> (T, Duration) {
        let started = now();
        let progress = |states: usize| {
            on_progress(states);
            let is_over = |deadline: Instant| now() >= deadline;
            let timed_out = self.case_timeout.is_some_and(|limit| is_over(started + limit));
            !timed_out && !self.is_stopped() && memory_in_use() < self.memory_bytes
        };
        let control = Control {
            threads: self.threads,
            progress: &progress,
            cross_check_up_to: self.cross_check_up_to,
        };
        let result = search(&control);
        (result, started.elapsed())
    }

    /// Finds the shortest traces that violate `properties`, for a little longer than the limits allow.
    pub(crate) fn shortest_traces(
        &self,
        case: &str,
        scope: &Scope,
        properties: &[Property],
        on_progress: &(dyn Fn(usize) + Sync),
    ) -> Result<Vec<Trace>, Failure> {
        if properties.is_empty() {
            return Ok(Vec::new());
        }
        let mut limits = Limits {
            deadline: self.deadline.map(|deadline| deadline + GRACE),
            case_timeout: self.case_timeout.map(|timeout| timeout.max(GRACE)),
            // The allocator may keep the memory of the search before, and use it again.
            memory_bytes: self.memory_bytes.max(memory_in_use() + (64 << 20)),
            ..self.clone()
        };
        if self.stop.load(Ordering::Relaxed) {
            limits.stop = Arc::default();
            limits.case_timeout = Some(Duration::from_secs(2));
        }
        let (found, _) = limits.run(on_progress, |control| shortest(scope, properties, control));
        let found = found.map_err(|error| Failure::Case { case: case.to_owned(), error })?;
        Ok(found.broken.into_iter().map(|broken| broken.trace).collect())
    }
}

/// The resident memory of this program in bytes.
fn memory_in_use() -> u64 {
    memory_stats::memory_stats().map_or(0, |stats| stats.physical_mem as u64)
}

/// Half the memory of the machine or container, because a table of states doubles when it grows.
fn default_memory() -> u64 {
    let total = sysinfo::System::new().map_or(0, |mut system| {
        system.refresh_memory();
        system.cgroup_limits().map_or(system.total_memory(), |limits| limits.total_memory)
    });
    match total {
        // The system does not tell.
        0 => 4 << 30,
        total => total / 2,
    }
}

/// The verdict of `check` without options, for a command that has its own flag for Ctrl-C.
#[cfg(servers)]
pub(crate) fn verdict_until(
    description: &Description,
    stop: &Arc<AtomicBool>,
    quiet: bool,
) -> Result<verdict::Verdict, Failure> {
    verdict::check(description, &LimitedSearcher::new(&Limits::until(stop.clone()), quiet))
}

/// Searches on all cores, within the limits of the options and with a progress bar.
pub(crate) struct LimitedSearcher<'a> {
    limits: &'a Limits,
    bar: ProgressBar,
    /// Whether an exact search repeats each small one. For descriptions, the tests do that.
    pub(crate) cross_checks: bool,
}

impl<'a> LimitedSearcher<'a> {
    pub(crate) fn new(limits: &'a Limits, quiet: bool) -> Self {
        let bar = bar(0, "{elapsed}  {human_pos} states  {msg}", quiet);
        LimitedSearcher {
            limits,
            bar: bar.with_finish(ProgressFinish::AndClear),
            cross_checks: false,
        }
    }

    /// Makes room for another progress bar.
    pub(crate) fn clear_progress(&self) {
        self.bar.finish_and_clear();
    }

    fn on_progress(&self) -> impl Fn(usize) + Sync {
        |states| self.bar.set_position(states as u64)
    }
}

impl Searcher for LimitedSearcher<'_> {
    type Error = Failure;

    fn explore(&self, name: &str, scope: &Scope, max_states: usize) -> Result<Explored, Failure> {
        self.bar.set_message(name.to_owned());
        let (report, _) = self.limits.run(&self.on_progress(), |control| {
            let progress = |states| control.should_continue(states) && states <= max_states;
            let cross_check_up_to = if self.cross_checks { control.cross_check_up_to } else { 0 };
            search_case(scope, &Control { progress: &progress, cross_check_up_to, ..*control })
        });
        report.map(Explored::from).map_err(|error| Failure::Case { case: name.to_owned(), error })
    }

    fn shortest(
        &self,
        name: &str,
        scope: &Scope,
        wanted: &[Property],
    ) -> Result<Vec<Trace>, Failure> {
        self.limits.shortest_traces(name, scope, wanted, &self.on_progress())
    }

    fn reduced(&self, trace: Trace) -> Trace {
        leasehold_sim::tidied(trace)
    }

    fn with_real_rival(&self, _: &str, possible: &Trace) -> Option<Trace> {
        self.limits.run(&self.on_progress(), |control| with_real_rival(possible, control)).0
    }
}

pub(crate) fn scope_text(searches: &[Searched]) -> String {
    let texts = searches.iter().map(|Searched { name, states, truncated, .. }| {
        format!(
            "{name} ({}{})",
            counted(HumanCount(*states as u64), "state"),
            if *truncated { ", TRUNCATED" } else { "" }
        )
    });
    format!("Searched: {}. {}", texts.collect::<Vec<_>>().join("; "), verdict::faults(searches))
}

//! The searches and simulations that are measured, each in its own process.

use std::process::{Command, Stdio};
use std::time::Duration;

use leasehold_model::bfs::Until;
use leasehold_model::recent::WithoutRecent;
use leasehold_model::{Control, Outcome, Reduction, WorldModel, bfs, dfs};
use leasehold_sim::{Options, campaign, record};
use leasehold_world::{Property, Scope};
use stateright::{Checker, Model};

use crate::held_model::HeldModel;
use crate::measure::Measurement;
use crate::scopes::{contended, one_client, symmetric};
use crate::turmoil_loop::{Timing, turmoil_loop};

/// A search or a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    /// The name on the command line of the child process.
    name: &'static str,
    run: fn() -> Measurement,
}

/// The argument with which the bench runs itself to measure one job.
pub const RUN_JOB: &str = "--run-job";

/// The number of seeds of the simulator.
const SEEDS: u64 = 20_000;

macro_rules! jobs {
    ($($(#[$doc:meta])* $name:ident = $run:expr;)+) => {
        impl Job {
            $($(#[$doc])* pub const $name: Job = Job { name: stringify!($name), run: $run };)+
            const ALL: &[Job] = &[$(Job::$name),+];
        }
    };
}

// `PLAIN` jobs have no reduction except that of time shifts. `NAMES` jobs also merge states that
// only differ by names.
jobs! {
    /// One client, depth first.
    ONE_CLIENT_PLAIN = || depth_first::<3, 1>(one_client(), Reduction::Time, 1);
    /// The same search with the reduction of names.
    ONE_CLIENT_NAMES = || depth_first::<3, 1>(one_client(), Reduction::Names, 1);
    /// Two identical clients, depth first: more than ten million states.
    SYMMETRIC_PLAIN = || depth_first::<3, 2>(symmetric(), Reduction::Time, 1);
    /// The same search with the reduction of names.
    SYMMETRIC_NAMES = || depth_first::<3, 2>(symmetric(), Reduction::Names, 1);
    /// The same search with the reduction of names and two threads.
    SYMMETRIC_NAMES_TWO = || depth_first::<3, 2>(symmetric(), Reduction::Names, 2);
    /// Two identical clients with the exact search, which is breadth first.
    SYMMETRIC_EXACT = || breadth_first::<3, 2>(symmetric(), Reduction::Names, 1);
    /// The same exact search with two threads.
    SYMMETRIC_EXACT_TWO = || breadth_first::<3, 2>(symmetric(), Reduction::Names, 2);
    /// Two competing clients and two nodes, depth first.
    TWO_NODES_PLAIN = || depth_first::<2, 2>(contended(2), Reduction::Time, 1);
    /// Two competing clients and two nodes with the exact search.
    TWO_NODES_EXACT = || breadth_first::<2, 2>(contended(2), Reduction::Time, 1);
    /// Two competing clients, one of which already holds the lock. Checks only the property that
    /// the Promela model asserts.
    HELD_PLAIN = || held(Reduction::Time, vec![Property::WindowExclusion]);
    /// The simulator with the library's own lifecycle and all checks. Counts messages.
    SIMULATOR = || simulator(1);
    /// The same simulation with two threads.
    SIMULATOR_TWO = || simulator(2);
    /// The simulator's workload on turmoil. Counts messages.
    TURMOIL = || turmoil(Timing::LEASES, 2_000);
    /// Turmoil without pauses between two rounds.
    TURMOIL_DENSE = || turmoil(Timing::DENSE, 60);
    /// The same model as `HELD_PLAIN` with all properties and all reductions.
    HELD_VERDICT = || {
        let model = WorldModel::<3, 2>::new(contended(3), Reduction::Order);
        held(Reduction::Order, model.properties().collect())
    };
}

impl Job {
    /// Runs the job in a new process of this program and returns its measurement.
    pub fn measure(self) -> Measurement {
        let program = std::env::current_exe().expect("the path of this bench");
        let output = Command::new(program)
            .args([RUN_JOB, self.name])
            .stderr(Stdio::inherit())
            .output()
            .expect("this bench can run itself");
        assert!(output.status.success(), "{} failed", self.name);
        let line = String::from_utf8_lossy(&output.stdout);
        line.parse().unwrap_or_else(|error| panic!("{}: {error}: {line}", self.name))
    }

    /// Runs the job with this name in this process.
    pub fn run_here(name: &str) -> Measurement {
        let job = Job::ALL.iter().find(|job| job.name == name);
        (job.unwrap_or_else(|| panic!("no job {name}")).run)()
    }
}

/// Simulates three clients on five nodes.
fn simulator(threads: usize) -> Measurement {
    let options = Options { nodes: Some(5), clients: Some(3), ..Options::default() };
    let fraction = message_fraction(&options);
    Measurement::of(|| {
        let results = campaign(0..SEEDS, &options, threads, &|_| true);
        assert_eq!(results.failed, 0);
        (SEEDS as usize, (results.stats.steps as f64 * fraction) as usize)
    })
}

/// Returns the fraction of steps in which a command reaches a node or a reply reaches a client,
/// estimated from 300 seeds.
fn message_fraction(options: &Options) -> f64 {
    let traces = (0..300).map(|seed| record(seed, options).1);
    let (mut all, mut counted) = (0, 0);
    for line in traces.flat_map(|trace| trace.steps) {
        all += 1;
        counted += usize::from(line.step.starts_with("run") || line.step.starts_with("reply"));
    }
    counted as f64 / f64::from(all)
}

fn turmoil(timing: Timing, virtual_s: u64) -> Measurement {
    Measurement::of(|| (1, turmoil_loop(timing, Duration::from_secs(virtual_s))))
}

fn depth_first<const N: usize, const C: usize>(
    scope: Scope,
    reduction: Reduction,
    threads: usize,
) -> Measurement {
    let model = WorldModel::<N, C>::new(scope, reduction);
    let control = Control { threads, progress: &|_| true, cross_check_up_to: 0 };
    Measurement::of(|| {
        let found = dfs::search(&model, &control);
        assert!(found.broken.is_empty(), "{:?}", found.broken);
        (found.unique, found.generated)
    })
}

fn breadth_first<const N: usize, const C: usize>(
    scope: Scope,
    reduction: Reduction,
    threads: usize,
) -> Measurement {
    let model = WorldModel::<N, C>::new(scope, reduction);
    let control = Control { threads, progress: &|_| true, cross_check_up_to: 0 };
    Measurement::of(|| {
        let search = bfs::search(&model, &Until::Exhausted, &control);
        assert_eq!(search.outcome, Outcome::Exhausted);
        assert_eq!(search.broken().count(), 0);
        (search.unique(), 0)
    })
}

fn held(reduction: Reduction, properties: Vec<Property>) -> Measurement {
    let model = HeldModel::<3, 2>::new(contended(3), reduction, properties);
    Measurement::of(|| {
        let checker = WithoutRecent::new(model, HeldModel::check).checker().spawn_dfs().join();
        (checker.unique_state_count(), checker.model().generated())
    })
}

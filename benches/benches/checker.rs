//! Measures the speed of the model checker and the simulator, as ratios to baselines:
//!
//! ```text
//! cargo bench -p leasehold-benches --bench checker -- [a] [b] [c] [d] [e]
//! ```
//!
//! | part | measures | compared with |
//! |---|---|---|
//! | a | states and CPU time with the reduction of names | the same search without it |
//! | b | bytes per state of the depth-first search | a fixed target |
//! | c | time with two threads | one thread |
//! | d | states and CPU time | SPIN on the same transition system |
//! | e | simulator: messages and seeds per second of CPU, threads | turmoil, one thread |
//!
//! `RUNS=n` sets how often each ratio is measured (default: 3). The median counts. If SPIN is not
//! installed, part d is skipped; with `REQUIRE_ALL=1` that is an error. The exit code is 1 if a
//! ratio misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::env;
use std::fs;
use std::process::ExitCode;
use std::thread;

use leasehold_benches::job::{Job, RUN_JOB};
use leasehold_benches::measure::Measurement;
use leasehold_benches::report;
use leasehold_benches::scopes::contended;
use leasehold_benches::spin::Verifier;
use leasehold_benches::table::{Row, Target, header, median};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Cargo adds `--bench`.
    let args: Vec<String> =
        env::args().skip(1).filter(|arg| arg != "--bench" && arg != report::FLAG).collect();
    if let [flag, job] = &args[..]
        && flag == RUN_JOB
    {
        println!("{}", Job::run_here(job));
        return ExitCode::SUCCESS;
    }
    let runs = env::var("RUNS").map_or(3, |runs| runs.parse().expect("RUNS is a number"));
    let wanted = |part: &str| args.is_empty() || args.iter().any(|arg| arg == part);
    let mut bench = Bench { runs, rows: Vec::new() };
    let cores = thread::available_parallelism().map_or(0, usize::from);
    let load = fs::read_to_string("/proc/loadavg").expect("/proc/loadavg");
    println!("{cores} cores, load average {}\n{}", load.trim(), header());
    if wanted("a") {
        bench.one_client();
    }
    if wanted("a") || wanted("b") {
        bench.symmetric_clients();
    }
    if wanted("c") {
        bench.threads();
    }
    if wanted("d") && !bench.spin() {
        println!("(d) skipped: SPIN or gcc is missing; install them: apt-get install spin gcc");
        if env::var("REQUIRE_ALL").as_deref() == Ok("1") {
            return ExitCode::FAILURE;
        }
    }
    if wanted("e") {
        bench.simulator();
    }
    report::finish("checker", &bench.rows)
}

/// A quantity that is computed from a measurement.
#[derive(Clone, Copy)]
struct Quantity {
    of: fn(&Measurement) -> f64,
    unit: &'static str,
    decimals: usize,
}

const STATES: Quantity = Quantity { of: |run| run.unique as f64, unit: "", decimals: 0 };
const TRANSITIONS: Quantity = Quantity { of: |run| run.generated as f64, unit: "", decimals: 0 };
const RATE: Quantity = Quantity { of: Measurement::rate, unit: " /s", decimals: 0 };
const CPU: Quantity = Quantity { of: |run| run.cpu_s, unit: " s", decimals: 2 };
const WALL: Quantity = Quantity { of: |run| run.wall_s, unit: " s", decimals: 2 };
const BYTES: Quantity =
    Quantity { of: |run| run.rss_growth as f64 / run.unique as f64, unit: " B", decimals: 1 };

const EQUAL: Target = Target::Exactly(1.0);

struct Bench {
    /// How often to measure each ratio.
    runs: usize,
    /// The results so far.
    rows: Vec<Row>,
}

impl Bench {
    /// Runs all `jobs` alternately, `self.runs` times each. Returns the measurements of each job.
    fn alternate<const K: usize>(
        &self,
        jobs: [&dyn Fn() -> Measurement; K],
    ) -> [Vec<Measurement>; K] {
        let mut runs = [const { Vec::new() }; K];
        for _ in 0..self.runs {
            for (measure, runs) in jobs.iter().zip(&mut runs) {
                runs.push(measure());
            }
        }
        runs
    }

    /// Prints a row with the ratios of `quantity` between the first and the second job, one per
    /// run.
    fn row(
        &mut self,
        name: &str,
        quantity: Quantity,
        [first, second]: [&[Measurement]; 2],
        target: Target,
    ) {
        let values = |runs: &[Measurement]| runs.iter().map(quantity.of).collect::<Vec<f64>>();
        let (first, second) = (values(first), values(second));
        let Quantity { decimals, unit, .. } = quantity;
        let format = |values: &[f64]| format!("{:.*}{unit}", decimals, median(values));
        self.print(&Row {
            name: name.to_owned(),
            first: format(&first),
            second: format(&second),
            ratios: first.iter().zip(&second).map(|(first, second)| first / second).collect(),
            target,
        });
    }

    fn print(&mut self, row: &Row) {
        self.rows.push(row.clone());
        println!("{row}");
    }

    fn one_client(&mut self) {
        let [plain, names] = self
            .alternate([&|| Job::ONE_CLIENT_PLAIN.measure(), &|| Job::ONE_CLIENT_NAMES.measure()]);
        self.names("1 client", [&plain, &names], Target::AtLeast(5.0));
    }

    /// These searches are long, so they run only once. That is enough for counts, and for a time
    /// ratio that is far from its target.
    fn symmetric_clients(&mut self) {
        let (plain, names) = ([Job::SYMMETRIC_PLAIN.measure()], [Job::SYMMETRIC_NAMES.measure()]);
        self.names("2 clients", [&plain, &names], Target::AtLeast(10.0));
        let [plain] = plain;
        assert!(plain.unique >= 10_000_000, "too few states to measure the memory per state");
        self.print(&Row {
            name: "bytes per state in a depth-first search".to_owned(),
            first: format!("{} B", plain.rss_growth),
            second: plain.unique.to_string(),
            ratios: vec![(BYTES.of)(&plain)],
            target: Target::AtMost(20.0),
        });
    }

    /// Compares a search without and with the reduction of names.
    fn names(&mut self, scope: &str, runs: [&[Measurement]; 2], states: Target) {
        self.row(&format!("states without / with symmetry, {scope}"), STATES, runs, states);
        let time = Target::AtLeast(4.0);
        self.row(&format!("CPU time without / with symmetry, {scope}"), CPU, runs, time);
    }

    fn threads(&mut self) {
        let [one, two, exact, exact_two] = self.alternate([
            &|| Job::SYMMETRIC_NAMES.measure(),
            &|| Job::SYMMETRIC_NAMES_TWO.measure(),
            &|| Job::SYMMETRIC_EXACT.measure(),
            &|| Job::SYMMETRIC_EXACT_TWO.measure(),
        ]);
        self.row("states with two threads / one", STATES, [&two, &one], EQUAL);
        self.row("states of the exact / the depth-first search", STATES, [&exact_two, &one], EQUAL);
        self.row(
            "time of the depth-first search, one thread / two",
            WALL,
            [&one, &two],
            Target::AtLeast(1.4),
        );
        self.row(
            "time of the exact search, one thread / two",
            WALL,
            [&exact, &exact_two],
            Target::AtLeast(1.5),
        );
    }

    fn simulator(&mut self) {
        let [ours, two, turmoil, dense] = self.alternate([
            &|| Job::SIMULATOR.measure(),
            &|| Job::SIMULATOR_TWO.measure(),
            &|| Job::TURMOIL.measure(),
            &|| Job::TURMOIL_DENSE.measure(),
        ]);
        let (leases, dense) = ([&ours[..], &turmoil], [&ours[..], &dense]);
        self.row(
            "simulated messages per second / turmoil, with the same leases",
            RATE,
            leases,
            Target::AtLeast(5.0),
        );
        self.row(
            "simulated messages per second / turmoil, without idle time",
            RATE,
            dense,
            Target::AtLeast(1.0),
        );
        let seeds = |run: &Measurement| run.unique as f64 / run.cpu_s;
        self.print(&Row {
            name: "seeds per second of CPU time".to_owned(),
            first: ours[0].unique.to_string(),
            second: String::new(),
            ratios: ours.iter().map(seeds).collect(),
            target: Target::AtLeast(5_000.0),
        });
        self.row(
            "time of the simulator, one thread / two",
            WALL,
            [&ours, &two],
            Target::AtLeast(1.8),
        );
    }

    /// Compares with SPIN. Returns false if it is not installed.
    fn spin(&mut self) -> bool {
        let whole = Verifier::compile(&contended(2), false);
        let held = Verifier::compile(&contended(3), true);
        let (Some(whole), Some(held)) = (whole, held) else { return false };

        let (ours, theirs) = ([Job::TWO_NODES_PLAIN.measure()], [whole.measure()]);
        let exact = [Job::TWO_NODES_EXACT.measure()];
        self.row("states on 2 nodes / SPIN", STATES, [&ours, &theirs], EQUAL);
        self.row("transitions on 2 nodes / SPIN", TRANSITIONS, [&ours, &theirs], EQUAL);
        self.row("states of the exact search on 2 nodes / SPIN", STATES, [&exact, &theirs], EQUAL);

        let [ours, verdict, theirs] = self.alternate([
            &|| Job::HELD_PLAIN.measure(),
            &|| Job::HELD_VERDICT.measure(),
            &|| held.measure(),
        ]);
        self.row("states on 3 nodes / SPIN", STATES, [&ours, &theirs], EQUAL);
        self.row("transitions on 3 nodes / SPIN", TRANSITIONS, [&ours, &theirs], EQUAL);
        self.row("CPU time without reductions / SPIN", CPU, [&ours, &theirs], Target::AtMost(1.0));
        self.row("CPU time for the verdict / SPIN", CPU, [&verdict, &theirs], Target::AtMost(0.25));
        true
    }
}

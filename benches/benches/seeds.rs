//! Measures what a request for data costs under `testing::simulate`, against a request for the lock:
//!
//! ```text
//! cargo bench -p leasehold-benches --bench seeds
//! ```
//!
//! One process sends many requests in a row. An acquisition and its release count as two requests for
//! the lock, however many nodes they go to. The exit code is 1 if a ratio misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use leasehold::testing::{Process, Seeds, TestResult, simulate};
use leasehold_benches::measure::cpu_s;
use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};
use redis::AsyncCommands;

const RUNS: usize = 5;

/// The requests in each run of a seed.
const REQUESTS: u64 = 5_000;

async fn ask_for_data(process: Process) -> TestResult {
    let mut data = process.redis().await;
    // A test must acquire a lock.
    let _guard = process.client().acquire("lock").await;
    for _ in 0..REQUESTS {
        // A fault may fail a request.
        let _: redis::RedisResult<i64> = data.incr("count", 1).await;
    }
    Ok(())
}

async fn ask_for_lock(process: Process) -> TestResult {
    for _ in 0..REQUESTS / 2 {
        if let Ok(guard) = process.client().acquire("lock").await {
            let _ = guard.release().await;
        }
    }
    Ok(())
}

/// The CPU time of one request, in microseconds.
fn cost_us<R>(nodes: usize, main: fn(Process) -> R) -> f64
where
    R: Future<Output = TestResult> + Send + 'static,
{
    let runs = Arc::new(AtomicU64::new(0));
    let (counted, before) = (Arc::clone(&runs), cpu_s());
    simulate(Seeds::new(0..10).nodes(nodes), move |sim| {
        counted.fetch_add(1, Ordering::Relaxed);
        async move { Ok(sim.process(main).await?) }
    });
    (cpu_s() - before) * 1e6 / (runs.load(Ordering::Relaxed) * REQUESTS) as f64
}

fn main() -> ExitCode {
    let rows = [(1, "1 node"), (3, "3 nodes")].map(|(nodes, name)| {
        let pair = |_| (cost_us(nodes, ask_for_data), cost_us(nodes, ask_for_lock));
        let (data, lock): (Vec<f64>, Vec<f64>) = (0..RUNS).map(pair).unzip();
        Row {
            name: format!("CPU, data / lock on {name}"),
            first: format!("{:.2} us", median(&data)),
            second: format!("{:.2} us", median(&lock)),
            ratios: data.iter().zip(&lock).map(|(data, lock)| data / lock).collect(),
            target: Target::AtMost(2.0),
        }
    });
    println!("{}", header());
    rows.iter().for_each(|row| println!("{row}"));
    report::finish("seeds", &rows)
}

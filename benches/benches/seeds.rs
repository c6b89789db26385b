//! Measures what a request for data costs under `testing::simulate`, against a request for the lock, and what
//! one through the URL costs, against one through `Process::redis`:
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
use redis::aio::MultiplexedConnection;

const RUNS: usize = 5;

/// The requests in each run of a seed.
const REQUESTS: u64 = 5_000;

async fn ask_for_data(process: Process) -> TestResult {
    count(process.redis().await, &process).await
}

async fn ask_through_url(process: Process) -> TestResult {
    let client = redis::Client::open(process.redis_url())?;
    count(client.get_multiplexed_async_connection().await?, &process).await
}

async fn count(mut data: MultiplexedConnection, process: &Process) -> TestResult {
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

/// The cost of a request of `measured`, as a multiple of one of `base`.
fn compare(name: &str, measured: impl Fn() -> f64, base: impl Fn() -> f64, most: f64) -> Row {
    let (first, second): (Vec<f64>, Vec<f64>) = (0..RUNS).map(|_| (measured(), base())).unzip();
    Row {
        name: format!("CPU, {name}"),
        first: format!("{:.2} us", median(&first)),
        second: format!("{:.2} us", median(&second)),
        ratios: first.iter().zip(&second).map(|(first, second)| first / second).collect(),
        target: Target::AtMost(most),
    }
}

fn main() -> ExitCode {
    let data = |nodes| move || cost_us(nodes, ask_for_data);
    let rows = [
        compare("data / lock on 1 node", data(1), || cost_us(1, ask_for_lock), 2.0),
        compare("data / lock on 3 nodes", data(3), || cost_us(3, ask_for_lock), 2.0),
        compare(
            "data through the URL / through a connection",
            || cost_us(3, ask_through_url),
            data(3),
            3.0,
        ),
    ];
    println!("{}", header());
    rows.iter().for_each(|row| println!("{row}"));
    report::finish("seeds", &rows)
}

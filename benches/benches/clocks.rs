//! Measures a whole `leasehold test` of a job with a TTL of 30 seconds, in virtual time and in real time:
//!
//! ```text
//! cargo build --release && cargo bench -p leasehold-benches --bench clocks
//! ```
//!
//! The job needs Python with redis-py, and its test in real time takes about six minutes. Both clocks must give the
//! same verdicts. `LEASEHOLD` names another program, and `RUNS=n` sets how often the ratio is measured (default: 1).
//! The exit code is 1 if the ratio misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Instant;
use std::{env, fs};

use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};
use serde_json::Value;

/// A job that renews in a thread, and works on when its lease is lost.
const JOB: &str = r#"import os, threading, time, redis
client = redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)
lock = client.lock("job", timeout=30, thread_local=False)
done = threading.Event()
def renew():
    while not done.wait(10):
        lock.reacquire()
with lock:
    renewer = threading.Thread(target=renew)
    renewer.start()
    for step in range(65):
        print("step", step, flush=True)
        time.sleep(1)
    done.set()
    renewer.join()
"#;

/// Tests the job, and returns the seconds that this took, and the verdict on each hazard.
#[expect(clippy::disallowed_methods, reason = "a bench reads the clock")]
fn test(program: &Path, options: &[&str]) -> (f64, Vec<String>) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("job.py"), JOB).expect("a temporary file");
    let mut command = Command::new(program);
    command.args(["test", "--json", "--patience", "10s"]).args(options);
    command.args(["--", "python3", "job.py"]).current_dir(&folder);
    let started = Instant::now();
    let output = command.output().expect("the program");
    let seconds = started.elapsed().as_secs_f64();

    let json: Value = serde_json::from_slice(&output.stdout).expect("the JSON of test");
    assert!(json["refusal"].is_null(), "{}", json["summary"]);
    let hazards = json["hazards"].as_array().expect("a list of hazards").iter();
    let mut verdicts =
        Vec::from_iter(hazards.map(|it| format!("{} {}", it["name"], it["verdict"])));
    verdicts.sort();
    (seconds, verdicts)
}

fn main() -> ExitCode {
    let runs = env::var("RUNS").map_or(1, |runs| runs.parse().expect("RUNS is a number"));
    let program = leasehold_benches::measure::program();
    let (in_virtual, in_real): (Vec<f64>, Vec<f64>) = (0..runs)
        .map(|_| {
            let (in_virtual, virtual_verdicts) = test(&program, &["--virtual-time"]);
            let (in_real, real_verdicts) = test(&program, &[]);
            assert_eq!(virtual_verdicts, real_verdicts);
            (in_virtual, in_real)
        })
        .unzip();
    let row = Row {
        name: "a Python job with a TTL of 30 s: virtual time / real time".to_owned(),
        first: format!("{:.0} s", median(&in_virtual)),
        second: format!("{:.0} s", median(&in_real)),
        ratios: in_virtual.iter().zip(&in_real).map(|(first, second)| first / second).collect(),
        target: Target::AtMost(0.166),
    };
    println!("{}\n{row}", header());
    report::finish("clocks", &[row])
}

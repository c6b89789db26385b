//! Measures what the proxy of `leasehold test` costs requests that concern no lock:
//!
//! ```text
//! cargo build --release && cargo bench -p leasehold-benches --bench traffic
//! ```
//!
//! A client sets and gets different keys, and measures its own time: through `leasehold proxy`, while `test` learns,
//! and in a run with a plan. Then it sends ten times as much, which may cost 15 times the time and memory. The memory is
//! the peak of the process that has the proxy, when the client has finished.
//!
//! An argument selects the loads whose names contain it. `LEASEHOLD` names another program, and `RUNS=n` sets the number
//! of runs (default: 3). The exit code is 1 if a median misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::process::parent_id;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs};

use leasehold_benches::measure::Memory;
use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};
use leasehold_tests::{Server, now, signal};
use redis::cmd;

/// The job knows the run with this plan by finding its lock taken.
const PLAN: &str = r#"version = 1
hazard = "works_after_denial"
nodes = 1
lock = "lock"
faults = ["steal acquire#1"]
"#;
const TWICE: Target = Target::AtMost(2.0);
const LINEAR: Target = Target::AtMost(15.0);
const LOADS: [(&str, Load); 4] = [
    ("single requests", Load::Singly),
    ("pipelines", Load::Pipelines),
    ("scripts", Load::Scripts),
    ("one large value", Load::Value),
];

#[derive(Clone, Copy, PartialEq)]
enum Load {
    /// 40,000 requests, each after the reply before.
    Singly,
    /// The same in pipelines of 1,000.
    Pipelines,
    /// 4,000 scripts in such pipelines. Any of them may take a lock, so they are probed while `test` learns.
    Scripts,
    /// One value of 10 MB.
    Value,
}

impl Load {
    fn requests(self, scale: usize) -> Vec<Vec<u8>> {
        let (count, size) = match self {
            Load::Singly | Load::Pipelines => (40_000 * scale, 16),
            Load::Scripts => (4_000 * scale, 0),
            Load::Value => (2, 10_000_000 * scale),
        };
        let value = "x".repeat(size);
        let request = |number: usize| {
            let key = format!("price:{}", number / 2);
            let words: &[&str] = match (self, number % 2) {
                (Load::Scripts, _) => {
                    &["EVAL", "return redis.call('RPUSH', KEYS[1], 1)", "1", &key]
                }
                (_, 0) => &["SET", &key, &value],
                _ => &["GET", &key],
            };
            redis::Cmd::new().arg(words).get_packed_command()
        };
        (0..count).map(request).collect()
    }

    /// Returns the seconds. A client library would add time of its own, and so flatter the ratios.
    fn send(self, scale: usize, address: &str) -> io::Result<f64> {
        let requests = self.requests(scale);
        let mut server = TcpStream::connect(address)?;
        server.set_nodelay(true)?;
        let mut replies = BufReader::new(server.try_clone()?);
        let depth = if matches!(self, Load::Pipelines | Load::Scripts) { 1_000 } else { 1 };
        let started = now();
        for pipeline in requests.chunks(depth) {
            server.write_all(&pipeline.concat())?;
            for _ in pipeline {
                let mut line = String::new();
                replies.read_line(&mut line)?;
                assert!(line.starts_with(['+', ':', '$']), "{line}");
                if let Some(length) = line.trim_end().strip_prefix('$') {
                    let length: u64 = length.parse().expect("the value exists");
                    io::copy(&mut replies.by_ref().take(length + 2), &mut io::sink())?;
                }
            }
        }
        Ok(started.elapsed().as_secs_f64())
    }
}

/// The command under test. It sends its load once in each phase, and writes its figures to a file of that name.
fn job(load: Load, scale: usize) {
    let [url, host, port] =
        ["REDIS_URL", "REDIS_HOST", "REDIS_PORT"].map(|name| env::var(name).expect(name));
    let client = redis::Client::open(url).and_then(|client| client.get_connection());
    let mut client = client.expect("a connection");
    let token = format!("token-{}", std::process::id());
    let has_lock = cmd("SET").arg(&["lock", &token, "NX", "PX", "2000"]).query(&mut client);
    let has_lock: bool = has_lock.expect("a reply");
    if has_lock {
        cmd("DEL").arg("lock").exec(&mut client).expect("a reply");
    }
    let phase = Path::new(if has_lock { "learning" } else { "playing" });
    if !phase.exists() {
        let seconds = load.send(scale, &format!("{host}:{port}")).expect("all replies");
        let megabytes = Memory::of(parent_id()).peak as f64 / 1e6;
        fs::write(phase, format!("[{seconds}, {megabytes}]")).expect("a file");
    }
}

/// The figures of one `leasehold test`.
struct Tested {
    learning_s: f64,
    playing_s: f64,
    whole_s: f64,
    megabytes: f64,
}

fn through_test(program: &Path, load: &str, scale: usize) -> Tested {
    let folder = tempfile::tempdir().expect("a temporary directory");
    fs::write(folder.path().join("plan.toml"), PLAN).expect("a file");
    let mut command = Command::new(program);
    command.args("test --jobs 1 --patience 4m --replay plan.toml --".split(' '));
    command.arg(env::current_exe().expect("the path of the bench")).arg(load);
    command.env("JOB_SCALE", scale.to_string()).current_dir(&folder);
    let started = now();
    let output = command.output().expect("the program starts");
    let whole_s = started.elapsed().as_secs_f64();
    assert!(folder.path().join("playing").exists(), "{output:?}");
    let [learning, playing]: [(f64, f64); 2] = ["learning", "playing"].map(|phase| {
        let figures = fs::read(folder.path().join(phase)).expect("a file");
        serde_json::from_slice(&figures).expect("two numbers")
    });
    let megabytes = learning.1.max(playing.1);
    Tested { learning_s: learning.0, playing_s: playing.0, whole_s, megabytes }
}

fn through_proxy(program: &Path, load: Load) -> f64 {
    let server = Server::start();
    let mut command = Command::new(program);
    command.args(["proxy", "--quiet", "--to", &server.url()]);
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut child = child.expect("the program starts");
    let mut line = String::new();
    let stderr = child.stderr.as_mut().expect("a pipe");
    BufReader::new(stderr).read_line(&mut line).expect("the first line");
    let address = line.split(' ').find_map(|word| word.strip_prefix("redis://"));
    let seconds = load.send(1, address.expect("an address"));
    signal(child.id(), "TERM");
    child.wait().expect("an exit code");
    seconds.expect("all replies")
}

/// One run. For each row: its name, unit and target, and the two figures that it compares.
fn run(
    program: &Path,
    name: &str,
    load: Load,
) -> [(&'static str, &'static str, Target, [f64; 2]); 6] {
    let proxy_s = through_proxy(program, load);
    let [once, tenfold] = [1, 10].map(|scale| through_test(program, name, scale));
    let target = if matches!(load, Load::Singly | Load::Pipelines) { TWICE } else { Target::Any };
    [
        ("time while `test` learns / through `proxy`", "s", target, [once.learning_s, proxy_s]),
        ("time in a run with faults / through `proxy`", "s", target, [once.playing_s, proxy_s]),
        (
            "time to learn, at ten times the load",
            "s",
            LINEAR,
            [tenfold.learning_s, once.learning_s],
        ),
        (
            "time of a run with faults, at ten times the load",
            "s",
            LINEAR,
            [tenfold.playing_s, once.playing_s],
        ),
        (
            "time of the whole test, at ten times the load",
            "s",
            LINEAR,
            [tenfold.whole_s, once.whole_s],
        ),
        ("memory, at ten times the load", "MB", LINEAR, [tenfold.megabytes, once.megabytes]),
    ]
}

fn main() -> ExitCode {
    let filter = env::args().skip(1).find(|word| !word.starts_with('-')).unwrap_or_default();
    let loads = LOADS.into_iter().filter(|(name, _)| name.contains(&filter));
    if let Ok(scale) = env::var("JOB_SCALE") {
        loads.for_each(|(_, load)| job(load, scale.parse().expect("a number")));
        return ExitCode::SUCCESS;
    }
    let count = env::var("RUNS").map_or(3, |runs| runs.parse().expect("RUNS is a number"));
    let program = leasehold_benches::measure::program();
    let mut rows = Vec::new();
    println!("{}", header());
    for (name, load) in loads {
        let runs: Vec<_> = (0..count).map(|_| run(&program, name, load)).collect();
        for (index, (what, unit, target, _)) in runs[0].into_iter().enumerate() {
            let pairs = runs.iter().map(|rows| rows[index].3);
            let [first, second] = [0, 1].map(|side| {
                let figures: Vec<f64> = pairs.clone().map(|pair| pair[side]).collect();
                format!("{:.2} {unit}", median(&figures))
            });
            let ratios = pairs.map(|[first, second]| first / second).collect();
            let row = Row { name: format!("{name}: {what}"), first, second, ratios, target };
            println!("{row}");
            rows.push(row);
        }
    }
    report::finish("traffic", &rows)
}

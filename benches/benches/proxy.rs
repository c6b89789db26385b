//! Measures the latency that `--save` adds to `leasehold proxy`:
//!
//! ```text
//! cargo build --release && cargo bench -p leasehold-benches --bench proxy
//! ```
//!
//! Two proxies stand in front of one server, and one of them records. A client acquires, renews and releases
//! locks, one command at a time, so that every command is recorded. It changes between the proxies every 100 ms,
//! and a pause lets the recording finish its work first. A run lasts 5 s, and compares the round trips.
//!
//! `LEASEHOLD` names another program, and `RUNS=n` sets the number of runs (default: 5). The exit code is 1 if a
//! median misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};
use leasehold_tests::{Server, now, signal};
use redis::{Connection, cmd};

const TURN: Duration = Duration::from_millis(100);
const PAUSE: Duration = Duration::from_millis(25);
const TURNS: usize = 20;
const RENEW: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0";
const RELEASE: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

/// A running proxy and its client.
struct Proxy {
    child: Child,
    client: Connection,
    leases: u64,
    round_trips_us: Vec<f64>,
}

impl Proxy {
    fn start(program: &str, server: &Server, options: &[&str]) -> Proxy {
        let mut command = Command::new(program);
        command.args(["proxy", "--quiet", "--to", &server.url()]).args(options);
        let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = child.expect("the program starts");
        let mut line = String::new();
        let stderr = child.stderr.as_mut().expect("a pipe");
        BufReader::new(stderr).read_line(&mut line).expect("the first line");
        let url = line.split(' ').find(|word| word.starts_with("redis://")).expect("an address");
        let client = redis::Client::open(url).and_then(|client| client.get_connection());
        Proxy {
            child,
            client: client.expect("a connection"),
            leases: 0,
            round_trips_us: Vec::new(),
        }
    }

    fn take_turn(&mut self, [renew, release]: &[String; 2]) {
        let started = now();
        while started.elapsed() < TURN {
            self.leases += 1;
            let key = format!("lock:{}", self.leases % 500);
            let token = format!("{:024x}", self.leases.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            for command in [
                cmd("SET").arg(&[&key, &token, "NX", "PX", "8000"]),
                cmd("EVALSHA").arg(&[renew, "1", &key, &token, "8000"]),
                cmd("EVALSHA").arg(&[release, "1", &key, &token]),
            ] {
                let sent = now();
                let has_succeeded: bool = command.query(&mut self.client).expect("a reply");
                self.round_trips_us.push(sent.elapsed().as_secs_f64() * 1e6);
                assert!(has_succeeded);
            }
        }
        thread::sleep(PAUSE);
    }

    /// Returns the round trips, the shortest first.
    fn stop(mut self) -> Vec<f64> {
        signal(self.child.id(), "TERM");
        assert!(self.child.wait().expect("an exit code").success());
        self.round_trips_us.sort_by(f64::total_cmp);
        self.round_trips_us
    }
}

/// The round trips with and without `--save`.
fn run(program: &str) -> [Vec<f64>; 2] {
    let server = Server::start();
    let digests = [RENEW, RELEASE].map(|script| server.query(&["SCRIPT", "LOAD", script]));
    let folder = tempfile::tempdir().expect("a temporary directory");
    let save = ["--save", folder.path().to_str().expect("a path in UTF-8"), "--key", "lock:*"];
    let mut proxies = [&save[..], &[]].map(|options| Proxy::start(program, &server, options));
    for _ in 0..TURNS {
        proxies.iter_mut().for_each(|proxy| proxy.take_turn(&digests));
    }
    let round_trips = proxies.map(Proxy::stop);
    let recording = fs::read_to_string(folder.path().join("node0.log")).expect("a recording");
    assert_eq!(recording.matches(" reply] ").count(), round_trips[0].len(), "all is recorded");
    round_trips
}

fn main() -> ExitCode {
    let runs = env::var("RUNS").map_or(5, |runs| runs.parse().expect("RUNS is a number"));
    let program = leasehold_benches::measure::program().display().to_string();
    let runs: Vec<[Vec<f64>; 2]> = (0..runs).map(|_| run(&program)).collect();
    let figures: [(&str, fn(&[f64]) -> f64, Target); 3] = [
        ("median", median, Target::AtMost(1.1)),
        ("mean", |times| times.iter().sum::<f64>() / times.len() as f64, Target::AtMost(1.1)),
        ("99th percentile", |times| times[times.len() * 99 / 100], Target::Any),
    ];
    let mut rows = Vec::new();
    println!("{}", header());
    for (name, figure, target) in figures {
        let (saved, plain): (Vec<f64>, Vec<f64>) =
            runs.iter().map(|[saved, plain]| (figure(saved), figure(plain))).unzip();
        let ratios = saved.iter().zip(&plain).map(|(saved, plain)| saved / plain).collect();
        let [first, second] = [saved, plain].map(|values| format!("{:.1} us", median(&values)));
        let row = Row {
            name: format!("{name} of a round trip, with / without --save"),
            first,
            second,
            ratios,
            target,
        };
        println!("{row}");
        rows.push(row);
    }
    report::finish("proxy", &rows)
}

//! Measures `leasehold diagnose` on logs of 100 MB and 1 GB against `awk '{n[$4]++}'`:
//!
//! ```text
//! cargo build --release && cargo bench -p leasehold-benches --bench diagnose
//! ```
//!
//! In the *mixed* log, about one line in five belongs to a lock; in the *locks* log, nearly all do. Half of the
//! leases have a key of their own, and one in a thousand is renewed after its release, which must be found.
//!
//! It needs GNU time. `LEASEHOLD` names another program, and `RUNS=n` sets how often each ratio is measured
//! (default: 3). The exit code is 1 if a median misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::env;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, ExitCode};

use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};

const MEMORY_LIMIT_MIB: f64 = 200.0;
const RENEW: &str = "d75bb8b2f3a1c5e9074d6e2a91c8b7f305e4d6a1";
const RELEASE: &str = "e950836ed1e694540c503ef9972b8de518044d3b";

struct Log {
    file: BufWriter<File>,
    bytes: usize,
    at_us: u64,
}

impl Log {
    fn line(&mut self, client: &str, words: &[&str]) {
        self.at_us += 37;
        let (seconds, micros) = (self.at_us / 1_000_000, self.at_us % 1_000_000);
        let line = format!("{seconds}.{micros:06} [0 {client}] \"{}\"\n", words.join("\" \""));
        self.bytes += line.len();
        self.file.write_all(line.as_bytes()).expect("room for the log");
    }

    fn lease(&mut self, client: &str, number: u64, is_late: bool) {
        let key =
            format!("orders:{}", if number.is_multiple_of(2) { number % 500 } else { number });
        let token = format!("{:024x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let renew = ["evalsha", RENEW, "1", &key, &token, "8000"];
        self.line(client, &["set", &key, &token, "ex", "8", "nx"]);
        self.line(client, &renew);
        self.line("lua", &["GET", &key]);
        self.line("lua", &["PEXPIRE", &key, "8000"]);
        self.line(client, &["evalsha", RELEASE, "1", &key, &token]);
        self.line("lua", &["GET", &key]);
        self.line("lua", &["DEL", &key]);
        if is_late {
            self.line(client, &renew);
            self.line("lua", &["GET", &key]);
        }
    }

    fn other_traffic(&mut self, client: &str, number: u64) {
        let key = |prefix| format!("{prefix}:{number}");
        match number % 10 {
            0 => self.line(client, &["SET", &key("seen"), "1", "NX", "EX", "60"]),
            1 => self.line(client, &["INCR", &key("quota")]),
            2 => self.line(client, &["HSET", &key("session"), "user", &key("name")]),
            3 | 4 => self.line(
                client,
                &["SET", &key("page"), &r#"{\"id\":17,\"name\":\"a title\"}"#.repeat(3), "EX", "5"],
            ),
            _ => self.line(client, &["GET", &key("page")]),
        }
    }
}

/// Returns the number of late renewals.
fn write_log(path: &Path, bytes: usize, other_lines: u64) -> u64 {
    let file = BufWriter::new(File::create(path).expect("a log file"));
    let mut log = Log { file, bytes: 0, at_us: 1_700_000_000_000_000 };
    let mut leases: u64 = 0;
    while log.bytes < bytes {
        leases += 1;
        let client = format!("10.0.0.1:{}", 40_000 + leases % 50);
        log.lease(&client, leases, leases.is_multiple_of(1_000));
        (0..other_lines).for_each(|line| log.other_traffic(&client, leases * other_lines + line));
    }
    log.file.flush().expect("room for the log");
    leases / 1_000
}

struct Run {
    cpu_s: f64,
    memory_mib: f64,
    output: Vec<u8>,
}

fn measure(command: &[&str], log: &Path) -> Run {
    let output = Command::new("time").args(["-f", "%U %S %M"]).args(command).arg(log).output();
    let output = output.expect("GNU time");
    let errors = String::from_utf8_lossy(&output.stderr);
    let figures = errors.lines().last().unwrap_or_default().split(' ');
    let figures: Vec<f64> = figures.map(|it| it.parse().expect("the figures of time")).collect();
    Run { cpu_s: figures[0] + figures[1], memory_mib: figures[2] / 1024.0, output: output.stdout }
}

fn findings(run: &Run) -> u64 {
    let report: serde_json::Value =
        serde_json::from_slice(&run.output).expect("the JSON of diagnose");
    report["findings"].as_array().into_iter().flatten().filter_map(|it| it["count"].as_u64()).sum()
}

/// Prints a row, and returns it.
fn compare(name: String, pairs: impl Iterator<Item = (f64, f64)>, unit: &str, at_most: f64) -> Row {
    let (first, second): (Vec<f64>, Vec<f64>) = pairs.unzip();
    let ratios = first.iter().zip(&second).map(|(first, second)| first / second).collect();
    let [first, second] = [first, second].map(|values| format!("{:.2} {unit}", median(&values)));
    let row = Row { name, first, second, ratios, target: Target::AtMost(at_most) };
    println!("{row}");
    row
}

fn main() -> ExitCode {
    let runs = env::var("RUNS").map_or(3, |runs| runs.parse().expect("RUNS is a number"));
    let program = leasehold_benches::measure::program().display().to_string();
    let log = tempfile::NamedTempFile::new().expect("a temporary file");
    let mut rows = Vec::new();
    println!("{}", header());
    for (kind, other_lines) in [("mixed", 28), ("locks", 1)] {
        let [small, large] = [100, 1_000].map(|mb| {
            let late_renewals = write_log(log.path(), mb * 1_000_000, other_lines);
            let commands = [&[&program, "diagnose", "--json"][..], &["awk", "{n[$4]++}"]];
            let pairs: Vec<_> =
                (0..runs).map(|_| commands.map(|it| measure(it, log.path()))).collect();
            assert!(pairs.iter().all(|[own, _]| findings(own) == late_renewals));
            let times = pairs.iter().map(|[own, awk]| (own.cpu_s, awk.cpu_s));
            rows.push(compare(format!("log of {mb} MB ({kind}): CPU time / awk"), times, "s", 3.0));
            let sizes = pairs.iter().map(|[own, _]| (own.memory_mib, MEMORY_LIMIT_MIB));
            rows.push(compare(
                format!("log of {mb} MB ({kind}): memory / {MEMORY_LIMIT_MIB} MiB"),
                sizes,
                "MiB",
                1.0,
            ));
            pairs
        });
        let times = large.iter().zip(&small).map(|(large, small)| (large[0].cpu_s, small[0].cpu_s));
        rows.push(compare(
            format!("CPU time for a log of 1000 MB / 100 MB ({kind})"),
            times,
            "s",
            12.0,
        ));
    }
    report::finish("diagnose", &rows)
}

//! Measures the two checks of the README as whole commands, beside an earlier release:
//!
//! ```text
//! cargo build --release
//! RELEASE=path/of/leasehold-0.1.4 cargo bench -p leasehold-benches --bench commands
//! ```
//!
//! The rows compare the CPU time of both, and the time until the bare `check` prints its first line.
//! `RUNS=n` sets how often each is measured (default: 3). The exit code is 1 if a ratio misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;
use std::{env, fs};

use leasehold_benches::measure::children_cpu_s;
use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};

/// The README's `fixed.toml`.
const FIXED: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\noptions.tries = 1\n\
                     lifecycle = { stop = ['cancel', 'join', 'release'], work_ends = 'at_expiry' }";

/// The cost of one run, in seconds.
struct Cost {
    cpu: f64,
    first_line: f64,
}

/// Runs a command, which must pass.
#[expect(clippy::disallowed_methods, reason = "a bench reads the clock")]
fn run(program: &Path, arguments: &[&str], folder: &Path) -> Cost {
    let (cpu_before, started) = (children_cpu_s(), Instant::now());
    let mut command = Command::new(program);
    command.args(arguments).current_dir(folder).stdout(Stdio::piped());
    let mut child = command.spawn().expect("the program; run `cargo build --release` first");
    let mut output = BufReader::new(child.stdout.take().expect("a pipe"));
    output.read_line(&mut String::new()).expect("a line");
    let first_line = started.elapsed().as_secs_f64();
    io::copy(&mut output, &mut io::sink()).expect("the rest of the output");
    assert!(child.wait().expect("an exit code").success(), "{program:?} {arguments:?} failed");
    Cost { cpu: children_cpu_s() - cpu_before, first_line }
}

fn row(name: String, pairs: &[[Cost; 2]], of: fn(&Cost) -> f64, target: Target) -> Row {
    let side = |side: usize| {
        let seconds: Vec<f64> = pairs.iter().map(|pair| of(&pair[side])).collect();
        format!("{:.2} s", median(&seconds))
    };
    let ratios = pairs.iter().map(|[today, earlier]| of(today) / of(earlier)).collect();
    let row = Row { name, first: side(0), second: side(1), ratios, target };
    println!("{row}");
    row
}

fn main() -> ExitCode {
    let release = env::var_os("RELEASE").expect("set RELEASE to the program of an earlier release");
    let release = fs::canonicalize(release).expect("RELEASE is a file");
    let version = Command::new(&release).arg("--version").output().expect("RELEASE is a program");
    let version = String::from_utf8_lossy(&version.stdout);
    let version = version.split_whitespace().nth(1).expect("a version");
    let bench = env::current_exe().expect("the path of this bench");
    let programs = [bench.with_file_name("../leasehold"), release];
    let runs = env::var("RUNS").map_or(3, |runs| runs.parse().expect("RUNS is a number"));
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("fixed.toml"), FIXED).expect("a temporary file");
    let measure = |arguments: &[&str]| -> Vec<[Cost; 2]> {
        let pair = |_| programs.each_ref().map(|program| run(program, arguments, folder.path()));
        (0..runs).map(pair).collect()
    };

    println!("{}", header());
    let (bare, fixed) = (measure(&["check"]), measure(&["check", "fixed.toml"]));
    let half = Target::AtMost(0.5);
    let rows = [
        row(format!("check: CPU time / {version}"), &bare, |it| it.cpu, half),
        row(
            format!("check: time to the first line / {version}"),
            &bare,
            |it| it.first_line,
            Target::Any,
        ),
        row(format!("check fixed.toml: CPU time / {version}"), &fixed, |it| it.cpu, half),
    ];
    report::finish("commands", &rows)
}

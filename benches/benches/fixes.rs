//! Measures each step of a user who fixes one thing at a time, against a release's `check fixed.toml`:
//!
//! ```text
//! cargo build --release
//! RELEASE=path/of/leasehold-0.1.4 cargo bench -p leasehold-benches --bench fixes
//! ```
//!
//! A step is the file of `init` with at most one remedy, with and without its remaining errors allowed. Each is
//! checked, and each trace of the original file is replayed with it. A library's row is its slowest command.
//! `RUNS=n` sets how often that is measured (default: 3). The exit code is 1 if a ratio misses its target.
#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    reason = "a bench prints its table, and fails by panicking"
)]

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs};

use leasehold_benches::measure::children_cpu_s;
use leasehold_benches::report;
use leasehold_benches::table::{Row, Target, header, median};
use leasehold_model::description::{Library, template};
use serde_json::Value;

/// A name, and the replacements that apply a remedy to the file of `init`.
type Remedy = (&'static str, &'static [(&'static str, &'static str)]);

/// The first three give the README's `fixed.toml`.
const REMEDIES: [Remedy; 6] = [
    ("join", &[("\nstop = [\"cancel\", ", "\nstop = [\"cancel\", \"join\", ")]),
    ("expiry", &[("\nwork_ends = \"never\"", "\nwork_ends = \"at_expiry\"")]),
    ("one-try", &[("# tries = 1", "tries = 1")]),
    ("ttl", &[("= \"setnx_then_expire\"", "= \"set_nx_px\"")]),
    (
        "token",
        &[
            ("= \"constant\"", "= \"unique\""),
            ("= \"expire\"", "= \"compare\""),
            ("= \"del\"", "= \"compare\""),
        ],
    ),
    ("waits", &[("= \"abandons\"", "= \"waits\"")]),
];

fn apply(text: String, (_, replacements): &Remedy) -> String {
    replacements.iter().fold(text, |text, (old, new)| text.replace(old, new))
}

/// One field of each error in the output of `check`.
fn of_errors(checked: &Value, field: &str) -> Vec<String> {
    let findings = checked["files"][0]["findings"].as_array().expect("a list of findings");
    let errors = findings.iter().filter(|finding| finding["severity"] == "error");
    errors.map(|error| error[field].as_str().expect("a text").to_owned()).collect()
}

struct Bench {
    today: PathBuf,
    release: PathBuf,
    folder: tempfile::TempDir,
}

impl Bench {
    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.path().join(name), text).expect("a temporary file");
    }

    /// The CPU time and the output of a command, which must come to a verdict.
    fn run(&self, program: &Path, line: &str) -> (f64, Value) {
        let before = children_cpu_s();
        let mut command = Command::new(program);
        command.args(line.split(' ')).arg("--json").current_dir(&self.folder);
        let output = command.output().expect("the program; run `cargo build --release` first");
        assert!(matches!(output.status.code(), Some(0 | 1)), "{line}: {output:?}");
        (children_cpu_s() - before, serde_json::from_slice(&output.stdout).expect("JSON"))
    }

    fn slowest_command(&self, library: Library) -> String {
        let original = template(library);
        self.write("lock.toml", &original);
        let traces = of_errors(&self.run(&self.today, "check lock.toml").1, "trace_file");
        let mut costs = Vec::new();
        let mut measure = |file: &str, text: &str| {
            self.write(file, text);
            for trace in &traces {
                let line = format!("replay {trace} --description {file}");
                costs.push((self.run(&self.today, &line).0, line));
            }
            let line = format!("check {file}");
            let (cpu, checked) = self.run(&self.today, &line);
            costs.push((cpu, line));
            of_errors(&checked, "failure")
        };
        let steps = REMEDIES.iter().map(|remedy| (remedy.0, apply(original.clone(), remedy)));
        let steps = steps.filter(|(_, text)| *text != original);
        for (name, text) in steps.chain([("init", original.clone())]) {
            let mut errors = measure(&format!("{name}.toml"), &text);
            let mut allowed = Vec::new();
            // An error can hide others.
            while errors.iter().any(|error| !allowed.contains(error)) {
                allowed.append(&mut errors);
                errors = measure(
                    &format!("{name}-allowed.toml"),
                    &format!("{text}allow = {allowed:?}\n"),
                );
            }
        }
        costs.into_iter().max_by(|a, b| a.0.total_cmp(&b.0)).expect("a command").1
    }

    fn row(&self, name: String, line: &str, most: f64) -> Row {
        let runs = env::var("RUNS").map_or(3, |runs| runs.parse().expect("RUNS is a number"));
        let pair =
            |_| (self.run(&self.today, line).0, self.run(&self.release, "check fixed.toml").0);
        let (today, earlier): (Vec<f64>, Vec<f64>) = (0..runs).map(pair).unzip();
        let ratios = today.iter().zip(&earlier).map(|(today, earlier)| today / earlier).collect();
        let [first, second] = [today, earlier].map(|seconds| format!("{:.2} s", median(&seconds)));
        let row = Row { name, first, second, ratios, target: Target::AtMost(most) };
        println!("{row}");
        row
    }
}

fn main() -> ExitCode {
    let release = env::var_os("RELEASE").expect("set RELEASE to the program of version 0.1.4");
    let bench = Bench {
        today: env::current_exe().expect("the path of this bench").with_file_name("../leasehold"),
        release: fs::canonicalize(release).expect("RELEASE is a file"),
        folder: tempfile::tempdir().expect("a temporary folder"),
    };
    bench.write("fixed.toml", &REMEDIES[..3].iter().fold(template(Library::GoRedsync), apply));
    println!("{}", header());
    let mut rows = Vec::new();
    for library in Library::ALL {
        let line = bench.slowest_command(library);
        let short = line.replace("counterexamples/lock-", "").replace("--description ", "");
        rows.push(bench.row(format!("{}: {short}", library.name()), &line, 30.0));
        if library == Library::GoRedsync {
            let line = "replay counterexamples/lock-renewal_after_own_release.trace --description join.toml";
            rows.push(bench.row("go-redsync: confirm the join alone".to_owned(), line, 10.0));
        }
    }
    report::finish("fixes", &rows)
}

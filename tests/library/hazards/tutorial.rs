//! The Go code of the tutorial, `tests/interop/go-redsync/tutorial`, on three servers.
#![allow(clippy::print_stderr, reason = "shows the counts with --nocapture")]

use super::nodes::Nodes;
use super::programs::Program;

const LEASES: u64 = 1_000;

/// Runs `bug` or `fix`, and returns the lines that it has logged.
fn log_of(lifecycle: &str) -> Option<Vec<String>> {
    let program = Program::build("tutorial", |paths| paths.go_program("go-redsync/tutorial"))?;
    let nodes = Nodes::start(3);
    nodes.add_fault("delay 1ms..5ms");
    let mut command = program.command();
    command.args([lifecycle, &LEASES.to_string()]).args(nodes.urls());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");

    // A renewer of `bug` can still log after the summary.
    let printed = String::from_utf8(output.stdout).unwrap();
    let (summary, log): (Vec<_>, Vec<_>) =
        printed.lines().map(str::to_owned).partition(|line| line.starts_with('{'));
    let summary: serde_json::Value = serde_json::from_str(&summary.concat()).unwrap();
    eprintln!("{lifecycle}: {summary}, {} lines in the log, first: {:?}", log.len(), log.first());
    assert_eq!(summary["acquired"], LEASES);
    let raced = summary["raced"].as_u64().unwrap();
    assert!(raced >= LEASES / 10, "only {raced} stops raced with a renewal");
    Some(log)
}

#[test]
fn the_bug_logs_lock_already_taken() {
    let Some(log) = log_of("bug") else { return };
    assert!(!log.is_empty());
    for line in log {
        assert!(line.starts_with("extend: lock already taken, locked nodes: ["), "{line}");
    }
}

#[test]
fn the_fix_logs_nothing() {
    let Some(log) = log_of("fix") else { return };
    assert!(log.is_empty(), "{log:?}");
}

//! Tests of the lock history, from the text of logs to the report.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod causes;
mod doubts;
mod forms;
mod not_locks;
mod parser;
mod redacted;
mod several_nodes;
mod simulated;
mod styles;

use leasehold_history::monitor::Logs;
use leasehold_history::{Cause, Options, Report};

/// Writes a log. A step is `MILLISECONDS CLIENT COMMAND | CALL | CALL`, or else a line as it is. The token of
/// client `a` is `token-of-a`, and these commands use it on the key `k` with a TTL of one second: `lock`,
/// `renew`, `unlock`, and `renew!` and `unlock!`, which fail.
fn log(steps: &str) -> String {
    let mut text = String::from("OK\n");
    let mut last = 0;
    for step in steps.split([';', '\n']).map(str::trim) {
        let [ms, client, commands] = step.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            text += &format!("{step}\n");
            continue;
        };
        let commands = match commands {
            "lock" => "SET k $ NX PX 1000",
            "renew" => "EVALSHA r 1 k $ 1000 | GET k | PEXPIRE k 1000",
            "renew!" => "EVALSHA r 1 k $ 1000 | GET k",
            "unlock" => "EVALSHA u 1 k $ | GET k | DEL k",
            "unlock!" => "EVALSHA u 1 k $ | GET k",
            other => other,
        };
        last = ms.parse().unwrap();
        for (index, command) in
            commands.replace('$', &format!("token-of-{client}")).split(" | ").enumerate()
        {
            text += &record(last, if index == 0 { client } else { "lua" }, command);
        }
    }
    // Shows that the last script is complete.
    text + &record(last + 100, "z", "PING")
}

fn record(ms: u64, client: &str, command: &str) -> String {
    let words = command.replace(' ', "\" \"");
    format!("{}.{:03}000 [0 {client}] \"{words}\"\n", 1_700_000_000 + ms / 1_000, ms % 1_000)
}

fn read(logs: &[String], options: Options) -> Report {
    Logs::read(&logs.iter().map(String::as_bytes).collect::<Vec<_>>(), options).0
}

fn report(steps: &str) -> Report {
    let logs = [log(steps)];
    let report = read(&logs, Options { leases: 100, ..Options::default() });
    // Whatever the analysis asks of a word, its hash must keep.
    let hashed = redacted::redact(&logs, leasehold_history::Redactor::new(1, false), false);
    assert_eq!(found(&read(&hashed, Options::default())), found(&report), "{}", hashed[0]);
    report
}

/// Each cause, how often it was found, and how often seen.
fn found(report: &Report) -> Vec<(Cause, u64, u64)> {
    report.findings.iter().map(|it| (it.cause, it.count, it.seen)).collect()
}

/// A lease that shows what the scripts do, and leaves the key free.
const HEALTHY: &str = "0 h lock; 10 h renew; 20 h unlock";

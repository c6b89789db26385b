//! Tests of the lock history, from the text of logs to the report.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod accounting;
mod applications;
mod blocked;
mod broken;
mod causes;
mod doubts;
mod forms;
mod guesses;
mod homemade;
mod labels;
mod lateness;
mod not_locks;
mod parser;
mod primaries;
mod redacted;
mod replies;
mod second_holders;
mod several_nodes;
mod simulated;
mod sorted_sets;
mod styles;
mod symptoms;
mod tokenless;
mod vacancies;
mod waits;

use leasehold_history::monitor::Logs;
use leasehold_history::{Cause, Options, Report};

/// Writes a log. A step is `MILLISECONDS CLIENT COMMAND | CALL | CALL`, or else a line as it is. The token of
/// client `a` is `token-of-a`, and these commands use it on the key `k` with a TTL of one second: `lock`,
/// `renew`, `unlock`, and `renew!` and `unlock!`, which fail. `=> REPLY` may end a step.
fn log(steps: &str) -> String {
    let mut text = String::from("OK\n");
    let mut last = 0;
    for step in steps.split([';', '\n']).map(str::trim) {
        let [ms, client, commands] = step.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            text += &format!("{step}\n");
            continue;
        };
        let (commands, reply) =
            commands.split_once(" => ").map_or((commands, None), |(ran, reply)| (ran, Some(reply)));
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
        if let Some(reply) = reply {
            let (name, value) = reply.split_once(' ').unwrap_or((reply, ""));
            text += &record(last, "reply", &format!("{name} {value} 0"));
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
    let hashed = redacted::redact(&logs, 1, false, false);
    assert_eq!(found(&read(&hashed, Options::default())), found(&report), "{}", hashed[0]);
    report
}

/// Each cause, how often it was found, and how often seen.
fn found(report: &Report) -> Vec<(Cause, u64, u64)> {
    report.findings.iter().map(|it| (it.cause, it.count, it.seen)).collect()
}

/// Checks that each log, after `start`, has just these causes, and that nothing in it is unexplained.
#[track_caller]
fn expect(start: &str, cases: &[(&str, &[Cause])]) {
    for (steps, causes) in cases {
        let report = report(&format!("{start}; {steps}"));
        let found: Vec<Cause> = report.findings.iter().map(|finding| finding.cause).collect();
        assert_eq!(found, *causes, "{steps}");
        assert!(report.unexplained.is_empty(), "{steps}: {:?}", report.unexplained);
        assert_eq!(report.keys.len(), 1, "{steps}");
    }
}

/// `step` at each of these times.
fn at(times: impl Iterator<Item = u64>, step: impl Fn(u64) -> String) -> String {
    Vec::from_iter(times.map(|ms| format!("{ms} {}", step(ms)))).join("; ")
}

/// The report if the user names `k` as a lock.
fn named(steps: &str) -> Report {
    read(&[log(steps)], Options { keys: vec!["k".to_owned()], ..Options::default() })
}

/// The report of a Redlock whose nodes run these steps after a healthy lease.
fn redlock(steps: [impl std::fmt::Display; 3]) -> Report {
    read(&steps.map(|steps| log(&format!("{HEALTHY}; {steps}"))), Options::default())
}

/// The clue of the first finding.
fn clue(steps: &str) -> Option<leasehold_history::Clue> {
    report(steps).findings[0].examples[0].clue.clone()
}

/// A lease that shows what the scripts do, and leaves the key free.
const HEALTHY: &str = "0 h lock; 10 h renew; 20 h unlock";

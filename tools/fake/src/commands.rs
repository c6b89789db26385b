//! The command `FAKE`, with which any client controls the servers.

use std::time::Duration;

use leasehold_history::Cause;

use crate::servers::Nodes;

const HELP: &[&str] = &[
    "FAKE <subcommand> [<arg> ...]. Nodes have numbers from 0. Subcommands are:",
    "JUMP <time> [<node>]",
    "    Move the clocks of all servers, or of one, by a time such as 10s or -500ms.",
    "CRASH <node>",
    "    Restart a server with its keys.",
    "AMNESIA <node>",
    "    Restart a server without its keys.",
    "STOP <node> [<time>]",
    "    Stop a server until RESTART, or for a time. It keeps its keys.",
    "RESTART <node> [EMPTY]",
    "    Start a stopped server, with its keys or without any. A running one is restarted.",
    "FAILOVER <node>",
    "    Replace a server by an empty one. Open connections stay with the old one, now read-only.",
    "REPORT",
    "    Return who has held which lock, as JSON.",
    "HELP",
    "    Print this help.",
];

/// Runs a command, given without the word `FAKE`, and returns the reply.
pub(crate) fn run(nodes: &mut Nodes, words: &[&[u8]]) -> Vec<u8> {
    let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    execute(nodes, &words).unwrap_or_else(|problem| format!("-ERR {problem}\r\n")).into_bytes()
}

fn execute(nodes: &mut Nodes, words: &[&str]) -> Result<String, String> {
    let name = words.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default();
    match (name.as_str(), words.get(1..).unwrap_or_default()) {
        ("HELP", []) => {
            let lines: String = HELP.iter().map(|line| format!("+{line}\r\n")).collect();
            return Ok(format!("*{}\r\n{lines}", HELP.len()));
        }
        ("REPORT", []) => {
            let json = serde_json::to_string(&nodes.report()).map_err(|error| error.to_string())?;
            return Ok(format!("${}\r\n{json}\r\n", json.len()));
        }
        ("JUMP", [time]) => {
            let by_us = step_us(time)?;
            (0..nodes.count()).for_each(|node| nodes.step_clock(node, by_us));
        }
        ("JUMP", [time, node]) => nodes.step_clock(number(nodes, node)?, step_us(time)?),
        ("STOP", [node]) => nodes.restart(number(nodes, node)?, true, Duration::MAX),
        ("STOP", [node, time]) => nodes.restart(number(nodes, node)?, true, duration(time)?),
        ("AMNESIA", [node]) => nodes.restart(number(nodes, node)?, false, Duration::ZERO),
        ("CRASH" | "RESTART", [node]) => nodes.restart(number(nodes, node)?, true, Duration::ZERO),
        ("RESTART", [node, option]) if option.eq_ignore_ascii_case("EMPTY") => {
            nodes.restart(number(nodes, node)?, false, Duration::ZERO);
        }
        ("FAILOVER", [node]) => nodes.fail_over(number(nodes, node)?),
        _ => {
            let name = words.first().unwrap_or(&"");
            let problem = "unknown subcommand or wrong number of arguments for";
            return Err(format!("{problem} '{name}'. Try FAKE HELP."));
        }
    }
    let cause = match (name.as_str(), words.len()) {
        ("JUMP", _) => Some(Cause::ClockJumped),
        ("AMNESIA" | "FAILOVER", _) | ("RESTART", 3) => Some(Cause::RestartedEmpty),
        _ => None,
    };
    if let Some(cause) = cause {
        nodes.note_fault(format!("FAKE {}", words.join(" ")), cause);
    }
    Ok("+OK\r\n".to_owned())
}

fn number(nodes: &Nodes, text: &str) -> Result<usize, String> {
    let last = nodes.count() - 1;
    let number = text.parse().ok().filter(|number| *number <= last);
    number.ok_or_else(|| format!("there is no node '{text}'; the nodes are 0 to {last}"))
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text).ok();
    duration.ok_or_else(|| format!("'{text}' is not a time such as 500ms, 10s or 1m"))
}

/// Microseconds, with an optional sign.
fn step_us(text: &str) -> Result<i64, String> {
    let (sign, time) = match text.strip_prefix('-') {
        Some(time) => (-1, time),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let us = i64::try_from(duration(time)?.as_micros()).ok().filter(|us| *us < 1 << 50);
    us.map(|us| sign * us).ok_or_else(|| format!("'{text}' is more than 35 years"))
}

//! Breaks one assumption of the lock at a time, with the real library on real servers, and shows
//! the violation that follows. Each schedule also runs with the assumption intact; then nothing may
//! be violated.

mod clocks;
mod late;
mod paused;
mod restart;

pub use paused::hold_and_write;

use std::time::Duration;

use std::ffi::OsString;

use leasehold::Client;
use leasehold_test_servers::{Program, Server, TestServerError};
use serde::Serialize;

/// The key of all cases.
const KEY: &str = "lock";

/// A schedule that runs on real servers.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// A short description of the schedule.
    pub name: &'static str,
    /// What is done, for a list of all cases in their order.
    pub done: &'static str,
    /// The violation that it looks for.
    pub violation: &'static str,
    /// Whether the violation must happen. If false, it must not happen.
    pub expected: bool,
    run: fn(&Setup) -> Result<Outcome, TestServerError>,
}

/// All cases. Each violation is followed by the same schedule with the assumption intact, if there
/// is one.
pub const CASES: [Case; 14] = [
    Case {
        name: "a node restarts empty, no guard",
        done: "a server restarts without its keys",
        violation: "two holders",
        expected: true,
        run: |setup| restart::run(setup.program, false),
    },
    Case {
        name: "a node restarts empty, guarded",
        done: "  the same, with the restart guard",
        violation: "two holders",
        expected: false,
        run: |setup| restart::run(setup.program, true),
    },
    Case {
        name: "a clock jumps by a TTL",
        done: "a server's clock jumps past the TTL",
        violation: "two holders",
        expected: true,
        run: |setup| clocks::jump(setup.program, true),
    },
    Case {
        name: "the clock does not jump",
        done: "  the same, without the jump",
        violation: "two holders",
        expected: false,
        run: |setup| clocks::jump(setup.program, false),
    },
    Case {
        name: "drift beyond the allowance",
        done: "a server's clock is 30 % fast",
        violation: "two holders",
        expected: true,
        run: |setup| clocks::drift(setup.program, clocks::BEYOND_PPM),
    },
    Case {
        name: "drift within the allowance",
        done: "  5.3 % fast, which is allowed",
        violation: "two holders",
        expected: false,
        run: |setup| clocks::drift(setup.program, clocks::WITHIN_PPM),
    },
    Case {
        name: "the holder is paused",
        done: "A is paused just before a write",
        violation: "a write after the next holder's",
        expected: true,
        run: paused::run,
    },
    Case {
        name: "a late SET in a connection pool",
        done: "in a pool, a release overtakes a SET",
        violation: "an orphan",
        expected: true,
        run: |setup| late::replay(setup.program, &late::LATE_SET),
    },
    Case {
        name: "a late SET, with Leasehold",
        done: "  the same, with Leasehold",
        violation: "an orphan",
        expected: false,
        run: |setup| late::replay(setup.program, &late::LATE_SET_WITH_LEASEHOLD),
    },
    Case {
        name: "a reset without CLIENT KILL",
        done: "a failed connection delivers a SET",
        violation: "an orphan",
        expected: true,
        run: |setup| late::replay(setup.program, &late::RESET),
    },
    Case {
        name: "a reset, with Leasehold",
        done: "  the same, with Leasehold",
        violation: "an orphan",
        expected: false,
        run: |setup| late::replay(setup.program, &late::RESET_WITH_LEASEHOLD),
    },
    Case {
        name: "a late renewal that sets the key",
        done: "a late renewal sets a missing key",
        violation: "a zombie",
        expected: true,
        run: |setup| late::replay(setup.program, &late::RENEWAL),
    },
    Case {
        name: "a late renewal, with Leasehold",
        done: "  the same, with Leasehold",
        violation: "a zombie",
        expected: false,
        run: |setup| late::replay(setup.program, &late::RENEWAL_WITH_LEASEHOLD),
    },
    Case {
        name: "a server stops for a while",
        done: "a server is stopped during a SET",
        violation: "an orphan",
        expected: false,
        run: |setup| late::paused_server(setup.program),
    },
];

impl Case {
    /// Runs the schedule.
    ///
    /// # Errors
    /// If a server or a client fails, or the schedule does not take its intended course.
    pub fn run(&self, setup: &Setup) -> Result<Outcome, TestServerError> {
        (self.run)(setup)
    }
}

/// The programs that the cases use.
#[derive(Clone, Debug)]
pub struct Setup {
    pub program: Program,
    /// The command line of a program that calls [`hold_and_write`] with the URL that is appended.
    pub holder: Vec<OsString>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outcome {
    /// Whether the violation happened.
    pub happened: bool,
    /// The observation that shows the violation or its absence. It is the same in every run.
    pub evidence: String,
    /// Measurements that differ between runs. May be empty.
    pub measured: String,
}

/// Starts servers whose clocks run normally and that report an uptime of at least a minute, so that
/// the restart guard accepts them.
fn servers(program: Program, count: usize) -> Result<Vec<Server>, TestServerError> {
    let server = |_| {
        let server = Server::start_with_clock(program, &[])?;
        let clock = server.clock().ok_or(TestServerError::NoClock)?;
        clock.step(60_000_000)?;
        clock.run(0)?;
        let is_up = || uptime_s(&server).is_ok_and(|uptime| uptime >= 60);
        if !leasehold_test_servers::eventually(is_up) {
            return Err(TestServerError::Timeout {
                what: "waiting for a server to report an uptime of a minute",
            });
        }
        Ok(server)
    };
    (0..count).map(server).collect()
}

fn uptime_s(server: &Server) -> Result<i64, TestServerError> {
    Ok(server.info("server")?.get("uptime_in_seconds").unwrap_or(0))
}

/// Returns a builder for a client that retries every 5 to 15 ms.
fn builder(servers: &[Server]) -> leasehold::Builder {
    builder_for(servers.iter().map(Server::url))
}

fn builder_for(urls: impl IntoIterator<Item = String>) -> leasehold::Builder {
    let retry = leasehold::Retry {
        attempts: None,
        delay_min: Duration::from_millis(5),
        delay_max: Duration::from_millis(15),
    };
    Client::builder().nodes(urls).connect_timeout(leasehold_test_servers::TIMEOUT).retry(retry)
}

/// Returns how often a server has run a command.
fn calls(server: &Server, command: &str) -> Result<u64, TestServerError> {
    let stats: Option<String> = server.info("commandstats")?.get(&format!("cmdstat_{command}"));
    let calls = |stats: String| stats.strip_prefix("calls=")?.split(',').next()?.parse().ok();
    Ok(stats.and_then(calls).unwrap_or(0))
}

/// The value of the key at each server.
fn values(servers: &[Server]) -> Result<Vec<Option<String>>, TestServerError> {
    servers.iter().map(|server| server.query(&["GET", KEY])).collect()
}

/// The evidence for two holders: how many servers store the key for B. `of_a` are the [`values`] before B's attempt.
fn both_hold(servers: &[Server], of_a: &[Option<String>]) -> Result<String, TestServerError> {
    let is_of_b = |value: &&Option<String>| value.is_some() && !of_a.contains(value);
    let stored = values(servers)?.iter().filter(is_of_b).count();
    Ok(format!("A and B hold; B has {stored} of {} servers", servers.len()))
}

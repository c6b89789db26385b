//! Why a seeded test does not pass, and the report of it.

use std::fmt;
use std::time::Duration;

use super::SEED_VARIABLE;
use super::fault::{Injected, Seconds};
use super::history::History;
use super::tasks::{MAX_POLLS_PER_INSTANT, Owner};
use super::waits::Wait;

const NO_SOCKETS: &str = "\nA seeded test has no sockets. For Redis, give your code a connection from `Process::redis`, with the feature `testing-data`.";

/// What has ended a run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Problem {
    #[error("{place}\n{message}")]
    Panic { place: String, message: String },
    #[error("{owner} returned an error: {message}")]
    Error { owner: Owner, message: String },
    #[error(
        "the test did not end\n{}\
         Look for a deadlock, abort tasks that run forever, or raise `Seeds::time_limit`.",
        lines(.0)
    )]
    Endless(Vec<Wait>),
    #[error(
        "deadlock: the test did not end, and these requests wait for each other\n{}\
         Take locks in one order everywhere, or all at once with `Client::lock_all`, and none twice.",
        lines(.0)
    )]
    Deadlock(Vec<Wait>),
    #[error(
        "busy loop: tasks ran {MAX_POLLS_PER_INSTANT} times, but no time passed\n\
         Virtual time passes only while all tasks wait. Add a `tokio::time::sleep` to the loop."
    )]
    BusyLoop,
    #[error(
        "the test returned while tasks were still running\n\
         Abort those that run forever, and await `Sim::finished` before the last assertions."
    )]
    Unfinished,
    #[error(
        "`spawn_blocking` has started a thread, which does not follow the seed\n\
         Call that code directly, or replace it by a stand-in."
    )]
    Thread,
}

/// The most requests that a report lists.
const MOST_WAITS: usize = 10;

fn lines(waits: &[Wait]) -> String {
    let lines = waits.iter().take(MOST_WAITS).map(|wait| format!("  {wait}\n"));
    let more = waits.len().checked_sub(MOST_WAITS + 1);
    lines.chain(more.map(|more| format!("  and {} more\n", more + 1))).collect()
}

impl Problem {
    /// `text` has the place in its first line.
    pub(super) fn from_panic(text: &str) -> Problem {
        let (place, message) = text.split_once('\n').unwrap_or((text, ""));
        // That is what tokio says about a socket.
        let hint = if message.contains("IO is disabled") { NO_SOCKETS } else { "" };
        // The same path on every platform.
        Problem::Panic { place: place.replace('\\', "/"), message: format!("{message}{hint}") }
    }

    pub(super) fn is_limit(&self) -> bool {
        matches!(self, Problem::Endless(_) | Problem::Deadlock(_) | Problem::BusyLoop)
    }

    /// Whether it is the same failure. With fewer faults, the numbers in its message may differ.
    pub(super) fn is_like(&self, other: &Problem) -> bool {
        match (self, other) {
            (
                Problem::Panic { place, message },
                Problem::Panic { place: other_place, message: other },
            ) => place == other_place && words(message).eq(words(other)),
            (Problem::Error { message, .. }, Problem::Error { message: other, .. }) => {
                words(message).eq(words(other))
            }
            (Problem::Endless(_), Problem::Endless(_)) => true,
            (Problem::Deadlock(waits), Problem::Deadlock(others)) => {
                waits.iter().all(|wait| others.iter().any(|other| other.key == wait.key))
            }
            _ => self == other,
        }
    }
}

/// The words without digits.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|it: char| !it.is_alphanumeric());
    words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric))
}

#[derive(Debug)]
pub(super) enum Failure {
    NotTested(String),
    Failed {
        seed: u64,
        problem: Problem,
        at_ms: u64,
        needed: Vec<Injected>,
        injected: usize,
        history: Box<History>,
    },
    NotDeterministic {
        seed: u64,
        problem: Problem,
    },
    Blocked {
        seed: u64,
        limit: Duration,
    },
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seed = match self {
            Failure::NotTested(reason) => return write!(f, "Not tested: {reason}"),
            Failure::NotDeterministic { seed, problem } => {
                return write!(
                    f,
                    "The test is non-deterministic. Seed {seed} failed, but ran differently when it \
                     was repeated: {problem}\n\n\
                     Look for `select!` without `biased`, the order of a `HashMap`, the real clock, \
                     other random numbers than `Sim::random`, and state that outlives a run."
                );
            }
            Failure::Blocked { seed, limit } => {
                writeln!(f, "Seed {seed} blocked its thread for {limit:?} of real time.")?;
                writeln!(f, "Look for a blocking call, or a loop that never waits.")?;
                seed
            }
            Failure::Failed { seed, problem, at_ms, needed, injected, history } => {
                writeln!(f, "Seed {seed} failed at {}: {problem}\n", Seconds(*at_ms))?;
                if needed.is_empty() {
                    writeln!(f, "It fails without any fault.")?;
                } else {
                    writeln!(f, "Faults that it needs ({} of {injected}):", needed.len())?;
                }
                needed.iter().try_for_each(|fault| writeln!(f, "  {fault}"))?;
                write!(f, "{history}")?;
                seed
            }
        };
        write!(f, "\nTo replay it, run this test with {SEED_VARIABLE}={seed}")
    }
}

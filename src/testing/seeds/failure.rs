//! Why a seeded test does not pass, and the report of it.

use std::fmt;
use std::time::Duration;

use super::difference::Difference;
use super::fault::{DATA_SERVER, Injected, Seconds};
use super::history::History;
use super::pin::Pin;
use super::tasks::{MAX_POLLS_PER_INSTANT, Owner};
use super::texts::is_id;
use super::variables::SEED_VARIABLE;
use super::waits::Wait;

const NO_SOCKETS: &str = "\nA seeded test has no sockets. For Redis, give your code the URL from `Process::redis_url` or a connection from `Process::redis`, with the feature `testing-data`.";

const OUTLIVES_KILL: &str = "\nThe task that panicked is from `tokio::spawn`, so no kill ends it. If its process was killed, start it with `Process::spawn`.";

/// What has ended a run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Problem {
    #[error("{place}\n{message}")]
    Panic { place: String, message: String },
    #[error("{owner} returned an error: {message}")]
    Error { owner: Owner, message: String },
    #[error(
        "two holders: process {earlier} works on {resource} after a later holder, process {later}, has begun\n\
         (`Process::work_step` needs a new name of the holder for each lease.)"
    )]
    TwoHolders { resource: String, earlier: usize, later: usize },
    #[error(
        "the test did not end\n{}\
         Look for a deadlock, abort tasks that run forever, or raise `Seeds::time_limit`.\n\
         The run may also wait for a real clock, or for a timer that is not tokio's, such as `futures_timer`.",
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
    #[error(
        "the simulated {} lacks {missing}\n\
         Your code would get an error that real Redis does not give, so what follows is not tested. \
         Check the spelling, use another command, or leave this part out of the test.",
        if *.server == DATA_SERVER { "data server" } else { "node" }
    )]
    Unsupported { server: usize, missing: String },
    #[error(
        "`Client::connect` would read a real clock, which does not follow the seed\n\
         Give your code `process.client()` in its place."
    )]
    RealClient,
    #[error(
        "the socket of `Process::redis_url` failed: {0}\n\
         TMPDIR must be a writable directory with a short path, and `ulimit -n` must allow two files \
         for each connection."
    )]
    #[cfg_attr(not(all(unix, feature = "testing-data")), expect(dead_code, reason = "no sockets"))]
    Sockets(String),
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

    /// The panic of a task from `tokio::spawn`, in a run in which a process was killed.
    pub(super) fn from_panic_after_kill(text: &str) -> Problem {
        Problem::from_panic(&format!("{text}{OUTLIVES_KILL}"))
    }

    pub(super) fn is_limit(&self) -> bool {
        matches!(self, Problem::Endless(_) | Problem::Deadlock(_) | Problem::BusyLoop)
    }

    /// Whether both come from the same place, whatever their messages are.
    pub(super) fn has_source_of(&self, other: &Problem) -> bool {
        match (self, other) {
            (Problem::Panic { place, .. }, Problem::Panic { place: other, .. }) => place == other,
            (Problem::Error { owner, .. }, Problem::Error { owner: other, .. }) => owner == other,
            (Problem::Deadlock(waits), Problem::Deadlock(others)) => waits.len() == others.len(),
            _ => false,
        }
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
            (Problem::TwoHolders { resource, .. }, Problem::TwoHolders { resource: other, .. }) => {
                words(resource).eq(words(other))
            }
            (Problem::Deadlock(waits), Problem::Deadlock(others)) => {
                waits.iter().all(|wait| others.iter().any(|other| other.key == wait.key))
            }
            _ => self == other,
        }
    }
}

/// The words that are neither numbers nor parts of an id.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|it: char| !it.is_alphanumeric());
    words.filter(|word| !word.is_empty() && !is_id(word))
}

#[derive(Debug)]
pub(super) enum Failure {
    NotTested(String),
    Failed(Box<FailedRun>),
    Blocked { seed: u64, limit: Duration, history: History },
}

#[derive(Debug)]
pub(super) struct FailedRun {
    pub(super) seed: u64,
    /// The number of the pin whose faults these are, counted from 1.
    pub(super) from_pin: Option<usize>,
    pub(super) pin: Option<Pin>,
    pub(super) problem: Problem,
    pub(super) at_ms: u64,
    pub(super) faults: Vec<Injected>,
    /// How many faults the seed had before they were reduced.
    pub(super) injected: usize,
    pub(super) history: History,
    /// Whether the seed failed in this way each time.
    pub(super) is_repeatable: bool,
    pub(super) is_reduced: bool,
    pub(super) difference: Option<Difference>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::NotTested(reason) => write!(f, "Not tested: {reason}"),
            Failure::Failed(run) => write!(f, "{run}"),
            Failure::Blocked { seed, limit, history } => {
                writeln!(f, "Seed {seed} blocked its thread for {limit:?} of real time.")?;
                writeln!(
                    f,
                    "Look for a blocking call, or a loop that never waits, such as one that polls a seeded clock."
                )?;
                write!(f, "{history}\n{}", how_to_replay(*seed))
            }
        }
    }
}

impl fmt::Display for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FailedRun { seed, problem, at_ms, faults, injected, history, .. } = self;
        let origin =
            self.from_pin.map_or_else(|| format!("Seed {seed}"), |number| format!("Pin {number}"));
        writeln!(f, "{origin} failed at {}: {problem}\n", Seconds(*at_ms))?;
        if faults.is_empty() {
            writeln!(f, "It fails without any fault.")?;
        } else if self.is_reduced {
            writeln!(f, "Faults that reproduce it ({} of the {injected} injected):", faults.len())?;
        } else {
            writeln!(f, "Faults in this run:")?;
        }
        for fault in faults {
            writeln!(f, "  {fault}")?;
            fault.aim().iter().try_for_each(|aim| writeln!(f, "    ({aim})"))?;
        }
        writeln!(f, "{history}")?;
        match &self.difference {
            None => {}
            Some(difference) if self.is_repeatable => {
                writeln!(f, "This seed failed each time, but its runs differ.\n{difference}\n")?;
            }
            Some(difference) => {
                return write!(
                    f,
                    "Warning: the test is non-deterministic. This run did fail, but its seed ended \
                     differently when it was repeated.\n{difference}"
                );
            }
        }
        if self.from_pin.is_some() {
            return f.write_str("Pins are played before the seeds, so this test replays it.");
        }
        match &self.pin {
            Some(pin) => writeln!(
                f,
                "To keep it in the test, add this to `Seeds::new(…)`:\n  .pin(\"{pin}\")"
            )?,
            None => writeln!(f, "It cannot be pinned: it needs the exact timing of this seed.")?,
        }
        f.write_str(&how_to_replay(*seed))
    }
}

fn how_to_replay(seed: u64) -> String {
    format!("To replay it, run this test with {SEED_VARIABLE}={seed}")
}

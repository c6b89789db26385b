//! Tests the library against servers that are already running, and that others may be using.
//!
//! Nothing here controls a server. All keys are under a random prefix, have a TTL, and are removed
//! at the end. No verdict depends on speed: a command has run at some time between its request and
//! its reply, and a check fails only if no such time explains the reply.
//!
//! Reading order: `session` talks to one server, `sequence` compares its replies with those that
//! `commands` and `traces` expect, `expiry` waits for real TTLs, and `library` runs real clients.

mod commands;
mod discovery;
mod expiry;
mod library;
mod link;
mod outcome;
mod sequence;
mod session;
mod traces;

use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use leasehold::Builder;
use leasehold::conformance::Locator;
use leasehold_world::Trace;

use outcome::Problem;
pub use outcome::{Check, Group, LiveError, Outcome, TestedServer, Validation};
use sequence::Sequence;
use session::Session;

/// The longest TTL of any key.
pub const TTL: Duration = Duration::from_secs(60);

/// The highest [`Options::timeout`]. Several slow replies must fit into one [`TTL`].
pub const MAX_TIMEOUT: Duration = Duration::from_secs(10);

/// What to test.
#[derive(Debug)]
pub struct Options {
    /// The nodes of the lock, and how to connect to them.
    pub builder: Builder,
    /// The beginning of every key. A random part follows.
    pub prefix: String,
    /// How long to wait for each reply.
    pub timeout: Duration,
    /// The traces to replay, with their names.
    pub traces: Vec<(PathBuf, Trace)>,
}

/// A named sequence, or the reason to skip it.
type Planned = (Group, String, Result<Sequence, &'static str>);

/// Runs all checks, or stops early when `stop` is set. Then removes the keys.
///
/// # Errors
/// If the options are invalid or a server cannot be used. No key has been written then.
pub fn validate(options: &Options, stop: &AtomicBool) -> Result<Validation, LiveError> {
    let plan = plan(&options.traces)?;
    let prefix = format!("{}{:016x}:", options.prefix, RandomState::new().hash_one(0));
    let runtime = leasehold_test_servers::runtime()?;
    let mut sessions = Vec::new();
    let nodes = Locator::all(&options.builder, options.timeout)?;
    for node in &nodes {
        sessions.extend(discovery::open_sessions(node, &prefix)?);
    }
    // The library knows which nodes can form a lock.
    runtime.block_on(library::check_nodes(options))?;

    let mut checks = in_parallel(&mut sessions, |it| check_server(it, &plan, stop)).concat();
    checks.extend(runtime.block_on(library::check(options, nodes.len(), &mut sessions, stop)));
    // No client may still send a command while the keys are removed.
    drop(runtime);
    let truncated = stop.load(Ordering::Relaxed);
    let servers = in_parallel(&mut sessions, Session::finish);
    Ok(Validation { prefix, servers, checks, truncated })
}

fn plan(traces: &[(PathBuf, Trace)]) -> Result<Vec<Planned>, LiveError> {
    let mut plan = Vec::new();
    for (name, sequence) in commands::sequences() {
        plan.push((Group::Commands, name.to_owned(), Ok(sequence)));
    }
    for (path, trace) in traces {
        let sequence = traces::sequence(trace)
            .map_err(|error| LiveError::Trace { path: path.clone(), error })?;
        plan.push((Group::Traces, path.display().to_string(), sequence));
    }
    Ok(plan)
}

/// Runs the checks that need only one server.
fn check_server(session: &mut Session, plan: &[Planned], stop: &AtomicBool) -> Vec<Check> {
    let server = Some(session.name.clone());
    let mut checks = Vec::new();
    let mut add = |group, name: &str, result| {
        checks.extend(Check::new(group, name, server.clone(), result));
    };
    if !session.may_get {
        add(Group::Commands, "stored values", Err(Problem::skipped("the user may not run GET")));
    }
    if !session.may_pttl {
        add(Group::Commands, "stored TTLs", Err(Problem::skipped("the user may not run PTTL")));
    }
    for (group, name, sequence) in plan {
        let sequence = sequence.as_ref().map_err(|why| Problem::skipped(why));
        add(*group, name, sequence.and_then(|sequence| sequence.run(session, stop)));
    }
    for (name, command) in expiry::CHECKS {
        add(Group::Expiry, name, expiry::check(session, command, stop));
    }
    checks
}

fn in_parallel<T: Send>(
    sessions: &mut [Session],
    work: impl Fn(&mut Session) -> T + Sync,
) -> Vec<T> {
    thread::scope(|scope| {
        let threads: Vec<_> = sessions.iter_mut().map(|it| scope.spawn(|| work(it))).collect();
        let results = threads.into_iter().map(thread::ScopedJoinHandle::join);
        results.map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

fn unless_stopped(stop: &AtomicBool) -> Result<(), Problem> {
    if stop.load(Ordering::Relaxed) { Err(Problem::Stopped) } else { Ok(()) }
}

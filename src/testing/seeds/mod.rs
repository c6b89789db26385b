//! Runs a user's test for many seeds.
//!
//! The first run of a seed has no faults, and shows what the test requests and when it gets locks. The second
//! has random faults, which are tied to these moments and so fit a test of any length. Further runs have faults
//! that are aimed at one request each.
//!
//! Read `search` (all seeds), `run` (one run), `draw` and `aim` (which faults) and `inject` (their effect) first.
//! A failure goes through `reduce`, and is reported with its `story` and its `pin`.

mod aim;
mod aimed_coverage;
mod clocks;
#[cfg(feature = "testing-data")]
mod connection;
mod coverage;
mod data;
mod difference;
mod draw;
mod ends;
mod failure;
mod fault;
mod handles;
mod history;
mod inject;
mod keys;
mod limits;
#[cfg(all(unix, feature = "testing-data"))]
mod node_urls;
mod observer;
mod pin;
mod pin_text;
mod processes;
mod reduce;
mod requests;
mod run;
mod search;
mod settings;
#[cfg(all(unix, feature = "testing-data"))]
mod sockets;
mod story;
mod table;
mod tasks;
#[cfg(test)]
mod tests;
mod texts;
mod user_code;
mod variables;
mod waits;
mod watchdog;
mod work;

use std::io::Write as _;
use std::sync::Once;

pub use coverage::Coverage;
use failure::Failure;
pub use fault::FaultKind;
pub use handles::{Process, Sim};
pub(crate) use history::Release;
pub(crate) use observer::{Observer, Watcher};
pub(crate) use run::refuses_real_client;
use search::Search;
pub use settings::Seeds;
use user_code::Test;
use variables::Variables;

const REAL_CLOCK: &str = "note: the wall clock was real, so nothing became due by `SystemTime`; \
    on Linux with glibc, `leasehold::testing::seed_clocks_and_randomness!();` makes it virtual\n";

/// What a seeded test and its tasks return. An error fails the test.
pub type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Runs `test` for each seed, with real clients on simulated nodes, in virtual time and under faults:
/// delays, partitions, paused processes, restarts, clock drift, and kills of
/// [restartable processes](Sim::restartable_process). Each seed has a run with random faults, and runs with
/// faults that are aimed at its requests. Prints and returns what it covered.
/// What it has not tested, such as the loss of a lease, is printed even if the test runner captures output.
///
/// The lock is that of [`Process::client`], or any other one that stores keys with a TTL on the simulated servers.
///
/// `test` is called several times for each seed, and must create all its state anew. If the environment
/// variable `LEASEHOLD_TEST_SEED` is set, only that seed runs, and `LEASEHOLD_TEST_SEEDS=A..B` replaces the range.
/// The manual describes the faults, and what makes a test deterministic: `docs/seeds.md`.
///
/// ```
/// use std::sync::Arc;
/// use std::time::Duration;
///
/// use leasehold::testing::{Seeds, simulate};
///
/// simulate(Seeds::new(0..20), |sim| async move {
///     let printer = Arc::new(tokio::sync::Mutex::new(()));
///     for _ in 0..2 {
///         let printer = Arc::clone(&printer);
///         sim.process(|process| async move {
///             let print = async |_lease| {
///                 let _in_use = printer.try_lock().expect("nobody else prints");
///                 tokio::time::sleep(Duration::from_secs(15)).await;
///             };
///             // A fault may cost the lease.
///             while process.client().with_lock("printer", print).await.is_err() {}
///             Ok(())
///         });
///     }
///     sim.finished().await;
///     Ok(())
/// });
/// ```
///
/// # Panics
/// If the test or one of its tasks panics, returns an error or does not end. The message has the seed,
/// the faults that the failure needs, the last events, and a line that [pins](Seeds::pin) the failure.
/// It also panics if the settings or the variables are invalid, or
/// if nothing was tested, as when no lock was acquired or the data server lacks a command.
#[track_caller]
pub fn simulate<F, R>(seeds: Seeds, test: F) -> Coverage
where
    F: Fn(Sim) -> R + Send + 'static,
    R: Future<Output = TestResult>,
{
    check_and_report(seeds, Test::new(test))
}

#[track_caller]
#[expect(clippy::panic, reason = "a result could be ignored, and the test would pass")]
#[expect(clippy::print_stdout, reason = "the test runner captures it")]
fn check_and_report(seeds: Seeds, test: Test) -> Coverage {
    let variables = Variables::read();
    let coverage = match check(seeds, Some(&variables), test) {
        Ok(coverage) => coverage,
        Err(failure) => panic!("{failure}"),
    };
    // The test runner does not capture these, so they cannot go unnoticed.
    let place = std::panic::Location::caller();
    let gaps = coverage.gaps().into_iter();
    let mut notes: String = gaps
        .map(|gap| format!("note: {}:{} has not tested {gap}\n", place.file(), place.line()))
        .collect();
    if let Some(warning) = coverage.warning() {
        notes += &format!("warning: {}:{}: {warning}\n", place.file(), place.line());
    }
    if !coverage.has_seeded_clocks {
        // It holds for all tests of a program.
        static NOTED: Once = Once::new();
        NOTED.call_once(|| notes += REAL_CLOCK);
    }
    notes.extend(variables.note());
    let _ = std::io::stderr().write_all(notes.as_bytes());
    println!("{coverage}");
    coverage
}

fn check(seeds: Seeds, variables: Option<&Variables>, test: Test) -> Result<Coverage, Failure> {
    let config = seeds.validate()?;
    let mut pins = seeds.parse_pins()?;
    let range = variables.map(Variables::range).transpose()?.flatten();
    let range = range.unwrap_or(seeds.range.start..=seeds.range.end - 1);
    let is_replay = variables.is_some_and(Variables::is_replay);
    if is_replay {
        pins.clear();
    }
    watchdog::supervise(seeds.blocking_limit, move |progress| {
        Search::new(seeds, config, progress, test).check(&pins, range, is_replay)
    })
}

//! Compares lock libraries: runs other libraries and this one with the same workloads and the same
//! faults.
//!
//! Each library has a program that runs a [`Workload`] on three servers and reports events. The
//! programs of the other libraries are in `tests/interop`; the one of this library is [`run_leasehold`].
//! A [`Proxy`](leasehold_test_servers::Proxy) between each program and each server injects faults. `MONITOR` shows
//! which commands a server has run.

mod counting;
mod leasehold;
mod library;
mod monitor;
pub(crate) mod report;
mod trial;

pub use counting::count;
pub use leasehold::run_leasehold;
pub use library::Library;
pub use trial::{Counts, Trial};

use std::ffi::OsString;

use leasehold_interop::Paths;
use leasehold_test_servers::TestServerError;
use leasehold_test_servers::proxy::Rule;
use serde::Serialize;
use strum::IntoStaticStr;

/// What the programs do with their locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "snake_case")]
pub enum Workload {
    /// The workload of go-redsync's issue #158: eight tasks in one program, each with its own key.
    Renew,
    /// Three programs compete for one key.
    Contend,
}

/// The faults during a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "snake_case")]
pub enum Faults {
    /// Requests take 1 to 5 ms.
    Delays,
    /// As `Delays`. In addition, 4 % of the commands are lost, lose their reply, reset their
    /// connection, or arrive after their client has disconnected.
    #[strum(serialize = "mixed faults")]
    Mixed,
    /// As `Delays`. In addition, 0.3 % of the commands and 0.3 % of the replies are lost, together
    /// with everything that follows on their connection. The connection stays open, as when a
    /// firewall drops its state.
    #[strum(serialize = "silent connections")]
    SilentConnections,
    /// As `Delays`. In addition, two of the three servers restart empty from time to time. Redlock
    /// alone does not guarantee exclusion then; with the restart guard it does.
    Restarts,
}

#[derive(Clone, Debug)]
pub struct Options {
    /// The command line of a program that calls [`run_leasehold`] with the arguments that are appended.
    pub ours: Vec<OsString>,
    /// Where the programs of the other libraries are.
    pub paths: Paths,
    /// The duration of a trial, in milliseconds. Trials with restarts take twice as long.
    pub trial_ms: u64,
    /// The seed of faults and workloads.
    pub seed: u64,
    /// The libraries to compare.
    pub libraries: Vec<Library>,
    /// Whether an unavailable library is an error. Otherwise it is skipped.
    pub all_required: bool,
}

/// The results of all libraries.
#[derive(Clone, Debug, Serialize)]
pub struct LibraryComparison {
    /// The seed of faults and workloads.
    pub seed: u64,
    /// The duration of a trial, in milliseconds.
    pub trial_ms: u64,
    /// The results of all trials, sorted by workload, faults and library.
    pub trials: Vec<Trial>,
    /// The libraries that are not available, each with the reason.
    pub skipped: Vec<(Library, String)>,
}

/// Runs all trials of each library. `progress` is called with a description before each trial.
///
/// # Errors
/// If a server fails, a program prints no events, or a required library is not available.
pub fn compare_libraries(
    options: &Options,
    progress: &mut dyn FnMut(&str),
) -> Result<LibraryComparison, TestServerError> {
    let (mut trials, mut skipped) = (Vec::new(), Vec::new());
    for &library in &options.libraries {
        let name = library.name();
        progress(&format!("{name}: building"));
        let program = match library.program(options) {
            Ok(program) => program,
            Err(why) if options.all_required || library.is_leasehold() => {
                return Err(TestServerError::Library { library: name, why });
            }
            Err(why) => {
                skipped.push((library, why));
                continue;
            }
        };
        for &(workload, faults) in library.trials() {
            progress(&format!("{name}: {}, {}", workload.name(), faults.name()));
            trials.push(trial::run(options, &program, library, (workload, faults))?);
        }
    }
    trials.sort_by_key(|trial| (trial.workload, trial.faults, trial.library));
    Ok(LibraryComparison { seed: options.seed, trial_ms: options.trial_ms, trials, skipped })
}

impl Workload {
    /// The name of the workload on the command line of a program.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The number of programs, and the number of tasks in each.
    fn size(self) -> (u64, u64) {
        match self {
            Workload::Renew => (1, 8),
            Workload::Contend => (3, 1),
        }
    }
}

impl Faults {
    /// The name of the faults in reports.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The TTL of all leases. 200 ms is the TTL of issue #158. With restarts it is longer than
    /// clients take to reconnect.
    pub fn ttl_ms(self) -> u64 {
        if self == Faults::Restarts { 1_000 } else { 200 }
    }

    fn rules(self) -> Result<Vec<Rule>, TestServerError> {
        let rules: &[&str] = match self {
            Faults::Delays | Faults::Restarts => &[],
            Faults::Mixed => &[
                "loss 100ms SET,EVALSHA,EVAL 1%",
                "reply_loss 100ms SET,EVALSHA,EVAL 1%",
                "reset SET,EVALSHA,EVAL 1%",
                "late_execution 150ms SET,EVALSHA,EVAL 1%",
            ],
            Faults::SilentConnections => {
                &["loss SET,EVALSHA,EVAL 0.3%", "reply_loss SET,EVALSHA,EVAL 0.3%"]
            }
        };
        let rules = ["delay 1ms..5ms"].iter().chain(rules);
        rules.map(|rule| rule.parse().map_err(TestServerError::from)).collect()
    }
}

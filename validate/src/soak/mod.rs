//! Runs the library under random faults for a long time: many processes compete for a few keys
//! while servers, network and processes fail. It checks four properties:
//!
//! - **No overlap.** Processes report when they hold a key, on the monotonic clock that they share.
//!   No two tasks may hold the same key at the same time.
//! - **No keys are left** on the servers a TTL after the last process has ended.
//! - **Nothing hangs.** Acquisitions and processes end in time.
//! - **Recordings conform.** Every client is recorded. The recordings are replayed by the state
//!   machine and must be possible paths of the model that the model checker searches.

mod cluster;
mod faults;
mod recordings;
mod worker;

pub use crate::worker::Overlap;
pub use recordings::Recordings;
pub use worker::run_worker;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use leasehold_test_servers::{Program, TestServerError, now};
use serde::Serialize;

use cluster::Cluster;
use faults::FaultInjector;

pub const NODES: usize = 5;
/// The number of worker processes that run at the same time.
pub const WORKERS: usize = 8;
/// The number of tasks in each worker process.
pub const TASKS: u32 = 8;
/// The number of keys for which the tasks compete.
pub const KEYS: u64 = 8;
/// The TTL of all leases.
pub const TTL: Duration = Duration::from_secs(2);
/// How long the restart guard ignores a server that has restarted.
const GUARDED: Duration = Duration::from_secs(4);
const FAULT_INTERVAL: Duration = Duration::from_millis(700);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The longest time for which a proxy delays a command, plus a margin.
const LONGEST_DELAY: Duration = Duration::from_secs(4);

pub struct Soak {
    /// How long faults are injected.
    pub duration: Duration,
    /// The seed of faults and workloads. Their timing depends on the machine, so runs with the same
    /// seed still differ.
    pub seed: u64,
    pub program: Program,
    /// The command line of a program that calls [`run_worker`] with the arguments that are
    /// appended.
    pub worker: Vec<OsString>,
    /// Whether the servers' clocks run four times too fast. The drift allowance does not cover
    /// that, so overlaps must occur. This tests that the soak detects them.
    pub fast_clocks: bool,
    /// The directory for recordings. They are deleted once they have been checked, unless they do
    /// not conform.
    pub directory: PathBuf,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct SoakResult {
    /// The name and version of the servers.
    pub server: String,
    /// How long faults were injected.
    pub seconds: u64,
    /// Whether the test ran for the whole duration.
    pub complete: bool,
    /// The number of worker processes in total.
    pub workers: usize,
    /// How often each kind of fault was injected.
    pub faults: BTreeMap<&'static str, u64>,
    /// Successful acquisitions.
    pub acquired: u64,
    /// Renewals that the holder of the lock noticed.
    pub renewals: u64,
    /// How often locks ended for each reason, such as "released" or "expired".
    pub ended: BTreeMap<String, u64>,
    /// How often acquisitions failed for each reason.
    pub denied: BTreeMap<String, u64>,
    /// Locks that two tasks held at the same time.
    pub overlaps: Vec<Overlap>,
    /// The shortest time between two holders of one key.
    pub shortest_gap_us: Option<i64>,
    /// Keys that were left on the servers at the end.
    pub keys_left: u64,
    /// The results of checking the recordings.
    pub recordings: Recordings,
    /// Other errors, such as an acquisition that hung or a recording that does not conform.
    pub errors: Vec<String>,
}

impl SoakResult {
    /// Whether there were no overlaps, no errors and no keys left.
    pub fn is_correct(&self) -> bool {
        self.overlaps.is_empty() && self.errors.is_empty() && self.keys_left == 0
    }

    /// Whether locks were released, faults injected and leases recorded. Otherwise nothing was
    /// tested.
    pub fn is_meaningful(&self) -> bool {
        self.ended.contains_key("released") && !self.faults.is_empty() && self.recordings.leases > 0
    }
}

impl Soak {
    /// Runs the test. `progress` is called with the elapsed time and returns whether to continue.
    ///
    /// # Errors
    /// If a server, a proxy or a worker does not start, or no longer responds.
    pub fn run(
        self,
        progress: &mut dyn FnMut(Duration) -> bool,
    ) -> Result<SoakResult, TestServerError> {
        let drift_ppm = if self.fast_clocks { 3_000_000 } else { 0 };
        let mut cluster = Cluster::start(&self, drift_ppm)?;
        let mut faults = FaultInjector::new(self.seed, drift_ppm);
        let started = now();
        sleep(GUARDED);
        let mut next_fault = now();
        let mut complete = true;
        while complete && started.elapsed() < self.duration {
            faults.end(&mut cluster, false)?;
            if now() >= next_fault {
                next_fault += FAULT_INTERVAL;
                faults.inject(&mut cluster)?;
            }
            complete = progress(started.elapsed());
            sleep(POLL_INTERVAL);
        }
        let seconds = started.elapsed().as_secs();
        faults.end(&mut cluster, true)?;
        let server = cluster.servers[0].version()?;
        let result = cluster.stop()?;
        Ok(SoakResult { server, seconds, complete, faults: faults.counts, ..result })
    }
}

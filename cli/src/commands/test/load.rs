//! How long the threads of a job have been running or ready to run. Linux tells; elsewhere they never seem to be.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use crate::servers::job::Job;

/// How often to ask.
pub(super) const INTERVAL: Duration = Duration::from_millis(20);
/// Reading the whole table of processes is slow, so in between only the children of known ones are added.
const SAMPLES_PER_SEARCH: usize = 10;

#[derive(Default)]
pub(super) struct Load {
    samples: usize,
    last: Option<Instant>,
    processes: Vec<String>,
    /// By the ID of a thread: its time on a CPU, and waiting for one.
    times: BTreeMap<String, Duration>,
}

impl Load {
    /// Since the last call. The times of several threads are added, up to the time that has passed.
    pub(super) fn busy_time(&mut self, job: &Job) -> Duration {
        let now = leasehold_rig::now();
        let passed = self.last.replace(now).map_or(INTERVAL, |last| now - last);
        if self.samples.is_multiple_of(SAMPLES_PER_SEARCH) {
            self.processes = job.processes().iter().map(|process| process.id.to_string()).collect();
        }
        self.samples += 1;
        let mut unvisited = self.processes.clone();
        let (mut busy, mut times) = (Duration::ZERO, BTreeMap::new());
        while let Some(process) = unvisited.pop() {
            for thread in
                fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten()
            {
                let read = |name| fs::read_to_string(thread.path().join(name)).unwrap_or_default();
                let id = thread.file_name().to_string_lossy().into_owned();
                if times.contains_key(&id) {
                    break;
                }
                let time = ready_time(&read("schedstat"));
                // The system adds a wait only when it ends.
                busy += if is_ready(&read("stat")) {
                    passed
                } else {
                    time.saturating_sub(self.times.get(&id).copied().unwrap_or_default())
                };
                times.insert(id, time);
                unvisited.extend(read("children").split_whitespace().map(str::to_owned));
            }
        }
        self.times = times;
        busy.min(passed)
    }
}

fn ready_time(schedstat: &str) -> Duration {
    // Waiting for a CPU, the second field, takes no virtual time.
    let count = if leasehold_virtual_time::is_on() { 1 } else { 2 };
    let fields = schedstat.split_whitespace().take(count);
    Duration::from_nanos(fields.filter_map(|field| field.parse::<u64>().ok()).sum())
}

/// Whether it runs, or waits for a CPU or the disk. Its name may contain parentheses.
fn is_ready(stat: &str) -> bool {
    stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['R', 'D']))
}

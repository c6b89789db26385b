//! How long the threads of a job have been running or ready to run. Linux tells; elsewhere they never seem to be.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use leasehold_proc_files::{self as proc_files, Schedstat, Stat};

use crate::job::Job;

/// How often to ask.
pub(crate) const INTERVAL: Duration = Duration::from_millis(20);
/// Reading the whole table of processes is slow, so in between only the children of known ones are added.
const SAMPLES_PER_SEARCH: usize = 10;

#[derive(Default)]
pub(crate) struct Load {
    samples: usize,
    last: Option<Instant>,
    processes: Vec<String>,
    /// The job's threads at the last sample, by their IDs.
    threads: BTreeMap<String, Thread>,
}

#[derive(PartialEq, Eq)]
struct Thread {
    /// How long the thread has run or waited for a CPU. Linux counts a wait only once it is over.
    time: Duration,
    is_ready: bool,
}

impl Load {
    /// Since the last call. The times of several threads are added, up to the time that has passed.
    pub(crate) fn busy_time(&mut self, job: &Job) -> Duration {
        if self.samples.is_multiple_of(SAMPLES_PER_SEARCH) {
            self.processes = job.processes().iter().map(|process| process.id.to_string()).collect();
        }
        self.samples += 1;
        self.sample()
    }

    /// The busy time of the known processes and their descendants since the last sample.
    fn sample(&mut self) -> Duration {
        let threads = threads_of(&self.processes);
        // A child may end after its parent was seen to wait for it, and the children that have ended take their times
        // with them. So a job that has run at all gets a second look.
        let is_busy = is_any_ready(&threads)
            || threads != self.threads && is_any_ready(&threads_of(&self.processes));
        let before = |id| self.threads.get(id).map_or(Duration::ZERO, |thread| thread.time);
        let time = threads.iter().map(|(id, thread)| thread.time.saturating_sub(before(id))).sum();
        self.threads = threads;
        // The clock is read last, because reading /proc takes time and the sample must reach up to the present.
        let now = leasehold_test_servers::now();
        let passed = self.last.replace(now).map_or(INTERVAL, |last| now - last);
        if is_busy { passed } else { passed.min(time) }
    }
}

/// The threads of these processes and of their descendants, by their IDs.
fn threads_of(processes: &[String]) -> BTreeMap<String, Thread> {
    let (mut unvisited, mut threads) = (processes.to_vec(), BTreeMap::new());
    while let Some(process) = unvisited.pop() {
        for thread in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten()
        {
            let id = thread.file_name().to_string_lossy().into_owned();
            if threads.contains_key(&id) {
                break;
            }
            let task = format!("{process}/task/{id}");
            let time = proc_files::schedstat(&task).map_or(Duration::ZERO, ready_time);
            let is_ready = proc_files::stat(&task).is_some_and(is_ready);
            threads.insert(id, Thread { time, is_ready });
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            unvisited.extend(children.split_whitespace().map(str::to_owned));
        }
    }
    threads
}

fn is_any_ready(threads: &BTreeMap<String, Thread>) -> bool {
    threads.values().any(|thread| thread.is_ready)
}

fn ready_time(schedstat: Schedstat) -> Duration {
    // Waiting for a CPU takes no virtual time.
    let waited = if leasehold_virtual_time::is_on() { 0 } else { schedstat.run_delay };
    Duration::from_nanos(schedstat.sum_exec_runtime + waited)
}

/// Whether it runs, or waits for a CPU or the disk.
fn is_ready(stat: Stat) -> bool {
    matches!(stat.state, 'R' | 'D')
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::process::Command;

    use super::*;

    /// In how many of these samples a script seems to have rested for a while.
    fn rests(script: &str, samples: usize) -> usize {
        let mut shell = Command::new("sh").args(["-c", script]).spawn().unwrap();
        let mut load = Load { processes: vec![shell.id().to_string()], ..Load::default() };
        load.sample();
        let rests = (0..samples).filter(|_| {
            let before = load.last.unwrap();
            std::thread::sleep(Duration::from_millis(1));
            load.sample() < load.last.unwrap() - before
        });
        let rests = rests.count();
        shell.kill().and_then(|()| shell.wait()).unwrap();
        rests
    }

    #[test]
    #[ignore = "slow"]
    fn a_script_that_runs_one_short_command_after_another_does_not_rest() {
        // Both looks of a sample can miss, but fewer than one sample in a thousand does.
        let rests = rests("while :; do now=$(date); done", 4000);
        assert!(rests < 20, "{rests}");
        assert!(self::rests("exec sleep 60", 1000) > 0);
    }
}

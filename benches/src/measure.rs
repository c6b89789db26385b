//! Measures the CPU time and the memory of this process and its children.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Instant;

use leasehold_proc_files as proc_files;
use rustix::param::clock_ticks_per_second;
use rustix::time::{ClockId, clock_gettime};

/// The `leasehold` to measure: the one that `LEASEHOLD` names, or else the optimized build.
///
/// # Panics
/// If it does not exist.
pub fn program() -> PathBuf {
    let built = || leasehold_tests::build_directory().join("leasehold");
    let program = std::env::var_os("LEASEHOLD").map_or_else(built, PathBuf::from);
    program.canonicalize().expect("the program exists; run `cargo build --release`")
}

/// The size and the cost of one search. For the simulator, `unique` is the number of seeds and
/// `generated` the number of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Measurement {
    /// The number of distinct states.
    pub unique: usize,
    /// The number of generated states, including duplicates. 0 if the search does not count them.
    pub generated: usize,
    /// CPU time of all threads, user and system, in seconds.
    pub cpu_s: f64,
    /// Elapsed time, in seconds.
    pub wall_s: f64,
    /// By how much the resident set grew at most, in bytes.
    pub rss_growth: usize,
}

impl Measurement {
    /// Runs and measures `search`, which returns its numbers of distinct and of generated states.
    #[expect(clippy::disallowed_methods, reason = "a bench reads the clock")]
    pub fn of(search: impl FnOnce() -> (usize, usize)) -> Measurement {
        let (before, cpu, wall) = (Memory::own().resident, cpu_s(), Instant::now());
        let (unique, generated) = search();
        Measurement {
            unique,
            generated,
            cpu_s: cpu_s() - cpu,
            wall_s: wall.elapsed().as_secs_f64(),
            rss_growth: Memory::own().peak.saturating_sub(before),
        }
    }

    /// States generated per second of CPU time.
    pub fn rate(&self) -> f64 {
        self.generated as f64 / self.cpu_s
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Measurement { unique, generated, cpu_s, wall_s, rss_growth } = self;
        write!(f, "{unique} {generated} {cpu_s} {wall_s} {rss_growth}")
    }
}

impl FromStr for Measurement {
    type Err = &'static str;

    fn from_str(line: &str) -> Result<Measurement, Self::Err> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [unique, generated, cpu_s, wall_s, rss_growth] = words[..] else {
            return Err("not five numbers");
        };
        let count = |word: &str| word.parse::<usize>().map_err(|_| "not a count");
        let seconds = |word: &str| word.parse::<f64>().map_err(|_| "not a time");
        Ok(Measurement {
            unique: count(unique)?,
            generated: count(generated)?,
            cpu_s: seconds(cpu_s)?,
            wall_s: seconds(wall_s)?,
            rss_growth: count(rss_growth)?,
        })
    }
}

/// Returns the CPU time of this process, in seconds.
pub fn cpu_s() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Returns the CPU time of the child processes that have ended, in seconds.
pub fn children_cpu_s() -> f64 {
    let stat = proc_files::stat(&"self").expect("/proc/self/stat");
    (stat.cutime + stat.cstime) as f64 / clock_ticks_per_second() as f64
}

/// The resident memory of a process, in bytes.
pub struct Memory {
    /// What it has now.
    pub resident: usize,
    /// The most that it has had.
    pub peak: usize,
}

impl Memory {
    /// The memory of this process.
    pub fn own() -> Memory {
        Memory::of(std::process::id())
    }

    /// The memory of the process with this ID.
    pub fn of(process: u32) -> Memory {
        let status = proc_files::status(&process).expect("a process");
        let bytes = |kib: Option<u64>| kib.expect("a size in KiB") as usize * 1024;
        Memory { resident: bytes(status.vmrss), peak: bytes(status.vmhwm) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurements_can_be_printed_and_parsed() {
        let measured = Measurement::of(|| (3, 4));
        assert_eq!(measured.to_string().parse(), Ok(measured));
        assert!("1 2 3".parse::<Measurement>().is_err());
    }
}

//! Reads the files `stat` and `status` in Linux's `/proc`. Other systems have neither.
//!
//! A *task* is a folder there: the id of a process, `self`, or `PROCESS/task/THREAD`.

use std::fmt::Display;
use std::fs;

/// The file `stat` of a process or a thread.
#[derive(Debug, PartialEq, Eq)]
pub struct Stat {
    /// The name of its program, as far as the kernel keeps it.
    pub name: String,
    /// `R` if it runs or waits for a CPU, `S` if it sleeps, `D` if it waits for the disk, `T` if a signal has stopped
    /// it, and `Z` if it has ended.
    pub state: char,
    /// The id of its parent, or 0 if that is outside this namespace.
    pub parent: i32,
    /// The id of its process group, or 0 if that is outside this namespace.
    pub group: i32,
    /// Its CPU time and that of the children that it has waited for, in ticks of the system's clock.
    pub cpu_ticks: u64,
}

impl Stat {
    /// `None` if the task is gone.
    pub fn read(task: impl Display) -> Option<Stat> {
        Stat::parse(&read(task, "stat")?)
    }

    fn parse(text: &str) -> Option<Stat> {
        // The name may contain spaces and parentheses.
        let (name, rest) = text.split_once('(')?.1.rsplit_once(')')?;
        let mut fields = rest.split_whitespace();
        Some(Stat {
            name: name.to_owned(),
            state: fields.next()?.parse().ok()?,
            parent: fields.next()?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
            // These are `utime`, `stime`, `cutime` and `cstime`.
            cpu_ticks: fields.skip(8).take(4).filter_map(|ticks| ticks.parse::<u64>().ok()).sum(),
        })
    }
}

/// The file `status` of a process or a thread.
#[derive(Debug)]
pub struct Status(String);

impl Status {
    /// It has no fields if the task is gone.
    pub fn read(task: impl Display) -> Status {
        Status(read(task, "status").unwrap_or_default())
    }

    /// The value of a field, such as `State`.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
    }

    /// Whether the signal with this number is in a set, such as `SigIgn`, which has the ignored ones.
    pub fn has_signal(&self, set: &str, number: i32) -> bool {
        let mask = self.field(set).and_then(|mask| u64::from_str_radix(mask, 16).ok());
        mask.is_some_and(|mask| mask >> (number - 1) & 1 == 1)
    }
}

/// The name of a process need not be UTF-8.
fn read(task: impl Display, file: &str) -> Option<String> {
    let bytes = fs::read(format!("/proc/{task}/{file}")).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_not_taken_for_the_fields_after_it() {
        let stat = Stat::parse("7 (a) T (b) S 5 6 6 0 -1 4194304 90 0 0 0 1 20 300 4000 20 0 1\n");
        let name = "a) T (b".to_owned();
        assert_eq!(stat, Some(Stat { name, state: 'S', parent: 5, group: 6, cpu_ticks: 4321 }));
    }

    #[test]
    fn signals_are_read_from_their_set() {
        let status =
            Status("Name:\tx\nSigBlk:\t0000000000000002\nSigIgn:\t0000000000001001\n".into());
        let ignored = (1..=64).filter(|number| status.has_signal("SigIgn", *number));
        assert_eq!(Vec::from_iter(ignored), [1, 13]);
        assert!(!status.has_signal("SigCgt", 1));
    }
}

//! Measures one turn of one client: its time, CPU time and memory.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, Instant};

use crate::measure::{Memory, cpu_s};

/// The measurements of one turn of one client.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct TurnStats {
    /// The number of operations: cycles of acquiring and releasing, acquisitions, or leases held.
    pub count: f64,
    /// Elapsed time, in seconds.
    pub wall_s: f64,
    /// CPU time of the client, user and system, in seconds.
    pub cpu_s: f64,
    /// The median duration of an operation, in microseconds.
    pub p50_us: f64,
    /// The 99th percentile of the duration, in microseconds.
    pub p99_us: f64,
    /// The longest duration, in microseconds.
    pub max_us: f64,
    /// A measure of fairness between tasks that do the same: the smallest number of operations of a
    /// task, divided by the largest.
    pub share: f64,
    /// The growth of the resident set from the start of the turn to its peak, in bytes.
    pub rss_growth: f64,
    /// The number of leases that were lost.
    pub lost: f64,
}

impl TurnStats {
    /// CPU time per operation, in microseconds.
    pub fn cpu_us(&self) -> f64 {
        self.cpu_s * 1e6 / self.count
    }

    /// Operations per second.
    pub fn rate(&self) -> f64 {
        self.count / self.wall_s
    }

    fn fields(&mut self) -> [&mut f64; 9] {
        let TurnStats { count, wall_s, cpu_s, p50_us, p99_us, max_us, share, rss_growth, lost } =
            self;
        [count, wall_s, cpu_s, p50_us, p99_us, max_us, share, rss_growth, lost]
    }
}

impl fmt::Display for TurnStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for field in self.clone().fields() {
            write!(f, "{field} ")?;
        }
        Ok(())
    }
}

impl FromStr for TurnStats {
    type Err = &'static str;

    fn from_str(line: &str) -> Result<TurnStats, Self::Err> {
        let mut stats = TurnStats::default();
        let mut words = line.split_whitespace();
        for field in stats.fields() {
            let word = words.next().ok_or("too few numbers")?;
            *field = word.parse().map_err(|_| "not a number")?;
        }
        words.next().map_or(Ok(stats), |_| Err("too many numbers"))
    }
}

/// The state of the process at the start of a turn.
#[derive(Debug)]
pub struct Turn {
    started: Instant,
    cpu_s: f64,
    resident: usize,
}

impl Turn {
    pub fn begin() -> Turn {
        Turn { resident: Memory::own().resident, cpu_s: cpu_s(), started: now() }
    }

    /// Whether the turn has lasted for `length`.
    pub fn is_over(&self, length: Duration) -> bool {
        self.started.elapsed() >= length
    }

    /// Ends the turn and returns its measurements. `durations` has one entry per operation.
    pub fn end(&self, mut durations: Vec<Duration>) -> TurnStats {
        let (wall_s, cpu_s) = (self.started.elapsed().as_secs_f64(), cpu_s() - self.cpu_s);
        durations.sort();
        let percentile_us = |part: f64| {
            let at = (durations.len() as f64 * part) as usize;
            let duration = durations.get(at).or(durations.last());
            duration.map_or(0.0, |duration| duration.as_secs_f64() * 1e6)
        };
        TurnStats {
            count: durations.len() as f64,
            wall_s,
            cpu_s,
            p50_us: percentile_us(0.5),
            p99_us: percentile_us(0.99),
            max_us: percentile_us(1.0),
            rss_growth: Memory::own().peak.saturating_sub(self.resident) as f64,
            ..TurnStats::default()
        }
    }
}

/// Reads the monotonic clock.
#[expect(clippy::disallowed_methods, reason = "a bench reads the clock")]
pub fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_can_be_printed_and_parsed() {
        let durations = (1..=200).map(Duration::from_micros).collect();
        let stats = TurnStats { share: 0.25, lost: 3.0, ..Turn::begin().end(durations) };
        assert_eq!(stats.to_string().parse(), Ok(stats));
        assert!("1 2 3".parse::<TurnStats>().is_err());
        assert!(format!("{stats} 1").parse::<TurnStats>().is_err());
    }

    #[test]
    fn percentiles_are_computed_from_durations() {
        let stats = Turn::begin().end((1..=200).map(Duration::from_micros).collect());
        assert_eq!((stats.p50_us, stats.p99_us, stats.max_us), (101.0, 199.0, 200.0));
        assert_eq!(stats.count, 200.0);
    }
}

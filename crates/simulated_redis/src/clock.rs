//! The wall clock of a server, which can drift and jump.

use std::time::Duration;

const NORMAL_RATE_PPM: i64 = 1_000_000;

/// Maps the true time of a simulation to what a server's wall clock shows.
#[derive(Clone, Copy, Debug)]
pub struct ServerClock {
    /// The clock showed `wall_us` at `since`, in microseconds since 1970.
    since: Duration,
    wall_us: i64,
    drift_ppm: i64,
}

impl ServerClock {
    /// A clock without drift that shows `wall_us` microseconds since 1970 when the simulation
    /// starts.
    pub fn new(wall_us: i64) -> ServerClock {
        ServerClock { since: Duration::ZERO, wall_us, drift_ppm: 0 }
    }

    /// What it shows at `now`, in microseconds since 1970.
    pub fn now_us(&self, now: Duration) -> i64 {
        let elapsed_us = micros(now) - micros(self.since);
        // In two parts, since the product overflows after a few simulated years.
        let (seconds, rest_us) =
            (elapsed_us.div_euclid(1_000_000), elapsed_us.rem_euclid(1_000_000));
        let drift_us =
            seconds * self.drift_ppm + (rest_us * self.drift_ppm).div_euclid(NORMAL_RATE_PPM);
        self.wall_us + elapsed_us + drift_us
    }

    /// Lets it jump; back if negative.
    pub fn step(&mut self, by_us: i64) {
        self.wall_us += by_us;
    }

    /// From `now` on it runs `drift_ppm` parts per million too fast; too slow if negative. It
    /// stands still at -1,000,000.
    pub fn set_drift(&mut self, now: Duration, drift_ppm: i64) {
        self.wall_us = self.now_us(now);
        self.since = now;
        self.drift_ppm = drift_ppm.max(-NORMAL_RATE_PPM);
    }

    /// When it will first show `wall_us`, in true time; `None` if it does not get there.
    pub(super) fn time_of(&self, wall_us: i64) -> Option<Duration> {
        let rate_ppm = i128::from(NORMAL_RATE_PPM + self.drift_ppm);
        if rate_ppm == 0 {
            return None;
        }
        let ahead = i128::from(wall_us - self.wall_us) * i128::from(NORMAL_RATE_PPM);
        let elapsed_us = ahead.div_euclid(rate_ppm) + i128::from(ahead.rem_euclid(rate_ppm) > 0);
        let at_us = i128::from(micros(self.since)) + elapsed_us;
        Some(Duration::from_micros(u64::try_from(at_us.max(0)).ok()?))
    }
}

fn micros(time: Duration) -> i64 {
    i64::try_from(time.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_drifts_and_jumps() {
        let mut clock = ServerClock::new(1_000);
        let hour = Duration::from_secs(3_600);
        assert_eq!(clock.now_us(hour), 3_600_001_000);
        clock.set_drift(hour, 100);
        assert_eq!(clock.now_us(hour), 3_600_001_000);
        assert_eq!(clock.now_us(2 * hour), 7_200_361_000);
        clock.step(-1_000);
        assert_eq!(clock.now_us(2 * hour), 7_200_360_000);
        clock.set_drift(2 * hour, -NORMAL_RATE_PPM);
        assert_eq!(clock.now_us(9 * hour), 7_200_360_000);
        assert_eq!(clock.time_of(7_200_360_001), None);
    }

    #[test]
    fn the_time_of_a_reading_is_the_first_moment_that_shows_it() {
        for drift_ppm in [0, 1, 333, 250_000, -1, -333, -999_000] {
            let mut clock = ServerClock::new(77);
            clock.set_drift(Duration::from_millis(5), drift_ppm);
            for wall_us in [5_078, 9_999, 10_000, 1_000_003] {
                let at = clock.time_of(wall_us).unwrap();
                assert!(clock.now_us(at) >= wall_us, "{drift_ppm} {wall_us}");
                let before = at - Duration::from_micros(1);
                assert!(clock.now_us(before) < wall_us, "{drift_ppm} {wall_us}");
            }
        }
    }
}

//! Compares a server's clock with this machine's, using its answers to `TIME`.

use serde::Serialize;

/// One answer to `TIME`, in microseconds. The server read its clock between `sent` and `received`,
/// which are on this machine's monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) sent: f64,
    pub(super) received: f64,
    /// The server's clock, since 1970.
    pub(super) server: f64,
}

/// The behaviour of a server's clock while it was sampled.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Clock {
    /// How much faster the clock ran than this machine's. Negative if slower.
    pub(super) drift_ppm: f64,
    /// The maximum error of `drift_ppm`. It comes from the round-trip times.
    pub(super) uncertainty_ppm: f64,
    /// The largest jump between two samples, or 0 if there was none.
    pub(super) step_us: f64,
}

/// The difference between the times of day of two servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct Offset {
    /// Negative for a clock that is behind.
    pub(super) ahead_us: f64,
    /// The maximum error of `ahead_us`. It comes from the round-trip times.
    pub(super) uncertainty_us: f64,
}

/// A smaller jump cannot be distinguished from drift.
const SMALLEST_STEP_US: f64 = 10_000.0;

impl Sample {
    pub(super) fn round_trip(&self) -> f64 {
        self.received - self.sent
    }

    /// Compares this with a sample of another server.
    pub(super) fn offset_from(&self, other: &Sample) -> Offset {
        let (ahead_us, uncertainty_us) = other.change_until(self);
        Offset { ahead_us, uncertainty_us }
    }

    fn middle(&self) -> f64 {
        f64::midpoint(self.sent, self.received)
    }

    /// How much the server's clock gained on this machine's from this sample until `later`, and the
    /// maximum error of that.
    fn change_until(&self, later: &Sample) -> (f64, f64) {
        let passed = later.middle() - self.middle();
        // The server rounds to whole microseconds.
        let uncertainty = f64::midpoint(self.round_trip(), later.round_trip()) + 1.0;
        (later.server - self.server - passed, uncertainty)
    }
}

/// Evaluates samples, which are in the order in which they were taken. `None` if there are fewer
/// than two.
pub(super) fn measure(samples: &[Sample]) -> Option<Clock> {
    let (first, last) = (samples.first()?, samples.get(1..)?.last()?);
    let (change, uncertainty) = first.change_until(last);
    let steps = samples.windows(2).filter_map(|pair| {
        let (step, uncertainty) = pair[0].change_until(&pair[1]);
        // Drift changes the clock gradually. A jump makes up most of the whole change.
        let is_jump =
            step.abs() - uncertainty > SMALLEST_STEP_US && step.abs() > change.abs() / 2.0;
        is_jump.then_some(step)
    });
    let passed = last.middle() - first.middle();
    Some(Clock {
        drift_ppm: change / passed * 1e6,
        uncertainty_ppm: uncertainty / passed * 1e6,
        step_us: steps.max_by(|a, b| a.abs().total_cmp(&b.abs())).unwrap_or(0.0),
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// Samples of a clock that runs too fast by `drift_ppm`. `times` contains for each request the
    /// pause before it, its way to the server and the way back.
    pub(in super::super) fn samples(drift_ppm: f64, times: &[(f64, f64, f64)]) -> Vec<Sample> {
        let mut now = 0.0;
        let sample = |&(pause, there, back): &(f64, f64, f64)| {
            let (sent, read) = (now + pause, now + pause + there);
            now = read + back;
            Sample { sent, received: now, server: (1.8e15 + read + read * drift_ppm / 1e6).floor() }
        };
        times.iter().map(sample).collect()
    }

    proptest! {
        #[test]
        fn the_drift_is_within_the_uncertainty(
            ppm in -50_000.0..50_000.0,
            times in vec((1e3..5e4, 1.0..5e3, 1.0..5e3), 2..40),
        ) {
            let Clock { drift_ppm, uncertainty_ppm, step_us } =
                measure(&samples(ppm, &times)).unwrap();
            // The round-trip times are measured with a clock that drifts relative to the server's.
            let bound = uncertainty_ppm * 1.1 + 1.0;
            prop_assert!((drift_ppm - ppm).abs() <= bound, "{drift_ppm} ± {uncertainty_ppm}");
            prop_assert_eq!(step_us, 0.0);
        }

        #[test]
        fn a_jump_is_found_and_measured(
            jump in prop_oneof![-9e6..-2e4_f64, 2e4..9e6_f64],
            at in 1..10_usize,
        ) {
            let mut samples = samples(0.0, &[(2e4, 1e2, 1e2); 10]);
            samples[at..].iter_mut().for_each(|sample| sample.server += jump);
            prop_assert!((measure(&samples).unwrap().step_us - jump).abs() < 500.0);
        }
    }

    #[test]
    fn one_sample_is_not_enough() {
        assert_eq!(measure(&samples(0.0, &[(1.0, 1.0, 1.0)])), None);
        assert_eq!(measure(&[]), None);
    }
}

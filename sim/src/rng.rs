//! The random number generator of a run. The same seed gives the same numbers on every machine.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng};

pub(crate) const MILLION: i64 = 1_000_000;

#[derive(Clone, Debug)]
pub(crate) struct Rng(ChaCha8Rng);

impl Rng {
    pub(crate) fn new(seed: u64) -> Rng {
        Rng(ChaCha8Rng::seed_from_u64(seed))
    }

    pub(crate) fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Uniform in `0..limit`; 0 if the range is empty.
    pub(crate) fn below(&mut self, limit: i64) -> i64 {
        ((u128::from(self.bits()) * u128::from(limit.max(1).unsigned_abs())) >> 64) as i64
    }

    /// Uniform in `low..=high`; `low` if the range is empty.
    pub(crate) fn between(&mut self, low: i64, high: i64) -> i64 {
        low + self.below(high - low + 1)
    }

    /// True in `ppm` of a million cases.
    pub(crate) fn chance(&mut self, ppm: u32) -> bool {
        self.below(MILLION) < i64::from(ppm)
    }

    pub(crate) fn pick<T: Copy, const K: usize>(&mut self, from: [T; K]) -> T {
        from[self.below(K as i64) as usize]
    }

    /// The waiting time until the next event of a Poisson process with one event per `mean`.
    pub(crate) fn exponential(&mut self, mean: i64) -> i64 {
        // -ln(p) for p = 2^-(n + 1) (1 + f) is (n + 1) ln 2 - ln(1 + f). The last term is
        // interpolated between eighths of f, because floating-point results may differ between
        // machines.
        const LN: [i64; 9] = [0, 1_178, 2_231, 3_185, 4_055, 4_855, 5_596, 6_286, 6_931];
        const UNIT: i128 = 10_000;
        let bits = self.bits();
        let octave = bits.leading_zeros().min(63);
        let fraction = bits << octave << 1;
        let (eighth, rest) = ((fraction >> 61) as usize, fraction << 3 >> 32);
        let step = (LN[eighth + 1] - LN[eighth]) as u64;
        let ln = LN[eighth] + ((step * rest) >> 32) as i64;
        let units = i64::from(octave + 1) * LN[8] - ln;
        i64::try_from(i128::from(mean) * i128::from(units) / UNIT).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_uniform_and_within_their_range() {
        let mut rng = Rng::new(7);
        let hits = (0..100_000).filter(|_| rng.chance(250_000)).count();
        assert!((24_500..25_500).contains(&hits), "{hits}");
        let numbers: Vec<i64> = (0..1_000).map(|_| rng.between(3, 5)).collect();
        assert_eq!((numbers.iter().min(), numbers.iter().max()), (Some(&3), Some(&5)));
        assert!((0..1_000).all(|_| rng.below(0) == 0 && !rng.chance(0) && rng.chance(1_000_000)));
    }

    #[test]
    fn waiting_times_are_exponential() {
        let mut rng = Rng::new(7);
        let mut waits: Vec<i64> = (0..100_000).map(|_| rng.exponential(1_000_000)).collect();
        waits.sort_unstable();
        let mean = waits.iter().sum::<i64>() / 100_000;
        assert!((990_000..1_010_000).contains(&mean), "{mean}");
        // The quantiles of the exponential distribution: -ln (1 - q).
        for (at, expected) in [(10_000, 105_361), (50_000, 693_147), (99_000, 4_605_170)] {
            let off = (waits[at] - expected).abs();
            assert!(off < expected / 25, "{at}: {}", waits[at]);
        }
    }
}

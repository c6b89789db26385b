//! Random numbers that depend only on a seed.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng};

/// Gives the same numbers on every platform.
pub struct Rng(ChaCha8Rng);

impl Rng {
    /// The streams of a seed are independent of each other.
    pub fn new(seed: u64, stream: u64) -> Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(stream);
        Rng(rng)
    }

    /// A number from `min` to `max`.
    pub fn between(&mut self, min: u64, max: u64) -> u64 {
        let width = u128::from(max.saturating_sub(min)) + 1;
        min + ((u128::from(self.0.next_u64()) * width) >> 64) as u64
    }

    /// Whether an event with this probability in percent occurs.
    pub fn percent(&mut self, probability: u64) -> bool {
        self.between(0, 99) < probability
    }

    /// One of the items, which must not be empty.
    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.between(0, from.len() as u64 - 1) as usize]
    }

    /// Puts the items in a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.between(0, last as u64) as usize);
        }
    }

    /// A number between `min` and `max` whose logarithm is uniform: small ones are as likely as large
    /// ones.
    pub fn log_between(&mut self, min: u64, max: u64) -> u64 {
        let bits = u64::from((max / min.max(1)).max(1).ilog2());
        let top = min.max(1) << self.between(0, bits);
        self.between(min, max.min(top * 2)).max(min)
    }
}

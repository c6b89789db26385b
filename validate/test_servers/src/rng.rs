//! Random numbers and durations from a seeded generator.

use std::ops::Range;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

/// Returns a random number in `range`, which must not be empty.
pub fn number(rng: &mut ChaCha8Rng, range: Range<u64>) -> u64 {
    range.start + rng.next_u64() % (range.end - range.start)
}

/// Returns a random duration in a range of microseconds.
pub fn duration(rng: &mut ChaCha8Rng, range_us: Range<u64>) -> Duration {
    Duration::from_micros(number(rng, range_us))
}

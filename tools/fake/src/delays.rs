//! Short delays that let the commands on a lock overtake each other.
//!
//! Any network has such delays, so correct code passes. They are too short to cause a timeout or an expiry.

use std::collections::BTreeMap;
use std::time::Duration;

use leasehold::testing::server::Change;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// Redlock clients often give a node 50 ms.
const LONGEST: Duration = Duration::from_millis(10);
/// Others give it a twentieth of the TTL.
const TTL_DIVISOR: u32 = 100;
const DELETIONS: [&str; 8] =
    ["DEL", "UNLINK", "DELEX", "DELIFEQ", "GETDEL", "HDEL", "ZREM", "SREM"];

#[derive(Debug)]
pub(crate) struct Delays {
    seed: u64,
    rng: ChaCha8Rng,
    /// The longest delay for each key that may be a lock.
    limits: BTreeMap<Vec<u8>, Duration>,
    /// Whether a script can delete, by its digest.
    scripts: BTreeMap<Vec<u8>, bool>,
    /// How many requests were delayed.
    pub(crate) count: u64,
}

fn is_one_of(word: &[u8], names: &[&str]) -> bool {
    names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}

impl Delays {
    pub(crate) fn new(seed: u64) -> Delays {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        Delays { seed, rng, limits: BTreeMap::new(), scripts: BTreeMap::new(), count: 0 }
    }

    /// Learns the keys of locks and their TTLs from what a request has changed.
    pub(crate) fn learn(&mut self, words: &[&[u8]], changes: &[Change]) {
        let conditions = ["NX", "SETNX", "MSETNX", "EVAL", "EVALSHA", "EXEC"];
        let may_acquire = words.iter().any(|word| is_one_of(word, &conditions));
        for change in changes.iter().filter(|change| change.value.is_some()) {
            if may_acquire || self.limits.contains_key(&change.key) {
                let limit = change.ttl.map_or(LONGEST, |ttl| LONGEST.min(ttl / TTL_DIVISOR));
                self.limits.insert(change.key.clone(), limit);
            }
        }
    }

    /// How long a request waits before it runs; `None` if it does not concern a lock.
    pub(crate) fn of(&mut self, words: &[&[u8]]) -> Option<Duration> {
        let may_release = self.may_release(words)?;
        let limit = *words.iter().skip(1).filter_map(|word| self.limits.get(*word)).min()?;
        // A round only fails if a majority is late, so most seeds treat all nodes alike.
        let is_slow = match self.seed % 4 {
            1 => self.rng.next_u32().is_multiple_of(2),
            3 => may_release,
            _ => !may_release,
        };
        let percent = if is_slow { 50..101 } else { 1..11 };
        self.count += 1;
        Some(limit * (percent.start + self.rng.next_u32() % (percent.end - percent.start)) / 100)
    }

    /// `None` for a script that the client has yet to send.
    fn may_release(&mut self, words: &[&[u8]]) -> Option<bool> {
        let text = match words {
            [name, digest, ..] if is_one_of(name, &["EVALSHA"]) => {
                return self.scripts.get(&digest.to_ascii_lowercase()).copied();
            }
            [name, text, ..] if is_one_of(name, &["EVAL"]) => text,
            [name, _, text] if is_one_of(name, &["SCRIPT"]) => text,
            _ => return Some(is_one_of(words.first()?, &DELETIONS)),
        };
        let deletes = text.split(|byte| b"'\"".contains(byte)).any(|it| is_one_of(it, &DELETIONS));
        self.scripts.insert(sha1_smol::Sha1::from(text).digest().to_string().into(), deletes);
        Some(deletes)
    }
}

#[cfg(test)]
mod tests {
    use leasehold::testing::server::StoredValue;

    use super::*;

    /// The delays of a renewal and a release.
    fn race(seed: u64, ttl_ms: u64) -> [Duration; 2] {
        let mut delays = Delays::new(seed);
        let value = Some(StoredValue::String("a".into()));
        let ttl = Some(Duration::from_millis(ttl_ms));
        let change = Change { database: 0, key: "k".into(), value, ttl };
        delays.learn(&[b"SET", b"k", b"a", b"NX"], &[change]);
        assert_eq!(delays.of(&[b"GET", b"cache"]), None);
        ["redis.call('pexpire')", "redis.call(\"del\")"].map(|script| {
            assert_eq!(delays.of(&[b"script", b"load", script.as_bytes()]), None);
            let digest = sha1_smol::Sha1::from(script).digest().to_string();
            delays.of(&[b"evalsha", digest.as_bytes(), b"1", b"k"]).unwrap()
        })
    }

    #[test]
    fn the_seed_decides_which_command_is_overtaken() {
        for seed in 0..40 {
            let [renewal, release] = race(seed, 8_000);
            assert_eq!(race(seed, 8_000), [renewal, release]);
            assert!(seed % 2 == 1 || renewal >= release * 5);
            assert!(seed % 4 != 3 || release >= renewal * 5);
        }
    }

    #[test]
    fn delays_are_far_below_the_ttl_and_timeouts() {
        for (ttl_ms, limit_ms) in [(200, 2), (600_000, 10)] {
            let longest = (0..40).flat_map(|seed| race(seed, ttl_ms)).max().unwrap();
            assert!(longest <= Duration::from_millis(limit_ms));
        }
    }
}

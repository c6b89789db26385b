//! How the defaults of `--patience` and `--timeout` grow with the program's TTL, where waiting is cheap.

use crate::log::{Events, Log, Micros, SECOND, rounded};

/// A key that lives longer is usually a marker or a cache entry. Even in virtual time, a program that polls for hours
/// takes long.
const LONGEST_TTL: Micros = 600 * SECOND;
/// Patience grows to this many TTLs. For a TTL of two seconds, that is its default in real time.
const TTLS_OF_PATIENCE: Micros = 5;
const TTLS_OF_TIMEOUT: Micros = 30;
/// For how long one denied copy is watched, unless the user has given `--patience`.
pub(crate) const LONG_WATCH: Micros = 60 * SECOND;
/// For how long one denied copy is watched in virtual time, without `--patience`.
pub(crate) const VIRTUAL_WATCH: Micros = 600 * SECOND;
/// Beyond its patience, a watch in virtual time ends once its run has had this much time that the clock could not skip.
pub(crate) const COST_OF_WATCH: Micros = 2 * SECOND;

/// The limits that grow. Those that the user has given do not.
#[derive(Clone, Copy, Debug, Default)]
pub struct Growing {
    /// [`Options::patience`](crate::Options::patience).
    pub patience: bool,
    /// For how long one denied copy is watched.
    pub watch: bool,
    /// [`Options::timeout`](crate::Options::timeout).
    pub timeout: bool,
}

/// The TTL that the limits follow, in whole seconds so that it is the same in each test. 0 if none is suitable.
pub(crate) fn leading_ttl(ttls: impl Iterator<Item = Micros>) -> Micros {
    let ttls = ttls.filter(|ttl| (0..=LONGEST_TTL + SECOND).contains(ttl));
    rounded(ttls.max().unwrap_or(0)) / SECOND * SECOND
}

/// The TTL that the limits follow while no lock is known yet, taken from all keys that the run has stored.
pub(crate) fn leading_ttl_in(log: &Log) -> Micros {
    leading_ttl(log.requests().filter_map(|(at, it)| Some(it.after.as_ref()?.expires - at)))
}

pub(crate) fn patience(least: Micros, ttl: Micros) -> Micros {
    least.max(TTLS_OF_PATIENCE * ttl)
}

pub(crate) fn timeout(least: Micros, ttl: Micros) -> Micros {
    least.max(TTLS_OF_TIMEOUT * ttl)
}

//! The run in which the drift of clocks does the most harm.
//!
//! Every node's clock is fast by `rho`, every client's clock is slow by `rho`, messages take no time, and the
//! second client asks for the lock in the nanosecond in which the keys expire.

use leasehold_protocol::{Micros, Retry, Span};
use leasehold_world::{Scope, WorldTime};

use crate::clock::{Clock, TrueTime};
use crate::fault::FaultPlan;
use crate::plan::{Clocks, Latency, Plan, Workload};
use crate::rng::MILLION;

/// A millisecond, in microseconds.
const MS: Span = 1_000;
/// The number of start times to try, one per microsecond of the holder's clock.
const START_TIMES: Span = 20_000;

/// How much longer than its TTL a key lives. Redis counts whole milliseconds, so it may be up to a
/// millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    /// Almost nothing: the `SET` runs at the very end of a millisecond of the node's clock, when
    /// the holder's clock has just reached a new microsecond. Less than two nanoseconds of the
    /// extra millisecond are left.
    Least,
    /// A whole millisecond: the `SET` runs at the very beginning of one.
    Most,
}

/// Returns the worst case: one client acquires the lock, and another asks for it when the keys
/// expire.
pub fn worst_case(scope: Scope, rho_ppm: i64, rounding: Rounding) -> Plan {
    let ttl = scope.config.ttl();
    let (fast, slow) = (MILLION + rho_ppm, MILLION - rho_ppm);
    let (first, reading) = worst_start(fast, slow, rounding);
    // When the first client starts, the nodes' clocks show the last microsecond of a millisecond,
    // or the first.
    let wanted = match rounding {
        Rounding::Least => MS - 1,
        Rounding::Most => 0,
    };
    let offset = (wanted - reading).rem_euclid(MS);
    let gone_at = Micros(offset + reading).key_gone_at(ttl).offset();
    let second = Clock::new(fast).until(gone_at - offset);
    let mut clocks = Clocks::steady();
    clocks.node_rates.fill(fast);
    clocks.node_offsets.fill(offset);
    clocks.client_rates.fill(slow);
    Plan {
        seed: 0,
        scope,
        clocks,
        latency: Latency::Uniform(0, 0),
        faults: FaultPlan::default(),
        workload: Workload {
            tie_ppm: 0,
            tie_distance: 0,
            longest_work: ttl,
            immediately_ppm: 0,
            longest_idle: ttl,
            retry: Retry::NEVER,
        },
        faults_end: ttl * 4,
        first_starts_ns: vec![first, second],
        long_run: None,
        in_ticks: false,
    }
}

/// Returns when the first client starts, in nanoseconds, and by how many microseconds the nodes'
/// clocks have advanced by then.
///
/// The holder's clock has just reached a new microsecond then, so its validity is not shortened by
/// rounding. Of all such moments, the worst is the one just before the nodes' clocks reach one,
/// too.
fn worst_start(fast: i64, slow: i64, rounding: Rounding) -> (TrueTime, Span) {
    let of_holder = Clock::new(slow);
    let moment = |micros: Span| {
        let at = of_holder.until(micros);
        let reading = Clock::new(fast).advance(at);
        // The time until the nodes' clocks show the next microsecond.
        (Clock::new(fast).until(reading + 1) - at, at, reading)
    };
    let moments = (1..=START_TIMES).map(moment);
    let chosen = match rounding {
        Rounding::Least => moments.min(),
        Rounding::Most => moments.max(),
    };
    chosen.map_or((0, 0), |(_, at, reading)| (at, reading))
}

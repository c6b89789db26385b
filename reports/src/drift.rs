//! `drift.md`: how far the rates of clocks may differ before two clients hold the lock at once.
//!
//! A client considers its lease valid for at most `(T - d) / (1 - rho)` of true time, and the keys
//! live for at least `T / (1 + rho)`. So exclusion holds up to `rho* = d / (2T - d)`, and no
//! further. [`threshold`] searches for the limit in the simulator's [`worst_case`].

use std::fmt::Write;

use leasehold_protocol::{Drift, Span};
use leasehold_sim::worst_case::{Rounding, worst_case};
use leasehold_sim::{ReportKind, simulate_plan};
use leasehold_world::{Property, Role, Scope, ScopeError, Settings};

/// A millisecond, in microseconds.
const MS: Span = 1_000;
/// The fastest clock to try, in parts per million above true time.
const MAX_PPM: i64 = 500_000;

/// The limit for one TTL and one drift allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold {
    /// The TTL, in microseconds.
    pub ttl: Span,
    /// How the allowance is computed.
    pub drift: Drift,
    /// The `rho*` of the theorem, in parts per billion, rounded down.
    pub predicted_ppb: i64,
    /// The greatest `rho` with which only one client at a time held the lock, in parts per billion.
    /// Only whole parts per million are tried.
    pub holds_ppb: i64,
    /// The next `rho`, with which two clients held the lock at once.
    pub breaks_ppb: i64,
}

/// The result of a run of the worst case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorstCaseResult {
    /// Whether two clients held the lock at once.
    pub overlaps: bool,
    /// How many clients acquired the lock. If it is not both, the run proves nothing.
    pub acquired: u64,
}

/// Finds the threshold for a TTL in microseconds.
///
/// # Errors
/// The protocol rejects the TTL or the allowance.
pub fn threshold(ttl: Span, drift: Drift, rounding: Rounding) -> Result<Threshold, ScopeError> {
    let (mut holds, mut breaks) = (0, MAX_PPM);
    while holds + 1 < breaks {
        let middle = holds + (breaks - holds) / 2;
        let result = run_worst_case(ttl, drift, middle, rounding)?;
        *if result.overlaps { &mut breaks } else { &mut holds } = middle;
    }
    Ok(Threshold {
        ttl,
        drift,
        predicted_ppb: predicted_ppb(ttl, drift, rounding),
        holds_ppb: holds * 1_000,
        breaks_ppb: breaks * 1_000,
    })
}

/// Predicts `rho*`. A key that lives a millisecond longer has the same effect as a TTL and an
/// allowance that are both a millisecond longer, because the validity is their difference.
fn predicted_ppb(ttl: Span, drift: Drift, rounding: Rounding) -> i64 {
    match rounding {
        Rounding::Least => drift.tolerated_ppb(ttl),
        Rounding::Most => {
            let floor = drift.allowance(ttl) + MS;
            Drift { factor_ppm: 0, floor }.tolerated_ppb(ttl + MS)
        }
    }
}

/// Runs the worst case with clocks that are off by `rho_ppm`.
///
/// # Errors
/// The protocol rejects the TTL or the allowance.
pub fn run_worst_case(
    ttl: Span,
    drift: Drift,
    rho_ppm: i64,
    rounding: Rounding,
) -> Result<WorstCaseResult, ScopeError> {
    let outcome = simulate_plan(&worst_case(scope(ttl, drift)?, rho_ppm, rounding));
    Ok(WorstCaseResult {
        overlaps: outcome.stats.broken.of(Property::WindowExclusion) > 0,
        acquired: outcome.stats.reports.of(ReportKind::Acquired),
    })
}

fn scope(ttl: Span, drift: Drift) -> Result<Scope, ScopeError> {
    let once = Role { starts: 1, ..Role::default() };
    Scope::new(Settings {
        nodes: 3,
        ttl,
        drift_ppm: drift.factor_ppm,
        drift_floor: drift.floor,
        renew_every: ttl / 3,
        renew_retry: ttl / 3,
        node_timeout: ttl / 3,
        release_within: ttl,
        roles: vec![once, once],
        ..Settings::default()
    })
}

/// The TTLs and allowances of the report.
pub fn grid() -> impl Iterator<Item = (Span, Drift)> {
    [1_000, 10_000, 50_000].into_iter().flat_map(|factor_ppm| {
        [0, 2 * MS, 10 * MS].into_iter().flat_map(move |floor| {
            let ttls = [200 * MS, 1_000 * MS, 10_000 * MS, 60_000 * MS];
            ttls.map(|ttl| (ttl, Drift { factor_ppm, floor }))
        })
    })
}

const INTRODUCTION: &str = "\
# How much clock drift exclusion tolerates

The TTL `T` and the drift allowance `d` of a client decide how far the rates of clocks may differ:
exclusion holds up to rho* = d / (2T - d). The simulator confirms this in the worst case: every
node's clock is fast by rho, every client's clock is slow by rho, messages take no time, the holder
does not renew, and another client asks for the lock as soon as the keys have expired. \"Holds at\"
is the highest rate, in whole parts per million, at which only one client holds the lock;
\"overlaps at\" is the next one, at which two do.

Redis counts whole milliseconds, so it keeps a key for up to a millisecond longer than its TTL. In
the worst case the key expires exactly at its TTL. The last two columns show the best case, in which
it lives for the whole extra millisecond. Don't rely on that millisecond, even though it is most of
the protection if the TTL is short and the allowance is small.

| TTL | factor | floor | d | rho*, ppm | holds at | overlaps at | best case: rho*, ppm | overlaps at |
|---:|---:|---:|---:|---:|---:|---:|---:|---:|
";

/// Returns the thresholds for several TTLs and allowances, as a Markdown report.
///
/// # Errors
/// The protocol rejects one of the settings.
pub(crate) fn report() -> Result<String, ScopeError> {
    let ppm = |ppb: i64| format!("{}.{:02}", ppb / 1_000, ppb % 1_000 / 10);
    let mut report = INTRODUCTION.to_owned();
    for (ttl, drift) in grid() {
        let worst = threshold(ttl, drift, Rounding::Least)?;
        let best = threshold(ttl, drift, Rounding::Most)?;
        let _ = writeln!(
            report,
            "| {} s | {} % | {} ms | {} ms | {} | {} | {} | {} | {} |",
            ttl as f64 / 1e6,
            f64::from(drift.factor_ppm) / 1e4,
            drift.floor / MS,
            drift.allowance(ttl) as f64 / 1e3,
            ppm(worst.predicted_ppb),
            worst.holds_ppb / 1_000,
            worst.breaks_ppb / 1_000,
            ppm(best.predicted_ppb),
            best.breaks_ppb / 1_000,
        );
    }
    Ok(report)
}

//! The rate of drift at which the simulator finds two holders is the one that the theorem predicts.

use leasehold_protocol::Drift;
use leasehold_reports::drift::{grid, run_worst_case, threshold};
use leasehold_sim::worst_case::Rounding;

#[test]
fn exclusion_breaks_at_the_predicted_rate() {
    for (ttl, drift) in grid() {
        let found = threshold(ttl, drift, Rounding::Least).unwrap();
        assert!(found.holds_ppb <= found.predicted_ppb, "{found:?}");
        assert!(found.predicted_ppb <= found.breaks_ppb, "{found:?}");
        assert_eq!(found.breaks_ppb - found.holds_ppb, 1_000);
        for (ppb, overlaps) in [(found.holds_ppb, false), (found.breaks_ppb, true)] {
            let result = run_worst_case(ttl, drift, ppb / 1_000, Rounding::Least).unwrap();
            assert_eq!((result.overlaps, result.acquired), (overlaps, 2));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_key_that_lives_a_millisecond_longer_tolerates_more() {
    for (ttl, drift) in grid() {
        let worst = threshold(ttl, drift, Rounding::Least).unwrap();
        let best = threshold(ttl, drift, Rounding::Most).unwrap();
        assert!(best.breaks_ppb >= worst.breaks_ppb, "{best:?} {worst:?}");
        // Within 0.2 % of the prediction.
        let off = (best.predicted_ppb - best.holds_ppb).min(0)
            + (best.predicted_ppb - best.breaks_ppb).max(0);
        assert!(off.abs() * 500 < best.predicted_ppb, "{best:?}");
    }
}

#[test]
fn impossible_settings_are_refused() {
    let refused =
        |ttl, floor| threshold(ttl, Drift { factor_ppm: 0, floor }, Rounding::Least).is_err();
    assert!(refused(1_000, 1_000) && refused(-1, 0));
}

//! The traces that are compiled into the program, so that it needs no checkout.

use std::path::PathBuf;

use leasehold_test_servers::TestServerError;
use leasehold_world::Trace;

/// The name and text of each of these files in a directory.
macro_rules! files {
    ($directory:literal: $($name:literal,)*) => {
        &[$(($name, include_str!(concat!($directory, "/", $name, ".trace")))),*]
    };
}

const SCENARIOS: &[(&str, &str)] = files!("../scenarios":
    "01-renewal-before-release",
    "02-release-overtakes-renewal-in-flight",
    "03-tick-wins-tie-with-cancel",
    "04-cancel-wins-tie-with-tick",
    "05-own-next-lease-is-the-taker",
    "06-stale-renewer-extends-the-next-lease",
    "07-taken-by-another-after-own-release",
    "08-renewal-answered-after-release",
    "09-order-differs-per-node",
    "10-stalled-renewal-gives-two-messages",
    "11-repeated-by-the-library-after-release",
    "12-key-expired-and-another-took-it",
    "12-key-expired-first",
    "13-eviction-while-held",
    "13-failover-while-held",
    "13-restart-while-held",
    "14-network-error-is-not-taken",
    "15-denied-by-own-corpse",
    "16-late-set-after-clean-up",
    "17-renewal-brings-released-lock-back",
    "17-renewal-hides-a-holder-in-between",
    "18-older-until-is-written-into-the-next-lease",
    "19-shared-object-deletes-the-others-lease",
    "loss-node-down",
    "loss-node-lost-its-state",
    "loss-renewal-unanswered",
    "loss-taken-while-paused",
    "node-clock-runs-ahead",
    "pause-past-ttl-of-holder",
    "reset-stray-with-kill",
    "reset-stray-without-kill",
);

const VIOLATIONS: &[(&str, &str)] = files!("violations/traces":
    "late-set-fifo",
    "late-set-pooled",
    "late-set-reset",
    "renewal-at-reset",
    "renewal-at-stop-fifo",
    "renewal-at-stop-pooled",
);

/// The built-in traces, each with a name such as `scenarios/loss-node-down`.
///
/// # Errors
/// If one of them is malformed.
pub fn built_in_traces() -> Result<Vec<(PathBuf, Trace)>, TestServerError> {
    let mut traces = Vec::new();
    for (group, files) in [("scenarios", SCENARIOS), ("violations", VIOLATIONS)] {
        for (name, text) in files {
            let trace =
                text.parse().map_err(|error| TestServerError::Setup(format!("{name}: {error}")))?;
            traces.push((PathBuf::from(group).join(name), trace));
        }
    }
    Ok(traces)
}

//! Checks that a run allocates memory at the start, but not for each event.

use allocation_counter::measure;
use leasehold_sim::{Options, Profile, simulate};
use leasehold_world::Lifecycle;

/// The maximum number of allocations of a run: for its settings, and for vectors that grow a few
/// times.
const MAX_ALLOCATIONS: u64 = 64;

/// The maximum memory in use, in bytes, with 9 nodes and 64 clients.
const MAX_BYTES: u64 = 512 * 1024;

#[test]
#[ignore = "slow"]
fn a_run_allocates_nothing_per_event() {
    let mut longest = 0;
    for profile in Profile::all() {
        for lifecycle in Lifecycle::ALL {
            let options = Options { profile, lifecycle, ..Options::default() };
            for seed in 0..20 {
                let mut steps = 0;
                let info = measure(|| steps = simulate(seed, &options).steps);
                let what = format!("{options:?}, seed {seed}, {steps} steps: {info:?}");
                assert!(info.count_total <= MAX_ALLOCATIONS, "{what}");
                assert!(info.bytes_max <= MAX_BYTES, "{what}");
                longest = longest.max(steps);
            }
        }
    }
    assert!(longest >= 1_000, "{longest} steps: too short to tell");
}

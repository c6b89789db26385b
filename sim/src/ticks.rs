//! Runs in ticks within a scope of the model checker. Every state that they visit must have been
//! visited by the checker.

use leasehold_protocol::{Retry, Span};
use leasehold_world::{Lifecycle, Scope};

use crate::fault::{Fault, FaultPlan, FaultRate};
use crate::plan::{Clocks, Latency, Plan, Workload};
use crate::rng::Rng;

/// Clocks that count ticks have a small range.
const MAX_LENGTH: Span = 90;

impl Plan {
    /// Returns a run in ticks within `scope`. Every fault that the scope permits may occur.
    pub fn in_ticks(seed: u64, scope: Scope) -> Plan {
        let mut rng = Rng::new(seed);
        let settings = scope.settings();
        let ttl = scope.longest_ttl();
        let length = 8 * (ttl + settings.restart_delay + scope.guarded_for());
        let length = length.min(MAX_LENGTH);
        let faults_end = if settings.faults.heals > 0 { rng.below(length) } else { length };
        let faults = faults(&scope, &mut rng);
        Plan {
            seed,
            clocks: Clocks::steady(),
            latency: Latency::Uniform(0, rng.pick([0, 0, 1, 2])),
            faults,
            workload: Workload {
                tie_ppm: rng.pick([200_000, 500_000, 900_000]),
                tie_distance: 1,
                longest_work: 2 * ttl,
                immediately_ppm: rng.pick([100_000, 500_000, 900_000]),
                longest_idle: ttl,
                retry: Retry { attempts: None, delay_min: 0, delay_max: ttl },
            },
            faults_end,
            first_starts_ns: Vec::new(),
            long_run: None,
            in_ticks: true,
            scope,
        }
    }
}

/// Draws the rate of each fault, so that seeds use up the limits of the scope early, late or never.
fn faults(scope: &Scope, rng: &mut Rng) -> FaultPlan {
    let settings = scope.settings();
    let (mut budgets, ttl) = (settings.faults, scope.longest_ttl());
    if scope.lifecycle == Lifecycle::Joined {
        budgets.stalls = 0;
    }
    let mut plan = FaultPlan::default();
    for (fault, max_duration) in [
        (Fault::Reset, ttl),
        (Fault::Crash, settings.restart_delay + ttl),
        (Fault::Amnesia, settings.restart_delay + ttl),
        (Fault::Pause, ttl),
        (Fault::Stall, 2 * settings.renew_every),
        (Fault::Resend, 0),
        (Fault::Scripts, 0),
        (Fault::CancelledAcquisition, 0),
        (Fault::Overlap, 0),
    ] {
        let max_count = fault.budget_in(&mut budgets).map_or(0, |budget| *budget);
        plan[fault] =
            FaultRate { ppm: rng.pick([20_000, 100_000, 300_000]), max_count, max_duration };
    }
    // Every scope permits delayed and lost messages.
    plan[Fault::Delay] = FaultRate {
        ppm: rng.pick([0, 100_000, 300_000, 600_000]),
        max_count: u8::MAX,
        max_duration: rng.pick([ttl, 2 * ttl]),
    };
    if budgets.refusals > 0 {
        let ppm = rng.pick([20_000, 100_000, 300_000]);
        plan[Fault::Refusal] = FaultRate { ppm, max_count: budgets.refusals, max_duration: 0 };
    }
    plan[Fault::Loss] =
        FaultRate { ppm: rng.pick([0, 0, 30_000, 150_000]), max_count: 4, max_duration: 0 };
    plan
}

//! Finds the first seed of the simulator that detects a mutant.

use leasehold_model::Control;
use leasehold_sim::MutantCampaign;

/// A mutant that no seed below this one detects has survived.
pub(super) const MAX_SEEDS: u64 = 10_000;

/// Number of seeds between two checks of the time limit.
const BATCH: u64 = 100;

#[derive(Clone, Debug)]
pub(super) struct SeedSearch {
    pub(super) profile: &'static str,
    pub(super) transport: &'static str,
    /// Number of seeds that were simulated, including the one that detected the mutant. `None` if
    /// the mutant survived.
    pub(super) seeds: Option<u64>,
    /// The property that this seed violated.
    pub(super) property: Option<&'static str>,
    pub(super) truncated: bool,
}

/// Simulates the seeds from 0 on until one detects the mutant of `trial`.
pub(super) fn search_seeds(trial: &MutantCampaign, control: &Control<'_>) -> SeedSearch {
    let mut search = SeedSearch {
        profile: trial.options.profile.name(),
        transport: trial.options.transport.name(),
        seeds: None,
        property: None,
        truncated: false,
    };
    let mut from = 0;
    while from < MAX_SEEDS && search.seeds.is_none() && !search.truncated {
        let to = MAX_SEEDS.min(from + BATCH);
        if let Some(kill) = trial.find_kill(from..to) {
            search.seeds = Some(kill.seed + 1);
            search.property = Some(kill.property.name());
        }
        from = to;
        search.truncated = !control.should_continue(0);
    }
    search
}

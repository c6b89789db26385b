//! Confirms the findings that only say that a job was too slow, once our other runs are over.
//!
//! Those runs can slow a busy program down without any stall of the tester. Its lease then expires while one server is
//! down, although that server is not the cause.

use super::Campaign;
use super::runner::Progress;
use super::scenarios::Scenario;
use super::tally::Tally;
use crate::{Hazard, Profile};

/// The name of this phase.
pub(crate) const ALONE: &str = "findings that are played alone";

impl Campaign<'_> {
    /// Takes such a finding back if two runs alone hit, and neither shows it.
    pub(super) fn confirm_slowness(&self, profile: &Profile, played: &mut [(Scenario, Tally)]) {
        if self.runner.is_serial() {
            return;
        }
        for hazard in [Hazard::NeedsAllNodes, Hazard::WaitsForAllNodes] {
            for (scenario, tally) in played.iter_mut() {
                let Some((finding, _)) = tally.seen.get(&hazard) else { continue };
                self.runner.player.show(Progress::Phase(ALONE, 1));
                let play = scenario.play(profile, &finding.plan);
                let mut alone = Tally::default();
                let is_refuted = (1..=2).all(|runs| {
                    self.repeat(&play, 1, &mut alone);
                    alone.hits() == runs && !alone.seen.contains_key(&hazard)
                });
                if !is_refuted {
                    break;
                }
                tally.seen.remove(&hazard);
            }
        }
    }
}

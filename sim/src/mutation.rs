//! Mutation tests of the simulator: each mutant breaks a rule of the protocol on purpose, and a
//! campaign must find it.

use std::ops::Range;

use leasehold_protocol::{Mutant, Transport};
use leasehold_world::Property;

use crate::event_queue::EventQueue;
use crate::fault::{Fault, Profile};
use crate::options::Options;
use crate::plan::Plan;
use crate::simulate_plan_in;

/// A mutant, and the campaign that must find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MutantCampaign {
    pub mutant: Mutant,
    pub options: Options,
}

/// The seed that found a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kill {
    pub seed: u64,
    pub property: Property,
}

/// Returns one campaign per mutant, in the order of [`Mutant::all`]. The profile is `swarm`, unless
/// the mutant only shows under another one.
pub fn mutant_campaigns() -> Vec<MutantCampaign> {
    Mutant::all().map(MutantCampaign::of).collect()
}

impl MutantCampaign {
    /// The campaign that finds `mutant`.
    pub fn of(mutant: Mutant) -> MutantCampaign {
        let (profile, transport) = match mutant {
            Mutant::NoDrift | Mutant::BelievesAtEnd => (Profile::Drift, Transport::Fifo),
            Mutant::LateAnswersCount => (Profile::Hostile, Transport::Fifo),
            Mutant::GuardOwnTtl => (Profile::Restart, Transport::Fifo),
            // Acquisitions time out earlier, unless the client is paused.
            Mutant::AcquiredTooLate => (Profile::Only(Fault::Pause), Transport::Fifo),
            // Within the assumptions, a quorum never misses the key of a valid lease.
            Mutant::MissingIsForeign => (Profile::Only(Fault::Amnesia), Transport::Fifo),
            Mutant::RefusedKillIsDone => (Profile::Only(Fault::Refusal), Transport::Fifo),
            Mutant::ReleaseBeforeDrain | Mutant::ExtendRecreates => {
                (Profile::Swarm, Transport::Pooled)
            }
            Mutant::HandOverUndrained
            | Mutant::BelievesAfterHandOver
            | Mutant::ReleaseAfterHandOver
            | Mutant::AdoptOnTrust
            | Mutant::AdoptAnyValue
            | Mutant::AdoptRecreates => (Profile::HandOver, Transport::Fifo),
            Mutant::QuorumLessOne
            | Mutant::QuorumHalf
            | Mutant::FromFirstAnswer
            | Mutant::FromRoundEnd
            | Mutant::ExtendAfterExpiry
            | Mutant::LossToldLate
            | Mutant::ForeignIsGranted
            | Mutant::SilenceIsNo
            | Mutant::RenewWhileStopping
            | Mutant::NoKillAfterReset
            | Mutant::ReleaseAnyValue
            | Mutant::ExtendAnyValue
            | Mutant::DenyWithoutRelease
            | Mutant::StopWithoutRelease
            | Mutant::ReleaseOnlyOnce
            | Mutant::ReleasedTooEarly
            | Mutant::UnsettledIsEmpty
            | Mutant::NoRetryAfterFailure
            | Mutant::RenewsTwice
            | Mutant::ExtendAddsTtl
            | Mutant::ReleaseWithoutLimit => (Profile::Swarm, Transport::Fifo),
        };
        let options = Options { profile, transport, mutant: Some(mutant), ..Options::default() };
        MutantCampaign { mutant, options }
    }

    /// Returns the first of `seeds` that finds the mutant.
    pub fn find_kill(&self, mut seeds: Range<u64>) -> Option<Kill> {
        let mut queue = EventQueue::default();
        seeds.find_map(|seed| {
            let outcome = simulate_plan_in(&Plan::from_seed(seed, &self.options), &mut queue);
            let broken =
                outcome.broken.iter().find(|broken| self.proves_mutant(broken.property))?;
            Some(Kill { seed, property: broken.property })
        })
    }

    /// Whether only the mutant can have broken this property. If the profile violates an
    /// assumption, other properties break without a mutant.
    fn proves_mutant(&self, property: Property) -> bool {
        self.options.profile.is_assumed() || property == Property::TrueCause
    }
}

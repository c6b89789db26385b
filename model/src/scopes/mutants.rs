//! The scope in which the model checker must find each mutant. The same scope without the mutant
//! breaks no property.

use leasehold_protocol::{Extend, Mutant, Transport};
use leasehold_world::{Faults, Property, Role, Settings};

use super::{contended, contender, default_settings, hand_over, holder};

/// A mutant, and the scope in which it must be found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MutantScope {
    /// The mutant: a rule of the protocol that is broken on purpose.
    pub mutant: Mutant,
    /// The property that must break.
    pub property: Property,
    /// The settings without the mutant.
    pub settings: Settings,
    /// The scope, in a few words.
    pub place: &'static str,
}

impl MutantScope {
    /// Returns the settings with the mutant.
    pub fn mutated(&self) -> Settings {
        Settings { mutant: Some(self.mutant.name().to_owned()), ..self.settings.clone() }
    }
}

/// Returns one scope per mutant, in the order of [`Mutant::all`].
pub fn mutant_scopes() -> Vec<MutantScope> {
    Mutant::all().map(scope).collect()
}

fn scope(mutant: Mutant) -> MutantScope {
    let (property, place, settings) = match mutant {
        Mutant::QuorumLessOne
        | Mutant::FromFirstAnswer
        | Mutant::FromRoundEnd
        | Mutant::BelievesAtEnd
        | Mutant::ForeignIsGranted => (Property::WindowExclusion, "two acquire", two_acquire()),
        Mutant::QuorumHalf => {
            let settings = Settings { nodes: 4, ttl: 2, node_timeout: 1, ..two_acquire() };
            (Property::WindowExclusion, "two acquire, 4 nodes", settings)
        }
        Mutant::NoDrift => {
            let faults = Faults { node_slips: 1, ..Faults::default() };
            let settings = Settings { drift_floor: 1, faults, ..two_acquire() };
            (Property::WindowExclusion, "two acquire, a node slips, drift 1", settings)
        }
        Mutant::ExtendAfterExpiry => {
            let extend = Extend::TouchOrSet.name().to_owned();
            let settings = Settings { nodes: 1, extend, ..contended(default_settings()) };
            (Property::Continuity, "two clients, one node, touch_or_set", settings)
        }
        Mutant::LossToldLate => (Property::LossTold, "one client", default_settings()),
        Mutant::MissingIsForeign => {
            // Within the assumptions, a quorum never misses the key of a valid lease.
            let faults = Faults { crashes_losing: 1, ..Faults::default() };
            let settings = Settings { nodes: 1, faults, ..default_settings() };
            (Property::TrueCause, "one client, one node dies", settings)
        }
        Mutant::SilenceIsNo => (Property::NoLeftover, "one client", default_settings()),
        Mutant::RenewWhileStopping => {
            (Property::NoRenewalAfterStop, "one client", default_settings())
        }
        Mutant::LateAnswersCount => {
            let settings =
                Settings { roles: vec![holder(2)], node_timeout: 1, ..default_settings() };
            (Property::ValidityBacked, "one client, 2 renewals", settings)
        }
        Mutant::NoKillAfterReset => {
            let faults = Faults { resets: 1, ..Faults::default() };
            (Property::NoOrphan, "one client, a reset", Settings { faults, ..default_settings() })
        }
        Mutant::ReleaseBeforeDrain => {
            let transport = Transport::Pooled.name().to_owned();
            (Property::NoOrphan, "one client, pooled", Settings { transport, ..default_settings() })
        }
        Mutant::ReleaseAnyValue => (Property::OwnKeysOnly, "two acquire", two_acquire()),
        Mutant::ExtendAnyValue => {
            let settings = Settings { nodes: 1, ..contended(default_settings()) };
            (Property::OwnKeysOnly, "two clients, one node", settings)
        }
        Mutant::ExtendRecreates => {
            let transport = Transport::Pooled.name().to_owned();
            let settings = Settings { transport, ..contended(default_settings()) };
            (Property::NoLeftover, "two clients, pooled", settings)
        }
        Mutant::GuardOwnTtl => {
            let faults = Faults { crashes_losing: 1, ..Faults::default() };
            let with_ttl = |ttl| Role { ttl: Some(ttl), ..contender() };
            let roles = vec![with_ttl(3), with_ttl(2)];
            let settings = Settings { nodes: 1, faults, roles, max_ttl: Some(3), ..two_acquire() };
            (Property::WindowExclusion, "one node dies, TTLs 3 and 2", settings)
        }
        Mutant::DenyWithoutRelease | Mutant::StopWithoutRelease => {
            (Property::ReleasesSent, "one client", default_settings())
        }
        Mutant::ReleaseOnlyOnce => {
            let faults = Faults { resets: 1, ..Faults::default() };
            let settings = Settings { faults, ..default_settings() };
            (Property::ReleasesSent, "one client, a reset", settings)
        }
        Mutant::ReleasedTooEarly | Mutant::UnsettledIsEmpty => {
            (Property::TrueReports, "one client", default_settings())
        }
        Mutant::AcquiredTooLate => {
            // The last moment at which a quorum can agree is the end of the validity.
            let settings = Settings { node_timeout: 6, ..default_settings() };
            (Property::LossTold, "one client, a long timeout", settings)
        }
        Mutant::NoRetryAfterFailure => {
            let settings =
                Settings { roles: vec![holder(2)], node_timeout: 1, ..default_settings() };
            (Property::RenewalsRetried, "one client, 2 renewals", settings)
        }
        Mutant::RefusedKillIsDone => {
            let faults = Faults { resets: 1, refusals: 1, ..Faults::default() };
            // Then a late extend can still create the key.
            let extend = Extend::TouchOrSet.name().to_owned();
            let settings = Settings { nodes: 1, extend, faults, ..default_settings() };
            (Property::TrueReports, "one node, touch_or_set, a reset, a refusal", settings)
        }
        Mutant::RenewsTwice => {
            // Long enough to send more renewals than the model has room for.
            let settings = Settings {
                nodes: 1,
                ttl: 10,
                node_timeout: 1,
                renews_any_time: true,
                roles: vec![holder(8)],
                ..default_settings()
            };
            (Property::RoomForMessages, "one node, 8 renewals", settings)
        }
        Mutant::ExtendAddsTtl => (Property::Residue, "one client", default_settings()),
        Mutant::ReleaseWithoutLimit => (Property::BoundedRelease, "one client", default_settings()),
        Mutant::HandOverUndrained | Mutant::ReleaseAfterHandOver => {
            (Property::QuietHandOver, "a hand-over", hand_over::plain())
        }
        Mutant::BelievesAfterHandOver => {
            (Property::WindowExclusion, "a hand-over", hand_over::plain())
        }
        Mutant::AdoptOnTrust | Mutant::AdoptAnyValue => {
            (Property::WindowExclusion, "a hand-over, a competitor", hand_over::with_competitor())
        }
        Mutant::AdoptRecreates => {
            (Property::Succession, "a hand-over, a competitor", hand_over::with_competitor())
        }
    };
    MutantScope { mutant, property, settings, place }
}

/// Two clients acquire once each and hold until their leases expire.
fn two_acquire() -> Settings {
    Settings { roles: vec![contender(); 2], ..contended(default_settings()) }
}

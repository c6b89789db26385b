//! The properties that a step can violate and the covers it can reach, so that a long run need not
//! test all of them after every step.
//!
//! A step can violate a property about states only by changing something that the property reads.
//! Testing more than necessary is harmless, so these tables include every doubtful case. A test
//! compares them with simulated runs in which everything is tested after every step. No run has
//! [rivals](crate::rivals), so their properties are left out.

use leasehold_protocol::{Command, Commands, NodeSet};
use strum::VariantArray;

use crate::effects::{Effects, Violations};
use crate::properties::Property;
use crate::scope::Scope;
use crate::step::Step;
use crate::time::WorldTime;

/// A set of properties, or of the covers with the same names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PropertySet(u64);

impl PropertySet {
    pub const ALL: PropertySet = PropertySet(u64::MAX >> (64 - Property::VARIANTS.len()));

    /// The properties of the [calm phase](crate::calm), which only the simulator has. It tests them after every
    /// step of that phase, so the tables below leave them out.
    pub const PROGRESS: PropertySet = PropertySet::of(&[
        Property::RenewerEnds,
        Property::Recovery,
        Property::TimelyRecovery,
        Property::MajoritySuffices,
    ]);

    pub const fn of(properties: &[Property]) -> PropertySet {
        let mut set = 0;
        let mut index = 0;
        while index < properties.len() {
            set |= 1 << properties[index] as u32;
            index += 1;
        }
        PropertySet(set)
    }

    /// The properties that are meaningful in `scope`.
    pub fn of_scope(scope: &Scope) -> PropertySet {
        Property::VARIANTS.iter().copied().filter(|property| property.applies(scope)).collect()
    }

    /// The set with these [`bits`](Self::bits).
    pub fn from_bits(bits: u64) -> PropertySet {
        PropertySet(bits).and(PropertySet::ALL)
    }

    /// The set as bits.
    pub fn bits(self) -> u64 {
        self.0
    }

    pub fn contains(self, property: Property) -> bool {
        self.0 >> property as u32 & 1 == 1
    }

    pub fn insert(&mut self, property: Property) {
        self.0 |= 1 << property as u32;
    }

    pub fn remove(&mut self, property: Property) {
        self.0 &= !(1 << property as u32);
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The properties in either set.
    #[must_use]
    pub const fn or(self, other: PropertySet) -> PropertySet {
        PropertySet(self.0 | other.0)
    }

    /// The properties in both sets.
    #[must_use]
    pub fn and(self, other: PropertySet) -> PropertySet {
        PropertySet(self.0 & other.0)
    }

    /// The properties in this set that are not in the other.
    #[must_use]
    pub fn without(self, other: PropertySet) -> PropertySet {
        PropertySet(self.0 & !other.0)
    }
}

impl FromIterator<Property> for PropertySet {
    fn from_iter<P: IntoIterator<Item = Property>>(properties: P) -> Self {
        let mut set = PropertySet::default();
        properties.into_iter().for_each(|property| set.insert(property));
        set
    }
}

impl Iterator for PropertySet {
    type Item = Property;

    #[inline]
    fn next(&mut self) -> Option<Property> {
        let property = Property::VARIANTS.get(self.0.trailing_zeros() as usize).copied()?;
        self.0 &= self.0 - 1;
        Some(property)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientSet(u64);

impl ClientSet {
    pub const ALL: ClientSet = ClientSet(u64::MAX);

    pub const fn one(client: u8) -> ClientSet {
        ClientSet(1 << client)
    }

    /// The members of the set below `clients`, in ascending order.
    #[inline]
    pub fn iter(self, clients: usize) -> impl Iterator<Item = u8> {
        let mut left = self.0 & (u64::MAX >> (64 - clients.clamp(1, 64)));
        std::iter::from_fn(move || {
            let next = left.trailing_zeros();
            left &= left.wrapping_sub(1);
            (next < 64).then_some(next as u8)
        })
    }
}

/// The clients and nodes that a step may have affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Affected {
    /// Clients whose own state or stored value may have changed.
    pub clients: ClientSet,
    /// Nodes whose stored value may have changed, or the lease it belongs to.
    pub nodes: NodeSet,
}

impl Affected {
    /// All clients and all of `nodes` nodes.
    pub fn all(nodes: usize) -> Affected {
        Affected { clients: ClientSet::ALL, nodes: NodeSet::all(nodes as u8) }
    }
}

/// The clients and nodes that this step, with these effects, may have affected.
pub fn affected<I, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    effects: &Effects<I>,
) -> Affected {
    let mut affected = Affected::all(N);
    // A changed key matters to every client, and the end of all faults changes every client.
    let only_this_client = effects.changed.is_empty() && !matches!(step, Step::Heal(_));
    if let Some(client) = step.client().filter(|_| only_this_client) {
        affected.clients = ClientSet::one(client);
    }
    if let Step::Run { node, .. } = *step {
        affected.nodes = NodeSet::only(node);
    }
    affected
}

/// Properties that a step of a client can violate: it changes what the client believes, has to
/// clean up and waits for.
const BY_CLIENTS: PropertySet = PropertySet::of(&[
    Property::WindowExclusion,
    Property::ValidityBacked,
    Property::Continuity,
    Property::NoLeftover,
    Property::LossTold,
    Property::BoundedRelease,
    Property::ReleasesSent,
    Property::RenewalsRetried,
    Property::StopEnds,
    Property::BoundedStop,
    Property::AdoptedOnce,
    Property::Succession,
    Property::WorkExclusion,
    Property::CallsEnd,
    Property::NoAbandonedRenewer,
]);
/// The same for a reply after which the client neither sends nor reports anything.
const BY_QUIET_REPLIES: PropertySet = PropertySet::of(&[
    Property::NoLeftover,
    Property::LossTold,
    Property::ReleasesSent,
    Property::RenewalsRetried,
    Property::CallsEnd,
]);
/// Properties that running a command can violate: it changes what is stored.
const BY_COMMANDS: PropertySet =
    PropertySet::of(&[Property::ValidityBacked, Property::NoLeftover, Property::Residue]);
/// Properties that the passing of time can violate: keys expire, and clients wait.
const BY_TIME: PropertySet = PropertySet::of(&[
    Property::ValidityBacked,
    Property::BoundedRelease,
    Property::BoundedAcquire,
    Property::BoundedStop,
    Property::WorkExclusion,
]);
/// The same if no key expires.
const BY_WAITING: PropertySet = PropertySet::of(&[
    Property::BoundedRelease,
    Property::BoundedAcquire,
    Property::BoundedStop,
    Property::WorkExclusion,
]);
const BY_NOTHING: PropertySet = PropertySet::of(&[]);

/// The properties that this step, with these effects and violations, may have violated.
pub fn affected_properties<I: WorldTime, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    effects: &Effects<I>,
    violations: Violations,
) -> PropertySet {
    if !violations.is_empty() {
        return PropertySet::ALL;
    }
    match step {
        Step::Reply { .. } if is_quiet(effects) => BY_QUIET_REPLIES,
        Step::Start(_)
        | Step::Tick(_)
        | Step::Stop(_)
        | Step::HandOver(_)
        | Step::Adopt(_)
        | Step::Task(..)
        | Step::Resume(_)
        | Step::Reply { .. }
        | Step::Reset { .. }
        | Step::Connect { .. } => BY_CLIENTS,
        // The value is the same, but its expiry may have changed.
        Step::Run { .. } if effects.changed.is_empty() => PropertySet::of(&[Property::Residue]),
        Step::Run { .. } => BY_COMMANDS,
        Step::Advance { nodes, .. } if nodes.iter().any(|by| by.offset() < 0) => PropertySet::ALL,
        Step::Advance { .. } if effects.changed.is_empty() => BY_WAITING,
        Step::Advance { .. } => BY_TIME,
        Step::Crash { .. }
        | Step::Restart(_)
        | Step::FailOver(_)
        | Step::Promote(_)
        | Step::Follow { .. }
        | Step::MeetRival { .. }
        | Step::Heal(_) => PropertySet::ALL,
        Step::Stall(_)
        | Step::Pause(_)
        | Step::Resend { .. }
        | Step::Refuse { .. }
        | Step::Replicate(_)
        | Step::LoadScripts(_)
        | Step::LoseScripts(_) => BY_NOTHING,
    }
}

/// Whether the client neither sent nor reported anything.
fn is_quiet<I>(effects: &Effects<I>) -> bool {
    effects.report.is_none() && effects.sent == Commands::default()
}

/// Covers that a changed or expired key can reach.
const COVERS_BY_KEYS: PropertySet = PropertySet::of(&[
    Property::WindowExclusion,
    Property::ValidityBacked,
    Property::NoZombie,
    Property::Residue,
    Property::OwnKeysOnly,
    Property::TrueCause,
    Property::Succession,
]);
/// Covers that running an extend can reach: its reply is in transit.
const COVERS_BY_EXTENDS: PropertySet = PropertySet::of(&[Property::NothingReportedAfter]);
/// Covers that running a release can reach: later commands of the same lease may follow.
const COVERS_BY_RELEASES: PropertySet =
    PropertySet::of(&[Property::OrderAtNode, Property::NoOrphan, Property::NoStrayMessage]);

fn covers_by_command<I>(effects: &Effects<I>) -> PropertySet {
    let keys = if effects.changed.is_empty() { BY_NOTHING } else { COVERS_BY_KEYS };
    let Some(executed) = effects.executed else { return keys };
    keys.or(match executed.command {
        Command::Extend => COVERS_BY_EXTENDS,
        Command::Release => COVERS_BY_RELEASES,
        Command::Set | Command::Kill => BY_NOTHING,
    })
}

/// Covers that a reply can reach after which the client neither sends nor reports anything.
const COVERS_BY_QUIET_REPLIES: PropertySet = PropertySet::of(&[
    Property::Continuity,
    Property::NoLeftover,
    Property::Residue,
    Property::LossTold,
]);
/// Covers that the passing of time can reach.
const COVERS_BY_TIME: PropertySet = PropertySet::of(&[
    Property::ValidityBacked,
    Property::Continuity,
    Property::NoZombie,
    Property::TrueCause,
    Property::Succession,
    Property::BoundedRelease,
    Property::BoundedAcquire,
    Property::TrueReports,
]);

/// The same if no key expires.
const COVERS_BY_WAITING: PropertySet = PropertySet::of(&[
    Property::Continuity,
    Property::BoundedRelease,
    Property::BoundedAcquire,
    Property::TrueReports,
]);

/// The covers that this step, with these effects, may have reached.
pub fn affected_covers<I, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    effects: &Effects<I>,
) -> PropertySet {
    match step {
        Step::Run { .. } => covers_by_command(effects),
        Step::Reply { .. } if is_quiet(effects) => COVERS_BY_QUIET_REPLIES,
        Step::Advance { .. } if effects.changed.is_empty() => COVERS_BY_WAITING,
        Step::Advance { .. } => COVERS_BY_TIME,
        Step::Stall(_)
        | Step::Pause(_)
        | Step::Resume(_)
        | Step::Replicate(_)
        | Step::LoadScripts(_)
        | Step::LoseScripts(_) => BY_NOTHING,
        Step::Start(_)
        | Step::Tick(_)
        | Step::Stop(_)
        | Step::HandOver(_)
        | Step::Adopt(_)
        | Step::Task(..)
        | Step::Reply { .. }
        | Step::Reset { .. }
        | Step::Connect { .. }
        | Step::Crash { .. }
        | Step::Restart(_)
        | Step::FailOver(_)
        | Step::Promote(_)
        | Step::Follow { .. }
        | Step::Resend { .. }
        | Step::Refuse { .. }
        | Step::MeetRival { .. }
        | Step::Heal(_) => PropertySet::ALL,
    }
}

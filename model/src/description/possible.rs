//! Which failures a described lock can have at all.

use leasehold_world::{Property, PropertySet, Scope};

use super::{Description, Search};
use crate::verdict::Verdict;

impl Description {
    /// The properties that a description decides on: each is tested unless the lock lacks what a
    /// violation needs, such as a renewer. The others are about the insides of Leasehold, or about
    /// hand-overs, which no description has, or about progress, which only the simulator tests.
    pub const DECIDES: PropertySet = PropertySet::of(&[
        Property::WindowExclusion,
        Property::ValidityBacked,
        Property::Continuity,
        Property::NoRenewalAfterStop,
        Property::OrderAtNode,
        Property::NothingReportedAfter,
        Property::NoOrphan,
        Property::NoZombie,
        Property::NoLeftover,
        Property::Residue,
        Property::OwnKeysOnly,
        Property::TrueCause,
        Property::NoStrayMessage,
        Property::RenewalsRetried,
        Property::StopEnds,
        Property::BoundedStop,
        Property::NoRevival,
        Property::Claimed,
        Property::ClosedStaysEmpty,
        Property::WorkExclusion,
        Property::TimelyGrant,
        Property::CallsEnd,
    ]);

    /// Whether the lock lacks what a violation of `property` needs. What is only assumed rules nothing out.
    pub fn rules_out(&self, property: Property) -> bool {
        let property = property.for_real_clients();
        let is_assumed = property == Property::WorkExclusion && self.assumes_end_of_work();
        let is_without =
            |search: Search| Scope::new(search.settings).is_ok_and(|it| !property.applies(&it));
        Description::DECIDES.contains(property)
            && !is_assumed
            && Verdict::of_simulation(self).is_ok_and(|pair| !pair.properties.contains(property))
            && self.searches().into_iter().all(is_without)
    }
}

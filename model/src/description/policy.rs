//! Who is to blame for a violation, and whether it fails a check.

use leasehold_world::lifecycle::OnCancel;
use leasehold_world::{LockFailure, Property, PropertySet, Scope, Trace, failure_of};
use serde::Serialize;
use strum::VariantArray;

use super::Fault;

/// What causes a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Origin {
    /// The way the program renews and stops.
    Lifecycle,
    /// A server that lost its data, or whose clock was wrong.
    Fault,
    /// A known limit of the lock library.
    Library,
    /// An intermediate step, which is harmless by itself.
    Step,
}

/// What a violation means for a check, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The check fails.
    Error,
    /// It is printed, and the check passes.
    Warning,
    /// The file accepts it.
    Allowed,
    /// It is printed on request.
    Harmless,
}

/// The rules for one lock. By default, every violation fails.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    pub(super) limits: Vec<Property>,
    /// The properties that the file wants to hold, whatever violates them.
    pub denied: Vec<Property>,
    pub(super) allowed: Vec<Property>,
    /// The failures that `allow` names, also those for which no property stands.
    pub(super) allowed_by_name: Vec<LockFailure>,
    /// The identifiers of the cautions that the file accepts.
    pub(super) allowed_cautions: Vec<&'static str>,
    pub(super) hides_steps: bool,
    /// How to get a new token for each try with this library.
    pub(super) one_try: Option<&'static str>,
    /// The remedy for work that outlasts its lease, if a function of the library runs it.
    pub(super) overrun: Option<&'static str>,
    /// The remedy for the clock skew of the file.
    pub(super) skew: Option<String>,
}

impl Policy {
    /// Adds the limits that follow from how the calls behave, so that a behaviour is a warning with every library
    /// if it is one with some.
    pub(super) fn add_limits_of(&mut self, scope: &Scope) {
        self.limits.extend([Property::TimelyRecovery, Property::MajoritySuffices]);
        if scope.is_custom() {
            let calls = &scope.tasks().calls;
            let leaves_keys =
                calls.acquire_leaves_keys || calls.on_cancel == Some(OnCancel::LeavesKey);
            self.limits.extend(leaves_keys.then_some(Property::NoLeftover));
            self.limits.push(Property::TrueCause);
        }
    }

    /// If the file accepts late work only after a pause, lets all other late work fail, and returns true. One property
    /// stands for both, so the caller must then leave pauses out.
    pub(super) fn accept_only_pauses(&mut self) -> bool {
        let allows = |failure| self.allowed_by_name.contains(&failure);
        let is_only_pause =
            allows(LockFailure::WorksAfterPause) && !allows(LockFailure::WorksAfterExpiry);
        if is_only_pause {
            self.allowed.retain(|property| *property != Property::WorkExclusion);
        }
        is_only_pause
    }

    /// What causes this violation of `property`.
    pub fn origin(&self, property: Property, trace: Option<&Trace>) -> Origin {
        let property = property.for_real_clients();
        let is_fault = |trace| {
            loses_data(trace) || failure_of(property, trace).cause == Some(LockFailure::ClockJumped)
        };
        if self.limits.contains(&property) {
            Origin::Library
        } else if self.hides_steps && property.is_intermediate() {
            Origin::Step
        } else if property.is_exclusion() && trace.is_some_and(is_fault) {
            Origin::Fault
        } else {
            Origin::Lifecycle
        }
    }

    /// The same rules, except that only a violation of these properties is an error.
    #[must_use]
    pub fn failing_only(self, properties: PropertySet) -> Policy {
        Policy { denied: properties.collect(), allowed: Property::VARIANTS.to_vec(), ..self }
    }

    /// What a violation of `property` means.
    pub fn severity(&self, property: Property) -> Severity {
        let property = property.for_real_clients();
        // Whoever accepts work without a lease accepts these two forms of it.
        let is_late_work = matches!(property, Property::Continuity | Property::TimelyGrant);
        let is_allowed = self.allowed.contains(&property)
            || is_late_work && self.allowed.contains(&Property::WorkExclusion);
        match self.origin(property, None) {
            _ if self.denied.contains(&property) => Severity::Error,
            _ if is_allowed => Severity::Allowed,
            Origin::Lifecycle | Origin::Fault => Severity::Error,
            Origin::Library => Severity::Warning,
            Origin::Step => Severity::Harmless,
        }
    }
}

/// Whether a server restarts without its data, or fails over.
pub(super) fn loses_data(trace: &Trace) -> bool {
    Fault::Amnesia.occurs_in(trace) || Fault::Failover.occurs_in(trace)
}

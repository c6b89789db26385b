//! The properties that the client's own program guarantees, whatever replies it gets.
//!
//! No number of servers, tries or rivals can violate these, so a search on several servers is needless once every
//! other property that it tests is known to be violated. The searches on one server still test them all, and
//! `tests/model/agreement` compares each argument below with the searches that it saves.

use leasehold_protocol::Extend;
use leasehold_world::lifecycle::{OnCancel, Operation, Tasks, WorkEnds};
use leasehold_world::{Faults, Property, PropertySet, Scope};

/// The properties that no run of `scope` can violate, as far as the steps and calls of its clients show that.
pub fn guaranteed(scope: &Scope) -> PropertySet {
    let settings = scope.settings();
    // With an overlap, the renewer of one lease goes on in the next, whose cancel flag is not set.
    if !scope.is_custom() || scope.mutant.is_some() || settings.faults.overlaps > 0 {
        return PropertySet::default();
    }
    let tasks = scope.tasks();
    let calls = &tasks.calls;
    let is_quiet = silences_renewer_before_release(tasks);
    let reports_nothing = is_quiet || calls.ignores_loss_after_stop;
    let rules = [
        // These four need a renewer that sends, reports or awaits a renewal after the stop has sent its release.
        (Property::NoRenewalAfterStop, is_quiet),
        (Property::NothingReportedAfter, reports_nothing),
        (Property::NoStrayMessage, reports_nothing),
        (Property::NoRevival, is_quiet && !calls.cancel_abandons_renewal),
        (Property::StopEnds, joins_only_a_free_renewer(tasks)),
        // Only a renewal without a time limit violates it.
        (Property::BoundedStop, settings.renewal_timeout.is_some()),
        // A lease that has expired by the client's clock is never relied on again.
        (Property::Continuity, settings.work_ends == Some(WorkEnds::AtExpiry)),
        // The script of such a renewal has no branch that creates a key.
        (Property::NoZombie, scope.config.extend() == Extend::Touch),
        // Each call compares the token and sets the TTL within one command.
        (Property::OwnKeysOnly, calls.are_atomic_and_compare()),
        (Property::Residue, !calls.sets_ttl_separately),
        (Property::NoAbandonedRenewer, calls.on_cancel != Some(OnCancel::KeepsRenewing)),
    ];
    rules.into_iter().filter(|(_, holds)| *holds).map(|(property, _)| property).collect()
}

/// The properties of a holder's majority, if nothing in `scope` can end a key before its TTL.
///
/// Each reply that a lease counts comes from a command that ran after the lease began to count, and gave the key a
/// full TTL. So on any number of servers, its majority outlasts it. This needs exact clocks, as in ticks without slips.
pub fn guaranteed_by_servers(scope: &Scope) -> PropertySet {
    let Faults { crashes_losing, failovers, node_slips, client_slips, overlaps, .. } =
        scope.settings().faults;
    let calls = &scope.tasks().calls;
    let has_late_clean_up = calls.retries_acquisition && calls.releases_each_try;
    let premises = [
        scope.is_custom() && scope.mutant.is_none(),
        calls.are_atomic_and_compare(),
        !has_late_clean_up && !calls.renewal_may_release(),
        [crashes_losing, failovers, node_slips, client_slips, overlaps] == [0; 5],
    ];
    let majority = [Property::ValidityBacked, Property::Claimed];
    if premises.contains(&false) { PropertySet::default() } else { PropertySet::of(&majority) }
}

/// A step of a task, with what the task has done up to and including that step.
#[derive(Clone, Copy)]
struct Position {
    step: Operation,
    has_cancelled: bool,
    has_mutex: bool,
}

fn positions(steps: &[Operation]) -> impl Iterator<Item = Position> {
    let mut has_cancelled = false;
    let mut has_mutex = false;
    steps.iter().map(move |&step| {
        has_cancelled |= step == Operation::Cancel;
        has_mutex = step == Operation::TakeMutex || has_mutex && step != Operation::DropMutex;
        Position { step, has_cancelled, has_mutex }
    })
}

/// Whether the renewer awaits no renewal when the stop releases, and begins none later.
///
/// After a join, the renewer has ended. The mutex does the same for a renewer that holds it from reading the flag to
/// the end of its renewal: once the stop has both the mutex and the flag set, every later turn sees the flag.
fn silences_renewer_before_release(tasks: &Tasks) -> bool {
    let before_renewal = positions(&tasks.renewer).take_while(|at| at.step != Operation::Extend);
    let renews_under_checked_flag = before_renewal.fold(false, |has_checked, at| {
        at.has_mutex && (has_checked || at.step == Operation::CheckFlag)
    });
    positions(&tasks.stop).take_while(|at| at.step != Operation::Release).any(|at| {
        at.step == Operation::Join || renews_under_checked_flag && at.has_cancelled && at.has_mutex
    })
}

/// A renewer can wait for only two things of the stop: the cancel flag, and the mutex.
fn joins_only_a_free_renewer(tasks: &Tasks) -> bool {
    let mut joins = positions(&tasks.stop).filter(|at| at.step == Operation::Join);
    joins.all(|at| at.has_cancelled && !at.has_mutex)
}

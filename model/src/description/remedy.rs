//! What a description adds to the sentence and the remedy of a failure.

use leasehold_protocol::Extend;
use leasehold_world::{Lifecycle, LockFailure, Named, Property, Scope, Trace};

use super::policy::{Policy, loses_data};

/// The sentence of the failure, and what follows from it with the user's library.
pub fn sentence(property: Property, named: Named, scope: &Scope) -> String {
    let calls = &scope.tasks().calls;
    let error = calls.error.as_deref().unwrap_or("lock already taken");
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the others read the same for every library"
    )]
    let detail = match property {
        Property::NoStrayMessage => format!("It reported \"{error}\"."),
        Property::NoRevival => "It took the lock again.".to_owned(),
        Property::NoAbandonedRenewer => "Its caller had abandoned the acquisition.".to_owned(),
        Property::WorkExclusion => "Another client had the lock by then.".to_owned(),
        Property::TrueCause => format!("\"{error}\" can also mean that the lease has expired."),
        Property::NoLeftover if calls.acquire_leaves_keys => {
            "A try that failed had set it, and nobody released it.".to_owned()
        }
        _ => return named.failure.sentence().to_owned(),
    };
    format!("{} {detail}", named.failure.sentence())
}

/// The remedy of the failure, and how to apply it to the user's library and description.
pub fn remedy(
    property: Property,
    named: Named,
    scope: &Scope,
    trace: Option<&Trace>,
    policy: &Policy,
) -> String {
    if let (LockFailure::ClockJumped, Some(advice)) = (named.root(), &policy.skew) {
        return format!("{} {advice}", named.remedy());
    }
    let detail = match (named.root(), policy.overrun, policy.one_try) {
        (LockFailure::WorksAfterExpiry | LockFailure::WorksAfterPause, Some(advice), _) => {
            format!("In this library, {advice}.")
        }
        (LockFailure::DeletedByLateCleanup, ..) if scope.tasks().library.is_some() => {
            "In the file: retries = \"none\" in [calls]".to_owned()
        }
        (LockFailure::DeletedByLateCleanup, _, Some(advice)) => {
            format!("With this library, {advice}. In the file: tries = 1 in [options]")
        }
        _ => match change(property.for_real_clients(), named, scope, trace) {
            Some(change) => change.to_owned(),
            None => return named.remedy().to_owned(),
        },
    };
    format!("{} {detail}", named.remedy())
}

fn change(
    property: Property,
    named: Named,
    scope: &Scope,
    trace: Option<&Trace>,
) -> Option<&'static str> {
    let calls = &scope.tasks().calls;
    let is_ours = scope.lifecycle == Lifecycle::Joined;
    let has_lost_data = match named.cause {
        Some(cause) => cause == LockFailure::RestartedEmpty,
        None => property.is_exclusion() && trace.is_some_and(loses_data),
    };
    let is_described_as_waiting = calls.suspends_work && scope.tasks().library.is_some();
    let changes_others = matches!(
        property,
        Property::OwnKeysOnly | Property::WindowExclusion | Property::ValidityBacked
    );
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no field of a description changes the others"
    )]
    let change = match property {
        _ if named.cause == Some(LockFailure::ClockJumped) => {
            "Or end each lease early enough to cover the clock skew, or let your storage check \
             fencing tokens. In the file: margin in [clocks]"
        }
        _ if has_lost_data && !is_ours && scope.settings().faults.failovers > 0 => {
            "Here a replica took over without the lock: lock on independent servers, wait for all \
             replicas, or let your storage check fencing tokens."
        }
        _ if has_lost_data && is_ours => {
            "With this library, turn on the restart guard at all clients. In the file: \
             restart_guard = true in [options]"
        }
        _ if has_lost_data => "In the file, that turns the fault \"amnesia\" into \"crash\".",
        // The cause that the trace shows comes before any other weakness of the lock.
        _ if named.cause == Some(LockFailure::ReleasedByFailedRenewal)
            && scope.tasks().library.is_some() =>
        {
            "In the file: renewal_releases = \"never\" in [calls]"
        }
        _ if named.cause == Some(LockFailure::ReleasedByFailedRenewal) => {
            "This library's function `using` does no work during a renewal. To check that, remove \
             [lifecycle] and renew_every."
        }
        _ if changes_others && (calls.renews_any_value || calls.releases_any_value) => {
            "In the file: token = \"unique\" and renewal = \"compare\" and release = \"compare\" in \
             [options]"
        }
        _ if changes_others && calls.reads_before_release => {
            "The key can change between GET and DEL. In the file: release = \"compare\" in [options]"
        }
        Property::WorkExclusion if is_ours => {
            "Run the work in with_lock, or end it when the guard's lost() returns. In the \
             file: work_ends = \"at_expiry\" in [lifecycle]"
        }
        // A file cannot have at_expiry together with work that waits.
        Property::WorkExclusion if is_described_as_waiting => {
            "Waiting for each renewal is not enough, because a slow reply or a pause delays the next \
             one. In the file: work_ends = \"at_expiry\" in [lifecycle], and \
             work_during_renewal = \"runs\" in [calls]"
        }
        Property::WorkExclusion => "In the file: work_ends = \"at_expiry\" in [lifecycle]",
        Property::Residue if calls.sets_ttl_separately => {
            "In the file: acquire = \"set_nx_px\" in [options]"
        }
        Property::NoRevival if calls.cancel_abandons_renewal => {
            "Also renew only a key that exists. In the file: cancel = \"waits\" and renewal = \
             \"compare\" in [options]"
        }
        Property::NoStrayMessage
        | Property::NoRevival
        | Property::NoRenewalAfterStop
        | Property::NothingReportedAfter
        | Property::RenewerEnds
        | Property::TimelyRecovery
        | Property::StopEnds => {
            "In the file: stop = [\"cancel\", \"join\", \"release\"] in [lifecycle]"
        }
        Property::BoundedStop => "In the file, that is command in [timeouts].",
        Property::NoOrphan if !is_ours => {
            "If your library does neither, let other clients keep trying for longer than one TTL."
        }
        Property::Continuity if scope.config.extend() == Extend::TouchOrSet => {
            "Or renew only a key that exists. In the file: turn set_nx_on_extend off, or set \
             renewal = \"compare\" in [options]"
        }
        Property::NoZombie if scope.config.extend() == Extend::TouchOrSet => {
            "In the file: turn set_nx_on_extend off, or set renewal = \"compare\" in [options]"
        }
        Property::NoAbandonedRenewer => {
            "Release a lock that is granted after its caller has left. Wait for that grant, because an \
             earlier release can overtake it. In the file: on_cancel = \"releases\" in [calls]"
        }
        Property::MajoritySuffices if !is_ours => {
            "In the file: command in [timeouts], or acquire_waits_for = \"majority\" and \
             renewal_waits_for = \"majority\" in [calls]"
        }
        Property::RenewalsRetried if scope.tasks().on_error.is_some() => {
            "In the file: on_failure = \"stop\" and on_error = \"stop\" in [lifecycle]; \"continue\" \
             works too"
        }
        Property::RenewalsRetried if scope.is_custom() => {
            "In the file: on_failure = \"stop\" in [lifecycle]; \"continue\" works too"
        }
        _ => return None,
    };
    Some(change)
}

//! What a violation means to a user, and what to do about it.

use leasehold_protocol::Extend;
use leasehold_world::step::TaskMove;
use leasehold_world::{Lifecycle, Property, Scope, Trace};

use super::policy::{EXCLUSION, Policy, loses_data};

/// Says what happens, in the words of the user's library.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others read the same for every library")]
pub fn sentence(property: Property, scope: &Scope) -> String {
    let calls = &scope.tasks().calls;
    let error = calls.error.as_deref().unwrap_or("lock already taken");
    match property {
        Property::NoStrayMessage => {
            format!("a renewal runs after your own release and reports \"{error}\"")
        }
        Property::WindowExclusion | Property::WorkExclusion => format!("two holders: {}", property.verdict()),
        Property::TimelyGrant => {
            "a grant is accepted after its lease has ended; work that starts then can have two holders".to_owned()
        }
        Property::Residue if calls.sets_ttl_separately => {
            "the key has no TTL until EXPIRE runs; if the client dies before, the lock stays for ever".to_owned()
        }
        Property::TrueCause => format!("\"{error}\" can also mean that the lease has expired"),
        Property::NoOrphan => {
            "a late SET can run after the release and block a node for one TTL".to_owned()
        }
        Property::NoZombie => {
            "a renewal that was given up can set the key again after the release".to_owned()
        }
        Property::NoLeftover if calls.acquire_leaves_keys => {
            "an acquisition that failed can still set the key, and nobody releases it".to_owned()
        }
        _ => property.verdict().to_owned(),
    }
}

/// Says what to change.
pub fn remedy(property: Property, scope: &Scope, trace: Option<&Trace>, policy: &Policy) -> String {
    let property = property.for_real_clients();
    if let Some(remedy) = policy.overrun.filter(|_| property == Property::WorkExclusion) {
        return remedy.to_owned();
    }
    match policy.one_try {
        Some(advice) if EXCLUSION.contains(&property) && trace.is_some_and(is_due_to_tries) => {
            format!(
                "all tries of a call share a token, so the late clean-up of one deletes the key of the next: \
             {advice}, and set tries = 1 in [options]"
            )
        }
        Some(_) | None => fixed_remedy(property, scope, trace).to_owned(),
    }
}

/// Whether a call has made a further try, and no server has lost data.
fn is_due_to_tries(trace: &Trace) -> bool {
    let calls = &trace.scope.tasks().calls;
    let has_retry = trace.steps.iter().any(|line| line.step.starts_with(TaskMove::Retry.name()));
    // Work that rests during a renewal is harmed by its clean-up only if another try succeeds.
    (has_retry || calls.suspends_work && calls.retries_renewal) && !loses_data(trace)
}

fn fixed_remedy(property: Property, scope: &Scope, trace: Option<&Trace>) -> &'static str {
    let calls = &scope.tasks().calls;
    if EXCLUSION.contains(&property) && trace.is_some_and(loses_data) {
        return match (scope.settings().faults.failovers > 0, scope.lifecycle == Lifecycle::Joined) {
            (true, _) => {
                "a replica took over without the lock: lock on independent servers, wait for all \
                 replicas, or let your storage check fencing tokens"
            }
            (false, true) => "a server forgot the lock: set restart_guard = true at all clients",
            (false, false) => {
                "a server forgot the lock: let servers fsync every write, which turns the fault \
                 \"amnesia\" into \"crash\", or keep them down for one TTL"
            }
        };
    }
    match property {
        Property::WorkExclusion if scope.lifecycle == Lifecycle::Joined => {
            "run the work in with_lock, or end it when the guard's lost() returns: work_ends = \"at_expiry\""
        }
        Property::WorkExclusion => {
            "end the work by your own clock before the lease expires, also if a renewal hangs, as in \
             docs/recipes.md: work_ends = \"at_expiry\""
        }
        Property::TimelyGrant => {
            "read the clock before you ask for the lock, and do not start the work after one TTL"
        }
        Property::CallsEnd => "use an odd number of nodes",
        Property::Residue if calls.sets_ttl_separately => {
            "set key and TTL in one command: acquire = \"set_nx_px\""
        }
        Property::OwnKeysOnly | Property::WindowExclusion | Property::ValidityBacked
            if calls.reads_before_release
                && !calls.releases_any_value
                && !calls.renews_any_value =>
        {
            "the key can change between GET and DEL; compare and delete in one script: release = \"compare\""
        }
        Property::OwnKeysOnly | Property::WindowExclusion | Property::ValidityBacked
            if calls.renews_any_value || calls.releases_any_value =>
        {
            "give each lease a random token, and compare it in the script that renews or deletes: \
             token = \"unique\", renewal = \"compare\", release = \"compare\""
        }
        Property::NoRevival if calls.cancel_abandons_renewal => {
            "let a renewal in flight end before you release (cancel = \"waits\"), and renew only a key that \
             exists (renewal = \"compare\")"
        }
        Property::NoStrayMessage
        | Property::NoRevival
        | Property::NoRenewalAfterStop
        | Property::NothingReportedAfter => {
            "wait for the renewer to end before you release: stop = [\"cancel\", \"join\", \"release\"]"
        }
        Property::StopEnds => {
            "cancel first, and hold no mutex while you wait: stop = [\"cancel\", \"join\", \"release\"]"
        }
        Property::BoundedStop => {
            "give your Redis client a timeout, and set it as command in [timeouts]"
        }
        Property::TrueCause => {
            "take this error of a renewal to mean \"lease lost\", and end the work"
        }
        Property::NoOrphan | Property::NoLeftover => {
            "let other clients keep trying for longer than one TTL"
        }
        Property::OrderAtNode => "wait for every renewal, also a late one, before you release",
        Property::NoZombie | Property::Continuity
            if scope.config.extend() == Extend::TouchOrSet =>
        {
            "renew only a key that exists: turn set_nx_on_extend off, or set renewal = \"compare\""
        }
        Property::Continuity => {
            "end the work when the lease expires, even if a later renewal succeeds"
        }
        Property::WindowExclusion | Property::ValidityBacked if calls.failed_extend_releases => {
            "this library releases the lock when a renewal fails, before it tells you: do no work during a \
             renewal, as in its function `using` (remove [lifecycle] and renew_every to check that)"
        }
        Property::WindowExclusion
        | Property::ValidityBacked
        | Property::Claimed
        | Property::ClosedStaysEmpty
        | Property::AdoptedOnce
        | Property::Succession => {
            "see in the trace why the key ended early; clocks that slip need a larger drift allowance"
        }
        Property::RenewalsRetried if scope.is_custom() => {
            "end the work or keep renewing: on_failure = \"stop\" or \"continue\""
        }
        Property::RoomForMessages => "use fewer faults, leases or renewals",
        Property::RenewalsRetried
        | Property::NoZombie
        | Property::Residue
        | Property::OwnKeysOnly
        | Property::LossTold
        | Property::BoundedRelease
        | Property::BoundedAcquire
        | Property::ReleasesSent
        | Property::TrueReports
        | Property::QuietHandOver
        | Property::Contract => {
            "unless your settings plant this defect, report it to Leasehold with the trace"
        }
    }
}

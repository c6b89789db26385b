//! Checks that a campaign has covered all expected faults and dangerous situations. Otherwise a
//! campaign without failures would prove nothing.

use leasehold_protocol::Extend;
use leasehold_world::{Lifecycle, Property};
use strum::VariantArray;

use crate::campaign::{ENOUGH_FOR_RARE, ENOUGH_SEEDS};
use crate::fault::{Fault, Frequency, Profile};
use crate::options::Options;
use crate::stats::{ReportKind, Stats};

/// Returns the faults, reports and dangerous situations that so many `runs` should have covered, but
/// did not.
pub fn not_covered(stats: &Stats, options: &Options, runs: u64) -> Vec<&'static str> {
    if runs < ENOUGH_SEEDS {
        return Vec::new();
    }
    let faults = Fault::VARIANTS.iter().copied().filter(|&fault| {
        let used =
            fault.applies(options) && options.profile.frequency_of(fault) != Frequency::Never;
        used && stats.faults.of(fault) == 0
    });
    let mut missing: Vec<&str> = faults.map(Fault::name).collect();
    if matches!(options.profile, Profile::Swarm | Profile::Hostile | Profile::HandOver) {
        let reports = ReportKind::VARIANTS.iter().copied();
        let reports =
            reports.filter(|&it| expects_report(options, it) && stats.reports.of(it) == 0);
        missing.extend(reports.map(ReportKind::name));
        let is_rare = |property| property == Property::BoundedAcquire && options.clients == Some(1);
        let properties = Property::VARIANTS
            .iter()
            .copied()
            .filter(|&it| runs >= ENOUGH_FOR_RARE || !is_rare(it));
        let properties =
            properties.filter(|&it| expects_danger(options, it) && stats.coverage.of(it) == 0);
        missing.extend(properties.filter_map(Property::situation));
    }
    missing
}

fn is_joined(options: &Options) -> bool {
    options.lifecycle == Lifecycle::Joined
}

fn expects_report(options: &Options, report: ReportKind) -> bool {
    match report {
        ReportKind::Acquired
        | ReportKind::Denied
        | ReportKind::Extended
        | ReportKind::RenewalFailed
        | ReportKind::Released => true,
        // With `touch_or_set`, a renewal sets a missing key, so the error requires another client.
        ReportKind::AlreadyTaken => {
            !is_joined(options) && (options.extend == Extend::Touch || options.clients != Some(1))
        }
        ReportKind::LostExpired | ReportKind::Unsettled => is_joined(options),
        ReportKind::HandedOver => options.profile == Profile::HandOver,
        // A quorum keeps the key of a valid lease, unless an assumption is violated.
        ReportKind::LostGone | ReportKind::LostTaken => false,
    }
}

fn expects_danger(options: &Options, danger: Property) -> bool {
    match danger {
        // With fewer than three nodes, a holder has all of them.
        Property::WindowExclusion if options.nodes.is_some_and(|nodes| nodes < 3) => false,
        Property::WindowExclusion | Property::OwnKeysOnly => options.clients != Some(1),
        Property::LossTold
        | Property::BoundedRelease
        | Property::BoundedAcquire
        | Property::ReleasesSent
        | Property::RenewalsRetried
        | Property::TrueReports => is_joined(options),
        // With fewer than three nodes, no `SET` is pending when a lease is handed over.
        Property::QuietHandOver if options.nodes.is_some_and(|nodes| nodes < 3) => false,
        Property::QuietHandOver | Property::AdoptedOnce | Property::Succession => {
            options.profile == Profile::HandOver
        }
        Property::RoomForMessages
        | Property::StopEnds
        | Property::BoundedStop
        | Property::NoRevival
        | Property::Claimed
        | Property::ClosedStaysEmpty
        | Property::WorkExclusion
        | Property::TimelyGrant
        | Property::NoAbandonedRenewer
        | Property::RenewerEnds
        | Property::Recovery
        | Property::TimelyRecovery
        | Property::MajoritySuffices
        | Property::CallsEnd
        | Property::Contract => false,
        Property::ValidityBacked
        | Property::Continuity
        | Property::NoRenewalAfterStop
        | Property::OrderAtNode
        | Property::NothingReportedAfter
        | Property::NoOrphan
        | Property::NoZombie
        | Property::NoLeftover
        | Property::Residue
        | Property::TrueCause
        | Property::NoStrayMessage => true,
    }
}

//! For each failure: which commands find it, how it happens, and the code that fixes it.

use leasehold_failures::LockFailure;

use super::fixes::*;

/// What `leasehold explain` says beyond the sentence and the remedy.
pub(super) struct Article {
    /// `replay` and `shrink` show what `check` and `sim` have found.
    pub(super) found_by: &'static [&'static str],
    /// One step on each line.
    pub(super) steps: &'static str,
    /// `None` if the defect is in Leasehold, so that its user has nothing to change.
    pub(super) fix: Option<Fix>,
}

const LOGS: &[&str] = &["test", "diagnose", "fake"];
const ALL: &[&str] = &["test", "diagnose", "fake", "check", "sim"];
const DIAGNOSE: &[&str] = &["diagnose"];
const TEST: &[&str] = &["test"];
const TEST_AND_MODEL: &[&str] = &["test", "check", "sim"];
const MODEL: &[&str] = &["check", "sim"];
const SIM: &[&str] = &["sim"];
const CLIENT: &[&str] = &["sim --client"];
const MODEL_AND_CLIENT: &[&str] = &["check", "sim", "sim --client"];

pub(super) fn article(failure: LockFailure) -> Article {
    match failure {
        LockFailure::TakenAfterExpiry => Article {
            found_by: &["test", "diagnose", "fake", "sim"],
            steps: include_str!("articles/taken_after_expiry.txt"),
            fix: Some(DEADLINE),
        },
        LockFailure::DeletedByAnothersRelease => Article {
            found_by: ALL,
            steps: include_str!("articles/deleted_by_anothers_release.txt"),
            fix: Some(RELEASE),
        },
        LockFailure::DeletedByLateCleanup => Article {
            found_by: ALL,
            steps: include_str!("articles/deleted_by_late_cleanup.txt"),
            fix: Some(TRIES),
        },
        LockFailure::FreedByInnerRelease => Article {
            found_by: LOGS,
            steps: include_str!("articles/freed_by_inner_release.txt"),
            fix: Some(COUNT_REENTRY),
        },
        LockFailure::RenewsAnothersLock => Article {
            found_by: ALL,
            steps: include_str!("articles/renews_anothers_lock.txt"),
            fix: Some(RENEW),
        },
        LockFailure::TwoPrimaries => Article {
            found_by: &["diagnose", "sim --client"],
            steps: include_str!("articles/two_primaries.txt"),
            fix: Some(MIN_REPLICAS),
        },
        LockFailure::DeletedByThirdParty => Article {
            found_by: LOGS,
            steps: include_str!("articles/deleted_by_third_party.txt"),
            fix: Some(KEY_PERMISSIONS),
        },
        LockFailure::Overwritten => Article {
            found_by: LOGS,
            steps: include_str!("articles/overwritten.txt"),
            fix: Some(ACQUIRE),
        },
        LockFailure::Flushed => Article {
            found_by: LOGS,
            steps: include_str!("articles/flushed.txt"),
            fix: Some(NO_FLUSH),
        },
        LockFailure::RestartedEmpty => Article {
            found_by: &["diagnose", "fake", "check", "sim"],
            steps: include_str!("articles/restarted_empty.txt"),
            fix: Some(FSYNC),
        },
        LockFailure::Evicted => Article {
            found_by: DIAGNOSE,
            steps: include_str!("articles/evicted.txt"),
            fix: Some(NO_EVICTION),
        },
        LockFailure::ClockJumped => Article {
            found_by: &["check", "fake", "sim"],
            steps: include_str!("articles/clock_jumped.txt"),
            fix: Some(SLEW),
        },
        LockFailure::GoneEarly => Article {
            found_by: DIAGNOSE,
            steps: include_str!("articles/gone_early.txt"),
            fix: Some(SERVER_HISTORY),
        },
        LockFailure::ServerStalled => Article {
            found_by: DIAGNOSE,
            steps: include_str!("articles/server_stalled.txt"),
            fix: Some(SLOW_LOG),
        },
        LockFailure::ExpiresDespiteRenewals => Article {
            found_by: LOGS,
            steps: include_str!("articles/expires_despite_renewals.txt"),
            fix: Some(RENEW),
        },
        LockFailure::ExpiredNobodyHolds => Article {
            found_by: &["test", "diagnose", "fake", "sim"],
            steps: include_str!("articles/expired_nobody_holds.txt"),
            fix: Some(RETRY),
        },
        LockFailure::RenewalAfterOwnRelease => Article {
            found_by: ALL,
            steps: include_str!("articles/renewal_after_own_release.txt"),
            fix: Some(JOIN),
        },
        LockFailure::NoTtl => Article {
            found_by: ALL,
            steps: include_str!("articles/no_ttl.txt"),
            fix: Some(ACQUIRE),
        },
        LockFailure::RenewedByWaiters => Article {
            found_by: LOGS,
            steps: include_str!("articles/renewed_by_waiters.txt"),
            fix: Some(ACQUIRE),
        },
        LockFailure::UnbalancedReentry => Article {
            found_by: LOGS,
            steps: include_str!("articles/unbalanced_reentry.txt"),
            fix: Some(BALANCED),
        },
        LockFailure::KeyHoldsData => Article {
            found_by: LOGS,
            steps: include_str!("articles/key_holds_data.txt"),
            fix: Some(ACQUIRE),
        },
        LockFailure::BlockedByOlderKey => Article {
            found_by: DIAGNOSE,
            steps: include_str!("articles/blocked_by_older_key.txt"),
            fix: Some(INSPECT_KEY),
        },
        LockFailure::BlockedByOwnKey => Article {
            found_by: LOGS,
            steps: include_str!("articles/blocked_by_own_key.txt"),
            fix: Some(TRIES),
        },
        LockFailure::ReleaseRefused => Article {
            found_by: LOGS,
            steps: include_str!("articles/release_refused.txt"),
            fix: Some(CHECKED_RELEASE),
        },
        LockFailure::WriteRefused => Article {
            found_by: LOGS,
            steps: include_str!("articles/write_refused.txt"),
            fix: Some(ERRORS),
        },
        LockFailure::AcquiredAfterOwnRelease => Article {
            found_by: ALL,
            steps: include_str!("articles/acquired_after_own_release.txt"),
            fix: Some(ONE_CONNECTION),
        },
        LockFailure::NeverReleased => Article {
            found_by: LOGS,
            steps: include_str!("articles/never_released.txt"),
            fix: Some(FINALLY),
        },
        LockFailure::LongHold => Article {
            found_by: LOGS,
            steps: include_str!("articles/long_hold.txt"),
            fix: Some(FINALLY),
        },
        LockFailure::Contention => Article {
            found_by: LOGS,
            steps: include_str!("articles/contention.txt"),
            fix: Some(SHORT_HOLD),
        },
        LockFailure::WorksAfterRefusedRenewal => Article {
            found_by: TEST,
            steps: include_str!("articles/works_after_refused_renewal.txt"),
            fix: Some(RETRY),
        },
        LockFailure::WorksAfterExpiry => Article {
            found_by: TEST_AND_MODEL,
            steps: include_str!("articles/works_after_expiry.txt"),
            fix: Some(DEADLINE),
        },
        LockFailure::WorksAfterPause => Article {
            found_by: TEST_AND_MODEL,
            steps: include_str!("articles/works_after_pause.txt"),
            fix: Some(DEADLINE_AND_FENCE),
        },
        LockFailure::RenewerDies => Article {
            found_by: TEST_AND_MODEL,
            steps: include_str!("articles/renewer_dies.txt"),
            fix: Some(RETRY),
        },
        LockFailure::RenewalRecreatesKey => Article {
            found_by: TEST_AND_MODEL,
            steps: include_str!("articles/renewal_recreates_key.txt"),
            fix: Some(RENEW),
        },
        LockFailure::RenewerNeverStops => Article {
            found_by: TEST_AND_MODEL,
            steps: include_str!("articles/renewer_never_stops.txt"),
            fix: Some(FINALLY),
        },
        LockFailure::StartsAfterExpiry => Article {
            found_by: TEST_AND_MODEL,
            steps: include_str!("articles/starts_after_expiry.txt"),
            fix: Some(CHECKED_GRANT),
        },
        LockFailure::NeedsScriptCache => Article {
            found_by: TEST,
            steps: include_str!("articles/needs_script_cache.txt"),
            fix: Some(EVAL_AGAIN),
        },
        LockFailure::WorksAfterDenial => Article {
            found_by: TEST,
            steps: include_str!("articles/works_after_denial.txt"),
            fix: Some(ONLY_GRANTED),
        },
        LockFailure::RetriesWithoutPause => Article {
            found_by: TEST,
            steps: include_str!("articles/retries_without_pause.txt"),
            fix: Some(TRIES),
        },
        LockFailure::FailsOpen => Article {
            found_by: TEST,
            steps: include_str!("articles/fails_open.txt"),
            fix: Some(ONLY_GRANTED),
        },
        LockFailure::NeedsAllNodes => Article {
            found_by: TEST,
            steps: include_str!("articles/needs_all_nodes.txt"),
            fix: Some(MAJORITY),
        },
        LockFailure::WaitsForAllNodes => Article {
            found_by: &["test", "sim"],
            steps: include_str!("articles/waits_for_all_nodes.txt"),
            fix: Some(MAJORITY),
        },
        LockFailure::KeyPerInstance => Article {
            found_by: TEST,
            steps: include_str!("articles/key_per_instance.txt"),
            fix: Some(SHARED_KEY),
        },
        LockFailure::CrashBlocksLock => Article {
            found_by: LOGS,
            steps: include_str!("articles/crash_blocks_lock.txt"),
            fix: Some(RENEW),
        },
        LockFailure::ReleaseFailsJob => Article {
            found_by: TEST,
            steps: include_str!("articles/release_fails_job.txt"),
            fix: Some(QUIET_RELEASE),
        },
        LockFailure::FailsAfterWaiting => Article {
            found_by: TEST,
            steps: include_str!("articles/fails_after_waiting.txt"),
            fix: Some(LEASE_OF_LAST_TRY),
        },
        LockFailure::ReadBeforeLock => Article {
            found_by: TEST,
            steps: include_str!("articles/read_before_lock.txt"),
            fix: Some(TRANSACTION),
        },
        LockFailure::VerifyFailed => Article {
            found_by: TEST,
            steps: include_str!("articles/verify_failed.txt"),
            fix: Some(TRANSACTION),
        },
        LockFailure::RanTwice => Article {
            found_by: TEST,
            steps: include_str!("articles/ran_twice.txt"),
            fix: Some(TRANSACTION),
        },
        LockFailure::LockOrderDeadlock => Article {
            found_by: TEST,
            steps: include_str!("articles/lock_order_deadlock.txt"),
            fix: Some(LOCK_ORDER),
        },
        LockFailure::TwoHolders => Article {
            found_by: &["test", "fake", "check", "sim", "sim --client", "soak"],
            steps: include_str!("articles/two_holders.txt"),
            fix: Some(FENCE),
        },
        LockFailure::HeldWithoutMajority => Article {
            found_by: MODEL_AND_CLIENT,
            steps: include_str!("articles/held_without_majority.txt"),
            fix: Some(MARGIN),
        },
        LockFailure::OpenToOthers => Article {
            found_by: &["check"],
            steps: include_str!("articles/open_to_others.txt"),
            fix: Some(FSYNC),
        },
        LockFailure::HolderInBetween => Article {
            found_by: MODEL,
            steps: include_str!("articles/holder_in_between.txt"),
            fix: Some(LATE_REPLY),
        },
        LockFailure::ReleasedByFailedRenewal => Article {
            found_by: &["diagnose", "check", "sim"],
            steps: include_str!("articles/released_by_failed_renewal.txt"),
            fix: Some(RENEW_BETWEEN_STEPS),
        },
        LockFailure::ChangedAnothersLock => Article {
            found_by: MODEL,
            steps: include_str!("articles/changed_anothers_lock.txt"),
            fix: Some(RELEASE),
        },
        LockFailure::FalseLockTaken => Article {
            found_by: MODEL,
            steps: include_str!("articles/false_lock_taken.txt"),
            fix: Some(LEASE_LOST),
        },
        LockFailure::StopDeadlocks => Article {
            found_by: MODEL,
            steps: include_str!("articles/stop_deadlocks.txt"),
            fix: Some(JOIN_UNLOCKED),
        },
        LockFailure::StopWithoutTimeout => Article {
            found_by: MODEL,
            steps: include_str!("articles/stop_without_timeout.txt"),
            fix: Some(TIMEOUT),
        },
        LockFailure::HangsOnTiedVote => Article {
            found_by: MODEL,
            steps: include_str!("articles/hangs_on_tied_vote.txt"),
            fix: Some(ODD_SERVERS),
        },
        LockFailure::NeverRecovers => Article {
            found_by: &["test", "diagnose", "sim"],
            steps: include_str!("articles/never_recovers.txt"),
            fix: Some(RECOVER),
        },
        LockFailure::RecoversLate => Article {
            found_by: SIM,
            steps: include_str!("articles/recovers_late.txt"),
            fix: Some(JOIN),
        },
        LockFailure::KeyLeft => Article {
            found_by: &["test", "diagnose", "fake", "check", "sim", "sim --client", "soak"],
            steps: include_str!("articles/key_left.txt"),
            fix: Some(RELEASE_EVERYWHERE),
        },
        LockFailure::KeyOutlivesTtl => Article {
            found_by: MODEL,
            steps: include_str!("articles/key_outlives_ttl.txt"),
            fix: Some(ACQUIRE),
        },
        LockFailure::RenewalAfterStop => Article {
            found_by: MODEL,
            steps: include_str!("articles/renewal_after_stop.txt"),
            fix: Some(JOIN),
        },
        LockFailure::ReleaseOvertakesRenewal => Article {
            found_by: MODEL,
            steps: include_str!("articles/release_overtakes_renewal.txt"),
            fix: Some(JOIN),
        },
        LockFailure::ReportAfterStop => Article {
            found_by: MODEL,
            steps: include_str!("articles/report_after_stop.txt"),
            fix: Some(JOIN),
        },
        LockFailure::RenewalMeetsNextLease => Article {
            found_by: SIM,
            steps: include_str!("articles/renewal_meets_next_lease.txt"),
            fix: Some(JOIN),
        },
        LockFailure::HeldByAnother => Article {
            found_by: SIM,
            steps: include_str!("articles/held_by_another.txt"),
            fix: Some(JOIN),
        },
        LockFailure::LateOrRepeatedCommand => Article {
            found_by: SIM,
            steps: include_str!("articles/late_or_repeated_command.txt"),
            fix: Some(RETRY),
        },
        LockFailure::FencingTokenTooSmall => Article {
            found_by: &["check", "sim --client"],
            steps: include_str!("articles/fencing_token_too_small.txt"),
            fix: Some(FSYNC),
        },
        LockFailure::WriteNotReplicated => Article {
            found_by: CLIENT,
            steps: include_str!("articles/write_not_replicated.txt"),
            fix: Some(WAIT),
        },
        LockFailure::NotAllReplicasAwaited => Article {
            found_by: CLIENT,
            steps: include_str!("articles/not_all_replicas_awaited.txt"),
            fix: Some(WAIT),
        },
        LockFailure::CutOffDuringFailover => Article {
            found_by: CLIENT,
            steps: include_str!("articles/cut_off_during_failover.txt"),
            fix: Some(FENCE),
        },
        LockFailure::ReplicaClockAhead => Article {
            found_by: CLIENT,
            steps: include_str!("articles/replica_clock_ahead.txt"),
            fix: Some(COMPARE_CLOCKS),
        },
        LockFailure::FailoverAfterSlotMove => Article {
            found_by: CLIENT,
            steps: include_str!("articles/failover_after_slot_move.txt"),
            fix: Some(FENCE),
        },
        LockFailure::LossReportedLate => Article {
            found_by: MODEL,
            steps: include_str!("articles/loss_reported_late.txt"),
            fix: None,
        },
        LockFailure::FailoverNoticedLate => Article {
            found_by: CLIENT,
            steps: include_str!("articles/failover_noticed_late.txt"),
            fix: None,
        },
        LockFailure::NeedlessLoss => Article {
            found_by: CLIENT,
            steps: include_str!("articles/needless_loss.txt"),
            fix: None,
        },
        LockFailure::SlowRelease => Article {
            found_by: MODEL_AND_CLIENT,
            steps: include_str!("articles/slow_release.txt"),
            fix: None,
        },
        LockFailure::SlowAcquisition => Article {
            found_by: MODEL,
            steps: include_str!("articles/slow_acquisition.txt"),
            fix: None,
        },
        LockFailure::CallStuck => {
            Article { found_by: CLIENT, steps: include_str!("articles/call_stuck.txt"), fix: None }
        }
        LockFailure::NoWinner => Article {
            found_by: &["diagnose", "sim --client"],
            steps: include_str!("articles/no_winner.txt"),
            fix: Some(SPLIT_VOTE),
        },
        LockFailure::Starved => {
            Article { found_by: CLIENT, steps: include_str!("articles/starved.txt"), fix: None }
        }
        LockFailure::TooManyAttempts => Article {
            found_by: CLIENT,
            steps: include_str!("articles/too_many_attempts.txt"),
            fix: None,
        },
        LockFailure::ReleaseNotSent => Article {
            found_by: MODEL,
            steps: include_str!("articles/release_not_sent.txt"),
            fix: None,
        },
        LockFailure::FalseReleaseReport => Article {
            found_by: MODEL,
            steps: include_str!("articles/false_release_report.txt"),
            fix: None,
        },
        LockFailure::RestartNotGuarded => Article {
            found_by: &["check", "sim --client"],
            steps: include_str!("articles/restart_not_guarded.txt"),
            fix: None,
        },
        LockFailure::WriteAfterHandOver => Article {
            found_by: MODEL,
            steps: include_str!("articles/write_after_hand_over.txt"),
            fix: None,
        },
        LockFailure::AdoptedTwice => Article {
            found_by: MODEL,
            steps: include_str!("articles/adopted_twice.txt"),
            fix: Some(WAIT),
        },
        LockFailure::HolderBeforeAdopter => Article {
            found_by: MODEL_AND_CLIENT,
            steps: include_str!("articles/holder_before_adopter.txt"),
            fix: Some(FSYNC),
        },
        LockFailure::TicketWasted => Article {
            found_by: CLIENT,
            steps: include_str!("articles/ticket_wasted.txt"),
            fix: None,
        },
        LockFailure::WrongError => {
            Article { found_by: CLIENT, steps: include_str!("articles/wrong_error.txt"), fix: None }
        }
        LockFailure::FalseOutage => Article {
            found_by: CLIENT,
            steps: include_str!("articles/false_outage.txt"),
            fix: None,
        },
        LockFailure::FalseClockStep => Article {
            found_by: CLIENT,
            steps: include_str!("articles/false_clock_step.txt"),
            fix: None,
        },
        LockFailure::ExpiryWithoutCause => Article {
            found_by: CLIENT,
            steps: include_str!("articles/expiry_without_cause.txt"),
            fix: None,
        },
        LockFailure::ResourceLeak => Article {
            found_by: CLIENT,
            steps: include_str!("articles/resource_leak.txt"),
            fix: None,
        },
        LockFailure::ClientBroken => Article {
            found_by: CLIENT,
            steps: include_str!("articles/client_broken.txt"),
            fix: None,
        },
        LockFailure::ContractBroken => Article {
            found_by: MODEL,
            steps: include_str!("articles/contract_broken.txt"),
            fix: None,
        },
        LockFailure::NotInTheModel => Article {
            found_by: CLIENT,
            steps: include_str!("articles/not_in_the_model.txt"),
            fix: None,
        },
        LockFailure::ModelTooSmall => Article {
            found_by: MODEL,
            steps: include_str!("articles/model_too_small.txt"),
            fix: None,
        },
    }
}

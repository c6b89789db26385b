//! The table of all failures.

use crate::failures;

pub(crate) const REPORT_IT: &str =
    "Unless your settings plant this defect, report it to Leasehold with the trace or the seed.";

// Each row has the identifier, other names that releases have printed, the sentence and the remedy.
failures! {
    // Named by the history of a lock: `diagnose`, `fake` and `test`.
    TakenAfterExpiry "taken_after_expiry" ["taken by another after expiry", "taken_by_another"]
        "The lock expired before its holder came back, and another client took it."
        "Raise the TTL or renew in time, and end the work when the lease ends. Only fencing \
         tokens stop the writes of a paused holder.";
    DeletedByAnothersRelease "deleted_by_anothers_release" ["deleted_by_another", "own keys only"]
        "A client without the lease deleted the lock of another holder."
        "Give each lease a random token, and compare and delete in one script.";
    DeletedByLateCleanup "deleted_by_late_cleanup" []
        "The late clean-up of a failed try deleted the lock of the next try."
        "Retry in a loop of your own, with a call that tries only once, like go-redsync's TryLock. \
         Each try must store a new random value.";
    FreedByInnerRelease "freed_by_inner_release" []
        "The holder locked again inside its section, and the inner release freed the lock."
        "Count how often the holder has locked, and delete the key only at the outermost release.";
    RenewsAnothersLock "renews_anothers_lock" ["own keys only"]
        "A renewal changed the lock of another holder."
        "Give each lease a random token, and compare and renew in one script.";
    TwoPrimaries "two_primaries" ["two live primaries"]
        "Two servers granted the lock to different clients at the same time."
        "Send all clients to one primary, and set `min-replicas-to-write` so that an old one \
         refuses writes sooner. Only fencing tokens make a failover safe. If the servers are \
         unrelated, diagnose each alone.";
    DeletedByThirdParty "deleted_by_third_party" []
        "A command without the token deleted a held lock."
        "Find the sender by its address in CLIENT LIST. Keep clean-ups and forced unlocks away \
         from held locks, with a key prefix and an ACL.";
    Overwritten "overwritten" []
        "A command stored a value in the lock, whether or not it was held."
        "Acquire only with NX, and give locks a key prefix of their own.";
    Flushed "flushed" []
        "The database was emptied while the lock was held."
        "Keep locks on a server that nobody flushes, or deny FLUSHALL, FLUSHDB and SWAPDB with \
         an ACL.";
    RestartedEmpty "restarted_empty" ["node lost its state", "node_lost_state"]
        "The server restarted or failed over, and the lock was gone."
        "Keep a restarted or promoted server away from clients for one TTL. Against a restart, but \
         not a failover, `appendonly yes` with `appendfsync always` also helps. `leasehold doctor` \
         checks the servers.";
    Evicted "evicted" []
        "The server evicted keys for lack of memory, and the lock was gone."
        "Set `maxmemory-policy noeviction`, or keep locks apart from caches.";
    ClockJumped "clock_jumped"
        ["node clock ran ahead or jumped", "node_clock_ahead", "clock skew", "clock drift", "clock jump"]
        "The server's clock jumped or ran ahead, so the lock expired early."
        "Let the time service slew the server's clock instead of stepping it.";
    GoneEarly "gone_early" []
        "The lock was gone before its TTL ended, or the server refused a write. The log does \
         not show which."
        "Look at evicted_keys, uptime_in_seconds and errorstats in INFO: no log shows evictions \
         or restarts, and MONITOR no refused writes. `leasehold doctor` checks the servers.";
    ServerStalled "server_stalled" []
        "The lock expired while the server ran no commands at all."
        "Find the stall with SLOWLOG GET and LATENCY DOCTOR: a slow command, a fork, swapping \
         or a paused machine.";
    ExpiresDespiteRenewals "expires_despite_renewals" []
        "Renewals came on time, but did not keep the lock."
        "Let each renewal present the token and set the full TTL. If a library renews, upgrade \
         it.";
    ExpiredNobodyHolds "expired_nobody_holds" []
        "The lock expired before its holder came back. Nobody else had taken it."
        "Raise the TTL or renew in time, and look for what held the client up: long work, a \
         blocked event loop, garbage collection or the network.";
    RenewalAfterOwnRelease "renewal_after_own_release"
        ["no stray message", "\"taken\" by own release", "stray renewal after own release",
         "stray_renewal_after_release", "no revival", "revival"]
        "A renewal arrived after the release of the same lease."
        "Change the order of calls: cancel the renewer, wait until it has ended, then release.";
    NoTtl "no_ttl" ["residue"]
        "The key has no TTL, so it blocks the lock until someone deletes it."
        "Set token and TTL in one command: SET key token NX PX ttl.";
    RenewedByWaiters "renewed_by_waiters" []
        "Denied attempts set the TTL again, so the key stays after its holder has gone."
        "Set the TTL only with a grant: SET key token NX PX ttl.";
    UnbalancedReentry "unbalanced_reentry" []
        "The holder locked more often than it unlocked, so its releases left the key."
        "Unlock once for each lock, and do not let the client send an attempt again after a \
         timeout.";
    KeyHoldsData "key_holds_data" []
        "The key holds data, so every attempt is denied."
        "Give locks a key prefix of their own: a lock is a key beside the data.";
    BlockedByOlderKey "blocked_by_older_key" []
        "Attempts were denied, but the log shows no living holder."
        "Ask for the key's PTTL and TYPE, as `diagnose --node URL` does: it may have no TTL, or \
         hold data.";
    BlockedByOwnKey "blocked_by_own_key" []
        "A client was denied by its own key, as after a lost reply."
        "Release with the same token after a try that got no reply.";
    ReleaseRefused "release_refused" []
        "A release named a token that did not hold that key, so it released nothing."
        "Release with the key and the token that acquired, and check the reply.";
    WriteRefused "write_refused" []
        "A renewal or release changed nothing, although the key still had the token."
        "Look for OOM, READONLY, MISCONF and NOREPLICAS in INFO errorstats, and retry a failed \
         renewal while the lease lasts.";
    AcquiredAfterOwnRelease "acquired_after_own_release" ["no orphan", "orphan"]
        "An attempt stored the key after its own release, so it blocked others although nobody \
         held the lock."
        "Send the release on the connection of the attempt, or raise the attempt's timeout.";
    NeverReleased "never_released" []
        "The holder never came back, so the lock blocked others until it expired."
        "Release on every path, also on errors and at shutdown. If the holder crashed, a \
         shorter TTL with renewals frees the lock sooner.";
    LongHold "long_hold" []
        "The lock was held for many TTLs: a long job, or a renewer that nobody stopped."
        "If no job takes that long, stop the renewer on every path, and limit the time of a \
         lease.";
    Contention "contention" []
        "A client was denied again and again, and gave up."
        "Wait for longer, or hold the lock for a shorter time.";

    // Provoked by `test`.
    WorksAfterRefusedRenewal "works_after_refused_renewal" []
        "The work went on after a renewal was refused."
        "End the work when a renewal is refused.";
    WorksAfterExpiry "works_after_expiry" ["work exclusion", "two workers"]
        "The work went on after the lease had ended."
        "End the work by your own clock, one TTL after the last successful renewal was sent.";
    WorksAfterPause "works_after_pause" []
        "The work went on after a pause that outlasted the lease."
        "Check the lease before each step. Only fencing tokens stop the step in flight.";
    RenewerDies "renewer_dies"
        ["failed renewals are retried", "renewal not retried", "renewals_retried"]
        "One failed renewal ended all renewals, and the work went on."
        "Retry a failed renewal while the lease lasts, or end the work.";
    RenewalRecreatesKey "renewal_recreates_key" ["no zombie", "zombie"]
        "A renewal created a missing key, which hides that the lock was lost or released."
        "Renew only a key that still has your token.";
    RenewerNeverStops "renewer_never_stops" ["no abandoned renewer", "renewer ends"]
        "A renewer went on although its job had ended."
        "Stop the renewer on every path, also on errors and cancellation.";
    StartsAfterExpiry "starts_after_expiry" ["timely grant", "late grant"]
        "A grant arrived after its lease had ended, and was accepted."
        "Count the lease from when the request was sent, or time out well before the TTL.";
    NeedsScriptCache "needs_script_cache" []
        "The lock failed once the server had forgotten its scripts, as after a restart."
        "Answer NOSCRIPT by sending the script with EVAL.";
    WorksAfterDenial "works_after_denial" []
        "The work started while another client held the lock."
        "Do not work unless the lock was granted, also after the last try.";
    RetriesWithoutPause "retries_without_pause" []
        "A denied client tried again at once, which loads the server."
        "Sleep for a random time between tries.";
    FailsOpen "fails_open" []
        "The work started without the lock when no server answered."
        "Treat an error like a denial.";
    NeedsAllNodes "needs_all_nodes" []
        "The lock failed when one of its servers was down."
        "Be content with a majority, and wait for the other servers far less than the TTL.";
    WaitsForAllNodes "waits_for_all_nodes" ["majority suffices"]
        "The lock failed when one of its servers was silent."
        "Give each server a timeout far below the TTL, and check that the client obeys it.";
    KeyPerInstance "key_per_instance" []
        "Each instance locked a key of its own, so none kept another out."
        "Build the key only from what is protected, not from a random value, the host or the \
         process. In a test suite, such keys are normal.";
    CrashBlocksLock "crash_blocks_lock" []
        "A holder that crashes blocks the lock for far longer than it has to."
        "Use a TTL of seconds, and let each renewal set that TTL again instead of adding to it.";
    ReleaseFailsJob "release_fails_job" []
        "A finished job failed, because the reply to its release was lost."
        "Log an error of the release, but do not raise it: the work is done, and the key expires.";
    FailsAfterWaiting "fails_after_waiting" []
        "A job that had waited for the lock was granted it, and then failed."
        "Count the lease, and any deadline of the work, from the attempt that was granted.";
    ReadBeforeLock "read_before_lock" []
        "A value was read before the lock, changed by another client, and overwritten under the lock."
        "Read it again under the lock, unless the new value does not depend on the old one.";
    VerifyFailed "verify_failed" []
        "Your check of the data failed after two copies had run."
        "Read, check, write and commit under the lock, and release only then. All who share the \
         data must lock the same key.";
    RanTwice "ran_twice" []
        "Something that must happen once was done twice."
        "Under the lock, check whether the work is done, and record that it is before the release.";
    LockOrderDeadlock "lock_order_deadlock" []
        "Every client waited for a lock that none of them would release."
        "Take several locks in the same order everywhere, such as that of their sorted keys.";

    // Found in the model: `check`, `sim`, `replay` and `shrink`.
    TwoHolders "two_holders" ["window exclusion", "overlap"]
        "Two clients held the lock at the same time."
        "Find out why the first holder's key ended early: clocks that drift need a larger drift \
         allowance. Only fencing tokens protect your data whatever the cause.";
    HeldWithoutMajority "held_without_majority"
        ["validity is backed", "held without quorum", "validity_backed",
         "validity too long", "validity"]
        "A client relied on its lock although most servers no longer stored it."
        "Find out why the key ended early: clocks that drift need a larger drift allowance.";
    OpenToOthers "open_to_others" ["validity is claimed", "claimed"]
        "A client relied on its lock although most servers could have granted it to another."
        "Find out why the key ended early: a server that restarts must grant nothing for one \
         TTL.";
    HolderInBetween "holder_in_between" ["continuity"]
        "Another client held the lock in the middle of a lease, and its holder did not notice."
        "End the work when the lease expires, even if a later renewal succeeds.";
    ReleasedByFailedRenewal "released_by_failed_renewal" []
        "A renewal failed, and the library released the lock before it told the holder."
        "Do no work while a renewal is under way, or keep the key until the work has stopped.";
    ChangedAnothersLock "changed_anothers_lock" ["own keys only"]
        "A release or a renewal changed the lock of another holder."
        "Give each lease a random token, and compare it in the script that renews or deletes.";
    FalseLockTaken "false_lock_taken" ["true cause", "false \"taken\""]
        "An error said that the lock was taken, but nobody had taken it."
        "Read this error of a renewal as \"lease lost\", and end the work.";
    StopDeadlocks "stop_deadlocks" ["stop ends", "deadlock"]
        "The holder waited for its renewer, which waited for the holder, so neither went on."
        "Cancel the renewer first, and hold no mutex while you wait for it.";
    StopWithoutTimeout "stop_without_timeout" ["bounded stop"]
        "The holder waited without a time limit for a renewal that a server did not answer."
        "Give your Redis client a timeout for commands.";
    HangsOnTiedVote "hangs_on_tied_vote" ["calls end", "tied vote"]
        "A call never returned, because half of the servers agreed and half did not."
        "Use an odd number of servers.";
    NeverRecovers "never_recovers" ["recovery"]
        "After the fault had ended, nobody got the lock or worked again."
        "After an error or a lost lease, stop the renewer, free your own mutexes and acquire \
         again, or exit. Give every key a TTL, and every wait a timeout.";
    RecoversLate "recovers_late" ["timely recovery"]
        "The lock stayed blocked for more than one TTL after all faults and all work had ended."
        "Cancel the renewer as soon as the work ends, wait until it has ended, then release.";
    KeyLeft "key_left" ["no leftover", "leftover key"]
        "A server still stored the key after its client had finished with the lock."
        "Release on every server, also after a failed try. Let other clients keep trying for \
         longer than one TTL.";
    KeyOutlivesTtl "key_outlives_ttl" ["residue"]
        "A server kept the key for longer than the TTL."
        "Set token and TTL in one command, and let no renewal set more than the TTL.";
    RenewalAfterStop "renewal_after_stop" ["no renewal after stop"]
        "A renewal was sent after the renewer had been told to stop."
        "Wait until the renewer has ended before you release.";
    ReleaseOvertakesRenewal "release_overtakes_renewal"
        ["order at the node", "order_at_node", "extend after release"]
        "On one server, the release ran before a renewal of the same lease."
        "Wait for every renewal, also one that has timed out, before you release.";
    ReportAfterStop "report_after_stop" ["nothing reported after"]
        "The result of a renewal was reported after the work had ended."
        "Wait until the renewer has ended before you release.";
    RenewalMeetsNextLease "renewal_meets_next_lease" ["own next lease"]
        "A renewal of a finished lease found the key of the same client's next lease."
        "Wait until the renewer has ended before you release and lock again.";
    HeldByAnother "held_by_another" ["real contention"]
        "A renewal found the key of another client where its own was released or never stored."
        "End the work when a renewal is refused, and stop the renewer before you release.";
    LateOrRepeatedCommand "late_or_repeated_command" []
        "A command or its reply was late, lost or repeated, so a renewal failed."
        "Retry a failed renewal while the lease lasts, and leave time for that: renew after a \
         third of the TTL.";

    // Limits of Redis with replicas, which `sim --client` predicts.
    FencingTokenTooSmall "fencing_token_too_small" ["fencing tokens grow", "token"]
        "A later holder got a fencing token that was not greater than an earlier one."
        "Keep the counter from being lost: let servers fsync every write, and wait for all \
         replicas.";
    WriteNotReplicated "write_not_replicated" ["not_replicated"]
        "A replica took over without the lock, because clients wait for no replica."
        "Wait for all replicas with WAIT after each acquisition and renewal, or let your \
         storage check fencing tokens.";
    NotAllReplicasAwaited "not_all_replicas_awaited" ["some_replicas"]
        "A replica took over without the lock, because clients wait only for other replicas."
        "Wait for all replicas with WAIT after each acquisition and renewal, or let your \
         storage check fencing tokens.";
    CutOffDuringFailover "cut_off_during_failover" ["client cut off during a failover", "cut_off"]
        "The new primary lacked the lock, and a fault kept its holder from finding out."
        "Wait for all replicas with WAIT after each acquisition and renewal, or let your \
         storage check fencing tokens.";
    ReplicaClockAhead "replica_clock_ahead" ["clock_ahead"]
        "A replica whose clock was ahead took over, so the lock expired early."
        "Synchronize the clocks of all servers, or raise the drift allowance.";
    FailoverAfterSlotMove "failover_after_slot_move" ["failover after a slot move", "migration"]
        "The lock had moved to another primary, which failed before its replica had it."
        "Move slots while no locks are held, or let your storage check fencing tokens.";

    // What Leasehold's own client must never do.
    LossReportedLate "loss_reported_late" ["loss is told in time", "loss_told"]
        "The lease was over, but something else was reported first."
        REPORT_IT;
    FailoverNoticedLate "failover_noticed_late" ["loss noticed late", "late_loss"]
        "A client went on relying on a lease that its new primary lacked."
        REPORT_IT;
    NeedlessLoss "needless_loss" ["lost"]
        "A lock was lost although most servers worked."
        REPORT_IT;
    SlowRelease "slow_release" ["bounded release", "slow"]
        "A release took longer than it may."
        REPORT_IT;
    SlowAcquisition "slow_acquisition" ["bounded acquire"]
        "A single client waited longer than an abandoned lease can last."
        REPORT_IT;
    CallStuck "call_stuck" ["stuck"]
        "Without faults, a lock could not be acquired, renewed or released in time."
        REPORT_IT;
    NoWinner "no_winner" []
        "Several clients tried to get a free lock, and none got it."
        "If a try gets no majority, release it on every server at once, and try again after a \
         random delay.";
    Starved "starved" []
        "A client did not get a lock that another one released again and again."
        REPORT_IT;
    TooManyAttempts "too_many_attempts" ["retries"]
        "A client retried more often than its settings permit."
        REPORT_IT;
    ReleaseNotSent "release_not_sent" ["owed releases are sent", "releases_sent"]
        "A server may store the key of a finished lease, but no release was sent to it."
        REPORT_IT;
    FalseReleaseReport "false_release_report" ["reports are true", "false report", "true_reports"]
        "A release was reported as complete when it was not, or was given up too early."
        REPORT_IT;
    RestartNotGuarded "restart_not_guarded"
        ["closed nodes stay empty", "closed_stays_empty", "unguarded"]
        "A restarted server took part in a lock before the leases that it forgot had expired."
        REPORT_IT;
    WriteAfterHandOver "write_after_hand_over" ["quiet hand-over"]
        "A command of the giver ran after it had handed its lease over."
        REPORT_IT;
    AdoptedTwice "adopted_twice" ["adopted once"]
        "Two clients got the lock with the same hand-over ticket."
        "Let no failover undo an adoption: wait for all replicas, or let your storage check \
         fencing tokens.";
    HolderBeforeAdopter "holder_before_adopter" ["succession", "holder before the adopter"]
        "A ticket was adopted although another client had held the lock since the hand-over."
        "Let no server lose data: wait for all replicas and fsync every write, or let your \
         storage check fencing tokens.";
    TicketWasted "ticket_wasted" []
        "An adoption that could not succeed made its ticket useless."
        REPORT_IT;
    WrongError "wrong_error" ["blame"]
        "An error, an event or a status did not say what had really happened."
        REPORT_IT;
    FalseOutage "false_outage" []
        "An error did not say that another client held the lock, although most servers worked."
        REPORT_IT;
    FalseClockStep "false_clock_step" []
        "A client reported a jump of a clock that had not jumped."
        REPORT_IT;
    ExpiryWithoutCause "expiry_without_cause" ["expiry without a cause", "no_cause"]
        "The error for an expired lease did not show why it was not renewed."
        REPORT_IT;
    ResourceLeak "resource_leak" ["leak"]
        "A client that had finished still had requests, connections or unread replies."
        REPORT_IT;
    ClientBroken "client_broken" ["broken"]
        "A client stopped working."
        REPORT_IT;
    ContractBroken "contract_broken" ["contract"]
        "The client's state machine broke a rule that the proof of its safety assumes."
        REPORT_IT;
    NotInTheModel "not_in_the_model" ["model"]
        "A client did something that the model takes to be impossible."
        REPORT_IT;
    ModelTooSmall "model_too_small" ["room for messages"]
        "More messages were under way than the model has room for, so its verdict is void."
        "Use fewer faults, leases or renewals.";
}

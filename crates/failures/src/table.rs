//! The table of all failures.

use strum::{EnumMessage, IntoStaticStr, VariantArray};

pub(crate) const REPORT_IT: &str =
    "Unless your settings plant this defect, report it to Leasehold with the trace or the seed.";

impl LockFailure {
    /// The name of the failure in all output, files and options.
    pub fn id(self) -> &'static str {
        self.into()
    }

    /// What went wrong, in one sentence.
    pub fn sentence(self) -> &'static str {
        self.get_documentation().unwrap_or_default()
    }

    /// What to do about it.
    pub fn remedy(self) -> &'static str {
        self.get_message().unwrap_or(REPORT_IT)
    }
}

/// A way in which a lock fails.
///
/// Users read the one line that documents a variant as its [sentence](Self::sentence), and its `message` as its
/// [remedy](Self::remedy). A variant without a message is a defect of Leasehold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[derive(EnumMessage, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
#[rustfmt::skip]
pub enum LockFailure {
    // Named by the history of a lock: `diagnose`, `fake` and `test`.
    /// The lock expired before its holder came back, and another client took it.
    #[strum(message = "Raise the TTL or renew in time, and end the work when the lease ends. Only \
        fencing tokens stop the writes of a paused holder.")]
    TakenAfterExpiry,
    /// A client without the lease deleted the lock of another holder.
    #[strum(message = "Give each lease a random token, and compare and delete in one script.")]
    DeletedByAnothersRelease,
    /// The late clean-up of a failed try deleted the lock of the next try.
    #[strum(message = "Retry in a loop of your own, with a call that tries only once, like \
        go-redsync's TryLock. Each try must store a new random value.")]
    DeletedByLateCleanup,
    /// The holder locked again inside its section, and the inner release freed the lock.
    #[strum(message = "Count how often the holder has locked, and delete the key only at the \
        outermost release.")]
    FreedByInnerRelease,
    /// A renewal changed the lock of another holder.
    #[strum(message = "Give each lease a random token, and compare and renew in one script.")]
    RenewsAnothersLock,
    /// Two servers granted the lock to different clients at the same time.
    #[strum(message = "Send all clients to one primary, and set `min-replicas-to-write` so that \
        an old one refuses writes sooner. Only fencing tokens make a failover safe. If the \
        servers are unrelated, diagnose each alone.")]
    TwoPrimaries,
    /// A command without the token deleted a held lock.
    #[strum(message = "Find the sender by its address in CLIENT LIST. Keep clean-ups and forced \
        unlocks away from held locks, with a key prefix and an ACL.")]
    DeletedByThirdParty,
    /// A command stored a value in the lock, whether or not it was held.
    #[strum(message = "Acquire only with NX, and give locks a key prefix of their own.")]
    Overwritten,
    /// The database was emptied while the lock was held.
    #[strum(message = "Keep locks on a server that nobody flushes, or deny FLUSHALL, FLUSHDB and \
        SWAPDB with an ACL.")]
    Flushed,
    /// The server restarted or failed over, and the lock was gone.
    #[strum(message = "Keep a restarted or promoted server away from clients for one TTL. Against \
        a restart, but not a failover, `appendonly yes` with `appendfsync always` also helps. \
        `leasehold doctor` checks the servers.")]
    RestartedEmpty,
    /// The server evicted keys for lack of memory, and the lock was gone.
    #[strum(message = "Set `maxmemory-policy noeviction`, or keep locks apart from caches.")]
    Evicted,
    /// The server's clock jumped or ran ahead, so the lock expired early.
    #[strum(message = "Let the time service slew the server's clock instead of stepping it.")]
    ClockJumped,
    /// The lock was gone before its TTL ended, or the server refused a write. The log does not show which.
    #[strum(message = "Look at evicted_keys, uptime_in_seconds and errorstats in INFO: no log \
        shows evictions or restarts, and MONITOR no refused writes. `leasehold doctor` checks the \
        servers.")]
    GoneEarly,
    /// The lock expired while the server ran no commands at all.
    #[strum(message = "Find the stall with SLOWLOG GET and LATENCY DOCTOR: a slow command, a \
        fork, swapping or a paused machine.")]
    ServerStalled,
    /// Renewals came on time, but did not keep the lock.
    #[strum(message = "Let each renewal present the token and set the full TTL. If a library \
        renews, upgrade it.")]
    ExpiresDespiteRenewals,
    /// The lock expired before its holder came back. Nobody else had taken it.
    #[strum(message = "Raise the TTL or renew in time, and look for what held the client up: long \
        work, a blocked event loop, garbage collection or the network.")]
    ExpiredNobodyHolds,
    /// A renewal arrived after the release of the same lease.
    #[strum(message = "Change the order of calls: cancel the renewer, wait until it has ended, \
        then release.")]
    RenewalAfterOwnRelease,
    /// The key has no TTL, so it blocks the lock until someone deletes it.
    #[strum(message = "Set token and TTL in one command: SET key token NX PX ttl.")]
    NoTtl,
    /// Denied attempts set the TTL again, so the key stays after its holder has gone.
    #[strum(message = "Set the TTL only with a grant: SET key token NX PX ttl.")]
    RenewedByWaiters,
    /// The holder locked more often than it unlocked, so its releases left the key.
    #[strum(message = "Unlock once for each lock, and do not let the client send an attempt again \
        after a timeout.")]
    UnbalancedReentry,
    /// The key holds data, so every attempt is denied.
    #[strum(message = "Give locks a key prefix of their own: a lock is a key beside the data.")]
    KeyHoldsData,
    /// Attempts were denied, but the log shows no living holder.
    #[strum(message = "Ask for the key's PTTL and TYPE, as `diagnose --node URL` does: it may \
        have no TTL, or hold data.")]
    BlockedByOlderKey,
    /// A client was denied by its own key, as after a lost reply.
    #[strum(message = "Release with the same token after a try that got no reply.")]
    BlockedByOwnKey,
    /// A release named a token that did not hold that key, so it released nothing.
    #[strum(message = "Release with the key and the token that acquired, and check the reply.")]
    ReleaseRefused,
    /// A renewal or release changed nothing, although the key still had the token.
    #[strum(message = "Look for OOM, READONLY, MISCONF and NOREPLICAS in INFO errorstats, and \
        retry a failed renewal while the lease lasts.")]
    WriteRefused,
    /// An attempt stored the key after its own release, so it blocked others although nobody held the lock.
    #[strum(message = "Send the release on the connection of the attempt, or raise the attempt's \
        timeout.")]
    AcquiredAfterOwnRelease,
    /// The holder never came back, so the lock blocked others until it expired.
    #[strum(message = "Release on every path, also on errors and at shutdown. If the holder \
        crashed, a shorter TTL with renewals frees the lock sooner.")]
    NeverReleased,
    /// The lock was held for many TTLs: a long job, or a renewer that nobody stopped.
    #[strum(message = "If no job takes that long, stop the renewer on every path, and limit the \
        time of a lease.")]
    LongHold,
    /// A client was denied again and again, and gave up.
    #[strum(message = "Wait for longer, or hold the lock for a shorter time.")]
    Contention,

    // Provoked by `test`.
    /// The work went on after a renewal was refused.
    #[strum(message = "End the work when a renewal is refused.")]
    WorksAfterRefusedRenewal,
    /// The work went on after the lease had ended.
    #[strum(message = "End the work by your own clock, one TTL after the last successful renewal \
        was sent.")]
    WorksAfterExpiry,
    /// The work went on after a pause that outlasted the lease.
    #[strum(message = "Check the lease before each step. Only fencing tokens stop the step in \
        flight.")]
    WorksAfterPause,
    /// One failed renewal ended all renewals, and the work went on.
    #[strum(message = "Retry a failed renewal while the lease lasts, or end the work.")]
    RenewerDies,
    /// A renewal created a missing key, which hides that the lock was lost or released.
    #[strum(message = "Renew only a key that still has your token.")]
    RenewalRecreatesKey,
    /// A renewer went on although its job had ended.
    #[strum(message = "Stop the renewer on every path, also on errors and cancellation.")]
    RenewerNeverStops,
    /// A grant arrived after its lease had ended, and was accepted.
    #[strum(message = "Count the lease from when the request was sent, or time out well before \
        the TTL.")]
    StartsAfterExpiry,
    /// The lock failed once the server had forgotten its scripts, as after a restart.
    #[strum(message = "Answer NOSCRIPT by sending the script with EVAL.")]
    NeedsScriptCache,
    /// The work started while another client held the lock.
    #[strum(message = "Do not work unless the lock was granted, also after the last try.")]
    WorksAfterDenial,
    /// A denied client tried again at once, which loads the server.
    #[strum(message = "Sleep for a random time between tries.")]
    RetriesWithoutPause,
    /// The work started without the lock when no server answered.
    #[strum(message = "Treat an error like a denial.")]
    FailsOpen,
    /// The lock failed when one of its servers was down.
    #[strum(message = "Be content with a majority, and wait for the other servers far less than \
        the TTL.")]
    NeedsAllNodes,
    /// The lock failed when one of its servers was silent.
    #[strum(message = "Give each server a timeout far below the TTL, and check that the client \
        obeys it.")]
    WaitsForAllNodes,
    /// Each instance locked a key of its own, so none kept another out.
    #[strum(message = "Build the key only from what is protected, not from a random value, the \
        host or the process. In a test suite, such keys are normal.")]
    KeyPerInstance,
    /// A holder that crashes blocks the lock for far longer than it has to.
    #[strum(message = "Use a TTL of seconds, and let each renewal set that TTL again instead of \
        adding to it.")]
    CrashBlocksLock,
    /// A finished job failed, because the reply to its release was lost.
    #[strum(message = "Log an error of the release, but do not raise it: the work is done, and \
        the key expires.")]
    ReleaseFailsJob,
    /// A job that had waited for the lock was granted it, and then failed.
    #[strum(message = "Count the lease, and any deadline of the work, from the attempt that was \
        granted.")]
    FailsAfterWaiting,
    /// A value was read before the lock, changed by another client, and overwritten under the lock.
    #[strum(message = "Read it again under the lock, unless the new value does not depend on the \
        old one.")]
    ReadBeforeLock,
    /// Your check of the data failed after two copies had run.
    #[strum(message = "Read, check, write and commit under the lock, and release only then. All \
        who share the data must lock the same key.")]
    VerifyFailed,
    /// Something that must happen once was done twice.
    #[strum(message = "Under the lock, check whether the work is done, and record that it is \
        before the release.")]
    RanTwice,
    /// Every client waited for a lock that none of them would release.
    #[strum(message = "Take several locks in the same order everywhere, such as that of their \
        sorted keys.")]
    LockOrderDeadlock,

    // Found in the model: `check`, `sim`, `replay` and `shrink`.
    /// Two clients held the lock at the same time.
    #[strum(message = "Find out why the first holder's key ended early: clocks that drift need a \
        larger drift allowance. Only fencing tokens protect your data whatever the cause.")]
    TwoHolders,
    /// A client relied on its lock although most servers no longer stored it.
    #[strum(message = "Find out why the key ended early: clocks that drift need a larger drift \
        allowance.")]
    HeldWithoutMajority,
    /// A client relied on its lock although most servers could have granted it to another.
    #[strum(message = "Find out why the key ended early: a server that restarts must grant \
        nothing for one TTL.")]
    OpenToOthers,
    /// Another client held the lock in the middle of a lease, and its holder did not notice.
    #[strum(message = "End the work when the lease expires, even if a later renewal succeeds.")]
    HolderInBetween,
    /// A renewal failed, and the library released the lock before it told the holder.
    #[strum(message = "Do no work while a renewal is under way, or keep the key until the work \
        has stopped.")]
    ReleasedByFailedRenewal,
    /// A release or a renewal changed the lock of another holder.
    #[strum(message = "Give each lease a random token, and compare it in the script that renews \
        or deletes.")]
    ChangedAnothersLock,
    /// An error said that the lock was taken, but nobody had taken it.
    #[strum(message = "Read this error of a renewal as \"lease lost\", and end the work.")]
    FalseLockTaken,
    /// The holder waited for its renewer, which waited for the holder, so neither went on.
    #[strum(message = "Cancel the renewer first, and hold no mutex while you wait for it.")]
    StopDeadlocks,
    /// The holder waited without a time limit for a renewal that a server did not answer.
    #[strum(message = "Give your Redis client a timeout for commands.")]
    StopWithoutTimeout,
    /// A call never returned, because half of the servers agreed and half did not.
    #[strum(message = "Use an odd number of servers.")]
    HangsOnTiedVote,
    /// After the fault had ended, nobody got the lock or worked again.
    #[strum(message = "After an error or a lost lease, stop the renewer, free your own mutexes \
        and acquire again, or exit. Give every key a TTL, and every wait a timeout.")]
    NeverRecovers,
    /// The lock stayed blocked for more than one TTL after all faults and all work had ended.
    #[strum(message = "Cancel the renewer as soon as the work ends, wait until it has ended, then \
        release.")]
    RecoversLate,
    /// A server still stored the key after its client had finished with the lock.
    #[strum(message = "Release on every server, also after a failed try. Let other clients keep \
        trying for longer than one TTL.")]
    KeyLeft,
    /// A server kept the key for longer than the TTL.
    #[strum(message = "Set token and TTL in one command, and let no renewal set more than the \
        TTL.")]
    KeyOutlivesTtl,
    /// A renewal was sent after the renewer had been told to stop.
    #[strum(message = "Wait until the renewer has ended before you release.")]
    RenewalAfterStop,
    /// On one server, the release ran before a renewal of the same lease.
    #[strum(message = "Wait for every renewal, also one that has timed out, before you release.")]
    ReleaseOvertakesRenewal,
    /// The result of a renewal was reported after the work had ended.
    #[strum(message = "Wait until the renewer has ended before you release.")]
    ReportAfterStop,
    /// A renewal of a finished lease found the key of the same client's next lease.
    #[strum(message = "Wait until the renewer has ended before you release and lock again.")]
    RenewalMeetsNextLease,
    /// A renewal found the key of another client where its own was released or never stored.
    #[strum(message = "End the work when a renewal is refused, and stop the renewer before you \
        release.")]
    HeldByAnother,
    /// A command or its reply was late, lost or repeated, so a renewal failed.
    #[strum(message = "Retry a failed renewal while the lease lasts, and leave time for that: \
        renew after a third of the TTL.")]
    LateOrRepeatedCommand,

    // Limits of Redis with replicas, which `sim --client` predicts.
    /// A later holder got a fencing token that was not greater than an earlier one.
    #[strum(message = "Keep the counter from being lost: let servers fsync every write, and wait \
        for all replicas.")]
    FencingTokenTooSmall,
    /// A replica took over without the lock, because clients wait for no replica.
    #[strum(message = "Wait for all replicas with WAIT after each acquisition and renewal, or let \
        your storage check fencing tokens.")]
    WriteNotReplicated,
    /// A replica took over without the lock, because clients wait only for other replicas.
    #[strum(message = "Wait for all replicas with WAIT after each acquisition and renewal, or let \
        your storage check fencing tokens.")]
    NotAllReplicasAwaited,
    /// The new primary lacked the lock, and a fault kept its holder from finding out.
    #[strum(message = "Wait for all replicas with WAIT after each acquisition and renewal, or let \
        your storage check fencing tokens.")]
    CutOffDuringFailover,
    /// A replica whose clock was ahead took over, so the lock expired early.
    #[strum(message = "Synchronize the clocks of all servers, or raise the drift allowance.")]
    ReplicaClockAhead,
    /// The lock had moved to another primary, which failed before its replica had it.
    #[strum(message = "Move slots while no locks are held, or let your storage check fencing \
        tokens.")]
    FailoverAfterSlotMove,

    // What Leasehold's own client must never do.
    /// The lease was over, but something else was reported first.
    LossReportedLate,
    /// A client went on relying on a lease that its new primary lacked.
    FailoverNoticedLate,
    /// A lock was lost although most servers worked.
    NeedlessLoss,
    /// A release took longer than it may.
    SlowRelease,
    /// A single client waited longer than an abandoned lease can last.
    SlowAcquisition,
    /// Without faults, a lock could not be acquired, renewed or released in time.
    CallStuck,
    /// Several clients tried to get a free lock, and none got it.
    #[strum(message = "If a try gets no majority, release it on every server at once, and try \
        again after a random delay.")]
    NoWinner,
    /// A client did not get a lock that another one released again and again.
    Starved,
    /// A client retried more often than its settings permit.
    TooManyAttempts,
    /// A server may store the key of a finished lease, but no release was sent to it.
    ReleaseNotSent,
    /// A release was reported as complete when it was not, or was given up too early.
    FalseReleaseReport,
    /// A restarted server took part in a lock before the leases that it forgot had expired.
    RestartNotGuarded,
    /// A command of the giver ran after it had handed its lease over.
    WriteAfterHandOver,
    /// Two clients got the lock with the same hand-over ticket.
    #[strum(message = "Let no failover undo an adoption: wait for all replicas, or let your \
        storage check fencing tokens.")]
    AdoptedTwice,
    /// A ticket was adopted although another client had held the lock since the hand-over.
    #[strum(message = "Let no server lose data: wait for all replicas and fsync every write, or \
        let your storage check fencing tokens.")]
    HolderBeforeAdopter,
    /// An adoption that could not succeed made its ticket useless.
    TicketWasted,
    /// An error, an event or a status did not say what had really happened.
    WrongError,
    /// An error did not say that another client held the lock, although most servers worked.
    FalseOutage,
    /// A client reported a jump of a clock that had not jumped.
    FalseClockStep,
    /// The error for an expired lease did not show why it was not renewed.
    ExpiryWithoutCause,
    /// A client that had finished still had requests, connections or unread replies.
    ResourceLeak,
    /// A client stopped working.
    ClientBroken,
    /// The client's state machine broke a rule that the proof of its safety assumes.
    ContractBroken,
    /// A client did something that the model takes to be impossible.
    NotInTheModel,
    /// More messages were under way than the model has room for, so its verdict is void.
    #[strum(message = "Use fewer faults, leases or renewals.")]
    ModelTooSmall,
}

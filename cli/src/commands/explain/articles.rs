//! For each failure: which commands find it, how it happens, and the code that fixes it.

use leasehold_failures::LockFailure;

use super::fixes::*;

/// What `leasehold explain` says beyond the sentence and the remedy.
pub(super) struct Article {
    /// `replay` and `shrink` show what `check` and `sim` have found.
    pub(super) found_by: &'static [&'static str],
    pub(super) steps: &'static [&'static str],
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
            steps: &[
                "A takes the lock, and works or is paused for longer than the TTL.",
                "No renewal arrives in time, so the key expires.",
                "B takes the lock while A still works.",
            ],
            fix: Some(DEADLINE),
        },
        LockFailure::DeletedByAnothersRelease => Article {
            found_by: ALL,
            steps: &[
                "A's key expires, or A was denied the lock.",
                "B holds the lock.",
                "A releases with a plain DEL, with GET and then DEL, or with a token that B also \
                 has.",
                "B's key is gone, and a third client can take the lock.",
            ],
            fix: Some(RELEASE),
        },
        LockFailure::DeletedByLateCleanup => Article {
            found_by: ALL,
            steps: &[
                "A try fails or times out, and the client sends a release to clean up. That \
                 release is delayed.",
                "The client tries again with the same token, and gets the lock.",
                "The delayed release arrives, finds its token, and deletes the key.",
                "Another client takes the lock while the first one works.",
            ],
            fix: Some(TRIES),
        },
        LockFailure::RenewsAnothersLock => Article {
            found_by: ALL,
            steps: &[
                "A's key expires, and B takes the lock.",
                "A renews with a plain PEXPIRE, or with a token that B also has.",
                "The renewal succeeds, so A works on beside B.",
            ],
            fix: Some(RENEW),
        },
        LockFailure::TwoPrimaries => Article {
            found_by: &["diagnose", "sim --client"],
            steps: &[
                "A replica is promoted while the old primary still accepts writes.",
                "A gets the lock from the old primary.",
                "B gets it from the new one.",
            ],
            fix: Some(MIN_REPLICAS),
        },
        LockFailure::DeletedByThirdParty => Article {
            found_by: LOGS,
            steps: &[
                "A holds the lock.",
                "A clean-up job, a forced unlock or a person deletes the key.",
                "B takes the lock while A still works.",
            ],
            fix: Some(KEY_PERMISSIONS),
        },
        LockFailure::Overwritten => Article {
            found_by: LOGS,
            steps: &[
                "A holds the lock.",
                "Another client writes the key without NX, as SET and GETSET do.",
                "Both take the lock to be theirs.",
            ],
            fix: Some(ACQUIRE),
        },
        LockFailure::Flushed => Article {
            found_by: LOGS,
            steps: &[
                "A holds the lock.",
                "Somebody runs FLUSHALL, FLUSHDB or SWAPDB.",
                "B takes the lock while A still works.",
            ],
            fix: Some(NO_FLUSH),
        },
        LockFailure::RestartedEmpty => Article {
            found_by: &["diagnose", "fake", "check", "sim"],
            steps: &[
                "A holds the lock.",
                "The server restarts without its latest data, or a replica that lacks the key \
                 takes over.",
                "B takes the lock while A still works.",
            ],
            fix: Some(FSYNC),
        },
        LockFailure::Evicted => Article {
            found_by: DIAGNOSE,
            steps: &[
                "The server reaches maxmemory.",
                "It evicts keys. The volatile policies choose among those with a TTL, such as \
                 locks.",
                "B takes the lock while A still works.",
            ],
            fix: Some(NO_EVICTION),
        },
        LockFailure::ClockJumped => Article {
            found_by: &["check", "fake", "sim"],
            steps: &[
                "A holds the lock.",
                "The server's clock moves forward by more than A's does.",
                "The key expires while A still counts on it.",
            ],
            fix: Some(SLEW),
        },
        LockFailure::GoneEarly => Article {
            found_by: DIAGNOSE,
            steps: &[
                "A's acquisition or renewal is in the log.",
                "Before the TTL is over, the key is missing.",
                "Either the server lost it, or it had refused A's write.",
            ],
            fix: Some(SERVER_HISTORY),
        },
        LockFailure::ServerStalled => Article {
            found_by: DIAGNOSE,
            steps: &[
                "A holds the lock, and renews it.",
                "The server runs no command for longer than the key has left.",
                "When it goes on, the key has expired.",
            ],
            fix: Some(SLOW_LOG),
        },
        LockFailure::ExpiresDespiteRenewals => Article {
            found_by: LOGS,
            steps: &[
                "A renews in time.",
                "The renewal presents the wrong token, or sets less than the full TTL.",
                "The key expires while A works.",
            ],
            fix: Some(RENEW),
        },
        LockFailure::ExpiredNobodyHolds => Article {
            found_by: &["test", "diagnose", "fake", "sim"],
            steps: &[
                "A takes the lock, and works or is paused for longer than the TTL.",
                "The key expires. By luck, nobody else asks for it.",
                "A's next renewal or release finds no key.",
            ],
            fix: Some(RETRY),
        },
        LockFailure::RenewalAfterOwnRelease => Article {
            found_by: ALL,
            steps: &[
                "The renewer wakes up to renew the lock.",
                "The work ends. It cancels the renewer, does not wait for it, and releases the \
                 lock.",
                "The renewal reaches the server after the release, and finds no key.",
                "The library reports an error such as \"lock already taken\", though nobody took \
                 it (go-redsync #158). If the renewal may create the key, it blocks others for a \
                 TTL instead.",
            ],
            fix: Some(JOIN),
        },
        LockFailure::NoTtl => Article {
            found_by: ALL,
            steps: &[
                "The client creates the key with SETNX.",
                "It dies or loses its connection before it sends EXPIRE.",
                "The key stays for ever, and every attempt is denied.",
            ],
            fix: Some(ACQUIRE),
        },
        LockFailure::RenewedByWaiters => Article {
            found_by: LOGS,
            steps: &[
                "Clients send SETNX and then EXPIRE, whatever SETNX replied.",
                "The holder dies.",
                "Each denied attempt sets the TTL again, so the key never expires.",
            ],
            fix: Some(ACQUIRE),
        },
        LockFailure::UnbalancedReentry => Article {
            found_by: LOGS,
            steps: &[
                "A reentrant lock counts how often its holder has taken it.",
                "The holder locks twice, or its Redis client repeats the attempt after a \
                 timeout.",
                "It unlocks once, so the count stays above zero and the key remains.",
            ],
            fix: Some(BALANCED),
        },
        LockFailure::KeyHoldsData => Article {
            found_by: LOGS,
            steps: &[
                "The program stores data in orders:42.",
                "It uses orders:42 as the name of the lock, too.",
                "The key always exists, so every attempt is denied.",
            ],
            fix: Some(ACQUIRE),
        },
        LockFailure::BlockedByOlderKey => Article {
            found_by: DIAGNOSE,
            steps: &[
                "The key was created before the log began.",
                "It has no TTL, has a long one, or holds data.",
                "Every attempt in the log is denied.",
            ],
            fix: Some(INSPECT_KEY),
        },
        LockFailure::BlockedByOwnKey => Article {
            found_by: LOGS,
            steps: &[
                "A's attempt sets the key, but the reply is lost.",
                "A takes the attempt to have failed, and does not release.",
                "The key denies everybody, A included, until it expires.",
            ],
            fix: Some(TRIES),
        },
        LockFailure::ReleaseRefused => Article {
            found_by: LOGS,
            steps: &[
                "A acquires the lock with a token.",
                "Its release presents another token or key: in another encoding, with another \
                 prefix, or from another thread.",
                "Nothing is deleted, and others wait until the key expires.",
            ],
            fix: Some(CHECKED_RELEASE),
        },
        LockFailure::WriteRefused => Article {
            found_by: LOGS,
            steps: &[
                "A's key has its token.",
                "The server is out of memory, read-only, or cannot save, and rejects A's renewal \
                 or release.",
                "The key expires during the work, or stays after it.",
            ],
            fix: Some(ERRORS),
        },
        LockFailure::AcquiredAfterOwnRelease => Article {
            found_by: ALL,
            steps: &[
                "A's attempt is delayed, and times out.",
                "A sends a release on another connection, which finds no key.",
                "The attempt arrives and sets the key.",
                "Nobody holds the lock, but everybody is denied until the key expires.",
            ],
            fix: Some(ONE_CONNECTION),
        },
        LockFailure::NeverReleased => Article {
            found_by: LOGS,
            steps: &[
                "A takes the lock.",
                "It returns early, fails or is killed, and sends no release.",
                "Others wait until the key expires.",
            ],
            fix: Some(FINALLY),
        },
        LockFailure::LongHold => Article {
            found_by: LOGS,
            steps: &[
                "A takes the lock, and starts a renewer.",
                "The job takes very long, or ends without stopping the renewer.",
                "Renewals keep everybody else out.",
            ],
            fix: Some(FINALLY),
        },
        LockFailure::Contention => Article {
            found_by: LOGS,
            steps: &[
                "Others hold the lock most of the time.",
                "A client is denied at each of its tries.",
                "It gives up.",
            ],
            fix: Some(SHORT_HOLD),
        },
        LockFailure::WorksAfterRefusedRenewal => Article {
            found_by: TEST,
            steps: &[
                "A's key expires, and B takes the lock.",
                "A's next renewal is refused.",
                "A ignores that or only logs it, and works on beside B.",
            ],
            fix: Some(RETRY),
        },
        LockFailure::WorksAfterExpiry => Article {
            found_by: TEST_AND_MODEL,
            steps: &[
                "A's renewals fail, get no answer, or are never sent.",
                "The key expires, and B takes the lock.",
                "Nothing tells A's work in time, so it goes on beside B.",
            ],
            fix: Some(DEADLINE),
        },
        LockFailure::WorksAfterPause => Article {
            found_by: TEST_AND_MODEL,
            steps: &[
                "A is paused for longer than the TTL, as by garbage collection or a frozen \
                 machine.",
                "The key expires, and B takes the lock.",
                "A wakes up and works on, before its renewer notices anything.",
            ],
            fix: Some(DEADLINE_AND_FENCE),
        },
        LockFailure::RenewerDies => Article {
            found_by: TEST_AND_MODEL,
            steps: &[
                "One renewal fails, as with a timeout.",
                "The renewer ends, and does not tell the work.",
                "The key expires while the work goes on.",
            ],
            fix: Some(RETRY),
        },
        LockFailure::RenewalRecreatesKey => Article {
            found_by: TEST_AND_MODEL,
            steps: &[
                "A's key is gone: it was lost, has expired, or was released.",
                "A renewal sets the key again, and reports success.",
                "A never learns that others may have held the lock. After a release, the key \
                 blocks them for a TTL.",
            ],
            fix: Some(RENEW),
        },
        LockFailure::RenewerNeverStops => Article {
            found_by: TEST,
            steps: &[
                "A job ends with an error, or is cancelled.",
                "That path does not stop the renewer.",
                "Renewals go on for as long as the process lives.",
            ],
            fix: Some(FINALLY),
        },
        LockFailure::StartsAfterExpiry => Article {
            found_by: TEST_AND_MODEL,
            steps: &[
                "The server grants the lock to A, but the reply is delayed for longer than the \
                 TTL.",
                "The key expires, and B takes the lock.",
                "The reply arrives, and A starts to work beside B.",
            ],
            fix: Some(CHECKED_GRANT),
        },
        LockFailure::NeedsScriptCache => Article {
            found_by: TEST,
            steps: &[
                "The client loads its scripts once, and calls them with EVALSHA.",
                "The server restarts, fails over, or runs SCRIPT FLUSH.",
                "Every call of a script fails with NOSCRIPT.",
            ],
            fix: Some(EVAL_AGAIN),
        },
        LockFailure::WorksAfterDenial => Article {
            found_by: TEST,
            steps: &[
                "B holds the lock.",
                "A is denied, perhaps several times.",
                "A ignores the result, or falls out of its loop of tries, and works.",
            ],
            fix: Some(ONLY_GRANTED),
        },
        LockFailure::RetriesWithoutPause => Article {
            found_by: TEST,
            steps: &[
                "B holds the lock.",
                "A is denied, and asks again at once.",
                "Each waiting client sends requests as fast as the server answers.",
            ],
            fix: Some(TRIES),
        },
        LockFailure::FailsOpen => Article {
            found_by: TEST,
            steps: &[
                "A cannot reach the server.",
                "It catches the error, and goes on without the lock.",
                "Every other client that has the same error does so, too.",
            ],
            fix: Some(ONLY_GRANTED),
        },
        LockFailure::NeedsAllNodes => Article {
            found_by: TEST,
            steps: &[
                "The lock uses several independent servers, and one is down.",
                "The others grant the lock.",
                "The client fails all the same.",
            ],
            fix: Some(MAJORITY),
        },
        LockFailure::WaitsForAllNodes => Article {
            found_by: TEST,
            steps: &[
                "The lock uses several independent servers, and one stops answering.",
                "The others grant the lock at once.",
                "The client waits for the silent one until the lease is used up.",
            ],
            fix: Some(MAJORITY),
        },
        LockFailure::KeyPerInstance => Article {
            found_by: TEST,
            steps: &[
                "The key contains something that differs in each instance, such as a random id.",
                "A takes its key, and B takes another.",
                "Both work on the same thing at once.",
            ],
            fix: Some(SHARED_KEY),
        },
        LockFailure::CrashBlocksLock => Article {
            found_by: LOGS,
            steps: &[
                "The TTL is far longer than a job, or renewals make it longer and longer.",
                "The holder crashes, so it cannot release.",
                "Everyone else waits until the key expires.",
            ],
            fix: Some(RENEW),
        },
        LockFailure::ReleaseFailsJob => Article {
            found_by: TEST,
            steps: &[
                "The work is done, and the server runs the release. Its reply is lost.",
                "The client raises that error, or sends the release again and finds no key.",
                "The job counts as failed, and may be done a second time.",
            ],
            fix: Some(QUIET_RELEASE),
        },
        LockFailure::ReadBeforeLock => Article {
            found_by: TEST,
            steps: &[
                "A reads a value, and has not got the lock yet.",
                "B takes the lock, changes the value, and releases.",
                "A takes the lock, and stores what it has computed from the old value.",
            ],
            fix: Some(TRANSACTION),
        },
        LockFailure::VerifyFailed => Article {
            found_by: TEST,
            steps: &[
                "A reads before it has the lock, or releases before its commit.",
                "B runs in that gap, and sees the same data as A.",
                "Both write, and one update is lost.",
            ],
            fix: Some(TRANSACTION),
        },
        LockFailure::RanTwice => Article {
            found_by: TEST,
            steps: &[
                "A finds the work undone before it has the lock, or does not look at all.",
                "B takes the lock, does the work, and releases.",
                "A takes the lock, and does the work again.",
            ],
            fix: Some(TRANSACTION),
        },
        LockFailure::TwoHolders => Article {
            found_by: &["test", "fake", "check", "sim", "sim --client", "soak"],
            steps: &[
                "A gets the lock.",
                "Its key ends early or is released, and A goes on. The output names the cause if \
                 it is known.",
                "B gets the lock before A is done.",
            ],
            fix: Some(FENCE),
        },
        LockFailure::HeldWithoutMajority => Article {
            found_by: MODEL_AND_CLIENT,
            steps: &[
                "A gets the lock.",
                "Its key ends early on so many servers that no majority has it. The output names \
                 the cause if it is known.",
                "A does not notice. If another client asks now, the lock has two holders.",
            ],
            fix: Some(MARGIN),
        },
        LockFailure::OpenToOthers => Article {
            found_by: &["check"],
            steps: &[
                "A gets the lock.",
                "Most servers lose or drop its key, and would grant the lock again.",
                "A does not notice. This is found with stand-ins for any number of other \
                 clients; if a real one can take the lock, the failure is called two_holders.",
            ],
            fix: Some(FSYNC),
        },
        LockFailure::HolderInBetween => Article {
            found_by: MODEL,
            steps: &[
                "A's lease runs out while a renewal is under way.",
                "B takes the lock, works, and releases it.",
                "A's renewal is reported as successful, and A goes on as if it had held the lock \
                 throughout.",
            ],
            fix: Some(LATE_REPLY),
        },
        LockFailure::ReleasedByFailedRenewal => Article {
            found_by: MODEL,
            steps: &[
                "A's renewal fails, and its library releases the lock on all servers to clean up.",
                "The library waits for the replies before it returns the error, so A works on.",
                "B takes the lock.",
            ],
            fix: Some(RENEW_BETWEEN_STEPS),
        },
        LockFailure::ChangedAnothersLock => Article {
            found_by: MODEL,
            steps: &[
                "A's key expires, and B takes the lock.",
                "A releases or renews without comparing the token.",
                "B's key is changed. A trace shows which of the two it was, and then the failure \
                 is called deleted_by_anothers_release or renews_anothers_lock.",
            ],
            fix: Some(RELEASE),
        },
        LockFailure::FalseLockTaken => Article {
            found_by: MODEL,
            steps: &[
                "A's key expires or is lost, and nobody else takes the lock.",
                "A's renewal finds no key.",
                "The library reports \"lock already taken\", which sends you looking for a \
                 client that does not exist.",
            ],
            fix: Some(LEASE_LOST),
        },
        LockFailure::StopDeadlocks => Article {
            found_by: MODEL,
            steps: &[
                "The work ends, and waits for the renewer.",
                "It has not cancelled the renewer, or it holds a mutex that the renewer needs.",
                "The renewer never ends, so the lock is never released.",
            ],
            fix: Some(JOIN_UNLOCKED),
        },
        LockFailure::StopWithoutTimeout => Article {
            found_by: MODEL,
            steps: &[
                "A server does not answer a renewal.",
                "The Redis client has no timeout, so the renewer waits.",
                "The work ends and waits for the renewer, for as long as the server is silent.",
            ],
            fix: Some(TIMEOUT),
        },
        LockFailure::HangsOnTiedVote => Article {
            found_by: MODEL,
            steps: &[
                "The lock uses an even number of servers.",
                "Half of them agree, and half refuse.",
                "The library waits for a majority either way, which never comes.",
            ],
            fix: Some(ODD_SERVERS),
        },
        LockFailure::KeyLeft => Article {
            found_by: &["test", "fake", "check", "sim", "sim --client", "soak"],
            steps: &[
                "A command sets the key late, or on a server that the client has given up on.",
                "No release follows it there.",
                "The key stays until it expires. It blocks the lock only if most servers have \
                 such a key.",
            ],
            fix: Some(RELEASE_EVERYWHERE),
        },
        LockFailure::KeyOutlivesTtl => Article {
            found_by: MODEL,
            steps: &[
                "A command stores the key without the lock's TTL, or with a longer one.",
                "The holder dies.",
                "Others wait for longer than one TTL.",
            ],
            fix: Some(ACQUIRE),
        },
        LockFailure::RenewalAfterStop => Article {
            found_by: MODEL,
            steps: &[
                "The renewer wakes up.",
                "The work ends, and cancels the renewer.",
                "The renewer has not seen that yet, and sends one more renewal. That is harmless \
                 unless the release overtakes it.",
            ],
            fix: Some(JOIN),
        },
        LockFailure::ReleaseOvertakesRenewal => Article {
            found_by: MODEL,
            steps: &[
                "A renewal is on its way to a server. The client may have given up on it.",
                "The release reaches that server first.",
                "The renewal finds no key. That is harmless unless it creates the key or is \
                 reported as an error.",
            ],
            fix: Some(JOIN),
        },
        LockFailure::ReportAfterStop => Article {
            found_by: MODEL,
            steps: &[
                "A renewal is under way when the work ends.",
                "Nobody waits for it.",
                "Its result is reported later. That is harmless unless it is an error that \
                 somebody acts on.",
            ],
            fix: Some(JOIN),
        },
        LockFailure::RenewalMeetsNextLease => Article {
            found_by: SIM,
            steps: &[
                "A releases the lock without waiting for its renewer.",
                "A takes the lock again, with a new token.",
                "A renewal with the old token arrives, and reports that the lock is taken.",
            ],
            fix: Some(JOIN),
        },
        LockFailure::HeldByAnother => Article {
            found_by: SIM,
            steps: &[
                "A has released the lock, or never got it on one of the servers.",
                "B stores its key there.",
                "A's renewal is refused. The error is true: another client has the key.",
            ],
            fix: Some(JOIN),
        },
        LockFailure::LateOrRepeatedCommand => Article {
            found_by: SIM,
            steps: &[
                "A sends its commands in time.",
                "The network delays, loses or repeats one of them or its reply, or the servers \
                 are down.",
                "The renewal finds no key, or the lease ends before a renewal succeeds.",
            ],
            fix: Some(RETRY),
        },
        LockFailure::FencingTokenTooSmall => Article {
            found_by: &["check", "sim --client"],
            steps: &[
                "A gets the lock with the fencing token 7.",
                "A restart or a failover sets the counter back.",
                "B gets the token 7 or less, so the storage cannot tell that B came later.",
            ],
            fix: Some(FSYNC),
        },
        LockFailure::WriteNotReplicated => Article {
            found_by: CLIENT,
            steps: &[
                "The primary grants the lock to A.",
                "It fails before a replica has the key.",
                "The replica takes over, and grants the lock to B.",
            ],
            fix: Some(WAIT),
        },
        LockFailure::NotAllReplicasAwaited => Article {
            found_by: CLIENT,
            steps: &[
                "The primary grants the lock to A, which waits for one of two replicas.",
                "The primary fails, and the other replica takes over.",
                "It lacks the key, and grants the lock to B.",
            ],
            fix: Some(WAIT),
        },
        LockFailure::CutOffDuringFailover => Article {
            found_by: CLIENT,
            steps: &[
                "A holds the lock, and a replica without its key takes over.",
                "A is cut off, so it does not hear of that.",
                "B gets the lock from the new primary.",
            ],
            fix: Some(FENCE),
        },
        LockFailure::ReplicaClockAhead => Article {
            found_by: CLIENT,
            steps: &[
                "A replica gets the key with the time at which it expires.",
                "The replica's clock is ahead of the primary's, and it takes over.",
                "The key expires while A still counts on it.",
            ],
            fix: Some(COMPARE_CLOCKS),
        },
        LockFailure::FailoverAfterSlotMove => Article {
            found_by: CLIENT,
            steps: &[
                "A cluster moves the slot of a held lock to another primary.",
                "That primary fails before its replica has the key.",
                "The replica takes over, and grants the lock to B.",
            ],
            fix: Some(FENCE),
        },
        LockFailure::LossReportedLate => Article {
            found_by: MODEL,
            steps: &[
                "A lease ends before its work does.",
                "The client reports something else first, or nothing, so the work does not stop.",
            ],
            fix: None,
        },
        LockFailure::FailoverNoticedLate => Article {
            found_by: CLIENT,
            steps: &[
                "A replica without the key takes over.",
                "The client learns of the new primary, but does not end its lease.",
            ],
            fix: None,
        },
        LockFailure::NeedlessLoss => Article {
            found_by: CLIENT,
            steps: &["Most servers answer in time.", "The client loses its lease all the same."],
            fix: None,
        },
        LockFailure::SlowRelease => Article {
            found_by: MODEL_AND_CLIENT,
            steps: &[
                "A client releases its lock while some server does not answer.",
                "The release waits for longer than it needs to, or than its time limit.",
            ],
            fix: None,
        },
        LockFailure::SlowAcquisition => Article {
            found_by: MODEL,
            steps: &[
                "All faults end, and one client is left.",
                "The keys of the others expire, but it does not get the lock.",
            ],
            fix: None,
        },
        LockFailure::CallStuck => Article {
            found_by: CLIENT,
            steps: &["No fault is active.", "A call does not succeed in time all the same."],
            fix: None,
        },
        LockFailure::NoWinner => Article {
            found_by: CLIENT,
            steps: &[
                "Several clients ask for a free lock at once, and split the servers between \
                 them.",
                "They do so again at every try.",
            ],
            fix: None,
        },
        LockFailure::Starved => Article {
            found_by: CLIENT,
            steps: &[
                "A releases the lock and takes it again, many times.",
                "B waits all along, and never gets its turn.",
            ],
            fix: None,
        },
        LockFailure::TooManyAttempts => Article {
            found_by: CLIENT,
            steps: &[
                "A client is denied the lock.",
                "It asks again more often than its settings allow.",
            ],
            fix: None,
        },
        LockFailure::ReleaseNotSent => Article {
            found_by: MODEL,
            steps: &[
                "A lease ends, and a server may still have its key.",
                "The client is connected to that server, but sends it no release.",
            ],
            fix: None,
        },
        LockFailure::FalseReleaseReport => Article {
            found_by: MODEL,
            steps: &[
                "A server has not confirmed a release.",
                "The client reports it as complete, or gives up before its time limit.",
            ],
            fix: None,
        },
        LockFailure::RestartNotGuarded => Article {
            found_by: &["check", "sim --client"],
            steps: &[
                "A server restarts, and forgets a lock that is held.",
                "A client with a restart guard uses that server before the forgotten lease has \
                 ended.",
            ],
            fix: None,
        },
        LockFailure::WriteAfterHandOver => Article {
            found_by: MODEL,
            steps: &[
                "A hands its lease over, and gets a ticket for the next holder.",
                "An earlier command of A runs afterwards, and creates or deletes the key.",
            ],
            fix: None,
        },
        LockFailure::AdoptedTwice => Article {
            found_by: MODEL,
            steps: &[
                "B adopts a ticket, which replaces the ticket in the key by B's token.",
                "A replica that still has the ticket takes over.",
                "C adopts the same ticket.",
            ],
            fix: Some(WAIT),
        },
        LockFailure::HolderBeforeAdopter => Article {
            found_by: MODEL_AND_CLIENT,
            steps: &[
                "A hands its lease over, and gets a ticket for the next holder.",
                "Servers lose the ticket, and B takes the lock.",
                "C adopts the ticket all the same, and takes itself to follow A directly.",
            ],
            fix: Some(FSYNC),
        },
        LockFailure::TicketWasted => Article {
            found_by: CLIENT,
            steps: &[
                "A client tries to adopt a ticket although it cannot succeed.",
                "It changes the key on some servers, so nobody else can adopt the ticket.",
            ],
            fix: None,
        },
        LockFailure::WrongError => Article {
            found_by: CLIENT,
            steps: &[
                "A call ends before a server has had time to answer.",
                "Its error says that this server has failed.",
            ],
            fix: None,
        },
        LockFailure::FalseOutage => Article {
            found_by: CLIENT,
            steps: &[
                "B holds the lock, and most servers tell A so.",
                "A reports that the servers are unavailable.",
            ],
            fix: None,
        },
        LockFailure::FalseClockStep => Article {
            found_by: CLIENT,
            steps: &["A server's clock runs normally.", "The client reports that it has jumped."],
            fix: None,
        },
        LockFailure::ExpiryWithoutCause => Article {
            found_by: CLIENT,
            steps: &[
                "A lease expires because its renewals fail.",
                "The error does not show what the servers answered.",
            ],
            fix: None,
        },
        LockFailure::ResourceLeak => Article {
            found_by: CLIENT,
            steps: &["A client finishes all its work.", "Requests, connections or replies remain."],
            fix: None,
        },
        LockFailure::ClientBroken => Article {
            found_by: CLIENT,
            steps: &[
                "Something unexpected happens in a client, such as a panic.",
                "It serves no more calls.",
            ],
            fix: None,
        },
        LockFailure::ContractBroken => Article {
            found_by: MODEL,
            steps: &[
                "The proof assumes some rules about every step of the client.",
                "A step breaks one, so the proof does not cover this client.",
            ],
            fix: None,
        },
        LockFailure::NotInTheModel => Article {
            found_by: CLIENT,
            steps: &[
                "The steps of a simulated client are replayed in the model.",
                "The model cannot follow one, so its verdicts do not cover this client.",
            ],
            fix: None,
        },
        LockFailure::ModelTooSmall => Article {
            found_by: MODEL,
            steps: &[
                "The model has room for a fixed number of messages on each connection.",
                "The settings let a client send more, so one is dropped.",
            ],
            fix: None,
        },
    }
}

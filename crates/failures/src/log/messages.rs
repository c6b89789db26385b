//! The errors of the report card's libraries, as their sources spell them.

use super::symptoms::{
    CLOSED, DENIED, GUARDED, HELD_TOO_LONG, LOCKED_TWICE, LOST, NO_ANSWER, NOT_RELEASED,
    NOT_RENEWED, NOT_THE_HOLDER, RAN_OUT, REFUSED, Symptom, WITHOUT_TTL,
};

/// Messages of one library that mean the same.
pub(super) struct Messages {
    pub(super) libraries: &'static [&'static str],
    pub(super) symptom: &'static Symptom,
    /// Recognised anywhere in a log. Common words come with some of their surroundings.
    pub(super) texts: &'static [&'static str],
    /// Recognised only by themselves, because other software prints them, too.
    pub(super) alone: &'static [&'static str],
    pub(super) note: Option<&'static str>,
}

const fn of(
    libraries: &'static [&'static str],
    symptom: &'static Symptom,
    texts: &'static [&'static str],
) -> Messages {
    Messages { libraries, symptom, texts, alone: &[], note: None }
}

impl Messages {
    const fn or_alone(self, alone: &'static [&'static str]) -> Messages {
        Messages { alone, ..self }
    }

    const fn noting(self, note: &'static str) -> Messages {
        Messages { note: Some(note), ..self }
    }
}

const NODE_REDLOCK: &[&str] = &["node-redlock", "sesamecare-redlock"];
const OR_NO_ANSWER: &str = "The library says the same if too few servers answer.";
const OR_NEVER_HELD: &str =
    "The library says the same if the client never had it, or has released it.";

/// The first row that matches counts.
pub(super) const MESSAGES: &[Messages] = &[
    // A holder has lost its lock.
    of(
        &["go-redsync"],
        &NOT_RELEASED,
        &["failed to unlock, lock was already expired", "ErrLockAlreadyExpired"],
    )
    .or_alone(&["lock was already expired"]),
    of(&["go-redsync"], &RAN_OUT, &["redsync: failed to extend lock", "ErrExtendFailed"]),
    of(&["bsm-redislock"], &NOT_RELEASED, &["redislock: lock not held", "ErrLockNotHeld"])
        .or_alone(&["lock not held"]),
    of(
        &["redis-py"],
        &NOT_RENEWED,
        &[
            "Cannot extend a lock that's no longer owned",
            "Cannot reacquire a lock that's no longer owned",
        ],
    ),
    of(
        &["redis-py"],
        &NOT_RELEASED,
        &["Cannot release a lock that's no longer owned", "Lock was unlocked or no longer owned"],
    ),
    of(&["redis-py"], &LOST, &["LockNotOwnedError"]),
    of(
        &["python-redis-lock"],
        &LOST,
        &["is not acquired or it already expired", "redis_lock.NotAcquired"],
    )
    .or_alone(&["NotAcquired"])
    .noting(OR_NEVER_HELD),
    of(&["pottery"], &NOT_RENEWED, &["ExtendUnlockedLock"]).noting(OR_NO_ANSWER),
    of(&["pottery"], &NOT_RELEASED, &["ReleaseUnlockedLock"]).noting(OR_NO_ANSWER),
    of(&["pottery"], &HELD_TOO_LONG, &["TooManyExtensions"]).noting("The limit is num_extensions."),
    of(&["aioredlock"], &NOT_RENEWED, &["Error in extending the lock"]).noting(OR_NO_ANSWER),
    of(NODE_REDLOCK, &NOT_RENEWED, &["Cannot extend an already-expired lock"])
        .noting("Each extend() returns a new lock, and marks the old one as expired."),
    of(
        &["redis-semaphore"],
        &LOST,
        &[
            "LostLockError",
            "Lost mutex for key",
            "Lost semaphore for key",
            "Lost multi-semaphore for key",
            "Lost redlock-… for key",
        ],
    ),
    of(&["redlock-universal"], &RAN_OUT, &["Extension too late (only … left"]),
    of(&["redlock-universal"], &NOT_RENEWED, &["Failed to extend locks with atomic protection"]),
    of(
        &["redisson"],
        &NOT_RELEASED,
        &[
            "not locked by current thread by node id",
            "attempt to unlock lock, not locked by current thread",
            "IllegalMonitorStateException … redisson",
        ],
    )
    .or_alone(&["IllegalMonitorStateException", "not locked by current thread"])
    .noting("Also raised by unlock() after a failed tryLock(), or in another thread."),
    of(
        &["spring-integration"],
        &NOT_RELEASED,
        &[
            "Lock was released in the store due to expiration",
            "The integrity of data protected by this lock may have been compromised",
        ],
    ),
    of(&["spring-integration"], &NOT_RENEWED, &["Could not renew mutex at"]),
    of(
        &["rslock"],
        &LOST,
        &["Redis key mismatch: expected value", "RedisKeyMismatch", "LockError::RedisKeyNotFound"],
    )
    .or_alone(&["Redis key not found", "RedisKeyNotFound"])
    .noting("After your own unlock(), is_freed() returns this although all is well."),
    of(
        &["leasehold"],
        &RAN_OUT,
        &[
            "the lease expired before a renewal succeeded",
            "lock … was about to expire",
            "loss: Expired",
        ],
    ),
    of(
        &["leasehold"],
        &LOST,
        &[
            "the key is gone from too many nodes",
            "the lock was taken by another client",
            "loss: Gone",
            "loss: Taken",
        ],
    ),
    of(
        &["leasehold"],
        &HELD_TOO_LONG,
        &["the lock reached its maximum hold time", "was about to reach --max-hold", "HeldTooLong"],
    ),
    of(&["leasehold"], &LOST, &["was not adopted: the ticket has expired or was used"])
        .noting("A ticket can be adopted only once."),
    // The program has used the lock wrongly.
    of(
        &["redis-py"],
        &NOT_THE_HOLDER,
        &[
            "Cannot release a lock that's not owned",
            "Cannot release an unlocked lock",
            "Cannot extend an unlocked lock",
            "Cannot reacquire an unlocked lock",
        ],
    ),
    of(&["aioredlock"], &NOT_THE_HOLDER, &["RuntimeError: Lock is not valid"])
        .or_alone(&["Lock is not valid"])
        .noting("A failed renewal also releases the lock."),
    of(&["spring-integration"], &NOT_THE_HOLDER, &["You do not own lock at"]),
    of(&["leasehold"], &NOT_THE_HOLDER, &["cannot be renewed: the lock was released"]),
    of(
        &["python-redis-lock"],
        &LOCKED_TWICE,
        &["Already acquired from this Lock instance", "redis_lock.AlreadyAcquired"],
    )
    .or_alone(&["AlreadyAcquired"]),
    of(&["redisson"], &LOCKED_TWICE, &["is non-reentrant and is already held by thread"]),
    of(&["leasehold"], &LOCKED_TWICE, &["is held by the `leasehold run` that started this one"]),
    of(
        &["redis-py"],
        &WITHOUT_TTL,
        &["Cannot extend a lock with no timeout", "Cannot reacquire a lock with no timeout"],
    ),
    of(&["python-redis-lock"], &WITHOUT_TTL, &["has no assigned expiration time", "NotExpirable"]),
    of(
        &["leasehold"],
        &WITHOUT_TTL,
        &["never ends: its key has no TTL", "a node has the key without a TTL"],
    ),
    of(
        &["rueidislock"],
        &CLOSED,
        &["ErrLockerClosed", "lock … locker closed", "err: locker closed", "error: locker closed"],
    )
    .or_alone(&["locker closed"]),
    of(
        &["leasehold"],
        &CLOSED,
        &[
            "the client is closed; connect a new one",
            "the client is closed; the lease expires",
            "the client is closed; keys that were not released",
            "lock … the client was shut down",
            "cannot be renewed: the client was shut down",
            "not finished in time: the client was shut down",
        ],
    ),
    // A server has failed.
    of(
        &["go-redsync"],
        &NO_ANSWER,
        &[
            "node #…: dial tcp",
            "node #…: read tcp",
            "node #…: BUSY",
            "node #…: EOF",
            "node #…: context deadline exceeded",
            "redsync.RedisError",
        ],
    ),
    of(
        &["go-zero"],
        &NO_ANSWER,
        &["Error on acquiring lock for", "Unknown reply when acquiring lock for"],
    ),
    of(&["pottery"], &NO_ANSWER, &["QuorumIsImpossible", "Redlock.…() caught"]),
    of(
        &["aioredlock"],
        &NO_ANSWER,
        &[
            "LockRuntimeError",
            "<Instance(connection=…>: ConnectionClosedError",
            "<Instance(connection=…>: ConnectionRefusedError",
        ],
    ),
    of(
        &["redlock-universal"],
        &NO_ANSWER,
        &[
            "LockReleaseError",
            "LockExtensionError",
            "Failed to release lock …: redis_error",
            "Failed to extend lock …: redis_error",
            "Circuit breaker is open - Redis is failing",
            "Redis connection failed for lock",
        ],
    ),
    of(
        &["redisson"],
        &NO_ANSWER,
        &["Can't update locks … expiration", "Can't update lock … expiration"],
    )
    .noting("The watchdog's renewal failed, and your work is not told."),
    of(&["redisson"], &NO_ANSWER, &["None of slaves were synced", "NoSyncedSlavesException"])
        .noting("No replica confirmed the lock within slavesSyncTimeout."),
    of(&["redisson"], &NO_ANSWER, &["Unable to acquire subscription lock after"])
        .noting("The client may also have run out of connections for subscriptions."),
    of(
        &["redisson"],
        &NO_ANSWER,
        &["RedisResponseTimeoutException", "org.redisson.client.RedisConnectionException"],
    ),
    of(&["spring-integration"], &NO_ANSWER, &["Failed to lock mutex at"])
        .or_alone(&["CannotAcquireLockException"]),
    of(&["leasehold"], &GUARDED, &["nodes may have restarted or failed over … ago"]),
    of(&["rslock"], &NO_ANSWER, &["lock … TTL exceeded", "TtlExceeded"])
        .or_alone(&["TTL exceeded"])
        .noting("The call took longer than the TTL."),
    of(
        &["rslock"],
        &NO_ANSWER,
        &["Redis connection failed for all servers", "RedisFailedToEstablishConnection"],
    )
    .or_alone(&["RedisConnectionFailed"]),
    of(
        &["leasehold"],
        &NO_ANSWER,
        &[
            "was not renewed, but is still held",
            "nodes can be used, but a majority is needed",
            "Unreachable { ready: … nodes",
            "too few nodes have answered the first attempt",
            "was released instead of handed over",
            "too late, the lease would have expired already",
        ],
    ),
    // An attempt was denied.
    of(&["go-redsync"], &DENIED, &["redsync: failed to acquire lock", "redsync.ErrFailed"])
        .or_alone(&["ErrFailed"])
        .noting(OR_NO_ANSWER),
    of(&["rueidislock"], &DENIED, &["not locked: key … is held by others"]),
    of(&["rueidislock"], &DENIED, &["failed to acquire the majority of keys"]).noting(OR_NO_ANSWER),
    of(&["redis-py"], &DENIED, &["Unable to acquire lock within the time specified"]),
    of(&["pottery"], &DENIED, &["QuorumNotAchieved"]).noting(OR_NO_ANSWER),
    of(
        &["redis-semaphore"],
        &DENIED,
        &[
            "Acquire mutex mutex:… timeout",
            "Acquire semaphore semaphore:… timeout",
            "Acquire multi-semaphore … timeout",
            "Acquire redlock-… timeout",
        ],
    ),
    of(
        &["redlock-universal"],
        &DENIED,
        &[
            "LockAcquisitionError",
            "RedLock quorum not achieved",
            "attempts: Lock … already held",
            "Batch acquisition failed: key",
        ],
    )
    .noting(OR_NO_ANSWER),
    of(
        &["leasehold"],
        &DENIED,
        &[
            "is held by someone else … taken",
            "is held by someone else (lease",
            "is in use within this client",
            "other requests of this client came first",
            "Taken { key: … holder",
        ],
    )
    .or_alone(&["is held by someone else"]),
    of(
        &["leasehold"],
        &DENIED,
        &[
            "was not acquired within … attempt",
            "was not acquired within … attempts",
            "TimedOut { key: … waited",
        ],
    )
    .noting(OR_NO_ANSWER),
    // These words tell least, and often stand beside some of the above.
    of(
        &["leasehold"],
        &NO_ANSWER,
        &[
            "was not acquired: … granted",
            "was not acquired: … no answer in",
            "was not acquired: … not sent",
            "was not acquired: … refused",
            "was not acquired: … replicas",
            "was not acquired: … before the answer",
            "was not acquired in … last attempt",
            "Unavailable { key: … attempts",
        ],
    ),
    of(&["aioredlock"], &NOT_RELEASED, &["Can not unset lock", "Can not release the lock"])
        .noting(OR_NO_ANSWER),
    of(&["go-redsync"], &REFUSED, &["lock already taken", "ErrTaken", "ErrNodeTaken"])
        .noting("A renewal says \"taken\" even if the key is only missing."),
    // Without punctuation, these words also begin Go's "failed to acquire lock: lock already taken".
    of(&["python-redis-lock"], &DENIED, &["Failed to acquire Lock('lock:"]),
    of(&["bsm-redislock"], &REFUSED, &["redislock: not obtained", "ErrNotObtained"])
        .or_alone(&["not obtained"]),
    of(
        &["rueidislock"],
        &REFUSED,
        &[
            "ErrNotLocked",
            "rueidislock … not locked",
            "lock: not locked",
            "err: not locked",
            "error: not locked",
        ],
    )
    .or_alone(&["not locked"]),
    of(
        &["aioredlock"],
        &REFUSED,
        &[
            "LockAcquiringError",
            "Can not set lock",
            "Can not acquire the lock",
            "aioredlock.errors.LockError",
        ],
    )
    .noting(OR_NO_ANSWER),
    of(
        NODE_REDLOCK,
        &REFUSED,
        &["unable to achieve a quorum during its retry window", "ExecutionError … redlock"],
    )
    .or_alone(&["ExecutionError"])
    .noting(OR_NO_ANSWER),
    of(
        NODE_REDLOCK,
        &REFUSED,
        &["The operation was applied to: … requested resources", "ResourceLockedError"],
    ),
    of(
        &["rslock"],
        &REFUSED,
        &["lock … Resource is unavailable", "LockError::Unavailable", "lock: Unavailable"],
    )
    .or_alone(&["Resource is unavailable", "Unavailable", "Error: Unavailable"])
    .noting(OR_NO_ANSWER),
    of(&["redis-py"], &REFUSED, &["redis.exceptions.LockError"]).or_alone(&["LockError"]),
    of(&["redlock-universal"], &NOT_RENEWED, &["Failed to extend lock", "Failed to extend locks"])
        .noting(OR_NO_ANSWER),
];

//! What the scheduler of a schedule has done. Oracles read this, and never the schedule.

use serde::{Deserialize, Serialize};

use super::{Call, Key, Micros};
use crate::Disturbance;

/// One step of the scheduler.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Scheduling {
    /// The scheduler lets the copies in like this, and the `leader` first.
    Began { admission: Admission, leader: usize },
    /// The scheduler holds a message of this copy.
    Held(Box<Held>),
    /// The scheduler has ended the hold, for this reason.
    HoldEnded(HoldEnd),
    /// The scheduler has removed the key of this copy's lock.
    Disturbed { by: Disturbance, key: Key },
    /// The scheduler has removed a key that this copy has ended without releasing, as if its TTL had passed.
    Expired(Key),
    /// The run has come to what the schedule aims at: its last rule, or the first round of lockstep.
    Reached,
    /// The scheduler has kept the first request of this copy back for this long.
    KeptWaiting(Micros),
    /// The scheduler has started this copy once more.
    Restarted,
    /// In a survey, it has delayed a request. The copy has awaited that if it has rested, and sent nothing else.
    Delayed { was_awaited: bool },
}

/// How the copies are let in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// Each is started when the one before it has ended.
    Serial,
    /// Each request waits for one of every other copy.
    Lockstep,
    /// All run from the start.
    Free,
    /// The followers wait at their first request until the leader is held. That keeps the hold short, but may run
    /// into their timeouts.
    Gated,
    /// The followers are started when the leader is held.
    Late,
}

/// A message that is held.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Held {
    pub(crate) call: Call,
    pub(crate) is_reply: bool,
    pub(crate) until: Until,
    pub(crate) disturbance: Option<Disturbance>,
}

/// How long a message is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Until {
    /// Each copy has ended or waits, the held one too.
    AllWait,
    /// Each other copy has, however busy. That is shorter, but may miss a race.
    OthersWait,
    /// The copies that wait for the lock have given up. The held copy is stopped meanwhile.
    WaitersGiveUp,
    /// Each other copy has had the lock. The held copy is stopped meanwhile.
    OthersHadLock,
    /// Another thread of the held copy has just got a lock, or the copy waits. No other copy is let in.
    OwnThreadHasLock,
    /// For this long, and no other copy is let in.
    Elapsed(Micros),
    /// The message never arrives, and no other copy is let in.
    Lost,
}

/// Why a hold has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldEnd {
    /// The other copies have ended.
    Ended,
    /// One waits for the lock with this index.
    Denied(usize),
    /// A copy waits for the answer of a server of `--via`, as for a locked row.
    Blocked,
    /// A copy waits for Redis in another way: it repeats a request, or has sent one that blocks.
    Waits,
    /// A copy gets no further, and neither a lock nor a database explains that. It may be queued behind the held message,
    /// so the hold has not shown what happens if the copy overtakes that.
    Stuck,
    /// The message of the next rule has come, and is held in place of this one.
    NextIsHeld,
    /// Another thread of the held copy has just got a lock.
    Granted,
    /// A copy has begun its locked section without the lock.
    GoesOn,
    /// The hold has had its time.
    TimeUp,
}

//! The dimensions of the table of faults: each kind of request, in each phase, gets each [`Answer`] at each [`Share`] of
//! its servers.

use leasehold_world::enum_table;
use serde::Serialize;

use crate::{Fault, Role};

enum_table! {
    /// What becomes of a request on a lock. `fault` is the fault that gives this answer.
    Answer, pub(crate) fault: Fault;
    DeniedForGood "denied for good", Fault::Steal;
    Denied "denied once", Fault::Busy;
    KeyMissing "key missing", Fault::Amnesia;
    Error "error once", Fault::Refusal;
    ErrorForGood "error for good", Fault::Refusal;
    RequestLost "request lost", Fault::Reset;
    ReplyLost "reply lost", Fault::ReplyLoss;
    Slow "slow but in time", Fault::JustInTime;
    LateReply "reply too late", Fault::ReplyDelay;
    LateRequest "request too late", Fault::Overdue;
    SilentForGood "silent for good", Fault::Partition;
    ClosedForGood "closed for good", Fault::Down;
    Refused "refused for 2s", Fault::ShortOutage;
    RefusedForGood "refused for good", Fault::Outage;
}

/// How many of a lock's servers give an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Share {
    /// One server, without which a majority is left.
    Minority,
    /// Just enough servers to leave no majority: two of three, or two of four.
    Majority,
    All,
}

impl Share {
    /// The shares that differ for a lock on so many servers.
    pub fn all_of(servers: usize) -> &'static [Share] {
        &[Share::All, Share::Majority, Share::Minority][..servers.clamp(1, 3)]
    }
}

/// One cell of the table of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    /// The index of the lock in the profile.
    pub lock: usize,
    /// Which of the lock's leases is disturbed, counted from 1.
    pub lease: usize,
    pub role: Role,
    /// Which request with that role is disturbed, counted from 1.
    pub number: u32,
    /// For a job that is too short to outlast a renewal: the step of work at which a stall uses its lease up.
    pub stall: Option<u32>,
    pub answer: Answer,
    pub share: Share,
    /// Which servers make up the share, as a bit for each. Without any: all.
    pub(crate) nodes: u16,
}

impl Cell {
    /// The names of the servers that give the answer, as in a plan. There are none if all do.
    pub fn servers(&self) -> Vec<String> {
        (0..u16::BITS)
            .filter(|node| self.nodes >> node & 1 == 1)
            .map(|it| format!("n{it}"))
            .collect()
    }

    /// The request in words, such as `renew#9 in lease 2`.
    pub fn request(&self) -> String {
        let mut words = format!("{}#{}", self.role.word(), self.number);
        words.extend(self.stall.map(|step| format!(" after a stall at step {step}")));
        words.extend((self.lease > 1).then(|| format!(" in lease {}", self.lease)));
        words
    }
}

//! The dimensions of the table of faults: each kind of request, in each phase, gets each [`Answer`] at each [`Share`] of
//! its servers.

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::{Fault, Role};

/// What becomes of a request on a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
pub enum Answer {
    #[strum(serialize = "denied for good")]
    DeniedForGood,
    #[strum(serialize = "denied once")]
    Denied,
    #[strum(serialize = "key missing")]
    KeyMissing,
    #[strum(serialize = "error once")]
    Error,
    #[strum(serialize = "error for good")]
    ErrorForGood,
    #[strum(serialize = "request lost")]
    RequestLost,
    #[strum(serialize = "reply lost")]
    ReplyLost,
    #[strum(serialize = "slow but in time")]
    Slow,
    #[strum(serialize = "reply too late")]
    LateReply,
    #[strum(serialize = "request too late")]
    LateRequest,
    #[strum(serialize = "silent for good")]
    SilentForGood,
    #[strum(serialize = "closed for good")]
    ClosedForGood,
    #[strum(serialize = "refused for 2s")]
    Refused,
    #[strum(serialize = "refused for good")]
    RefusedForGood,
}

impl Answer {
    /// What the table of faults calls it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The fault that gives this answer.
    pub(crate) fn fault(self) -> Fault {
        match self {
            Answer::DeniedForGood => Fault::Steal,
            Answer::Denied => Fault::Busy,
            Answer::KeyMissing => Fault::Amnesia,
            Answer::Error => Fault::Refusal,
            Answer::ErrorForGood => Fault::Refusal,
            Answer::RequestLost => Fault::Reset,
            Answer::ReplyLost => Fault::ReplyLoss,
            Answer::Slow => Fault::JustInTime,
            Answer::LateReply => Fault::ReplyDelay,
            Answer::LateRequest => Fault::Overdue,
            Answer::SilentForGood => Fault::Partition,
            Answer::ClosedForGood => Fault::Down,
            Answer::Refused => Fault::ShortOutage,
            Answer::RefusedForGood => Fault::Outage,
        }
    }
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

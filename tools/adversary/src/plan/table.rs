//! The dimensions of the table of faults: each kind of request, in each phase, gets each [`Answer`] at each [`Share`] of
//! its servers.

use serde::Serialize;

use crate::{Fault, Role};

macro_rules! answers {
    ($($answer:ident $fault:ident $words:literal,)*) => {
        /// What becomes of a request on a lock.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Answer {
            $(#[doc = $words] $answer,)*
        }

        impl Answer {
            pub(crate) const ALL: &[Answer] = &[$(Answer::$answer,)*];

            /// The fault that gives this answer.
            pub(crate) fn fault(self) -> Fault {
                match self { $(Answer::$answer => Fault::$fault,)* }
            }

            /// The words in a table.
            pub fn words(self) -> &'static str {
                match self { $(Answer::$answer => $words,)* }
            }
        }
    };
}

answers! {
    DeniedForGood Steal "denied for good",
    Denied Busy "denied once",
    KeyMissing Amnesia "key missing",
    Error Refusal "error once",
    ErrorForGood Refusal "error for good",
    RequestLost Reset "request lost",
    ReplyLost ReplyLoss "reply lost",
    Slow JustInTime "slow but in time",
    LateReply ReplyDelay "reply too late",
    LateRequest Overdue "request too late",
    SilentForGood Partition "silent for good",
    ClosedForGood Down "closed for good",
    Refused ShortOutage "refused for 2s",
    RefusedForGood Outage "refused for good",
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
}

impl Cell {
    /// The request in words, such as `renew#9 in lease 2`.
    pub fn request(&self) -> String {
        let mut words = format!("{}#{}", self.role.word(), self.number);
        words.extend(self.stall.map(|step| format!(" after a stall at step {step}")));
        words.extend((self.lease > 1).then(|| format!(" in lease {}", self.lease)));
        words
    }
}

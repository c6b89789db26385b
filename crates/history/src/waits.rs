//! The waits for one lock, added up.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::shadow::wait::MAX_RETRY_PAUSE;
use crate::words::{counted, duration};

/// How a wait has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitEnd {
    Granted,
    GaveUp,
    Open,
}

/// All waits for a lock. Each lasts from a client's first denied try to its grant, its last try, or the end of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waits {
    /// How many got the lock.
    pub granted: u64,
    /// How many ended because the client tried no more.
    pub gave_up: u64,
    /// How many have no end in the log.
    pub open: u64,
    /// The length of the longest wait.
    pub longest: i64,
    /// How many leases have held the lock during the longest wait.
    pub holders_of_longest: u32,
    /// The longest time in which a waiter was kept out, while no holder renewed or sent anything on its connections.
    pub silence: Range<i64>,
    /// The longest time in which the lock was free while a client waited for it.
    #[serde(default)]
    pub longest_free: i64,
    /// Whether several clients have used one connection, so that their waits may be counted as one.
    pub may_be_merged: bool,
}

impl Waits {
    /// One wait that has ended like this, without its times.
    pub(crate) fn one(end: WaitEnd) -> Waits {
        let [granted, gave_up, open] =
            [WaitEnd::Granted, WaitEnd::GaveUp, WaitEnd::Open].map(|it| u64::from(it == end));
        Waits { granted, gave_up, open, ..Waits::default() }
    }

    /// Adds further waits, or those for another key of the same lock.
    pub fn merge(&mut self, other: &Waits) {
        self.granted += other.granted;
        self.gave_up += other.gave_up;
        self.open += other.open;
        self.may_be_merged |= other.may_be_merged;
        self.longest_free = self.longest_free.max(other.longest_free);
        if other.longest > self.longest {
            self.longest = other.longest;
            self.holders_of_longest = other.holders_of_longest;
        }
        if other.longest_silence() > self.longest_silence() {
            self.silence = other.silence.clone();
        }
    }

    /// How many there are.
    pub fn count(&self) -> u64 {
        self.granted + self.gave_up + self.open
    }

    /// The length of [`silence`](Self::silence).
    pub fn longest_silence(&self) -> i64 {
        self.silence.end - self.silence.start
    }

    /// The figures in one line, if anybody has waited.
    pub fn words(&self) -> Option<String> {
        let ends = [
            (self.granted, "got the lock"),
            (self.gave_up, "gave up"),
            (self.open, "had not ended"),
        ];
        let ends = ends.into_iter().filter(|(count, _)| *count > 0);
        let ends = ends
            .map(|(count, end)| format!("{count} {end}"))
            .reduce(|all, end| all + ", " + &end)?;
        let mut text = format!("{}: {ends}", counted(self.count(), "wait"));
        if self.longest > 0 {
            text += &format!("; the longest took {}", duration(self.longest));
        }
        if self.longest_silence() > 0 {
            text += &format!("; for {} no holder showed life", duration(self.longest_silence()));
        }
        // Every waiter that polls leaves the lock free for a moment.
        if self.longest_free >= MAX_RETRY_PAUSE {
            text += &format!("; for {} the lock was free", duration(self.longest_free));
        }
        if self.may_be_merged {
            text += "; clients share a connection, so waits may be merged";
        }
        Some(text)
    }
}

//! Decides whether a monitor endangers the keys of its server.

use std::time::Duration;

use indicatif::HumanBytes;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The least free memory at the start. Half of it ends the capture.
const MIN_HEADROOM: u64 = 8 << 20;
/// Unread output may take this part of the free memory, within the next two limits.
const BACKLOG_DIVISOR: u64 = 8;
const MIN_BACKLOG: u64 = 256 << 10;
const MAX_BACKLOG: u64 = 32 << 20;
/// About a second. Counting polls rather than time keeps a stalled server from looking like a slow reader.
const MAX_UNREAD_POLLS: usize = 50;

pub(crate) const WHEN_BEHIND: &str = "capture closer to the server, or when it has less traffic";

/// `headroom` is always the memory that is left until `maxmemory`, if the server has such a limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Guard {
    pub(crate) risks_eviction: bool,
}

impl Guard {
    /// Whether a monitor may connect. There must also be room for a second of traffic.
    pub(crate) fn admit(self, headroom: Option<u64>, bytes_per_second: u64) -> Result<(), String> {
        self.require(headroom, MIN_HEADROOM.max(bytes_per_second))
    }

    /// Whether a monitor may stay, for which the server keeps `backlog` bytes.
    pub(crate) fn check(
        self,
        headroom: Option<u64>,
        backlog: u64,
        unread_polls: usize,
    ) -> Result<(), String> {
        let limit = headroom
            .map_or(MAX_BACKLOG, |free| (free / BACKLOG_DIVISOR).clamp(MIN_BACKLOG, MAX_BACKLOG));
        if backlog > limit {
            return Err(format!(
                "the monitor fell behind by {}, and the limit is {}; {WHEN_BEHIND}",
                HumanBytes(backlog),
                HumanBytes(limit)
            ));
        }
        if unread_polls > MAX_UNREAD_POLLS {
            return Err(format!("the monitor fell behind by more than a second; {WHEN_BEHIND}"));
        }
        self.require(headroom, MIN_HEADROOM / 2)
    }

    fn require(self, headroom: Option<u64>, needed: u64) -> Result<(), String> {
        match headroom {
            Some(free) if free < needed && !self.risks_eviction => Err(format!(
                "{} are left until maxmemory, but a monitor needs {}. A full server evicts locks or refuses them, \
                 which may be your failure. Raise maxmemory, or pass --risk-eviction",
                HumanBytes(free),
                HumanBytes(needed)
            )),
            Some(_) | None => Ok(()),
        }
    }
}

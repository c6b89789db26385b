//! What a live capture learns when it asks a server for the TTL of a key.

use super::History;
use super::fields::WHOLE_KEY;
use super::slot::KeyView;
use super::state::{Certainty, Occupant};
use crate::report::{Mark, Meaning};
use crate::{Map, NEVER, fingerprint};

/// The expiry that follows from an answer to `PTTL` is no more exact than this.
const INSPECTION_TOLERANCE: i64 = 250_000;
const MAX_READINGS: usize = 4_096;

/// An answer to `PTTL`: when the key will expire, or `None` if it is missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    mark: Mark,
    until: Option<i64>,
}

/// The answers for keys that no command has used yet, by node and by the fingerprint of database and name. Such a key
/// is not reported, since nothing about it was checked.
pub(super) type Readings = Map<(u8, u64), Reading>;

impl History {
    /// Removes and returns what a live capture has found in a key before any command used it.
    #[inline]
    pub(super) fn take_reading(&mut self, node: u8, key: u64) -> Option<Reading> {
        if self.readings.is_empty() { None } else { self.readings.remove(&(node, key)) }
    }

    /// Applies the server's answer to a live capture's `PTTL`: -2 for a missing key, -1 for a key without a TTL. If the
    /// key is not followed yet, the answer is kept until a command uses it.
    pub(super) fn inspect(&mut self, name: (u32, &[u8]), ttl_ms: i64, mark: Mark) {
        let until = match ttl_ms {
            ..-1 => None,
            -1 => Some(NEVER),
            0.. => Some(mark.at.saturating_add(ttl_ms.saturating_mul(1_000)).min(NEVER)),
        };
        if let (Some(mut view), _) = self.view(name, WHOLE_KEY, mark, false) {
            match until {
                Some(until) => view.inspect(until),
                None => view.find_free(),
            }
        } else if self.readings.len() < MAX_READINGS {
            self.readings.insert((mark.node, fingerprint(name)), Reading { mark, until });
        }
    }
}

impl KeyView<'_> {
    /// Starts to follow a key with what a live capture has found in it before the first command: either the key is
    /// known to be free, or it has a value from before the log.
    pub(super) fn begin_with(&mut self, Reading { mark, until }: Reading) {
        // Only a key that the user has named is read so early. A saved capture may be read without that option.
        self.key.signs.is_chosen = true;
        let Some(until) = until else { return self.slot().certainty = Certainty::Proved };
        let occupant = Occupant::new(mark, Meaning::Inspected, until);
        self.set_occupant(Occupant { is_from_start: true, ..occupant });
    }

    /// Applies a live capture's finding that the key does not exist. If attempts were denied without a holder,
    /// something other than this key has denied them, such as the queue of a fair lock. Otherwise the key is now known
    /// to be free. A known holder is left alone.
    fn find_free(&mut self) {
        let slot = self.slot();
        match &mut slot.occupant {
            _ if !slot.holders.is_empty() => {}
            Some(occupant) if occupant.meaning == Meaning::Denied && occupant.denials > 0 => {
                occupant.is_free = true;
            }
            Some(_) | None => {
                slot.certainty = Certainty::Proved;
                self.clear_occupant();
            }
        }
    }

    /// Whether a live capture should ask for the key's TTL, because a key from before the log may have denied every
    /// attempt so far. To keep the questions few, it asks only when the number of attempts has doubled.
    pub(super) fn needs_inspection(&self) -> bool {
        let slot = &self.key.slots[self.slot];
        (slot.attempts > 1 || self.key.signs.is_chosen)
            && slot.attempts.is_power_of_two()
            && self.may_have_older_key()
    }

    /// Whether an unknown value from before the log may have been in the key all along. `MONITOR` does not show whether
    /// `SET NX` succeeded, so that stays possible until a client renews or releases, or a grant is proved.
    pub(super) fn may_have_older_key(&self) -> bool {
        !self.key.has_had_holder
            && !self.holders().any(|copy| copy.certainty == Certainty::Proved)
            && self.mark.at >= self.key.slots[self.slot].occupied_until()
    }

    /// Applies a live capture's finding that the key will expire at `until`. If that is later than any known holder or
    /// value explains, and no proved grant, renewal or release has confirmed a holder, the key is from before the log.
    /// It has then denied all attempts, including those that seemed to be granted.
    fn inspect(&mut self, until: i64) {
        let mark = self.mark;
        let is_known = self.slot().occupant.as_ref().is_some_and(|occupant| {
            let is_shown = occupant.denials > 0 || occupant.meaning == Meaning::DataStored;
            is_shown && until <= occupant.until + INSPECTION_TOLERANCE
        });
        let is_explained = self.holders().any(|copy| {
            copy.certainty == Certainty::Proved || until <= copy.expires + INSPECTION_TOLERANCE
        });
        if is_known || is_explained || self.key.has_had_holder {
            return;
        }
        let last = self.slot().last_attempt.map(|last| last.lease);
        let last = last.filter(|id| self.leases.all.contains_key(*id));
        // A poll does not tell which TTL is usual, so only a missing one is wrong.
        let Some(last) = last.or_else(|| (until == NEVER).then(|| self.attempt_of_poll())?) else {
            return;
        };
        self.slot().holders.clone().into_iter().for_each(|id| self.retract_grant(id));
        self.set_occupant(Occupant::new(mark, Meaning::Inspected, until));
        self.slot().occupant.iter_mut().for_each(|occupant| occupant.denied_all_until = mark.at);
        let ttl = self.copy(last).ttl;
        self.note_denial_by_occupant(last, Some(ttl));
    }
}

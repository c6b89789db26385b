//! What a live capture learns when it asks a server for the TTL of a key.

use super::History;
use super::fields::WHOLE_KEY;
use super::slot::Place;
use super::state::{Occupant, Trust};
use crate::report::{Mark, Meaning};
use crate::{Map, NEVER, fingerprint};

/// What it is told about a TTL is no more exact than this.
const INSPECTION_TOLERANCE: i64 = 250_000;
const MAX_READINGS: usize = 4_096;

/// An answer: when the key will expire, unless it is missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    mark: Mark,
    until: Option<i64>,
}

/// The answers for keys that no command has used yet, by node and by the fingerprint of database and name. Such a key
/// is not reported, since nothing about it was checked.
pub(super) type Readings = Map<(u8, u64), Reading>;

impl History {
    #[inline]
    pub(super) fn take_reading(&mut self, node: u8, key: u64) -> Option<Reading> {
        if self.readings.is_empty() { None } else { self.readings.remove(&(node, key)) }
    }

    /// `PTTL` has answered `ttl_ms`.
    pub(super) fn inspect(&mut self, name: (u32, &[u8]), ttl_ms: i64, mark: Mark) {
        let until = match ttl_ms {
            ..-1 => None,
            -1 => Some(NEVER),
            0.. => Some(mark.at.saturating_add(ttl_ms.saturating_mul(1_000)).min(NEVER)),
        };
        if let (Some(mut place), _) = self.place(name, WHOLE_KEY, mark, false) {
            match until {
                Some(until) => place.inspect(until),
                None => place.find_free(),
            }
        } else if self.readings.len() < MAX_READINGS {
            self.readings.insert((mark.node, fingerprint(name)), Reading { mark, until });
        }
    }
}

impl Place<'_> {
    /// Before the first command on the key.
    pub(super) fn begin_with(&mut self, Reading { mark, until }: Reading) {
        // Only a key that the user has named is read so early. A saved capture may be read without that option.
        self.key.signs.is_chosen = true;
        let Some(until) = until else { return self.slot().trust = Trust::Proved };
        let occupant = Occupant::new((mark, Meaning::Inspected), until);
        self.occupy(Occupant { is_from_start: true, ..occupant });
    }

    /// The key does not exist. So it is not what has denied the latest attempts.
    fn find_free(&mut self) {
        let slot = self.slot();
        match &mut slot.occupant {
            _ if !slot.holders.is_empty() => {}
            Some(occupant) if occupant.shown_by.1 == Meaning::Denied && occupant.denials > 0 => {
                occupant.is_free = true;
            }
            Some(_) | None => {
                slot.trust = Trust::Proved;
                self.vacate();
            }
        }
    }

    /// Whether a live capture should ask for the TTL: no attempt is known to have got the lock.
    pub(super) fn is_in_question(&self) -> bool {
        let slot = &self.key.slots[self.slot];
        (slot.tries > 1 || self.key.signs.is_chosen)
            && slot.tries.is_power_of_two()
            && self.may_have_older_key()
    }

    /// Whether a value from before the log may have been in the key all along.
    pub(super) fn may_have_older_key(&self) -> bool {
        !self.key.has_had_holder
            && !self.holders().any(|copy| copy.trust == Trust::Proved)
            && self.mark.at >= self.key.slots[self.slot].occupied_until()
    }

    /// The key will expire at this time. If no attempt has set that, all were denied.
    fn inspect(&mut self, until: i64) {
        let mark = self.mark;
        let is_known = self.slot().occupant.as_ref().is_some_and(|occupant| {
            let is_shown = occupant.denials > 0 || occupant.shown_by.1 == Meaning::DataStored;
            is_shown && until <= occupant.until + INSPECTION_TOLERANCE
        });
        let is_explained = self.holders().any(|copy| {
            copy.trust == Trust::Proved || until <= copy.expires + INSPECTION_TOLERANCE
        });
        if is_known || is_explained || self.key.has_had_holder {
            return;
        }
        let last = self.slot().last_try.map(|last| last.lease);
        let last = last.filter(|id| self.leases.all.contains_key(*id));
        // A poll does not tell which TTL is usual, so only a missing one is wrong.
        let Some(last) = last.or_else(|| (until == NEVER).then(|| self.attempt_of_poll())?) else {
            return;
        };
        self.slot().holders.clone().into_iter().for_each(|id| self.doubt(id));
        self.occupy(Occupant::new((mark, Meaning::Inspected), until));
        self.slot().occupant.iter_mut().for_each(|occupant| occupant.denied_all_until = mark.at);
        let ttl = self.copy(last).ttl;
        self.note_denial_by_occupant(last, Some(ttl));
    }
}

//! What `classify` may ask about a key. For a key that is not followed, nothing is known.

use super::read::WRITE_WITHIN;
use super::slot::KeyView;
use super::state::{Certainty, NodeLease};
use crate::classify::script::find;
use crate::classify::{KeyFacts, MIN_UNIQUE_TOKEN, TokenFacts};
use crate::names::looks_random;
use crate::request::number;
use crate::stated_time::Timestamp;

impl KeyFacts for Option<KeyView<'_>> {
    /// What is known about this token's lease at this node, or `None` if the key has had no lease with the token.
    fn token(&self, token: &[u8]) -> Option<TokenFacts> {
        let view = self.as_ref()?;
        let lease = &view.leases.all[view.lease_of_token(token)?];
        let copy = lease.at(view.mark.node);
        Some(TokenFacts {
            acquired_by: lease.acquired_by,
            is_token: lease.copies.iter().any(NodeLease::is_token),
            is_stored: copy.is_some_and(NodeLease::is_stored),
            is_open: copy.is_some_and(|copy| {
                let has_held = copy.was_stored || lease.is_open();
                has_held && copy.release.is_none() && !copy.has_failed()
            }),
            is_proved: copy.is_some_and(|copy| copy.certainty == Certainty::Proved),
            has_expired: copy.is_some_and(|copy| copy.has_expired() && !copy.is_retracted),
            has_just_expired: !lease.reuses_token()
                && copy.is_some_and(|copy| {
                    copy.has_expired() && view.mark.at - copy.expires < copy.ttl
                }),
            ttl: copy.map_or(0, |copy| copy.ttl),
        })
    }

    /// The token that this node has stored most recently, even if its lease has ended.
    fn last_token(&self) -> Option<&[u8]> {
        let view = self.as_ref()?;
        Some(view.leases.all.get(view.key.slots[view.slot].last?)?.token.reveal())
    }

    /// Finds the token of a former holder inside a longer argument, as when a library packs its arguments with
    /// MessagePack. With `may_hold`, the token of the key's latest lease counts too.
    fn token_in<'w>(&self, word: &'w [u8], may_hold: bool) -> Option<&'w [u8]> {
        let view = self.as_ref().filter(|_| word.len() > MIN_UNIQUE_TOKEN)?;
        let slot = &view.key.slots[view.slot];
        let mut recent = slot.last.iter().filter(|_| may_hold).chain(slot.former.iter().rev());
        recent.find_map(|id| {
            let lease = view.leases.all.get(*id)?;
            let token = find(word, lease.token.reveal())?;
            // A client whose encoding was wrong before has not lost its lock just now.
            let is_lost =
                !lease.is_superseded && lease.at(slot.node)?.problems().near_miss.is_none();
            (may_hold || is_lost).then_some(token)
        })
    }

    /// Whether this word is a part or the digest of a recent holder's value, as the owner field of a JSON value is.
    fn is_part_of_token(&self, word: &[u8]) -> bool {
        self.as_ref().is_some_and(|view| view.lease_containing(word).is_some())
    }

    /// Whether a plain `SET` of this value acquires the lock, because `EXISTS` or `WATCH` has just looked at the key.
    /// If any client has read the value with `GET`, the `SET` may instead be updating a counter, or renewing. In that
    /// case the value must look like a token, and the read must have been able to find the key free.
    fn was_checked(&self, value: &[u8]) -> bool {
        self.as_ref().is_some_and(|view| {
            let checked_at = view.key.slots[view.slot].checked_at;
            let is_recent = |at: i64| view.mark.at - at < WRITE_WITHIN;
            let is_like_token = || {
                let is_word_in_named_lock = view.key.signs.is_chosen && number(value).is_none();
                looks_random(value)
                    || Timestamp::of(value, view.mark.at).is_some()
                    || is_word_in_named_lock
            };
            let may_have_been_free = || view.holders().all(|copy| is_recent(copy.first.at));
            let follows_check = checked_at > 0 && is_recent(checked_at);
            follows_check
                && (view.key.signs.reads == 0 || (is_like_token() && may_have_been_free()))
        })
    }

    /// Whether both this value and the key's last token are timestamps, as in a lock that stores its own deadline.
    fn is_deadline(&self, value: &[u8]) -> bool {
        let is_time =
            |value| self.as_ref().is_some_and(|view| Timestamp::of(value, view.mark.at).is_some());
        is_time(value) && self.last_token().is_some_and(is_time)
    }

    fn has_release_script(&self) -> bool {
        self.as_ref().is_some_and(|view| view.key.habits.has_release_script)
    }

    /// Whether the log proves which token the key has.
    fn has_proved_holder(&self) -> bool {
        self.as_ref().is_some_and(|view| view.holders().any(NodeLease::is_proved))
    }
}

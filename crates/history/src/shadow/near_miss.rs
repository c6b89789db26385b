//! Renewals and releases whose token does not hold the key: which lease they were meant for.

use super::History;
use super::slot::{Place, Source};
use super::state::{Attempt, CLEAN_UP_WITHIN, LeaseId, NodeLease, Sender};
use crate::cause::Clue;
use crate::classify::roles::Role;
use crate::classify::script::looks_like_token;
use crate::classify::{Claim, Outcome};
use crate::names::{Token, looks_random, near_miss, says_lock, text};
use crate::report::Reason;

/// The lease of a token that went to the wrong key is looked for among so many of the latest.
const MAX_SEARCH: usize = 1_024;

impl Place<'_> {
    /// A renewal or a release. Returns it if it was refused and fits no lease of this key.
    pub(super) fn with_token(
        &mut self,
        claim: Claim<'_>,
        role: Role,
        source: Source<'_>,
    ) -> Option<(LeaseId, Attempt)> {
        let mark = self.mark;
        let attempt =
            Attempt { mark, script: source.script, role, has_succeeded: false, is_proved: true };
        if claim.token.is_empty() {
            if !self.blame_near_miss(claim.token, attempt, source) {
                self.key.cannot_explain(Reason::NoHolder, mark.command(), mark);
            }
            return None;
        }
        let whole = self.whole_token(claim);
        let mut claim = Claim { token: whole.as_ref().map_or(claim.token, Token::reveal), ..claim };
        let known = self.current(claim.token);
        known.into_iter().for_each(|id| self.follow(id, true));
        let copy = known.and_then(|id| self.leases.all[id].at(mark.node));
        let is_stored = copy.is_some_and(NodeLease::is_stored);
        let is_expected = copy.is_some_and(|copy| {
            copy.release.is_none() && (copy.was_stored || mark.at - copy.first.at < CLEAN_UP_WITHIN)
        });
        let is_stray = copy.is_none_or(|copy| copy.problems().is_stray);
        let may_succeed = is_stored && matches!(claim.outcome, Outcome::Done | Outcome::Unknown);
        let stranger = may_succeed.then(|| self.stranger(Some(claim.token), source)).flatten();
        if let Some(sender) =
            stranger.filter(|sender| role == Role::Release || *sender != Sender::DeniedClient)
        {
            self.key.is_lock = true;
            self.key.shares_token = true;
            self.meddle(sender, role, Some(Clue::SharedToken), source);
            if let Some((id, ttl)) = known.zip(claim.ttl).filter(|_| role == Role::Renew) {
                self.copy(id).set_ttl(mark, ttl);
            }
            return None;
        }
        match known {
            Some(id) if claim.outcome == Outcome::Rejected && is_stored => {
                self.key.is_lock = true;
                self.copy(id).problems_mut().rejection = Some(attempt);
                return None;
            }
            _ if claim.outcome == Outcome::Rejected => claim.outcome = Outcome::Unknown,
            Some(id) if !is_stored && claim.outcome != Outcome::Done => {
                self.judge_suspect(id, role, source)
            }
            Some(id) if role == Role::Release && claim.outcome != Outcome::Refused => {
                self.suspect_release(id, source);
            }
            Some(_) | None => {}
        }
        let id = if role == Role::Renew {
            self.renew(claim, source)
        } else {
            self.release(claim, source)
        };
        let is_foreign = self.leases.all[id].acquired_by.is_none() && !self.copy(id).was_stored;
        if claim.outcome != Outcome::Refused || is_expected || role == Role::Renew && !is_stray {
            return None;
        }
        let is_explained = self.blame_near_miss(claim.token, attempt, source)
            || is_foreign && role == Role::Release && self.blame_connection(attempt, source);
        if is_explained && !self.copy(id).was_stored {
            self.copy(id).problems_mut().is_stray = true;
        }
        (is_foreign && !is_explained).then_some((id, attempt))
    }

    /// The holder or former holder whose value contains this word.
    pub(super) fn lease_containing(&self, word: &[u8]) -> Option<LeaseId> {
        let slot = &self.key.slots[self.slot];
        let contains = |id: &LeaseId| {
            let value = self.leases.all.get(*id).map(|lease| lease.token.reveal());
            value.is_some_and(|value| {
                value.len() > word.len() && memchr::memmem::find(value, word).is_some()
            })
        };
        slot.holders
            .iter()
            .chain(slot.former.iter().rev())
            .copied()
            .find(contains)
            .filter(|_| looks_like_token(word))
    }

    /// The value that a token stands for, if scripts compare only a part of it, such as a field of JSON.
    fn whole_token(&mut self, claim: Claim<'_>) -> Option<Token> {
        let may_be_part = (claim.outcome == Outcome::Done || self.key.compares_part)
            && self.current(claim.token).is_none();
        let id = may_be_part.then(|| self.lease_containing(claim.token))??;
        self.key.compares_part = true;
        Some(self.leases.all[id].token.clone())
    }

    /// Returns whether a holder has a token like this one.
    fn blame_near_miss(&mut self, token: &[u8], attempt: Attempt, source: Source<'_>) -> bool {
        let slot = &self.key.slots[self.slot];
        let candidates = slot.holders.iter().chain(slot.former.iter().rev());
        let found = candidates.filter_map(|id| {
            let lease = self.leases.all.get(*id).filter(|lease| !lease.is_released())?;
            let is_far = !lease.at(slot.node)?.clients[0].shares_host(source.client);
            Some((is_far, *id, near_miss(lease.token.reveal(), token)?))
        });
        let Some((is_far, id, clue)) = found.min_by_key(|(is_far, ..)| *is_far) else {
            return false;
        };
        let has_come_back =
            !is_far && attempt.role == Role::Renew && self.copy(id).is_former_holder();
        if has_come_back && self.copy(id).may_come_back(attempt.mark.at) {
            self.fail(id, Attempt { is_proved: false, ..attempt });
        }
        self.key.is_lock |=
            clue != Clue::EmptyToken || looks_random(self.leases.all[id].token.reveal());
        self.copy(id).note_near_miss(attempt, clue);
        true
    }

    /// Returns whether the connection is that of a holder.
    fn blame_connection(&mut self, attempt: Attempt, source: Source<'_>) -> bool {
        let Some(&holder) = self.slot().holders.first() else { return false };
        let copy = self.copy(holder);
        let is_holder = copy.clients[0] == source.client;
        if is_holder {
            copy.note_near_miss(attempt, Clue::OtherToken);
            self.key.is_lock |= says_lock(&self.key.name);
        }
        is_holder
    }
}

impl NodeLease {
    /// Keeps the first since the last write.
    fn note_near_miss(&mut self, attempt: Attempt, clue: Clue) {
        let last_write = self.last_write.at;
        let known = &mut self.problems_mut().near_miss;
        known.take_if(|(known, _)| known.role == Role::Renew && known.mark.at < last_write);
        known.get_or_insert((attempt, clue));
    }
}

impl History {
    /// Looks for the token of `stray` under the same name with another prefix, or in another database.
    pub(super) fn blame_other_key(&mut self, stray: LeaseId, attempt: Attempt) {
        let lease = &self.leases.all[stray];
        let key = &self.keys[lease.key];
        let is_meant = |id: &LeaseId| {
            let other = &self.leases.all[*id];
            other.token == lease.token && other.key != lease.key && !other.is_released() && {
                let name = &self.keys[other.key].name;
                (name.ends_with(&key.name) || key.name.ends_with(name))
                    && other.at(attempt.mark.node).is_some_and(|copy| copy.was_stored)
            }
        };
        let Some(id) = self.leases.recent.iter().rev().take(MAX_SEARCH).copied().find(is_meant)
        else {
            return;
        };
        let clue = Clue::OtherKey(text(&key.name), key.database);
        self.leases.all[stray].at_mut(attempt.mark).problems_mut().is_stray = true;
        let meant = &mut self.leases.all[id];
        meant.at_mut(attempt.mark).note_near_miss(attempt, clue);
        self.keys[meant.key].is_lock = true;
    }
}

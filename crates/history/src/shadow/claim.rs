//! The entry for renewals and releases with a token: finds their lease and their sender.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{Attempt, CLEAN_UP_WITHIN, LeaseId, NodeLease, Sender};
use crate::cause::Clue;
use crate::classify::roles::Role;
use crate::classify::script::looks_like_token;
use crate::classify::{Claim, Outcome};
use crate::names::{Token, as_digest, digest_of};
use crate::report::Reason;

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
            if !self.match_similar_token(claim.token, attempt, source) {
                self.key.cannot_explain(Reason::NoHolder, mark.command(), mark);
            }
            return None;
        }
        let exact = self.current(claim.token);
        let whole = if exact.is_none() { self.whole_token(claim) } else { None };
        let mut claim = Claim { token: whole.as_ref().map_or(claim.token, Token::reveal), ..claim };
        let known = exact.or_else(|| self.current(whole.as_ref()?.reveal()));
        known.into_iter().for_each(|id| self.follow(id, true));
        if let Some(id) = known.filter(|_| claim.outcome != Outcome::Done) {
            self.undo_rewrite(id, claim.token, source.client);
        }
        let copy = known.and_then(|id| self.leases.all[id].at(mark.node));
        let is_stored = copy.is_some_and(NodeLease::is_stored);
        let is_expected = copy.is_some_and(|copy| {
            copy.release.is_none() && (copy.was_stored || mark.at - copy.first.at < CLEAN_UP_WITHIN)
        });
        let is_stray = copy.is_none_or(|copy| copy.problems().is_stray);
        let may_succeed = is_stored && matches!(claim.outcome, Outcome::Done | Outcome::Unknown);
        let sender_by_host =
            may_succeed.then(|| self.sender_by_host(Some(claim.token), source)).flatten();
        if let Some(sender) =
            sender_by_host.filter(|sender| role == Role::Release || *sender != Sender::DeniedClient)
        {
            self.note(Sign::HoldersToken);
            self.key.clients.shares_token = true;
            self.apply_from_non_holder(sender, role, Some(Clue::SharedToken), source);
            if let Some((id, ttl)) = known.zip(claim.ttl).filter(|_| role == Role::Renew) {
                self.copy(id).set_ttl(mark, ttl);
            }
            return None;
        }
        match known {
            Some(id) if claim.outcome == Outcome::Rejected && is_stored => {
                self.note(Sign::HoldersToken);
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
        let is_explained = self.match_similar_token(claim.token, attempt, source)
            || is_foreign
                && role == Role::Release
                && self.match_holders_connection(attempt, source);
        if is_explained && !self.copy(id).was_stored {
            self.copy(id).problems_mut().is_stray = true;
        }
        (is_foreign && !is_explained).then_some((id, attempt))
    }

    /// The holder or former holder whose value contains this word, or has it as its digest.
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
            .chain(slot.last_try.map(|last| last.lease))
            .find(contains)
            .filter(|_| looks_like_token(word))
            .or_else(|| self.lease_with_digest(word))
    }

    fn lease_with_digest(&self, word: &[u8]) -> Option<LeaseId> {
        let digest = as_digest(word)?;
        let slot = &self.key.slots[self.slot];
        let attempt = slot.last_try.map(|last| last.lease);
        let mut recent = slot.last.iter().chain(slot.former.iter().rev()).chain(&attempt).copied();
        recent.find(|id| {
            self.leases.all.get(*id).is_some_and(|it| digest_of(it.token.reveal()) == digest)
        })
    }

    /// The value that a token stands for, if it is its digest, or if scripts compare only a part of it, such as a field of JSON.
    fn whole_token(&mut self, claim: Claim<'_>) -> Option<Token> {
        if let Some(id) = self.lease_with_digest(claim.token) {
            return Some(self.leases.all[id].token.clone());
        }
        let may_be_part = claim.outcome == Outcome::Done || self.key.clients.compares_part;
        let id = may_be_part.then(|| self.lease_containing(claim.token))??;
        self.key.clients.compares_part = true;
        Some(self.leases.all[id].token.clone())
    }
}

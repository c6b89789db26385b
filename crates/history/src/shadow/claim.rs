//! The entry for renewals and releases with a token: finds their lease and their sender.

use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{CLEAN_UP_WITHIN, HolderCommand, LeaseId, NodeLease, Sender};
use crate::cause::Clue;
use crate::classify::roles::Role;
use crate::classify::script::looks_like_token;
use crate::classify::{Claim, Outcome};
use crate::names::{Token, as_digest, digest_of};
use crate::report::Reason;

impl KeyView<'_> {
    /// Applies a renewal or a release that names a token: finds its lease, checks whether the holder or another client
    /// with the same token has sent it, and updates the key. If it was refused and fits no lease of this key, returns
    /// it with the lease that stands for it, because it may have been meant for another key.
    pub(super) fn renew_or_release(
        &mut self,
        claim: Claim<'_>,
        role: Role,
        source: Source<'_>,
    ) -> Option<(LeaseId, HolderCommand)> {
        let mark = self.mark;
        let command = HolderCommand {
            mark,
            script: source.script,
            role,
            has_succeeded: false,
            is_proved: true,
        };
        if claim.token.is_empty() {
            if !self.match_similar_token(claim.token, command, source) {
                self.key.cannot_explain(Reason::NoHolder, mark.command(), mark);
            }
            return None;
        }
        // The command may name only a part or the digest of the stored value.
        let exact = self.lease_of_token(claim.token);
        let whole = if exact.is_none() { self.whole_token(claim) } else { None };
        let mut claim = Claim { token: whole.as_ref().map_or(claim.token, Token::reveal), ..claim };
        let known = exact.or_else(|| self.lease_of_token(whole.as_ref()?.reveal()));
        if let Some(id) = known {
            self.follow_from_other_node(id, true);
            if claim.outcome != Outcome::Done {
                self.undo_rewrite(id, claim.token, source.client);
            }
        }
        let copy = known.and_then(|id| self.leases.all[id].at(mark.node));
        let is_stored = copy.is_some_and(NodeLease::is_stored);
        let fits_own_lease = copy.is_some_and(|copy| copy.explains_failure(role, mark.at));
        match known {
            Some(id) if is_stored && self.apply_if_from_non_holder(id, claim, role, source) => {
                return None;
            }
            Some(id) if is_stored && claim.outcome == Outcome::Rejected => {
                self.note_sign(Sign::HoldersToken);
                self.copy(id).problems_mut().rejection = Some(command);
                return None;
            }
            _ if claim.outcome == Outcome::Rejected => claim.outcome = Outcome::Unknown,
            Some(id) if !is_stored && claim.outcome != Outcome::Done => {
                if self.apply_if_from_earlier_victim(id, role, source) {
                    return None;
                }
                self.judge_suspect(id, role, source);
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
        if claim.outcome != Outcome::Refused || fits_own_lease {
            return None;
        }
        self.match_intended_lease(id, claim.token, command, source)
    }

    /// Handles a renewal or release that finds the token of the holder `id`, but whose machine shows that another
    /// client has sent it. That happens if all clients use one value, such as `locked`. Returns whether this is the
    /// case.
    fn apply_if_from_non_holder(
        &mut self,
        id: LeaseId,
        claim: Claim<'_>,
        role: Role,
        source: Source<'_>,
    ) -> bool {
        if !matches!(claim.outcome, Outcome::Done | Outcome::Unknown) {
            return false;
        }
        // A client that was denied may clean up, but has no reason to renew.
        let is_plausible =
            |sender: &Sender| role == Role::Release || *sender != Sender::DeniedClient;
        let Some(sender) = self.sender_by_host(Some(claim.token), source).filter(is_plausible)
        else {
            return false;
        };
        self.note_sign(Sign::HoldersToken);
        self.key.habits.shares_token = true;
        self.apply_from_non_holder(sender, role, Some(Clue::SharedToken), source);
        if let Some(ttl) = claim.ttl.filter(|_| role == Role::Renew) {
            let mark = self.mark;
            self.copy(id).set_ttl(mark, ttl);
        }
        true
    }

    /// Looks for the lease of this key that a refused command was meant for: one with a similar token or, for a release
    /// with an unknown token, the holder on the same connection. `id` is the lease of the token that was sent. Returns
    /// it with the command if that token is unknown and nothing fits.
    fn match_intended_lease(
        &mut self,
        id: LeaseId,
        token: &[u8],
        command: HolderCommand,
        source: Source<'_>,
    ) -> Option<(LeaseId, HolderCommand)> {
        let is_unknown_token =
            self.leases.all[id].acquired_by.is_none() && !self.copy(id).was_stored;
        let is_unknown_release = is_unknown_token && command.role == Role::Release;
        let is_explained = self.match_similar_token(token, command, source)
            || (is_unknown_release && self.match_holders_connection(command, source));
        if is_explained && !self.copy(id).was_stored {
            self.copy(id).problems_mut().is_misdirected = true;
        }
        (is_unknown_token && !is_explained).then_some((id, command))
    }

    /// The holder, former holder or latest attempt whose value contains this word, or has it as its digest. A lock may
    /// store JSON with an owner field, and pass only the owner to its scripts.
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
            .chain(slot.last_attempt.map(|last| last.lease))
            .find(contains)
            .filter(|_| looks_like_token(word))
            .or_else(|| self.lease_with_digest(word))
    }

    /// The recent lease of this key whose token has this digest. `DELEX k IFDEQ` names a digest instead of the token.
    fn lease_with_digest(&self, word: &[u8]) -> Option<LeaseId> {
        let digest = as_digest(word)?;
        let slot = &self.key.slots[self.slot];
        let attempt = slot.last_attempt.map(|last| last.lease);
        let mut recent = slot.last.iter().chain(slot.former.iter().rev()).chain(&attempt).copied();
        recent.find(|id| {
            self.leases.all.get(*id).is_some_and(|it| digest_of(it.token.reveal()) == digest)
        })
    }

    /// The stored value that a presented token stands for, if the token is its digest or a part of it, such as a field
    /// of JSON. A part counts only once a command with a part has succeeded on this key. Until then, sending only a
    /// part may be the very mistake that makes the command fail.
    fn whole_token(&mut self, claim: Claim<'_>) -> Option<Token> {
        if let Some(id) = self.lease_with_digest(claim.token) {
            return Some(self.leases.all[id].token.clone());
        }
        let may_be_part = claim.outcome == Outcome::Done || self.key.habits.compares_part;
        let id = may_be_part.then(|| self.lease_containing(claim.token))??;
        self.key.habits.compares_part = true;
        Some(self.leases.all[id].token.clone())
    }
}

impl NodeLease {
    /// Whether a failed command with this token plausibly belongs to this copy, so that no other lease need be
    /// searched. It does for a holder that has not released yet, and for the prompt clean-up of a denied attempt. Any
    /// other renewal belongs to it too, unless earlier commands with the token were meant for another lease.
    fn explains_failure(&self, role: Role, now: i64) -> bool {
        let awaits_release =
            self.release.is_none() && (self.was_stored || now - self.first.at < CLEAN_UP_WITHIN);
        awaits_release || (role == Role::Renew && !self.problems().is_misdirected)
    }
}

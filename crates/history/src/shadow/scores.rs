//! The scores of a semaphore's holders. A trim ends the leases in its range, however long the key itself lasts.

use std::ops::RangeBounds;

use super::History;
use super::fields::WHOLE_KEY;
use super::slot::KeyView;
use super::state::{LeaseId, TOLERANCE};
use crate::cause::Clue;
use crate::classify::roles::Role;
use crate::classify::sorted_set::{Addition, Trim};
use crate::reply::Reply;
use crate::report::{Mark, Reason};
use crate::request::{Command, Request};
use crate::stated_time::Timestamp;
use crate::verb::Verb;

/// The score of a holder, if that is a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Score {
    lease: LeaseId,
    value: Timestamp,
    /// When the server stored it.
    stored_at: i64,
}

/// The commands of a request that change scores or trim by them. A script keeps its writes even if it then fails.
pub(super) fn commands_on_scores(request: &Request) -> impl Iterator<Item = Command<'_>> {
    let is_rejected = || !request.is_script() && matches!(request.reply, Some(Reply::Error(_)));
    request
        .commands()
        .filter(move |it| matches!(it.verb, Verb::ZAdd | Verb::ZRemRangeByScore) && !is_rejected())
}

impl History {
    /// Applies the scores and trims of a request to the holders that its keys have already. Returns whether any of those
    /// keys is followed.
    pub(super) fn change_scores(&mut self, request: &Request, mark: Mark) -> bool {
        let mut concerns_lock = false;
        for command in commands_on_scores(request) {
            let name = (command.database, command.word(1));
            let Some(mut view) = self.view(name, WHOLE_KEY, mark, false).0 else { continue };
            concerns_lock = true;
            let slot = view.slot();
            slot.scores.retain(|score| slot.holders.contains(&score.lease));
            if command.verb == Verb::ZAdd {
                view.set_scores(Addition(command), request.at);
            } else {
                view.trim(Trim::of(command, request.at));
            }
        }
        concerns_lock
    }

    /// Gives the holders that a request has added their scores.
    pub(super) fn score_new_holders(&mut self, request: &Request, mark: Mark) {
        for command in commands_on_scores(request).filter(|it| it.verb == Verb::ZAdd) {
            if let (Some(mut view), _) =
                self.view((command.database, command.word(1)), WHOLE_KEY, mark, false)
            {
                view.set_scores(Addition(command), request.at);
            }
        }
    }
}

impl KeyView<'_> {
    fn score_of(&mut self, lease: LeaseId) -> Option<Score> {
        self.slot().scores.iter().copied().find(|score| score.lease == lease)
    }

    fn set_scores(&mut self, addition: Addition<'_>, now: i64) {
        let stored_at = self.mark.at;
        for (score, member) in addition.pairs() {
            let holder = self.lease_of_token(member).filter(|id| self.slot().holders.contains(id));
            let Some(lease) = holder else { continue };
            let new = Timestamp::of(score, now).filter(|_| addition.is_followed());
            match self.score_of(lease).zip(new) {
                Some((old, new)) if !addition.replaces(old.value, new) => {
                    if new > old.value {
                        self.note_futile_renewal(lease, self.mark);
                    }
                }
                Some(_) | None => {
                    let scores = &mut self.slot().scores;
                    scores.retain(|score| score.lease != lease);
                    scores.extend(new.map(|value| Score { lease, value, stored_at }));
                }
            }
        }
    }

    fn note_futile_renewal(&mut self, lease: LeaseId, mark: Mark) {
        let renewal = self.inferred_failure(Role::Renew, mark);
        self.copy(lease).problems_mut().near_miss = Some((renewal, Clue::ScoreUnchanged));
    }

    /// Ends the leases that a trim removes. If its limit or a holder's score is no time, we cannot tell which those are.
    fn trim(&mut self, trim: Option<Trim>) {
        let mut is_understood = true;
        for lease in self.slot().holders.clone() {
            match (trim, self.score_of(lease)) {
                (Some(trim), Some(score)) if trim.scores.contains(&score.value) => {
                    self.expire_member(score, trim.cutoff.since(score.value));
                }
                (Some(_), Some(_)) => {}
                // A log that was saved without its scores still shows that a member is younger than the limit.
                (Some(trim), None) if trim.cutoff.left_at(self.copy(lease).last_write.at) < 0 => {}
                (None, _) | (_, None) => is_understood = false,
            }
        }
        if !is_understood {
            self.key.cannot_explain(
                Reason::UnknownEffect,
                Verb::ZRemRangeByScore.name().to_owned(),
                self.mark,
            );
        }
    }

    /// Ends a lease as of the time from which a trim would have removed it. That was `overdue` ago.
    fn expire_member(&mut self, score: Score, overdue: i64) {
        let last_write = self.copy(score.lease).last_write;
        let expires = (self.mark.at - overdue).max(last_write.at).min(self.mark.at - 1);
        let copy = self.copy(score.lease);
        copy.expires = expires;
        copy.is_trimmed = true;
        copy.ttl = (expires - score.stored_at).max(TOLERANCE);
        copy.full_ttl = copy.ttl;
        // A plain `EXPIRE` renews the whole key, and may come from any holder.
        if last_write.at > score.stored_at && last_write.verbs[0].is_some_and(Verb::is_script) {
            self.note_futile_renewal(score.lease, last_write);
        }
        self.catch_up();
    }
}

//! The rule that nothing is dropped. A lease without a finding must be healthy: each command of its holder has
//! found its token, and only its release or its TTL has ended it. A denied attempt may be cleaned up, and a
//! release sent again. Any other command is unexplained.

use super::Judge;
use super::blocked::MIN_STUCK;
use crate::cause::Cause;
use crate::classify::roles::Role;
use crate::report::{BlindSpot, LeaseEnd, Mark, Meaning, Reason};
use crate::shadow::state::{CLEAN_UP_WITHIN, NodeLease, Trust};

impl Judge<'_> {
    /// For a lease without a finding. What a minority of the nodes shows has its own warnings.
    pub(crate) fn unexplained(&self) -> Option<(Reason, Mark)> {
        let mut odd = self.lease.copies.iter().filter_map(|copy| self.oddity(copy));
        let Some(first) = odd.next() else {
            let attempt = self.unconfirmed_attempt().or_else(|| self.denial_without_holder());
            return attempt.map(|mark| (Reason::UnconfirmedAttempt, mark));
        };
        let nodes = 1 + odd.count();
        let counts = if self.is_held { self.costs_majority(nodes) } else { nodes >= self.quorum };
        (counts || first.0.is_unclassified()).then_some(first)
    }

    fn oddity(&self, copy: &NodeLease) -> Option<(Reason, Mark)> {
        let problems = copy.problems();
        if problems.is_stray || copy.has_moved {
            return None;
        }
        let is_renewal = |attempt: &_| {
            !self.is_held && !self.key.clients.renews_first && self.role(attempt).0 == Role::Renew
        };
        let refusal = problems.refusal.as_ref().map(|(failure, _)| failure.attempt);
        let failure = problems
            .failure
            .as_ref()
            .map(|failure| failure.attempt)
            .filter(|_| !problems.is_read_elsewhere);
        let removal = problems.loss.as_ref().filter(|loss| {
            let has_ended = self.released_at(copy).is_some() || self.lease.is_released();
            !has_ended
                && copy.trust > Trust::Guessed
                && problems.gap.is_none()
                && loss.cause != Cause::TakenAfterExpiry
        });
        // An attempt just before the log may be cleaned up in it.
        let release = copy.release.filter(|release| {
            self.lease.acquired_by.is_none()
                && self.lease.stored().count() == 0
                && release.is_proved
                && self.role(release).0 == Role::Release
                && self.node(copy).covers(release.mark.at, CLEAN_UP_WITHIN)
        });
        let near_miss = problems.near_miss.as_ref().map(|(attempt, _)| *attempt);
        let late_renewal = problems.late_renewal.filter(|_| self.lease.stored().count() == 0);
        // A holder that has lost its majority may store its key again, and go on renewing.
        let is_repair =
            self.quorum > 1 && self.lease.follows_own_hold && self.lease.has_unique_token();
        let second_release = problems.second_release.as_ref().map(|second| second.attempt);
        let second_release = second_release
            .filter(|it| !self.is_release_repeated(copy) && self.role(it).0 == Role::Release);
        let found = [
            (
                Reason::OnlyRead,
                refusal.filter(|attempt| !self.role(attempt).1).map(|attempt| attempt.mark),
            ),
            (
                Reason::RenewalWithoutGrant,
                problems
                    .unexplained
                    .filter(|_| !is_repair)
                    .or(late_renewal)
                    .filter(is_renewal)
                    .map(|attempt| attempt.mark),
            ),
            (Reason::ReleaseWithoutGrant, release.map(|attempt| attempt.mark)),
            (
                Reason::Failed,
                failure
                    .or(second_release)
                    .filter(|_| self.is_held)
                    .or(near_miss)
                    .map(|attempt| attempt.mark),
            ),
            (Reason::RemovedWhileHeld, removal.filter(|_| self.is_held).map(|loss| loss.mark)),
        ];
        found.into_iter().find_map(|(reason, mark)| Some((reason, mark?)))
    }

    /// The attempt seems to have got the lock and kept it in silence, but so would each one against an older key.
    pub(crate) fn unconfirmed_attempt(&self) -> Option<Mark> {
        let is_doubtful = |copy: &&NodeLease| {
            copy.trust < Trust::Proved && copy.has_denied && copy.renewals_sent == 0
        };
        let copy = self
            .lease
            .stored()
            .find(is_doubtful)
            .filter(|_| self.is_held && !self.key.has_had_holder)?;
        let denied_until = copy.blocked.as_ref().map_or(0, |blocked| blocked.last.at);
        let is_open = match self.end().0 {
            LeaseEnd::Expired => true,
            LeaseEnd::Held => {
                copy.trust == Trust::Guessed && denied_until - copy.first.at > MIN_STUCK
            }
            LeaseEnd::Released | LeaseEnd::Removed => false,
        };
        (is_open || copy.may_be_waiter()).then_some(copy.first)
    }

    /// Attempts have been denied for a while, and the whole log shows no holder.
    fn denial_without_holder(&self) -> Option<Mark> {
        let copy = self.lease.copies.iter().find(|copy| copy.has_attempt)?;
        let occupant = self.key.slots[self.key.slot(copy.first.node)?].occupant.as_ref()?;
        let (since, meaning) = occupant.shown_by;
        let is_unseen =
            !self.key.has_had_holder && self.key.signs.grants == 0 && !self.key.has_held_neighbour;
        let is_old = meaning == Meaning::Denied && copy.first.at - since.at > MIN_STUCK;
        (is_unseen && (is_old || occupant.is_from_start && occupant.released_at < copy.first.at))
            .then_some(copy.first)
    }

    /// Someone on the holder's connection has read the key after the lease was lost.
    pub(super) fn unclear_question(&self) -> Option<Mark> {
        self.lease.stored().find_map(|copy| {
            let attempt = copy.problems().failure.as_ref()?.attempt;
            (attempt.role == Role::Query && !copy.problems().is_read_elsewhere)
                .then_some(attempt.mark)
        })
    }

    /// For a lease that was held: why its lock can fail without a trace.
    pub(crate) fn blind_spot(&self) -> Option<BlindSpot> {
        let key = self.key;
        let has_unknown_outcomes = self.lease.stored().any(|copy| copy.unknown_outcomes > 0);
        if key.clients.shares_token {
            Some(BlindSpot::SharedToken)
        } else if key.clients.renews_by_storing {
            Some(BlindSpot::RenewalStoresKey)
        } else if key.log.has_replies {
            key.log.has_unknown_scripts.then_some(BlindSpot::UnknownScripts)
        } else if !key.clients.checks_token
            && (key.clients.skips_token || !key.has_had_holder && self.end().0 == LeaseEnd::Expired)
        {
            Some(BlindSpot::NoToken)
        } else {
            has_unknown_outcomes.then_some(BlindSpot::NoReplies)
        }
    }
}

//! The rule that nothing is dropped. A lease without a finding must be healthy: each command of its holder has
//! found its token, and only its release or its TTL has ended it. A denied attempt may be cleaned up, and a
//! release sent again. Any other command is unexplained.

use super::Judge;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{BlindSpot, LeaseEnd, Mark, Meaning, Reason};
use crate::shadow::state::{CLEAN_UP_WITHIN, Certainty, HolderCommand, Key, MIN_STUCK, NodeLease};

impl Judge<'_> {
    /// For a lease without a finding: a command that does not fit a healthy lease, so that the report does not pass it
    /// in silence. What only a minority of the nodes shows has its own warnings, and is left out unless
    /// [`Reason::is_unclassified`] is true for it.
    pub(crate) fn unexplained(&self) -> Option<(Reason, Mark)> {
        let mut at_nodes = self.lease.copies.iter().filter_map(|copy| self.unexplained_at(copy));
        let Some((reason, mark)) = at_nodes.next() else {
            let attempt = self.unconfirmed_attempt().or_else(|| self.denial_without_holder());
            return attempt.map(|mark| (Reason::UnconfirmedAttempt, mark));
        };
        let nodes = 1 + at_nodes.count();
        let affects_majority =
            if self.is_held { self.costs_majority(nodes) } else { nodes >= self.quorum };
        (affects_majority || reason.is_unclassified()).then_some((reason, mark))
    }

    /// A command at one node that does not fit a healthy lease, with the first reason that applies. A copy is skipped
    /// if its commands are accounted for elsewhere: under the lease that they were meant for, or at the server to which
    /// the lease has moved.
    fn unexplained_at(&self, copy: &NodeLease) -> Option<(Reason, Mark)> {
        if copy.problems().is_misdirected || copy.has_moved {
            return None;
        }
        let found = [
            (Reason::OnlyRead, self.read_of_unknown_role(copy)),
            (Reason::RenewalWithoutGrant, self.renewal_without_grant(copy)),
            (Reason::ReleaseWithoutGrant, self.release_without_grant(copy)),
            (Reason::Failed, self.failed_command(copy)),
            (Reason::RemovedWhileHeld, self.removal_while_held(copy)),
        ];
        found.into_iter().find_map(|(reason, mark)| Some((reason, mark?)))
    }

    /// A script that has only read a key that had its token, and whose role we do not know. It may be a harmless query,
    /// or a write that the server refused.
    fn read_of_unknown_role(&self, copy: &NodeLease) -> Option<Mark> {
        let (failure, _) = copy.problems().refused_write.as_ref()?;
        let (_, is_known) = self.role_and_is_known(&failure.command);
        (!is_known).then_some(failure.command.mark)
    }

    /// A failed renewal of a lease that never had the lock, as from a client that ignores its denial. It is expected of
    /// clients that try to renew before they acquire, as the followers of a leader do.
    fn renewal_without_grant(&self, copy: &NodeLease) -> Option<Mark> {
        if self.is_held || self.key.habits.renews_first {
            return None;
        }
        // A Redlock holder that has lost its majority may store its key again, and go on renewing.
        let is_repair =
            self.quorum > 1 && self.lease.follows_own_hold && self.lease.has_unique_token();
        let problems = copy.problems();
        let late_renewal = problems.late_renewal.filter(|_| !self.lease.was_stored_anywhere());
        let renewal = problems.renewal_without_grant.filter(|_| !is_repair).or(late_renewal)?;
        (self.role(&renewal) == Role::Renew).then_some(renewal.mark)
    }

    /// A failed release of a token that the log shows no attempt for. One at the very start of the log is excused,
    /// because it may clean up an attempt from just before.
    fn release_without_grant(&self, copy: &NodeLease) -> Option<Mark> {
        let release = copy.release.filter(|release| release.is_proved)?;
        let is_unknown_token =
            self.lease.acquired_by.is_none() && !self.lease.was_stored_anywhere();
        let would_show_attempt =
            self.node(copy).has_complete_log_for(release.mark.at, CLEAN_UP_WITHIN);
        (is_unknown_token && would_show_attempt && self.role(&release) == Role::Release)
            .then_some(release.mark)
    }

    /// A command that was meant for the lease and did not find its token. Two cases are excused: a `GET` from a
    /// connection that the holder never used, and a release that was merely sent again. If the lease never had the
    /// lock, only a command that named a wrong token or key counts.
    fn failed_command(&self, copy: &NodeLease) -> Option<Mark> {
        let problems = copy.problems();
        let failure = problems.failure.as_ref().filter(|_| !problems.is_read_on_other_connection);
        let is_unexcused = |command: &HolderCommand| {
            !self.is_release_repeated(copy) && self.role(command) == Role::Release
        };
        let second_release =
            problems.second_release.as_ref().map(|second| second.command).filter(is_unexcused);
        let near_miss = problems
            .near_miss
            .as_ref()
            .filter(|(_, clue)| *clue != Clue::ScoreUnchanged)
            .map(|(command, _)| *command);
        let of_holder = failure.map(|failure| failure.command).or(second_release);
        of_holder.filter(|_| self.is_held).or(near_miss).map(|command| command.mark)
    }

    /// The command that removed a held key whose holder never came back, such as a `DEL` or `FLUSHALL`. It may be a
    /// clean-up after a crash, or may have let a second holder in. Replacing a stored deadline that has passed is how
    /// such locks expire, and does not count.
    fn removal_while_held(&self, copy: &NodeLease) -> Option<Mark> {
        let problems = copy.problems();
        let loss = problems.loss.as_ref().filter(|loss| loss.cause != Cause::TakenAfterExpiry)?;
        let is_released = self.released_at(copy).is_some() || self.lease.is_released();
        let was_surely_held =
            self.is_held && copy.certainty > Certainty::Guessed && problems.gap.is_none();
        (was_surely_held && !is_released).then_some(loss.mark)
    }

    /// The attempt of a lease that only seems to have had the lock. `MONITOR` does not show whether `SET NX` succeeded.
    /// If nobody ever renews or releases the key while others keep trying, a key from before the log may have denied
    /// all of them, including this one.
    pub(crate) fn unconfirmed_attempt(&self) -> Option<Mark> {
        if !self.is_held || self.key.has_had_holder {
            return None;
        }
        let is_unconfirmed = |copy: &&NodeLease| {
            copy.certainty < Certainty::Proved
                && copy.has_inferred_denial
                && copy.renewals_sent == 0
        };
        let copy = self.lease.stored_copies().find(is_unconfirmed)?;
        let denied_until = copy.blocked.as_ref().map_or(0, |blocked| blocked.last.at);
        let is_silent_too_long = match self.how_it_ended() {
            LeaseEnd::Expired => true,
            LeaseEnd::Held => {
                copy.certainty == Certainty::Guessed && denied_until - copy.first.at > MIN_STUCK
            }
            LeaseEnd::Released | LeaseEnd::Removed => false,
        };
        (is_silent_too_long || copy.may_be_waiter()).then_some(copy.first)
    }

    /// The denied attempt of this lease, if the whole log shows no holder who could have denied it. The lock may then
    /// be stuck. Attempts must have been denied for a while, or a live capture must have found the key at its start.
    fn denial_without_holder(&self) -> Option<Mark> {
        let copy = self.lease.copies.iter().find(|copy| copy.has_attempt)?;
        let occupant = self.key.occupant(copy.first.node)?;
        let has_seen_holder =
            self.key.has_had_holder || self.key.signs.grants > 0 || self.key.has_held_other_key;
        let has_denied_for_long =
            occupant.meaning == Meaning::Denied && copy.first.at - occupant.mark.at > MIN_STUCK;
        let is_unattended = occupant.is_from_start && occupant.released_at < copy.first.at;
        (!has_seen_holder && (has_denied_for_long || is_unattended)).then_some(copy.first)
    }

    /// A read of the key on the holder's connection after the lease was lost. The holder may have checked its token,
    /// found it gone, and rightly sent no release.
    pub(super) fn unclear_query(&self) -> Option<Mark> {
        self.lease.stored_copies().find_map(|copy| {
            let command = copy.problems().failure.as_ref()?.command;
            (command.role == Role::Query && !copy.problems().is_read_on_other_connection)
                .then_some(command.mark)
        })
    }

    /// For a lease that was held: why its kind of lock can fail without a trace in the log, so that the report can
    /// qualify a pass. For example, a `DEL` without a token looks the same whether or not the key was still the
    /// sender's.
    pub(crate) fn blind_spot(&self) -> Option<BlindSpot> {
        let Key { habits, log, has_had_holder, .. } = self.key;
        let is_left_to_expire = || !has_had_holder && self.how_it_ended() == LeaseEnd::Expired;
        if habits.shares_token {
            Some(BlindSpot::SharedToken)
        } else if habits.renews_by_storing {
            Some(BlindSpot::RenewalStoresKey)
        } else if log.has_replies {
            log.has_unknown_scripts.then_some(BlindSpot::UnknownScripts)
        } else if !habits.checks_token && (habits.skips_token || is_left_to_expire()) {
            Some(BlindSpot::NoToken)
        } else {
            let has_unknown_outcomes =
                self.lease.stored_copies().any(|copy| copy.unknown_outcomes > 0);
            has_unknown_outcomes.then_some(BlindSpot::NoReplies)
        }
    }
}

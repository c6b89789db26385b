//! Whether a lease was lost. `failure` describes a loss that the holder has noticed, and `ending` names the cause.

use super::Judge;
use super::ending::{Ending, Expiry};
use crate::cause::{Cause, Clue};
use crate::classify::roles::{PLAIN, Role};
use crate::report::{Incident, LeaseEnd, Mark, Meaning, SecondHolder};
use crate::shadow::node::Loss;
use crate::shadow::state::{Certainty, NodeLease, ROUND, TOLERANCE};

/// After this many plain deletions and no release with a token, we assume that the key's clients release with `DEL`.
const USUAL_DELETIONS: u32 = 3;

impl Judge<'_> {
    /// The incident of a lease that lost the lock while its client relied on it. Usually the holder has come back and
    /// missed its token. Without that, renewals that went astray or a removal of the key may still show a loss. A lease
    /// without a grant in the log can have been lost too, because only a holder renews.
    pub(super) fn loss(&self) -> Option<Incident> {
        if !self.is_held {
            return self
                .loss_of_plain_store()
                .or_else(|| self.loss_of_earlier_lease())
                .or_else(|| self.loss_after_hidden_grant());
        }
        if self.lease.is_lost {
            let at_node = |copy: &NodeLease| self.failure(copy, copy.problems().failure.as_ref()?);
            return self.join(self.lease.stored_copies().filter_map(at_node).collect());
        }
        if let Some(incident) = self.at_enough_nodes(|copy| self.misdirected_renewals(copy)) {
            return Some(incident);
        }
        let incidents: Vec<_> =
            self.lease.stored_copies().filter_map(|copy| self.unnoticed_loss(copy)).collect();
        // If another lease has won a majority, the nodes that are left to this one must be too few.
        (self.costs_majority(incidents.len()) || self.lease.successor.is_some())
            .then(|| self.join(incidents))?
    }

    /// Reports a lease that has expired at a majority of the nodes, while its holder went on at the others. No command
    /// of it has failed in the logs, because none has reached that majority. A node counts only if its log goes on
    /// beyond the expiry.
    pub(super) fn loss_out_of_reach(&self) -> Option<Incident> {
        if self.quorum == 1 || !self.is_held {
            return None;
        }
        let last_renewal = |copy: &NodeLease| copy.last_renewal.map(|_| copy.last_write);
        let released = self.lease.copies.iter().filter_map(|copy| Some(copy.release?.mark));
        let (last, meaning) = match released.min_by_key(|mark| mark.at) {
            Some(release) => (release, Meaning::Released),
            None => {
                let renewals = self.lease.copies.iter().filter_map(last_renewal);
                (renewals.max_by_key(|mark| mark.at)?, Meaning::Renewed)
            }
        };
        self.at_enough_nodes(|copy| {
            let node = self.node(copy);
            let has_expired = copy.expires + TOLERANCE < last.at.min(node.stats.last)
                && copy.gone_at.is_none_or(|at| at == copy.expires)
                && !node.has_gap_after(copy.last_write);
            has_expired.then(|| {
                let second = self.second_holder(last.at);
                let ending =
                    Ending::Expired(Expiry { was_taken: second.is_some(), ..Expiry::default() });
                let lines = [(copy.last_write, Meaning::Renewed), (last, meaning)];
                self.incident(self.cause(copy, ending), copy, &lines).with_second_holder(second)
            })
        })
    }

    /// The next holder, if it got the lock by `deadline` while this lease was not released.
    pub(super) fn second_holder(&self, deadline: i64) -> Option<&SecondHolder> {
        let (_, second) = self.lease.successor.as_deref()?;
        (second.mark.at <= deadline).then_some(second)
    }

    /// The line at which the next holder got the lock while this lease was not released.
    pub(super) fn line_of_successor(&self) -> Option<(Mark, Meaning)> {
        let (_, second) = self.lease.successor.as_deref()?;
        Some((second.mark, Meaning::TakenByAnother))
    }

    /// Whether a `DEL` without a token was the holder's own release. It cannot be if the key's clients release with a
    /// token, or if the holder came back afterwards. Otherwise it is if it came on the holder's connection, or if such
    /// deletions are the usual way to release this key.
    pub(super) fn is_release(&self, loss: &Loss) -> bool {
        let habits = &self.key.habits;
        if habits.checks_token || loss.is_from_non_holder {
            return false;
        }
        // If workers release what other machines have locked, a worker may do so just after it was denied itself.
        let is_by_worker = loss.clue == Some(Clue::AfterDenial) && habits.crosses_hosts;
        let is_own_or_usual = loss.is_own || habits.deletions >= USUAL_DELETIONS;
        is_by_worker || (loss.cause == Cause::DeletedByThirdParty && is_own_or_usual)
    }

    /// Reports a lease that expired although its holder renewed in time, because the renewal named a wrong token or
    /// key. The holder need not have noticed. A renewal that the server rejected is reported by another check.
    fn misdirected_renewals(&self, copy: &NodeLease) -> Option<Incident> {
        if !copy.has_expired() || self.lease.is_released() {
            return None;
        }
        let (clue, mark) = self.ineffective_renewal(copy, copy.last_write.at, copy.expires)?;
        let mark = mark.filter(|_| clue != Clue::RenewalRejected)?;
        let second = self.second_holder(crate::NEVER);
        let mut lines = vec![(copy.last_write, Meaning::Renewed), (mark, Meaning::RenewalFailed)];
        lines.extend(second.map(|second| (second.mark, Meaning::TakenByAnother)));
        let ending = Ending::Expired(Expiry { despite_renewals: true, ..Expiry::default() });
        Some(Incident { clue: Some(clue), ..self.incident(self.cause(copy, ending), copy, &lines) })
    }

    /// Reports that a second server has granted the lock while this lease held it at the first, as the old and the new
    /// primary may in a failover. `MONITOR` does not show whether `SET NX` succeeded, so the second client must have
    /// acted as a holder, and the first grant must be more than a guess.
    pub(super) fn two_primaries(&self) -> Option<Incident> {
        let (id, second) =
            self.lease.successor.as_deref().filter(|_| self.quorum == 1 && self.is_held)?;
        let other = self.leases.all.get(*id)?.at(second.mark.node)?;
        let copy = self.lease.stored_copies().next()?;
        let has_acted = |copy: &NodeLease| {
            copy.certainty == Certainty::Proved
                || copy.renewals.count > 0
                || copy.is_removed_by_holder()
        };
        let (_, end) = self.end();
        let until = end.min(self.node(copy).stats.last);
        let is_same_server = self.lease.at(second.mark.node).is_some_and(|copy| copy.was_stored);
        let overlaps = second.mark.at <= until - ROUND;
        let were_both_granted =
            has_acted(other) && (has_acted(copy) || copy.certainty > Certainty::Guessed);
        if is_same_server || !overlaps || !were_both_granted {
            return None;
        }
        let mut lines = vec![(second.mark, Meaning::TakenByAnother)];
        lines.extend(copy.release.map(|release| (release.mark, Meaning::Released)));
        let is_proved = |copy: &NodeLease| copy.is_proved() && copy.has_attempt;
        Some(Incident {
            is_seen: is_proved(copy)
                && is_proved(other)
                && copy.release.is_some_and(|release| release.has_succeeded),
            nodes: vec![
                copy.first.node.min(second.mark.node).into(),
                copy.first.node.max(second.mark.node).into(),
            ],
            second_holder: Some(second.token.clone()),
            ..self.incident(Cause::TwoPrimaries, copy, &lines)
        })
    }

    /// Whether another client got the lock within this lease's TTL, because some connection had removed the key. If the
    /// holder never comes back, that is either a clean-up after its crash or two holders, so it is only counted.
    pub(crate) fn is_replaced(&self) -> bool {
        let has_culprit = |copy: &NodeLease| {
            copy.problems().loss.as_ref().is_some_and(|loss| loss.culprit.is_some())
        };
        let is_taken_within_ttl =
            || self.second_holder(self.promised_until() - TOLERANCE).is_some();
        let is_removed = self.lease.successor.is_some() && self.how_it_ended() == LeaseEnd::Removed;
        is_removed && is_taken_within_ttl() && self.lease.stored_copies().any(has_culprit)
    }

    /// Reports a key that was removed at this node, although the holder has not come back to notice. A `DEL` or a flush
    /// may be a deliberate clean-up after a crashed holder, and is not reported. We report only another client's
    /// release, and an accident that let a second holder in before the TTL ended.
    fn unnoticed_loss(&self, copy: &NodeLease) -> Option<Incident> {
        let loss = copy
            .problems()
            .loss
            .as_ref()
            .filter(|loss| !loss.is_exchange && !self.is_release(loss))
            .filter(|_| copy.release.is_none() || copy.has_failed())?;
        let second = self.second_holder(self.promised_until() - TOLERANCE);
        let is_accident = self.is_accident(loss);
        // If the log's times do not advance, the key may simply have expired.
        let was_held_until_then =
            copy.is_proved() && copy.last_write.at < loss.mark.at && !self.lease.is_released();
        let has_let_another_in = is_accident && was_held_until_then && second.is_some();
        if loss.cause != Cause::DeletedByAnothersRelease && !has_let_another_in {
            return None;
        }
        let mut lines = vec![(copy.last_write, Meaning::Renewed)];
        lines.extend(second.map(|second| (second.mark, Meaning::TakenByAnother)));
        lines.push((loss.mark, Meaning::Removed));
        Some(Incident {
            is_seen: is_accident && loss.cause != Cause::GoneEarly,
            clue: loss.clue.clone(),
            culprit: loss.culprit.clone(),
            second_holder: second.map(|second| second.token.clone()),
            ..self.incident(self.cause(copy, Ending::Removed(loss)), copy, &lines)
        })
    }

    /// Whether a loss cannot be a deliberate clean-up after a crash: the server has lost the key, or the next holder
    /// has taken the lock by force, with a `SET` of its own token without `NX`. An overwrite also counts as that if the
    /// log shows no acquisition by the next holder.
    fn is_accident(&self, loss: &Loss) -> bool {
        let is_taken_by_force = self.lease.successor.as_deref().is_some_and(|(id, second)| {
            second.mark == loss.mark
                || self.leases.all.get(*id).is_some_and(|next| next.acquired_by.is_none())
        });
        (loss.cause == Cause::Overwritten && is_taken_by_force)
            || matches!(loss.cause, Cause::GoneEarly | Cause::RestartedEmpty | Cause::ClockJumped)
    }

    /// Reports a client that has stored its token without `NX`, and has missed it after another such write.
    fn loss_of_plain_store(&self) -> Option<Incident> {
        self.at_majority(self.lease.copies.iter(), |copy| {
            let replaced = copy.problems().replaced.as_deref()?;
            let (own, next) = (replaced.own.as_ref()?, &replaced.next);
            let is_token = self.overwriter(copy).is_some();
            let cause = match (next.mark.at <= own.expires, is_token) {
                (true, _) => Cause::Overwritten,
                (false, true) => Cause::TakenAfterExpiry,
                (false, false) => Cause::ExpiredNobodyHolds,
            };
            let lines = [
                (own.mark, Meaning::Acquired),
                (next.mark, if is_token { Meaning::TakenByAnother } else { Meaning::Removed }),
                (replaced.command.mark, self.meaning_of_failure(copy, &replaced.command)?),
            ];
            Some(Incident {
                clue: Some(Clue::WithoutNx),
                second_holder: is_token.then(|| next.value.clone()),
                ..self.incident(cause, copy, &lines)
            })
        })
    }

    /// Reports the loss of a lease whose `SET NX` we took for denied. Its client has sent a renewal, which only a
    /// holder does, so the attempt was granted after all, and the failure of that renewal is a loss. This does not
    /// apply if the denial is certain, or if the renewal may belong to an earlier lease with the same token.
    fn loss_after_hidden_grant(&self) -> Option<Incident> {
        let is_surely_denied = self.key.log.has_replies || self.lease.was_denied;
        if self.lease.acquired_by != Some(PLAIN) || self.lease.reuses_token() || is_surely_denied {
            return None;
        }
        self.at_majority(self.lease.copies.iter(), |copy| {
            let failure = copy.problems().failure.as_ref().map(|failure| failure.command);
            let renewal = copy.problems().renewal_without_grant.or(failure)?;
            let ending = if renewal.mark.at - copy.first.at > copy.ttl {
                Ending::Expired(Expiry::default())
            } else {
                Ending::Vanished { from: copy.first.at, until: renewal.mark.at, gap: None }
            };
            let cause = self.cause(copy, ending);
            (copy.has_attempt && renewal.is_proved && self.has_known_role(&renewal, Role::Renew))
                .then(|| self.incident(cause, copy, &[(renewal.mark, Meaning::RenewalFailed)]))
        })
    }

    /// Reports the expiry of a lease that began before the log. The log shows no command of it for a whole TTL, and
    /// then a renewal that fails. We assume the longest TTL that other holders of the key have used.
    fn loss_of_earlier_lease(&self) -> Option<Incident> {
        let began_before_log = self.lease.acquired_by.is_none() && !self.lease.reuses_token();
        let ttl = self.key.ttl.filter(|_| began_before_log)?;
        self.at_majority(self.lease.copies.iter(), |copy| {
            let renewal = copy
                .problems()
                .renewal_without_grant
                .filter(|renewal| renewal.is_proved && self.has_known_role(renewal, Role::Renew))?;
            let lines = [(renewal.mark, Meaning::RenewalFailed)];
            self.node(copy).has_complete_log_for(renewal.mark.at, ttl).then(|| {
                let second =
                    copy.problems().refusals.as_ref().and_then(|refusals| refusals.rival.as_ref());
                let ending =
                    Ending::Expired(Expiry { was_taken: second.is_some(), ..Expiry::default() });
                self.incident(self.cause(copy, ending), copy, &lines).with_second_holder(second)
            })
        })
    }
}

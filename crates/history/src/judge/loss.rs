//! Whether a lease was lost, and the lines that show it. `ending` names the cause.

use super::Judge;
use super::ending::{Ending, Expiry};
use crate::cause::{Cause, Clue};
use crate::classify::roles::{PLAIN, Role};
use crate::report::{Incident, LeaseEnd, Meaning, SecondHolder};
use crate::shadow::node::Loss;
use crate::shadow::silence::Neighbour;
use crate::shadow::state::{Attempt, Failure, NodeLease, ROUND, TOLERANCE, Trust};

/// After so many deletions and no release with a token, that is how the clients release.
const USUAL_DELETIONS: u32 = 3;

impl Judge<'_> {
    pub(super) fn loss(&self) -> Option<Incident> {
        if !self.is_held {
            return self.loss_of_earlier_lease().or_else(|| self.loss_after_hidden_grant());
        }
        if self.lease.is_lost {
            let at_node = |copy: &NodeLease| self.failure(copy, copy.problems().failure.as_ref()?);
            return self.join(self.lease.stored().filter_map(at_node).collect());
        }
        if let Some(incident) = self.at_enough_nodes(|copy| self.misdirected_renewals(copy)) {
            return Some(incident);
        }
        let incidents: Vec<_> =
            self.lease.stored().filter_map(|copy| self.unnoticed_loss(copy)).collect();
        // With another majority, the nodes that are left are too few.
        (self.costs_majority(incidents.len()) || self.lease.successor.is_some())
            .then(|| self.join(incidents))?
    }

    /// The next holder, if it got the lock by `deadline`, and whether the log proves that it did.
    fn second_holder(&self, deadline: i64) -> Option<(&SecondHolder, bool)> {
        let (id, second) = self.lease.successor.as_deref().filter(|it| it.1.mark.at <= deadline)?;
        let is_proved = |it: &&NodeLease| it.trust == Trust::Proved && it.has_attempt;
        let proofs = self.leases.all.get(*id).map(|lease| lease.stored().filter(is_proved).count());
        Some((second, proofs.is_some_and(|proofs| proofs >= self.quorum)))
    }

    /// Whether a deletion without a token was the holder's release.
    pub(super) fn is_release(&self, loss: &Loss) -> bool {
        // A client that was just denied also releases the lock of another, if any machine does.
        let is_handed_over = loss.clue == Some(Clue::AfterDenial) && self.key.clients.crosses_hosts;
        (loss.cause == Cause::DeletedByThirdParty || is_handed_over)
            && !self.key.clients.checks_token
            && !loss.is_foreign
            && (is_handed_over || loss.is_own || self.key.clients.deletions >= USUAL_DELETIONS)
    }

    fn failure(&self, copy: &NodeLease, failure: &Failure) -> Option<Incident> {
        let Failure { attempt, last_write, expires, gap, .. } = *failure;
        let (role, is_known_role) = self.role(&attempt);
        let failed = match role {
            Role::Renew if copy.problems().is_stored_again => Meaning::StoredAgain,
            Role::Renew => Meaning::RenewalFailed,
            Role::Release if copy.problems().has_deleted_another => Meaning::DeletedAnother,
            Role::Release => Meaning::ReleaseFailed,
            Role::Query
                if attempt.role == Role::Query && self.is_holders_question(copy, &attempt) =>
            {
                Meaning::Asked
            }
            Role::Acquire | Role::Query => return None,
        };
        let mut lines = vec![(last_write, Meaning::Renewed), (attempt.mark, failed)];
        let (node, at) = (self.node(copy), attempt.mark.at);
        let second = self.second_holder(at);
        let loss = failure.loss.as_ref().filter(|loss| loss.cause != Cause::GoneEarly);
        if let Some(loss) = loss.filter(|loss| role == Role::Renew && self.is_release(loss)) {
            lines.push((loss.mark, Meaning::Released));
            return Some(self.incident(Cause::RenewalAfterOwnRelease, copy, &lines));
        }
        lines.extend(second.map(|it| (it.0.mark, Meaning::TakenByAnother)));
        lines.extend(loss.map(|it| (it.mark, Meaning::Removed)));
        lines.extend(gap.map(|it| (it.mark, Meaning::Interrupted)));
        let gone_at = failure.loss.as_ref().map_or(at, |loss| loss.mark.at);
        let has_expired = loss.is_none() && gone_at > expires - TOLERANCE;
        let futility = has_expired.then(|| self.futility(copy, last_write.at, at)).flatten();
        lines.extend(futility.iter().filter_map(|(_, line)| *line));
        let clue = futility.map(|(clue, _)| clue);
        let silences = failure.silences.as_deref();
        let during_stall = node.was_stalled(expires - copy.ttl / 3, at)
            || silences.is_some_and(|it| {
                it.is_repeated_stall
                    && node.has_measured_stall(last_write.at, expires).unwrap_or(it.has_scan())
            });
        let cause = self.cause(
            copy,
            match loss {
                Some(loss) => Ending::Removed(loss),
                None if !has_expired => Ending::Vanished { from: last_write.at, until: at, gap },
                None => Ending::Expired(Expiry {
                    despite_renewals: clue
                        .as_ref()
                        .is_some_and(|clue| *clue != Clue::RenewalRejected),
                    during_stall,
                    was_taken: second.is_some(),
                }),
            },
        );
        let slow = silences.filter(|_| cause == Cause::ServerStalled).map(|it| &it.commands);
        lines.extend(slow.into_iter().flatten().map(|command| (command.mark, Meaning::Stalled)));
        let slow =
            slow.map(|commands| Clue::SlowCommand(commands.iter().map(Neighbour::name).collect()));
        let is_own_write =
            loss.is_some_and(|it| it.cause == Cause::Overwritten && it.is_own && !it.is_exchange);
        let own_write = (is_own_write && second.is_none()).then_some(Clue::OwnWrite);
        let is_clear = match (loss, cause) {
            (Some(_), Cause::DeletedByThirdParty) => self.key.clients.checks_token,
            (Some(loss), _) => cause != Cause::DeletedByAnothersRelease && !loss.is_foreign,
            (None, Cause::TakenAfterExpiry) => {
                second.is_some_and(|(second, is_proved)| is_proved && second.mark.at > expires)
            }
            // An attempt that seemed to be denied may have had the lock.
            (None, Cause::ExpiredNobodyHolds) => {
                failure.was_last && !copy.has_denied && !node.has_gap_after(last_write)
            }
            (None, _) => false,
        };
        let is_timed = last_write.at < at && (gone_at - expires).abs() > TOLERANCE;
        Some(Incident {
            is_seen: is_clear
                && is_timed
                && is_known_role
                && role != Role::Query
                && !self.may_lack_majority(copy)
                && attempt.is_proved
                && failure.trust == Trust::Proved
                && gap.is_none(),
            silence: (has_expired && clue.is_none()).then_some(at - last_write.at),
            clue: clue.or(slow).or_else(|| loss?.clue.clone()).or(own_write).or(self
                .key
                .clients
                .shares_token
                .then_some(Clue::SharedToken)),
            culprit: loss.and_then(|loss| loss.culprit.clone()),
            second_holder: second.map(|it| it.0.token.clone()),
            ..self.incident(cause, copy, &lines)
        })
    }

    /// Whether this may be a Redlock whose other nodes were down, so that the attempt never had the lock.
    fn may_lack_majority(&self, copy: &NodeLease) -> bool {
        self.nodes.len() > 1
            && copy.renewals_sent == 0
            && self.nodes.iter().filter(|node| node.has_keys).count() == 1
    }

    /// Whether a question for the key came from the holder. One without a token may come from anyone on its
    /// connection, unless holders are known to ask.
    pub(super) fn is_holders_question(&self, copy: &NodeLease, question: &Attempt) -> bool {
        let is_habit = self.key.clients.is_read_first || self.key.clients.is_watched;
        let may_compare = !self.key.clients.checks_token && self.key.clients.deletions == 0;
        let is_taken = self.second_holder(question.mark.at).is_some();
        if copy.problems().is_read_elsewhere {
            // If nearly every read is followed by a release, one that is not has found another value.
            return self.key.clients.is_read_before_release
                && (1..=self.key.signs.reads / 10).contains(&self.key.signs.idle_reads);
        }
        question.is_proved || is_habit || !copy.has_retried && (may_compare || is_taken)
    }

    /// Why the lease expired although its holder renewed in time, and the line that shows it.
    fn futility(
        &self,
        copy: &NodeLease,
        last_write: i64,
        noticed: i64,
    ) -> Option<(Clue, Option<(crate::Mark, Meaning)>)> {
        let is_punctual = |attempt: &Attempt| {
            attempt.role == Role::Renew
                && (last_write..last_write + copy.ttl).contains(&attempt.mark.at)
        };
        let problems = copy.problems();
        let rejection = problems.rejection.map(|attempt| (attempt, Clue::RenewalRejected));
        let mut misses = problems.near_miss.iter().chain(&rejection);
        if let Some((attempt, clue)) = misses.find(|(attempt, _)| is_punctual(attempt)) {
            return Some((clue.clone(), Some((attempt.mark, Meaning::RenewalFailed))));
        }
        let has_shrunk = copy.ttl < copy.full_ttl - copy.full_ttl / 10;
        (has_shrunk && noticed - last_write < copy.full_ttl).then_some((Clue::ShorterTtl, None))
    }

    /// The lease has expired, and all that its holder sent were renewals that missed it.
    fn misdirected_renewals(&self, copy: &NodeLease) -> Option<Incident> {
        let has_expired = copy.has_expired() && !self.lease.is_released();
        let (clue, line) =
            self.futility(copy, copy.last_write.at, copy.expires).filter(|_| has_expired)?;
        let (mark, meaning) = line.filter(|_| clue != Clue::RenewalRejected)?;
        let second = self.second_holder(crate::NEVER);
        let mut lines = vec![(copy.last_write, Meaning::Renewed), (mark, meaning)];
        lines.extend(second.map(|(second, _)| (second.mark, Meaning::TakenByAnother)));
        let ending = Ending::Expired(Expiry { despite_renewals: true, ..Expiry::default() });
        Some(Incident { clue: Some(clue), ..self.incident(self.cause(copy, ending), copy, &lines) })
    }

    /// Another server has granted the lock while this one's holder had it.
    pub(super) fn two_primaries(&self) -> Option<Incident> {
        let (id, second) =
            self.lease.successor.as_deref().filter(|_| self.quorum == 1 && self.is_held)?;
        let other = self.leases.all.get(*id)?.at(second.mark.node)?;
        let copy = self.lease.stored().next()?;
        let has_acted = |copy: &NodeLease| {
            let is_deleted = copy.problems().loss.as_ref().is_some_and(|loss| loss.is_own);
            copy.trust == Trust::Proved || copy.renewals.count > 0 || is_deleted
        };
        let until = self.end().1.min(self.node(copy).stats.last);
        if self.lease.at(second.mark.node).is_some_and(|copy| copy.was_stored)
            || second.mark.at > until - ROUND
            || !has_acted(other)
            || !has_acted(copy) && copy.trust == Trust::Guessed
        {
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

    /// Whether another client got the lock within its TTL, because someone had removed the key.
    pub(crate) fn is_replaced(&self) -> bool {
        self.lease.successor.is_some()
            && self.end().0 == LeaseEnd::Removed
            && self.second_holder(self.promised_until() - TOLERANCE).is_some()
            && self
                .lease
                .stored()
                .any(|it| it.problems().loss.as_ref().is_some_and(|it| it.culprit.is_some()))
    }

    /// The holder has not come back. If its key was deleted or flushed, that may be a clean-up after it.
    fn unnoticed_loss(&self, copy: &NodeLease) -> Option<Incident> {
        let loss = copy
            .problems()
            .loss
            .as_ref()
            .filter(|loss| !loss.is_exchange && !self.is_release(loss))
            .filter(|_| copy.release.is_none() || copy.has_failed())?;
        let second = self.second_holder(self.promised_until() - TOLERANCE);
        // The value that was written over it is the token of the next holder.
        let is_forced = self.lease.successor.as_deref().is_some_and(|(id, second)| {
            second.mark == loss.mark
                || self.leases.all.get(*id).is_some_and(|it| it.acquired_by.is_none())
        });
        let is_accident = loss.cause == Cause::Overwritten && is_forced
            || matches!(loss.cause, Cause::GoneEarly | Cause::RestartedEmpty | Cause::ClockJumped);
        // Without times, it may have expired.
        let is_early =
            copy.is_proved() && copy.last_write.at < loss.mark.at && !self.lease.is_released();
        if loss.cause != Cause::DeletedByAnothersRelease
            && !(is_accident && is_early && second.is_some())
        {
            return None;
        }
        let mut lines = vec![(copy.last_write, Meaning::Renewed)];
        lines.extend(second.map(|it| (it.0.mark, Meaning::TakenByAnother)));
        lines.push((loss.mark, Meaning::Removed));
        let is_explained = loss.cause != Cause::GoneEarly;
        let cause = self.cause(copy, Ending::Removed(loss));
        Some(Incident {
            is_seen: is_accident && is_explained,
            clue: loss.clue.clone(),
            culprit: loss.culprit.clone(),
            second_holder: second.map(|it| it.0.token.clone()),
            ..self.incident(cause, copy, &lines)
        })
    }

    /// The attempt seemed to be denied, but only a holder renews, and that has failed.
    fn loss_after_hidden_grant(&self) -> Option<Incident> {
        let was_denied = self.key.log.has_replies || self.lease.was_denied;
        if self.lease.acquired_by != Some(PLAIN) || self.lease.reuses_token() || was_denied {
            return None;
        }
        let at_node = |copy: &NodeLease| {
            let failure = copy.problems().failure.as_ref().map(|it| it.attempt);
            let renewal = copy.problems().unexplained.or(failure)?;
            let (from, at) = (copy.first.at, renewal.mark.at);
            let ending = if at - from > copy.ttl {
                Ending::Expired(Expiry::default())
            } else {
                Ending::Vanished { from, until: at, gap: None }
            };
            let cause = self.cause(copy, ending);
            (copy.has_attempt && renewal.is_proved && self.role(&renewal) == (Role::Renew, true))
                .then(|| self.incident(cause, copy, &[(renewal.mark, Meaning::RenewalFailed)]))
        };
        self.at_majority(self.lease.copies.iter(), at_node)
    }

    /// The lease began before the log, which shows no renewal of it for a whole TTL and then a failed one.
    fn loss_of_earlier_lease(&self) -> Option<Incident> {
        let ttl = self
            .key
            .ttl
            .filter(|_| self.lease.acquired_by.is_none() && !self.lease.reuses_token())?;
        let at_node = |copy: &NodeLease| {
            let renewal = copy
                .problems()
                .unexplained
                .filter(|it| it.is_proved && self.role(it) == (Role::Renew, true))?;
            let lines = [(renewal.mark, Meaning::RenewalFailed)];
            self.node(copy).covers(renewal.mark.at, ttl).then(|| {
                self.incident(self.cause(copy, Ending::Expired(Expiry::default())), copy, &lines)
            })
        };
        self.at_majority(self.lease.copies.iter(), at_node)
    }
}

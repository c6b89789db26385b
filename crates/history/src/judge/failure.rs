//! A holder has come back and not found its token: why that is, and whether the log proves it.

use super::Judge;
use super::ending::{Ending, Expiry};
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::lateness::{Comeback, Lateness};
use crate::report::{Incident, Mark, Meaning, SecondHolder};
use crate::shadow::node::Loss;
use crate::shadow::silence::Neighbour;
use crate::shadow::state::{Certainty, Failure, HolderCommand, NodeLease, TOLERANCE};

impl Failure {
    /// The command or event that removed the key. `GoneEarly` is none: it only records when the key was found missing.
    fn removal(&self) -> Option<&Loss> {
        self.loss.as_ref().filter(|loss| loss.cause != Cause::GoneEarly)
    }

    /// The earliest time at which the log shows the key to be gone.
    fn gone_at(&self) -> i64 {
        self.loss.as_ref().map_or(self.command.mark.at, |loss| loss.mark.at)
    }
}

impl Judge<'_> {
    /// The incident at one node for a holder whose command has not found its token. The key was removed by a command or
    /// an event in the log, or it expired, or it vanished before its TTL ended. Returns `None` if the command has
    /// turned out not to be a holder's.
    pub(super) fn failure(&self, copy: &NodeLease, failure: &Failure) -> Option<Incident> {
        let Failure { command, last_write, expires, gap, .. } = *failure;
        let at = command.mark.at;
        let failed = self.meaning_of_failure(copy, &command)?;
        let mut lines = vec![(last_write, Meaning::Renewed), (command.mark, failed)];
        let removal = failure.removal();
        let is_renewal = self.role(&command) == Role::Renew;
        if let Some(release) = removal.filter(|removal| is_renewal && self.is_release(removal)) {
            // The holder's own `DEL` has overtaken its renewal.
            lines.push((release.mark, Meaning::Released));
            return Some(self.incident(Cause::RenewalAfterOwnRelease, copy, &lines));
        }

        let second = self.second_holder(at);
        let has_expired = removal.is_none() && failure.gone_at() > expires - TOLERANCE;
        let (renewal_clue, missed_renewal) = has_expired
            .then(|| self.ineffective_renewal(copy, last_write.at, at))
            .flatten()
            .unzip();
        let ending = match removal {
            Some(removal) => Ending::Removed(removal),
            None if !has_expired => Ending::Vanished { from: last_write.at, until: at, gap },
            None => Ending::Expired(Expiry {
                despite_renewals: renewal_clue
                    .as_ref()
                    .is_some_and(|clue| *clue != Clue::RenewalRejected),
                during_stall: self.has_expired_during_stall(copy, failure),
                was_taken: second.is_some(),
            }),
        };
        let cause = self.cause(copy, ending);
        let stalls = failure.silences.as_deref().filter(|_| cause == Cause::ServerStalled);
        let slow_commands = stalls.map(|stalls| &stalls.commands);

        lines.extend(second.map(|second| (second.mark, Meaning::TakenByAnother)));
        lines.extend(removal.map(|removal| (removal.mark, Meaning::Removed)));
        lines.extend(gap.map(|gap| (gap.mark, Meaning::Interrupted)));
        lines.extend(missed_renewal.flatten().map(|mark| (mark, Meaning::RenewalFailed)));
        lines.extend(slow_commands.into_iter().flatten().map(|slow| (slow.mark, Meaning::Stalled)));
        let slow_clue =
            slow_commands.map(|slow| Clue::SlowCommand(slow.iter().map(Neighbour::name).collect()));
        // A holder that could not reach its server is silent too.
        let was_server_away = has_expired && gap.is_some_and(|gap| gap.mark.at >= last_write.at);
        let expiry_clue = renewal_clue.or(was_server_away.then_some(Clue::ServerAway));
        let later = self.overwriter(copy).or_else(|| self.holder_during_refusals(copy).cloned());
        let incident = Incident {
            is_seen: self.is_failure_proved(failure) && self.is_cause_proved(copy, failure, cause),
            lateness: (has_expired && expiry_clue.is_none()).then(|| self.lateness(copy, failure)),
            clue: expiry_clue.or(slow_clue).or_else(|| self.other_clue(removal, second.is_some())),
            culprit: removal.and_then(|removal| removal.culprit.clone()),
            second_holder: second.map(|second| second.token.clone()),
            ..self.incident(cause, copy, &lines)
        };
        Some(incident.with_second_holder(later.as_ref().filter(|_| second.is_none())))
    }

    /// How the holder of an expired lease came to be late. The tally adds what is usual for its lock.
    fn lateness(&self, copy: &NodeLease, failure: &Failure) -> Lateness {
        let own_interval = copy.renewals.mean();
        let first_denial = copy.blocked.as_ref().and_then(|blocked| blocked.first);
        // A renewal that was already scheduled at the denial may still come in time.
        let follows_denial =
            first_denial.zip(own_interval).is_some_and(|((at, client), interval)| {
                (0..2 * interval).contains(&(at - copy.last_punctual_wait))
                    && client.shares_host(copy.first_client)
            });
        Lateness {
            ttl: failure.expires - failure.last_write.at,
            silence: failure.command.mark.at - failure.last_write.at,
            comeback: match self.role(&failure.command) {
                Role::Renew => Comeback::Renewal,
                Role::Release if !copy.problems().has_asked => Comeback::Release,
                Role::Release | Role::Acquire | Role::Query => Comeback::Other,
            },
            own_interval,
            usual_interval: None,
            was_active: failure.was_active,
            follows_denial,
        }
    }

    /// The client whose `SET` without `NX` has replaced this copy's token, if its value was presented as a token too.
    pub(super) fn overwriter(&self, copy: &NodeLease) -> Option<SecondHolder> {
        let replaced = copy.problems().replaced.as_deref()?;
        let next = &replaced.next;
        let is_token = replaced.is_next_presented
            || self.leases.latest(self.lease.key, next.value.reveal()).is_some();
        is_token.then(|| SecondHolder { token: next.value.clone(), mark: next.mark })
    }

    /// How the evidence describes a command that has not found its token. Returns `None` if the command shows no loss:
    /// it has turned out to be a new attempt, or it is a read that may not be the holder's.
    pub(super) fn meaning_of_failure(
        &self,
        copy: &NodeLease,
        command: &HolderCommand,
    ) -> Option<Meaning> {
        Some(match self.role(command) {
            Role::Renew if copy.problems().is_stored_again => Meaning::StoredAgain,
            Role::Renew => Meaning::RenewalFailed,
            Role::Release if copy.problems().has_deleted_another => Meaning::DeletedAnother,
            Role::Release => Meaning::ReleaseFailed,
            Role::Query if command.role == Role::Query && self.is_holders_query(copy, command) => {
                Meaning::Asked
            }
            Role::Acquire | Role::Query => return None,
        })
    }

    /// Whether a read of the key after its loss came from the holder, who has thereby noticed the loss. `HEXISTS` names
    /// the token, which proves it. A `GET` may come from any task on the holder's connection, so it counts only if
    /// holders are known to check their token in that way, or if little else explains it.
    fn is_holders_query(&self, copy: &NodeLease, query: &HolderCommand) -> bool {
        let habits = &self.key.habits;
        if copy.problems().is_read_on_other_connection {
            // If nearly every read is followed by a release, one that is not has found another value.
            let rare = 1..=self.key.signs.reads / 10;
            return habits.is_read_before_release
                && rare.contains(&self.key.signs.reads_without_write);
        }
        let holders_read = habits.is_read_first || habits.is_watched;
        // No release has been seen yet, so the clients may be of the kind that compares with `GET` before `DEL`.
        let may_compare = !habits.checks_token && habits.deletions == 0;
        let is_taken = self.second_holder(query.mark.at).is_some();
        let is_likely = !copy.has_retried && (may_compare || is_taken);
        query.is_proved || holders_read || is_likely
    }

    /// Why a lease expired although its holder renewed in time, with the line of the renewal if that failed. The
    /// renewal may have named a wrong token or key, been rejected by the server, or set a shorter TTL than the lease
    /// had before. `noticed` is when the holder noticed the expiry, or else the time of the expiry itself.
    pub(super) fn ineffective_renewal(
        &self,
        copy: &NodeLease,
        last_write: i64,
        noticed: i64,
    ) -> Option<(Clue, Option<Mark>)> {
        let is_timely_renewal = |command: &HolderCommand| {
            command.role == Role::Renew
                && (last_write..last_write + copy.ttl).contains(&command.mark.at)
        };
        let problems = copy.problems();
        let rejection = problems.rejection.map(|command| (command, Clue::RenewalRejected));
        let mut misses = problems.near_miss.iter().chain(&rejection);
        if let Some((command, clue)) = misses.find(|(command, _)| is_timely_renewal(command)) {
            return Some((clue.clone(), Some(command.mark)));
        }
        let has_shrunk = copy.ttl < copy.full_ttl - copy.full_ttl / 10;
        let full_ttl_would_suffice = noticed - last_write < copy.full_ttl;
        // A holder may begin with a longer TTL on purpose. If it then falls out of its pace, no TTL is to blame.
        let pace = copy.renewals.max;
        let was_late = pace < copy.ttl && noticed - last_write > pace + pace / 2;
        let has_kept_pace = copy.renewals.count == 0 || !was_late;
        (has_shrunk && full_ttl_would_suffice && has_kept_pace).then_some((Clue::ShorterTtl, None))
    }

    /// Whether the server, and not the holder, is to blame for an expiry. Either the holder's command waited for a
    /// stall that began before the last third of the TTL, or several shorter silences used up the lease. A job that
    /// rests between its steps looks like the latter, so that needs a live capture's measurement, or `KEYS` at each
    /// silence.
    fn has_expired_during_stall(&self, copy: &NodeLease, failure: &Failure) -> bool {
        let node = self.node(copy);
        node.was_stalled(failure.expires - copy.ttl / 3, failure.command.mark.at)
            || failure.silences.as_deref().is_some_and(|silences| {
                let is_measured = node.has_measured_stall(failure.last_write.at, failure.expires);
                silences.is_repeated_stall && is_measured.unwrap_or(silences.has_scan())
            })
    }

    /// The clue for a loss that neither renewals nor slow commands explain: what the removal itself shows, else that
    /// the holder has overwritten its own key, else that clients share a token. If another client has taken the lock,
    /// the write on the holder's connection may have been that client's.
    fn other_clue(&self, removal: Option<&Loss>, was_taken: bool) -> Option<Clue> {
        let is_own_write = removal.is_some_and(|loss| {
            loss.cause == Cause::Overwritten && loss.is_own && !loss.is_exchange
        });
        removal
            .and_then(|loss| loss.clue.clone())
            .or((is_own_write && !was_taken).then_some(Clue::OwnWrite))
            .or(self.key.habits.shares_token.then_some(Clue::SharedToken))
    }

    /// Whether the log proves that the client had the lock, and that its renewal or release then failed. The times must
    /// also tell clearly whether the key went before or after the end of its TTL.
    fn is_failure_proved(&self, failure: &Failure) -> bool {
        let (role, is_known_role) = self.role_and_is_known(&failure.command);
        let has_failed = failure.command.is_proved && is_known_role && role != Role::Query;
        let had_lock = failure.certainty == Certainty::Proved && failure.gap.is_none();
        let are_times_clear = failure.last_write.at < failure.command.mark.at
            && (failure.gone_at() - failure.expires).abs() > TOLERANCE;
        had_lock && has_failed && are_times_clear
    }

    /// Whether the log proves that `cause` is why the holder has missed its token. Causes that rest on guessing who
    /// sent a command, or on what the server did unseen, are never proved.
    fn is_cause_proved(&self, copy: &NodeLease, failure: &Failure, cause: Cause) -> bool {
        match (failure.removal(), cause) {
            // If holders release with a token, a plain `DEL` cannot have been a release.
            (Some(_), Cause::DeletedByThirdParty) => self.key.habits.checks_token,
            (Some(loss), _) => cause != Cause::DeletedByAnothersRelease && !loss.is_from_non_holder,
            (None, Cause::TakenAfterExpiry) => {
                self.second_holder(failure.command.mark.at).is_some_and(|second| {
                    second.mark.at > failure.expires && self.is_successor_proved()
                })
            }
            // An attempt that seemed to be denied, or one in a gap of the log, may have had the lock.
            (None, Cause::ExpiredNobodyHolds) => {
                failure.was_last
                    && !copy.has_inferred_denial
                    && !self.node(copy).has_gap_after(failure.last_write)
            }
            (None, _) => false,
        }
    }

    /// Whether the log proves that a quorum of the nodes has granted the attempt of the next holder.
    fn is_successor_proved(&self) -> bool {
        let is_proved = |copy: &&NodeLease| copy.certainty == Certainty::Proved && copy.has_attempt;
        let next = self.lease.successor.as_deref().and_then(|(id, _)| self.leases.all.get(*id));
        next.is_some_and(|next| next.stored_copies().filter(is_proved).count() >= self.quorum)
    }
}

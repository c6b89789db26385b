//! What went wrong with one lease. Only what costs it a majority is a finding.

mod account;
mod blocked;
mod ending;
mod loss;
mod second_release;
mod summary;

use crate::NEVER;
use crate::cause::{Cause, Clue};
use crate::classify::roles::{PLAIN, Role, Roles};
use crate::report::{Evidence, Incident, LeaseEnd, Mark, Meaning};
use crate::shadow::node::Node;
use crate::shadow::state::{Attempt, Key, Lease, LeaseId, Leases, NodeLease, ROUND, Trust};

/// A hold of this many TTLs is worth a note.
const LONG_HOLD: i64 = 3;

pub(crate) struct Judge<'a> {
    id: LeaseId,
    pub(crate) lease: &'a Lease,
    pub(crate) key: &'a Key,
    leases: &'a Leases,
    nodes: &'a [Node],
    roles: &'a Roles,
    pub(crate) quorum: usize,
    pub(crate) is_held: bool,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(
        id: LeaseId,
        key: &'a Key,
        leases: &'a Leases,
        nodes: &'a [Node],
        roles: &'a Roles,
        voters: usize,
    ) -> Self {
        let lease = &leases.all[id];
        let quorum = key.quorum(voters);
        let was_granted = |copy: &&NodeLease| {
            let occupant =
                key.slot(copy.first.node).and_then(|slot| key.slots[slot].occupant.as_ref());
            copy.trust == Trust::Proved
                || occupant.is_none_or(|occupant| occupant.denied_all_until < copy.first.at)
        };
        let is_held = lease.had_majority && lease.stored().filter(was_granted).count() >= quorum;
        Judge { id, lease, key, leases, nodes, roles, quorum, is_held }
    }

    /// Without `is_lock`, the key is only assumed to be one, and may be meant to expire.
    pub(crate) fn incidents(&self, is_lock: bool) -> Vec<Incident> {
        let mut incidents = Vec::new();
        let is_plain = |it: &NodeLease| !it.has_problems() && !it.is_acquired_late;
        if !self.lease.copies.iter().all(is_plain) {
            let loss = self.loss().filter(|it| is_lock || it.cause != Cause::ExpiredNobodyHolds);
            incidents.extend(loss.or_else(|| self.refusal()));
            incidents.extend(self.renewal_of_another());
            incidents.extend(self.rejection());
            incidents.extend(self.late_renewal());
            incidents.extend(self.late_acquisition());
            if incidents.is_empty() {
                incidents.extend(self.early_release().or_else(|| self.unchecked_store()));
            }
        }
        if incidents.is_empty() {
            incidents.extend(self.two_primaries());
        }
        if is_lock && incidents.is_empty() {
            incidents.extend(if self.is_held {
                let stuck = self.stuck().or_else(|| self.rising_ttl());
                stuck.or_else(|| self.never_released()).or_else(|| self.long_hold())
            } else {
                self.denial()
            });
        }
        incidents
    }

    /// One incident, if enough nodes have one to cost the lease its majority.
    fn at_enough_nodes(
        &self,
        at_node: impl Fn(&NodeLease) -> Option<Incident>,
    ) -> Option<Incident> {
        let incidents: Vec<_> = self.lease.stored().filter_map(at_node).collect();
        self.costs_majority(incidents.len()).then(|| self.join(incidents))?
    }

    /// One incident, if a majority of the nodes has one.
    fn at_majority<'c>(
        &self,
        copies: impl Iterator<Item = &'c NodeLease>,
        at_node: impl Fn(&NodeLease) -> Option<Incident>,
    ) -> Option<Incident> {
        let incidents: Vec<_> = copies.filter_map(at_node).collect();
        (incidents.len() >= self.quorum).then(|| self.join(incidents))?
    }

    fn node(&self, copy: &NodeLease) -> &Node {
        &self.nodes[usize::from(copy.first.node)]
    }

    /// What the command was for, by all that is known now, and whether that is more than a guess.
    fn role(&self, attempt: &Attempt) -> (Role, bool) {
        let is_holder = self.lease.acquired_by.is_some_and(|by| by != attempt.script)
            || self
                .lease
                .at(attempt.mark.node)
                .and_then(|it| it.release)
                .is_none_or(|it| it.mark.line >= attempt.mark.line);
        match self.roles.of(attempt.script, is_holder) {
            Some(Role::Acquire)
                if attempt.role == Role::Renew
                    && is_holder
                    && self.lease.acquired_by == Some(attempt.script) =>
            {
                (Role::Renew, false)
            }
            // The script that has acquired the lock may be doing so again.
            Some(role) => (role, self.lease.acquired_by != Some(attempt.script)),
            None => (attempt.role, attempt.script == PLAIN),
        }
    }

    /// An inferred incident at one node.
    fn incident(&self, cause: Cause, copy: &NodeLease, lines: &[(Mark, Meaning)]) -> Incident {
        let start = copy.has_attempt.then_some((copy.first, Meaning::Acquired));
        let mut evidence: Vec<_> =
            start.iter().chain(lines).map(|&(mark, meaning)| Evidence { mark, meaning }).collect();
        evidence.sort_by_key(|it| (it.mark.at, it.mark.line));
        evidence.dedup_by_key(|it| it.mark);
        Incident {
            cause,
            is_seen: false,
            token: self.lease.token.clone(),
            nodes: vec![copy.first.node.into()],
            evidence,
            ttl: Some(copy.ttl).filter(|ttl| (1..NEVER).contains(ttl)),
            silence: None,
            culprit: None,
            second_holder: None,
            clue: None,
        }
    }

    /// Whether a round fails without so many of the nodes that have stored the lease.
    fn costs_majority(&self, nodes: usize) -> bool {
        nodes > 0 && self.lease.stored().count() < self.quorum + nodes
    }

    /// How many nodes may store the lease without their logs showing it.
    fn unknown_nodes(&self) -> usize {
        let is_known = |copy: &&NodeLease| {
            let refusal = copy.problems().unexplained.or(copy.release);
            copy.was_stored && !copy.is_doubted
                || refusal.is_some_and(|it| it.is_proved)
                    && !self.node(copy).has_gap_after(copy.first)
                    && copy.has_attempt
        };
        if self.quorum == 1 {
            0
        } else {
            self.nodes.len() - self.lease.copies.iter().filter(is_known).count()
        }
    }

    /// One incident for those at single nodes: the most frequent. It is seen if enough of them are.
    fn join(&self, mut incidents: Vec<Incident>) -> Option<Incident> {
        let like = |cause| incidents.iter().filter(move |it| it.cause == cause);
        let rank = |index: &usize| {
            let incident = &incidents[*index];
            (
                like(incident.cause).count(),
                incident.is_seen,
                std::cmp::Reverse((incident.cause, *index)),
            )
        };
        let best = (0..incidents.len()).max_by_key(rank)?;
        let seen = like(incidents[best].cause).filter(|it| it.is_seen).count();
        // A renewal after the release is a fact even if other nodes accept it.
        let others = if incidents[best].cause == Cause::RenewalAfterOwnRelease {
            0
        } else {
            self.unknown_nodes()
        };
        let is_seen = self.costs_majority(seen.saturating_sub(others));
        let mut nodes: Vec<usize> = incidents.iter().flat_map(|it| it.nodes.clone()).collect();
        nodes.sort_unstable();
        Some(Incident { is_seen, nodes, ..incidents.swap_remove(best) })
    }

    /// The release at this node and the first renewal after it.
    pub(crate) fn late_renewal_at(&self, copy: &NodeLease) -> Option<(Attempt, Attempt)> {
        let (renewal, release) = (copy.problems().late_renewal?, copy.release?);
        let is_one = self.role(&renewal).0 == Role::Renew && self.role(&release).0 == Role::Release;
        (is_one && self.lease.stored().count() > 0 && !self.is_of_earlier_try(&release))
            .then_some((release, renewal))
    }

    /// Whether a release is the delayed end of an earlier try with this token: a majority is renewed
    /// long after it.
    fn is_of_earlier_try(&self, release: &Attempt) -> bool {
        let renewals = self.lease.copies.iter().filter_map(|copy| copy.last_renewal);
        self.lease.reuses_token()
            && renewals.filter(|at| *at > release.mark.at + ROUND).count() >= self.quorum
    }

    fn late_renewal(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            // After a release, an acquisition and a renewal may be the next lease with this token.
            let (release, renewal) =
                self.late_renewal_at(copy).filter(|_| !copy.is_acquired_late)?;
            let meaning = if copy.problems().is_stored_again {
                Meaning::StoredAgain
            } else {
                Meaning::RenewalFailed
            };
            let lines = [(release.mark, Meaning::Released), (renewal.mark, meaning)];
            let is_own_release =
                copy.problems().suspect.is_none() && !self.key.clients.shares_token;
            let is_seen = renewal.is_proved
                && is_own_release
                && self.role(&renewal).1
                && self.role(&release).1;
            Some(Incident { is_seen, ..self.incident(Cause::RenewalAfterOwnRelease, copy, &lines) })
        };
        self.at_enough_nodes(at_node)
    }

    fn refusal(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            let (failure, success) =
                copy.problems().refusal.as_ref().filter(|it| it.0.attempt.is_proved)?;
            let failed = match self.role(&failure.attempt) {
                (Role::Renew, _) => Meaning::RenewalFailed,
                (Role::Release, true) => Meaning::ReleaseFailed,
                (Role::Release | Role::Acquire | Role::Query, _) => return None,
            };
            let succeeded = match success.role {
                Role::Renew => Meaning::Renewed,
                Role::Release => Meaning::Released,
                Role::Acquire | Role::Query => Meaning::Denied,
            };
            Some(self.incident(
                Cause::WriteRefused,
                copy,
                &[(failure.attempt.mark, failed), (success.mark, succeeded)],
            ))
        };
        self.at_enough_nodes(at_node)
    }

    fn rejection(&self) -> Option<Incident> {
        self.at_enough_nodes(|copy| {
            let attempt = copy.problems().rejection?;
            let meaning = if attempt.role == Role::Renew {
                Meaning::RenewalFailed
            } else {
                Meaning::ReleaseFailed
            };
            Some(Incident {
                is_seen: true,
                ..self.incident(Cause::WriteRefused, copy, &[(attempt.mark, meaning)])
            })
        })
    }

    fn renewal_of_another(&self) -> Option<Incident> {
        self.at_enough_nodes(|copy| {
            let mut lines = vec![(copy.problems().renewed_another?, Meaning::RenewedAnother)];
            lines.extend(
                self.lease
                    .successor
                    .as_ref()
                    .map(|second| (second.1.mark, Meaning::TakenByAnother)),
            );
            Some(self.incident(Cause::RenewsAnothersLock, copy, &lines))
        })
    }

    fn late_acquisition(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            let has_stayed =
                copy.gone_at.is_none_or(|at| at >= copy.expires) && copy.renewals_sent == 0;
            let release = copy
                .release
                .filter(|_| copy.is_acquired_late && has_stayed && copy.trust > Trust::Guessed)
                .filter(|release| self.role(release).0 == Role::Release)?;
            let mut incident = self.incident(Cause::AcquiredAfterOwnRelease, copy, &[]);
            let lines = [(release.mark, Meaning::Released), (copy.last_write, Meaning::Acquired)];
            incident.evidence = lines.map(|(mark, meaning)| Evidence { mark, meaning }).into();
            Some(incident)
        };
        self.at_majority(self.lease.stored(), at_node)
    }

    fn unchecked_store(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored(), |copy| {
            let (store, release) = (copy.problems().unchecked_store?, copy.release?.mark);
            let lines = [(store, Meaning::Acquired), (release, Meaning::Released)];
            let incident = self.incident(Cause::Overwritten, copy, &lines);
            Some(Incident { clue: Some(Clue::WithoutNx), ..incident })
        })
    }

    fn never_released(&self) -> Option<Incident> {
        if self.lease.is_released()
            || self.unconfirmed_attempt().is_some()
            || self.unclear_question().is_some()
        {
            return None;
        }
        let at_node = |copy: &NodeLease| {
            let has_expired = copy.has_expired() && copy.problems().gap.is_none();
            let is_holder = copy.trust > Trust::Guessed || copy.renewals_sent > 0;
            let mut lines = vec![(copy.last_write, Meaning::Renewed)];
            lines.extend(
                self.lease.successor.as_ref().map(|it| (it.1.mark, Meaning::TakenByAnother)),
            );
            (has_expired && is_holder && !copy.is_shortened)
                .then(|| self.incident(Cause::NeverReleased, copy, &lines))
        };
        self.at_majority(self.lease.stored(), at_node).filter(|_| self.end().0 == LeaseEnd::Expired)
    }

    fn long_hold(&self) -> Option<Incident> {
        let is_long = |it: &&NodeLease| {
            !it.is_shortened && (it.last_write.at - it.first.at) / LONG_HOLD > it.ttl
        };
        let copy = self.lease.stored().find(is_long)?;
        let counted_down = copy.problems().counted_down.filter(|_| !self.lease.is_released());
        let mut lines = Vec::from_iter(counted_down.map(|mark| (mark, Meaning::CountedDown)));
        lines.push((copy.last_write, Meaning::Renewed));
        let incident = self.incident(Cause::LongHold, copy, &lines);
        Some(Incident {
            clue: counted_down.map(|_| Clue::Reentry),
            is_seen: copy.is_proved() && !self.node(copy).has_gap_after(copy.first),
            ..incident
        })
    }
}

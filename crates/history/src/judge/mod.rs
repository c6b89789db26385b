//! What went wrong with one lease. Only what costs it a majority is a finding.

mod loss;
mod summary;

use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::{PLAIN, Role, Roles};
use crate::report::{Evidence, Incident, LeaseEnd, Mark, Meaning};
use crate::shadow::node::Node;
use crate::shadow::state::{Attempt, Key, Lease, Leases, NodeLease, ROUND, Trust};

/// A hold of this many TTLs is worth a note.
const LONG_HOLD: i64 = 3;

pub(crate) struct Judge<'a> {
    pub(crate) lease: &'a Lease,
    pub(crate) key: &'a Key,
    leases: &'a Leases,
    nodes: &'a [Node],
    roles: &'a Roles,
    quorum: usize,
    pub(crate) is_held: bool,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(
        lease: &'a Lease,
        key: &'a Key,
        leases: &'a Leases,
        nodes: &'a [Node],
        roles: &'a Roles,
    ) -> Self {
        let quorum = key.quorum(nodes.len());
        let is_held = lease.had_majority && lease.stored().count() >= quorum;
        Judge { lease, key, leases, nodes, roles, quorum, is_held }
    }

    /// Without `is_lock`, the key is only assumed to be one, and may be meant to expire.
    pub(crate) fn incidents(&self, is_lock: bool) -> Vec<Incident> {
        let mut incidents = Vec::new();
        let is_plain = |it: &NodeLease| !it.has_mishaps() && !it.is_acquired_late;
        if !self.lease.copies.iter().all(is_plain) {
            let loss = self.loss().filter(|it| is_lock || it.cause != Cause::ExpiredNobodyHolds);
            incidents.extend(loss.or_else(|| self.refusal()));
            incidents.extend(self.late_renewal());
            incidents.extend(self.late_acquisition());
        }
        if is_lock && self.is_held && incidents.is_empty() {
            incidents.extend(self.never_released().or_else(|| self.long_hold()));
        }
        incidents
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
        }
    }

    /// Whether a round fails without so many of the nodes that have stored the lease.
    fn costs_majority(&self, nodes: usize) -> bool {
        nodes > 0 && self.lease.stored().count() < self.quorum + nodes
    }

    /// How many nodes may store the lease without their logs showing it.
    fn unknown_nodes(&self) -> usize {
        let is_known = |copy: &&NodeLease| {
            let refusal = copy.mishaps().unexplained.or(copy.release);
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
        let (renewal, release) = (copy.mishaps().late_renewal?, copy.release?);
        let is_one = self.role(&renewal).0 == Role::Renew && self.role(&release).0 == Role::Release;
        (is_one && self.lease.stored().count() > 0 && !self.is_of_earlier_try(&release))
            .then_some((release, renewal))
    }

    /// Whether a release is the delayed end of an earlier try with this token: a majority is renewed
    /// long after it.
    fn is_of_earlier_try(&self, release: &Attempt) -> bool {
        let renewals = self.lease.copies.iter().filter_map(|copy| copy.last_renewal);
        self.lease.reuses_token
            && renewals.filter(|at| *at > release.mark.at + ROUND).count() >= self.quorum
    }

    fn late_renewal(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            // After a release, an acquisition and a renewal may be the next lease with this token.
            let (release, renewal) =
                self.late_renewal_at(copy).filter(|_| !copy.is_acquired_late)?;
            let meaning = if copy.mishaps().is_stored_again {
                Meaning::StoredAgain
            } else {
                Meaning::RenewalFailed
            };
            let lines = [(release.mark, Meaning::Released), (renewal.mark, meaning)];
            let is_seen = renewal.is_proved && self.role(&renewal).1 && self.role(&release).1;
            Some(Incident { is_seen, ..self.incident(Cause::RenewalAfterOwnRelease, copy, &lines) })
        };
        let incidents: Vec<_> = self.lease.stored().filter_map(at_node).collect();
        self.costs_majority(incidents.len()).then(|| self.join(incidents))?
    }

    fn refusal(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            let (failure, success) =
                copy.mishaps().refusal.as_ref().filter(|it| it.0.attempt.is_proved)?;
            let failed = match self.role(&failure.attempt) {
                (Role::Renew, _) => Meaning::RenewalFailed,
                (Role::Release, true) => Meaning::ReleaseFailed,
                (Role::Release | Role::Acquire | Role::Query, _) => return None,
            };
            let succeeded =
                if success.role == Role::Renew { Meaning::Renewed } else { Meaning::Released };
            Some(self.incident(
                Cause::WriteRefused,
                copy,
                &[(failure.attempt.mark, failed), (success.mark, succeeded)],
            ))
        };
        let incidents: Vec<_> = self.lease.stored().filter_map(at_node).collect();
        self.costs_majority(incidents.len()).then(|| self.join(incidents))?
    }

    fn late_acquisition(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            let has_stayed =
                copy.gone_at.is_none_or(|at| at >= copy.expires) && copy.renewals_sent == 0;
            let release = copy
                .release
                .filter(|_| copy.is_acquired_late && has_stayed && copy.trust > Trust::Guessed)?;
            let mut incident = self.incident(Cause::AcquiredAfterOwnRelease, copy, &[]);
            let lines = [(release.mark, Meaning::Released), (copy.last_write, Meaning::Acquired)];
            incident.evidence = lines.map(|(mark, meaning)| Evidence { mark, meaning }).into();
            Some(incident)
        };
        let incidents: Vec<_> = self.lease.stored().filter_map(at_node).collect();
        (incidents.len() >= self.quorum).then(|| self.join(incidents))?
    }

    fn never_released(&self) -> Option<Incident> {
        if self.lease.is_released() {
            return None;
        }
        let at_node = |copy: &NodeLease| {
            let has_expired = copy.gone_at == Some(copy.expires) && copy.mishaps().gap.is_none();
            let is_holder = copy.trust > Trust::Guessed || copy.renewals_sent > 0;
            let mut lines = vec![(copy.last_write, Meaning::Renewed)];
            lines.extend(
                self.lease.successor.as_ref().map(|it| (it.1.mark, Meaning::TakenByAnother)),
            );
            (has_expired && is_holder && !copy.is_shortened)
                .then(|| self.incident(Cause::NeverReleased, copy, &lines))
        };
        let incidents: Vec<_> = self.lease.stored().filter_map(at_node).collect();
        (incidents.len() >= self.quorum && self.end().0 == LeaseEnd::Expired)
            .then(|| self.join(incidents))?
    }

    fn long_hold(&self) -> Option<Incident> {
        let is_long = |it: &&NodeLease| {
            !it.is_shortened && (it.last_write.at - it.first.at) / LONG_HOLD > it.ttl
        };
        let copy = self.lease.stored().find(is_long)?;
        let incident = self.incident(Cause::LongHold, copy, &[(copy.last_write, Meaning::Renewed)]);
        Some(Incident {
            is_seen: copy.is_proved() && !self.node(copy).has_gap_after(copy.first),
            ..incident
        })
    }

    /// A command with the token that has changed nothing, for a reason that the log does not show.
    pub(crate) fn unclassified(&self) -> Option<(&'static str, Mark)> {
        self.lease.copies.iter().find_map(|copy| {
            let mishaps = copy.mishaps();
            let query =
                mishaps.refusal.as_ref().map(|it| it.0.attempt).filter(|it| !self.role(it).1);
            let renewal =
                mishaps.unexplained.filter(|it| !self.is_held && self.role(it).0 == Role::Renew);
            query.map(|it| ("a script that only read", it.mark)).or(renewal
                .map(|it| ("a failed renewal of a lease whose grant is not in the log", it.mark)))
        })
    }
}

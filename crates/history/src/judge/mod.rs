//! What went wrong with one lease. With several nodes, most incidents count only if they cost the lease its majority,
//! or occur at a majority of the nodes.
//!
//! The terms of [`crate::shadow`] apply here too, and these:
//!
//! | term | meaning |
//! |---|---|
//! | incident | one cause in one lease, with the lines of the log that show it |
//! | seen | the log proves the incident; otherwise the incident is inferred, as the most likely explanation |
//! | clue | a detail of an incident that points to the mistake |
//! | second holder | a client that got the lock while the lease was not released |
//! | unexplained | a command that belongs neither to a healthy lease nor to an incident |
//!
//! [`Judge::incidents`] is the entry. Most checks look at one copy of the lease and return an incident for that node.
//! [`Judge::at_majority`] or [`Judge::at_enough_nodes`] then combines the nodes.

mod account;
mod assumption;
mod blocked;
mod commands;
mod denial;
mod ending;
mod failure;
mod loss;
mod second_release;
mod summary;
mod vacancy;
mod wait;

use crate::NEVER;
use crate::cause::{Cause, Severity};
use crate::classify::roles::{PLAIN, Role, Roles};
use crate::report::{Evidence, Incident, Mark, Meaning, SecondHolder};
use crate::shadow::node::Node;
use crate::shadow::state::{Certainty, HolderCommand, Key, Lease, LeaseId, Leases, NodeLease};

pub(crate) struct Judge<'a> {
    pub(crate) lease: &'a Lease,
    pub(crate) key: &'a Key,
    leases: &'a Leases,
    nodes: &'a [Node],
    roles: &'a Roles,
    /// The number of Redlock's nodes, or 1.
    voters: usize,
    pub(crate) quorum: usize,
    /// Whether the lease has had the lock. Otherwise it is an attempt that was denied, or whose grant is not in the
    /// log.
    pub(crate) is_held: bool,
}

impl<'a> Judge<'a> {
    /// Prepares to judge a lease, and decides whether it has had the lock: a quorum of the nodes must have stored it. A
    /// grant that was only inferred does not count if an older value has since turned out to have been in the key at
    /// that time. `voters` is the number of Redlock's nodes, or 1.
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
            let occupant = key.occupant(copy.first.node);
            copy.certainty == Certainty::Proved
                || occupant.is_none_or(|occupant| occupant.denied_all_until < copy.first.at)
        };
        let is_held =
            lease.had_majority && lease.stored_copies().filter(was_granted).count() >= quorum;
        Judge { lease, key, leases, nodes, roles, voters, quorum, is_held }
    }

    /// All that went wrong with the lease. A check is skipped only if what it finds would be a mere consequence of an
    /// earlier incident, so a warning never hides an error. Without `is_lock`, the key is only assumed to be a lock and
    /// may be meant to expire, so a harmless expiry, a key that stays too long and a denial do not count.
    pub(crate) fn incidents(&self, is_lock: bool) -> Vec<Incident> {
        let mut incidents = Vec::new();
        let has_error =
            |found: &[Incident]| found.iter().any(|it| it.cause.severity() == Severity::Error);
        let is_unusual =
            self.lease.copies.iter().any(|copy| copy.has_problems() || copy.is_acquired_late);
        if is_unusual {
            let loss = self.loss().filter(|it| is_lock || it.cause != Cause::ExpiredNobodyHolds);
            let is_lost = loss.is_some();
            incidents.extend(loss.or_else(|| self.refused_write()));
            incidents.extend(self.renewal_of_another());
            incidents.extend(self.rejection());
            if is_lost {
                incidents.extend(self.late_renewal());
            } else {
                incidents.extend(self.commands_after_release());
            }
            incidents.extend(self.late_acquisition());
            if !has_error(&incidents) {
                incidents.extend(self.unchecked_store());
            }
        }
        if is_lock && !has_error(&incidents) {
            incidents.extend(self.loss_out_of_reach());
        }
        if !self.lease.is_lost && incidents.iter().all(|it| it.second_holder.is_none()) {
            incidents.extend(self.two_primaries());
        }
        for incident in &mut incidents {
            incident.assumption = self.assumption(incident);
            incident.is_seen &= incident.assumption.is_none();
        }
        if !is_lock {
            return incidents;
        }
        if incidents.is_empty() && !self.is_held {
            incidents.extend(self.denial());
        } else if incidents.is_empty() {
            let stuck = self.stuck().or_else(|| self.rising_ttl());
            incidents.extend(stuck.or_else(|| self.never_released()).or_else(|| self.long_hold()));
        } else if self.is_held && self.has_outlived(&incidents) {
            incidents.extend(self.stuck().or_else(|| self.never_released()));
        }
        if is_unusual {
            incidents.extend(self.endless_renewals());
            incidents.extend(self.vacancies());
        }
        incidents
    }

    /// Whether the holder has renewed its key after these incidents, so that they do not explain how the lease ended.
    fn has_outlived(&self, incidents: &[Incident]) -> bool {
        let last = incidents.iter().flat_map(|it| &it.evidence).map(|line| line.mark.at).max();
        self.lease.stored_copies().filter(|copy| copy.last_renewal >= last).count() >= self.quorum
    }

    /// Runs a check at each node that has stored the lease. Returns one combined incident if the nodes without an
    /// incident are too few for a majority, since a Redlock survives the failure of the rest.
    fn at_enough_nodes(
        &self,
        at_node: impl Fn(&NodeLease) -> Option<Incident>,
    ) -> Option<Incident> {
        let incidents: Vec<_> = self.lease.stored_copies().filter_map(at_node).collect();
        self.costs_majority(incidents.len()).then(|| self.join(incidents))?
    }

    /// Runs a check on each of `copies`, and returns one combined incident if a majority of the nodes has one. This
    /// suits what matters only on a majority, such as a key that keeps other clients out.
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

    /// What a holder's command was for, by all that has been learned about its script since it ran.
    fn role(&self, command: &HolderCommand) -> Role {
        self.role_and_is_known(command).0
    }

    /// Whether a command is known to have this role, so that the role is more than a guess.
    fn has_known_role(&self, command: &HolderCommand, role: Role) -> bool {
        self.role_and_is_known(command) == (role, true)
    }

    /// What a holder's command was for, and whether that is more than a guess. The role of a script that failed was
    /// guessed when it ran, and later runs may have shown the real one. The role of the script that acquired the lease
    /// is never sure, because it may be renewing or acquiring again.
    fn role_and_is_known(&self, command: &HolderCommand) -> (Role, bool) {
        let has_acquired = self.lease.acquired_by == Some(command.script);
        let is_other_script = self.lease.acquired_by.is_some() && !has_acquired;
        let release = self.lease.at(command.mark.node).and_then(|copy| copy.release);
        let is_after_release = release.is_some_and(|release| release.mark.line < command.mark.line);
        let is_holder = is_other_script || !is_after_release;
        match self.roles.of(command.script, is_holder) {
            Some(Role::Acquire) if command.role == Role::Renew && is_holder && has_acquired => {
                (Role::Renew, false)
            }
            Some(role) => (role, !has_acquired),
            None => (command.role, command.script == PLAIN),
        }
    }

    /// Builds an incident at one node, which counts as inferred until the caller sets `is_seen`. Its evidence is
    /// `lines` and the lease's attempt, if the node's log has that, in the order of the log.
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
            lateness: None,
            assumption: None,
            culprit: None,
            second_holder: None,
            clue: None,
        }
    }

    /// Whether the lease falls below its quorum if this many of the nodes that have stored it drop out.
    fn costs_majority(&self, nodes: usize) -> bool {
        nodes > 0 && self.lease.stored_copies().count() < self.quorum + nodes
    }

    /// How many nodes of a Redlock may store the lease without their logs showing it. Such a node may have kept the
    /// majority intact. A node is accounted for if it has stored the lease, or if it has provably denied it.
    fn unknown_nodes(&self) -> usize {
        if self.quorum == 1 {
            return 0;
        }
        let has_denied = |copy: &NodeLease| {
            let command = copy.problems().renewal_without_grant.or(copy.release);
            copy.has_attempt
                && command.is_some_and(|command| command.is_proved)
                && !self.node(copy).has_gap_after(copy.first)
        };
        let is_known = |copy: &&NodeLease| copy.was_granted() || has_denied(copy);
        self.nodes.len() - self.lease.copies.iter().filter(is_known).count()
    }

    /// Combines the incidents of single nodes into one. The most frequent cause wins, then one that the log proves,
    /// then the worst. The result counts as proved (`is_seen`) only if the nodes that prove it cost the lease its
    /// majority even if every node with an incomplete log still stores the lease.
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
}

impl Incident {
    /// Names the second holder, if there is one, and adds its grant to the evidence.
    fn with_second_holder(mut self, second: Option<&SecondHolder>) -> Incident {
        let Some(SecondHolder { token, mark }) = second else { return self };
        self.second_holder = Some(token.clone());
        if self.evidence.iter().all(|line| line.mark != *mark) {
            let place = self.evidence.partition_point(|line| line.mark.at <= mark.at);
            self.evidence.insert(place, Evidence { mark: *mark, meaning: Meaning::TakenByAnother });
        }
        self
    }
}

//! Who has freed the key, if a release with its token has worked and a later one has not.
//!
//! That is harmless only if the client has sent one release twice. A client does so after it has given up the first
//! connection, so no incident is reported if that connection falls silent and the second release comes on another from
//! the same machine. Any connection of a pool may fall silent by chance, so the second release still counts as
//! unexplained unless it passes the stricter [`Judge::is_release_repeated`].

use super::Judge;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Incident, Mark, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, NodeLease, ROUND, SecondRelease, Sender};

/// A task that unlocks in its `finally` does so within this time of its denial.
const FINALLY_WITHIN: i64 = 5_000;

impl Judge<'_> {
    /// Whether a second, failed release is just the first one sent again after a broken connection, which is harmless.
    /// Any connection of a pool may fall silent by chance, so the first release must have come on the holder's own
    /// connection, and no inner release or other client may explain it instead. None of that is checked if every
    /// attempt is known to have its own token.
    pub(crate) fn is_release_repeated(&self, copy: &NodeLease) -> bool {
        let suspect = copy.problems().suspect.as_ref();
        let has_other_explanation = self.is_reentered(copy)
            || suspect.is_some_and(|suspect| suspect.sender != Sender::EarlierAttempt)
            || denial_before_release(copy, ROUND).is_some();
        let is_own = copy.problems().second_release.as_ref().is_some_and(|second| {
            [copy.first_client, copy.unreleased_client].contains(&second.first_sender)
        });
        self.may_be_sent_again(copy)
            && (self.leases.tokens_are_fresh || (is_own && !has_other_explanation))
    }

    /// Whether the connections of two releases fit a client that has lost a reply and sent its release again, as
    /// ioredis does: the first connection was never used again, and the second is from the same machine. If every
    /// attempt is known to have its own token, no other sender is possible.
    fn may_be_sent_again(&self, copy: &NodeLease) -> bool {
        copy.problems().second_release.as_ref().is_some_and(|second| {
            let SecondRelease { first_sender, second_sender, .. } = *second;
            let has_reconnected = first_sender != second_sender
                && first_sender.shares_host(second_sender)
                && self.node(copy).connections.has_ended(first_sender);
            self.leases.tokens_are_fresh || has_reconnected
        })
    }

    /// Whether the holder has asked for the lock again while it held it, and the lock does not count such re-entries.
    /// The inner release then frees the key. A lock that has been seen to count down does not have that problem.
    fn is_reentered(&self, copy: &NodeLease) -> bool {
        (copy.is_reentered || copy.has_met_own_key()) && copy.problems().counted_down.is_none()
    }

    /// Reports the renewals and releases that came after the lease's release. A late renewal is put down to a race with
    /// the end of the work, unless a second release shows that the work had not ended.
    pub(super) fn commands_after_release(&self) -> Vec<Incident> {
        let release = self.early_release();
        if release.as_ref().is_some_and(|release| release.cause != Cause::ReleaseRefused) {
            return Vec::from_iter(release);
        }
        if let Some(incident) = self.at_enough_nodes(|copy| self.release_by_renewal(copy)) {
            return vec![incident];
        }
        match (self.late_renewal(), release) {
            (Some(renewal), Some(release)) => {
                let Some(end) = self.lease.stored_copies().find_map(end_of_continued_work) else {
                    return vec![renewal];
                };
                let renewal = Incident { clue: release.clue.clone(), ..renewal };
                vec![renewal.with_second_holder(end.next_holder.as_ref()), release]
            }
            (renewal, release) => Vec::from_iter(renewal.or(release)),
        }
    }

    /// Reports a library that has released the lock because a renewal did not succeed at every node, as go-redsync 4.12
    /// does. The release follows that renewal, and the holder, who knows nothing of it, renews and releases later.
    fn release_by_renewal(&self, copy: &NodeLease) -> Option<Incident> {
        let end = end_of_continued_work(copy)?;
        let (release, late_renewal) = self.late_renewal_at(copy)?;
        let round = copy.last_renewal? - CLEAN_UP_WITHIN..=release.mark.at;
        let is_renewed =
            |copy: &&NodeLease| copy.last_renewal.is_some_and(|at| round.contains(&at));
        let has_missed_node = self.quorum > 1
            && self.lease.copies.iter().filter(is_renewed).count() < self.nodes.len();
        let lines = [
            (copy.last_write, Meaning::Renewed),
            (release.mark, Meaning::Removed),
            (late_renewal.mark, Meaning::RenewalFailed),
            (end.command.mark, Meaning::ReleaseFailed),
        ];
        let is_next_round = late_renewal.mark.at - release.mark.at > ROUND;
        (has_missed_node && is_next_round).then(|| {
            self.incident(Cause::ReleasedByFailedRenewal, copy, &lines)
                .with_second_holder(end.next_holder.as_ref())
        })
    }

    /// Reports a lease that was released twice at a majority of the nodes. Any work between the two releases had no
    /// lock.
    fn early_release(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored_copies(), |copy| self.early_release_at(copy))
    }

    /// The incident at one node for a release that failed because an earlier one with the same token had freed the key.
    /// A release that may merely have been sent again is not reported.
    fn early_release_at(&self, copy: &NodeLease) -> Option<Incident> {
        let first = copy.release?.mark;
        let second = copy.problems().second_release.as_ref()?;
        if self.may_be_sent_again(copy) || self.role(&second.command) != Role::Release {
            return None;
        }
        let (cause, clue, denial) = self.explain_first_release(copy, first, second);
        let is_own = cause == Cause::FreedByInnerRelease || clue == Some(Clue::ReleasedBefore);
        let next =
            second.next_holder.as_ref().filter(|_| second.command.mark.at - first.at > ROUND);
        let mut lines = vec![(second.command.mark, Meaning::ReleaseFailed)];
        lines.extend(denial.map(|denial| (denial, Meaning::Denied)));
        lines.push((first, if is_own { Meaning::Released } else { Meaning::Removed }));
        lines.extend(next.map(|next| (next.mark, Meaning::TakenByAnother)));
        Some(Incident {
            clue,
            second_holder: next.map(|next| next.token.clone()),
            ..self.incident(cause, copy, &lines)
        })
    }

    /// Guesses who sent the `first` of two releases with one token: a former holder with the same token, nested code of
    /// the holder, a task that had just been denied, or else the holder itself. Returns the cause, the clue, and the
    /// line of that task's denial.
    fn explain_first_release(
        &self,
        copy: &NodeLease,
        first: Mark,
        second: &SecondRelease,
    ) -> (Cause, Option<Clue>, Option<Mark>) {
        let pause = second.command.mark.at - first.at;
        let suspect = copy.problems().suspect.as_ref().map(|suspect| suspect.sender);
        let outer_code_went_on = pause > CLEAN_UP_WITHIN || second.next_holder.is_some();
        let is_from_other_connection =
            second.first_sender != copy.first_client && second.first_sender != second.second_sender;
        if pause <= ROUND {
            // Code that merely unlocks twice often does so at once, and has done nothing in between.
            (Cause::ReleaseRefused, Some(Clue::ReleasedBefore), None)
        } else if matches!(suspect, Some(Sender::FormerHolder(_))) {
            (Cause::DeletedByAnothersRelease, Some(Clue::SharedToken), None)
        } else if self.is_reentered(copy) && outer_code_went_on {
            (Cause::FreedByInnerRelease, None, None)
        } else if let Some(denial) = denial_before_release(copy, FINALLY_WITHIN)
            && is_from_other_connection
        {
            (Cause::DeletedByAnothersRelease, Some(Clue::AfterDenial), Some(denial))
        } else if let Some(denial) = denial_before_release(copy, ROUND) {
            // The holder may share the denied task's connection, and may have released just then.
            (Cause::ReleaseRefused, Some(Clue::ReleasedAfterDenial), Some(denial))
        } else {
            (Cause::ReleaseRefused, Some(Clue::ReleasedBefore), None)
        }
    }
}

/// The second release of a lease, if it came too long after the first to be part of the same clean-up. The holder's work
/// has then gone on after the first.
fn end_of_continued_work(copy: &NodeLease) -> Option<&SecondRelease> {
    let second = copy.problems().second_release.as_ref()?;
    (second.command.mark.at - copy.release?.mark.at > CLEAN_UP_WITHIN).then_some(second)
}

/// For a lease that was released twice: the last attempt that its key denied, if that came on the connection of the
/// first release and less than `within` before it. Such a release may be that of the denied task, which unlocks in its
/// `finally`.
fn denial_before_release(copy: &NodeLease, within: i64) -> Option<Mark> {
    let blocked = copy.blocked.as_ref().filter(|blocked| blocked.count > 0)?;
    let releaser = copy.problems().second_release.as_ref()?.first_sender;
    (blocked.last_client == releaser && copy.release?.mark.at - blocked.last.at < within)
        .then_some(blocked.last)
}

//! Who has freed the key, if a release with its token has worked and a later one has not.
//!
//! That is harmless only if the client has sent one release twice. It does so after it has given up the first
//! connection, so the log must show the first on the holder's own connection, nothing more on that, and the second on
//! another. Any connection of a pool may fall silent by chance.

use super::Judge;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Incident, Mark, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, NodeLease, ROUND, Sender};

/// A task that unlocks in its `finally` does so within this time of its denial.
const FINALLY_WITHIN: i64 = 5_000;

impl Judge<'_> {
    /// Whether the second release is the first one again, and nothing else fits.
    pub(crate) fn is_release_repeated(&self, copy: &NodeLease) -> bool {
        let has_rival_reading = self.is_reentered(copy)
            || copy.problems().suspect.as_ref().is_some_and(|it| it.sender != Sender::EarlierTry)
            || denial_before_release(copy, ROUND).is_some();
        let is_own = copy.problems().second_release.as_ref().is_some_and(|second| {
            [copy.clients[0], copy.open_try_client].contains(&second.clients[0])
        });
        self.may_be_sent_again(copy)
            && (self.leases.tokens_are_fresh || is_own && !has_rival_reading)
    }

    pub(super) fn may_be_sent_again(&self, copy: &NodeLease) -> bool {
        copy.problems().second_release.as_ref().is_some_and(|second| {
            let [first, again] = second.clients;
            let has_moved = first != again && first.shares_host(again);
            self.leases.tokens_are_fresh
                || has_moved && self.node(copy).connections.has_ended(first)
        })
    }

    fn is_reentered(&self, copy: &NodeLease) -> bool {
        // A lock that has counted down is not freed by an inner release.
        (copy.is_reentered || copy.has_met_own_key()) && copy.problems().counted_down.is_none()
    }

    pub(super) fn early_release(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored(), |copy| self.early_release_at(copy))
    }

    fn early_release_at(&self, copy: &NodeLease) -> Option<Incident> {
        let (first, second) = (copy.release?.mark, copy.problems().second_release.as_ref()?);
        if self.may_be_sent_again(copy) || self.role(&second.attempt).0 != Role::Release {
            return None;
        }
        let (acquirer, [releaser, latecomer]) = (copy.clients[0], second.clients);
        let pause = second.attempt.mark.at - first.at;
        let suspect = copy.problems().suspect.as_ref().map(|suspect| suspect.sender);
        let mut lines = vec![(second.attempt.mark, Meaning::ReleaseFailed)];
        // Code that merely unlocks twice often does so at once, and has done nothing in between.
        let (cause, clue) = if pause <= ROUND {
            (Cause::ReleaseRefused, Some(Clue::ReleasedBefore))
        } else if matches!(suspect, Some(Sender::FormerHolder(_))) {
            (Cause::DeletedByAnothersRelease, Some(Clue::SharedToken))
        } else if self.is_reentered(copy)
            && (pause > CLEAN_UP_WITHIN || second.next_holder.is_some())
        {
            (Cause::FreedByInnerRelease, None)
        } else if let Some(denial) = denial_before_release(copy, FINALLY_WITHIN)
            && releaser != acquirer
            && latecomer != releaser
        {
            lines.push((denial, Meaning::Denied));
            (Cause::DeletedByAnothersRelease, Some(Clue::AfterDenial))
        } else if let Some(denial) = denial_before_release(copy, ROUND) {
            // The holder has the same connection, and may have released just then.
            lines.push((denial, Meaning::Denied));
            (Cause::ReleaseRefused, Some(Clue::ReleasedAfterDenial))
        } else {
            (Cause::ReleaseRefused, Some(Clue::ReleasedBefore))
        };
        let is_own = cause == Cause::FreedByInnerRelease || clue == Some(Clue::ReleasedBefore);
        lines.push((first, if is_own { Meaning::Released } else { Meaning::Removed }));
        let next = second.next_holder.as_ref().filter(|_| cause != Cause::ReleaseRefused);
        lines.extend(next.map(|next| (next.mark, Meaning::TakenByAnother)));
        Some(Incident {
            clue,
            second_holder: next.map(|next| next.token.clone()),
            ..self.incident(cause, copy, &lines)
        })
    }
}

/// The denial that the connection of the first release has got just before it.
fn denial_before_release(copy: &NodeLease, within: i64) -> Option<Mark> {
    let blocked = copy.blocked.as_ref().filter(|blocked| blocked.count > 0)?;
    let releaser = copy.problems().second_release.as_ref()?.clients[0];
    (blocked.last_client == releaser && copy.release?.mark.at - blocked.last.at < within)
        .then_some(blocked.last)
}

//! A command of a holder has not found its token: whether that shows a lost lease.

use super::slot::KeyView;
use super::state::{CLEAN_UP_WITHIN, Certainty, Failure, HolderCommand, Lease, LeaseId, NodeLease};
use crate::classify::roles::Role;

impl KeyView<'_> {
    /// Applies a renewal, release or query of the lease `id` that has not found its token. Usually the holder has lost
    /// the key at this node. But the failure may also be expected, or show that the attempt was never granted.
    pub(super) fn fail(&mut self, id: LeaseId, command: HolderCommand) {
        let copy = self.copy(id);
        if command.role != Role::Query {
            // A holder that keeps an eye on its key learns of the expiry soon. A later query only precedes its release.
            let earlier = copy.problems().failure.as_ref().map(|failure| failure.command);
            if earlier.is_some_and(|it| {
                it.role == Role::Query && it.mark.at - copy.expires < copy.ttl / 2
            }) {
                copy.problems_mut().has_asked = true;
            }
            copy.forget_failed_query();
        }
        self.note_replaced_store(id, command);
        if command.role == Role::Renew {
            self.note_refusal(id, command);
        }
        if self.is_failure_expected(id, command.role) {
            self.remove(id, Certainty::Guessed);
        } else if command.role == Role::Release && self.is_clean_up_of_denial(id) {
            let ttl = self.copy(id).ttl;
            self.retract_grant(id);
            self.note_denial_by_occupant(id, Some(ttl));
        } else {
            self.record_failure(id, command);
        }
    }

    /// Whether a command that misses its token tells nothing new: the node never stored the lease, or the lease has
    /// already ended or failed. A client that renews before it acquires is also expected to fail while it waits.
    fn is_failure_expected(&mut self, id: LeaseId, role: Role) -> bool {
        let now = self.mark.at;
        let may_precede_attempt = self.key.habits.renews_first && role == Role::Renew;
        let copies = self.leases.all[id].copies.iter();
        // A release with a suspect may yet turn out to be another's, once the holder's own reaches that node.
        let releases =
            copies.filter_map(|copy| copy.release.filter(|_| copy.problems().suspect.is_none()));
        let released = releases.filter(|it| it.has_succeeded).map(|it| it.mark.at).min();
        let copy = self.copy(id);
        // The holder had released at another node before this one lost the key. Its release is slow to arrive here, or
        // is missing in the log.
        let was_released_elsewhere = released.is_some_and(|at| {
            let is_missing = copy.problems().gap.is_some() && now - at > CLEAN_UP_WITHIN;
            is_missing || copy.gone_at.is_some_and(|gone_at| at < gone_at)
        });
        let was_no_holder = !copy.was_stored || (copy.is_retracted && may_precede_attempt);
        let has_ended = copy.release.is_some() || copy.has_failed() || was_released_elsewhere;
        was_no_holder || has_ended
    }

    /// Whether a failed release shows that its attempt was denied, although we took it for granted. Libraries clean up
    /// right after a denial, so if the grant was not proved, that is likelier than a key lost within moments.
    fn is_clean_up_of_denial(&mut self, id: LeaseId) -> bool {
        let now = self.mark.at;
        let attempts = self.leases.all[id].copies.iter().filter(|copy| copy.has_attempt);
        let last_attempt = attempts.map(|copy| copy.first.at).filter(|&at| at <= now).max();
        let copy = self.copy(id);
        let is_prompt = copy.renewals_sent == 0
            && now - last_attempt.unwrap_or(copy.first.at) < CLEAN_UP_WITHIN.min(copy.ttl);
        let has_no_known_loss = copy.is_stored() || copy.is_retracted;
        is_prompt && copy.certainty < Certainty::Proved && has_no_known_loss
    }

    /// Records that a holder has come back and missed its token at this node, with all that the judge needs to name the
    /// cause, as it is at this moment. Then decides whether the lease has lost its majority.
    fn record_failure(&mut self, id: LeaseId, command: HolderCommand) {
        let was_lost = self.leases.all[id].is_lost;
        let was_last = self.slot().last == Some(id);
        let expired = self.leases.all[id].at(self.mark.node).filter(|copy| copy.has_expired());
        let silences = expired.and_then(|copy| {
            self.node.silences.during(copy.last_write.at..copy.expires, copy.clients())
        });
        let was_active =
            expired.filter(|copy| !self.node.has_gap_after(copy.last_write)).and_then(|copy| {
                let overdue = copy.last_write.at + copy.renewals.max.max(copy.ttl / 2);
                self.node.pauses.was_active(copy.writer, overdue..copy.expires, self.mark.at)
            });
        let copy = self.copy(id);
        // The client acts as a holder, so its attempt was granted.
        copy.is_retracted = false;
        let failure = Failure {
            command,
            last_write: copy.last_write,
            expires: copy.expires,
            gap: copy.problems().gap,
            loss: copy.problems().loss.clone(),
            certainty: copy.certainty,
            was_last,
            silences,
            was_active,
            is_repaired: false,
        };
        // An earlier failure stays if it has cost the majority.
        let known = &mut copy.problems_mut().failure;
        *known = known.take().filter(|_| was_lost).or(Some(failure));
        self.remove(id, Certainty::Guessed);
        self.leases.all[id].is_lost = was_lost || self.has_lost_majority(id);
    }

    /// Whether this lease has lost its majority by now.
    pub(super) fn has_lost_majority(&self, id: LeaseId) -> bool {
        self.leases.all[id].has_lost_majority(self.quorum, self.mark.at)
    }
}

impl Lease {
    /// The failures of its holder, at the nodes that have stored it.
    pub(super) fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.stored_copies().filter_map(|copy| copy.problems().failure.as_ref())
    }

    /// Whether fewer than a quorum of the nodes have the lease, either `now` or at the time of any of its failures. The
    /// past matters because a renewal that stores the key again repairs each node before the next one shows its loss.
    pub(super) fn has_lost_majority(&self, quorum: usize, now: i64) -> bool {
        let is_intact = |copy: &&NodeLease| {
            !copy.has_failed() && (copy.release.is_some() || now <= copy.expires)
        };
        let lacked_majority = |failure: &Failure| {
            let lacking =
                self.failures().filter(|it| it.lacked_token_at(failure.command.mark.at)).count();
            self.stored_copies().count() < quorum + lacking
        };
        self.stored_copies().filter(is_intact).count() < quorum
            || self.failures().any(lacked_majority)
    }
}

impl NodeLease {
    /// Takes back earlier failures, because the command `success` has found the token. A renewal or release that failed
    /// before was then refused by the server, and did not miss its key. Returns whether there was such a failure.
    /// If the lock `was_taken` by another client in between, the failure stands, and `success` has stored the key again.
    pub(super) fn retract_failures(&mut self, success: HolderCommand, was_taken: bool) -> bool {
        if success.is_proved && !self.is_acquired_late {
            self.release.take_if(|release| !release.has_succeeded);
        }
        self.forget_failed_query();
        let was_displaced = was_taken && self.problems().loss.is_some();
        let has_failed = self.has_failed() && !was_displaced;
        if has_failed {
            let problems = self.problems_mut();
            problems.refusals = None;
            let failure = problems.failure.take().map(|failure| (failure, success));
            problems.refused_write = problems.refused_write.take().or(failure);
        }
        has_failed
    }

    /// Forgets a failure that was only inferred from a read, because a renewal or release of the holder tells more.
    fn forget_failed_query(&mut self) {
        if let Some(problems) = self.existing_problems() {
            problems.failure.take_if(|failure| failure.command.role == Role::Query);
            problems.is_read_on_other_connection = false;
        }
    }
}

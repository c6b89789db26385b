//! Renewals and releases: a client presents its token, and finds it or not.

use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{
    CLEAN_UP_WITHIN, Certainty, HolderCommand, LeaseId, NodeLease, ROUND, TOLERANCE,
};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::{PLAIN, Role};
use crate::classify::{Claim, Form, Outcome};

/// A command this long after the expiry of a key cannot have found it.
const SURELY_EXPIRED: i64 = 50_000;

impl KeyView<'_> {
    /// Applies a renewal that names a token, and returns its lease. Two cases are kept for the judge: a renewal after
    /// the lease's own release, and a failed renewal of a token that this node has never stored.
    pub(super) fn renew(&mut self, claim: Claim<'_>, source: Source<'_>) -> LeaseId {
        if claim.outcome != Outcome::Refused && !self.leases.tokens_are_fresh {
            self.credit_retry(claim.token);
        }
        if let Some(id) = self.renewed_just_before_release(claim, source) {
            return id;
        }
        self.key.habits.renews = true;
        let (id, command) = self.present_token(claim, Role::Renew, source);
        let has_gap =
            self.copy(id).release.is_some_and(|release| self.node.has_gap_after(release.mark));
        if command.has_succeeded && self.leases.all[id].acquired_by == Some(source.script) {
            self.note_reentry(id, source);
        }
        let copy = self.copy(id);
        copy.renewals_sent += 1;
        if copy.release.is_some() {
            // In a gap of the log, the token may have been acquired again.
            let problems = copy.problems_mut();
            problems.late_renewal.get_or_insert(HolderCommand { is_proved: !has_gap, ..command });
            problems.late_renewals += 1;
        } else if !command.has_succeeded && !copy.was_stored {
            let problems = copy.problems_mut();
            problems.renewal_without_grant.get_or_insert(command);
            problems.refusals.iter_mut().for_each(|it| it.stated_ttl = source.stated_ttl);
            if let Some(&holder) = self.slot().holders.first() {
                self.copy(holder).blocked.iter_mut().for_each(|blocked| blocked.renewer = Some(id));
            }
        }
        id
    }

    /// The lease of a successful renewal that a proxy has recorded just after that lease's release. A proxy cannot tell
    /// the order of requests that are on their way together, and since the renewal found its token, it ran first.
    fn renewed_just_before_release(&self, claim: Claim<'_>, source: Source<'_>) -> Option<LeaseId> {
        if claim.outcome != Outcome::Done || !source.is_from_proxy {
            return None;
        }
        let id = self.lease_of_token(claim.token)?;
        let release = self.leases.all[id].at(self.mark.node)?.release?;
        (release.has_succeeded && self.mark.at - release.mark.at < ROUND).then_some(id)
    }

    /// Applies a renewal that stores the token instead of only setting a TTL. Such a renewal succeeds even if the key
    /// was gone, which hides the loss from its client. So if the script `has_failed` to find its token, or the key is
    /// surely gone, we record a failed renewal first, and then store the token again if that write counts as granted.
    pub(super) fn restore(&mut self, claim: Claim<'_>, has_failed: bool, source: Source<'_>) {
        let known = self.lease_of_token(claim.token);
        self.key.habits.renews_by_storing |=
            known.is_some_and(|id| self.leases.all[id].acquired_by == Some(source.script));
        let copy = known.and_then(|id| self.leases.all[id].at(self.mark.node));
        if !has_failed && !copy.is_some_and(|copy| self.is_surely_gone(copy)) {
            self.renew(claim, source);
            return;
        }
        let outcome = if has_failed { Outcome::Refused } else { Outcome::Unknown };
        let id = self.renew(Claim { outcome, ..claim }, source);
        if let Some(certainty) = self.infer_grant(claim) {
            self.copy(id).problems_mut().is_stored_again = true;
            self.store(id, claim, certainty, self.mark);
        }
    }

    /// Whether the log leaves no doubt that a copy's key is gone: it was removed or released, or its TTL ended a while
    /// ago, and no gap in the log may hide a later write.
    fn is_surely_gone(&self, copy: &NodeLease) -> bool {
        let is_removed =
            copy.problems().loss.as_ref().is_some_and(|loss| loss.cause != Cause::GoneEarly);
        let is_released = copy.release.is_some_and(|release| release.has_succeeded);
        let has_ended = is_removed || is_released || (!copy.is_shared && self.is_overdue(copy));
        copy.gone_at.is_some() && has_ended && !self.node.has_gap_after(copy.last_write)
    }

    /// Whether a copy's TTL ended a while ago without a release, and no gap in the log may hide a renewal.
    pub(super) fn has_surely_expired(&self, copy: &NodeLease) -> bool {
        let is_abandoned = copy.has_expired() && copy.release.is_none();
        is_abandoned && self.is_overdue(copy) && !self.node.has_gap_after(copy.last_write)
    }

    fn is_overdue(&self, copy: &NodeLease) -> bool {
        self.mark.at > copy.expires + SURELY_EXPIRED
    }

    /// Applies a release that names a token, and returns its lease. A release that fails may be the clean-up of a
    /// denied attempt, the late release of a holder, or the second release with its token. In the last case, the first
    /// may have come from a former holder that shares a lock object with this one.
    pub(super) fn release(&mut self, claim: Claim<'_>, source: Source<'_>) -> LeaseId {
        self.key.habits.checks_token = true;
        self.key.habits.has_release_script |=
            claim.outcome == Outcome::Done && source.script != PLAIN;
        let known =
            (claim.outcome != Outcome::Done).then(|| self.lease_of_token(claim.token)).flatten();
        let owed = known.and_then(|id| self.owed_release(id, source));
        if let Some((id, owed)) = known.zip(owed) {
            self.judge_second_release(id, owed, source);
        }
        // `present_token` changes both of these, so they are read first.
        let releaser =
            known.and_then(|id| Some(self.leases.all[id].at(self.mark.node)?.last_client));
        let store = self.unchecked_store();
        let (id, command) = self.present_token(Claim { ttl: None, ..claim }, Role::Release, source);
        if command.has_succeeded {
            self.note_hold(id);
            store.into_iter().for_each(|store| self.note_release_of_store(id, command, store));
        } else {
            self.release_without_key(id, command);
            if let Some(releaser) = releaser.filter(|_| owed.is_none()) {
                self.note_second_release(id, command, releaser, source.client);
            }
        }
        let copy = self.copy(id);
        if copy.release.is_some() {
            copy.unreleased_attempts = copy.unreleased_attempts.saturating_sub(1);
        }
        copy.release.get_or_insert(command);
        let certainty = copy.certainty;
        self.remove(id, certainty);
        id
    }

    /// Interprets a failed release whose own attempt was denied. Usually it is a clean-up, and a prompt one shows that
    /// this key's clients have that habit. But if they do not, and the token has recently lost the lock, this is the
    /// late release of that former holder, which has tried again with its token in between.
    fn release_without_key(&mut self, id: LeaseId, command: HolderCommand) {
        let now = self.mark.at;
        let lease = &self.leases.all[id];
        let is_denied =
            |copy: &&NodeLease| copy.has_attempt && !copy.was_stored && copy.release.is_none();
        let Some(copy) = lease.at(self.mark.node).filter(is_denied) else { return };
        let is_prompt = copy.unreleased_attempts == 0 && now - copy.first.at < CLEAN_UP_WITHIN;
        let has_waited = lease.wait.as_ref().is_some_and(|wait| wait.tries_with_token > 1);
        let former = self.former_holder(|other, copy| {
            other.token == lease.token && copy.may_come_back(now) && !self.key.habits.cleans_up
        });
        if has_waited || former.is_some() {
            self.note_sign(Sign::ReleasedAfterRetry);
        }
        if let Some(former) = former {
            self.come_back(former, Role::Release, command.mark);
            self.copy(id).problems_mut().is_misdirected = true;
        } else {
            self.key.habits.cleans_up |= is_prompt;
        }
    }

    /// Records how long a lease was held until its release. The longest hold is the measure of whether another is
    /// stuck.
    pub(super) fn note_hold(&mut self, id: LeaseId) {
        let since = self.copy(id).first.at;
        self.key.longest_hold = self.key.longest_hold.max(self.mark.at - since);
    }

    /// The part that renewals and releases share: finds or begins the lease of the token, infers the outcome if the log
    /// does not show it, and records the success or the failure. Returns the lease, and the command with its outcome.
    pub(super) fn present_token(
        &mut self,
        claim: Claim<'_>,
        role: Role,
        source: Source<'_>,
    ) -> (LeaseId, HolderCommand) {
        let mark = self.mark;
        let known = self.lease_of_token(claim.token);
        let copy = known.and_then(|id| self.leases.all[id].at(mark.node));
        // A value that only an earlier release has shown is no evidence of a lock, unless it is renewed or expires.
        let is_lock_token = copy.is_some_and(|copy| {
            let is_more_than_released = copy.has_attempt || copy.ttl < NEVER || role == Role::Renew;
            copy.is_token() && is_more_than_released
        });
        let continued = known.filter(|id| !self.was_acquired_again_unseen(*id, claim.outcome));
        if is_lock_token {
            self.note_sign(Sign::TokenPresented(claim));
        }
        let id = continued.unwrap_or_else(|| self.new_lease(claim.token));
        let certainty = match claim.outcome {
            Outcome::Done => Some(Certainty::Proved),
            Outcome::Refused => None,
            Outcome::Unknown | Outcome::Rejected => self.infer_token_found(id, role),
        };
        let copy = self.copy(id);
        copy.last_client = source.client;
        copy.unknown_outcomes += u32::from(claim.outcome == Outcome::Unknown);
        let command = HolderCommand {
            mark,
            script: source.script,
            role,
            has_succeeded: certainty.is_some(),
            is_proved: claim.outcome != Outcome::Unknown,
        };
        match certainty {
            Some(certainty) => self.succeed(id, claim, command, certainty),
            None => self.fail(id, command),
        }
        (id, command)
    }

    /// Whether the token of a released lease is in use again, although the log shows no new attempt. That must be so if
    /// a command finds the token after a successful release, and may be so if the log has a gap since the release.
    fn was_acquired_again_unseen(&self, id: LeaseId, outcome: Outcome) -> bool {
        let lease = &self.leases.all[id];
        let copy = lease.at(self.mark.node).filter(|copy| !copy.is_stored());
        let Some(release) = copy.and_then(|copy| copy.release) else { return false };
        let is_found_again = outcome == Outcome::Done && release.has_succeeded;
        let may_be_held = outcome != Outcome::Refused || lease.reuses_token();
        is_found_again || (may_be_held && self.node.has_gap_after(release.mark))
    }

    /// Infers whether a renewal or release has found its token if the log does not show it, as for `DELEX k IFEQ` in
    /// `MONITOR`. Returns how sure the success is, or `None` for a failure.
    fn infer_token_found(&mut self, id: LeaseId, role: Role) -> Option<Certainty> {
        let now = self.mark.at;
        let is_holder_unknown = !self.holders().any(NodeLease::is_proved)
            && self.slot().certainty == Certainty::Guessed;
        let is_only_node = self.quorum == 1;
        let has_majority = self.leases.all[id].stored_copies().count() >= self.quorum;
        let copy = self.copy(id);
        if copy.is_stored() {
            let is_sure = copy.is_proved() && copy.expires - now > TOLERANCE;
            return Some(if is_sure {
                Certainty::Proved
            } else {
                copy.certainty.min(Certainty::Likely)
            });
        }
        if copy.release.is_some() || copy.was_granted() {
            // The lease has ended, unless it expired just now, or a gap in the log hides a renewal.
            let has_only_expired =
                copy.has_expired() && copy.release.is_none() && !copy.has_failed();
            let is_at_expiry = now - copy.expires < TOLERANCE && !copy.is_trimmed;
            let may_be_alive = copy.problems().gap.is_some() || is_at_expiry;
            return (has_only_expired && may_be_alive).then_some(Certainty::Guessed);
        }
        // We have seen no grant, but only a holder renews. In a Redlock, it may have its majority without this node.
        let may_hold_this_node = if copy.has_attempt {
            is_only_node || (is_holder_unknown && !has_majority)
        } else {
            is_holder_unknown
        };
        (role == Role::Renew && may_hold_this_node).then_some(Certainty::Likely)
    }

    /// Records a renewal or release that has found its token. This shows that the node has stored the token all along,
    /// so it corrects any guess to the contrary: that the attempt was denied, or that the lease was lost.
    fn succeed(
        &mut self,
        id: LeaseId,
        claim: Claim<'_>,
        command: HolderCommand,
        certainty: Certainty,
    ) {
        let mark = self.mark;
        let successor = self.leases.all[id].successor.as_deref();
        let rival = successor.and_then(|(id, _)| self.leases.all.get(*id)?.at(mark.node));
        let was_taken = rival.is_some_and(NodeLease::is_proved);
        let copy = self.copy(id);
        let has_recovered = copy.retract_failures(command, was_taken);
        if command.role == Role::Renew && copy.release.is_none() {
            copy.note_renewal(mark.at);
        }
        let began_before_log = !copy.has_attempt && !copy.was_stored;
        let was_granted = copy.was_granted();
        let since = if was_granted { mark } else { copy.first };
        let client = copy.last_client;
        // A rival that has tried to renew meanwhile cannot have had the lock.
        let rival = copy
            .blocked
            .as_mut()
            .and_then(|blocked| blocked.renewer.take_if(|_| command.is_proved));
        if let Some(rival) = rival.and_then(|id| self.leases.all.get_mut(id)) {
            rival.was_denied = true;
        }
        if command.role == Role::Renew {
            // Only a holder renews, even if an incomplete log does not show its majority.
            self.key.vacancy = None;
        }
        self.note_own_read(client);
        self.key.has_had_holder = true;
        if began_before_log {
            self.note_earlier_holder();
        }
        self.leases.all[id].is_lost &= !has_recovered;
        let form = if claim.form == Form::Shared { Form::Shared } else { Form::Exclusive };
        self.store(id, Claim { form, ..claim }, certainty, since);
        if !was_granted && self.leases.all[id].is_lost {
            // With this node, the lease may have had its majority after all.
            self.leases.all[id].is_lost = self.has_lost_majority(id);
        }
    }
}

impl NodeLease {
    /// Adds a successful renewal to the statistics: the time since the last write, and how much of the TTL was left.
    /// Neither is known after a gap in the log, or for a key without a TTL.
    pub(super) fn note_renewal(&mut self, now: i64) {
        if self.was_stored && self.expires < NEVER && self.problems().gap.is_none() {
            if self.renewals.mean().is_none_or(|mean| now - self.last_write.at < 2 * mean) {
                self.last_punctual_wait = self.last_write.at;
            }
            self.renewals.add(now - self.last_write.at);
            self.last_renewal = Some(now);
            let left = (self.expires - now).max(0);
            self.closest_to_expiry = Some(self.closest_to_expiry.map_or(left, |it| it.min(left)));
        }
    }
}

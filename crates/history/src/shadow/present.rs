//! Renewals and releases: a client presents its token, and finds it or not.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{
    Attempt, CLEAN_UP_WITHIN, Failure, LeaseId, NodeLease, ROUND, TOLERANCE, Trust,
};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::{PLAIN, Role};
use crate::classify::{Claim, Form, Outcome};

/// A renewal that stores the key this long after its expiry cannot have found it.
const SURELY_EXPIRED: i64 = 50_000;

impl Place<'_> {
    pub(super) fn renew(&mut self, claim: Claim<'_>, source: Source<'_>) -> LeaseId {
        if claim.outcome != Outcome::Refused && !self.leases.tokens_are_fresh {
            self.credit_retry(claim.token);
        }
        // A proxy cannot tell the order of requests that are on their way together. This one ran first.
        let was_overtaken = |id: &LeaseId| {
            let release = self.leases.all[*id].at(self.mark.node).and_then(|copy| copy.release);
            release.is_some_and(|release| {
                release.has_succeeded && self.mark.at - release.mark.at < ROUND
            })
        };
        if claim.outcome == Outcome::Done
            && source.is_from_proxy
            && let Some(id) = self.current(claim.token).filter(was_overtaken)
        {
            return id;
        }
        let (id, attempt) = self.present(claim, Role::Renew, source);
        let has_gap = self.copy(id).release.is_some_and(|it| self.node.has_gap_after(it.mark));
        if attempt.has_succeeded && self.leases.all[id].acquired_by == Some(source.script) {
            self.note_reentry(id, source);
        }
        let copy = self.copy(id);
        copy.renewals_sent += 1;
        if copy.release.is_some() {
            let problems = copy.problems_mut();
            problems.late_renewal.get_or_insert(Attempt { is_proved: !has_gap, ..attempt });
            problems.late_renewals += 1;
        } else if !attempt.has_succeeded && !copy.was_stored {
            copy.problems_mut().unexplained.get_or_insert(attempt);
            if let Some(&holder) = self.slot().holders.first() {
                self.copy(holder).blocked.iter_mut().for_each(|blocked| blocked.renewer = Some(id));
            }
        }
        id
    }

    pub(super) fn restore(&mut self, claim: Claim<'_>, has_failed: bool, source: Source<'_>) {
        let now = self.mark.at;
        let is_gone = |copy: &NodeLease| {
            let is_removed =
                copy.problems().loss.as_ref().is_some_and(|it| it.cause != Cause::GoneEarly);
            let is_released = copy.release.is_some_and(|it| it.has_succeeded);
            let has_expired = !copy.is_shared && now > copy.expires + SURELY_EXPIRED;
            copy.gone_at.is_some()
                && !self.node.has_gap_after(copy.last_write)
                && (is_removed || is_released || has_expired)
        };
        let known = self.current(claim.token);
        self.key.clients.renews_by_storing |=
            known.is_some_and(|id| self.leases.all[id].acquired_by == Some(source.script));
        if !has_failed
            && !known.and_then(|id| self.leases.all[id].at(self.mark.node)).is_some_and(is_gone)
        {
            self.renew(claim, source);
            return;
        }
        let outcome = if has_failed { Outcome::Refused } else { Outcome::Unknown };
        let id = self.renew(Claim { outcome, ..claim }, source);
        if let Some(trust) = self.grant(claim) {
            self.copy(id).problems_mut().is_stored_again = true;
            self.store(id, claim, trust, self.mark);
        }
    }

    pub(super) fn release(&mut self, claim: Claim<'_>, source: Source<'_>) -> LeaseId {
        self.key.clients.checks_token = true;
        self.key.clients.has_release_script |=
            claim.outcome == Outcome::Done && source.script != PLAIN;
        let known = (claim.outcome != Outcome::Done).then(|| self.current(claim.token)).flatten();
        let owed = known.and_then(|id| self.owed_release(id, source));
        if let Some((id, owed)) = known.zip(owed) {
            self.judge_second_release(id, owed, source);
        }
        let releaser =
            known.and_then(|id| Some(self.leases.all[id].at(self.mark.node)?.clients[1]));
        let store = self.unchecked_store();
        let (id, attempt) = self.present(Claim { ttl: None, ..claim }, Role::Release, source);
        if attempt.has_succeeded {
            self.note_hold(id);
            store.into_iter().for_each(|store| self.note_release_of_store(id, attempt, store));
        } else {
            self.release_without_key(id, attempt);
            if let Some(releaser) = releaser.filter(|_| owed.is_none()) {
                self.note_second_release(id, attempt, [releaser, source.client]);
            }
        }
        let copy = self.copy(id);
        if copy.release.is_some() {
            copy.open_tries = copy.open_tries.saturating_sub(1);
        }
        copy.release.get_or_insert(attempt);
        let trust = copy.trust;
        self.remove(id, trust);
        id
    }

    /// If an attempt was denied, this cleans up. But a former holder may have tried again with its token.
    fn release_without_key(&mut self, id: LeaseId, attempt: Attempt) {
        let now = self.mark.at;
        let lease = &self.leases.all[id];
        let is_denied =
            |copy: &&NodeLease| copy.has_attempt && !copy.was_stored && copy.release.is_none();
        let Some(copy) = lease.at(self.mark.node).filter(is_denied) else { return };
        let is_prompt = copy.open_tries == 0 && now - copy.first.at < CLEAN_UP_WITHIN;
        let has_waited = lease.denials.0 > 0;
        let former = self.former_holder(|other, copy| {
            other.token == lease.token && copy.may_come_back(now) && !self.key.clients.cleans_up
        });
        if has_waited || former.is_some() {
            self.note(Sign::ReleasedAfterRetry);
        }
        if let Some(former) = former {
            self.come_back(former, Role::Release, attempt.mark);
            self.copy(id).problems_mut().is_stray = true;
        } else {
            self.key.clients.cleans_up |= is_prompt;
        }
    }

    /// A holder lets go.
    pub(super) fn note_hold(&mut self, id: LeaseId) {
        let since = self.copy(id).first.at;
        self.key.longest_hold = self.key.longest_hold.max(self.mark.at - since);
    }

    /// Finds the lease and decides the outcome.
    pub(super) fn present(
        &mut self,
        claim: Claim<'_>,
        role: Role,
        source: Source<'_>,
    ) -> (LeaseId, Attempt) {
        let mark = self.mark;
        let known = self.current(claim.token);
        let copy = known.and_then(|id| self.leases.all[id].at(mark.node));
        let is_known = copy.is_some_and(|it| {
            it.is_token() && (it.has_attempt || it.ttl < NEVER || role == Role::Renew)
        });
        // The token is in use again, and its acquisition is missing.
        let release = copy.filter(|it| !it.is_stored()).and_then(|it| it.release);
        let is_reused = release.is_some_and(|release| {
            let may_be_held = claim.outcome != Outcome::Refused
                || known.is_some_and(|id| self.leases.all[id].reuses_token());
            claim.outcome == Outcome::Done && release.has_succeeded
                || may_be_held && self.node.has_gap_after(release.mark)
        });
        if is_known {
            self.note(Sign::TokenPresented(claim));
        }
        let id = known.filter(|_| !is_reused).unwrap_or_else(|| self.new_lease(claim.token));
        let trust = match claim.outcome {
            Outcome::Done => Some(Trust::Proved),
            Outcome::Refused => None,
            Outcome::Unknown | Outcome::Rejected => self.predict(id, role),
        };
        let copy = self.copy(id);
        copy.clients[1] = source.client;
        copy.unknown_outcomes += u32::from(claim.outcome == Outcome::Unknown);
        let is_proved = claim.outcome != Outcome::Unknown;
        let attempt = Attempt {
            mark,
            script: source.script,
            role,
            has_succeeded: trust.is_some(),
            is_proved,
        };
        match trust {
            Some(trust) => self.succeed(id, claim, attempt, trust),
            None => self.fail(id, attempt),
        }
        (id, attempt)
    }

    /// Whether the node has the token, if the command does not show it.
    fn predict(&mut self, id: LeaseId, role: Role) -> Option<Trust> {
        let now = self.mark.at;
        let is_open_question =
            !self.holders().any(NodeLease::is_proved) && self.slot().trust == Trust::Guessed;
        let is_only_node = self.quorum == 1;
        let has_majority = self.leases.all[id].stored().count() >= self.quorum;
        let copy = self.copy(id);
        if copy.is_stored() {
            let is_sure = copy.is_proved() && copy.expires - now > TOLERANCE;
            return Some(if is_sure { Trust::Proved } else { copy.trust.min(Trust::Likely) });
        }
        if copy.release.is_some() || copy.was_stored && !copy.is_doubted {
            let may_be_renewed = copy.problems().gap.is_some() || now - copy.expires < TOLERANCE;
            let has_only_expired = copy.has_expired() && copy.release.is_none();
            return (may_be_renewed && has_only_expired && !copy.has_failed())
                .then_some(Trust::Guessed);
        }
        // Only a holder renews. With several nodes, it may lack this one.
        let is_needed = if copy.has_attempt {
            is_only_node || is_open_question && !has_majority
        } else {
            is_open_question
        };
        (role == Role::Renew && is_needed).then_some(Trust::Likely)
    }

    fn succeed(&mut self, id: LeaseId, claim: Claim<'_>, attempt: Attempt, trust: Trust) {
        let mark = self.mark;
        let copy = self.copy(id);
        if attempt.is_proved && !copy.is_acquired_late {
            copy.release.take_if(|release| !release.has_succeeded);
        }
        copy.forget_question();
        let has_recovered = copy.has_failed();
        if has_recovered {
            let problems = copy.problems_mut();
            let failure = problems.failure.take().map(|failure| (failure, attempt));
            problems.refusal = problems.refusal.take().or(failure);
        }
        if attempt.role == Role::Renew && copy.release.is_none() {
            copy.note_renewal(mark.at);
        }
        let is_from_before = !copy.has_attempt && !copy.was_stored;
        let is_expected = copy.was_stored && !copy.is_doubted;
        let since = if is_expected { mark } else { copy.first };
        let client = copy.clients[1];
        let renewer = copy
            .blocked
            .as_mut()
            .and_then(|blocked| blocked.renewer.take_if(|_| attempt.is_proved));
        if let Some(denied) = renewer.and_then(|id| self.leases.all.get_mut(id)) {
            denied.was_denied = true;
        }
        self.note_own_read(client);
        self.key.has_had_holder = true;
        if is_from_before {
            self.note_earlier_holder();
        }
        self.leases.all[id].is_lost &= !has_recovered;
        let form = if claim.form == Form::Shared { Form::Shared } else { Form::Exclusive };
        self.store(id, Claim { form, ..claim }, trust, since);
        if !is_expected && self.leases.all[id].is_lost {
            // This node has had the token all along.
            self.leases.all[id].is_lost = self.has_lost_majority(id);
        }
    }

    pub(super) fn fail(&mut self, id: LeaseId, attempt: Attempt) {
        let now = self.mark.at;
        let is_lost = self.leases.all[id].is_lost;
        let attempts = self.leases.all[id].copies.iter().filter(|it| it.has_attempt);
        let last_attempt = attempts.map(|it| it.first.at).filter(|&at| at <= now).max();
        let may_be_first_step = self.key.clients.renews_first && attempt.role == Role::Renew;
        let was_last = self.slot().last == Some(id);
        let releases = self.leases.all[id].copies.iter().filter_map(|it| it.release);
        let released = releases.filter(|it| it.has_succeeded).map(|it| it.mark.at).min();
        let silences = self.leases.all[id]
            .at(self.mark.node)
            .filter(|it| it.has_expired())
            .and_then(|it| self.node.silences.during(it.last_write.at..it.expires, it.clients));
        let copy = self.copy(id);
        if attempt.role != Role::Query {
            copy.forget_question();
        }
        // The holder had let go before this node lost the key: its release is slow, or missing in the log.
        let was_over = released.is_some_and(|at| {
            let is_missing = copy.problems().gap.is_some() && now - at > CLEAN_UP_WITHIN;
            is_missing || copy.gone_at.is_some_and(|gone_at| at < gone_at)
        });
        if !copy.was_stored
            || copy.release.is_some()
            || copy.has_failed()
            || was_over
            || copy.is_doubted && may_be_first_step
        {
            return self.remove(id, Trust::Guessed);
        }
        let is_clean_up = attempt.role == Role::Release
            && copy.renewals_sent == 0
            && now - last_attempt.unwrap_or(copy.first.at) < CLEAN_UP_WITHIN.min(copy.ttl);
        if is_clean_up && copy.trust < Trust::Proved && (copy.is_stored() || copy.is_doubted) {
            let ttl = copy.ttl;
            self.doubt(id);
            return self.note_denial_by_occupant(id, Some(ttl));
        }
        copy.is_doubted = false;
        let failure = Failure {
            attempt,
            last_write: copy.last_write,
            expires: copy.expires,
            gap: copy.problems().gap,
            loss: copy.problems().loss.clone(),
            trust: copy.trust,
            was_last,
            silences,
            is_repaired: false,
        };
        // The failure that has cost the majority stays.
        let known = &mut copy.problems_mut().failure;
        *known = known.take().filter(|_| is_lost).or(Some(failure));
        self.remove(id, Trust::Guessed);
        self.leases.all[id].is_lost = is_lost || self.has_lost_majority(id);
    }

    fn has_lost_majority(&self, id: LeaseId) -> bool {
        let now = self.mark.at;
        let lease = &self.leases.all[id];
        let is_intact = |copy: &&NodeLease| {
            !copy.has_failed() && (copy.release.is_some() || now <= copy.expires)
        };
        // A renewal that stores the key again has repaired each node before the next one shows its loss.
        let failures = || lease.stored().filter_map(|copy| copy.problems().failure.as_ref());
        let lacked_majority = |failure: &Failure| {
            let lacking = failures().filter(|it| it.covers(failure.attempt.mark.at)).count();
            lease.stored().count() < self.quorum + lacking
        };
        lease.stored().filter(is_intact).count() < self.quorum || failures().any(lacked_majority)
    }
}

impl NodeLease {
    /// A renewal or release tells more than a question before it.
    fn forget_question(&mut self) {
        if let Some(problems) = self.existing_problems() {
            problems.failure.take_if(|failure| failure.attempt.role == Role::Query);
            problems.is_read_elsewhere = false;
        }
    }
    pub(super) fn note_renewal(&mut self, now: i64) {
        if self.was_stored && self.expires < NEVER && self.problems().gap.is_none() {
            self.renewals.add(now - self.last_write.at);
            self.last_renewal = Some(now);
            let left = (self.expires - now).max(0);
            self.closest_to_expiry = Some(self.closest_to_expiry.map_or(left, |it| it.min(left)));
        }
    }
}

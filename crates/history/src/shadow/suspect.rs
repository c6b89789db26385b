//! Releases that look like the holder's, but that another client may have sent.
//!
//! A release that removes the holder's key is taken for the holder's. If another client may have sent it, that is kept
//! as a suspicion, which is confirmed when the holder comes back all the same.

use super::node::Loss;
use super::slot::{KeyView, Source};
use super::state::{CLEAN_UP_WITHIN, Lease, LeaseId, NodeLease, ROUND, Sender, Suspect};
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::Mark;

impl KeyView<'_> {
    /// Before a release with the token of the holder `id`: notes a suspect if someone else has that token too. That may
    /// be a client that was just denied with the same value, an earlier attempt whose clean-up is late, or a former
    /// holder.
    pub(super) fn suspect_release(&mut self, id: LeaseId, source: Source<'_>) {
        let lease = &self.leases.all[id];
        let Some(copy) =
            lease.at(self.mark.node).filter(|copy| copy.is_stored() && !copy.is_shared)
        else {
            return;
        };
        // A second client asks every node. An attempt that only a minority has got twice was sent again, as by ioredis.
        let denials = lease.copies.iter().filter(|copy| copy.has_denied_own_token()).count();
        let has_denied_own = copy.has_denied_own_token() && denials >= self.quorum;
        let is_token_reused = lease.reuses_token() || has_denied_own;
        if self.leases.tokens_are_fresh || !is_token_reused {
            return;
        }
        let is_unique = lease.has_unique_token();
        let former = self.former_holder(|other, copy| {
            other.token == lease.token && copy.may_come_back(self.mark.at)
        });
        let is_clean_up = is_unique && self.may_be_late_clean_up(copy, source, former.is_some());
        // The holder releases, and another connection has tried the same token without cleaning up.
        let has_rival_with_token = has_denied_own
            && copy.has_used(source.client)
            && copy.unreleased_client != source.client;
        self.key.habits.shares_token |= !is_unique || has_rival_with_token;
        let sender = match former {
            _ if has_denied_own && self.follows_denial(Some(source.client)) => Sender::DeniedClient,
            _ if is_clean_up => Sender::EarlierAttempt,
            Some(former) => Sender::FormerHolder(former),
            None => return,
        };
        let loss = Loss {
            clue: Some(Clue::SharedToken),
            ..self.loss(Cause::DeletedByAnothersRelease, source)
        };
        self.copy(id).problems_mut().suspect = Some(Suspect { sender, loss });
        if sender == Sender::DeniedClient {
            self.add_former_holder(id);
        }
    }

    /// Whether a release on another connection than the holder's may be the delayed clean-up of an earlier attempt with
    /// the same token. Such an attempt must still lack its release. Unless the clients are known to clean up, the
    /// release must also come on that attempt's connection, with nothing speaking against a clean-up.
    fn may_be_late_clean_up(
        &self,
        copy: &NodeLease,
        source: Source<'_>,
        has_former_holder: bool,
    ) -> bool {
        if copy.unreleased_attempts == 0 || copy.has_used(source.client) {
            return false;
        }
        let habits = &self.key.habits;
        let fits_connection =
            copy.unreleased_client == source.client && !has_former_holder && !habits.skips_clean_up;
        habits.cleans_up || fits_connection
    }

    /// Before a renewal or release of the lease `id` that finds no key: if the lease seemed to be released and a
    /// suspect is noted, decides whether this command shows that the suspect has sent that release.
    pub(super) fn judge_suspect(&mut self, id: LeaseId, role: Role, source: Source<'_>) {
        let lease = &self.leases.all[id];
        let Some(copy) = lease.at(self.mark.node).filter(|copy| copy.release.is_some()) else {
            return;
        };
        let Some(suspect) = &copy.problems().suspect else { return };
        if self.shows_suspect_released(lease, copy, suspect, role, source) {
            self.key.habits.shares_token |= matches!(suspect.sender, Sender::FormerHolder(_));
            self.reassign_release(id);
        }
    }

    /// Before a renewal or release that finds no key, although `latest`, the last lease with its token, is released:
    /// looks for an earlier lease with that token whose key a denied client seems to have deleted. If this command or
    /// the release of `latest` came on that lease's connection, its holder was still at work. Returns whether the
    /// command was that holder's, and has been applied.
    pub(super) fn apply_if_from_earlier_victim(
        &mut self,
        latest: LeaseId,
        role: Role,
        source: Source<'_>,
    ) -> bool {
        let mark = self.mark;
        let lease = &self.leases.all[latest];
        let Some(copy) = lease.at(mark.node).filter(|_| lease.reuses_token()) else { return false };
        let Some(release) = copy.release.filter(|release| release.has_succeeded) else {
            return false;
        };
        let may_be_race = role == Role::Renew && mark.at - release.mark.at < CLEAN_UP_WITHIN;
        if may_be_race || self.follows_denial(Some(source.client)) {
            return false;
        }
        let [acquirer, releaser] = copy.clients();
        // A connection that has acquired again has moved on to the later lease.
        let owner = if source.client == acquirer { releaser } else { source.client };
        let victim = self.former_lease(|other, earlier| {
            let is_deleted_by_denied = earlier.problems().suspect.as_ref().is_some_and(|suspect| {
                suspect.sender == Sender::DeniedClient && suspect.loss.client != owner
            });
            let is_owners = earlier.first_client == owner && other.token == lease.token;
            is_deleted_by_denied && is_owners && earlier.may_come_back(mark.at)
        });
        let Some(victim) = victim.filter(|_| owner != acquirer) else { return false };
        self.key.habits.shares_token = true;
        if owner == source.client {
            self.come_back(victim, role, mark);
            return true;
        }
        let loss = Loss {
            clue: Some(Clue::SharedToken),
            client: releaser,
            ..Loss::new(Cause::DeletedByAnothersRelease, release.mark)
        };
        self.copy(latest).problems_mut().suspect =
            Some(Suspect { sender: Sender::FormerHolder(victim), loss });
        false
    }

    /// Whether a holder's command after the release of its lease shows that the holder had not sent that release. The
    /// harmless alternatives are a renewal that races with the holder's own release, and a release that is sent twice.
    fn shows_suspect_released(
        &self,
        lease: &Lease,
        copy: &NodeLease,
        Suspect { sender, loss }: &Suspect,
        role: Role,
        source: Source<'_>,
    ) -> bool {
        let habits = &self.key.habits;
        let is_holder = copy.first_client == source.client;
        // A command that races with the holder's own release follows it closely.
        let race_window = if habits.cleans_up { ROUND } else { CLEAN_UP_WITHIN };
        let is_too_late_for_race = self.mark.at - loss.mark.at > race_window;
        match (role, sender) {
            (Role::Renew, _) => is_too_late_for_race || (habits.shares_token && is_holder),
            (_, Sender::EarlierAttempt) if habits.cleans_up => {
                is_holder || loss.client == copy.unreleased_client
            }
            (_, Sender::EarlierAttempt) => is_holder && is_too_late_for_race,
            _ => {
                let is_token_shared = !lease.has_unique_token() || habits.shares_token;
                is_token_shared || (is_holder && loss.client != source.client)
            }
        }
    }

    /// Charges the release of this lease to its suspect. The lease was then never released, so the next holder has
    /// overlapped with it. If the suspect is a former holder, that one has overlapped with this lease too.
    pub(super) fn reassign_release(&mut self, id: LeaseId) {
        if let Some((former, mark)) = self.confirm_suspect(id) {
            self.note_second_holder(former, id);
            self.come_back(former, Role::Release, mark);
        }
    }

    /// Turns what seemed to be the release of this lease into a loss that its suspect has caused, because the holder
    /// has come back. Does nothing without a suspect. If the suspect is a former holder, returns it and the release's
    /// line.
    pub(super) fn confirm_suspect(&mut self, id: LeaseId) -> Option<(LeaseId, Mark)> {
        let copy = self.copy(id);
        let Suspect { sender, loss } = copy.existing_problems()?.suspect.take()?;
        let (cause, clue) = match sender {
            Sender::FormerHolder(_) => (Cause::DeletedByAnothersRelease, None),
            Sender::DeniedClient => (Cause::DeletedByAnothersRelease, Some(Clue::AfterDenial)),
            Sender::EarlierAttempt => (Cause::DeletedByLateCleanup, None),
            Sender::Unknown => (loss.cause, None),
        };
        let clue = loss.clue.clone().or(clue).filter(|_| sender != Sender::EarlierAttempt);
        let mark = loss.mark;
        copy.release = None;
        copy.problems_mut().loss =
            Some(Loss { cause, clue, is_own: false, is_from_non_holder: true, ..loss });
        if let Some(successor) = self.key.holder.filter(|holder| *holder != id) {
            self.note_second_holder(id, successor);
        }
        let Sender::FormerHolder(former) = sender else { return None };
        self.leases.all.get_mut(former)?.at_mut(mark).problems_mut().has_deleted_another = true;
        Some((former, mark))
    }
}

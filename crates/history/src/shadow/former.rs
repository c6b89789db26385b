//! Former holders: leases that have lost their key, while their clients may still work.
//!
//! A release that removes the holder's key is taken for the holder's. If another client may have sent it, that
//! is kept as a suspicion, which is confirmed when the holder comes back all the same.

use super::node::Loss;
use super::slot::{Place, Source};
use super::state::{
    Attempt, CLEAN_UP_WITHIN, Lease, LeaseId, NodeLease, ROUND, Sender, Suspect, Trust,
};
use crate::cause::{Cause, Clue};
use crate::classify::roles::{PLAIN, Role};
use crate::client::Client;
use crate::report::Mark;

const MAX_FORMER_HOLDERS: usize = 4;
/// A former holder that is only inferred comes back within so many TTLs.
const COMES_BACK_WITHIN: i64 = 10;

impl NodeLease {
    /// Whether a command on this connection is likely to be its own.
    pub(super) fn is_at(&self, client: Client) -> bool {
        self.clients.contains(&client) && !self.has_retried
    }

    pub(super) fn may_come_back(&self, now: i64) -> bool {
        self.gone_at.is_some_and(|gone_at| (now - gone_at) / COMES_BACK_WITHIN < self.full_ttl)
    }
}

impl Place<'_> {
    pub(super) fn add_former_holder(&mut self, id: LeaseId) {
        let (leases, node) = (&self.leases.all, self.mark.node);
        let former = &mut self.key.slots[self.slot].former;
        if former.len() >= MAX_FORMER_HOLDERS {
            // Most deletions are releases, so these go first.
            let is_dispensable = |id: &LeaseId| {
                let copy = leases.get(*id).and_then(|lease| lease.at(node));
                copy.is_none_or(|copy| {
                    !copy.is_former_holder() || copy.problems().suspect.is_some()
                })
            };
            former.remove(former.iter().position(is_dispensable).unwrap_or(0));
        }
        former.push(id);
    }

    /// The latest that fits.
    pub(super) fn former_holder(
        &self,
        fits: impl Fn(&Lease, &NodeLease) -> bool,
    ) -> Option<LeaseId> {
        self.former_lease(|lease, copy| copy.is_former_holder() && fits(lease, copy))
    }

    /// The same, including leases that seem to have been released.
    fn former_lease(&self, fits: impl Fn(&Lease, &NodeLease) -> bool) -> Option<LeaseId> {
        self.key.slots[self.slot].former.iter().rev().copied().find(|id| {
            let lease = self.leases.all.get(*id);
            let both = lease.and_then(|lease| Some((lease, lease.at(self.mark.node)?)));
            both.is_some_and(|(lease, copy)| fits(lease, copy))
        })
    }

    /// Whether its attempt may have been denied by an older key, as that of the lease before it.
    pub(super) fn may_have_been_denied(&self, lease: &Lease, copy: &NodeLease) -> bool {
        let before = lease.predecessor.and_then(|id| self.leases.all.get(id)?.at(self.mark.node));
        let has_expired = |copy: &NodeLease| copy.has_expired() && copy.release.is_none();
        copy.trust < Trust::Proved && copy.renewals.count == 0 && before.is_some_and(has_expired)
    }

    /// Whether the command comes from another machine than the holder's, which has not been seen before.
    pub(super) fn is_from_elsewhere(&self, source: Source<'_>) -> bool {
        let is_other =
            |copy: &NodeLease| copy.has_attempt && !copy.clients[0].shares_host(source.client);
        !self.key.clients.crosses_hosts && self.holders().next().is_some_and(is_other)
    }

    /// Who has sent a command that looks like the holder's, if its machine shows that the holder has not.
    /// With a `token`, the sender must have that one too.
    pub(super) fn sender_by_host(
        &self,
        token: Option<&[u8]>,
        source: Source<'_>,
    ) -> Option<Sender> {
        if !self.is_from_elsewhere(source) {
            return None;
        }
        let has_token = |lease: &Lease| token.is_none_or(|token| lease.token.reveal() == token);
        let former = self.former_holder(|lease, copy| {
            let problems = copy.problems();
            let is_guessed =
                problems.loss.as_ref().is_some_and(|loss| loss.clue == Some(Clue::AfterDenial));
            let is_own_deletion = (problems.suspect.is_some() || is_guessed) && token.is_none();
            has_token(lease)
                && copy.clients[0].shares_host(source.client)
                && copy.may_come_back(self.mark.at)
                && !is_own_deletion
                && !self.may_have_been_denied(lease, copy)
        });
        let former = former.or_else(|| self.released_by_rival(token?, source));
        let is_held = self.holders().any(|copy| {
            let has_denied_own = copy.has_denied_own_token();
            copy.trust > Trust::Guessed && (token.is_none() || has_denied_own)
        });
        // Without a token, a worker may release what another machine has locked.
        let within = if token.is_some() { CLEAN_UP_WITHIN } else { ROUND };
        let is_denied = self.follows_denial_of_host(source, within) && is_held;
        former.map(Sender::FormerHolder).or(is_denied.then_some(Sender::DeniedClient))
    }

    pub(super) fn follows_denial_of_host(&self, source: Source<'_>, within: i64) -> bool {
        let is_its_try = self.key.slots[self.slot].last_try.is_some_and(|last| {
            last.client == source.client
                || (last.client.shares_host(source.client) && self.mark.at - last.at < within)
        });
        is_its_try && self.follows_denial(None)
    }

    /// A lease of this machine that another one has released with the same token, just after it was denied.
    fn released_by_rival(&self, token: &[u8], source: Source<'_>) -> Option<LeaseId> {
        self.former_lease(|lease, copy| {
            let is_by_rival = copy.problems().suspect.as_ref().is_some_and(|suspect| {
                suspect.sender == Sender::DeniedClient
                    && !suspect.loss.client.shares_host(source.client)
            });
            is_by_rival
                && lease.token.reveal() == token
                && copy.clients[0].shares_host(source.client)
                && copy.may_come_back(self.mark.at)
        })
    }

    /// Someone other than the holder has renewed or deleted its key.
    pub(super) fn apply_from_non_holder(
        &mut self,
        sender: Sender,
        role: Role,
        clue: Option<Clue>,
        source: Source<'_>,
    ) {
        let mark = self.mark;
        if let Sender::FormerHolder(former) = sender {
            self.come_back(former, role, mark);
            if role == Role::Renew {
                self.copy(former).problems_mut().renewed_another.get_or_insert(mark);
            } else {
                self.copy(former).problems_mut().has_deleted_another = true;
            }
        }
        if role == Role::Release {
            let clue = clue.or((sender == Sender::DeniedClient).then_some(Clue::AfterDenial));
            self.empty(&Loss { clue, ..self.loss(Cause::DeletedByAnothersRelease, source) });
        }
    }

    /// Notes whether holders of this key are served from other machines.
    pub(super) fn note_host(&mut self, source: Source<'_>) {
        let is_denied = self.follows_denial(Some(source.client));
        self.key.clients.crosses_hosts |= self.is_from_elsewhere(source)
            && self.holders().any(NodeLease::is_proved)
            && !is_denied;
    }

    /// A client that tries again is not about to release its old lease.
    pub(super) fn note_retry(&mut self, client: Client) {
        while let Some(id) = self.former_holder(|_, copy| copy.is_at(client)) {
            self.copy(id).has_retried = true;
        }
    }

    /// A reply shows that these holders' keys are gone.
    pub(super) fn vanish(&mut self, is_gone: impl Fn(&Lease) -> bool) {
        let mark = self.mark;
        for id in self.slot().holders.clone() {
            if is_gone(&self.leases.all[id]) && self.copy(id).first.at <= mark.at - self.leeway {
                self.copy(id).problems_mut().loss = Some(Loss::new(Cause::GoneEarly, mark));
                self.remove(id, Trust::Guessed);
                self.add_former_holder(id);
            }
        }
    }

    /// A command that is taken for that of a lease, and has not found its token.
    pub(super) fn inferred(&self, role: Role, mark: Mark) -> Attempt {
        Attempt { mark, script: PLAIN, role, has_succeeded: false, is_proved: false }
    }

    /// The client of a former holder has sent the command at `mark`.
    pub(super) fn come_back(&mut self, id: LeaseId, role: Role, mark: Mark) {
        let mut next = Some((id, role, mark));
        while let Some((id, role, mark)) = next.filter(|(id, ..)| self.leases.all.contains_key(*id))
        {
            next = self.confirm_suspect(id).map(|(sender, mark)| (sender, Role::Release, mark));
            let attempt = self.inferred(role, mark);
            self.fail(id, attempt);
            if role == Role::Release {
                self.copy(id).release.get_or_insert(attempt);
            }
        }
    }

    /// What removed the key was not the holder's release. Returns the former holder who sent it, if one did.
    fn confirm_suspect(&mut self, id: LeaseId) -> Option<(LeaseId, Mark)> {
        let copy = self.copy(id);
        let Suspect { sender, loss } = copy.existing_problems()?.suspect.take()?;
        let (cause, clue) = match sender {
            Sender::FormerHolder(_) => (Cause::DeletedByAnothersRelease, None),
            Sender::DeniedClient => (Cause::DeletedByAnothersRelease, Some(Clue::AfterDenial)),
            Sender::EarlierTry => (Cause::DeletedByLateCleanup, None),
            Sender::Unknown => (loss.cause, None),
        };
        let clue = loss.clue.clone().or(clue).filter(|_| sender != Sender::EarlierTry);
        let mark = loss.mark;
        copy.release = None;
        copy.problems_mut().loss =
            Some(Loss { cause, clue, is_own: false, is_foreign: true, ..loss });
        let Sender::FormerHolder(former) = sender else { return None };
        self.leases.all.get_mut(former)?.at_mut(mark).problems_mut().has_deleted_another = true;
        Some((former, mark))
    }

    /// Before a release with the holder's token: notes if someone else has that token too.
    pub(super) fn suspect_release(&mut self, id: LeaseId, source: Source<'_>) {
        let lease = &self.leases.all[id];
        let Some(copy) =
            lease.at(self.mark.node).filter(|copy| copy.is_stored() && !copy.is_shared)
        else {
            return;
        };
        // A second client asks every node. An attempt that only a minority has got twice was sent again.
        let denials = lease.copies.iter().filter(|copy| copy.has_denied_own_token()).count();
        let has_denied_own = copy.has_denied_own_token() && denials >= self.quorum;
        if self.leases.tokens_are_fresh || !lease.reuses_token() && !has_denied_own {
            return;
        }
        let is_holder = copy.clients.contains(&source.client);
        let is_unique = lease.has_unique_token();
        let former = self.former_holder(|other, copy| {
            other.token == lease.token && copy.may_come_back(self.mark.at)
        });
        let is_clean_up = is_unique
            && copy.open_tries > 0
            && !is_holder
            && (self.key.clients.cleans_up
                || copy.open_try_client == source.client
                    && former.is_none()
                    && !self.key.clients.skips_clean_up);
        self.key.clients.shares_token |=
            !is_unique || has_denied_own && is_holder && copy.open_try_client != source.client;
        let sender = match former {
            _ if has_denied_own && self.follows_denial(Some(source.client)) => Sender::DeniedClient,
            _ if is_clean_up => Sender::EarlierTry,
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

    /// Before a renewal or release that finds no key: decides whether another client has deleted it.
    pub(super) fn judge_suspect(&mut self, id: LeaseId, role: Role, source: Source<'_>) {
        let lease = &self.leases.all[id];
        let Some(copy) = lease.at(self.mark.node).filter(|copy| copy.release.is_some()) else {
            return;
        };
        let Some(Suspect { sender, loss }) = &copy.problems().suspect else { return };
        let is_holder = copy.clients[0] == source.client;
        // A renewal that races with the holder's own release follows it closely.
        let patience = if self.key.clients.cleans_up { ROUND } else { CLEAN_UP_WITHIN };
        let was_deleted_by_another = match (role, sender) {
            (Role::Renew, _) => {
                self.mark.at - loss.mark.at > patience || self.key.clients.shares_token && is_holder
            }
            (_, Sender::EarlierTry) if self.key.clients.cleans_up => {
                is_holder || loss.client == copy.open_try_client
            }
            (_, Sender::EarlierTry) => is_holder && self.mark.at - loss.mark.at > patience,
            _ => {
                is_holder && loss.client != source.client
                    || !lease.has_unique_token()
                    || self.key.clients.shares_token
            }
        };
        if was_deleted_by_another {
            self.key.clients.shares_token |= matches!(sender, Sender::FormerHolder(_));
            self.reassign_release(id);
        }
    }

    /// The release of this lease was that of its suspect, so the holders before and after it have overlapped with it.
    pub(super) fn reassign_release(&mut self, id: LeaseId) {
        let successor = self.key.holder.filter(|holder| *holder != id);
        if let Some((former, mark)) = self.confirm_suspect(id) {
            self.note_second_holder(former, id);
            self.come_back(former, Role::Release, mark);
        }
        successor.into_iter().for_each(|successor| self.note_second_holder(id, successor));
    }
}

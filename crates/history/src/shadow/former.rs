//! Former holders: leases that have lost their key, while their clients may still work.

use super::node::Loss;
use super::slot::{KeyView, Source};
use super::state::{
    CLEAN_UP_WITHIN, Certainty, HolderCommand, Lease, LeaseId, NodeLease, ROUND, Sender,
};
use crate::cause::{Cause, Clue};
use crate::classify::roles::{PLAIN, Role};
use crate::client::Client;
use crate::report::Mark;

const MAX_FORMER_HOLDERS: usize = 4;
/// A former holder that is only inferred comes back within so many TTLs.
const COMES_BACK_WITHIN: i64 = 10;

impl NodeLease {
    /// Whether a command on this connection is likely to belong to this lease: the lease has used the connection, and
    /// the connection has not gone on to another attempt since the key was lost.
    pub(super) fn is_likely_sender(&self, client: Client) -> bool {
        self.has_used(client) && !self.has_retried
    }

    /// Whether the lease lost its key recently enough for a command without clear origin to be charged to it. After
    /// many TTLs, its client has more likely crashed.
    pub(super) fn may_come_back(&self, now: i64) -> bool {
        self.gone_at.is_some_and(|gone_at| (now - gone_at) / COMES_BACK_WITHIN < self.full_ttl)
    }

    /// Whether the lease lost its key recently, and was acquired on the machine of this connection.
    fn may_come_back_from(&self, client: Client, now: i64) -> bool {
        self.first_client.shares_host(client) && self.may_come_back(now)
    }
}

impl KeyView<'_> {
    /// Remembers a lease that has lost its key, so that its late commands can be traced to it. Only a few are kept. If
    /// one must go, we drop a lease whose client is done, or that has a suspect and so was probably released. If there
    /// is none, we drop the oldest.
    pub(super) fn add_former_holder(&mut self, id: LeaseId) {
        let leases = &self.leases.all;
        let node = self.mark.node;
        let former = &mut self.key.slots[self.slot].former;
        if former.len() >= MAX_FORMER_HOLDERS {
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

    /// The latest lease that has lost this key without releasing it, and that `fits`.
    pub(super) fn former_holder(
        &self,
        fits: impl Fn(&Lease, &NodeLease) -> bool,
    ) -> Option<LeaseId> {
        self.former_lease(|lease, copy| copy.is_former_holder() && fits(lease, copy))
    }

    /// The latest lease that has lost this key and that `fits`, including leases that seem to have been released.
    pub(super) fn former_lease(
        &self,
        fits: impl Fn(&Lease, &NodeLease) -> bool,
    ) -> Option<LeaseId> {
        self.key.slots[self.slot].former.iter().rev().copied().find(|id| {
            let lease = self.leases.all.get(*id);
            let both = lease.and_then(|lease| Some((lease, lease.at(self.mark.node)?)));
            both.is_some_and(|(lease, copy)| fits(lease, copy))
        })
    }

    /// Whether a lease may never have had the lock: its grant is not proved, it has not renewed, and the lease before
    /// it expired without a release. A key from before the log that denies everybody produces just such a series.
    pub(super) fn may_have_been_denied(&self, lease: &Lease, copy: &NodeLease) -> bool {
        let before = lease.predecessor.and_then(|id| self.leases.all.get(id)?.at(self.mark.node));
        let has_expired = |copy: &NodeLease| copy.has_expired() && copy.release.is_none();
        copy.certainty < Certainty::Proved
            && copy.renewals.count == 0
            && before.is_some_and(has_expired)
    }

    /// Whether a command comes from another machine than the one that acquired the lock. This tells nothing, and is
    /// false, for a key whose holders are known to be served from other machines, as when a worker releases what a web
    /// server has locked.
    pub(super) fn is_from_other_host(&self, source: Source<'_>) -> bool {
        let is_other =
            |copy: &NodeLease| copy.has_attempt && !copy.first_client.shares_host(source.client);
        !self.key.habits.crosses_hosts && self.holders().next().is_some_and(is_other)
    }

    /// Who has sent a command that looks like the holder's, if it comes from another machine than the holder's. The
    /// sender is a former holder on that machine, or else a client there that was just denied and cleans up. Machines
    /// still tell clients apart if each command has a new connection. With a `token`, the sender must have that one
    /// too.
    pub(super) fn sender_by_host(
        &self,
        token: Option<&[u8]>,
        source: Source<'_>,
    ) -> Option<Sender> {
        if !self.is_from_other_host(source) {
            return None;
        }
        let former = self.former_holder_on_host(token, source);
        if let Some(former) = former.or_else(|| self.released_by_rival(token?, source)) {
            return Some(Sender::FormerHolder(former));
        }
        let has_denied_sender = self.holders().any(|copy| {
            copy.certainty > Certainty::Guessed && (token.is_none() || copy.has_denied_own_token())
        });
        // Without a token, a worker may release what another machine has locked, so the denial must be very recent.
        let within = if token.is_some() { CLEAN_UP_WITHIN } else { ROUND };
        (has_denied_sender && self.follows_denial_of_host(source, within))
            .then_some(Sender::DeniedClient)
    }

    /// A recent former holder on the sender's machine, with this `token` if the command names one. For a command
    /// without a token, we skip a lease whose key was deleted by what may have been its own release.
    fn former_holder_on_host(&self, token: Option<&[u8]>, source: Source<'_>) -> Option<LeaseId> {
        self.former_holder(|lease, copy| {
            let problems = copy.problems();
            let may_have_released = problems.suspect.is_some()
                || problems.loss.as_ref().is_some_and(|loss| loss.clue == Some(Clue::AfterDenial));
            let fits_command =
                token.map_or(!may_have_released, |token| lease.token.reveal() == token);
            fits_command
                && copy.may_come_back_from(source.client, self.mark.at)
                && !self.may_have_been_denied(lease, copy)
        })
    }

    /// Whether the latest attempt was just denied and came from the sender: on the same connection, or on another
    /// connection of its machine at most `within` ago, as with a pool.
    pub(super) fn follows_denial_of_host(&self, source: Source<'_>, within: i64) -> bool {
        let is_senders_attempt = self.key.slots[self.slot].last_attempt.is_some_and(|last| {
            last.client == source.client
                || (last.client.shares_host(source.client) && self.mark.at - last.at < within)
        });
        is_senders_attempt && self.follows_denial(None)
    }

    /// A lease of the sender's machine that only seems to be released: the release came from another machine with the
    /// same token, just after that machine was denied. The real holder does not know, and may still renew or release.
    fn released_by_rival(&self, token: &[u8], source: Source<'_>) -> Option<LeaseId> {
        self.former_lease(|lease, copy| {
            let is_by_rival = copy.problems().suspect.as_ref().is_some_and(|suspect| {
                suspect.sender == Sender::DeniedClient
                    && !suspect.loss.client.shares_host(source.client)
            });
            is_by_rival
                && lease.token.reveal() == token
                && copy.may_come_back_from(source.client, self.mark.at)
        })
    }

    /// Applies a renewal or release that has hit the holder's key, but that `sender` has sent. If that is a former
    /// holder, it has thereby shown that it still relied on its lost lease. A release also costs the current holder its
    /// key.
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
            self.clear_key(&Loss { clue, ..self.loss(Cause::DeletedByAnothersRelease, source) });
        }
    }

    /// Notes that this key's holders are served from other machines, if a command for a proved holder comes from
    /// another machine, on a connection that was not just denied. From then on, the machine no longer tells who has
    /// sent a command.
    pub(super) fn note_host(&mut self, source: Source<'_>) {
        let is_denied = self.follows_denial(Some(source.client));
        self.key.habits.crosses_hosts |= self.is_from_other_host(source)
            && self.holders().any(NodeLease::is_proved)
            && !is_denied;
    }

    /// Notes that a connection has made a new attempt. Its later commands belong to that attempt, and no longer to a
    /// lease that it has lost before.
    pub(super) fn note_retry(&mut self, client: Client) {
        while let Some(id) = self.former_holder(|_, copy| copy.is_likely_sender(client)) {
            self.copy(id).has_retried = true;
        }
    }

    /// Removes the holders for which `is_gone` holds, because a reply has shown their key to be missing or to have
    /// another value. A holder is spared if the command may have run before its grant, since a proxy does not know the
    /// exact order.
    pub(super) fn remove_vanished(&mut self, is_gone: impl Fn(&Lease) -> bool) {
        let mark = self.mark;
        for id in self.slot().holders.clone() {
            if is_gone(&self.leases.all[id]) && self.copy(id).first.at <= mark.at - self.leeway {
                self.copy(id).problems_mut().loss = Some(Loss::new(Cause::GoneEarly, mark));
                self.remove(id, Certainty::Guessed);
                self.add_former_holder(id);
            }
        }
    }

    /// A command at `mark` that we attribute to a lease, and take to have missed its token, although the log proves
    /// neither.
    pub(super) fn inferred_failure(&self, role: Role, mark: Mark) -> HolderCommand {
        HolderCommand { mark, script: PLAIN, role, has_succeeded: false, is_proved: false }
    }

    /// Records that the client of a former holder has sent the command at `mark`, and so still relied on the lock. If
    /// its key was removed by a release that we took for its own, that release is now charged to its suspect. If the
    /// suspect is another former holder, that one has come back too. The loop follows this chain.
    pub(super) fn come_back(&mut self, id: LeaseId, role: Role, mark: Mark) {
        let mut next = Some((id, role, mark));
        while let Some((id, role, mark)) = next.filter(|(id, ..)| self.leases.all.contains_key(*id))
        {
            next = self.confirm_suspect(id).map(|(sender, mark)| (sender, Role::Release, mark));
            let command = self.inferred_failure(role, mark);
            self.fail(id, command);
            if role == Role::Release {
                self.copy(id).release.get_or_insert(command);
            }
        }
    }
}

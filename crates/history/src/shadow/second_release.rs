//! A release that finds no key, because one with the same token has worked before. The judge decides who sent which.

use super::node::Loss;
use super::slot::{Place, Source};
use super::state::{Attempt, CLEAN_UP_WITHIN, LeaseId, NodeLease, Sender, Suspect};
use crate::cause::{Cause, Clue};
use crate::client::Client;
use crate::report::{Mark, Reason, SecondHolder};

/// See [`Problems::second_release`](super::lease::Problems::second_release).
#[derive(Clone, Debug)]
pub(crate) struct SecondRelease {
    pub(crate) attempt: Attempt,
    /// The connections of the first release and of this one.
    pub(crate) clients: [Client; 2],
    /// Who has got the lock between them.
    pub(crate) next_holder: Option<SecondHolder>,
}

impl NodeLease {
    /// Whether its connection has asked for the lock again while it held it, and was denied by its own key.
    pub(crate) fn has_met_own_key(&self) -> bool {
        self.has_denied_own_token() && self.open_try_client == self.clients[0]
    }
}

impl Place<'_> {
    /// For a release that has failed, and whose connection is the last of `clients`.
    pub(super) fn note_second_release(
        &mut self,
        id: LeaseId,
        attempt: Attempt,
        clients: [Client; 2],
    ) {
        let cleans_up = self.key.clients.cleans_up;
        let copy = self.copy(id);
        let is_second =
            copy.release.is_some_and(|it| it.has_succeeded && it.script == attempt.script);
        // Each earlier try with this token may have a clean-up of its own.
        let is_clean_up = copy.open_tries > 0 && cleans_up;
        if !is_second || is_clean_up || copy.problems().second_release.is_some() {
            return;
        }
        let holder = self.key.holder.filter(|holder| *holder != id);
        let next_holder = holder.and_then(|holder| self.as_second_holder(holder));
        self.copy(id).problems_mut().second_release =
            Some(SecondRelease { attempt, clients, next_holder });
        self.node.connections.watch(clients[0]);
    }

    /// Before a release that finds no key. If its token was released before, while a former holder on that machine
    /// still owes its release, the two may share a lock object, which keeps only the latest token.
    /// Returns that former holder, and the first release.
    pub(super) fn owed_release(&self, id: LeaseId, source: Source<'_>) -> Option<(LeaseId, Mark)> {
        let lease = &self.leases.all[id];
        let copy = lease.at(self.mark.node)?;
        let first = copy.release.filter(|it| it.has_succeeded && it.script == source.script)?;
        let may_be_clean_up = copy.open_tries > 0 && self.key.clients.cleans_up;
        if copy.is_shared || may_be_clean_up || lease.stored().count() < self.quorum {
            return None;
        }
        let owes = |it: &NodeLease| it.release.is_none() || it.problems().has_deleted_another;
        let former = self.former_holder(|other, former| {
            other.token != lease.token
                && other.had_majority
                && other.stored().all(owes)
                && former.first.at < copy.first.at
                && former.clients[0].shares_host(copy.clients[0])
                && former.may_come_back(first.mark.at)
                && !former.has_failed()
                && !self.node.has_gap_after(former.last_write)
        })?;
        Some((former, first.mark))
    }

    /// Charges the `first` release to the former holder. If the connections also fit a crash and a release that
    /// was sent twice, the second release is unexplained.
    pub(super) fn judge_second_release(
        &mut self,
        id: LeaseId,
        (former, first): (LeaseId, Mark),
        source: Source<'_>,
    ) {
        let mark = self.mark;
        let of_former = self.copy(former).clients;
        let [acquirer, releaser] = self.copy(id).clients;
        // All connections to a Unix socket have the same name.
        let is_one_process = !source.address.starts_with(b"unix:")
            && [acquirer, releaser, source.client].iter().any(|client| of_former.contains(client));
        // Code that unlocks twice does so at once. After a lost reply, a client takes a new connection.
        let may_be_repeated = if source.client == releaser {
            mark.at - first.at < CLEAN_UP_WITHIN
        } else {
            source.client != acquirer && !of_former.contains(&source.client)
        };
        if !is_one_process || may_be_repeated {
            return self.key.cannot_explain(Reason::Failed, mark.command(), mark);
        }
        let loss = Loss {
            clue: Some(Clue::SharedToken),
            client: releaser,
            ..Loss::new(Cause::DeletedByAnothersRelease, first)
        };
        let problems = self.copy(id).problems_mut();
        problems.suspect = Some(Suspect { sender: Sender::FormerHolder(former), loss });
        problems.late_renewal = None;
        self.reassign_release(id);
    }
}

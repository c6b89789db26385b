//! A release that finds no key, because one with the same token has worked before. The judge decides who sent which.

use super::node::Loss;
use super::slot::{KeyView, Source};
use super::state::{CLEAN_UP_WITHIN, HolderCommand, LeaseId, NodeLease, Sender, Suspect};
use crate::cause::{Cause, Clue};
use crate::client::Client;
use crate::report::{Mark, Reason, SecondHolder};

/// See [`Problems::second_release`](super::lease::Problems::second_release).
#[derive(Clone, Debug)]
pub(crate) struct SecondRelease {
    pub(crate) command: HolderCommand,
    /// The connection of the release that has worked.
    pub(crate) first_sender: Client,
    /// The connection of the release that has failed.
    pub(crate) second_sender: Client,
    /// Who has got the lock between the two releases.
    pub(crate) next_holder: Option<SecondHolder>,
}

impl NodeLease {
    /// Whether the holder's connection has asked for the lock again while it held it, and was denied by its own key.
    pub(crate) fn has_met_own_key(&self) -> bool {
        self.has_denied_own_token() && self.unreleased_client == self.first_client
    }
}

impl KeyView<'_> {
    /// Records a failed release for the judge if the same script has already released this lease successfully. We also
    /// begin to watch the first release's connection: if it is never used again, the client may only have lost the
    /// reply.
    pub(super) fn note_second_release(
        &mut self,
        id: LeaseId,
        command: HolderCommand,
        first_sender: Client,
        second_sender: Client,
    ) {
        let cleans_up = self.key.habits.cleans_up;
        let copy = self.copy(id);
        let is_second =
            copy.release.is_some_and(|it| it.has_succeeded && it.script == command.script);
        // Each earlier attempt with this token may have a clean-up of its own.
        let is_clean_up = copy.unreleased_attempts > 0 && cleans_up;
        if !is_second || is_clean_up || copy.problems().second_release.is_some() {
            return;
        }
        let holder = self.key.holder.filter(|holder| *holder != id);
        let next_holder = holder.and_then(|holder| self.as_second_holder(holder));
        self.copy(id).problems_mut().second_release =
            Some(SecondRelease { command, first_sender, second_sender, next_holder });
        self.node.connections.watch(first_sender);
    }

    /// Called before a release that is not known to have succeeded. If its token was released before, while a former
    /// holder on the same machine still owes its release, the two tasks may share a lock object that keeps only the
    /// latest token. The slow task has then released the other's lease. Returns that former holder, and the line of the
    /// first release.
    pub(super) fn owed_release(&self, id: LeaseId, source: Source<'_>) -> Option<(LeaseId, Mark)> {
        let lease = &self.leases.all[id];
        let copy = lease.at(self.mark.node)?;
        let first = copy.release.filter(|it| it.has_succeeded && it.script == source.script)?;
        let may_be_clean_up = copy.unreleased_attempts > 0 && self.key.habits.cleans_up;
        if copy.is_shared || may_be_clean_up || lease.stored_copies().count() < self.quorum {
            return None;
        }
        let is_unreleased =
            |copy: &NodeLease| copy.release.is_none() || copy.problems().has_deleted_another;
        let former = self.former_holder(|other, former| {
            let owes_release = other.had_majority && other.stored_copies().all(is_unreleased);
            // A process may have several addresses, so the connection of the first release counts too.
            let may_share_process = former.first_client.shares_host(copy.first_client)
                || former.has_used(copy.last_client);
            let is_earlier_task =
                other.token != lease.token && former.first.at < copy.first.at && may_share_process;
            let may_be_at_work = former.may_come_back(first.mark.at)
                && !former.has_failed()
                && !self.node.has_gap_after(former.last_write);
            owes_release && is_earlier_task && may_be_at_work
        })?;
        Some((former, first.mark))
    }

    /// Charges the `first` of two releases of the lease `id` to a `former` holder that shares its lock object. The
    /// connections must show that both tasks ran in one process. If they do not, or if they also fit a crashed former
    /// holder and a release that was merely sent twice, the second release is reported as unexplained instead.
    pub(super) fn judge_second_release(
        &mut self,
        id: LeaseId,
        (former, first): (LeaseId, Mark),
        source: Source<'_>,
    ) {
        let mark = self.mark;
        let of_former = self.copy(former).clients();
        let [acquirer, releaser] = self.copy(id).clients();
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

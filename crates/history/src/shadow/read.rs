//! Clients that compare the token themselves: `GET`, and then `PEXPIRE` or `DEL` if it is theirs. No command
//! names the token, so the connection stands for it, and all of this is inferred.

use super::slot::Place;
use super::state::{Attempt, LeaseId, NodeLease, TOLERANCE, Trust};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::MIN_UNIQUE_TOKEN;
use crate::classify::roles::{PLAIN, Role};
use crate::names::says_lock;

/// The write follows its read within this time.
const WRITE_WITHIN: i64 = 100_000;

impl Place<'_> {
    /// Notes and returns whether a write to a held key follows a read. A pool may use two connections.
    pub(super) fn follows_read(&mut self) -> bool {
        let read = self.slot().last_read.take().filter(|at| self.mark.at - at < WRITE_WITHIN);
        let Some(id) = read.and(self.slot().holders.first().copied()) else { return false };
        let has_token = self.leases.all[id].token.reveal().len() >= MIN_UNIQUE_TOKEN;
        if !has_token || self.copy(id).ttl >= NEVER {
            return false;
        }
        self.key.is_read_first = true;
        // Sessions are read and prolonged, too, but not in a transaction.
        self.key.is_lock = self.key.is_lock
            || !self.key.is_data && (self.key.is_watched || says_lock(&self.key.name));
        true
    }

    /// If the lease of this connection is gone, its client learns that now.
    pub(super) fn read(&mut self, client: u64) {
        let mark = self.mark;
        self.slot().last_read = Some(mark.at);
        let may_compare = || {
            !self.key.checks_token
                && self.key.deletions == 0
                && self.key.slots[self.slot].expired.is_some()
                && says_lock(&self.key.name)
        };
        if !self.key.is_read_first && !self.key.is_watched && !may_compare() {
            return;
        }
        let last = self.slot().last;
        let before = last.and_then(|id| self.leases.all.get(id)?.predecessor);
        let of_client = |id: LeaseId| {
            let copy = self.leases.all.get(id)?.at(mark.node)?;
            copy.clients.contains(&client).then_some((id, copy))
        };
        let Some((id, copy)) = last.into_iter().chain(before).find_map(of_client) else { return };
        if copy.is_stored() {
            self.copy(id).unknown_outcomes += 1;
        } else if self.is_taken_away(copy) {
            self.fail(
                id,
                Attempt {
                    mark,
                    script: PLAIN,
                    role: Role::Renew,
                    has_succeeded: false,
                    is_proved: false,
                },
            );
        }
    }

    fn is_taken_away(&self, copy: &NodeLease) -> bool {
        let may_be_denied = copy.is_doubted
            || copy.trust == Trust::Guessed && !self.key.is_watched && copy.renewals.count == 0;
        let is_gone = match &copy.mishaps().loss {
            Some(loss) if loss.cause == Cause::DeletedByThirdParty => {
                let is_unusual = self.key.is_read_before_release && self.key.deletions == 1;
                !loss.is_own && (self.key.checks_token || is_unusual)
            }
            Some(_) => true,
            None => self.mark.at > copy.expires + TOLERANCE && !copy.is_shortened,
        };
        is_gone && !may_be_denied && copy.mishaps().gap.is_none()
    }
}

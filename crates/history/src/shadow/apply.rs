//! Applies an operation to a key.

use super::node::{Gap, Loss};
use super::slot::{KeyView, Source};
use super::state::{HolderCommand, LeaseId, Occupant};
use crate::cause::Cause;
use crate::classify::access::{adds_element, keeps_elements};
use crate::classify::roles::Role;
use crate::classify::{Claim, Operation, Outcome};
use crate::names::text;
use crate::report::{Meaning, Reason};
use crate::verb::Verb;

impl KeyView<'_> {
    /// Passes an operation to the code that updates the key for it. If it is a refused renewal or release that fits no
    /// lease of this key, returns it with the lease that stands for it, so that the caller can look among other keys.
    pub(super) fn apply(
        &mut self,
        operation: Operation<'_>,
        source: Source<'_>,
    ) -> Option<(LeaseId, HolderCommand)> {
        match operation {
            Operation::Acquire(claim) | Operation::AcquireAndExpire(claim)
                if claim.outcome == Outcome::Rejected => {}
            Operation::Acquire(claim) => {
                self.acquire(claim, source);
            }
            Operation::AcquireAndExpire(claim) => {
                let is_granted = self.acquire(claim, source);
                if !is_granted
                    && let Some(ttl) = claim.ttl
                    && source.has_effect != Some(false)
                {
                    self.renew_for_waiter(ttl);
                }
            }
            Operation::Renew(claim) => return self.renew_or_release(claim, Role::Renew, source),
            Operation::Release(claim) => {
                return self.renew_or_release(claim, Role::Release, source);
            }
            Operation::Restore { claim, has_failed } => self.restore(claim, has_failed, source),
            Operation::Leave(claim) => {
                let (id, _) = self.present_token(claim, Role::Release, source);
                self.copy(id).problems_mut().counted_down = Some(self.mark);
            }
            Operation::Exchange(claim) => {
                // Data is replaced by compare-and-swap too, so an exchange alone makes no lock.
                self.key.signs.is_data = true;
                self.exchange(claim, source);
            }
            Operation::TakeOver(claim) => self.take_over(claim, source),
            Operation::Check => self.slot().checked_at = self.mark.at,
            Operation::Query([]) => self.read(source.client, None),
            Operation::Query(token) => self.query_token(token, source),
            Operation::Arrive => self.arrive(),
            Operation::Delete => self.delete(source),
            Operation::Expire(ttl) => self.plain_expire(ttl, source),
            Operation::Overwrite { value, ttl, always } => {
                self.overwrite(value, ttl, always, source)
            }
            Operation::Rewrite(claim) => self.rewrite(claim, source),
            Operation::Count => {
                self.key.signs.is_data = true;
                self.key.signs.is_counter = true;
                self.note_unknown_effect(b"");
            }
            Operation::Unknown(name) => self.other_command(name),
        }
        None
    }

    /// Whether the operation renews or releases a lease that should be stored, and its outcome is not known, or whether it
    /// seems to succeed long after the TTL. A lost key may hide behind such a command.
    pub(super) fn has_unclear_outcome(&self, operation: Operation<'_>) -> bool {
        let (Operation::Renew(claim) | Operation::Release(claim)) = operation else { return false };
        let copy =
            self.lease_of_token(claim.token).and_then(|id| self.leases.all[id].at(self.mark.node));
        copy.is_some_and(|copy| match claim.outcome {
            Outcome::Unknown => copy.is_stored(),
            Outcome::Done => self.has_surely_expired(copy),
            Outcome::Refused | Outcome::Rejected => false,
        })
    }

    /// Hands the lock over: ends the lease in the key, and begins one with the new token. The old lease counts as
    /// released, unless its holder comes back.
    pub(super) fn exchange(&mut self, claim: Claim<'_>, source: Source<'_>) {
        self.clear_key(&Loss { is_exchange: true, ..self.loss(Cause::Overwritten, source) });
        self.acquire(Claim { outcome: Outcome::Done, ..claim }, source);
    }

    /// Applies a command that is no step of a lock, and reports it as unexplained. If it adds to a collection, as
    /// `RPUSH` does, that collection denies attempts from then on, unless the key has a confirmed holder. If it may
    /// remove the last element of such a collection, as `LPOP` may, the key counts as free again.
    fn other_command(&mut self, name: &[u8]) {
        let adds = self.adds_data(name);
        if adds {
            self.note_collection();
        }
        let is_collection = |occupant: &Occupant| {
            occupant.meaning == Meaning::DataStored
                && matches!(occupant.mark.verbs[0], Some(Verb::Other | Verb::SAdd | Verb::ZAdd))
        };
        let occupant = self.slot().occupant.as_deref().copied();
        self.note_unknown_effect(name);
        match occupant {
            // The unknown effect has reset the count of denials, but the collection is still there.
            Some(occupant) if adds || keeps_elements(name) => self.set_occupant(occupant),
            Some(occupant) if is_collection(&occupant) => self.clear_occupant(),
            Some(_) | None => {}
        }
    }

    /// Whether the current command, which has this name, stores a collection of data in the key. Some locks are hashes
    /// or sets themselves, so `HSET` or `SADD` is data only if no attempt has come yet, or if attempts store strings.
    fn adds_data(&self, name: &[u8]) -> bool {
        let has_no_attempts = self.key.slots[self.slot].attempts == 0;
        match self.mark.verbs[0] {
            Some(Verb::Other) => adds_element(name),
            Some(Verb::HSet | Verb::HMSet | Verb::SAdd) if has_no_attempts => true,
            Some(Verb::HSet | Verb::HMSet | Verb::SAdd | Verb::ZAdd | Verb::HIncrBy) => {
                self.is_locked_as_string()
            }
            _ => false,
        }
    }

    /// Whether the last attempt has tried to store a string.
    fn is_locked_as_string(&self) -> bool {
        let last = self.key.slots[self.slot].last_attempt;
        let copy = last.and_then(|last| self.leases.all.get(last.lease)?.at(self.mark.node));
        copy.is_some_and(|copy| {
            copy.first.verbs.iter().any(|verb| matches!(verb, Some(Verb::Set | Verb::SetNx)))
        })
    }

    /// Reports a command whose effect we do not model, such as `RENAME`, as unexplained. It may have done anything to
    /// the key, so it counts like a gap in the log: what we knew about the key is no longer proved.
    pub(super) fn note_unknown_effect(&mut self, name: &[u8]) {
        let verb = Verb::of(name);
        let command = if name.is_empty() {
            self.mark.command()
        } else if matches!(verb, Verb::Other | Verb::Restore) || verb.is_script() {
            text(&name[..name.len().min(32)]).to_uppercase()
        } else {
            format!("{} with an option or value that is not followed", verb.name())
        };
        self.key.cannot_explain(Reason::UnknownEffect, command, self.mark);
        self.gap(Gap { mark: self.mark, may_be_restart: false });
    }

    /// The loss that a holder suffers if the current command removes its key, with the sender as the culprit.
    pub(super) fn loss(&self, cause: Cause, source: Source<'_>) -> Loss {
        Loss {
            culprit: Some(text(source.address)),
            client: source.client,
            ..Loss::new(cause, self.mark)
        }
    }
}

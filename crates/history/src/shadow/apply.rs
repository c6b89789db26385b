//! Applies an operation to a key.

use super::node::{Gap, Loss};
use super::slot::{Place, Source};
use super::state::{Attempt, LeaseId, Occupant};
use crate::cause::Cause;
use crate::classify::access::{adds_element, keeps_elements};
use crate::classify::roles::Role;
use crate::classify::{Claim, Operation, Outcome};
use crate::names::text;
use crate::report::{Meaning, Reason};
use crate::verb::Verb;

impl Place<'_> {
    /// Returns a refused renewal or release that fits no lease of this key, and the lease that stands for it.
    pub(super) fn apply(
        &mut self,
        operation: Operation<'_>,
        source: Source<'_>,
    ) -> Option<(LeaseId, Attempt)> {
        match operation {
            Operation::Acquire(claim) | Operation::AcquireAndExpire(claim)
                if claim.outcome == Outcome::Rejected => {}
            Operation::Acquire(claim) => {
                self.acquire(claim, source);
            }
            Operation::AcquireAndExpire(claim) => {
                if let (false, Some(ttl)) = (self.acquire(claim, source), claim.ttl)
                    && source.has_effect != Some(false)
                {
                    self.renew_for_waiter(ttl);
                }
            }
            Operation::Renew(claim) => return self.with_token(claim, Role::Renew, source),
            Operation::Release(claim) => return self.with_token(claim, Role::Release, source),
            Operation::Restore { claim, has_failed } => self.restore(claim, has_failed, source),
            Operation::Leave(claim) => {
                let (id, _) = self.present(claim, Role::Release, source);
                self.copy(id).problems_mut().counted_down = Some(self.mark);
            }
            Operation::Exchange(claim) => {
                // Data is replaced like that too.
                self.key.signs.is_data = true;
                self.exchange(claim, source);
            }
            Operation::TakeOver(claim) => self.take_over(claim, source),
            Operation::Check => self.slot().checked_at = self.mark.at,
            Operation::Ask([]) => self.read(source.client, None),
            Operation::Ask(token) => self.ask(token, source),
            Operation::Arrive => self.arrive(),
            Operation::Delete => self.delete(source),
            Operation::Expire(ttl) => self.set_ttl(ttl, source),
            Operation::Overwrite { ttl, always } => self.overwrite(ttl, always, source),
            Operation::Rewrite(claim) => self.rewrite(claim, source),
            Operation::Count => {
                self.key.signs.is_data = true;
                self.key.signs.is_counter = true;
                self.unknown(b"");
            }
            Operation::Unknown(name) => self.other_command(name),
        }
        None
    }

    /// Whether it is a renewal or release of a holder whose outcome is not known.
    pub(super) fn is_unclear(&self, operation: Operation<'_>) -> bool {
        let (Operation::Renew(claim) | Operation::Release(claim)) = operation else { return false };
        let copy = self.current(claim.token).and_then(|id| self.leases.all[id].at(self.mark.node));
        claim.outcome == Outcome::Unknown && copy.is_some_and(|copy| copy.is_stored())
    }

    /// Ends one lease and begins the next.
    pub(super) fn exchange(&mut self, claim: Claim<'_>, source: Source<'_>) {
        self.empty(&Loss { is_exchange: true, ..self.loss(Cause::Overwritten, source) });
        self.acquire(Claim { outcome: Outcome::Done, ..claim }, source);
    }

    /// A command that is no step of a lock. It may show that the key is a collection.
    fn other_command(&mut self, name: &[u8]) {
        let verb = self.mark.verbs[0];
        let adds = match verb {
            Some(Verb::Other) => adds_element(name),
            // Some locks are hashes or sets themselves.
            Some(Verb::HSet | Verb::HMSet | Verb::SAdd) if self.slot().tries == 0 => true,
            Some(Verb::HSet | Verb::HMSet | Verb::SAdd | Verb::ZAdd | Verb::HIncrBy) => {
                self.is_locked_as_string()
            }
            _ => false,
        };
        if adds {
            self.fill();
        }
        let is_collection = |occupant: &Occupant| {
            occupant.shown_by.1 == Meaning::DataStored
                && matches!(
                    occupant.shown_by.0.verbs[0],
                    Some(Verb::Other | Verb::SAdd | Verb::ZAdd)
                )
        };
        let occupant = self.slot().occupant.as_deref().copied();
        self.unknown(name);
        match occupant {
            // Its denials go on counting.
            Some(occupant) if adds || keeps_elements(name) => self.occupy(occupant),
            Some(occupant) if is_collection(&occupant) => self.vacate(),
            Some(_) | None => {}
        }
    }

    /// Whether the last attempt has tried to store a string.
    fn is_locked_as_string(&self) -> bool {
        let last = self.key.slots[self.slot].last_try;
        let copy = last.and_then(|last| self.leases.all.get(last.lease)?.at(self.mark.node));
        copy.is_some_and(|copy| {
            copy.first.verbs.iter().any(|verb| matches!(verb, Some(Verb::Set | Verb::SetNx)))
        })
    }

    /// It may have done anything to the key.
    pub(super) fn unknown(&mut self, name: &[u8]) {
        let name = text(&name[..name.len().min(32)]).to_uppercase();
        let command = if name.is_empty() { self.mark.command() } else { name };
        self.key.cannot_explain(Reason::UnknownEffect, command, self.mark);
        self.gap(Gap { mark: self.mark, may_be_restart: false });
    }

    pub(super) fn loss(&self, cause: Cause, source: Source<'_>) -> Loss {
        Loss {
            culprit: Some(text(source.address)),
            client: source.client,
            ..Loss::new(cause, self.mark)
        }
    }
}

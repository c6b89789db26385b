//! Applies an operation. Those without a token are handled here.

use super::node::{Gap, Loss};
use super::slot::{Place, Source};
use super::state::{Attempt, LeaseId};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::{PLAIN, Role};
use crate::classify::{Claim, Operation};
use crate::names::{says_lock, text};

impl Place<'_> {
    pub(super) fn apply(&mut self, operation: Operation<'_>, source: Source<'_>) {
        match operation {
            Operation::Acquire(claim) => self.acquire(claim, source),
            Operation::Renew(claim) => {
                self.renew(claim, source);
            }
            Operation::Restore { claim, has_failed } => self.restore(claim, has_failed, source),
            Operation::Release(claim) => self.release(claim, source),
            Operation::Leave(claim) => {
                self.present(claim, Role::Release, source);
            }
            Operation::Exchange(claim) => self.exchange(claim, source),
            Operation::Delete => self.delete(source),
            Operation::Expire(ttl) => {
                self.follows_read();
                self.set_ttl(ttl);
            }
            Operation::Overwrite { ttl, always } => self.overwrite(ttl, always, source),
            Operation::Count => {
                self.key.is_data = true;
                self.unknown(b"");
            }
            Operation::Unknown(name) => self.unknown(name),
        }
    }

    /// Ends one lease and begins the next. Data is replaced like that too.
    fn exchange(&mut self, claim: Claim<'_>, source: Source<'_>) {
        self.key.is_data = true;
        let loss = Loss { is_exchange: true, ..self.loss(Cause::Overwritten, source) };
        self.empty(&loss, source.client);
        self.acquire(claim, source);
    }

    /// It may have done anything to the key.
    fn unknown(&mut self, name: &[u8]) {
        let name = text(&name[..name.len().min(32)]).to_uppercase();
        self.key
            .cannot_classify(if name.is_empty() { self.mark.command() } else { name }, self.mark);
        self.gap(Gap { mark: self.mark, may_be_restart: false });
    }

    fn loss(&self, cause: Cause, source: Source<'_>) -> Loss {
        Loss { culprit: Some(text(source.address)), ..Loss::new(cause, self.mark) }
    }

    /// The lease that has expired here without a release, if this connection has used it.
    pub(super) fn expired_lease_of(&self, client: u64) -> Option<LeaseId> {
        let id = self.key.slots[self.slot].expired?;
        let copy = self.leases.all.get(id)?.at(self.mark.node)?;
        let is_open = copy.release.is_none() && !copy.is_shortened && !copy.is_stored();
        (is_open && copy.mishaps().gap.is_none() && copy.clients.contains(&client)).then_some(id)
    }

    /// Without a token, only the connection hints at whose release this is.
    fn delete(&mut self, source: Source<'_>) {
        let is_holder = self.holders().any(|copy| copy.clients.contains(&source.client));
        let is_traceable = !is_holder && !self.key.checks_token && !self.key.is_pooled;
        let late = self.expired_lease_of(source.client).filter(|_| is_traceable);
        self.slot().expired = None;
        let holders = self.slot().holders.clone();
        if late.is_some() || !holders.is_empty() {
            self.key.is_lock = self.key.is_lock || says_lock(&self.key.name);
        }
        let Some(late) = late else {
            let is_checked = self.follows_read() && !self.key.checks_token;
            self.key.is_read_before_release |= is_checked;
            self.key.deletions += u32::from(!holders.is_empty() && !is_checked);
            self.key.is_pooled |= !is_holder && self.holders().any(|copy| copy.is_proved());
            let loss = Loss { is_own: is_checked, ..self.loss(Cause::DeletedByThirdParty, source) };
            return self.empty(&loss, source.client);
        };
        let attempt = Attempt {
            mark: self.mark,
            script: PLAIN,
            role: Role::Release,
            has_succeeded: false,
            is_proved: false,
        };
        self.fail(late, attempt);
        self.copy(late).release = Some(attempt);
        self.empty(&self.loss(Cause::DeletedByAnothersRelease, source), source.client);
    }

    fn set_ttl(&mut self, ttl: i64) {
        let mark = self.mark;
        for id in self.slot().holders.clone() {
            let copy = self.copy(id);
            copy.note_renewal(mark.at);
            copy.set_ttl(mark, ttl);
        }
        if mark.at < self.slot().occupied_until {
            self.slot().occupied_until = mark.at + ttl;
        }
    }

    fn overwrite(&mut self, ttl: Option<i64>, always: bool, source: Source<'_>) {
        let now = self.mark.at;
        self.key.is_data = true;
        let occupied = Some(self.slot().occupied_until).filter(|&until| now < until);
        let expires = self.holders().map(|copy| copy.expires).max().or(occupied);
        if always || expires.is_some() {
            self.empty(&self.loss(Cause::Overwritten, source), source.client);
            self.slot().occupied_until = ttl.map(|ttl| now + ttl).or(expires).unwrap_or(NEVER);
        } else {
            self.unknown(b"SET XX");
        }
    }
}

//! Which leases ended before their release, and why.

use leasehold_history::Cause;
use leasehold_program_tester::kept::{Effect, Entry, Event, MS, NEVER};
use leasehold_program_tester::{Fault, Micros, Role};

use super::storage::{Ending, Owner, Ran, Stay};
use super::{Fact, Scene};

/// In the millisecond of a grant, a renewal sets the TTL that the key has.
const SAME_TTL: Micros = 20 * MS;

impl Scene<'_> {
    pub(super) fn losses(&self) -> Vec<Fact> {
        let mut facts = Vec::new();
        for holder in self.holders() {
            let cut: Vec<&Stay> =
                self.stays_of(holder).filter(|stay| self.is_cut_short(stay)).collect();
            let last = cut.iter().filter(|stay| !self.has_majority(holder, stay.until));
            let Some(last) = last.min_by_key(|stay| stay.until) else {
                // Renewals have stored it again at one server after the other.
                if self.costs_majority(cut.iter().map(|stay| stay.node)) {
                    facts.push(self.why(holder, cut[0]));
                }
                continue;
            };
            let mut fact = self.why(holder, last);
            for other in cut.iter().filter(|other| other.until <= last.until) {
                let other = self.why(holder, other);
                fact.vaguer.extend(other.vaguer.into_iter().chain([other.cause]));
            }
            fact.vaguer.remove(&fact.cause);
            if self.believes(holder, last) {
                fact.loss = Some(self.loss(holder, last));
                fact.is_failure = true;
            }
            facts.push(fact);
            // A renewal may store the key again, and the lease can then be lost a second time.
            let mut restored = cut.iter().filter(|stay| stay.from > last.until);
            let again = restored.find(|stay| !self.has_majority(holder, stay.until));
            facts.extend(again.map(|stay| self.why(holder, stay)));
        }
        facts
    }

    /// When a holder first released its lease.
    pub(super) fn let_go(&self, holder: Owner) -> Option<Micros> {
        let Owner::Lease(lease) = holder else { return None };
        self.storage.ledger.leases[lease].let_go
    }

    /// Whether a key has ended within the run, other than by its owner's will.
    fn is_cut_short(&self, stay: &Stay) -> bool {
        let is_released_here = |ran: &Ran<'_>| {
            (ran.sender, ran.role, ran.request.node) == (stay.owner, Role::Release, stay.node)
                && ran.at < stay.until
                && ran.request.error.is_none()
                && ran.request.effect() != Effect::Counted
        };
        match stay.ending {
            _ if self.requests().any(is_released_here) => false,
            Ending::Expiry => stay.until <= self.let_go(stay.owner).unwrap_or(self.log.until),
            Ending::Vanished | Ending::Flushed => true,
            Ending::Left => false,
            Ending::Removed(by) => {
                let by = &self.storage.requests[by];
                let is_own = by.sender == stay.owner
                    || by.role == Role::Cleanup
                        && stay.owner != Owner::Rival
                        && !self.is_heard(stay);
                !is_own || self.is_late(by, stay)
            }
        }
    }

    /// Whether a request was sent before the one that stored the key.
    fn is_late(&self, ran: &Ran<'_>, stay: &Stay) -> bool {
        stay.grant
            .is_some_and(|grant| ran.request.arrived < self.storage.requests[grant].request.arrived)
    }

    /// Whether enough keys are left just after a time. Those that the holder gives up count.
    fn has_majority(&self, holder: Owner, at: Micros) -> bool {
        // The rival comes to one server after the other.
        let has_begun = |stay: &Stay| stay.from <= at || holder == Owner::Rival;
        let left = self
            .stays_of(holder)
            .filter(|stay| has_begun(stay) && (stay.until > at || !self.is_cut_short(stay)));
        self.is_majority(left.map(|stay| stay.node))
    }

    /// Whether anybody was there to lose the lease: a grant may be unheard, and a holder dead or done.
    fn believes(&self, holder: Owner, last: &Stay) -> bool {
        let is_killed = self.log.entries.iter().any(|Entry { at, event, .. }| {
            *at < last.until && matches!(event, Event::Fault { fault: Fault::Kill, .. })
        });
        let heard = self.stays_of(holder).filter(|stay| self.is_heard(stay));
        // A later try with the same token may adopt the key.
        let has_renewed =
            self.requests().any(|ran| (ran.sender, ran.role) == (holder, Role::Renew));
        // A release that works at one server shows that the holder was done, even if others have just lost the key.
        let is_done = self.requests().any(|ran| {
            (ran.sender, ran.role, ran.request.effect()) == (holder, Role::Release, Effect::Removed)
                && ran.request.arrived < last.until
                && self.stays_of(holder).all(|stay| !self.is_late(ran, stay))
        });
        holder == Owner::Rival
            || !is_killed
                && !is_done
                && (has_renewed || self.is_majority(heard.map(|stay| stay.node)))
    }

    /// What a holder has sent about its lease from a time on.
    pub(super) fn returns(
        &self,
        holder: Owner,
        from: Micros,
    ) -> impl Iterator<Item = &Ran<'_>> + Clone {
        self.requests().filter(move |ran| ran.sender == holder && ran.at >= from)
    }

    /// Why one key has ended.
    fn why(&self, holder: Owner, stay: &Stay) -> Fact {
        let (cause, vaguer) = match stay.ending {
            Ending::Expiry | Ending::Left => self.why_expired(holder, stay),
            Ending::Vanished => (Cause::GoneEarly, vec![Cause::Evicted]),
            Ending::Flushed => (Cause::Flushed, vec![Cause::GoneEarly]),
            Ending::Removed(by) => {
                let by = &self.storage.requests[by];
                let cause = match by.role {
                    _ if by.request.effect() == Effect::Replaced => Cause::Overwritten,
                    Role::Cleanup if self.is_late(by, stay) => Cause::DeletedByLateCleanup,
                    Role::Cleanup | Role::Release => Cause::DeletedByAnothersRelease,
                    Role::Acquire
                    | Role::Arm
                    | Role::Renew
                    | Role::Check
                    | Role::Fixture
                    | Role::Other
                    | Role::Work
                    | Role::Start => Cause::DeletedByThirdParty,
                };
                // In a merged log, a plain `DEL` has the token of its sender.
                let usage = self.lock.usages.get(&by.request.signature);
                let is_plain = usage.is_some_and(|usage| !usage.has_token);
                let has_no_token =
                    (is_plain || by.request.token.is_none()) && cause != Cause::Overwritten;
                // If the attempt that it cleans up has never run, this looks like the holder's own release.
                let grant = stay.grant.map(|grant| &self.storage.requests[grant]);
                let looks_like_own = grant.is_some_and(|grant| {
                    let mut earlier = self.requests().filter(|ran| ran.at < grant.at);
                    by.request.token == grant.request.token
                        && !earlier.any(|ran| {
                            (ran.request.node, ran.request.token) == (stay.node, by.request.token)
                        })
                });
                let vaguer = [Cause::GoneEarly]
                    .into_iter()
                    .chain(has_no_token.then_some(Cause::DeletedByThirdParty))
                    .chain(looks_like_own.then_some(Cause::RenewalAfterOwnRelease));
                (cause, vaguer.collect())
            }
        };
        Fact {
            vaguer: vaguer.into_iter().collect(),
            ..Fact::new(cause, self.key, stay.until, false)
        }
    }

    fn why_expired(&self, holder: Owner, stay: &Stay) -> (Cause, Vec<Cause>) {
        let returns = self.returns(holder, stay.until);
        let back_at = |node: usize| {
            returns.clone().find(|ran| ran.request.node == node).map_or(NEVER, |ran| ran.at)
        };
        // A request has run at some time between its arrival and its event.
        let first_back = returns.clone().map(|ran| ran.request.arrived).min().unwrap_or(NEVER);
        let is_taken = |deadline: &dyn Fn(usize) -> Micros| {
            self.holders().into_iter().filter(|other| *other != holder).any(|other| {
                let later = self
                    .stays_of(other)
                    .filter(|next| next.until > stay.until && next.from <= deadline(next.node));
                self.is_majority(later.map(|next| next.node))
            })
        };
        let mut causes = Vec::new();
        let (is_futile, is_refused) = self.last_renewal(holder, stay);
        causes.extend(is_futile.then_some(Cause::ExpiresDespiteRenewals));
        causes.extend(is_taken(&back_at).then_some(Cause::TakenAfterExpiry));
        // The other may have been just ahead of the holder at each server, without a majority at its first.
        let is_free = !is_taken(&back_at) || self.lock.quorum() > 1 && !is_taken(&|_| first_back);
        causes.extend(is_free.then_some(Cause::ExpiredNobodyHolds));
        // Or it may have come between the holder's first return and its last.
        let last_back = returns.clone().last().map_or(NEVER, |ran| ran.at);
        causes.extend(is_taken(&|_| last_back).then_some(Cause::TakenAfterExpiry));
        causes.extend(is_refused.then_some(Cause::ExpiresDespiteRenewals));
        if self.log.has_stalled(self.lock.tolerated_stall(), stay.from, stay.until) {
            causes.push(Cause::ServerStalled);
        }
        (causes.remove(0), causes)
    }

    /// Whether the last renewal before an expiry has run without keeping the key, and whether it got an error.
    fn last_renewal(&self, holder: Owner, stay: &Stay) -> (bool, bool) {
        let during = self.returns(holder, stay.from).filter(|ran| ran.at < stay.until);
        let renewals =
            during.filter(|ran| (ran.role, ran.request.node) == (Role::Renew, stay.node));
        let times: Vec<Micros> =
            [stay.from].into_iter().chain(renewals.clone().map(|ran| ran.at)).collect();
        let last = renewals.last();
        let is_futile = last.filter(|last| last.request.error.is_none()).is_some_and(|last| {
            let (left, ttl) = (stay.until - last.at, self.lock.ttl.unwrap_or(0));
            let interval = last.at - times[times.len() - 2];
            let is_too_short = left < ttl * 3 / 4 && left < interval * 5 / 4;
            is_too_short || last.request.effect() == Effect::None && left < ttl - SAME_TTL
        });
        let since = last.map_or(stay.from, |last| last.at);
        let is_refused = last.is_some_and(|last| last.request.error.is_some())
            || self
                .faked_errors()
                .any(|(at, node)| node == stay.node && (since..stay.until).contains(&at));
        (is_futile, is_refused)
    }

    /// When and where the runtime has answered a renewal or a release with an error.
    pub(super) fn faked_errors(&self) -> impl Iterator<Item = (Micros, usize)> {
        self.refusals(&[Role::Renew, Role::Release])
    }

    /// When and where the runtime has answered a request in one of these roles with an error.
    pub(super) fn refusals(&self, roles: &[Role]) -> impl Iterator<Item = (Micros, usize)> {
        self.log.entries.iter().filter_map(|Entry { at, event, .. }| {
            let Event::Fault { fault: Fault::Refusal, role, node, key, .. } = event else {
                return None;
            };
            (key == self.key && roles.contains(role)).then_some((*at, (*node)?))
        })
    }
}

//! All that `diagnose` can claim apart from lost leases. No run has two primaries, data under the key of a
//! lock, or a key that is older than the run.

use std::collections::BTreeMap;

use leasehold_history::Cause;
use leasehold_program_tester::kept::{Effect, NEVER};
use leasehold_program_tester::{End, Micros, Role};

use super::storage::{Ending, Owner, Ran, Stay};
use super::{Fact, Scene};
use crate::diagnose::commands::is;

/// A hold of more TTLs is long.
const LONG_HOLD: Micros = 2;

impl Scene<'_> {
    pub(super) fn mistakes(&self) -> Vec<Fact> {
        let mut facts = Vec::new();
        let renews_another = |ran: &Ran<'_>| {
            matches!(ran.request.effect(), Effect::Renewed | Effect::Armed)
                && self.met(ran).all(|stay| stay.owner != ran.sender && !self.is_own_try(ran, stay))
        };
        facts.extend(self.each_lease(Cause::RenewalAfterOwnRelease, |ran| ran.is_stray));
        facts.extend(self.each_lease(Cause::RenewsAnothersLock, |ran| {
            ran.role != Role::Acquire && renews_another(ran)
        }));
        facts.extend(self.each_lease(Cause::RenewedByWaiters, |ran| {
            ran.role == Role::Acquire && renews_another(ran)
        }));
        facts.extend(
            self.each_lease(Cause::AcquiredAfterOwnRelease, |ran| self.follows_own_release(ran)),
        );
        let blocked = self.each_lease(Cause::BlockedByOwnKey, |ran| {
            ran.is_denied() && self.met(ran).any(|stay| self.is_forgotten(stay, ran.at))
        });
        // With several workers, the one that was denied may be another, who would have had to wait anyway.
        let is_alone = self.lock.contenders < 2;
        facts.extend(
            blocked
                .into_iter()
                .map(|fact| Fact { is_failure: fact.is_failure && is_alone, ..fact }),
        );
        facts.extend(self.each_lease(Cause::WriteRefused, |ran| self.is_refused(ran)));
        facts.extend(self.faked_errors().next().map(|(at, _)| {
            let nodes = self.faked_errors().map(|(_, node)| node);
            Fact::new(Cause::WriteRefused, self.key, at, self.costs_majority(nodes))
        }));
        facts.extend(self.other_refusals());
        facts.extend(self.holders().into_iter().flat_map(|holder| self.of_holder(holder)));
        facts.extend(self.without_ttl());
        facts.extend(self.vacancies());

        let is_idle = |ran: &&Ran<'_>| ran.request.effect() == Effect::None;
        let refused = self.requests().filter(is_idle).find(|ran| ran.role == Role::Cleanup);
        facts.extend(refused.map(|ran| Fact::new(Cause::ReleaseRefused, self.key, ran.at, false)));
        let leases = self.storage.ledger.leases.iter().filter(|lease| lease.key == self.key);
        let last_grant = leases.map(|lease| lease.from).max();
        let denied = self.requests().find(|ran| ran.is_denied() && Some(ran.at) > last_grant);
        facts.extend(denied.map(|ran| Fact::new(Cause::Contention, self.key, ran.at, false)));
        facts
    }

    /// What else the requests show that the runtime has refused. No server has run them, so they need no finding.
    fn other_refusals(&self) -> impl Iterator<Item = Fact> {
        let release = self.requests().find(|ran| matches!(ran.role, Role::Release | Role::Cleanup));
        let late_renewal =
            self.refusals(&[Role::Renew]).find(|(at, _)| release.is_some_and(|ran| ran.at < *at));
        // A lock may check its token with a write, such as `SET IFEQ`.
        let has_write_as_check = self.commands.iter().any(|command| {
            is(&command.words[0], "SET") && command.words.iter().any(|word| is(word, "IFEQ"))
        });
        let write = self.refusals(&[Role::Check]).find(|_| has_write_as_check);
        [(Cause::RenewalAfterOwnRelease, late_renewal), (Cause::WriteRefused, write)]
            .into_iter()
            .filter_map(|(cause, refusal)| Some(Fact::new(cause, self.key, refusal?.0, false)))
    }

    /// What has stood in the way of requests while nobody held the lock. These facts need no finding, because a short
    /// period without a holder is usual.
    fn vacancies(&self) -> Vec<Fact> {
        let holders = self.holders();
        let holds = |holder: Owner, at: Micros| {
            let stays = self.stays_of(holder).filter(|stay| (stay.from..stay.until).contains(&at));
            self.is_majority(stays.map(|stay| stay.node))
                && self.let_go(holder).is_none_or(|let_go| at < let_go)
        };
        let first = |cause, is_such: &dyn Fn(&Ran<'_>) -> bool| {
            let mut such = self.requests().filter(|ran| is_such(ran));
            let ran = such.find(|ran| !holders.iter().any(|holder| holds(*holder, ran.at)))?;
            Some(Fact::new(cause, self.key, ran.at, false))
        };
        let facts = [
            first(Cause::NeverRecovers, &|ran| {
                ran.role == Role::Renew && ran.request.effect() == Effect::None
            }),
            first(Cause::NoWinner, &|ran| {
                ran.is_denied() && self.met(ran).any(|stay| !holders.contains(&stay.owner))
            }),
            first(Cause::KeyLeft, &|ran| {
                ran.is_denied() && self.met(ran).any(|stay| stay.ending == Ending::Expiry)
            }),
        ];
        facts.into_iter().flatten().collect()
    }

    /// A fact for each lease that has sent such requests.
    fn each_lease(&self, cause: Cause, is_such: impl Fn(&Ran<'_>) -> bool) -> Vec<Fact> {
        let mut by_sender: BTreeMap<Owner, Vec<&Ran<'_>>> = BTreeMap::new();
        for ran in self.requests().filter(|ran| is_such(ran)) {
            by_sender.entry(ran.sender).or_default().push(ran);
        }
        let fact = |all: Vec<&Ran<'_>>| {
            let nodes = all.iter().map(|ran| ran.request.node);
            Fact::new(cause, self.key, all[0].at, self.costs_majority(nodes))
        };
        by_sender.into_values().map(fact).collect()
    }

    fn met(&self, ran: &Ran<'_>) -> impl Iterator<Item = &Stay> {
        ran.met.clone().into_iter().map(|stay| &self.storage.stays[stay])
    }

    /// Whether a try meets a key that it has stored itself.
    fn is_own_try(&self, ran: &Ran<'_>, stay: &Stay) -> bool {
        let stored = stay.grant.and_then(|grant| self.storage.requests[grant].request.token);
        ran.sender == Owner::Try
            && stay.owner != Owner::Rival
            && ran.request.token.is_none_or(|token| Some(token) == stored)
    }

    /// Whether the program does not count on a key that it has stored.
    fn is_forgotten(&self, stay: &Stay, at: Micros) -> bool {
        !self.is_heard(stay)
            || self.let_go(stay.owner).is_some_and(|let_go| let_go < at && self.lock.contenders < 2)
    }

    fn follows_own_release(&self, ran: &Ran<'_>) -> bool {
        let has_overtaken = |other: &Ran<'_>| {
            matches!(other.role, Role::Release | Role::Cleanup)
                && other.request.node == ran.request.node
                && other.at < ran.at
                && other.request.arrived > ran.request.arrived
                && other.request.token.is_none_or(|token| Some(token) == ran.request.token)
        };
        ran.role == Role::Acquire
            && ran.request.effect() == Effect::Added
            && self.requests().any(has_overtaken)
    }

    /// Whether a renewal or a release has met its own key in vain. `NOSCRIPT` is harmless if the text follows.
    fn is_refused(&self, ran: &Ran<'_>) -> bool {
        let request = ran.request;
        let is_resent = || {
            let mut later = self
                .requests()
                .filter(|next| next.at > ran.at && next.request.node == request.node);
            later.any(|next| {
                next.request.signature == request.signature && next.request.error.is_none()
            })
        };
        let has_full_ttl = request.after.as_ref().zip(self.lock.ttl).is_some_and(|(after, ttl)| {
            ran.role == Role::Renew
                && request.error.is_none()
                && after.expires - ran.at > ttl * 99 / 100
        });
        matches!(ran.role, Role::Renew | Role::Release)
            && request.effect() == Effect::None
            && self.met(ran).any(|stay| stay.owner == ran.sender)
            && !has_full_ttl
            && !(request.error.as_deref() == Some("NOSCRIPT") && is_resent())
    }

    fn of_holder(&self, holder: Owner) -> Vec<Fact> {
        let mut facts = Vec::new();
        let stays = self.stays_of(holder);
        let is_back =
            |stay: &Stay| self.requests().any(|ran| ran.sender == holder && ran.at > stay.until);
        let left = stays.clone().filter(|stay| stay.ending == Ending::Expiry && !is_back(stay));
        let expired = left.clone().filter(|stay| stay.until <= self.log.until);
        let has_expired = self.is_majority(expired.map(|stay| stay.node));
        let is_left = holder != Owner::Rival && matches!(self.log.end, End::Exited(_));
        if has_expired || is_left && self.is_majority(left.clone().map(|stay| stay.node)) {
            let at = left.map(|stay| stay.until).min().unwrap_or(0).min(self.log.until);
            facts.push(Fact::new(
                Cause::NeverReleased,
                self.key,
                at,
                has_expired && holder != Owner::Rival,
            ));
            let is_counted = |ran: &Ran<'_>| {
                ran.request.effect() == Effect::Counted
                    && self.met(ran).any(|stay| stay.owner == holder)
            };
            facts.extend(
                self.requests()
                    .any(is_counted)
                    .then(|| Fact::new(Cause::UnbalancedReentry, self.key, at, false)),
            );
        }
        let is_long = |stay: &&Stay| {
            let length = stay.until.min(self.log.until) - stay.from;
            holder != Owner::Rival && self.lock.ttl.is_some_and(|ttl| length > LONG_HOLD * ttl)
        };
        facts.extend(
            stays
                .clone()
                .find(is_long)
                .map(|stay| Fact::new(Cause::LongHold, self.key, stay.from, false)),
        );
        facts
    }

    /// A key has had no TTL. That is a failure if the program has ended, or does not know of the key.
    fn without_ttl(&self) -> Option<Fact> {
        let is_endless =
            |ran: &&Ran<'_>| ran.request.after.as_ref().is_some_and(|after| after.expires == NEVER);
        let first = self.requests().find(is_endless)?;
        let left = self.stays().filter(|stay| stay.owner != Owner::Rival && stay.until == NEVER);
        let has_ended = matches!(self.log.end, End::Exited(_));
        let left = left.filter(|stay| has_ended || !self.is_heard(stay));
        Some(Fact::new(
            Cause::NoTtl,
            self.key,
            first.at,
            self.costs_majority(left.map(|stay| stay.node)),
        ))
    }
}

//! Follows a plan: which fault is due at a request or a step of work, and when the run has had its time.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::ledger::Ledger;
use crate::log::{Key, MS, Micros, Request, SECOND};
use crate::play::Play;
use crate::{Fault, Hazard, MAX_NODES, Role, Step};

/// How long a late request waits for the next try. Clients time out after up to five seconds.
pub(super) const LATE: Micros = 7 * SECOND;
/// How long a program gets to recover from a failed try.
const RECOVERY: Micros = 8 * SECOND;

#[derive(Debug, Default)]
pub(super) struct Director {
    /// It follows only the steps of this copy.
    pub(super) copy: usize,
    /// The key that the first fault has met. All others happen to it.
    pub(super) target: Option<Key>,
    /// With leases to skip, the keys that are acquired after them.
    eligible: BTreeSet<Key>,
    nodes: [Position; MAX_NODES],
    /// Whether a release has overtaken a held renewal. The program may complain only at its end.
    pub(super) has_raced: bool,
    /// The steps of work since the last fault, by the key and the start of their lease.
    work: BTreeMap<(Key, Micros), u32>,
    /// The index of the latest step that has happened, and when it first did.
    latest: Option<(usize, Micros)>,
}

/// How far the plan has come at one server.
#[derive(Debug, Default)]
struct Position {
    next: usize,
    /// Renewals are counted for each lease, which its start stands for.
    counts: BTreeMap<(Key, Role, Option<Micros>), u32>,
}

impl Director {
    /// The first of its steps from this index on.
    fn next(&self, play: &Play, index: usize) -> Option<(usize, Step)> {
        play.plan
            .steps
            .iter()
            .copied()
            .enumerate()
            .skip(index)
            .find(|(_, step)| step.copy == self.copy)
    }

    /// The first of its steps that has not happened.
    pub(super) fn upcoming(&self, play: &Play) -> Option<(usize, Step)> {
        self.next(play, self.latest.map_or(0, |(index, _)| index + 1))
    }

    /// The step that is due at the start, with its index.
    pub(super) fn at_start(&mut self, play: &Play, now: Micros) -> Option<(usize, Step)> {
        let (index, step) = self.next(play, 0).filter(|(_, step)| step.role == Role::Start)?;
        self.advance(index, |_| true);
        self.note(index, now);
        Some((index, step))
    }

    /// The step that is due at a request, with its index.
    pub(super) fn at_request(
        &mut self,
        play: &Play,
        ledger: &Ledger,
        request: &Request,
    ) -> Option<(usize, Step)> {
        let (_, role) = request.part.filter(|(lock, _)| *lock == play.lock)?;
        let (key, now) = (&request.key, request.arrived);
        if role == Role::Acquire
            && play.plan.skip > 0
            && ledger.latest(key).is_none_or(|lease| !lease.covers(now))
            && ledger.leases.iter().filter(|lease| lease.lock == play.lock).count()
                >= play.plan.skip
        {
            self.eligible.insert(key.clone());
        }
        self.may_disturb(play, key).then_some(())?;
        let (index, step) = self.next(play, self.nodes[request.node].next)?;
        let position = &mut self.nodes[request.node];
        let lease = ledger.latest(key).filter(|_| role == Role::Renew).map(|lease| lease.from);
        let count = position.counts.entry((key.clone(), role, lease)).or_default();
        *count += 1;
        if step.role != role
            || step.number.is_some_and(|number| number != *count)
            || !step.is_at(request.node)
        {
            return None;
        }
        if step.number.is_some() {
            self.target = Some(key.clone());
            self.advance(index, |node| node == request.node || !step.is_at(node));
        }
        self.note(index, now);
        Some((index, step))
    }

    /// The step that is due at a step of work under one of these leases, which are a key and a start. With its
    /// index and the key.
    pub(super) fn at_work<'a>(
        &mut self,
        play: &Play,
        mut leases: impl Iterator<Item = (&'a Key, Micros)>,
        now: Micros,
    ) -> Option<(usize, Step, Key)> {
        let (index, step) = self.upcoming(play).filter(|(_, step)| step.role == Role::Work)?;
        let (key, from) = leases.find(|(key, _)| self.may_disturb(play, key))?;
        let key = key.clone();
        let count = self.work.entry((key.clone(), from)).or_default();
        *count += 1;
        if step.number.is_some_and(|number| number != *count) {
            return None;
        }
        self.target = Some(key.clone());
        self.advance(index, |_| true);
        self.note(index, now);
        Some((index, step, key))
    }

    fn may_disturb(&self, play: &Play, key: &Key) -> bool {
        self.target.as_ref().is_none_or(|target| target == key)
            && (play.plan.skip == 0 || self.eligible.contains(key))
    }

    /// Goes past a step at the servers that are done with it.
    fn advance(&mut self, index: usize, is_done: impl Fn(usize) -> bool) {
        for (node, position) in self.nodes.iter_mut().enumerate() {
            if is_done(node) && position.next <= index {
                *position = Position { next: index + 1, counts: BTreeMap::new() };
            }
        }
        self.work.clear();
    }

    fn note(&mut self, index: usize, now: Micros) {
        if self.latest.is_none_or(|(latest, _)| latest < index) {
            self.latest = Some((index, now));
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.latest.is_some()
    }

    /// When a long lease whose renewal was disturbed has been over for long enough. That is up to a renewal's interval
    /// before the [`deadline`](Self::deadline).
    pub(super) fn after_long_lease(&self, play: &Play, ledger: &Ledger) -> Option<Micros> {
        let (index, since) = self.latest.filter(|_| self.upcoming(play).is_none())?;
        let step = play.plan.steps[index];
        let lease = ledger.latest(self.target.as_ref()?)?;
        let ends_lease = matches!(step.fault, Fault::Steal | Fault::Partition | Fault::Outage);
        (ends_lease
            && step.role == Role::Renew
            && !step.is_at_one_node()
            && lease.ttl? > RECOVERY
            && !lease.is_released)
            .then(|| lease.until.max(since) + play.profile.work.time_to_notice() + 2 * SECOND)
    }

    /// When to end a run, because its faults have shown all that they can or will not happen.
    pub(super) fn deadline(&self, play: &Play, connected: Option<Micros>) -> Micros {
        let Some((index, since)) = self.latest else {
            return time_to_begin(play, connected);
        };
        let lock = &play.profile.locks[play.lock];
        let step = play.plan.steps[index];
        let ttl = lock.ttl.unwrap_or(SECOND);
        let job = lock.longest(|lease| lease.length);
        let notice = play.profile.work.time_to_notice() + lock.longest(|lease| lease.first_step);
        let after_expiry = ttl + notice + SECOND;
        let giving_up = play.profile.patience + lock.longest(|lease| lease.first_step) + 400 * MS;
        let is_service = play.profile.service_time.is_some();
        let effect = match (step.fault, step.role) {
            (Fault::Delay, _) => delay(play),
            (Fault::Stall | Fault::ShortStall, _) => ttl + 200 * MS,
            (Fault::Hold, _) if is_service && lock.is_kept() => RECOVERY,
            (Fault::Hold, _) if is_service && self.has_raced => job + 2 * SECOND,
            (Fault::Hold, _) if self.has_raced => 2 * play.profile.duration + ttl + 2 * SECOND,
            (Fault::Hold, _) if step.number.is_none() => 2 * job + 2 * SECOND,
            (Fault::Hold, _) => job + ttl + 2 * SECOND,
            (Fault::Late, _) => longest_lateness(play) + SECOND,
            (Fault::Down | Fault::Partition, _) if step.is_at_one_node() => {
                (3 * ttl + SECOND).clamp(RECOVERY, 60 * SECOND)
            }
            (Fault::Down | Fault::Outage | Fault::Steal, Role::Acquire) => giving_up,
            (Fault::Outage, Role::Start) => lock.lead + giving_up,
            (Fault::ReplyLoss, Role::Release) if is_service => 2 * SECOND,
            (Fault::ReplyLoss, Role::Release) => play.profile.duration + RECOVERY,
            (Fault::Steal, Role::Release | Role::Cleanup) => 2 * SECOND,
            (Fault::Amnesia, _) if play.wanted == [Hazard::RenewalRecreatesKey] => {
                after_expiry.min(RECOVERY)
            }
            (Fault::Busy | Fault::Reset, Role::Acquire) if ttl > RECOVERY => RECOVERY,
            _ => after_expiry,
        };
        let next = play.plan.steps.get(index + 1).filter(|next| next.role != Role::Cleanup);
        since + effect + next.map_or(0, |_| job + SECOND)
    }
}

/// How long a run may take until its first fault. One of a service always takes that long if none comes.
pub(super) fn time_to_begin(play: &Play, connected: Option<Micros>) -> Micros {
    let profile = &play.profile;
    match (profile.service_time, connected) {
        // Beside many others, a JVM starts many times slower than it did alone.
        (Some(_), Some(at)) => at + profile.duration + 2 * profile.lead + 5 * SECOND,
        _ => 2 * profile.duration + 10 * profile.lead + 30 * SECOND,
    }
}

/// How long [`Fault::Late`] lasts at most.
pub(super) fn longest_lateness(play: &Play) -> Micros {
    LATE + if play.profile.locks[play.lock].contenders > 1 { play.profile.duration } else { 0 }
}

/// How long [`Fault::Delay`] lasts: long enough for a step, if that needed no lock.
pub(super) fn delay(play: &Play) -> Micros {
    let work = &play.profile.work;
    // The heartbeat of a service is slower than its work.
    let gap = if play.profile.service_time.is_some() { work.pace } else { work.gap };
    (gap * 5 / 2).clamp(300 * MS, 3 * SECOND)
}

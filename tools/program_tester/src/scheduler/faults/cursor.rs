//! How far one copy has come in the plan: which fault is due at a request or a step of work.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::ledger::Ledger;
use crate::log::{Key, Micros, Request};
use crate::profile::play::Play;
use crate::{MAX_NODES, Role, Step};

#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// The number of the copy. The cursor skips the plan's steps for other copies.
    pub(super) copy: usize,
    /// The key that the first fault has met. All later faults happen to the same key. A fault at the start, or at each
    /// request as in `hold renew#each`, does not set this.
    pub(super) target: Option<Key>,
    /// If the plan skips leases: the keys that were asked for after those, and so may be disturbed.
    eligible: BTreeSet<Key>,
    /// The keys that were asked for while leases were still to be skipped. Their grants may still be on the way.
    skipped: BTreeSet<Key>,
    nodes: [Position; MAX_NODES],
    /// The steps of work since the last fault, by the key and the start of their lease.
    work: BTreeMap<(Key, Micros), u32>,
    /// The index of the latest step of the plan that has happened, and when it first did.
    pub(super) latest: Option<(usize, Micros)>,
}

/// How far the plan has come at one server.
#[derive(Debug, Default)]
struct Position {
    /// The index of the first step of the plan that this server has not passed.
    next: usize,
    /// The requests since the last step, by key and role. Renewals are counted for each lease, identified by its start.
    counts: BTreeMap<(Key, Role, Option<Micros>), u32>,
    /// Whether this server has yet to get its request of the round that the last step has met at other servers.
    is_behind: bool,
}

impl Cursor {
    /// The first step of the plan for this copy, from this index on.
    fn next(&self, play: &Play, index: usize) -> Option<(usize, Step)> {
        play.plan
            .steps
            .iter()
            .copied()
            .enumerate()
            .skip(index)
            .find(|(_, step)| step.copy == self.copy)
    }

    /// The first step of the plan for this copy that has not happened yet, with its index.
    pub(super) fn upcoming(&self, play: &Play) -> Option<(usize, Step)> {
        self.next(play, self.latest.map_or(0, |(index, _)| index + 1))
    }

    /// If this copy's first fault is due at its start, moves past that step of the plan and returns its index.
    pub(super) fn at_start(&mut self, play: &Play, now: Micros) -> Option<usize> {
        let (index, _) = self.next(play, 0).filter(|(_, step)| step.role == Role::Start)?;
        self.advance(index, |_| true);
        self.note_latest(index, now);
        Some(index)
    }

    /// Counts a request on the lock under test, and returns the step of the plan that is due at it, with its index.
    /// `steal renew#2`, for example, is due at the second renewal of a lease. Each server has its own count, so that
    /// the fault meets the same round of requests at all of them.
    pub(super) fn at_request(
        &mut self,
        play: &Play,
        ledger: &Ledger,
        request: &Request,
    ) -> Option<(usize, Step)> {
        let (_, role) = request.part.filter(|(lock, _)| *lock == play.lock)?;
        let key = &request.key;
        if role == Role::Acquire && play.plan.skip > 0 {
            self.skip_or_select(play, ledger, request);
        }
        self.may_disturb(play, key).then_some(())?;
        let is_meant = |step: &Step| step.role == role && step.is_at(request.node);
        let passed = self.nodes[request.node].next;
        let lasting = self.lasting(play, passed).rfind(|(_, step)| is_meant(step));
        let Some((index, step)) = self.next(play, passed) else { return lasting };
        let position = &mut self.nodes[request.node];
        if std::mem::take(&mut position.is_behind) && role == step.role {
            return lasting;
        }
        let lease = ledger.latest(key).filter(|_| role == Role::Renew).map(|lease| lease.from);
        let counted = (key.clone(), role, lease);
        let count = *position.counts.entry(counted.clone()).and_modify(|it| *it += 1).or_insert(1);
        if !is_meant(&step) || step.number.is_some_and(|number| number != count) {
            return lasting;
        }
        self.target = self.target.take().or(step.number.map(|_| key.clone()));
        // A next step that includes one of this step's servers means the next round, also at the servers that are spared.
        let needs_next_round = self.next(play, index + 1).is_some_and(|(_, next)| {
            next.role == role && (0..MAX_NODES).any(|node| next.is_at(node) && step.is_at(node))
        });
        for (node, other) in self.nodes.iter_mut().enumerate() {
            if !step.is_at(node) && other.next <= index {
                other.is_behind = needs_next_round && other.counts.get(&counted) < Some(&count);
            }
        }
        self.advance(index, |node| node == request.node || !step.is_at(node));
        self.note_latest(index, request.arrived);
        Some((index, step))
    }

    /// This copy's steps before this index that have no number, as in `hold renew#each`. They stay due for good.
    fn lasting<'a>(
        &self,
        play: &'a Play,
        end: usize,
    ) -> impl DoubleEndedIterator<Item = (usize, Step)> + use<'a> {
        let (passed, copy) = (play.plan.steps[..end].iter().copied().enumerate(), self.copy);
        passed.filter(move |(_, step)| step.copy == copy && step.number.is_none())
    }

    /// For a plan that leaves some leases alone first: decides whether the key of an attempt may be disturbed from now
    /// on. It may once that many leases have begun. A job that takes several keys together may ask for the next before
    /// the earlier ones are granted, so there the keys that it has asked for count too.
    fn skip_or_select(&mut self, play: &Play, ledger: &Ledger, attempt: &Request) {
        let key = &attempt.key;
        // This attempt belongs to a lease that has already begun, as at the last of three servers.
        if ledger.latest(key).is_some_and(|lease| lease.covers(attempt.arrived)) {
            return;
        }
        let is_later_key = play.target().is_concurrent
            && self.skipped.len() >= play.plan.skip
            && !self.skipped.contains(key);
        if is_later_key || ledger.leases_of(play.lock).count() >= play.plan.skip {
            self.eligible.insert(key.clone());
        } else {
            self.skipped.insert(key.clone());
        }
    }

    /// Counts a step of work, and returns the index and the key of the plan's fault that is due at it. `leases` has the
    /// key and the start of each lease that may cover the work. The count starts again with each lease, so `pause
    /// work#3` waits for a job that has three steps.
    pub(super) fn at_work<'a>(
        &mut self,
        play: &Play,
        mut leases: impl Iterator<Item = (&'a Key, Micros)>,
        now: Micros,
    ) -> Option<(usize, Key)> {
        let is_meant = |(_, step): &(usize, Step)| step.role == Role::Work;
        let lasting =
            self.lasting(play, self.latest.map_or(0, |(index, _)| index + 1)).rfind(is_meant);
        let upcoming = self.upcoming(play).filter(is_meant);
        upcoming.or(lasting)?;
        let (key, from) = leases.find(|(key, _)| self.may_disturb(play, key))?;
        let key = key.clone();
        let count = self.work.entry((key.clone(), from)).or_default();
        *count += 1;
        let Some((index, _)) =
            upcoming.filter(|(_, step)| step.number.is_none_or(|it| it == *count))
        else {
            return lasting.map(|(index, _)| (index, key));
        };
        self.target = Some(key.clone());
        self.advance(index, |_| true);
        self.note_latest(index, now);
        Some((index, key))
    }

    /// Whether a fault may happen to this key. Once there is a `target`, all faults happen to that key. None happen to
    /// the leases that the plan skips.
    fn may_disturb(&self, play: &Play, key: &Key) -> bool {
        self.target.as_ref().is_none_or(|target| target == key)
            && (play.plan.skip == 0 || self.eligible.contains(key))
    }

    /// Moves past the plan's step with this index at the servers that are done with it. The number of the next fault
    /// counts from here, so their counts of requests and those of the work start again.
    fn advance(&mut self, index: usize, is_done: impl Fn(usize) -> bool) {
        for (node, position) in self.nodes.iter_mut().enumerate() {
            if is_done(node) && position.next <= index {
                position.next = index + 1;
                position.counts.clear();
            }
        }
        self.work.clear();
    }

    /// Records that a step of the plan has happened. A step happens once for each server, and only its first time is
    /// kept.
    fn note_latest(&mut self, index: usize, now: Micros) {
        if self.latest.is_none_or(|(latest, _)| latest < index) {
            self.latest = Some((index, now));
        }
    }
}

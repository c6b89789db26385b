//! How far one copy has come in the plan: which fault is due at a request or a step of work.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::ledger::Ledger;
use crate::log::{Key, Micros, Request};
use crate::play::Play;
use crate::{MAX_NODES, Role, Step};

#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// It follows only the steps of this copy.
    pub(super) copy: usize,
    /// The key that the first fault has met. All others happen to it.
    pub(super) target: Option<Key>,
    /// With leases to skip, the keys that are acquired after them.
    eligible: BTreeSet<Key>,
    /// The keys that were asked for before. Their grants may still be on the way.
    skipped: BTreeSet<Key>,
    nodes: [Position; MAX_NODES],
    /// The steps of work since the last fault, by the key and the start of their lease.
    work: BTreeMap<(Key, Micros), u32>,
    /// The index of the latest step that has happened, and when it first did.
    pub(super) latest: Option<(usize, Micros)>,
}

/// How far the plan has come at one server.
#[derive(Debug, Default)]
struct Position {
    next: usize,
    /// Renewals are counted for each lease, which its start stands for.
    counts: BTreeMap<(Key, Role, Option<Micros>), u32>,
}

impl Cursor {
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

    /// The index of the step that is due at the start.
    pub(super) fn at_start(&mut self, play: &Play, now: Micros) -> Option<usize> {
        let (index, _) = self.next(play, 0).filter(|(_, step)| step.role == Role::Start)?;
        self.advance(index, |_| true);
        self.note(index, now);
        Some(index)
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
        {
            let is_later_key = play.target().is_concurrent
                && self.skipped.len() >= play.plan.skip
                && !self.skipped.contains(key);
            let is_due = is_later_key || ledger.leases_of(play.lock).count() >= play.plan.skip;
            if is_due { &mut self.eligible } else { &mut self.skipped }.insert(key.clone());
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

    /// The index of the step that is due at a step of work, and its key. The work is under one of these leases,
    /// which are a key and a start.
    pub(super) fn at_work<'a>(
        &mut self,
        play: &Play,
        mut leases: impl Iterator<Item = (&'a Key, Micros)>,
        now: Micros,
    ) -> Option<(usize, Key)> {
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
        Some((index, key))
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
}

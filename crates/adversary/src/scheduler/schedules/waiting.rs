//! Whether a copy that runs during a hold has come to wait.

use std::collections::BTreeMap;

use super::{QUIET, SLOWDOWN};
use crate::inference::baseline::{Baseline, calls};
use crate::inference::template::digest;
use crate::log::{Answer, Effect, Entry, HoldEnd, Key, Micros, Request, SECOND};
use crate::scheduler::RunState;

/// Takes the place of [`QUIET`] if nothing explains the silence, because the machine may only be busy.
const UNEXPLAINED: Micros = SECOND;

/// What a copy has done since it was let in.
#[derive(Default)]
pub(super) struct Watch {
    since: Micros,
    last_tick: Micros,
    /// Its latest progress, or when its first request is overdue.
    pub(super) last_seen: Micros,
    counts: BTreeMap<String, usize>,
    /// For each key at each server: its lock, and how often it was denied since it last changed hands.
    denials: BTreeMap<(Key, usize), (usize, usize)>,
    /// Whether it has sent a request more often than usual since then. That is no progress.
    polls: bool,
    /// Whether a request is queued behind the held one.
    pub(super) is_queued: bool,
}

impl Watch {
    pub(super) fn new(now: Micros, start_up: Micros) -> Watch {
        let last_seen = now + SLOWDOWN * start_up;
        Watch { since: now, last_tick: now, last_seen, ..Watch::default() }
    }

    /// A stall of the machine is no silence of the copy.
    pub(super) fn tick(&mut self, now: Micros) {
        if now - std::mem::replace(&mut self.last_tick, now) > QUIET / 2 {
            self.last_seen = self.last_seen.max(now);
        }
    }

    /// Takes an entry of any copy into account.
    pub(super) fn see(&mut self, Entry { at, event, .. }: &Entry, is_own: bool, usual: &Baseline) {
        if let Some(request @ Request { part: Some((lock, _)), key, node, .. }) = event.request() {
            if is_own && request.is_denied() {
                self.denials.entry((key.clone(), *node)).or_insert((*lock, 0)).1 += 1;
            } else if matches!(request.effect(), Effect::Added | Effect::Removed) {
                self.denials.remove(&(key.clone(), *node));
            }
        } else if let Some(call) = event.call().filter(|_| is_own) {
            let count = self.counts.entry(call.kind()).or_default();
            *count += 1;
            self.polls = *count > usual.counts.get(&call.kind()).copied().unwrap_or(1);
            if !self.polls {
                self.last_seen = *at;
            }
        } else if is_own
            && event.line().is_some_and(|line| usual.marks.lines.contains(&digest(line)))
        {
            self.last_seen = self.last_seen.max(*at);
        }
    }

    /// Whether a server of `--via` has not answered it yet.
    pub(super) fn awaits_answer(&self, run: &RunState) -> bool {
        calls(run.log.between(self.since, run.now())).any(|call| call.answer == Answer::Pending)
    }

    pub(super) fn wait(&self, usual: &Baseline, run: &RunState) -> Option<HoldEnd> {
        let silence = run.now() - self.last_seen;
        let new: Vec<&Key> = run
            .leases()
            .filter(|lease| lease.from > self.since && lease.covers(run.now()))
            .map(|lease| &lease.key)
            .collect();
        // A thread that waits for another of its own copy is not kept out by the hold.
        let denials = self.denials.iter().filter(|((key, _), _)| !new.contains(&key));
        let denial = denials.map(|(_, denial)| *denial).max_by_key(|(_, count)| *count);
        if let Some((lock, count)) = denial
            && (count > 1 || new.is_empty() && silence > QUIET)
        {
            return Some(HoldEnd::Denied(lock));
        }
        let is_blocked = self.awaits_answer(run);
        let is_explained = is_blocked || self.is_queued || self.polls && new.is_empty();
        let limit = if is_explained { QUIET } else { UNEXPLAINED } + usual.gap * 3 / 2;
        (silence > limit).then_some(if is_blocked { HoldEnd::Blocked } else { HoldEnd::Waits })
    }
}

//! Whether a copy has come to wait during a hold.
//!
//! It has once it has been silent for longer than in the serial run. Time in which one of its threads was ready to
//! run, or in which the machine has kept the scheduler from running, is no silence. So load only makes a hold longer.

use std::collections::BTreeMap;

use super::copies::Copies;
use super::{QUIET, SLOWDOWN};
use crate::inference::baseline::calls;
use crate::inference::template::digest;
use crate::log::{Answer, Effect, Entry, HoldEnd, Key, MS, Micros, Request, SECOND};
use crate::scheduler::RunState;
use crate::{Profile, Role};

/// So much more silence is needed if nothing explains it. A waiter may do what no copy does alone.
const UNEXPLAINED: Micros = SECOND;
/// A tick that comes later than this was delayed.
const PUNCTUAL: Micros = 25 * MS;

/// What a copy has done since it was held, or let in.
#[derive(Default)]
pub(super) struct Watch {
    copy: usize,
    /// Behind a shared proxy: the number of copies, all of whose requests are taken for its own.
    sharers: Option<usize>,
    since: Micros,
    last_tick: Micros,
    /// Its [busy](crate::scheduler::CopyState::busy) time at that tick.
    busy: Micros,
    /// Its latest progress, or when its first request is overdue, plus the time since then that is no silence.
    pub(super) last_seen: Micros,
    counts: BTreeMap<String, usize>,
    lines: usize,
    /// For each key at each server: its lock, and how often it was denied since it last changed hands.
    denials: BTreeMap<(Key, usize), (usize, usize)>,
    /// Whether such a key has been freed, so that its next attempt is due.
    is_due: bool,
    /// Whether it has sent a request more often than usual. That is no progress.
    polls: bool,
    /// Whether a request is queued behind the held one.
    pub(super) is_queued: bool,
}

impl Watch {
    pub(super) fn new(copies: &Copies, copy: usize, start_up: Micros, run: &RunState) -> Watch {
        let now = run.now();
        let watch = Watch {
            copy,
            sharers: copies.harness().shares_proxy().then_some(copies.all().len()),
            since: now,
            last_tick: now,
            last_seen: now + SLOWDOWN * start_up,
            ..Watch::default()
        };
        Watch { busy: watch.busy_time(run), ..watch }
    }

    fn is_own(&self, copy: usize) -> bool {
        copy == self.copy || self.sharers.is_some()
    }

    fn busy_time(&self, run: &RunState) -> Micros {
        let own = (0..).zip(&run.copies).filter(|(copy, _)| self.is_own(*copy));
        own.map(|(_, copy)| copy.busy).sum()
    }

    pub(super) fn tick(&mut self, run: &RunState, minds_load: bool) {
        let busy = if minds_load { self.busy_time(run) } else { self.busy };
        let passed = run.now() - std::mem::replace(&mut self.last_tick, run.now());
        self.last_seen += (busy - self.busy).min(passed).max(passed - PUNCTUAL);
        self.busy = busy;
    }

    /// Takes an entry of any copy into account.
    pub(super) fn see(&mut self, Entry { at, copy, event }: &Entry, profile: &Profile) {
        let (is_own, usual) = (self.is_own(*copy), profile.baseline(self.copy));
        if let Some(request @ Request { part: Some((lock, _)), key, node, .. }) = event.request() {
            if is_own && request.is_denied() {
                self.denials.entry((key.clone(), *node)).or_insert((*lock, 0)).1 += 1;
            } else if matches!(request.effect(), Effect::Added | Effect::Removed) {
                let was_denied = self.denials.remove(&(key.clone(), *node)).is_some();
                self.is_due |= was_denied && request.effect() == Effect::Removed;
            }
        } else if let Some(call) = event.call().filter(|call| is_own && !profile.is_idle(call)) {
            let count = self.counts.entry(call.kind()).or_default();
            *count += 1;
            let limit = usual.counts.get(&call.kind()).unwrap_or(&1) * self.sharers.unwrap_or(1);
            let reacts =
                self.is_due && (self.sharers.is_none() || call.role == Some(Role::Acquire));
            self.is_due &= !reacts;
            self.polls = *count > limit && !reacts;
            if !self.polls {
                self.last_seen = *at;
            }
        } else if is_own
            && event.line().is_some_and(|line| usual.marks.lines.contains(&digest(line)))
        {
            self.lines += 1;
            if self.lines <= usual.lines * self.sharers.unwrap_or(1) {
                self.last_seen = self.last_seen.max(*at);
            }
        }
    }

    /// Whether a server of `--via` has not answered it yet.
    pub(super) fn awaits_answer(&self, run: &RunState) -> bool {
        calls(run.log.between(self.since, run.now())).any(|call| call.answer == Answer::Pending)
    }

    pub(super) fn is_polling(&self) -> bool {
        self.denials.values().any(|(_, count)| *count > 1)
    }

    /// For the held copy, whose silence needs no further explanation.
    pub(super) fn is_silent(&self, profile: &Profile, run: &RunState) -> bool {
        let margin = if self.awaits_answer(run) { QUIET } else { 0 };
        run.now() > self.last_seen + profile.baseline(self.copy).longest_silence() + margin
    }

    /// For the others.
    pub(super) fn wait(&self, profile: &Profile, run: &RunState) -> Option<HoldEnd> {
        let silence = run.now() - self.last_seen;
        let new = run.leases().filter(|lease| lease.from > self.since && lease.covers(run.now()));
        let new = Vec::from_iter(new.map(|lease| &lease.key));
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
        let limit = profile.baseline(self.copy).longest_silence()
            + if is_explained { QUIET } else { UNEXPLAINED };
        // The client of a server has ended, and nothing shows that its request still waits.
        let is_done = run.copies[self.copy].exit.is_some() && !is_explained && denial.is_none();
        let why = match (is_blocked, is_done) {
            (true, _) => HoldEnd::Blocked,
            (false, true) => HoldEnd::Ended,
            (false, false) => HoldEnd::Waits,
        };
        (silence > limit && !self.is_due).then_some(why)
    }
}

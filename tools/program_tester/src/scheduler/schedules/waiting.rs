//! Whether a copy has come to wait during a hold.
//!
//! A copy waits once it has been silent for longer than in the serial run. A busy copy is not [silent](Silence), so
//! load only makes a hold longer. The exception is a short hold, `Until::OthersWait`.

use std::collections::BTreeMap;

use super::copies::Copies;
use super::silence::Silence;
use super::{QUIET, SLOWDOWN};
use crate::guesses::template::digest;
use crate::log::{Answer, Call, Effect, Entry, HoldEnd, Key, Micros, Request, SECOND, Until};
use crate::scheduler::RunState;
use crate::{Profile, Role};

/// A silence that nothing explains must last this much longer than usual, since a waiter may do what no copy does
/// alone.
const UNEXPLAINED: Micros = SECOND;

/// Follows one copy from the moment when it was held or let in, to tell when it waits.
#[derive(Default)]
pub(super) struct WaitDetector {
    copy: usize,
    /// If all copies share one proxy: their number. All their requests are then taken for those of this copy.
    sharing_copies: Option<usize>,
    since: Micros,
    /// When the copy sent the first request of its job, or else when we began to follow it.
    began: Micros,
    /// The copy's silence since its last progress. Before any progress, it begins when the first request is overdue.
    pub(super) silence: Silence,
    counts: BTreeMap<String, usize>,
    lines: usize,
    /// For each key at each server: its lock, and how often the copy was denied since the key last changed hands.
    denials: BTreeMap<(Key, usize), (usize, usize)>,
    /// Whether a key that denied the copy has been freed, so that the copy is about to try again.
    is_attempt_due: bool,
    /// Whether the copy has sent its latest request more often than usual. That is no progress.
    repeats_request: bool,
    /// Since its last progress: whether the copy has repeated a request whose answer another copy may change, and whether
    /// it has sent one that blocks until then, such as `BLPOP`.
    polls: bool,
    blocks: bool,
    /// Whether a request is queued behind the held one.
    pub(super) is_queued: bool,
}

impl WaitDetector {
    /// Starts to follow a copy. If its process is only being started, silence counts from well after its usual
    /// `start_up`. A short hold does not discount busy time, so that it ends even if a thread never rests.
    pub(super) fn new(
        copies: &Copies,
        copy: usize,
        start_up: Micros,
        until: Until,
        run: &RunState,
    ) -> WaitDetector {
        let now = run.now();
        let detector = WaitDetector {
            copy,
            sharing_copies: copies.harness().shares_proxy().then_some(copies.all().len()),
            since: now,
            ..WaitDetector::default()
        };
        let is_of_job = |entry: &&Entry| {
            let call = entry.event.call().filter(|_| detector.is_own(entry.copy));
            call.is_some_and(|call| !copies.play.profile.is_idle(call))
        };
        let began = run.log.entries.iter().find(is_of_job).map_or(now, |entry| entry.at);
        let watched = copies.all().filter(|it| detector.is_own(*it) && until != Until::OthersWait);
        let silence = Silence::new(now + SLOWDOWN * start_up, watched, run);
        WaitDetector { began, silence, ..detector }
    }

    /// Whether an entry that is logged for `copy` may be of the followed copy. Behind a shared proxy, any may.
    fn is_own(&self, copy: usize) -> bool {
        copy == self.copy || self.sharing_copies.is_some()
    }

    /// Takes an entry of any copy into account. A request or a usual line of the followed copy is progress, but only as
    /// often as it comes when the copy runs alone. Otherwise a line that a waiter prints at each try would make a hold
    /// last for ever. A heartbeat of the user's server is never progress.
    pub(super) fn see(&mut self, Entry { at, copy, event }: &Entry, profile: &Profile) {
        let is_own = self.is_own(*copy);
        let usual = profile.baseline(self.copy);
        if let Some(request @ Request { part: Some((lock, _)), .. }) = event.request() {
            self.see_lock_request(request, *lock, is_own);
        } else if let Some(call) = event.call().filter(|call| is_own && !profile.is_idle(call)) {
            self.see_call(call, *at, profile);
        } else if is_own
            && event.line().is_some_and(|line| usual.marks.lines.contains(&digest(line)))
        {
            self.lines += 1;
            if self.lines <= usual.lines * self.sharing_copies.unwrap_or(1) {
                self.silence.since = self.silence.since.max(*at);
            }
        }
    }

    /// Counts the denials of the followed copy at each key, until that key changes hands. If the key is freed, the copy
    /// is no longer kept out, and must get the time for its next attempt.
    fn see_lock_request(&mut self, request: &Request, lock: usize, is_own: bool) {
        let key = (request.key.clone(), request.node);
        if is_own && request.is_denied() {
            self.denials.entry(key).or_insert((lock, 0)).1 += 1;
        } else if matches!(request.effect(), Effect::Added | Effect::Removed) {
            let was_denied = self.denials.remove(&key).is_some();
            self.is_attempt_due |= was_denied && request.effect() == Effect::Removed;
        }
    }

    /// Decides whether a request of the followed copy is progress. It is not if the copy has sent it more often than it
    /// does alone, as when it polls. But its first request after the lock was freed always is. Behind a shared proxy,
    /// only an attempt on the lock shows that this request comes from the waiter.
    fn see_call(&mut self, call: &Call, at: Micros, profile: &Profile) {
        let usual = profile.baseline(self.copy);
        let count = self.counts.entry(call.kind()).or_default();
        *count += 1;
        let limit = usual.counts.get(&call.kind()).unwrap_or(&1) * self.sharing_copies.unwrap_or(1);
        let is_from_waiter = self.sharing_copies.is_none() || call.role == Some(Role::Acquire);
        let follows_release = self.is_attempt_due && is_from_waiter;
        self.is_attempt_due &= !follows_release;
        self.repeats_request = *count > limit && !follows_release;
        let may_wait_for_copy = match call.role {
            Some(role) => role != Role::Renew,
            None => profile.baselines.iter().any(|it| it.may_end_wait(call)),
        };
        if !self.repeats_request {
            self.silence.since = at;
        }
        if may_wait_for_copy || !self.repeats_request {
            self.polls = self.repeats_request;
            self.blocks = call.blocks && may_wait_for_copy;
        }
    }

    /// The requests that the copy has sent since we began to follow it, and that a server of `--via` has yet to answer.
    pub(super) fn unanswered<'a>(
        &self,
        run: &'a RunState,
    ) -> impl Iterator<Item = (Micros, &'a Call)> {
        let own = run.log.between(self.since, run.now()).iter().filter(|it| self.is_own(it.copy));
        own.filter_map(|it| {
            Some((it.at, it.event.call().filter(|call| call.answer == Answer::Pending)?))
        })
    }

    /// Whether a server of `--via` keeps the copy waiting for longer than when it runs alone, as for a locked row.
    pub(super) fn is_blocked(&self, profile: &Profile, run: &RunState) -> bool {
        let usual = profile.baseline(self.copy);
        self.unanswered(run)
            .any(|(sent, call)| !profile.is_idle(call) && usual.is_overdue(call, run.now() - sent))
    }

    /// Whether the copy has been denied the same key more than once, so that it is retrying in a loop.
    pub(super) fn is_polling(&self) -> bool {
        self.denials.values().any(|(_, count)| *count > 1)
    }

    /// Whether the held copy has been silent for longer than it ever is alone. The hold explains its silence, so no
    /// more evidence is needed. Only an unanswered query gets some more time. Another thread of a job may also sleep
    /// through what is usually the time of the held thread's requests, and is awaited too.
    pub(super) fn is_silent(&self, profile: &Profile, run: &RunState) -> bool {
        let margin = if self.unanswered(run).next().is_some() { QUIET } else { 0 };
        let usual = profile.baseline(self.copy);
        let Silence { since, until, .. } = self.silence;
        let may_be_asleep = !profile.is_service() && until < usual.end_of_sleep(self.began, since);
        !may_be_asleep && self.silence.length() > usual.longest_silence() + margin
    }

    /// Why a copy that runs during the hold gets no further, or `None` if it still may. It waits for the lock if it was
    /// denied twice, or once and has since been silent. Otherwise it must be silent for longer than it ever is alone:
    /// by a little if something explains that, such as an unanswered query, and by a second if nothing does. Such a
    /// silence does not count between the release of a key that denied the copy and its next attempt.
    pub(super) fn why_waiting(&self, profile: &Profile, run: &RunState) -> Option<HoldEnd> {
        let silence = self.silence.length();
        let new = run.leases().filter(|lease| lease.from > self.since && lease.covers(run.now()));
        let newly_locked = Vec::from_iter(new.map(|lease| &lease.key));
        // A key that was locked during the hold is not the held copy's. A thread may wait for another of its own copy.
        let denials = self.denials.iter().filter(|((key, _), _)| !newly_locked.contains(&key));
        let denial = denials.map(|(_, denial)| *denial).max_by_key(|(_, count)| *count);
        if let Some((lock, count)) = denial
            && (count > 1 || newly_locked.is_empty() && silence > QUIET)
        {
            return Some(HoldEnd::Denied(lock));
        }
        let is_blocked = self.is_blocked(profile, run);
        let [polls, repeats] =
            [self.polls, self.repeats_request].map(|it| it && newly_locked.is_empty());
        // A worker's client that polls or blocks may only be waiting for a job that is stuck. Behind a web server's shared
        // proxy, such a request may be of another copy.
        let harness = &profile.harness;
        let is_sender_known = !harness.has_instances() || harness.request_shows_copy();
        let waits_for_redis = is_sender_known && (polls || self.blocks);
        let is_explained = is_blocked || self.is_queued || polls && waits_for_redis;
        let margin = if is_explained { QUIET } else { UNEXPLAINED };
        let limit = profile.baseline(self.copy).longest_silence() + margin;
        // The client of a web server has ended, and nothing shows that its request still waits.
        let may_wait = is_explained
            || repeats
            || denial.is_some()
            || self.unanswered(run).any(|(_, call)| !profile.is_idle(call));
        let is_done = run.copies[self.copy].exit.is_some() && !may_wait;
        let why = match (is_blocked, is_done) {
            (true, _) => HoldEnd::Blocked,
            (false, true) => HoldEnd::Ended,
            _ if waits_for_redis || !self.denials.is_empty() => HoldEnd::Waits,
            (false, false) => HoldEnd::Stuck,
        };
        (silence > limit && !self.is_attempt_due).then_some(why)
    }
}

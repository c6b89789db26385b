//! The local wait queue of each key. Only the first request in a queue sends commands to the nodes.
//!
//! So passing a lock on within this client costs no failed attempt: the next `SET` follows the
//! release on the same connections. Only the first request needs a retry delay, because it competes
//! with other processes. So that these get the lock too, the client pauses now and then: see
//! [`sharing`](crate::protocol::sharing).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::key::Key;
use crate::protocol::tenure::wait::Wait;
use crate::protocol::{Attempts, Config, Instant, Micros, Retry, Sharing, Span};
use crate::task::lease_table::LeaseId;
use crate::task::publisher::Publisher;

/// Identifies one call of `acquire` within its client. Never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestId(pub(crate) u64);

/// One call of `acquire`, until its lock is released.
pub(crate) struct Waiter {
    pub(crate) request: RequestId,
    pub(crate) key: Key,
    pub(crate) config: Arc<Config>,
    /// The key of the counters, if the lock has a fencing token.
    pub(crate) counter: Option<Arc<str>>,
    /// The giver's token, if the request adopts the lock.
    pub(crate) givers_value: Option<Arc<str>>,
    pub(crate) has_min_hold: bool,
    pub(crate) retry: Retry,
    pub(crate) requested_at: Micros,
    /// How long the caller waits at most.
    pub(crate) time_limit: Option<Span>,
    pub(crate) attempts: Attempts<Micros>,
    pub(crate) tenure_wait: Wait,
    /// As in `LeaseState`, when the last attempt started.
    pub(crate) first_node: usize,
    /// The shard to which `ASK` has sent the next attempt.
    pub(crate) redirection: Option<usize>,
    pub(crate) handle: Publisher,
}

impl Waiter {
    /// Whether the last attempt has found that someone else holds the lock.
    pub(crate) fn found_lock_taken(&self) -> bool {
        self.handle.read(|snapshot| snapshot.votes.as_ref().is_some_and(|votes| votes.is_taken()))
    }

    /// Whether the caller does not want to wait for the lock.
    fn has_one_attempt(&self) -> bool {
        self.retry.attempts.is_some_and(|most| most <= 1)
    }
}

/// The first request in a queue.
enum Head {
    /// The previous one has left. The next one moves up from `waiting` when the task handles it.
    Vacant,
    /// Makes an attempt, or holds the lock.
    Active(RequestId, LeaseId),
    /// Has released the lock. Because there are rivals, the next one waits for the acknowledgements.
    Releasing(RequestId, LeaseId),
    /// Was denied, or leaves the lock to other clients for a while. Tries at this time.
    Retrying(Box<Waiter>, Micros),
    /// There is no request. At this time, other clients have had their chance, and the queue is
    /// removed.
    Unused(Micros),
}

struct WaitQueue {
    head: Head,
    waiting: VecDeque<Box<Waiter>>,
    sharing: Sharing<Micros>,
    /// The policy of the last request that was first in the queue.
    retry: Retry,
}

pub(crate) enum JoinResult {
    /// The queue was empty: start an attempt now.
    First(Box<Waiter>),
    Queued,
    /// The waiter allows only one attempt, and this many requests are ahead.
    Refused(Box<Waiter>, usize),
}

/// The wait queues of all keys that this client holds or waits for.
#[derive(Default)]
pub(crate) struct WaitQueues {
    queues: BTreeMap<Key, WaitQueue>,
    retries: BTreeSet<(Micros, Key)>,
    /// Keys whose queue has become [`Head::Vacant`].
    vacant: Vec<Key>,
    /// Keys whose queue was removed, for [`next_removed`](Self::next_removed).
    removed: Vec<Key>,
}

impl WaitQueues {
    pub(crate) fn join(&mut self, waiter: Box<Waiter>) -> JoinResult {
        let Some(queue) = self.queues.get_mut(&waiter.key) else {
            return JoinResult::First(waiter);
        };
        match queue.head {
            Head::Unused(until) => {
                queue.head = Head::Vacant;
                self.retries.remove(&(until, waiter.key.clone()));
                return JoinResult::First(waiter);
            }
            Head::Releasing(..) if waiter.has_one_attempt() && queue.waiting.is_empty() => {
                return JoinResult::First(waiter);
            }
            // All other requests have left, and `next_ready` returns this one.
            Head::Vacant if queue.waiting.is_empty() => {
                queue.waiting.push_back(waiter);
                return JoinResult::Queued;
            }
            Head::Releasing(..) | Head::Vacant | Head::Active(..) | Head::Retrying(..) => {}
        }
        if waiter.has_one_attempt() {
            let ahead = queue.waiting.len() + 1;
            return JoinResult::Refused(waiter, ahead);
        }
        queue.waiting.push_back(waiter);
        JoinResult::Queued
    }

    /// The lease of the first request, unless it has sent its releases.
    pub(crate) fn active_lease(&self, key: &Key) -> Option<LeaseId> {
        if let Head::Active(_, id) = self.queues.get(key)?.head { Some(id) } else { None }
    }

    /// Lets a request with a ticket go first: the others cannot get the lock before it. `withdrawn` is
    /// the request whose attempt was cancelled for it. The caller must then start the attempt.
    pub(crate) fn make_way(&mut self, key: &Key, withdrawn: Option<Box<Waiter>>) {
        let Some(queue) = self.queues.get_mut(key) else { return };
        self.vacant.retain(|vacant| vacant != key);
        let (first, due) = match std::mem::replace(&mut queue.head, Head::Vacant) {
            Head::Retrying(waiter, at) => (Some(waiter), Some(at)),
            Head::Unused(until) => (None, Some(until)),
            Head::Vacant | Head::Active(..) | Head::Releasing(..) => (withdrawn, None),
        };
        if let Some(at) = due {
            self.retries.remove(&(at, key.clone()));
        }
        if let Some(waiter) = first {
            queue.waiting.push_front(waiter);
        }
    }

    /// Removes the requests that allow one attempt, and would now have to wait for an adopter.
    pub(crate) fn take_impatient(&mut self, key: &Key) -> VecDeque<Box<Waiter>> {
        let Some(queue) = self.queues.get_mut(key) else { return VecDeque::new() };
        let (impatient, waiting) = queue.waiting.drain(..).partition(|it| it.has_one_attempt());
        queue.waiting = waiting;
        impatient
    }

    /// The first request starts an attempt as lease `id`. Creates the queue if there is none.
    pub(crate) fn activate(
        &mut self,
        key: &Key,
        (request, retry): (RequestId, Retry),
        id: LeaseId,
        now: Micros,
    ) {
        let head = Head::Active(request, id);
        match self.queues.get_mut(key) {
            Some(queue) => {
                (queue.head, queue.retry) = (head, retry);
                queue.sharing.attempt(now);
            }
            None => {
                let mut sharing = Sharing::default();
                sharing.attempt(now);
                let queue = WaitQueue { head, waiting: VecDeque::new(), sharing, retry };
                self.queues.insert(key.clone(), queue);
            }
        }
    }

    /// The attempt of the first request was denied.
    pub(crate) fn denied(&mut self, key: &Key, now: Micros) {
        if let Some(queue) = self.queues.get_mut(key) {
            queue.sharing.denied(now);
        }
    }

    /// Until when the first request must leave the lock to other clients, if it has to. Half of the
    /// time that it has left remains for the attempt.
    pub(crate) fn pause_until(&self, waiter: &Waiter, now: Micros) -> Option<Micros> {
        let queue = self.queues.get(&waiter.key).filter(|_| !waiter.has_one_attempt())?;
        let until = queue.sharing.pause_until(now)?;
        let Some(limit) = waiter.time_limit else { return Some(until) };
        let left = limit - now.since(waiter.requested_at);
        Some(until.min(now.plus(left / 2)))
    }

    /// The first request waits, and tries at `at`.
    pub(crate) fn retry_at(&mut self, waiter: Box<Waiter>, at: Micros) {
        if let Some(queue) = self.queues.get_mut(&waiter.key) {
            self.retries.insert((at, waiter.key.clone()));
            queue.head = Head::Retrying(waiter, at);
        }
    }

    /// The first request has sent its releases. Returns whether the next one may follow now.
    pub(crate) fn releasing(&mut self, key: &Key, now: Micros) -> bool {
        let Some(queue) = self.queues.get_mut(key) else { return false };
        if let Head::Active(request, id) = queue.head
            && queue.sharing.has_rivals(now, &queue.retry)
        {
            queue.head = Head::Releasing(request, id);
            return false;
        }
        true
    }

    /// The first request has released the lock or given up.
    pub(crate) fn advance(&mut self, key: &Key, now: Micros) {
        let Some(queue) = self.queues.get_mut(key) else { return };
        if matches!(queue.head, Head::Active(..) | Head::Releasing(..)) {
            queue.sharing.released(now, &queue.retry);
        }
        if !queue.waiting.is_empty() {
            queue.head = Head::Vacant;
            self.vacant.push(key.clone());
        } else if queue.sharing.has_turn() && queue.retry.delay_max > 0 {
            let until = now.plus(queue.retry.delay_max);
            queue.head = Head::Unused(until);
            self.retries.insert((until, key.clone()));
        } else {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: &Key) {
        self.removed.extend(self.queues.remove_entry(key).map(|(key, _)| key));
    }

    /// A key that this client has stopped using. Returns each of them once.
    pub(crate) fn next_removed(&mut self) -> Option<Key> {
        self.removed.pop()
    }

    /// Whether [`next_ready`](Self::next_ready) may return a waiter.
    pub(crate) fn has_ready(&self) -> bool {
        !self.vacant.is_empty()
    }

    /// The next waiter that is now first in its queue. The caller must then call
    /// [`activate`](Self::activate), [`retry_at`](Self::retry_at) or [`advance`](Self::advance).
    pub(crate) fn next_ready(&mut self, now: Micros) -> Option<Box<Waiter>> {
        while let Some(key) = self.vacant.pop() {
            let next = match self.queues.get_mut(&key) {
                Some(queue) if matches!(queue.head, Head::Vacant) => queue.waiting.pop_front(),
                Some(_) | None => None,
            };
            match next {
                Some(waiter) => return Some(waiter),
                // All waiters have left the queue in the meantime.
                None => self.advance(&key, now),
            }
        }
        None
    }

    /// The key may be free: if its first request was denied, its retry is moved forward to `at`.
    /// Returns whether there is such a request. A request that leaves the lock to other clients is
    /// not woken.
    pub(crate) fn wake(&mut self, key: &Key, at: Micros) -> bool {
        let Some(WaitQueue { head: Head::Retrying(waiter, retry_at), .. }) =
            self.queues.get_mut(key)
        else {
            return false;
        };
        if waiter.attempts.count() == 0 {
            return false;
        }
        if at < *retry_at {
            self.retries.remove(&(*retry_at, key.clone()));
            self.retries.insert((at, key.clone()));
            *retry_at = at;
        }
        true
    }

    /// The next waiter whose retry delay or pause is over. Also removes queues that are not used any
    /// more.
    pub(crate) fn next_retry(&mut self, now: Micros) -> Option<Box<Waiter>> {
        while self.retries.first().is_some_and(|&(at, _)| at <= now) {
            let (_, key) = self.retries.pop_first()?;
            let Some(queue) = self.queues.get_mut(&key) else { continue };
            match std::mem::replace(&mut queue.head, Head::Vacant) {
                Head::Retrying(waiter, _) => return Some(waiter),
                Head::Unused(_) => self.remove(&key),
                head @ (Head::Vacant | Head::Active(..) | Head::Releasing(..)) => queue.head = head,
            }
        }
        None
    }

    /// When [`next_retry`](Self::next_retry) has something to do.
    pub(crate) fn deadline(&self) -> Option<Micros> {
        self.retries.first().map(|&(at, _)| at)
    }

    /// The current lease of a request, if it is the first in its queue.
    pub(crate) fn lease_of(&self, key: &Key, request: RequestId) -> Option<LeaseId> {
        let queue = self.queues.get(key)?;
        let (Head::Active(holder, id) | Head::Releasing(holder, id)) = queue.head else {
            return None;
        };
        (holder == request).then_some(id)
    }

    /// Removes a request from its queue. If it has a lease, returns that instead: the queue
    /// advances once the lease is stopped.
    pub(crate) fn leave(&mut self, key: &Key, request: RequestId, now: Micros) -> Option<LeaseId> {
        let queue = self.queues.get_mut(key)?;
        match &queue.head {
            Head::Active(first, id) if *first == request => return Some(*id),
            Head::Retrying(first, at) if first.request == request => {
                self.retries.remove(&(*at, key.clone()));
                self.advance(key, now);
            }
            Head::Vacant
            | Head::Active(..)
            | Head::Releasing(..)
            | Head::Retrying(..)
            | Head::Unused(_) => {
                // Searched from the back, because recent waiters are more likely to leave.
                let position = queue.waiting.iter().rposition(|waiter| waiter.request == request);
                if let Some(at) = position {
                    queue.waiting.remove(at);
                }
            }
        }
        None
    }

    /// Removes all requests. Waiters learn it because their publishers are dropped.
    pub(crate) fn clear(&mut self) {
        *self = WaitQueues::default();
    }
}

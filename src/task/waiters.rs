//! Starts an attempt for the first waiter of each key, and the next one when it has ended.

use std::task::Context;

use crate::key::Key;
use crate::net::listener::retry_time;
use crate::protocol::placement::Placement;
use crate::protocol::{Input, Instant, Span};
use crate::task::Task;
use crate::task::lease_table::{Failure, LeaseEnd, LeaseId};
use crate::task::wait_queue::{JoinResult, RequestId, Waiter};

/// The delay before another attempt if the slot of a lock has moved to another shard. Several servers may
/// have to hear of the move first.
const MOVED_DELAY: Span = 10_000;

/// A request that allows fewer attempts makes up to this many if its slot moves.
const MOVED_ATTEMPTS: u32 = 5;

impl Task {
    /// Starts an attempt for every waiter that has become first in its queue or whose retry is due.
    /// Must run after the releases of ended leases are queued, so that the new `SET` follows them.
    pub(crate) fn start_attempts(&mut self) {
        while self.queues.has_ready() {
            let Some(waiter) = self.queues.next_ready(self.now) else { break };
            self.start_or_pause(waiter);
        }
        while self.queues.deadline().is_some() {
            let Some(waiter) = self.queues.next_retry(self.now) else { break };
            self.start_attempt(waiter);
        }
    }

    /// Handles a new call of `acquire`.
    pub(crate) fn enqueue(&mut self, waiter: Box<Waiter>) {
        if waiter.counter.is_some() {
            self.nodes.iter_mut().for_each(|node| node.warn_about_fencing());
        }
        if waiter.givers_value.is_some() {
            return self.adopt(waiter);
        }
        match self.queues.join(waiter) {
            JoinResult::First(waiter) => self.start_or_pause(waiter),
            JoinResult::Queued => {}
            JoinResult::Refused(waiter, ahead) => {
                self.leases.reject(waiter, Failure::Occupied { ahead });
            }
        }
    }

    /// Starts the attempt of a request with a ticket at once, unless this client holds or adopts the lock.
    fn adopt(&mut self, waiter: Box<Waiter>) {
        let active = self.queues.active_lease(&waiter.key);
        let withdrawn = active.and_then(|id| self.leases.withdraw(id));
        if active.is_some() && withdrawn.is_none() {
            return self.leases.reject(waiter, Failure::Occupied { ahead: 1 });
        }
        self.queues.make_way(&waiter.key, withdrawn);
        for other in self.queues.take_impatient(&waiter.key) {
            self.leases.reject(other, Failure::Occupied { ahead: 1 });
        }
        if let Some(id) = active {
            self.step(id, Input::Stop);
        }
        self.start_attempt(waiter);
    }

    /// Starts an attempt, unless this client has to leave the lock to others for a while.
    fn start_or_pause(&mut self, waiter: Box<Waiter>) {
        match self.queues.pause_until(&waiter, self.now) {
            Some(until) => self.queues.retry_at(waiter, until),
            None => self.start_attempt(waiter),
        }
    }

    fn start_attempt(&mut self, mut waiter: Box<Waiter>) {
        let token = match self.leases.random.token() {
            Ok(token) => token,
            Err(error) => {
                self.queues.advance(&waiter.key, self.now);
                return self.leases.reject(waiter, Failure::NoRandomness(error));
            }
        };
        let (key, request) = (waiter.key.clone(), (waiter.request, waiter.retry));
        let importer = waiter.redirection.take().filter(|&shard| shard < self.nodes.len());
        if let Some(importer) = importer {
            // The shard may have no slots yet.
            self.nodes[importer].connection.is_needed = true;
        }
        let placement = Placement::new(self.first_node(&key), importer);
        waiter.first_node = placement.shard();
        let id = self.leases.insert(waiter, placement);
        self.queues.activate(&key, request, id, self.now);
        self.step(id, Input::Start(token));
    }

    /// Handles release notifications: waiters of a released key retry soon. Ends the subscriptions
    /// to keys that this client has stopped using.
    pub(crate) fn poll_listener(&mut self, cx: &mut Context<'_>) {
        while let Some(key) = self.queues.next_removed() {
            self.listener.iter_mut().for_each(|listener| listener.unsubscribe(&key));
        }
        let Some(listener) = &mut self.listener else { return };
        let (queues, leases, now) = (&mut self.queues, &mut self.leases, self.now);
        listener.poll(cx, now, |key| queues.wake(key, retry_time(now, leases.random.next())));
    }

    /// Advances the wait queue after a lease has ended, or schedules a retry after a denied
    /// attempt.
    pub(crate) fn lease_ended(
        &mut self,
        id: LeaseId,
        request: RequestId,
        key: &Key,
        end: LeaseEnd,
    ) {
        let now = self.now;
        match end {
            LeaseEnd::Releasing | LeaseEnd::Over
                if self.queues.lease_of(key, request) != Some(id) => {}
            LeaseEnd::Releasing if !self.queues.releasing(key, now) => {}
            LeaseEnd::Releasing | LeaseEnd::Over => self.queues.advance(key, now),
            LeaseEnd::Denied { waiter, delay } => {
                self.queues.denied(key, now);
                let was_at_owner = self.first_node(key) == waiter.first_node;
                let is_repeated = !was_at_owner
                    && !waiter.found_lock_taken()
                    && waiter.attempts.count() < MOVED_ATTEMPTS;
                let delay = match waiter.redirection {
                    Some(_) => Some(MOVED_DELAY),
                    None => delay.or(is_repeated.then_some(MOVED_DELAY)),
                };
                match delay {
                    Some(delay) => {
                        if let Some(listener) = &mut self.listener {
                            listener.subscribe(key);
                        }
                        #[cfg(feature = "testing")]
                        let delay = match waiter.handle.watcher() {
                            Some(watcher) if waiter.retry.attempts.is_none() => {
                                watcher.retry_delay(delay)
                            }
                            Some(_) | None => delay,
                        };
                        self.queues.retry_at(waiter, now.plus(delay));
                    }
                    None => {
                        self.queues.advance(key, now);
                        self.leases.reject(waiter, Failure::Exhausted);
                    }
                }
            }
        }
    }
}

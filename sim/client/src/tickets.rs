//! Hand-overs: which requests make them, how tickets reach adopters, and what an adoption guarantees.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use leasehold::Ticket;
use leasehold::testing::rng::Rng;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::monitor::{Monitor, ViolationKind};
use crate::plan::{Plan, Request};

/// The stream of random numbers for hand-overs, so that they change nothing else in a plan.
const STREAM: u64 = 0x7469_636b;

/// A ticket that every request for its keys can read.
#[derive(Clone)]
pub(crate) struct Posted {
    keys: Vec<u8>,
    pub(crate) ticket: Ticket,
    /// How many locks had been acquired before.
    after: usize,
}

/// All tickets of a run. Not a `watch` channel, which wakes its receivers in a random order.
#[derive(Default)]
pub(crate) struct Tickets {
    posted: Mutex<Vec<Posted>>,
    news: Notify,
}

impl Tickets {
    fn posted(&self) -> MutexGuard<'_, Vec<Posted>> {
        self.posted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the next ticket of these keys.
    async fn next(&self, keys: &[u8]) -> Posted {
        let known = self.posted().len();
        loop {
            self.news.notified().await;
            if let Some(posted) = self.posted()[known..].iter().find(|it| it.keys == keys) {
                return posted.clone();
            }
        }
    }
}

impl Plan {
    /// Lets some requests hand their lock over, and adds up to two adopters for each.
    pub(crate) fn draw_hand_overs(&mut self) {
        let rng = &mut Rng::new(self.seed, STREAM);
        let mut adopters = Vec::new();
        for request in self.clients.iter_mut().flat_map(|client| &mut client.requests) {
            request.hands_over = !request.with_lock && rng.percent(50);
            for _ in 0..if request.hands_over { rng.pick(&[0, 1, 1, 2]) } else { 0 } {
                adopters.push(Request {
                    wait_ms: Some(request.wait_ms.unwrap_or(0) + request.hold_ms + self.ttl_ms),
                    hold_ms: rng.log_between(1, 2 * self.ttl_ms),
                    adopts_after_ms: Some(rng.log_between(1, 2 * self.ttl_ms)),
                    hands_over: rng.percent(20),
                    cancelled_after: rng.percent(10).then(|| rng.between(1, 8) as u32),
                    ..request.clone()
                });
            }
        }
        for request in adopters {
            let client = rng.between(0, self.clients.len() as u64 - 1) as usize;
            self.clients[client].requests.push(request);
        }
        self.clients.iter_mut().for_each(|client| client.requests.sort_by_key(|it| it.at_ms));
    }
}

impl Monitor {
    /// A request for `keys` has handed its lock over.
    pub(crate) fn post(&self, keys: &[u8], ticket: Ticket) {
        let after = self.holders().acquisitions.len();
        self.tickets().posted().push(Posted { keys: keys.to_vec(), ticket, after });
        self.tickets().news.notify_waiters();
    }

    /// Waits for the next ticket of the request's keys, and for as long as its delivery takes.
    pub(crate) async fn receive(&self, request: &Request, delay_ms: u64) -> Option<Posted> {
        let limit = Duration::from_millis(request.wait_ms.unwrap_or(0));
        let posted = timeout(limit, self.tickets().next(&request.keys)).await.ok()?;
        sleep(Duration::from_millis(delay_ms)).await;
        Some(posted)
    }

    /// Call it after an adoption, before it counts as an acquisition. A failover can bring a ticket
    /// back, so only independent nodes are checked.
    pub(crate) fn check_succession(&self, client: usize, posted: &Posted) {
        let overlaps = |keys: &Vec<u8>| keys.iter().any(|key| posted.keys.contains(key));
        let was_held = self.holders().acquisitions[posted.after..].iter().any(overlaps);
        if was_held && self.plan().deployment.is_none() {
            let key = posted.ticket.key();
            let text = format!("client {client} adopted {key}, which was held since the hand-over");
            self.violation(ViolationKind::Succession, text);
        }
    }
}

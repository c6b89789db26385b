//! The features of waiting: the queue within a client, turns between clients, and notifications.

use leasehold::{AcquireError, Loss, Retry};
use tokio::time::{sleep, timeout};

use super::{Checked, DELAY_MS, ROUND_TRIP_MS, ROUNDING_MS, expect, is_about, millis};
use crate::episode::{Failure, LONG_TTL, RECONNECT, Stage};
use crate::monitor::ViolationKind;

/// With the default retry policy: how long a client uses a lock, and how long it then leaves it to others.
const TURN_MS: u64 = 5_000;
const PAUSE_MS: u64 = 250;

/// The longest random delay of a waiter that was notified.
const WAKE_JITTER_MS: u64 = 4;

impl Stage<'_> {
    pub(super) async fn queue(&mut self) -> Checked {
        let (number, client) = self.any_client();
        let (name, lock) = (self.name(), client.lock(&self.name()).ttl(LONG_TTL));
        let max_hold_ms = self.rng.percent(50).then(|| self.rng.between(100, 1_000));
        let first = max_hold_ms.map_or(lock.clone(), |ms| lock.clone().max_hold(millis(ms)));
        let mut holder = self.acquire_at_once(&first).await?;
        let acquired_ms = self.monitor.now_ms();
        let mut waiters = Vec::new();
        for _ in 0..self.rng.between(2, 5) {
            let lock = lock.clone();
            waiters.push(tokio::spawn(async move { lock.acquire().await }));
            sleep(millis(1)).await;
        }
        waiters.remove(self.rng.between(0, waiters.len() as u64 - 1) as usize).abort();
        sleep(millis(1)).await;

        let refusal = lock.try_acquire().await.err();
        let is_counted = matches!(refusal, Some(AcquireError::Occupied { ahead, .. }) if ahead == waiters.len() + 1);
        expect(is_counted, ViolationKind::Blame, || {
            format!("{} tasks wait for the holder of {name}, but: {refusal:?}", waiters.len())
        })?;

        for (turn, waiter) in waiters.into_iter().enumerate() {
            // A task that has lost the lock may keep its guard. That must not keep the next one waiting.
            let _lost = if let Some(max_hold_ms) = max_hold_ms.filter(|_| turn == 0) {
                let (loss, held_ms) = (holder.lost().await, self.since(acquired_ms));
                let is_due = loss == Loss::HeldTooLong && is_about(held_ms, max_hold_ms);
                expect(is_due, ViolationKind::Lost, || {
                    format!(
                        "{name} has a max_hold of {max_hold_ms} ms, and ends after {held_ms}: {loss}"
                    )
                })?;
                Some(holder)
            } else {
                drop(holder);
                None
            };
            // The SET follows the release on the same connections.
            let Ok(Ok(Ok(next))) = timeout(millis(ROUND_TRIP_MS + ROUNDING_MS), waiter).await
            else {
                let text = format!(
                    "the next task of client {number} does not get {name} within a round trip"
                );
                return Err(Failure(ViolationKind::Stuck, text));
            };
            holder = next;
        }
        self.release(holder).await
    }

    pub(super) async fn turns(&mut self) -> Checked {
        let (number, client) = self.any_client();
        let (name, lock) = (self.name(), client.lock(&self.name()).ttl(LONG_TTL));
        let (hold_ms, break_ms) = (self.rng.between(300, 900), self.rng.between(0, 100));
        let latest_ms = TURN_MS + hold_ms + break_ms + 3 * ROUND_TRIP_MS + TURN_MS / 100;
        let began_ms = self.monitor.now_ms();
        loop {
            let (used_ms, asked_ms) = (self.since(began_ms), self.monitor.now_ms());
            let guard = self.acquire(*number, lock.clone()).await?;
            let waited_ms = self.since(asked_ms);
            if waited_ms > ROUND_TRIP_MS + ROUNDING_MS {
                let is_due = used_ms + TURN_MS / 100 >= TURN_MS;
                expect(
                    is_due && is_about(break_ms + waited_ms, PAUSE_MS),
                    ViolationKind::Stuck,
                    || {
                        format!(
                            "client {number} waits {waited_ms} ms for {name}, after a turn of {used_ms} ms"
                        )
                    },
                )?;
                return self.release(guard).await;
            }
            expect(used_ms <= latest_ms, ViolationKind::Starved, || {
                format!("client {number} has left {name} to nobody for {used_ms} ms")
            })?;
            sleep(millis(hold_ms)).await;
            self.release(guard).await?;
            sleep(millis(break_ms)).await;
        }
    }

    pub(super) async fn wake_up(&mut self) -> Checked {
        let [(_, holder), .., (number, waiter)] = self.clients else { return Ok(()) };
        let name = self.name();
        let guard = self.acquire_at_once(&holder.lock(&name).ttl(LONG_TTL).no_renewal()).await?;

        // This waiter gets no notification, so it has to end its subscription by itself.
        let _ = waiter.acquire_within(&name, millis(self.rng.between(200, 600))).await;
        sleep(RECONNECT).await;
        let publish = ["PUBLISH", &format!("leasehold:released:{name}"), ""];
        let is_heard = |node| self.monitor.nodes().command(node, &publish) == b":1\r\n";
        expect(!self.data_servers().any(is_heard), ViolationKind::Leak, || {
            format!("client {number} has given up {name}, but still listens for its release")
        })?;

        let seldom = Retry { attempts: None, delay_min: LONG_TTL, delay_max: LONG_TTL };
        let lock = waiter.lock(&name).retry(seldom);
        let waiting = tokio::spawn(async move { lock.acquire().await });
        sleep(2 * RECONNECT).await;
        let breaks = self.rng.between(0, 2);
        for node in self.data_servers() {
            match breaks {
                0 => self.monitor.nodes().reset_connections(node),
                1 => self.monitor.nodes().silence_connections(node),
                _ => {}
            }
        }
        // A client notices that its connection for locks is silent only when it uses it.
        for client in [holder, waiter] {
            client.status(&name).await;
        }
        sleep(2 * RECONNECT).await;
        drop(guard);
        let in_time = 2 * DELAY_MS + WAKE_JITTER_MS + ROUND_TRIP_MS + ROUNDING_MS;
        let Ok(Ok(Ok(guard))) = timeout(millis(in_time), waiting).await else {
            let text = format!("the release of {name} does not wake client {number}");
            return Err(Failure(ViolationKind::Stuck, text));
        };
        self.release(guard).await
    }
}

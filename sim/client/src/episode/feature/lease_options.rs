//! The options of a lease, and what its holder and others are told about it.

use std::time::Duration;

use leasehold::{AcquireError, Event, ExtendError, KeyState, Loss, Retry};
use tokio::time::{sleep, timeout};

use super::{Checked, DELAY_MS, ROUND_TRIP_MS, expect, is_about, millis};
use crate::episode::{Failure, LONG_TTL, Stage};
use crate::fault::FaultKind;
use crate::monitor::ViolationKind;

/// What the default drift allowance leaves of [`LONG_TTL`].
const VALIDITY_MS: u64 = 29_698;

const LABEL: &str = "the first holder";

fn ms(time: Duration) -> u64 {
    time.as_millis() as u64
}

impl Stage<'_> {
    pub(super) async fn min_hold(&mut self) -> Checked {
        let (_, client) = self.any_client();
        let name = self.name();
        let min_hold_ms = self.rng.log_between(500, 60_000);
        let lock = client.lock(&name).ttl(LONG_TTL).min_hold(millis(min_hold_ms));
        let guard = self.acquire_at_once(&lock).await?;
        let held_ms = self.rng.log_between(1, 10_000);
        sleep(millis(held_ms)).await;
        let is_cancelled = self.rng.percent(20);
        if is_cancelled {
            guard.cancel_min_hold();
        }
        self.release(guard).await?;
        let left_ms = if is_cancelled { 0 } else { min_hold_ms.saturating_sub(held_ms) };
        for node in 0..self.plan().nodes {
            let stored_ms = self.monitor.stored(node, &name).map_or(0, |(_, ttl)| ms(ttl));
            let kind =
                if stored_ms > left_ms { ViolationKind::KeyLeft } else { ViolationKind::Lost };
            // The holder's clock has drifted for the whole time of its lease.
            expect(stored_ms.abs_diff(left_ms) <= 2 * ROUND_TRIP_MS + held_ms / 100, kind, || {
                format!(
                    "{left_ms} ms of the min_hold of {name} are left, but it is stored for {stored_ms}"
                )
            })?;
        }
        Ok(())
    }

    pub(super) async fn validity(&mut self) -> Checked {
        let (number, client) = self.any_client();
        let name = self.name();
        let minimum = millis(VALIDITY_MS - ROUND_TRIP_MS - DELAY_MS);
        let lock = client.lock(&name).ttl(LONG_TTL).no_renewal().min_validity(minimum);
        let guard = self.acquire_at_once(&lock).await?;
        sleep(millis(self.rng.between(1_000, 5_000))).await;

        // A slow renewal leaves less than the minimum. It fails, but has prolonged the lease all the same.
        let is_slow = self.rng.percent(50);
        if is_slow {
            self.monitor.nodes().set_delay(|_| millis(2 * DELAY_MS));
        }
        let result = guard.extend().await;
        self.monitor.nodes().set_delay(|_| millis(DELAY_MS));
        let left_ms = ms(guard.remaining());
        let is_true = matches!(result, Err(ExtendError::Failed { .. })) == is_slow
            && guard.last_failure().is_some() == is_slow
            && left_ms.abs_diff(VALIDITY_MS) <= 3 * ROUND_TRIP_MS;
        expect(is_true, ViolationKind::Blame, || {
            let speed = if is_slow { "slow" } else { "quick" };
            format!(
                "client {number} has {left_ms} ms of {name} left after a {speed} renewal: {result:?}"
            )
        })?;
        if is_slow {
            return self.release(guard).await;
        }

        let renewed_ms = self.monitor.now_ms();
        let (loss, held_ms) = (guard.lost().await, self.since(renewed_ms));
        expect(loss == Loss::Expired && is_about(held_ms, left_ms), ViolationKind::Lost, || {
            format!(
                "client {number} had {left_ms} ms of {name} left, and lost it after {held_ms}: {loss}"
            )
        })
    }

    pub(super) async fn renewal(&mut self) -> Checked {
        let (number, client) = self.any_client();
        let ttl = millis(self.rng.between(9_000, 30_000));
        let guard = self.acquire_at_once(&client.lock(&self.name()).ttl(ttl)).await?;
        // The first renewal is due after at most a third of the TTL.
        sleep(ttl / 4).await;
        let kinds = [FaultKind::Busy, FaultKind::Loading, FaultKind::Partition, FaultKind::Freeze];
        let outage = self.outage(&Vec::from_iter(self.data_servers()), &kinds, None);
        sleep(ttl / 4).await;
        drop(outage);
        sleep(ttl).await;
        let held = guard.ensure_held();
        expect(held.is_ok(), ViolationKind::Lost, || {
            format!(
                "client {number} had half a TTL to renew {} after an outage: {held:?}",
                guard.key()
            )
        })?;
        self.release(guard).await
    }

    pub(super) async fn holder(&mut self) -> Checked {
        let (number, other) = self.any_client();
        let name = self.name();
        let first = self.connected(self.new_client().label(LABEL)).await?;
        let mut events = first.events();
        let guard = self.acquire(*number, first.lock(&name).ttl(LONG_TTL).no_renewal()).await?;
        let acquired_ms = self.monitor.now_ms();
        let is_left = |expires_in: Option<Duration>, passed_ms| {
            expires_in.is_some_and(|left| is_about(ms(left), ms(LONG_TTL) - passed_ms))
        };

        let (wanted, delay_ms) = (self.rng.between(1, 4) as u32, self.rng.between(10, 500));
        let delay = millis(delay_ms);
        let retry = Retry { attempts: Some(wanted), delay_min: delay, delay_max: delay };
        let refusal = other.lock(&name).retry(retry).acquire().await.err();
        let took_ms = self.since(acquired_ms);
        let names_holder = matches!(&refusal, Some(AcquireError::Taken { holder: Some(holder), attempts, .. })
            if *attempts == wanted && holder.label.as_deref() == Some(LABEL) && is_left(holder.expires_in, took_ms));
        expect(names_holder, ViolationKind::Blame, || {
            format!(
                "client {number} has {wanted} attempts for {name}, which has a label, and gets {refusal:?}"
            )
        })?;
        // A subscription to releases, once it stands, is a reason to try again at once.
        let least_ms = u64::from(wanted - 1) * delay_ms * 99 / 100;
        expect(took_ms >= least_ms || self.plan().wake_up, ViolationKind::Retries, || {
            format!("client {number} made {wanted} attempts for {name} in {took_ms} ms")
        })?;

        let state = other.status(&name).await.state;
        let is_locked = matches!(&state, KeyState::Locked { expires_in, label, lease_id: Some(_), .. }
            if label.as_deref() == Some(LABEL) && is_left(*expires_in, self.since(acquired_ms)));
        expect(is_locked, ViolationKind::Blame, || {
            format!("{name} is held, but its status is {state:?}")
        })?;

        self.release(guard).await?;
        let state = other.status(&name).await.state;
        expect(state == KeyState::Free, ViolationKind::Blame, || {
            format!("{name} is free, but its status is {state:?}")
        })?;

        let mut seen = Vec::new();
        while let Ok(Some(event)) = timeout(millis(1), events.next()).await {
            seen.push(event);
        }
        // In a cluster, a first attempt can go to the wrong shard.
        seen.retain(|event| !matches!(event, Event::NodeUp { .. } | Event::Denied { .. }));
        if matches!(seen[..], [Event::Acquired { .. }, Event::Released { .. }]) {
            return Ok(());
        }
        let text = format!("{name} was acquired and released, but the events are {seen:?}");
        Err(Failure(ViolationKind::Blame, text))
    }
}

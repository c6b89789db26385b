//! When faults end: one at the event that it waits for, or all at the wish of the test.

use std::time::Duration;

use tokio::time::{sleep, sleep_until, timeout};

use super::draw::Lock;
use super::fault::{End, FaultKind, Kind};
use super::inject::{Begun, USUAL_ROUND_TRIP_MS};
use super::limits::RECONNECT_MS;
use super::run::Run;
use crate::testing::network;

const ROUND_TRIP: Duration = Duration::from_millis(USUAL_ROUND_TRIP_MS);

impl Run {
    /// Waits until a fault is over, and returns whether its event has ended it early. `key` is that of its request.
    pub(super) async fn wait_for_end(&self, fault: &Begun, key: Option<&[u8]>) -> bool {
        let process = fault.instance.process;
        let until_expiry = async |before_ms: u64, after_ms: u64| {
            let lost_before = self.state().locks.lost();
            // The request itself may store the key, or renew it.
            sleep(ROUND_TRIP).await;
            let Some(left_ms) = self.lease_left_ms(process, key) else {
                // Without a lease there is no such moment, and the fault lasts for a TTL.
                sleep(fault.lasts / 2).await;
                return false;
            };
            let (began, ms) = (network::now(), Duration::from_millis);
            // The lease may be renewed or released meanwhile, so look again before it would expire.
            let look_before_ms = before_ms.max(1);
            sleep_until(began + ms(left_ms.saturating_sub(look_before_ms))).await;
            let is_expiring = self
                .lease_left_ms(process, key)
                .is_some_and(|left_ms| left_ms <= look_before_ms + USUAL_ROUND_TRIP_MS);
            sleep_until(began + ms((left_ms + after_ms).saturating_sub(before_ms))).await;
            is_expiring || self.state().locks.lost() > lost_before
        };
        let event = async {
            match fault.end {
                End::Fixed => std::future::pending().await,
                End::BeforeExpiry(ms) => until_expiry(ms, 0).await,
                End::AfterExpiry(ms) => until_expiry(0, ms).await,
                End::NextRequest(ms) => {
                    // What a process sends at once is no reaction to the fault.
                    sleep(ROUND_TRIP).await;
                    self.next_request_of(process).await;
                    sleep(Duration::from_millis(ms)).await;
                    true
                }
                End::Granted(ms) => {
                    let held = self.state().locks.names_held_by(process);
                    let granted = self.recorder.keys().next_grant_to_another(process, held, key);
                    let is_granted = granted.await.is_ok();
                    sleep(Duration::from_millis(ms)).await;
                    is_granted
                }
            }
        };
        let Ok(is_as_aimed) = timeout(fault.lasts, event).await else { return false };
        let injected = &mut self.state().injected[fault.index];
        injected.lasts_ms = injected.lasts_ms.min(self.now_ms() - injected.at_ms);
        injected.has_ended_as_aimed = is_as_aimed;
        self.fault_shortened.notify_waiters();
        true
    }

    async fn next_request_of(&self, process: usize) {
        loop {
            let count = self.state().sent.len();
            self.request_sent.notified().await;
            if self.state().sent[count..].iter().any(|sent| sent.process == process) {
                return;
            }
        }
    }

    fn lease_left_ms(&self, process: usize, key: Option<&[u8]>) -> Option<u64> {
        match self.lock {
            Lock::Client => self.state().locks.left_ms(process),
            Lock::Other => self.recorder.keys().left_ms(self.now_ms(), process, key),
        }
    }

    /// See [`Sim::end_faults`](super::Sim::end_faults).
    pub(super) async fn end_faults(&self) {
        self.state().are_faults_over = true;
        while let Some(left) = self.time_until_faults_end() {
            let _ = timeout(left, self.fault_shortened.notified()).await;
        }
        // The tasks of the faults need a turn. What they have delayed may still be under way after that.
        sleep(ROUND_TRIP).await;
        let data = self.data.get().map(|data| &data.nodes);
        let networks = data.into_iter().chain([&self.nodes]).map(|nodes| &nodes.network);
        let slowest = networks.map(|network| network.cancel_aimed_faults()).max();
        sleep(slowest.unwrap_or_default() + ROUND_TRIP + self.time_for_clients_to_recover()).await;
    }

    /// Leasehold's client waits before it connects again, and its guard keeps it from a node that has restarted.
    fn time_for_clients_to_recover(&self) -> Duration {
        let uses_client = self.recorder.keys().uses_client;
        let needed_ms = |kind: Kind| {
            let is_restart = matches!(kind, Kind::Restart { .. });
            RECONNECT_MS + if is_restart { self.guard_ms } else { 0 }
        };
        let longest_ms = self.state().injected.iter().map(|fault| needed_ms(fault.kind)).max();
        Duration::from_millis(longest_ms.filter(|_| uses_client).unwrap_or(0))
    }

    fn time_until_faults_end(&self) -> Option<Duration> {
        let state = self.state();
        let awaited = state.injected.iter().filter(|fault| fault.kind.class() != FaultKind::Drift);
        let end_ms = awaited.map(|fault| fault.at_ms + fault.lasts_ms).max()?;
        (end_ms > self.now_ms()).then(|| Duration::from_millis(end_ms - self.now_ms()))
    }
}

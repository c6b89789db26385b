//! Tries one feature that the random requests do not use, or whose promise only holds without faults.
//!
//! The trial comes last in a run, with the servers and clients that have met its faults. Every message takes the same
//! time then, so it is known when each step must be over. The seed of the plan chooses the clients and the times.

mod connections;
mod lease_options;
mod permissions;
mod waiting;

use std::time::Duration;

use leasehold::testing::rng::Rng;
use leasehold::{Builder, Client, Guard, Lock};
use serde::{Deserialize, Serialize};
use strum::{EnumMessage, VariantArray};
use tokio::time::{sleep, timeout};

use super::{Failure, RECONNECT, Stage, TIME_LIMIT, unmet_premise_of_all};
use crate::deployment::Deployment;
use crate::fault::{FaultyNodes, RESTART_GUARD_MS};
use crate::monitor::{Monitor, ViolationKind};
use crate::plan::Plan;
use crate::timeline::FEATURE;

/// What is tried after the episode. Timelines quote the line that documents a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(EnumMessage, VariantArray)]
pub enum Feature {
    /// Tasks of one client get a lock in their order, each right after the one before.
    Queue,
    /// A client that always wants a lock leaves it to others after five seconds.
    Turns,
    /// A release wakes a waiter, and nobody listens once nobody waits.
    WakeUp,
    /// A key stays for its minimum hold, and no longer.
    MinHold,
    /// A lease that is only renewed by hand ends when it says so.
    Validity,
    /// A lease survives if all servers are out during one renewal.
    Renewal,
    /// Errors, events and the status name the holder of a lock.
    Holder,
    /// A client comes back soon after a failure, without flooding the server, and reports what has happened.
    Reconnect,
    /// A new client gets past a server that is out, and refuses wrong URLs.
    Connect,
    /// The rules that errors ask for give a user a lock that works.
    Permissions,
}

/// The streams of random numbers for the choice of a feature and for its course.
const CHOICE_STREAM: u64 = 0x6665_6131;
const COURSE_STREAM: u64 = 0x6665_6132;

/// The key of a feature. Seeds and episodes use only lower ones.
const KEY: u8 = 220;

/// The time of each message. A client waits at least 50 ms for a reply.
const DELAY_MS: u64 = 10;
const ROUND_TRIP_MS: u64 = 2 * DELAY_MS;

/// Timers count in milliseconds, and clocks drift.
const ROUNDING_MS: u64 = 5;

type Checked = Result<(), Failure>;

impl Feature {
    /// What `plan` lacks for this feature, if anything.
    pub(crate) fn unmet_premise(self, plan: &Plan) -> Option<&'static str> {
        let lasting = plan.clients.iter().filter(|client| client.end.is_none()).count();
        let of_feature = match self {
            _ if plan.ttl_ms < 200 => Some("a `ttl_ms` of at least 200"),
            _ if plan.deployment.as_ref().is_some_and(|it| it.awaited > 0) => {
                Some("clients that wait for no replica")
            }
            Feature::WakeUp if !plan.wake_up || lasting < 2 => {
                Some("`wake_up`, and two clients without an `end`")
            }
            // Unlike a real cluster, the simulated one does not pass a notification on to its other shards.
            Feature::WakeUp if plan.is_cluster() => Some("servers that are no cluster"),
            Feature::Reconnect | Feature::Permissions if plan.deployment.is_some() => {
                Some("a plan without a `deployment`")
            }
            Feature::Queue
            | Feature::Turns
            | Feature::WakeUp
            | Feature::MinHold
            | Feature::Validity
            | Feature::Renewal
            | Feature::Holder
            | Feature::Reconnect
            | Feature::Connect
            | Feature::Permissions => None,
        };
        unmet_premise_of_all(plan).or(of_feature)
    }

    /// Chooses one of the features that are possible in `plan`.
    pub(crate) fn draw(plan: &Plan) -> Option<Feature> {
        let is_possible = |feature: &Feature| feature.unmet_premise(plan).is_none();
        let possible = Vec::from_iter(Feature::VARIANTS.iter().copied().filter(is_possible));
        (!possible.is_empty()).then(|| Rng::new(plan.seed, CHOICE_STREAM).pick(&possible))
    }
}

/// Tries the feature of the plan, if it has one.
pub(crate) async fn run(monitor: &Monitor, nodes: &FaultyNodes, clients: &[(usize, Client)]) {
    let plan = monitor.plan();
    // If a client could not connect, that is reported already.
    let lasting = plan.clients.iter().filter(|client| client.end.is_none()).count();
    let Some(feature) = plan.feature.filter(|_| clients.len() == lasting) else { return };
    monitor.nodes().set_delay(|_| millis(DELAY_MS));
    let mut stage = Stage { monitor, nodes, clients, rng: Rng::new(plan.seed, COURSE_STREAM) };
    let course = async {
        stage.recover().await?;
        monitor.tell(|| {
            (FEATURE.to_owned(), feature.get_documentation().unwrap_or_default().to_owned())
        });
        match feature {
            Feature::Queue => stage.queue().await,
            Feature::Turns => stage.turns().await,
            Feature::WakeUp => stage.wake_up().await,
            Feature::MinHold => stage.min_hold().await,
            Feature::Validity => stage.validity().await,
            Feature::Renewal => stage.renewal().await,
            Feature::Holder => stage.holder().await,
            Feature::Reconnect => stage.reconnect().await,
            Feature::Connect => stage.connect().await,
            Feature::Permissions => stage.permissions().await,
        }
    };
    super::report(monitor, timeout(TIME_LIMIT, course).await.ok());
    sleep(RECONNECT).await;
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Fails with a violation of this kind unless `holds`.
fn expect(holds: bool, kind: ViolationKind, text: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Failure(kind, text())) }
}

/// Whether two times differ by no more than a round trip, and what two clocks drift apart in them.
fn is_about(measured_ms: u64, expected_ms: u64) -> bool {
    measured_ms.abs_diff(expected_ms) <= ROUND_TRIP_MS + ROUNDING_MS + expected_ms / 90
}

impl Stage<'_> {
    fn name(&self) -> String {
        self.plan().key_name(KEY)
    }

    fn since(&self, at_ms: u64) -> u64 {
        self.monitor.now_ms() - at_ms
    }

    /// Lets each client find out which of its connections the episode has ended, and where the key is. Afterwards
    /// every server counts again, and no client takes the others for rivals.
    async fn recover(&self) -> Checked {
        let is_guarded = self.plan().deployment.is_none();
        if is_guarded {
            // Over an old connection, drift adds up to what a client must take for a jump of the server's clock. And
            // a subscriber may still be at a former primary, which unlike a real replica gets no notifications.
            self.data_servers().for_each(|node| self.monitor.nodes().reset_connections(node));
            sleep(millis(RESTART_GUARD_MS)).await;
        }
        for (number, client) in self.clients {
            let guard = self.acquire(*number, client.lock(&self.name())).await?;
            // If a server has forgotten its scripts, the next renewal takes two round trips.
            let _ = guard.extend().await;
            self.release(guard).await?;
        }
        sleep(millis(if is_guarded { RESTART_GUARD_MS } else { 5_500 })).await;
        Ok(())
    }

    async fn release(&self, guard: Guard) -> Checked {
        guard.release().await.map(drop).map_err(|error| {
            Failure(ViolationKind::Stuck, format!("{} is not released: {error}", self.name()))
        })
    }

    /// Acquires a lock that is free, at the first attempt.
    async fn acquire_at_once(&self, lock: &Lock) -> Result<Guard, Failure> {
        lock.try_acquire().await.map_err(|error| {
            Failure(ViolationKind::Stuck, format!("a free lock is not granted at once: {error}"))
        })
    }

    /// The builder of one more client of the servers, which has met no fault.
    fn new_client(&self) -> Builder {
        crate::run::builder(self.plan(), &self.monitor.spare_host())
    }

    /// The servers that have keys.
    fn data_servers(&self) -> std::ops::Range<usize> {
        0..self.plan().deployment.as_ref().map_or(self.plan().nodes, Deployment::data_servers)
    }
}

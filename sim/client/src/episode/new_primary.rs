//! A client that connects to a new server process soon finds out which of its leases are still there.

use std::time::Duration;

use leasehold::testing::server::State;
use leasehold::{Event, Events, Guard};
use tokio::time::{sleep, timeout};

use super::{Episode, Failure, KEY, LONG_TTL, RECONNECT, Stage};
use crate::deployment::Deployment;
use crate::deployment::history::confirmation_ms;
use crate::deployment::operator::Operator;
use crate::fault::{Fault, FaultKind};
use crate::monitor::ViolationKind;
use crate::stats::Situation;

impl Stage<'_> {
    /// A client has two leases, and the new primary has only one of them. The client gives up the other
    /// within a few round trips of connecting to it, even if it refuses writes for lack of replicas.
    ///
    /// Premises: the client reaches the Sentinels and the primary, which answers reads, and uses no restart
    /// guard. No renewal is due.
    pub(super) async fn lose_lease(&mut self, episode: Episode) -> Result<(), Failure> {
        let (plan, nodes) = (self.plan(), self.monitor.nodes());
        let Some(deployment) = &plan.deployment else { return Ok(()) };
        let holder @ (number, client) = self.any_client();
        // Both keys are in one hash slot.
        let missing = self.acquire(*number, self.lock(holder, KEY).ttl(LONG_TTL)).await?;
        let kept = self.acquire(*number, self.lock(holder, KEY + 1).ttl(LONG_TTL)).await?;
        // The replicas get both, and a connection that is new by now counts as stable.
        sleep(Duration::from_millis(deployment.lag_ms + self.rng.between(1_000, 2_000))).await;
        let events = client.events();
        let (is_taken, lacks_replicas) = (self.rng.percent(30), self.rng.percent(60));
        let old = self.primary_of(deployment, missing.key());
        let replace = self.replace_primary(episode, old);
        let watch = async {
            let new = self.primary_of(deployment, missing.key());
            self.tell("node", new, || format!("lacks the lease of {}", missing.key()));
            nodes.command(new, &["DEL", missing.key()]);
            if is_taken {
                nodes.command(new, &["SET", missing.key(), "rival", "PX", "30000"]);
            }
            if lacks_replicas {
                self.tell("node", new, || "answers NOREPLICAS to writes".to_owned());
                self.monitor.count(Situation::NoReplicas);
                nodes.server(new, |server, _| server.set_state(State::NoReplicas));
            }
            let result = self.gives_up(deployment, *number, events, &missing).await;
            // The renewal of the other lease may be refused later.
            sleep(2 * plan.round_trip()).await;
            nodes.server(new, |server, _| server.set_state(State::Normal));
            result
        };
        // The first poll of `replace` has replaced the primary.
        let ((), result) = tokio::join!(biased; replace, watch);
        result?;
        kept.ensure_held().map_err(|loss| {
            let text =
                format!("client {number} lost {}, which the primary has: {loss}", kept.key());
            Failure(ViolationKind::Lost, text)
        })
    }

    async fn replace_primary(&self, episode: Episode, old: usize) {
        if episode == Episode::LossyRestart {
            self.monitor.count(Situation::LossyRestart);
            self.tell("node", old, || "restarts".to_owned());
            self.monitor.nodes().restart(old, true);
        } else if let Some(operator) = Operator::of(self.monitor) {
            self.monitor.count(Situation::LossyFailover);
            let (kind, at_ms) = (FaultKind::PlannedFailover, self.monitor.now_ms());
            let fault = Fault { kind, node: old, client: None, key: None, at_ms, lasts_ms: 0 };
            operator.perform(fault).await;
        }
    }

    async fn gives_up(
        &self,
        deployment: &Deployment,
        number: usize,
        mut events: Events,
        guard: &Guard,
    ) -> Result<(), Failure> {
        let connected = async {
            while let Some(event) = events.next().await
                && !matches!(event, Event::NodeUp { new_process: true, .. })
            {}
        };
        timeout(RECONNECT, connected).await.map_err(|_| {
            let text = format!("client {number} does not connect to the new primary");
            Failure(ViolationKind::Stuck, text)
        })?;
        let limit = Duration::from_millis(confirmation_ms(self.plan(), deployment, false));
        timeout(limit, guard.lost()).await.map(drop).map_err(|_| {
            let text = format!(
                "client {number} still believes in {}, {limit:?} after it connected to a primary without it",
                guard.key()
            );
            Failure(ViolationKind::LateLoss, text)
        })
    }
}

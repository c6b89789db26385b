//! A working majority of independent nodes is enough to get a lock, and to keep it.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Failure, KEY, Stage};
use crate::fault::FaultKind;
use crate::monitor::ViolationKind;
use crate::stats::Situation;

/// How a node can be out: it closes its connections, is silent, or refuses commands.
const OUTAGES: [FaultKind; 5] = [
    FaultKind::Crash,
    FaultKind::Partition,
    FaultKind::Freeze,
    FaultKind::Loading,
    FaultKind::Busy,
];

const RACES: u8 = 8;

impl Stage<'_> {
    /// Of simultaneous attempts, one wins, or none is told that the lock is taken.
    ///
    /// Premises: nobody has used the key before, a majority of the nodes works for all clients, and a
    /// winner keeps the lock until all attempts have ended.
    pub(super) async fn race(&mut self) -> Result<(), Failure> {
        let out = self.some_nodes(0, self.minority());
        let _outage = self.outage(&out, &OUTAGES, None);
        for key in KEY..KEY + RACES {
            // Clients may or may not have noticed the outage.
            sleep(Duration::from_millis(self.rng.log_between(1, 1_000))).await;
            self.race_for(key).await?;
        }
        Ok(())
    }

    async fn race_for(&mut self, key: u8) -> Result<(), Failure> {
        let mut rivals = Vec::from_iter(self.clients);
        self.rng.shuffle(&mut rivals);
        rivals.truncate(self.rng.log_between(2, rivals.len() as u64) as usize);
        let spread_ms = self.rng.pick(&[0, self.plan().delay_ms]);
        let mut attempts = Vec::new();
        for &rival in &rivals {
            let lock = self.lock(rival, key);
            let late = Duration::from_millis(self.rng.between(0, spread_ms));
            attempts.push(tokio::spawn(async move {
                sleep(late).await;
                lock.try_acquire().await
            }));
        }
        let mut winners = Vec::new();
        let mut errors = Vec::new();
        for (&&(number, _), attempt) in rivals.iter().zip(attempts) {
            match attempt.await {
                Ok(Ok(guard)) => winners.push(guard),
                Ok(Err(error)) => {
                    self.tell("client", number, || format!("gave up: {error}"));
                    errors.push(error);
                }
                // A panic is reported by its hook.
                Err(_) => {}
            }
        }
        self.monitor.count(Situation::Race);
        let name = self.plan().key_name(key);
        let told_taken = errors.iter().filter(|error| error.is_taken()).count();
        if winners.len() > 1 {
            let text = format!("{} clients acquired {name} at the same time", winners.len());
            return Err(Failure(ViolationKind::Overlap, text));
        }
        if winners.is_empty() && told_taken > 0 {
            let text = format!(
                "none of {} clients got {name}, but {told_taken} were told that it is taken",
                rivals.len()
            );
            return Err(Failure(ViolationKind::NoWinner, text));
        }
        Ok(())
    }

    /// A holder keeps its lock when any minority fails, whichever majority has granted it.
    ///
    /// Premises: repair is not switched off, and after the rival's keys have gone, all nodes work for half
    /// a TTL and a round trip. That is enough for a renewal and a repair.
    pub(super) async fn bare_majority(&mut self) -> Result<(), Failure> {
        let (plan, nodes) = (self.plan(), self.monitor.nodes());
        let (name, ttl) = (plan.key_name(KEY), Duration::from_millis(plan.ttl_ms));
        let holder @ &(number, _) = self.any_client();
        let rival_nodes = self.some_nodes(1, self.minority());
        for &node in &rival_nodes {
            self.tell("node", node, || format!("stores {name} for the loser of a race"));
            nodes.command(node, &["SET", &name, "rival"]);
        }
        let guard = self.acquire(number, self.lock(holder, KEY)).await?;
        // The rival releases its keys at once, or is killed and leaves them to expire.
        sleep(Duration::from_millis(self.rng.log_between(1, plan.ttl_ms))).await;
        for &node in &rival_nodes {
            self.tell("node", node, || format!("drops the loser's {name}"));
            nodes.command(node, &["DEL", &name]);
        }
        sleep(ttl / 2 + plan.round_trip()).await;
        let out = self.some_nodes(1, self.minority());
        let _outage = self.outage(&out, &OUTAGES, None);
        self.monitor.count(Situation::BareMajority);
        match timeout(ttl * 3 / 2, guard.lost()).await {
            Ok(loss) => {
                let text = format!("client {number} reaches a majority, but lost {name}: {loss}");
                Err(Failure(ViolationKind::Lost, text))
            }
            Err(_) => Ok(()),
        }
    }
}

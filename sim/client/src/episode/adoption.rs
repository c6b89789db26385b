//! After an adoption that could not succeed, the ticket still works.
//!
//! Premises of both episodes: every node has stored the ticket, it does not expire, nobody else wants the
//! lock, and the adopter gets an answer to every command that it sends. Without an answer, it cannot know
//! what it has exchanged, so it may have to give the lock up.

use leasehold::{AcquireError, Lock, Ticket, Vote, Votes};
use tokio::time::sleep;

use super::{Failure, KEY, LONG_TTL, RECONNECT, Stage};
use crate::fault::FaultKind;
use crate::monitor::ViolationKind;
use crate::stats::Situation;

impl Stage<'_> {
    /// The adopter knows that it has no connection to a majority, and later reaches any majority. Or a
    /// majority refuses its commands, and later all nodes work.
    pub(super) async fn cut_off_adopter(&mut self) -> Result<(), Failure> {
        let ticket = self.ticket().await?;
        let adopter @ &(number, _) = self.any_client();
        let lock = self.lock(adopter, KEY);
        let nodes = self.plan().nodes;
        let mut out = self.some_nodes(nodes - self.minority(), nodes - 1);
        let refuses = self.rng.percent(25);
        let outage = if refuses {
            self.outage(&out, &[FaultKind::Loading, FaultKind::Busy], None)
        } else {
            out.iter().for_each(|&node| self.monitor.nodes().reset_connections(node));
            self.outage(&out, &[FaultKind::Partition], Some(number))
        };
        sleep(self.plan().round_trip()).await;
        if self.shortfall(number, &lock, &ticket).await?.is_none() {
            let text = format!("client {number} adopted {} without a majority", ticket.key());
            return Err(Failure(ViolationKind::Validity, text));
        }
        // Whatever the adopter has sent arrives while the nodes are still out.
        sleep(self.plan().round_trip()).await;
        drop(outage);
        out.truncate(if refuses {
            0
        } else {
            self.rng.between(0, self.minority() as u64) as usize
        });
        let _outage = self.outage(&out, &[FaultKind::Partition], Some(number));
        self.monitor.count(Situation::CutOffAdopter);
        self.adopt_again(number, &lock, &ticket).await
    }

    /// The key, its fencing counter, both or neither have migrated. Then the move is finished or cancelled.
    pub(super) async fn adoption_in_slot_move(&mut self) -> Result<(), Failure> {
        let (plan, nodes) = (self.plan(), self.monitor.nodes());
        let Some(deployment) = &plan.deployment else { return Ok(()) };
        // An idle connection to a shard may be silent since an earlier fault.
        (0..plan.servers()).for_each(|server| nodes.reset_connections(server));
        sleep(RECONNECT).await;
        let ticket = self.ticket().await?;
        let name = plan.key_name(KEY);
        let owner = self.primary_of(deployment, &name);
        let next_shard = (deployment.shard_of(owner) + 1) % deployment.shards();
        let importer = self.monitor.history().primary(deployment, next_shard);
        nodes.open_slot(&name, importer);
        self.tell("node", importer, || format!("imports the slot of {name} from node {owner}"));
        for key in nodes.keys_in_slot(owner, &name) {
            if self.rng.percent(50) {
                nodes.migrate(&key);
                self.tell("node", owner, || format!("migrates {key} to node {importer}"));
            }
        }
        let adopter @ &(number, _) = self.any_client();
        let lock = self.lock(adopter, KEY);
        let shortfall = self.shortfall(number, &lock, &ticket).await;
        sleep(2 * plan.round_trip()).await;
        let target = self.rng.pick(&[importer, importer, owner]);
        nodes.move_slot(&name, target);
        self.tell("node", target, || format!("owns the slot of {name}, with all its keys"));
        self.monitor.count(Situation::AdoptionInSlotMove);
        if shortfall?.is_none() { Ok(()) } else { self.adopt_again(number, &lock, &ticket).await }
    }

    /// Lets a client acquire the lock and hand it over.
    async fn ticket(&mut self) -> Result<Ticket, Failure> {
        let giver @ &(number, _) = self.any_client();
        let guard = self.acquire(number, self.lock(giver, KEY).ttl(LONG_TTL)).await?;
        guard.hand_over().await.map_err(|error| {
            Failure(ViolationKind::Stuck, format!("client {number} cannot hand over: {error}"))
        })
    }

    /// Tries the ticket, and returns the votes if it fails. Of all errors, only `Unavailable` tells the user to
    /// try it again.
    async fn shortfall(
        &self,
        number: usize,
        lock: &Lock,
        ticket: &Ticket,
    ) -> Result<Option<Votes>, Failure> {
        let Err(error) = lock.adopt(ticket).await else { return Ok(None) };
        self.tell("client", number, || format!("gave up: {error}"));
        if let AcquireError::Unavailable { last, .. } = error {
            return Ok(Some(last));
        }
        let text = format!("client {number} must give up a ticket that nobody has used: {error}");
        Err(Failure(ViolationKind::TicketWasted, text))
    }

    /// The adopter has time to reconnect, and then the ticket must work. But it may take a long drift of its
    /// clock for a step of a server's, so that the restart guard leaves it no majority.
    async fn adopt_again(
        &self,
        number: usize,
        lock: &Lock,
        ticket: &Ticket,
    ) -> Result<(), Failure> {
        sleep(RECONNECT).await;
        let Some(votes) = self.shortfall(number, lock, ticket).await? else { return Ok(()) };
        let has = |is_it: fn(&Vote) -> bool| votes.iter().any(|(_, vote)| is_it(vote));
        if has(|vote| matches!(vote, Vote::Guarded { .. }))
            && !has(|vote| matches!(vote, Vote::Missing | Vote::Taken))
        {
            return Ok(());
        }
        let text = format!("client {number} reaches a majority, but cannot adopt {}", ticket.key());
        Err(Failure(ViolationKind::TicketWasted, text))
    }
}

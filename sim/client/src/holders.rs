//! Who believes to hold which lock: checks exclusion, validity and fencing tokens.

use std::collections::BTreeMap;
use std::time::Duration;

use leasehold::Lease;
use tokio::time::sleep;

use crate::deployment::history::{Cause, Grant};
use crate::fault::{Fault, FaultKind};
use crate::monitor::{Monitor, ViolationKind};

/// How often a predicted overlap is judged again while it lasts.
const OVERLAP_CHECK: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(crate) struct Holders {
    present: Vec<Holder>,
    /// The keys of every acquisition so far.
    pub(crate) acquisitions: Vec<Vec<u8>>,
    /// The fencing tokens that were used with each key.
    tokens: BTreeMap<u8, Vec<UsedToken>>,
}

#[derive(Clone)]
struct UsedToken {
    token: u64,
    grant: Grant,
    /// Whether its client should have known that it did not have the lock.
    is_unexplained: bool,
}

/// A client that believes to hold a lock.
#[derive(Clone)]
struct Holder {
    id: usize,
    keys: Vec<u8>,
    lease: Lease,
    grant: Grant,
}

/// Whether most nodes store a lease for as long as its client believes in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backing {
    Stored,
    Predicted(Cause),
    Unexplained,
}

/// Ends the belief when it is dropped.
pub(crate) struct Belief {
    monitor: Monitor,
    holder: Holder,
}

impl Belief {
    /// The nodes that store the keys for this lease.
    pub(crate) fn storing_nodes(&self) -> Vec<usize> {
        let stores = |node: &usize| !self.monitor.stored_for(&self.holder, *node).is_zero();
        (0..self.monitor.plan().nodes).filter(stores).collect()
    }

    /// Whether a failover has lost the write that granted the lease.
    pub(crate) fn is_grant_lost(&self) -> bool {
        self.monitor.history().explain_lost_grant(self.monitor.plan(), &self.holder.grant).is_some()
    }

    pub(crate) fn check_validity(&self) {
        self.monitor.check_validity(&self.holder);
    }
}

impl Drop for Belief {
    fn drop(&mut self) {
        self.monitor.holders().present.retain(|holder| holder.id != self.holder.id);
    }
}

impl Monitor {
    /// A client has acquired a lock, and holds it until the result is dropped or the lease ends.
    ///
    /// No belief begins in another way, so two holders at one time are always noticed here.
    pub(crate) fn acquired(&self, client: usize, keys: &[u8], lease: &Lease) -> Belief {
        let name = self.plan().key_name(keys[0]);
        let value = match self.plan().deployment {
            Some(_) => self.history().last_value(self.plan().host_seed(client), &name),
            None => self.majority_value(&name),
        };
        let mut holders = self.holders();
        holders.acquisitions.push(keys.to_vec());
        let holder = Holder {
            id: holders.acquisitions.len(),
            keys: keys.to_vec(),
            lease: lease.clone(),
            grant: Grant {
                client,
                key: keys[0],
                value: value.unwrap_or_default(),
                acquired_ms: self.now_ms(),
            },
        };
        let others = holders.present.clone();
        holders.present.push(holder.clone());
        drop(holders);
        for &key in keys {
            self.check_token(&holder, key);
            for other in others.iter().filter(|it| it.keys.contains(&key) && it.lease.is_held()) {
                self.overlap(key, [holder.clone(), other.clone()]);
            }
        }
        let belief = Belief { monitor: self.clone(), holder };
        belief.check_validity();
        belief
    }

    /// While a client believes in a lock, a majority of the nodes must store it, at least for as long.
    /// This finds danger even if no other client wants the lock.
    fn check_validity(&self, holder: &Holder) {
        let loses_keys = |fault: &Fault| matches!(fault.kind, FaultKind::Amnesia | FaultKind::Jump);
        if !self.plan().faults.iter().any(loses_keys)
            && self.backing(holder) == Backing::Unexplained
        {
            let text = format!(
                "client {} believes in {} for {:?}, but most nodes store it for less",
                holder.grant.client,
                holder.lease.key(),
                holder.lease.remaining(),
            );
            self.violation(ViolationKind::Validity, text);
        }
    }

    /// Checks the validity of every lease that is held.
    pub(crate) fn check_beliefs(&self) {
        let present = self.holders().present.clone();
        present.iter().for_each(|holder| self.check_validity(holder));
    }

    /// Reports two holders, the later one first. A prediction must hold for as long as both do.
    fn overlap(&self, key: u8, pair: [Holder; 2]) {
        let [later, earlier] = pair.each_ref().map(|holder| holder.grant.client);
        let text = format!("client {later} acquired key-{key} while client {earlier} held it");
        let Some(cause) = self.explain_overlap(&pair) else {
            return self.violation(ViolationKind::Overlap, text);
        };
        self.predicted(ViolationKind::Overlap, cause, text);
        let monitor = self.clone();
        tokio::spawn(async move {
            let holds = |holder: &Holder| {
                holder.lease.is_held()
                    && monitor.holders().present.iter().any(|it| it.id == holder.id)
            };
            while pair.iter().all(holds) {
                if monitor.explain_overlap(&pair).is_none() {
                    let text = format!(
                        "clients {earlier} and {later} both hold key-{key} for longer than predicted"
                    );
                    return monitor.violation(ViolationKind::Overlap, text);
                }
                sleep(OVERLAP_CHECK).await;
            }
        });
    }

    fn explain_overlap(&self, pair: &[Holder; 2]) -> Option<Cause> {
        if self.plan().is_guarded_deployment() {
            return None;
        }
        match pair.each_ref().map(|holder| self.backing(holder)) {
            [Backing::Unexplained, _]
            | [_, Backing::Unexplained]
            | [Backing::Stored, Backing::Stored] => None,
            [_, Backing::Predicted(cause)] | [Backing::Predicted(cause), _] => Some(cause),
        }
    }

    fn backing(&self, holder: &Holder) -> Backing {
        let plan = self.plan();
        let mut stored = Vec::from_iter((0..plan.nodes).map(|node| self.stored_for(holder, node)));
        stored.sort_unstable();
        let by_majority = stored[(plan.nodes - 1) / 2];
        let excess = holder.lease.remaining().saturating_sub(by_majority);
        // Servers count in milliseconds.
        let rounding =
            if by_majority.is_zero() { Duration::ZERO } else { Duration::from_millis(1) };
        if excess <= rounding {
            return Backing::Stored;
        }
        let excess_ms = excess.as_millis() as u64;
        let cause = self.history().explain_belief(plan, &holder.grant, excess_ms, self.now_ms());
        cause.map_or(Backing::Unexplained, Backing::Predicted)
    }

    /// Whether one of `keys` is held by a lease that was acquired before `since_ms`.
    pub(crate) fn is_held_since(&self, keys: &[u8], since_ms: u64) -> bool {
        self.holders().present.iter().any(|holder| {
            holder.keys.iter().any(|key| keys.contains(key))
                && holder.grant.acquired_ms < since_ms
                && holder.lease.is_held()
        })
    }

    /// From now on, the client uses its fencing token, if it has one.
    fn check_token(&self, holder: &Holder, key: u8) {
        let Some(token) = holder.lease.try_fencing_token().filter(|_| holder.lease.is_held())
        else {
            return;
        };
        let backing = self.backing(holder);
        let mut holders = self.holders();
        let used = holders.tokens.entry(key).or_default();
        let not_smaller = Vec::from_iter(used.iter().filter(|it| it.token >= token).cloned());
        let is_unexplained = backing == Backing::Unexplained;
        used.push(UsedToken { token, grant: holder.grant.clone(), is_unexplained });
        drop(holders);
        let explain = |earlier: &UsedToken| match backing {
            _ if self.plan().is_guarded_deployment() => None,
            // A clock loses no count. It only lets a later lease use its token first.
            Backing::Predicted(Cause::ClockAhead)
                if !self.history().is_earlier(&holder.grant, &earlier.grant) =>
            {
                self.history().explain_lost_grant(self.plan(), &earlier.grant)
            }
            Backing::Predicted(cause) => Some(cause),
            Backing::Stored if !earlier.is_unexplained => {
                self.history().explain_lost_grant(self.plan(), &earlier.grant)
            }
            Backing::Stored | Backing::Unexplained => None,
        };
        // One without a cause comes first.
        if let Some((cause, earlier)) = not_smaller.iter().map(|it| (explain(it), it.token)).min() {
            let text = format!(
                "client {} got {token} for key-{key}, after {earlier}",
                holder.grant.client
            );
            match cause {
                Some(cause) => self.predicted(ViolationKind::Token, cause, text),
                None => self.violation(ViolationKind::Token, text),
            }
        }
    }

    /// How long a node will store all keys of a lease. Other clients may have set them at a minority of
    /// the nodes.
    fn stored_for(&self, holder: &Holder, node: usize) -> Duration {
        let stored = |name: &str| {
            let own = self.stored(node, name).filter(|(value, _)| *value == holder.grant.value);
            own.map_or(Duration::ZERO, |(_, ttl)| ttl)
        };
        holder.lease.keys().map(stored).min().unwrap_or_default()
    }

    /// The value of `key` at a node, and for how long it will be stored. In a deployment, the server
    /// counts at which a client with the latest news would find it.
    pub(crate) fn stored(&self, node: usize, key: &str) -> Option<(Vec<u8>, Duration)> {
        let at = |server| {
            self.nodes().server(server, |server, now| {
                let stored = server.keys(now).find(|stored| stored.name == key.as_bytes())?;
                Some((stored.value?.to_vec(), stored.ttl.unwrap_or(Duration::MAX)))
            })
        };
        let Some(deployment) = &self.plan().deployment else { return at(node) };
        // A former primary may not have heard of its successor.
        let primary = self.history().primary(deployment, 0);
        match self.nodes().server(primary, |server, _| server.slot_nodes(key)) {
            Some((owner, importer)) => at(owner).or_else(|| at(importer?)),
            None => at(primary),
        }
    }

    /// The value that a majority of the nodes stores under `key`.
    fn majority_value(&self, key: &str) -> Option<Vec<u8>> {
        let nodes = self.plan().nodes;
        let values: Vec<Vec<u8>> =
            (0..nodes).filter_map(|node| Some(self.stored(node, key)?.0)).collect();
        let count = |value: &Vec<u8>| values.iter().filter(|other| *other == value).count();
        values.iter().find(|value| count(value) * 2 > nodes).cloned()
    }

    /// The process of a client was killed, so it believes nothing any more.
    pub(crate) fn forget(&self, client: usize) {
        self.holders().present.retain(|holder| holder.grant.client != client);
    }
}

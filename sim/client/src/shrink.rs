//! Reduces the plan of a failing run to what causes the failure.

use crate::deployment::history::Cause;
use crate::deployment::{Deployment, Topology};
use crate::fault::Fault;
use crate::monitor::ViolationKind;
use crate::plan::{ClientPlan, Plan};
use crate::run::{Outcome, simulate};

/// Removes and shortens parts of `plan` while a run of it still has a violation of this kind. Returns
/// the smallest plan that was found, also if `should_continue` returns false, which is called with it
/// before each run.
pub fn shrink(
    plan: &Plan,
    kind: ViolationKind,
    should_continue: &mut dyn FnMut(&Plan) -> bool,
) -> Plan {
    search(plan, &|run| run.violations.iter().any(|it| it.kind == kind), should_continue)
}

/// Like [`shrink`], for a violation that is predicted with this cause.
pub fn shrink_predicted(
    plan: &Plan,
    kind: ViolationKind,
    cause: Cause,
    should_continue: &mut dyn FnMut(&Plan) -> bool,
) -> Plan {
    let shows_it = |run: &Outcome| {
        run.violations.is_empty()
            && run.predicted.iter().any(|it| (it.violation.kind, it.cause) == (kind, cause))
    };
    search(plan, &shows_it, should_continue)
}

fn search(
    plan: &Plan,
    has_violation: &dyn Fn(&Outcome) -> bool,
    should_continue: &mut dyn FnMut(&Plan) -> bool,
) -> Plan {
    let mut search = Search { best: plan.clone(), has_violation, should_continue, is_over: false };
    loop {
        let before = search.best.clone();
        search.attempt(|plan| plan.episode = None);
        search.attempt(|plan| plan.feature = None);
        search.remove_faults();
        search.remove_clients();
        search.remove_requests();
        search.simplify_deployment();
        search.simplify();
        search.shorten();
        if search.is_over || search.best == before {
            return search.best;
        }
    }
}

struct Search<'a> {
    /// The smallest plan so far that has the violation.
    best: Plan,
    has_violation: &'a dyn Fn(&Outcome) -> bool,
    should_continue: &'a mut dyn FnMut(&Plan) -> bool,
    is_over: bool,
}

impl Search<'_> {
    /// Runs the changed plan, and keeps it if it still has the violation.
    fn attempt(&mut self, change: impl FnOnce(&mut Plan)) -> bool {
        let mut plan = self.best.clone();
        change(&mut plan);
        if plan == self.best || plan.validate().is_err() {
            return false;
        }
        self.is_over = self.is_over || !(self.should_continue)(&self.best);
        if self.is_over {
            return false;
        }
        let fails = (self.has_violation)(&simulate(&plan));
        if fails {
            self.best = plan;
        }
        fails
    }

    /// Removes faults: halves of the list first, then smaller parts, and finally single ones.
    fn remove_faults(&mut self) {
        let mut size = self.best.faults.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < self.best.faults.len() {
                let to = (from + size).min(self.best.faults.len());
                if !self.attempt(|plan| drop(plan.faults.drain(from..to))) {
                    from = to;
                }
            }
            size /= 2;
        }
    }

    fn remove_clients(&mut self) {
        for client in (0..self.best.clients.len()).rev() {
            self.attempt(|plan| remove_client(plan, client));
        }
    }

    /// Also removes pauses.
    fn remove_requests(&mut self) {
        for client in 0..self.best.clients.len() {
            for pause in (0..self.best.clients[client].pauses.len()).rev() {
                self.attempt(|plan| {
                    plan.clients[client].pauses.remove(pause);
                });
            }
            for request in (0..self.best.clients[client].requests.len()).rev() {
                self.attempt(|plan| drop(plan.clients[client].requests.remove(request)));
            }
        }
    }

    /// Removes clock offsets, `WAIT`, and servers.
    fn simplify_deployment(&mut self) {
        let simplify: [fn(&mut Deployment); 4] = [
            |it| it.clocks_ahead_ms.clear(),
            |it| it.awaited = 0,
            |it| it.replicas = it.replicas.saturating_sub(1),
            |it| {
                let (Topology::Sentinels(count) | Topology::Shards(count)) = &mut it.topology;
                *count = (*count - 1).max(1);
            },
        ];
        for simplify in simplify {
            self.attempt(|plan| change_deployment(plan, simplify));
        }
    }

    /// Replaces settings by their defaults.
    fn simplify(&mut self) {
        for nodes in 1..self.best.nodes {
            let remove_nodes = |plan: &mut Plan| {
                plan.nodes = nodes;
                plan.faults.retain(|fault| fault.node < nodes);
            };
            if self.attempt(remove_nodes) {
                break;
            }
        }
        self.attempt(|plan| plan.wake_up = false);
        self.attempt(|plan| plan.recount = false);
        self.attempt(|plan| plan.repair = None);
        self.attempt(|plan| plan.delay_ms = 1);
        self.attempt(|plan| plan.faults.sort_by_key(|fault| fault.at_ms));
        for fault in 0..self.best.faults.len() {
            self.attempt(|plan| plan.faults[fault].client = None);
        }
        for client in 0..self.best.clients.len() {
            let simplify: [fn(&mut ClientPlan); 5] = [
                |client| client.drift_ppm = 0,
                |client| client.fenced = false,
                |client| client.fresh_servers = false,
                |client| client.connects_ms = 0,
                |client| client.end = None,
            ];
            for simplify in simplify {
                self.attempt(|plan| simplify(&mut plan.clients[client]));
            }
            for request in 0..self.best.clients[client].requests.len() {
                let simplify: [fn(&mut crate::Request); 8] = [
                    |request| request.keys = vec![0],
                    |request| request.wait_ms = None,
                    |request| request.with_lock = false,
                    |request| request.extends = false,
                    |request| request.hands_over = false,
                    |request| request.adopts_after_ms = None,
                    |request| request.drops_guard = false,
                    |request| request.cancelled_after = None,
                ];
                for simplify in simplify {
                    self.attempt(|plan| simplify(&mut plan.clients[client].requests[request]));
                }
            }
        }
    }

    /// Shortens times, and lets everything happen earlier.
    fn shorten(&mut self) {
        let count = times(&mut self.best.clone()).len();
        for time in 0..count {
            // Removes as much as possible, and about half as much after each failure.
            let mut step = times_of(&self.best, time);
            while step > 0 && !self.is_over {
                let value = times_of(&self.best, time);
                let shorter = round(value.saturating_sub(step));
                if shorter >= value
                    || !self.attempt(|plan| {
                        if let Some(time) = times(plan).get_mut(time) {
                            **time = shorter;
                        }
                    })
                {
                    step /= 2;
                }
            }
        }
    }
}

/// Removes a client, and the partitions that affected only this client.
fn remove_client(plan: &mut Plan, client: usize) {
    plan.clients.remove(client);
    plan.faults.retain(|fault| fault.client != Some(client));
    for Fault { client: other, .. } in &mut plan.faults {
        *other = other.map(|other| if other > client { other - 1 } else { other });
    }
}

/// Changes the deployment, if there is one. The faults of a removed server go to its neighbour.
fn change_deployment(plan: &mut Plan, change: fn(&mut Deployment)) {
    let Some(new) = &mut plan.deployment else { return };
    let old = new.clone();
    change(new);
    new.awaited = new.awaited.min(new.replicas);
    new.clocks_ahead_ms.truncate(new.data_servers());
    for Fault { node, .. } in &mut plan.faults {
        let shard = old.shard_of(*node);
        let (from, to) = if old.sentinels().contains(node) {
            (old.sentinels(), new.sentinels())
        } else {
            (old.members(shard), new.members(shard.min(new.shards() - 1)))
        };
        *node = (to.start + *node - from.start).min(to.end - 1);
    }
}

/// All times of a plan, in the same order for plans that differ only in times.
fn times(plan: &mut Plan) -> Vec<&mut u64> {
    let mut times = Vec::new();
    if let Some(deployment) = &mut plan.deployment {
        times.extend([&mut deployment.lag_ms, &mut deployment.down_after_ms]);
        times.extend(&mut deployment.clocks_ahead_ms);
    }
    for fault in &mut plan.faults {
        times.extend([&mut fault.at_ms, &mut fault.lasts_ms]);
    }
    for client in &mut plan.clients {
        times.push(&mut client.connects_ms);
        for pause in &mut client.pauses {
            times.extend([&mut pause.at_ms, &mut pause.lasts_ms]);
        }
        times.extend(client.end.as_mut().map(|end| &mut end.at_ms));
        for request in &mut client.requests {
            times.extend([&mut request.at_ms, &mut request.hold_ms]);
            times.extend(request.wait_ms.as_mut());
            times.extend(request.adopts_after_ms.as_mut());
        }
    }
    times
}

fn times_of(plan: &Plan, time: usize) -> u64 {
    times(&mut plan.clone()).get(time).map_or(0, |time| **time)
}

/// Rounds up to two significant digits, which are easier to read.
fn round(value: u64) -> u64 {
    let unit = 10_u64.pow(value.max(1).ilog10().saturating_sub(1));
    value.div_ceil(unit) * unit
}

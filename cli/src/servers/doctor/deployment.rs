//! Finds the row of `reports/topologies.md` that describes the servers, and the faults that they do
//! not survive. Those are more than in the row if the servers violate one of its premises.

use leasehold_model::sweeps::topologies::{
    ALWAYS, EVERYSEC, FIVE, PRIMARY, PRIMARY_ALL, PRIMARY_SOME, THREE, THREE_PRIMARIES,
    THREE_PRIMARIES_ALL, Topology, WITHOUT_AOF,
};
use serde::Serialize;

use super::checks::Settings;
use super::members::skews;
use super::probe::Node;
use super::server_info::{Persistence, Role};

/// What the model checker says about servers like these.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Deployment {
    /// The row of the report.
    topology: &'static str,
    restart_guard: bool,
    /// The faults after which two clients can hold one lock.
    unsafe_after: Vec<&'static str>,
    /// The change that helps most.
    improvement: String,
}

impl Deployment {
    /// Returns `None` if the report has no such servers, or they do not say enough about themselves.
    pub(super) fn new(nodes: &[Node], settings: &Settings) -> Option<Deployment> {
        let restart_guard = settings.restart_guard.is_some();
        let topology = topology(nodes, settings.replicas)?;
        let risks = risks(nodes, settings);
        let unsafe_after = risks.iter().map(|(fault, _)| *fault).collect();
        let (_, improvement) = risks.into_iter().next()?;
        Some(Deployment { topology: topology.name, restart_guard, unsafe_after, improvement })
    }

    /// One sentence for each field.
    pub(super) fn text(&self) -> String {
        let guard = if self.restart_guard { "with" } else { "without" };
        format!(
            "In reports/topologies.md: {}, {guard} the restart guard.\n\
             Two clients can hold a lock after: {}.\n\
             What would help most: {}.",
            self.topology,
            self.unsafe_after.join(", "),
            self.improvement
        )
    }
}

/// `waits_for` is the number of replicas that the clients wait for.
fn topology(nodes: &[Node], waits_for: u64) -> Option<Topology> {
    match nodes {
        [node] if replicas(node) > 0 => Some(match waits_for {
            0 => PRIMARY,
            _ if waits_for < replicas(node) => PRIMARY_SOME,
            _ => PRIMARY_ALL,
        }),
        [node] => Some(match node.info.persistence? {
            Persistence::Few => WITHOUT_AOF,
            Persistence::Most => EVERYSEC,
            Persistence::All => ALWAYS,
        }),
        [_, _, _] if nodes.iter().any(|node| replicas(node) > waits_for) => Some(THREE_PRIMARIES),
        [_, _, _] if nodes.iter().any(|node| replicas(node) > 0) => Some(THREE_PRIMARIES_ALL),
        [_, _, _] => Some(THREE),
        [_, _, _, _, _] => Some(FIVE),
        _ => None,
    }
}

/// The faults after which two clients can hold a lock, each with its remedy. One node is enough: a
/// lock may be stored by a bare majority.
fn risks(nodes: &[Node], settings: &Settings) -> Vec<(&'static str, String)> {
    let mut risks = Vec::new();
    let is_skewed = |node: &Node| !skews(&node.members, settings.drift_allowance_us()).is_empty();
    let synchronise = "synchronise the clocks of all primaries and replicas";

    let most_replicas = nodes.iter().map(replicas).max().unwrap_or(0);
    if most_replicas > settings.replicas {
        let remedy = if nodes.iter().all(|node| replicas(node) == most_replicas) {
            format!("let all clients wait for all replicas: `Builder::replicas({most_replicas})`")
        } else {
            // Clients wait for the same number at every node.
            "disable failover, or give all nodes equally many replicas and wait for them".to_owned()
        };
        risks.push(("failover", remedy));
    } else if nodes.iter().any(|it| is_skewed(it) && it.members.iter().any(|it| it.is_replica)) {
        risks.push(("failover", synchronise.to_owned()));
    }
    let shards = |node: &Node| node.members.iter().filter(|member| !member.is_replica).count();
    if nodes.iter().any(|node| is_skewed(node) && shards(node) > 1) {
        risks.push(("slot move", synchronise.to_owned()));
    }

    // Replicas do not help if their primary restarts before a failover: they copy what it has left.
    if settings.restart_guard.is_none() {
        let guard = "enable the restart guard in all clients: `Builder::restart_guard(true)`";
        if nodes.iter().any(|node| node.info.persistence != Some(Persistence::All)) {
            risks.extend(["crash", "power loss"].map(|fault| (fault, guard.to_owned())));
        } else if nodes.iter().any(|node| node.info.suspends_fsync) {
            risks.push(("power loss", "`CONFIG SET no-appendfsync-on-rewrite no`".to_owned()));
        }
    }
    let slew = "let the time service slew the servers' clocks, never step them";
    risks.push(("clock step", slew.to_owned()));
    risks
}

fn replicas(node: &Node) -> u64 {
    match node.info.role {
        Some(Role::Primary { replicas }) => replicas,
        Some(Role::Replica { .. }) | None => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use leasehold_protocol::Drift;

    use super::*;

    #[test]
    fn servers_that_meet_the_premises_have_the_risks_of_their_row() {
        for (row, count, persistence, replicas, waits_for) in [
            (WITHOUT_AOF, 1, Persistence::Few, 0, 0),
            (EVERYSEC, 1, Persistence::Most, 0, 0),
            (ALWAYS, 1, Persistence::All, 0, 0),
            (PRIMARY, 1, Persistence::All, 2, 0),
            (PRIMARY_SOME, 1, Persistence::All, 2, 1),
            (PRIMARY_ALL, 1, Persistence::All, 2, 2),
            (THREE, 3, Persistence::Few, 0, 0),
            (THREE_PRIMARIES, 3, Persistence::All, 2, 0),
            (THREE_PRIMARIES_ALL, 3, Persistence::All, 2, 2),
            (FIVE, 5, Persistence::Few, 0, 0),
        ] {
            let mut node = Node::default();
            node.info.persistence = Some(persistence);
            node.info.role = Some(Role::Primary { replicas });
            for guard in [false, true] {
                let settings = Settings {
                    ttl: 10_000_000,
                    drift: Drift { factor_ppm: 10_000, floor: 2_000 },
                    node_timeout: Duration::from_millis(500),
                    restart_guard: guard.then_some(Duration::from_secs(30)),
                    replicas: waits_for,
                    is_default_key: true,
                };
                let found = Deployment::new(&vec![node.clone(); count], &settings).unwrap();
                let faults = row.faults.iter().filter(|(_, survives)| !survives.is_safe(guard));
                let mut faults: Vec<_> = faults.map(|(fault, _)| fault.name()).collect();
                // `doctor` has one name for all failovers, and these clocks agree.
                faults.retain(|name| *name != "planned failover" && !name.ends_with("ahead"));
                assert_eq!((found.topology, found.unsafe_after), (row.name, faults));
            }
        }
    }
}

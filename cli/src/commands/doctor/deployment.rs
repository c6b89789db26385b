//! Finds the row of `reports/topologies.md` that describes the servers, and the faults that they do
//! not survive. Those are more than in the row if the servers violate one of its premises.

use leasehold_model::topologies::{
    ALWAYS, EVERYSEC, FIVE, ONE_ADDRESS, PRIMARY, PRIMARY_ALL, PRIMARY_SOME, THREE,
    THREE_PRIMARIES, THREE_PRIMARIES_ALL, WITHOUT_AOF,
};
use serde::Serialize;

use super::checks::Settings;
use super::members::skews;
use super::probe::Node;
use super::server_info::{Persistence, Role};

/// The report has no rows for these. Their risks are those of three primaries.
const FIVE_PRIMARIES: &str = "5 primaries with replicas";
const FIVE_PRIMARIES_ALL: &str = "5 primaries, clients wait for all replicas";

/// No setting helps against this fault.
const CLOCK_STEP: &str = "clock step";

/// What the model checker says about servers like these.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Deployment {
    /// The row of the report, if it has one.
    topology: &'static str,
    restart_guard: bool,
    /// The faults after which two clients can hold one lock.
    unsafe_after: Vec<&'static str>,
    /// The change that helps most.
    improvement: String,
}

impl Deployment {
    /// Returns `None` unless there are 1, 3 or 5 nodes that say enough about themselves.
    pub(super) fn new(nodes: &[Node], settings: &Settings) -> Option<Deployment> {
        let restart_guard = settings.restart_guard.is_some();
        let topology = topology(nodes, settings.replicas)?;
        let risks = risks(nodes, settings);
        let unsafe_after = risks.iter().map(|(fault, _)| *fault).collect();
        let (_, improvement) = risks.into_iter().next()?;
        Some(Deployment { topology, restart_guard, unsafe_after, improvement })
    }

    /// Whether two clients can hold a lock although no clock jumps.
    pub(super) fn has_avoidable_risk(&self) -> bool {
        self.unsafe_after != [CLOCK_STEP]
    }

    /// One sentence for each field.
    pub(super) fn text(&self) -> String {
        let guard = if self.restart_guard { "with" } else { "without" };
        let has_row = !matches!(self.topology, FIVE_PRIMARIES | FIVE_PRIMARIES_ALL);
        let unchecked = if has_row { "" } else { " (not model-checked)" };
        format!(
            "Deployment: {}{unchecked}, {guard} the restart guard.\n\
             Two clients can hold a lock after: {}.\n\
             What would help most: {}.",
            self.topology,
            self.unsafe_after.join(", "),
            self.improvement
        )
    }
}

/// `waits_for` is the number of replicas that the clients wait for.
fn topology(nodes: &[Node], waits_for: u64) -> Option<&'static str> {
    let servers = nodes.iter().flat_map(Node::shards);
    let most_replicas = servers.clone().map(replicas).max()?;
    let waits_for_all = waits_for >= most_replicas;
    Some(match (nodes.len(), most_replicas) {
        (1, 0) => {
            let each: Option<Vec<_>> = servers.map(|server| server.info.persistence).collect();
            match each?.into_iter().max()? {
                Persistence::Few => WITHOUT_AOF.name,
                Persistence::Most => EVERYSEC.name,
                Persistence::All => ALWAYS.name,
            }
        }
        (1, _) if waits_for_all => PRIMARY_ALL.name,
        (1, _) if waits_for > 0 => PRIMARY_SOME.name,
        (1, _) if nodes.iter().all(Node::has_witnesses) => PRIMARY.name,
        (1, _) => ONE_ADDRESS.name,
        (3, 0) => THREE.name,
        (3, _) if waits_for_all => THREE_PRIMARIES_ALL.name,
        (3, _) => THREE_PRIMARIES.name,
        (5, 0) => FIVE.name,
        (5, _) if waits_for_all => FIVE_PRIMARIES_ALL,
        (5, _) => FIVE_PRIMARIES,
        _ => return None,
    })
}

/// The faults after which two clients can hold a lock, each with its remedy. One node is enough: a
/// lock may be stored by a bare majority.
fn risks(nodes: &[Node], settings: &Settings) -> Vec<(&'static str, String)> {
    let mut risks = Vec::new();
    let servers = || nodes.iter().flat_map(Node::shards);
    let most_replicas = servers().map(replicas).max().unwrap_or(0);
    if settings.restart_guard.is_some() {
        // A new primary is waited for, but only witnesses tell a client to leave the old one.
        if nodes.iter().any(|node| !node.has_witnesses() && replicas(node) > settings.replicas) {
            let remedy = "use a URL of Sentinel or Cluster, or stop a primary before its replica is promoted";
            risks.push(("planned failover", remedy.to_owned()));
        }
    } else if most_replicas > settings.replicas {
        let remedy = if servers().all(|node| replicas(node) == most_replicas) {
            format!("let all clients wait for all replicas: `Builder::replicas({most_replicas})`")
        } else {
            // Clients wait for the same number at every node.
            "disable failover, or give all primaries equally many replicas and wait for them"
                .to_owned()
        };
        risks.push(("failover", remedy));
    } else {
        let mut replicated = nodes.iter().filter(|node| count_replicas(node) > 0);
        let remedy = replicated.find_map(|node| clock_remedy(node, settings));
        risks.extend(remedy.map(|remedy| ("failover", remedy)));
    }
    let mut sharded = nodes.iter().filter(|node| count_primaries(node) > 1);
    let remedy = sharded.find_map(|node| clock_remedy(node, settings));
    risks.extend(remedy.map(|remedy| ("slot move", remedy)));

    // Replicas do not help if their primary restarts before a failover: they copy what it has left.
    if settings.restart_guard.is_none() {
        let guard = "keep the restart guard on in all clients";
        if servers().any(|node| node.info.persistence != Some(Persistence::All)) {
            risks.extend(["crash", "power loss"].map(|fault| (fault, guard.to_owned())));
        } else if servers().any(|node| node.info.suspends_fsync) {
            risks.push(("power loss", "`CONFIG SET no-appendfsync-on-rewrite no`".to_owned()));
        }
    }
    let slew = "let the time service slew the servers' clocks, never step them";
    risks.push((CLOCK_STEP, slew.to_owned()));
    risks
}

/// What to do, unless the clocks of all servers of the node are known to agree.
fn clock_remedy(node: &Node, settings: &Settings) -> Option<String> {
    if !skews(&node.members, settings.drift_allowance_us()).is_empty() {
        return Some("synchronise the clocks of all primaries and replicas".to_owned());
    }
    let read = node.members.iter().filter(|member| member.clock.is_some()).count();
    let remedy = "check that the clocks of all primaries and replicas agree; some are unknown";
    (read < count_primaries(node).saturating_add(count_replicas(node))).then(|| remedy.to_owned())
}

/// `members` includes shards without slots, but is incomplete without `TIME` or `CLUSTER NODES`.
fn count_primaries(node: &Node) -> usize {
    node.members.iter().filter(|member| !member.is_replica).count().max(node.shards().count())
}

fn count_replicas(node: &Node) -> usize {
    let reported = node.shards().map(replicas).fold(0, u64::saturating_add);
    let listed = node.members.iter().filter(|member| member.is_replica).count();
    listed.max(usize::try_from(reported).unwrap_or(usize::MAX))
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

    use super::super::clock::Offset;
    use super::super::members::Member;
    use super::*;

    #[test]
    fn servers_that_meet_the_premises_have_the_risks_of_their_row() {
        for (row, count, persistence, replicas, waits_for) in [
            (WITHOUT_AOF, 1, Persistence::Few, 0, 0),
            (EVERYSEC, 1, Persistence::Most, 0, 0),
            (ALWAYS, 1, Persistence::All, 0, 0),
            (PRIMARY, 1, Persistence::All, 2, 0),
            (ONE_ADDRESS, 1, Persistence::All, 2, 0),
            (PRIMARY_SOME, 1, Persistence::All, 2, 1),
            (PRIMARY_ALL, 1, Persistence::All, 2, 2),
            (THREE, 3, Persistence::Few, 0, 0),
            (THREE_PRIMARIES, 3, Persistence::All, 2, 0),
            (THREE_PRIMARIES_ALL, 3, Persistence::All, 2, 2),
            (FIVE, 5, Persistence::Few, 0, 0),
        ] {
            let url = if row.has_witnesses { "redis+sentinel://h/main" } else { "redis://h" };
            let mut node = Node { url: url.to_owned(), ..Node::default() };
            node.info.persistence = Some(persistence);
            node.info.role = Some(Role::Primary { replicas });
            let clock = Some(Offset::default());
            let member = |index| Member { is_replica: index > 0, clock, ..Member::default() };
            node.members = (0..=replicas).map(member).collect();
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
                // Without the guard, `doctor` has one name for all failovers. These clocks agree, and no server evicts.
                faults.retain(|name| {
                    (guard || *name != "planned failover")
                        && !name.ends_with("ahead")
                        && *name != "eviction"
                });
                assert_eq!((found.topology, found.unsafe_after), (row.name, faults));
            }
        }
    }
}

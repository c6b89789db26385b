//! Checks which deployments of the servers survive which faults.
//!
//! Two clients compete for a lock, and one fault happens at any moment. Can both hold the lock?

use leasehold_model::sweep_cell::Searched;
use leasehold_model::tenure;
use leasehold_model::topologies::{Data, Fault, ONE_ADDRESS, Survives, TOPOLOGIES, Topology};
use leasehold_world::Settings;

use super::{Expected, Sweep, SweepCell, Table, base_settings, labels};

/// What the model assumes and real servers may violate: which safe cells, and their premises.
pub(super) const PREMISES: [[&str; 2]; 7] = [
    [
        "all",
        "Clocks run at the right rate, within the drift allowance. Nobody deletes or \
         overwrites a lock. All clients use the same nodes. The manual's page on the proof has the complete \
         list.",
    ],
    [
        "safe only with the restart guard",
        "Every client uses the guard, and waits for at least the longest TTL. It may read `INFO`, and nobody \
         resets the statistics. A restart closes the connections of the clients: no proxy keeps them open.",
    ],
    [
        "failover with the restart guard",
        "Every client has the same Sentinels, and lists all of them. In a cluster, there is no `TAKEOVER` while \
         the old primary runs, and no slot leaves a shard while that shard is waited for.",
    ],
    [
        "appendfsync always, power loss",
        "`no-appendfsync-on-rewrite` is `no`, and the disk keeps what it has confirmed.",
    ],
    [
        "clients wait for all replicas",
        "Every client waits for every replica, also for those with `replica-priority 0`: `WAIT` \
         counts them. The clocks of all replicas and shards agree within what drift leaves of the \
         drift allowance, because expiry times are copied as times of day. \
         In a cluster, the lock has not been moved since its \
         last renewal: `MIGRATE` waits for no replica. Safe does not mean available: while a \
         replica is missing, nothing is granted or renewed.",
    ],
    [
        "durable endpoint",
        "The service keeps every acknowledged write, and a replaced primary acknowledges none. \
         The clocks of its servers agree within the drift allowance.",
    ],
    [
        "independent servers",
        "No node fails over to a replica. Otherwise the rows about three primaries apply.",
    ],
];

pub(super) fn sweep() -> Sweep {
    Sweep {
        title: "Which servers are safe for a lock?",
        description: vec![
            "Two clients compete for one lock, and one fault happens at any moment. Can both hold \
             the lock at the same time?"
                .to_owned(),
            "A primary that restarts before a failover is like one server with the same persistence. \
             A primary with replicas is found through Sentinels, or is a shard of a cluster."
                .to_owned(),
            "In a failover, the primary dies and one of its two replicas takes over. In a planned \
             failover, the old primary keeps running, and each client learns of the new one at any \
             time or never. Until the old one has become a replica, neither has all replicas."
                .to_owned(),
            "\"Replica ahead\" is a failover to a replica whose clock is ahead by the drift allowance, \
             while no clock drifts. \"Far ahead\" is one tick more."
                .to_owned(),
            "With `appendfsync everysec`, a crash of the process can also lose a lock: while the disk is \
             busy, Redis answers up to two seconds before it writes to its file."
                .to_owned(),
            "The restart guard is on by default. Evictions, and the failovers and single restarts that only the guard \
             makes safe, are searched in the model of tenure, `model/src/tenure.rs`. It has one node with three \
             witnesses, runs the library's rule, and lets a holder store its key again."
                .to_owned(),
            "Crashes, failovers and clock steps are confirmed on real servers, except for MemoryDB: \
             `tests/library/topologies.rs` and `planned_failover.rs`. The tests also replay every \
             counterexample below on real servers."
                .to_owned(),
        ],
        x_label: "fault",
        y_label: "servers",
        tables: vec![table("without the restart guard", false), table("with it, as by default", true)],
    }
}

fn table(title: &str, guard: bool) -> Table {
    let mut cells = Vec::new();
    for (y, topology) in (0..TOPOLOGIES.len()).rev().zip(&TOPOLOGIES) {
        for &(fault, survives) in topology.faults {
            // With several nodes, renewals would lead to too many states.
            let (ttl, renewals) = if topology.nodes == 1 { (3, 1) } else { (2, 0) };
            let mut settings = base_settings(topology.nodes, ttl, &[None, None]);
            settings.roles[0].renewals = renewals;
            add_fault(fault, &mut settings);
            // What is safe without the guard is safe with it, and it does nothing about a clock step. So both
            // tables share those large searches.
            let restarts = matches!(fault, Fault::Crash(_) | Fault::PowerLoss(_));
            let is_shared = !restarts && (topology.nodes > 1 || fault != Fault::ClockStep);
            settings.max_ttl = (guard && !is_shared).then_some(settings.ttl);
            cells.push(SweepCell {
                x: fault.column(),
                y,
                searched: tenure_scope(topology, fault, survives, guard)
                    .map_or(settings.into(), Searched::Tenure),
                expected: Expected::Exclusion(survives.is_safe(guard)),
            });
        }
    }
    Table {
        title: title.to_owned(),
        x_ticks: labels(Fault::COLUMNS),
        y_ticks: labels(TOPOLOGIES.iter().rev().map(|topology| topology.name)),
        cells,
    }
}

/// The scope of a cell that the model of tenure decides.
fn tenure_scope(
    topology: &Topology,
    fault: Fault,
    survives: Survives,
    guard: bool,
) -> Option<tenure::Scope> {
    let depends_on_guard =
        guard && (survives == Survives::WithGuard || topology.name == ONE_ADDRESS.name);
    let mut faults = tenure::Faults::default();
    match fault {
        Fault::Eviction => faults.evictions = 1,
        _ if !depends_on_guard => return None,
        Fault::Crash(_) | Fault::PowerLoss(_) if topology.nodes == 1 => faults.crashes = 1,
        // A successor whose clock is ahead has lost the key at worst.
        Fault::Failover(_) | Fault::ReplicaAhead(_) | Fault::ReplicaFarAhead(_) => {
            faults.failovers = 1
        }
        Fault::PlannedFailover(_) => faults.planned_failovers = 1,
        Fault::Crash(_) | Fault::PowerLoss(_) | Fault::ClockStep => return None,
    }
    let (has_witnesses, has_spare_node) = (topology.has_witnesses, topology.nodes > 1);
    Some(tenure::Scope { is_guarded: guard, has_witnesses, has_spare_node, faults, mutant: None })
}

fn add_fault(fault: Fault, settings: &mut Settings) {
    let faults = &mut settings.faults;
    match fault {
        Fault::Crash(Data::Kept) | Fault::PowerLoss(Data::Kept) => faults.crashes_keeping = 1,
        Fault::Crash(Data::Lost) | Fault::PowerLoss(Data::Lost) => faults.crashes_losing = 1,
        Fault::Failover(confirmations) => {
            faults.failovers = 1;
            (settings.replicas, settings.confirmations) = (2, confirmations);
        }
        Fault::PlannedFailover(confirmations) => {
            add_fault(Fault::Failover(confirmations), settings);
            settings.planned_failovers = true;
        }
        Fault::ReplicaAhead(confirmations) => {
            add_fault(Fault::Failover(confirmations), settings);
            // Leases stay valid for as long as in the other columns.
            settings.ttl += 1;
            settings.drift_floor = 1;
            settings.replica_clock_ahead = 1;
        }
        Fault::ReplicaFarAhead(confirmations) => {
            add_fault(Fault::ReplicaAhead(confirmations), settings);
            settings.replica_clock_ahead += 1;
        }
        Fault::ClockStep => faults.node_slips = 1,
        // Only the model of tenure has evictions.
        Fault::Eviction => {}
    }
}

//! Plans with Sentinels or a cluster: each documented limit shows, and its remedy works.

use leasehold_client_sim::{
    Cause, ClientPlan, Fault, FaultKind, Plan, Request, Situation, Topology, ViolationKind,
    shrink_predicted, simulate,
};

const SENTINEL: &str = r#""topology":{"sentinels":1},"replicas":2"#;
const CLUSTER: &str = r#""topology":{"shards":2},"replicas":1"#;
const LAG: &str = r#"{"kind":"replica_lag","node":1,"at_ms":500,"lasts_ms":2000}"#;
const CRASH: &str = r#"{"kind":"unplanned_failover","node":1,"at_ms":1500,"lasts_ms":10}"#;
/// Keeps client 0 from the new primary, which would tell it at once that its lease is gone.
const CUT: &str = r#"{"kind":"partition","node":1,"client":0,"at_ms":500,"lasts_ms":12000}"#;
const EARLY_FAILOVER: &str = r#"{"kind":"planned_failover","node":1,"at_ms":990,"lasts_ms":10000}"#;
const NO_NEWS: &str = r#"{"kind":"partition","node":3,"client":0,"at_ms":500,"lasts_ms":9000}"#;

/// Client 0 acquires a lock after one second. A little later, client 1 waits for it.
fn text(deployment: &str, faults: &[&str]) -> String {
    format!(
        r#"{{"seed":1,"nodes":1,"delay_ms":1,"ttl_ms":9000,"deployment":{{{deployment}}},"clients":[
        {{"requests":[{{"at_ms":1000,"keys":[0],"hold_ms":9000}}]}},
        {{"requests":[{{"at_ms":1600,"keys":[0],"wait_ms":9000,"hold_ms":9000}}]}}],"faults":[{}]}}"#,
        faults.join(",")
    )
}

fn plan(deployment: &str, awaited: u8, faults: &[&str]) -> Plan {
    text(&format!(r#"{deployment},"awaited":{awaited}"#), faults).parse().unwrap()
}

fn causes(plan: &Plan) -> Vec<Cause> {
    let outcome = simulate(plan);
    assert_eq!(outcome.violations, [], "{plan}");
    outcome.stats.predicted_overlaps.iter().map(|(cause, _)| cause).collect()
}

#[test]
#[ignore = "slow"]
fn only_waiting_for_all_replicas_protects_against_lag() {
    let cluster = r#""topology":{"shards":1},"replicas":2"#;
    let mut plans = [0, 1, 2].map(|awaited| plan(cluster, awaited, &[LAG, CRASH, CUT]));
    assert_eq!(causes(&plans[0]), [Cause::NotReplicated]);
    assert_eq!(causes(&plans[1]), [Cause::SomeReplicas]);
    assert_eq!(causes(&plans[2]), []);
    assert_eq!(causes(&plan(cluster, 0, &[LAG, CRASH])), [], "the holder finds out in time");
    plans[0].faults[1].kind = FaultKind::PlannedFailover;
    assert_eq!(causes(&plans[0]), [], "a cluster hands over without a loss");
}

#[test]
#[ignore = "slow"]
fn a_client_without_sentinels_stays_with_the_old_primary() {
    assert_eq!(causes(&plan(SENTINEL, 0, &[EARLY_FAILOVER, NO_NEWS])), [Cause::CutOff]);
    assert_eq!(causes(&plan(SENTINEL, 2, &[EARLY_FAILOVER, NO_NEWS])), []);
}

#[test]
fn a_replica_whose_clock_is_ahead_ends_a_lock_early() {
    for (ahead_ms, expected) in [(90, &[][..]), (1_000, &[Cause::ClockAhead])] {
        let cluster =
            format!(r#""topology":{{"shards":1}},"replicas":1,"clocks_ahead_ms":[0,{ahead_ms}]"#);
        assert_eq!(causes(&plan(&cluster, 1, &[CRASH, CUT])), expected);
    }
}

#[test]
fn a_migration_waits_for_no_replica() {
    let slot_move = r#"{"kind":"slot_move","node":0,"key":0,"at_ms":1200,"lasts_ms":100}"#;
    assert_eq!(causes(&plan(CLUSTER, 1, &[LAG, slot_move, CRASH, CUT])), [Cause::Migration]);
    assert_eq!(causes(&plan(CLUSTER, 1, &[slot_move, CRASH, CUT])), []);
}

#[test]
fn a_failover_that_lost_nothing_excuses_nothing() {
    let jump = r#"{"kind":"jump","node":1,"at_ms":1550,"lasts_ms":20000}"#;
    let outcome = simulate(&plan(r#""topology":{"shards":1},"replicas":1"#, 0, &[CRASH, jump]));
    assert_eq!(outcome.predicted, []);
    assert_eq!(outcome.stats.violations.of(ViolationKind::Overlap), 1);
}

#[test]
#[ignore = "slow"]
fn a_predicted_overlap_is_shrunk_to_its_cause() {
    let plan = plan(
        r#""topology":{"shards":1},"replicas":2,"clocks_ahead_ms":[3,5]"#,
        0,
        &[LAG, CRASH, CUT],
    );
    let shrunk =
        shrink_predicted(&plan, ViolationKind::Overlap, Cause::NotReplicated, &mut |_| true);
    assert_eq!(causes(&shrunk), [Cause::NotReplicated]);
    let deployment = shrunk.deployment.unwrap();
    assert_eq!((deployment.replicas, deployment.clocks_ahead_ms), (1, vec![]));
}

/// Stricter than a campaign, which excuses a loss during any fault of a connection.
#[test]
#[ignore = "slow"]
fn no_lock_is_lost_while_slots_move_and_connections_fail() {
    let is_cluster = |plan: &Plan| {
        plan.deployment.as_ref().is_some_and(|it| matches!(it.topology, Topology::Shards(_)))
    };
    for mut plan in (0..).map(Plan::from_seed).filter(is_cluster).take(200) {
        plan.ttl_ms = 5_000;
        let others = plan.faults.iter_mut().filter(|fault| fault.key.is_none());
        for (fault, kind) in others.zip([FaultKind::Reset, FaultKind::HalfOpen].into_iter().cycle())
        {
            *fault = Fault { kind, client: None, ..*fault };
        }
        for client in &mut plan.clients {
            let single =
                |it: &Request| Request { keys: vec![it.keys[0]], with_lock: false, ..it.clone() };
            *client = ClientPlan {
                requests: client.requests.iter().map(single).collect(),
                ..ClientPlan::default()
            };
        }
        let outcome = simulate(&plan);
        assert_eq!((outcome.violations, outcome.predicted), (vec![], vec![]), "{plan}");
        assert_eq!(outcome.stats.situations.of(Situation::Lost), 0, "{plan}");
    }
}

#[test]
fn what_does_not_fit_the_deployment_is_refused() {
    for (from, to, hint) in [
        (r#""nodes":1"#, r#""nodes":3"#, "write 1"),
        (r#""shards":2"#, r#""shards":0"#, "1 to 16"),
        (r#""replicas":1"#, r#""replicas":1,"awaited":2"#, "`deployment.awaited` is 2"),
        (r#""replicas":1"#, r#""replicas":0"#, "cannot occur"),
        (r#""keys":[0]"#, r#""keys":[0,2]"#, "different hash slots"),
        (r#""node":1"#, r#""node":1,"key":0"#, "only slot moves"),
        ("replica_lag", "slot_move", "no `key`"),
    ] {
        let error = text(CLUSTER, &[LAG]).replace(from, to).parse::<Plan>().unwrap_err();
        assert!(error.to_string().contains(hint), "{error}");
    }
    let independent = Plan { deployment: None, nodes: 3, ..plan(CLUSTER, 0, &[LAG]) };
    assert!(independent.validate().unwrap_err().to_string().contains("add a `deployment`"));
}

/// The idle connection to the importing shard still leads to its old primary. The client learns of the
/// new one from `ASK`, or earlier, when it reconnects to another shard.
#[test]
fn a_lock_follows_its_slot_to_a_shard_that_has_failed_over() {
    let failover = r#"{"kind":"planned_failover","node":1,"at_ms":100,"lasts_ms":0}"#;
    let slot_move = r#"{"kind":"slot_move","node":0,"key":0,"at_ms":3100,"lasts_ms":40000}"#;
    let reset = r#"{"kind":"reset","node":2,"at_ms":200,"lasts_ms":0}"#;
    for faults in [&[failover, slot_move][..], &[failover, reset, slot_move]] {
        let mut plan = plan(CLUSTER, 0, faults);
        plan.clients.truncate(1);
        plan.clients[0].requests[0].at_ms = 3_000;
        plan.clients[0].requests[0].hold_ms = 50_000;
        assert_eq!(causes(&plan), []);
    }
}

/// No renewal is sent while the owner is down. The last one is due just when the lease ends.
#[test]
fn a_lease_that_expires_at_an_importer_is_released_there() {
    let plan = r#"{"seed":293059,"nodes":1,"delay_ms":1,"ttl_ms":1468,
        "deployment":{"topology":{"shards":2},"replicas":1,"down_after_ms":870},
        "clients":[{"requests":[{"at_ms":17860,"keys":[0],"hold_ms":1500}]}],"faults":[
        {"kind":"cancelled_slot_move","node":1,"key":1,"at_ms":17860,"lasts_ms":13},
        {"kind":"unplanned_failover","node":3,"at_ms":18000,"lasts_ms":0}]}"#;
    assert_eq!(causes(&plan.parse().unwrap()), []);
}

/// A replica takes over from a primary that has lost its counter, and then a client connects.
#[test]
fn plans_keep_what_fencing_assumes_about_clocks() {
    assert_eq!(causes(&Plan::from_seed(262_688)), []);
}

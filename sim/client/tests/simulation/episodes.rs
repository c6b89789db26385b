//! Episodes: their premises are met, and plans that lack a premise are refused.

use leasehold_client_sim::{Episode, Options, Plan, Situation, Stats, simulate};
use leasehold_sim::Statistics;
use strum::VariantArray;

const NODES: &str = r#""nodes":3"#;
const SENTINEL: &str = r#""nodes":1,"deployment":{"topology":{"sentinels":2},"replicas":2}"#;
const CLUSTER: &str = r#""nodes":1,"deployment":{"topology":{"shards":2}}"#;

fn text(servers: &str, episode: &str) -> String {
    format!(
        r#"{{"seed":0,{servers},"delay_ms":5,"ttl_ms":1000,"episode":"{episode}",
        "clients":[{{"fenced":true}},{{}}]}}"#
    )
}

/// Each seed takes another course.
#[test]
#[ignore = "slow"]
fn what_should_happen_does() {
    for (servers, episode, situation) in [
        (NODES, "race", Situation::Race),
        (NODES, "bare_majority", Situation::BareMajority),
        (NODES, "cut_off_adopter", Situation::CutOffAdopter),
        (CLUSTER, "adoption_in_slot_move", Situation::AdoptionInSlotMove),
        (SENTINEL, "lossy_failover", Situation::LossyFailover),
        (SENTINEL, "lossy_failover", Situation::NoReplicas),
        (CLUSTER, "lossy_restart", Situation::LossyRestart),
    ] {
        let plan: Plan = text(servers, episode).parse().unwrap();
        let mut stats = Stats::default();
        for seed in 0..20 {
            let plan = Plan { seed, ..plan.clone() };
            let outcome = simulate(&plan);
            assert_eq!(outcome.violations, [], "{plan}");
            stats.add(&outcome.stats);
        }
        assert!(stats.situations.of(situation) > 0, "{situation:?}");
    }
}

#[test]
fn a_plan_that_lacks_a_premise_is_refused() {
    for (servers, episode, hint) in [
        (CLUSTER, "race", "at least 3 `nodes`"),
        (r#""nodes":3,"repair":false"#, "bare_majority", "needs `repair`"),
        (SENTINEL, "adoption_in_slot_move", "2 shards"),
        (CLUSTER, "lossy_failover", "Sentinels"),
        (NODES, "lossy_restart", "a `deployment`"),
    ] {
        let error = text(servers, episode).parse::<Plan>().unwrap_err().to_string();
        assert!(error.contains(hint), "{error}");
    }
}

#[test]
fn seeds_have_every_episode() {
    for &episode in Episode::VARIANTS {
        assert!((0..100).any(|seed| Plan::from_seed(seed).episode == Some(episode)), "{episode:?}");
    }
}

#[test]
fn only_results_with_episodes_must_cover_them_all() {
    let lacks_race = |stats: &Stats| {
        stats.not_covered(&Options::default(), 1_000).contains(&Situation::Race.name())
    };
    let mut stats = Stats::default();
    assert!(!lacks_race(&stats));
    stats.situations.count(Situation::LossyRestart, 0);
    assert!(lacks_race(&stats));
}

/// In the first, two rivals split the vote seven times in a row. In the second, the restart guard stops an adopter.
#[test]
#[ignore = "slow"]
fn rare_races_have_a_winner_and_a_guarded_node_wastes_no_ticket() {
    for seed in [120_417, 44_712] {
        assert_eq!(simulate(&Plan::from_seed(seed)).violations, [], "{seed}");
    }
}

//! Checks that the simulator finds no failure of the library, finds the failures of the go-redsync
//! lifecycles with their causes, and finds all mutants.

use leasehold_protocol::{Mutant, Transport};
use leasehold_sim::{
    Cause, Counter, Fault, FaultRate, Options, Plan, Profile, ReportKind, Results, campaign,
    mutant_campaigns, not_covered, simulate_plan,
};
use leasehold_world::{Lifecycle, Property};

fn run(seeds: u64, options: &Options) -> Results {
    campaign(0..seeds, options, 2, &|_| true)
}

fn of(lifecycle: Lifecycle) -> Options {
    Options { lifecycle, ..Options::default() }
}

#[test]
#[ignore = "slow"]
fn joined_breaks_no_property() {
    let options = Options::default();
    let results = run(2_000, &options);
    assert_eq!(results.stats.broken, Counter::default());
    assert_eq!(results.not_covered(), Vec::<&str>::new());
}

#[test]
fn joined_breaks_no_property_with_a_pool() {
    let options = Options { transport: Transport::Pooled, ..Options::default() };
    let results = run(1_000, &options);
    assert_eq!(results.stats.broken, Counter::default());
    assert_eq!(results.not_covered(), Vec::<&str>::new());
}

#[test]
fn issue_158_is_found() {
    let options = of(Lifecycle::Detached);
    let stats = run(1_000, &options).stats;
    assert!(stats.reports.of(ReportKind::AlreadyTaken) > 0);
    assert!(stats.already_taken.of(Cause::StrayRenewalAfterRelease) > 0);
    assert!(stats.broken.of(Property::NoStrayMessage) > 0);
    assert_eq!(not_covered(&stats, &options, leasehold_sim::ENOUGH_SEEDS), Vec::<&str>::new());
}

#[test]
#[ignore = "slow"]
fn sleep_and_double_check_do_not_fix_issue_158() {
    for lifecycle in [Lifecycle::Sleep, Lifecycle::DoubleCheck] {
        let results = run(1_000, &of(lifecycle));
        let causes = &results.stats.already_taken;
        assert!(results.failed > 0, "{lifecycle}");
        assert!(causes.of(Cause::StrayRenewalAfterRelease) > 0, "{lifecycle}");
        assert!(causes.of(Cause::ExpiredNobodyHolds) > 0, "{lifecycle}");
        assert!(causes.of(Cause::TakenByAnother) > 0, "{lifecycle}");
    }
}

#[test]
#[ignore = "slow"]
fn late_commands_are_a_cause_with_a_pool() {
    let options = Options { transport: Transport::Pooled, ..of(Lifecycle::Detached) };
    let causes = run(4_000, &options).stats.already_taken;
    assert!(causes.of(Cause::LateOrRepeatedCommand) > 0);
    assert!(causes.of(Cause::RealContention) > 0);
}

#[test]
#[ignore = "slow"]
fn every_mutant_is_killed() {
    let trials = mutant_campaigns();
    assert_eq!(trials.len(), Mutant::all().count());
    for trial in trials {
        let kill = trial.find_kill(0..10_000);
        assert!(kill.is_some(), "{} survived", trial.mutant.name());
    }
}

#[test]
fn the_error_also_occurs_with_a_single_client() {
    let options = Options { clients: Some(1), ..of(Lifecycle::Detached) };
    let causes = run(300, &options).stats.already_taken;
    assert!(causes.of(Cause::StrayRenewalAfterRelease) > 0);
    assert_eq!(causes.of(Cause::TakenByAnother), 0);
}

// ---- violated assumptions ----------------------------------------------------------------

/// Every node's clock is fast and every client's clock is slow by `rho` parts per million.
fn with_rates(seed: u64, rho: i64) -> Plan {
    let mut plan = Plan::from_seed(seed, &Options::default());
    plan.clocks.node_rates.fill(1_000_000 + rho);
    plan.clocks.client_rates.fill(1_000_000 - rho);
    plan
}

/// The limit of the drift theorem, in parts per million: d / (2T - d).
fn allowed(plan: &Plan) -> i64 {
    let (ttl, drift) = (plan.scope.config.ttl(), plan.scope.config.drift());
    drift * 1_000_000 / (2 * ttl - drift)
}

#[test]
#[ignore = "slow"]
fn the_drift_theorem_is_tight() {
    let broken = |beyond: i64| {
        let runs = (0..1_500).map(|seed| {
            let rho = allowed(&with_rates(seed, 0)) + beyond;
            simulate_plan(&with_rates(seed, rho))
        });
        runs.flat_map(|outcome| outcome.broken).map(|broken| broken.property).collect::<Vec<_>>()
    };
    assert_eq!(broken(-1), []);
    let beyond = broken(1_000);
    assert!(beyond.contains(&Property::ValidityBacked), "{beyond:?}");
}

#[test]
fn lost_data_is_found_as_the_cause() {
    let outcomes = (0..1_500).map(|seed| {
        let profile = Profile::Only(Fault::Amnesia);
        let plan = Plan::from_seed(seed, &Options { profile, ..of(Lifecycle::Detached) });
        simulate_plan(&plan)
    });
    assert!(
        outcomes.map(|outcome| outcome.stats.already_taken.of(Cause::NodeLostState)).sum::<u64>()
            > 0
    );
}

/// Servers' clocks jump by up to two TTLs.
fn with_jumps(seed: u64, options: &Options) -> Plan {
    let mut plan = Plan::from_seed(seed, options);
    let max_duration = 2 * plan.scope.config.ttl();
    plan.faults[Fault::Jump] = FaultRate { ppm: 20_000, max_count: u8::MAX, max_duration };
    plan
}

#[test]
fn clock_jumps_are_found_as_the_cause() {
    let outcomes = (0..500).map(|seed| simulate_plan(&with_jumps(seed, &of(Lifecycle::Detached))));
    let causes = outcomes.map(|outcome| outcome.stats.already_taken.of(Cause::NodeClockAhead));
    assert!(causes.sum::<u64>() > 0);
}

#[test]
fn joined_breaks_if_an_assumption_is_violated() {
    let outcomes = (0..1_000).map(|seed| simulate_plan(&with_jumps(seed, &Options::default())));
    assert!(outcomes.filter(|outcome| !outcome.broken.is_empty()).count() > 0);
}

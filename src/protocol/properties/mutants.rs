//! The properties detect every mutant of the state machine.

use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;

/// The number of scripts that are tried with each mutant.
const SCRIPTS: usize = 20_000;

/// Every property of a lease.
fn properties() -> Vec<(&'static str, Property<Ticks>)> {
    [belief::all(), deadlines::all(), commands::all(), rounds::all(), symmetry::all()].concat()
}

/// The first property that fails for one of the scripts with `mutant`, if any.
fn failing_property(mutant: Option<Mutant>) -> Option<&'static str> {
    let mut runner = TestRunner::deterministic();
    let strategy = (any_config(2..=12), any_script());
    let properties = properties();
    (0..SCRIPTS).find_map(|_| {
        let tree = strategy.new_tree(&mut runner).ok()?;
        let (config, script) = tree.current();
        let transitions = run_script::<Ticks>(mutant, &config, &script);
        let failing =
            properties.iter().find(|(_, property)| property(&config, &transitions).is_err());
        failing.map(|(name, _)| *name)
    })
}

/// Whether the mutant changes the part of the state machine that these tests run. The others change the
/// hand-over, the scripts that run on servers, or what decides about the inputs of the lease: the restart
/// guard and the schedule of renewals.
fn changes_the_state_machine(mutant: Mutant) -> bool {
    match mutant {
        Mutant::ReleaseAnyValue
        | Mutant::ExtendAnyValue
        | Mutant::ExtendRecreates
        | Mutant::ExtendAddsTtl
        | Mutant::GuardOwnTtl
        | Mutant::NoRetryAfterFailure => false,
        // No script hands a lease over. The checker and the simulator detect these.
        Mutant::HandOverUndrained
        | Mutant::BelievesAfterHandOver
        | Mutant::ReleaseAfterHandOver
        | Mutant::AdoptOnTrust
        | Mutant::AdoptAnyValue
        | Mutant::AdoptRecreates => false,
        Mutant::QuorumLessOne
        | Mutant::QuorumHalf
        | Mutant::NoDrift
        | Mutant::FromFirstAnswer
        | Mutant::FromRoundEnd
        | Mutant::BelievesAtEnd
        | Mutant::ExtendAfterExpiry
        | Mutant::LossToldLate
        | Mutant::MissingIsForeign
        | Mutant::ForeignIsGranted
        | Mutant::LateAnswersCount
        | Mutant::SilenceIsNo
        | Mutant::RenewWhileStopping
        | Mutant::NoKillAfterReset
        | Mutant::ReleaseBeforeDrain
        | Mutant::DenyWithoutRelease
        | Mutant::StopWithoutRelease
        | Mutant::ReleaseOnlyOnce
        | Mutant::ReleasedTooEarly
        | Mutant::UnsettledIsEmpty
        | Mutant::AcquiredTooLate
        | Mutant::RefusedKillIsDone
        | Mutant::RenewsTwice
        | Mutant::ReleaseWithoutLimit => true,
    }
}

#[test]
#[ignore = "slow"]
fn every_mutant_of_the_state_machine_breaks_a_property() {
    assert_eq!(failing_property(None), None);
    for mutant in Mutant::all().filter(|mutant| changes_the_state_machine(*mutant)) {
        assert!(failing_property(Some(mutant)).is_some(), "{}", mutant.name());
    }
}

#[test]
#[ignore = "runs every property to its end for each mutant"]
fn no_other_mutant_breaks_a_property() {
    let others = Mutant::all().filter(|mutant| !changes_the_state_machine(*mutant));
    for mutant in others.step_by(leasehold_test_size::sized(5, 1)) {
        assert_eq!(failing_property(Some(mutant)), None, "{}", mutant.name());
    }
}

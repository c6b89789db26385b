//! Checks exact numbers of states, that mutants are found, and that stopped searches are marked.

use leasehold_model::scopes::mutants::{MutantScope, mutant_scopes};
use leasehold_model::scopes::{Case, Group, Overrides, ScopeName};
use leasehold_model::{Broken, CaseReport, Control, check_case, shortest};
use leasehold_protocol::Mutant;
use leasehold_world::{Lifecycle, Property, Role, Scope, Settings, Trace, replay};

fn control<'a>() -> Control<'a> {
    Control { threads: 2, progress: &|_| true, cross_check_up_to: 300_000 }
}

fn check(settings: Settings) -> CaseReport {
    check_case(&Scope::new(settings).unwrap(), &control()).unwrap()
}

fn hazards_of(lifecycle: Lifecycle) -> impl Iterator<Item = Case> {
    ScopeName::Quick
        .cases(Overrides::default())
        .into_iter()
        .filter(move |case| case.group == Group::Hazards && case.lifecycle == lifecycle)
}

fn default_settings() -> Settings {
    hazards_of(Lifecycle::Joined).next().unwrap().settings
}

/// Two clients that only acquire, or of which the first also renews.
fn contended(renewals: u8, stops: bool) -> Settings {
    Settings {
        ttl: 3,
        renew_every: 1,
        node_timeout: 2,
        release_within: 1,
        roles: vec![
            Role { starts: 1, renewals, stops: false, ..Role::default() },
            Role { starts: 1, renewals: 0, stops, ..Role::default() },
        ],
        ..default_settings()
    }
}

fn broken(report: &CaseReport) -> Vec<Property> {
    broken_of(&report.broken)
}

/// A change that alters one of these numbers must explain why.
#[test]
#[ignore = "slow"]
fn joined_holds_with_these_numbers_of_states() {
    let counts = [26_598, 23_160, 23_344, 21_077];
    for (case, states) in hazards_of(Lifecycle::Joined).zip(counts) {
        let report = check(case.settings.clone());
        assert_eq!(broken(&report), [], "{}", case.name());
        assert_eq!(report.not_covered, Vec::<&str>::new(), "{}", case.name());
        assert_eq!(report.unique, states, "{}", case.name());
        assert_eq!(report.cross_checked, Some(states), "{}", case.name());
        assert!(!report.truncated);
    }
}

#[test]
fn the_number_of_threads_does_not_change_the_report() {
    let scope = Scope::new(default_settings()).unwrap();
    let one = check_case(&scope, &Control { threads: 1, ..control() }).unwrap();
    assert_eq!(one, check(default_settings()));
}

/// Checks that `mutant` breaks `property`, with a counterexample that can be replayed, and that
/// nothing breaks in the same scope without the mutant.
fn assert_killed(mutant: Mutant, property: Property, settings: Settings) {
    let sound = check(settings.clone());
    assert_eq!(broken(&sound), [], "without the mutant, under {settings:?}");
    let scope =
        Scope::new(Settings { mutant: Some(mutant.name().to_owned()), ..settings }).unwrap();
    let found = shortest(&scope, &[property], &control()).unwrap().broken;
    assert_eq!(broken_of(&found), [property], "{mutant:?} survived");
    assert_replays(&found[0].trace);
}

fn broken_of(found: &[Broken]) -> Vec<Property> {
    found.iter().map(|broken| broken.property).collect()
}

/// Checks that the trace survives being written and read, and that its last step breaks the
/// property it names.
fn assert_replays(trace: &Trace) {
    let read: Trace = trace.to_string().parse().unwrap();
    let replayed = replay(&read).unwrap();
    let property = trace.breaks.unwrap();
    assert!(replayed.broken.contains(&(trace.steps.len(), property)), "{trace}");
}

#[test]
#[ignore = "slow"]
fn a_quorum_of_one_less_breaks_exclusion() {
    assert_killed(Mutant::QuorumLessOne, Property::WindowExclusion, contended(0, false));
}

#[test]
fn an_extension_after_expiry_delays_the_loss_report() {
    assert_killed(Mutant::ExtendAfterExpiry, Property::LossTold, default_settings());
}

#[test]
fn an_extension_after_expiry_breaks_continuity() {
    let extend = "touch_or_set".to_owned();
    let settings = Settings { extend, nodes: 1, ..contended(1, true) };
    assert_killed(Mutant::ExtendAfterExpiry, Property::Continuity, settings);
}

#[test]
fn a_renewal_after_the_stop_is_found() {
    assert_killed(Mutant::RenewWhileStopping, Property::NoRenewalAfterStop, default_settings());
}

#[test]
#[ignore = "slow"]
fn validity_from_the_end_of_the_round_is_not_backed() {
    assert_killed(Mutant::FromRoundEnd, Property::ValidityBacked, default_settings());
    assert_killed(Mutant::FromRoundEnd, Property::WindowExclusion, contended(0, false));
}

#[test]
#[ignore = "slow"]
fn without_kill_a_reset_leaves_an_orphan() {
    let mut settings = default_settings();
    settings.faults.resets = 1;
    assert_killed(Mutant::NoKillAfterReset, Property::NoLeftover, settings);
}

#[test]
fn a_release_that_does_not_wait_leaves_an_orphan_in_a_pool() {
    let settings = Settings { transport: "pooled".to_owned(), ..default_settings() };
    assert_killed(Mutant::ReleaseBeforeDrain, Property::NoOrphan, settings);
}

/// Mutants that endanger no lock: they clean up too little, or tell the user something wrong.
#[test]
#[ignore = "slow"]
fn mutants_of_the_clean_up_and_of_the_reports_are_found() {
    let properties = [Property::ReleasesSent, Property::RenewalsRetried, Property::TrueReports];
    let scopes: Vec<MutantScope> = mutant_scopes()
        .into_iter()
        .filter(|scope| {
            properties.contains(&scope.property) || scope.mutant == Mutant::AcquiredTooLate
        })
        .collect();
    for MutantScope { mutant, property, settings, .. } in scopes {
        assert_eq!(check(settings.clone()).not_covered, Vec::<&str>::new(), "{mutant:?}");
        assert_killed(mutant, property, settings);
    }
}

/// Without the assumptions of Redlock exclusion breaks, and with a drift allowance it holds.
#[test]
#[ignore = "slow"]
fn exclusion_needs_its_assumptions() {
    let exclusion_breaks = |change: &dyn Fn(&mut Settings)| {
        let mut settings = Settings { nodes: 1, ..contended(0, false) };
        change(&mut settings);
        let scope = Scope::new(settings).unwrap();
        let found = shortest(&scope, &[Property::WindowExclusion], &control()).unwrap().broken;
        found.iter().for_each(|broken| assert_replays(&broken.trace));
        !found.is_empty()
    };
    assert!(exclusion_breaks(&|settings| {
        settings.nodes = 3;
        settings.faults.node_slips = 1;
    }));
    assert!(exclusion_breaks(&|settings| settings.faults.client_slips = 1));
    assert!(exclusion_breaks(&|settings| settings.faults.crashes_losing = 1));
    assert!(!exclusion_breaks(&|settings| settings.faults.crashes_keeping = 1));
    assert!(!exclusion_breaks(&|settings| {
        settings.faults.node_slips = 1;
        settings.drift_floor = 1;
    }));
}

#[test]
fn a_stopped_search_is_marked_as_truncated() {
    let control = Control { threads: 2, progress: &|_| false, cross_check_up_to: 0 };
    let report = check_case(&Scope::new(contended(1, true)).unwrap(), &control).unwrap();
    assert!(report.truncated);
}

#[test]
fn unsupported_sizes_are_refused() {
    let scope = Scope::new(Settings { nodes: 7, ..default_settings() }).unwrap();
    let error = check_case(&scope, &control()).unwrap_err().to_string();
    assert_eq!(
        error,
        "nodes: 7, clients: 1; choose 1 to 5 nodes with 1 or 2 clients, or up to 3 nodes with 3 \
         clients"
    );
}

#[test]
fn a_ticket_is_adopted_twice_only_if_the_exchange_creates_keys() {
    let giver = Role { starts: 1, hands_over: true, ..Role::default() };
    let adopter = Role { starts: 2, stops: true, adopts: true, ..Role::default() };
    let roles = vec![giver, adopter];
    for mutant in [None, Some(Mutant::AdoptRecreates.name().to_owned())] {
        let is_mutated = mutant.is_some();
        let settings = Settings { nodes: 1, roles: roles.clone(), mutant, ..contended(0, false) };
        assert_eq!(check(settings).seen_broken.contains(&Property::AdoptedOnce), is_mutated);
    }
}

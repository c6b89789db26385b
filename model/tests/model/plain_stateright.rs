//! Plain stateright, with the named properties of `WorldModel`, must agree with the fast search.

use std::collections::BTreeSet;

use leasehold_model::{Control, Reduction, WorldModel, dfs};
use leasehold_protocol::{Extend, Mutant, Transport};
use leasehold_world::calm::Calm;
use leasehold_world::lifecycle::{Calls, OnCancel, Operation, Tasks, WorkEnds};
use leasehold_world::{
    ClientSet, Faults, Lifecycle, Property, PropertySet, Role, Scope, Settings, covered,
};
use stateright::{Checker, Expectation, Model};
use strum::VariantArray;

#[path = "../../examples/detached_renewer.rs"]
mod example;

const CONTROL: Control<'_> = Control { threads: 1, progress: &|_| true, cross_check_up_to: 0 };

/// No search violates these: the checker has no calm phase, and the contract is not checked for mutants.
const NEVER_VIOLATED: PropertySet =
    PropertySet::PROGRESS.or(PropertySet::of(&[Property::Contract]));

/// The result of a search, by the names of properties and situations.
#[derive(Debug, Default, PartialEq)]
struct Verdict {
    states: usize,
    violated: Vec<&'static str>,
    kept: Vec<&'static str>,
    reached: Vec<&'static str>,
    not_reached: Vec<&'static str>,
}

/// Each size of the world takes seconds to compile, so all scopes share one that has room for them.
/// The stronger reductions would rename the nodes and clients that a scope does not use.
fn model(scope: &Scope) -> WorldModel<3, 2> {
    WorldModel::new(scope.clone(), Reduction::Time)
}

fn fast_search(scope: &Scope) -> Verdict {
    let found = dfs::search(&model(scope), &CONTROL);
    let properties = PropertySet::of_scope(scope);
    let violated: PropertySet = found.broken.into_iter().collect();
    let situations = properties.filter_map(Property::situation);
    Verdict {
        states: found.unique,
        violated: violated.map(Property::name).collect(),
        kept: properties.without(violated).map(Property::name).collect(),
        reached: situations.filter(|it| !found.not_covered.contains(it)).collect(),
        not_reached: found.not_covered,
    }
}

/// Stateright ends early only if every `always` is violated, so it visits all states too.
fn plain_search(scope: &Scope) -> Verdict {
    let checker = model(scope).checker().spawn_dfs().join();
    let discoveries = checker.discoveries();
    // Verdicts cannot tell apart two properties that always go together, but their states can.
    for &property in Property::VARIANTS {
        if let Some(path) = discoveries.get(property.name()) {
            assert!(!property.holds(path.last_state(), scope), "{property:?} is not violated");
        }
        if let Some(path) = property.situation().and_then(|it| discoveries.get(it)) {
            let reached = covered(PropertySet::ALL, ClientSet::ALL, path.last_state(), scope);
            assert!(reached.contains(property), "the situation of {property:?} is not reached");
        }
    }
    let mut verdict = Verdict { states: checker.unique_state_count(), ..Verdict::default() };
    for property in Model::properties(checker.model()) {
        let list = match (property.expectation, discoveries.contains_key(property.name)) {
            (Expectation::Always, true) => &mut verdict.violated,
            (Expectation::Always, false) => &mut verdict.kept,
            (Expectation::Sometimes, true) => &mut verdict.reached,
            (Expectation::Sometimes, false) => &mut verdict.not_reached,
            (Expectation::Eventually, _) => panic!("stateright's `eventually` misses cycles"),
        };
        list.push(property.name);
    }
    verdict
}

#[test]
fn both_searches_agree_on_every_property() {
    let mut verdicts = Vec::new();
    let scopes = [library_and_mutants(), competing_clients(), hand_overs(), other_lifecycles()];
    for settings in scopes.into_iter().flatten() {
        let scope = Scope::new(settings).unwrap();
        let verdict = plain_search(&scope);
        assert_eq!(verdict, fast_search(&scope), "{:?}", scope.settings());
        verdicts.push(verdict);
    }

    // A condition that never changes its answer could belong to any property.
    let mut missing = Vec::new();
    for &property in Property::VARIANTS {
        let name = property.name();
        if !verdicts.iter().any(|it| it.kept.contains(&name)) {
            missing.push(format!("keeps {name:?}"));
        }
        if NEVER_VIOLATED.contains(property) {
            continue;
        }
        if !verdicts.iter().any(|it| it.violated.contains(&name)) {
            missing.push(format!("violates {name:?}"));
        }
        if let Some(situation) = property.situation()
            && !verdicts.iter().any(|it| it.reached.contains(&situation))
        {
            missing.push(format!("reaches {situation:?}"));
        }
    }
    assert!(missing.is_empty(), "add a scope that {}", missing.join(", and one that "));
}

/// Stateright keeps its discoveries by name, so two properties with one name would hide each other.
#[test]
fn all_names_and_situations_differ() {
    let mut seen = BTreeSet::new();
    let situations = PropertySet::ALL.filter_map(Property::situation);
    for name in PropertySet::ALL.map(Property::name).chain(situations) {
        assert!(seen.insert(name), "{name:?} occurs twice");
    }
}

#[test]
fn the_example_finds_the_detached_renewer_and_passes_the_join() {
    example::main().unwrap();
}

/// One node, and one client that acquires, renews once and stops.
fn joined() -> Settings {
    let roles = vec![Role { stops: true, ..holder(1) }];
    Settings { ttl: 3, node_timeout: 2, roles, ..Settings::default() }
}

fn mutant(mutant: Mutant) -> Settings {
    Settings { mutant: Some(mutant.name().to_owned()), ..joined() }
}

/// A client that acquires once, and holds the lock until it expires.
fn holder(renewals: u8) -> Role {
    Role { starts: 1, renewals, ..Role::default() }
}

fn library_and_mutants() -> Vec<Settings> {
    let retrying =
        |settings| Settings { ttl: 4, node_timeout: 1, roles: vec![holder(2)], ..settings };
    let overflowing = Settings {
        ttl: 10,
        node_timeout: 1,
        roles: vec![holder(8)],
        ..mutant(Mutant::RenewsTwice)
    };
    vec![
        Settings { nodes: 2, ..joined() },
        mutant(Mutant::LossToldLate),
        mutant(Mutant::SilenceIsNo),
        mutant(Mutant::RenewWhileStopping),
        mutant(Mutant::StopWithoutRelease),
        mutant(Mutant::ReleasedTooEarly),
        mutant(Mutant::ExtendAddsTtl),
        mutant(Mutant::ReleaseWithoutLimit),
        Settings {
            transport: Transport::Pooled.name().to_owned(),
            ..mutant(Mutant::ReleaseBeforeDrain)
        },
        retrying(joined()),
        retrying(mutant(Mutant::NoRetryAfterFailure)),
        Settings { renews_any_time: true, ..overflowing },
        // With a silent node, `waits_for_all_nodes` applies.
        Settings {
            nodes: 3,
            roles: vec![holder(0)],
            calm: Some(Calm { silent_nodes: 1 }),
            ..joined()
        },
    ]
}

fn competing_clients() -> Vec<Settings> {
    let two = |settings| Settings { roles: vec![holder(1), holder(0)], ..settings };
    let heals = Faults { heals: 1, ..Faults::default() };
    let healing =
        |settings| Settings { faults: heals, roles: vec![holder(1), Role::default()], ..settings };
    let amnesia = Faults { crashes_losing: 1, ..Faults::default() };
    let guarded =
        |max_ttl, settings| Settings { rivals: true, faults: amnesia, max_ttl, ..settings };
    vec![
        two(joined()),
        two(mutant(Mutant::ForeignIsGranted)),
        two(recreating(mutant(Mutant::ExtendAfterExpiry))),
        healing(joined()),
        healing(mutant(Mutant::ExtendAddsTtl)),
        Settings { rivals: true, ..mutant(Mutant::ReleaseAnyValue) },
        guarded(None, joined()),
        guarded(Some(3), joined()),
        guarded(Some(5), mutant(Mutant::GuardOwnTtl)),
    ]
}

fn hand_overs() -> Vec<Settings> {
    let giver = |starts| Role { starts, hands_over: true, ..Role::default() };
    let adopter = |starts| Role { starts, adopts: true, ..Role::default() };
    vec![
        Settings { nodes: 3, roles: vec![giver(1)], ..joined() },
        Settings { roles: vec![giver(1), adopter(1)], ..mutant(Mutant::ReleaseAfterHandOver) },
        Settings { roles: vec![giver(1), adopter(2)], ..mutant(Mutant::AdoptRecreates) },
        Settings { roles: vec![giver(2), adopter(1)], ..mutant(Mutant::AdoptRecreates) },
    ]
}

fn other_lifecycles() -> Vec<Settings> {
    use Operation::{Cancel, Join, Release};
    let detached = || Settings { lifecycle: Lifecycle::Detached.name().to_owned(), ..joined() };
    let joining = |calls| custom(&[Cancel, Join, Release], calls);
    let cancels = Faults { cancels: 1, ..Faults::default() };
    let abandons = Calls { on_cancel: Some(OnCancel::KeepsRenewing), ..Calls::default() };
    let late = || joining(Calls { accepts_late_replies: true, ..Calls::default() });
    let tying = || Settings {
        nodes: 2,
        roles: vec![holder(0)],
        ..joining(Calls { hangs_on_ties: true, ..Calls::default() })
    };
    let overrunning = |other| Settings {
        work_ends: Some(WorkEnds::Never),
        roles: vec![holder(0), other],
        ..joining(Calls::default())
    };
    vec![
        detached(),
        Settings { transport: Transport::Pooled.name().to_owned(), ..recreating(detached()) },
        custom(&[Join, Cancel, Release], Calls::default()),
        recreating(custom(&[Cancel, Release], Calls::default())),
        Settings { faults: cancels, ..joining(abandons) },
        Settings { faults: cancels, renewal_timeout: Some(1), ..recreating(late()) },
        Settings { node_timeout: 4, ..late() },
        overrunning(holder(0)),
        overrunning(Role::default()),
        Settings { rivals: true, ..tying() },
        Settings { calm: Some(Calm::default()), ..tying() },
    ]
}

fn custom(stop: &[Operation], calls: Calls) -> Settings {
    let tasks =
        Tasks { renewer: vec![Operation::Extend], stop: stop.to_vec(), calls, ..Tasks::default() };
    Settings { lifecycle: Lifecycle::Custom.name().to_owned(), tasks: Some(tasks), ..joined() }
}

/// With a renewal that sets a missing key.
fn recreating(settings: Settings) -> Settings {
    Settings { extend: Extend::TouchOrSet.name().to_owned(), ..settings }
}

//! Checks that no reduction changes a verdict, and that each merges exactly the states it should.

use std::collections::BTreeSet;

use leasehold_model::bfs::{Search, Until, search};
use leasehold_model::concretize::concretize;
use leasehold_model::description::Description;
use leasehold_model::scopes::{Group, Overrides, ScopeName};
use leasehold_model::{Control, Outcome, Reduction, TickWorld, WorldModel, dfs, search_case};
use leasehold_protocol::{Extend, Mutant, Ticks, Transport};
use leasehold_test_size::{seeds, sized};
use leasehold_world::{Faults, Lifecycle, Property, Role, Scope, Settings, Step, Trace};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

const CONTROL: Control<'_> = Control { threads: 1, progress: &|_| true, cross_check_up_to: 0 };

fn small(lifecycle: Lifecycle, extend: Extend, transport: Transport) -> Settings {
    let cases = ScopeName::Quick.cases(Overrides::default());
    let mut settings = cases
        .into_iter()
        .find(|case| {
            (case.lifecycle, case.extend, case.transport) == (lifecycle, extend, transport)
        })
        .unwrap()
        .settings;
    settings.nodes = 2;
    settings.ttl = 3;
    settings.renew_every = 1;
    settings.node_timeout = 1;
    settings.release_within = 1;
    settings
}

fn run<const N: usize, const C: usize>(settings: &Settings, by: Reduction) -> Search<N, C> {
    let model = WorldModel::<N, C>::new(Scope::new(settings.clone()).unwrap(), by);
    let found = search(&model, &Until::Exhausted, &CONTROL);
    assert_eq!(found.outcome, Outcome::Exhausted);
    found
}

fn verdicts<const N: usize, const C: usize>(search: &Search<N, C>) -> BTreeSet<Property> {
    search.broken().collect()
}

/// Compares the unreduced search with the reduced ones. All have the same verdicts. With names reduced, counterexamples also have the same lengths, and there are as many
/// states as there are equivalence classes among the unreduced ones.
fn compare<const N: usize, const C: usize>(settings: &Settings) -> (usize, usize, usize) {
    let scope = Scope::new(settings.clone()).unwrap();
    let time = run::<N, C>(settings, Reduction::Time);
    let names = run::<N, C>(settings, Reduction::Names);
    let order = run::<N, C>(settings, Reduction::Order);
    assert_eq!(verdicts(&time), verdicts(&names), "{settings:?}");
    assert_eq!(verdicts(&time), verdicts(&order), "{settings:?}");
    // The checker may search a larger world than `N`.
    assert_eq!(search_case(&scope, &CONTROL).unwrap().unique, order.unique(), "{settings:?}");
    let classes: BTreeSet<_> = time.states().map(|state| state.canonical(&scope)).collect();
    assert_eq!(classes.len(), names.unique(), "{settings:?}");
    let met: BTreeSet<_> = time
        .states()
        .map(|state| after_invisible_steps(*state, &scope).canonical(&scope))
        .collect();
    assert!(met.len() >= order.unique(), "{settings:?}");
    let exclusion = run::<N, C>(settings, Reduction::Exclusion);
    let to_two_holders =
        |search: &Search<N, C>| search.path_to(Property::WindowExclusion).map(|path| path.len());
    assert_eq!(to_two_holders(&exclusion), to_two_holders(&time), "{settings:?}");
    for property in verdicts(&time) {
        let length = |search: &Search<N, C>| search.path_to(property).map(|path| path.len());
        assert_eq!(length(&time), length(&names), "{property:?}");
        assert!(length(&order) <= length(&time), "{property:?}");
    }
    (time.unique(), names.unique(), order.unique())
}

fn after_invisible_steps<const N: usize, const C: usize>(
    mut world: TickWorld<N, C>,
    scope: &Scope,
) -> TickWorld<N, C> {
    world.take_invisible_steps(scope);
    world
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_every_lifecycle_extend_and_transport() {
    for lifecycle in Lifecycle::ALL {
        for extend in [Extend::Touch, Extend::TouchOrSet] {
            for transport in [Transport::Fifo, Transport::Pooled] {
                compare::<2, 1>(&small(lifecycle, extend, transport));
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_every_mutant_and_fault() {
    for mutant in Mutant::all() {
        for transport in [Transport::Fifo, Transport::Pooled] {
            let mut settings = small(Lifecycle::Joined, Extend::Touch, transport);
            settings.mutant = Some(mutant.name().to_owned());
            settings.faults.resets = 1;
            compare::<2, 1>(&settings);
            settings.faults.resets = 0;
            settings.faults.pauses = 1;
            compare::<2, 1>(&settings);
            settings.faults.pauses = 0;
            settings.faults.refusals = 1;
            compare::<2, 1>(&settings);
        }
    }
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_with_rivals() {
    for lifecycle in [Lifecycle::Detached, Lifecycle::Joined] {
        for transport in [Transport::Fifo, Transport::Pooled] {
            let settings = Settings { rivals: true, ..small(lifecycle, Extend::Touch, transport) };
            compare::<2, 1>(&settings);
        }
    }
    for mutant in [None, Some(Mutant::GuardOwnTtl), Some(Mutant::ReleaseAnyValue)] {
        let mut settings = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
        (settings.rivals, settings.ttl, settings.max_ttl) = (true, 2, Some(3));
        settings.mutant = mutant.map(|mutant| mutant.name().to_owned());
        settings.faults.crashes_losing = 1;
        compare::<2, 1>(&settings);
    }
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_planned_failovers() {
    for confirmations in [0, 1] {
        let mut settings = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
        settings.faults.failovers = 1;
        settings.planned_failovers = true;
        settings.replicas = 1;
        settings.confirmations = confirmations;
        settings.roles[0].renewals = 0;
        compare::<2, 1>(&settings);
        settings.nodes = 1;
        settings.roles = vec![settings.roles[0]; 2];
        compare::<1, 2>(&settings);
    }
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_two_clients_with_clock_slips() {
    let mut settings = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
    let role = Role { starts: 1, renewals: 0, stops: true, ..Role::default() };
    settings.roles = vec![role, role];
    settings.ttl = 2;
    settings.faults.node_slips = 1;
    compare::<2, 2>(&settings);
}

/// The checker searches two nodes in a world that has room for three.
#[test]
fn an_unused_node_changes_no_count_and_no_trace() {
    fn outcome<const N: usize>(settings: &Settings) -> (usize, Vec<Trace>) {
        let model =
            WorldModel::<N, 1>::new(Scope::new(settings.clone()).unwrap(), Reduction::Names);
        let found = run::<N, 1>(settings, Reduction::Names);
        let trace = |property| concretize(&model, &found.path_to(property).unwrap(), property);
        (found.unique(), found.broken().map(|property| trace(property).unwrap()).collect())
    }

    let none = Faults::default();
    for faults in [
        Faults { resets: 1, ..none },
        Faults { crashes_losing: 1, ..none },
        Faults { node_slips: 1, ..none },
        Faults { client_slips: 1, ..none },
        Faults { heals: 1, ..none },
    ] {
        for lifecycle in [Lifecycle::Detached, Lifecycle::Joined] {
            let settings = Settings { faults, ..small(lifecycle, Extend::Touch, Transport::Fifo) };
            assert_eq!(outcome::<3>(&settings), outcome::<2>(&settings), "{settings:?}");
        }
    }
}

/// If clients have the same role, it doesn't matter which of them survives the others.
#[test]
fn clients_with_the_same_role_are_interchangeable() {
    let mut settings = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
    let role = Role { starts: 1, renewals: 0, stops: false, ..Role::default() };
    settings.roles = vec![role, role];
    settings.nodes = 1;
    settings.ttl = 2;
    settings.faults.heals = 1;
    compare::<1, 2>(&settings);
    settings.transport = Transport::Pooled.name().to_owned();
    compare::<1, 2>(&settings);
}

/// The scope that shows exclusion is too large for the tests above.
#[test]
#[ignore = "takes many minutes"]
fn exclusion_holds_without_the_reduction_by_order_nightly() {
    let cases = ScopeName::Only(Group::Exclusion).cases(Overrides::default());
    let name = "exclusion/joined/touch/fifo";
    let case = cases.into_iter().find(|case| case.name() == name).unwrap();
    let model = WorldModel::<3, 2>::new(Scope::new(case.settings).unwrap(), Reduction::Names);
    let found = dfs::search(&model, &Control { threads: 2, ..CONTROL });
    assert_eq!(found.unique, 174_606_149);
    assert_eq!((found.broken, found.not_covered, found.truncated), (vec![], vec![], false));
}

/// It doesn't matter at what time a client starts.
#[test]
fn the_start_time_does_not_split_states() {
    for lifecycle in Lifecycle::ALL {
        let settings = small(lifecycle, Extend::Touch, Transport::Fifo);
        let model = WorldModel::<2, 1>::new(Scope::new(settings).unwrap(), Reduction::Names);
        let started_at = |ticks: i64| {
            let mut world = model.start();
            let even = Step::Advance { nodes: [Ticks(1); 2], clients: [Ticks(1); 1] };
            for step in (0..ticks).map(|_| even).chain([Step::Start(0)]) {
                let _ = world.apply(&model.scope, step);
            }
            model.canonicalize(&mut world);
            world
        };
        for ticks in 1..20 {
            assert_eq!(started_at(ticks), started_at(0), "{lifecycle} after {ticks}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_a_hand_over() {
    let giver = Role { starts: 2, renewals: 1, hands_over: true, ..Role::default() };
    let adopter = Role { starts: 1, stops: true, adopts: true, ..Role::default() };
    let small = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
    for mutant in [None, Some(Mutant::AdoptRecreates), Some(Mutant::ReleaseAfterHandOver)] {
        let mutant = mutant.map(|mutant| mutant.name().to_owned());
        let roles = vec![giver, adopter];
        compare::<1, 2>(&Settings { nodes: 1, roles, mutant, ..small.clone() });
    }
}

/// The next lease may start while the renewal task of the previous one is still running.
#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_overlapping_leases() {
    for lifecycle in [Lifecycle::Detached, Lifecycle::DoubleCheck] {
        for transport in [Transport::Fifo, Transport::Pooled] {
            let mut settings = small(lifecycle, Extend::Touch, transport);
            settings.nodes = 1;
            settings.roles = vec![Role { starts: 2, renewals: 2, stops: true, ..Role::default() }];
            settings.faults.overlaps = 1;
            settings.faults.stalls = 1;
            let with = compare::<1, 1>(&settings);
            settings.faults.overlaps = 0;
            let without = compare::<1, 1>(&settings);
            assert!(with > without, "{lifecycle} {transport}: {with:?} {without:?}");
        }
    }
}

#[test]
fn renaming_three_nodes_merges_almost_six_states_into_one() {
    let mut settings = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
    settings.nodes = 3;
    let (time, names, order) = compare::<3, 1>(&settings);
    // Renaming three nodes merges up to 3! = 6 states; the reduction by order merges more.
    assert!(time < 6 * names && time * 2 > 9 * names, "{time} {names} {order}");
    assert!(order < names);
}

/// Renaming nodes and clients before a step gives the same state as renaming them after it.
#[test]
#[ignore = "slow"]
fn names_commute_with_steps() {
    let mut settings = small(Lifecycle::Joined, Extend::Touch, Transport::Fifo);
    let role = Role { starts: 1, renewals: 1, stops: true, ..Role::default() };
    settings.roles = vec![role, role];
    settings.ttl = 2;
    settings.faults.heals = 1;
    let scope = Scope::new(settings.clone()).unwrap();
    let states = run::<2, 2>(&settings, Reduction::Order);
    for world in states.states().step_by(97) {
        let mut steps = Vec::new();
        world.enabled(&scope, &mut steps);
        for step in steps {
            let mut there = *world;
            let _ = there.apply(&scope, step);
            let mut renamed = world.with_nodes(&[1, 0]).with_clients(&[1, 0]);
            assert!(renamed.permits(&scope, &swapped(step)), "{step}");
            let _ = renamed.apply(&scope, swapped(step));
            assert_eq!(there.canonical(&scope), renamed.canonical(&scope), "{step}");
        }
    }
}

/// Returns the same step with both nodes and both clients exchanged.
fn swapped<I: Copy>(step: Step<I, 2, 2>) -> Step<I, 2, 2> {
    let other = |index: u8| 1 - index;
    match step {
        Step::Start(c) => Step::Start(other(c)),
        Step::Tick(c) => Step::Tick(other(c)),
        Step::Stop(c) => Step::Stop(other(c)),
        Step::HandOver(c) => Step::HandOver(other(c)),
        Step::Adopt(c) => Step::Adopt(other(c)),
        Step::Task(c, task) => Step::Task(other(c), task),
        Step::Stall(c) => Step::Stall(other(c)),
        Step::Pause(c) => Step::Pause(other(c)),
        Step::Resume(c) => Step::Resume(other(c)),
        Step::Run { client, node, index } => {
            Step::Run { client: other(client), node: other(node), index }
        }
        Step::Reply { client, node, index } => {
            Step::Reply { client: other(client), node: other(node), index }
        }
        Step::Reset { client, node } => Step::Reset { client: other(client), node: other(node) },
        Step::Connect { client, node } => {
            Step::Connect { client: other(client), node: other(node) }
        }
        Step::Crash { node, keeps } => Step::Crash { node: other(node), keeps },
        Step::Heal(c) => Step::Heal(other(c)),
        Step::Resend { client, node, index } => {
            Step::Resend { client: other(client), node: other(node), index }
        }
        Step::Refuse { client, node, index } => {
            Step::Refuse { client: other(client), node: other(node), index }
        }
        Step::LoseScripts(node) => Step::LoseScripts(other(node)),
        Step::LoadScripts(node) => Step::LoadScripts(other(node)),
        Step::MeetRival { client, node, index } => {
            Step::MeetRival { client: other(client), node: other(node), index }
        }
        Step::Restart(node) => Step::Restart(other(node)),
        Step::Replicate(node) => Step::Replicate(other(node)),
        Step::Promote(node) => Step::Promote(other(node)),
        Step::Follow { client, node } => Step::Follow { client: other(client), node: other(node) },
        Step::FailOver(node) => Step::FailOver(other(node)),
        Step::Advance { nodes: [a, b], clients: [c, d] } => {
            Step::Advance { nodes: [b, a], clients: [d, c] }
        }
    }
}

/// `needed` and some of `others` in any order, with or without the mutex around some of them.
fn steps(
    needed: &'static str,
    others: &'static [&str],
) -> impl Strategy<Value = Vec<&'static str>> {
    let chosen = subsequence(others, 0..=others.len());
    let steps = chosen.prop_map(move |others| [vec![needed], others].concat()).prop_shuffle();
    (steps, proptest::option::of((0..4_usize, 0..4_usize))).prop_map(|(mut steps, mutex)| {
        if let Some((from, length)) = mutex {
            let from = from.min(steps.len());
            steps.insert((from + length).min(steps.len()), "drop_mutex");
            steps.insert(from, "take_mutex");
        }
        steps
    })
}

fn descriptions() -> impl Strategy<Value = Description> {
    let library = select(&[
        "'go-redsync'",
        "'go-redsync'\noptions.set_nx_on_extend = true",
        "'go-redsync'\noptions.fail_fast = true",
        "'node-redlock'",
        "'rslock'",
        "'redis-py'",
        "'go-redsync'\noptions.tries = 1",
        "'custom'",
        "'custom'\noptions = { token = 'unique', acquire = 'set_nx_px', renewal = 'acquire_again', release = 'get_then_del' }",
    ]);
    let lists =
        (steps("extend", &["sleep", "check_flag"]), steps("release", &["cancel", "sleep", "join"]));
    let faults = subsequence(&["pause", "reset", "resend", "crash", "amnesia"], 0..=1);
    let work =
        select(&["", "work_ends = 'at_expiry'", "work_ends = 'on_failure'", "work_ends = 'never'"]);
    let ends = (select(&["continue", "quit", "stop"]), work);
    let parts = (library, lists, faults, ends, select(&["1s", "never"]));
    parts.prop_filter_map("invalid", |(library, (renewer, stop), faults, (on_failure, work), timeout)| {
        let text = format!(
            "library = {library}\nttl = '2s'\nrenew_every = '1s'\nfaults = {faults:?}\n\
             timeouts.command = '{timeout}'\n\
             [lifecycle]\nrenewer = {renewer:?}\nstop = {stop:?}\non_failure = '{on_failure}'\n{work}"
        );
        text.parse().ok()
    })
}

/// One client that renews once, with further tries and the listed faults, and rivals if they apply.
fn one_client(description: &Description) -> Settings {
    let settings = description.mapping().apply(&description.with_listed_faults());
    let roles = vec![Role { renewals: 1, ..settings.roles[0] }];
    Settings { roles, rivals: description.scope.tasks().calls.are_atomic_and_compare(), ..settings }
}

/// With further tries, the unreduced search would be too large.
fn with_one_try(mut settings: Settings) -> Settings {
    let calls = &mut settings.tasks.as_mut().unwrap().calls;
    (calls.retries_acquisition, calls.retries_renewal) = (false, false);
    settings
}

fn compare_on_two_nodes(description: &Description) {
    compare::<2, 1>(&Settings { nodes: 2, ..with_one_try(one_client(description)) });
}

#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_further_tries_on_two_nodes() {
    for library in ["rslock", "node-redlock", "go-redsync"].into_iter().take(sized(1, 3)) {
        let text = format!(
            "library = '{library}'\nnodes = 2\nttl = '2s'\nrenew_every = 'never'\ntimeouts.command = '2s'"
        );
        let mut settings = one_client(&text.parse().unwrap());
        settings.roles[0].renewals = 0;
        compare::<2, 1>(&settings);
    }
}

/// The cases are fixed, because a few descriptions take a minute.
fn cases(small: u64, large: u64) -> ProptestConfig {
    let seeds = seeds(small, large);
    let rng_seed = RngSeed::Fixed(seeds.start);
    ProptestConfig {
        max_shrink_iters: 30,
        rng_seed,
        ..ProptestConfig::with_cases(seeds.count() as u32)
    }
}

proptest! {
    #![proptest_config(cases(8, 168))]

    #[test]
    #[ignore = "slow"]
    fn reductions_keep_the_verdicts_of_generated_descriptions(description in descriptions()) {
        let settings = one_client(&description);
        let holder = settings.roles[0];
        let on_one_node = |roles| Settings { nodes: 1, roles, ..settings.clone() };
        compare::<1, 1>(&with_one_try(on_one_node(vec![Role { renewals: 2, ..holder }])));
        if description.faults.is_empty() {
            compare::<1, 1>(&on_one_node(vec![holder]));
            compare_on_two_nodes(&description);
            let roles = vec![holder, Role { starts: 1, ..Role::default() }];
            compare::<1, 2>(&with_one_try(Settings { rivals: false, ..on_one_node(roles) }));
        }
    }
}

proptest! {
    #![proptest_config(cases(2, 42))]

    #[test]
    #[ignore = "slow"]
    fn reductions_keep_the_verdicts_under_faults_on_two_nodes(description in descriptions()) {
        compare_on_two_nodes(&description);
    }
}

//! Compares the abstract rivals with real clients.

use std::collections::BTreeSet;

use leasehold_model::bfs::{self, Until};
use leasehold_model::scopes::mutants::mutant_scopes;
use leasehold_model::scopes::{Overrides, ScopeName};
use leasehold_model::{
    Control, Reduction, TickWorld, WorldModel, search_case, shortest, with_real_rival,
};
use leasehold_protocol::Ticks;
use leasehold_world::{Faults, Property, Role, Scope, Settings, Step, Value, World, replay};
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};

const CONTROL: Control<'_> = Control { threads: 1, progress: &|_| true, cross_check_up_to: 0 };
const OBLIGATIONS: [Property; 3] =
    [Property::Claimed, Property::ClosedStaysEmpty, Property::OwnKeysOnly];

fn role(renewals: u8) -> Role {
    Role { starts: 1, renewals, ..Role::default() }
}

/// Each role of `settings` against rivals.
fn abstracted(settings: &Settings) -> Vec<Scope> {
    let alone = |role: &Role| Settings { rivals: true, roles: vec![*role], ..settings.clone() };
    settings.roles.iter().map(|role| Scope::new(alone(role)).unwrap()).collect()
}

fn broken(scope: &Scope) -> Vec<Property> {
    search_case(scope, &CONTROL).unwrap().seen_broken
}

/// Two clients on one node that restarts without its data: with and without a guard, a delay and drift.
fn restart_scopes() -> Vec<Settings> {
    let mut scopes = Vec::new();
    for (short, long) in [(3, 3), (3, 4), (4, 4)] {
        for restart_delay in [0, 1, 4] {
            for (node_slips, client_slips, drift_floor) in
                [(0, 0, 0), (1, 0, 0), (1, 0, 1), (0, 1, 1)]
            {
                let own_ttl = Some("guard-own-ttl".to_owned());
                for (max_ttl, mutant) in
                    [(None, None), (Some(long + 1), None), (Some(long), own_ttl)]
                {
                    scopes.push(Settings {
                        ttl: long,
                        roles: vec![role(1), Role { ttl: Some(short), ..role(0) }],
                        faults: Faults {
                            crashes_losing: 1,
                            node_slips,
                            client_slips,
                            ..Faults::default()
                        },
                        restart_delay,
                        drift_floor,
                        max_ttl,
                        mutant,
                        ..Settings::default()
                    });
                }
            }
        }
    }
    scopes
}

#[test]
#[ignore = "slow"]
fn wherever_real_clients_hold_a_lock_twice_an_obligation_is_broken() {
    let (mut unsafe_scopes, mut missed_without_claims, mut proved) = (0, 0, 0);
    for settings in restart_scopes() {
        let has_two_holders =
            broken(&Scope::new(settings.clone()).unwrap()).contains(&Property::WindowExclusion);
        let found: BTreeSet<_> = abstracted(&settings).iter().flat_map(broken).collect();
        let is_suspect = OBLIGATIONS.iter().any(|it| found.contains(it));
        assert!(is_suspect || !has_two_holders, "{settings:?}");
        // Only a defective guard may raise an alarm that real clients do not confirm.
        assert!(has_two_holders || !is_suspect || settings.mutant.is_some(), "{settings:?}");
        unsafe_scopes += usize::from(has_two_holders);
        missed_without_claims +=
            usize::from(has_two_holders && !found.contains(&Property::ValidityBacked));
        proved += usize::from(!is_suspect);
    }
    assert_eq!((unsafe_scopes, missed_without_claims, proved), (48, 3, 52));
}

#[test]
fn rivals_find_every_mutant_that_needs_several_clients() {
    let mut contended = mutant_scopes();
    // Rivals never adopt a lease.
    contended.retain(|it| it.settings.roles.len() > 1 && !it.settings.roles[0].hands_over);
    assert!(contended.len() >= 12);
    for trial in contended {
        let is_exclusion = trial.property == Property::WindowExclusion;
        let wanted = if is_exclusion { OBLIGATIONS.to_vec() } else { vec![trial.property] };
        let finds = |settings: &Settings| {
            abstracted(settings).iter().flat_map(broken).any(|it| wanted.contains(&it))
        };
        assert!(finds(&trial.mutated()) && !finds(&trial.settings), "{:?}", trial.mutant);
    }
}

type Single = TickWorld<3, 1>;

/// The obligations that a client breaks if `tamper` changes its restart guard before each step.
fn with_defective_guard(tamper: fn(&mut Single, Step<Ticks, 3, 1>, &Scope)) -> BTreeSet<Property> {
    let faults = Faults { crashes_losing: 1, ..Faults::default() };
    let roles = vec![role(1)];
    let settings = Settings {
        nodes: 3,
        ttl: 2,
        max_ttl: Some(2),
        repair: true,
        faults,
        roles,
        ..Settings::default()
    };
    let scope = abstracted(&settings).remove(0);
    let mut stack = vec![Single::new(&scope)];
    let (mut seen, mut found) = (BTreeSet::new(), BTreeSet::new());
    while let Some(world) = stack.pop() {
        found.extend(OBLIGATIONS.into_iter().filter(|it| !it.holds(&world, &scope)));
        let mut steps = Vec::new();
        world.enabled(&scope, &mut steps);
        for step in steps {
            let mut next = world;
            tamper(&mut next, step, &scope);
            next.take_invisible_steps(&scope);
            next.make_canonical(&scope);
            stack.extend(seen.insert(next).then_some(next));
        }
    }
    found
}

#[test]
#[ignore = "slow"]
fn rivals_find_every_defect_of_the_restart_guard() {
    let sound = with_defective_guard(|world, step, scope| {
        world.apply(scope, step);
    });
    assert_eq!(sound, BTreeSet::new());
    let ignored = with_defective_guard(|world, step, scope| {
        world.guarded_until = Default::default();
        world.apply(scope, step);
    });
    let a_tick_short = with_defective_guard(|world, step, scope| {
        world.apply(scope, step);
        if let Step::Connect { node, .. } = step {
            let until = &mut world.guarded_until[0][usize::from(node)];
            *until = Ticks((until.0 - 1).max(0));
        }
    });
    let ignored_by_renewals = with_defective_guard(|world, step, scope| {
        let guards = world.guarded_until;
        // A renewal creates a key only through the repair after its reply, which looks at the guard again.
        let is_of_renewal = matches!(step, Step::Tick(0) | Step::Reply { .. });
        if is_of_renewal {
            world.guarded_until = Default::default();
        }
        world.apply(scope, step);
        if is_of_renewal {
            world.guarded_until = guards;
        }
    });
    for found in [ignored, a_tick_short, ignored_by_renewals] {
        assert!(found.contains(&Property::ClosedStaysEmpty), "{found:?}");
    }
}

/// The world as client `c` sees it, without the history that only properties read.
fn project<const N: usize, const C: usize>(world: &TickWorld<N, C>, c: usize) -> TickWorld<N, 1> {
    let mut order: [u8; C] = std::array::from_fn(|c| c as u8);
    order.swap(0, c);
    let mut world = world.with_clients(&order);
    for node in &mut world.nodes {
        if node.key.client() != 0 {
            (node.key, node.gone_at) = (Value::NONE, Ticks(0));
        }
        node.closure = Default::default();
    }
    world.clients[0].ghost.other_believed = false;
    World {
        tickets: Default::default(),
        nodes: world.nodes,
        pipes: [world.pipes[0]],
        clients: [world.clients[0]],
        guarded_until: [world.guarded_until[0]],
        faults: world.faults,
        recovery: world.recovery,
        violations: Default::default(),
    }
}

/// How clients have seen the steps of real ones.
#[derive(Debug, Default)]
struct Projection {
    met_rivals: usize,
    loaded_scripts: usize,
    /// Steps that are neither invisible nor a step of the abstract model.
    unmatched: usize,
}

impl Projection {
    fn add<const N: usize, const C: usize>(
        &mut self,
        scopes: &[Scope],
        [before, after]: [&TickWorld<N, C>; 2],
    ) {
        for (c, scope) in scopes.iter().enumerate() {
            let (before, after) = (project(before, c), project(after, c));
            // Real clients share the budgets of faults, and an abstract one has them to itself.
            let is_after = |world: TickWorld<N, 1>| {
                World { faults: after.faults, ..project(&world, 0) } == after
            };
            if is_after(before) {
                continue;
            }
            let mut steps = Vec::new();
            before.enabled(scope, &mut steps);
            match steps.into_iter().find(|step| {
                let mut next = before;
                next.apply(scope, *step);
                is_after(next)
            }) {
                None => self.unmatched += 1,
                Some(Step::MeetRival { .. }) => self.met_rivals += 1,
                Some(Step::LoadScripts(_)) => self.loaded_scripts += 1,
                Some(_) => {}
            }
        }
    }
}

/// Projects every step of two clients on one node.
fn project_search(settings: Settings) -> Projection {
    let scopes = abstracted(&settings);
    let model = WorldModel::<1, 2>::new(Scope::new(settings).unwrap(), Reduction::Time);
    let mut projection = Projection::default();
    for world in bfs::search(&model, &Until::Exhausted, &CONTROL).states() {
        let mut steps = Vec::new();
        world.enabled(&model.scope, &mut steps);
        for step in steps {
            let mut next = *world;
            next.apply(&model.scope, step);
            projection.add(&scopes, [world, &next]);
        }
    }
    projection
}

#[test]
#[ignore = "slow"]
fn every_step_of_two_real_clients_is_a_step_against_rivals_or_none() {
    let roles = vec![Role { stops: true, ..role(1) }; 2];
    let faults = Faults { script_losses: 1, resets: 1, ..Faults::default() };
    let settings = Settings { ttl: 2, roles, faults, ..Settings::default() };
    let sound = project_search(settings.clone());
    assert!(sound.unmatched == 0 && sound.met_rivals > 0 && sound.loaded_scripts > 0, "{sound:?}");
    // A client that breaks an obligation does what no rival can.
    let mutant = Some("release-any-value".to_owned());
    assert!(
        project_search(Settings { mutant, faults: Faults::default(), ..settings }).unmatched > 0
    );
}

#[test]
#[ignore = "slow"]
fn so_is_every_step_in_random_runs_of_three_clients_with_all_faults() {
    let faults = Faults {
        resets: 2,
        crashes_keeping: 1,
        crashes_losing: 2,
        node_slips: 1,
        client_slips: 1,
        pauses: 2,
        script_losses: 1,
        refusals: 1,
        cancels: 1,
        ..Faults::default()
    };
    let mut rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    for (lifecycle, transport) in [("joined", "fifo"), ("joined", "pooled"), ("detached", "pooled")]
    {
        let settings = Settings {
            lifecycle: lifecycle.to_owned(),
            transport: transport.to_owned(),
            nodes: 3,
            ttl: 5,
            drift_floor: 2,
            max_ttl: Some(6),
            repair: true,
            roles: vec![Role { starts: 2, stops: true, ..role(u8::MAX) }; 3],
            faults,
            ..Settings::default()
        };
        let (scopes, scope) = (abstracted(&settings), Scope::new(settings).unwrap());
        let mut projection = Projection::default();
        for _ in 0..1_000 {
            let mut world = TickWorld::<3, 3>::new(&scope);
            for _ in 0..100 {
                let mut steps = Vec::new();
                world.enabled(&scope, &mut steps);
                // Otherwise, the faults would come before anybody holds the lock.
                let is_message =
                    |step: &Step<_, 3, 3>| matches!(step, Step::Run { .. } | Step::Reply { .. });
                if !rng.next_u32().is_multiple_of(4) && steps.iter().any(is_message) {
                    steps.retain(is_message);
                }
                let before = world;
                world.apply(&scope, steps[rng.next_u32() as usize % steps.len()]);
                projection.add(&scopes, [&before, &world]);
                world.to_origin(&scope);
            }
        }
        assert!(projection.unmatched == 0 && projection.met_rivals > 0, "{projection:?}");
    }
}

#[test]
fn a_counterexample_with_rivals_replays_also_with_a_real_one() {
    let mutant = Some("foreign-is-granted".to_owned());
    let settings =
        Settings { nodes: 3, ttl: 2, roles: vec![role(0)], mutant, ..Settings::default() };
    let found = shortest(&abstracted(&settings)[0], &[Property::Claimed], &CONTROL).unwrap();
    let text = found.broken[0].trace.to_string();
    assert!(text.contains("rival c0 n"), "{text}");
    assert!(replay(&text.parse().unwrap()).unwrap().broken.contains(&(5, Property::Claimed)));
    let real = with_real_rival(&found.broken[0].trace, &CONTROL).unwrap();
    assert!(replay(&real).unwrap().broken.contains(&(real.steps.len(), Property::WindowExclusion)));
}

#[test]
fn rivals_are_refused_where_they_do_not_apply() {
    let rivals = Settings { rivals: true, ..Settings::default() };
    for settings in [
        Settings { roles: vec![role(0); 2], ..rivals.clone() },
        Settings { replicas: 1, ..rivals.clone() },
        Settings { faults: Faults { heals: 1, ..Faults::default() }, ..rivals },
    ] {
        assert!(Scope::new(settings).unwrap_err().to_string().starts_with("rivals need"));
    }
}

#[test]
fn every_fault_is_in_a_scope_that_ci_searches() {
    let cases = [ScopeName::Quick, ScopeName::Ci].map(|it| it.cases(Overrides::default())).concat();
    for (index, (name, _)) in Faults::default().budgets().into_iter().enumerate() {
        assert!(
            cases.iter().any(|case| *{ case.settings.faults }.budgets()[index].1 > 0),
            "{name}"
        );
    }
}

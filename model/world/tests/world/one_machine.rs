//! The checker and the simulator run the state machine and the renewal schedule of the library,
//! unchanged.

use leasehold_protocol::{Answer, Command, Input, Lease, Micros, Moment, NodeSet, Ticks};
use leasehold_world::{Client, Faults, Role, Scope, Settings, Value, World};
use proptest::prelude::*;

fn scope(extend: &str, transport: &str) -> Scope {
    Scope::new(settings(extend, transport)).unwrap()
}

pub(crate) fn settings(extend: &str, transport: &str) -> Settings {
    Settings {
        extend: extend.to_owned(),
        transport: transport.to_owned(),
        nodes: 3,
        ttl: 60,
        drift_ppm: 10_000,
        drift_floor: 2,
        renew_every: 20,
        renew_retry: 5,
        node_timeout: 10,
        release_within: 15,
        roles: vec![Role { starts: 1, renewals: 1, stops: true, ..Role::default() }],
        max_ttl: Some(60),
        repair: true,
        ..Settings::default()
    }
}

/// A scope in ticks: one client with three renewals, one failed connection and one pause.
fn renewing(renews_any_time: bool) -> Scope {
    let faults = Faults { resets: 1, pauses: 1, ..Faults::default() };
    let roles = vec![Role { starts: 1, renewals: 3, stops: true, ..Role::default() }];
    let (ttl, renew_every, renew_retry, node_timeout) = (9, 3, 2, 2);
    Scope::new(Settings {
        ttl,
        drift_ppm: 0,
        drift_floor: 0,
        renew_every,
        renews_any_time,
        renew_retry,
        node_timeout,
        release_within: 2,
        max_ttl: None,
        roles,
        faults,
        ..settings("touch", "fifo")
    })
    .unwrap()
}

fn lease(client: &Client<Ticks>) -> Lease<Ticks, Value> {
    client.leasehold().unwrap().lease
}

fn any_input() -> impl Strategy<Value = Input<Value>> {
    let command = prop::sample::select(vec![Command::Set, Command::Extend, Command::Release]);
    let answer = prop_oneof![
        4 => Just(Answer::Done),
        1 => Just(Answer::Missing),
        1 => Just(Answer::Foreign),
        1 => Just(Answer::Unknown),
    ];
    prop_oneof![
        6 => (0..3u8, command, answer)
            .prop_map(|(node, command, answer)| Input::Answer { node, command, answer }),
        2 => Just(Input::Renew),
        4 => Just(Input::Tick),
        1 => Just(Input::Stop),
        1 => (0..3u8).prop_map(|node| Input::Reset { node }),
        1 => (0..3u8, any::<bool>())
            .prop_map(|(node, new_process)| Input::Connected { node, new_process }),
    ]
}

proptest! {
    #[test]
    fn a_scope_without_a_mutant_passes_every_input_to_the_state_machine(
        inputs in prop::collection::vec((0..12i64, any_input()), 1..60),
        touches in any::<bool>(),
        fifo in any::<bool>(),
    ) {
        let extend = if touches { "touch" } else { "touch_or_set" };
        let scope = scope(extend, if fifo { "fifo" } else { "pooled" });
        let mut in_model = Lease::<Micros, Value>::default();
        let mut in_library = in_model;
        let mut now = 0;
        let start = (0, Input::Start(Value::new(0, 1)));
        for (after, input) in [start].into_iter().chain(inputs) {
            now += after;
            let reachable = NodeSet::all(3);
            let moment = Moment { now: Micros(now), reachable, guarded: NodeSet::EMPTY };
            let (output, broken_clause) = scope.handle(0, &mut in_model, moment, input);
prop_assert_eq!(broken_clause, None);
            prop_assert_eq!(output, in_library.handle(&scope.config, moment, input));
            prop_assert_eq!(in_model, in_library);
            prop_assert_eq!(scope.deadline(&in_model), in_library.deadline());
        }
    }
    /// The checker's scope `renewal` starts renewals at every possible time. This includes the
    /// times at which the schedule starts them.
    #[test]
    fn every_scheduled_renewal_is_possible_with_renewals_at_any_time(
        picks in prop::collection::vec(any::<prop::sample::Index>(), 1..120),
    ) {
        let (scheduled, any_time) = (renewing(false), renewing(true));
        let mut world = World::<Ticks, 3, 1>::new(&scheduled);
        let mut any_time_world = World::<Ticks, 3, 1>::new(&any_time);
        for pick in picks {
            let mut steps = Vec::new();
            world.enabled(&scheduled, &mut steps);
            let Some(&step) = steps.get(pick.index(steps.len().max(1))) else { break };
            prop_assert!(any_time_world.permits(&any_time, &step), "{}", step);
            let _ = world.apply(&scheduled, step);
            let _ = any_time_world.apply(&any_time, step);
            prop_assert_eq!(lease(&world.clients[0]), lease(&any_time_world.clients[0]));
        }
    }
}

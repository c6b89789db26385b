//! All leases of up to three nodes, and every call that is possible for them.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use leasehold_proof::contract::Call;
use leasehold_proof::logic::Values;
use leasehold_protocol::{
    Answer, Command, Config, Drift, Extend, Input, Lease, Moment, NodeSet, Output, Settings, Ticks,
    Transport,
};

pub(crate) type TestLease = Lease<Ticks, ()>;

/// The configurations, with times in ticks. Longer TTLs add leases, but only calls that differ in
/// their moments.
pub(crate) fn configs() -> Vec<Config> {
    let settings = Settings {
        nodes: 3,
        ttl: 3,
        drift: Drift { factor_ppm: 0, floor: 1 },
        renew_every: Some(1),
        renew_retry: 1,
        node_timeout: 1,
        release_within: 1,
        min_validity: 0,
        max_hold: None,
        extend: Extend::Touch,
        transport: Transport::Fifo,
        max_ttl: None,
        repair: true,
    };
    let (extend, transport) = (Extend::TouchOrSet, Transport::Pooled);
    [
        Settings { nodes: 1, ..settings },
        Settings { nodes: 2, max_hold: Some(3), ..settings },
        settings,
        Settings { repair: false, ..settings },
        Settings { transport, ..settings },
        Settings { extend, ..settings },
        Settings { extend, transport, ..settings },
    ]
    .into_iter()
    .map(|settings| Config::new(settings).unwrap())
    .collect()
}

fn set(bits: u8) -> NodeSet {
    (0..8).filter(|node| bits >> node & 1 != 0).map(NodeSet::only).fold(NodeSet::EMPTY, NodeSet::or)
}

fn inputs(nodes: u8) -> Vec<Input<()>> {
    let answers = [
        Answer::Done,
        Answer::Missing,
        Answer::Foreign,
        Answer::Refused,
        Answer::NotSent,
        Answer::Unknown,
        Answer::Unconfirmed,
    ];
    let mut inputs = vec![Input::Start(()), Input::Renew, Input::Tick, Input::Stop];
    for node in 0..nodes {
        inputs.push(Input::Reset { node });
        inputs.extend([false, true].map(|new_process| Input::Connected { node, new_process }));
        for command in [Command::Set, Command::Extend, Command::Release, Command::Kill] {
            inputs.extend(answers.map(|answer| Input::Answer { node, command, answer }));
        }
    }
    inputs
}

/// Whether this input can occur. A node replies only to what it was sent, and on one connection, it
/// replies in the same order.
fn can_occur(lease: &TestLease, input: Input<()>) -> bool {
    let awaited = lease.pending().without(lease.disconnected());
    match input {
        Input::Answer { node, command: command @ (Command::Set | Command::Extend), .. } => {
            let is_set = lease.pending_set().contains(node);
            awaited.contains(node) && is_set == (command == Command::Set)
        }
        Input::Answer { node, command: Command::Release, .. } => {
            lease.releasing().contains(node) && !awaited.contains(node)
        }
        // Every lease of a client is told the result of `CLIENT KILL`.
        Input::Answer { command: Command::Kill, .. }
        | Input::Start(())
        | Input::Renew
        | Input::Tick
        | Input::Stop
        | Input::Reset { .. }
        | Input::Connected { .. } => true,
    }
}

/// The connected and the guarded nodes. The latter matter only to a new round.
fn moments(nodes: u8, input: Input<()>) -> impl Iterator<Item = Moment<Ticks>> {
    let fits = move |reachable: &NodeSet| match input {
        Input::Reset { node } => !reachable.contains(node),
        Input::Connected { node, .. } => reachable.contains(node),
        Input::Answer { .. } | Input::Start(()) | Input::Renew | Input::Tick | Input::Stop => true,
    };
    let starts_round = matches!(input, Input::Start(()) | Input::Renew);
    let guards = if starts_round { 1 << nodes } else { 1 };
    (0..1 << nodes).map(set).filter(fits).flat_map(move |reachable| {
        (0..guards).map(move |guarded| Moment { now: Ticks(0), reachable, guarded: set(guarded) })
    })
}

/// The lease as its user may prepare it for this input. An adopter takes the steps of any other lease, so
/// one node is enough for it.
fn prepared(lease: TestLease, input: Input<()>, nodes: u8) -> impl Iterator<Item = TestLease> {
    let mut transfers = lease;
    if input == Input::Stop {
        transfers.hand_over_on_stop();
    } else if input == Input::Start(()) && nodes == 1 {
        transfers.adopt_on_start();
    }
    [lease].into_iter().chain((transfers != lease).then_some(transfers))
}

/// The same lease with its nodes in the order of their states.
fn sorted(lease: TestLease, nodes: u8) -> TestLease {
    let mut order: Vec<u8> = (0..nodes).collect();
    order.sort_by_key(|node| lease.view_of(*node));
    lease.permute(&order)
}

/// Passes every possible call for every reachable lease to `visit`, until it breaks. The calls are
/// made by `handle`, which is [`Lease::handle`] or has a defect. Returns the number of leases.
pub(crate) fn visit_calls(
    config: &Config,
    handle: impl Fn(&mut TestLease, &Config, Moment<Ticks>, Input<()>) -> Output<Ticks>,
    mut visit: impl FnMut(&Call<Values>) -> ControlFlow<()>,
) -> usize {
    let nodes = config.nodes();
    let oldest = Ticks(-(config.ttl() as i8) - 1);
    let inputs = inputs(nodes);
    let mut known = BTreeSet::from([TestLease::default()]);
    let mut todo = vec![TestLease::default()];
    while let Some(lease) = todo.pop() {
        let mut add = |next: TestLease| {
            let next = sorted(next, nodes);
            if known.insert(next) {
                todo.push(next);
            }
        };
        // The clock always shows 0, and time passes by making everything older.
        add(lease.shift(-1, oldest));
        let possible = inputs.iter().filter(|input| can_occur(&lease, **input));
        let calls =
            possible.flat_map(|&input| prepared(lease, input, nodes).map(move |it| (it, input)));
        for (lease, input) in calls {
            let mut last = lease;
            for moment in moments(nodes, input) {
                let mut after = lease;
                let output = handle(&mut after, config, moment, input);
                let call = Call::of(config, &lease, &moment, &input, &output.commands, &after);
                if visit(&call).is_break() {
                    return known.len();
                }
                if after != last {
                    add(after);
                    last = after;
                }
            }
        }
    }
    known.len()
}

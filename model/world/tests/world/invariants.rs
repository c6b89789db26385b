//! The invariants that z3 proves (see `docs/internals/proof.md`) hold in random states of the model, and what a node
//! does there is a step of the proof. So the proofs describe the same nodes and the same network.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_proof::contract::{OVER, View, Without};
use leasehold_proof::exclusion::{self, Pair, Transit};
use leasehold_proof::logic::{PerNode, Values};
use leasehold_proof::release_order;
use leasehold_protocol::{Answer, Command, Extend, Lease, NodeSet, Ticks};
use leasehold_world::message::Link;
use leasehold_world::{Faults, Message, Role, Scope, Settings, Value, WorldTime};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::one_machine::settings;

const NODES: usize = 3;
const CLIENTS: usize = 2;
type World = leasehold_world::World<Ticks, NODES, CLIENTS>;
type Step = leasehold_world::Step<Ticks, NODES, CLIENTS>;

/// The extend operation, the transport, and whether the second client adopts the leases of the first.
const VARIANTS: [(&str, &str, bool); 4] = [
    ("touch", "fifo", false),
    ("touch_or_set", "fifo", false),
    ("touch", "pooled", false),
    ("touch", "fifo", true),
];

fn scope((extend, transport, hands_over): (&str, &str, bool)) -> Scope {
    let faults = Faults {
        resets: 3,
        crashes_keeping: 1,
        crashes_losing: 1,
        cancels: 2,
        ..Faults::default()
    };
    let role = Role { starts: 3, renewals: 6, stops: true, hands_over, ..Role::default() };
    Scope::new(Settings {
        ttl: 6,
        drift_ppm: 0,
        drift_floor: 1,
        renew_every: 2,
        renew_retry: 1,
        node_timeout: 2,
        release_within: 2,
        max_ttl: Some(6),
        roles: vec![role, Role { adopts: hands_over, ..role }],
        faults,
        ..settings(extend, transport)
    })
    .unwrap()
}

/// A lease, its client and its token.
struct Owned {
    client: usize,
    token: Value,
    lease: Lease<Ticks, Value>,
}

/// The current and the previous lease of each client.
fn leases(world: &World) -> Vec<Owned> {
    let mut leases = Vec::new();
    for (client, state) in world.clients.iter().enumerate() {
        let Some(program) = state.leasehold() else { continue };
        for (lease, age) in [(program.lease, 0), (program.previous, 1)] {
            let generation = state.generation.saturating_sub(age);
            leases.push(Owned { client, token: Value::new(client as u8, generation), lease });
        }
    }
    leases
}

/// Returns the `SET` or extend of the lease that is in transit, with its index.
fn command_of(world: &World, owned: &Owned, node: usize) -> Option<(usize, Message)> {
    let is_own = |message: &Message| {
        message.generation() == owned.token.generation()
            && matches!(message.command(), Command::Set | Command::Extend)
    };
    let mut messages = world.pipes[owned.client][node].iter().enumerate();
    messages.find(|(_, message)| is_own(message))
}

/// A lease as the theorem about the release order sees it.
fn release_order_state(
    world: &World,
    scope: &Scope,
    owned: &Owned,
) -> release_order::State<Values> {
    let nodes = |holds: &dyn Fn(usize) -> bool| {
        PerNode((0..NODES).map(|node| u16::from(holds(node)) << node).sum())
    };
    let pipe = |node: usize| &world.pipes[owned.client][node];
    let command = |holds: &dyn Fn(Message) -> bool| {
        nodes(&|node| command_of(world, owned, node).is_some_and(|(_, message)| holds(message)))
    };
    let is_release = |message: Message| {
        message.command() == Command::Release && message.generation() == owned.token.generation()
    };
    let may_run = |node: usize, index: usize| pipe(node).may_run(index, scope.ordered());
    let now = world.clients[owned.client].now;
    let released =
        world.clients[owned.client].ghost.released[usize::from(owned.token.generation() % 2)];
    release_order::State {
        lease: View::of(&owned.lease, now),
        node: release_order::Node {
            connected: nodes(&|node| pipe(node).link == Link::Up),
            command: command(&|message| message.answer().is_none()),
            is_set: command(&|message| message.command() == Command::Set),
            is_stray: command(&|message| message.age() > 0),
            reply: command(&|message| message.answer().is_some()),
            reply_done: command(&|message| message.answer() == Some(Answer::Done)),
            reply_missing: command(&|message| {
                message.command() == Command::Extend && message.answer() == Some(Answer::Missing)
            }),
            kill_sent: nodes(&|node| {
                pipe(node).iter().any(|sent| sent.command() == Command::Kill && sent.age() == 0)
            }),
            release: nodes(&|node| {
                pipe(node).iter().any(|sent| is_release(sent) && sent.answer().is_none())
            }),
            overtakes: nodes(&|node| {
                let waits = command_of(world, owned, node)
                    .is_some_and(|(_, message)| message.answer().is_none());
                let mut messages = pipe(node).iter().enumerate();
                waits && messages.any(|(index, sent)| is_release(sent) && may_run(node, index))
            }),
            stored: nodes(&|node| world.nodes[node].key == owned.token),
            released: nodes(&|node| released.contains(node as u8)),
            recreates: (scope.config.extend() == Extend::TouchOrSet).into(),
        },
    }
}

/// The state of one node. Where nothing is in transit, the proof leaves open what it was.
fn at_node(state: &release_order::State<Values>, node: u8) -> release_order::Node<Values> {
    without_leftovers(state.node.at_node(node))
}

fn without_leftovers(node: release_order::Node<Values>) -> release_order::Node<Values> {
    let in_transit = node.command | node.reply;
    release_order::Node {
        is_set: node.is_set & in_transit,
        is_stray: node.is_stray & in_transit,
        reply_done: node.reply_done & node.reply,
        reply_missing: node.reply_missing & node.reply,
        overtakes: node.overtakes & node.command & node.release,
        ..node
    }
}

/// The name of the proof's step that leads a node from one state to the other, if there is one.
fn step_of_proof(
    before: &release_order::Node<Values>,
    after: &release_order::Node<Values>,
) -> Option<&'static str> {
    let choices = (0..1 << 4).map(|choice| {
        let is_chosen = |bit: u8| PerNode::from(choice >> bit & 1 == 1);
        release_order::Choice {
            is_foreign: is_chosen(0),
            refuses: is_chosen(1),
            keeps_message: is_chosen(2),
            keeps_key: is_chosen(3),
        }
    });
    choices
        .flat_map(|choice| release_order::node_steps(before, &choice, Without(None)))
        .find(|(_, is_possible, result)| {
            is_possible.everywhere() && without_leftovers(*result) == *after
        })
        .map(|(name, _, _)| name)
}

/// What the theorem about exclusion knows of the past. Clocks do not drift here, so all of them show
/// the same time.
struct History {
    /// When the process of each node started.
    started: [i64; NODES],
    /// The last lease whose round each node has granted, and until when it can rely on that.
    granted: [(Value, i64); NODES],
    /// The quorum that has granted each lease until its end.
    quorums: BTreeMap<Value, NodeSet>,
}

impl History {
    /// No node has granted anything, and all have been running for a long time.
    fn new() -> History {
        let (started, granted) = ([-100; NODES], [(Value::NONE, 0); NODES]);
        History { started, granted, quorums: BTreeMap::new() }
    }

    /// Applies a step.
    fn apply(&mut self, world: &mut World, scope: &Scope, step: Step) {
        let before = leases(world);
        let now = world.clients[0].now.offset();
        if let Step::Crash { node, .. } | Step::Restart(node) = step {
            self.started[usize::from(node)] = now;
        }
        let effects = world.apply(scope, step);
        if let Some(run) = effects.executed
            && matches!(run.command, Command::Set | Command::Extend)
            && run.answer == Answer::Done
            && !run.stray
            && before.iter().any(|of| of.token == run.value && of.lease.round().awaits(run.node))
        {
            self.granted[usize::from(run.node)] = (run.value, now + scope.config.validity());
        }
        for (before, after) in before.iter().zip(leases(world)) {
            let until = after.lease.valid_until();
            if let Step::Reply { node, .. } = step
                && before.token == after.token
                && until.is_some()
                && until != before.lease.valid_until()
            {
                let quorum = before.lease.round().tally.done.or(NodeSet::only(node));
                // So two quorums share a node.
                assert!(2 * usize::from(quorum.len()) > NODES, "{quorum:?} is not a majority");
                self.quorums.insert(after.token, quorum);
            }
        }
    }

    fn pair(&self, world: &World, scope: &Scope, owned: &Owned, node: u8) -> Pair<Values> {
        let id = |value: Value| i64::from(value.client()) << 8 | i64::from(value.generation());
        let at = usize::from(node);
        let now = world.clients[owned.client].now;
        let state = world.nodes[at];
        let (granted_to, granted_until) = self.granted[at];
        let all = leases(world);
        let holder = all.iter().find(|holder| holder.token == granted_to);
        let message = command_of(world, owned, at).map(|(_, message)| message);
        let message = message.filter(|message| message.age() == 0);
        let quorum = self.quorums.get(&owned.token).copied().unwrap_or(NodeSet::EMPTY);
        let validity = scope.config.validity();
        let mut lease = View::of(&owned.lease, Ticks::at(0)).at_node(node);
        lease.phase = lease.phase.min(OVER);
        Pair {
            now: now.offset(),
            id: id(owned.token),
            lease,
            transit: Transit {
                command: message.is_some_and(|message| message.answer().is_none()).into(),
                is_set: message.is_some_and(|message| message.command() == Command::Set).into(),
                reply: message.is_some_and(|message| message.answer().is_some()).into(),
                reply_done: message
                    .is_some_and(|message| message.answer() == Some(Answer::Done))
                    .into(),
            },
            node: exclusion::Node {
                has_key: (!state.key.is_none()).into(),
                key: id(state.key),
                expires: state.gone_at.offset(),
                started: self.started[at],
                granted_to: id(granted_to),
                granted_until,
            },
            holder_phase: holder.map_or(OVER, |holder| View::of(&holder.lease, now).phase),
            holder_validity: validity,
            validity,
            life: scope.config.ttl(),
            longest: validity,
            in_quorum: quorum.contains(node).into(),
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_model_satisfies_the_invariants_of_the_proof() {
    let mut runner = TestRunner::deterministic();
    let picks = prop::collection::vec(any::<prop::sample::Index>(), 150);
    let (mut valid, mut strays, mut released, mut restarted) = (0, 0, 0, 0);
    for scope in VARIANTS.map(scope) {
        for _ in 0..1000 {
            let (mut world, mut history) = (World::new(&scope), History::new());
            for pick in picks.new_tree(&mut runner).unwrap().current() {
                let mut steps = Vec::new();
                world.enabled(&scope, &mut steps);
                let Some(&step) = steps.get(pick.index(steps.len().max(1))) else { break };
                history.apply(&mut world, &scope, step);
                for owned in leases(&world).iter().filter(|owned| owned.token.generation() > 0) {
                    let state = release_order_state(&world, &scope, owned);
                    for (clause, holds) in release_order::invariant(&state) {
                        assert!(holds.everywhere(), "\"{clause}\" after {step}: {state:?}");
                    }
                    strays += u32::from(state.node.command.0 & state.node.is_stray.0 != 0);
                    released += u32::from(state.node.released.0 != 0);
                    for node in 0..NODES as u8 {
                        let pair = history.pair(&world, &scope, owned, node);
                        for (clause, holds) in exclusion::invariant(&pair) {
                            assert!(holds.everywhere(), "\"{clause}\" after {step}: {pair:?}");
                        }
                        let is_valid = exclusion::is_valid(&pair).everywhere();
                        valid += u32::from(is_valid);
                        restarted += u32::from(is_valid && pair.node.started > 0);
                    }
                }
            }
        }
    }
    assert!(valid > 0 && strays > 0 && released > 0 && restarted > 0);
}

#[test]
#[ignore = "slow"]
fn what_a_node_does_is_a_step_of_the_proof() {
    let mut runner = TestRunner::deterministic();
    let picks = prop::collection::vec(any::<prop::sample::Index>(), 150);
    let mut taken = BTreeSet::new();
    for scope in VARIANTS.map(scope) {
        let states = |world: &World| -> BTreeMap<Value, release_order::State<Values>> {
            let state = |owned: &Owned| (owned.token, release_order_state(world, &scope, owned));
            leases(world).iter().filter(|owned| owned.token.generation() > 0).map(state).collect()
        };
        for _ in 0..1000 {
            let mut world = World::new(&scope);
            for pick in picks.new_tree(&mut runner).unwrap().current() {
                let mut steps = Vec::new();
                world.enabled(&scope, &mut steps);
                let Some(&step) = steps.get(pick.index(steps.len().max(1))) else { break };
                let before = states(&world);
                let _ = world.apply(&scope, step);
                // In the other steps, a client handles an input.
                if !matches!(step, Step::Run { .. } | Step::Advance { .. }) {
                    continue;
                }
                for (token, after) in states(&world) {
                    for node in 0..NODES as u8 {
                        let (before, after) =
                            (at_node(&before[&token], node), at_node(&after, node));
                        if before != after {
                            let name = step_of_proof(&before, &after);
                            assert!(name.is_some(), "{step}: {before:?} became {after:?}");
                            taken.extend(name);
                        }
                    }
                }
            }
        }
    }
    assert_eq!(taken.len(), 3, "{taken:?}");
}

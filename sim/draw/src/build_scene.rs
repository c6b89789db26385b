//! Replays a trace and collects what the diagram shows.

use leasehold_sim::Replayed;
use leasehold_world::{ReplayError, Scope, Step, Transition, Visitor, World, WorldTime, visit};

use crate::annotations::Annotations;
use crate::messages::MessageTracker;
use crate::scene::{Bar, ConnectionChange, Lane, LaneState, Scene, SceneStep};
use crate::words::{is_of_renewer, step_labels};

pub(crate) fn build_scene(replayed: &Replayed<'_>) -> Result<Scene, ReplayError> {
    visit(&replayed.trace.scope, &replayed.trace.unit, SceneBuilder(replayed))?
}

struct SceneBuilder<'a>(&'a Replayed<'a>);

impl Visitor for SceneBuilder<'_> {
    type Output = Result<Scene, ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output {
        let trace = self.0.trace;
        let mut messages = MessageTracker::<N, C>::new();
        let mut bars = Bars::default();
        let mut has_begun = false;
        let mut steps: Vec<SceneStep> = Vec::with_capacity(trace.steps.len());
        for transition in world.replay(trace) {
            let transition = transition?;
            let delivered = messages.follow(steps.len(), &transition);
            let mut labels = step_labels(&trace.scope, &transition);
            let is_of_renewer = is_of_renewer(&transition);
            let Transition { step, after, number, .. } = transition;
            let states = lane_states(&after, &trace.scope);
            bars.update(steps.len(), &states);
            let passed = if let Step::Advance { clients, .. } = &step {
                Some(clients[0].offset())
            } else {
                None
            };
            has_begun |= passed.is_none();
            if !I::IN_TICKS && !has_begun {
                // A simulated run begins with steps that only set the clocks.
                labels.clear();
            }
            steps.push(SceneStep {
                clock: after.clients[0].now.offset(),
                passed,
                is_of_renewer,
                labels,
                delivered,
                believers: states.iter().filter_map(believer).collect(),
                connection: connection_change(&step),
                failures: self.0.failures_in(number).collect(),
            });
        }
        Ok(Scene {
            clients: trace.scope.clients() as u8,
            nodes: trace.scope.config.nodes(),
            in_ticks: I::IN_TICKS,
            ttl: trace.scope.config.ttl(),
            main_step: self.0.failures.first().map(|main| main.step - 1),
            steps,
            messages: messages.into_messages(),
            bars: bars.all,
            annotations: Annotations::new(self.0),
        })
    }
}

fn connection_change<I, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
) -> Option<ConnectionChange> {
    if let Step::Reset { client, node } | Step::Follow { client, node } = *step {
        Some(ConnectionChange { client, node, opened: false })
    } else if let Step::Connect { client, node } = *step {
        Some(ConnectionChange { client, node, opened: true })
    } else {
        None
    }
}

fn lane_states<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
) -> Vec<(Lane, LaneState)> {
    let mut states = Vec::new();
    for (client, c) in world.clients.iter().take(scope.clients()).zip(0..) {
        if client.paused {
            states.push((Lane::Client(c), LaneState::Paused));
        }
        if client.works(scope) {
            states.push((Lane::Client(c), LaneState::Belief { generation: client.generation }));
        }
    }
    for (node, n) in world.nodes.iter().zip(0..) {
        if node.down {
            states.push((Lane::Node(n), LaneState::Down));
        }
        if !node.key.is_none() {
            let (client, generation) = (node.key.client(), node.key.generation());
            states.push((Lane::Node(n), LaneState::Key { client, generation }));
        }
    }
    states
}

fn believer((lane, state): &(Lane, LaneState)) -> Option<u8> {
    match (lane, state) {
        (Lane::Client(client), LaneState::Belief { .. }) => Some(*client),
        _ => None,
    }
}

/// All bars so far.
#[derive(Default)]
struct Bars {
    all: Vec<Bar>,
    /// The indices of those that have not ended.
    open: Vec<usize>,
}

impl Bars {
    /// Ends the bars of states that no longer apply, and starts bars for new states.
    fn update(&mut self, step: usize, states: &[(Lane, LaneState)]) {
        let Bars { all, open } = self;
        open.retain(|&index| {
            let bar = &mut all[index];
            if !states.contains(&(bar.lane, bar.state)) {
                bar.to = Some(step);
            }
            bar.to.is_none()
        });
        for &(lane, state) in states {
            if !open.iter().any(|&index| (all[index].lane, all[index].state) == (lane, state)) {
                open.push(all.len());
                all.push(Bar { lane, state, from: step, to: None });
            }
        }
    }
}

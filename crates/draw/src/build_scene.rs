//! Replays a trace and collects what the diagram shows.

use leasehold_world::{
    Effects, ReplayError, Report, Scope, Step, Trace, Transition, Visitor, World, WorldTime,
    narrate, visit,
};

use crate::annotations::Annotations;
use crate::header::clock;
use crate::messages::MessageTracker;
use crate::scene::{Bar, ConnectionChange, Label, Lane, LaneState, Scene, SceneStep};
use crate::step_labels::step_labels;

pub(crate) fn build_scene(trace: &Trace) -> Result<Scene, ReplayError> {
    visit(&trace.scope, &trace.unit, SceneBuilder(trace))?
}

struct SceneBuilder<'a>(&'a Trace);

impl Visitor for SceneBuilder<'_> {
    type Output = Result<Scene, ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output {
        let trace = self.0;
        let mut messages = MessageTracker::<N, C>::new();
        let mut bars = Vec::new();
        let mut steps: Vec<SceneStep> = Vec::with_capacity(trace.steps.len());
        for transition in world.replay(trace) {
            let transition = transition?;
            messages.follow(steps.len(), &transition);
            let Transition { step, effects, after, broken, .. } = transition;
            let ended = update_bars(&mut bars, steps.len(), &lane_states(&after, &trace.scope));
            let passed = if let Step::Advance { clients, .. } = &step {
                Some(clients[0].offset())
            } else {
                None
            };
            let mut labels = step_labels(&trace.scope, &step, &effects, &after);
            if !I::IN_TICKS && passed.is_some() && steps.iter().all(|step| step.passed.is_some()) {
                // A simulated run begins with steps that only set the clocks.
                labels.clear();
            }
            if passed.is_some() {
                labels.extend(ended.into_iter().filter_map(expiry_label));
            }
            steps.push(SceneStep {
                clock: after.clients[0].now.offset(),
                passed,
                sentence: sentence(&step, &effects),
                labels,
                connection: connection_change(&step),
                broken,
            });
        }
        // A trace that was edited by hand may no longer break the property named in its header.
        let breaks =
            trace.breaks.filter(|property| steps.iter().any(|step| step.broken.contains(property)));
        Ok(Scene {
            clients: trace.scope.clients() as u8,
            nodes: trace.scope.config.nodes(),
            in_ticks: I::IN_TICKS,
            ttl: trace.scope.config.ttl(),
            breaks,
            steps,
            messages: messages.into_messages(),
            bars,
            annotations: Annotations::default(),
        })
    }
}

/// What a step did, with its time in the unit of the diagram instead of that of the trace.
fn sentence<I: WorldTime, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    effects: &Effects<I>,
) -> String {
    let sentence = narrate(step, effects);
    match &effects.report {
        Some(Report::Acquired { valid_until } | Report::Extended { valid_until })
            if !I::IN_TICKS =>
        {
            let until = valid_until.offset();
            sentence
                .replace(&format!("until {until}"), &format!("until {} ms", clock(until, false)))
        }
        Some(_) | None => sentence,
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

/// Ends the bars of states that no longer apply, starts bars for new states, and returns the ended
/// ones.
fn update_bars(
    bars: &mut Vec<Bar>,
    step: usize,
    states: &[(Lane, LaneState)],
) -> Vec<(Lane, LaneState)> {
    let mut ended = Vec::new();
    for bar in bars.iter_mut().filter(|bar| bar.to.is_none()) {
        if !states.contains(&(bar.lane, bar.state)) {
            bar.to = Some(step);
            ended.push((bar.lane, bar.state));
        }
    }
    for &(lane, state) in states {
        let continues = |bar: &Bar| bar.to.is_none() && (bar.lane, bar.state) == (lane, state);
        if !bars.iter().any(continues) {
            bars.push(Bar { lane, state, from: step, to: None });
        }
    }
    ended
}

/// The label of a state that ended because time passed.
fn expiry_label((lane, state): (Lane, LaneState)) -> Option<Label> {
    let text = match state {
        LaneState::Belief { .. } => "validity ends",
        LaneState::Key { .. } => "expires",
        LaneState::Paused | LaneState::Down => return None,
    };
    Some(Label { lane, text: text.to_owned(), bold: true })
}

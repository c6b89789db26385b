//! References to the steps of a schedule that stay valid when other steps are removed.
//!
//! `run c0 n0 #2` refers to another message once an earlier one is gone, and `advance` may overrun
//! a deadline that was met before. So a message is identified by its command and lease, and an
//! advance of time by the deadline that it reaches. Both are resolved again in every attempt.

use leasehold_protocol::{Command, Micros, Span};
use leasehold_world::{Message, Pipe, Scope, Step, World, WorldTime};

use crate::options::{MAX_CLIENTS, MAX_NODES};

/// A step in a world of the maximum size. A smaller world uses only a part of it.
pub(super) type AnyStep = Step<Micros, { MAX_NODES }, { MAX_CLIENTS }>;

/// A step, with everything needed to find it again in another schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StepRef {
    /// The step as it was taken.
    pub(super) step: AnyStep,
    /// The message that the step is about.
    message: Option<MessageRef>,
    /// The client whose deadline this advance of time reaches.
    until: Option<u8>,
}

/// Identifies a message within its pipe, wherever it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MessageRef {
    command: Command,
    /// The message belongs to the client's current lease (0) or to an earlier one (1 or more).
    leases_ago: u8,
    /// The number of earlier messages in the pipe with the same command, lease and state.
    earlier: u8,
}

/// How to resolve a step in a schedule other than the one it was taken in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// Keep the step as it is.
    Verbatim,
    /// Find the message by its command and lease.
    ByMessage,
    /// As `ByMessage`. An advance of time reaches its original deadline, and never passes another
    /// one.
    ByDeadline,
}

impl StepRef {
    /// Creates a reference to a step that is about to be taken in `world`.
    pub(super) fn of<I: WorldTime, const N: usize, const C: usize>(
        step: &Step<I, N, C>,
        world: &World<I, N, C>,
        scope: &Scope,
    ) -> StepRef {
        let mut step_ref = StepRef { step: resized(step), message: None, until: None };
        if let Some((state, client, node, index)) = message_of(step) {
            let pipe = &world.pipes[usize::from(client)][usize::from(node)];
            let generation = world.clients[usize::from(client)].generation;
            step_ref.message = pipe.get(usize::from(index)).map(|message| MessageRef {
                command: message.command(),
                leases_ago: generation.saturating_sub(message.generation()),
                earlier: (pipe.iter().take(usize::from(index)))
                    .filter(|other| is_like(*other, message) && state.is_of(*other))
                    .count() as u8,
            });
        }
        if let Step::Advance { clients, .. } = step {
            let due = |(c, by): (usize, &I)| time_until_due(world, scope, c) == Some(by.offset());
            let reached = clients.iter().enumerate().position(due);
            step_ref.until = reached.filter(|_| !I::IN_TICKS).map(|client| client as u8);
        }
        step_ref
    }

    /// Creates an advance of time by these amounts.
    pub(super) fn advance(nodes: [Span; MAX_NODES], clients: [Span; MAX_CLIENTS]) -> StepRef {
        let step = Step::Advance { nodes: nodes.map(Micros), clients: clients.map(Micros) };
        StepRef { step, message: None, until: None }
    }

    /// Returns by how much each clock advances; `None` if the step is not an advance of time.
    pub(super) fn amounts(&self) -> Option<([Span; MAX_NODES], [Span; MAX_CLIENTS])> {
        let Step::Advance { nodes, clients } = self.step else { return None };
        Some((nodes.map(|by| by.0), clients.map(|by| by.0)))
    }

    /// Returns the corresponding step in `world`, which may not be permitted there. `None` if its
    /// message doesn't exist or if no time would pass.
    pub(super) fn resolve<I: WorldTime, const N: usize, const C: usize>(
        &self,
        world: &World<I, N, C>,
        scope: &Scope,
        lookup: Lookup,
    ) -> Option<Step<I, N, C>> {
        let step: Step<I, N, C> = resized(&self.step);
        match (step, self.message, lookup) {
            (Step::Advance { nodes, clients }, _, Lookup::ByDeadline) if !I::IN_TICKS => {
                fit_to_deadlines(world, scope, (nodes, clients), self.until)
            }
            (Step::Advance { nodes, clients }, ..) => {
                let passes = nodes.iter().chain(&clients).any(|by| by.offset() != 0);
                passes.then_some(step)
            }
            (_, Some(message), Lookup::ByMessage | Lookup::ByDeadline) => {
                with_current_index(step, world, message)
            }
            (..) => Some(step),
        }
    }

    /// Renames the client and the node of the step; `None` if one of them has no new name. The new
    /// name of a node may depend on the command that the step is about.
    pub(super) fn renamed(
        &self,
        client_as: impl Fn(u8) -> Option<u8>,
        node_as: impl Fn(Option<Command>, u8) -> Option<u8>,
    ) -> Option<StepRef> {
        let command = self.message.map(|message| message.command);
        let step = convert(&self.step, &client_as, |node| node_as(command, node))?;
        Some(StepRef { step, message: self.message, until: self.until.and_then(client_as) })
    }
}

/// The state that a message must have for a step.
#[derive(Clone, Copy)]
enum State {
    Waiting,
    Answered,
    Connected,
}

impl State {
    fn is_of(self, message: Message) -> bool {
        match self {
            State::Waiting => message.answer().is_none(),
            State::Answered => message.answer().is_some(),
            State::Connected => message.age() == 0,
        }
    }
}

fn is_like(message: Message, other: Message) -> bool {
    message.command() == other.command() && message.generation() == other.generation()
}

/// Returns the required state of the message that a step is about, with the client, the node and
/// the index.
fn message_of<I, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
) -> Option<(State, u8, u8, u8)> {
    match *step {
        Step::Run { client, node, index } | Step::MeetRival { client, node, index } => {
            Some((State::Waiting, client, node, index))
        }
        Step::Reply { client, node, index } => Some((State::Answered, client, node, index)),
        Step::Resend { client, node, index } => Some((State::Connected, client, node, index)),
        Step::Refuse { client, node, index } => Some((State::Waiting, client, node, index)),
        Step::Start(_)
        | Step::Tick(_)
        | Step::Stop(_)
        | Step::HandOver(_)
        | Step::Adopt(_)
        | Step::Task(..)
        | Step::Stall(_)
        | Step::Pause(_)
        | Step::Resume(_)
        | Step::Reset { .. }
        | Step::Connect { .. }
        | Step::Crash { .. }
        | Step::Restart(_)
        | Step::FailOver(_)
        | Step::Promote(_)
        | Step::Follow { .. }
        | Step::Replicate(_)
        | Step::LoseScripts(_)
        | Step::LoadScripts(_)
        | Step::Heal(_)
        | Step::Advance { .. } => None,
    }
}

/// Returns the step with the current index of its message. If there are fewer similar messages than
/// before, it takes the last one.
fn with_current_index<I: WorldTime, const N: usize, const C: usize>(
    mut step: Step<I, N, C>,
    world: &World<I, N, C>,
    reference: MessageRef,
) -> Option<Step<I, N, C>> {
    let (state, client, node, _) = message_of(&step)?;
    let pipe: &Pipe = &world.pipes[usize::from(client)][usize::from(node)];
    let generation =
        world.clients[usize::from(client)].generation.checked_sub(reference.leases_ago)?;
    let wanted = Message::new(reference.command, generation);
    let (_, place) = (pipe.iter().zip(0..))
        .filter(|(message, _)| is_like(*message, wanted) && state.is_of(*message))
        .take(usize::from(reference.earlier) + 1)
        .last()?;
    if let Step::Run { index, .. }
    | Step::MeetRival { index, .. }
    | Step::Reply { index, .. }
    | Step::Resend { index, .. }
    | Step::Refuse { index, .. } = &mut step
    {
        *index = place;
    }
    Some(step)
}

/// Returns how much time may pass on a client's clock before the client must act; `None` if nothing
/// is due, or if the client is paused and may act later.
fn time_until_due<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
    client: usize,
) -> Option<Span> {
    let client = &world.clients[client];
    let due = client.next_due(scope).filter(|_| !client.paused && !client.is_stalled())?;
    Some(due.since(client.now))
}

/// Scales an advance of time so that it reaches the deadline of `until` and doesn't pass any other.
/// All clocks are scaled alike.
fn fit_to_deadlines<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
    amounts: ([I; N], [I; C]),
    until: Option<u8>,
) -> Option<Step<I, N, C>> {
    let (nodes, clients) = (amounts.0.map(I::offset), amounts.1.map(I::offset));
    let left = |client: usize| time_until_due(world, scope, client).map(|left| left.max(0));
    let (mut numerator, mut denominator) = (1, 1);
    if let Some(client) = until.map(usize::from).filter(|&client| clients[client] > 0) {
        (numerator, denominator) = left(client).map_or((1, 1), |left| (left, clients[client]));
    }
    for (client, &by) in clients.iter().enumerate() {
        if let Some(left) = left(client)
            && i128::from(by) * i128::from(numerator) > i128::from(left) * i128::from(denominator)
        {
            (numerator, denominator) = (left, by);
        }
    }
    let scaled = |by: Span| {
        I::at((i128::from(by) * i128::from(numerator) / i128::from(denominator)) as Span)
    };
    let passes = numerator > 0 && nodes.iter().chain(&clients).any(|&by| by > 0);
    let step = Step::Advance { nodes: nodes.map(scaled), clients: clients.map(scaled) };
    passes.then_some(step)
}

/// Converts a step to a world of another size.
pub(super) fn resized<I, J, const N: usize, const C: usize, const M: usize, const D: usize>(
    step: &Step<I, N, C>,
) -> Step<J, M, D>
where
    I: WorldTime,
    J: WorldTime,
{
    let none = Step::Advance { nodes: [J::at(0); M], clients: [J::at(0); D] };
    convert(step, Some, Some).unwrap_or(none)
}

/// Converts a step to a world of another size, with new names; `None` if the client or the node has
/// no new name. Additional clocks don't advance.
fn convert<I, J, const N: usize, const C: usize, const M: usize, const D: usize>(
    step: &Step<I, N, C>,
    client_as: impl Fn(u8) -> Option<u8>,
    node_as: impl Fn(u8) -> Option<u8>,
) -> Option<Step<J, M, D>>
where
    I: WorldTime,
    J: WorldTime,
{
    let pair = |client, node| Some((client_as(client)?, node_as(node)?));
    Some(match *step {
        Step::Start(c) => Step::Start(client_as(c)?),
        Step::Tick(c) => Step::Tick(client_as(c)?),
        Step::Stop(c) => Step::Stop(client_as(c)?),
        Step::HandOver(c) => Step::HandOver(client_as(c)?),
        Step::Adopt(c) => Step::Adopt(client_as(c)?),
        Step::Task(c, task) => Step::Task(client_as(c)?, task),
        Step::Stall(c) => Step::Stall(client_as(c)?),
        Step::Pause(c) => Step::Pause(client_as(c)?),
        Step::Resume(c) => Step::Resume(client_as(c)?),
        Step::Run { client, node, index } => {
            let (client, node) = pair(client, node)?;
            Step::Run { client, node, index }
        }
        Step::Reply { client, node, index } => {
            let (client, node) = pair(client, node)?;
            Step::Reply { client, node, index }
        }
        Step::Reset { client, node } => {
            let (client, node) = pair(client, node)?;
            Step::Reset { client, node }
        }
        Step::Connect { client, node } => {
            let (client, node) = pair(client, node)?;
            Step::Connect { client, node }
        }
        Step::Crash { node, keeps } => Step::Crash { node: node_as(node)?, keeps },
        Step::Restart(node) => Step::Restart(node_as(node)?),
        Step::Follow { client, node } => {
            let (client, node) = pair(client, node)?;
            Step::Follow { client, node }
        }
        Step::Promote(node) => Step::Promote(node_as(node)?),
        Step::FailOver(node) => Step::FailOver(node_as(node)?),
        Step::Replicate(node) => Step::Replicate(node_as(node)?),
        Step::Resend { client, node, index } => {
            let (client, node) = pair(client, node)?;
            Step::Resend { client, node, index }
        }
        Step::Refuse { client, node, index } => {
            let (client, node) = pair(client, node)?;
            Step::Refuse { client, node, index }
        }
        Step::LoseScripts(node) => Step::LoseScripts(node_as(node)?),
        Step::MeetRival { client, node, index } => {
            let (client, node) = pair(client, node)?;
            Step::MeetRival { client, node, index }
        }
        Step::LoadScripts(node) => Step::LoadScripts(node_as(node)?),
        Step::Heal(c) => Step::Heal(client_as(c)?),
        Step::Advance { nodes, clients } => {
            let (nodes, clients) = (reordered(&nodes, node_as), reordered(&clients, client_as));
            Step::Advance { nodes, clients }
        }
    })
}

/// Moves every amount to the index of its clock's new name.
fn reordered<I: WorldTime, J: WorldTime, const M: usize>(
    amounts: &[I],
    new_index: impl Fn(u8) -> Option<u8>,
) -> [J; M] {
    let mut reordered = [J::at(0); M];
    for (by, old) in amounts.iter().zip(0..) {
        if let Some(place) = new_index(old).and_then(|new| reordered.get_mut(usize::from(new))) {
            *place = J::at(by.offset());
        }
    }
    reordered
}

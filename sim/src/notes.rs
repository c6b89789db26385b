//! The steps of a simulated run in words, with ordinary units, and with what happens while time passes.

use leasehold_failures::durations::exact;
use leasehold_protocol::{Micros, Span};
use leasehold_world::narrate::verb;
use leasehold_world::{
    Effects, Observer, ReplayError, Scope, Step, Trace, World, WorldTime, narrate, observe,
};

/// A message is called delayed if it is under way while more than this part of the TTL passes.
const DELAY_DIVISOR: Span = 20;

/// Clocks that differ by less in one step are not told apart, in microseconds.
const NOTABLE_SKEW: Span = 1_000;

/// One step in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// What happens.
    pub text: String,
    /// Whether time passes, and nothing else is worth telling.
    pub is_idle: bool,
}

/// A note for each step of `trace`. Those of a trace in ticks are as in its file.
///
/// # Errors
/// A line is not a step, or the step is not permitted there.
pub fn notes(trace: &Trace) -> Result<Vec<Note>, ReplayError> {
    let mut narrator = Narrator::default();
    observe(trace, &mut narrator)?;
    Ok(narrator.notes)
}

#[derive(Default)]
struct Narrator {
    notes: Vec<Note>,
    /// The nodes that stored a key before the step.
    storing: Vec<usize>,
}

impl Observer for Narrator {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        let note = if I::IN_TICKS {
            Note { text: narrate(step, effects), is_idle: false }
        } else if let Step::Advance { nodes, clients } = step {
            let nodes = &nodes.map(I::offset)[..scope.config.nodes().into()];
            let clients = &clients.map(I::offset)[..scope.clients()];
            let mut events = Vec::new();
            if clients[0] > scope.config.ttl() / DELAY_DIVISOR {
                events.extend(delays(world));
            }
            let expired = self.storing.iter().filter(|node| world.nodes[**node].key.is_none());
            let expired: String = expired.map(|node| format!(" n{node}")).collect();
            events.extend((!expired.is_empty()).then(|| format!("the key expires at{expired}")));
            let all_paused = world.clients[..clients.len()].iter().all(|client| client.paused);
            self.time_passes(nodes, clients, all_paused, events)
        } else {
            Note { text: with_units(&narrate(step, effects)), is_idle: false }
        };
        self.notes.push(note);
        self.storing = (0..N).filter(|node| !world.nodes[*node].key.is_none()).collect();
    }
}

impl Narrator {
    fn time_passes(
        &self,
        nodes: &[Span],
        clients: &[Span],
        all_paused: bool,
        mut events: Vec<String>,
    ) -> Note {
        if self.notes.is_empty() {
            return Note { text: "the clocks are set".to_owned(), is_idle: true };
        }
        let named = |kind, clocks: &[Span]| {
            Vec::from_iter((0..).zip(clocks).map(|(number, by)| (format!("{kind}{number}"), *by)))
        };
        let mut others = [named('n', nodes), named('c', clients)].concat();
        others.retain(|(_, by)| (by - clients[0]).abs() >= NOTABLE_SKEW);
        // If all clients are paused, it may be their clocks that have stopped.
        let is_jump = !all_paused && others.len() == 1 && clients.iter().all(|by| *by == 0);
        let time = if is_jump {
            let (node, by) = &others[0];
            let direction = if *by > 0 { "ahead" } else { "back" };
            format!("{node}'s clock JUMPS {direction} by {}", exact(by.abs()))
        } else {
            let others = others.iter().map(|(it, by)| format!(", {} on {it}'s clock", exact(*by)));
            format!("{} pass{}", exact(clients[0]), others.collect::<String>())
        };
        let is_idle = !is_jump && events.is_empty();
        events.insert(0, time);
        Note { text: events.join("; "), is_idle }
    }
}

/// The messages that are under way, if there are any.
fn delays<I: WorldTime, const N: usize, const C: usize>(world: &World<I, N, C>) -> Option<String> {
    let mut kinds: Vec<(String, Vec<String>)> = Vec::new();
    for (client, pipes) in world.pipes.iter().enumerate() {
        for (node, pipe) in pipes.iter().enumerate() {
            for message in pipe.iter() {
                let command = verb(message.command());
                let kind = match message.answer() {
                    Some(_) => format!("the reply to c{client}'s {command} from"),
                    None => format!("c{client}'s {command} to"),
                };
                let node = format!("n{node}");
                match kinds.iter_mut().find(|(known, _)| *known == kind) {
                    Some((_, nodes)) if nodes.contains(&node) => {}
                    Some((_, nodes)) => nodes.push(node),
                    None => kinds.push((kind, vec![node])),
                }
            }
        }
    }
    let kinds = kinds.iter().map(|(kind, nodes)| format!("{kind} {}", nodes.join(" ")));
    kinds.reduce(|all, next| format!("{all}, {next}")).map(|all| format!("DELAYED: {all}"))
}

/// Writes `2s` for `2000000`. Every bare number in a note is a time.
fn with_units(note: &str) -> String {
    let words = note.split(' ').filter(|word| *word != Micros::UNIT);
    words.map(|word| word.parse().map_or(word.to_owned(), exact)).collect::<Vec<_>>().join(" ")
}

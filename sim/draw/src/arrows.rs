//! Draws commands, their execution by the nodes, and replies.

use leasehold_protocol::Command;
use svg::node::element::Group;

use crate::bars::stub;
use crate::layer::Layer;
use crate::layout::{BAR_HALF_WIDTH, LINE_HEIGHT, Layout};
use crate::scene::{Execution, Lane, Message, Scene};
use crate::shapes::{
    Anchor, DARK, GREY, RED, Stroke, TEXT_SIZE, arrow, bold, colors, dot, line, outlined, text_at,
};

/// The length of the stub drawn for a message that is never executed.
const STUB_LENGTH: f64 = 40.0;
/// Includes a small margin.
const DOT_RADIUS: f64 = 5.5;
/// The number of characters that fit between two nodes.
const LABEL_COLUMNS: usize = 15;
/// Commands curve around the nodes between them and their target, by this much for each node.
const BEND_PER_NODE: f64 = 7.0;

/// Draws replies below commands, and a stub for each message that was never executed.
pub(crate) fn arrows(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    let executed = || {
        let messages = scene.messages.iter();
        messages.filter_map(|message| message.execution.map(|execution| (message, execution)))
    };
    for (message, execution) in executed() {
        group = group.add(reply(message, execution, scene, layout));
    }
    for (message, execution) in executed() {
        group = group.add(command(message, execution, scene, layout));
    }
    for step in 0..scene.steps.len() {
        group = group.add(never_executed(step, scene, layout));
    }
    group
}

fn command(message: &Message, execution: Execution, scene: &Scene, layout: &Layout) -> Group {
    let inward = layout.inward(message.client);
    let from = (layout.x(Lane::Client(message.client)), layout.y(message.sent));
    let to = (layout.x(Lane::Node(message.node)) - inward * DOT_RADIUS, layout.y(execution.step));
    let passed = if inward > 0.0 { message.node } else { scene.nodes - 1 - message.node };
    let red = scene.breaks_in(execution.step) || scene.breaks_in(message.sent);
    let stroke = Stroke {
        color: if red { RED } else { colors(message.client).strong },
        width: if red { 2.6 } else { 1.5 },
        dashed: execution.stray,
        bend: BEND_PER_NODE * f64::from(passed),
    };
    arrow(from, to, stroke).set("class", if execution.stray { "command stray" } else { "command" })
}

fn reply(message: &Message, execution: Execution, scene: &Scene, layout: &Layout) -> Group {
    let inward = layout.inward(message.client);
    let (x, y) = (layout.x(Lane::Node(message.node)), layout.y(execution.step));
    let from = (x - inward * DOT_RADIUS, y);
    let Some(replied) = message.replied else {
        let no_reply = Group::new().set("class", "unheard");
        if execution.stray {
            return no_reply;
        }
        let to = (from.0 - inward * (BAR_HALF_WIDTH + 3.0), y + 7.0);
        return no_reply.add(stub(from, to, GREY, message.dropped.is_some()));
    };
    let edge = if scene.believes(message.client, replied) { BAR_HALF_WIDTH } else { 0.0 };
    let to = (layout.x(Lane::Client(message.client)) + inward * (edge + 1.0), layout.y(replied));
    let red = scene.breaks_in(replied);
    let stroke = Stroke {
        color: if red { RED } else { colors(message.client).strong },
        width: if red { 1.8 } else { 0.8 },
        dashed: false,
        bend: 0.0,
    };
    arrow(from, to, stroke).set("class", "answer")
}

/// Draws a stub for each message that was sent in `step` and never executed.
fn never_executed(step: usize, scene: &Scene, layout: &Layout) -> Group {
    let mut group = Group::new();
    let undelivered: Vec<&Message> =
        scene.sent_in(step).iter().filter(|message| message.execution.is_none()).collect();
    let Some(first) = undelivered.first() else { return group };
    let inward = layout.inward(first.client);
    let edge = if scene.believes(first.client, step) { BAR_HALF_WIDTH } else { 0.0 };
    let from = (layout.x(Lane::Client(first.client)) + inward * edge, layout.y(step));
    let color = if scene.breaks_in(step) { RED } else { GREY };
    let end = from.0 + inward * STUB_LENGTH;
    let gap = (15.0 / undelivered.len() as f64).min(6.0);
    for (number, message) in undelivered.iter().enumerate() {
        // The stubs point upwards, where no arrow leaves the client.
        let to = (end, from.1 - 1.0 - gap * number as f64);
        let stub = stub(from, to, color, message.dropped.is_some());
        group = group.add(stub.set("class", "never-run"));
    }
    for (line, text) in undelivered_labels(&undelivered).into_iter().enumerate() {
        let at = (end + inward * 7.0, from.1 - 2.5 - LINE_HEIGHT * line as f64);
        let text = text_at(&text, at, anchor(inward), 9.5, color);
        group = group.add(outlined(text, scene.background(step)));
    }
    group
}

/// One line per command: the nodes it was sent to, and whether it was dropped.
fn undelivered_labels(undelivered: &[&Message]) -> Vec<String> {
    let mut lines: Vec<(&str, bool, String)> = Vec::new();
    for message in undelivered {
        let (command, dropped) = (message.verb, message.dropped.is_some());
        let node = format!(" n{}", message.node);
        match lines.iter_mut().find(|line| (line.0, line.1) == (command, dropped)) {
            Some((_, _, nodes)) => nodes.push_str(&node),
            None => lines.push((command, dropped, node)),
        }
    }
    let text = |(command, dropped, nodes): (&str, bool, String)| {
        let outcome = if dropped { "dropped" } else { "not executed yet" };
        format!("{command}{nodes}: {outcome}")
    };
    lines.into_iter().map(text).collect()
}

fn anchor(inward: f64) -> Anchor {
    if inward > 0.0 { Anchor::Start } else { Anchor::End }
}

/// Draws a dot for each executed command, labelled with the answer.
pub(crate) fn executions(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    for message in &scene.messages {
        let Some(execution) = message.execution else { continue };
        let (x, y) = (layout.x(Lane::Node(message.node)), layout.y(execution.step));
        let red = scene.breaks_in(execution.step);
        let color = if red { RED } else { colors(message.client).strong };
        let inward = layout.inward(message.client);
        let mut run =
            Group::new().set("class", "run").add(dot((x, y), color, execution.answer.succeeded()));
        for (line, text) in execution_label(message, execution).into_iter().enumerate() {
            let at = (x + inward * (BAR_HALF_WIDTH + 4.0), y + 3.5 + LINE_HEIGHT * line as f64);
            let color = if red { RED } else { DARK };
            let text = bold(text_at(&text, at, anchor(inward), TEXT_SIZE, color));
            run = run.add(outlined(text, scene.background(execution.step)));
        }
        group = group.add(run);
    }
    group
}

/// The command and its answer, on one line if they fit.
fn execution_label(message: &Message, execution: Execution) -> Vec<String> {
    let mut command = message.verb.to_owned();
    if execution.outdated && message.command != Command::Kill {
        command += &format!(" c{}/{}", message.client, message.generation);
    }
    if execution.stray {
        command = format!("stray {command}");
    }
    let answer = execution.result;
    if command.len() + answer.len() > LABEL_COLUMNS {
        vec![format!("{command}:"), answer.to_owned()]
    } else {
        vec![format!("{command}: {answer}")]
    }
}

/// Returns the number of label lines that the nodes need at `step`.
pub(crate) fn lines_at(scene: &Scene, step: usize) -> usize {
    let lines = |message: &Message| {
        let execution = message.execution.filter(|execution| execution.step == step)?;
        Some(execution_label(message, execution).len())
    };
    scene.delivered_in(step).and_then(lines).unwrap_or(0)
}

/// The label next to the client that receives the reply.
pub(crate) fn reply_label(message: &Message, execution: Execution) -> String {
    format!("n{}: {}", message.node, execution.result)
}

/// Draws lost and new connections.
pub(crate) fn connections(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    for (index, step) in scene.steps.iter().enumerate() {
        let Some(change) = step.connection else { continue };
        let y = layout.y(index);
        let from = (layout.x(Lane::Client(change.client)), y);
        let to = (layout.x(Lane::Node(change.node)), y);
        let dashes = if change.opened { "1 3" } else { "6 4" };
        let line = line(from, to, DARK, 1.2).set("stroke-dasharray", dashes);
        group = group.add(line.set("class", "link"));
    }
    group
}

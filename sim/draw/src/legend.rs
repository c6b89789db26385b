//! Explains the symbols that a diagram uses, below it or in a page.

use svg::Document;
use svg::node::element::Group;

use crate::annotations::{diamond, marker};
use crate::bars;
use crate::layout::Layout;
use crate::scene::{LaneState, Scene};
use crate::shapes::{
    Anchor, FONT, GREY, PALE, Point, Stroke, TEXT_SIZE, WHITE, arrow, dot, line, rectangle, text_at,
};

const LEFT: f64 = 14.0;
const COLUMNS: usize = 3;
const COLUMN_WIDTH: f64 = 322.0;
const ROW_HEIGHT: f64 = 21.0;
const SAMPLE: (f64, f64) = (36.0, 18.0);
const CENTER: Point = (SAMPLE.0 / 2.0, SAMPLE.1 / 2.0);
/// A diagram with a legend is at least so wide.
pub(crate) const WIDTH: f64 = LEFT + COLUMNS as f64 * COLUMN_WIDTH;

/// The symbols that occur in `scene`, each drawn around [`CENTER`], and their meanings.
fn entries(scene: &Scene) -> Vec<(Group, &'static str)> {
    let (left, right) = ((3.0, CENTER.1), (SAMPLE.0 - 4.0, CENTER.1));
    let sample_arrow =
        |dashed| arrow(left, right, Stroke { color: GREY, width: 1.4, dashed, bend: 0.0 });
    let sample_dot = |filled| Group::new().add(dot(CENTER, GREY, filled));
    let states = || scene.bars.iter().map(|bar| bar.state);
    let executions = || scene.messages.iter().filter_map(|message| message.execution);
    let is_undelivered = scene.messages.iter().any(|message| message.replied.is_none());
    let entries = [
        (scene.main_step.is_some(), Group::new().add(marker(CENTER)), "the failure"),
        (
            !scene.annotations.reasons.is_empty(),
            Group::new().add(diamond(CENTER)),
            "a step that leads to the client's error",
        ),
        (
            states().any(|state| matches!(state, LaneState::Belief { .. })),
            bars::sample_belief(CENTER),
            "client c0 believes that it holds the lock (lease 1)",
        ),
        (
            states().any(|state| matches!(state, LaneState::Key { .. })),
            bars::sample_key(CENTER),
            "a server (node) stores the key of that lease",
        ),
        (true, sample_arrow(false), "a command, or its reply (thin)"),
        (
            executions().any(|execution| execution.stray),
            sample_arrow(true),
            "a stray command: its connection had failed",
        ),
        (true, sample_dot(true), "the command succeeds"),
        (
            executions().any(|execution| !execution.answer.succeeded()),
            sample_dot(false),
            "the command fails",
        ),
        (
            is_undelivered,
            bars::stub(left, right, GREY, true),
            "has not arrived (\u{d7}: never will)",
        ),
    ];
    let used = entries.into_iter().filter(|(is_used, ..)| *is_used);
    used.map(|(_, sample, meaning)| (sample, meaning)).collect()
}

/// Each symbol as a picture of its own.
pub(crate) fn for_page(scene: &Scene) -> Vec<(String, &'static str)> {
    let picture = |sample: Group| {
        Document::new()
            .set("width", SAMPLE.0)
            .set("height", SAMPLE.1)
            .set("font-family", FONT)
            .add(rectangle((0.0, 0.0), SAMPLE, WHITE))
            .add(sample)
            .to_string()
    };
    entries(scene).into_iter().map(|(sample, meaning)| (picture(sample), meaning)).collect()
}

/// The room that [`legend`] needs.
pub(crate) fn height(scene: &Scene) -> f64 {
    ROW_HEIGHT * entries(scene).len().div_ceil(COLUMNS) as f64 + 56.0
}

/// Draws the legend below the lanes, and then the `settings`.
pub(crate) fn legend(scene: &Scene, layout: &Layout, settings: &str) -> Group {
    let top = layout.lanes.1 + 8.0;
    let note = |text: &str, at| text_at(text, at, Anchor::Start, TEXT_SIZE, GREY);
    let mut group = Group::new().add(line((LEFT, top), (layout.width - LEFT, top), PALE, 1.0));
    for (index, (sample, meaning)) in entries(scene).into_iter().enumerate() {
        let x = LEFT + COLUMN_WIDTH * (index % COLUMNS) as f64;
        let y = top + 7.0 + ROW_HEIGHT * (index / COLUMNS) as f64;
        group = group
            .add(sample.set("transform", format!("translate({x} {y})")))
            .add(note(meaning, (x + SAMPLE.0 + 4.0, y + CENTER.1 + 4.0)));
    }
    let unit = if scene.in_ticks { "ticks, the checker's units of time" } else { "milliseconds" };
    let time = format!("Time runs downwards. It is that of c0's clock, in {unit}.");
    group
        .add(note(&time, (LEFT, layout.height - 26.0)))
        .add(note(settings, (LEFT, layout.height - 10.0)))
}

//! Draws what is above and below the lanes: title, lane names and legend.

use leasehold_world::{Trace, counted};
use svg::node::element::Group;

use crate::bars;
use crate::layout::{Layout, STEP_X};
use crate::scene::{Lane, Scene};
use crate::shapes::{
    Anchor, DARK, GREY, PALE, Point, RED, Stroke, TEXT_SIZE, WHITE, arrow, bold, colors, dot, line,
    rectangle, text_at,
};

pub(crate) const HEADER_HEIGHT: f64 = 56.0;

/// Lists the settings of the trace.
pub(crate) fn title(trace: &Trace) -> String {
    let settings = trace.scope.settings();
    let mut parts = vec![
        format!("lifecycle {}", trace.scope.describe_lifecycle()),
        format!("extend {}", settings.extend),
        format!("transport {}", settings.transport),
        counted(settings.nodes, "node"),
        counted(settings.roles.len(), "client"),
        format!("TTL {}", duration(settings.ttl, trace)),
        format!("renewal every {}", duration(settings.renew_every, trace)),
        format!("drift allowance {}", duration(trace.scope.config.drift(), trace)),
    ];
    parts.extend(settings.mutant.iter().map(|mutant| format!("injected bug: {mutant}")));
    parts.extend(trace.seed.iter().map(|seed| format!("seed {seed}")));
    parts.join(" \u{b7} ")
}

/// Says which property breaks and in which step; `None` if none does.
pub(crate) fn verdict(scene: &Scene) -> Option<String> {
    let (step, property) = scene.main_violation()?;
    Some(format!(
        "Step {} violates \u{201c}{}\u{201d}: {}",
        step + 1,
        property.name(),
        property.verdict()
    ))
}

fn duration(span: i64, trace: &Trace) -> String {
    match trace.unit.as_str() {
        "ticks" => counted(span, "tick"),
        _ if span % 1000 == 0 => format!("{} ms", span / 1000),
        _ => format!("{} ms", clock(span, false)),
    }
}

/// Formats a clock reading, in ticks or in milliseconds.
pub(crate) fn clock(at: i64, in_ticks: bool) -> String {
    if in_ticks {
        return at.to_string();
    }
    let sign = if at < 0 { "-" } else { "" };
    let at = at.unsigned_abs();
    format!("{sign}{}.{:03}", at / 1000, at % 1000)
}

/// Draws the verdict and the settings.
pub(crate) fn heading(trace: &Trace, scene: &Scene, layout: &Layout) -> Group {
    let (verdict, color) = match verdict(scene) {
        Some(verdict) => (verdict, RED),
        None => {
            (format!("No property is violated in {}", counted(scene.steps.len(), "step")), DARK)
        }
    };
    // A long verdict gets a smaller font. A bold character is about 0.6 times as wide as its size.
    let size = ((layout.width - 28.0) / (0.6 * verdict.chars().count() as f64)).floor().min(15.0);
    Group::new()
        .add(bold(text_at(&verdict, (14.0, 26.0), Anchor::Start, size, color)))
        .add(text_at(&title(trace), (14.0, 45.0), Anchor::Start, 11.5, GREY))
}

/// Draws the names of lanes and columns, repeated in long diagrams.
pub(crate) fn names(scene: &Scene, layout: &Layout) -> Group {
    let mut group = Group::new();
    for &y in &layout.names {
        let at = |x: f64| (x, y + 4.0);
        let clock = if scene.in_ticks { "tick" } else { "ms" };
        group = group
            .add(text_at("step", at(STEP_X), Anchor::End, TEXT_SIZE, GREY))
            .add(text_at(clock, at(layout.clock_x), Anchor::End, TEXT_SIZE, GREY))
            .add(text_at("what happens", at(layout.sentence_x), Anchor::Start, TEXT_SIZE, GREY));
        for c in 0..scene.clients {
            let at = (layout.x(Lane::Client(c)), y);
            group = group.add(name(&format!("client c{c}"), at, colors(c).strong, WHITE));
        }
        for n in 0..scene.nodes {
            let at = (layout.x(Lane::Node(n)), y);
            group = group.add(name(&format!("node n{n}"), at, WHITE, DARK));
        }
    }
    group
}

fn name(text: &str, (x, y): Point, background: &str, color: &str) -> Group {
    let plate = rectangle((x - 34.0, y - 10.0), (x + 34.0, y + 10.0), background)
        .set("rx", 4)
        .set("stroke", if background == WHITE { GREY } else { background });
    Group::new().add(plate).add(bold(text_at(text, (x, y + 4.0), Anchor::Middle, 11.0, color)))
}

/// Draws the legend, in two rows.
pub(crate) fn legend(scene: &Scene, layout: &Layout) -> Group {
    let (first, second) = (layout.lanes.1 + 24.0, layout.lanes.1 + 46.0);
    let left = 14.0;
    let [bars_x, arrows_x, dots_x, stubs_x] = [0.0, 270.0, 520.0, 690.0].map(|x| left + x);
    let stroke = |dashed| Stroke { color: GREY, width: 1.4, dashed, bend: 0.0 };
    let edge = line((left, first - 16.0), (layout.width - left, first - 16.0), PALE, 1.0);
    let clock = if scene.in_ticks { "ticks" } else { "milliseconds" };
    let mut group = Group::new()
        .add(edge)
        .add(bars::sample_belief((bars_x + 14.0, first)))
        .add(bars::sample_key((bars_x + 14.0, second)))
        .add(arrow((arrows_x, first), (arrows_x + 30.0, first), stroke(false)))
        .add(arrow((arrows_x, second), (arrows_x + 30.0, second), stroke(true)))
        .add(dot((dots_x + 8.0, first), GREY, true))
        .add(dot((dots_x + 8.0, second), GREY, false))
        .add(bars::stub((stubs_x, first), (stubs_x + 22.0, first), GREY, true));
    for (x, y, text) in [
        (bars_x + 36.0, first, "c0 believes that it holds its first lease"),
        (bars_x + 36.0, second, "the node stores the key of that lease"),
        (arrows_x + 38.0, first, "command, or reply (thin)"),
        (arrows_x + 38.0, second, "stray: its connection had failed"),
        (dots_x + 20.0, first, "node executes it"),
        (dots_x + 20.0, second, "node rejects it"),
        (stubs_x + 32.0, first, "not executed (\u{d7}: it was dropped)"),
        (stubs_x, second, &format!("time: the clock of c0, in {clock}")),
    ] {
        group = group.add(text_at(text, (x, y + 4.0), Anchor::Start, TEXT_SIZE, GREY));
    }
    group
}

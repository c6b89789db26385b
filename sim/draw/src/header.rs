//! The names of the lanes, the settings and clock readings.

use leasehold_failures::durations::millis;
use leasehold_world::{Trace, counted};
use svg::node::element::Group;

use crate::layer::Layer;
use crate::layout::{Layout, STEP_X};
use crate::scene::{Lane, Scene};
use crate::shapes::{
    Anchor, DARK, GREY, Point, TEXT_SIZE, WHITE, bold, colors, rectangle, text_at,
};

/// Lists the settings of the trace.
pub(crate) fn settings(trace: &Trace) -> String {
    let settings = trace.scope.settings();
    // The heading has the steps of a custom lifecycle.
    let lifecycle = (!trace.scope.is_custom()).then(|| format!("lifecycle {}", settings.lifecycle));
    let mut parts = Vec::from_iter(lifecycle);
    parts.extend([
        format!("extend {}", settings.extend),
        format!("transport {}", settings.transport),
        counted(settings.nodes, "node"),
        counted(settings.roles.len(), "client"),
        format!("TTL {}", duration(settings.ttl, trace)),
        format!("renewal every {}", duration(settings.renew_every, trace)),
        format!("drift allowance {}", duration(trace.scope.config.drift(), trace)),
    ]);
    parts.extend(settings.mutant.iter().map(|mutant| format!("injected bug: {mutant}")));
    parts.extend(trace.seed.iter().map(|seed| format!("seed {seed}")));
    parts.join(" \u{b7} ")
}

fn duration(span: i64, trace: &Trace) -> String {
    if trace.unit == "ticks" {
        counted(span, "tick")
    } else {
        format!("{} ms", millis(span).trim_end_matches(".000"))
    }
}

/// Formats a clock reading, in ticks or in milliseconds.
pub(crate) fn clock(at: i64, in_ticks: bool) -> String {
    if in_ticks { at.to_string() } else { millis(at) }
}

/// Draws the names of lanes and columns, repeated in long diagrams.
pub(crate) fn names(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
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

//! Draws a scene layer by layer, from background to foreground.

use leasehold_world::Trace;
use svg::Document;
use svg::node::element::Title;

use crate::layer::Layer;
use crate::layout::{BAR_HALF_WIDTH, CaptionKind, Frame, LINE_HEIGHT, Layout, STEP_X};
use crate::scene::{Label, LabelKind, Lane, Scene};
use crate::shapes::{
    Anchor, BROWN, DARK, FAINT, FONT, GREY, PALE, PURPLE, RED, TEXT_SIZE, WHITE, bold, line,
    outlined, rectangle, rounded, text_at,
};
use crate::{annotations, arrows, bars, header, legend};

/// Draws `scene`, which was built from `trace`.
pub(crate) fn diagram(trace: &Trace, scene: &Scene, frame: Frame) -> (String, Layout) {
    let labels: Vec<Vec<Label>> =
        (0..scene.steps.len()).map(|step| labels_at(scene, step)).collect();
    let layout = Layout::new(scene, frame, |step| {
        most_in_one_lane(&labels[step]).max(arrows::lines_at(scene, step))
    });
    let (width, height) = (rounded(layout.width), rounded(layout.height));
    let mut document = Document::new()
        .set("viewBox", (0, 0, width, height))
        .set("width", width)
        .set("height", height)
        .set("role", "img")
        .set("font-family", FONT)
        .add(Title::new(&scene.annotations.headline))
        .add(rectangle((0.0, 0.0), (layout.width, layout.height), WHITE))
        .add(backgrounds(scene, &layout))
        .add(bars::overlap_areas(scene, &layout))
        .add(bars::lanes(scene, &layout))
        .add(bars::bars(scene, &layout))
        .add(arrows::connections(scene, &layout))
        .add(arrows::arrows(scene, &layout))
        .add(bars::labels(scene, &layout))
        .add(bars::overlap_bars(scene, &layout))
        .add(arrows::executions(scene, &layout))
        .add(lane_labels(&labels, scene, &layout))
        .add(margins(scene, &layout))
        .add(header::names(scene, &layout));
    if frame == Frame::Complete {
        document = document.add(annotations::heading(scene, layout.width)).add(legend::legend(
            scene,
            &layout,
            &header::settings(trace),
        ));
    }
    (format!("{document}\n"), layout)
}

/// Returns the labels next to the lanes at one step, the reply first.
fn labels_at(scene: &Scene, step: usize) -> Vec<Label> {
    let reply = scene.delivered_in(step).filter(|message| message.replied == Some(step));
    let reply = reply.and_then(|message| {
        let text = arrows::reply_label(message, message.execution?);
        Some(Label { lane: Lane::Client(message.client), text, kind: LabelKind::Action })
    });
    reply.into_iter().chain(scene.steps[step].labels.iter().cloned()).collect()
}

fn most_in_one_lane(labels: &[Label]) -> usize {
    let in_lane = |label: &Label| labels.iter().filter(|other| other.lane == label.lane).count();
    labels.iter().map(in_lane).max().unwrap_or(0)
}

/// Draws a line for each tick or step, and a colored background where something fails.
fn backgrounds(scene: &Scene, layout: &Layout) -> Layer {
    let (left, right) = layout.background;
    let mut group = Layer::default();
    if scene.in_ticks {
        let top = layout.lanes.0 + 4.0;
        group = group.add(line((left, top), (right, top), PALE, 1.0));
    }
    for (index, (step, row)) in scene.steps.iter().zip(&layout.rows).enumerate() {
        if !step.failures.is_empty() {
            let (from, to) = ((4.0, row.top), (layout.width - 4.0, row.bottom));
            let class = if scene.breaks_in(index) { "broken" } else { "broken-too" };
            group = group.add(rectangle(from, to, scene.background(index)).set("class", class));
        } else if step.passed.is_none() {
            group = group.add(line((left, row.y), (right, row.y), FAINT, 1.0));
        }
        if step.passed.is_some() && row.clock.is_some() {
            group = group.add(line((left, row.y), (right, row.y), PALE, 1.0));
        }
    }
    group
}

fn lane_labels(labels: &[Vec<Label>], scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    for (step, labels) in labels.iter().enumerate() {
        for (index, label) in labels.iter().enumerate() {
            let above = labels[..index].iter().filter(|other| other.lane == label.lane).count();
            // Labels of a client go on the side without messages, labels of a node to its right.
            let direction = match label.lane {
                Lane::Client(c) => -layout.inward(c),
                Lane::Node(_) => 1.0,
            };
            let x = layout.x(label.lane) + direction * (BAR_HALF_WIDTH + 8.0);
            let y = layout.y(step) + 3.5 + LINE_HEIGHT * above as f64;
            let color = match (label.is_bold(), scene.breaks_in(step)) {
                (true, true) => RED,
                (true, false) | (false, true) => DARK,
                (false, false) => GREY,
            };
            let anchor = if direction > 0.0 { Anchor::Start } else { Anchor::End };
            let text = text_at(&label.text, (x, y), anchor, TEXT_SIZE, color);
            let text = if label.is_bold() { bold(text) } else { text };
            group = group.add(outlined(text, scene.background(step)));
        }
    }
    group
}

/// Draws step numbers and clock readings left of the lanes, sentences and captions right of them.
fn margins(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    if scene.in_ticks {
        let at = (layout.clock_x, layout.lanes.0 + 8.0);
        group = group.add(bold(text_at("0", at, Anchor::End, 11.0, DARK)));
    }
    for (y, text) in &layout.idle_gaps {
        let text = text_at(text, (layout.clock_x, y + 3.5), Anchor::End, 9.5, GREY);
        group = group.add(text.set("font-style", "italic"));
    }
    for (index, (step, row)) in scene.steps.iter().zip(&layout.rows).enumerate() {
        let y = row.y + 3.5;
        if let Some(clock) = &row.clock {
            let reading = text_at(clock, (layout.clock_x, y), Anchor::End, TEXT_SIZE, DARK);
            group = group.add(if scene.in_ticks { bold(reading) } else { reading });
        }
        let broken = !step.failures.is_empty();
        let reason = scene.annotations.reason(index).is_some();
        if step.passed.is_none() || broken || reason {
            let number = (index + 1).to_string();
            group = group.add(text_at(&number, (STEP_X, y), Anchor::End, TEXT_SIZE, GREY));
        }
        if scene.breaks_in(index) {
            group = group.add(annotations::marker((11.0, row.y)).set("class", "marker"));
        } else if reason {
            group = group.add(annotations::diamond((11.0, row.y)).set("class", "reason"));
        }
        let sentence = row.sentence.iter().map(|text| (text, None));
        let captions = row.captions.iter().map(|caption| (&caption.text, Some(caption.kind)));
        for (line, (text, kind)) in sentence.chain(captions).enumerate() {
            let color = match kind {
                None if broken => DARK,
                None => GREY,
                Some(CaptionKind::Breaks) => RED,
                Some(CaptionKind::AlsoBreaks) => BROWN,
                Some(CaptionKind::Reason) => PURPLE,
            };
            let at = (layout.sentence_x, y + LINE_HEIGHT * line as f64);
            let mut text = text_at(text, at, Anchor::Start, TEXT_SIZE, color);
            if kind.is_some() {
                text = text.set("class", "caption");
            }
            group = group.add(if kind == Some(CaptionKind::Breaks) { bold(text) } else { text });
        }
    }
    group
}

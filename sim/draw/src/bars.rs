//! Draws the lanes and their bars: held leases, stored keys, pauses and outages.

use svg::node::element::Group;

use crate::layer::Layer;
use crate::layout::{BAR_HALF_WIDTH, Layout};
use crate::scene::{Bar, Lane, LaneState, Scene};
use crate::shapes::{
    Anchor, DARK, GREY, PALE, Point, RED, WHITE, bold, colors, line, outlined, rectangle, text_at,
};

/// The distance between two labels of a long bar.
const LABEL_EVERY: f64 = 280.0;

pub(crate) fn lanes(scene: &Scene, layout: &Layout) -> Group {
    let mut group = Group::new();
    let (top, bottom) = layout.lanes;
    for c in 0..scene.clients {
        let x = layout.x(Lane::Client(c));
        group = group.add(line((x, top - 6.0), (x, bottom), colors(c).strong, 1.4));
    }
    for n in 0..scene.nodes {
        let x = layout.x(Lane::Node(n));
        group = group.add(line((x, top - 6.0), (x, bottom), GREY, 1.0));
    }
    let (left, right) = layout.background;
    group.add(line((left, bottom), (right, bottom), PALE, 1.0))
}

/// Draws all bars, without their labels.
pub(crate) fn bars(scene: &Scene, layout: &Layout) -> Layer {
    scene.bars.iter().fold(Layer::default(), |group, bar| group.add(draw(bar, scene, layout)))
}

fn draw(bar: &Bar, scene: &Scene, layout: &Layout) -> Group {
    let x = layout.x(bar.lane);
    let (top, bottom) = (layout.y(bar.from), layout.end(bar.to));
    let (left, right) = (x - BAR_HALF_WIDTH, x + BAR_HALF_WIDTH);
    match (bar.state, bar.lane) {
        (LaneState::Belief { .. }, Lane::Client(c)) => Group::new()
            .set("class", "belief")
            .add(rectangle((left, top), (right, bottom), colors(c).strong)),
        (LaneState::Belief { .. }, Lane::Node(_)) => Group::new(),
        (LaneState::Key { client, .. }, _) => {
            // A key that appears in the step that breaks the property is the culprit.
            let (color, width) =
                if scene.breaks_in(bar.from) { (RED, 2.5) } else { (colors(client).strong, 1.2) };
            let fill = rectangle((left, top), (right, bottom), colors(client).light);
            let group = Group::new()
                .set("class", "key")
                .add(fill)
                .add(line((left, top), (left, bottom), color, width))
                .add(line((right, top), (right, bottom), color, width))
                .add(line((left, top), (right, top), color, width));
            if bar.to.is_none() {
                return group;
            }
            group.add(line((left, bottom), (right, bottom), color, width))
        }
        (LaneState::Paused | LaneState::Down, _) => {
            let (left, right) = (left - 3.0, right + 3.0);
            let side = |x| line((x, top), (x, bottom), GREY, 1.5).set("stroke-dasharray", "2 3");
            let group = Group::new()
                .set("class", "away")
                .add(side(left))
                .add(side(right))
                .add(line((left, top), (right, top), GREY, 1.5));
            if bar.to.is_none() {
                return group;
            }
            group.add(line((left, bottom), (right, bottom), GREY, 1.5))
        }
    }
}

/// Labels the bars, and repeats the label on long ones: `c0/2` is the second lease of client c0.
pub(crate) fn labels(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    for bar in &scene.bars {
        let (from, to) = (layout.y(bar.from), layout.end(bar.to));
        let (text, color, background) = match (bar.state, bar.lane) {
            (LaneState::Belief { generation }, Lane::Client(c)) => {
                (format!("c{c}/{generation}"), WHITE, colors(c).strong)
            }
            (LaneState::Belief { .. }, Lane::Node(_)) => continue,
            (LaneState::Key { client, generation }, _) => {
                (format!("c{client}/{generation}"), DARK, colors(client).light)
            }
            (LaneState::Paused, _) => ("paused".to_owned(), GREY, WHITE),
            (LaneState::Down, _) => ("down".to_owned(), GREY, WHITE),
        };
        let mut y = from + 13.5;
        // Don't repeat the label just before the end of the bar.
        while y < to && (y < from + 20.0 || y + 60.0 < to) {
            let label = text_at(&text, (layout.x(bar.lane), y), Anchor::Middle, 9.5, color);
            group = group.add(outlined(bold(label), background));
            y += LABEL_EVERY;
        }
    }
    group
}

/// A period in which two clients believe that they hold the lock.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Overlap {
    from: f64,
    to: f64,
    clients: [u8; 2],
}

fn overlaps(scene: &Scene, layout: &Layout) -> Vec<Overlap> {
    let beliefs: Vec<(u8, f64, f64)> = (scene.bars.iter())
        .filter_map(|bar| match (bar.state, bar.lane) {
            (LaneState::Belief { .. }, Lane::Client(c)) => {
                Some((c, layout.y(bar.from), layout.end(bar.to)))
            }
            _ => None,
        })
        .collect();
    let mut found = Vec::new();
    for (index, &(one, from, to)) in beliefs.iter().enumerate() {
        // Bars are ordered by their start.
        let later = beliefs[index + 1..].iter().take_while(|(_, other_from, _)| *other_from < to);
        for &(other, other_from, other_to) in later {
            let (from, to) = (from.max(other_from), to.min(other_to));
            if one != other && from < to {
                found.push(Overlap { from, to, clients: [one, other] });
            }
        }
    }
    found
}

/// Colors the area between two clients that both believe that they hold the lock.
pub(crate) fn overlap_areas(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    for Overlap { from, to, clients } in overlaps(scene, layout) {
        let [one, other] = clients.map(|c| layout.x(Lane::Client(c)));
        let area = rectangle((one.min(other), from), (one.max(other), to), RED);
        group = group.add(area.set("fill-opacity", 0.18));
    }
    group
}

/// Colors the overlapping parts of their bars.
pub(crate) fn overlap_bars(scene: &Scene, layout: &Layout) -> Layer {
    let mut group = Layer::default();
    for Overlap { from, to, clients } in overlaps(scene, layout) {
        let mut overlap = Group::new().set("class", "overlap");
        for c in clients {
            let x = layout.x(Lane::Client(c));
            overlap =
                overlap.add(rectangle((x - BAR_HALF_WIDTH, from), (x + BAR_HALF_WIDTH, to), RED));
            for (line, text) in (1..).zip([&*format!("c{c}"), "both"]) {
                let at = (x, from + 2.0 + 11.5 * f64::from(line));
                overlap = overlap.add(bold(text_at(text, at, Anchor::Middle, 9.5, WHITE)));
            }
        }
        group = group.add(overlap);
    }
    group
}

/// Draws the short dashed line of a message that never arrives, with a cross if it was dropped.
pub(crate) fn stub(from: Point, to: Point, color: &str, dropped: bool) -> Group {
    let stub = Group::new().add(line(from, to, color, 1.3).set("stroke-dasharray", "4 3"));
    if !dropped {
        return stub;
    }
    let stroke = |slope: f64| {
        line((to.0 - 2.5, to.1 - 2.5 * slope), (to.0 + 2.5, to.1 + 2.5 * slope), color, 1.4)
    };
    stub.add(stroke(1.0)).add(stroke(-1.0))
}

pub(crate) fn sample_belief(at: Point) -> Group {
    sample(at, colors(0).strong, WHITE)
}

pub(crate) fn sample_key(at: Point) -> Group {
    sample(at, colors(0).light, DARK)
}

fn sample((x, y): Point, fill: &str, color: &str) -> Group {
    let bar = rectangle((x - BAR_HALF_WIDTH, y - 7.0), (x + BAR_HALF_WIDTH, y + 7.0), fill)
        .set("stroke", colors(0).strong)
        .set("stroke-width", 1.2);
    Group::new().add(bar).add(bold(text_at("c0/1", (x, y + 3.5), Anchor::Middle, 9.5, color)))
}

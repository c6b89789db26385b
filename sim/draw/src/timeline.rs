//! Draws bars in rows, with the time running to the right.

use svg::Document;
use svg::node::element::{Group, Title};

use crate::shapes::{
    Anchor, DARK, FONT, GREY, PALE, RED, TEXT_SIZE, WHITE, bold, colors, line, polygon, rectangle,
    rounded, text_at,
};
use crate::words::escaped;

const NAMES_WIDTH: f64 = 180.0;
const BARS_WIDTH: f64 = 900.0;
const TOP: f64 = 62.0;
const ROW_HEIGHT: f64 = 18.0;
/// The width of a character in a label.
const CHARACTER: f64 = 6.0;

/// What a timeline shows. Times are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Timeline {
    pub title: String,
    /// From top to bottom.
    pub rows: Vec<TimelineRow>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct TimelineRow {
    /// The text on the left.
    pub name: String,
    /// Whether it belongs to the row above.
    pub is_part: bool,
    /// Later bars cover earlier ones.
    pub bars: Vec<TimelineBar>,
    /// Times with a red arrowhead.
    pub marks: Vec<f64>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct TimelineBar {
    /// The left end of the bar.
    pub from: f64,
    /// The right end of the bar.
    pub until: f64,
    /// The text in the bar, if there is room.
    pub label: String,
    pub color: TimelineColor,
}

/// The color of a bar. Clients have numbers; three in a row have different colors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimelineColor {
    /// A client holds a lock.
    Holder(u8),
    /// A server stores the key of a client.
    Stored(u8),
    /// Something is wrong.
    Wrong,
}

/// Draws a timeline as SVG.
pub fn timeline(timeline: &Timeline) -> String {
    let bars = timeline.rows.iter().flat_map(|row| &row.bars);
    let from = bars.clone().map(|bar| bar.from).fold(f64::INFINITY, f64::min);
    let until = bars.map(|bar| bar.until).fold(from, f64::max);
    let (from, length) =
        if from.is_finite() { (from, (until - from).max(1.0)) } else { (0.0, 1.0) };
    let x = |time: f64| NAMES_WIDTH + (time - from) / length * BARS_WIDTH;

    let bottom = TOP + ROW_HEIGHT * timeline.rows.len() as f64;
    let (width, height) = (NAMES_WIDTH + BARS_WIDTH + 30.0, rounded(bottom + 14.0));
    let mut document = Document::new()
        .set("viewBox", (0, 0, width, height))
        .set("width", width)
        .set("height", height)
        .set("role", "img")
        .set("font-family", FONT)
        .add(Title::new(&timeline.title))
        .add(rectangle((0.0, 0.0), (width, height), WHITE))
        .add(bold(text_at(&timeline.title, (14.0, 24.0), Anchor::Start, 14.0, DARK)));
    let step = scale_step(length);
    let mut time = (from / step).ceil() * step;
    while time <= from + length {
        let label =
            text_at(&format!("{time} ms"), (x(time), TOP - 10.0), Anchor::Middle, 9.5, GREY);
        document =
            document.add(line((x(time), TOP - 6.0), (x(time), bottom), PALE, 1.0)).add(label);
        time += step;
    }
    for (index, row) in timeline.rows.iter().enumerate() {
        document = document.add(draw_row(row, TOP + ROW_HEIGHT * index as f64, x));
    }
    format!("{document}\n")
}

/// The distance between two times of the scale: 1, 2 or 5 times a power of ten.
fn scale_step(length: f64) -> f64 {
    let power = 10_f64.powf((length / 10.0).log10().floor());
    let factor = [1.0, 2.0, 5.0].into_iter().find(|factor| length / (power * factor) <= 10.0);
    (power * factor.unwrap_or(10.0)).max(1.0)
}

fn draw_row(row: &TimelineRow, top: f64, x: impl Fn(f64) -> f64) -> Group {
    let (middle, bottom) = (top + 12.5, top + ROW_HEIGHT - 2.0);
    let name = shortened(&row.name, ((NAMES_WIDTH - 14.0) / CHARACTER) as usize);
    let left = if row.is_part { 26.0 } else { 14.0 };
    let name = text_at(&name, (left, middle), Anchor::Start, TEXT_SIZE, DARK);
    let name = if row.is_part { name } else { bold(name) };
    let mut group = Group::new().add(name);
    for bar in &row.bars {
        let (fill, color) = match bar.color {
            TimelineColor::Holder(client) => (colors(client).strong, WHITE),
            TimelineColor::Stored(client) => (colors(client).light, DARK),
            TimelineColor::Wrong => (RED, WHITE),
        };
        let (left, right) = (x(bar.from), x(bar.until).max(x(bar.from) + 1.0));
        group = group.add(rectangle((left, top + 2.0), (right, bottom), fill));
        let columns = ((right - left - 6.0) / CHARACTER).max(0.0) as usize;
        if columns >= 4 && !bar.label.is_empty() {
            let at = (left + 3.0, middle);
            group =
                group.add(text_at(&shortened(&bar.label, columns), at, Anchor::Start, 9.5, color));
        }
    }
    for mark in row.marks.iter().map(|mark| x(*mark)) {
        let corners = [(mark, bottom), (mark - 4.0, top + 3.0), (mark + 4.0, top + 3.0)];
        group = group.add(polygon(&corners, RED));
    }
    group
}

fn shortened(text: &str, columns: usize) -> String {
    let text = escaped(text);
    if text.chars().count() <= columns {
        return text;
    }
    text.chars().take(columns.saturating_sub(1)).chain(['\u{2026}']).collect()
}

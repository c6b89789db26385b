//! Shapes, text, colors and font sizes.

use svg::node::element::{Circle, Group, Line, Path, Polygon, Rectangle, Text};
use textwrap::{Options, WordSplitter};

/// A point of the diagram: x to the right, y downwards.
pub(crate) type Point = (f64, f64);

pub(crate) const DARK: &str = "#1b1f24";
pub(crate) const GREY: &str = "#57606a";
pub(crate) const PALE: &str = "#d8dee4";
pub(crate) const FAINT: &str = "#f0f2f4";
pub(crate) const WHITE: &str = "#ffffff";
/// For the main failure.
pub(crate) const RED: &str = "#c8102e";
pub(crate) const RED_BACKGROUND: &str = "#fde8ea";
/// For other failures of the same trace.
pub(crate) const BROWN: &str = "#8a3b12";
pub(crate) const BROWN_BACKGROUND: &str = "#fbf3ea";
/// For the root cause.
pub(crate) const PURPLE: &str = "#6e40aa";

/// Every system has one of these fonts.
pub(crate) const FONT: &str = "Helvetica, Arial, sans-serif";
/// The font size of most text.
pub(crate) const TEXT_SIZE: f64 = 10.5;

/// The colors of one client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Colors {
    /// For its messages and for the bars of its own lane.
    pub(crate) strong: &'static str,
    /// For its keys on the nodes' lanes.
    pub(crate) light: &'static str,
}

/// Returns blue, amber or green, which people with most kinds of color blindness can tell apart.
pub(crate) fn colors(client: u8) -> Colors {
    const COLORS: [Colors; 3] = [
        Colors { strong: "#1f5fa8", light: "#d3e3f6" },
        Colors { strong: "#a86200", light: "#fbe3bd" },
        Colors { strong: "#1d7a55", light: "#cdebdc" },
    ];
    COLORS[usize::from(client) % COLORS.len()]
}

/// Rounds a coordinate to one decimal, which keeps the file small.
pub(crate) fn rounded(at: f64) -> f64 {
    (at * 10.0).round() / 10.0
}

/// Which part of a text its position refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anchor {
    Start,
    Middle,
    End,
}

/// Draws text with its baseline at `at`.
pub(crate) fn text_at(text: &str, at: Point, anchor: Anchor, size: f64, color: &str) -> Text {
    let anchor = match anchor {
        Anchor::Start => "start",
        Anchor::Middle => "middle",
        Anchor::End => "end",
    };
    Text::new(text)
        .set("x", rounded(at.0))
        .set("y", rounded(at.1))
        .set("text-anchor", anchor)
        .set("font-size", size)
        .set("fill", color)
}

pub(crate) fn bold(text: Text) -> Text {
    text.set("font-weight", "bold")
}

/// Adds an outline in the background color, so that lines behind the text don't make it hard to
/// read.
pub(crate) fn outlined(text: Text, background: &str) -> Text {
    text.set("stroke", background)
        .set("stroke-width", 3)
        .set("stroke-linejoin", "round")
        .set("paint-order", "stroke")
}

pub(crate) fn line(from: Point, to: Point, color: &str, width: f64) -> Line {
    Line::new()
        .set("x1", rounded(from.0))
        .set("y1", rounded(from.1))
        .set("x2", rounded(to.0))
        .set("y2", rounded(to.1))
        .set("stroke", color)
        .set("stroke-width", width)
}

/// A filled rectangle from the upper left to the lower right corner.
pub(crate) fn rectangle(from: Point, to: Point, fill: &str) -> Rectangle {
    Rectangle::new()
        .set("x", rounded(from.0))
        .set("y", rounded(from.1))
        .set("width", rounded(to.0 - from.0))
        .set("height", rounded(to.1 - from.1))
        .set("fill", fill)
}

pub(crate) fn polygon(corners: &[Point], fill: &str) -> Polygon {
    let points: Vec<String> =
        corners.iter().map(|(x, y)| format!("{},{}", rounded(*x), rounded(*y))).collect();
    Polygon::new().set("points", points.join(" ")).set("fill", fill)
}

pub(crate) fn dot(at: Point, color: &str, filled: bool) -> Circle {
    Circle::new()
        .set("cx", rounded(at.0))
        .set("cy", rounded(at.1))
        .set("r", 4)
        .set("fill", if filled { color } else { WHITE })
        .set("stroke", color)
        .set("stroke-width", 1.6)
}

/// The line of an arrow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stroke {
    pub(crate) color: &'static str,
    pub(crate) width: f64,
    pub(crate) dashed: bool,
    /// How far the line curves upwards, to avoid what is between its ends.
    pub(crate) bend: f64,
}

/// Draws an arrow with its tip at `to`.
pub(crate) fn arrow(from: Point, to: Point, stroke: Stroke) -> Group {
    let direction = |from: Point| {
        let (dx, dy) = (to.0 - from.0, to.1 - from.1);
        let length = dx.hypot(dy).max(1.0);
        (dx / length, dy / length)
    };
    let (dx, dy) = direction(from);
    // A quadratic curve reaches half as far as its control point. Steep arrows need less bend.
    let reach = 2.0 * stroke.bend * dx;
    let middle = (f64::midpoint(from.0, to.0), f64::midpoint(from.1, to.1));
    let control = (middle.0 + dy * reach, middle.1 - dx * reach);
    let (dx, dy) = direction(control);
    let (length, half_width) = (7.0, 3.2);
    let foot = (to.0 - dx * length, to.1 - dy * length);
    let corner = |side: f64| (foot.0 - dy * half_width * side, foot.1 + dx * half_width * side);
    let head = polygon(&[to, corner(1.0), corner(-1.0)], stroke.color);
    let [from, control, foot] = [from, control, foot].map(|(x, y)| (rounded(x), rounded(y)));
    let curve = format!("M{} {}Q{} {} {} {}", from.0, from.1, control.0, control.1, foot.0, foot.1);
    let mut shaft = Path::new()
        .set("d", curve)
        .set("fill", "none")
        .set("stroke", stroke.color)
        .set("stroke-width", stroke.width);
    if stroke.dashed {
        shaft = shaft.set("stroke-dasharray", "5 3");
    }
    Group::new().add(shaft).add(head)
}

/// Breaks text at spaces into lines of at most `columns` characters.
pub(crate) fn wrapped(text: &str, columns: usize) -> Vec<String> {
    let options =
        Options::new(columns).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    let words: Vec<&str> = text.split_whitespace().collect();
    textwrap::fill(&words.join(" "), options).lines().map(str::to_owned).collect()
}

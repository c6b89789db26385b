//! Optional additions to a diagram: the root cause of the failure, and the steps that show it.

use svg::node::element::{Group, Polygon};

use crate::header::HEADER_HEIGHT;
use crate::layout::Layout;
use crate::scene::Scene;
use crate::shapes::{Anchor, PURPLE, Point, bold, polygon, text_at, wrapped};

const LINE_HEIGHT: f64 = 15.0;
/// The width of the widest character.
const CHARACTER_WIDTH: f64 = 7.9;

/// The root cause to show in a diagram.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Annotations {
    /// The root cause, in one sentence, shown below the title.
    pub cause: Option<String>,
    /// The steps that show the cause, counted from 1, each with the sentence shown next to it.
    pub reasons: Vec<(usize, String)>,
}

impl Annotations {
    /// Returns the sentence for `step`, counted from 0.
    pub(crate) fn reason(&self, step: usize) -> Option<&str> {
        self.reasons.iter().find(|(at, _)| *at == step + 1).map(|(_, text)| text.as_str())
    }

    fn cause_lines(&self, width: f64) -> Vec<String> {
        let cause = self.cause.as_deref().unwrap_or("");
        wrapped(cause, ((width - 40.0) / CHARACTER_WIDTH) as usize)
    }

    /// Returns the y coordinate at which the heading ends in a diagram of this width.
    pub(crate) fn heading(&self, width: f64) -> f64 {
        HEADER_HEIGHT + LINE_HEIGHT * self.cause_lines(width).len() as f64
    }
}

/// Draws the root cause, if there is one.
pub(crate) fn cause(scene: &Scene, layout: &Layout) -> Option<Group> {
    scene.annotations.cause.as_ref()?;
    let mut group = Group::new().add(diamond((20.0, HEADER_HEIGHT + 3.0)));
    for (line, text) in scene.annotations.cause_lines(layout.width).into_iter().enumerate() {
        let at = (32.0, HEADER_HEIGHT + 7.0 + LINE_HEIGHT * line as f64);
        group = group.add(bold(text_at(&text, at, Anchor::Start, 11.5, PURPLE)));
    }
    Some(group)
}

/// Marks the root cause and every step that shows it.
pub(crate) fn diamond((x, y): Point) -> Polygon {
    polygon(&[(x, y - 6.0), (x + 5.0, y), (x, y + 6.0), (x - 5.0, y)], PURPLE)
        .set("class", "reason")
}

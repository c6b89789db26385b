//! What a diagram says about the failure: its name, its root cause, and the steps that show it.

use leasehold_model::description::{Library, describe_clients};
use leasehold_sim::{Explanation, Replayed};
use leasehold_world::counted;
use svg::node::element::{Group, Polygon};

use crate::scene::Scene;
use crate::shapes::{Anchor, DARK, GREY, PURPLE, Point, RED, bold, polygon, text_at, wrapped};

const MARGIN: f64 = 14.0;
const HEADLINE_SIZE: f64 = 15.0;
const CAUSE_SIZE: f64 = 12.5;
const LINE_HEIGHT: f64 = 19.0;

/// The words about the failure.
#[derive(Clone, Debug)]
pub(crate) struct Annotations {
    /// The main failure, or that there is none.
    pub(crate) headline: String,
    cause: Option<String>,
    /// The library of the clients, unless they are only a built-in example.
    library: Option<String>,
    /// The steps that show the cause, counted from 1, each with the sentence shown next to it.
    pub(crate) reasons: Vec<(usize, String)>,
}

impl Annotations {
    pub(crate) fn new(replayed: &Replayed<'_>) -> Annotations {
        let headline = match replayed.failures.first() {
            Some(main) => format!("Step {}: {}", main.step, main.named.failure.labelled()),
            None => format!("No failure in {}", counted(replayed.trace.steps.len(), "step")),
        };
        let scope = &replayed.trace.scope;
        let has_library = scope.is_custom() || Library::of(scope).is_some();
        Annotations {
            headline,
            library: has_library.then(|| format!("Lock: {}", describe_clients(scope))),
            cause: replayed.cause().map(|cause| format!("Root cause: {}", cause.labelled())),
            reasons: replayed.root_cause().map(Explanation::reasons).unwrap_or_default(),
        }
    }

    /// Returns the sentence for `step`, counted from 0.
    pub(crate) fn reason(&self, step: usize) -> Option<&str> {
        self.reasons.iter().find(|(at, _)| *at == step + 1).map(|(_, text)| text.as_str())
    }

    /// The lines of the headline, the cause and the library. A bold character is about 0.6 times as wide as its size.
    fn lines(&self, width: f64) -> [Vec<String>; 3] {
        let columns = |size: f64| ((width - 2.0 * MARGIN) / (0.6 * size)) as usize;
        [
            wrapped(&self.headline, columns(HEADLINE_SIZE)),
            wrapped(self.cause.as_deref().unwrap_or(""), columns(CAUSE_SIZE)),
            wrapped(self.library.as_deref().unwrap_or(""), columns(CAUSE_SIZE)),
        ]
    }

    /// Returns the y coordinate at which the heading ends in a diagram of this width.
    pub(crate) fn height(&self, width: f64) -> f64 {
        MARGIN + LINE_HEIGHT * self.lines(width).concat().len() as f64
    }
}

/// Draws the headline, the root cause and the library.
pub(crate) fn heading(scene: &Scene, width: f64) -> Group {
    let [headline, cause, library] = scene.annotations.lines(width);
    let color = if scene.main_step.is_some() { RED } else { DARK };
    let headline = headline.iter().map(|text| (text, HEADLINE_SIZE, color));
    let lines = headline.chain(cause.iter().map(|text| (text, CAUSE_SIZE, PURPLE)));
    let lines = lines.chain(library.iter().map(|text| (text, CAUSE_SIZE, GREY)));
    lines.zip(0..).fold(Group::new(), |group, ((text, size, color), line)| {
        let at = (MARGIN, 26.0 + LINE_HEIGHT * f64::from(line));
        group.add(bold(text_at(text, at, Anchor::Start, size, color)))
    })
}

/// Marks a step that shows the root cause.
pub(crate) fn diamond((x, y): Point) -> Polygon {
    polygon(&[(x, y - 6.0), (x + 5.0, y), (x, y + 6.0), (x - 5.0, y)], PURPLE)
}

/// Marks the step of the main failure.
pub(crate) fn marker((x, y): Point) -> Polygon {
    polygon(&[(x - 5.0, y - 6.0), (x + 5.0, y), (x - 5.0, y + 6.0)], RED)
}

//! Draws a trace as a space-time diagram: an SVG without scripts or embedded fonts. The same trace
//! always gives the same bytes, so committed diagrams can be compared with new ones.
//!
//! `build_scene` replays the trace and collects what to show, `layout` computes positions, and
//! `diagram` draws. `lanes` shows the same scene in a terminal, and both take their `words` from one place.
//! `timeline` draws what was observed on servers.

mod annotations;
mod arrows;
mod bars;
mod build_scene;
mod diagram;
mod events;
mod header;
mod lanes;
mod layer;
mod layout;
mod legend;
mod messages;
mod scene;
mod shapes;
mod timeline;
mod words;

use leasehold_sim::Replayed;
use leasehold_world::ReplayError;

use layout::Frame;
pub use timeline::{Timeline, TimelineBar, TimelineColor, TimelineRow, timeline};

/// Draws a trace, with its main failure above and a legend below.
///
/// Time runs downwards, and every client and every node has a lane. A bar on a client's lane is the
/// time in which the client believes that it holds the lock. A bar on a node's lane is the time in
/// which the node stores the key. Arrows from a client to a node are commands, arrows back are
/// replies. The row of the main failure is red.
///
/// # Errors
/// The trace cannot be replayed.
pub fn space_time(replayed: &Replayed<'_>) -> Result<String, ReplayError> {
    let scene = build_scene::build_scene(replayed)?;
    Ok(diagram::diagram(replayed.trace, &scene, Frame::Complete).0)
}

/// Shows a trace as lines of at most `width` characters: in lanes if they fit, and otherwise as a list.
///
/// # Errors
/// The trace cannot be replayed.
pub fn lanes(replayed: &Replayed<'_>, width: usize) -> Result<Vec<String>, ReplayError> {
    let at_end = replayed.failures.first().filter(|main| main.step == replayed.trace.steps.len());
    Ok(lanes::lanes(&build_scene::build_scene(replayed)?, at_end.map(|main| main.property), width))
}

/// A space-time diagram in parts, for a page that lays out the text itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Diagram {
    /// The picture, without heading and legend.
    pub svg: String,
    /// Its width and height.
    pub size: (f64, f64),
    /// The top and the bottom of the row of each step.
    pub rows: Vec<(f64, f64)>,
    /// A small SVG of each symbol in the picture, and its meaning.
    pub legend: Vec<(String, &'static str)>,
}

/// Like [`space_time`], for a page.
///
/// # Errors
/// The trace cannot be replayed.
pub fn space_time_in_parts(replayed: &Replayed<'_>) -> Result<Diagram, ReplayError> {
    let scene = build_scene::build_scene(replayed)?;
    let (svg, layout) = diagram::diagram(replayed.trace, &scene, Frame::Bare);
    Ok(Diagram {
        svg,
        size: (layout.width, layout.height),
        rows: layout.rows.iter().map(|row| (row.top, row.bottom)).collect(),
        legend: legend::for_page(&scene),
    })
}

//! Draws a trace as a space-time diagram: an SVG without scripts or embedded fonts. The same trace
//! always gives the same bytes, so committed diagrams can be compared with new ones.
//!
//! `build_scene` replays the trace and collects what to show, `layout` computes positions, and
//! `diagram` draws. `timeline` draws what was observed on servers.

mod annotations;
mod arrows;
mod bars;
mod build_scene;
mod diagram;
mod header;
mod layer;
mod layout;
mod legend;
mod messages;
mod scene;
mod shapes;
mod step_labels;
mod timeline;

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
